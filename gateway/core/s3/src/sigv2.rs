//! Signature Version 2 in presigned URLs: `?AWSAccessKeyId=..&Expires=..&Signature=..`.
//!
//! boto3, aws-cli 1, s3cmd, s3fs and aws-sdk-js 2 sign URLs this way by default. The signature is
//! the base64 of an HMAC-SHA1 under the secret key. The module [`canonical`] creates the signed
//! text.
//!
//! Version 2 signs neither the host nor most query parameters, and has no start time:
//!
//! - The bucket of a virtual-host request is part of the signed resource, so another host cannot
//!   redirect a URL to another bucket.
//! - The module [`coverage`] refuses URLs in which an unsigned parameter asks for more than the
//!   signed part does.
//! - A URL is valid until `Expires`, however far in the future that is.
//!
//! The header `Authorization: AWS key:signature` of Version 2 is not accepted.

mod canonical;
mod coverage;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_objects::SecretKey;

use crate::dates::Timestamp;
use crate::decimal::decimal;
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::signed_text::{accepts_hmac_sha1, bytes_of};
use crate::target::{Hosts, Target};

use canonical::{Canonical, Sent};

/// The client settings that select Version 4, for error messages.
pub(crate) const CLIENT_SETTINGS: &str = "\
    Config(signature_version=\"s3v4\") in boto3, \
    aws configure set default.s3.signature_version s3v4 for aws-cli, \
    signatureVersion: \"v4\" in aws-sdk-js 2";

/// Creates the error for a URL or form of Version 2 if the operator has disabled this version.
pub(crate) fn switched_off() -> S3Error {
    let message = format!(
        "This server was started with --no-signature-v2 and refuses presigned URLs and forms with Signature \
         Version 2. Sign them with Version 4: {CLIENT_SETTINGS}."
    );
    S3Error::because(Code::InvalidRequest, message)
}

/// A presigned URL that has not expired. Its signature has not been checked yet.
#[derive(Debug)]
pub(crate) struct Presigned<'h> {
    head: &'h Head,
    target: Target,
    access_key: &'h str,
    signature: String,
    canonical: Canonical<'h>,
}

impl<'h> Presigned<'h> {
    /// Parses the parameters of the signature.
    ///
    /// # Errors
    /// `AccessDenied` for a missing parameter, an invalid `Expires` or an expired URL, and the
    /// errors of [`Target::parse`].
    pub(crate) fn read(head: &'h Head, hosts: &Hosts, now: Timestamp) -> Result<Self, S3Error> {
        let need = |name| {
            let message = "Query-string authentication requires the Signature, Expires and \
                           AWSAccessKeyId parameters";
            let value = head.query().non_empty(name);
            value.ok_or_else(|| S3Error::because(Code::AccessDenied, message))
        };
        let access_key = need("AWSAccessKeyId")?;
        // The query parser has turned an unescaped `+` into a space, which is not a character of
        // base64.
        let signature = need("Signature")?.replace(' ', "+");
        let expires = need("Expires")?;
        check_expiry(expires, now)?;
        let target = Target::parse(head.host(), head.path(), hosts)?;
        let canonical = Canonical::new(head, &target, hosts, expires)?;
        Ok(Self {
            head,
            target,
            access_key,
            signature,
            canonical,
        })
    }

    /// Returns the access key of the signature.
    pub(crate) fn access_key(&self) -> &str {
        self.access_key
    }

    /// Checks the signature, and that it covers what the request asks for.
    ///
    /// # Errors
    /// `SignatureDoesNotMatch`, and `AccessDenied` if an unsigned parameter changes the operation.
    pub(crate) fn verify(&self, secret: &SecretKey) -> Result<(), S3Error> {
        let mac = STANDARD.decode(&self.signature).unwrap_or_default();
        let accepts = |text: &[u8]| accepts_hmac_sha1(secret, text, &mac);
        let sent = self.canonical.sent();
        if self.canonical.texts(&sent).any(|text| accepts(&text)) {
            return coverage::check(self.head, &self.target);
        }
        let text = self.canonical.texts(&sent).next().unwrap_or_default();
        let error = S3Error::new(Code::SignatureDoesNotMatch)
            .with("AWSAccessKeyId", self.access_key)
            .with("StringToSign", String::from_utf8_lossy(&text))
            .with("SignatureProvided", self.signature.as_str())
            .with("StringToSignBytes", bytes_of(&text));
        Err(error.noting(self.difference(&sent, accepts)))
    }

    /// Determines how the signed request differs from the received one, for the operator's log.
    fn difference(&self, sent: &Sent<'_>, accepts: impl Fn(&[u8]) -> bool) -> String {
        let fits = |other: &Sent<'_>| self.canonical.texts(other).any(|text| accepts(&text));
        for method in ["GET", "HEAD", "PUT", "POST", "DELETE"] {
            if fits(&Sent { method, ..*sent }) {
                return format!("method: signed for {method}, sent as {}", sent.method);
            }
        }
        let without = Sent {
            content_type: "",
            ..*sent
        };
        if fits(&without) {
            let content_type = sent.content_type;
            return format!("content-type: signed without one, sent with {content_type:?}");
        }
        "the client used another secret key, or the request was changed in an unknown way"
            .to_owned()
    }
}

/// Refuses an `Expires` that has passed or is not a number of seconds.
fn check_expiry(text: &str, now: Timestamp) -> Result<(), S3Error> {
    let Some(seconds) = decimal::<u64>(text) else {
        let message = format!("Invalid date (should be seconds since epoch): {text}");
        return Err(S3Error::because(Code::AccessDenied, message));
    };
    if now.seconds() < seconds {
        return Ok(());
    }
    let end = Timestamp::from_millis(seconds.saturating_mul(1_000));
    Err(S3Error::because(Code::AccessDenied, "Request has expired")
        .with("Expires", end.to_iso8601())
        .with("ServerTime", now.to_iso8601()))
}

#[cfg(test)]
mod tests;
