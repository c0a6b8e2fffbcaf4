//! A bucket in another store, from which tests import. It runs on loopback.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex, MutexGuard};

use cairn_digest::Md5;
use cairn_s3::Timestamp;
use cairn_s3::digest::multipart_etag;

use super::{Reply, listen};

/// A version of an object in its parts, and when it was written. A delete marker has none.
#[derive(Clone)]
struct Object {
    /// The parts by their numbers.
    parts: BTreeMap<u32, String>,
    modified: Timestamp,
    /// Further lines for the head of its answers.
    headers: String,
    tags: String,
    /// Whether listings show the class `GLACIER`.
    is_in_archive: bool,
    is_restored: bool,
    /// An ETag that is not made of the MD5s of the parts.
    other_etag: Option<String>,
}

/// A refusal of requests whose first line contains a text.
struct Trouble {
    text: String,
    status: u16,
    /// Further lines for the head of the answer.
    headers: String,
    /// How often it is still given.
    times: usize,
}

#[derive(Default)]
struct State {
    /// The versions of each key, from the oldest to the newest. Their IDs are numbers from 1 on.
    objects: BTreeMap<String, Vec<Object>>,
    has_versions: bool,
    /// The settings of the bucket by their parameters.
    settings: BTreeMap<String, String>,
    troubles: Vec<Trouble>,
    /// An object that appears after the listing that follows the survey.
    next: Option<(String, Object)>,
    is_surveyed: bool,
    /// The `Date` of the responses.
    date: Option<Timestamp>,
    /// Whether the responses name MinIO as their server.
    names_minio: bool,
}

/// The bucket `photos`.
pub(crate) struct OldBucket {
    pub(crate) url: String,
    state: Arc<Mutex<State>>,
}

impl OldBucket {
    /// Starts a store. Each object contains its key.
    pub(crate) async fn start(keys: &[&str], has_versions: bool) -> Self {
        let state = Arc::new(Mutex::new(State {
            has_versions,
            ..State::default()
        }));
        let shared = Arc::clone(&state);
        let answer = move |head: &str, _: &str| {
            let mut state = shared.lock().unwrap();
            let mut reply = state.answer(head);
            // Only a store that is known to have quotas is asked for them.
            if state.settings.contains_key("quota") {
                reply.headers.push_str("Server: Cairn\r\n");
            }
            if state.names_minio {
                reply.headers.push_str("Server: MinIO\r\n");
            }
            if let Some(date) = state.date {
                write!(reply.headers, "Date: {}\r\n", date.to_http_date()).unwrap();
            }
            reply
        };
        let address = listen(answer).await;
        let bucket = Self {
            url: format!("http://{address}"),
            state,
        };
        for key in keys {
            bucket.put(key, &[key], 1_000);
        }
        bucket
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn put(&self, key: &str, parts: &[&str], millis: u64) {
        let object = object(parts, millis);
        self.state().objects.insert(key.to_owned(), vec![object]);
    }

    pub(crate) fn name_minio(&self) {
        self.state().names_minio = true;
    }

    pub(crate) fn set_date(&self, millis: u64) {
        self.state().date = Some(Timestamp::from_millis(millis));
    }

    /// Adds versions to a key. One without content is a delete marker.
    pub(crate) fn add(&self, key: &str, versions: &[(&str, u64)]) {
        let versions = versions.iter().map(|(content, millis)| match *content {
            "" => object(&[], *millis),
            content => object(&[content], *millis),
        });
        let mut state = self.state();
        let known = state.objects.entry(key.to_owned()).or_default();
        known.extend(versions);
    }

    /// Gives the parts of an object other numbers.
    pub(crate) fn renumber(&self, key: &str, numbers: &[u32]) {
        self.newest(key, |object| {
            let parts = std::mem::take(&mut object.parts).into_values();
            object.parts = numbers.iter().copied().zip(parts).collect();
        });
    }

    pub(crate) fn set_etag(&self, key: &str, etag: &str) {
        self.newest(key, |object| object.other_etag = Some(etag.to_owned()));
    }

    /// Adds a line to the head of the answers about an object.
    pub(crate) fn describe(&self, key: &str, name: &str, value: &str) {
        self.newest(key, |object| {
            write!(object.headers, "{name}: {value}\r\n").unwrap();
        });
    }

    /// Replaces the only tag of an object.
    pub(crate) fn tag(&self, key: &str, value: &str) {
        self.newest(key, |object| value.clone_into(&mut object.tags));
    }

    /// Moves the newest version of a key to the archive, from which it can be read only if it is restored.
    pub(crate) fn archive(&self, key: &str, is_restored: bool) {
        self.newest(key, |object| {
            (object.is_in_archive, object.is_restored) = (true, is_restored);
        });
    }

    fn newest(&self, key: &str, change: impl Fn(&mut Object)) {
        let mut state = self.state();
        change(state.objects.get_mut(key).unwrap().last_mut().unwrap());
    }

    /// Removes the newest version of a key.
    pub(crate) fn remove(&self, key: &str) {
        self.state().objects.get_mut(key).unwrap().pop().unwrap();
    }

    /// Gives the bucket a setting, which is read with this parameter.
    pub(crate) fn set(&self, parameter: &str, document: &str) {
        let (parameter, document) = (parameter.to_owned(), document.to_owned());
        self.state().settings.insert(parameter, document);
    }

    /// Ends all refusals.
    pub(crate) fn recover(&self) {
        self.state().troubles.clear();
    }

    /// Replaces an object right after the next listing that follows the survey of an import.
    pub(crate) fn put_after_listing(&self, key: &str, parts: &[&str], millis: u64) {
        self.state().next = Some((key.to_owned(), object(parts, millis)));
    }

    /// Refuses the next `times` requests whose first line contains a text.
    pub(crate) fn refuse(&self, text: &str, status: u16, times: usize) {
        self.state().troubles.push(Trouble {
            text: text.to_owned(),
            status,
            headers: String::new(),
            times,
        });
    }

    /// Sends no final response to requests whose first line contains a text. A client keeps waiting after the status 102.
    pub(crate) fn hang(&self, text: &str) {
        self.refuse(text, 102, usize::MAX);
    }

    /// As [`OldBucket::refuse`], for a store that is too busy and asks to wait for some seconds.
    pub(crate) fn be_busy(&self, text: &str, seconds: u64, times: usize) {
        self.state().troubles.push(Trouble {
            text: text.to_owned(),
            status: 503,
            headers: format!("retry-after: {seconds}\r\n"),
            times,
        });
    }
}

fn object(parts: &[&str], millis: u64) -> Object {
    let parts = parts.iter().map(|part| (*part).to_owned());
    Object {
        parts: (1..).zip(parts).collect(),
        modified: Timestamp::from_millis(millis),
        headers: String::new(),
        tags: String::new(),
        is_in_archive: false,
        is_restored: false,
        other_etag: None,
    }
}

impl Object {
    fn etag(&self) -> String {
        if let Some(etag) = &self.other_etag {
            return etag.clone();
        }
        let digests: Vec<[u8; 16]> = self.parts.values().map(Md5::of).collect();
        match digests.as_slice() {
            [whole] => hex::encode(whole),
            digests => multipart_etag(digests),
        }
    }

    /// Returns the entry in a listing. One without IDs has no delete markers.
    fn listed(&self, key: &str, id: Option<usize>) -> String {
        let element = match (id, self.parts.is_empty()) {
            (Some(_), true) => "DeleteMarker",
            (Some(_), false) => "Version",
            (None, true) => return String::new(),
            (None, false) => "Contents",
        };
        let id = id.map(|id| format!("<VersionId>{id}</VersionId>"));
        let id = id.unwrap_or_default();
        let length: usize = self.parts.values().map(String::len).sum();
        let (etag, modified) = (self.etag(), self.modified.to_iso8601());
        let class = if self.is_in_archive {
            "GLACIER"
        } else {
            "STANDARD"
        };
        format!(
            "<{element}><Key>{key}</Key>{id}<LastModified>{modified}</LastModified>\
             <ETag>{etag}</ETag><Size>{length}</Size><StorageClass>{class}</StorageClass></{element}>"
        )
    }
}

impl State {
    fn answer(&mut self, head: &str) -> Reply {
        let line = head.lines().next().unwrap();
        let troubles = self.troubles.iter_mut();
        // The refusal of a download does not extend to the tags.
        let spares = |text: &str| {
            line.contains("tagging")
                && text.starts_with("GET /photos/")
                && !text.contains("tagging")
        };
        let mut troubles =
            troubles.filter(|one| one.times > 0 && line.contains(&one.text) && !spares(&one.text));
        if let Some(trouble) = troubles.next() {
            trouble.times -= 1;
            return Reply {
                status: trouble.status,
                headers: trouble.headers.clone(),
                body: String::new(),
            };
        }
        let target = line.split(' ').nth(1).unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        if path.starts_with("/minio/admin/") || path == "/v1/buckets/photos/usage" {
            let quota = self.settings.get("quota").map_or("{}", String::as_str);
            return (200, quota.to_owned()).into();
        }
        match path.strip_prefix("/photos/") {
            Some(key) => self.object(key, query, head),
            None => self.bucket(query),
        }
    }

    fn object(&self, key: &str, query: &str, head: &str) -> Reply {
        let versions = self.objects.get(key).map(Vec::as_slice).unwrap_or_default();
        let object = match parameter(query, "versionId").parse::<usize>() {
            Ok(id) => versions.get(id - 1),
            Err(_) => versions.last(),
        };
        let Some(object) = object.filter(|object| !object.parts.is_empty()) else {
            return (404, String::new()).into();
        };
        if query.split('&').any(|one| one.starts_with("tagging")) {
            let tag = format!("<Tag><Key>team</Key><Value>{}</Value></Tag>", object.tags);
            let tag = if object.tags.is_empty() { "" } else { &tag };
            return (200, format!("<Tagging><TagSet>{tag}</TagSet></Tagging>")).into();
        }
        if object.is_in_archive && !object.is_restored && head.starts_with("GET") {
            let error = "<Error><Code>InvalidObjectState</Code></Error>";
            return (403, error.to_owned()).into();
        }
        let modified = object.modified.to_http_date();
        let mut headers = format!(
            "ETag: \"{}\"\r\nLast-Modified: {modified}\r\n{}",
            object.etag(),
            object.headers
        );
        if !object.tags.is_empty() {
            headers.push_str("x-amz-tagging-count: 1\r\n");
        }
        let whole: String = object.parts.values().map(String::as_str).collect();
        let range = head.split_once("range: bytes=");
        let range = range.and_then(|(_, rest)| rest.lines().next()?.split_once('-'));
        let body = match (parameter(query, "partNumber"), range) {
            ("", None) => whole,
            ("", Some((first, last))) => {
                let (first, last): (usize, usize) = (first.parse().unwrap(), last.parse().unwrap());
                whole[first..whole.len().min(last + 1)].to_owned()
            }
            (number, _) => {
                let count = object.parts.len();
                write!(headers, "x-amz-mp-parts-count: {count}\r\n").unwrap();
                let number: u32 = number.parse().unwrap();
                match object.parts.get(&number) {
                    Some(part) => part.clone(),
                    None => return (416, String::new()).into(),
                }
            }
        };
        Reply {
            status: 200,
            headers,
            body,
        }
    }

    fn bucket(&mut self, query: &str) -> Reply {
        let is_set = |name: &str| {
            query
                .split('&')
                .any(|one| one.split('=').next() == Some(name))
        };
        if is_set("versioning") {
            let status = if self.has_versions {
                "<Status>Enabled</Status>"
            } else {
                ""
            };
            let document = format!("<VersioningConfiguration>{status}</VersioningConfiguration>");
            return (200, document).into();
        }
        let has_ids = is_set("versions");
        if !has_ids && !is_set("list-type") {
            let mut settings = self.settings.iter();
            let found = settings.find(|(parameter, _)| is_set(parameter));
            let found = found.map(|(_, document)| (200, document.clone()));
            return found.unwrap_or((404, String::new())).into();
        }
        let (prefix, after) = (parameter(query, "prefix"), parameter(query, "start-after"));
        let after = after.max(parameter(query, "key-marker"));
        let limit = parameter(query, "max-keys").parse().unwrap_or(1_000);
        let mut listed = String::new();
        let wanted = |key: &&String| key.starts_with(prefix) && key.as_str() > after;
        let keys: Vec<&String> = self.objects.keys().filter(wanted).collect();
        for key in keys.iter().take(limit) {
            let versions = self.objects[*key].iter().enumerate().rev();
            for (at, version) in versions.take(if has_ids { usize::MAX } else { 1 }) {
                listed.push_str(&version.listed(key, has_ids.then_some(at + 1)));
            }
        }
        let is_truncated = keys.len() > limit;
        if self.next.is_some()
            && std::mem::replace(&mut self.is_surveyed, true)
            && let Some((key, object)) = self.next.take()
        {
            self.objects.insert(key, vec![object]);
        }
        let listed =
            format!("<Listing><IsTruncated>{is_truncated}</IsTruncated>{listed}</Listing>");
        (200, listed).into()
    }
}

/// Returns the value of a parameter. The tests use no characters that are encoded.
fn parameter<'q>(query: &'q str, name: &str) -> &'q str {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let found = pairs.find(|(found, _)| *found == name);
    found.map_or("", |(_, value)| value)
}
