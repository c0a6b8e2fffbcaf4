//! What a release says about the code of others: the licence notices, and the software bill of materials (SBOM).
//!
//! The web console has no foreign code, so the crates and Rust's standard library are all that the program contains.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::tree::{copy, remove_folder};
use super::{Done, output};
use crate::repository::Repository;
use crate::subprocess::cargo;

const MANIFEST: &str = "cli/Cargo.toml";

/// Collects the notices with cargo-about, and returns their folder below `folder`.
pub(super) fn collect(repository: &Path, folder: &Path) -> Done<PathBuf> {
    let notices = folder.join("notices");
    let sysroot = output(
        Command::new("rustc").args(["--print", "sysroot"]),
        repository,
    )?;
    copy(
        &Path::new(&sysroot).join("share/doc/rust/COPYRIGHT-library.html"),
        &notices.join("rust-standard-library.html"),
        0o644,
    )?;
    let mut about = cargo();
    about.args(["about", "generate", "--locked", "--fail"]);
    about.args(["--manifest-path", MANIFEST]);
    about.args(["--config", "packaging/notices/about.toml"]);
    about.args(["packaging/notices/notices.hbs", "--output-file"]);
    let warnings = output(about.arg(notices.join("crates.txt")), repository)?;
    // If a file that about.toml names has changed, cargo-about only warns and leaves it out.
    if !warnings.is_empty() {
        return Err(format!("the notices may be incomplete: {warnings}"));
    }
    Ok(notices)
}

/// Lists the crates of the program with cargo-cyclonedx, and returns the file below `folder`.
pub(super) fn bill_of_materials(
    repository: &Repository,
    folder: &Path,
    time: &str,
) -> Done<PathBuf> {
    // cargo-cyclonedx writes a file beside every manifest of the workspace, so it gets a copy.
    let source = folder.join("source");
    remove_folder(&source)?;
    for path in repository.paths() {
        let file = repository.root().join(&path);
        if file.is_file() {
            copy(&file, &source.join(path), 0o644)?;
        }
    }
    let mut cyclonedx = cargo();
    cyclonedx.args(["cyclonedx", "--manifest-path", MANIFEST]);
    cyclonedx.args(["--format=json", "--spec-version=1.5", "--no-build-deps"]);
    output(cyclonedx.env("SOURCE_DATE_EPOCH", time), &source)?;
    Ok(source.join(MANIFEST).with_file_name("cairn.cdx.json"))
}
