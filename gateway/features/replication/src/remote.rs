//! The S3 operations on a destination.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_digest::Md5;
use cairn_objects::VersionId;
use cairn_remote::s3::{Answer, Call, Payload};
use cairn_s3::client::writes::{self, StoredPart, element};
use cairn_s3::client::{ListingKind, Page, StoredVersion, listing_query, parse_page};
use cairn_service::replication::route::ROUTE_HEADER;
use cairn_world::{Clock, lock};
use http::{HeaderMap, HeaderValue, Method};

use crate::fault::{CopyFault, FaultKind};
use crate::line::StoreLine;
use crate::presence::{KnownDamage, KnownVersions};

/// The versions in the first page of a listing. Most keys have fewer, and the rest of a page belongs to other keys.
const FIRST_PAGE: usize = 8;
/// The versions in later pages.
const PAGE: usize = 1_000;

/// What the requests for a destination have in common.
#[derive(Debug)]
pub(crate) struct SendPermit {
    pub(crate) clock: Arc<dyn Clock>,
    /// Until when requests may be sent, by the monotonic clock.
    pub(crate) until: Mutex<Duration>,
    /// Rises whenever the destination takes data.
    pub(crate) moved: Arc<AtomicU64>,
    pause: Mutex<Option<Pause>>,
    /// Whether a command waits for the requests. Nothing else would repeat them.
    is_for_command: bool,
}

/// A time without requests, which the destination has asked for with `Retry-After`.
#[derive(Debug)]
struct Pause {
    until: Duration,
    cause: CopyFault,
}

impl SendPermit {
    pub(crate) fn new(clock: &Arc<dyn Clock>, until: Duration) -> Self {
        Self {
            clock: Arc::clone(clock),
            until: Mutex::new(until),
            moved: Arc::default(),
            pause: Mutex::default(),
            is_for_command: false,
        }
    }

    pub(crate) fn for_command(clock: &Arc<dyn Clock>) -> Self {
        Self {
            is_for_command: true,
            ..Self::new(clock, Duration::MAX)
        }
    }

    /// Returns for how much longer the destination wants no requests.
    pub(crate) fn remaining_pause(&self) -> Duration {
        let until = lock(&self.pause).as_ref().map(|pause| pause.until);
        until
            .unwrap_or_default()
            .saturating_sub(self.clock.monotonic())
    }

    fn pause_for(&self, wait: Duration, cause: &CopyFault) {
        let until = self.clock.monotonic() + wait;
        let mut pause = lock(&self.pause);
        if pause.as_ref().is_none_or(|pause| pause.until < until) {
            *pause = Some(Pause {
                until,
                cause: cause.clone(),
            });
        }
    }

    /// Checks that a request may be sent now.
    fn check(&self) -> Result<(), CopyFault> {
        let now = self.clock.monotonic();
        if now > *lock(&self.until) {
            let message = "The gateway has not stored its position for too long.";
            return Err(CopyFault::new(
                FaultKind::Busy,
                "ServiceUnavailable",
                message,
            ));
        }
        match lock(&self.pause).as_ref() {
            Some(pause) if now < pause.until => Err(pause.cause.clone()),
            _ => Ok(()),
        }
    }
}

/// A destination.
#[derive(Clone, Debug)]
pub(crate) struct RemoteBucket<'a> {
    pub(crate) line: Arc<StoreLine>,
    pub(crate) permit: &'a SendPermit,
    pub(crate) bucket: &'a str,
    /// The account that must own the bucket.
    pub(crate) account: Option<&'a str>,
    /// The route of the change that the requests send.
    pub(crate) route: Option<String>,
}

/// Adds a header, unless no header can have this value.
pub(crate) fn set(headers: &mut HeaderMap, name: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        headers.insert(name, value);
    }
}

/// Adds the header `Content-MD5`.
pub(crate) fn set_md5(headers: &mut HeaderMap, md5: &[u8]) {
    set(headers, "content-md5", &STANDARD.encode(md5));
}

/// Returns the ID of the version that an answer is about. A bucket whose versioning is suspended names none.
pub(crate) fn version_id(answer: &Answer) -> String {
    let named = answer.header("x-amz-version-id");
    let named = named.filter(|id| (1..=cairn_model::limits::KEY_LEN_MAX).contains(&id.len()));
    named.unwrap_or(VersionId::NULL).to_owned()
}

/// Returns the ETag of an answer, without quotes.
pub(crate) fn etag(answer: &Answer) -> &str {
    answer.header("etag").unwrap_or_default().trim_matches('"')
}

/// The headers that ask Cairn about known damage. Other stores ignore them.
fn check_data() -> HeaderMap {
    let mut headers = HeaderMap::new();
    set(&mut headers, "prefer", "cairn-check-data");
    headers
}

fn damage(answer: &Answer) -> KnownDamage {
    match answer.header("x-cairn-data") {
        None => KnownDamage::NotReported,
        Some("readable") => KnownDamage::Absent,
        Some(_) => KnownDamage::Possible,
    }
}

/// Returns a request for an object.
pub(crate) fn call(method: Method, key: &str, query: &[(&'static str, &str)]) -> Call {
    let query = query
        .iter()
        .map(|(name, value)| (*name, (*value).to_owned()));
    Call {
        method,
        key: Some(key.to_owned()),
        query: query.collect(),
        ..Call::default()
    }
}

impl RemoteBucket<'_> {
    /// Sends a request. A refusal is an error.
    pub(crate) async fn send(&self, mut call: Call) -> Result<Answer, CopyFault> {
        self.bucket.clone_into(&mut call.bucket);
        if let Some(account) = self.account {
            set(&mut call.headers, "x-amz-expected-bucket-owner", account);
        }
        if let Some(route) = &self.route {
            set(&mut call.headers, ROUTE_HEADER, route);
        }
        let wait = self.line.admit(&call);
        if !wait.is_zero() {
            self.permit.clock.sleep(wait).await;
        }
        self.permit.check()?;
        let is_write = call.method == Method::PUT;
        let answer = if self.permit.is_for_command {
            self.line.call_with_retries(call).await
        } else {
            self.line.call(call, &self.permit.moved).await
        };
        let answer = answer.map_err(|why| CopyFault::unanswered(&why))?;
        if let Some(failure) = answer.failure() {
            let fault = CopyFault::of_failure(&failure);
            if let Some(wait) = answer.retry_after(self.permit.clock.wall()) {
                self.permit.pause_for(wait, &fault);
            }
            return Err(fault);
        }
        self.permit
            .moved
            .fetch_add(is_write.into(), Ordering::Relaxed);
        Ok(answer)
    }

    /// Reads a setting of the bucket.
    pub(crate) async fn setting(&self, parameter: &'static str) -> Result<Answer, CopyFault> {
        let read = self.send(Call {
            query: vec![(parameter, String::new())],
            ..Call::default()
        });
        read.await
    }

    /// Describes a version, or the current object. Returns `None` if there is none.
    pub(crate) async fn head(
        &self,
        key: &str,
        version: Option<&str>,
    ) -> Result<Option<Answer>, CopyFault> {
        let version = version.map(|id| ("versionId", id));
        let mut head = call(Method::HEAD, key, version.as_slice());
        set(&mut head.headers, "x-amz-checksum-mode", "ENABLED");
        match self.send(head).await {
            Ok(answer) => Ok(Some(answer)),
            Err(fault) if matches!(fault.status, 404 | 405) => Ok(None),
            Err(fault) => Err(fault),
        }
    }

    async fn list(
        &self,
        prefix: &str,
        length: usize,
        (key_marker, version_marker): (&str, &str),
        headers: HeaderMap,
    ) -> Result<(Page, Answer), CopyFault> {
        let length = length.to_string();
        let parameters = [
            ("key-marker", key_marker),
            ("max-keys", length.as_str()),
            ("prefix", prefix),
            ("version-id-marker", version_marker),
        ];
        let query = listing_query(ListingKind::Versions, &parameters);
        let listed = self.send(Call {
            key: None,
            headers,
            ..call(Method::GET, "", &query)
        });
        let answer = listed.await?;
        let page =
            parse_page(&answer.body).map_err(|error| CopyFault::unanswered(error.message()))?;
        Ok((page, answer))
    }

    /// Lists one page of the versions with a prefix, from the key that follows `after` on.
    pub(crate) async fn page_after(
        &self,
        prefix: &str,
        after: &str,
    ) -> Result<KnownVersions, CopyFault> {
        // MinIO refuses a marker without the prefix.
        let after = if after.starts_with(prefix) { after } else { "" };
        let (page, answer) = self.list(prefix, PAGE, (after, ""), check_data()).await?;
        let mut known = KnownVersions::new(page.versions);
        known.damage = damage(&answer);
        Ok(known)
    }

    /// Returns whether the destination knows that it cannot read the data of a version.
    pub(crate) async fn is_unreadable(&self, key: &str, version: &str) -> Result<bool, CopyFault> {
        let head = self.send(Call {
            headers: check_data(),
            ..call(Method::HEAD, key, &[("versionId", version)])
        });
        Ok(damage(&head.await?) == KnownDamage::Possible)
    }

    /// Lists the versions of a key from the newest on: at most `most`, and only those that are newer than `until`.
    pub(crate) async fn versions(
        &self,
        key: &str,
        until: Option<&str>,
        most: usize,
    ) -> Result<Vec<StoredVersion>, CopyFault> {
        let mut versions: Vec<StoredVersion> = Vec::new();
        loop {
            let after = versions.last().and_then(|last| last.version_id.clone());
            let length = if after.is_some() { PAGE } else { FIRST_PAGE };
            let markers = after.as_deref().map_or(("", ""), |after| (key, after));
            let (page, _) = self.list(key, length, markers, HeaderMap::new()).await?;
            let goes_on =
                page.is_truncated && page.versions.last().is_some_and(|last| last.key == key);
            for mut version in page.versions.into_iter().filter(|one| one.key == key) {
                let id = version
                    .version_id
                    .get_or_insert_with(|| VersionId::NULL.to_owned());
                if until == Some(id.as_str()) || versions.len() >= most {
                    return Ok(versions);
                }
                versions.push(version);
            }
            if !goes_on {
                return Ok(versions);
            }
        }
    }

    /// Returns the ID of the newest version of a key, which can be a delete marker.
    pub(crate) async fn newest_id(&self, key: &str) -> Result<Option<String>, CopyFault> {
        let mut newest = self.versions(key, None, 1).await?;
        Ok(newest.pop().and_then(|version| version.version_id))
    }

    /// Writes a delete marker if the current object has this ETag. Returns its ID, or `None` if there is another object.
    pub(crate) async fn mark_deleted(
        &self,
        key: &str,
        etag: Option<&str>,
    ) -> Result<Option<String>, CopyFault> {
        let mut deletion = call(Method::DELETE, key, &[]);
        if let Some(etag) = etag {
            set(&mut deletion.headers, "if-match", &format!("\"{etag}\""));
        }
        let answer = match self.send(deletion).await {
            Err(fault) if fault.status == 412 || fault.code == "NoSuchKey" => return Ok(None),
            // The store has no conditional deletions.
            Err(fault) if fault.status == 501 => self.send(call(Method::DELETE, key, &[])).await?,
            answer => answer?,
        };
        Ok(Some(version_id(&answer)))
    }

    /// Replaces the tags, the lock or the access control list of a version.
    pub(crate) async fn put_document(
        &self,
        key: &str,
        version: &str,
        parameter: &'static str,
        document: Bytes,
        mut headers: HeaderMap,
    ) -> Result<(), CopyFault> {
        set_md5(&mut headers, &Md5::of(&document));
        let put = self.send(Call {
            headers,
            payload: Payload::Whole(document),
            ..call(Method::PUT, key, &[(parameter, ""), ("versionId", version)])
        });
        put.await.map(drop)
    }

    /// Creates a multipart upload, and returns its ID.
    pub(crate) async fn create_upload(
        &self,
        key: &str,
        headers: HeaderMap,
    ) -> Result<String, CopyFault> {
        let created = self.send(Call {
            headers,
            ..call(Method::POST, key, &[("uploads", "")])
        });
        let id = writes::upload_id(&created.await?.body);
        id.ok_or_else(|| CopyFault::unanswered("its answer has no upload ID"))
    }

    /// Sends the completion of an upload. Returns an answer that names the new version, if the store gives it an ID.
    pub(crate) async fn complete_upload(
        &self,
        key: &str,
        completion: Call,
    ) -> Result<Answer, CopyFault> {
        let answer = self.send(completion).await?;
        let Some(completed) = writes::completed_etag(&answer.body) else {
            let message =
                "The destination has answered the completion of the upload without a result.";
            return Err(CopyFault::new(
                FaultKind::Passing,
                "IncompleteAnswer",
                message,
            ));
        };
        if version_id(&answer) != VersionId::NULL {
            return Ok(answer);
        }
        // A store that sends its headers early may not know the ID yet.
        let current = self.head(key, None).await?;
        Ok(current
            .filter(|current| etag(current) == completed)
            .unwrap_or(answer))
    }

    /// Lists the parts of an upload.
    pub(crate) async fn parts(
        &self,
        key: &str,
        upload: &str,
    ) -> Result<Vec<StoredPart>, CopyFault> {
        let mut parts: Vec<StoredPart> = Vec::new();
        loop {
            let after = parts.last().map_or(0, |last| last.number);
            let query = [
                ("uploadId", upload),
                ("part-number-marker", &after.to_string()),
            ];
            let page = self.send(call(Method::GET, key, &query)).await?.body;
            let is_new = |part: &StoredPart| {
                (after + 1..=cairn_model::limits::PARTS_MAX).contains(&part.number)
            };
            parts.extend(writes::stored_parts(&page).into_iter().filter(is_new));
            let has_moved = parts.last().is_some_and(|last| last.number > after);
            if !has_moved || element(&page, "IsTruncated").as_deref() != Some("true") {
                return Ok(parts);
            }
        }
    }

    /// Aborts an upload. If that fails, the upload is left to the lifecycle rules of the destination.
    pub(crate) async fn abort(&self, key: &str, upload: &str) {
        let aborted = self.send(call(Method::DELETE, key, &[("uploadId", upload)]));
        if let Err(fault) = aborted.await {
            tracing::debug!(%fault, "an upload in a destination could not be aborted");
        }
    }
}
