//! Patches and block sums, with which only the changed blocks of a chunk are sent.
//!
//! The first byte of the input says whether the rest is a patch, block sums, or edits of a chunk.

use std::sync::LazyLock;

use cairn_cutting::delta::{
    BlockGrid, BlockSummer, BlockSums, ChunkDraft, Patch, PatchDraft, PatchSource,
};
use cairn_world::sim::seeded_bytes;

use crate::Verdict;
use crate::input::part;

const PATCH: u8 = 0;
const SUMS: u8 = 1;
const EDITS: u8 = 2;
const BLOCK_LEN: usize = 512;
/// `Patch` allocates the chunk before it reads the patch, so longer chunks would only slow the search down.
const CHUNK_LEN_MAX: usize = 256 << 10;

/// The content of every source. Its zeros make several blocks equal.
static OLD: LazyLock<Vec<u8>> = LazyLock::new(|| {
    [
        seeded_bytes(1, 3_000),
        vec![0; 2_000],
        seeded_bytes(2, 1_100),
    ]
    .concat()
});

fn grid(first_len: usize) -> BlockGrid {
    BlockGrid::new(BLOCK_LEN, first_len).expect("a valid grid")
}

fn sums_of(chunk: &[u8], grid: BlockGrid) -> Vec<u8> {
    let mut summer = BlockSummer::new(grid);
    chunk.chunks(700).for_each(|bytes| summer.update(bytes));
    summer.finish()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let edits = [0, 0, 0, 4, 0, 255, 3, b'n', b'e', b'w', 10, 0, 12, 0];
    let patch = draft(&edited(&edits), grid(BLOCK_LEN), 0);
    vec![
        [&[PATCH][..], &patch].concat(),
        [&[SUMS, 0, 0][..], &sums_of(&OLD, grid(BLOCK_LEN))].concat(),
        [&[EDITS, 7, 0][..], &edits].concat(),
    ]
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let place = |shift: u8, origin: u8| {
        let origin = i64::from(origin.cast_signed()) * 33;
        (grid(BLOCK_LEN - 2 * usize::from(shift)), origin)
    };
    match *input {
        [PATCH, ref patch @ ..] => check_patch(patch),
        [SUMS, shift, origin, ref sums @ ..] => check_sums(sums, place(shift, origin)),
        [EDITS, shift, origin, ref edits @ ..] => check_edits(edits, place(shift, origin)),
        _ => Verdict::Refused,
    }
}

/// Applies a patch as `docs/internals/formats/deltas.md` says. Returns the chunk and the number of sources.
fn model(mut patch: &[u8]) -> Option<(Vec<u8>, usize)> {
    let number = |patch: &mut &[u8]| {
        Some(u32::from_be_bytes(patch.split_off(..4)?.try_into().ok()?) as usize)
    };
    let (mut chunk, mut sources) = (Vec::new(), 0);
    while let Some(&source) = patch.split_off_first() {
        let length = number(&mut patch).filter(|length| chunk.len() + length <= CHUNK_LEN_MAX)?;
        if source == 0 {
            chunk.extend_from_slice(patch.split_off(..length)?);
        } else {
            let rest = OLD.get(number(&mut patch)?..).unwrap_or_default();
            let end = chunk.len() + length;
            chunk.extend_from_slice(rest.get(..length).unwrap_or(rest));
            chunk.resize(end, 0);
            sources = sources.max(source.into());
        }
    }
    Some((chunk, sources))
}

fn apply(patch: &[u8], sources: usize, chunk_len: usize) -> Option<Vec<u8>> {
    let mut patch = Patch::parse(patch, sources, chunk_len).ok()?;
    for (source, span) in patch.spans().into_iter().enumerate() {
        assert!(!span.is_empty());
        let read = part(&OLD, span.start..span.end.min(OLD.len()));
        for (offset, bytes) in (span.start..).step_by(999).zip(read.chunks(999)) {
            patch.supply(source, offset, bytes);
        }
    }
    Some(patch.finish())
}

fn check_patch(patch: &[u8]) -> Verdict {
    let Some((expected, sources)) = model(patch) else {
        assert_eq!(apply(patch, 1, CHUNK_LEN_MAX), None);
        return Verdict::Refused;
    };
    assert_eq!(apply(patch, sources, expected.len() + 1), None);
    assert_eq!(apply(patch, sources + 1, expected.len()), None);
    let chunk = apply(patch, sources, expected.len());
    assert!(chunk.as_ref().is_none_or(|chunk| *chunk == expected));
    Verdict::accepted_if(chunk.is_some())
}

/// Whatever sums the other side sends, a patch is valid, and a download has the right length.
fn check_sums(bytes: &[u8], (grid, origin): (BlockGrid, i64)) -> Verdict {
    let Some(sums) = BlockSums::parse(grid, OLD.len(), bytes) else {
        assert_ne!(bytes.len(), grid.sums_len(OLD.len()));
        return Verdict::Refused;
    };
    let patch = draft_from(&OLD, &sums, origin);
    let (chunk, sources) = model(&patch).expect("a valid patch");
    assert_eq!(apply(&patch, sources, OLD.len()), Some(chunk));
    assert_eq!(download(&OLD, &sums, origin).len(), OLD.len());
    Verdict::Accepted
}

/// Builds a chunk from ranges of the old one. 255 introduces new bytes instead.
fn edited(mut edits: &[u8]) -> Vec<u8> {
    let mut chunk = Vec::new();
    while chunk.len() < 4 * OLD.len() {
        edits = match *edits {
            [255, length, ref rest @ ..] => {
                let (new, rest) = rest.split_at(rest.len().min(length.into()));
                chunk.extend_from_slice(new);
                rest
            }
            [a, b, c, d, ref rest @ ..] => {
                let [start, length] = [[a, b], [c, d]].map(u16::from_be_bytes).map(usize::from);
                let start = start % OLD.len();
                chunk.extend_from_slice(part(&OLD, start..OLD.len().min(start + length)));
                rest
            }
            _ => break,
        };
    }
    chunk
}

/// Any chunk arrives unchanged in both directions.
fn check_edits(edits: &[u8], (grid, origin): (BlockGrid, i64)) -> Verdict {
    let chunk = edited(edits);
    let patch = draft(&chunk, grid, origin);
    let (_, sources) = model(&patch).expect("a valid patch");
    assert!(apply(&patch, sources, chunk.len()).as_ref() == Some(&chunk));
    let Some(sums) = BlockSums::parse(grid, chunk.len(), &sums_of(&chunk, grid)) else {
        assert!(chunk.is_empty());
        return Verdict::Refused;
    };
    assert!(download(&chunk, &sums, origin) == chunk);
    Verdict::Accepted
}

fn draft(chunk: &[u8], grid: BlockGrid, origin: i64) -> Vec<u8> {
    let sums = BlockSums::parse(grid, OLD.len(), &sums_of(&OLD, grid));
    draft_from(chunk, &sums.expect("valid sums"), origin)
}

fn draft_from(chunk: &[u8], sums: &BlockSums, origin: i64) -> Vec<u8> {
    let mut draft = PatchDraft::new(chunk);
    let id = 0;
    draft.take_from(&[PatchSource { id, sums, origin }]);
    draft.finish().body
}

fn download(chunk: &[u8], sums: &BlockSums, origin: i64) -> Vec<u8> {
    let mut draft = ChunkDraft::new(sums);
    draft.take_from(&OLD, origin);
    for gap in draft.gaps() {
        draft.fill(gap.start, part(chunk, gap));
    }
    draft.finish()
}
