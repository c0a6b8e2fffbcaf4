//! The bodies that one client sends.

use std::collections::BTreeMap;

use cairn_digest::Sha256;
use cairn_world::Entropy as _;
use cairn_world::real::OsEntropy;

/// Size of the repeated block of a body. Every block begins with the number of the body and its own offset, so that no
/// two blocks have the same hash.
pub(super) const BLOCK: usize = 1 << 20;
/// Size of a signed chunk.
pub(super) const CHUNK: usize = 64 << 10;

/// A block of random bytes, which is only as long as the bodies so far have needed.
#[derive(Debug)]
pub(super) struct Bodies {
    random: u64,
    block: Vec<u8>,
    /// The hashes of the chunks that are equal in all blocks, by their offset in the block.
    hashes: BTreeMap<usize, [u8; 32]>,
}

impl Bodies {
    /// Each client has other data, so that a store cannot deduplicate it against that of an earlier run.
    pub(super) fn new() -> Self {
        Self {
            random: OsEntropy.next_u64() | 1,
            block: Vec::new(),
            hashes: BTreeMap::new(),
        }
    }

    /// The block at offset `at` of body `number`, which has `len` bytes in all.
    pub(super) fn block(&mut self, number: u64, len: u64, at: u64) -> &[u8] {
        let wanted = usize::try_from(len - at).unwrap_or(BLOCK).min(BLOCK);
        while self.block.len() < wanted {
            self.random ^= self.random << 13;
            self.random ^= self.random >> 7;
            self.random ^= self.random << 17;
            self.block.extend_from_slice(&self.random.to_le_bytes());
        }
        let (first, second) = (number.to_le_bytes(), at.to_le_bytes());
        for (to, from) in self.block.iter_mut().zip(first.iter().chain(&second)) {
            *to = *from;
        }
        self.block.get(..wanted).unwrap_or_default()
    }

    /// The chunk at offset `at` of a body, and its hash.
    pub(super) fn chunk(&mut self, number: u64, len: u64, at: u64) -> (&[u8], [u8; 32]) {
        let block_at = at - at % BLOCK as u64;
        let start = usize::try_from(at - block_at).unwrap_or(0);
        let end = self.block(number, len, block_at).len().min(start + CHUNK);
        let chunk = self.block.get(start..end).unwrap_or_default();
        let hash = || Sha256::of(chunk);
        if start == 0 || chunk.len() < CHUNK {
            return (chunk, hash());
        }
        (chunk, *self.hashes.entry(start).or_insert_with(hash))
    }

    /// The hash of body `number` in hexadecimal.
    pub(super) fn digest(&mut self, number: u64, len: u64) -> String {
        let mut digest = Sha256::new();
        for at in (0..len).step_by(BLOCK) {
            digest.update(self.block(number, len, at));
        }
        hex::encode(digest.finish())
    }
}
