//! The conditions `If-Match`, `If-None-Match`, `If-Modified-Since` and `If-Unmodified-Since`.
//!
//! The conditions of reads are evaluated here, with the precedence that AWS uses: if `If-Match`
//! holds, `If-Unmodified-Since` is ignored, and if `If-None-Match` is present, `If-Modified-Since`
//! is ignored. The conditions of writes are only parsed by the gateway. The metadata state machine
//! evaluates them while it applies the write, so that no other write can come in between.

use crate::dates::Timestamp;
use crate::error::{Code, S3Error};

/// The value of `If-Match` or `If-None-Match`: `*` or a list of entity tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EtagMatch {
    /// `*`, which matches every existing object.
    Any,
    /// A list of entity tags, without quotes.
    OneOf(Vec<String>),
}

impl EtagMatch {
    /// Parses `*` or a list of tags. Quotes and the prefix `W/` are ignored. Returns `None` for an
    /// empty value.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if text.trim() == "*" {
            return Some(Self::Any);
        }
        let bare = |tag: &str| {
            let tag = tag.trim();
            tag.strip_prefix("W/")
                .unwrap_or(tag)
                .trim_matches('"')
                .to_owned()
        };
        let tags: Vec<String> = text
            .split(',')
            .map(bare)
            .filter(|tag| !tag.is_empty())
            .collect();
        (!tags.is_empty()).then_some(Self::OneOf(tags))
    }

    /// Returns whether the value matches an existing object with this ETag (without quotes).
    #[must_use]
    pub fn matches(&self, etag: &str) -> bool {
        match self {
            Self::Any => true,
            Self::OneOf(tags) => tags.iter().any(|tag| tag == etag),
        }
    }
}

/// The conditions of a GET, HEAD or copy source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadConditions {
    /// `If-Match`: the object must have one of these tags.
    pub if_match: Option<EtagMatch>,
    /// `If-None-Match`: the object must have none of these tags.
    pub if_none_match: Option<EtagMatch>,
    /// `If-Modified-Since`: the object must have been written after this second.
    pub if_modified_since: Option<Timestamp>,
    /// `If-Unmodified-Since`: the object must not have been written after this second.
    pub if_unmodified_since: Option<Timestamp>,
}

/// The result of [`ReadConditions::evaluate`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    /// The conditions hold, and the object is sent.
    Proceed,
    /// The response is 304 with the validators of the object and no body. Holds the name of the
    /// header that decided.
    NotModified(&'static str),
    /// The response is 412. Holds the name of the header that decided.
    Failed(&'static str),
}

impl ReadConditions {
    /// Evaluates the conditions for an object with this ETag (without quotes) and modification
    /// time.
    ///
    /// An `If-Modified-Since` later than `now` is ignored, as RFC 9110 (13.1.3) allows and AWS
    /// does. A date that equals the object's own modification time is never ignored, because the
    /// clock that stamped the object may be ahead of the clock of this gateway.
    #[must_use]
    pub fn evaluate(&self, etag: &str, modified: Timestamp, now: Timestamp) -> ReadOutcome {
        match (&self.if_match, self.if_unmodified_since) {
            (Some(tags), _) if !tags.matches(etag) => return ReadOutcome::Failed("If-Match"),
            (None, Some(date)) if modified.seconds() > date.seconds() => {
                return ReadOutcome::Failed("If-Unmodified-Since");
            }
            _ => {}
        }
        let (modified, latest) = (modified.seconds(), now.seconds().max(modified.seconds()));
        match (&self.if_none_match, self.if_modified_since) {
            (Some(tags), _) if tags.matches(etag) => ReadOutcome::NotModified("If-None-Match"),
            (None, Some(date)) if (modified..=latest).contains(&date.seconds()) => {
                ReadOutcome::NotModified("If-Modified-Since")
            }
            _ => ReadOutcome::Proceed,
        }
    }
}

/// `If-Range`: the validator of the object of which the client already has some bytes (RFC 9110,
/// 13.1.5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IfRange(pub String);

impl IfRange {
    /// Returns whether the range can be sent for an object with this ETag (without quotes).
    /// Otherwise the client needs the whole object. Weak tags and dates never match: a weak tag
    /// does not guarantee equal bytes, and two versions can be written in the same second.
    #[must_use]
    pub fn holds(&self, etag: &str) -> bool {
        self.0.trim_matches('"') == etag
    }
}

/// The conditions of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteConditions {
    /// `If-Match`: the object must exist and have one of these tags.
    pub if_match: Option<EtagMatch>,
    /// `If-None-Match`: no object with one of these tags may exist.
    pub if_none_match: Option<EtagMatch>,
}

impl WriteConditions {
    /// Returns whether the request has no conditions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.if_match.is_none() && self.if_none_match.is_none()
    }
}

/// The conditions of a deletion. If the key does not exist, `If-Match` fails, and the conditions on
/// time and size hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteConditions {
    /// The conditions on the entity tag.
    pub etags: WriteConditions,
    /// The object must have been written in this second.
    pub modified: Option<Timestamp>,
    /// The object must have this length in bytes.
    pub size: Option<u64>,
}

impl DeleteConditions {
    /// Returns whether the request has no conditions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Creates the error `PreconditionFailed` with the name of the header that failed.
#[must_use]
pub fn failed(condition: &'static str) -> S3Error {
    S3Error::new(Code::PreconditionFailed).with("Condition", condition)
}
