//! Computes the MD5 and the SHA-256 of long bodies on separate threads.
//!
//! ```text
//!   upload A ─ pieces of MD5 and SHA-256 ─┐
//!   upload B ─ pieces of MD5 and SHA-256 ─┼─ queue ─> thread: takes a slice of up to 16 digests, and
//!   upload C ─ pieces of MD5 and SHA-256 ─┘                   computes them at the same time (`cairn_digest`)
//! ```
//!
//! Uploads read and store their next pieces while earlier pieces wait in the queue. `backlog` decides how long they wait.
//! An upload passes the pieces of all its digests at once, because some processors compute an MD5 and a SHA-256 in one loop.
//! The chunks of an encrypted body consist of other bytes than the body.
//!
//! Without threads, each upload hashes its body itself. Simulations need this. Short bodies are not worth a change of
//! threads either, so their uploads hash them in groups.

mod backlog;
mod queue;
mod short;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_digest::{Chain, md5, sha256};
use cairn_model::limits;
use cairn_objects::digest::Hashes;
use cairn_telemetry::Registry;

pub(crate) use self::backlog::Urgency;
use self::queue::{HashQueue, QueuedDigest, QueuedRounds};
use self::short::{OwnDigests, ShortBodies};

/// Bodies up to this length are hashed by their uploads.
const SHORT: u64 = 2 * limits::CELL_LEN as u64;
/// The most bodies that are hashed side by side, which is the number of lanes of the widest vectors.
const TOGETHER: usize = 16;

/// The threads that hash. They end when this and all digests are dropped. By default there are no threads.
#[derive(Debug, Default)]
pub struct Hashing {
    queue: Option<Arc<HashQueue>>,
    short: ShortBodies,
    bodies: AtomicU64,
}

impl Drop for Hashing {
    fn drop(&mut self) {
        if let Some(queue) = &self.queue {
            queue.close();
        }
    }
}

impl Hashing {
    /// Starts this number of threads.
    #[must_use]
    pub fn start(threads: usize, registry: &Registry) -> Self {
        Self {
            queue: HashQueue::start(threads, registry),
            short: ShortBodies::default(),
            bodies: AtomicU64::new(0),
        }
    }

    /// Starts the hashes that `wanted` has, for a body of `length` bytes.
    #[must_use]
    pub fn begin(&self, length: u64, wanted: &Hashes) -> BodyHashes {
        let (md5, sha256) = (wanted.md5.as_ref(), wanted.sha256.as_ref());
        BodyHashes {
            number: self.bodies.fetch_add(1, Ordering::Relaxed),
            pushed: 0,
            md5: md5.map(|_| self.digest(length)),
            sha256: sha256.map(|_| self.digest(length)),
            queue: self.queue_for(length).cloned(),
            ranges: VecDeque::new(),
        }
    }

    fn queue_for(&self, length: u64) -> Option<&Arc<HashQueue>> {
        self.queue.as_ref().filter(|_| length > SHORT)
    }

    /// Starts one digest of a body of `length` bytes.
    pub(crate) fn digest<R: QueuedRounds>(&self, length: u64) -> BodyDigest<R> {
        BodyDigest::new(self.queue_for(length))
    }

    /// Adds the next bytes of a body to its hashes. Waits while too many are in the queue.
    #[boxed]
    pub async fn push(&self, hashes: &mut BodyHashes, bytes: &Bytes) {
        // No permit covers the memory of these bytes.
        self.push_stored(Some(hashes), None, bytes, None, Urgency::Immediate)
            .await;
    }

    /// Adds the next bytes of a body to its hashes, and their stored form to the SHA-256 of the chunk. Waits while too
    /// many are in the queue. `own_sha256` stands in for a SHA-256 that the hashes lack.
    #[boxed]
    pub(crate) async fn push_stored(
        &self,
        hashes: Option<&mut BodyHashes>,
        own_sha256: Option<&mut BodyDigest<sha256::Rounds>>,
        bytes: &Bytes,
        chunk: Option<(&mut BodyDigest<sha256::Rounds>, &Bytes)>,
        urgency: Urgency,
    ) {
        let (mut md5, mut sha256) = (NextBytes::new(), NextBytes::new());
        let body = hashes.as_ref().map(|hashes| hashes.number);
        sha256.add(own_sha256, bytes);
        if let Some((digest, stored)) = chunk {
            sha256.add(Some(digest), stored);
        }
        if let Some(hashes) = hashes {
            md5.add(hashes.md5.as_mut(), bytes);
            sha256.add(hashes.sha256.as_mut(), bytes);
            for (range, digest) in &mut hashes.ranges {
                let offset = |at: u64| {
                    usize::try_from(at.saturating_sub(hashes.pushed))
                        .unwrap_or(usize::MAX)
                        .min(bytes.len())
                };
                sha256.add(
                    Some(digest),
                    &bytes.slice(offset(range.start)..offset(range.end)),
                );
            }
            hashes.pushed += bytes.len() as u64;
        }
        let Some(queue) = &self.queue else {
            return short::add_alone(md5.own, sha256.own);
        };
        self.short.add(md5.own, sha256.own).await;
        queue.push(body, md5.queued, sha256.queued, urgency).await;
    }
}

/// The digests of one kind with their next bytes, divided by who computes them.
struct NextBytes<'a, R: QueuedRounds> {
    own: OwnDigests<'a, R>,
    queued: Vec<(&'a QueuedDigest<R>, Bytes)>,
}

impl<'a, R: QueuedRounds> NextBytes<'a, R> {
    fn new() -> Self {
        Self {
            own: Vec::new(),
            queued: Vec::new(),
        }
    }

    fn add(&mut self, digest: Option<&'a mut BodyDigest<R>>, bytes: &Bytes) {
        match digest.filter(|_| !bytes.is_empty()) {
            Some(BodyDigest::Own(chain)) => self.own.push((chain, bytes.clone())),
            Some(BodyDigest::Queued(digest)) => self.queued.push((digest, bytes.clone())),
            None => {}
        }
    }
}

/// The MD5 and the SHA-256 of a body, if they are needed, and the SHA-256 of ranges that the client has signed.
#[derive(Debug)]
pub struct BodyHashes {
    /// Later bodies have higher numbers.
    number: u64,
    pushed: u64,
    md5: Option<BodyDigest<md5::Rounds>>,
    sha256: Option<BodyDigest<sha256::Rounds>>,
    queue: Option<Arc<HashQueue>>,
    ranges: VecDeque<(Range<u64>, BodyDigest<sha256::Rounds>)>,
}

impl BodyHashes {
    /// Returns whether the SHA-256 of the whole body is computed.
    #[must_use]
    pub fn has_sha256(&self) -> bool {
        self.sha256.is_some()
    }

    /// Asks for the SHA-256 of a range of which no byte has been pushed yet.
    pub fn add_range(&mut self, range: Range<u64>) {
        self.ranges
            .push_back((range, BodyDigest::new(self.queue.as_ref())));
    }

    /// Returns whether [`BodyHashes::next_range`] would return a complete digest at once.
    #[must_use]
    pub fn is_range_ready(&self) -> bool {
        self.ranges
            .front()
            .is_some_and(|(range, digest)| range.end <= self.pushed && digest.is_hashed())
    }

    /// Removes the oldest range, and returns the SHA-256 of its pushed bytes.
    #[boxed]
    pub async fn next_range(&mut self) -> Option<[u8; 32]> {
        let (_, digest) = self.ranges.pop_front()?;
        Some(digest.finish().await?.finish())
    }

    /// Returns the hashes of the whole body. A missing hash is that of no bytes, so that the body cannot be verified.
    #[boxed]
    pub async fn finish(self) -> Hashes {
        let mut hashes = Hashes {
            md5: None,
            sha256: None,
        };
        if let Some(md5) = self.md5 {
            hashes.md5 = Some(md5.finish().await.unwrap_or_default());
        }
        if let Some(sha256) = self.sha256 {
            hashes.sha256 = Some(sha256.finish().await.unwrap_or_default());
        }
        hashes
    }
}

/// One digest of one body.
#[derive(Debug)]
pub(crate) enum BodyDigest<R: QueuedRounds> {
    /// The upload computes the digest.
    Own(Chain<R>),
    /// The threads compute the digest.
    Queued(QueuedDigest<R>),
}

impl<R: QueuedRounds> BodyDigest<R> {
    fn new(queue: Option<&Arc<HashQueue>>) -> Self {
        match queue {
            Some(queue) => Self::Queued(QueuedDigest::open(queue)),
            None => Self::Own(Chain::new()),
        }
    }

    fn is_hashed(&self) -> bool {
        match self {
            Self::Own(_) => true,
            Self::Queued(digest) => digest.result().is_some(),
        }
    }

    /// Returns the digest of all pushed bytes, or `None` if the queue has lost it.
    pub(crate) async fn finish(self) -> Option<Chain<R>> {
        match self {
            Self::Own(chain) => Some(chain),
            Self::Queued(digest) => digest.finish().await,
        }
    }
}

#[cfg(test)]
mod tests;
