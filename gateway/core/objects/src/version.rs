//! The ids of object versions.

use std::fmt;

use cairn_model::RowVersion;

use crate::digest::hex_digits;
use crate::{S3Error, Timestamp};

/// The id of a version, as clients see it: 24 hexadecimal digits, or `null` for a version that was
/// written while its bucket did not give ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionId {
    /// The null version. A key has at most one.
    Null,
    /// The version with this row version.
    Id(RowVersion),
}

impl VersionId {
    /// The name of the null version.
    pub const NULL: &str = "null";

    /// Reads the id that a client sent as `versionId`.
    ///
    /// # Errors
    /// `InvalidArgument` for a text that no version has as its id.
    pub fn parse(text: &str) -> Result<Self, S3Error> {
        if text == Self::NULL {
            return Ok(Self::Null);
        }
        let mut bytes = [0; RowVersion::LEN];
        let decoded = hex::decode_to_slice(text, &mut bytes).ok();
        let version = decoded.and_then(|()| RowVersion::from_bytes(&bytes));
        version.map(Self::Id).ok_or_else(|| {
            let message = "Invalid version id specified";
            S3Error::argument("versionId", text, message)
        })
    }

    /// Returns the id of a stored version: `row_version` if it is `versioned`, otherwise the null
    /// version.
    #[must_use]
    pub fn of_row(versioned: bool, row_version: &[u8]) -> Self {
        match RowVersion::from_bytes(row_version) {
            Some(version) if versioned => Self::Id(version),
            _ => Self::Null,
        }
    }

    /// Returns the time of the version's commit, which selects the version in a read of the past. The null version and the
    /// IDs from before feature level 8 contain no time.
    #[must_use]
    pub fn commit_time(self) -> Option<Timestamp> {
        match self {
            Self::Null => None,
            Self::Id(version) => Some(Timestamp::from_millis(version.timed()?.time_ms)),
        }
    }

    /// Adds the milliseconds to a `Last-Modified`, if the version with this ID was committed in that second.
    #[must_use]
    pub fn with_fraction(last_modified: Timestamp, id: Option<&str>) -> Timestamp {
        match id.and_then(|id| Self::parse(id).ok()?.commit_time()) {
            Some(time) if time.whole_second() == last_modified => time,
            Some(_) | None => last_modified,
        }
    }

    /// Like [`VersionId::with_fraction`], from a time in RFC 3339 to milliseconds.
    #[must_use]
    pub fn written_ms(last_modified: &str, id: Option<&str>) -> Option<u64> {
        Some(Self::with_fraction(Timestamp::from_rfc3339(last_modified)?, id).millis())
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => formatter.write_str(Self::NULL),
            Self::Id(version) => formatter.write_str(&hex_digits(&version.to_bytes())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_round_trips() {
        let version = RowVersion {
            generation: 1,
            sequence: 0x1234_5678,
            ordinal: 9,
        };
        let id = VersionId::of_row(true, &version.to_bytes());
        assert_eq!(id, VersionId::Id(version));
        assert_eq!(id.to_string(), "000100000000123456780009");
        assert_eq!(VersionId::parse(&id.to_string()).unwrap(), id);
        let null = VersionId::of_row(false, &version.to_bytes());
        assert_eq!(null.to_string(), "null");
        assert_eq!(VersionId::parse("null").unwrap(), null);
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "NULL",
            "0",
            "00010000000012345678000g",
            "0001000000001234567800090",
        ] {
            assert!(VersionId::parse(text).is_err(), "{text}");
        }
    }
}
