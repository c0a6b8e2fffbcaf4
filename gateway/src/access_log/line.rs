//! A line of an access log, in the format of AWS.
//!
//! ```text
//!   owner bucket [time] client requester id operation key "request" status error sent length total turnaround
//!   "referer" "agent" version host-id signature cipher authentication host TLS access-point ACL source-region
//!   access-key person
//! ```
//!
//! The last two fields are Cairn's own. A field without a value is `-`. Fields in quotes and all others cannot contain what ends them, so that every line
//! has the same number of fields whatever a client sends.

use std::fmt::Write as _;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use cairn_identity::User;
use cairn_requests::{Client, HttpConditions};
use cairn_s3::Timestamp;
use cairn_service::access_logs::LoggedBucket;
use http::header::{HeaderMap, HeaderValue, REFERER, USER_AGENT};

use super::secrets::without_secrets;

/// The maximum number of characters of a header or a URL in a line. The longest key fits in its encoded form.
const TEXT_LEN_MAX: usize = 4_096;

/// What a line tells about the request.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    /// The bucket that the log is about.
    pub(crate) logged: LoggedBucket,
    pub(crate) operation: String,
    pub(crate) key: String,
    pub(crate) version: String,
    /// The length of the object that the request sends.
    pub(crate) length: Option<u64>,
    /// The status and the error, if this object has others than the request.
    pub(crate) result: Option<(u16, &'static str)>,
    pub(crate) requester: String,
    /// The permanent access key with which the requester has signed, or from which its credentials come.
    pub(crate) access_key: String,
    /// For whom the requester acts.
    pub(crate) person: String,
    pub(crate) referer: String,
    pub(crate) agent: String,
    pub(crate) signature: &'static str,
    pub(crate) authentication: &'static str,
    pub(crate) cipher: &'static str,
    pub(crate) tls: Option<&'static str>,
}

/// What all lines of a request have in common.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    /// When the request arrived.
    pub(crate) time: Timestamp,
    pub(crate) client: Option<IpAddr>,
    pub(crate) id: String,
    pub(crate) host_id: String,
    /// The first line of the request, without secrets.
    pub(crate) request: String,
    pub(crate) host: String,
    pub(crate) status: u16,
    pub(crate) error: String,
    /// The number of bytes in the body of the response.
    pub(crate) sent: u64,
    /// The length of the object that the response contains or describes.
    pub(crate) length: Option<u64>,
    /// The time from the head of the request to the end of the response.
    pub(crate) total: Duration,
    /// The time from the last byte of the request to the first one of the response.
    pub(crate) turnaround: Duration,
}

impl Line {
    /// Creates a line without any values.
    pub(crate) fn of_bucket(logged: LoggedBucket) -> Self {
        Self {
            logged,
            operation: String::new(),
            key: String::new(),
            version: String::new(),
            length: None,
            result: None,
            requester: String::new(),
            access_key: String::new(),
            person: String::new(),
            referer: String::new(),
            agent: String::new(),
            signature: "",
            authentication: "",
            cipher: "",
            tls: None,
        }
    }

    /// Describes a request without a signature.
    pub(crate) fn new(logged: LoggedBucket, headers: &HeaderMap, client: Client) -> Self {
        Self::of_bucket(logged).sent_by(client, headers.get(REFERER), headers.get(USER_AGENT))
    }

    /// Adds the connection and the headers of a client.
    pub(crate) fn sent_by(
        self,
        client: Client,
        referer: Option<&HeaderValue>,
        agent: Option<&HeaderValue>,
    ) -> Self {
        let text = |value: Option<&HeaderValue>| {
            let bytes = value.map(HeaderValue::as_bytes).unwrap_or_default();
            String::from_utf8_lossy(bytes).into_owned()
        };
        Self {
            // A page that was opened with a presigned URL sends that URL as its referer.
            referer: shortened(without_secrets(&text(referer))),
            agent: shortened(text(agent)),
            cipher: client.cipher.unwrap_or_default(),
            tls: client.tls_version,
            ..self
        }
    }

    /// Adds the verified caller.
    pub(crate) fn by(self, user: &User) -> Self {
        Self {
            requester: requester(user),
            access_key: user.access_key.clone(),
            person: user.acts_for().unwrap_or_default(),
            ..self
        }
    }

    /// Describes a request of S3. `user` is the verified signer.
    pub(crate) fn signed(
        logged: LoggedBucket,
        request: &HttpConditions,
        user: Option<&User>,
    ) -> Self {
        let version = request.query().get("versionId").unwrap_or_default();
        let line = Self {
            version: version.to_owned(),
            signature: match request.signature_version() {
                Some("AWS") => "SigV2",
                Some(_) => "SigV4",
                None => "",
            },
            authentication: match request.auth_type() {
                Some("REST-HEADER") => "AuthHeader",
                // Forms have their signature in a field.
                Some(_) => "QueryString",
                None => "",
            },
            ..Self::new(logged, request.headers(), request.client)
        };
        match user {
            Some(user) => line.by(user),
            None => line,
        }
    }

    /// Returns the line with its end.
    pub(crate) fn render(&self, exchange: &Exchange) -> String {
        let bucket = self.logged.bucket();
        let tls = self.tls.map(|version| format!("TLSv{version}"));
        let client = exchange.client.map(|client| client.to_string());
        let (status, error) = match self.result {
            Some(own) => own,
            None => (exchange.status, exchange.error.as_str()),
        };
        let fields = [
            word(&bucket.owner),
            word(&bucket.name),
            time(exchange.time),
            word(&client.unwrap_or_default()),
            word(&self.requester),
            word(&exchange.id),
            word(&self.operation),
            word(&self.key),
            quoted(&exchange.request),
            status.to_string(),
            word(error),
            number(Some(exchange.sent).filter(|sent| *sent != 0)),
            number(self.length.or(exchange.length)),
            exchange.total.as_millis().to_string(),
            exchange.turnaround.as_millis().to_string(),
            quoted(&self.referer),
            quoted(&self.agent),
            word(&self.version),
            word(&exchange.host_id),
            word(self.signature),
            word(self.cipher),
            word(self.authentication),
            word(&exchange.host),
            word(&tls.unwrap_or_default()),
            // There are no access points, and decisions do not tell whether they needed an access control list.
            word(""),
            word(""),
            // The region of the client is not known.
            word(""),
            word(&self.access_key),
            word(&self.person),
        ];
        let mut line = fields.join(" ");
        line.push('\n');
        line
    }
}

/// Cuts a text that a client chooses. All lines of a request repeat it, so one request with many objects could otherwise
/// fill the buffer and displace the lines of others.
pub(crate) fn shortened(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(TEXT_LEN_MAX) {
        text.truncate(end);
        text.push_str("...");
    }
    text
}

/// Returns the account for its root user, and the ARN of other identities.
fn requester(user: &User) -> String {
    if user.is_account_root() || user.id.is_empty() {
        user.id.clone()
    } else {
        user.arn()
    }
}

/// Formats a time as `[06/Feb/2019:00:00:38 +0000]`.
fn time(at: Timestamp) -> String {
    let date = at.to_http_date();
    let part = |range: Range<usize>| date.get(range).unwrap_or_default();
    let (day, month, year) = (part(5..7), part(8..11), part(12..16));
    format!("[{day}/{month}/{year}:{} +0000]", part(17..25))
}

fn number(number: Option<u64>) -> String {
    number.map_or_else(|| word(""), |number| number.to_string())
}

/// Returns a field that ends at the next space.
fn word(text: &str) -> String {
    if text.is_empty() {
        "-".to_owned()
    } else {
        encode(text, |letter| letter.is_whitespace())
    }
}

/// Returns a field in quotes.
fn quoted(text: &str) -> String {
    if text.is_empty() {
        "\"-\"".to_owned()
    } else {
        format!("\"{}\"", encode(text, |_| false))
    }
}

/// Encodes quotes, control characters and others that must not be in a field, as in a URL.
fn encode(text: &str, is_encoded: impl Fn(char) -> bool) -> String {
    let mut encoded = String::with_capacity(text.len());
    let mut bytes = [0; 4];
    for letter in text.chars() {
        if letter != '"' && !letter.is_control() && !is_encoded(letter) {
            encoded.push(letter);
            continue;
        }
        for byte in letter.encode_utf8(&mut bytes).bytes() {
            // Writing to a string cannot fail.
            write!(encoded, "%{byte:02X}").ok();
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_add_fields_or_lines() {
        assert_eq!(word("a b\n\"c\"ü"), "a%20b%0A%22c%22ü");
        assert_eq!(quoted("a \"b\"\r\nc"), "\"a %22b%22%0D%0Ac\"");
        assert_eq!((word(""), quoted("")), ("-".into(), "\"-\"".into()));
    }

    #[test]
    fn times_have_the_format_of_web_servers() {
        let at = Timestamp::from_iso8601("2019-02-06T00:00:38Z").unwrap();
        assert_eq!(time(at), "[06/Feb/2019:00:00:38 +0000]");
    }
}
