//! Checks at start that the process may open the files in its data directories.
//!
//! After one start as another user (`sudo cairn server DIR`), some files belong to that user, and the user of the
//! service can no longer open them. The check opens every file, because the owner alone does not decide: groups, access
//! control lists and capabilities count too.

use std::ffi::OsStr;
use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cairn_host::Fatal;
use rustix::fs::{Mode, OFlags};
use rustix::process::{getegid, geteuid};

use crate::dir_probe;
use crate::identity::{self, node_dir};
use crate::layout::{self, INDEX, METADATA, SHARDS};

/// A file that the process may not open.
#[derive(Debug)]
struct Refused {
    path: PathBuf,
    error: io::Error,
}

/// The access that Cairn needs to the files of a directory.
#[derive(Clone, Copy, Debug)]
enum Use {
    Read,
    Write,
}

/// Returns an error if the process may not open a file in one of `dirs`. Logs a warning if the process runs as root and
/// a directory belongs to another user, which could not open the files that are written now.
pub fn check(dirs: &[PathBuf]) -> Result<(), Fatal> {
    let has_store = |dir: &PathBuf| matches!(identity::is_taken(dir), Ok(true));
    let goes_on = dirs.iter().any(has_store);
    let owners = identity::Owners::of(dirs)?;
    let mut own = dirs.to_vec();
    own.retain(|dir| !owners.is_foreign(dir));
    // This opens every file, which takes long on a large hard disk.
    let examine = |dir: &Path| dir_probe::call(dir, |dir| Ok(refused(dir))).ok()?;
    for (dir, refusal) in own.iter().zip(dir_probe::on_all(&own, examine)) {
        match refusal {
            // The disk is not mounted. Its mount point is often accessible only to root, and the store goes on with its
            // other directories.
            Some((path, _)) if goes_on && path == *dir => continue,
            Some((path, why)) => return Err(Fatal::new(path.display(), why)),
            None => {}
        }
        if let Some(owner) = owner_before_root(dir) {
            tracing::warn!(
                dir = %dir.display(),
                "this process runs as root, and the directory belongs to user {owner}, who will not be able to open the files that are written now. Run cairn as that user, or run this afterwards: chown -R {owner} {}",
                dir.display()
            );
        }
    }
    Ok(())
}

/// Finds the first file below a data directory that this process may not open. Returns its path and advice for the
/// operator.
#[must_use]
pub fn refused(dir: &Path) -> Option<(PathBuf, String)> {
    let Refused { path, error } = look(dir).err()?;
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    let owner = path.symlink_metadata().map(|metadata| metadata.uid()).ok();
    let dir = dir.display();
    let advice = match owner {
        Some(owner) if owner != user => format!(
            "it belongs to user {owner}, and this process runs as user {user}. If another user started cairn here once, give the directory back: chown -R {user}:{group} {dir}"
        ),
        _ if error.raw_os_error() == Some(rustix::io::Errno::PERM.raw_os_error()) => {
            format!(
                "the file system forbids it: lsattr {} tells whether it is immutable",
                path.display()
            )
        }
        _ => format!(
            "this process runs as user {user}: chmod -R u+rwX {dir}, or chown -R {user}:{group} {dir}"
        ),
    };
    Some((path, format!("{error}: {advice}")))
}

/// The owner of a directory, if this process runs as root and the owner is another user.
#[must_use]
pub fn owner_before_root(dir: &Path) -> Option<u32> {
    let owner = dir.metadata().ok()?.uid();
    (geteuid().is_root() && owner != 0).then_some(owner)
}

/// Opens every file of Cairn below a data directory.
fn look(dir: &Path) -> Result<(), Refused> {
    denied(dir, std::fs::read_dir(dir))?;
    let identity = dir.join(identity::FILE);
    let is_known = denied(&identity, File::open(&identity))?.is_some()
        || matches!(identity::is_taken(dir), Ok(true));
    // A first start creates all files.
    if !is_known && !node_dir::is_node_dir(dir) {
        may_add(dir)?;
    }
    // The directory of a gateway has no such subdirectories. If there are any, they belong to another program.
    if is_known || dir.join(layout::OWNER).exists() {
        for name in [SHARDS, INDEX, METADATA] {
            open_all(dir.join(name), Use::Write)?;
        }
    }
    // Only these two files are checked, because the operator may keep other certificates and keys beside them.
    if let Some(certificate) = layout::self_signed_below(dir) {
        let key = certificate.with_file_name(layout::KEY);
        for path in [certificate, key] {
            denied(&path, File::open(&path))?;
        }
    }
    open_all(dir.join(node_dir::DIR), Use::Read)
}

/// Opens every file below a directory. For 25 TiB of data, which are 100,000 segments, this takes one or two seconds.
fn open_all(top: PathBuf, used: Use) -> Result<(), Refused> {
    let mut folders = vec![top];
    while let Some(folder) = folders.pop() {
        let Some(entries) = denied(&folder, std::fs::read_dir(&folder))? else {
            continue;
        };
        if matches!(used, Use::Write) {
            may_add(&folder)?;
        }
        for entry in entries.flatten() {
            let Ok(kind) = entry.file_type() else {
                continue;
            };
            if !is_ours(&entry.file_name()) {
                continue;
            }
            if kind.is_dir() {
                folders.push(entry.path());
            } else if kind.is_file() {
                let path = entry.path();
                let write = matches!(used, Use::Write);
                denied(
                    &path,
                    OpenOptions::new().read(true).write(write).open(&path),
                )?;
            }
        }
    }
    Ok(())
}

/// Whether Cairn uses file names of this form. Cairn never opens other files, for example backup copies, `lost+found`,
/// and the directories that network file systems add.
fn is_ours(name: &OsStr) -> bool {
    let name = name.to_str().unwrap_or_default();
    let ends = [".seg", ".toml", ".key", ".crt"];
    let stem = ends.iter().find_map(|end| name.strip_suffix(*end));
    let stem = stem.unwrap_or(name);
    let is_known = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    !stem.is_empty() && stem.bytes().all(is_known)
}

/// Checks that the process may create files in a directory, with an unnamed file that leaves nothing behind.
fn may_add(folder: &Path) -> Result<(), Refused> {
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    let made = rustix::fs::open(folder, flags, Mode::RUSR | Mode::WUSR);
    denied(folder, made.map_err(io::Error::from)).map(drop)
}

/// Returns an error only if the process lacks a permission. A failing disk, or a file that was removed in the meantime,
/// is reported by the code that uses the file.
fn denied<T>(path: &Path, opened: io::Result<T>) -> Result<Option<T>, Refused> {
    match opened {
        Ok(opened) => Ok(Some(opened)),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(Refused {
            path: path.to_owned(),
            error,
        }),
        Err(_) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_other_programs_are_recognised() {
        for ours in [
            "00000000000000a7.seg",
            "authority.key",
            "gen-1",
            "segment-000001",
            "v5",
        ] {
            assert!(is_ours(OsStr::new(ours)), "{ours}");
        }
        for other in [
            "lost+found",
            ".snapshot",
            "@eaDir",
            "gen-1.bak",
            "journal.tar.gz",
            ".seg",
        ] {
            assert!(!is_ours(OsStr::new(other)), "{other}");
        }
    }
}
