//! The `Range` header with a single byte range. If the header has another unit or invalid text, the whole
//! object is sent. HTTP allows this, and AWS does the same. `cairn_s3::byte_ranges` reads several ranges.

use std::ops::Range;

use crate::error::{Code, S3Error};

/// The range that a client asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteRange {
    /// `bytes=first-`
    From(u64),
    /// `bytes=first-last`, both included.
    FromTo(u64, u64),
    /// `bytes=-count`
    Last(u64),
}

/// A range of existing bytes. It is never empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The first byte.
    pub first: u64,
    /// The last byte, included.
    pub last: u64,
    /// The length of the whole object.
    pub total: u64,
}

impl ByteRange {
    /// Parses the header. Returns `None` if it is not a single byte range.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (unit, range) = text.trim().split_once('=')?;
        if !unit.trim().eq_ignore_ascii_case("bytes") {
            return None;
        }
        let (first, last) = range.trim().split_once('-')?;
        match (first.trim(), last.trim()) {
            ("", count) => Some(Self::Last(position(count)?)),
            (first, "") => Some(Self::From(position(first)?)),
            (first, last) => {
                let (first, last) = (position(first)?, position(last)?);
                (first <= last).then_some(Self::FromTo(first, last))
            }
        }
    }

    /// Limits the range to an object of `total` bytes.
    ///
    /// # Errors
    /// `InvalidRange` if the object has none of these bytes.
    pub fn resolve(self, total: u64) -> Result<Span, S3Error> {
        let end = total.checked_sub(1);
        let span = match (self, end) {
            (Self::From(first), Some(end)) if first <= end => Some((first, end)),
            (Self::FromTo(first, last), Some(end)) if first <= end => Some((first, last.min(end))),
            (Self::Last(count), Some(end)) if count > 0 => Some((total.saturating_sub(count), end)),
            _ => None,
        };
        let (first, last) = span.ok_or_else(|| self.unsatisfiable(total))?;
        Ok(Span { first, last, total })
    }

    fn unsatisfiable(self, total: u64) -> S3Error {
        S3Error::new(Code::InvalidRange)
            .with("RangeRequested", self.to_string())
            .with("ActualObjectSize", total.to_string())
            .header("content-range", format!("bytes */{total}"))
    }
}

impl std::fmt::Display for ByteRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::From(first) => write!(f, "bytes={first}-"),
            Self::FromTo(first, last) => write!(f, "bytes={first}-{last}"),
            Self::Last(count) => write!(f, "bytes=-{count}"),
        }
    }
}

impl Span {
    /// Returns the number of bytes, which is at least 1.
    #[must_use]
    pub fn length(self) -> u64 {
        self.last - self.first + 1
    }

    /// Returns the positions of the bytes.
    #[must_use]
    pub fn positions(self) -> Range<u64> {
        self.first..self.last + 1
    }

    /// Returns whether the range covers the whole object.
    #[must_use]
    pub fn is_whole(self) -> bool {
        self.length() == self.total
    }

    /// Returns the value of the `Content-Range` header.
    #[must_use]
    pub fn content_range(self) -> String {
        format!("bytes {}-{}/{}", self.first, self.last, self.total)
    }
}

/// Parses a position. A number that exceeds `u64` becomes `u64::MAX`, which is past the end of
/// every object.
fn position(text: &str) -> Option<u64> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    digits.then(|| text.parse().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_three_forms_are_read() {
        assert_eq!(ByteRange::parse("bytes=5-"), Some(ByteRange::From(5)));
        assert_eq!(ByteRange::parse("bytes=5-9"), Some(ByteRange::FromTo(5, 9)));
        assert_eq!(ByteRange::parse("Bytes = -7"), Some(ByteRange::Last(7)));
        let huge = "bytes=99999999999999999999-";
        assert_eq!(ByteRange::parse(huge), Some(ByteRange::From(u64::MAX)));
    }

    #[test]
    fn everything_else_is_no_range() {
        for text in [
            "",
            "bytes",
            "bytes=",
            "bytes=-",
            "bytes=a-b",
            "bytes=9-5",
            "bytes=1-2,4-5",
            "lines=1-2",
            "bytes=+1-2",
            "bytes=1-2-3",
            "1-2",
        ] {
            assert_eq!(ByteRange::parse(text), None, "{text}");
        }
    }

    #[test]
    fn ranges_are_cut_at_the_end() {
        let span = ByteRange::FromTo(4, 100).resolve(11).unwrap();
        assert_eq!((span.first, span.last, span.length()), (4, 10, 7));
        assert_eq!(span.content_range(), "bytes 4-10/11");
        let span = ByteRange::Last(100).resolve(11).unwrap();
        assert_eq!((span.first, span.length()), (0, 11));
    }

    #[test]
    fn a_range_behind_the_end_is_416_with_the_size() {
        for (range, total) in [
            (ByteRange::FromTo(40, 50), 11),
            (ByteRange::From(11), 11),
            (ByteRange::Last(0), 11),
            (ByteRange::From(0), 0),
            (ByteRange::Last(5), 0),
        ] {
            let error = range.resolve(total).unwrap_err();
            assert_eq!(error.code(), Code::InvalidRange, "{range}");
            assert_eq!(error.status(), 416);
            assert_eq!(
                error.field("ActualObjectSize"),
                Some(total.to_string().as_str())
            );
        }
    }

    proptest! {
        #[test]
        fn a_span_lies_inside(text in "bytes=[0-9]{0,21}-[0-9]{0,21}", total: u64) {
            let Some(range) = ByteRange::parse(&text) else { return Ok(()) };
            prop_assert_eq!(ByteRange::parse(&range.to_string()), Some(range));
            if let Ok(span) = range.resolve(total) {
                prop_assert!(span.first <= span.last && span.last < total);
                prop_assert!(span.length() <= total);
            }
        }
    }
}
