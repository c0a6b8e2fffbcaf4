//! How a request announces and protects its body.

use std::borrow::Cow;

use http::Method;

use super::EMPTY_SHA256;
use super::chunks::ChunkSigner;
use crate::error::{Code, S3Error};
use crate::head::Head;

/// The bytes of [`EMPTY_SHA256`]. Most requests without a body name this hash.
const EMPTY: [u8; 32] = [
    0xe3, 0xb0, 0xc4, 0x42, 0x98, 0xfc, 0x1c, 0x14, 0x9a, 0xfb, 0xf4, 0xc8, 0x99, 0x6f, 0xb9, 0x24,
    0x27, 0xae, 0x41, 0xe4, 0x64, 0x9b, 0x93, 0x4c, 0xa4, 0x95, 0x99, 0x1b, 0x78, 0x52, 0xb8, 0x55,
];

/// How the signature protects the body.
#[derive(Clone, Debug)]
pub enum PayloadSigning {
    /// The body must have this SHA-256.
    Exact([u8; 32]),
    /// The body is not signed.
    Unsigned,
    /// The body is aws-chunked, and every chunk is signed.
    SignedChunks(Box<ChunkSigner>),
    /// The body is aws-chunked, and every chunk and the trailers are signed.
    SignedChunksAndTrailer(Box<ChunkSigner>),
    /// The body is aws-chunked with trailers, and nothing of it is signed.
    UnsignedTrailer,
}

impl PayloadSigning {
    /// Returns whether the body has the aws-chunked framing.
    #[must_use]
    pub fn is_chunked(&self) -> bool {
        !matches!(self, Self::Exact(_) | Self::Unsigned)
    }

    /// Returns whether the signature allows an empty body.
    pub(crate) fn may_be_empty(&self) -> bool {
        match self {
            Self::Exact(hash) => *hash == EMPTY,
            _ => true,
        }
    }

    /// Returns whether trailers follow the last chunk.
    #[must_use]
    pub fn has_trailer(&self) -> bool {
        matches!(
            self,
            Self::SignedChunksAndTrailer(_) | Self::UnsignedTrailer
        )
    }
}

/// The announced protection, before the signature has been checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Announced {
    Exact([u8; 32]),
    Unsigned,
    SignedChunks,
    SignedChunksAndTrailer,
    UnsignedTrailer,
}

/// Parses `x-amz-content-sha256`. Returns the announced protection, and the value as the client
/// wrote it, which is the last line of the canonical request.
///
/// # Errors
/// `InvalidRequest` for a body without this header, `InvalidArgument` for an unknown value, and
/// `NotImplemented` for framings with asymmetric signatures.
pub(super) fn announced(
    head: &Head,
    is_presigned: bool,
) -> Result<(Announced, Cow<'_, str>), S3Error> {
    let value = head.header("x-amz-content-sha256")?;
    let Some(value) = value else {
        return unannounced(head, is_presigned);
    };
    let kind = match value {
        "UNSIGNED-PAYLOAD" => Announced::Unsigned,
        "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" => Announced::SignedChunks,
        "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" => Announced::SignedChunksAndTrailer,
        "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => Announced::UnsignedTrailer,
        "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD"
        | "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD-TRAILER" => {
            return Err(S3Error::not_implemented(value));
        }
        hash => Announced::Exact(match sha256_from_hex(hash)? {
            // Some clients send the hash of their previous request. AWS only compares the hash if
            // there is a body.
            _ if reads_without_body(head) => EMPTY,
            hash => hash,
        }),
    };
    Ok((kind, Cow::Borrowed(value)))
}

/// Checks the payload of a presigned request, whose URL cannot announce the aws-chunked framing. This follows the check
/// of the signature, because a client that adds such headers to a URL has to learn first that they are not signed.
///
/// # Errors
/// `InvalidRequest`.
pub(super) fn check_presigned(kind: Announced) -> Result<(), S3Error> {
    match kind {
        Announced::Exact(_) | Announced::Unsigned => Ok(()),
        _ => {
            let message = "A presigned request must not use a streaming payload.";
            Err(S3Error::because(Code::InvalidRequest, message))
        }
    }
}

/// Returns the defaults for a request without the header. The payload of a presigned request is
/// unsigned. A request without a body has the hash of an empty payload, which curl signs without
/// sending it.
fn unannounced(head: &Head, is_presigned: bool) -> Result<(Announced, Cow<'_, str>), S3Error> {
    if is_presigned {
        return Ok((Announced::Unsigned, Cow::Borrowed("UNSIGNED-PAYLOAD")));
    }
    if !head.has_body() {
        return Ok((Announced::Exact(EMPTY), Cow::Borrowed(EMPTY_SHA256)));
    }
    let message = "Missing required header for this request: x-amz-content-sha256. Send and sign \
                   the SHA-256 of the body in hex, or UNSIGNED-PAYLOAD \
                   (curl: -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD').";
    Err(S3Error::because(Code::InvalidRequest, message))
}

fn reads_without_body(head: &Head) -> bool {
    matches!(*head.method(), Method::GET | Method::HEAD) && !head.has_body()
}

/// Parses a SHA-256 in hexadecimal digits of either case.
fn sha256_from_hex(text: &str) -> Result<[u8; 32], S3Error> {
    if text == EMPTY_SHA256 {
        return Ok(EMPTY);
    }
    let mut hash = [0; 32];
    match hex::decode_to_slice(text, &mut hash) {
        Ok(()) => Ok(hash),
        Err(_) => Err(S3Error::argument(
            "x-amz-content-sha256",
            text,
            "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, \
             STREAMING-AWS4-HMAC-SHA256-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER or a \
             valid sha256 value.",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_of_an_empty_body_is_that_of_its_digits() {
        assert_eq!(hex::encode(EMPTY), EMPTY_SHA256);
        assert_eq!(
            sha256_from_hex(&EMPTY_SHA256.to_uppercase()).unwrap(),
            EMPTY
        );
    }
}
