//! Provides the program of a release, from which the tests upgrade.
//!
//! ```text
//! CAIRN_RELEASED ─ or ─ CAIRN_RELEASE_ARCHIVE/COMMIT/cairn.xz ─ or, with --long or CI=true ─ a build of the commit
//! ```
//!
//! The program is kept in `target/released/COMMIT`, so a later short run finds what a long run has built.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::parts::Need;
use super::{Bench, Length, path_in};
use crate::console;
use crate::subprocess::{cargo, run_quiet, run_shown};

/// The list of releases: version and commit, the newest one last.
const RELEASES: &str = "tests/released/releases.tsv";
/// The variable that names a folder with the packed programs of releases.
const ARCHIVE: &str = "CAIRN_RELEASE_ARCHIVE";

/// Returns the program, or `None` if a short run outside of CI would have to build it.
pub(super) fn program(bench: &Bench<'_>) -> Result<Option<PathBuf>, String> {
    let root = bench.repository.root();
    let list = fs::read_to_string(root.join(RELEASES)).map_err(about(Path::new(RELEASES)))?;
    let commit = if let [Need::Release(version)] = bench.needs {
        let row = list
            .lines()
            .find(|row| row.split_whitespace().next() == Some(version));
        row.and_then(|row| commits(row).next())
    } else if let Some(given) = path_in("CAIRN_RELEASED") {
        return Ok(Some(given));
    } else {
        commits(&list).last()
    };
    let commit = commit.ok_or_else(|| format!("{RELEASES} names no release"))?;
    let folder = bench.target.join("released").join(commit);
    let program = folder.join("cairn");
    if program.is_file() {
        return Ok(Some(program));
    }
    fs::create_dir_all(&folder).map_err(about(&folder))?;
    let packed = path_in(ARCHIVE).map(|archive| archive.join(commit).join("cairn.xz"));
    let complete = if let Some(packed) = packed.filter(|packed| packed.is_file()) {
        unpack(&packed, &folder)?
    } else if bench.length == Length::Long || bench.strict {
        build(root, commit, &folder)?
    } else {
        console::say(&format!(
            "{ARCHIVE} names no folder with {commit}/cairn.xz; `--long upgrade` builds the release from its commit"
        ));
        return Ok(None);
    };
    // The program gets its name last, so that an interrupted run leaves no part of it.
    fs::rename(complete, &program).map_err(about(&program))?;
    let _ = fs::remove_dir_all(folder.join("source"));
    Ok(Some(program))
}

/// The commits of the releases, the oldest first.
fn commits(list: &str) -> impl Iterator<Item = &str> {
    let rows = list.lines().filter(|line| !line.starts_with('#'));
    rows.filter_map(|row| row.split_whitespace().nth(1))
}

fn unpack(packed: &Path, folder: &Path) -> Result<PathBuf, String> {
    let unpacked = folder.join("cairn.unpacked");
    let file = File::create(&unpacked).map_err(about(&unpacked))?;
    let mut xz = Command::new("xz");
    xz.args(["--decompress", "--stdout"]).arg(packed);
    let status = xz.stdout(file).status();
    let status = status.map_err(|why| format!("cannot run xz: {why}"))?;
    if !status.success() {
        return Err(format!("xz cannot unpack {}", packed.display()));
    }
    fs::set_permissions(&unpacked, fs::Permissions::from_mode(0o755)).map_err(about(&unpacked))?;
    Ok(unpacked)
}

fn build(root: &Path, commit: &str, folder: &Path) -> Result<PathBuf, String> {
    console::say(&format!("building the release {commit} from its commit"));
    let source = folder.join("source");
    let _ = fs::remove_dir_all(&source);
    let mut clone = Command::new("git");
    clone.args(["clone", "--quiet", "--shared", "--no-checkout", "."]);
    clone.arg(&source);
    let mut checkout = Command::new("git");
    checkout.arg("-C").arg(&source);
    checkout.args(["checkout", "--quiet", "--detach", commit]);
    for mut git in [clone, checkout] {
        let finished = run_quiet(&mut git, root);
        if !finished.success {
            return Err(format!(
                "cannot check out {commit}, which a shallow clone may lack: {}",
                finished.output.trim()
            ));
        }
    }
    let mut build = cargo();
    build.args(["build", "--quiet", "--locked", "--profile", "quick"]);
    build.args(["--package", "cairn", "--target-dir", "target"]);
    if !run_shown(&mut build, &source).success {
        return Err(format!("the release {commit} cannot be compiled"));
    }
    Ok(source.join("target/quick/cairn"))
}

fn about(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |why| format!("{}: {why}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repository::Repository;

    #[test]
    fn the_second_column_has_the_commits() {
        let list = "# version\tcommit\r\n0.1.0\te6f3ea21\r\n0.2.0\t12345678 \r\n\r\n# end\r\n";
        assert_eq!(Vec::from_iter(commits(list)), ["e6f3ea21", "12345678"]);
        assert_eq!(commits("# version\tcommit\n").next(), None);
    }

    #[test]
    fn the_newest_release_has_a_folder_of_lists() {
        let repository = Repository::of_this_build();
        let list = repository.root().join(RELEASES);
        let text = fs::read_to_string(&list).unwrap();
        assert!(list.with_file_name(commits(&text).last().unwrap()).is_dir());
    }
}
