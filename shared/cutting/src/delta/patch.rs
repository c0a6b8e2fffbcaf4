//! The format of a patch: instructions that give the bytes of a chunk in their order. Numbers are big-endian.
//!
//! ```text
//!   literal   0 (1 byte)        length (4)   the bytes
//!   copy      source (1 byte)   length (4)   offset in the source (4)      sources count from 1
//! ```

use std::ops::Range;

use cairn_model::limits::{
    CHUNK_LEN_MAX, PATCH_INSTRUCTIONS_MAX, PATCH_LEN_MAX, PATCH_READ_LEN_MAX, PATCH_SOURCES_MAX,
};

const LITERAL: u8 = 0;
const CUT_OFF: InvalidPatch = InvalidPatch("the patch ends within an instruction");
const WRONG_LENGTH: InvalidPatch =
    InvalidPatch("the instructions of the patch do not add up to the length of the chunk");

/// Why a patch is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidPatch(pub &'static str);

/// Bytes that the new chunk takes from a stored chunk.
#[derive(Clone, Debug)]
pub(super) struct CopiedRange {
    /// The index of the source, from 0.
    pub(super) source: usize,
    pub(super) from: Range<usize>,
    pub(super) to: usize,
}

impl CopiedRange {
    pub(super) fn target(&self) -> Range<usize> {
        self.to..self.to + self.from.len()
    }
}

/// Writes nothing for no bytes.
pub(super) fn write_literal(body: &mut Vec<u8>, bytes: &[u8]) {
    if !bytes.is_empty() {
        body.push(LITERAL);
        body.extend((bytes.len() as u32).to_be_bytes());
        body.extend_from_slice(bytes);
    }
}

pub(super) fn write_copy(body: &mut Vec<u8>, copy: &CopiedRange) {
    body.push(copy.source as u8 + 1);
    body.extend((copy.from.len() as u32).to_be_bytes());
    body.extend((copy.from.start as u32).to_be_bytes());
}

/// Reads a length or an offset.
fn read_number(body: &mut &[u8]) -> Result<usize, InvalidPatch> {
    let (number, rest) = body.split_first_chunk().ok_or(CUT_OFF)?;
    *body = rest;
    let number = u32::from_be_bytes(*number);
    if u64::from(number) > CHUNK_LEN_MAX {
        return Err(InvalidPatch("a number in the patch exceeds every chunk"));
    }
    Ok(number as usize)
}

/// A valid patch, and the chunk that is built from it.
#[derive(Debug)]
pub struct Patch {
    chunk: Vec<u8>,
    /// The copies from each source.
    copies: Vec<Vec<CopiedRange>>,
}

impl Patch {
    /// Checks a patch for a chunk of `chunk_len` bytes, allocates the chunk and writes the literals into it.
    ///
    /// # Errors
    /// The patch is malformed, exceeds a limit, or does not use exactly this number of sources.
    pub fn parse(mut body: &[u8], sources: usize, chunk_len: usize) -> Result<Self, InvalidPatch> {
        if chunk_len as u64 > PATCH_LEN_MAX || sources > PATCH_SOURCES_MAX {
            return Err(InvalidPatch(
                "the chunk is too long or has too many sources",
            ));
        }
        let mut chunk = vec![0_u8; chunk_len];
        let mut copies = vec![Vec::new(); sources];
        let mut end = 0_usize;
        let mut instructions = 0;
        while let Some((&kind, rest)) = body.split_first() {
            body = rest;
            instructions += 1;
            if instructions > PATCH_INSTRUCTIONS_MAX {
                return Err(InvalidPatch("the patch has too many instructions"));
            }
            let length = read_number(&mut body)?;
            if length == 0 {
                return Err(InvalidPatch("an instruction of the patch has no bytes"));
            }
            let target = chunk.get_mut(end..end + length).ok_or(WRONG_LENGTH)?;
            if kind == LITERAL {
                let (bytes, rest) = body.split_at_checked(length).ok_or(CUT_OFF)?;
                target.copy_from_slice(bytes);
                body = rest;
            } else {
                let source = usize::from(kind - 1);
                let offset = read_number(&mut body)?;
                let unknown = InvalidPatch("the patch copies from a source that is not named");
                copies.get_mut(source).ok_or(unknown)?.push(CopiedRange {
                    source,
                    from: offset..offset + length,
                    to: end,
                });
            }
            end += length;
        }
        if end != chunk_len {
            return Err(WRONG_LENGTH);
        }
        if copies.iter().any(Vec::is_empty) {
            return Err(InvalidPatch("the patch does not use one of its sources"));
        }
        let patch = Self { chunk, copies };
        if patch.read_len() as u64 > PATCH_READ_LEN_MAX {
            return Err(InvalidPatch("the patch needs too much of its sources"));
        }
        Ok(patch)
    }

    /// Returns the range that must be read of each source. No range is empty.
    #[must_use]
    pub fn spans(&self) -> Vec<Range<usize>> {
        let span = |copies: &Vec<CopiedRange>| {
            let start = copies.iter().map(|copy| copy.from.start).min();
            let end = copies.iter().map(|copy| copy.from.end).max();
            start.unwrap_or(0)..end.unwrap_or(0)
        };
        self.copies.iter().map(span).collect()
    }

    /// Returns the length of all spans.
    #[must_use]
    pub fn read_len(&self) -> usize {
        self.spans().iter().map(Range::len).sum()
    }

    /// Copies what the chunk needs of these bytes, which the source with this index has at `offset`.
    pub fn supply(&mut self, source: usize, offset: usize, bytes: &[u8]) {
        for copy in self.copies.get(source).into_iter().flatten() {
            let start = copy.from.start.max(offset);
            let end = copy.from.end.min(offset + bytes.len());
            let to = copy.to + (start - copy.from.start);
            if start < end
                && let Some(from) = bytes.get(start - offset..end - offset)
                && let Some(target) = self.chunk.get_mut(to..to + from.len())
            {
                target.copy_from_slice(from);
            }
        }
    }

    /// Returns the chunk, whose SHA-256 the caller must verify.
    #[must_use]
    pub fn finish(self) -> Vec<u8> {
        self.chunk
    }
}
