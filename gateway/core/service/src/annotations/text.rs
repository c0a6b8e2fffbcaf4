//! A body that must be a text in UTF-8.

use cairn_data::hashing::BodyHashes;
use cairn_data::writer::Source;
use cairn_model::Sha256;
use cairn_objects::{Code, S3Error};
use cairn_world::PooledBuf;

/// Checks a body while it is stored. It is committed only if all of it is text.
pub(super) struct TextBody<S> {
    body: S,
    text: TextCheck,
}

impl<S: Source> TextBody<S> {
    pub(super) fn new(body: S) -> Self {
        Self {
            body,
            text: TextCheck::default(),
        }
    }
}

impl<S: Source> Source for TextBody<S> {
    type Proof = S::Proof;

    fn length(&self) -> u64 {
        self.body.length()
    }

    fn is_open_ended(&self) -> bool {
        self.body.is_open_ended()
    }

    async fn rest(&mut self) -> Result<u64, S3Error> {
        self.body.rest().await
    }

    fn makes_sha256(&self) -> bool {
        self.body.makes_sha256()
    }

    async fn fill(&mut self, buffer: &mut PooledBuf, wanted: usize) -> Result<(), S3Error> {
        self.body.fill(buffer, wanted).await
    }

    fn digest(&mut self, piece: &[u8]) -> u64 {
        self.text.push(piece);
        self.body.digest(piece)
    }

    fn hashes(&mut self) -> Option<&mut BodyHashes> {
        self.body.hashes()
    }

    async fn finish(self) -> Result<(Self::Proof, Option<Sha256>), S3Error> {
        let finished = self.body.finish().await?;
        if self.text.is_text() {
            Ok(finished)
        } else {
            Err(S3Error::new(Code::UnsupportedMediaType))
        }
    }
}

/// Checks whether pieces are text together. A character can be in two of them.
#[derive(Debug, Default)]
struct TextCheck {
    /// The first bytes of a character whose other bytes are in the next piece.
    begun: Vec<u8>,
    has_failed: bool,
}

impl TextCheck {
    fn push(&mut self, piece: &[u8]) {
        if self.has_failed {
            return;
        }
        let bytes = [self.begun.as_slice(), piece].concat();
        self.begun.clear();
        if let Err(invalid) = std::str::from_utf8(&bytes) {
            self.has_failed = invalid.error_len().is_some();
            let (_, begun) = bytes.split_at(invalid.valid_up_to());
            self.begun.extend_from_slice(begun);
        }
    }

    fn is_text(&self) -> bool {
        !self.has_failed && self.begun.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn is_text(bytes: &[u8], length: usize) -> bool {
        let mut check = TextCheck::default();
        bytes.chunks(length).for_each(|piece| check.push(piece));
        check.is_text()
    }

    proptest! {
        #[test]
        fn a_text_is_one_in_pieces_of_any_length(text in "[a-zé注😀]{0,20}", length in 1_usize..9) {
            prop_assert!(is_text(text.as_bytes(), length));
        }

        #[test]
        fn pieces_have_the_result_of_the_whole(bytes: Vec<u8>, length in 1_usize..9) {
            let expected = std::str::from_utf8(&bytes).is_ok();
            prop_assert_eq!(is_text(&bytes, length), expected);
        }
    }

    #[test]
    fn half_a_character_is_no_text() {
        assert!(!is_text(&"é".as_bytes()[..1], 9));
        assert!(!is_text(b"a\xff", 1));
    }
}
