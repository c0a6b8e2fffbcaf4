//! Random operations of several workers.
//!
//! Each worker has its own keys, so that the operations on a key are ordered and its oracle is exact. With a
//! single server, a worker ends at the first operation without a response, because the server was killed.
//! With a cluster it continues, and the affected keys have several possible states until they are read.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_compat_suite::{Call, Client, HttpError, Response};

use crate::content::{Content, Piece};
use crate::oracle::{Answer, Broken, Oracle};
use crate::random::Random;
use crate::s3;

const KEYS_PER_WORKER: u64 = 14;
const PART_MIN: usize = 5 << 20;
/// Pause after an operation without a response.
const REST: Duration = Duration::from_millis(30);

/// Object sizes around the limits of the storage formats.
const SIZES: [usize; 22] = [
    0,
    1,
    100,
    1_000,
    4_095,
    4_096,
    4_097,
    5_000,
    10_000,
    30_000,
    65_535,
    65_536,
    65_537,
    100_000,
    262_144,
    300_001,
    1 << 20,
    (1 << 20) + 7,
    4 << 20,
    (16 << 20) - 1,
    (16 << 20) + 1,
    20 << 20,
];
/// Number of small sizes. They are selected nine times out of ten.
const SMALL_SIZES: usize = 16;

/// A multipart upload with acknowledged parts that is neither completed nor aborted.
#[derive(Debug, Clone)]
struct OpenUpload {
    key: String,
    id: String,
    parts: Vec<(Piece, String)>,
}

/// Decides whether a test with `planned` kills goes on after `done` of them. A busy machine does less between two kills,
/// so the test continues until it has proved something.
///
/// # Panics
/// It has proved nothing after ten times the planned kills.
#[must_use]
pub fn needs_another_kill(workers: &[Worker], in_doubt: usize, done: u64, planned: u64) -> bool {
    let acknowledged: u64 = workers.iter().map(|worker| worker.acknowledged).sum();
    let present: usize = workers.iter().map(|worker| worker.oracle.present()).sum();
    let proves_something = acknowledged > 5 * planned && in_doubt > 0 && present > 0;
    assert!(
        proves_something || done < 10 * planned,
        "the test proves nothing: {acknowledged} operations, {in_doubt} interrupted ones, and {present} objects to check"
    );
    done < planned || !proves_something
}

/// A worker with its keys and its random numbers.
#[derive(Debug)]
pub struct Worker {
    name: u64,
    bucket: String,
    random: Random,
    /// The expected states of this worker's keys.
    pub oracle: Oracle,
    left_open: Option<OpenUpload>,
    /// Number of acknowledged operations.
    pub acknowledged: u64,
    /// Reads that returned another content than the acknowledged one.
    pub broken: Vec<Broken>,
    /// The last operation with an unknown result, for messages.
    pub last_unknown: String,
    /// Whether the server no longer accepts connections.
    gone: bool,
}

impl Worker {
    /// Creates the worker `name` of a run.
    #[must_use]
    pub fn new(name: u64, bucket: &str, seed: u64) -> Self {
        Self {
            name,
            bucket: bucket.to_owned(),
            random: Random::new(seed ^ (name << 32)),
            oracle: Oracle::default(),
            left_open: None,
            acknowledged: 0,
            broken: Vec::new(),
            last_unknown: String::new(),
            gone: false,
        }
    }

    /// Sends a request and remembers it if its result is unknown.
    fn send(&mut self, client: &Client, call: &Call) -> Result<Response, HttpError> {
        let result = client.send(call);
        let outcome = match &result {
            Ok(response) if response.status < 500 => return result,
            Ok(response) => format!("{} {}", response.status, response.text()),
            Err(error) => error.to_string(),
        };
        self.gone |= matches!(result, Err(HttpError::Connect(_)));
        self.last_unknown = format!("{} {} {:?}: {outcome}", call.method, call.path, call.query);
        result
    }

    /// Runs operations until `stop` is set or an operation has no response.
    pub fn run(&mut self, client: &Client, stop: &AtomicBool) {
        self.gone = false;
        while !self.gone && !stop.load(Ordering::Relaxed) {
            let answer = self.step(client);
            self.acknowledged += u64::from(answer == Answer::Acknowledged);
            if answer == Answer::Unknown {
                return;
            }
        }
    }

    /// Runs operations through random gateways until `stop` is set, also after missing responses.
    pub fn run_through(&mut self, clients: &[Client], stop: &AtomicBool) {
        while !stop.load(Ordering::Relaxed) {
            self.gone = false;
            let client = self.random.pick(clients);
            let answer = self.step(client);
            self.acknowledged += u64::from(answer == Answer::Acknowledged);
            if self.gone || answer == Answer::Unknown {
                std::thread::sleep(REST);
            }
        }
    }

    fn step(&mut self, client: &Client) -> Answer {
        match self.random.below(22) {
            0..=9 => self.put(client),
            10..=12 => self.delete(client),
            13..=16 => self.read(client),
            17 | 18 => self.multipart(client),
            19 | 20 => self.copy(client),
            _ => self.resume(client),
        }
    }

    fn key(&mut self) -> String {
        let key = self.random.below(KEYS_PER_WORKER);
        format!("w{}/{key:02}", self.name)
    }

    fn path(&self, key: &str) -> String {
        format!("{}/{key}", self.bucket)
    }

    fn piece(&mut self, length: usize) -> Piece {
        Piece {
            seed: self.random.next_u64(),
            length,
        }
    }

    fn put(&mut self, client: &Client) -> Answer {
        let (small, large) = SIZES.split_at(SMALL_SIZES);
        let sizes = if self.random.below(10) == 0 {
            large
        } else {
            small
        };
        let length = *self.random.pick(sizes);
        let (key, piece) = (self.key(), self.piece(length));
        let call = s3::put(&self.path(&key), piece.bytes());
        let answer = s3::answer(&self.send(client, &call));
        self.oracle
            .record(&key, Some(Content::Whole(piece)), answer);
        answer
    }

    fn delete(&mut self, client: &Client) -> Answer {
        let key = self.key();
        let call = Call::new("DELETE", &self.path(&key));
        let answer = s3::answer(&self.send(client, &call));
        self.oracle.record(&key, None, answer);
        answer
    }

    /// Reads a key whose state is certain. It must have the acknowledged content immediately.
    fn read(&mut self, client: &Client) -> Answer {
        let key = self.key();
        if self.oracle.certain(&key).is_none() {
            return Answer::Refused;
        }
        match s3::observe(client, &self.path(&key)) {
            Ok(seen) => {
                self.broken.extend(self.oracle.observe(&key, &seen).err());
                Answer::Acknowledged
            }
            Err(why) => {
                self.last_unknown = format!("GET {why}");
                Answer::Unknown
            }
        }
    }

    /// Copies an object with a certain state to another key or to itself. Content and ETag must stay the
    /// same.
    fn copy(&mut self, client: &Client) -> Answer {
        let (from, to) = (self.key(), self.key());
        let Some(Some(content)) = self.oracle.certain(&from).cloned() else {
            return Answer::Refused;
        };
        let call = Call::new("PUT", &self.path(&to)).header("x-amz-copy-source", &self.path(&from));
        let call = call.header("x-amz-metadata-directive", "REPLACE");
        let answer = s3::answer(&self.send(client, &call));
        if answer == Answer::Refused && !self.gone {
            let what = format!("the server refused a copy of it to {to}");
            self.broken.push(Broken { key: from, what });
        }
        self.oracle.record(&to, Some(content), answer);
        answer
    }

    fn multipart(&mut self, client: &Client) -> Answer {
        let key = self.key();
        let call = Call::new("POST", &self.path(&key)).query("uploads", "");
        let created = self.send(client, &call);
        let answer = s3::answer(&created);
        let Some(id) = created.ok().as_ref().and_then(s3::upload_id) else {
            return answer;
        };
        let mut upload = OpenUpload {
            key,
            id,
            parts: Vec::new(),
        };
        let tail = *self.random.pick(&[1, 5_000, 1 << 20]);
        for (number, length) in [(1, PART_MIN), (2, tail)] {
            let piece = self.piece(length);
            let call = s3::put(&self.path(&upload.key), piece.bytes());
            let call = call
                .query("uploadId", &upload.id)
                .query("partNumber", &number.to_string());
            let sent = self.send(client, &call);
            match (s3::answer(&sent), sent) {
                (Answer::Acknowledged, Ok(part)) => {
                    let etag = part.header("etag").unwrap_or_default().to_owned();
                    upload.parts.push((piece, etag));
                }
                (answer, _) => return answer,
            }
        }
        match self.random.below(4) {
            0 => self.abort(client, &upload),
            1 => {
                self.left_open = Some(upload);
                Answer::Acknowledged
            }
            _ => self.complete(client, &upload),
        }
    }

    /// Completes an open upload, possibly after a crash of the server. Its parts were acknowledged.
    fn resume(&mut self, client: &Client) -> Answer {
        let Some(upload) = self.left_open.take() else {
            return Answer::Refused;
        };
        let answer = self.complete(client, &upload);
        if answer == Answer::Refused {
            if self.gone {
                self.left_open = Some(upload);
            } else {
                let what = format!(
                    "the server refused to complete upload {}, whose parts were acknowledged",
                    upload.id
                );
                self.broken.push(Broken {
                    key: upload.key,
                    what,
                });
            }
        }
        answer
    }

    fn complete(&mut self, client: &Client, upload: &OpenUpload) -> Answer {
        let etags: Vec<String> = upload.parts.iter().map(|(_, etag)| etag.clone()).collect();
        let call = Call::new("POST", &self.path(&upload.key)).query("uploadId", &upload.id);
        let call = call.body(s3::completion(&etags));
        let answer = s3::completion_answer(&self.send(client, &call));
        let pieces = upload.parts.iter().map(|(piece, _)| *piece).collect();
        self.oracle
            .record(&upload.key, Some(Content::Parts(pieces)), answer);
        answer
    }

    /// Aborts an upload. The object of the key stays unchanged, whatever the response is.
    fn abort(&mut self, client: &Client, upload: &OpenUpload) -> Answer {
        let call = Call::new("DELETE", &self.path(&upload.key)).query("uploadId", &upload.id);
        s3::answer(&self.send(client, &call))
    }

    /// Reads and lists all keys of this worker and records all differences.
    ///
    /// # Errors
    /// Describes a response other than 200 and 404.
    pub fn look_at_everything(&mut self, client: &Client) -> Result<(), String> {
        let keys: Vec<String> = self.oracle.keys().map(str::to_owned).collect();
        for key in keys {
            let seen = s3::observe(client, &self.path(&key))?;
            self.broken.extend(self.oracle.observe(&key, &seen).err());
        }
        let prefix = format!("w{}/", self.name);
        let mut listing = s3::list_all(client, &self.bucket, 11)?;
        listing.retain(|row| row.key.starts_with(&prefix));
        self.broken.extend(self.oracle.judge_listing(&listing));
        Ok(())
    }
}
