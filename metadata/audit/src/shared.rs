//! Counts the rows that share a manifest. Only the first of these rows counts the references of the
//! manifest to chunks and pages.
//!
//! One pass over the store handles a bounded number of shared manifests, so there may be several.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::manifest::ManifestKey;
use cairn_store::{StoreError, View, prefix_end};

use super::{Discrepancy, Fault, has};

/// The shared manifests of one pass.
#[derive(Debug)]
pub(crate) struct Shared {
    manifests: BTreeMap<[u8; 16], References>,
    most: usize,
    first: bool,
    /// The key of the last manifest of this pass, if there may be more.
    rest: Option<Bytes>,
}

/// The references of one manifest.
#[derive(Debug)]
struct References {
    /// The rows that name it.
    counted: u64,
    /// The count in its own row, or `None` if that cannot be read.
    recorded: Option<u64>,
}

impl Shared {
    /// The first pass, with at most `most` shared manifests.
    pub(crate) fn first(view: &dyn View, most: usize) -> Result<Self, StoreError> {
        let mut shared = Self {
            manifests: BTreeMap::new(),
            most: most.max(1),
            first: true,
            rest: None,
        };
        shared.load(view, &[ManifestKey::PREFIX])?;
        Ok(shared)
    }

    /// Whether this is the first pass, which also counts everything that is not shared.
    pub(crate) fn is_first(&self) -> bool {
        self.first
    }

    /// Loads the next manifests, and returns whether there are any.
    pub(crate) fn advance(&mut self, view: &dyn View) -> Result<bool, StoreError> {
        let Some(rest) = self.rest.take() else {
            return Ok(false);
        };
        self.first = false;
        self.load(view, &rest)?;
        Ok(self.rest.is_some() || !self.manifests.is_empty())
    }

    fn load(&mut self, view: &dyn View, behind: &[u8]) -> Result<(), StoreError> {
        self.manifests.clear();
        let end = prefix_end(&[ManifestKey::PREFIX]);
        let rows = view.scan(Bound::Excluded(behind), end.as_ref().map(Vec::as_slice));
        for (place, row) in (1..).zip(rows) {
            let (key, value) = row?;
            // The pass over all rows reports this one if it cannot be read.
            if let Ok(manifest) = ManifestKey::decode(&key) {
                let row = ManifestKey::decode_row(&value).ok();
                let references = References {
                    counted: 0,
                    recorded: row.map(|row| row.refs),
                };
                self.manifests.insert(manifest.0, references);
            }
            if place >= self.most {
                self.rest = Some(key);
                break;
            }
        }
        Ok(())
    }

    /// Counts a row that names a manifest. Returns whether the references of the manifest are to be
    /// counted for this row.
    pub(crate) fn count(&mut self, view: &dyn View, manifest: [u8; 16]) -> Result<bool, Fault> {
        if let Some(references) = self.manifests.get_mut(&manifest) {
            references.counted += 1;
            return Ok(references.counted == 1);
        }
        let only = self.first && self.rest.is_none();
        if !only && has(view, &ManifestKey(manifest))? {
            return Ok(false); // another pass counts it
        }
        Ok(self.first)
    }

    /// The manifests with a wrong reference count.
    pub(crate) fn differences(&self) -> impl Iterator<Item = Discrepancy> + '_ {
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
