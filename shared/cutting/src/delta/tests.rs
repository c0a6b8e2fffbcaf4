use cairn_model::limits::{PATCH_INSTRUCTIONS_MAX, PATCH_LEN_MAX, PATCH_SOURCES_MAX};

use super::*;

const BLOCK: usize = 512;
const SEEDS: u64 = 300;

/// SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut value = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        value = (value ^ (value >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((value ^ (value >> 31)) % bound as u64) as usize
    }

    fn bytes(&mut self, length: usize) -> Vec<u8> {
        (0..length).map(|_| self.below(256) as u8).collect()
    }

    fn grid(&mut self) -> BlockGrid {
        BlockGrid::new(BLOCK, 1 + self.below(BLOCK)).unwrap()
    }

    /// Returns an old content with runs of zeros, and a new content that differs by this many edits.
    fn versions(&mut self, edits: usize) -> (Vec<u8>, Vec<u8>) {
        let length = 1 + self.below(100 * BLOCK);
        let mut old = self.bytes(length);
        let zeros = self.below(length);
        old[zeros..length.min(zeros + self.below(8 * BLOCK))].fill(0);
        let mut new = old.clone();
        for _ in 0..edits {
            let start = self.below(new.len() + 1);
            let end = new.len().min(start + self.below(BLOCK));
            let inserted = [0, end - start, self.below(BLOCK)][self.below(3)];
            new.splice(start..end, self.bytes(inserted));
        }
        (old, new)
    }
}

fn encoded_sums(grid: BlockGrid, chunk: &[u8]) -> Vec<u8> {
    let mut summer = BlockSummer::new(grid);
    summer.update(chunk);
    summer.finish()
}

fn sums(grid: BlockGrid, chunk: &[u8]) -> BlockSums {
    BlockSums::parse(grid, chunk.len(), &encoded_sums(grid, chunk)).unwrap()
}

fn total(gaps: &[Range<usize>]) -> usize {
    gaps.iter().map(Range::len).sum()
}

/// Applies a patch as a gateway does, which reads the sources in pieces.
fn apply(patch: &EncodedPatch, stored: &[&[u8]], length: usize, piece_len: usize) -> Vec<u8> {
    let mut built = Patch::parse(&patch.body, patch.sources.len(), length).unwrap();
    for (index, span) in built.spans().into_iter().enumerate() {
        let pieces = stored[patch.sources[index]][span.clone()].chunks(piece_len);
        for (number, piece) in pieces.enumerate() {
            built.supply(index, span.start + number * piece_len, piece);
        }
    }
    built.finish()
}

fn copy(source: u8, length: u32, offset: u32) -> Vec<u8> {
    [&[source][..], &length.to_be_bytes(), &offset.to_be_bytes()].concat()
}

#[test]
fn the_sums_and_the_patch_are_those_of_the_manual() {
    let grid = BlockGrid::new(BLOCK, BLOCK).unwrap();
    let expected = [
        0x33B7_725D_u32.to_be_bytes().as_slice(),
        &0xAE8B_1486_0A79_9888_u64.to_be_bytes(),
    ]
    .concat();
    assert_eq!(encoded_sums(grid, b"123456789"), expected);
    let patch = EncodedPatch {
        sources: vec![0],
        body: [copy(1, 3, 6), b"\0\0\0\0\x02ab".to_vec()].concat(),
    };
    assert_eq!(apply(&patch, &[b"123456789"], 5, 2), b"789ab");
}

#[test]
fn the_sums_follow_their_definition_however_the_chunk_arrives() {
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let first_len = 1 + random.below(BLOCK);
        let grid = BlockGrid::new(BLOCK, first_len).unwrap();
        let length = [0, first_len, first_len + BLOCK, random.below(9 * BLOCK)][random.below(4)];
        let chunk = random.bytes(length);
        let (first, later) = chunk.split_at(first_len.min(length));
        let mut expected = Vec::new();
        for block in first.chunks(BLOCK).chain(later.chunks(BLOCK)) {
            let step =
                |sum: u32, byte: &u8| sum.wrapping_mul(0x9E37_79B1).wrapping_add((*byte).into());
            let mut crc = cairn_digest::Crc64::new();
            crc.update(block);
            expected.extend(block.iter().fold(0, step).to_be_bytes());
            expected.extend(crc.finish().to_be_bytes());
        }
        let mut summer = BlockSummer::new(grid);
        for piece in chunk.chunks(1 + random.below(3 * BLOCK)) {
            summer.update(piece);
        }
        assert_eq!(summer.finish(), expected, "seed {seed}");
        assert_eq!(grid.sums_len(length), expected.len(), "seed {seed}");
        assert!(BlockSums::parse(grid, length + BLOCK, &expected).is_none());
    }
}

#[test]
fn a_patch_gives_the_new_chunk_and_costs_a_few_blocks_for_each_edit() {
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let edits = random.below(5);
        let (old, new) = random.versions(edits);
        let (left, right) = old.split_at(random.below(old.len()));
        let summed = [sums(random.grid(), left), sums(random.grid(), right)];
        let source = |id: usize, origin: usize| PatchSource {
            id,
            sums: &summed[id],
            origin: origin as i64,
        };
        let mut draft = PatchDraft::new(&new);
        draft.take_from(&[source(0, 0), source(1, left.len())]);
        let missing = total(&draft.gaps());
        // After a shift, the short blocks of the sources and the borders of the zeros can be lost too.
        let blocks_max = if edits == 0 { 0 } else { 3 * edits + 7 };
        assert!(missing <= blocks_max * BLOCK, "seed {seed}: {missing}");
        let patch = draft.finish();
        assert!(patch.body.len() <= missing + 400, "seed {seed}");
        let built = apply(&patch, &[left, right], new.len(), 1 + random.below(5_000));
        assert!(built == new, "seed {seed}");
    }
}

#[test]
fn a_draft_gives_the_new_chunk_and_lacks_a_few_blocks_for_each_edit() {
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let edits = random.below(5);
        let (old, new) = random.versions(edits);
        let summed = sums(random.grid(), &new);
        let mut draft = ChunkDraft::new(&summed);
        draft.take_from(&old, 0);
        let gaps = draft.gaps();
        let blocks_max = if edits == 0 { 0 } else { 3 * edits + 4 };
        assert!(total(&gaps) <= blocks_max * BLOCK, "seed {seed}: {gaps:?}");
        for gap in gaps {
            draft.fill(gap.start, &new[gap]);
        }
        assert!(draft.finish() == new, "seed {seed}");
    }
}

#[test]
fn displacements_lead_to_the_short_blocks_of_a_shifted_chunk() {
    let mut random = Random(1);
    let grid = BlockGrid::new(BLOCK, 100).unwrap();
    let short = random.bytes(10 * BLOCK);
    let long = [random.bytes(77), short.clone()].concat();
    let summed = sums(grid, &short);

    let mut draft = ChunkDraft::new(&summed);
    assert_eq!(draft.take_from(&long, 0), [77; 9]);
    draft.take_from(&long, 77);
    assert!(draft.gaps().is_empty() && draft.finish() == short);

    let mut draft = PatchDraft::new(&long);
    let source = |origin| PatchSource {
        id: 0,
        sums: &summed,
        origin,
    };
    assert_eq!(draft.take_from(&[source(0)]), [-77; 9]);
    draft.take_from(&[source(77)]);
    assert_eq!(total(&draft.gaps()), 77);
}

#[test]
fn a_draft_uses_no_more_sources_than_a_patch_may_have() {
    let new = Random(2).bytes((PATCH_SOURCES_MAX + 3) * BLOCK);
    let stored: Vec<&[u8]> = new.chunks(BLOCK).collect();
    let mut draft = PatchDraft::new(&new);
    for (id, chunk) in stored.iter().enumerate() {
        let sums = &sums(BlockGrid::new(BLOCK, BLOCK).unwrap(), chunk);
        draft.take_from(&[PatchSource {
            id,
            sums,
            origin: 0,
        }]);
    }
    assert_eq!(total(&draft.gaps()), 3 * BLOCK);
    assert!(apply(&draft.finish(), &stored, new.len(), BLOCK) == new);
}

#[test]
fn a_search_ends_if_only_the_rolling_sum_keeps_matching() {
    let grid = BlockGrid::new(BLOCK, BLOCK).unwrap();
    let real = Random(3).bytes(BLOCK);
    // The rolling sum of zeros is zero, and their CRC is not.
    let forged = [vec![0; 12], encoded_sums(grid, &real)].concat();
    let summed = BlockSums::parse(grid, 2 * BLOCK, &forged).unwrap();
    let found_after = |zeros: usize| {
        let content = [vec![0; zeros], real.clone()].concat();
        summed.search(&content, 0..content.len()).len()
    };
    assert_eq!((found_after(BLOCK + 3), found_after(100 * BLOCK)), (1, 0));
}

#[test]
fn a_patch_beyond_a_limit_is_refused() {
    let far = |source| [copy(source, 1, 0), copy(source, 1, 40 << 20)].concat();
    let many = PATCH_INSTRUCTIONS_MAX + 1;
    let longest = PATCH_LEN_MAX as usize;
    for (body, sources, length, why) in [
        (copy(1, 1, 0), 1, longest + 1, "too long"),
        (copy(1, 1, 0), PATCH_SOURCES_MAX + 1, 1, "too many sources"),
        (copy(1, 1, 0).repeat(many), 1, many, "too many instructions"),
        (copy(1, 0, 0), 1, 0, "no bytes"),
        (copy(1, 2, 0), 1, 1, "add up"),
        (copy(1, 2, 0), 1, 3, "add up"),
        (copy(1, 1, u32::MAX), 1, 1, "exceeds"),
        (copy(1, u32::MAX, 0), 1, 1, "exceeds"),
        (copy(2, 1, 0), 1, 1, "not named"),
        (copy(2, 1, 0), 2, 1, "does not use"),
        (copy(0, 5, 0), 0, 5, "ends within"),
        (copy(1, 1, 0)[..8].to_vec(), 1, 1, "ends within"),
        ([far(1), far(2)].concat(), 2, 4, "too much"),
    ] {
        let InvalidPatch(message) = Patch::parse(&body, sources, length).unwrap_err();
        assert!(message.contains(why), "{why}: {message}");
    }
}

#[test]
fn a_damaged_patch_is_refused_or_gives_a_chunk_of_the_announced_length() {
    let valid = [copy(1, 300, 7), b"\0\0\0\0\x02ab".to_vec(), copy(2, 9, 0)].concat();
    for seed in 0..10 * SEEDS {
        let mut random = Random(seed);
        let mut body = valid.clone();
        body[random.below(valid.len())] = random.below(256) as u8;
        body.truncate(valid.len() - random.below(8) / 7 * random.below(valid.len()));
        if let Ok(mut patch) = Patch::parse(&body, 2, 311) {
            patch.supply(random.below(3), random.below(400), &[1; 200]);
            assert_eq!(patch.finish().len(), 311, "seed {seed}");
        }
    }
}
