//! The files of a package, in the places where they are installed.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Done, Release, output};

/// Files of the repository, and where they are installed.
const FILES: [(&str, &str); 12] = [
    ("packaging/systemd/cairn.service", SERVICES),
    ("packaging/systemd/cairn-gateway.service", SERVICES),
    ("packaging/systemd/cairn-storage-node.service", SERVICES),
    ("packaging/systemd/cairn.conf", "usr/lib/sysusers.d"),
    ("packaging/settings/server.env", SETTINGS),
    ("packaging/settings/gateway.env", SETTINGS),
    ("packaging/settings/storage-node.env", SETTINGS),
    ("packaging/settings/bootstrap.toml", EXAMPLES),
    ("monitoring/prometheus-alerts.yaml", EXAMPLES),
    ("monitoring/grafana-dashboard.json", EXAMPLES),
    ("README.md", DOCUMENTS),
    ("CHANGELOG.md", DOCUMENTS),
];
pub(super) const PROGRAM: &str = "usr/bin/cairn";
const SERVICES: &str = "usr/lib/systemd/system";
pub(super) const SETTINGS: &str = "etc/cairn";
const EXAMPLES: &str = "usr/share/doc/cairn/examples";
pub(super) const DOCUMENTS: &str = "usr/share/doc/cairn";
const NOTICES: &str = "usr/share/doc/cairn/third-party";

/// The folder of the manual. It keeps its name, so that the paths in the README, in messages and in alerts are valid
/// below [`DOCUMENTS`].
const MANUAL: &str = "docs";

/// Shells, and the file with the completions for each.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/cairn"),
    ("zsh", "usr/share/zsh/vendor-completions/_cairn"),
    ("fish", "usr/share/fish/vendor_completions.d/cairn.fish"),
];

/// Creates the tree and returns its root.
pub(super) fn lay_out(release: &Release, repository: &Path, binary: &Path) -> Done<PathBuf> {
    let tree = release.folder.join("tree");
    remove_folder(&tree)?;
    let program = tree.join(PROGRAM);
    copy(binary, &program, 0o755)?;
    let mut strip = Command::new(release.toolchain.tool("strip"));
    strip.args(["--strip-unneeded", "--remove-section=.comment"]);
    output(strip.arg(&program), repository)?;
    for (file, folder) in FILES {
        let name = Path::new(file).file_name().unwrap_or_default();
        copy(&repository.join(file), &tree.join(folder).join(name), 0o644)?;
    }
    let generator = tree.join("usr/lib/systemd/system-generators/cairn-mounts");
    let script = repository.join("packaging/systemd/cairn-mounts");
    copy(&script, &generator, 0o755)?;
    copy_all(&repository.join(MANUAL), &tree.join(DOCUMENTS).join(MANUAL))?;
    if let Some(notices) = &release.notices {
        copy_all(notices, &tree.join(NOTICES))?;
    }
    let cairn = || release.toolchain.command(&program);
    for (shell, file) in COMPLETIONS {
        let script = output(cairn().args(["completions", shell]), &tree)?;
        write(&tree.join(file), format!("{script}\n"))?;
    }
    let pages = tree.join("usr/share/man/man1");
    output(cairn().arg("manual").arg(&pages), &tree)?;
    let written = fs::read_dir(&pages).map_err(|why| format!("{}: {why}", pages.display()))?;
    for page in written {
        compress(&page.map_err(|why| why.to_string())?.path())?;
    }
    let_all_read(&tree)?;
    Ok(tree)
}

/// Removes what an earlier run has left.
pub(super) fn remove_folder(folder: &Path) -> Done {
    if folder.exists() {
        fs::remove_dir_all(folder).map_err(|why| format!("{}: {why}", folder.display()))?;
    }
    Ok(())
}

/// Gives all users the permissions of the owner, except for changes. New files have those of this process.
pub(super) fn let_all_read(tree: &Path) -> Done {
    output(Command::new("chmod").args(["-R", "go=u-w", "."]), tree).map(drop)
}

/// Copies a file, or a folder with everything in it.
pub(super) fn copy_all(from: &Path, to: &Path) -> Done {
    if !from.is_dir() {
        return copy(from, to, 0o644);
    }
    let entries = fs::read_dir(from).map_err(|why| format!("{}: {why}", from.display()))?;
    for entry in entries {
        let entry = entry.map_err(|why| why.to_string())?;
        copy_all(&entry.path(), &to.join(entry.file_name()))?;
    }
    Ok(())
}

/// Copies a file and sets its permissions.
pub(super) fn copy(from: &Path, to: &Path, mode: u32) -> Done {
    let text = fs::read(from).map_err(|why| format!("{}: {why}", from.display()))?;
    write(to, text)?;
    let set = fs::set_permissions(to, fs::Permissions::from_mode(mode));
    set.map_err(|why| format!("{}: {why}", to.display()))
}

/// Writes a file and the folders above it.
pub(super) fn write(to: &Path, text: impl AsRef<[u8]>) -> Done {
    let folder = to.parent().unwrap_or(to);
    let written = fs::create_dir_all(folder).and_then(|()| fs::write(to, text));
    written.map_err(|why| format!("{}: {why}", to.display()))
}

/// Replaces a file by its compressed form, without name and time.
pub(super) fn compress(file: &Path) -> Done {
    let folder = file.parent().unwrap_or(file);
    output(
        Command::new("gzip")
            .args(["-9", "--no-name", "--force"])
            .arg(file),
        folder,
    )
    .map(drop)
}
