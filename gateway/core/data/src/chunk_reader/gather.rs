//! Collects the cells of one attempt, and decodes and checks their stripes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_erasure::{CellTable, DecodeError, RangePlan, ShardCell, ShardSet, StripeDecoder};
use cairn_model::DiskId;
use cairn_model::planted::{Bug, planted};
use cairn_rpc::ShardError;

use super::ChunkRow;
use super::waves::{Read, ShardFailure};

/// Whether a planted bug returns bytes without checks.
pub(super) fn gives_unchecked() -> bool {
    planted(Bug::CellsUnchecked) || planted(Bug::ShardsPermuted)
}

/// Returns the wanted cells without any check, for a planted bug.
fn unchecked(cells: &[ShardCell], wanted: Range<u8>) -> Option<Vec<Bytes>> {
    let of = |shard| cells.iter().find(|cell| cell.shard == shard);
    let plain = wanted.map(|shard| of(shard).map(|cell| cell.bytes.clone()));
    let mut plain: Vec<Bytes> = plain.collect::<Option<_>>()?;
    if planted(Bug::ShardsPermuted) {
        plain.reverse();
    }
    Some(plain)
}

/// The cells of one attempt, and the stripes decoded from them.
pub(super) struct Gather {
    plan: RangePlan,
    /// Number of data shards.
    data: usize,
    pub(super) decoder: Option<StripeDecoder>,
    cells: BTreeMap<u64, Vec<ShardCell>>,
    /// By decoded stripe, the data cells that hold the range.
    plain: BTreeMap<u64, Vec<Bytes>>,
    /// Absent and damaged shards, with the reason, for the report.
    pub(super) damaged: BTreeMap<u8, &'static str>,
    /// Shards that the row lists as missing. Their absence is not damage.
    known_missing: ShardSet,
    /// Shards that returned nothing, or a wrong cell or table.
    pub(super) failed: ShardSet,
    /// Those of them whose disks have too many reads.
    pub(super) busy: ShardSet,
    /// For the shards that gave no good cells, the disks that may still have them.
    pub(super) places_left: BTreeMap<u8, Vec<DiskId>>,
    /// Whether anything failed, so that the first wave is not enough.
    pub(super) has_failures: bool,
    pub(super) stale: bool,
    pub(super) missing: bool,
}

impl Gather {
    pub(super) fn new(
        plan: RangePlan,
        data: usize,
        decoder: Option<StripeDecoder>,
        known_missing: ShardSet,
    ) -> Self {
        Self {
            known_missing,
            failed: ShardSet::EMPTY,
            busy: ShardSet::EMPTY,
            places_left: BTreeMap::new(),
            plan,
            data,
            decoder,
            cells: BTreeMap::new(),
            plain: BTreeMap::new(),
            damaged: BTreeMap::new(),
            has_failures: false,
            stale: false,
            missing: false,
        }
    }

    pub(super) fn take(&mut self, read: Read, row: &ChunkRow) {
        let Read { shard, first, .. } = read;
        match read.outcome {
            Ok(read) => {
                if !self.take_table(read.cell_table, row) {
                    return self.damage(shard, "has a wrong cell table");
                }
                let mut checksums = read.checksums.unwrap_or_default().into_iter();
                for (stripe, bytes) in (first..).zip(read.cells) {
                    let crc32c = checksums.next();
                    let cells = self.cells.entry(stripe).or_default();
                    if cells.iter().all(|cell| cell.shard != shard) {
                        cells.push(ShardCell {
                            shard,
                            bytes,
                            crc32c,
                        });
                    }
                }
            }
            Err(ShardFailure { error, silent }) => {
                self.places_left.insert(shard, silent);
                self.has_failures = true;
                self.failed.insert(shard);
                if error.is_queue_full() {
                    self.busy.insert(shard);
                }
                match error {
                    ShardError::StaleEpoch { .. } | ShardError::NotMine => self.stale = true,
                    ShardError::Missing => {
                        self.missing = true;
                        if !self.known_missing.contains(shard) {
                            self.damage(shard, "is missing");
                        }
                    }
                    ShardError::Corrupt(_) => self.damage(shard, "is corrupt"),
                    _ => {}
                }
            }
        }
    }

    fn damage(&mut self, shard: u8, what: &'static str) {
        self.has_failures = true;
        self.failed.insert(shard);
        self.damaged.insert(shard, what);
    }

    /// Keeps the first cell table that matches the digest in the chunk row. Returns false if the table does not match.
    fn take_table(&mut self, entries: Option<Arc<[u32]>>, row: &ChunkRow) -> bool {
        let Some(entries) = entries else {
            return true;
        };
        let coding = row.coding;
        let length = row.frames().stored_len();
        let Ok(table) = CellTable::checked(coding, length, entries, &row.table_digest) else {
            return false;
        };
        if self.decoder.is_none() {
            self.decoder = StripeDecoder::new(coding, length, table).ok();
        }
        true
    }

    /// Decodes every stripe that has enough cells. Returns true when all stripes are decoded.
    pub(super) fn decode(&mut self) -> bool {
        for stripe in self.plan.stripes() {
            if !self.plain.contains_key(&stripe) {
                self.decode_stripe(stripe);
            }
        }
        self.plan
            .stripes()
            .all(|stripe| self.plain.contains_key(&stripe))
    }

    fn decode_stripe(&mut self, stripe: u64) {
        let (Some(decoder), Some(cells)) = (&self.decoder, self.cells.get(&stripe)) else {
            return;
        };
        let wanted = self.plan.shards(stripe);
        if gives_unchecked()
            && let Some(plain) = unchecked(cells, wanted.clone())
        {
            self.plain.insert(stripe, plain);
            return;
        }
        let have = |shard: u8| cells.iter().any(|cell| cell.shard == shard);
        if cells.len() < self.data && !wanted.clone().all(have) {
            return;
        }
        let bad = match decoder.decode(stripe, cells, wanted) {
            Ok(decoded) => {
                self.plain.insert(stripe, decoded.cells);
                decoded.bad
            }
            Err(DecodeError::NeedMore { bad, .. }) => {
                self.has_failures = true;
                bad
            }
            Err(DecodeError::Refused(why)) => {
                tracing::error!(why, stripe, "the decoder refused a stripe");
                self.has_failures = true;
                ShardSet::EMPTY
            }
        };
        for shard in bad.iter() {
            self.places_left.insert(shard, Vec::new());
            self.damage(shard, "has wrong cells");
        }
    }

    pub(super) fn describe(&self) -> String {
        let each = self
            .damaged
            .iter()
            .map(|(shard, what)| format!("shard {shard} {what}"));
        each.collect::<Vec<_>>().join(", ")
    }

    /// Returns the bytes of the range in order.
    pub(super) fn pieces(&self) -> Vec<Bytes> {
        let mut pieces = Vec::new();
        for (stripe, cells) in &self.plain {
            for (piece, cell) in self.plan.pieces(*stripe).zip(cells) {
                pieces.push(cell.slice(piece.bytes));
            }
        }
        pieces
    }
}
