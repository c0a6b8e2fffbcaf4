//! The chunk signatures of an aws-chunked body.

use cairn_digest::Sha256;

use super::keys::SigningKey;
use super::{EMPTY_SHA256, Presented};
use crate::digest::hex_digits;
use crate::error::{Code, S3Error};

/// Verifies the chunks. Each signature covers the previous one, and the first one covers
/// the signature of the request.
#[derive(Clone, Debug)]
pub struct ChunkSigner {
    key: SigningKey,
    /// The time and the scope, which are the second and third line of every string to sign.
    context: String,
    previous: String,
}

/// The signature of a chunk and the signature that it covers. With both, chunks can be checked in any order.
#[derive(Clone, Debug)]
pub(crate) struct ChunkSignature {
    previous: String,
    own: String,
}

impl ChunkSigner {
    /// Starts with the signature of a verified request.
    pub(super) fn new(key: SigningKey, presented: &Presented<'_>) -> Self {
        let context = format!("{}\n{}", presented.at.to_basic(), presented.scope.text());
        Self {
            key,
            context,
            previous: presented.signature.to_owned(),
        }
    }

    /// Continues the chain with the signature of the next chunk, which the caller must still check.
    pub(crate) fn link(&mut self, signature: &str) -> ChunkSignature {
        ChunkSignature {
            previous: std::mem::replace(&mut self.previous, signature.to_owned()),
            own: signature.to_owned(),
        }
    }

    /// Checks the signature of the chunk with this hash of its payload.
    ///
    /// # Errors
    /// `SignatureDoesNotMatch`.
    pub(crate) fn check_chunk(
        &self,
        payload: [u8; 32],
        signature: &ChunkSignature,
    ) -> Result<(), S3Error> {
        let message = format!(
            "AWS4-HMAC-SHA256-PAYLOAD\n{}\n{}\n{EMPTY_SHA256}\n{}",
            self.context,
            signature.previous,
            hex_digits(&payload)
        );
        self.check(&message, &signature.own)
    }

    /// Checks the signature of the trailers, which are given as `name:value\n` per line.
    ///
    /// # Errors
    /// `SignatureDoesNotMatch`.
    pub(crate) fn check_trailer(&self, trailer: &[u8], signature: &str) -> Result<(), S3Error> {
        let hash = hex_digits(&Sha256::of(trailer));
        let message = format!(
            "AWS4-HMAC-SHA256-TRAILER\n{}\n{}\n{hash}",
            self.context, self.previous
        );
        self.check(&message, signature)
    }

    fn check(&self, message: &str, signature: &str) -> Result<(), S3Error> {
        if !self.key.accepts(message.as_bytes(), signature) {
            return Err(S3Error::new(Code::SignatureDoesNotMatch));
        }
        Ok(())
    }
}
