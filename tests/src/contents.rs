//! Compares the content of a server with the data that the released build has stored.

use std::collections::BTreeMap;

use cairn_compat_suite::checksums::{self, Algorithm, sha256_hex};
use cairn_compat_suite::{Call, Client, Response, xml};
use serde::Deserialize;

use crate::content::Piece;
use crate::patience::HANG_LIMIT;
use crate::s3;

const PAGE: usize = 100;

/// All stored data.
#[derive(Debug, Deserialize)]
pub struct Contents {
    buckets: Vec<String>,
    /// Objects by `bucket/key`.
    objects: BTreeMap<String, Object>,
    #[serde(default)]
    uploads: Vec<Upload>,
}

#[derive(Debug, Deserialize)]
struct Object {
    etag: String,
    size: usize,
    sha256: String,
    /// Parameters of the upload.
    extra: Extra,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Extra {
    checksum_algorithm: Option<String>,
    cache_control: Option<String>,
    content_disposition: Option<String>,
    content_language: Option<String>,
    content_type: Option<String>,
    #[serde(default)]
    metadata: BTreeMap<String, String>,
}

/// An open multipart upload with one part.
#[derive(Debug, Deserialize)]
struct Upload {
    bucket: String,
    key: String,
    id: String,
    /// ETag of the part.
    etag: String,
    size: usize,
}

impl Contents {
    /// Reads the description of the data of the first released build.
    pub fn of_release() -> Self {
        let contents = Self::parse(include_str!("../released/2e85582/stored.json"));
        assert_eq!(contents.uploads.len(), 1);
        contents
    }

    /// Parses the `stored.json` of a release.
    pub fn parse(description: &str) -> Self {
        let contents: Self = serde_json::from_str(description).expect("the description is valid");
        assert!(contents.objects.len() > 200);
        contents
    }

    /// Lists all buckets and reads all objects.
    pub fn must_be_there(&self, client: &Client) {
        let client = &client.with_patience(HANG_LIMIT);
        let buckets = send(client, &Call::new("GET", "/"), 200).text();
        let buckets = xml::parse(&buckets).expect("the listing is valid");
        assert_eq!(buckets.texts("Buckets/Bucket/Name"), self.buckets);
        for bucket in &self.buckets {
            self.must_be_listed(client, bucket);
        }
        for (path, object) in &self.objects {
            object.must_be_at(client, path);
        }
    }

    fn must_be_listed(&self, client: &Client, bucket: &str) {
        let listed = s3::list_all(client, bucket, PAGE).expect("the listing is valid");
        let listed = listed.into_iter().map(|row| (row.key, row.size, row.etag));
        let listed: Vec<(String, usize, String)> = listed.collect();
        let prefix = format!("{bucket}/");
        let objects = self.objects.iter().filter_map(|(path, object)| {
            let key = path.strip_prefix(&prefix)?;
            Some((key.to_owned(), object.size, object.etag.clone()))
        });
        assert!(
            listed == objects.collect::<Vec<_>>(),
            "{bucket}: {listed:?}"
        );
    }

    /// Completes the uploads that the released build left open.
    pub fn complete_uploads(&mut self, client: &Client) {
        for upload in std::mem::take(&mut self.uploads) {
            let path = format!("{}/{}", upload.bucket, upload.key);
            let part = upload.part(client, &path);
            assert_eq!(part, (upload.etag.clone(), upload.size), "{path}");
            let call = Call::new("POST", &path).query("uploadId", &upload.id);
            let call = call.body(s3::completion(std::slice::from_ref(&upload.etag)));
            let completed = send(client, &call, 200).text();
            let completed = xml::parse(&completed).expect("the body is XML");
            let etag = completed
                .child("ETag")
                .expect("the response has an ETag")
                .to_owned();
            let bytes = send(client, &Call::new("GET", &path), 200).body;
            assert_eq!(
                checksums::etag(&bytes),
                upload.etag,
                "{path} has the wrong content"
            );
            let whole = checksums::multipart_etag([bytes.as_slice()]);
            assert_eq!(etag, whole, "{path}");
            self.objects.insert(path, Object::of(&bytes, etag));
        }
    }

    /// Writes new objects, replaces one, and deletes one.
    pub fn go_on(&mut self, client: &Client) {
        let bucket = "released";
        let new = [
            ("new/inline", 100),
            ("new/shards", 3 << 20),
            ("sizes/65536", 70_000),
        ];
        for (seed, (key, length)) in (900..).zip(new) {
            let path = format!("{bucket}/{key}");
            let bytes = Piece { seed, length }.bytes();
            s3::must_put(client, &path, &bytes);
            let etag = checksums::etag(&bytes);
            self.objects.insert(path, Object::of(&bytes, etag));
        }
        let deleted = format!("{bucket}/sizes/1500000");
        assert!(
            self.objects.remove(&deleted).is_some(),
            "{deleted} must be in the description"
        );
        send(client, &Call::new("DELETE", &deleted), 204);
    }
}

impl Upload {
    /// ETag and size of the part according to ListParts.
    fn part(&self, client: &Client, path: &str) -> (String, usize) {
        let call = Call::new("GET", path).query("uploadId", &self.id);
        let parts = xml::parse(&send(client, &call, 200).text()).expect("the listing is valid");
        let mut parts = parts.all("Part");
        let part = parts.next().expect("the part exists");
        assert!(parts.next().is_none(), "{path} must have only one part");
        let etag = part
            .child("ETag")
            .expect("the response has an ETag")
            .to_owned();
        let size = part.child("Size").and_then(|size| size.parse().ok());
        (etag, size.expect("the size is a number"))
    }
}

impl Object {
    /// Describes an object that was sent without additional headers.
    fn of(bytes: &[u8], etag: String) -> Self {
        Self {
            etag,
            size: bytes.len(),
            sha256: sha256_hex(bytes),
            extra: Extra::default(),
        }
    }

    fn must_be_at(&self, client: &Client, path: &str) {
        let call = Call::new("GET", path).header("x-amz-checksum-mode", "ENABLED");
        let got = send(client, &call, 200);
        assert_eq!(got.body.len(), self.size, "{path}");
        assert_eq!(
            sha256_hex(&got.body),
            self.sha256,
            "{path} has the wrong content"
        );
        assert_eq!(got.header("etag"), Some(self.etag.as_str()), "{path}");
        for (name, expected) in self.extra.headers() {
            assert_eq!(got.header(&name), Some(expected), "{path}: {name}");
        }
        let mut sent = got.headers.iter().map(|(name, _)| name);
        let is_known = |name: &String| match name.to_lowercase().strip_prefix("x-amz-meta-") {
            Some(name) => self.extra.metadata.contains_key(name),
            None => true,
        };
        assert!(sent.all(is_known), "{path} has additional metadata");
        if let Some(name) = &self.extra.checksum_algorithm {
            let algorithm = Algorithm::ALL
                .into_iter()
                .find(|known| known.name() == name);
            let algorithm = algorithm.expect("the algorithm is known");
            let checksum = algorithm.of(&got.body);
            assert_eq!(
                got.header(algorithm.header()),
                Some(checksum.as_str()),
                "{path}"
            );
        }
    }
}

impl Extra {
    /// Returns the expected response headers.
    fn headers(&self) -> impl Iterator<Item = (String, &str)> {
        let kept = [
            ("cache-control", &self.cache_control),
            ("content-disposition", &self.content_disposition),
            ("content-language", &self.content_language),
            ("content-type", &self.content_type),
        ];
        let kept = kept.into_iter();
        let kept = kept.filter_map(|(name, value)| Some((name.to_owned(), value.as_deref()?)));
        let metadata = self.metadata.iter();
        kept.chain(metadata.map(|(name, value)| (format!("x-amz-meta-{name}"), value.as_str())))
    }
}

fn send(client: &Client, call: &Call, expected: u16) -> Response {
    let response = client.send(call);
    let response = response.unwrap_or_else(|why| panic!("{} {}: {why}", call.method, call.path));
    let status = response.status;
    assert_eq!(
        status,
        expected,
        "{} {}: {}",
        call.method,
        call.path,
        response.text()
    );
    response
}
