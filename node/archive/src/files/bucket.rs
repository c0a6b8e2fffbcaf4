//! A target in a bucket of any S3 store. Every request may be repeated, because a name always gets the same content.

mod object_lock;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_digest::Md5;
use cairn_remote::Secret;
use cairn_remote::body::Incoming;
use cairn_remote::s3::{Address, Answer, Ask, Call, Payload, Store, answer};
use cairn_s3::S3Error;
use cairn_s3::client::writes::element;
use cairn_s3::client::{self, Failure, FailureKind, ListingKind};
use cairn_s3::sigv4::SecretKey;
use cairn_world::{Clock, lock};
use futures_util::StreamExt as _;
use http::{HeaderValue, Method, StatusCode};

use super::{Files, Listed, ObjectLock, Page};
use crate::error::Read;
use crate::tasks::joined;
use crate::{ArchiveError, BucketTarget, ErrorKind, Fault};

/// For how long a request is repeated, once the store has answered. Before that, a wrong address must fail quickly.
const PATIENCE: Duration = Duration::from_secs(180);
const FIRST_PATIENCE: Duration = Duration::from_millis(700);
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(40);
/// An attempt fails if neither a slice of its body is sent nor its response arrives for this long.
const STALL: Duration = Duration::from_secs(60);
const SLICE_LEN: usize = 128 << 10;
/// The storage classes whose objects must be restored before a read.
const ARCHIVE_CLASSES: [&str; 2] = ["GLACIER", "DEEP_ARCHIVE"];

type Query<'a> = &'a [(&'static str, &'a str)];

#[derive(Debug)]
pub(crate) struct Bucket {
    target: BucketTarget,
    store: Store,
    clock: Arc<dyn Clock>,
    has_answered: AtomicBool,
    patience: Mutex<Duration>,
    has_archived_files: AtomicBool,
    /// Whether a deletion has only added a delete marker.
    has_added_delete_marker: AtomicBool,
    /// The mode of new locks, if the bucket has Object Lock and the key may read versions.
    lock_mode: OnceLock<&'static str>,
}

#[derive(Clone, Copy)]
enum Request<'a> {
    /// A listing or a setting.
    GetBucket,
    Head,
    Get {
        offset: u64,
        len: usize,
    },
    Put {
        bytes: &'a Bytes,
        md5: &'a str,
    },
    Delete,
}

impl Request<'_> {
    fn failure(self, answer: &Answer) -> Option<Failure> {
        // The bytes of a file can look like anything, but the page of a proxy has neither a range nor an ETag.
        let is_file = matches!(self, Self::Get { .. })
            && (answer.status == StatusCode::PARTIAL_CONTENT
                || (answer.status.is_success() && answer.header("etag").is_some()));
        if is_file { None } else { answer.failure() }
    }
}

fn describe(answer: &Answer) -> String {
    let text = format!("the store {}", answer.refusal());
    text.trim_end_matches(['.', ' ']).to_owned()
}

impl Bucket {
    /// Only the operator names targets, so private addresses are allowed.
    pub(crate) fn new(
        target: &BucketTarget,
        secret: &Secret,
        session_token: Option<&Secret>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, ArchiveError> {
        let address = Address {
            url: &target.endpoint,
            region: &target.region,
            access_key: &target.access_key,
            session_token: session_token.map(Secret::as_str),
            thumbprints: &target.certificates()?,
        };
        let secret = SecretKey::new(secret.as_str());
        let store = Store::new(address, secret, true, Arc::clone(&clock));
        let store = store.map(Store::without_checksums);
        Ok(Self {
            store: store.map_err(|_| ArchiveError::invalid(target, "this is not a valid URL"))?,
            target: target.clone(),
            clock,
            has_answered: AtomicBool::new(false),
            patience: Mutex::new(PATIENCE),
            has_archived_files: AtomicBool::new(false),
            has_added_delete_marker: AtomicBool::new(false),
            lock_mode: OnceLock::new(),
        })
    }

    fn error(&self, kind: ErrorKind, name: &str, why: &str) -> ArchiveError {
        let url = format!("{}/{name}", self.target);
        ArchiveError::new(kind, url.trim_end_matches('/'), why)
    }

    fn refusal(&self, name: &str, answer: &Answer) -> ArchiveError {
        let (why, failure) = (describe(answer), answer.refusal());
        if failure.kind == FailureKind::Full {
            return self.error(ErrorKind::Full, name, &why);
        }
        let error = self.error(ErrorKind::Refused, name, &why);
        match answer.status.as_u16() {
            _ if failure.code == "InvalidObjectState" => error.and(
                "The file is in an archive storage class. Restore the target's objects from that class first",
            ),
            301 | 307 | 400 => error.and("Check the URL and --region"),
            401 | 403 => error.and(
                "Check CAIRN_TARGET_ACCESS_KEY, CAIRN_TARGET_SECRET_KEY and the permissions of that key",
            ),
            404 => error.and("The bucket must exist"),
            _ => error,
        }
    }

    /// The error for a refused change of an existing file.
    fn protection(&self, name: &str, action: &str, answer: &Answer) -> ArchiveError {
        let error = self.error(ErrorKind::Refused, name, &describe(answer));
        error.and(format_args!(
            "The bucket protects the file, or the key lacks the permission {action}"
        ))
    }

    /// Repeats a request until its answer is final.
    async fn send(
        &self,
        name: &str,
        query: Query<'_>,
        request: Request<'_>,
    ) -> Result<Answer, ArchiveError> {
        let (mut first_failure, mut pause) = (None, FIRST_PAUSE);
        loop {
            let (why, told) = match self.attempt(name, query, request).await {
                Ok(answer) => match request.failure(&answer).map(|failure| failure.kind) {
                    Some(FailureKind::Expired) => {
                        let error = self.error(ErrorKind::Expired, name, &describe(&answer));
                        return Err(error.and(
                            "The target's temporary credentials have expired or are not valid",
                        ));
                    }
                    Some(kind) if kind.is_temporary() => {
                        // Throttling shows that the address is right.
                        let is_busy = kind == FailureKind::Throttled;
                        self.has_answered.fetch_or(is_busy, Ordering::Relaxed);
                        (describe(&answer), answer.retry_after(self.clock.wall()))
                    }
                    _ => {
                        self.has_answered.store(true, Ordering::Relaxed);
                        return Ok(answer);
                    }
                },
                Err(why) => (why, None),
            };
            let now = self.clock.monotonic();
            let patience = if self.has_answered.load(Ordering::Relaxed) {
                *lock(&self.patience)
            } else {
                FIRST_PATIENCE
            };
            if now - *first_failure.get_or_insert(now) >= patience {
                return Err(self.error(ErrorKind::Unavailable, name, &why));
            }
            let wait = pause.max(told.unwrap_or_default());
            self.clock.sleep(wait.min(PAUSE_MAX)).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    async fn attempt(
        &self,
        name: &str,
        query: Query<'_>,
        request: Request<'_>,
    ) -> Result<Answer, String> {
        let has_moved = Arc::new(AtomicBool::new(false));
        let mut call = Call {
            bucket: self.target.bucket.clone(),
            key: Some(self.target.key(name)),
            query: query
                .iter()
                .map(|(name, value)| (*name, (*value).to_owned()))
                .collect(),
            ..Call::default()
        };
        match request {
            Request::Get { offset, len } => return self.get(name, query, offset, len).await,
            Request::GetBucket => call.key = None,
            Request::Head => call.method = Method::HEAD,
            Request::Delete => call.method = Method::DELETE,
            Request::Put { bytes, md5 } => {
                let md5 = HeaderValue::try_from(md5).map_err(|error| error.to_string())?;
                call.headers.insert("content-md5", md5);
                (call.method, call.payload) = (Method::PUT, in_slices(bytes, &has_moved));
            }
        }
        let mut answer = self.store.call(call);
        loop {
            tokio::select! {
                answer = &mut answer => return answer,
                () = self.clock.sleep(STALL) => {}
            }
            if !has_moved.swap(false, Ordering::Relaxed) {
                return Err("it does not answer".to_owned());
            }
        }
    }

    async fn get(
        &self,
        name: &str,
        query: Query<'_>,
        offset: u64,
        len: usize,
    ) -> Result<Answer, String> {
        let key = self.target.key(name);
        let range = format!("bytes={offset}-{}", offset + len.max(1) as u64 - 1);
        let ask = Ask {
            bucket: &self.target.bucket,
            key: Some(&key),
            query,
            headers: &[("range", &range)],
            ..Ask::default()
        };
        let response = self.store.attempt(ask).await;
        let (head, body) = response.map_err(|e| e.message().to_owned())?.into_parts();
        let limit = if head.status.is_success() {
            len
        } else {
            SLICE_LEN
        };
        let announced = answer::length(&head.headers).and_then(|len| usize::try_from(len).ok());
        let mut bytes = BytesMut::with_capacity(announced.unwrap_or(0).min(limit));
        let mut body = Incoming::new(body, Arc::clone(&self.clock));
        let broken = |_| "its response broke off or was too slow".to_owned();
        while bytes.len() <= limit
            && let Some(frame) = body.frame().await.map_err(broken)?
        {
            bytes.extend_from_slice(&frame);
        }
        bytes.truncate(limit);
        Ok(Answer {
            status: head.status,
            headers: head.headers,
            body: bytes.freeze(),
            session_token: self.store.session_token(),
        })
    }

    /// Returns a page of the keys that begin with `start`, and the token of the next page.
    async fn page(
        &self,
        kind: ListingKind,
        start: &str,
        options: Query<'_>,
    ) -> Result<(client::Page, Option<String>), ArchiveError> {
        let prefix = self.target.key(start);
        let query =
            client::listing_query(kind, &[options, &[("prefix", prefix.as_str())]].concat());
        let answer = self.send("", &query, Request::GetBucket).await?;
        if answer.failure().is_some() {
            return Err(self.refusal("", &answer));
        }
        let unreadable = |error: S3Error| self.error(ErrorKind::Unavailable, "", error.message());
        let mut listing = client::parse_listing(&answer.body).map_err(unreadable)?;
        let mut classes = listing.objects.iter().map(|one| one.storage_class.as_str());
        let is_archived = classes.any(|class| ARCHIVE_CLASSES.contains(&class));
        self.has_archived_files
            .fetch_or(is_archived, Ordering::Relaxed);
        let token = listing.continuation_token.take();
        Ok((listing.into_page().map_err(unreadable)?, token))
    }

    fn stuck_listing(&self, name: &str) -> ArchiveError {
        self.error(
            ErrorKind::Refused,
            name,
            "the store does not continue its listings",
        )
    }

    async fn read_range(
        &self,
        name: &str,
        query: Query<'_>,
        offset: u64,
        len: usize,
    ) -> Read<BytesMut> {
        let answer = self.send(name, query, Request::Get { offset, len }).await?;
        match answer.status {
            StatusCode::OK if offset > 0 => {
                Err(self.error(ErrorKind::Refused, name, "the store ignores ranges"))
            }
            StatusCode::OK | StatusCode::PARTIAL_CONTENT => Ok(Ok(answer.body.into())),
            StatusCode::RANGE_NOT_SATISFIABLE => Ok(Ok(BytesMut::new())),
            StatusCode::NOT_FOUND if answer.refusal().is_absence() => Ok(Err(Fault::Missing)),
            _ => Err(self.refusal(name, &answer)),
        }
    }

    /// A bucket with Object Lock requires the MD5.
    async fn put(
        &self,
        name: &str,
        query: Query<'_>,
        bytes: &Bytes,
    ) -> Result<Answer, ArchiveError> {
        let hashed = bytes.clone();
        let md5 = joined(tokio::task::spawn_blocking(move || Md5::of(hashed)).await)?;
        let md5 = &STANDARD.encode(md5);
        self.send(name, query, Request::Put { bytes, md5 }).await
    }

    async fn delete(&self, name: &str, version: Option<&str>) -> Result<(), ArchiveError> {
        let query = version.map(|id| ("versionId", id));
        let answer = self.send(name, query.as_slice(), Request::Delete).await?;
        if answer.header("x-amz-delete-marker") == Some("true") {
            self.has_added_delete_marker.store(true, Ordering::Relaxed);
        }
        if answer.failure().is_none() || answer.status == StatusCode::NOT_FOUND {
            return Ok(());
        }
        let action = version.map_or("s3:DeleteObject", |_| "s3:DeleteObjectVersion");
        Err(self.protection(name, action, &answer))
    }

    fn name_of<'k>(&self, key: &'k str) -> Option<&'k str> {
        key.strip_prefix(&self.target.key(""))
    }
}

/// A body that sets a flag whenever the connection takes a slice of it.
fn in_slices(bytes: &Bytes, has_moved: &Arc<AtomicBool>) -> Payload {
    if bytes.len() <= SLICE_LEN {
        return Payload::Whole(bytes.clone());
    }
    let (mut rest, has_moved) = (bytes.clone(), Arc::clone(has_moved));
    let slices = std::iter::from_fn(move || {
        has_moved.store(true, Ordering::Relaxed);
        (!rest.is_empty()).then(|| Ok(rest.split_to(rest.len().min(SLICE_LEN))))
    });
    Payload::Stream(
        bytes.len() as u64,
        futures_util::stream::iter(slices).boxed(),
    )
}

#[boxed]
impl Files for Bucket {
    fn set_patience(&self, patience: Duration) {
        *lock(&self.patience) = patience;
    }

    fn object_lock(&self) -> Option<&dyn ObjectLock> {
        self.lock_mode.get().map(|_| self as &dyn ObjectLock)
    }

    fn has_archived_files(&self) -> bool {
        self.has_archived_files.load(Ordering::Relaxed)
    }

    async fn keeps_removed_files(&self) -> Result<bool, ArchiveError> {
        if self.object_lock().is_some() {
            return Ok(false);
        }
        // The key may lack the permission to read the versioning, and a dry run sees no delete marker.
        if self.has_added_delete_marker.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let answer = self
            .send("", &[("versioning", "")], Request::GetBucket)
            .await?;
        let status = element(&answer.body, "Status");
        Ok(matches!(status.as_deref(), Some("Enabled" | "Suspended")))
    }

    async fn top(&self) -> Result<Vec<String>, ArchiveError> {
        let (page, _) = self
            .page(ListingKind::Objects, "", &[("delimiter", "/")])
            .await?;
        self.detect_object_lock().await?;
        let keys = page.versions.iter().map(|object| &object.key);
        let names = keys
            .chain(&page.common_prefixes)
            .filter_map(|key| self.name_of(key));
        let names = names.map(|name| name.trim_end_matches('/').to_owned());
        Ok(names.filter(|name| !name.is_empty()).collect())
    }

    async fn list(&self, folder: &str, from: Option<String>) -> Result<Page, ArchiveError> {
        let after = from.as_deref().unwrap_or_default();
        if self.object_lock().is_some() {
            return self.list_versioned(folder, after).await;
        }
        let options = [("continuation-token", after)];
        let (page, next) = self
            .page(ListingKind::Objects, &format!("{folder}/"), &options)
            .await?;
        let next = next.filter(|_| page.is_truncated);
        if page.is_truncated && (next.is_none() || next == from) {
            return Err(self.stuck_listing(folder));
        }
        let files = page.versions.iter().filter_map(|object| {
            Some(Listed {
                name: self.name_of(&object.key)?.to_owned(),
                len: object.length,
                modified_ms: object.modified.millis(),
                is_covered: false,
            })
        });
        let files = files.collect();
        Ok(Page { files, next })
    }

    async fn length(&self, name: &str) -> Result<Option<u64>, ArchiveError> {
        let answer = self.send(name, &[], Request::Head).await?;
        match answer.status {
            StatusCode::OK => Ok(Some(answer::length(&answer.headers).unwrap_or(0))),
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(self.refusal(name, &answer)),
        }
    }

    async fn read(&self, name: &str, offset: u64, len: usize) -> Read<BytesMut> {
        self.read_range(name, &[], offset, len).await
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<(), ArchiveError> {
        let answer = self.put(name, &[], &bytes).await?;
        if answer.failure().is_none() {
            return Ok(());
        }
        let refusal = self.refusal(name, &answer);
        // A bucket that replaces no file also refuses the retry of a write whose response was lost.
        match self.read(name, 0, bytes.len() + 1).await {
            Ok(Ok(stored)) if stored == bytes => Ok(()),
            Ok(Ok(_)) if refusal.kind() == ErrorKind::Refused => {
                Err(self.protection(name, "s3:PutObject", &answer))
            }
            // Providers have no common error for a full bucket. The read has shown that the address and the key are right.
            Ok(Err(Fault::Missing)) if refusal.kind() == ErrorKind::Refused => {
                let error = self.error(ErrorKind::Full, name, &describe(&answer));
                Err(error.and("The bucket is full, or the key lacks the permission s3:PutObject"))
            }
            _ => Err(refusal),
        }
    }

    async fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        match self.object_lock() {
            Some(_) => self.remove_versions(name).await,
            None => self.delete(name, None).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_world::real::RealClock;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::task::JoinHandle;

    use super::*;
    use crate::Target;
    use crate::files::Listing;

    pub(super) fn response(status: u16, body: &str) -> String {
        let len = body.len();
        format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {len}\r\n\r\n{body}")
    }

    /// A store that gives these responses in order. Its task returns the heads of the requests.
    pub(super) async fn scripted(
        responses: Vec<String>,
    ) -> (Arc<dyn Files>, JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/b/p", listener.local_addr().unwrap());
        let Ok(Target::Bucket(target)) = Target::parse(&url) else {
            panic!("{url} is a bucket");
        };
        let server = tokio::spawn(async move {
            let mut heads = Vec::new();
            for response in responses {
                let (mut socket, mut head) = (listener.accept().await.unwrap().0, String::new());
                while !head.ends_with("\r\n\r\n") {
                    head.push(socket.read_u8().await.unwrap().into());
                }
                let len = head
                    .lines()
                    .find_map(|line| line.strip_prefix("content-length: "));
                let mut body = vec![0; len.map_or(0, |len| len.parse().unwrap())];
                socket.read_exact(&mut body).await.unwrap();
                socket.write_all(response.as_bytes()).await.unwrap();
                heads.push(head);
            }
            heads
        });
        let bucket = Bucket::new(
            &target,
            &Secret::new("secret"),
            None,
            Arc::new(RealClock::new()),
        );
        (Arc::new(bucket.unwrap()), server)
    }

    #[tokio::test]
    async fn a_listing_is_continued_and_an_outage_is_no_damage() {
        let page = |key: &str, rest: &str| {
            let time = "<LastModified>2026-01-01T00:00:00Z</LastModified>";
            let object = format!("<Key>p/{key}</Key>{time}<ETag>e</ETag><Size>3</Size>");
            response(200, &format!("<R><Contents>{object}</Contents>{rest}</R>"))
        };
        let more =
            "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>";
        let (files, server) = scripted(vec![
            page("index/a", more),
            page("index/b", ""),
            response(503, ""),
            response(206, "abc").replace("abc", "a"),
            response(206, "abc"),
            response(404, ""),
            response(403, ""),
            response(500, ""),
        ])
        .await;
        let listed = Listing::new(&files, "index").all().await.unwrap();
        assert!(
            listed
                .iter()
                .map(|file| &file.name)
                .eq(["index/a", "index/b"])
        );
        assert_eq!(files.read("a", 5, 3).await.unwrap().unwrap(), "abc");
        assert_eq!(files.read("a", 5, 3).await, Ok(Err(Fault::Missing)));
        files.set_patience(Duration::ZERO);
        for kind in [ErrorKind::Refused, ErrorKind::Unavailable] {
            assert_eq!(files.read("a", 5, 3).await.unwrap_err().kind(), kind);
        }
        let heads = server.await.unwrap();
        assert!(heads[1].contains("continuation-token=t"), "{heads:?}");
        assert!(heads[4].starts_with("GET /b/p/a ") && heads[4].contains("bytes=5-7"));
        assert!(!heads[4].contains("checksum-mode"));
    }

    fn error(status: u16, code: &str) -> String {
        response(status, &format!("<Error><Code>{code}</Code></Error>"))
    }

    #[tokio::test]
    async fn retention_is_final_and_a_repeated_write_is_done_if_the_file_is_there() {
        for status in [403, 409] {
            let (refusal, file) = (|| error(status, "Retained"), || response(206, "abc"));
            let (files, _server) =
                scripted(vec![refusal(), refusal(), file(), refusal(), file()]).await;
            assert_eq!(
                files.remove("a").await.unwrap_err().kind(),
                ErrorKind::Refused
            );
            files.write("a", "abc".into()).await.unwrap();
            assert_eq!(
                files.write("a", "xyz".into()).await.unwrap_err().kind(),
                ErrorKind::Refused
            );
        }
    }

    #[tokio::test]
    async fn a_bucket_is_full_if_it_refuses_a_new_file_but_answers_a_read() {
        let missing = || error(404, "NoSuchKey");
        for (status, read, kind) in [
            (403, missing(), ErrorKind::Full),
            (400, missing(), ErrorKind::Full),
            (507, missing(), ErrorKind::Full),
            (403, error(403, "InvalidAccessKeyId"), ErrorKind::Refused),
            (404, error(404, "NoSuchBucket"), ErrorKind::Refused),
        ] {
            let (files, _server) = scripted(vec![error(status, "Anything"), read]).await;
            let refused = files.write("a", "abc".into()).await.unwrap_err();
            assert_eq!(refused.kind(), kind, "{refused}");
        }
    }

    #[tokio::test]
    async fn versioning_is_known_from_the_setting_or_from_a_delete_marker() {
        let marker = "x-amz-delete-marker: true\r\nconnection:";
        let (files, _server) = scripted(vec![
            response(200, "<V><Status>Enabled</Status></V>"),
            response(200, "<V/>"),
            error(403, "AccessDenied"),
            error(500, "InternalError"),
            response(204, "").replace("connection:", marker),
        ])
        .await;
        for keeps in [true, false, false] {
            assert_eq!(files.keeps_removed_files().await, Ok(keeps));
        }
        files.set_patience(Duration::ZERO);
        assert!(files.keeps_removed_files().await.is_err());
        files.remove("a").await.unwrap();
        assert_eq!(files.keeps_removed_files().await, Ok(true));
    }

    #[tokio::test]
    async fn temporary_errors_and_expired_credentials_are_neither_absence_nor_content() {
        for (response, kind) in [
            (error(400, "RequestTimeout"), ErrorKind::Unavailable),
            (error(400, "Throttling"), ErrorKind::Unavailable),
            (error(200, "InternalError"), ErrorKind::Unavailable),
            (response(200, "<html></html>"), ErrorKind::Unavailable),
            (response(404, "404 page not found"), ErrorKind::Unavailable),
            (error(400, "ExpiredToken"), ErrorKind::Expired),
        ] {
            let mut responses = vec![error(404, "NoSuchKey")];
            responses.extend(vec![response; 4]);
            let (files, _server) = scripted(responses).await;
            files.set_patience(Duration::ZERO);
            assert_eq!(files.read("a", 0, 3).await, Ok(Err(Fault::Missing)));
            assert_eq!(files.read("a", 0, 3).await.unwrap_err().kind(), kind);
            assert_eq!(files.list("packs", None).await.unwrap_err().kind(), kind);
            assert_eq!(files.write("a", "a".into()).await.unwrap_err().kind(), kind);
            assert_eq!(files.remove("a").await.unwrap_err().kind(), kind);
        }
    }

    #[tokio::test]
    async fn throttling_archived_files_and_a_missing_bucket_are_no_damage() {
        let listing = |class: &str| {
            let time = "<LastModified>2026-01-01T00:00:00Z</LastModified>";
            let object =
                format!("<Key>p/a</Key>{time}<Size>1</Size><StorageClass>{class}</StorageClass>");
            response(200, &format!("<R><Contents>{object}</Contents></R>"))
        };
        let (files, _server) = scripted(vec![
            error(503, "SlowDown"),
            error(503, "SlowDown"),
            listing("GLACIER_IR"),
            listing("DEEP_ARCHIVE"),
            error(403, "InvalidObjectState"),
            error(404, "NoSuchBucket"),
        ])
        .await;
        for is_archived in [false, true] {
            files.list("packs", None).await.unwrap();
            assert_eq!(files.has_archived_files(), is_archived);
        }
        for advice in ["archive storage class", "The bucket must exist"] {
            let text = files.read("a", 0, 1).await.unwrap_err().to_string();
            assert!(text.contains(advice), "{text}");
        }
    }
}
