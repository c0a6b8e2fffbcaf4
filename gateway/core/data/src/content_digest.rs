//! The digest that identifies the content of an object, a part or an annotation.
//!
//! ```text
//!   one chunk, or bytes in the metadata    SHA-256 of the bytes
//!   several chunks                         SHA-256 of the SHA-256s of the chunks, in their order
//!   several parts                          SHA-256 of the digests of the parts, in their order
//!   encrypted                              HMAC of the SHA-256 of the bytes, with the salt of the object
//! ```
//!
//! A plain upload hashes no byte a second time: the names of the chunks are their SHA-256s.

use bytes::Bytes;
use cairn_digest::{Sha256, hmac_sha256};
use cairn_model::digest_kind::{DigestKind, PieceKind, PieceRun};
use cairn_model::limits::CHUNK_LEN_DEFAULT;

use crate::stored_form::StoredForm;

fn stored(hash: &[u8], kind: &DigestKind) -> Bytes {
    kind.stored(hash).into()
}

/// Returns the digest of a body from the SHA-256 of all its bytes, or nothing without it.
pub(crate) fn of_body(form: &StoredForm, sha256: Option<cairn_model::Sha256>) -> Bytes {
    match (form, sha256) {
        (_, None) => Bytes::new(),
        (StoredForm::Encrypted(cipher), Some(sha256)) => {
            let salted = hmac_sha256(&cipher.digest_salt(), &sha256.0);
            stored(&salted, &DigestKind::Whole(PieceKind::Salted))
        }
        (StoredForm::Plain, Some(sha256)) => {
            stored(&sha256.0, &DigestKind::Whole(PieceKind::Bytes))
        }
    }
}

/// Returns the digest of a content that consists of whole chunks with these SHA-256s and lengths.
#[must_use]
pub fn of_chunks<H: AsRef<[u8]>>(chunks: impl Iterator<Item = (H, u64)> + Clone) -> Bytes {
    let of_bytes = DigestKind::Whole(PieceKind::Bytes);
    let mut first = chunks.clone();
    match (first.next(), first.next()) {
        (None, _) => return stored(&Sha256::of(b""), &of_bytes),
        (Some((only, _)), None) => return stored(only.as_ref(), &of_bytes),
        (Some(_), Some(_)) => {}
    }
    let mut hash = Sha256::new();
    chunks.clone().for_each(|(name, _)| hash.update(name));
    let hash: [u8; 32] = hash.finish();
    let runs = PieceRun::join(chunks.map(|(_, length)| (PieceKind::Bytes, Some(length))));
    let kind = runs.map_or(DigestKind::Whole(PieceKind::Chunks), DigestKind::List);
    stored(&hash, &kind)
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
    pub fn finish(self) -> Bytes {
        let length = self.chunk.length();
        let complete = self.complete.iter().map(|name| (*name, CHUNK_LEN_DEFAULT));
        of_chunks(complete.chain([(self.chunk.finish(), length)]))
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
            let named = |piece: &[u8]| (Sha256::of(piece), piece.len() as u64);
            let chunks: Vec<([u8; 32], u64)> = bytes.chunks(chunk).map(named).collect();
            let expected = of_chunks(chunks.into_iter());
            assert_eq!(digest.finish(), expected, "{length}");
        }
    }

    #[test]
    fn a_kind_follows_the_hash() {
        let chunks = [([1; 32], 7), ([2; 32], 7)];
        let both = Sha256::of([[1; 32], [2; 32]].concat());
        for (count, hash, kind) in [
            (0, Sha256::of(b""), "bytes"),
            (1, [1; 32], "bytes"),
            (2, both, "list:2x7b"),
        ] {
            assert_eq!(
                of_chunks(chunks.into_iter().take(count)),
                [&hash[..], kind.as_bytes()].concat()
            );
        }
    }
}
