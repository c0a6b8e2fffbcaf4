//! A bucket in memory that speaks enough of S3 for small objects, and refuses what a test tells it to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_digest::{Md5, Sha256};
use cairn_world::lock;
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{HeaderList, LineFault, StoreAnswer, StoreLine, StoreRequest, escaped};

pub(super) const BUCKET: &str = "bucket";
const PAGE_KEYS: usize = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct FakeBucket {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    /// The objects whose data is lost.
    pub(super) unreadable: BTreeSet<String>,
    /// The keys for which a policy denies writes.
    pub(super) denied: BTreeSet<String>,
    /// The keys that cannot be deleted.
    pub(super) locked: BTreeSet<String>,
    /// The keys whose objects need a key that the user lacks.
    pub(super) sealed: BTreeSet<String>,
    /// Whether the store answers questions about permissions and usage, as Cairn does.
    pub(super) foresees: bool,
    /// The most bytes of all objects.
    pub(super) quota: Option<usize>,
    /// The length of the chunks that belong to no object. They count towards the quota.
    pub(super) leased: usize,
    /// A page of a listing fails if it would have this key.
    pub(super) unlistable: Option<String>,
    /// The keys whose deletion was carried out, with repetitions.
    pub(super) deleted: Vec<String>,
    /// The keys whose deletion was refused.
    pub(super) kept: BTreeSet<String>,
}

pub(super) struct FakeStore(pub(super) Mutex<FakeBucket>);

pub(super) fn answer(status: u16, body: impl Into<Vec<u8>>) -> StoreAnswer {
    let headers = HeaderList::from([("x-amz-request-id".into(), "1".into())]);
    StoreAnswer {
        status,
        headers,
        body: body.into(),
    }
}

pub(super) fn refusal(status: u16, code: &str) -> StoreAnswer {
    answer(status, format!("<Error><Code>{code}</Code></Error>"))
}

pub(super) fn etag(content: &[u8]) -> String {
    hex::encode(Md5::of(content))
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Splits the target of a request into its path and its parameters.
pub(super) fn parse(target: &str) -> (&str, HeaderList) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let pairs = query
        .split('&')
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let query = pairs.map(|(name, value)| (name.to_owned(), decoded(value)));
    (path, query.collect())
}

impl StoreLine for FakeStore {
    fn exchange(&self, request: &StoreRequest<'_>) -> Result<StoreAnswer, LineFault> {
        let (path, query) = parse(request.path);
        if let Some(answer) = lock(&self.0).forecast(path, request.body) {
            return Ok(answer);
        }
        let Some(rest) = path.strip_prefix(&format!("/{BUCKET}")) else {
            return Ok(refusal(403, "AccessDenied"));
        };
        let key = decoded(rest.strip_prefix('/').unwrap_or(rest));
        let mut bucket = lock(&self.0);
        Ok(match request.method {
            "GET" if query.contains_key("list-type") => bucket.list(&query),
            "GET" | "HEAD" => bucket.read(&key, request),
            "PUT" if query.contains_key("renameObject") => bucket.rename(key, request),
            "PUT" => bucket.put(key, request),
            "POST" => bucket.delete_together(request.body),
            "DELETE" if bucket.delete(&key) => answer(204, ""),
            _ => refusal(403, "AccessDenied"),
        })
    }
}

impl FakeBucket {
    fn forecast(&self, path: &str, body: &[u8]) -> Option<StoreAnswer> {
        let document = match path {
            "/v1/permissions" if self.foresees => {
                let question: Value = serde_json::from_slice(body).unwrap();
                let refused = match question["actions"][0].as_str().unwrap() {
                    "s3:PutObject" => &self.denied,
                    _ => &self.locked,
                };
                let key = question["key"].as_str().unwrap();
                let room = self.quota.map(|quota| {
                    json!({
                        "bucket": {},
                        "account": { "bytes": quota.saturating_sub(self.used()) },
                        "leased_bytes": self.leased,
                        "replaced_bytes": self.objects.get(key).map(Vec::len),
                    })
                });
                if refused.contains(key) {
                    json!({ "allowed": [] })
                } else {
                    json!({ "allowed": question["actions"], "upload_room": room })
                }
            }
            _ => return None,
        };
        Some(answer(200, document.to_string()))
    }

    fn used(&self) -> usize {
        self.objects.values().map(Vec::len).sum()
    }

    fn list(&self, query: &HeaderList) -> StoreAnswer {
        let after = query.get("continuation-token");
        let prefix = query.get("prefix").map_or("", String::as_str);
        let mut rest = self
            .objects
            .iter()
            .filter(|(key, _)| key.starts_with(prefix) && Some(*key) > after);
        let page: Vec<_> = rest.by_ref().take(PAGE_KEYS).collect();
        let mut document = String::from("<ListBucketResult><EncodingType>url</EncodingType>");
        for (key, content) in &page {
            if Some(*key) == self.unlistable.as_ref() {
                return refusal(500, "InternalError");
            }
            document += &format!(
                "<Contents><Key>{}</Key><Size>{}</Size><ETag>{}</ETag><LastModified/></Contents>",
                escaped(key),
                content.len(),
                etag(content)
            );
        }
        let is_truncated = rest.next().is_some();
        if is_truncated {
            document += &format!(
                "<NextContinuationToken>{}</NextContinuationToken>",
                page[PAGE_KEYS - 1].0
            );
        }
        let mut listing = answer(
            200,
            format!("{document}<IsTruncated>{is_truncated}</IsTruncated></ListBucketResult>"),
        );
        if !self.unreadable.is_empty() {
            listing
                .headers
                .insert("x-cairn-data".into(), "unknown".into());
        }
        listing
    }

    fn read(&self, key: &str, request: &StoreRequest<'_>) -> StoreAnswer {
        let Some(content) = self.objects.get(key) else {
            return refusal(404, "NoSuchKey");
        };
        if self.sealed.contains(key) {
            return refusal(400, "InvalidRequest");
        }
        let is_lost = self.unreadable.contains(key);
        if is_lost && request.method == "GET" {
            return refusal(422, "DataLost");
        }
        // Each range that a transfer reads of a small object is the whole content.
        let mut found = answer(200, content.clone());
        found.headers.extend([
            ("etag".into(), etag(content)),
            ("content-length".into(), content.len().to_string()),
            (
                "x-amz-checksum-sha256".into(),
                STANDARD.encode(Sha256::of(content)),
            ),
        ]);
        if is_lost && request.headers.contains_key("prefer") {
            found.headers.insert("x-cairn-data".into(), "lost".into());
        }
        found
    }

    fn refusal_of_write(&self, key: &str, request: &StoreRequest<'_>) -> Option<StoreAnswer> {
        if self.denied.contains(key) {
            return Some(refusal(403, "AccessDenied"));
        }
        let is_taken =
            request.headers.contains_key("if-none-match") && self.objects.contains_key(key);
        is_taken.then(|| refusal(412, "PreconditionFailed"))
    }

    fn put(&mut self, key: String, request: &StoreRequest<'_>) -> StoreAnswer {
        if let Some(refused) = self.refusal_of_write(&key, request) {
            return refused;
        }
        let used = self.used() + self.leased;
        if self
            .quota
            .is_some_and(|quota| used + request.body.len() > quota)
        {
            return refusal(403, "QuotaExceeded");
        }
        self.unreadable.remove(&key);
        self.objects.insert(key, request.body.to_vec());
        let mut written = answer(200, "");
        written.headers.insert("etag".into(), etag(request.body));
        written
    }

    fn rename(&mut self, key: String, request: &StoreRequest<'_>) -> StoreAnswer {
        let source = decoded(&request.headers["x-amz-rename-source"]);
        let source = source.strip_prefix(&format!("/{BUCKET}/")).unwrap();
        if let Some(refused) = self.refusal_of_write(&key, request) {
            return refused;
        }
        if self.locked.contains(source) {
            return refusal(403, "AccessDenied");
        }
        let Some(content) = self.objects.remove(source) else {
            return refusal(404, "NoSuchKey");
        };
        let replaced = self.objects.insert(key, content).is_some();
        let mut renamed = answer(200, "");
        renamed
            .headers
            .insert("x-cairn-replaced".into(), replaced.to_string());
        renamed
    }

    fn delete(&mut self, key: &str) -> bool {
        if self.locked.contains(key) {
            self.kept.insert(key.to_owned());
            return false;
        }
        self.objects.remove(key);
        self.unreadable.remove(key);
        self.deleted.push(key.to_owned());
        true
    }

    fn delete_together(&mut self, body: &[u8]) -> StoreAnswer {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Named {
            key: String,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Delete {
            object: Vec<Named>,
        }
        let order: Delete = quick_xml::de::from_reader(body).unwrap();
        let mut document = String::from("<DeleteResult>");
        for Named { key } in order.object {
            if !self.delete(&key) {
                document += &format!("<Error><Key>{key}</Key><Code>AccessDenied</Code></Error>");
            }
        }
        answer(200, document + "</DeleteResult>")
    }
}
