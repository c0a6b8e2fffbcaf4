//! The wheel `cairnstore-server`. hatchling builds it from `clients/server` and the program.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Done, Release, output};

const PROJECT: &str = "clients/server";

/// Whether `python3` has hatchling.
pub(super) fn has_builder(repository: &Path) -> bool {
    output(
        Command::new("python3").args(["-c", "import hatchling"]),
        repository,
    )
    .is_ok()
}

/// Packs the stripped program, for the oldest glibc on which it runs.
pub(super) fn pack(release: &Release, repository: &Path, program: &Path) -> Done<PathBuf> {
    let minor = needed_glibc(program)?;
    let platform = format!(
        "manylinux_2_{minor}_{}",
        release.toolchain.architecture_name()
    );
    let mut command = Command::new("python3");
    command.args([
        "-B",
        "-m",
        "hatchling",
        "build",
        "--target",
        "wheel",
        "--directory",
    ]);
    command
        .arg(&release.folder)
        .env("SOURCE_DATE_EPOCH", &release.time);
    command
        .env("WHEEL_PROGRAM", program)
        .env("WHEEL_PLATFORM", &platform);
    if let Some(notices) = &release.notices {
        command.env("WHEEL_NOTICES", notices);
    }
    // The name has the version in Python's spelling, which differs for a prerelease.
    let printed = output(&mut command, &repository.join(PROJECT))?;
    let mut files = printed
        .lines()
        .map(|line| repository.join(PROJECT).join(line));
    files
        .find(|file| file.extension().is_some_and(|ending| ending == "whl"))
        .ok_or_else(|| format!("hatchling names no wheel: {printed}"))
}

/// Returns N for a program that needs glibc 2.N.
pub(super) fn needed_glibc(program: &Path) -> Done<u32> {
    let mut readelf = Command::new("readelf");
    let versions = output(readelf.arg("--version-info").arg(program), Path::new("."))?;
    newest_glibc(&versions).ok_or_else(|| format!("{} does not use glibc", program.display()))
}

fn newest_glibc(versions: &str) -> Option<u32> {
    let minor = |rest: &str| {
        rest.split(|one: char| !one.is_ascii_digit())
            .next()?
            .parse()
            .ok()
    };
    versions
        .split("Name: GLIBC_2.")
        .skip(1)
        .filter_map(minor)
        .max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_version_of_a_symbol_counts() {
        let versions = "Name: GLIBC_2.3.4  Flags: none\nName: GLIBC_2.28  Flags: none\nName: GCC_4.2.0\nName: GLIBC_2.9";
        assert_eq!(newest_glibc(versions), Some(28));
        assert_eq!(
            newest_glibc("No version information found in this file."),
            None
        );
    }
}
