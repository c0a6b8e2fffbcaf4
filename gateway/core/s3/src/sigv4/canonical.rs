//! The canonical request and the string to sign.

use std::borrow::Cow;

use cairn_digest::Sha256;
use http::header::{ACCEPT_ENCODING, HOST, HeaderName};

use super::keys::hex_of;
use super::{ALGORITHM, Place, Presented, TERMINATOR};
use crate::as_of;
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::headers::CLOUDFRONT_ID;
use crate::target::without_port;
use crate::uri;

/// The value of `accept-encoding` that SDKs sign, mainly the one for Go.
const IDENTITY: &str = "identity";
/// The query parameter that contains the signature. It is not signed.
const SIGNATURE: &str = "X-Amz-Signature";
/// The capacity for the tail of a canonical request, and for a string to sign. Most of them are shorter.
const TAIL_LEN: usize = 512;

/// The parts of a canonical request.
#[derive(Debug)]
pub(super) struct Canonical<'h> {
    head: &'h Head,
    presigned: bool,
    /// The canonical request that the specification requires.
    text: Vec<u8>,
    /// The path and the query in its encoding.
    path: Cow<'h, str>,
    query: String,
    /// Where the tail of the text begins: the canonical headers, an empty line, the names of the headers, and the hash
    /// of the payload.
    tail_at: usize,
}

impl<'h> Canonical<'h> {
    /// Collects the signed parts.
    ///
    /// # Errors
    /// `AccessDenied` with the names of headers that must be signed but are not, and
    /// `SignatureDoesNotMatch` for a signed header that is missing or listed twice.
    pub(super) fn new(
        head: &'h Head,
        presented: &Presented<'_>,
        payload_hash: &str,
    ) -> Result<Self, S3Error> {
        check_coverage(head, &presented.signed_headers)?;
        let presigned = presented.place != Place::Header;
        let path = uri::canonical_path(head.path());
        let query = head
            .query()
            .canonical(if presigned { SIGNATURE } else { "" });
        let mut text = begin(head.method().as_str(), &path, &query, TAIL_LEN);
        let tail_at = text.len();
        for (index, name) in presented.signed_headers.iter().enumerate() {
            let mut before = presented.signed_headers.iter().take(index);
            if before.any(|other| other == name) {
                return Err(missing_header(name));
            }
            text.extend_from_slice(name.as_bytes());
            text.push(b':');
            append_values(head, name, &mut text)?;
            text.push(b'\n');
        }
        text.push(b'\n');
        for (index, name) in presented.signed_headers.iter().enumerate() {
            if index > 0 {
                text.push(b';');
            }
            text.extend_from_slice(name.as_bytes());
        }
        text.push(b'\n');
        text.extend_from_slice(payload_hash.as_bytes());
        Ok(Self {
            head,
            presigned,
            text,
            path,
            query,
            tail_at,
        })
    }

    /// Returns the canonical request of the specification.
    pub(super) fn specified(&self) -> &[u8] {
        &self.text
    }

    fn specified_tail(&self) -> &[u8] {
        self.text.get(self.tail_at..).unwrap_or_default()
    }

    /// Returns the head from which the canonical request was built.
    pub(super) fn head(&self) -> &'h Head {
        self.head
    }

    /// Returns the other canonical requests that a client may have signed for this request. Each
    /// is created only when the iterator reaches it. All have the method, the host name, the
    /// decoded path and the parameters of the received request.
    pub(super) fn other_forms(&self) -> impl Iterator<Item = Vec<u8>> + '_ {
        let (raw_path, raw_query) = (self.head.path(), self.head.query().raw());
        let paths = [Some(&*self.path), Some(raw_path)];
        // A presigned query contains the signature, so no client can sign it as it was sent.
        let queries = [
            Some(self.query.as_str()),
            (!self.presigned).then_some(raw_query),
        ];
        let method = self.head.method().as_str();
        let targets =
            distinct(queries).flat_map(move |query| distinct(paths).map(move |path| (path, query)));
        let tails = TAILS.into_iter().filter_map(|tail| self.tail(tail));
        let forms = tails.flat_map(move |tail| {
            let targets = targets.clone();
            targets.map(move |(path, query)| render(method, path, query, &tail))
        });
        // The first combination is the specified form.
        forms.skip(1)
    }

    /// Returns the tail with the header lines that the client may have signed instead, or `None` if
    /// they are the same.
    fn tail(&self, changed: Changed) -> Option<Cow<'_, [u8]>> {
        let mut tail = Cow::Borrowed(self.specified_tail());
        if changed.host {
            tail = replace_line(&tail, b"host:", without_port(self.head.host())?).into();
        }
        if changed.encoding {
            let replaced = replace_line(&tail, b"accept-encoding:", IDENTITY);
            if replaced == *tail {
                return None;
            }
            tail = replaced.into();
        }
        Some(tail)
    }

    /// Returns the canonical request of the specification with one part replaced.
    pub(super) fn with(&self, part: &Part<'_>) -> Vec<u8> {
        let path = match part {
            Part::Path(path) => *path,
            _ => &*self.path,
        };
        let method = match part {
            Part::Method(method) => method,
            _ => self.head.method().as_str(),
        };
        let tail = match part {
            Part::Host(host) => replace_line(self.specified_tail(), b"host:", host),
            Part::Payload(hash) => replace_line(self.specified_tail(), b"", hash),
            _ => self.specified_tail().to_vec(),
        };
        render(method, path, &self.query, &tail)
    }
}

/// The header lines that differ from the received ones.
#[derive(Clone, Copy)]
struct Changed {
    /// The host without its port. Some clients never sign the port.
    host: bool,
    /// `accept-encoding: identity`, which a proxy may have replaced.
    encoding: bool,
}

/// All combinations. The one without changes comes first.
const TAILS: [Changed; 4] = [
    Changed {
        host: false,
        encoding: false,
    },
    Changed {
        host: true,
        encoding: false,
    },
    Changed {
        host: false,
        encoding: true,
    },
    Changed {
        host: true,
        encoding: true,
    },
];

/// Returns the given texts without duplicates.
fn distinct([first, second]: [Option<&str>; 2]) -> impl Iterator<Item = &str> + Clone {
    let second = second.filter(|second| first != Some(*second));
    first.into_iter().chain(second)
}

/// A part of the canonical request that the client may have signed differently.
#[derive(Clone, Copy, Debug)]
pub(super) enum Part<'p> {
    Method(&'static str),
    Host(&'p str),
    /// The path as it is written in the canonical request.
    Path(&'p str),
    /// The hash of the payload, or the text that replaces it.
    Payload(&'static str),
}

/// Returns the first lines of a canonical request, with capacity for its tail.
fn begin(method: &str, path: &str, query: &str, tail_len: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(path.len() + query.len() + tail_len + 16);
    for part in [method, path, query] {
        out.extend_from_slice(part.as_bytes());
        out.push(b'\n');
    }
    out
}

fn render(method: &str, path: &str, query: &str, tail: &[u8]) -> Vec<u8> {
    let mut out = begin(method, path, query, tail.len());
    out.extend_from_slice(tail);
    out
}

/// Replaces the value of the first line that begins with `begins`. An empty `begins` means the last
/// line.
fn replace_line(tail: &[u8], begins: &[u8], value: &str) -> Vec<u8> {
    let mut lines: Vec<&[u8]> = tail.split(|byte| *byte == b'\n').collect();
    let new = [begins, value.as_bytes()].concat();
    let line = match begins {
        b"" => lines.last_mut(),
        _ => lines.iter_mut().find(|line| line.starts_with(begins)),
    };
    if let Some(line) = line {
        *line = &new;
    }
    lines.join(&b'\n')
}

/// Returns the string to sign for a canonical request.
pub(super) fn string_to_sign(canonical: &[u8], presented: &Presented<'_>) -> Vec<u8> {
    let scope = presented.scope;
    let mut text = Vec::with_capacity(TAIL_LEN);
    text.extend_from_slice(ALGORITHM.as_bytes());
    text.push(b'\n');
    text.extend_from_slice(&presented.at.basic_bytes());
    text.push(b'\n');
    for part in [scope.date, scope.region, scope.service] {
        text.extend_from_slice(part.as_bytes());
        text.push(b'/');
    }
    text.extend_from_slice(TERMINATOR.as_bytes());
    text.push(b'\n');
    text.extend_from_slice(&hex_of(&Sha256::of(canonical)));
    text
}

/// Checks that `host` and every `x-amz-*` and `x-cairn-*` header are signed. Headers from the query are
/// signed as part of it. The payload hash is part of the canonical request anyway, and [`CLOUDFRONT_ID`] and empty
/// options have no effect.
fn check_coverage(head: &Head, signed: &[&str]) -> Result<(), S3Error> {
    let must = |name: &HeaderName| {
        let name_text = name.as_str();
        let is_exempt = matches!(name_text, "x-amz-content-sha256" | CLOUDFRONT_ID);
        let is_amz = name_text.starts_with("x-amz-") && !is_exempt;
        (is_amz || as_of::is_own(name_text)) && !head.is_hoisted(name)
    };
    let mut unsigned: Vec<&str> = head
        .headers()
        .keys()
        .filter(|name| must(name))
        .map(HeaderName::as_str)
        .chain([HOST.as_str()])
        .filter(|name| !signed.contains(name))
        .filter(|name| *name == HOST || !matches!(head.header(name), Ok(None)))
        .collect();
    if unsigned.is_empty() {
        return Ok(());
    }
    unsigned.sort_unstable();
    let message = "There were headers present in the request which were not signed";
    Err(S3Error::because(Code::AccessDenied, message).with("HeadersNotSigned", unsigned.join(", ")))
}

/// Appends the values of a signed header. A header from the query is signed as part of it, but
/// aws-sdk-js 2 also lists it among the signed headers.
fn append_values(head: &Head, name: &str, out: &mut Vec<u8>) -> Result<(), S3Error> {
    // Requests have few headers, so comparing all names is cheaper than hashing one.
    let headers = head.headers().iter();
    let mut values = headers.filter_map(|(key, value)| (key.as_str() == name).then_some(value));
    match values.next() {
        Some(first) => {
            append_trimmed(first.as_bytes(), out);
            for value in values {
                out.push(b',');
                append_trimmed(value.as_bytes(), out);
            }
            Ok(())
        }
        // HTTP/2 sends the host as `:authority`.
        None if name == HOST.as_str() && !head.host().is_empty() => {
            append_trimmed(head.host().as_bytes(), out);
            Ok(())
        }
        // Proxies that decompress or change responses remove this header.
        None if name == ACCEPT_ENCODING.as_str() => {
            out.extend_from_slice(IDENTITY.as_bytes());
            Ok(())
        }
        None => Err(missing_header(name)),
    }
}

fn missing_header(name: &str) -> S3Error {
    let message = format!("The signed header {name} must be in the request exactly as signed.");
    S3Error::because(Code::SignatureDoesNotMatch, message)
}

/// Appends a value without leading and trailing blanks. Sequences of blanks become a single space.
fn append_trimmed(value: &[u8], out: &mut Vec<u8>) {
    if memchr::memchr2(b' ', b'\t', value).is_none() {
        return out.extend_from_slice(value);
    }
    let words = value
        .split(|byte| matches!(byte, b' ' | b'\t'))
        .filter(|word| !word.is_empty());
    for (index, word) in words.enumerate() {
        if index > 0 {
            out.push(b' ');
        }
        out.extend_from_slice(word);
    }
}
