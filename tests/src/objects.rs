//! Objects that are written once and must stay readable.

use std::time::Duration;

use cairn_compat_suite::Client;

use crate::content::{Content, Piece};
use crate::oracle::{Observation, Oracle};
use crate::patience::eventually;
use crate::s3;

/// Sizes for objects stored inline, as copies, in one stripe, in many stripes and in two chunks.
pub const LENGTHS: [usize; 6] = [100, 5_000, 65_536, 300_001, 2 << 20, 17 << 20];

/// Contents of the written objects by key.
#[derive(Debug, Clone)]
pub struct Objects {
    bucket: String,
    contents: Vec<(String, Content)>,
}

impl Objects {
    /// Creates a bucket without objects.
    ///
    /// # Panics
    /// The bucket cannot be created.
    #[must_use]
    pub fn new(client: &Client, bucket: &str) -> Self {
        s3::make_bucket(client, bucket);
        Self {
            bucket: bucket.to_owned(),
            contents: Vec::new(),
        }
    }

    /// Writes one object of each length.
    ///
    /// # Panics
    /// An object is refused.
    pub fn write(&mut self, client: &Client, lengths: &[usize]) {
        for length in lengths {
            let number = self.contents.len();
            let key = format!("{number:04}");
            let piece = Piece {
                seed: 1_000 + number as u64,
                length: *length,
            };
            let content = Content::Whole(piece);
            s3::must_put(client, &self.path(&key), &content.bytes());
            self.contents.push((key, content));
        }
    }

    /// Deletes all objects.
    ///
    /// # Panics
    /// An object cannot be deleted.
    pub fn delete(&mut self, client: &Client) {
        for (key, _) in std::mem::take(&mut self.contents) {
            let call = cairn_compat_suite::Call::new("DELETE", &self.path(&key));
            let response = s3::send_when_available(client, &call);
            assert_eq!(response.status, 204, "{}", response.text());
        }
    }

    /// Reads all objects, some of which may have lost their data. Returns how many can be read. The others must fail.
    ///
    /// # Panics
    /// An object is missing or has other bytes.
    #[must_use]
    pub fn still_readable(&self, client: &Client) -> usize {
        let is_readable = |(key, content): &&(String, Content)| {
            let path = self.path(key);
            match s3::observe(client, &path) {
                Ok(Observation::Present { bytes, .. }) => {
                    assert!(bytes == content.bytes(), "{path} has other bytes");
                    true
                }
                Ok(Observation::Absent) => panic!("{path} is missing"),
                Err(_) => false,
            }
        };
        self.contents.iter().filter(is_readable).count()
    }

    /// Reads and lists all objects. Failed requests are repeated until `patience` is over. Wrong or missing
    /// bytes fail at once.
    ///
    /// # Panics
    /// An object has another content or cannot be read in time.
    pub fn must_be_there(&self, client: &Client, patience: Duration, when: &str) {
        for (key, content) in &self.contents {
            let path = self.path(key);
            let what = format!("{when}: GET {path} of {} bytes", content.length());
            let client = client.with_patience(patience);
            let seen = eventually(&what, patience, || s3::observe(&client, &path));
            let expected = Observation::Present {
                bytes: content.bytes(),
                etag: content.etag(),
            };
            assert!(
                seen == expected,
                "{what}: the object is missing or has other bytes"
            );
        }
        let what = format!("{when}: list the objects");
        let listed = eventually(&what, patience, || s3::list_all(client, &self.bucket, 100));
        let mut oracle = Oracle::default();
        for (key, content) in &self.contents {
            let acknowledged = crate::oracle::Answer::Acknowledged;
            oracle.record(key, Some(content.clone()), acknowledged);
        }
        assert_eq!(oracle.judge_listing(&listed), [], "{what}");
    }

    /// The path of an object.
    #[must_use]
    pub fn path(&self, key: &str) -> String {
        format!("{}/{key}", self.bucket)
    }
}
