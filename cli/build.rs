//! Finds the commit from which the program is built.
//!
//! Only this crate knows it, and passes it down at run time. So a new commit compiles no other crate again.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Names the commit for builds without a repository, such as in a container or from a source archive.
const VARIABLE: &str = "CAIRN_COMMIT";
/// The number of digits that are shown.
const DIGITS: usize = 8;
/// The root of the workspace. Cargo runs this script in the folder of the crate.
const ROOT: &str = "..";

fn main() {
    println!("cargo:rerun-if-env-changed={VARIABLE}");
    let commit = given().or_else(checked_out).unwrap_or_default();
    let commit = commit.get(..DIGITS).unwrap_or(&commit);
    let shown = if commit.is_empty() {
        "unknown commit"
    } else {
        commit
    };
    // `cargo run` sets these variables too, and the program warns of unknown ones that begin with `CAIRN_`.
    println!("cargo:rustc-env=PROGRAM_COMMIT={commit}");
    println!("cargo:rustc-env=PROGRAM_COMMIT_SHOWN={shown}");
}

fn given() -> Option<String> {
    let commit = std::env::var(VARIABLE).ok()?;
    let is_hash = commit.bytes().all(|digit| digit.is_ascii_hexdigit());
    assert!(is_hash, "{VARIABLE} must be the hash of a commit: {commit}");
    (!commit.is_empty()).then_some(commit)
}

fn checked_out() -> Option<String> {
    // Git would also find a foreign repository in which a source archive was unpacked.
    if !Path::new(ROOT).join(".git").exists() {
        return None;
    }
    for path in files_of_head().iter().filter(|path| path.exists()) {
        println!("cargo:rerun-if-changed={}", path.display());
    }
    let commit = git(&["rev-parse", "--verify", "HEAD"]);
    if commit.is_none() {
        println!("cargo:warning=git does not name the commit; {VARIABLE} can name it");
    }
    commit
}

/// The files and folders of which one changes when HEAD becomes another commit. Not all of them exist.
fn files_of_head() -> Vec<PathBuf> {
    let folder = |option| git(&["rev-parse", option]).map(|path| Path::new(ROOT).join(path));
    // A worktree has a HEAD of its own, and shares the branches with the main checkout.
    let (Some(own), Some(shared)) = (folder("--git-dir"), folder("--git-common-dir")) else {
        return Vec::new();
    };
    let mut files = vec![
        own.join("HEAD"),
        own.join("reftable"),
        shared.join("packed-refs"),
        shared.join("reftable"),
    ];
    if let Some(branch) = git(&["symbolic-ref", "--quiet", "HEAD"]) {
        // A packed branch has no file until its next commit creates one, so the folder above it is watched.
        let file = shared.join(branch);
        let nearest = file.ancestors().find(|path| path.exists());
        files.extend(nearest.map(Path::to_owned));
    }
    files
}

fn git(arguments: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    let output = command.current_dir(ROOT).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
