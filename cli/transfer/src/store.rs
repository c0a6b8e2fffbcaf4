//! Sends the requests of a transfer, and repeats those that fail on the way.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, Once};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_api::route::{NoContent, Route};
use cairn_digest::{Md5, Sha256};
use cairn_s3::client::{self, Failure, FailureKind, QuickRetries};
use cairn_s3::uri;
use cairn_world::real::{OsEntropy, RealClock};
use cairn_world::{Clock as _, Entropy as _, lock};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::retries::{self, Retry, StoreOutage};
use crate::{Result, TransferError, TransferOutput};

/// After this many attempts the user learns what the command waits for. An unreachable store is reported at once.
const SILENT_ATTEMPTS: u32 = 4;
pub(crate) const NO_HEADERS: &HeaderList = &HeaderList::new();

/// Headers by their names in lower case.
pub type HeaderList = BTreeMap<String, String>;

/// Encodes a value of a query, or a segment of a path.
#[must_use]
pub fn escaped(text: &str) -> String {
    uri::encode(text).into_owned()
}

pub(crate) fn with_md5(mut headers: HeaderList, document: &str) -> HeaderList {
    headers.insert("content-md5".into(), STANDARD.encode(Md5::of(document)));
    headers
}

pub(crate) fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::of(bytes))
}

/// An object, or the prefix of several.
#[derive(Clone, Debug, Default)]
pub struct ObjectName {
    /// The bucket.
    pub bucket: String,
    /// The key, or its beginning.
    pub key: String,
}

impl ObjectName {
    /// Returns the encoded path of the object.
    #[must_use]
    pub fn path(&self) -> String {
        format!("/{}", self.encoded())
    }

    /// Returns the encoded path and query of the object, or of one of its versions.
    #[must_use]
    pub fn path_of_version(&self, version_id: Option<&str>) -> String {
        match version_id {
            Some(id) => format!("{}?versionId={}", self.path(), escaped(id)),
            None => self.path(),
        }
    }

    pub(crate) fn encoded(&self) -> String {
        format!("{}/{}", escaped(&self.bucket), uri::encode_path(&self.key))
    }

    /// Returns the header that lets a request use the chunks of this object from an offset on.
    pub(crate) fn as_base(&self, version_id: Option<&str>, offset: u64) -> HeaderList {
        let version =
            version_id.map_or_else(String::new, |id| format!("versionId={}&", escaped(id)));
        let base = format!("{}?{version}offset={offset}", self.encoded());
        HeaderList::from([("x-cairn-base".into(), base)])
    }

    /// Returns whether it is a whole bucket, or ends with a slash.
    #[must_use]
    pub fn is_folder(&self) -> bool {
        self.key.is_empty() || self.key.ends_with('/')
    }

    /// Returns the folder with this name.
    #[must_use]
    pub fn as_folder(&self) -> Self {
        self.joined(if self.is_folder() { "" } else { "/" })
    }

    pub(crate) fn joined(&self, rest: &str) -> Self {
        Self {
            bucket: self.bucket.clone(),
            key: format!("{}{rest}", self.key),
        }
    }

    pub(crate) fn check_is_object(&self) -> Result<()> {
        if self.is_folder() {
            return Err(TransferError::new(self, "a prefix needs --recursive"));
        }
        Ok(())
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "s3://{}/{}", self.bucket, self.key)
    }
}

/// An object or one of its versions.
pub(crate) struct DeletionTarget {
    pub(crate) object: ObjectName,
    pub(crate) version_id: Option<String>,
}

impl DeletionTarget {
    pub(crate) fn current(object: ObjectName) -> Self {
        Self {
            object,
            version_id: None,
        }
    }
}

impl fmt::Display for DeletionTarget {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.version_id {
            Some(id) => write!(to, "{} (version {id})", self.object),
            None => write!(to, "{}", self.object),
        }
    }
}

/// A request without its signature.
pub struct StoreRequest<'a> {
    /// The method.
    pub method: &'a str,
    /// The encoded path and query.
    pub path: &'a str,
    /// The headers.
    pub headers: &'a HeaderList,
    /// The body.
    pub body: &'a [u8],
    /// The SHA-256 of the body, in hexadecimal.
    pub sha256: &'a str,
}

/// Whether another attempt can help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// No connection was made. That holds for all requests alike.
    Unreachable,
    /// The connection broke or was silent.
    Interrupted,
    /// Another attempt would end the same way, as with an unknown certificate.
    Lasting,
}

/// Why a request got no answer.
#[derive(Debug)]
pub struct LineFault {
    /// Whether another attempt can help.
    pub kind: FaultKind,
    /// The cause.
    pub why: String,
}

/// The connections to a store.
pub trait StoreLine: Sync {
    /// Signs a request and sends it once.
    ///
    /// # Errors
    /// No complete answer has arrived.
    fn exchange(&self, request: &StoreRequest<'_>) -> Result<StoreAnswer, LineFault>;
}

/// A complete answer.
pub struct StoreAnswer {
    /// The status.
    pub status: u16,
    /// The headers.
    pub headers: HeaderList,
    /// The body.
    pub body: Vec<u8>,
}

impl StoreAnswer {
    pub(crate) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Whether another attempt can get another answer.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        self.failure().is_some_and(|one| one.kind.is_temporary())
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// Returns the failure in an answer whose body is not an object, also if its status is 200.
    pub(crate) fn failure(&self) -> Option<Failure> {
        Failure::find(self.status, |name| self.header(name), &self.body)
    }

    fn retry_of(&self, request: &StoreRequest<'_>) -> Retry {
        // The bytes of an object can look like an error.
        let is_content = self.status == 206
            || self.headers.contains_key("etag")
            || request.path.starts_with("/cas/chunks/");
        if request.method == "GET" && self.is_success() && is_content {
            return Retry::Never;
        }
        let failure = self.failure();
        failure.as_ref().map_or(Retry::Never, Retry::after)
    }

    pub(crate) fn etag(&self) -> Result<String> {
        let etag = self.headers.get("etag");
        let etag = etag.ok_or_else(|| TransferError::new("the answer", "it lacks the ETag"))?;
        Ok(etag.trim_matches('"').to_owned())
    }

    pub(crate) fn json(&self, pointer: &str) -> Option<Value> {
        let document: Value = serde_json::from_slice(&self.body).ok()?;
        document.pointer(pointer).cloned()
    }

    /// Returns the error in the body, which is JSON or XML.
    #[must_use]
    pub fn refusal(&self) -> TransferError {
        let failure = Failure::read(self.status, |name| self.header(name), &self.body);
        if failure.code.is_empty() {
            let why = format!("status {}. {}", self.status, failure.message);
            return TransferError::new("an unexpected response", why.trim_end_matches(['.', ' ']));
        }
        TransferError {
            is_final: failure.kind == FailureKind::Full
                || ((400..500).contains(&self.status) && !failure.kind.is_temporary()),
            ..TransferError::new(failure.code, failure.message)
        }
    }

    pub(crate) fn success(self) -> Result<Self> {
        if self.is_success() {
            Ok(self)
        } else {
            Err(self.refusal())
        }
    }

    /// Checks an answer that has no document. The page of a proxy can have the status 200, but has a body.
    pub(crate) fn confirmation(&self) -> Result<()> {
        if self.is_success() && self.body.trim_ascii().is_empty() {
            Ok(())
        } else {
            Err(self.refusal())
        }
    }

    /// Checks the answer to a DELETE, whose status tells it from the page of a proxy.
    pub(crate) fn deletion(&self) -> Result<()> {
        if self.status == 204 {
            Ok(())
        } else {
            Err(self.refusal())
        }
    }

    /// Returns the XML document with this root. The status 200 also comes with late errors and with pages of proxies.
    pub(crate) fn xml(&self, root: &str) -> Result<&[u8]> {
        let found = client::complete_root(&self.body);
        if self.is_success() && found.is_some_and(|name| name.rsplit(':').next() == Some(root)) {
            Ok(&self.body)
        } else {
            Err(self.refusal())
        }
    }

    /// Reads the XML document with this root.
    pub(crate) fn document<T: DeserializeOwned>(&self, root: &str) -> Result<T> {
        quick_xml::de::from_reader(self.xml(root)?)
            .map_err(|error| TransferError::new("the answer", error))
    }
}

/// What holds for all requests of a command.
#[derive(Clone, Default)]
pub struct StoreOptions {
    /// For how long a failed request is repeated.
    pub retry_for: Duration,
    /// How often a request is sent at most.
    pub attempts_max: Option<u32>,
    /// The time at which the bucket is read.
    pub as_of: Option<String>,
    /// Whether the past is read although versions from that time may be gone.
    pub allows_incomplete: bool,
    /// The version that is read.
    pub version_id: Option<String>,
}

/// A store whose requests are repeated.
pub struct RemoteStore<'a> {
    line: &'a dyn StoreLine,
    pub(crate) output: &'a dyn TransferOutput,
    options: StoreOptions,
    clock: RealClock,
    outage: Mutex<StoreOutage>,
    waiting_noted: Once,
}

impl<'a> RemoteStore<'a> {
    /// Sends nothing yet.
    pub fn new(
        line: &'a dyn StoreLine,
        output: &'a dyn TransferOutput,
        options: StoreOptions,
    ) -> Self {
        Self {
            line,
            output,
            options,
            clock: RealClock::new(),
            outage: Mutex::default(),
            waiting_noted: Once::new(),
        }
    }

    pub(crate) fn as_of(&self) -> Option<&str> {
        self.options.as_of.as_deref()
    }

    /// Returns the same store for requests that do not read the past.
    pub(crate) fn in_present(&self) -> Self {
        let options = StoreOptions {
            as_of: None,
            ..self.options.clone()
        };
        Self::new(self.line, self.output, options)
    }

    /// Returns the same store without the version or the time, which select the source of a copy.
    pub(crate) fn for_destination(&self) -> Self {
        let mut store = self.in_present();
        store.options.version_id = None;
        store
    }

    /// Returns whether the store says at the first attempt that an object does not exist.
    pub fn lacks(&self, object: &ObjectName) -> bool {
        let found = self.send_at_most(1, "HEAD", &self.path_to_read(object), NO_HEADERS, &[]);
        found.is_ok_and(|answer| answer.status == 404)
    }

    /// Returns the path that reads an object. Further parameters can be appended.
    pub(crate) fn path_to_read(&self, object: &ObjectName) -> String {
        match &self.options.version_id {
            Some(id) => format!("{}?versionId={}&", object.path(), escaped(id)),
            None => format!("{}?", object.path()),
        }
    }

    /// Returns the version that the user has asked for, by its ID or by a time at which the store has `found` it.
    /// Naming the current version would need another permission.
    pub fn asked_version<'s>(&'s self, found: Option<&'s str>) -> Option<&'s str> {
        let by_time = found.filter(|_| self.options.as_of.is_some());
        self.options.version_id.as_deref().or(by_time)
    }

    pub(crate) fn is_given_up(&self) -> bool {
        lock(&self.outage).is_lasting()
    }

    /// Sends a request until it gets an answer that another attempt would not change.
    pub(crate) fn send(
        &self,
        method: &str,
        path: &str,
        headers: &HeaderList,
        body: &[u8],
    ) -> Result<StoreAnswer> {
        self.send_at_most(u32::MAX, method, path, headers, body)
    }

    /// Sends an XML document with the `Content-MD5` that AWS demands for most of them.
    pub(crate) fn send_document(
        &self,
        method: &str,
        path: &str,
        document: &str,
    ) -> Result<StoreAnswer> {
        let headers = with_md5(HeaderList::new(), document);
        self.send(method, path, &headers, document.as_bytes())
    }

    /// Calls a route of the JSON API that takes no document.
    pub(crate) fn request<R: Route<Request = NoContent>>(&self, route: R) -> Result<StoreAnswer> {
        self.send(
            R::DECLARATION.method.name(),
            &route.target(),
            NO_HEADERS,
            &[],
        )
    }

    /// Calls a route of the JSON API with a document.
    pub(crate) fn submit<R: Route<Request: Serialize>>(
        &self,
        route: R,
        document: &R::Request,
    ) -> Result<StoreAnswer> {
        let body = serde_json::to_vec(document)
            .map_err(|error| TransferError::new("the request", error))?;
        self.send(
            R::DECLARATION.method.name(),
            &route.target(),
            NO_HEADERS,
            &body,
        )
    }

    /// Also limits the number of attempts, for a request that the transfer can do without.
    pub(crate) fn send_at_most(
        &self,
        attempts_max: u32,
        method: &str,
        path: &str,
        headers: &HeaderList,
        body: &[u8],
    ) -> Result<StoreAnswer> {
        self.send_hashed(attempts_max, method, path, headers, (body, &sha256(body)))
    }

    /// Like [`Self::send_at_most`], for a body whose SHA-256 is known.
    pub(crate) fn send_hashed(
        &self,
        attempts_max: u32,
        method: &str,
        path: &str,
        headers: &HeaderList,
        (body, sha256): (&[u8], &str),
    ) -> Result<StoreAnswer> {
        let mut headers = headers.clone();
        if let Some(time) = &self.options.as_of
            && !path.starts_with("/cas/chunks/")
        {
            headers.insert("x-cairn-as-of".into(), time.clone());
            if self.options.allows_incomplete {
                headers.insert(cairn_s3::as_of::ALLOW_INCOMPLETE.into(), "true".into());
            }
        }
        let request = StoreRequest {
            method,
            path: path.trim_end_matches(['?', '&']),
            headers: &headers,
            body,
            sha256,
        };
        let mut first_failure = None;
        let mut attempts = 0;
        let mut quick = QuickRetries::new(self.clock.monotonic());
        let may_repeat = attempts_max > 1
            && self.options.attempts_max != Some(1)
            && !self.options.retry_for.is_zero();
        loop {
            let mut asked = None;
            let mut kind = FaultKind::Interrupted;
            let error = match self.line.exchange(&request) {
                Ok(answer) => {
                    let retry = answer.retry_of(&request);
                    if let Retry::Briefly(pause) = retry
                        && may_repeat
                        && let Some(pause) = quick.pause(self.clock.monotonic(), pause)
                    {
                        std::thread::sleep(pause);
                        continue;
                    }
                    if retry != Retry::Patiently {
                        *lock(&self.outage) = StoreOutage::default();
                        return Ok(answer);
                    }
                    let header = answer.header("retry-after");
                    asked = header.and_then(|text| client::retry_after(text, self.clock.wall()));
                    answer.refusal()
                }
                Err(fault) => {
                    kind = fault.kind;
                    TransferError::new("the request failed", fault.why)
                }
            };
            attempts += 1;
            if kind == FaultKind::Lasting || attempts == attempts_max {
                return Err(error);
            }
            let now = self.clock.monotonic();
            let began = *first_failure.get_or_insert(now);
            let most = self.options.attempts_max;
            let left = if most.is_some_and(|most| attempts >= most) {
                Duration::ZERO
            } else {
                self.options.retry_for.saturating_sub(now - began)
            };
            let Some(pause) = retries::pause(attempts, asked, left, OsEntropy.next_u64()) else {
                lock(&self.outage).add(began, now, kind == FaultKind::Unreachable);
                return Err(error);
            };
            if attempts == SILENT_ATTEMPTS || kind == FaultKind::Unreachable {
                let text = format!("{error} (trying again for {} s)", left.as_secs());
                self.waiting_noted.call_once(|| self.output.note(&text));
            }
            std::thread::sleep(pause);
        }
    }
}
