//! A client of other S3 stores.
//!
//! An operator chooses its address. A connection goes to an address that was checked, redirects are not followed, and
//! private addresses need an option of the server.

use std::borrow::Cow;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_s3::client::{self, Failure, FailureKind, Software, StoredVersion};
use cairn_s3::sigv4::{Credentials, SecretKey};
use cairn_s3::{Code, S3Error, Timestamp};
use cairn_world::{Clock, lock};
use http::request::Parts;
use http::{HeaderMap, Response, StatusCode, Uri};
use hyper::body::Incoming;
use tokio::sync::OnceCell;

mod annotations;
pub mod answer;
mod listing;
mod local;
mod part_numbers;
mod reads;
mod versions;
mod walk;
mod writes;

pub use hyper::body::Incoming as AnswerBody;
pub use listing::Listing;
pub use local::LocalStore;
pub use part_numbers::{Numbered, numbered};
pub use reads::refusal;
pub use versions::Keys;
pub use writes::{Answer, Call, Outgoing, Payload};

use crate::outbound::{HttpClient, HttpServer, OutboundError, may_reach};
use crate::trust::TrustedCertificates;

/// The maximum length of a listing or a setting. 1,000 keys can have 3 MiB if they are percent-encoded.
const DOCUMENT_LEN_MAX: usize = 8 << 20;

/// The code with which older versions of MinIO say that a bucket has no quota.
const NO_QUOTA: &str = "XMinioAdminNoSuchQuotaConfiguration";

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
    /// The session token of temporary credentials.
    pub session_token: Option<&'a str>,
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
    /// Whether control requests are repeated after a temporary error.
    repeats: bool,
    clock: Arc<dyn Clock>,
    /// Until when the store has asked for patience, by the monotonic clock.
    busy_until: Mutex<Duration>,
    /// Whether it has annotations of objects, once this is known.
    knows_annotations: OnceCell<bool>,
    /// Whether its listings have the order of S3, once this is known.
    sorts_as_s3: OnceLock<bool>,
    /// What the store is, once a response has shown it.
    software: OnceLock<Software>,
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

impl<'a> Ask<'a> {
    /// Returns a GET for a listing or a setting.
    pub fn get_bucket(bucket: &'a str, query: &'a [(&'a str, &'a str)]) -> Self {
        Self {
            bucket,
            query,
            ..Self::default()
        }
    }

    /// Returns a GET for an object, or for a document about it.
    pub fn get_object(bucket: &'a str, key: &'a str, query: &'a [(&'a str, &'a str)]) -> Self {
        Self {
            key: Some(key),
            ..Self::get_bucket(bucket, query)
        }
    }

    /// Returns a HEAD for the current version of an object.
    pub fn head_object(bucket: &'a str, key: &'a str) -> Self {
        Self {
            is_head: true,
            ..Self::get_object(bucket, key, &[])
        }
    }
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
                session_token: address.session_token.map(str::to_owned),
                region: address.region.to_owned(),
            },
            allows_private,
            wants_checksums: true,
            repeats: true,
            clock,
            busy_until: Mutex::default(),
            knows_annotations: OnceCell::new(),
            sorts_as_s3: OnceLock::new(),
            software: OnceLock::new(),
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

    /// Sends each request once, for a caller whose own client repeats requests.
    #[must_use]
    pub fn without_repeats(mut self) -> Self {
        self.repeats = false;
        self
    }

    /// Returns the session token that the requests carry.
    pub fn session_token(&self) -> Option<SecretKey> {
        self.credentials
            .session_token
            .as_deref()
            .map(SecretKey::new)
    }

    /// Returns whether the store is the volume of a MinIO, or has identified itself as MinIO in a response so far.
    pub fn is_minio(&self) -> bool {
        self.local.is_some() || self.software.get() == Some(&Software::Minio)
    }

    /// Remembers what the store is, once the headers of a response show that.
    fn recognize(&self, headers: &HeaderMap) {
        if self.software.get().is_none()
            && let Some(software) = Software::of(headers, self.clock.wall())
        {
            self.software.get_or_init(|| software);
        }
    }

    /// Returns what the store is. If no response has shown that so far, `bucket` is listed.
    #[boxed]
    pub async fn software(&self, bucket: Option<&str>) -> Result<Option<Software>, S3Error> {
        if let (None, Some(bucket)) = (self.software.get(), bucket) {
            // Cairn answers this preference with a header of its own.
            let listed = self.answer(Ask {
                bucket,
                query: &[("list-type", "2"), ("max-keys", "1")],
                headers: &[("prefer", "cairn-check-data")],
                ..Ask::default()
            });
            listed.await?;
        }
        Ok(self.software.get().copied())
    }

    /// Returns the time of the first response by the store's own clock, in milliseconds. `Date` has whole seconds, so this is the
    /// end of that second.
    pub fn first_response_ms(&self) -> Option<u64> {
        self.first_date.get().map(|date| date.millis() + 999)
    }

    /// Returns for how long the store has asked to send no more requests.
    pub fn patience(&self) -> Duration {
        let now = self.clock.monotonic();
        lock(&self.busy_until).saturating_sub(now)
    }

    /// Reads a setting of a bucket. Returns `None` only if the store says that the bucket has none, or that it does not
    /// implement the setting.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn setting(&self, bucket: &str, parameter: &str) -> Result<Option<Bytes>, S3Error> {
        let query = [(parameter, "")];
        let read = self.document_or_failure(Ask::get_bucket(bucket, &query));
        match read.await? {
            Ok(answer) => Ok(Some(answer.body)),
            Err(failure) if failure.is_absence() || failure.is_unsupported() => Ok(None),
            Err(failure) => Err(self.unless_revoked(bucket, error_of(&failure)).await),
        }
    }

    /// Returns the quota of a bucket of MinIO or Cairn in bytes, if it has one.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn quota(&self, bucket: &str) -> Result<Option<u64>, S3Error> {
        if self.local.is_some() {
            let document = self.setting(bucket, "quota").await?;
            return Ok(document.as_deref().and_then(quota));
        }
        let (query, usage) = ([("bucket", bucket)], format!("buckets/{bucket}/usage"));
        let (ask, permission) = match self.software(Some(bucket)).await? {
            Some(Software::Minio) => (
                Ask::get_object("minio", "admin/v3/get-bucket-quota", &query),
                "admin:GetBucketQuota",
            ),
            // Cairn refuses the temporary credentials of users on MinIO's routes.
            Some(Software::Cairn) => (Ask::get_object("v1", &usage, &[]), "cairn:ReadUsage"),
            None => return Ok(None),
        };
        match self.document_or_failure(ask).await? {
            Ok(answer) => Ok(quota(&answer.body)),
            Err(failure) if failure.code == NO_QUOTA || failure.is_unsupported() => Ok(None),
            Err(failure)
                if reads::is_withheld(&failure) && matches!(failure.status, 401 | 403 | 404) =>
            {
                self.confirm_access(bucket).await?;
                let message = format!(
                    "The key for the old store may not read quotas, or a proxy hides them. Allow it {permission} on the bucket. \
                     Otherwise set any quota with `cairn admin bucket quota`, and accept this entry."
                );
                Err(S3Error::because(Code::AccessDenied, message))
            }
            Err(failure) => Err(error_of(&failure)),
        }
    }

    /// Checks that the keys still list the bucket, as they did when their job was submitted.
    async fn confirm_access(&self, bucket: &str) -> Result<(), S3Error> {
        self.check(bucket)
            .await
            .map_err(|error| match error.code() {
                Code::AccessDenied => fault(Code::InvalidSecurity, error.message().to_owned()),
                _ => error,
            })
    }

    /// Tells the denial of an object or a setting from revoked temporary credentials, for which MinIO uses the same code.
    async fn unless_revoked(&self, bucket: &str, error: S3Error) -> S3Error {
        if error.code() != Code::AccessDenied || self.session_token().is_none() {
            return error;
        }
        self.confirm_access(bucket).await.err().unwrap_or(error)
    }

    /// Asks for an object, or for a part of it. Only a HEAD is repeated, because a transfer has retries of its own.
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
        let ask = Ask {
            is_head,
            bucket,
            key: Some(&version.key),
            query: &query,
            headers: range.as_slice(),
        };
        let response = if is_head {
            self.answer(ask).await?
        } else {
            let outcome = self.answer_once(ask).await?;
            outcome.map_err(|failure| error_of(&failure))?
        };
        if !response.status().is_success() {
            let error = of_version(refusal(&response));
            return Err(self.unless_revoked(bucket, error).await);
        }
        if !answer::describes_object(response.headers()) {
            return Err(unavailable("its response is not an object"));
        }
        Ok(response)
    }

    /// Reads the document with the tags of a version. Returns `None` if the store ignores the parameter.
    #[boxed]
    pub async fn tagging(
        &self,
        bucket: &str,
        version: &StoredVersion,
    ) -> Result<Option<Bytes>, S3Error> {
        let id = version.version_id.as_deref().map(|id| ("versionId", id));
        let query: Vec<(&str, &str)> = [("tagging", "")].into_iter().chain(id).collect();
        let outcome = self.object_document(Ask::get_object(bucket, &version.key, &query));
        match outcome.await? {
            Ok(document) => Ok(document),
            Err(failure) => Err(self.unless_revoked(bucket, error_of(&failure)).await),
        }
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
        let query = [("list-type", "2"), ("max-keys", "1")];
        let listed = self.document(Ask::get_bucket(bucket, &query));
        listed.await.map(drop)
    }

    /// `body` is `None` if the signature does not protect it.
    fn sign(&self, head: &mut Parts, body: Option<&[u8]>) -> Result<(), String> {
        let now = Timestamp::from_millis(self.clock.wall());
        let signed = (self.credentials).sign(&head.method, &head.uri, &mut head.headers, body, now);
        signed.map_err(|error| error.to_string())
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

/// Parses the answer of MinIO or Cairn to the question for a quota.
fn quota(document: &[u8]) -> Option<u64> {
    let document: serde_json::Value = serde_json::from_slice(document).ok()?;
    let quota = document.get("quota")?;
    let bytes = quota.get("bytes").unwrap_or(quota).as_u64();
    bytes.filter(|bytes| *bytes != 0)
}

/// Returns for how long a store that is too busy asks to wait: a number of seconds, or a point in time.
fn retry_after(status: StatusCode, headers: &HeaderMap, now_ms: u64) -> Option<Duration> {
    let is_busy = matches!(status.as_u16(), 429 | 503);
    let told = answer::text(headers, "retry-after").filter(|_| is_busy)?;
    Some(client::retry_after(told, now_ms)?.min(WAIT_MAX))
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

/// Returns the error for a response that is no result.
fn error_of(failure: &Failure) -> S3Error {
    let code = match (failure.kind, failure.status) {
        (FailureKind::Expired, _) => Code::ExpiredToken,
        // A client would take `InvalidAccessKeyId` for a refusal of its own key.
        (FailureKind::Unauthenticated, _) => Code::InvalidSecurity,
        (FailureKind::Refused, _) if failure.code == Code::InvalidObjectState.as_str() => {
            Code::InvalidObjectState
        }
        (FailureKind::Refused, 404) => Code::NoSuchKey,
        (FailureKind::Refused, 401 | 403) => Code::AccessDenied,
        (FailureKind::Refused, 416) => Code::InvalidRange,
        _ if failure.is_unsupported() => Code::NotImplemented,
        (FailureKind::Refused, 300..) => Code::InvalidRequest,
        _ => Code::ServiceUnavailable,
    };
    fault(code, format!("The other store {failure}"))
}

#[cfg(test)]
mod tests {
    use cairn_world::real::RealClock;
    use http::header::{HOST, RETRY_AFTER};

    use super::*;

    fn store(url: &str) -> Result<Store, S3Error> {
        let address = Address {
            url,
            region: "us-east-1",
            access_key: "AK",
            session_token: None,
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
        assert_eq!(quota(br#"{"quota":{"bytes":7,"versions":1}}"#), Some(7));
        assert_eq!(quota(br#"{"quota":{"bytes":null}}"#), None);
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
            let answer = answer.body(()).unwrap();
            let wait = retry_after(answer.status(), answer.headers(), NOW_MS);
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
        let store = store("http://s3.example/base").unwrap();
        let mut head = store.head_of(ask).unwrap();
        store.sign(&mut head, None).unwrap();
        assert_eq!(head.uri, "/base/photos/a%20b?partNumber=1");
        assert_eq!(head.headers[HOST], "s3.example");
        assert_eq!(head.headers["range"], "bytes=0-1");
        assert!(head.headers.contains_key("authorization"));
    }
}
