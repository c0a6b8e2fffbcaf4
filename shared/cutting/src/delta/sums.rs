//! Computes the sums of the blocks of a chunk, and finds these blocks in other bytes.

use std::collections::BTreeMap;
use std::ops::Range;

use cairn_digest::Crc64;
use cairn_model::limits::{CHUNK_LEN_MAX, SUMMED_BLOCK_LEN_MAX, SUMMED_BLOCK_LEN_MIN};

/// The length of the two sums of a block.
const SUM_LEN: usize = 12;
/// The base of the polynomial of the rolling sum.
const FACTOR: u32 = 0x9E37_79B1;
/// The rolling sum takes this many bytes at once, so that the compiler can use vectors.
const GROUP_LEN: usize = 32;
/// The filter for rolling sums has two to the power of this many bits.
const FILTER_ORDER: u32 = 17;

fn append(sum: u32, byte: u8) -> u32 {
    sum.wrapping_mul(FACTOR).wrapping_add(byte.into())
}

fn rolling_sum(block: &[u8]) -> u32 {
    let powers: [u32; GROUP_LEN] =
        std::array::from_fn(|index| FACTOR.wrapping_pow((GROUP_LEN - 1 - index) as u32));
    let (groups, rest) = block.as_chunks::<GROUP_LEN>();
    let mut sum = 0_u32;
    for group in groups {
        sum = sum.wrapping_mul(FACTOR.wrapping_pow(GROUP_LEN as u32));
        for (byte, power) in group.iter().zip(&powers) {
            sum = sum.wrapping_add(power.wrapping_mul((*byte).into()));
        }
    }
    rest.iter().copied().fold(sum, append)
}

fn crc(block: &[u8]) -> u64 {
    let mut crc = Crc64::new();
    crc.update(block);
    crc.finish()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BlockSum {
    rolling: u32,
    crc: u64,
}

impl BlockSum {
    fn of(block: &[u8]) -> Self {
        Self {
            rolling: rolling_sum(block),
            crc: crc(block),
        }
    }

    fn write(self, to: &mut Vec<u8>) {
        to.extend(self.rolling.to_be_bytes());
        to.extend(self.crc.to_be_bytes());
    }

    fn read(bytes: &[u8; SUM_LEN]) -> Self {
        let [a, b, c, d, crc @ ..] = *bytes;
        Self {
            rolling: u32::from_be_bytes([a, b, c, d]),
            crc: u64::from_be_bytes(crc),
        }
    }
}

/// Divides a chunk into blocks. The first block can be shorter, so that the others coincide with the pages of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockGrid {
    block_len: usize,
    first_len: usize,
}

impl BlockGrid {
    /// Returns `None` if the length of the blocks is outside of the limits, or the first block is empty or longer.
    #[must_use]
    pub fn new(block_len: usize, first_len: usize) -> Option<Self> {
        let is_valid = (SUMMED_BLOCK_LEN_MIN..=SUMMED_BLOCK_LEN_MAX).contains(&block_len)
            && (1..=block_len).contains(&first_len);
        is_valid.then_some(Self {
            block_len,
            first_len,
        })
    }

    /// Returns the length of the sums of a chunk.
    #[must_use]
    pub fn sums_len(self, chunk_len: usize) -> usize {
        let later = chunk_len.saturating_sub(self.first_len);
        SUM_LEN * (usize::from(chunk_len > 0) + later.div_ceil(self.block_len))
    }
}

/// Computes the sums of a chunk that arrives in pieces.
#[derive(Debug)]
pub struct BlockSummer {
    block_len: usize,
    /// The length that the current block will have.
    current_len: usize,
    /// The beginning of the current block.
    begun: Vec<u8>,
    sums: Vec<u8>,
}

impl BlockSummer {
    /// Begins at the start of a chunk.
    #[must_use]
    pub fn new(grid: BlockGrid) -> Self {
        Self {
            block_len: grid.block_len,
            current_len: grid.first_len,
            begun: Vec::new(),
            sums: Vec::new(),
        }
    }

    /// Adds the next bytes.
    pub fn update(&mut self, mut bytes: &[u8]) {
        while let Some((end, later)) = bytes.split_at_checked(self.current_len - self.begun.len()) {
            if self.begun.is_empty() {
                BlockSum::of(end).write(&mut self.sums);
            } else {
                self.begun.extend_from_slice(end);
                BlockSum::of(&self.begun).write(&mut self.sums);
                self.begun.clear();
            }
            self.current_len = self.block_len;
            bytes = later;
        }
        self.begun.extend_from_slice(bytes);
    }

    /// Returns the sums as they travel.
    #[must_use]
    pub fn finish(mut self) -> Vec<u8> {
        if !self.begun.is_empty() {
            BlockSum::of(&self.begun).write(&mut self.sums);
        }
        self.sums
    }
}

#[derive(Debug)]
pub(super) struct Block {
    /// Where the chunk has the block.
    pub(super) range: Range<usize>,
    sum: BlockSum,
}

impl Block {
    /// Returns where the block would be in a content in which its chunk begins at `origin`.
    pub(super) fn place(&self, origin: i64) -> Option<Range<usize>> {
        let start = usize::try_from(origin.checked_add(self.range.start as i64)?).ok()?;
        Some(start..start.checked_add(self.range.len())?)
    }

    pub(super) fn matches(&self, bytes: &[u8]) -> bool {
        BlockSum::of(bytes) == self.sum
    }
}

/// The sums of a chunk, prepared for a search.
#[derive(Debug)]
pub struct BlockSums {
    pub(super) blocks: Vec<Block>,
    pub(super) chunk_len: usize,
    block_len: usize,
    /// The indices of the blocks of full length that have a sum.
    by_sum: BTreeMap<BlockSum, Vec<usize>>,
    /// Has a bit for each rolling sum in `by_sum`. Most positions of a search need only this lookup.
    filter: Vec<u64>,
}

/// Returns the word and the bit of a rolling sum in the filter. The multiplication mixes the weak low bits of the sum.
fn filter_bit(rolling: u32) -> (usize, u64) {
    let bit = rolling.wrapping_mul(0x85EB_CA6B) >> (32 - FILTER_ORDER);
    (bit as usize / 64, 1 << (bit % 64))
}

impl BlockSums {
    /// Returns `None` if the bytes do not have the length of the sums of such a chunk.
    #[must_use]
    pub fn parse(grid: BlockGrid, chunk_len: usize, bytes: &[u8]) -> Option<Self> {
        if chunk_len as u64 > CHUNK_LEN_MAX || bytes.len() != grid.sums_len(chunk_len) {
            return None;
        }
        let mut sums = Self {
            blocks: Vec::new(),
            chunk_len,
            block_len: grid.block_len,
            by_sum: BTreeMap::new(),
            filter: vec![0; (1 << FILTER_ORDER) / 64],
        };
        let mut start = 0;
        for (index, bytes) in bytes.as_chunks::<SUM_LEN>().0.iter().enumerate() {
            let end = chunk_len.min(grid.first_len + index * grid.block_len);
            let sum = BlockSum::read(bytes);
            if end - start == grid.block_len {
                sums.by_sum.entry(sum).or_default().push(index);
                let (word, bit) = filter_bit(sum.rolling);
                *sums.filter.get_mut(word)? |= bit;
            }
            sums.blocks.push(Block {
                range: start..end,
                sum,
            });
            start = end;
        }
        Some(sums)
    }

    /// Returns the indices of the blocks that equal a block, with its own. There are none for a short block.
    pub(super) fn equal_to(&self, block: &Block) -> &[usize] {
        match self.by_sum.get(&block.sum) {
            Some(equal) if block.range.len() == self.block_len => equal,
            _ => &[],
        }
    }

    /// Whether the place of a block in other bytes shows where its chunk is.
    pub(super) fn is_distinctive(&self, block: &Block) -> bool {
        self.equal_to(block).len() == 1
    }

    fn has_rolling(&self, rolling: u32) -> bool {
        let (word, bit) = filter_bit(rolling);
        let with = |crc| BlockSum { rolling, crc };
        self.filter.get(word).is_some_and(|word| word & bit != 0)
            && self.by_sum.range(with(0)..=with(u64::MAX)).next().is_some()
    }

    /// Finds blocks of full length at any position in a range of a content. The places do not overlap.
    pub(super) fn search(
        &self,
        content: &[u8],
        within: Range<usize>,
    ) -> Vec<(&Block, Range<usize>)> {
        let content = content.get(..within.end).unwrap_or_default();
        let length = self.block_len;
        let weight_of_leaving = FACTOR.wrapping_pow(length as u32);
        // Each false alarm costs a CRC. Without this limit, a long run of one byte could have one at every position.
        let mut false_alarms_left = 16 + within.len() / length;
        let mut found = Vec::new();
        let mut start = within.start;
        'blocks: while let Some(window) = content.get(start..start + length) {
            let mut rolling = rolling_sum(window);
            loop {
                if self.has_rolling(rolling) {
                    let crc = crc(content.get(start..start + length).unwrap_or_default());
                    let equal = self.by_sum.get(&BlockSum { rolling, crc });
                    if let Some(block) = equal.and_then(|equal| self.blocks.get(*equal.first()?)) {
                        found.push((block, start..start + length));
                        start += length;
                        continue 'blocks;
                    }
                    false_alarms_left -= 1;
                    if false_alarms_left == 0 {
                        break 'blocks;
                    }
                }
                let (Some(leaving), Some(entering)) =
                    (content.get(start), content.get(start + length))
                else {
                    break 'blocks;
                };
                let left = weight_of_leaving.wrapping_mul((*leaving).into());
                rolling = append(rolling, *entering).wrapping_sub(left);
                start += 1;
            }
        }
        found
    }
}
