//! The conditions under which a version is written, so that no import replaces what an application has written here.

use cairn_s3::conditions::{EtagMatch, WriteConditions};
use cairn_s3::{Code, S3Error};

use super::history::Held;

/// The newest version of a key here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Newest {
    /// There is none, or it is a delete marker.
    Nothing,
    /// An object with this ETag.
    Object(String),
}

impl Newest {
    pub(super) fn of(held: Option<&Held>) -> Self {
        match held {
            Some(version) if !version.is_delete_marker => Self::Object(version.etag.clone()),
            _ => Self::Nothing,
        }
    }
}

/// Returns the conditions under which this is still the newest version.
pub(super) fn unchanged(newest: &Newest) -> WriteConditions {
    match newest {
        Newest::Nothing => WriteConditions {
            if_match: None,
            if_none_match: Some(EtagMatch::Any),
        },
        Newest::Object(etag) => WriteConditions {
            if_match: Some(EtagMatch::OneOf(vec![etag.clone()])),
            if_none_match: None,
        },
    }
}

/// Makes the error of a write retryable if versioning was suspended before its commit, so that the key is planned again.
pub(super) fn retry_if_suspended(error: S3Error) -> S3Error {
    if error.code() != Code::InvalidBucketState {
        return error;
    }
    let message = "Versioning was suspended while a version was being written.";
    S3Error::because(Code::ServiceUnavailable, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_expects_the_newest_version() {
        let marker = Held {
            is_delete_marker: true,
            ..crate::history::tests::here(1, "e")
        };
        assert_eq!(Newest::of(Some(&marker)), Newest::Nothing);
        let object = Held {
            is_delete_marker: false,
            ..marker
        };
        let conditions = unchanged(&Newest::of(Some(&object)));
        assert_eq!(conditions.if_match, EtagMatch::parse("e"));
        assert!(unchanged(&Newest::of(None)).if_none_match.is_some());
    }
}
