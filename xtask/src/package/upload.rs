//! `cargo xtask release`: fills `target/upload` with the packages of all architectures, the Helm chart and `SHA256SUMS`,
//! and `target/image` with the programs for the container image.
//!
//! The builds take long, so the tools, the arguments and the chart are checked first. The folder gets its name last, so it
//! never has a part of a release or the files of two runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::tree::{self, copy, remove_folder, write};
use super::{Done, PROFILE, VERSION, output, pack, wheel};
use crate::architecture::{Architecture, RELEASE_GLIBC, Toolchain};
use crate::repository::Repository;
use crate::subprocess::on_path;
use crate::test::target_folder;

const CHART: &str = "kubernetes/chart";
const TOOLS: [&str; 6] = [
    "dpkg-deb",
    "dpkg-shlibdeps",
    "helm",
    "readelf",
    "sha256sum",
    "strip",
];
const PYTHON_TOOLS: &str = "run `pip install -r packaging/release-tools.txt` first";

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
    check_prerequisites(&sources, root)?;
    let (unfinished, finished) = (target.join("package/upload"), target.join("upload"));
    remove_folder(&unfinished)?;
    remove_folder(&finished)?;
    let image = target.join("image");
    remove_folder(&image)?;

    let mut helm = Command::new("helm");
    helm.args(["package", CHART, "--version", VERSION]);
    helm.args(["--app-version", VERSION, "--destination"]);
    output(helm.arg(&unfinished), root)?;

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
        for package in pack(root, &target, toolchain, &program)? {
            let name = package.file_name().unwrap_or_default();
            copy(&package, &unfinished.join(name), 0o644)?;
        }
        let stripped = target.join("package/tree").join(tree::PROGRAM);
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
    if !wheel::has_builder(root) {
        return Err(format!("python3 lacks hatchling: {PYTHON_TOOLS}"));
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
                return Err(format!("cargo-zigbuild is missing: {PYTHON_TOOLS}"));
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
