//! The form in which the bytes of a body are stored: unchanged, or encrypted in segments.
//!
//! ```text
//!   body     │ 65,520 bytes      │ 65,520 bytes      │ rest      │    MD5 and checksums of the object
//!                  │ seal               │                  │
//!   stored   │ 65,520 bytes, tag │ 65,520 bytes, tag │ rest, tag │    names, checksums and shards of the chunks
//! ```
//!
//! A whole segment with its tag fills a cell of 64 KiB, and every chunk but the last holds whole segments. A reader can
//! therefore calculate where a range of the body is stored.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use cairn_digest::Crc64;
use cairn_keys::{BODY_ID_LEN, BodyCipher, TAG_LEN};
use cairn_model::{limits, segments};

use crate::WriteError;

/// Bytes of the body in a whole segment.
pub const SEGMENT_LEN: usize = limits::CELL_LEN as usize - TAG_LEN;

const _: () = assert!(SEGMENT_LEN as u64 == segments::SEGMENT_LEN);

/// Encrypts the segments of one body.
pub trait SegmentCipher: Debug + Send + Sync {
    /// Returns the id of the body, which readers need to decrypt it.
    fn body(&self) -> [u8; BODY_ID_LEN];

    /// Returns the salt for the [digest](crate::content_digest) of the body.
    fn digest_salt(&self) -> [u8; 32];

    /// Encrypts segment `number` of the body into `out`, which has the same length, and returns its authentication tag.
    /// The first segment has the number 0. Only the last one is shorter than [`SEGMENT_LEN`], and none is empty.
    ///
    /// # Errors
    /// `Internal` if the segment cannot be encrypted.
    fn seal(
        &self,
        number: u64,
        segment: &[u8],
        out: &mut [u8],
    ) -> Result<[u8; TAG_LEN], WriteError>;
}

impl SegmentCipher for BodyCipher {
    fn body(&self) -> [u8; BODY_ID_LEN] {
        self.id()
    }

    fn digest_salt(&self) -> [u8; 32] {
        Self::digest_salt(self)
    }

    fn seal(
        &self,
        number: u64,
        segment: &[u8],
        out: &mut [u8],
    ) -> Result<[u8; TAG_LEN], WriteError> {
        let sealed = Self::seal(self, number, segment, out);
        sealed.map_err(|error| WriteError::Internal(error.to_string()))
    }
}

/// How the bytes of a body are stored.
#[derive(Clone, Debug, Default)]
pub enum StoredForm {
    /// The stored bytes are those of the body.
    #[default]
    Plain,
    /// Every segment is encrypted and followed by its tag. An empty body has no segment.
    Encrypted(Arc<dyn SegmentCipher>),
}

impl StoredForm {
    /// Returns whether the stored bytes are those of the body.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        matches!(self, Self::Plain)
    }

    /// Returns the stored length of a body of `length` bytes, or of its first `length` bytes if they are whole segments.
    #[must_use]
    pub fn stored_len(&self, length: u64) -> u64 {
        match self {
            Self::Plain => length,
            Self::Encrypted(_) => segments::stored_len(length),
        }
    }

    /// Returns the number of bytes of the body in `stored` bytes, which is the reverse of [`StoredForm::stored_len`].
    #[must_use]
    pub fn body_len(&self, stored: u64) -> u64 {
        match self {
            Self::Plain => stored,
            Self::Encrypted(_) => segments::body_len(stored),
        }
    }

    /// Returns the id of an encrypted body. Without encryption, it is empty.
    pub(crate) fn body_id(&self) -> Bytes {
        match self {
            Self::Plain => Bytes::new(),
            Self::Encrypted(cipher) => Bytes::copy_from_slice(&cipher.body()),
        }
    }

    /// Returns how many of the first `length` bytes of a body follow the last whole segment.
    pub(crate) fn after_whole_segments(&self, length: u64) -> u64 {
        match self {
            Self::Plain => 0,
            Self::Encrypted(_) => length % SEGMENT_LEN as u64,
        }
    }
}

/// Encrypts one body segment by segment, if its stored form requires it.
#[derive(Debug)]
pub(crate) struct Conversion {
    form: StoredForm,
    /// The number of the next segment. There is none after a short one.
    next: Option<u64>,
    /// The CRC-64/NVME of the encrypted bytes of the current chunk.
    crc64nvme: Crc64,
}

impl Conversion {
    pub(crate) fn new(form: StoredForm) -> Self {
        Self {
            form,
            next: Some(0),
            crc64nvme: Crc64::new(),
        }
    }

    pub(crate) fn form(&self) -> &StoredForm {
        &self.form
    }

    /// Writes the encrypted form of the next segment and its tag to `out`, which has the length of both. Only the last
    /// segment of the body may be shorter than [`SEGMENT_LEN`]. Without encryption, nothing is written: the stored bytes
    /// are those of the body.
    ///
    /// # Errors
    /// `Internal` if bytes follow a short segment or `out` has another length, and the errors of [`SegmentCipher::seal`].
    pub(crate) fn push(&mut self, segment: &[u8], out: &mut [u8]) -> Result<(), WriteError> {
        let StoredForm::Encrypted(cipher) = &self.form else {
            return Ok(());
        };
        let internal = |message: &str| WriteError::Internal(message.to_owned());
        let number = self.next.take();
        let number =
            number.ok_or_else(|| internal("a segment follows the end of an encrypted body"))?;
        self.next = (segment.len() == SEGMENT_LEN).then_some(number + 1);
        let (sealed, tag) = (out.split_last_chunk_mut())
            .filter(|(sealed, _)| sealed.len() == segment.len())
            .ok_or_else(|| internal("the buffer for a segment has another length"))?;
        *tag = cipher.seal(number, segment, sealed)?;
        self.crc64nvme.update(out);
        Ok(())
    }

    /// Ends a chunk and returns the CRC-64/NVME of its stored bytes, or `None` if they are those of the body.
    pub(crate) fn end_chunk(&mut self) -> Option<u64> {
        let ended = std::mem::take(&mut self.crc64nvme);
        (!self.form.is_plain()).then(|| ended.finish())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use crc_fast::CrcAlgorithm::Crc64Nvme;

    use super::*;

    /// Inverts every bit, and returns the number of the segment and its first byte as the tag.
    #[derive(Debug)]
    pub(crate) struct Inverting;

    impl SegmentCipher for Inverting {
        fn body(&self) -> [u8; BODY_ID_LEN] {
            [7; BODY_ID_LEN]
        }

        fn digest_salt(&self) -> [u8; 32] {
            [8; 32]
        }

        fn seal(
            &self,
            number: u64,
            segment: &[u8],
            out: &mut [u8],
        ) -> Result<[u8; TAG_LEN], WriteError> {
            let first = u128::from(segment[0]);
            let pairs = out.iter_mut().zip(segment);
            pairs.for_each(|(out, byte)| *out = !byte);
            Ok((u128::from(number) << 8 | first).to_be_bytes())
        }
    }

    /// Returns the body that [`Inverting`] encrypted.
    pub(crate) fn open(stored: &[u8]) -> Vec<u8> {
        let mut body = Vec::new();
        for (number, sealed) in stored.chunks(limits::CELL_LEN as usize).enumerate() {
            let (segment, tag) = sealed.split_at(sealed.len() - TAG_LEN);
            body.extend(segment.iter().map(|byte| !byte));
            let first = u128::from(!segment[0]);
            assert_eq!(tag, ((number as u128) << 8 | first).to_be_bytes());
        }
        body
    }

    #[test]
    fn the_lengths_of_both_forms_agree() {
        let encrypted = StoredForm::Encrypted(Arc::new(Inverting));
        let segment = SEGMENT_LEN as u64;
        let stored = [0, 1, segment, segment + 1, 256 * segment]
            .map(|length| (encrypted.stored_len(length), length));
        let expected = [0, 17, 1 << 16, (1 << 16) + 17, 1 << 24];
        assert_eq!(stored.map(|(stored, _)| stored), expected);
        for (stored, length) in stored {
            assert_eq!(encrypted.body_len(stored), length);
            assert_eq!(StoredForm::Plain.stored_len(length), length);
            assert_eq!(StoredForm::Plain.body_len(length), length);
        }
    }

    /// Returns the stored form of the next bytes of a body.
    fn push(conversion: &mut Conversion, bytes: &[u8]) -> Vec<u8> {
        let mut stored = vec![0; conversion.form().stored_len(bytes.len() as u64) as usize];
        let cells = stored.chunks_mut(limits::CELL_LEN as usize);
        for (segment, cell) in bytes.chunks(SEGMENT_LEN).zip(cells) {
            conversion.push(segment, cell).unwrap();
        }
        stored
    }

    /// Returns the stored form of a whole body.
    pub(crate) fn stored(form: &StoredForm, body: &[u8]) -> Vec<u8> {
        push(&mut Conversion::new(form.clone()), body)
    }

    #[test]
    fn segments_are_numbered_through_the_body() {
        let mut conversion = Conversion::new(StoredForm::Encrypted(Arc::new(Inverting)));
        let body: Vec<u8> = (0..3 * SEGMENT_LEN + 5).map(|at| at as u8).collect();
        let mut stored = push(&mut conversion, &body[..SEGMENT_LEN]);
        stored.extend(push(&mut conversion, &body[SEGMENT_LEN..]));
        assert_eq!(open(&stored), body);
        let crc64nvme = crc_fast::checksum(Crc64Nvme, &stored);
        assert_eq!(conversion.end_chunk(), Some(crc64nvme));
        let empty = crc_fast::checksum(Crc64Nvme, b"");
        assert_eq!(conversion.end_chunk(), Some(empty));
    }

    #[test]
    fn nothing_follows_a_short_segment() {
        let mut conversion = Conversion::new(StoredForm::Encrypted(Arc::new(Inverting)));
        let mut out = [0; 3 + TAG_LEN];
        assert!(conversion.push(b"end", &mut out).is_ok());
        assert!(conversion.push(b"too", &mut out).is_err());
    }

    #[test]
    fn a_segment_needs_a_buffer_of_its_length() {
        for length in [0, TAG_LEN, TAG_LEN + 2, TAG_LEN + 4] {
            let mut conversion = Conversion::new(StoredForm::Encrypted(Arc::new(Inverting)));
            assert!(conversion.push(b"end", &mut vec![0; length]).is_err());
        }
    }

    #[test]
    fn a_plain_body_is_not_converted() {
        let mut conversion = Conversion::new(StoredForm::Plain);
        let mut out = *b"other";
        conversion.push(b"plain", &mut out).unwrap();
        assert_eq!(&out, b"other");
        assert_eq!(conversion.end_chunk(), None);
    }
}
