//! The file in a data directory that names its index in the `--index-dir`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::layout::INDEX;

/// The file with the name of the index in `--index-dir`.
pub(crate) const POINTER: &str = "cairn-index";

pub(crate) fn is_name(name: &str) -> bool {
    name.len() == 16 && name.bytes().all(|digit| digit.is_ascii_hexdigit())
}

pub(crate) fn pointer_of(data: &Path) -> Option<String> {
    fs::read_to_string(data.join(POINTER))
        .ok()
        .filter(|name| is_name(name))
}

/// Whether `root` has the index of one of the data directories.
pub(crate) fn has_index_of(root: &Path, data: &[PathBuf]) -> bool {
    let mut names = data.iter().filter_map(|dir| pointer_of(dir));
    names.any(|name| root.join(INDEX).join(name).exists())
}
