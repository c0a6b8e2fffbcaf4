//! Reads the pages of manifests and caches where they end.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use cairn_wire::metadata as wire;
use cairn_world::lock;

use super::MALFORMED;
use crate::metadata::{Metadata, QueryError};
use crate::tuning;

/// The position at which a page ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct End {
    /// Bytes of the manifest up to this position.
    pub(super) bytes: u64,
    /// Parts of the manifest up to this position.
    pub(super) parts: u32,
}

impl End {
    /// Returns the end of `page`, which begins at this position.
    fn after(self, page: &wire::Page) -> Self {
        let extents = page.extents.iter().map(|extent| u64::from(extent.length));
        let lengths = extents.chain(page.parts.iter().map(|part| part.length));
        Self {
            bytes: lengths.fold(self.bytes, u64::saturating_add),
            parts: page
                .parts
                .iter()
                .fold(self.parts, |parts, _| parts.saturating_add(1)),
        }
    }
}

/// The ends of the first pages of a manifest.
type Ends = Arc<Vec<End>>;

/// Reads the pages of manifests. To find a position, it reads the pages before it once and caches where they end.
///
/// The cache never becomes outdated: a page is written once, and the identifier of a manifest is never reused. Pages
/// can be added to a manifest while it is being staged, so the number of pages comes from the row that refers to it.
#[derive(Clone, Debug)]
pub struct Pages {
    metadata: Metadata,
    known: Arc<Mutex<BTreeMap<Bytes, Ends>>>,
}

impl Pages {
    pub(crate) fn new(metadata: Metadata) -> Self {
        Self {
            metadata,
            known: Arc::default(),
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<Bytes, Ends>> {
        lock(&self.known)
    }

    /// Reads one page of a manifest.
    pub(super) async fn read(&self, manifest: &Bytes, at: u32) -> Result<wire::Page, QueryError> {
        let mut pages = self.ask(manifest, at, 1).await?;
        pages.pop().ok_or(MALFORMED)
    }

    async fn ask(
        &self,
        manifest: &Bytes,
        from: u32,
        count: u32,
    ) -> Result<Vec<wire::Page>, QueryError> {
        let query = wire::GetPages {
            manifest: manifest.clone(),
            from,
            count,
        };
        Ok(self.metadata.pages(query).await?.pages)
    }

    /// Finds the first of the `pages` pages whose end is not before the wanted position. Returns its number and where
    /// it begins, or `None` if all pages end before the position. A single page is returned without being read.
    pub(super) async fn find(
        &self,
        manifest: &Bytes,
        pages: u32,
        is_before: impl Fn(&End) -> bool,
    ) -> Result<Option<(u32, End)>, QueryError> {
        if pages == 1 {
            return Ok(Some((0, End::default())));
        }
        let mut ends = self.known().get(manifest).cloned().unwrap_or_default();
        let known = ends.len();
        while ends.last().is_none_or(&is_before) {
            let from = u32::try_from(ends.len()).map_err(|_| MALFORMED)?;
            let count = pages.saturating_sub(from).min(tuning::PAGES_AT_ONCE);
            if count == 0 {
                break;
            }
            let passed = self.ask(manifest, from, count).await?;
            if passed.is_empty() {
                return Err(MALFORMED);
            }
            for page in &passed {
                let end = ends.last().copied().unwrap_or_default().after(page);
                Arc::make_mut(&mut ends).push(end);
            }
        }
        if ends.len() > known {
            self.note(manifest, &ends);
        }
        let at = ends.partition_point(is_before);
        let start = at.checked_sub(1).and_then(|before| ends.get(before));
        let start = start.copied().unwrap_or_default();
        let at = u32::try_from(at).ok().filter(|at| *at < pages);
        Ok(at.map(|at| (at, start)))
    }

    fn note(&self, manifest: &Bytes, ends: &Ends) {
        let mut all = self.known();
        if all.len() >= tuning::MANIFESTS_KNOWN && !all.contains_key(manifest) {
            all.clear();
        }
        // Copied, because the identifier is a slice of a whole answer and would keep it in memory.
        all.insert(Bytes::copy_from_slice(manifest), Arc::clone(ends));
    }
}
