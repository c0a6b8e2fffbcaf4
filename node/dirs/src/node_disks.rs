//! Records which disks a node has after a removal, because a start must count them before it can open the metadata.
//!
//! The list of directories cannot say that: it keeps every path, and a new disk may get the path of a removed one. A removed
//! ID never returns, so the files of several directories can be merged, even if some are outdated.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use cairn_host::files;
use cairn_model::DiskId;

use crate::erasure::disk_in;

const FILE: &str = "cairn-disks";

/// The disks of a node according to the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDisks {
    /// The disks that belong to the store.
    pub members: BTreeSet<DiskId>,
    /// The disks that were removed.
    pub removed: BTreeSet<DiskId>,
}

impl NodeDisks {
    /// Brings the file in a directory of the node up to date. A node without removed disks needs no file.
    pub fn record(&self, dir: &Path) {
        // The removed disks come last, so that a file that is cut short can only raise the number of missing disks.
        let members = self.members.iter().map(|disk| format!("member {disk}\n"));
        let removed = self.removed.iter().map(|disk| format!("removed {disk}\n"));
        let (path, text) = (dir.join(FILE), members.chain(removed).collect::<String>());
        let written = match files::read_text(&path) {
            Ok(kept) if kept == text => Ok(()),
            Err(error) if self.removed.is_empty() && error.kind() == ErrorKind::NotFound => Ok(()),
            _ => files::replace(&path, text.as_bytes(), files::OPEN),
        };
        if let Err(error) = written {
            tracing::warn!(path = %path.display(), %error, "the list of disks could not be written, so a start may count a removed disk as missing");
        }
    }
}

/// Counts the disks of the store that are in `dirs`, and those that are missing. Returns `None` if no removal is recorded.
pub(crate) fn present_and_missing(dirs: &[PathBuf]) -> Option<(usize, usize)> {
    let texts = dirs
        .iter()
        .filter_map(|dir| files::read_text(&dir.join(FILE)).ok());
    let texts: Vec<String> = texts.filter(|text| !text.contains('\0')).collect();
    let listed = |prefix: &str| -> BTreeSet<&str> {
        let lines = texts.iter().flat_map(|text| text.lines());
        lines.filter_map(|line| line.strip_prefix(prefix)).collect()
    };
    let removed = listed("removed ");
    let members = &listed("member ") - &removed;
    let found = dirs
        .iter()
        .filter_map(|dir| Some(disk_in(dir)?.to_string()));
    let found: BTreeSet<String> = found.collect();
    let present = members.iter().filter(|disk| found.contains(**disk)).count();
    (!removed.is_empty()).then_some((present, members.len() - present))
}
