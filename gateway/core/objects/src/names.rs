//! Names of buckets and objects.

use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_model::limits::{BUCKET_NAME_LEN, KEY_LEN_MAX};

use crate::error::{Code, S3Error};

/// The first path segment of the chunk API. It is the only valid bucket name that is reserved.
pub const CHUNK_API: &str = "cas";

/// A valid bucket name. Only [`BucketName::parse_readable`] also returns the alias of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BucketName(String);

/// A valid object key: 1 to 1,024 bytes of UTF-8 without NUL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectKey(String);

/// The object that a copy reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopySource {
    /// The bucket of the source.
    pub bucket: BucketName,
    /// The key of the source.
    pub key: ObjectKey,
    /// The version of the source. `None` means the current version.
    pub version_id: Option<String>,
}

impl BucketName {
    /// Parses a bucket name by AWS's rules. The reserved name [`CHUNK_API`] is refused too.
    ///
    /// # Errors
    /// `InvalidBucketName` with the name.
    pub fn parse(name: &str) -> Result<Self, S3Error> {
        let refused = if BucketSnapshotAlias::split(name).is_some() {
            let message =
                "This is the alias of a snapshot or a time, which can only be read. Name a bucket.";
            S3Error::because(Code::InvalidBucketName, message)
        } else if !is_bucket_name(name) {
            S3Error::new(Code::InvalidBucketName)
        } else if name == CHUNK_API {
            let message = "The bucket name cas is reserved: this server's chunk API is at /cas.";
            S3Error::because(Code::InvalidBucketName, message)
        } else {
            return Ok(Self(name.to_owned()));
        };
        Err(refused.with("BucketName", name))
    }

    /// Parses the name of a bucket or the alias of a snapshot or a time.
    ///
    /// # Errors
    /// `InvalidBucketName` with the name.
    pub fn parse_readable(name: &str) -> Result<Self, S3Error> {
        match BucketSnapshotAlias::split(name) {
            Some(alias) if alias.is_of_time() => Self::of_alias(alias, alias.check_time()),
            Some(alias) => Self::of_snapshot(alias),
            None => Self::parse(name),
        }
    }

    /// Returns the alias of a snapshot.
    ///
    /// # Errors
    /// `InvalidBucketName` with the rule that a name breaks.
    pub fn of_snapshot(alias: BucketSnapshotAlias<'_>) -> Result<Self, S3Error> {
        Self::of_alias(alias, alias.check())
    }

    fn of_alias(
        alias: BucketSnapshotAlias<'_>,
        checked: Result<(), String>,
    ) -> Result<Self, S3Error> {
        Self::parse(alias.bucket)?;
        match checked {
            Ok(()) => Ok(Self(alias.to_string())),
            Err(rule) => Err(S3Error::because(Code::InvalidBucketName, rule)
                .with("BucketName", alias.to_string())),
        }
    }

    /// Returns the snapshot or the time, if this is an alias.
    #[must_use]
    pub fn snapshot(&self) -> Option<BucketSnapshotAlias<'_>> {
        BucketSnapshotAlias::split(&self.0)
    }

    /// Returns the bucket whose settings apply: this one, or that of the snapshot.
    #[must_use]
    pub fn without_snapshot(&self) -> Self {
        Self(
            self.snapshot()
                .map_or(self.as_str(), |alias| alias.bucket)
                .to_owned(),
        )
    }

    /// Returns the name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl ObjectKey {
    /// Validates a key that has been percent-decoded.
    ///
    /// # Errors
    /// `KeyTooLongError` with the sizes, and `InvalidURI` for an empty key or one that contains
    /// NUL.
    pub fn parse(key: String) -> Result<Self, S3Error> {
        if key.len() > KEY_LEN_MAX {
            return Err(S3Error::new(Code::KeyTooLongError)
                .with("Size", key.len().to_string())
                .with("MaxSizeAllowed", KEY_LEN_MAX.to_string()));
        }
        if key.is_empty() || memchr::memchr(0, key.as_bytes()).is_some() {
            return Err(S3Error::new(Code::InvalidURI));
        }
        Ok(Self(key))
    }

    /// Returns the key.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Returns whether AWS allows the name: 3 to 63 characters of `a-z 0-9 - .`, a letter or digit at
/// both ends of every label, no IPv4 address, and none of the reserved prefixes and suffixes.
#[must_use]
pub fn is_bucket_name(name: &str) -> bool {
    let (shortest, longest) = BUCKET_NAME_LEN;
    let allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
    let labels = || name.as_bytes().split(|byte| *byte == b'.');
    (shortest..=longest).contains(&name.len())
        && name.bytes().all(allowed)
        && labels().all(is_label)
        && !(labels().all(is_octet) && labels().count() == 4)
        && !["xn--", "sthree-", "amzn-s3-demo-"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
        && !["-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3"]
            .iter()
            .any(|suffix| name.ends_with(suffix))
}

fn is_label(label: &[u8]) -> bool {
    let inner = |end: Option<&u8>| end.is_some_and(u8::is_ascii_alphanumeric);
    inner(label.first()) && inner(label.last())
}

/// Returns whether a label can be a part of an IPv4 address.
fn is_octet(label: &[u8]) -> bool {
    label.len() <= 3 && label.iter().all(u8::is_ascii_digit)
}
