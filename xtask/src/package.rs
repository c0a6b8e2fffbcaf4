//! `cargo xtask package`: builds a tarball, a Debian package and a wheel.
//!
//! ```text
//!   cargo build ─> cairn ─ strip ─┐
//!      └ cairn manual, completions ├─> target/package/tree ─┬─ tar ──────> cairn-VERSION-linux-ARCHITECTURE.tar.gz
//!   packaging/  monitoring/ ───────┤                        ├─ dpkg-deb ─> cairn_VERSION-1_ARCHITECTURE.deb
//!   cargo about ─> notices ────────┘                        │
//!   clients/server ─────────────────────────────────────────┴─ hatchling ─> cairnstore_server-VERSION-py3-none-PLATFORM.whl
//! ```
//!
//! `--binary FILE` packs an existing program of either architecture instead of compiling one.

mod debian;
mod notices;
mod publisher;
mod tree;
mod upload;
mod wheel;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use crate::architecture::{Architecture, Toolchain};
use crate::console;
use crate::repository::Repository;
use crate::subprocess;
use crate::test::target_folder;

/// The result of a step, or what the operator has to know about its failure.
type Done<T = ()> = Result<T, String>;

/// The cargo profile of packaged programs.
const PROFILE: &str = "dist";
/// All crates have the version of the workspace.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What is packed.
struct Release {
    /// The version in `Cargo.toml`.
    version: String,
    /// The time of the source, in seconds. All files get it, so that equal sources give equal packages.
    time: String,
    /// The folder for the packages and their parts.
    folder: PathBuf,
    toolchain: Toolchain,
    /// The folder with the licence notices of the dependencies. Packages for one's own use can do without.
    notices: Option<PathBuf>,
}

/// Builds the packages. `binary` is a program that is already compiled.
pub(crate) fn run(repository: &Repository, binary: Option<&str>) -> bool {
    report("package", build(repository, binary.map(Path::new)))
}

/// Builds all files of a release. `words` are an optional `--tag NAME`, and programs that are already compiled.
pub(crate) fn release(repository: &Repository, words: &[&str]) -> bool {
    let built = match words {
        ["--tag", tag, ..] if *tag != format!("v{VERSION}") => Err(format!(
            "the tag is {tag}, but Cargo.toml has version {VERSION}"
        )),
        ["--tag", _, programs @ ..] | programs => upload::build(repository, programs),
    };
    report("release", built)
}

fn report(command: &str, built: Done<Vec<PathBuf>>) -> bool {
    match built {
        Ok(packages) => {
            for package in packages {
                console::say(&package.display().to_string());
            }
            true
        }
        Err(why) => {
            console::say(&format!("{command}: {why}"));
            false
        }
    }
}

fn build(repository: &Repository, binary: Option<&Path>) -> Done<Vec<PathBuf>> {
    let root = repository.root();
    let target = target_folder(repository)?;
    // What can fail comes before the long build.
    if subprocess::on_path("dpkg-deb").is_some() {
        publisher::maintainer(root)?;
    }
    let notices = if subprocess::on_path("cargo-about").is_some() {
        Some(notices::collect(root, &target.join("package"))?)
    } else {
        console::say("package: no licence notices, because cargo-about is not installed");
        None
    };
    let binary = match binary {
        Some(binary) => std::path::absolute(binary).map_err(|why| why.to_string())?,
        None => Toolchain::Native.build(PROFILE, root, &target)?,
    };
    let architecture = Architecture::of_program(&binary)?;
    let toolchain = architecture.map_or(Toolchain::Native, Architecture::toolchain);
    toolchain.check_tools()?;
    pack(root, &target, toolchain, &binary, notices)
}

/// Builds the packages of one program.
fn pack(
    root: &Path,
    target: &Path,
    toolchain: Toolchain,
    binary: &Path,
    notices: Option<PathBuf>,
) -> Done<Vec<PathBuf>> {
    let release = Release {
        version: VERSION.to_owned(),
        time: time(root)?,
        folder: target.join("package"),
        toolchain,
        notices,
    };
    let tree = tree::lay_out(&release, root, binary)?;
    let mut packages = vec![tarball(&release, root, &tree)?];
    match subprocess::on_path("dpkg-deb") {
        Some(_) => packages.push(debian::pack(&release, root, &tree)?),
        None => console::say("package: no Debian package, because dpkg-deb is not installed"),
    }
    if wheel::has_builder(root) {
        packages.push(wheel::pack(&release, root, &tree.join(tree::PROGRAM))?);
    } else {
        console::say("package: no wheel, because python3 lacks hatchling");
    }
    Ok(packages)
}

/// The time of the last commit. A source archive has no commits, but its files have that time.
fn time(root: &Path) -> Done<String> {
    if root.join(".git").exists() {
        let mut command = Command::new("git");
        return output(command.args(["log", "-1", "--format=%ct"]), root);
    }
    let file = root.join("Cargo.toml");
    let modified = file.metadata().and_then(|found| found.modified());
    let since = modified.map(|time| time.duration_since(UNIX_EPOCH).unwrap_or_default());
    let since = since.map_err(|why| format!("{}: {why}", file.display()))?;
    Ok(since.as_secs().to_string())
}

/// Packs the tree so that it can be unpacked in `/usr/local`.
fn tarball(release: &Release, repository: &Path, tree: &Path) -> Done<PathBuf> {
    let architecture = release.toolchain.architecture_name();
    let name = format!("cairn-{}-linux-{architecture}", release.version);
    let package = release.folder.join(format!("{name}.tar.gz"));
    let mut command = Command::new("tar");
    command.args([
        "--create",
        "--gzip",
        "--sort=name",
        "--owner=0",
        "--group=0",
    ]);
    command.arg(format!("--mtime=@{}", release.time));
    // Files of `usr` come directly below the name.
    command.arg(format!(
        "--transform=s,^usr,{name},;s,^etc,{name}/etc,;s,^LICENSE,{name}/share/doc/cairn/LICENSE,"
    ));
    command.arg("--file").arg(&package).args(["usr", "etc"]);
    command.arg("--directory").arg(repository).arg("LICENSE");
    output(&mut command, tree)?;
    Ok(package)
}

/// Runs a command and returns what it prints.
fn output(command: &mut Command, directory: &Path) -> Done<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let finished = subprocess::run_quiet(command, directory);
    if finished.success {
        Ok(finished.output.trim().to_owned())
    } else {
        Err(format!("{program} failed: {}", finished.output.trim()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_archive_has_the_time_of_its_files() {
        let archive = std::env::temp_dir().join(format!("cairn-archive-{}", std::process::id()));
        std::fs::create_dir_all(&archive).unwrap();
        let file = std::fs::File::create(archive.join("Cargo.toml")).unwrap();
        let moment = UNIX_EPOCH + std::time::Duration::from_secs(1_700_000_000);
        file.set_modified(moment).unwrap();
        let found = time(&archive);
        std::fs::remove_dir_all(&archive).unwrap();
        assert_eq!(found, Ok("1700000000".to_owned()));
    }
}
