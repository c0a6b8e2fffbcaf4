//! Transfers only the changed blocks of a chunk that the other side lacks.
//!
//! `cairn_cutting::delta` compares a chunk with old bytes. This module decides which old bytes to compare it with, and
//! whether to try at all. Deltas only save traffic: after any failure the caller transfers the whole chunk.
//!
//! A *shift* is how much later the old content has some bytes than the new content.

mod patching;
mod rebuilding;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Mutex;

use cairn_cutting::delta::{BlockGrid, BlockSums, Displacements};
use cairn_world::lock;

pub(crate) use self::patching::ChunkPatcher;
pub(crate) use self::rebuilding::ChunkRebuilder;
use crate::listing::ObjectPiece;
use crate::{HeaderList, Result, StoreAnswer, TransferRun};

/// The length of the pages of most databases and file systems. The sums then have 0.3 % of the length of their chunk.
const BLOCK_LEN: u64 = 4_096;
/// For a shorter chunk, the further request costs too much of what it can save.
const CHUNK_LEN_MIN: u64 = 32 << 10;
/// After this many attempts of a request, the chunk travels whole.
const ATTEMPTS: u32 = 5;
/// The shifts that are tried for one chunk.
const SHIFTS_MAX: usize = 6;
/// After every so many chunks in a row without a delta, one more chunk is skipped between two tries.
const MISSES_PER_SKIP: u32 = 4;
/// The chunks that are skipped between two tries at most.
const SKIPS_MAX: u32 = 16;

/// Why a chunk has to travel whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Miss {
    /// The old content has too little of the chunk, or the result was wrong.
    Different,
    /// The store is busy or cannot read the old bytes.
    Unavailable,
    /// The store does not know the requests or denies them, so no other chunk is tried.
    Unsupported,
}

/// Returns the response of a request that has succeeded.
fn accepted(answer: Result<StoreAnswer>) -> Result<StoreAnswer, Miss> {
    match answer {
        Ok(answer) if answer.is_success() => Ok(answer),
        // Equal sums of different blocks lead to 400, and an old chunk that is gone leads to 404 or 409.
        Ok(answer) if matches!(answer.status, 400 | 404 | 409) => Err(Miss::Different),
        Ok(_) => Err(Miss::Unsupported),
        Err(_) => Err(Miss::Unavailable),
    }
}

/// Whether a delta with this many bytes is worth the work of the store.
fn is_worthwhile(delta_len: usize, chunk_len: usize) -> bool {
    delta_len <= chunk_len - chunk_len / 16
}

/// Whether the store computes sums for a piece, which it does for whole chunks.
fn has_sums(piece: &ObjectPiece) -> bool {
    piece.length >= CHUNK_LEN_MIN
        && piece.chunk_offset.is_none()
        && piece.data.is_none()
        && !piece.is_hidden()
}

/// Returns the length of the first block of a piece, with which the other blocks coincide with the pages of the file.
fn first_block_len(piece: &ObjectPiece) -> u64 {
    BLOCK_LEN - piece.offset % BLOCK_LEN
}

fn grid_of(piece: &ObjectPiece) -> Option<BlockGrid> {
    BlockGrid::new(BLOCK_LEN as usize, first_block_len(piece) as usize)
}

fn fetch_sums(
    run: &TransferRun<'_>,
    piece: &ObjectPiece,
    base: &HeaderList,
) -> Result<BlockSums, Miss> {
    let first = first_block_len(piece);
    let path = format!(
        "/cas/chunks/{}?blocks={BLOCK_LEN}&first={first}",
        piece.sha256
    );
    let answer = accepted(run.store.send_at_most(ATTEMPTS, "GET", &path, base, &[]))?;
    run.progress.add(0, answer.body.len() as u64);
    let sums =
        grid_of(piece).and_then(|grid| BlockSums::parse(grid, piece.length as usize, &answer.body));
    sums.ok_or(Miss::Unsupported)
}

/// What a comparison at one shift has found.
struct Findings {
    displacements: Displacements,
    /// The bytes of the chunk that no comparison has found so far.
    missing: usize,
}

/// What the chunks of one file have shown so far.
#[derive(Default)]
struct History {
    /// The shifts at some offsets of the new content.
    shifts: BTreeMap<u64, i64>,
    misses_in_row: u32,
    skipped: u32,
    is_unsupported: bool,
}

/// Guesses where the old content has the bytes of a chunk, and tries ever fewer chunks of an unrelated content.
struct DeltaGuide {
    /// The shift at the end of the content, if its length is known. After a single insertion, it is that of the whole rest.
    last_shift: Option<i64>,
    history: Mutex<History>,
}

impl DeltaGuide {
    fn new(old_size: u64, new_size: Option<u64>) -> Self {
        Self {
            last_shift: new_size.map(|new_size| old_size as i64 - new_size as i64),
            history: Mutex::default(),
        }
    }

    /// Notes a chunk that both contents have.
    fn note_unchanged(&self, offset: u64, old_offset: u64) {
        let mut history = lock(&self.history);
        history
            .shifts
            .insert(offset, old_offset as i64 - offset as i64);
        history.misses_in_row = 0;
    }

    /// Runs the transfer of a delta, unless this chunk is skipped.
    fn attempt<T>(&self, transfer: impl FnOnce() -> Result<T, Miss>) -> Option<T> {
        {
            let mut history = lock(&self.history);
            let skips = SKIPS_MAX.min(history.misses_in_row / MISSES_PER_SKIP);
            if history.is_unsupported || history.skipped < skips {
                history.skipped = history.skipped.saturating_add(1);
                return None;
            }
            history.skipped = 0;
        }
        let outcome = transfer();
        let mut history = lock(&self.history);
        match outcome {
            Ok(_) => history.misses_in_row = 0,
            Err(Miss::Different) => history.misses_in_row += 1,
            Err(Miss::Unavailable) => history.misses_in_row = SKIPS_MAX * MISSES_PER_SKIP,
            Err(Miss::Unsupported) => history.is_unsupported = true,
        }
        outcome.ok()
    }

    /// Returns the shifts that are likely at an offset, the most likely first.
    fn guesses(&self, offset: u64) -> VecDeque<i64> {
        let history = lock(&self.history);
        let before = history.shifts.range(..=offset).next_back();
        let after = history.shifts.range(offset..).next();
        let nearby = [before, after].map(|known| known.map(|(_, shift)| *shift));
        // A content that has kept its length was probably changed in place.
        let in_place = (self.last_shift == Some(0)).then_some(0);
        let guesses = [in_place].into_iter().chain(nearby);
        guesses
            .chain([Some(0), self.last_shift])
            .flatten()
            .collect()
    }

    /// Compares the chunk at an offset with the old content at several shifts, until little is left to find.
    fn search(
        &self,
        offset: u64,
        mut compare: impl FnMut(i64) -> Result<Findings, Miss>,
    ) -> Result<(), Miss> {
        let mut guesses = self.guesses(offset);
        // The shifts of blocks that were found elsewhere. They lead to the bytes just outside of what was compared.
        let mut leads = Vec::new();
        let mut tried = BTreeSet::new();
        let mut blocks_by_shift: BTreeMap<i64, usize> = BTreeMap::new();
        while tried.len() < SHIFTS_MAX
            && let Some(shift) = leads.pop().or_else(|| guesses.pop_front())
        {
            if !tried.insert(shift) {
                continue;
            }
            let findings = compare(shift)?;
            let shifts = findings.displacements.iter().map(|more| shift + more);
            let moved: Vec<i64> = shifts.clone().filter(|found| *found != shift).collect();
            leads.extend(moved.first().into_iter().chain(moved.last()));
            for found in shifts {
                *blocks_by_shift.entry(found).or_default() += 1;
            }
            if findings.missing == 0 {
                break;
            }
            if findings.missing <= blocks_by_shift.values().sum::<usize>() * BLOCK_LEN as usize {
                guesses.clear();
            }
        }
        if let Some((shift, _)) = blocks_by_shift
            .into_iter()
            .max_by_key(|(_, blocks)| *blocks)
        {
            lock(&self.history).shifts.insert(offset, shift);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tries(guide: &DeltaGuide, chunks: usize, miss: Miss) -> usize {
        let mut tries = 0;
        for _ in 0..chunks {
            guide.attempt::<()>(|| {
                tries += 1;
                Err(miss)
            });
        }
        tries
    }

    /// Returns the shifts that are tried for a chunk whose blocks are found from up to 1,000 bytes away.
    fn tried(guide: &DeltaGuide, offset: u64, real: i64) -> Vec<i64> {
        let mut tried = Vec::new();
        let compare = |shift: i64| {
            tried.push(shift);
            let blocks = if (real - shift).abs() <= 1_000 { 99 } else { 0 };
            Ok(Findings {
                displacements: vec![real - shift; blocks],
                missing: (100 - blocks) * BLOCK_LEN as usize,
            })
        };
        guide.search(offset, compare).unwrap();
        tried
    }

    #[test]
    fn few_chunks_of_an_unrelated_content_are_tried_until_a_chunk_is_related() {
        let guide = DeltaGuide::new(0, None);
        assert!((500..700).contains(&tries(&guide, 10_000, Miss::Different)));
        guide.note_unchanged(0, 0);
        assert_eq!(tries(&guide, 4, Miss::Different), 4);
    }

    #[test]
    fn a_store_without_deltas_is_asked_once_and_a_busy_store_rarely() {
        assert_eq!(tries(&DeltaGuide::new(0, None), 100, Miss::Unsupported), 1);
        assert_eq!(tries(&DeltaGuide::new(0, None), 100, Miss::Unavailable), 6);
    }

    #[test]
    fn a_shift_is_guessed_from_the_lengths_corrected_and_remembered() {
        let guide = DeltaGuide::new(1_000_000, Some(1_050_000));
        assert_eq!(tried(&guide, 0, 0), [0]);
        assert_eq!(tried(&guide, 100, -49_500), [0, -50_000, -49_500]);
        assert_eq!(tried(&guide, 200, -49_500), [-49_500]);
    }
}
