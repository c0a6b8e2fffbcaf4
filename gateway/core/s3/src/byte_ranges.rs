//! Several ranges in one response (`multipart/byteranges`, RFC 9110 section 14.6).
//!
//! S3 answers a request for several ranges with the whole object, and clients rely on that. A client therefore has to name
//! the media type in its `Accept` header.

use http::header::{ACCEPT, RANGE};

use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::range::{ByteRange, Span};

const MEDIA_TYPE: &str = "multipart/byteranges";
/// The ranges of one request.
pub const RANGES_MAX: usize = 256;

/// Returns the ranges of a request that has several and accepts them in one response. An invalid header counts as absent.
///
/// # Errors
/// `InvalidRequest` for too many ranges.
pub fn requested(head: &Head) -> Result<Option<Vec<ByteRange>>, S3Error> {
    let several = head
        .header(RANGE.as_str())?
        .filter(|text| text.contains(','));
    let Some((unit, ranges)) = several
        .filter(|_| is_accepted(head))
        .and_then(|text| text.split_once('='))
    else {
        return Ok(None);
    };
    let ranges = ranges.split(',').filter(|range| !range.trim().is_empty());
    let ranges = ranges
        .take(RANGES_MAX + 1)
        .map(|range| ByteRange::parse(&format!("{unit}={range}")));
    match ranges.collect::<Option<Vec<_>>>() {
        Some(ranges) if ranges.len() > RANGES_MAX => Err(S3Error::because(
            Code::InvalidRequest,
            format!("A request has at most {RANGES_MAX} ranges."),
        )),
        ranges => Ok(ranges.filter(|ranges| !ranges.is_empty())),
    }
}

fn is_accepted(head: &Head) -> bool {
    let values = head
        .headers()
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|kind| {
        let mut parts = kind.split(';').map(str::trim);
        let is_refused = |part: &str| {
            part.strip_prefix("q=")
                .is_some_and(|weight| weight.parse() == Ok(0.0))
        };
        parts
            .next()
            .is_some_and(|name| name.eq_ignore_ascii_case(MEDIA_TYPE))
            && !parts.any(is_refused)
    })
}

/// The frame of a response.
#[derive(Clone, Debug)]
pub struct Multipart {
    /// The value of `Content-Type`.
    pub content_type: String,
    /// The ranges in the order of the request, each with the text before its bytes.
    pub parts: Vec<(String, Span)>,
    /// The text after the last one.
    pub end: String,
}

impl Multipart {
    /// Frames the ranges that an object with `total` bytes has. The boundary must be random.
    ///
    /// # Errors
    /// `InvalidRange` if it has none of them, and `InvalidRequest` if they are longer together than the object.
    pub fn new(
        ranges: &[ByteRange],
        total: u64,
        content_type: &str,
        boundary: &str,
    ) -> Result<Self, S3Error> {
        let spans: Vec<Span> = ranges
            .iter()
            .filter_map(|range| range.resolve(total).ok())
            .collect();
        if let (true, Some(first)) = (spans.is_empty(), ranges.first()) {
            first.resolve(total)?;
        }
        if spans.iter().map(|span| span.length()).sum::<u64>() > total {
            return Err(S3Error::because(
                Code::InvalidRequest,
                "The ranges overlap, and are longer together than the object.",
            ));
        }
        let part = |span: Span| {
            let range = span.content_range();
            (
                format!(
                    "\r\n--{boundary}\r\nContent-Type: {content_type}\r\nContent-Range: {range}\r\n\r\n"
                ),
                span,
            )
        };
        Ok(Self {
            content_type: format!("{MEDIA_TYPE}; boundary={boundary}"),
            parts: spans.into_iter().map(part).collect(),
            end: format!("\r\n--{boundary}--\r\n"),
        })
    }

    /// Returns the length of the body.
    #[must_use]
    pub fn length(&self) -> u64 {
        let parts = self
            .parts
            .iter()
            .map(|(text, span)| text.len() as u64 + span.length());
        parts.sum::<u64>() + self.end.len() as u64
    }
}
