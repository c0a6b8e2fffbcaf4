//! Computes the digest that an entry without `digest_kind` has for the content of an object (`docs/internals/formats/keyspace.md`).

use cairn_digest::Sha256;
use cairn_model::limits::{CHUNK_LEN_DEFAULT, MIB, PART_LEN_MIN};

use crate::entry::Entry;
use crate::tree::Hash;

/// The lengths of parts that clients use by default, in MiB. They are tried first.
const USUAL_PARTS_MIB: [u64; 8] = [8, 5, 16, 15, 50, 64, 100, 128];
/// The number of lengths of parts that are tried. Each one needs a pass over the file.
const GUESSES_MAX: usize = 8;
const HASH_LEN: u64 = size_of::<Hash>() as u64;

/// How the bytes of an object were cut when its digest was computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// Not at all: the object is encrypted, or consists of one long chunk.
    Whole,
    /// Into chunks, by one upload.
    Chunks,
    /// Into parts of this length, and these into chunks.
    Parts(u64),
}

/// Returns the number of parts or chunks that the ETag of an entry names.
fn pieces(entry: &Entry) -> Option<u64> {
    let (_, count) = entry.etag.rsplit_once('-')?;
    count.parse().ok()
}

/// Returns whether the hashes of the pieces of an object are together as long as the object. Their SHA-256 is its digest, so
/// that of a whole file must not be compared with it.
#[must_use]
pub fn is_as_long_as_its_hashes(entry: &Entry) -> bool {
    pieces(entry)
        .is_some_and(|count| count > 1 && entry.size == Some(count.saturating_mul(HASH_LEN)))
}

/// Returns the cuts that can have led to the digest in an entry, the most likely one first.
#[must_use]
pub fn likely_cuts(entry: &Entry) -> Vec<Cut> {
    if is_as_long_as_its_hashes(entry) {
        return vec![Cut::Parts(HASH_LEN)];
    }
    let size = entry.size.unwrap_or(0);
    let mut cuts = Vec::new();
    match pieces(entry) {
        None | Some(0) => {}
        Some(1) => cuts.push(Cut::Parts(u64::MAX)),
        Some(parts) => {
            let fits = |length: &u64| *length >= PART_LEN_MIN && size.div_ceil(*length) == parts;
            let shortest = size.div_ceil(parts).div_ceil(MIB);
            let others = (shortest..)
                .take(GUESSES_MAX)
                .filter(|mib| !USUAL_PARTS_MIB.contains(mib));
            let lengths = USUAL_PARTS_MIB
                .into_iter()
                .chain(others)
                .map(|mib| mib.saturating_mul(MIB));
            cuts.extend(lengths.filter(fits).take(GUESSES_MAX).map(Cut::Parts));
        }
    }
    cuts.push(Cut::Chunks);
    cuts.extend((size > CHUNK_LEN_DEFAULT).then_some(Cut::Whole));
    cuts
}

/// The digest of bytes that arrive in pieces.
#[derive(Debug)]
pub struct Digest {
    chunk_length: u64,
    part_length: Option<u64>,
    chunk: Sha256,
    /// The hashes of the complete chunks of the current part.
    chunks: Vec<Hash>,
    /// The bytes of the current part so far.
    in_part: u64,
    parts: Sha256,
}

impl Digest {
    /// Begins a digest.
    #[must_use]
    pub fn new(cut: Cut) -> Self {
        let (chunk_length, part_length) = match cut {
            Cut::Whole => (u64::MAX, None),
            Cut::Chunks => (CHUNK_LEN_DEFAULT, None),
            Cut::Parts(length) => (CHUNK_LEN_DEFAULT, Some(length.max(1))),
        };
        let (chunk, chunks, parts) = (Sha256::new(), Vec::new(), Sha256::new());
        Self {
            chunk_length,
            part_length,
            chunk,
            chunks,
            in_part: 0,
            parts,
        }
    }

    /// Adds the next bytes.
    pub fn update(&mut self, mut bytes: &[u8]) {
        let part_length = self.part_length.unwrap_or(u64::MAX);
        while !bytes.is_empty() {
            if self.in_part == part_length {
                let part = self.end_part();
                self.parts.update(part);
            } else if self.chunk.length() == self.chunk_length {
                self.chunks.push(std::mem::take(&mut self.chunk).finish());
            }
            let room = (self.chunk_length - self.chunk.length()).min(part_length - self.in_part);
            let (piece, rest) = bytes.split_at(room.min(bytes.len() as u64) as usize);
            self.chunk.update(piece);
            self.in_part += piece.len() as u64;
            bytes = rest;
        }
    }

    fn end_part(&mut self) -> Hash {
        self.chunks.push(std::mem::take(&mut self.chunk).finish());
        self.in_part = 0;
        match std::mem::take(&mut self.chunks).as_slice() {
            [only] => *only,
            several => Sha256::of(several.concat()),
        }
    }

    /// Returns the digest in hexadecimal.
    #[must_use]
    pub fn finish(mut self) -> String {
        let last = self.end_part();
        self.parts.update(last);
        hex::encode(self.part_length.map_or(last, |_| self.parts.finish()))
    }
}
