//! Removes changes from a bundle. Their hashes stay, so all receipts remain valid.

use cairn_objects::VersionId;
use cairn_service::objects::Version;
use cairn_tlog::tile::{self, Tile, WIDTH};
use cairn_tlog::{Entry, Files as _};

use crate::ReceiptError;
use crate::folder::LogFolder;
use crate::row::LogRecord;

pub(crate) const LOCKED: &str = "Object Lock protects files with entries that were to be removed";

/// An entry that is still in its bundle.
pub(crate) struct PresentEntry {
    pub(crate) index: u64,
    pub(crate) bytes: Vec<u8>,
    pub(crate) entry: Entry,
}

impl PresentEntry {
    fn parse(index: u64, bytes: &[u8]) -> Option<Self> {
        Some(Self {
            index,
            entry: Entry::parse(bytes).ok()?,
            bytes: bytes.to_vec(),
        })
    }
}

/// Reads the entries in the current file of a bundle. A missing or damaged file has none.
pub(crate) async fn present_entries(
    folder: &LogFolder<'_>,
    log: &LogRecord,
    bundle: u64,
) -> Result<Vec<PresentEntry>, ReceiptError> {
    let path = Tile::of_entries(bundle).path(log.size);
    let file = folder.read(&path).await?.unwrap_or_default();
    let mut present = Vec::new();
    for (index, bytes) in (bundle * WIDTH..).zip(tile::entries(&file).unwrap_or_default()) {
        present.extend(PresentEntry::parse(index, bytes));
    }
    Ok(present)
}

/// Returns a file of a bundle without the entries that are due, unless it has none or is damaged.
fn blank(file: &[u8], bundle: u64, is_due: &impl Fn(&PresentEntry) -> bool) -> Option<Vec<u8>> {
    let mut blanked = Vec::new();
    for (index, bytes) in (bundle * WIDTH..).zip(tile::entries(file)?) {
        let removes = PresentEntry::parse(index, bytes).is_some_and(|entry| is_due(&entry));
        tile::push_entry(&mut blanked, if removes { b"" } else { bytes }).ok()?;
    }
    (blanked.len() < file.len()).then_some(blanked)
}

/// Removes entries from every file and version of a bundle. Returns `false` if Object Lock keeps a copy.
pub(crate) async fn remove(
    folder: &LogFolder<'_>,
    log: &LogRecord,
    bundle: u64,
    is_due: &(impl Fn(&PresentEntry) -> bool + Sync),
) -> Result<bool, ReceiptError> {
    let tile = Tile::of_entries(bundle);
    let current = tile.path(log.size);
    let mut outdated = Vec::new();
    for file in folder.versions(tile).await? {
        let bytes = folder.read_version(&file.path, Version::Id(file.version));
        let Some(blanked) = bytes.await?.and_then(|bytes| blank(&bytes, bundle, is_due)) else {
            continue;
        };
        if file.is_latest && file.path == current {
            folder.write(&current, blanked).await?;
            // A new null version replaces the old one.
            if file.version == VersionId::Null && !folder.has_versioning() {
                continue;
            }
        }
        outdated.push(file);
    }
    Ok(outdated.is_empty() || folder.delete(&outdated).await?)
}
