//! The head of a request: method, path, query and headers.

use cairn_model::limits::{HEADERS_COUNT_MAX, HEADERS_LEN_MAX, URI_LEN_MAX};
use http::header::{
    HOST, HeaderMap, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH, TRANSFER_ENCODING,
};
use http::{Method, Uri};

use crate::decimal::decimal;
use crate::digest::Algorithm;
use crate::error::{Code, S3Error};
use crate::minio;
use crate::query::{self, Query};
use crate::signature_parameters::{has_version_2, is_of_signature};

/// The head of a request. It does not change after it has been parsed.
///
/// SDKs that create presigned URLs move headers into the query (`?x-amz-acl=private`,
/// `?If-None-Match=*`). AWS treats these parameters as headers. [`Head::new`] does the same,
/// because otherwise their effect would be lost silently. It adds them to the headers and records
/// their names: they are signed as part of the query, not as headers.
#[derive(Clone, Debug)]
pub struct Head {
    method: Method,
    path: String,
    host: String,
    query: Query,
    headers: HeaderMap,
    hoisted: Vec<HeaderName>,
    /// The bits of the names of the headers, see [`name_bit`]. Most lookups are for headers that the request does not
    /// have, and end here.
    names: u128,
}

pub(crate) const SESSION_TOKEN: &str = "x-amz-security-token";

/// The options that clients send as an empty header if they are not set. An empty copy source, key, condition or checksum
/// stays an error, because ignoring it would change what the request does.
const UNSET_IF_EMPTY: [&str; 6] = [
    "x-amz-acl",
    "x-amz-expected-bucket-owner",
    "x-amz-request-payer",
    SESSION_TOKEN,
    "x-amz-source-expected-bucket-owner",
    "x-amz-storage-class",
];

/// Returns whether a header with this value means the same as no header. The name must be in lower case.
pub(crate) fn is_unset(name: &str, value: &str) -> bool {
    value.trim_ascii().is_empty() && UNSET_IF_EMPTY.contains(&name)
}

/// Returns the bit that stands for a header name. Different names can have the same bit.
#[inline]
fn name_bit(name: &str) -> u128 {
    let last = name.bytes().next_back().unwrap_or_default();
    1 << ((name.len() * 27 + usize::from(last)) % 128)
}

/// A type that is parsed from the head of a request. The types in `cairn-objects` do not depend on
/// HTTP, so this crate implements the parsing.
pub trait FromHead: Sized {
    /// Parses the value.
    ///
    /// # Errors
    /// The S3 error for an invalid header or query parameter.
    fn from_head(head: &Head) -> Result<Self, S3Error>;
}

impl Head {
    /// Creates a head from the parts that hyper has parsed.
    ///
    /// # Errors
    /// - `RequestHeaderSectionTooLarge` or `InvalidURI` for a head that is too long.
    /// - The errors of [`Query::parse`].
    /// - `InvalidArgument` for a repeated `Host`, a `Host` that differs from the URI, or a header
    ///   that has another value in the query.
    pub fn new(method: Method, uri: &Uri, headers: HeaderMap) -> Result<Self, S3Error> {
        Self::parse(method, uri, headers, Query::parse)
    }

    /// Creates the head of an operation of S3. Parameters that S3 ignores can be repeated.
    ///
    /// # Errors
    /// As [`Head::new`].
    pub fn of_s3(method: Method, uri: &Uri, headers: HeaderMap) -> Result<Self, S3Error> {
        Self::parse(method, uri, headers, Query::parse_s3)
    }

    /// Creates the head of a request that does not belong to S3 and whose parameters can be lists.
    ///
    /// # Errors
    /// As [`Head::new`].
    pub fn with_lists(method: Method, uri: &Uri, headers: HeaderMap) -> Result<Self, S3Error> {
        Self::parse(method, uri, headers, Query::parse_lists)
    }

    fn parse(
        method: Method,
        uri: &Uri,
        headers: HeaderMap,
        query: fn(&str) -> Result<Query, S3Error>,
    ) -> Result<Self, S3Error> {
        check_bounds(uri, &headers)?;
        let query = query(uri.query().unwrap_or_default())?;
        // HTTP/2 requests and requests with an absolute URI have the host in the URI. If there is
        // also a `Host` header, both must be equal, because a proxy may have used the other one.
        let host = match (single(&headers, HOST.as_str())?, uri.authority()) {
            (Some(host), Some(authority)) if !host.eq_ignore_ascii_case(authority.as_str()) => {
                let message = "The Host header must match the host in the request target.";
                return Err(S3Error::argument("Host", host, message));
            }
            (Some(host), _) => host.to_owned(),
            (None, Some(authority)) => authority.as_str().to_owned(),
            (None, None) => String::new(),
        };
        let path = uri.path().to_owned();
        let mut head = Self {
            method,
            path,
            host,
            query,
            headers,
            hoisted: Vec::new(),
            names: 0,
        };
        head.hoist()?;
        let names = head.headers.keys();
        head.names = names.fold(0, |all, name| all | name_bit(name.as_str()));
        Ok(head)
    }

    fn hoist(&mut self) -> Result<(), S3Error> {
        let by_version_2 = has_version_2(&self.query);
        for (name, value) in self.query.pairs() {
            let is_entity = by_version_2 && is_entity_header(name);
            if !is_entity && !is_disguised_header(name) {
                continue;
            }
            let refused = || S3Error::argument(name, value, "This is not a valid HTTP header.");
            let header = HeaderName::try_from(name).map_err(|_| refused())?;
            let mut given = self.headers.get_all(&header).iter().peekable();
            if given.peek().is_some() {
                // Version 2 signs one of the two values. Its verifier checks whether that is the
                // value of the header.
                if is_entity || given.all(|given| given.as_bytes() == value.as_bytes()) {
                    continue; // The header itself applies.
                }
                let message = "The query contains this header with a different value.";
                return Err(S3Error::argument(name, value, message));
            }
            let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| refused())?;
            self.headers.insert(header.clone(), value);
            self.hoisted.push(header);
        }
        Ok(())
    }

    /// Returns the method.
    #[must_use]
    pub fn method(&self) -> &Method {
        &self.method
    }

    /// Returns the path as it was sent, without decoding.
    #[must_use]
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the host with its port, as the client sent it, or an empty string if there is none.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the query.
    #[must_use]
    pub fn query(&self) -> &Query {
        &self.query
    }

    /// Returns the headers, including those from the query.
    #[must_use]
    pub fn headers(&self) -> &HeaderMap {
        &self.headers
    }

    /// Returns whether a header was sent as a query parameter.
    pub(crate) fn is_hoisted(&self, name: &HeaderName) -> bool {
        self.hoisted.contains(name)
    }

    /// Returns the value of a header, unless it is an empty option. The name must be in lower case.
    ///
    /// # Errors
    /// `InvalidArgument` if the header is repeated or is not visible ASCII.
    #[inline]
    pub fn header(&self, name: &str) -> Result<Option<&str>, S3Error> {
        if self.names & name_bit(name) == 0 {
            return Ok(None);
        }
        Ok(single(&self.headers, name)?.filter(|value| !is_unset(name, value)))
    }

    /// Returns the session token of temporary credentials, which is a header or a query parameter. Both
    /// are part of what the client signed.
    pub fn session_token(&self) -> Result<Option<&str>, S3Error> {
        let header = self.header(SESSION_TOKEN)?;
        let parameter = self.query.pairs().find(|(name, token)| {
            name.eq_ignore_ascii_case(SESSION_TOKEN) && !is_unset(SESSION_TOKEN, token)
        });
        match (header, parameter) {
            (Some(header), Some((_, parameter))) if header != parameter => {
                Err(S3Error::new(Code::InvalidToken))
            }
            (header, parameter) => Ok(header.or(parameter.map(|(_, token)| token))),
        }
    }

    /// Returns whether the name of a header begins with one of these texts, which are in lower case. Most requests have
    /// no header of a group such as the conditions. One pass over the names shows this, and costs as much as the lookup
    /// of a single header.
    pub(crate) fn has_any<const N: usize>(&self, starts: [&str; N]) -> bool {
        let mut names = self.headers.keys().map(HeaderName::as_str);
        names.any(|name| starts.iter().any(|start| name.starts_with(start)))
    }

    /// Returns the length that the client announced.
    ///
    /// # Errors
    /// `InvalidArgument` if `Content-Length` is not a single decimal number.
    pub fn content_length(&self) -> Result<Option<u64>, S3Error> {
        let Some(text) = self.header("content-length")? else {
            return Ok(None);
        };
        let message = "The Content-Length is not a number.";
        decimal(text)
            .map(Some)
            .ok_or_else(|| S3Error::argument("Content-Length", text, message))
    }

    /// Returns whether the request has a body: a transfer encoding, or a length other than zero. An
    /// invalid length counts as a body too.
    #[must_use]
    pub fn has_body(&self) -> bool {
        self.headers.contains_key(TRANSFER_ENCODING)
            || !matches!(self.content_length(), Ok(None | Some(0)))
    }
}

/// Returns whether a query parameter is treated as the header of the same name.
///
/// This includes the conditions, although Version 2 does not sign them. They can only make a
/// request fail, and the user of a URL can send them as headers anyway.
fn is_disguised_header(name: &str) -> bool {
    let is_condition = [IF_MATCH, IF_NONE_MATCH]
        .iter()
        .any(|condition| name.eq_ignore_ascii_case(condition.as_str()));
    let is_amz = query::is_amz(name) && !is_of_signature(name) && !is_checksum(name);
    is_condition || is_amz || minio::has_prefix(name)
}

/// Returns whether a parameter is treated as a header in URLs of Version 2 only. SDKs move all
/// signed headers into such a URL, including those that restrict the body.
/// `x-amz-sdk-checksum-algorithm` is not one of them, because it only announces another header.
fn is_entity_header(name: &str) -> bool {
    let is_announcement = name.eq_ignore_ascii_case("x-amz-sdk-checksum-algorithm");
    let is_content = ["content-md5", "content-type"]
        .iter()
        .any(|header| name.eq_ignore_ascii_case(header));
    is_content || is_checksum(name) && !is_announcement
}

/// Returns whether a parameter describes the checksum of the body. AWS ignores these parameters in
/// URLs of Version 4 ("Working with presigned URLs"). The body does not exist yet when the URL is
/// created, and the JavaScript SDK adds the CRC-32 of an empty body.
fn is_checksum(name: &str) -> bool {
    Algorithm::from_header(name).is_some()
        || name.eq_ignore_ascii_case("x-amz-sdk-checksum-algorithm")
}

/// Returns the value of a header, which must not be repeated. The name must be in lower case.
pub(crate) fn single<'h>(headers: &'h HeaderMap, name: &str) -> Result<Option<&'h str>, S3Error> {
    // Requests have few headers, so comparing all names is cheaper than hashing one.
    let named = headers.iter().filter(|(key, _)| key.as_str() == name);
    let mut values = named.map(|(_, value)| value);
    let Some(value) = values.next() else {
        return Ok(None);
    };
    if values.next().is_some() {
        return Err(S3Error::argument(
            name,
            "",
            "A header must not be given more than once.",
        ));
    }
    // A value has no control characters except tabs, so this equals `to_str`, which checks byte by byte.
    match str::from_utf8(value.as_bytes().trim_ascii()) {
        Ok(text) if text.is_ascii() => Ok(Some(text)),
        _ => Err(S3Error::argument(name, "", "A header value must be ASCII.")),
    }
}

fn check_bounds(uri: &Uri, headers: &HeaderMap) -> Result<(), S3Error> {
    let target = uri
        .path_and_query()
        .map_or(0, |target| target.as_str().len());
    if target > URI_LEN_MAX {
        return Err(S3Error::because(Code::InvalidURI, "The URI is too long."));
    }
    let length: usize = headers
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len())
        .sum();
    if headers.len() > HEADERS_COUNT_MAX || length > HEADERS_LEN_MAX {
        return Err(S3Error::new(Code::RequestHeaderSectionTooLarge)
            .with("MaxSizeAllowed", HEADERS_LEN_MAX.to_string()));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
