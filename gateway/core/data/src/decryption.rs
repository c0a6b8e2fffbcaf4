//! Decrypts a range of an encrypted body while it is read.
//!
//! ```text
//!   range of the body           │···│ wanted                    │·····│
//!   stored    │ segment, tag │ segment, tag │ segment, tag │ segment, tag │
//!                            └ read and decrypted whole, then trimmed ──┘
//! ```
//!
//! The reader has already checked the stored bytes against the checksums of their chunks. The tag of a segment also
//! proves that the segment belongs to this place of this body.

use std::ops::Range;

use bytes::{Buf, Bytes, BytesMut};
use cairn_keys::{BodyCipher, CannotDecrypt, DataKey, TAG_LEN};
use cairn_model::{limits, segments};

/// A range of an encrypted body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncryptedRange {
    /// The id of the body.
    pub(crate) body: Bytes,
    /// The range, counted in bytes of the body.
    pub(crate) wanted: Range<u64>,
    /// Where its segments are among the stored bytes.
    pub(crate) stored: Range<u64>,
}

/// Decrypts the stored bytes of one range.
#[derive(Debug)]
pub(crate) struct Decryption {
    cipher: BodyCipher,
    /// The number of the next segment.
    number: u64,
    /// Stored bytes that have not arrived.
    stored: u64,
    /// Bytes of the next segment that are before the range.
    skip: u64,
    /// Bytes of the range that have not been returned.
    left: u64,
    /// The beginning of a segment whose end has not arrived.
    begun: BytesMut,
}

impl Decryption {
    /// Begins a range of a body of the object that has this key.
    ///
    /// # Errors
    /// The id of the body is malformed.
    pub(crate) fn new(key: &DataKey, range: &EncryptedRange) -> Result<Self, CannotDecrypt> {
        let body = range.body.as_ref().try_into();
        Ok(Self {
            cipher: BodyCipher::new(key, body.map_err(|_| CannotDecrypt)?)?,
            number: range.wanted.start / segments::SEGMENT_LEN,
            stored: range.stored.end - range.stored.start,
            skip: range.wanted.start % segments::SEGMENT_LEN,
            left: range.wanted.end - range.wanted.start,
            begun: BytesMut::new(),
        })
    }

    /// Decrypts the next stored bytes, and returns what they contain of the range. A segment is returned when all of it
    /// has arrived.
    ///
    /// # Errors
    /// See [`CannotDecrypt`].
    pub(crate) fn push(&mut self, pieces: Vec<Bytes>) -> Result<Vec<Bytes>, CannotDecrypt> {
        let mut opened = Vec::with_capacity(pieces.len());
        for mut piece in pieces {
            let mut plain = BytesMut::with_capacity(self.begun.len() + piece.len());
            while !piece.is_empty() {
                let segment = self.segment_len()?;
                let missing = segment - self.begun.len();
                if piece.len() < missing {
                    self.begun.extend_from_slice(&piece);
                    break;
                }
                if self.begun.is_empty() {
                    self.open(piece.get(..segment).unwrap_or_default(), &mut plain)?;
                } else {
                    self.begun
                        .extend_from_slice(piece.get(..missing).unwrap_or_default());
                    let whole = std::mem::take(&mut self.begun);
                    self.open(&whole, &mut plain)?;
                }
                piece.advance(missing);
            }
            if !plain.is_empty() {
                opened.push(self.trim(plain.freeze()));
            }
        }
        Ok(opened)
    }

    /// Returns the stored length of the next segment.
    fn segment_len(&self) -> Result<usize, CannotDecrypt> {
        let length = self.stored.min(limits::CELL_LEN.into());
        let length = usize::try_from(length).map_err(|_| CannotDecrypt)?;
        if length > TAG_LEN {
            Ok(length)
        } else {
            Err(CannotDecrypt)
        }
    }

    /// Decrypts a whole segment and appends it to `plain`.
    fn open(&mut self, stored: &[u8], plain: &mut BytesMut) -> Result<(), CannotDecrypt> {
        let (segment, tag) = stored.split_last_chunk::<TAG_LEN>().ok_or(CannotDecrypt)?;
        let before = plain.len();
        plain.extend_from_slice(segment);
        let segment = plain.get_mut(before..).unwrap_or_default();
        self.cipher.open(self.number, segment, tag)?;
        self.number += 1;
        self.stored -= u64::try_from(stored.len()).map_err(|_| CannotDecrypt)?;
        Ok(())
    }

    /// Removes what is before and behind the range.
    fn trim(&mut self, mut plain: Bytes) -> Bytes {
        let skipped = plain.len().min(index(self.skip));
        plain.advance(skipped);
        self.skip = 0;
        plain.truncate(index(self.left));
        self.left -= u64::try_from(plain.len()).unwrap_or(self.left);
        plain
    }
}

/// Converts a length that is compared with that of a buffer.
fn index(length: u64) -> usize {
    usize::try_from(length).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::sim::SimEntropy;
    use proptest::prelude::*;

    const SEGMENT: usize = segments::SEGMENT_LEN as usize;
    const BODY: [u8; 16] = [6; 16];

    fn stored(key: &DataKey, body: &[u8]) -> Vec<u8> {
        let cipher = BodyCipher::new(key, BODY).unwrap();
        let mut stored = Vec::new();
        for (number, segment) in (0..).zip(body.chunks(SEGMENT)) {
            let mut sealed = vec![0; segment.len()];
            let tag = cipher.seal(number, segment, &mut sealed).unwrap();
            stored.extend([&sealed[..], &tag].concat());
        }
        stored
    }

    fn range(wanted: Range<u64>, length: u64) -> EncryptedRange {
        EncryptedRange {
            body: Bytes::from_static(&BODY),
            stored: segments::stored_range(&wanted, length),
            wanted,
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn a_range_is_decrypted_however_its_bytes_arrive(
            length in 1..4 * SEGMENT,
            ends in any::<[prop::sample::Index; 2]>(),
            pieces in prop::collection::vec(1..100_000_usize, 1..4),
        ) {
            let key = DataKey::generate(&SimEntropy::new(1));
            let body: Vec<u8> = (0..length).map(|at| (at * 7 / 3) as u8).collect();
            let stored = Bytes::from(stored(&key, &body));
            let ends = ends.map(|end| end.index(length + 1));
            let wanted = ends[0].min(ends[1])..ends[0].max(ends[1]);
            let range = range(wanted.start as u64..wanted.end as u64, length as u64);
            let mut rest = stored.slice(range.stored.start as usize..range.stored.end as usize);
            let mut decryption = Decryption::new(&key, &range).unwrap();
            let mut opened = Vec::new();
            for piece in pieces.iter().cycle() {
                if rest.is_empty() {
                    break;
                }
                let piece = rest.split_to((*piece).min(rest.len()));
                opened.extend(decryption.push(vec![piece]).unwrap());
            }
            prop_assert_eq!(opened.concat(), &body[wanted]);
        }
    }

    #[test]
    fn changed_or_surplus_bytes_are_refused() {
        let key = DataKey::generate(&SimEntropy::new(1));
        let sealed = Bytes::from(stored(&key, &[5; 100]));
        let open = |key: &DataKey, bytes: Bytes| {
            Decryption::new(key, &range(10..20, 100))?.push(vec![bytes])
        };
        assert_eq!(open(&key, sealed.clone()).unwrap().concat(), [5; 10]);
        let longer = Bytes::from([&sealed[..], b"more"].concat());
        assert_eq!(open(&key, longer), Err(CannotDecrypt));
        let mut changed = sealed.to_vec();
        changed[50] ^= 1;
        assert_eq!(open(&key, changed.into()), Err(CannotDecrypt));
        let other = DataKey::generate(&SimEntropy::new(2));
        assert_eq!(open(&other, sealed), Err(CannotDecrypt));
    }
}
