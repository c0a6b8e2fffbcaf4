//! The digest that identifies the content of an object, a part or an annotation.
//!
//! ```text
//!   one chunk, or bytes in the metadata    SHA-256 of the bytes
//!   several chunks                         SHA-256 of the SHA-256s of the chunks, in their order
//!   several parts                          SHA-256 of the digests of the parts, in their order
//!   encrypted                              SHA-256 of the bytes, if the client has sent it
//! ```
//!
//! No byte is hashed a second time: the names of the chunks are their SHA-256s.

use bytes::Bytes;
use cairn_digest::Sha256;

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_of_one_chunk_is_its_name() {
        let (one, other) = ([1; 32], [2; 32]);
        assert_eq!(of_chunks([one.as_slice()].into_iter()), one.as_slice());
        let both = of_chunks([one.as_slice(), &other].into_iter());
        assert_eq!(both, Sha256::of([one, other].concat())[..]);
        assert_eq!(of_chunks([].into_iter()), Sha256::of(b"")[..]);
    }
}
