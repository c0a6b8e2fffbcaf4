//! `x-cairn-as-of`: reads objects and listings as they were at a point in time.
//!
//! The time can be in a header or in a query parameter, so that presigned URLs can contain it too. It is
//! always signed, because it gives access to objects that were replaced or deleted since.
//!
//! | format | example |
//! |---|---|
//! | RFC 3339 | `2026-12-22T16:25:03Z`, `2026-12-22T17:25:03.250+01:00` |
//! | HTTP date | `Tue, 22 Dec 2026 16:25:03 GMT` |
//! | seconds or milliseconds since 1970 | `1797956703`, `1797956703.25`, `1797956703250` |
//!
//! A time without a fraction stands for the end of its second.

use cairn_model::limits::AS_OF_AHEAD_MS_MAX;
use http::HeaderName;

use crate::dates::Timestamp;
use crate::decimal::decimal;
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::headers;
use crate::op::Op;

/// The header and the query parameter.
pub const AS_OF: &str = "x-cairn-as-of";

/// The header and the query parameter that allow a read of the past although versions from that time may be gone.
pub const ALLOW_INCOMPLETE: &str = "x-cairn-allow-incomplete";

/// The beginning of the names of headers and parameters that only this server knows.
const OWN: &str = "x-cairn-";

/// Numbers from here on are milliseconds: the year 5138 in seconds, and 1973 in milliseconds.
const MILLIS_FROM: u64 = 100_000_000_000;

/// A time as a client has written it.
struct Written {
    time: Timestamp,
    /// Whether it has no fraction.
    is_whole: bool,
}

impl Written {
    fn read(text: &str) -> Result<Self, S3Error> {
        let text = text.trim();
        let date = || Timestamp::from_rfc3339(text).or_else(|| Timestamp::from_http_date(text));
        let date = || {
            let is_whole = !text.contains('.');
            date().map(|time| Self { time, is_whole })
        };
        number(text).or_else(date).ok_or_else(|| {
            let message = "The time must be in RFC 3339, such as 2026-12-22T16:25:03Z, an HTTP date, or a number of \
                           seconds or milliseconds since 1970.";
            S3Error::argument(AS_OF, text, message)
        })
    }

    /// Returns the time that the client means. Clients see when an object was written in whole seconds, so such a
    /// time stands for the end of its second. The object is then part of the state of that time.
    fn meant(&self) -> Timestamp {
        if self.is_whole {
            Timestamp::from_millis(self.time.millis().saturating_add(999))
        } else {
            self.time
        }
    }
}

/// Parses a time in any of the formats.
///
/// # Errors
/// `InvalidArgument`.
pub fn parse(text: &str) -> Result<Timestamp, S3Error> {
    Written::read(text).map(|written| written.meant())
}

fn number(text: &str) -> Option<Written> {
    let (whole, fraction) = match text.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (text, None),
    };
    let whole: u64 = decimal(whole)?;
    if whole >= MILLIS_FROM {
        return fraction.is_none().then(|| Written {
            time: Timestamp::from_millis(whole),
            is_whole: false,
        });
    }
    let digits = fraction.unwrap_or("0");
    // Clocks print up to nine digits, of which the first three count.
    let _digits: u32 = decimal(digits)?;
    let millis: u64 = decimal(format!("{digits:0<3}").get(..3)?)?;
    Some(Written {
        time: Timestamp::from_millis(whole * 1_000 + millis),
        is_whole: fraction.is_none(),
    })
}

/// Returns the point in time that a request names. The request can only be a GET or HEAD of an object,
/// or a listing of objects.
///
/// # Errors
/// - `InvalidArgument` for an invalid time, two different ones, and a time in the future.
/// - `InvalidRequest` for other operations, and together with `versionId`.
/// - `NotImplemented` for another header or parameter that begins with `x-cairn-`. It is probably
///   misspelt, and a client would mistake the present for the past.
pub fn requested(head: &Head, op: Op, now: Timestamp) -> Result<Option<Timestamp>, S3Error> {
    requested_beside(head, op, now, &[])
}

/// Like [`requested`], for a request in which some other names that begin with `x-cairn-` have a meaning.
///
/// # Errors
/// As [`requested`].
pub fn requested_beside(
    head: &Head,
    op: Op,
    now: Timestamp,
    known: &[&str],
) -> Result<Option<Timestamp>, S3Error> {
    if allows_incomplete(head)?.is_some() && !op.reads_past() {
        let message = format!("{} does not accept {ALLOW_INCOMPLETE}.", op.name());
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    let Some(text) = text(head, known)? else {
        return Ok(None);
    };
    if !op.reads_past() {
        let message = format!("{} does not accept {AS_OF}.", op.name());
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    if head.query().has("versionId") {
        let message = format!("{AS_OF} and versionId cannot be combined.");
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    parse_past(text, now).map(Some)
}

/// Returns the value of [`ALLOW_INCOMPLETE`], if the request has one.
///
/// # Errors
/// `InvalidArgument`.
pub fn allows_incomplete(head: &Head) -> Result<Option<bool>, S3Error> {
    let parse = |text: &str| {
        let invalid =
            |_| S3Error::argument(ALLOW_INCOMPLETE, text, "The value must be true or false.");
        text.to_ascii_lowercase().parse().map_err(invalid)
    };
    value(head, ALLOW_INCOMPLETE)?.map(parse).transpose()
}

/// Parses a time that is at most slightly ahead of `now`, as a client's clock can be. The read then waits for the time.
///
/// # Errors
/// `InvalidArgument`.
pub fn parse_past(text: &str, now: Timestamp) -> Result<Timestamp, S3Error> {
    let written = Written::read(text)?;
    if written.time.millis() <= now.millis().saturating_add(AS_OF_AHEAD_MS_MAX) {
        return Ok(written.meant());
    }
    let message = "The time is in the future.";
    Err(S3Error::argument(AS_OF, text, message).with("ServerTime", now.to_iso8601()))
}

/// Returns whether the name of a header or parameter belongs to this server.
pub(crate) fn is_own(name: &str) -> bool {
    name.get(..OWN.len())
        .is_some_and(|begin| begin.eq_ignore_ascii_case(OWN))
}

/// Returns whether a request has a header or parameter of this server.
#[must_use]
pub fn has_own(head: &Head) -> bool {
    names(head).any(is_own)
}

/// Returns the names of all headers and query parameters.
fn names(head: &Head) -> impl Iterator<Item = &str> {
    let headers = head.headers().keys().map(HeaderName::as_str);
    headers.chain(head.query().pairs().map(|(name, _)| name))
}

/// Returns the time as it was sent.
fn text<'h>(head: &'h Head, known: &[&str]) -> Result<Option<&'h str>, S3Error> {
    let mut own = names(head).filter(|name| is_own(name) && !known.contains(name));
    if let Some(unknown) = own.find(|name| {
        !name.eq_ignore_ascii_case(AS_OF) && !name.eq_ignore_ascii_case(ALLOW_INCOMPLETE)
    }) {
        return Err(headers::missing(unknown, ""));
    }
    value(head, AS_OF)
}

/// Returns the value of a header, or of the query parameter with the same name.
fn value<'h>(head: &'h Head, wanted: &'static str) -> Result<Option<&'h str>, S3Error> {
    let mut given = head.header(wanted)?;
    let parameters = head.query().pairs();
    for (_, value) in parameters.filter(|(name, _)| name.eq_ignore_ascii_case(wanted)) {
        if given.is_some_and(|other| other != value) {
            let message = "The request names two different values.";
            return Err(S3Error::argument(wanted, value, message));
        }
        given = Some(value);
    }
    Ok(given)
}

#[cfg(test)]
mod tests;
