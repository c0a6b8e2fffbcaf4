//! The Debian package. `dpkg-deb` builds it.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::tree::{DOCUMENTS, PROGRAM, SETTINGS, compress, copy, let_all_read, write};
use super::{Done, Release, output, publisher, wheel};
use crate::architecture::Toolchain;

/// The scripts that run when the package is installed and removed.
const SCRIPTS: [&str; 3] = ["postinst", "prerm", "postrm"];

/// Adds what Debian needs to the tree, and packs it.
pub(super) fn pack(release: &Release, repository: &Path, tree: &Path) -> Done<PathBuf> {
    let scripts = repository.join("packaging/debian");
    let control = tree.join("DEBIAN");
    for script in SCRIPTS {
        copy(&scripts.join(script), &control.join(script), 0o755)?;
    }
    let documents = tree.join(DOCUMENTS);
    for (file, place) in [
        ("copyright", documents.join("copyright")),
        (
            "lintian-overrides",
            tree.join("usr/share/lintian/overrides/cairn"),
        ),
    ] {
        copy(&scripts.join(file), &place, 0o644)?;
    }
    let changes = documents.join("changelog.Debian");
    let maintainer = publisher::maintainer(repository)?;
    write(&changes, changelog(release, &maintainer, tree)?)?;
    compress(&changes)?;
    write(&control.join("conffiles"), settings(tree)?)?;
    let sums = [
        "-c",
        "find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum",
    ];
    let sums = output(Command::new("sh").args(sums), tree)?;
    write(&control.join("md5sums"), format!("{sums}\n"))?;
    let architecture = match release.toolchain {
        Toolchain::Native => output(Command::new("dpkg").arg("--print-architecture"), tree)?,
        Toolchain::Cross(architecture) => architecture.debian_name.to_owned(),
    };
    let text = fields(release, &architecture, &maintainer, tree)?;
    write(&control.join("control"), text)?;
    let_all_read(tree)?;
    let name = format!("cairn_{}-1_{architecture}.deb", release.version);
    let package = release.folder.join(name);
    let mut command = Command::new("dpkg-deb");
    command.env("SOURCE_DATE_EPOCH", &release.time);
    // The default of Ubuntu is zstd, which Debian 11 cannot unpack.
    command.args(["--root-owner-group", "-Zxz", "--build"]);
    output(command.arg(tree).arg(&package), repository)?;
    Ok(package)
}

/// In Debian, only a tilde makes a prerelease older than its release.
fn debian_version(version: &str) -> String {
    format!("{}-1", version.replacen('-', "~", 1))
}

fn changelog(release: &Release, maintainer: &str, tree: &Path) -> Done<String> {
    let time = format!("--date=@{}", release.time);
    let date = output(
        Command::new("date").args(["--utc", "--rfc-email", &time]),
        tree,
    )?;
    let version = &release.version;
    let of_package = debian_version(version);
    Ok(format!(
        "cairn ({of_package}) unstable; urgency=medium\n\n  * Release {version}.\n\n -- {maintainer}  {date}\n"
    ))
}

/// The files that keep the changes of the operator.
fn settings(tree: &Path) -> Done<String> {
    let found = output(Command::new("find").args([SETTINGS, "-type", "f"]), tree)?;
    let mut files: Vec<String> = found.lines().map(|file| format!("/{file}\n")).collect();
    files.sort();
    Ok(files.concat())
}

fn fields(release: &Release, architecture: &str, maintainer: &str, tree: &Path) -> Done<String> {
    let size = output(
        Command::new("du").args(["--summarize", "--block-size=1024", "usr"]),
        tree,
    )?;
    let size = size.split_whitespace().next().unwrap_or_default();
    let version = debian_version(&release.version);
    // dpkg-shlibdeps would answer for the glibc of this machine. The only other library, libgcc, comes with libc6.
    let glibc = wheel::needed_glibc(&tree.join(PROGRAM))?;
    let homepage = publisher::url().map_or_default(|url| format!("Homepage: {url}\n"));
    Ok(format!(
        "Package: cairn
Version: {version}
Architecture: {architecture}
Maintainer: {maintainer}
Installed-Size: {size}
Depends: libc6 (>= 2.{glibc}), systemd | systemd-standalone-sysusers | systemd-sysusers
{homepage}Section: net
Priority: optional
Description: S3-compatible object store
 Cairn stores objects durably on one machine or on a cluster, and serves them to
 the clients and SDKs of Amazon S3. It spreads each object over disks with an
 erasure code, checks every byte that it returns, and repairs lost data.
 .
 The package contains the program, services for systemd, manual pages and
 completions for bash, zsh and fish.
"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prerelease_sorts_before_its_release() {
        assert_eq!(debian_version("1.2.0"), "1.2.0-1");
        assert_eq!(debian_version("1.2.0-rc.1"), "1.2.0~rc.1-1");
    }
}
