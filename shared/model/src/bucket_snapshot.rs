//! The names of the snapshots of buckets.

use std::fmt;

use crate::limits::{BUCKET_NAME_LEN, BUCKET_SNAPSHOT_NAMES_LEN_MAX};

/// What stands between the bucket and the snapshot in an alias.
pub const SEPARATOR: &str = "--";
/// The end of an alias. S3 reserves it, so no bucket has such a name, and clients pass it on.
const SUFFIX: &str = "-s3alias";

/// The earliest time that a bucket knows, in the answer to a query for a snapshot that does not exist.
pub const GONE_MS: u64 = u64::MAX;

const _: () =
    assert!(BUCKET_SNAPSHOT_NAMES_LEN_MAX + SEPARATOR.len() + SUFFIX.len() == BUCKET_NAME_LEN.1);

/// The bucket name under which clients read a snapshot, such as `photos--monday-s3alias`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BucketSnapshotAlias<'a> {
    /// The name of the bucket.
    pub bucket: &'a str,
    /// The name of the snapshot.
    pub name: &'a str,
}

impl<'a> BucketSnapshotAlias<'a> {
    /// Splits a text that has the form of an alias. The names are not checked.
    #[must_use]
    pub fn split(alias: &'a str) -> Option<Self> {
        let (bucket, name) = alias.strip_suffix(SUFFIX)?.rsplit_once(SEPARATOR)?;
        Some(Self { bucket, name })
    }

    /// Checks the name of the snapshot.
    ///
    /// # Errors
    /// A sentence with the rule that the name breaks.
    pub fn check(self) -> Result<(), String> {
        let is_word = |word: &str| {
            !word.is_empty()
                && word
                    .bytes()
                    .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9'))
        };
        if !self.name.split(['-', '.']).all(is_word) {
            let rule = "The name of a snapshot consists of lower-case letters and digits, with single hyphens or dots between them.";
            return Err(rule.to_owned());
        }
        let length = self.bucket.len() + self.name.len();
        if length > BUCKET_SNAPSHOT_NAMES_LEN_MAX {
            return Err(format!(
                "The names of a bucket and its snapshot can have {BUCKET_SNAPSHOT_NAMES_LEN_MAX} characters together, \
                 but these have {length}."
            ));
        }
        Ok(())
    }
}

impl fmt::Display for BucketSnapshotAlias<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{SEPARATOR}{}{SUFFIX}", self.bucket, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_has_one_meaning_although_buckets_can_contain_the_separator() {
        let alias = BucketSnapshotAlias {
            bucket: "a--b",
            name: "v1.2-rc",
        };
        assert_eq!(alias.check(), Ok(()));
        assert_eq!(BucketSnapshotAlias::split(&alias.to_string()), Some(alias));
        for name in ["", "b--c", "-c", "c-", "a.-b", "Monday", &"x".repeat(50)] {
            assert!(
                BucketSnapshotAlias { name, ..alias }.check().is_err(),
                "{name}"
            );
        }
    }
}
