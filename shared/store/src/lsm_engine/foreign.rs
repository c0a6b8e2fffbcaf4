//! Files and folders that other programs put into a store, such as `@eaDir` of Synology and `.nfs0001` of NFS.
//!
//! lsm-tree takes every entry in its folders for its own: it panics at a folder, and refuses a name that is no number. It
//! only skips the names of macOS. So foreign entries get such a name before a tree is opened, and none is deleted. They
//! stay in their folder, because moving a folder elsewhere needs the permission to write to it.

use std::io::{self, ErrorKind};
use std::path::Path;

use super::files::{self, at};
use super::tree_files::{BLOBS, TABLES};

/// lsm-tree skips the names that begin like this.
const SKIPPED: &str = "._";
/// The characters of a name that are kept, so that the new name is not too long.
const NAME_KEPT: usize = 50;

/// Renames the entries in the directory of a tree that lsm-tree would refuse or delete.
pub(super) fn hide(tree: &Path) -> io::Result<()> {
    // lsm-tree removes all files here that begin like those of its versions.
    hide_in(tree, |name, path| {
        name.strip_prefix('v').is_some_and(|rest| !is_number(rest)) && !path.is_dir()
    })?;
    [TABLES, BLOBS].into_iter().try_for_each(|folder| {
        hide_in(&tree.join(folder), |name, path| {
            let is_skipped = name.starts_with(SKIPPED) || name == ".DS_Store";
            !is_skipped && (!is_number(name) || path.is_dir())
        })
    })
}

fn hide_in(folder: &Path, is_in_the_way: impl Fn(&str, &Path) -> bool) -> io::Result<()> {
    let entries = match files::list(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for path in entries {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if !is_in_the_way(&name, &path) {
            continue;
        }
        let name: String = name.chars().take(NAME_KEPT).collect();
        let mut names = (1..=u32::MAX).map(|count| folder.join(format!("{SKIPPED}{count}-{name}")));
        let hidden = names.find(|hidden| hidden.symlink_metadata().is_err());
        let hidden = hidden.ok_or(ErrorKind::AlreadyExists)?;
        at(&path, std::fs::rename(&path, &hidden))?;
        tracing::info!(from = %path.display(), to = %hidden.display(), "renamed an entry of another program");
    }
    Ok(())
}

/// Whether a checkpoint keeps a file under this name.
pub(super) fn is_kept_name(name: &str) -> bool {
    let of_blobs = name.strip_prefix(BLOBS);
    is_number(
        of_blobs
            .and_then(|rest| rest.strip_prefix('-'))
            .unwrap_or(name),
    )
}

/// Whether an engine, of this release or an earlier one, can have given this name to a file.
pub(super) fn is_name_of_an_engine(name: &str) -> bool {
    let is_plain = |sign: char| sign.is_ascii_lowercase() || sign.is_ascii_digit();
    name.starts_with(is_plain)
        && name
            .chars()
            .all(|sign| is_plain(sign) || "._-".contains(sign))
}

fn is_number(name: &str) -> bool {
    name.parse()
        .is_ok_and(|number: u64| number.to_string() == name)
}
