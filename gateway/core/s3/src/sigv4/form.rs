//! The signature of a form. Both versions sign the field `policy` as it was sent.
//!
//! | version | fields | signature |
//! |---|---|---|
//! | 4 | `x-amz-algorithm`, `x-amz-credential`, `x-amz-date`, `x-amz-signature` | HMAC-SHA256 in hexadecimal |
//! | 2 | `AWSAccessKeyId`, `signature` | HMAC-SHA1 in base64 |

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::keys::{SecretKey, SigningKey};
use super::presign::EXPIRES_MAX;
use super::{ALGORITHM, Place, Presented, Scope};
use crate::dates::Timestamp;
use crate::error::{Code, S3Error};
use crate::form::Form;
use crate::signed_text::{accepts_hmac_sha1, bytes_of};

const VERSION_4: [&str; 4] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Signature",
];
const VERSION_2: [&str; 2] = ["AWSAccessKeyId", "Signature"];

/// The policy of a form with its signature, which has not been checked yet.
#[derive(Debug)]
pub(super) struct SignedPolicy<'f> {
    policy: &'f str,
    access_key: &'f str,
    signature: &'f str,
    /// The signature of Version 4.
    presented: Option<Presented<'f>>,
}

impl<'f> SignedPolicy<'f> {
    /// Finds the signature of a form. There must be exactly one.
    pub(super) fn read(form: &'f Form) -> Result<Self, S3Error> {
        let has = |names: &[&str]| names.iter().any(|name| form.get(name).is_some());
        match (has(&VERSION_4), has(&VERSION_2)) {
            (true, false) => {
                let presented = present(form)?;
                Ok(Self {
                    policy: form.need("Policy")?,
                    access_key: presented.access_key,
                    signature: presented.signature,
                    presented: Some(presented),
                })
            }
            (false, true) => Ok(Self {
                access_key: form.need("AWSAccessKeyId")?,
                signature: form.need("Signature")?,
                policy: form.need("Policy")?,
                presented: None,
            }),
            (false, false) => {
                let message = "Access Denied. The form has no signed policy.";
                Err(S3Error::because(Code::AccessDenied, message))
            }
            (true, true) => {
                let message = "A form must not have signatures of two versions.";
                Err(S3Error::argument("AWSAccessKeyId", "", message))
            }
        }
    }

    pub(super) fn access_key(&self) -> &str {
        self.access_key
    }

    /// Returns the signature of Version 4, or `None` for Version 2.
    pub(super) fn presented(&self) -> Option<&Presented<'f>> {
        self.presented.as_ref()
    }

    /// Checks the signature.
    pub(super) fn verify(&self, secret: &SecretKey) -> Result<(), S3Error> {
        let policy = self.policy.as_bytes();
        let is_right = match &self.presented {
            Some(presented) => {
                SigningKey::derive(secret, presented.scope).accepts(policy, self.signature)
            }
            None => {
                let mac = STANDARD.decode(self.signature).unwrap_or_default();
                accepts_hmac_sha1(secret, policy, &mac)
            }
        };
        if is_right {
            return Ok(());
        }
        Err(S3Error::new(Code::SignatureDoesNotMatch)
            .with("AWSAccessKeyId", self.access_key)
            .with("StringToSign", self.policy)
            .with("SignatureProvided", self.signature)
            .with("StringToSignBytes", bytes_of(policy))
            .noting("the form was signed with another secret key, or its policy was changed"))
    }
}

/// Parses the fields of Version 4. All of them are required.
fn present(form: &Form) -> Result<Presented<'_>, S3Error> {
    let [algorithm, credential, date, signature] = VERSION_4;
    let given = form.need(algorithm)?;
    if given != ALGORITHM {
        let message = "X-Amz-Algorithm only supports \"AWS4-HMAC-SHA256\"";
        return Err(S3Error::argument(algorithm, given, message));
    }
    let given = form.need(credential)?;
    let (access_key, scope) = Scope::split_credential(given).ok_or_else(|| {
        let message = "the Credential is mal-formed; expecting \
                       \"<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request\".";
        S3Error::argument(credential, given, message)
    })?;
    let given = form.need(date)?;
    let at = Timestamp::from_basic(given).ok_or_else(|| {
        let message = "X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\"";
        S3Error::argument(date, given, message)
    })?;
    Ok(Presented {
        access_key,
        scope,
        signed_headers: Vec::new(),
        signature: form.need(signature)?,
        at,
        place: Place::Form(EXPIRES_MAX),
    })
}
