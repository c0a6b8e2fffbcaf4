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

/// The digits of a time in an alias. With one length, seconds cannot be mistaken for milliseconds.
const TIME_DIGITS: usize = 13;

/// Returns the name that stands for a point in time. It begins with a hyphen, which no snapshot's name does.
#[must_use]
pub fn name_of_time(time_ms: u64) -> String {
    format!("-{time_ms:0TIME_DIGITS$}")
}

/// The inverse of [`name_of_time`].
#[must_use]
pub fn time_of_name(name: &str) -> Option<u64> {
    let digits = name.strip_prefix('-')?;
    let is_time = digits.len() == TIME_DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_time)
}

/// The bucket name under which clients read a snapshot, such as `photos--monday-s3alias`, or a point in time, such as
/// `photos---1797956703250-s3alias`.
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
        let names = alias.strip_suffix(SUFFIX)?;
        let (bucket, _) = names.rsplit_once(SEPARATOR)?;
        // No bucket's name ends with a hyphen, so a third hyphen belongs to the name of a time.
        let bucket = bucket.strip_suffix('-').unwrap_or(bucket);
        let name = names.get(bucket.len() + SEPARATOR.len()..)?;
        Some(Self { bucket, name })
    }

    /// Returns whether the alias is meant to name a time instead of a snapshot.
    #[must_use]
    pub fn is_of_time(self) -> bool {
        self.name.starts_with('-')
    }

    /// Checks the alias of a time.
    ///
    /// # Errors
    /// A sentence with the rule that the alias breaks.
    pub fn check_time(self) -> Result<(), String> {
        if time_of_name(self.name).is_none() {
            return Err(format!(
                "The time in an alias consists of {TIME_DIGITS} digits, the milliseconds since 1970."
            ));
        }
        let longest = BUCKET_SNAPSHOT_NAMES_LEN_MAX - self.name.len();
        if self.bucket.len() > longest {
            return Err(format!(
                "The bucket's name is too long for an alias with a time: it has {} characters, and the limit is {longest}. \
                 Use --as-of or the header x-cairn-as-of instead.",
                self.bucket.len()
            ));
        }
        Ok(())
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
    fn the_alias_of_a_time_is_that_of_no_snapshot() {
        let alias = BucketSnapshotAlias::split("a--b---1797956703250-s3alias").unwrap();
        assert_eq!((alias.bucket, alias.name), ("a--b", "-1797956703250"));
        assert_eq!(time_of_name(alias.name), Some(1_797_956_703_250));
        assert!(alias.check_time().is_ok() && alias.check().is_err());
        for name in ["-1797956703", "-+797956703250", "1797956703250"] {
            assert!(BucketSnapshotAlias { name, ..alias }.check_time().is_err());
        }
        for (length, fits) in [(39, true), (40, false)] {
            let bucket = &"b".repeat(length);
            let alias = BucketSnapshotAlias { bucket, ..alias };
            assert_eq!(alias.check_time().is_ok(), fits);
        }
    }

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
