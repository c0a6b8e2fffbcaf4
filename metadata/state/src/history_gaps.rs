//! The bounded set of periods in which the past of a bucket may lack a removed version (`docs/internals/versions.md`).
//!
//! A gap names its key by hashes, because the names of deleted objects must not stay in the metadata. The hashes keep the
//! structure of folders, so two gaps can merge into a gap of their common folder, and other folders stay readable.

use std::cmp::Reverse;

use cairn_digest::Sha256;

use crate::keyspace::history_gap::{HistoryGap, HistoryGapsKey};

/// The number of gaps in a slot. Beyond it, gaps merge.
pub(crate) const GAPS_PER_SLOT: usize = 32;
/// The number of slots for top-level folders. A crowded folder then forces no merges on most other folders.
const FOLDER_SLOTS: u32 = 256;
/// The slot of the keys without a folder.
const TOP_LEVEL_SLOT: u32 = FOLDER_SLOTS;
/// The slot whose gaps apply to every key.
pub(crate) const BUCKET_SLOT: u32 = FOLDER_SLOTS + 1;
/// The end of a gap that has not ended yet.
pub(crate) const OPEN_END: u64 = u64::MAX;
/// Deeper keys count as their folder at this depth.
const DEPTH_MAX: usize = 8;

/// A key or a folder in the form in which gaps name it.
pub(crate) struct HashedPath {
    pub(crate) row: HistoryGapsKey,
    pub(crate) hashes: Vec<u32>,
}

impl HashedPath {
    pub(crate) fn of_key(bucket: u64, key: &[u8]) -> Self {
        let mut path = Self::of_folder(bucket, key).unwrap_or(Self {
            row: HistoryGapsKey {
                bucket,
                slot: TOP_LEVEL_SLOT,
            },
            hashes: Vec::new(),
        });
        if path.hashes.len() < DEPTH_MAX {
            // The mark tells the object `a/` from the folder `a/`.
            path.hashes.push(hash(bucket, b"key", key));
        }
        path
    }

    /// Returns the deepest folder that contains all keys with a prefix, or `None` if only the bucket contains them.
    pub(crate) fn of_folder(bucket: u64, prefix: &[u8]) -> Option<Self> {
        let ends = (1..=prefix.len()).filter_map(|end| prefix.get(..end));
        let folders = ends.filter(|start| start.ends_with(b"/")).take(DEPTH_MAX);
        let hashes: Vec<u32> = folders.map(|name| hash(bucket, b"dir", name)).collect();
        let slot = hashes.first()? % FOLDER_SLOTS;
        let row = HistoryGapsKey { bucket, slot };
        Some(Self { row, hashes })
    }

    /// Whether a gap of the same slot can concern this key, or a key in this folder.
    pub(crate) fn meets(&self, gap: &HistoryGap) -> bool {
        self.hashes.starts_with(&gap.path) || gap.path.starts_with(&self.hashes)
    }
}

fn hash(bucket: u64, mark: &[u8], name: &[u8]) -> u32 {
    let mut hash = Sha256::new();
    hash.update(bucket.to_be_bytes());
    hash.update(mark);
    hash.update(name);
    let [a, b, c, d, ..]: [u8; 32] = hash.finish();
    u32::from_be_bytes([a, b, c, d])
}

/// Adds a gap to those of a slot. Returns whether they have changed.
pub(crate) fn add(gaps: &mut Vec<HistoryGap>, new: HistoryGap) -> bool {
    if gaps.iter().any(|gap| contains(gap, &new)) {
        return false;
    }
    insert(gaps, new);
    if gaps.len() > GAPS_PER_SLOT
        && let Some(merged) = cheapest_merge(gaps)
    {
        insert(gaps, merged);
    }
    true
}

fn insert(gaps: &mut Vec<HistoryGap>, new: HistoryGap) {
    gaps.retain(|gap| !contains(&new, gap));
    gaps.push(new);
}

fn contains(outer: &HistoryGap, inner: &HistoryGap) -> bool {
    outer.from_ms <= inner.from_ms
        && inner.until_ms <= outer.until_ms
        && inner.path.starts_with(&outer.path)
}

fn common_depth(one: &HistoryGap, other: &HistoryGap) -> usize {
    let pairs = one.path.iter().zip(&other.path);
    pairs.take_while(|(one, other)| one == other).count()
}

/// Returns a gap that contains two others. It stays in the deepest possible folder, and there adds the least time.
fn cheapest_merge(gaps: &[HistoryGap]) -> Option<HistoryGap> {
    let pairs = gaps.iter().enumerate().flat_map(|(index, one)| {
        let earlier = gaps.iter().take(index);
        earlier.map(move |other| (one, other))
    });
    let (one, other) = pairs.min_by_key(|(one, other)| {
        let starts_apart = one.from_ms.abs_diff(other.from_ms);
        let added_ms = starts_apart.saturating_add(one.until_ms.abs_diff(other.until_ms));
        (Reverse(common_depth(one, other)), added_ms)
    })?;
    Some(HistoryGap {
        path: one.path.get(..common_depth(one, other))?.to_vec(),
        from_ms: one.from_ms.min(other.from_ms),
        until_ms: one.until_ms.max(other.until_ms),
    })
}
