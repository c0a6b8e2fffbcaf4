//! Cuts contents into chunks at borders that depend on their bytes, so that an insertion changes only the chunks around it.
//!
//! `docs/internals/formats/cutting.md` specifies the rule. All clients follow it, and a change would lose the chunks that they share.
//! [`delta`] finds the unchanged blocks within a chunk that has changed.

pub mod delta;

use std::io::{self, Read};

/// The length of the shortest chunk, except for the last one.
pub const CHUNK_LEN_MIN: usize = 256 << 10;
/// The length of the longest chunk.
pub const CHUNK_LEN_MAX: usize = 4 << 20;
/// The number of chunks in each part of an object that has too many for one request.
pub const PART_CHUNKS: usize = 1_000;
/// The number of bytes that the hash depends on.
const WINDOW: usize = 32;
/// A chunk ends where the hash is below this.
const BORDER: u32 = 1 << 13;

fn mix(byte: u8) -> u32 {
    let mut value = (u32::from(byte) + 1).wrapping_mul(0x9E37_79B9);
    value = (value ^ (value >> 16)).wrapping_mul(0x85EB_CA6B);
    value = (value ^ (value >> 13)).wrapping_mul(0xC2B2_AE35);
    value ^ (value >> 16)
}

/// The chunks of a content.
#[derive(Debug)]
pub struct Chunks<R> {
    content: R,
    table: [u32; 256],
    /// What was read and not returned yet.
    ahead: Vec<u8>,
}

impl<R: Read> Chunks<R> {
    /// Begins at the start of a content.
    pub fn of(content: R) -> Self {
        let table = std::array::from_fn(|byte| mix(byte as u8));
        Self {
            content,
            table,
            ahead: Vec::new(),
        }
    }
}

/// Returns the length of the first chunk of the next [`CHUNK_LEN_MAX`] bytes, or of the rest of a content.
fn first_length(table: &[u32; 256], ahead: &[u8]) -> usize {
    let (mut hash, skipped) = (0_u32, CHUNK_LEN_MIN - WINDOW);
    for (end, byte) in (skipped + 1..).zip(ahead.get(skipped..).unwrap_or_default()) {
        let value = table.get(usize::from(*byte));
        hash = (hash << 1).wrapping_add(value.copied().unwrap_or_default());
        if hash < BORDER && end >= CHUNK_LEN_MIN {
            return end;
        }
    }
    ahead.len()
}

impl<R: Read> Iterator for Chunks<R> {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        let wanted = (CHUNK_LEN_MAX - self.ahead.len()) as u64;
        if let Err(error) = self
            .content
            .by_ref()
            .take(wanted)
            .read_to_end(&mut self.ahead)
        {
            return Some(Err(error));
        }
        let chunk = self
            .ahead
            .get(..first_length(&self.table, &self.ahead))?
            .to_vec();
        self.ahead.drain(..chunk.len());
        (!chunk.is_empty()).then_some(Ok(chunk))
    }
}

#[cfg(test)]
mod tests {
    use cairn_digest::Sha256;
    use serde_json::Value;

    use super::*;

    const VECTORS: &str = include_str!("../../../docs/internals/formats/cutting-vectors.json");

    fn content(pieces: &Value) -> Vec<u8> {
        let mut content = Vec::new();
        for piece in pieces.as_array().unwrap() {
            let (seed, number) = (piece["seed"].as_str().unwrap(), |name| {
                piece[name].as_u64().unwrap() as usize
            });
            let block: Vec<u8> = (0..number("blocks"))
                .flat_map(|block| Sha256::of(format!("{seed}{block}")))
                .collect();
            content.extend(block.iter().cycle().take(number("length")));
        }
        content
    }

    #[test]
    fn the_chunks_are_those_of_the_published_vectors() {
        let vectors: Vec<Value> = serde_json::from_str(VECTORS).unwrap();
        assert!(vectors.len() >= 8);
        for vector in vectors {
            let content = content(&vector["content"]);
            let chunks: Vec<Vec<u8>> = Chunks::of(&content[..]).map(Result::unwrap).collect();
            let lengths: Value = chunks.iter().map(Vec::len).collect();
            assert_eq!(lengths, vector["lengths"], "{}", vector["name"]);
            assert!(chunks.concat() == content);
        }
    }

    #[test]
    fn no_run_of_one_byte_has_a_border() {
        assert!((0..=255).all(|byte| mix(byte).wrapping_neg() >= BORDER));
    }
}
