//! `cargo xtask release`: fills `target/upload` with the packages of all architectures, the Helm chart, the SBOM and
//! `SHA256SUMS`, and `target/image` with the programs and the licences for the container image.
//!
//! The builds take long, so everything else that can fail comes first. The folder gets its name last, so it
//! never has a part of a release or the files of two runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::tree::{self, copy, copy_all, remove_folder, write};
use super::{Done, PROFILE, VERSION, notices, output, pack, publisher, time, wheel};
use crate::architecture::{Architecture, RELEASE_GLIBC, Toolchain};
use crate::repository::Repository;
use crate::subprocess::on_path;
use crate::test::target_folder;

const CHART: &str = "kubernetes/chart";
const TOOLS: [&str; 5] = ["dpkg-deb", "helm", "readelf", "sha256sum", "strip"];
const CARGO_TOOLS: [&str; 2] = ["cargo-about", "cargo-cyclonedx"];
const INSTALL_TOOLS: &str =
    "run `packaging/install-tools.sh FOLDER`, and put FOLDER/bin first in PATH";

/// Where the program of an architecture comes from.
#[derive(Debug)]
struct Source {
    architecture: Architecture,
    prebuilt: Option<PathBuf>,
}

/// Builds the release and returns its files. Architectures without one of the `programs` are compiled.
pub(super) fn build(repository: &Repository, programs: &[&str]) -> Done<Vec<PathBuf>> {
    let (root, target) = (repository.root(), target_folder(repository)?);
    let sources = sources(programs)?;
    let image_name = publisher::image()?;
    publisher::url()?;
    publisher::maintainer(root)?;
    check_prerequisites(&sources, root)?;
    let parts = target.join("package");
    let (unfinished, finished) = (parts.join("upload"), target.join("upload"));
    remove_folder(&unfinished)?;
    remove_folder(&finished)?;
    let image = target.join("image");
    remove_folder(&image)?;

    pack_chart(root, &parts, &image_name, &unfinished)?;
    let bill = notices::bill_of_materials(repository, &parts, &time(root)?)?;
    copy(
        &bill,
        &unfinished.join(format!("cairn-{VERSION}.cdx.json")),
        0o644,
    )?;
    let notices = notices::collect(root, &parts)?;
    copy_all(&notices, &image.join("licenses/third-party"))?;
    copy_all(&root.join("LICENSE"), &image.join("licenses/LICENSE"))?;

    let mut versions = Vec::new();
    for Source {
        architecture,
        prebuilt,
    } in sources
    {
        let toolchain = architecture.toolchain();
        let program =
            prebuilt.map_or_else(|| architecture.build_portable(PROFILE, root, &target), Ok)?;
        check_glibc(&program)?;
        versions.push(version(toolchain, &program, root)?);
        check_versions(&versions)?;
        for package in pack(root, &target, toolchain, &program, Some(notices.clone()))? {
            let name = package.file_name().unwrap_or_default();
            copy(&package, &unfinished.join(name), 0o644)?;
        }
        let stripped = parts.join("tree").join(tree::PROGRAM);
        copy(
            &stripped,
            &image.join(architecture.debian_name).join("cairn"),
            0o755,
        )?;
    }
    let sums = output(
        Command::new("sha256sum").args(names(&unfinished)?),
        &unfinished,
    )?;
    write(&unfinished.join("SHA256SUMS"), format!("{sums}\n"))?;
    fs::rename(&unfinished, &finished).map_err(|why| format!("{}: {why}", finished.display()))?;
    Ok(names(&finished)?
        .iter()
        .map(|name| finished.join(name))
        .collect())
}

/// Packs a copy of the chart whose default is the published image.
fn pack_chart(root: &Path, parts: &Path, image: &str, destination: &Path) -> Done {
    let chart = parts.join("chart");
    remove_folder(&chart)?;
    copy_all(&root.join(CHART), &chart)?;
    let file = chart.join("values.yaml");
    let values = fs::read_to_string(&file).map_err(|why| format!("{}: {why}", file.display()))?;
    let (before, after) = values
        .split_once("\n  repository: cairn\n")
        .ok_or_else(|| format!("{CHART}/values.yaml lacks `repository: cairn`"))?;
    write(&file, format!("{before}\n  repository: {image}\n{after}"))?;
    let mut helm = Command::new("helm");
    helm.arg("package").arg(&chart);
    helm.args(["--version", VERSION, "--app-version", VERSION]);
    output(helm.arg("--destination").arg(destination), root).map(drop)
}

/// Assigns the programs to their architectures.
fn sources(programs: &[&str]) -> Done<Vec<Source>> {
    let mut sources = Architecture::ALL.map(|architecture| Source {
        architecture,
        prebuilt: None,
    });
    for program in programs {
        let path = std::path::absolute(program).map_err(|why| why.to_string())?;
        let architecture = Architecture::of_program(&path)?;
        let Some(source) = sources
            .iter_mut()
            .find(|source| Some(source.architecture) == architecture)
        else {
            return Err(format!("{program} is not a program for x86-64 or ARM64"));
        };
        if source.prebuilt.replace(path).is_some() {
            let name = source.architecture.name;
            return Err(format!("{program} is the second program for {name}"));
        }
    }
    Ok(sources.into())
}

fn check_prerequisites(sources: &[Source], root: &Path) -> Done {
    let missing = Vec::from_iter(TOOLS.into_iter().filter(|tool| on_path(tool).is_none()));
    if !missing.is_empty() {
        return Err(format!("install {} first", missing.join(", ")));
    }
    if let Some(tool) = CARGO_TOOLS.into_iter().find(|tool| on_path(tool).is_none()) {
        return Err(format!("{tool} is missing: {INSTALL_TOOLS}"));
    }
    if !wheel::has_builder(root) {
        return Err(format!("python3 lacks hatchling: {INSTALL_TOOLS}"));
    }
    let mut versions = Vec::new();
    for source in sources {
        let toolchain = source.architecture.toolchain();
        toolchain.check_tools()?;
        match &source.prebuilt {
            Some(program) => {
                check_glibc(program)?;
                versions.push(version(toolchain, program, root)?);
            }
            None if on_path("cargo-zigbuild").is_none() => {
                return Err(format!("cargo-zigbuild is missing: {INSTALL_TOOLS}"));
            }
            None => toolchain.check_rust(root)?,
        }
    }
    check_versions(&versions)
}

/// Refuses a program that would not run on the oldest supported distributions.
fn check_glibc(program: &Path) -> Done {
    match wheel::needed_glibc(program)? {
        ..=RELEASE_GLIBC => Ok(()),
        needed => Err(format!(
            "{} needs glibc 2.{needed}, but a release must run on 2.{RELEASE_GLIBC}: leave it out, and it is compiled for that",
            program.display()
        )),
    }
}

/// Returns a line such as `cairn 0.3.0 (1a2b3c4d)`.
fn version(toolchain: Toolchain, program: &Path, root: &Path) -> Done<String> {
    output(toolchain.command(program).arg("--version"), root)
}

/// Refuses programs of another version than the packages, or of different commits.
fn check_versions(versions: &[String]) -> Done {
    let expected = format!("cairn {VERSION} ");
    let fits =
        |version: &String| version.starts_with(&expected) && Some(version) == versions.first();
    if versions.iter().all(fits) {
        return Ok(());
    }
    Err(format!(
        "all programs must be version {VERSION} of the same commit, but they report {versions:?}"
    ))
}

/// The sorted names of the files in a folder.
fn names(folder: &Path) -> Done<Vec<PathBuf>> {
    let about = |why: std::io::Error| format!("{}: {why}", folder.display());
    let mut names = Vec::new();
    for entry in fs::read_dir(folder).map_err(about)? {
        names.push(PathBuf::from(entry.map_err(about)?.file_name()));
    }
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_architecture_takes_at_most_one_program() {
        let own = std::env::current_exe().unwrap();
        let own = own.to_str().unwrap();
        for source in sources(&[own]).unwrap() {
            assert_eq!(
                source.prebuilt.is_some(),
                source.architecture.toolchain() == Toolchain::Native
            );
        }
        assert!(sources(&[own, own]).unwrap_err().contains("second program"));
        assert!(
            sources(&["/dev/null"])
                .unwrap_err()
                .contains("not a program")
        );
    }

    #[test]
    fn programs_of_another_version_or_of_two_commits_are_refused() {
        let of = |commit: &str| format!("cairn {VERSION} ({commit})");
        assert!(check_versions(&[of("1a"), of("1a")]).is_ok());
        assert!(check_versions(&[of("1a"), of("2b")]).is_err());
        assert!(check_versions(&["cairn 0.1.0 (1a)".to_owned()]).is_err());
    }
}
