//! The verifier for signatures in headers and in URLs.

use http::header::AUTHORIZATION;

use super::canonical::{Canonical, string_to_sign};
use super::chunks::ChunkSigner;
use super::form::SignedPolicy;
use super::keys::{KeyCache, SecretKey, SigningKey};
use super::payload::{Announced, PayloadSigning, announced, check_presigned};
use super::{Place, Presented, diagnosis, header, presign};
use crate::dates::Timestamp;
use crate::error::{Code, S3Error};
use crate::form::Form;
use crate::head::{Head, SESSION_TOKEN};
use crate::signature_parameters::{has_version_2, is_of_version_4};
use crate::signed_text::bytes_of;
use crate::sigv2;
use crate::target::Hosts;

/// The maximum difference between the time of a request and the server's time, in milliseconds.
const SKEW_MAX_MS: u64 = 15 * 60 * 1_000;
/// The header and query parameter of temporary credentials.
/// The service that the scope of S3 requests must name.
const SERVICE: &str = "s3";

/// A store of secret keys.
pub trait Secrets {
    /// Returns the secret key for an access key that exists and is active.
    fn secret(&self, access_key: &str) -> Option<SecretKey>;
}

/// Proof that the owner of an access key signed a head.
#[derive(Clone, Debug)]
pub struct Authenticated {
    access_key: String,
    payload: PayloadSigning,
    presigned: bool,
}

impl Authenticated {
    /// Describes a request without a signature.
    ///
    /// # Errors
    /// `InvalidArgument` for an invalid `x-amz-content-sha256`, and `AccessDenied` for one that
    /// announces signed chunks.
    pub fn anonymous(head: &Head) -> Result<Self, S3Error> {
        let payload = match announced(head, false) {
            // Nothing needs the hash that is missing.
            Err(missing) if missing.code() == Code::InvalidRequest => PayloadSigning::Unsigned,
            Err(refused) => return Err(refused),
            Ok((Announced::Exact(hash), _)) => PayloadSigning::Exact(hash),
            Ok((Announced::Unsigned, _)) => PayloadSigning::Unsigned,
            Ok((Announced::UnsignedTrailer, _)) => PayloadSigning::UnsignedTrailer,
            Ok((Announced::SignedChunks | Announced::SignedChunksAndTrailer, _)) => {
                return Err(S3Error::new(Code::AccessDenied));
            }
        };
        // SDKs leave out `x-amz-content-sha256` if they do not sign, even for this framing.
        let is_framed = head.headers().contains_key("x-amz-trailer");
        Ok(Self {
            access_key: String::new(),
            payload: match payload {
                PayloadSigning::Unsigned if is_framed => PayloadSigning::UnsignedTrailer,
                payload => payload,
            },
            presigned: false,
        })
    }

    /// Returns the access key that signed the request.
    #[must_use]
    pub fn access_key(&self) -> &str {
        &self.access_key
    }

    /// Returns how the signature protects the body.
    #[must_use]
    pub fn payload(&self) -> &PayloadSigning {
        &self.payload
    }

    /// Returns whether the signature is in the query.
    #[must_use]
    pub fn is_presigned(&self) -> bool {
        self.presigned
    }
}

/// Verifies request heads. It accepts signatures for any region: clients are configured for
/// different ones, and the key derivation includes the region anyway.
#[derive(Debug, Default)]
pub struct Verifier {
    keys: KeyCache,
    /// The base domains, below which a host names a bucket. Version 2 signs the bucket, not the
    /// host.
    hosts: Hosts,
    /// Whether presigned URLs and forms with a signature of Version 2 are accepted.
    signature_v2: bool,
}

impl Verifier {
    /// Creates a verifier for a service with these base domains. `signature_v2` allows presigned
    /// URLs and forms of Version 2.
    #[must_use]
    pub fn new(hosts: Hosts, signature_v2: bool) -> Self {
        Self {
            keys: KeyCache::default(),
            hosts,
            signature_v2,
        }
    }

    /// Verifies a head that was signed with a permanent access key.
    ///
    /// # Errors
    /// The codes of AWS: `AccessDenied` (no signature, expired, unsigned headers, no date),
    /// `InvalidAccessKeyId`, `SignatureDoesNotMatch`, `RequestTimeTooSkewed`,
    /// `AuthorizationHeaderMalformed`, `AuthorizationQueryParametersError`, `InvalidArgument`,
    /// `InvalidRequest`, `InvalidToken` for temporary credentials, and `NotImplemented`.
    pub fn verify(
        &self,
        head: &Head,
        secrets: &dyn Secrets,
        now: Timestamp,
    ) -> Result<Authenticated, S3Error> {
        let claim = self.claim(head, now)?;
        if claim.session_token().is_some() {
            return Err(S3Error::new(Code::InvalidToken));
        }
        let secret = secrets.secret(claim.access_key());
        claim.verify(secret.as_ref())
    }

    /// Checks everything that does not require the secret key. This is the first half of
    /// [`Verifier::verify`], for callers that look up the secret key asynchronously.
    ///
    /// # Errors
    /// All errors of [`Verifier::verify`] except `InvalidAccessKeyId`, and except
    /// `SignatureDoesNotMatch` for a wrong signature.
    pub fn claim<'h>(&'h self, head: &'h Head, now: Timestamp) -> Result<Claim<'h>, S3Error> {
        let presented = match present(head)? {
            Claimed::Version2 => return self.claim_of_version_2(head, now),
            Claimed::Version4(presented) => presented,
        };
        check_scope(&presented, SERVICE)?;
        check_time(&presented, now)?;
        let (announcement, payload_hash) = announced(head, presented.place != Place::Header)?;
        let canonical = Canonical::new(head, &presented, &payload_hash)?;
        Ok(Claim {
            session_token: head.session_token()?,
            signed: Signed::Version4 {
                verifier: self,
                presented,
                announcement,
                canonical,
            },
        })
    }

    /// Checks a request of another service, such as `iam`, like [`Verifier::claim`]. Its signature covers
    /// the SHA-256 of the body, which the client does not send.
    ///
    /// # Errors
    /// As [`Verifier::claim`], and `InvalidRequest` for a signature of Version 2.
    pub fn claim_call<'h>(
        &'h self,
        head: &'h Head,
        service: &str,
        body_sha256: &[u8; 32],
        now: Timestamp,
    ) -> Result<Claim<'h>, S3Error> {
        let Claimed::Version4(presented) = present(head)? else {
            let message = "This service accepts only AWS4-HMAC-SHA256.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        };
        check_scope(&presented, service)?;
        check_time(&presented, now)?;
        let canonical = Canonical::new(head, &presented, &hex::encode(body_sha256))?;
        Ok(Claim {
            session_token: head.session_token()?,
            signed: Signed::Version4 {
                verifier: self,
                presented,
                announcement: Announced::Exact(*body_sha256),
                canonical,
            },
        })
    }

    /// Checks the signature of a form, except for what requires the secret key, like
    /// [`Verifier::claim`].
    ///
    /// # Errors
    /// `AccessDenied` for a form without a signature and for an expired one, `InvalidArgument` for
    /// a missing or invalid field, and `InvalidRequest`.
    pub fn claim_form<'h>(&'h self, form: &'h Form, now: Timestamp) -> Result<Claim<'h>, S3Error> {
        let signed = SignedPolicy::read(form)?;
        match signed.presented() {
            Some(presented) => {
                check_scope(presented, SERVICE)?;
                check_time(presented, now)?;
            }
            None if !self.signature_v2 => return Err(sigv2::switched_off()),
            None => {}
        }
        Ok(Claim {
            session_token: form.get(SESSION_TOKEN),
            signed: Signed::Form(signed),
        })
    }

    fn claim_of_version_2<'h>(
        &'h self,
        head: &'h Head,
        now: Timestamp,
    ) -> Result<Claim<'h>, S3Error> {
        if !self.signature_v2 {
            return Err(sigv2::switched_off());
        }
        let presigned = sigv2::Presigned::read(head, &self.hosts, now)?;
        let (announcement, _) = announced(head, true)?;
        Ok(Claim {
            session_token: head.session_token()?,
            signed: Signed::Version2 {
                presigned,
                announcement,
            },
        })
    }

    fn check_signature(
        &self,
        presented: &Presented<'_>,
        secret: &SecretKey,
        canonical: &Canonical<'_>,
    ) -> Result<SigningKey, S3Error> {
        let cached = self.keys.get(presented.access_key, secret, presented.scope);
        let is_cached = cached.is_some();
        let key = cached.unwrap_or_else(|| SigningKey::derive(secret, presented.scope));
        let accepts =
            |form: &[u8]| key.accepts(&string_to_sign(form, presented), presented.signature);
        let specified = canonical.specified();
        if !accepts(specified) && !canonical.other_forms().any(|form| accepts(&form)) {
            let differs = diagnosis::differs(canonical.head(), presented, canonical, &key);
            return Err(mismatch(presented, specified).noting(differs));
        }
        if !is_cached {
            self.keys
                .put(presented.access_key, secret, presented.scope, &key);
        }
        Ok(key)
    }

    #[cfg(test)]
    pub(super) fn cached_keys(&self) -> usize {
        self.keys.len()
    }
}

/// A valid head or form that names an access key. Its signature has not been checked yet.
#[derive(Debug)]
pub struct Claim<'h> {
    signed: Signed<'h>,
    session_token: Option<&'h str>,
}

#[derive(Debug)]
enum Signed<'h> {
    Form(SignedPolicy<'h>),
    Version2 {
        presigned: sigv2::Presigned<'h>,
        announcement: Announced,
    },
    Version4 {
        verifier: &'h Verifier,
        presented: Presented<'h>,
        announcement: Announced,
        canonical: Canonical<'h>,
    },
}

impl Claim<'_> {
    /// Returns the access key of the signature.
    #[must_use]
    pub fn access_key(&self) -> &str {
        match &self.signed {
            Signed::Form(policy) => policy.access_key(),
            Signed::Version2 { presigned, .. } => presigned.access_key(),
            Signed::Version4 { presented, .. } => presented.access_key,
        }
    }

    /// Returns the session token, which comes with the access key of temporary credentials. The
    /// caller must check that it belongs to this access key.
    #[must_use]
    pub fn session_token(&self) -> Option<&str> {
        self.session_token
    }

    /// Checks the signature. `secret` is `None` if the access key does not exist. A caller may try
    /// several secrets.
    ///
    /// # Errors
    /// `InvalidAccessKeyId`, `SignatureDoesNotMatch`, and `AccessDenied` for a URL of Version 2
    /// whose signature does not cover the requested operation.
    pub fn verify(&self, secret: Option<&SecretKey>) -> Result<Authenticated, S3Error> {
        let access_key = self.access_key();
        let secret = secret.ok_or_else(|| {
            S3Error::new(Code::InvalidAccessKeyId).with("AWSAccessKeyId", access_key)
        })?;
        let (payload, presigned) = match &self.signed {
            Signed::Form(policy) => {
                policy.verify(secret)?;
                (PayloadSigning::Unsigned, false)
            }
            Signed::Version2 {
                presigned,
                announcement,
            } => {
                presigned.verify(secret)?;
                check_presigned(*announcement)?;
                let payload = match announcement {
                    Announced::Exact(hash) => PayloadSigning::Exact(*hash),
                    _ => PayloadSigning::Unsigned,
                };
                (payload, true)
            }
            Signed::Version4 {
                verifier,
                presented,
                announcement,
                canonical,
            } => {
                let key = verifier.check_signature(presented, secret, canonical)?;
                let is_presigned = presented.place != Place::Header;
                if is_presigned {
                    check_presigned(*announcement)?;
                }
                let payload = signed_payload(*announcement, presented, key);
                (payload, is_presigned)
            }
        };
        Ok(Authenticated {
            access_key: access_key.to_owned(),
            payload,
            presigned,
        })
    }
}

/// Returns how a verified signature protects the body.
fn signed_payload(
    announcement: Announced,
    presented: &Presented<'_>,
    key: SigningKey,
) -> PayloadSigning {
    let chain = |key| Box::new(ChunkSigner::new(key, presented));
    match announcement {
        Announced::Exact(hash) => PayloadSigning::Exact(hash),
        Announced::Unsigned => PayloadSigning::Unsigned,
        Announced::UnsignedTrailer => PayloadSigning::UnsignedTrailer,
        Announced::SignedChunks => PayloadSigning::SignedChunks(chain(key)),
        Announced::SignedChunksAndTrailer => PayloadSigning::SignedChunksAndTrailer(chain(key)),
    }
}

impl Presented<'_> {
    fn malformed(&self, what: &str) -> S3Error {
        match self.place {
            Place::Header => S3Error::because(
                Code::AuthorizationHeaderMalformed,
                format!("The authorization header is malformed; {what}"),
            ),
            Place::Query(_) => presign::parameters(format!(
                "Error parsing the X-Amz-Credential parameter; {what}"
            )),
            Place::Form(_) => {
                let credential = format!("{}/{}", self.access_key, self.scope.text());
                S3Error::argument("X-Amz-Credential", credential, what.to_owned())
            }
        }
    }
}

/// Returns whether a head has no signature of any kind.
#[must_use]
pub fn is_unsigned(head: &Head) -> bool {
    let authorization = head.headers().get(AUTHORIZATION);
    authorization.is_none_or(|value| value.is_empty())
        && !has_version_2(head.query())
        && !head.query().pairs().any(|(name, _)| is_of_version_4(name))
}

/// Returns the region for which a head was signed. Version 2 has no region.
#[must_use]
pub fn signed_region(head: &Head) -> Option<&str> {
    match present(head) {
        Ok(Claimed::Version4(presented)) => Some(presented.scope.region),
        _ => None,
    }
}

/// The signature of a head.
enum Claimed<'h> {
    /// A presigned URL of Version 2, which has not been parsed yet.
    Version2,
    Version4(Presented<'h>),
}

/// Finds the signature of a head. There must be exactly one.
fn present(head: &Head) -> Result<Claimed<'_>, S3Error> {
    let authorization = head.headers().get(AUTHORIZATION);
    let in_header = authorization.is_some_and(|value| !value.is_empty());
    let version_2 = has_version_2(head.query());
    // Both versions use this parameter.
    let is_shared = |name: &str| version_2 && name.eq_ignore_ascii_case(SESSION_TOKEN);
    let mut names = head.query().pairs().map(|(name, _)| name);
    let version_4 = names.any(|name| is_of_version_4(name) && !is_shared(name));
    match (in_header, version_2, version_4) {
        (true, false, false) => header::parse(head).map(Claimed::Version4),
        (false, true, false) => Ok(Claimed::Version2),
        (false, false, true) => presign::parse(head).map(Claimed::Version4),
        (false, false, false) => Err(S3Error::new(Code::AccessDenied)),
        _ => {
            let message = "Only one auth mechanism allowed; only the X-Amz-Algorithm query \
                           parameter, Signature query string parameter or the Authorization header \
                           should be specified";
            Err(S3Error::because(Code::InvalidArgument, message))
        }
    }
}

/// Checks the service and the date of a scope.
fn check_scope(presented: &Presented<'_>, expected: &str) -> Result<(), S3Error> {
    let scope = presented.scope;
    if scope.service != expected {
        let service = scope.service;
        let what =
            format!("incorrect service \"{service}\". This endpoint belongs to \"{expected}\".");
        return Err(presented.malformed(&what));
    }
    if presented.at.basic_bytes().get(..8) != Some(scope.date.as_bytes()) {
        let at = presented.at.to_basic();
        let what = format!(
            "Invalid credential date \"{}\". This date is not the same as X-Amz-Date: \"{at}\".",
            scope.date
        );
        let signed = scope.date;
        return Err(presented
            .malformed(&what)
            .noting(format!("date: signed for {signed:?}, sent at {at}")));
    }
    Ok(())
}

fn check_time(presented: &Presented<'_>, now: Timestamp) -> Result<(), S3Error> {
    let (at, now_ms) = (presented.at.millis(), now.millis());
    match presented.place {
        Place::Header if at.abs_diff(now_ms) > SKEW_MAX_MS => {
            Err(S3Error::new(Code::RequestTimeTooSkewed)
                .with("RequestTime", presented.at.to_basic())
                .with("ServerTime", now.to_iso8601())
                .with("MaxAllowedSkewMilliseconds", SKEW_MAX_MS.to_string())
                .noting(clocks(presented.at, now)))
        }
        Place::Query(_) | Place::Form(_) if at > now_ms.saturating_add(SKEW_MAX_MS) => Err(
            S3Error::because(Code::AccessDenied, "Request is not yet valid")
                .with("X-Amz-Date", presented.at.to_basic())
                .with("ServerTime", now.to_iso8601())
                .noting(clocks(presented.at, now)),
        ),
        Place::Query(seconds) | Place::Form(seconds) => {
            let end = Timestamp::from_millis(at.saturating_add(seconds.saturating_mul(1_000)));
            if now <= end {
                return Ok(());
            }
            Err(S3Error::because(Code::AccessDenied, "Request has expired")
                .with("X-Amz-Expires", seconds.to_string())
                .with("Expires", end.to_iso8601())
                .with("ServerTime", now.to_iso8601()))
        }
        Place::Header => Ok(()),
    }
}

fn clocks(signed: Timestamp, ours: Timestamp) -> String {
    let (signed, ours) = (signed.to_basic(), ours.to_basic());
    format!("date: the client's clock shows {signed}, the server's {ours}")
}

/// Creates the error for a signature that does not match. It contains what the server computed, so
/// that the client can find the difference. None of it is secret.
fn mismatch(presented: &Presented<'_>, canonical: &[u8]) -> S3Error {
    let signed = string_to_sign(canonical, presented);
    let bytes = bytes_of(&signed);
    S3Error::new(Code::SignatureDoesNotMatch)
        .with("AWSAccessKeyId", presented.access_key)
        .with("StringToSign", String::from_utf8_lossy(&signed))
        .with("SignatureProvided", presented.signature)
        .with("StringToSignBytes", bytes)
        .with("CanonicalRequest", String::from_utf8_lossy(canonical))
        .with("CanonicalRequestBytes", bytes_of(canonical))
}
