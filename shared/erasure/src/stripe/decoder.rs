//! Decodes cells to plain bytes and checks those bytes.

use std::ops::Range;

use bytes::Bytes;
use cairn_model::{Coding, limits};
use cairn_world::PooledBuf;

use crate::cell_table::CellTable;
use crate::codec::{Codec, CodecError};
use crate::shard_set::ShardSet;

/// Number of combinations of parity cells that the decoder tries before it asks for more cells. It
/// always finds a way around one bad cell (see [`choices`]), and around several if it can try all
/// combinations.
const CHOICES_MAX: usize = 64;

/// A cell read from a shard, padded as stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardCell {
    /// The shard that the cell was read from.
    pub shard: u8,
    /// The bytes of the cell.
    pub bytes: Bytes,
    /// The CRC-32C of the bytes, if this process has computed it.
    pub crc32c: Option<u32>,
}

/// Checked plain cells of a stripe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodedStripe {
    /// The wanted cells in order, without padding. Cells past the end of the chunk are empty.
    pub cells: Vec<Bytes>,
    /// Shards that gave wrong cells. The caller should report them for repair.
    pub bad: ShardSet,
}

/// The reasons why the decoder returns no bytes, by what the caller can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The caller should read this stripe's cells of more shards and call again with all of them.
    /// If no shard is left, the stripe cannot be read at present.
    #[error(
        "stripe {stripe} needs {missing} more cells; bad shards {bad}, suspect shards {suspects}"
    )]
    NeedMore {
        /// The index of the stripe.
        stripe: u64,
        /// How many more cells are needed at least.
        missing: usize,
        /// Shards with cells that are certainly wrong.
        bad: ShardSet,
        /// Parity shards of which at least one is wrong, if the decoder cannot tell which.
        suspects: ShardSet,
    },
    /// The arguments contradict each other, which is a bug of the caller.
    #[error("the cells cannot be decoded: {0}")]
    Refused(&'static str),
}

impl From<CodecError> for DecodeError {
    fn from(_: CodecError) -> Self {
        Self::Refused("codec refused")
    }
}

/// Decodes the stripes of one chunk.
#[derive(Clone, Debug)]
pub struct StripeDecoder {
    coding: Coding,
    codec: Codec,
    chunk_len: u64,
    table: CellTable,
}

/// The cells of one stripe that can be used, and the shards with bad cells.
struct Sorted {
    stripe: u64,
    len: usize,
    data: Vec<(u8, Bytes)>,
    parity: Vec<(u8, Bytes)>,
    bad: ShardSet,
}

/// Data cells that were reconstructed and checked, and whether some combination of parity cells
/// failed before.
struct Solved {
    cells: Vec<(u8, Bytes)>,
    failed_before: bool,
}

impl StripeDecoder {
    /// A decoder for a chunk of `chunk_len` bytes. The caller has checked the cell table against
    /// the chunk row ([`CellTable::checked`]).
    ///
    /// # Errors
    /// `Refused` if the table does not fit the coding and the length.
    pub fn new(coding: Coding, chunk_len: u64, table: CellTable) -> Result<Self, DecodeError> {
        if chunk_len == 0 || chunk_len > limits::CHUNK_LEN_MAX {
            return Err(DecodeError::Refused("a chunk cannot have this length"));
        }
        let table = CellTable::new(coding, chunk_len, table.entries().clone())
            .map_err(|_| DecodeError::Refused("the cell table does not fit the chunk"))?;
        let codec = Codec::of(coding)?;
        Ok(Self {
            coding,
            codec,
            chunk_len,
            table,
        })
    }

    /// The cell table of the chunk.
    #[must_use]
    pub fn table(&self) -> &CellTable {
        &self.table
    }

    /// Returns the plain cells `wanted` (data shards) of a stripe, from any of its cells.
    ///
    /// Each returned cell agrees with the cell table. Only wanted cells are reconstructed. If there
    /// are more cells than needed, the decoder finds a combination without the bad ones.
    ///
    /// # Errors
    /// `NeedMore` if the given cells are not enough, with the bad shards. `Refused` for a stripe or
    /// a shard that the chunk does not have, or for a shard given twice.
    pub fn decode(
        &self,
        stripe: u64,
        cells: &[ShardCell],
        wanted: Range<u8>,
    ) -> Result<DecodedStripe, DecodeError> {
        if usize::from(wanted.end) > self.codec.data() {
            return Err(DecodeError::Refused("not a data shard"));
        }
        let mut sorted = self.sort(stripe, cells)?;
        let good = self.complete(&mut sorted, wanted.clone())?;
        let plain = wanted
            .map(|shard| self.trim(stripe, shard, &good))
            .collect();
        Ok(DecodedStripe {
            cells: plain,
            bad: sorted.bad,
        })
    }

    /// Returns the cell of one shard, data or parity, padded as stored. The repair of a lost shard
    /// uses it. Parity is computed only from data cells that agree with the cell table.
    ///
    /// # Errors
    /// As [`StripeDecoder::decode`].
    pub fn rebuild(
        &self,
        stripe: u64,
        cells: &[ShardCell],
        shard: u8,
    ) -> Result<(Bytes, ShardSet), DecodeError> {
        let mut sorted = self.sort(stripe, cells)?;
        let data = self.data_shards();
        if usize::from(shard) >= self.coding.shards() {
            return Err(DecodeError::Refused("no such shard"));
        }
        let wanted = if shard < data {
            shard..shard + 1
        } else {
            0..data
        };
        let good = self.complete(&mut sorted, wanted)?;
        let same = if data == 1 { 0 } else { shard };
        let cell = match good.iter().find(|(given, _)| *given == same) {
            Some((_, cell)) => cell.clone(),
            None => self.parity_of(&good, shard, sorted.len)?,
        };
        Ok((cell, sorted.bad))
    }

    fn data_shards(&self) -> u8 {
        u8::try_from(self.codec.data()).unwrap_or(u8::MAX)
    }

    /// Separates good cells from bad ones. With k = 1 all shards are copies of the data cell, so
    /// each can be checked, and the first good one is used.
    fn sort(&self, stripe: u64, cells: &[ShardCell]) -> Result<Sorted, DecodeError> {
        let len = usize::try_from(self.coding.cell_len(self.chunk_len, stripe)).unwrap_or(0);
        if len == 0 {
            return Err(DecodeError::Refused("no such stripe"));
        }
        let mut seen = ShardSet::EMPTY;
        let mut sorted = Sorted {
            stripe,
            len,
            data: Vec::with_capacity(cells.len()),
            parity: Vec::new(),
            bad: ShardSet::EMPTY,
        };
        for cell in cells {
            let shard = cell.shard;
            if usize::from(shard) >= self.coding.shards() || !seen.insert(shard) {
                return Err(DecodeError::Refused(
                    "a shard does not exist or is given twice",
                ));
            }
            let is_copy = self.codec.data() == 1;
            let stands_for = if is_copy { 0 } else { shard };
            let is_data = stands_for < self.data_shards();
            let fits =
                cell.bytes.len() == len && (!is_data || self.agrees(stripe, stands_for, cell));
            if !fits {
                sorted.bad.insert(shard);
            } else if is_data {
                if !sorted.data.iter().any(|(known, _)| *known == stands_for) {
                    sorted.data.push((stands_for, cell.bytes.clone()));
                }
            } else {
                sorted.parity.push((shard, cell.bytes.clone()));
            }
        }
        sorted.data.sort_unstable_by_key(|(shard, _)| *shard);
        sorted.parity.sort_unstable_by_key(|(shard, _)| *shard);
        Ok(sorted)
    }

    fn agrees(&self, stripe: u64, shard: u8, cell: &ShardCell) -> bool {
        match cell.crc32c {
            Some(crc32c) => self.table.agrees_with(stripe, shard, crc32c),
            None => self.table.agrees(stripe, shard, &cell.bytes),
        }
    }

    /// Returns good data cells that include all of `wanted`. Adds the bad shards that it finds to
    /// `bad`.
    fn complete(
        &self,
        sorted: &mut Sorted,
        wanted: Range<u8>,
    ) -> Result<Vec<(u8, Bytes)>, DecodeError> {
        let missing_of = |range: Range<u8>, good: &[(u8, Bytes)]| -> Vec<u8> {
            range
                .filter(|shard| !good.iter().any(|(known, _)| known == shard))
                .collect()
        };
        let missing = missing_of(wanted, &sorted.data);
        if missing.is_empty() {
            return Ok(sorted.data.clone());
        }
        let solved = self.solve(sorted, &missing)?;
        let mut good = sorted.data.clone();
        good.extend(solved.cells);
        if solved.failed_before {
            // Some parity cell is wrong. Once all data cells are known, each parity cell can be
            // checked.
            let rest = missing_of(0..self.data_shards(), &good);
            let mut all = good.clone();
            if !rest.is_empty() {
                all.extend(self.solve(sorted, &rest)?.cells);
            }
            self.name_bad_parity(sorted, &mut all)?;
        }
        Ok(good)
    }

    /// Reconstructs data cells from one combination of parity cells after the other, until the
    /// result agrees with the table.
    fn solve(&self, sorted: &mut Sorted, missing: &[u8]) -> Result<Solved, DecodeError> {
        let need = self.codec.data().saturating_sub(sorted.data.len());
        let have = sorted.parity.len();
        if have < need {
            return Err(sorted.need_more(need - have, ShardSet::EMPTY));
        }
        for (tried, choice) in choices(have, need).take(CHOICES_MAX).enumerate() {
            let parity = choice.iter().filter_map(|at| sorted.parity.get(*at));
            let inputs: Vec<(u8, &[u8])> = (sorted.data.iter().chain(parity))
                .map(|(shard, bytes)| (*shard, &**bytes))
                .collect();
            let cells = self.reconstruct(&inputs, missing, sorted.len)?;
            if (cells.iter()).all(|(shard, cell)| self.table.agrees(sorted.stripe, *shard, cell)) {
                return Ok(Solved {
                    cells,
                    failed_before: tried > 0,
                });
            }
        }
        // If one cell was missing, each attempt used a single parity cell, so each of them is
        // wrong. If more were missing, any of them can be wrong.
        let tried: ShardSet = sorted.parity.iter().map(|(shard, _)| *shard).collect();
        if need == 1 {
            tried.iter().for_each(|shard| {
                sorted.bad.insert(shard);
            });
            return Err(sorted.need_more(1, ShardSet::EMPTY));
        }
        Err(sorted.need_more(1, tried))
    }

    fn name_bad_parity(
        &self,
        sorted: &mut Sorted,
        all: &mut [(u8, Bytes)],
    ) -> Result<(), DecodeError> {
        all.sort_unstable_by_key(|(shard, _)| *shard);
        for (shard, given) in &sorted.parity {
            if self.parity_of(all, *shard, sorted.len)? != *given {
                sorted.bad.insert(*shard);
            }
        }
        Ok(())
    }

    fn parity_of(&self, data: &[(u8, Bytes)], shard: u8, len: usize) -> Result<Bytes, DecodeError> {
        let inputs: Vec<(u8, &[u8])> = data.iter().map(|(shard, cell)| (*shard, &**cell)).collect();
        let mut cells = self.reconstruct(&inputs, &[shard], len)?;
        let (_, cell) = cells.pop().ok_or(DecodeError::Refused("no such shard"))?;
        Ok(cell)
    }

    fn reconstruct(
        &self,
        inputs: &[(u8, &[u8])],
        shards: &[u8],
        len: usize,
    ) -> Result<Vec<(u8, Bytes)>, DecodeError> {
        let mut buffer = PooledBuf::with_capacity(len * shards.len());
        let cells = buffer.extend_unfilled(len * shards.len());
        let mut places: Vec<(u8, &mut [u8])> = (shards.iter().copied())
            .zip(cells.chunks_exact_mut(len))
            .collect();
        self.codec.reconstruct(inputs, &mut places)?;
        let mut cells = buffer.freeze();
        Ok(shards
            .iter()
            .map(|shard| (*shard, cells.split_to(len)))
            .collect())
    }

    /// The cell of a shard without its padding.
    fn trim(&self, stripe: u64, shard: u8, good: &[(u8, Bytes)]) -> Bytes {
        let cell = self.coding.cell_len(self.chunk_len, stripe);
        let start = stripe * self.coding.stripe_len() + u64::from(shard) * cell;
        let plain = self.chunk_len.saturating_sub(start).min(cell);
        let plain = usize::try_from(plain).unwrap_or(0);
        (good.iter().find(|(known, _)| *known == shard))
            .map(|(_, cell)| cell.slice(..plain.min(cell.len())))
            .unwrap_or_default()
    }
}

impl Sorted {
    fn need_more(&self, missing: usize, suspects: ShardSet) -> DecodeError {
        DecodeError::NeedMore {
            stripe: self.stripe,
            missing,
            bad: self.bad,
            suspects,
        }
    }
}

/// The ways to choose `need` of `have` cells. The first ones are runs of neighbours in a ring,
/// which soon avoid a single bad cell. All combinations in lexicographic order follow.
fn choices(have: usize, need: usize) -> impl Iterator<Item = Vec<usize>> {
    let runs = (0..have).map(move |start| (start..start + need).map(|at| at % have).collect());
    let first: Option<Vec<usize>> = (need <= have).then(|| (0..need).collect());
    runs.chain(std::iter::successors(first, move |last| {
        let mut next = last.clone();
        let can_move = |at: &usize| next.get(*at).is_some_and(|place| *place < have - need + at);
        let moved = (0..need).rev().find(can_move)?;
        let start = next.get(moved)? + 1;
        for (place, value) in next.iter_mut().skip(moved).zip(start..) {
            *place = value;
        }
        Some(next)
    }))
}
