//! The file in a data directory that names its folder in the `--index-dir`.
//!
//! Up to release 0.5.0, the file has only the name, and the folder has the only index. Those releases remove or replace a
//! pointer to a mirror before they change the index, so the mirror is not found afterwards.

use std::path::{Path, PathBuf};

use cairn_host::files;

use crate::layout::INDEX;

/// The file with the name of the folder in `--index-dir`.
pub(crate) const POINTER: &str = "cairn-index";
/// What precedes the name of a mirror in that file.
pub(crate) const MIRROR: &str = "mirror ";

pub(crate) fn is_name(name: &str) -> bool {
    name.len() == 16 && name.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// The name in the pointer of a data directory, if it follows this `prefix`.
pub(crate) fn pointer_of(data: &Path, prefix: &str) -> Option<String> {
    let text = files::read_text(&data.join(POINTER)).ok()?;
    let name = text.strip_prefix(prefix).filter(|name| is_name(name));
    name.map(str::to_owned)
}

pub(crate) fn any_pointer_of(data: &Path) -> Option<String> {
    pointer_of(data, MIRROR).or_else(|| pointer_of(data, ""))
}

/// Whether `root` has the index or the mirror of one of the data directories.
pub(crate) fn has_index_of(root: &Path, data: &[PathBuf]) -> bool {
    let mut names = data.iter().filter_map(|dir| any_pointer_of(dir));
    names.any(|name| root.join(INDEX).join(name).exists())
}
