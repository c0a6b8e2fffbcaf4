//! A client of other S3 stores.
//!
//! An operator chooses its address. A connection goes to an address that was checked, redirects are not followed, and
//! private addresses need an option of the server.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_s3::client::{self, StoredVersion};
use cairn_s3::sigv4::{Credentials, SecretKey};
use cairn_s3::{Code, S3Error, Timestamp};
use cairn_world::{Clock, lock};
use http::header::{DATE, HOST, RETRY_AFTER, SERVER, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use tokio::sync::OnceCell;

mod annotations;
pub mod answer;
mod listing;
mod local;
mod part_numbers;
mod versions;
mod walk;
mod writes;

pub use hyper::body::Incoming as AnswerBody;
pub use listing::Listing;
pub use local::LocalStore;
pub use part_numbers::{Numbered, numbered};
pub use versions::Keys;
pub use writes::{Answer, Call, Outgoing, Payload};

use crate::outbound::{HttpClient, HttpServer, OutboundError, may_reach};
use crate::trust::TrustedCertificates;

/// The maximum time until the other store begins to answer.
const PATIENCE: Duration = Duration::from_secs(60);
/// The maximum length of a listing or a setting. 1,000 keys can have 3 MiB if they are percent-encoded.
const DOCUMENT_LEN_MAX: usize = 8 << 20;
/// The maximum length of the document of an error.
const ERROR_LEN_MAX: usize = 64 << 10;

/// The digits of a SHA-1.
const THUMBPRINT_LEN: usize = 40;

/// The longest time for which Cairn waits because the other store asks for it. MinIO asks for a minute.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// The address of the other store, and the credentials for it.
#[derive(Clone, Copy, Debug)]
pub struct Address<'a> {
    /// The URL.
    pub url: &'a str,
    /// The region for which requests are signed.
    pub region: &'a str,
    /// The access key.
    pub access_key: &'a str,
    /// The SHA-1 fingerprints of certificates that are trusted besides those of public authorities.
    pub thumbprints: &'a [String],
}

/// The other store.
#[derive(Debug)]
pub struct Store {
    /// The host as the URL has it, with its port.
    authority: String,
    client: HttpClient<Outgoing>,
    /// The path of the store, without a slash at its end.
    base: String,
    credentials: Credentials,
    allows_private: bool,
    /// Whether reads ask for the checksums of objects.
    wants_checksums: bool,
    clock: Arc<dyn Clock>,
    /// Until when the store has asked for patience, by the monotonic clock.
    busy_until: Mutex<Duration>,
    /// Whether it has annotations of objects, once this is known.
    knows_annotations: OnceCell<bool>,
    /// Whether its listings have the order of S3, once this is known.
    sorts_as_s3: OnceLock<bool>,
    /// Whether a response has named MinIO as its server.
    names_minio: AtomicBool,
    /// The `Date` of its first response.
    first_date: OnceLock<Timestamp>,
    /// Answers reads in the place of a server.
    local: Option<Arc<dyn LocalStore>>,
}

/// A request for a bucket, or for an object in it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ask<'a> {
    /// Whether only the head of the answer is wanted.
    pub is_head: bool,
    /// The bucket.
    pub bucket: &'a str,
    /// The key of an object.
    pub key: Option<&'a str>,
    /// The parameters of the query. One without a value has an empty text.
    pub query: &'a [(&'a str, &'a str)],
    /// Headers that are not signed, such as `Range`.
    pub headers: &'a [(&'a str, &'a str)],
}

/// The part of an object that is wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// All of it.
    Whole,
    /// The part with this number, as the object was uploaded.
    Part(u32),
    /// The bytes from the first to the last one.
    Bytes(u64, u64),
}

fn invalid(message: impl Into<Cow<'static, str>>) -> S3Error {
    S3Error::because(Code::InvalidArgument, message)
}

/// Returns an error that the other store has caused.
pub fn fault(code: Code, message: impl Into<Cow<'static, str>>) -> S3Error {
    S3Error::because(code, message).of_other_store()
}

fn unavailable(why: &str) -> S3Error {
    let message = format!("The other store cannot be reached: {why}");
    fault(Code::ServiceUnavailable, message)
}

impl Store {
    /// Prepares the requests. It does not connect yet.
    ///
    /// # Errors
    /// `InvalidArgument` for a wrong URL.
    pub fn new(
        address: Address<'_>,
        secret: SecretKey,
        allows_private: bool,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, S3Error> {
        let wrong =
            || invalid("from: this is not the URL of a store, such as https://s3.example:9000");
        let uri: Uri = address.url.parse().map_err(|_| wrong())?;
        let is_secure = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err(wrong()),
        };
        let authority = uri.authority().ok_or_else(wrong)?;
        if authority.as_str().contains('@') || uri.query().is_some() {
            return Err(wrong());
        }
        let host = authority.host();
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let usual = if is_secure { 443 } else { 80 };
        let server = HttpServer {
            host: host.to_owned(),
            port: authority.port_u16().unwrap_or(usual),
            tls: is_secure.then(|| TrustedCertificates::Thumbprints(address.thumbprints.to_vec())),
        };
        Ok(Self {
            authority: authority.as_str().to_owned(),
            client: HttpClient::new(server, move |address| may_reach(address, allows_private)),
            base: uri.path().trim_end_matches('/').to_owned(),
            credentials: Credentials {
                access_key: address.access_key.to_owned(),
                secret,
                session_token: None,
                region: address.region.to_owned(),
            },
            allows_private,
            wants_checksums: true,
            clock,
            busy_until: Mutex::default(),
            knows_annotations: OnceCell::new(),
            sorts_as_s3: OnceLock::new(),
            names_minio: AtomicBool::new(false),
            first_date: OnceLock::new(),
            local: None,
        })
    }

    /// Omits `x-amz-checksum-mode` from reads, because some stores reject the header.
    #[must_use]
    pub fn without_checksums(mut self) -> Self {
        self.wants_checksums = false;
        self
    }

    /// Sends a request. The body of the answer is not read yet.
    ///
    /// # Errors
    /// `ServiceUnavailable` if the store cannot answer now; `InvalidArgument` for an address that the server does not
    /// connect to; `NoSuchKey`, `AccessDenied`, `NotImplemented` and `InvalidRequest` as the store has refused the request.
    #[boxed]
    pub async fn ask(&self, ask: Ask<'_>) -> Result<Response<Incoming>, S3Error> {
        let response = self.answer(ask).await?;
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(refusal(response).await)
        }
    }

    /// As [`Store::ask`], but a refusal is an answer too.
    ///
    /// # Errors
    /// `ServiceUnavailable`, `InvalidArgument`.
    #[boxed]
    pub async fn answer(&self, ask: Ask<'_>) -> Result<Response<Incoming>, S3Error> {
        if let Some(local) = self.local() {
            return self.answer_locally(local, ask).await;
        }
        let answered = tokio::select! {
            answered = self.client.send_repeatable(|| self.request(ask)) => answered,
            () = self.clock.sleep(PATIENCE) => Err("it does not answer".to_owned().into()),
        };
        let answer = answered.map_err(|error| self.explain(error))?;
        if answer
            .headers()
            .get(SERVER)
            .is_some_and(|server| server.as_bytes().starts_with(b"MinIO"))
        {
            self.names_minio.store(true, Ordering::Relaxed);
        }
        let date = answer
            .headers()
            .get(DATE)
            .and_then(|date| date.to_str().ok());
        if let Some(date) = date.and_then(Timestamp::from_http_date) {
            self.first_date.get_or_init(|| date);
        }
        if let Some(wait) = wait_told(&answer, self.clock.wall()) {
            let until = self.clock.monotonic() + wait;
            let mut busy_until = self.busy_until();
            *busy_until = until.max(*busy_until);
        }
        Ok(answer)
    }

    /// Returns whether the store is the volume of a MinIO, or has identified itself as MinIO in a response so far.
    pub fn is_minio(&self) -> bool {
        self.local.is_some() || self.names_minio.load(Ordering::Relaxed)
    }

    /// Returns the time of the first response by the store's own clock, in milliseconds. `Date` has whole seconds, so this is the
    /// end of that second.
    pub fn first_response_ms(&self) -> Option<u64> {
        self.first_date.get().map(|date| date.millis() + 999)
    }

    fn busy_until(&self) -> MutexGuard<'_, Duration> {
        lock(&self.busy_until)
    }

    /// Returns for how long the store has asked to send no more requests.
    pub fn patience(&self) -> Duration {
        let now = self.clock.monotonic();
        self.busy_until().saturating_sub(now)
    }

    /// Reads a document, for example a listing.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn document(&self, ask: Ask<'_>) -> Result<Bytes, S3Error> {
        let response = self.ask(ask).await?;
        self.body(response).await
    }

    /// Reads the document in an answer.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn body(&self, response: Response<Incoming>) -> Result<Bytes, S3Error> {
        let body = Limited::new(response.into_body(), DOCUMENT_LEN_MAX).collect();
        let read = tokio::select! {
            read = body => read.map_err(|error| error.to_string()),
            () = self.clock.sleep(PATIENCE) => Err("it is too slow".to_owned()),
        };
        let read = read.map_err(|why| unavailable(&format!("a document cannot be read: {why}")))?;
        Ok(read.to_bytes())
    }

    /// Reads a setting of a bucket. Returns `None` if it has none, or the store does not know it.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn setting(&self, bucket: &str, parameter: &str) -> Result<Option<Bytes>, S3Error> {
        let query = [(parameter, "")];
        let read = self.document(Ask {
            bucket,
            query: &query,
            ..Ask::default()
        });
        match read.await {
            Ok(document) => Ok(Some(document)),
            Err(error) => match error.code() {
                Code::NoSuchKey | Code::NotImplemented | Code::InvalidRequest => Ok(None),
                _ => Err(error),
            },
        }
    }

    /// Returns the quota of a bucket of MinIO in bytes, if it has one.
    ///
    /// # Errors
    /// `AccessDenied` if the key may not read quotas, and `ServiceUnavailable`.
    #[boxed]
    pub async fn quota(&self, bucket: &str) -> Result<Option<u64>, S3Error> {
        if self.local.is_some() {
            let document = self.setting(bucket, "quota").await?;
            return Ok(document.as_deref().and_then(quota));
        }
        // The path of MinIO's administration. No other store has such an object.
        let query = [("bucket", bucket)];
        let answer = self.answer(Ask {
            bucket: "minio",
            key: Some("admin/v3/get-bucket-quota"),
            query: &query,
            ..Ask::default()
        });
        let answer = answer.await?;
        let is_minio = self.is_minio();
        match answer.status() {
            status if status.is_success() => Ok(quota(&self.body(answer).await?)),
            StatusCode::FORBIDDEN if is_minio => {
                let message = "The key for the old store may not read quotas (admin:GetBucketQuota). If the bucket has \
                               one, set it here with `cairn admin bucket quota`.";
                Err(S3Error::because(Code::AccessDenied, message))
            }
            status if is_minio && status.is_server_error() => Err(refusal(answer).await),
            _ => Ok(None),
        }
    }

    /// Asks for an object, or for a part of it.
    ///
    /// # Errors
    /// As [`Store::ask`], but `NoSuchVersion` if the object does not exist, and `InvalidRange` if it has no such part.
    #[boxed]
    pub async fn object(
        &self,
        bucket: &str,
        version: &StoredVersion,
        piece: &Piece,
        is_head: bool,
    ) -> Result<Response<Incoming>, S3Error> {
        let (part, range) = match piece {
            Piece::Whole => (None, None),
            Piece::Part(number) => (Some(number.to_string()), None),
            Piece::Bytes(first, last) => (None, Some(format!("bytes={first}-{last}"))),
        };
        let id = version.version_id.as_deref();
        let id = id.map(|id| ("versionId", id));
        let part = part.as_deref().map(|number| ("partNumber", number));
        let query: Vec<(&str, &str)> = id.into_iter().chain(part).collect();
        let range = range.as_deref().map(|range| ("range", range));
        self.ask(Ask {
            is_head,
            bucket,
            key: Some(&version.key),
            query: &query,
            headers: range.as_slice(),
        })
        .await
        .map_err(of_version)
    }

    /// Checks that the store lists a bucket.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn check(&self, bucket: &str) -> Result<(), S3Error> {
        if self.local.is_some() {
            return self.setting(bucket, "versioning").await.map(drop);
        }
        let listed = self.document(Ask {
            bucket,
            query: &[("list-type", "2"), ("max-keys", "1")],
            ..Ask::default()
        });
        listed.await.map(drop)
    }

    fn request(&self, ask: Ask<'_>) -> Result<Request<Outgoing>, String> {
        let method = if ask.is_head {
            Method::HEAD
        } else {
            Method::GET
        };
        let path = client::path(&self.base, ask.bucket, ask.key);
        let query = client::query(ask.query);
        let mark = if query.is_empty() { "" } else { "?" };
        let uri = Uri::try_from(format!("{path}{mark}{query}"));
        let uri = uri.map_err(|error| error.to_string())?;
        let mut headers = HeaderMap::new();
        let fixed = [
            (HOST.as_str(), self.authority.as_str()),
            (USER_AGENT.as_str(), "Cairn"),
        ];
        let checksums = self
            .wants_checksums
            .then_some(&("x-amz-checksum-mode", "ENABLED"));
        for (name, value) in fixed.iter().chain(checksums).chain(ask.headers) {
            let name = HeaderName::try_from(*name).map_err(|error| error.to_string())?;
            let value = HeaderValue::try_from(*value).map_err(|error| error.to_string())?;
            headers.insert(name, value);
        }
        let now = Timestamp::from_millis(self.clock.wall());
        let signed = self
            .credentials
            .sign(&method, &uri, &mut headers, Some(b""), now);
        signed.map_err(|error| error.to_string())?;
        let mut request = Request::new(Outgoing::default());
        *request.method_mut() = method;
        *request.uri_mut() = uri;
        *request.headers_mut() = headers;
        Ok(request)
    }

    /// Returns the error for a request without an answer.
    fn explain(&self, error: OutboundError) -> S3Error {
        let advice =
            (!self.allows_private).then_some("private addresses need --import-private-addresses");
        match error {
            OutboundError::OutOfReach => invalid(format!("from: {}", error.advise(advice))),
            OutboundError::Failed(why) => unavailable(&why),
        }
    }
}

/// Returns a fingerprint as certificates are compared with it. OpenSSL writes it with colons.
///
/// # Errors
/// `InvalidArgument` for anything but a SHA-1.
pub fn thumbprint(text: &str) -> Result<String, S3Error> {
    let digits = text.trim().replace(':', "");
    if digits.len() == THUMBPRINT_LEN && digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        Ok(digits)
    } else {
        Err(invalid(format!(
            "thumbprint {text:?}: a SHA-1 has {THUMBPRINT_LEN} hexadecimal digits"
        )))
    }
}

/// Parses the answer of MinIO to the question for a quota.
fn quota(document: &[u8]) -> Option<u64> {
    let document: serde_json::Value = serde_json::from_slice(document).ok()?;
    document.get("quota")?.as_u64().filter(|bytes| *bytes != 0)
}

/// Returns for how long a store that is too busy asks to wait: a number of seconds, or a point in time.
fn wait_told<B>(answer: &Response<B>, now_ms: u64) -> Option<Duration> {
    retry_after(answer.status(), answer.headers(), now_ms)
}

fn retry_after(status: StatusCode, headers: &HeaderMap, now_ms: u64) -> Option<Duration> {
    let is_busy = matches!(
        status,
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
    );
    let told = headers.get(RETRY_AFTER).filter(|_| is_busy)?;
    let told = told.to_str().ok()?.trim();
    let wait = match told.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let until = Timestamp::from_http_date(told)?;
            Duration::from_millis(until.millis().saturating_sub(now_ms))
        }
    };
    Some(wait.min(WAIT_MAX))
}

/// Returns the error for a request about a version. `NoSuchKey` is left to writes whose condition names an object that
/// was deleted here.
pub fn of_version(error: S3Error) -> S3Error {
    match error.code() {
        Code::NoSuchKey => {
            let message = "The other store lists this object, but does not find it.";
            S3Error::because(Code::NoSuchVersion, message)
        }
        _ => error,
    }
}

/// Returns the error for a request that the store has refused.
#[boxed]
pub async fn refusal(response: Response<Incoming>) -> S3Error {
    let status = response.status();
    let body = Limited::new(response.into_body(), ERROR_LEN_MAX).collect();
    let document = body.await.map(|body| body.to_bytes()).unwrap_or_default();
    let description = client::describe_error(&document);
    let code = match status {
        StatusCode::NOT_FOUND => Code::NoSuchKey,
        StatusCode::FORBIDDEN | StatusCode::UNAUTHORIZED => Code::AccessDenied,
        StatusCode::METHOD_NOT_ALLOWED | StatusCode::NOT_IMPLEMENTED => Code::NotImplemented,
        StatusCode::RANGE_NOT_SATISFIABLE => Code::InvalidRange,
        StatusCode::TOO_MANY_REQUESTS => Code::ServiceUnavailable,
        status if status.is_server_error() => Code::ServiceUnavailable,
        _ => Code::InvalidRequest,
    };
    let status = status.as_u16();
    let message = format!("The other store answered with the status {status}. {description}");
    fault(code, message.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use cairn_world::real::RealClock;

    use super::*;

    fn store(url: &str) -> Result<Store, S3Error> {
        let address = Address {
            url,
            region: "us-east-1",
            access_key: "AK",
            thumbprints: &[],
        };
        Store::new(
            address,
            SecretKey::new("SK"),
            false,
            Arc::new(RealClock::new()),
        )
    }

    #[test]
    fn a_store_has_a_url() {
        let one = store("https://s3.example.com").unwrap();
        assert_eq!(
            (
                one.client.server().host.as_str(),
                one.client.server().port,
                one.base.as_str()
            ),
            ("s3.example.com", 443, "")
        );
        let other = store("http://[::1]:9000/s3/").unwrap();
        assert_eq!(
            (
                other.client.server().host.as_str(),
                other.client.server().port,
                other.base.as_str()
            ),
            ("::1", 9000, "/s3")
        );
        assert_eq!(other.authority, "[::1]:9000");
        for url in [
            "",
            "s3.example.com",
            "ftp://a",
            "https://user@a",
            "https://a/?b",
        ] {
            assert!(store(url).is_err(), "{url}");
        }
    }

    #[test]
    fn a_private_address_names_the_option() {
        let refused = store("http://127.0.0.1:1")
            .unwrap()
            .explain(OutboundError::OutOfReach);
        assert_eq!(refused.code(), Code::InvalidArgument);
        assert!(refused.message().contains("--import-private-addresses"));
    }

    #[test]
    fn a_bucket_of_minio_has_a_quota() {
        let set = br#"{"quota":1073741824,"size":0,"rate":0,"requests":0,"quotatype":"hard"}"#;
        assert_eq!(quota(set), Some(1 << 30));
        assert_eq!(quota(br#"{"quota":0,"size":0}"#), None);
        assert_eq!(quota(b"<html>"), None);
    }

    #[test]
    fn a_busy_store_says_how_long_to_wait() {
        const NOW_MS: u64 = 5_000;
        for (status, told, expected) in [
            (503, Some("60"), Some(60)),
            (429, Some(" 7 "), Some(7)),
            (503, Some("Thu, 01 Jan 1970 00:00:08 GMT"), Some(3)),
            (503, Some("Thu, 01 Jan 1970 00:00:01 GMT"), Some(0)),
            (503, Some("99999999"), Some(WAIT_MAX.as_secs())),
            (503, Some("soon"), None),
            (503, None, None),
            (500, Some("60"), None),
            (200, Some("60"), None),
        ] {
            let mut answer = Response::builder().status(status);
            if let Some(told) = told {
                answer = answer.header(RETRY_AFTER, told);
            }
            let wait = wait_told(&answer.body(()).unwrap(), NOW_MS);
            assert_eq!(
                wait.map(|wait| wait.as_secs()),
                expected,
                "{status} {told:?}"
            );
        }
    }

    #[test]
    fn a_request_has_an_encoded_path() {
        let ask = Ask {
            bucket: "photos",
            key: Some("a b"),
            query: &[("partNumber", "1")],
            headers: &[("range", "bytes=0-1")],
            ..Ask::default()
        };
        let request = store("http://s3.example/base")
            .unwrap()
            .request(ask)
            .unwrap();
        assert_eq!(request.uri(), "/base/photos/a%20b?partNumber=1");
        assert_eq!(request.headers()[HOST], "s3.example");
        assert_eq!(request.headers()["range"], "bytes=0-1");
        assert!(request.headers().contains_key("authorization"));
    }
}
