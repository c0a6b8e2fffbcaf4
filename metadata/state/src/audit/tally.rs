//! Compares how often items were counted with how often they are recorded.
//!
//! In the first pass each item belongs to one of many groups, by its hash. The hash is added to the
//! sum of the group when the item is counted, and subtracted when it is recorded. A sum of zero
//! means that the group agrees. The sums are taken modulo a prime, so that a hash can be divided into
//! [shares](Share). Differences cancel each other out with a probability of 2^-63.
//!
//! In the second pass the items of groups that differ are counted one by one.

use std::collections::{BTreeMap, BTreeSet};

use cairn_keyspace::chunk_index::IncarnationKey;
use cairn_model::{ChunkId, DomainId, Incarnation, RowVersion, Sha256, limits};

/// The largest prime below 2^64.
const PRIME: u128 = (1 << 64) - 59;
/// One item in the units of the second pass.
const ONE: u128 = 1 << 64;
/// The most units by which shares that were rounded up exceed a whole number.
const ROUNDING_MAX: u128 = 1 << 32;

/// The part of an item that one of several rows counts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    /// Modulo [`PRIME`].
    factor: u128,
    /// As a part of [`ONE`].
    units: u128,
}

impl Share {
    pub(super) const WHOLE: Self = Self {
        factor: 1,
        units: ONE,
    };

    pub(super) fn one_of(rows: u64) -> Self {
        let rows = u128::from(rows.max(1));
        // PRIME = q * rest + r gives 1 / rest = -q / r, and r is smaller than rest.
        let mut factor = 1;
        let mut rest = rows % PRIME;
        while rest > 1 {
            factor = factor * (PRIME - PRIME / rest) % PRIME;
            rest = PRIME % rest;
        }
        Self {
            factor,
            units: ONE.div_ceil(rows),
        }
    }
}

/// Something that is counted on one side and recorded on the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    /// A reference to a chunk. Extents and leases are counted, and the row of the chunk records
    /// them.
    Chunk(ChunkId),
    /// The incarnation of a chunk without references. The row that condemns it records it.
    Condemned(ChunkId, Incarnation),
    /// The pages of a manifest. Rows that name the manifest are counted, and consecutive page rows
    /// record it.
    Pages {
        manifest: [u8; 16],
        first: u32,
        end: u32,
    },
    /// A part of an upload. Its own row records it.
    Part { upload: [u8; 16], number: u32 },
    /// The bytes of a small object. Their own row records them.
    Inline(RowVersion),
    /// An annotation, by the manifest that is the beginning of its key. Rows that name the manifest are
    /// counted, and the row of each annotation records it.
    Annotations([u8; 16]),
    /// A unit of a usage counter. The rows of versions are counted for a bucket, and the rows of
    /// buckets for an account. The row of the counters records them.
    Usage(Holder, Measure),
    /// A shared manifest that is not kept in memory. Rows that name it are counted, and its own row records them.
    Manifest([u8; 16]),
    /// The current incarnation of a chunk. The index by incarnation records it.
    Indexed(IncarnationKey),
}

/// The bucket or account of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    /// A bucket, by its id.
    Bucket(u64),
    /// An account, by its domain.
    Account(u64),
}

/// What a usage counter measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Measure {
    Objects,
    Versions,
    DeleteMarkers,
    Bytes,
    LeasedBytes,
    OpenUploads,
    OpenUploadBytes,
}

impl Item {
    /// The lowest of all items.
    const FIRST: Self = Self::Chunk(ChunkId {
        domain: DomainId(0),
        sha256: Sha256([0; 32]),
    });

    /// The group of the item and its odd hash. Both come from a SHA-256, so that a regular
    /// structure of names cannot cancel out.
    fn hash(&self) -> (u16, u64) {
        let mut hash = cairn_digest::Sha256::new();
        match self {
            Self::Chunk(chunk) => {
                hash.update([1]);
                hash.update(chunk.to_bytes());
            }
            Self::Condemned(chunk, incarnation) => {
                hash.update([2]);
                hash.update(chunk.to_bytes());
                hash.update(incarnation.to_bytes());
            }
            Self::Pages {
                manifest,
                first,
                end,
            } => {
                hash.update([3]);
                hash.update(manifest);
                hash.update(first.to_be_bytes());
                hash.update(end.to_be_bytes());
            }
            Self::Part { upload, number } => {
                hash.update([4]);
                hash.update(upload);
                hash.update(number.to_be_bytes());
            }
            Self::Inline(version) => {
                hash.update([5]);
                hash.update(version.to_bytes());
            }
            Self::Annotations(manifest) => {
                hash.update([8]);
                hash.update(manifest);
            }
            Self::Manifest(manifest) => {
                hash.update([9]);
                hash.update(manifest);
            }
            Self::Indexed(key) => {
                hash.update([10]);
                hash.update(key.chunk.to_bytes());
                hash.update(key.incarnation.to_bytes());
            }
            Self::Usage(holder, measure) => {
                let (kind, id) = match holder {
                    Holder::Bucket(id) => (6, id),
                    Holder::Account(domain) => (7, domain),
                };
                hash.update([kind, *measure as u8]);
                hash.update(id.to_be_bytes());
            }
        }
        let digest: [u8; 32] = hash.finish();
        let [a, b, c, d, e, f, g, h, i, j, ..] = digest;
        let group = u16::from_be_bytes([a, b]) >> (16 - limits::MARK_GROUP_BITS);
        (group, u64::from_be_bytes([c, d, e, f, g, h, i, j]) | 1)
    }
}

/// A comparison by sums or by single items.
#[derive(Debug)]
pub(super) enum Tally {
    Sums(Sums),
    Items(Items),
}

impl Tally {
    pub(super) fn sums() -> Self {
        Self::Sums(Sums(BTreeMap::new()))
    }

    /// A comparison of the items of `groups`, of which at most `items_max` are kept.
    pub(super) fn items(groups: BTreeSet<u16>, items_max: usize) -> Self {
        Self::Items(Items {
            groups,
            items_max,
            balances: BTreeMap::new(),
            unnamed: 0,
        })
    }

    /// Counts an item once.
    pub(super) fn count(&mut self, item: Item) {
        self.count_times(item, 1);
    }

    /// Counts an item this many times.
    pub(super) fn count_times(&mut self, item: Item, times: u64) {
        self.count_share(item, times, Share::WHOLE);
    }

    /// Counts a share of an item this many times.
    pub(super) fn count_share(&mut self, item: Item, times: u64, share: Share) {
        let (group, hash) = item.hash();
        let times = u128::from(times);
        match self {
            Self::Sums(sums) => sums.add(group, hash, times * share.factor % PRIME),
            Self::Items(items) => items.change(group, item, |balance| {
                balance.units = balance.units.saturating_add(times * share.units);
            }),
        }
    }

    /// Notes that a row records an item this many times.
    pub(super) fn record(&mut self, item: Item, times: u64) {
        let (group, hash) = item.hash();
        match self {
            Self::Sums(sums) => sums.add(group, hash, PRIME - u128::from(times) % PRIME),
            Self::Items(items) => items.change(group, item, |balance| {
                balance.recorded = balance.recorded.saturating_add(times);
            }),
        }
    }
}

/// The sum of each group, modulo [`PRIME`]. Sums of zero are left out.
#[derive(Debug)]
pub(super) struct Sums(BTreeMap<u16, u128>);

impl Sums {
    fn add(&mut self, group: u16, hash: u64, times: u128) {
        let sum = self.0.entry(group).or_default();
        *sum = (*sum + u128::from(hash) * times) % PRIME;
        if *sum == 0 {
            self.0.remove(&group);
        }
    }

    /// The groups with a difference.
    pub(super) fn differing(&self) -> BTreeSet<u16> {
        self.0.keys().copied().collect()
    }
}

/// How often an item was counted, and how often it is recorded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Balance {
    pub(super) counted: u64,
    pub(super) recorded: u64,
}

/// A [`Balance`] while shares are added up.
#[derive(Debug, Default)]
struct OpenBalance {
    /// What was counted, in parts of [`ONE`].
    units: u128,
    recorded: u64,
}

/// Single items.
#[derive(Debug)]
pub(super) struct Items {
    /// The groups that are compared item by item.
    groups: BTreeSet<u16>,
    items_max: usize,
    balances: BTreeMap<(u16, Item), OpenBalance>,
    unnamed: u64,
}

impl Items {
    fn change(&mut self, group: u16, item: Item, change: impl FnOnce(&mut OpenBalance)) {
        if !self.groups.contains(&group) {
            return;
        }
        change(self.balances.entry((group, item)).or_default());
        // Without memory for all items, whole groups are given up. The rest of a group would be
        // wrong.
        while self.balances.len() > self.items_max
            && let Some(((last, _), _)) = self.balances.last_key_value()
        {
            let last = *last;
            self.groups.remove(&last);
            drop(self.balances.split_off(&(last, Item::FIRST)));
            self.unnamed += 1;
        }
    }

    /// The number of groups that were given up.
    pub(super) fn unnamed(&self) -> u64 {
        self.unnamed
    }

    /// The items with a difference. Those whose shares make nothing whole are left out, because the fault is with the
    /// rows of their manifest.
    pub(super) fn differing(&self) -> impl Iterator<Item = (Item, Balance)> + '_ {
        self.balances.iter().filter_map(|((_, item), open)| {
            let counted = u64::try_from(open.units / ONE).ok()?;
            let recorded = open.recorded;
            let differs = open.units % ONE < ROUNDING_MAX && counted != recorded;
            differs.then_some((*item, Balance { counted, recorded }))
        })
    }
}
