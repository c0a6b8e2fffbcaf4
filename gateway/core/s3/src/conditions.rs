//! Parsing of `If-Match`, `If-None-Match`, `If-Modified-Since`, `If-Unmodified-Since` and
//! `If-Range`.

use http::header::{IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_RANGE, IF_UNMODIFIED_SINCE};

pub use cairn_objects::conditions::{
    DeleteConditions, EtagMatch, IfRange, ReadConditions, ReadOutcome, WriteConditions,
};

use crate::dates::Timestamp;
use crate::decimal::decimal;
use crate::error::S3Error;
use crate::head::{FromHead, Head};

impl FromHead for ReadConditions {
    /// Parses the conditions of a read. An invalid date is ignored, as HTTP requires.
    ///
    /// # Errors
    /// `InvalidArgument` for a repeated header.
    fn from_head(head: &Head) -> Result<Self, S3Error> {
        if !head.has_any(["if-"]) {
            return Ok(Self::default());
        }
        read(
            head,
            [
                IF_MATCH.as_str(),
                IF_NONE_MATCH.as_str(),
                IF_MODIFIED_SINCE.as_str(),
                IF_UNMODIFIED_SINCE.as_str(),
            ],
        )
    }
}

/// Parses the conditions on the source of a copy.
///
/// # Errors
/// `InvalidArgument` for a repeated header.
pub fn of_copy_source(head: &Head) -> Result<ReadConditions, S3Error> {
    read(
        head,
        [
            "x-amz-copy-source-if-match",
            "x-amz-copy-source-if-none-match",
            "x-amz-copy-source-if-modified-since",
            "x-amz-copy-source-if-unmodified-since",
        ],
    )
}

/// Parses the headers with these names, which are in the order of the fields.
pub(crate) fn read(head: &Head, names: [&str; 4]) -> Result<ReadConditions, S3Error> {
    let [matches, none_match, modified, unmodified] = names;
    let date = |name| {
        head.header(name)
            .map(|text| text.and_then(Timestamp::from_http_date))
    };
    Ok(ReadConditions {
        if_match: tags(head, matches)?,
        if_none_match: tags(head, none_match)?,
        if_modified_since: date(modified)?,
        if_unmodified_since: date(unmodified)?,
    })
}

impl FromHead for Option<IfRange> {
    /// Parses `If-Range`.
    ///
    /// # Errors
    /// `InvalidArgument` for a repeated header.
    fn from_head(head: &Head) -> Result<Self, S3Error> {
        let given = head.header(IF_RANGE.as_str())?;
        Ok(given.map(|text| IfRange(text.to_owned())))
    }
}

impl FromHead for WriteConditions {
    /// Parses the conditions of a write.
    ///
    /// # Errors
    /// `InvalidArgument` for a repeated header.
    fn from_head(head: &Head) -> Result<Self, S3Error> {
        Ok(Self {
            if_match: tags(head, IF_MATCH.as_str())?,
            if_none_match: tags(head, IF_NONE_MATCH.as_str())?,
        })
    }
}

impl FromHead for DeleteConditions {
    /// Parses the conditions of a deletion.
    ///
    /// # Errors
    /// `InvalidArgument` for a repeated header, an invalid time or an invalid size.
    fn from_head(head: &Head) -> Result<Self, S3Error> {
        const MODIFIED: &str = "x-amz-if-match-last-modified-time";
        const SIZE: &str = "x-amz-if-match-size";
        let modified = head.header(MODIFIED)?.map(|text| time(MODIFIED, text));
        let size = head.header(SIZE)?.map(|text| length(SIZE, text));
        Ok(Self {
            etags: WriteConditions::from_head(head)?,
            modified: modified.transpose()?,
            size: size.transpose()?,
        })
    }
}

/// Parses a time as an HTTP date or in ISO 8601.
pub(crate) fn time(name: &'static str, text: &str) -> Result<Timestamp, S3Error> {
    Timestamp::from_http_date(text)
        .or_else(|| Timestamp::from_iso8601(text))
        .ok_or_else(|| S3Error::argument(name, text, "The time is not valid."))
}

/// Parses a length in bytes.
pub(crate) fn length(name: &'static str, text: &str) -> Result<u64, S3Error> {
    decimal(text).ok_or_else(|| S3Error::argument(name, text, "The size is not a number of bytes."))
}

fn tags(head: &Head, name: &str) -> Result<Option<EtagMatch>, S3Error> {
    Ok(head.header(name)?.and_then(EtagMatch::parse))
}

#[cfg(test)]
mod tests;
