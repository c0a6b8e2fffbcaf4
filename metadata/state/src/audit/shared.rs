//! Counts the rows that share a manifest. Together they count the references of the manifest to chunks and pages once.
//!
//! A bounded number of shared manifests is kept in memory, and the first row that names one counts its references. Of
//! the others nothing is remembered: each of the *n* rows that such a manifest should have counts 1/*n* of its references.

use std::collections::BTreeMap;
use std::ops::Bound;

use cairn_keyspace::KeyKind as _;
use cairn_keyspace::manifest::{ManifestKey, ManifestRow};
use cairn_store::{StoreError, View, prefix_end};

use super::tally::{Item, Share, Tally};
use super::{Discrepancy, Fault, get};

/// Stands for a count that cannot be right. It differs from the number of rows, and their shares add up to nothing whole.
const WRONG_COUNT: u64 = 1 << 31;

/// The shared manifests.
#[derive(Debug)]
pub(super) struct Shared {
    manifests: BTreeMap<[u8; 16], References>,
    /// Whether all of them are in memory.
    is_complete: bool,
}

/// The references of one manifest.
#[derive(Debug)]
struct References {
    /// The rows that name it.
    counted: u64,
    /// The count in its own row, or `None` if that cannot be read.
    recorded: Option<u64>,
}

/// The number of rows that should name a shared manifest.
fn holders(row: &ManifestRow) -> u64 {
    if row.refs < 2 { WRONG_COUNT } else { row.refs }
}

impl Shared {
    /// Reads the first `most` shared manifests.
    pub(super) fn load(view: &dyn View, most: usize) -> Result<Self, StoreError> {
        let prefix = [ManifestKey::PREFIX];
        let end = prefix_end(&prefix);
        let mut rows = view.scan(Bound::Included(&prefix), end.as_ref().map(Vec::as_slice));
        let mut manifests = BTreeMap::new();
        for row in rows.by_ref().take(most) {
            let (key, value) = row?;
            // The pass over all rows reports this one if it cannot be read.
            if let Ok(manifest) = ManifestKey::decode(&key) {
                let row = ManifestKey::decode_row(&value).ok();
                let references = References {
                    counted: 0,
                    recorded: row.map(|row| row.refs),
                };
                manifests.insert(manifest.0, references);
            }
        }
        Ok(Self {
            manifests,
            is_complete: rows.next().is_none(),
        })
    }

    /// Counts a row that names a manifest. Returns the share of the manifest's references that this row counts, if any.
    pub(super) fn count(
        &mut self,
        view: &dyn View,
        tally: &mut Tally,
        manifest: [u8; 16],
    ) -> Result<Option<Share>, Fault> {
        if let Some(references) = self.manifests.get_mut(&manifest) {
            references.counted += 1;
            return Ok((references.counted == 1).then_some(Share::WHOLE));
        }
        if self.is_complete {
            return Ok(Some(Share::WHOLE));
        }
        let holders = match get(view, &ManifestKey(manifest)) {
            Ok(None) => return Ok(Some(Share::WHOLE)),
            Ok(Some(row)) => holders(&row),
            Err(Fault::Unreadable) => WRONG_COUNT,
            Err(fault) => return Err(fault),
        };
        tally.count(Item::Manifest(manifest));
        Ok(Some(Share::one_of(holders)))
    }

    /// Notes what the row of a manifest records.
    pub(super) fn record(&self, tally: &mut Tally, manifest: [u8; 16], row: &ManifestRow) {
        if !self.manifests.contains_key(&manifest) {
            tally.record(Item::Manifest(manifest), holders(row));
        }
    }

    /// The manifests in memory with a wrong reference count.
    pub(super) fn differences(&self) -> impl Iterator<Item = Discrepancy> + '_ {
        self.manifests.iter().filter_map(|(manifest, references)| {
            let (counted, recorded) = (references.counted, references.recorded?);
            let wrong = counted != recorded || recorded < 2;
            wrong.then_some(Discrepancy::ManifestReferences {
                manifest: *manifest,
                counted,
                recorded,
            })
        })
    }
}
