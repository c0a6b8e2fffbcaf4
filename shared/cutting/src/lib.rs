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
/// The length of a read. Its bytes are still in the processor's cache when they are searched.
const READ_LEN: usize = 128 << 10;
/// Most chunks fit into a buffer of this length.
const BUFFER_LEN: usize = 1 << 20;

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

/// Rolls the hash over some bytes, and returns the number of those up to the first border.
fn find_border(table: &[u32; 256], hash: &mut u32, bytes: &[u8]) -> Option<usize> {
    let mut is_border = |byte: &u8| {
        let value = table.get(usize::from(*byte));
        *hash = (*hash << 1).wrapping_add(value.copied().unwrap_or_default());
        *hash < BORDER
    };
    // The compiler unrolls the search in a group of a fixed length.
    let (groups, rest) = bytes.as_chunks::<16>();
    for (start, group) in (0..bytes.len()).step_by(16).zip(groups) {
        if let Some(index) = group.iter().position(&mut is_border) {
            return Some(start + index + 1);
        }
    }
    let index = rest.iter().position(is_border)?;
    Some(bytes.len() - rest.len() + index + 1)
}

impl<R: Read> Chunks<R> {
    /// Appends the next bytes of the content to `ahead`, and returns their number.
    fn read_more(&mut self) -> io::Result<usize> {
        let known = self.ahead.len();
        self.ahead.resize(CHUNK_LEN_MAX.min(known + READ_LEN), 0);
        let read = loop {
            match self.content.read(self.ahead.split_at_mut(known).1) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                read => break read,
            }
        };
        self.ahead.truncate(known + read.as_ref().unwrap_or(&0));
        read
    }

    /// Reads up to the end of the next chunk, and returns its length.
    fn next_length(&mut self) -> io::Result<usize> {
        let (mut hash, mut searched) = (0, CHUNK_LEN_MIN - WINDOW);
        loop {
            let bytes = self.ahead.get(searched..).unwrap_or_default();
            if let Some(length) = find_border(&self.table, &mut hash, bytes) {
                searched += length;
                if searched >= CHUNK_LEN_MIN {
                    return Ok(searched);
                }
            } else {
                searched += bytes.len();
                if searched == CHUNK_LEN_MAX || self.read_more()? == 0 {
                    return Ok(self.ahead.len());
                }
            }
        }
    }
}

impl<R: Read> Iterator for Chunks<R> {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        let length = match self.next_length() {
            Ok(0) => return None,
            Ok(length) => length,
            Err(error) => return Some(Err(error)),
        };
        // The chunk keeps the buffer, so only the few bytes behind its border are copied.
        let mut rest = Vec::with_capacity(BUFFER_LEN);
        rest.extend(self.ahead.drain(length..));
        Some(Ok(std::mem::replace(&mut self.ahead, rest)))
    }
}

#[cfg(test)]
mod tests {
    use cairn_digest::Sha256;
    use serde_json::Value;

    use super::*;

    const VECTORS: &str = include_str!("../../../docs/internals/formats/cutting-vectors.json");

    /// Returns a few bytes at a time, as a pipe does.
    struct ShortReads<'a>(&'a [u8]);

    impl Read for ShortReads<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.by_ref().take(4_099).read(buffer)
        }
    }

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
            assert!(
                Chunks::of(ShortReads(&content))
                    .map(Result::unwrap)
                    .eq(chunks)
            );
        }
    }

    #[test]
    fn no_run_of_one_byte_has_a_border() {
        assert!((0..=255).all(|byte| mix(byte).wrapping_neg() >= BORDER));
    }
}
