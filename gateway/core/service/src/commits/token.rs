//! The token with which a client can repeat a commit.

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_model::limits::COMMIT_TOKEN_LEN_MAX;
use cairn_objects::{Code, S3Error, Timestamp};

use crate::BucketAccess;

/// A token and the request that it was sent with.
#[derive(Clone, Debug)]
pub struct ClientToken {
    text: String,
    parameters: Bytes,
}

/// What the metadata stores of a token. Both fields are empty without one.
#[derive(Debug, Default)]
pub(super) struct TokenHashes {
    pub(super) token: Bytes,
    pub(super) parameters: Bytes,
}

impl ClientToken {
    /// Checks a token. Two requests are the same if they have the same `parameters`.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn new(text: &str, parameters: &[&[u8]]) -> Result<Self, S3Error> {
        let is_printable = text.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_printable || !(1..=COMMIT_TOKEN_LEN_MAX).contains(&text.len()) {
            let message = format!(
                "A token has 1 to {COMMIT_TOKEN_LEN_MAX} printable ASCII characters without blanks."
            );
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        Ok(Self {
            text: text.to_owned(),
            // The token is a salt here, because the parameters can contain the bytes of an encrypted object.
            parameters: hash(&[&[text.as_bytes()], parameters].concat()),
        })
    }

    /// Returns the token of a commit of a job. It has blanks, so no client can use it.
    #[must_use]
    pub fn of_job(name: &str, submitted: Timestamp, number: u64, parameters: &[&[u8]]) -> Self {
        Self {
            text: format!("{name} {} {number}", submitted.millis()),
            parameters: hash(parameters),
        }
    }

    pub(super) fn hashes(&self, access: &BucketAccess) -> TokenHashes {
        let bucket = access.bucket().id.to_be_bytes();
        let caller = access.user().arn();
        TokenHashes {
            token: hash(&[&bucket, caller.as_bytes(), self.text.as_bytes()]),
            parameters: self.parameters.clone(),
        }
    }
}

pub(super) fn hash(fields: &[&[u8]]) -> Bytes {
    let mut hash = Sha256::new();
    for field in fields {
        hash.update(u64::try_from(field.len()).unwrap_or(u64::MAX).to_be_bytes());
        hash.update(field);
    }
    let digest: [u8; 32] = hash.finish();
    digest.into_iter().take(16).collect()
}
