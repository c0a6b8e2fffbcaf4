//! Reads and classifies the errors of another store. Imports, replication, backups and the commands share this rule.

#[cfg(test)]
mod tests;

use std::fmt;

use memchr::memmem;
use quick_xml::events::Event;
use quick_xml::reader::Reader;
use serde_json::Value;

use super::details::field;
use crate::uri;

/// The maximum number of characters that are quoted from the error of another store.
const QUOTED_LEN_MAX: usize = 400;
const REGION_LEN_MAX: usize = 64;

/// The codes that the AWS SDKs retry as throttling, whatever their status.
const THROTTLING: [&str; 11] = [
    "BandwidthLimitExceeded",
    "LimitExceededException",
    "PriorRequestNotComplete",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestThrottledException",
    "SlowDown",
    "ThrottledException",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
];
/// The other codes for which the same request can succeed later, whatever their status.
const TEMPORARY: [&str; 8] = [
    "BadDigest",
    "ConditionalRequestConflict",
    "IncompleteBody",
    "InternalError",
    "OperationAborted",
    "RequestTimeout",
    "RequestTimeoutException",
    "ServiceUnavailable",
];
/// The codes for a request whose time differs too much from the store's clock.
const WRONG_TIME: [&str; 3] = [
    "RequestExpired",
    "RequestInTheFuture",
    "RequestTimeTooSkewed",
];
/// The codes with which a store rejects the keys or the signature.
const UNAUTHENTICATED: [&str; 8] = [
    "AuthorizationHeaderMalformed",
    "InvalidAccessKeyId",
    "InvalidClientTokenId",
    "InvalidSecurity",
    "MissingAuthenticationToken",
    "MissingSecurityHeader",
    "SignatureDoesNotMatch",
    "Unauthorized",
];
/// `InvalidTokenId` is MinIO's name for `InvalidToken`.
const EXPIRED: [&str; 4] = [
    "ExpiredToken",
    "InvalidToken",
    "InvalidTokenId",
    "TokenRefreshRequired",
];
/// Parts of the codes for a full store. They come with various statuses, and even with 200.
const LACK_OF_SPACE: [&str; 3] = ["InsufficientStorage", "QuotaExceeded", "StorageFull"];
const UNSUPPORTED: [&str; 6] = [
    "MethodNotAllowed",
    "NotImplemented",
    "NotSupported",
    "UnsupportedArgument",
    "UnsupportedOperation",
    "XNotImplemented",
];
/// The codes with which a store refuses a request that was signed for another region.
const WRONG_REGION: [&str; 3] = [
    "AuthorizationHeaderMalformed",
    "IllegalLocationConstraintException",
    "InvalidRegion",
];

/// What follows from a [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The store asks for fewer requests.
    Throttled,
    /// The same request can succeed later.
    Temporary,
    /// The status claims success, absence or a denial, but the body is a proxy's page or a truncated document.
    Unrecognized,
    /// The store has no space, or a quota is used up.
    Full,
    /// The session credentials are no longer valid.
    Expired,
    /// The store does not accept the keys or the signature.
    Unauthenticated,
    /// The store's final answer. Only this kind says anything about the bucket or the object.
    Refused,
}

impl FailureKind {
    /// Whether the same request can succeed later without any help from an operator.
    pub fn is_temporary(self) -> bool {
        matches!(self, Self::Throttled | Self::Temporary | Self::Unrecognized)
    }
}

/// A response of another store that is not the result of its request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub kind: FailureKind,
    pub status: u16,
    /// The store's error code. It is empty if the response has none.
    pub code: String,
    /// The store's message, and the bucket's region if the request has named another.
    pub message: String,
}

impl Failure {
    /// Reads a response that is known not to be a result. `header` looks up a header by its name in lower case.
    pub fn read<'h>(status: u16, header: impl Fn(&str) -> Option<&'h str>, body: &[u8]) -> Self {
        let text = String::from_utf8_lossy(body);
        let json: Value = serde_json::from_slice(body).unwrap_or_default();
        // Errors are XML in S3, and JSON in the APIs of Cairn and MinIO. MinIO answers a HEAD with headers instead.
        let part = |name: &str, of_cairn: &str, of_head: &str| {
            let in_json = json.pointer(of_cairn).or_else(|| json.get(name));
            let in_json = in_json.and_then(Value::as_str).map(str::to_owned);
            in_json
                .or_else(|| field(&text, name))
                .or_else(|| Some(header(of_head)?.trim_matches('"').to_owned()))
                .unwrap_or_default()
        };
        let code = part("Code", "/error/code", "x-minio-error-code");
        let mut message = part("Message", "/error/message", "x-minio-error-desc");

        let is_elsewhere = matches!(status, 301 | 307)
            || (status == 400 && (code.is_empty() || WRONG_REGION.contains(&code.as_str())));
        let region = header("x-amz-bucket-region").map(str::to_owned);
        let region = region.or_else(|| field(&text, "Region"));
        if is_elsewhere && let Some(region) = region.filter(|name| is_region(name)) {
            let advice = format!("The bucket is in the region {region}, so use --region {region}.");
            message = format!("{advice} {message}").trim_end().to_owned();
        }

        let has_body = !body.trim_ascii().is_empty() || is_web_page(&header);
        let kind = match status {
            429 | 503 => FailureKind::Throttled,
            _ if THROTTLING.contains(&code.as_str()) => FailureKind::Throttled,
            507 => FailureKind::Full,
            _ if LACK_OF_SPACE.iter().any(|part| code.contains(part)) => FailureKind::Full,
            _ if EXPIRED.contains(&code.as_str()) => FailureKind::Expired,
            _ if WRONG_TIME.contains(&code.as_str()) => FailureKind::Temporary,
            _ if UNAUTHENTICATED.contains(&code.as_str()) => FailureKind::Unauthenticated,
            501 => FailureKind::Refused,
            408 | 500.. => FailureKind::Temporary,
            _ if TEMPORARY.contains(&code.as_str()) => FailureKind::Temporary,
            _ if !code.is_empty() => FailureKind::Refused,
            200..300 => FailureKind::Unrecognized,
            401 | 403 | 404 if has_body => FailureKind::Unrecognized,
            401 => FailureKind::Unauthenticated,
            _ if text.contains("<Error") && !text.contains("</Error>") => FailureKind::Temporary,
            _ => FailureKind::Refused,
        };
        Self {
            kind,
            status,
            code,
            message,
        }
    }

    /// Returns the failure in a response, if there is one. A store can fail after it has sent the status 200, and a proxy can
    /// answer in its place. `document` must not be the content of an object, which can look like an error.
    pub fn find<'h>(
        status: u16,
        header: impl Fn(&str) -> Option<&'h str>,
        document: &[u8],
    ) -> Option<Self> {
        let has_failed =
            !(200..300).contains(&status) || is_web_page(&header) || is_wrong_markup(document);
        has_failed.then(|| Self::read(status, header, document))
    }

    /// Takes into account that the request had a session token. MinIO forgets an access key when its session ends, and
    /// AWS quotes the token in some errors.
    #[must_use]
    pub fn with_session_token(mut self, token: &str) -> Self {
        let encoded = uri::encode(token);
        for form in [token, &*encoded]
            .into_iter()
            .filter(|form| !form.is_empty())
        {
            self.code = self.code.replace(form, "REDACTED");
            self.message = self.message.replace(form, "REDACTED");
        }
        if self.code == "InvalidAccessKeyId" {
            self.kind = FailureKind::Expired;
        }
        self
    }

    /// Whether the clocks of the store and its client differ too much.
    pub fn is_clock_skew(&self) -> bool {
        WRONG_TIME.contains(&self.code.as_str())
    }

    /// Whether a refusal lacks the code that would show it to be final, as the response to a HEAD does.
    pub fn is_ambiguous(&self) -> bool {
        self.code.is_empty() && matches!(self.status, 400 | 409)
    }

    /// Whether the store says that the object or the setting does not exist, in a bucket that does.
    pub fn is_absence(&self) -> bool {
        let names_absence = match self.code.as_str() {
            "" => self.status == 404,
            "NoSuchBucket" => false,
            code => code.starts_with("NoSuch") || code.contains("NotFound"),
        };
        self.kind == FailureKind::Refused && names_absence
    }

    /// Whether the store says that it does not implement the request.
    pub fn is_unsupported(&self) -> bool {
        self.kind == FailureKind::Refused
            && (matches!(self.status, 405 | 501) || UNSUPPORTED.contains(&self.code.as_str()))
    }

    /// Returns the code and the message as one short line.
    pub fn description(&self) -> String {
        let mut parts = vec![self.code.as_str(), self.message.as_str()];
        parts.retain(|part| !part.is_empty());
        let line = parts.join(": ").replace(char::is_control, " ");
        line.chars().take(QUOTED_LEN_MAX).collect()
    }
}

impl fmt::Display for Failure {
    /// Writes the rest of a sentence whose subject is the store.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "answered with the status {}.", self.status)?;
        match self.description().as_str() {
            "" if self.kind == FailureKind::Unrecognized => {
                f.write_str(" The body is incomplete, or does not come from an S3 store.")
            }
            "" => Ok(()),
            description => write!(f, " {description}"),
        }
    }
}

fn is_region(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=REGION_LEN_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}

/// Whether headers announce an HTML page that is no object. Google Cloud Storage gives this type to its empty responses.
fn is_web_page<'h>(header: &impl Fn(&str) -> Option<&'h str>) -> bool {
    header("content-type").is_some_and(|kind| kind.starts_with("text/html"))
        && header("content-length").is_some_and(|length| length != "0")
        && header("etag").is_none()
        && header("x-amz-request-id").is_none()
}

/// Returns the name of the root element, with its prefix, if the document also has the end of that element.
pub fn complete_root(document: &[u8]) -> Option<String> {
    let mut reader = Reader::from_reader(document);
    loop {
        match reader.read_event().ok()? {
            Event::Empty(tag) => return Some(tag.name().into_inner().to_owned()),
            Event::Start(tag) => {
                let name = tag.name().into_inner().to_owned();
                memmem::rfind(document, format!("</{name}>").as_bytes())?;
                return Some(name);
            }
            Event::Eof => return None,
            _ => {}
        }
    }
}

/// Whether a body is markup, but an error, an HTML page or a truncated document.
fn is_wrong_markup(body: &[u8]) -> bool {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    body.trim_ascii_start().starts_with(b"<")
        && complete_root(body)
            .is_none_or(|root| root == "Error" || root.eq_ignore_ascii_case("html"))
}
