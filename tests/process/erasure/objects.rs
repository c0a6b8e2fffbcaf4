//! Writes and removes marked objects, and keeps track of the markers that must be gone.

use cairn_compat_suite::checksums::{base64, sha256_hex};
use cairn_compat_suite::http::Connection;
use cairn_compat_suite::{Call, Client, Response};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random::Random;
use cairn_tests::s3;
use serde_json::json;

use super::markers::Marker;

const PLAIN: &str = "plain";
const VERSIONED: &str = "versioned";
pub(super) const PACKED: &str = "packed";
const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const EXPIRY: &str = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>Expired/</Prefix></Filter>\
    <Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>";
const PART_LEN: usize = 5 << 20;

/// How the content gets into the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    Put,
    Multipart,
    /// A copy of an object that is deleted at once.
    Copy,
    Version,
    Compressed,
    Annotation,
    Chunks,
    Commit,
}

impl Api {
    pub(super) const ALL: [Self; 8] = [
        Self::Put,
        Self::Multipart,
        Self::Copy,
        Self::Version,
        Self::Compressed,
        Self::Annotation,
        Self::Chunks,
        Self::Commit,
    ];

    pub(super) fn takes(self, size: usize) -> bool {
        match self {
            Self::Put => true,
            Self::Commit => size <= 4_096,
            Self::Annotation => size <= 1 << 20,
            _ => size <= 2 * PART_LEN,
        }
    }

    pub(super) fn can_meet(self, fate: Fate) -> bool {
        match fate {
            Fate::Kept | Fate::Deleted => true,
            Fate::Overwritten => self != Self::Version,
            Fate::Aborted => self == Self::Multipart,
            Fate::Expired | Fate::DeletedByCommit => self == Self::Put,
        }
    }

    fn bucket(self) -> &'static str {
        match self {
            Self::Version => VERSIONED,
            Self::Compressed => PACKED,
            _ => PLAIN,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Kept,
    Deleted,
    DeletedByCommit,
    Overwritten,
    Aborted,
    Expired,
}

impl Fate {
    pub(super) const ALL: [Self; 6] = [
        Self::Deleted,
        Self::Kept,
        Self::DeletedByCommit,
        Self::Overwritten,
        Self::Aborted,
        Self::Expired,
    ];
}

#[derive(Debug)]
struct Object {
    api: Api,
    fate: Fate,
    size: usize,
    content: Marker,
    key: Marker,
    /// In its tags and metadata, and in the name of its annotation.
    label: Marker,
    /// The ID of its version or its open upload.
    id: String,
}

impl Object {
    fn key(&self) -> String {
        format!("{:?}/{}", self.fate, self.key.text)
    }

    fn path(&self) -> String {
        format!("{}/{}", self.api.bucket(), self.key())
    }

    fn body(&self) -> Vec<u8> {
        match self.api {
            // An annotation must be text.
            Api::Annotation => self.content.text.bytes().cycle().take(self.size).collect(),
            _ => self.content.content(self.size),
        }
    }

    fn labelled(&self, method: &str, path: &str) -> Call {
        Call::new(method, path)
            .header("x-amz-meta-label", &self.label.text)
            .header("x-amz-tagging", &format!("label={}", self.label.text))
    }

    fn annotation(&self, method: &str) -> Call {
        let call = Call::new(method, &self.path()).query("annotation", "");
        call.query("annotationName", &format!("n{}", self.label.text))
    }
}

/// A PUT that has sent only a part of its body.
pub(super) struct OpenUpload {
    pub(super) marker: Marker,
    _connection: Connection,
}

pub(super) struct Objects {
    pub(super) client: Client,
    random: Random,
    stored: Vec<Object>,
    pub(super) gone_contents: Vec<Marker>,
    pub(super) gone_names: Vec<Marker>,
}

impl Objects {
    pub(super) fn new(client: Client, seed: u64) -> Self {
        for bucket in [PLAIN, VERSIONED, PACKED] {
            s3::make_bucket(&client, bucket);
        }
        let objects = Self {
            client,
            random: Random::new(seed),
            stored: Vec::new(),
            gone_contents: Vec::new(),
            gone_names: Vec::new(),
        };
        let versioning = Call::new("PUT", VERSIONED).query("versioning", "");
        objects.must(versioning.body(ENABLED));
        objects
    }

    fn must(&self, call: Call) -> Response {
        let response = s3::send_when_available(&self.client, &call);
        let (method, path) = (&call.method, &call.path);
        assert!(
            response.status < 300,
            "{method} {path}: {}",
            response.text()
        );
        response
    }

    pub(super) fn contents(&self) -> Vec<Marker> {
        self.stored.iter().map(|one| one.content.clone()).collect()
    }

    pub(super) fn names(&self) -> Vec<Marker> {
        let names = self.stored.iter().flat_map(|one| [&one.key, &one.label]);
        names.cloned().collect()
    }

    pub(super) fn write(&mut self, api: Api, size: usize, fate: Fate) {
        let [content, key, label] = ["content", "key", "label"].map(|part| {
            let what = format!("the {part} of {api:?}, {size} bytes, {fate:?}");
            Marker::new(&mut self.random, what)
        });
        let mut object = Object {
            api,
            fate,
            size,
            content,
            key,
            label,
            id: String::new(),
        };
        let (path, body) = (object.path(), object.body());
        match api {
            Api::Put | Api::Version | Api::Compressed => {
                let response = self.must(object.labelled("PUT", &path).body(body));
                object.id = response.header("x-amz-version-id").unwrap_or("").to_owned();
            }
            Api::Multipart => object.id = self.upload_parts(&object),
            Api::Copy => {
                let source = format!("{path}.source");
                self.must(object.labelled("PUT", &source).body(body));
                self.must(Call::new("PUT", &path).header("x-amz-copy-source", &source));
                self.must(Call::new("DELETE", &source));
            }
            Api::Annotation => {
                self.must(s3::put(&path, b"annotated".to_vec()));
                self.must(object.annotation("PUT").body(body));
            }
            Api::Chunks => self.upload_chunk(&object),
            Api::Commit => {
                let kind = format!("text/{}", object.label.text);
                let put =
                    json!({"key": object.key(), "base64": base64(&body), "content_type": kind});
                self.commit(&json!({ "put": put }));
            }
        }
        self.stored.push(object);
    }

    fn commit(&self, operation: &serde_json::Value) {
        let call = Call::new("POST", &format!("v1/buckets/{PLAIN}/commit"));
        self.must(call.body(json!({"operations": [operation]}).to_string()));
    }

    /// Also uploads a part that is replaced, and one that the completion leaves out.
    fn upload_parts(&mut self, object: &Object) -> String {
        let path = object.path();
        let begun = self.must(object.labelled("POST", &path).query("uploads", ""));
        let id = s3::upload_id(&begun).expect("the upload has an ID");
        let what = format!("an unused part of {} bytes", object.size);
        let unused = Marker::new(&mut self.random, what);
        let part = |number: &str, body| {
            let call = s3::put(&path, body).query("uploadId", &id);
            let response = self.must(call.query("partNumber", number));
            response
                .header("etag")
                .expect("a part has an ETag")
                .to_owned()
        };
        part("1", unused.content(object.size));
        part("2", unused.content(object.size + 1));
        let etag = part("1", object.body());
        if object.fate != Fate::Aborted {
            let complete = Call::new("POST", &path).query("uploadId", &id);
            self.must(complete.body(s3::completion(&[etag])));
        }
        self.gone_contents.push(unused);
        id
    }

    /// The lease of a chunk with a target ends when its object is created.
    fn upload_chunk(&self, object: &Object) {
        let (path, body) = (object.path(), object.body());
        let hash = sha256_hex(&body);
        self.must(s3::put(&format!("cas/chunks/{hash}"), body).header("x-cairn-target", &path));
        let list = json!({"chunks": [{"sha256": hash, "length": object.size}]});
        let create = Call::new("POST", &format!("cas/objects/{path}"));
        self.must(
            create
                .header("x-cairn-target", &path)
                .body(list.to_string()),
        );
        let (label, tagging) = (&object.label.text, Call::new("PUT", &path));
        self.must(tagging.query("tagging", "").body(format!(
            "<Tagging><TagSet><Tag><Key>label</Key><Value>{label}</Value></Tag></TagSet></Tagging>"
        )));
    }

    /// Sends most of a body that has a single chunk. No record of it can be complete.
    pub(super) fn begin_upload(&mut self) -> OpenUpload {
        let marker = Marker::new(&mut self.random, "an unfinished PUT".to_owned());
        let call = s3::put(&format!("{PLAIN}/unfinished"), marker.content(15 << 20));
        let request = self.client.encode(&call);
        let mut connection = self.client.connect().expect("the server is reachable");
        for bytes in [&request.head[..], &request.body[..14 << 20]] {
            connection
                .send(bytes)
                .expect("the server reads the request");
        }
        self.gone_contents.push(marker.clone());
        OpenUpload {
            marker,
            _connection: connection,
        }
    }

    pub(super) fn remove_half(&mut self) {
        for object in std::mem::take(&mut self.stored) {
            if self.random.below(2) == 0 {
                self.remove(object);
            } else {
                self.stored.push(object);
            }
        }
    }

    pub(super) fn remove_rest(&mut self) {
        for object in std::mem::take(&mut self.stored) {
            self.remove(object);
        }
    }

    fn remove(&mut self, object: Object) {
        let path = object.path();
        let delete = Call::new("DELETE", &path);
        match object.fate {
            Fate::Kept => return self.stored.push(object),
            Fate::Deleted if object.api == Api::Version => {
                let hidden = self.must(delete.clone());
                let marker = hidden
                    .header("x-amz-version-id")
                    .expect("a marker has an ID");
                for id in [&object.id, marker] {
                    self.must(delete.clone().query("versionId", id));
                }
            }
            Fate::Deleted => drop(self.must(delete)),
            Fate::DeletedByCommit => self.commit(&json!({"delete": {"key": object.key()}})),
            Fate::Overwritten => drop(self.must(s3::put(&path, b"new".to_vec()))),
            Fate::Aborted => drop(self.must(delete.query("uploadId", &object.id))),
            Fate::Expired => {}
        }
        self.gone_contents.push(object.content);
        self.gone_names.push(object.label);
        if object.fate != Fate::Overwritten {
            self.gone_names.push(object.key);
        }
    }

    pub(super) fn begin_expiry(&self) {
        self.must(Call::new("PUT", PLAIN).query("lifecycle", "").body(EXPIRY));
    }

    pub(super) fn wait_for_expiry(&self) {
        eventually("the objects expire", HANG_LIMIT, || {
            let listed = s3::list_all(&self.client, PLAIN, 1_000)?;
            let left = listed
                .into_iter()
                .find(|row| row.key.starts_with("Expired/"));
            left.map_or(Ok(()), |row| Err(row.key))
        });
    }

    /// Reads all objects that were kept.
    pub(super) fn verify(&self) {
        for object in &self.stored {
            let call = match object.api {
                Api::Annotation => object.annotation("GET"),
                _ => Call::new("GET", &object.path()),
            };
            assert!(self.must(call).body == object.body(), "{object:?}");
        }
    }
}
