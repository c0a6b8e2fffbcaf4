//! Why a policy document is refused.

use std::fmt;

use crate::place::Place;

/// Why a policy document is refused. It displays as a sentence that names the position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    code: &'static str,
    message: String,
}

impl Fault {
    pub(crate) fn malformed(place: Place<'_>, message: String) -> Self {
        let code = match place {
            Place::Bucket(_) => "MalformedPolicy",
            Place::Identity | Place::Session | Place::Trust => "MalformedPolicyDocument",
        };
        Self { code, message }
    }

    pub(crate) fn too_large(place: Place<'_>, message: String) -> Self {
        let code = match place {
            Place::Bucket(_) => "MalformedPolicy",
            Place::Session => "PackedPolicyTooLarge",
            Place::Identity | Place::Trust => "LimitExceeded",
        };
        Self { code, message }
    }

    /// Returns the error code of S3, IAM or STS, depending on the place of the policy.
    #[must_use]
    pub fn code(&self) -> &'static str {
        self.code
    }

    /// Returns the sentence that names the cause and its position.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Fault {}

/// Text of a document in a message: in quotes, escaped and at most 80 characters long.
pub(crate) fn quoted(text: &str) -> String {
    const SHOWN: usize = 80;
    match text.char_indices().nth(SHOWN) {
        Some((end, _)) => format!("{:?}...", text.get(..end).unwrap_or_default()),
        None => format!("{text:?}"),
    }
}
