//! Signature Version 4. The verifier determines the signer of a request head, and how the body is
//! protected.
//!
//! ```text
//!   Authorization: AWS4-HMAC-SHA256 ..   ─ header ──┐
//!                                                   ├─ Presented ─ verify ─► Authenticated
//!   ?X-Amz-Signature=..                  ─ presign ─┘      │                  ├ access key
//!                                                      canonical, keys        └ PayloadSigning
//! ```
//!
//! The module [`form`] verifies the signature of a browser form, which covers the policy of the form
//! and no request.
//!
//! Each of these rules has a test:
//!
//! - A request has either a header or a query signature. Without one it fails with `AccessDenied`.
//!   The module `sigv2` verifies URLs with a signature of Version 2.
//! - `host` and every `x-amz-*` header must be signed, and every signed header must be present.
//!   `x-amz-content-sha256` is exempt, because its value is a line of the canonical request.
//! - The scope must name the service `s3`, or that of the called API, and have the date of the request.
//!   Any region is accepted.
//! - The session token of temporary credentials is signed like every other `x-amz-*` header. The
//!   caller of the verifier checks the token, because it contains the secret key.
//! - The time of the request must be within 15 minutes of the server's time. A presigned URL is
//!   valid for 1 second to 7 days.
//! - Signatures are compared in constant time.
//! - The head determines how the body is checked: against a signed hash, not at all, or by one of
//!   the three aws-chunked framings. A request with a body but without this information is refused.
//!
//! The canonical request is built from the raw bytes. If its signature does not match, the verifier
//! tries a few other forms. Each of them describes the same request, so a signature cannot be used
//! for another one:
//!
//! - path and query exactly as they were sent, without normalisation (curl),
//! - the host without its port (git-annex and other clients), and
//! - `accept-encoding: identity`, which the SDK for Go signs and proxies replace.
//!
//! This crate derives the keys and computes the MACs with `hmac` and `sha2`. The crate `aws-sigv4`
//! would make it depend on tokio. The tests compare the results with those of `aws-sigv4`.

mod canonical;
mod chunks;
mod credentials;
mod diagnosis;
mod form;
mod header;
mod keys;
mod payload;
mod presign;
mod service;
mod verify;

pub(crate) use chunks::ChunkSignature;
pub use chunks::ChunkSigner;
pub use credentials::{Credentials, Shared};
pub use keys::SecretKey;
pub use payload::PayloadSigning;
pub use service::signed_service;
pub use verify::{Authenticated, Claim, Secrets, Verifier, is_unsigned, signed_region};

use crate::dates::Timestamp;
use crate::separators::rsplit_once;

/// The supported algorithm.
const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The last element of every scope.
const TERMINATOR: &str = "aws4_request";
/// The SHA-256 of an empty body, in hexadecimal.
const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// The parsed signature from the header or query. It has not been checked yet.
#[derive(Debug)]
struct Presented<'h> {
    access_key: &'h str,
    scope: Scope<'h>,
    /// The names of the signed headers, in the order in which the client signed them.
    signed_headers: Vec<&'h str>,
    signature: &'h str,
    at: Timestamp,
    place: Place,
}

/// The location of the signature in the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Header,
    /// In the query. Holds the lifetime of the URL in seconds.
    Query(u64),
    /// In the fields of a form. Holds the lifetime of the signature in seconds.
    Form(u64),
}

/// The credential scope, such as `20130524/us-east-1/s3/aws4_request`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Scope<'h> {
    date: &'h str,
    region: &'h str,
    service: &'h str,
}

impl<'h> Scope<'h> {
    /// Returns the scope as it is written in every string to sign.
    fn text(self) -> String {
        [self.date, self.region, self.service, TERMINATOR].join("/")
    }

    /// Splits `akid/date/region/service/aws4_request`. The access key itself may contain slashes.
    fn split_credential(credential: &'h str) -> Option<(&'h str, Self)> {
        let (rest, terminator) = rsplit_once(credential, b'/')?;
        let (rest, service) = rsplit_once(rest, b'/')?;
        let (rest, region) = rsplit_once(rest, b'/')?;
        let (access_key, date) = rsplit_once(rest, b'/')?;
        (terminator == TERMINATOR && !access_key.is_empty()).then_some((
            access_key,
            Self {
                date,
                region,
                service,
            },
        ))
    }
}

/// Signs a text under a scope.
#[cfg(test)]
pub(crate) fn testing_sign(secret: &str, scope: &str, text: &str) -> String {
    let fields: Vec<&str> = scope.split('/').collect();
    let scope = Scope {
        date: fields[0],
        region: fields[1],
        service: fields[2],
    };
    keys::SigningKey::derive(&SecretKey::new(secret), scope).sign(text.as_bytes())
}

#[cfg(test)]
mod tests;
