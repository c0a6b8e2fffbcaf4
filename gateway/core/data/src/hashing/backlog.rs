//! The pieces that wait for one kind of digest, and the rule for when they are hashed.
//!
//! A batch of eight digests costs little more CPU time than one digest, so pieces wait for each other. That is free while
//! their uploads are still receiving. An upload that needs its digest waits only while all CPUs have other work, and briefly.

use std::collections::{BTreeMap, VecDeque};
use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use cairn_digest::{Chain, Rounds};

use super::TOGETHER;

/// A batch of this size does not wait for more digests.
pub(super) const FULL_BATCH: usize = 8;
/// Two digests take hardly longer than one, so they are not worth a second thread.
const SHARE_MIN: usize = 2;
/// The bytes of each digest that a thread hashes before it forms a new batch.
pub(super) const SLICE: usize = 64 << 10;
/// With this many waiting pieces, a digest is falling behind its upload.
pub(super) const BEHIND: usize = 3;
/// The longest wait of a piece.
pub(super) const PATIENCE: Duration = Duration::from_millis(150);
/// An upload waits about as long as hashing its pieces alone would take, which is the most that a batch can save.
pub(super) const AWAITED_NANOS_PER_BYTE: u64 = 5;
/// How often a waiting thread checks whether a CPU has become idle.
pub(super) const LOAD_INTERVAL: Duration = Duration::from_millis(1);

/// How soon an upload needs the digest of a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// The upload has more bytes to receive.
    Relaxed,
    /// The upload waits for the digest, or is about to.
    Awaited,
    /// The upload is alone, or needs the memory of the piece.
    Immediate,
}

/// Whether the CPUs have other work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CpuUse {
    Idle,
    Busy,
}

/// Names a digest in its backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DigestId(u64);

#[derive(Debug)]
struct Piece {
    bytes: Bytes,
    urgency: Urgency,
    deadline: Duration,
}

#[derive(Debug)]
struct OpenDigest<R: Rounds> {
    /// The digest of the bytes before the pieces.
    chain: Chain<R>,
    /// The bytes that are not hashed yet.
    pieces: VecDeque<Piece>,
    /// The upload, and the number of pieces at which it continues.
    waiter: Option<(Waker, usize)>,
}

impl<R: Rounds> OpenDigest<R> {
    /// Raises the urgency of all pieces.
    fn hurry(&mut self, urgency: Urgency, now: Duration) {
        let patience = match urgency {
            Urgency::Relaxed => return,
            Urgency::Awaited => {
                let len: usize = self.pieces.iter().map(|piece| piece.bytes.len()).sum();
                Duration::from_nanos(len as u64 * AWAITED_NANOS_PER_BYTE)
            }
            Urgency::Immediate => Duration::ZERO,
        };
        for piece in &mut self.pieces {
            piece.urgency = piece.urgency.max(urgency);
            piece.deadline = piece.deadline.min(now + patience);
        }
    }

    fn delay(&self, now: Duration, cpus: CpuUse) -> Option<Duration> {
        let first = self.pieces.front()?;
        let left = first.deadline.saturating_sub(now);
        if first.urgency == Urgency::Relaxed && self.pieces.len() < BEHIND {
            return Some(left);
        }
        Some(match cpus {
            CpuUse::Idle => Duration::ZERO,
            CpuUse::Busy => left.min(LOAD_INTERVAL),
        })
    }
}

/// A digest and its next slice, while a thread computes it.
#[derive(Debug)]
pub(super) struct HashLane<R: Rounds> {
    id: DigestId,
    pub(super) chain: Chain<R>,
    pub(super) slice: Bytes,
}

/// The open digests of one kind.
#[derive(Debug)]
pub(crate) struct DigestBacklog<R: Rounds> {
    digests: BTreeMap<DigestId, OpenDigest<R>>,
    /// The digests that have pieces and are in no batch. They take turns, so a short body does not wait for long pieces.
    ready: VecDeque<DigestId>,
    in_batches: usize,
    opened: u64,
}

impl<R: Rounds> DigestBacklog<R> {
    pub(super) fn new() -> Self {
        Self {
            digests: BTreeMap::new(),
            ready: VecDeque::new(),
            in_batches: 0,
            opened: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.digests.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.digests.is_empty()
    }

    pub(super) fn has_full_batch(&self) -> bool {
        self.ready.len() >= FULL_BATCH
    }

    pub(super) fn in_batches(&self) -> usize {
        self.in_batches
    }

    pub(super) fn open(&mut self) -> DigestId {
        self.opened += 1;
        let digest = OpenDigest {
            chain: Chain::new(),
            pieces: VecDeque::new(),
            waiter: None,
        };
        self.digests.insert(DigestId(self.opened), digest);
        DigestId(self.opened)
    }

    /// Forgets a digest and frees its pieces.
    pub(super) fn close(&mut self, id: DigestId) {
        if self
            .digests
            .remove(&id)
            .is_some_and(|digest| !digest.pieces.is_empty())
        {
            self.ready.retain(|other| *other != id);
        }
    }

    pub(super) fn push(&mut self, id: DigestId, bytes: Bytes, urgency: Urgency, now: Duration) {
        let Some(digest) = self.digests.get_mut(&id) else {
            return;
        };
        if digest.pieces.is_empty() {
            self.ready.push_back(id);
        }
        digest.pieces.push_back(Piece {
            bytes,
            urgency,
            deadline: now + PATIENCE,
        });
        digest.hurry(urgency, now);
    }

    /// Is ready when the digest has at most `most` pieces.
    pub(super) fn poll_pieces(
        &mut self,
        id: DigestId,
        most: usize,
        waker: &Waker,
        now: Duration,
    ) -> Poll<()> {
        match self.digests.get_mut(&id) {
            Some(digest) if digest.pieces.len() > most => {
                digest.hurry(Urgency::Awaited, now);
                digest.waiter = Some((waker.clone(), most));
                Poll::Pending
            }
            Some(_) | None => Poll::Ready(()),
        }
    }

    /// Returns a digest if all its pieces are hashed.
    pub(super) fn result(&self, id: DigestId) -> Option<Chain<R>> {
        let digest = self.digests.get(&id)?;
        digest.pieces.is_empty().then(|| digest.chain.clone())
    }

    /// Returns how long a thread sleeps before it asks again, or `None` without pieces. Zero means that a batch is due.
    pub(super) fn delay(&self, now: Duration, cpus: CpuUse) -> Option<Duration> {
        if self.has_full_batch() {
            return Some(Duration::ZERO);
        }
        self.ready
            .iter()
            .filter_map(|id| self.digests.get(id)?.delay(now, cpus))
            .min()
    }

    /// Takes a batch for one of `threads` threads. Each digest is faster in a small batch, so idle CPUs share the work.
    pub(super) fn take(&mut self, threads: usize, cpus: CpuUse) -> Vec<HashLane<R>> {
        let share = match cpus {
            CpuUse::Idle => (self.ready.len() + self.in_batches)
                .div_ceil(threads)
                .clamp(SHARE_MIN, TOGETHER),
            CpuUse::Busy => TOGETHER,
        };
        let taken = self.ready.drain(..share.min(self.ready.len()));
        let lane = |id| {
            let digest = self.digests.get(&id)?;
            let bytes = &digest.pieces.front()?.bytes;
            Some(HashLane {
                id,
                chain: digest.chain.clone(),
                slice: bytes.slice(..SLICE.min(bytes.len())),
            })
        };
        let batch: Vec<_> = taken.filter_map(lane).collect();
        self.in_batches += batch.len();
        batch
    }

    /// Takes a hashed batch back, and adds the uploads that can continue to `woken`.
    pub(super) fn restore(&mut self, batch: &[HashLane<R>], woken: &mut Vec<Waker>) {
        self.in_batches -= batch.len();
        for lane in batch {
            let Some(digest) = self.digests.get_mut(&lane.id) else {
                continue;
            };
            digest.chain.clone_from(&lane.chain);
            if let Some(first) = digest.pieces.front_mut() {
                first.bytes.advance(lane.slice.len());
                if first.bytes.is_empty() {
                    digest.pieces.pop_front();
                }
            }
            let left = digest.pieces.len();
            if left > 0 {
                self.ready.push_back(lane.id);
            }
            if let Some((waker, _)) = digest.waiter.take_if(|(_, most)| left <= *most) {
                woken.push(waker);
            }
        }
    }
}
