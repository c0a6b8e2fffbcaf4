//! The digest that identifies the content of an object, a part or an annotation.
//!
//! ```text
//!   one chunk, or bytes in the metadata    SHA-256 of the bytes
//!   several chunks                         SHA-256 of the SHA-256s of the chunks, in their order
//!   several parts                          SHA-256 of the digests of the parts, in their order
//!   encrypted                              SHA-256 of the bytes, if the client has sent it
//! ```
//!
//! An upload hashes no byte a second time: the names of the chunks are their SHA-256s.

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_model::limits::CHUNK_LEN_DEFAULT;

/// Returns the digest of a content that consists of whole chunks with these SHA-256s.
#[must_use]
pub fn of_chunks<'a>(mut chunks: impl Iterator<Item = &'a [u8]>) -> Bytes {
    let Some(first) = chunks.next() else {
        return Bytes::copy_from_slice(&Sha256::of(b""));
    };
    let mut hash: Option<Sha256> = None;
    for chunk in chunks {
        let hash = hash.get_or_insert_with(|| {
            let mut hash = Sha256::new();
            hash.update(first);
            hash
        });
        hash.update(chunk);
    }
    match hash {
        None => Bytes::copy_from_slice(first),
        Some(hash) => {
            let digest: [u8; 32] = hash.finish();
            Bytes::copy_from_slice(&digest)
        }
    }
}

/// The digest that an upload of some bytes would get. A copied range needs it, because nobody who has only the bytes knows
/// the borders of the chunks of its source.
#[derive(Debug, Default)]
pub struct UploadDigest {
    complete: Vec<[u8; 32]>,
    chunk: Sha256,
}

impl UploadDigest {
    /// Adds the next bytes.
    pub fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            if self.chunk.length() == CHUNK_LEN_DEFAULT {
                self.complete.push(std::mem::take(&mut self.chunk).finish());
            }
            let room = CHUNK_LEN_DEFAULT - self.chunk.length();
            let (piece, rest) = bytes.split_at(bytes.len().min(room as usize));
            self.chunk.update(piece);
            bytes = rest;
        }
    }

    /// Returns the digest.
    #[must_use]
    pub fn finish(mut self) -> Bytes {
        self.complete.push(self.chunk.finish());
        of_chunks(self.complete.iter().map(<[u8; 32]>::as_slice))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_in_any_pieces_get_the_digest_of_their_upload() {
        let chunk = CHUNK_LEN_DEFAULT as usize;
        for length in [0, 1, chunk, chunk + 1] {
            let bytes = vec![7; length];
            let mut digest = UploadDigest::default();
            for piece in bytes.chunks(1_000_003) {
                digest.update(piece);
            }
            let names: Vec<[u8; 32]> = bytes.chunks(chunk).map(Sha256::of).collect();
            let expected = of_chunks(names.iter().map(<[u8; 32]>::as_slice));
            assert_eq!(digest.finish(), expected, "{length}");
        }
    }

    #[test]
    fn the_digest_of_one_chunk_is_its_name() {
        let (one, other) = ([1; 32], [2; 32]);
        assert_eq!(of_chunks([one.as_slice()].into_iter()), one.as_slice());
        let both = of_chunks([one.as_slice(), &other].into_iter());
        assert_eq!(both, Sha256::of([one, other].concat())[..]);
        assert_eq!(of_chunks([].into_iter()), Sha256::of(b"")[..]);
    }
}
