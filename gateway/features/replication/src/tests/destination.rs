//! A bucket of another store, with the part of S3 that replication uses.

use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_digest::Md5;
use cairn_identity::User;
use cairn_objects::{Timestamp, encoded_words};
use cairn_remote::s3::{Answer, Call, Payload};
use cairn_world::lock;

use crate::Loopback;
use crate::remote::set;

/// The text that stands for a delete marker.
pub(super) const MARKER: &str = "-";
const NOTE: &str = "x-amz-meta-note";
/// The clock of this store is years ahead of that of the source.
const NOW_MS: u64 = 1_900_000_000_000;

#[derive(Clone, Debug)]
pub(super) struct FakeVersion {
    pub(super) key: String,
    pub(super) id: String,
    pub(super) text: String,
    /// The header `x-amz-meta-note`.
    pub(super) note: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct FakeBucket {
    /// From the oldest to the newest.
    pub(super) versions: Vec<FakeVersion>,
    pub(super) is_suspended: bool,
    /// Whether versions get the ID `null` although versioning is enabled.
    pub(super) gives_no_ids: bool,
    /// Answers requests in place of the bucket.
    pub(super) intercept: Option<fn(&Call) -> Option<Answer>>,
    /// The text that another site writes just before the next request for an object arrives.
    pub(super) rival: Option<&'static str>,
    /// The text whose data is lost, as Cairn tells a client that asks.
    pub(super) lost: Option<&'static str>,
    pub(super) requests: usize,
    writes: usize,
}

#[derive(Debug, Default)]
pub(super) struct FakeStore {
    pub(super) bucket: Mutex<FakeBucket>,
}

#[boxed]
impl Loopback for FakeStore {
    async fn call(&self, _: &Arc<User>, call: Call) -> Result<Answer, String> {
        let mut bucket = lock(&self.bucket);
        let mut served = bucket.serve(&call);
        if let Some(lost) = bucket.lost.filter(|_| call.headers.contains_key("prefer")) {
            let is_lost = served.header("etag") == Some(&hex::encode(Md5::of(lost.as_bytes())));
            let verdict = match &call.key {
                None => "unknown",
                Some(_) if is_lost => "lost",
                Some(_) => "readable",
            };
            set(&mut served.headers, "x-cairn-data", verdict);
        }
        Ok(served)
    }
}

pub(super) fn answer(status: u16, body: &str) -> Answer {
    Answer {
        status: status.try_into().unwrap(),
        body: body.to_owned().into(),
        ..Answer::default()
    }
}

fn parameter<'c>(call: &'c Call, name: &str) -> Option<&'c str> {
    let (_, value) = call.query.iter().find(|(one, _)| *one == name)?;
    Some(value)
}

impl FakeVersion {
    fn etag(&self) -> String {
        hex::encode(Md5::of(self.text.as_bytes()))
    }

    fn describe(&self) -> Answer {
        let mut described = answer(200, "");
        set(&mut described.headers, "x-amz-version-id", &self.id);
        set(&mut described.headers, "etag", &self.etag());
        set(&mut described.headers, "content-type", "text/plain");
        if let Some(note) = &self.note {
            set(&mut described.headers, NOTE, note);
        }
        described
    }

    fn to_xml(&self) -> String {
        let Self { key, id, text, .. } = self;
        let name = if text == MARKER {
            "DeleteMarker"
        } else {
            "Version"
        };
        format!(
            "<{name}><Key>{key}</Key><VersionId>{id}</VersionId><ETag>{}</ETag><Size>{}</Size>\
             <LastModified>{}</LastModified></{name}>",
            self.etag(),
            text.len(),
            Timestamp::from_millis(NOW_MS).to_iso8601()
        )
    }
}

impl FakeBucket {
    pub(super) fn write(&mut self, key: &str, text: &str) -> Answer {
        self.writes += 1;
        let id = if self.is_suspended || self.gives_no_ids {
            "null".to_owned()
        } else {
            self.writes.to_string()
        };
        self.versions.retain(|one| one.key != key || one.id != id);
        let version = FakeVersion {
            key: key.to_owned(),
            id,
            text: text.to_owned(),
            note: None,
        };
        self.versions.push(version.clone());
        version.describe()
    }

    /// Returns the texts of the versions of a key, from the oldest on.
    pub(super) fn history(&self, key: &str) -> String {
        let versions = self.versions.iter().filter(|one| one.key == key);
        let texts: Vec<&str> = versions.map(|one| one.text.as_str()).collect();
        texts.join(" ")
    }

    fn serve(&mut self, call: &Call) -> Answer {
        self.requests += 1;
        if let Some(answer) = self.intercept.and_then(|intercept| intercept(call)) {
            return answer;
        }
        let Some(key) = &call.key else {
            return match parameter(call, "versions") {
                Some(_) => self.list(call),
                None if self.is_suspended => answer(200, "<Status>Suspended</Status>"),
                None => answer(200, "<Status>Enabled</Status>"),
            };
        };
        if let Some(rival) = self.rival.take() {
            self.write(key, rival);
        }
        let Payload::Whole(body) = &call.payload else {
            panic!("the tests have no long objects");
        };
        let id = parameter(call, "versionId");
        let is_named = |one: &FakeVersion| one.key == *key && id.is_none_or(|id| one.id == id);
        match call.method.as_str() {
            "POST" => answer(200, "<UploadId>1</UploadId>"),
            "PUT" if id.is_none() => self.put(call, key, std::str::from_utf8(body).unwrap()),
            "DELETE" if call.query.is_empty() => self.write(key, MARKER),
            "DELETE" => {
                self.versions.retain(|one| id.is_none() || !is_named(one));
                answer(204, "")
            }
            _ => match self.versions.iter().rfind(|one| is_named(one)) {
                Some(version) if version.text != MARKER => version.describe(),
                Some(_) if id.is_some() => answer(405, ""),
                _ => answer(404, "<Code>NoSuchVersion</Code>"),
            },
        }
    }

    fn put(&mut self, call: &Call, key: &str, text: &str) -> Answer {
        let newest = self.versions.iter().rfind(|one| one.key == key);
        let etag = newest
            .filter(|one| one.text != MARKER)
            .map(FakeVersion::etag);
        let expected = call
            .headers
            .get("if-match")
            .map(|one| one.to_str().unwrap().trim_matches('"'));
        let has_condition = expected.is_some() || call.headers.contains_key("if-none-match");
        if has_condition && expected != etag.as_deref() {
            return answer(412, "<Code>PreconditionFailed</Code>");
        }
        let written = self.write(key, text);
        // Like AWS, the store decodes encoded-words.
        let note = call.headers.get(NOTE).map(|note| note.to_str().unwrap());
        self.versions.last_mut().unwrap().note = note.map(encoded_words::for_response);
        written
    }

    fn list(&self, call: &Call) -> Answer {
        let prefix = parameter(call, "prefix").unwrap_or_default();
        let after = parameter(call, "key-marker").unwrap_or_default();
        let most: usize = parameter(call, "max-keys").unwrap().parse().unwrap();
        let mut all: Vec<_> = self.versions.iter().rev().collect();
        all.retain(|one| one.key.starts_with(prefix));
        all.sort_by_key(|one| &one.key);
        let begin = match parameter(call, "version-id-marker") {
            Some(id) => all.iter().position(|one| one.id == id).unwrap() + 1,
            None => all.partition_point(|one| one.key.as_str() <= after),
        };
        let entries: String = all[begin..]
            .iter()
            .take(most)
            .map(|one| one.to_xml())
            .collect();
        let goes_on = all.len() > begin + most;
        let content = format!("<IsTruncated>{goes_on}</IsTruncated>{entries}");
        answer(
            200,
            &format!("<ListVersionsResult>{content}</ListVersionsResult>"),
        )
    }
}
