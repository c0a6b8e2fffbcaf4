//! Computes the MD5 and the SHA-256 of long bodies on separate threads.
//!
//! ```text
//!   upload A ─ pieces of MD5 and SHA-256 ─┐
//!   upload B ─ pieces of MD5 and SHA-256 ─┼─ queue ─> thread: takes one piece of every digest, and
//!   upload C ─ pieces of MD5 and SHA-256 ─┘                   computes them at the same time (`cairn_digest`)
//! ```
//!
//! While a thread hashes, the uploads read and store their next pieces, and the thread then takes all that have arrived.
//! As with a group commit, more digests are computed together the more there are. With one upload these are its MD5 and
//! the SHA-256 of its chunks, which together take hardly longer than the MD5. An upload therefore passes the pieces of
//! all its digests to the queue at once. The chunks of an encrypted body consist of other bytes than the body.
//!
//! A thread hashes a short slice of each piece at a time. Pieces that arrive meanwhile join the next slice, so the lanes
//! stay full although the pieces have different lengths, and a short body does not wait for the end of a long piece.
//!
//! A processor without instructions for SHA-256 cannot compute both kinds of digests in one loop. There each thread has
//! one [kind](Duty), so that the digests of an upload run side by side, and those of the same kind meet in one vector.
//!
//! Without threads, each upload hashes its body itself. Simulations need this. Short bodies are not worth a change of
//! threads either, so their uploads hash them in groups.

mod short;

use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use bytes::{Buf as _, Bytes};
use cairn_boxed::boxed;
use cairn_digest::{Addition, Chain, Rounds, add_both, has_both, md5, sha256};
use cairn_model::limits;
use cairn_objects::digest::Hashes;
use cairn_world::{ignore_poison, lock};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use self::short::{OwnDigests, ShortBodies};

/// Bodies up to this length are hashed by their uploads.
const SHORT: u64 = 2 * limits::CELL_LEN as u64;
/// The most pieces of one body in the queue and in the hands of a thread.
const PIECES: usize = 2;
/// The most bodies that are hashed side by side, which is the number of lanes of the widest vectors.
const TOGETHER: usize = 16;
/// The bytes of each piece that a thread hashes before it looks for further pieces.
const SLICE: usize = 32 << 10;

/// The threads that hash. They end when this is dropped.
#[derive(Debug)]
pub struct Hashing {
    queue: Arc<Queue>,
    threads: usize,
    short: ShortBodies,
}

impl Default for Hashing {
    fn default() -> Self {
        Self::start(0)
    }
}

impl Drop for Hashing {
    fn drop(&mut self) {
        self.queue.waiting().is_closed = true;
        self.queue.for_sha256.notify_all();
        self.queue.for_md5.notify_all();
    }
}

impl Hashing {
    /// Starts this number of threads.
    #[must_use]
    pub fn start(threads: usize) -> Self {
        Self::start_with(threads, Duty::all(threads))
    }

    /// Starts threads that have these duties in turn.
    fn start_with(threads: usize, duties: &'static [Duty]) -> Self {
        let queue = Arc::new(Queue::new(duties));
        let start = |duty: &&Duty| {
            let (queue, duty) = (Arc::clone(&queue), **duty);
            let thread = std::thread::Builder::new().name("cairn-hash".to_owned());
            let started = thread.spawn(move || queue.run(duty));
            if let Err(error) = &started {
                tracing::warn!(%error, "a thread for checksums could not be started");
            }
            started.is_ok()
        };
        let started = duties
            .iter()
            .cycle()
            .take(threads)
            .take_while(start)
            .count();
        // If a duty has no thread, the uploads hash their bodies themselves.
        let threads = if started < duties.len() { 0 } else { started };
        Self {
            queue,
            threads,
            short: ShortBodies::default(),
        }
    }

    /// Starts the hashes that `wanted` has, for a body of `length` bytes.
    #[must_use]
    pub fn begin(&self, length: u64, wanted: &Hashes) -> BodyHashes {
        let (md5, sha256) = (wanted.md5.as_ref(), wanted.sha256.as_ref());
        BodyHashes {
            md5: md5.map(|_| self.digest(length)),
            sha256: sha256.map(|_| self.digest(length)),
        }
    }

    /// Starts one digest of a body of `length` bytes.
    pub(crate) fn digest<R: Rounds>(&self, length: u64) -> BodyDigest<R> {
        if self.threads == 0 || length <= SHORT {
            return BodyDigest(Progress::Alone(Chain::new()));
        }
        let (first, last) = oneshot::channel();
        // The receiver exists, so this cannot fail.
        let _ = first.send(Chain::new());
        BodyDigest(Progress::Queued {
            places: Arc::new(Semaphore::new(PIECES)),
            last,
        })
    }

    /// Adds the next bytes of a body to its hashes. Waits while too many are in the queue.
    #[boxed]
    pub async fn push(&self, hashes: &mut BodyHashes, bytes: &Bytes) {
        self.push_stored(Some(hashes), None, bytes, None).await;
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
    ) {
        let hashes = hashes.map(|hashes| (hashes.md5.as_mut(), hashes.sha256.as_mut()));
        let (md5, sha256) = hashes.unwrap_or_default();
        let mut md5 = [md5.map(|digest| (digest, bytes))];
        let mut sha256 = [
            sha256.map(|digest| (digest, bytes)),
            own_sha256.map(|digest| (digest, bytes)),
            chunk,
        ];
        let (own_md5, own_sha256) = (add_now(&mut md5), add_now(&mut sha256));
        if self.threads == 0 {
            short::add_alone(own_md5, own_sha256);
        } else {
            self.short.add(own_md5, own_sha256).await;
        }
        let md5 = pieces(&mut md5).await;
        let sha256 = pieces(&mut sha256).await;
        self.queue.push(Pieces { md5, sha256 });
    }
}

/// A digest and its next bytes.
type Next<'a, R> = Option<(&'a mut BodyDigest<R>, &'a Bytes)>;

/// Returns the digests that the upload computes itself.
fn add_now<'a, R: Rounds>(next: &'a mut [Next<'_, R>]) -> OwnDigests<'a, R> {
    let next = next.iter_mut().flatten();
    next.filter_map(|(digest, bytes)| {
        let bytes: &Bytes = bytes;
        match &mut digest.0 {
            Progress::Alone(chain) => Some((chain, bytes)),
            Progress::Queued { .. } => None,
        }
    })
    .collect()
}

/// Returns pieces for the digests that the threads compute. Waits until the queue has a place for each.
async fn pieces<R: Rounds>(next: &mut [Next<'_, R>]) -> Vec<Piece<R>> {
    let mut pieces = Vec::new();
    for (digest, bytes) in next.iter_mut().flatten() {
        if let Progress::Queued { places, last } = &mut digest.0
            && let Ok(place) = Arc::clone(places).acquire_owned().await
        {
            let (after, next) = oneshot::channel();
            pieces.push(Piece {
                bytes: bytes.clone(),
                before: std::mem::replace(last, next),
                chain: None,
                after,
                _place: place,
            });
        }
    }
    pieces
}

/// The MD5 and the SHA-256 of a body, if they are needed.
#[derive(Debug)]
pub struct BodyHashes {
    md5: Option<BodyDigest<md5::Rounds>>,
    sha256: Option<BodyDigest<sha256::Rounds>>,
}

impl BodyHashes {
    /// Returns the hashes of the whole body. If the threads have ended, they are hashes of no bytes, and the body cannot
    /// be verified.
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

/// The digests that a thread computes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Duty {
    Both,
    Sha256,
    Md5,
}

impl Duty {
    /// Returns the duties among which this number of threads is divided.
    fn all(threads: usize) -> &'static [Self] {
        if has_both() || threads < 2 {
            &[Self::Both]
        } else {
            &[Self::Sha256, Self::Md5]
        }
    }
}

#[derive(Debug)]
struct Queue {
    duties: &'static [Duty],
    waiting: Mutex<Waiting>,
    /// Wakes a thread that computes SHA-256s, and possibly MD5s too.
    for_sha256: Condvar,
    /// Wakes a thread that computes only MD5s.
    for_md5: Condvar,
}

#[derive(Debug, Default)]
struct Waiting {
    /// The pieces that no thread has taken.
    pieces: Pieces,
    /// The threads that wait for [`Queue::for_sha256`] and for [`Queue::for_md5`].
    idle_for_sha256: usize,
    idle_for_md5: usize,
    is_closed: bool,
}

impl Waiting {
    fn idle(&mut self, duty: Duty) -> &mut usize {
        match duty {
            Duty::Both | Duty::Sha256 => &mut self.idle_for_sha256,
            Duty::Md5 => &mut self.idle_for_md5,
        }
    }
}

#[derive(Debug, Default)]
struct Pieces {
    md5: Vec<Piece<md5::Rounds>>,
    sha256: Vec<Piece<sha256::Rounds>>,
}

impl Pieces {
    fn len(&self) -> usize {
        self.md5.len() + self.sha256.len()
    }

    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether a thread with this duty computes any of the pieces.
    fn concern(&self, duty: Duty) -> bool {
        match duty {
            Duty::Both => !self.is_empty(),
            Duty::Sha256 => !self.sha256.is_empty(),
            Duty::Md5 => !self.md5.is_empty(),
        }
    }

    /// Fills the free lanes with pieces from `waiting`.
    fn take_from(&mut self, waiting: &mut Self, duty: Duty) {
        if duty != Duty::Sha256 {
            take_ready(&mut self.md5, &mut waiting.md5);
        }
        if duty != Duty::Md5 {
            take_ready(&mut self.sha256, &mut waiting.sha256);
        }
    }

    /// Hashes the next slice of each piece, and removes the pieces that are complete.
    fn advance(&mut self) {
        add_both(slices(&mut self.md5), slices(&mut self.sha256));
        pass_on(&mut self.md5);
        pass_on(&mut self.sha256);
    }
}

/// The next bytes of a body, for one of its digests.
#[derive(Debug)]
struct Piece<R: Rounds> {
    /// The bytes that are not hashed yet.
    bytes: Bytes,
    /// Receives the digest of the bytes before these.
    before: oneshot::Receiver<Chain<R>>,
    /// The digest, once a thread has taken the piece.
    chain: Option<Chain<R>>,
    /// Gets the digest including these bytes.
    after: oneshot::Sender<Chain<R>>,
    _place: OwnedSemaphorePermit,
}

impl Queue {
    fn new(duties: &'static [Duty]) -> Self {
        Self {
            duties,
            waiting: Mutex::default(),
            for_sha256: Condvar::new(),
            for_md5: Condvar::new(),
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        lock(&self.waiting)
    }

    fn arrived(&self, duty: Duty) -> &Condvar {
        match duty {
            Duty::Both | Duty::Sha256 => &self.for_sha256,
            Duty::Md5 => &self.for_md5,
        }
    }

    /// Adds the pieces of one upload, and wakes a thread of each duty that they concern.
    fn push(&self, pieces: Pieces) {
        if pieces.is_empty() {
            return;
        }
        let mut waiting = self.waiting();
        if waiting.is_closed {
            return;
        }
        for &duty in self.duties {
            if pieces.concern(duty) && *waiting.idle(duty) > 0 {
                self.arrived(duty).notify_one();
            }
        }
        waiting.pieces.md5.extend(pieces.md5);
        waiting.pieces.sha256.extend(pieces.sha256);
    }

    /// Waits for pieces whose digests are not in use by another thread. Returns `None` when the queue is closed.
    fn take(&self, duty: Duty) -> Option<Pieces> {
        let mut taken = Pieces::default();
        let mut waiting = self.waiting();
        loop {
            taken.take_from(&mut waiting.pieces, duty);
            if !taken.is_empty() {
                return Some(taken);
            }
            if waiting.is_closed {
                return None;
            }
            *waiting.idle(duty) += 1;
            waiting = ignore_poison(self.arrived(duty).wait(waiting));
            *waiting.idle(duty) -= 1;
        }
    }

    /// Hashes one slice of a thread's pieces, and fills its free lanes.
    fn advance(&self, taken: &mut Pieces, duty: Duty) {
        let before = taken.len();
        taken.advance();
        let mut waiting = self.waiting();
        // A new piece is left to an idle thread, which was woken for it. Nobody is woken for the successor of a piece.
        if taken.len() < before || *waiting.idle(duty) == 0 {
            taken.take_from(&mut waiting.pieces, duty);
        }
    }

    fn run(&self, duty: Duty) {
        while let Some(mut taken) = self.take(duty) {
            while !taken.is_empty() {
                self.advance(&mut taken, duty);
            }
        }
    }
}

/// Moves the first pieces whose digests are not in use from `waiting` to `taken`, until that has a piece for each lane.
fn take_ready<R: Rounds>(taken: &mut Vec<Piece<R>>, waiting: &mut Vec<Piece<R>>) {
    let free = TOGETHER.saturating_sub(taken.len());
    taken.extend(waiting.extract_if(.., Piece::is_ready).take(free));
}

fn slices<R: Rounds>(pieces: &mut [Piece<R>]) -> Vec<Addition<'_, R>> {
    let pieces = pieces.iter_mut();
    pieces
        .filter_map(|piece| Some((piece.chain.as_mut()?, piece.bytes.chunks(SLICE).next()?)))
        .collect()
}

/// Drops the slice that was hashed. If a piece is complete, passes its digest on to the next piece of the body.
fn pass_on<R: Rounds>(pieces: &mut Vec<Piece<R>>) {
    for piece in pieces.iter_mut() {
        piece.bytes.advance(SLICE.min(piece.bytes.len()));
    }
    for piece in pieces.extract_if(.., |piece| piece.bytes.is_empty()) {
        if let Some(chain) = piece.chain {
            // The receiver is gone if the upload was given up.
            let _ = piece.after.send(chain);
        }
    }
}

impl<R: Rounds> Piece<R> {
    /// Takes the digest of the bytes before the piece. Returns false if they are not hashed yet, and true if they never
    /// will be.
    fn is_ready(&mut self) -> bool {
        match self.before.try_recv() {
            Ok(chain) => self.chain = Some(chain),
            Err(TryRecvError::Empty) => return false,
            Err(TryRecvError::Closed) => {}
        }
        true
    }
}

/// One digest of one body.
#[derive(Debug)]
pub(crate) struct BodyDigest<R: Rounds>(Progress<R>);

#[derive(Debug)]
enum Progress<R: Rounds> {
    /// The upload computes the digest.
    Alone(Chain<R>),
    /// The threads compute it.
    Queued {
        /// The places for pieces of this body.
        places: Arc<Semaphore>,
        /// Receives the digest up to the end of the last piece.
        last: oneshot::Receiver<Chain<R>>,
    },
}

impl<R: Rounds> BodyDigest<R> {
    /// Returns the digest of the whole body, or `None` if the threads have ended.
    pub(crate) async fn finish(self) -> Option<Chain<R>> {
        match self.0 {
            Progress::Alone(chain) => Some(chain),
            Progress::Queued { last, .. } => last.await.ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use cairn_digest::{Md5, Sha256};

    use super::*;

    const LONG: u64 = 1 << 20;
    const BOTH: &[Duty] = &[Duty::Both];
    const APART: &[Duty] = &[Duty::Sha256, Duty::Md5];

    fn body(number: usize) -> Bytes {
        (0..1_000_000 + number * 77_777)
            .map(|at| (at * (number + 3) % 251) as u8)
            .collect()
    }

    /// Hashes a body whose pieces are stored inverted and with a few more bytes.
    async fn hash(hashing: Arc<Hashing>, number: usize) {
        let mut hashes = BodyHashes {
            md5: Some(hashing.digest(LONG)),
            sha256: (number % 2 == 1).then(|| hashing.digest(LONG)),
        };
        let mut chunk = hashing.digest(LONG);
        let (body, mut chunk_bytes) = (body(number), Vec::new());
        for piece in body.chunks(50_000 + number * 10_000) {
            let stored = piece.iter().map(|byte| !byte).chain(*b"a tag");
            let stored: Bytes = stored.collect();
            chunk_bytes.extend_from_slice(&stored);
            let (piece, chunk) = (body.slice_ref(piece), Some((&mut chunk, &stored)));
            hashing
                .push_stored(Some(&mut hashes), None, &piece, chunk)
                .await;
        }
        // Some uploads end early.
        if number % 5 == 4 {
            return;
        }
        let Hashes { md5, sha256 } = hashes.finish().await;
        assert_eq!(md5.unwrap().finish(), Md5::of(&body));
        assert_eq!(sha256.is_some(), number % 2 == 1);
        if let Some(sha256) = sha256 {
            assert_eq!(sha256.finish(), Sha256::of(&body));
        }
        let chunk = chunk.finish().await.unwrap();
        assert_eq!(chunk.length(), chunk_bytes.len() as u64);
        assert_eq!(chunk.finish(), Sha256::of(&chunk_bytes));
    }

    /// On several threads and in any order, each body and each chunk gets its own digests.
    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    #[ignore = "full check: slow"]
    async fn each_body_gets_its_own_digests() {
        for (threads, duties) in [(0, BOTH), (1, BOTH), (3, BOTH), (2, APART), (5, APART)] {
            let hashing = Arc::new(Hashing::start_with(threads, duties));
            let tasks: Vec<_> = (0..16)
                .map(|number| tokio::spawn(hash(Arc::clone(&hashing), number)))
                .collect();
            for task in tasks {
                task.await.unwrap();
            }
            // The last pieces of the uploads that ended early are taken too.
            while !hashing.queue.waiting().pieces.is_empty() {
                tokio::task::yield_now().await;
            }
        }
    }

    /// A queue without threads, so that a test can do their work.
    fn queue() -> Hashing {
        let mut hashing = Hashing::start(0);
        hashing.threads = 1;
        hashing
    }

    type Chunk = BodyDigest<sha256::Rounds>;

    async fn push(hashing: &Hashing, chunk: &mut Chunk, bytes: &'static str) {
        let bytes = Bytes::from_static(bytes.as_bytes());
        let none = Bytes::new();
        hashing
            .push_stored(None, None, &none, Some((chunk, &bytes)))
            .await;
    }

    #[tokio::test]
    async fn one_piece_of_every_digest_is_taken_at_once() {
        let hashing = queue();
        let mut chunks: Vec<Chunk> = (0..TOGETHER + 2).map(|_| hashing.digest(LONG)).collect();
        for piece in ["one", "two"] {
            for chunk in &mut chunks {
                push(&hashing, chunk, piece).await;
            }
        }
        // The second pieces wait for the first ones.
        let first = hashing.queue.take(Duty::Both).unwrap().sha256;
        let others = hashing.queue.take(Duty::Both).unwrap().sha256;
        assert_eq!((first.len(), others.len()), (TOGETHER, 2));
        let mut taken = first.iter().chain(&others);
        assert!(taken.all(|piece| piece.bytes == "one"));
    }

    /// A thread computes the MD5 of a body and the SHA-256 of its chunk at the same time. If the processor cannot do
    /// that, two threads do.
    #[tokio::test]
    async fn both_digests_of_an_upload_are_taken_at_once() {
        for duty in [Duty::Both, Duty::Md5] {
            let hashing = queue();
            let mut hashes = BodyHashes {
                md5: Some(hashing.digest(LONG)),
                sha256: None,
            };
            let mut chunk = hashing.digest(LONG);
            let (body, stored) = (Bytes::from_static(b"body"), Bytes::from_static(b"stored"));
            let pushed = Some((&mut chunk, &stored));
            hashing
                .push_stored(Some(&mut hashes), None, &body, pushed)
                .await;
            let Pieces { md5, mut sha256 } = hashing.queue.take(duty).unwrap();
            assert_eq!(
                (md5.len(), sha256.len()),
                (1, usize::from(duty == Duty::Both))
            );
            if duty == Duty::Md5 {
                sha256 = hashing.queue.take(Duty::Sha256).unwrap().sha256;
            }
            let bytes = (&md5[0].bytes, &sha256[0].bytes);
            assert_eq!(bytes, (&body, &stored));
        }
    }

    #[tokio::test]
    async fn a_short_piece_joins_a_long_one_and_ends_before_it() {
        let hashing = queue();
        let (mut long, mut short) = (hashing.digest(LONG), hashing.digest(LONG));
        let bytes = Bytes::from(vec![7; 3 * SLICE]);
        hashing
            .push_stored(None, None, &Bytes::new(), Some((&mut long, &bytes)))
            .await;
        let mut taken = hashing.queue.take(Duty::Sha256).unwrap();
        push(&hashing, &mut short, "short").await;
        for pieces in [2, 1, 0] {
            hashing.queue.advance(&mut taken, Duty::Sha256);
            assert_eq!(taken.len(), pieces);
        }
        assert_eq!(short.finish().await.unwrap().finish(), Sha256::of("short"));
        assert_eq!(long.finish().await.unwrap().finish(), Sha256::of(&bytes));
    }

    #[tokio::test]
    async fn a_body_has_few_pieces_in_the_queue() {
        let hashing = queue();
        let mut chunk = hashing.digest(LONG);
        for _ in 0..PIECES {
            push(&hashing, &mut chunk, "piece").await;
        }
        let mut third = std::pin::pin!(push(&hashing, &mut chunk, "piece"));
        let mut context = Context::from_waker(Waker::noop());
        assert!(third.as_mut().poll(&mut context).is_pending());
        drop(hashing.queue.take(Duty::Both));
        assert!(third.as_mut().poll(&mut context).is_ready());
    }

    /// The digest is missing, so that the body cannot be committed.
    #[tokio::test]
    async fn a_lost_piece_is_noticed() {
        let hashing = queue();
        let (mut lost, mut late) = (hashing.digest(LONG), hashing.digest(LONG));
        push(&hashing, &mut lost, "first").await;
        push(&hashing, &mut lost, "second").await;
        drop(hashing.queue.take(Duty::Both));
        hashing.queue.waiting().is_closed = true;
        hashing.queue.run(Duty::Both);
        assert!(lost.finish().await.is_none());
        push(&hashing, &mut late, "late").await;
        assert!(late.finish().await.is_none());
    }

    #[tokio::test]
    async fn a_short_body_does_not_wait_for_threads() {
        let hashing = queue();
        let mut chunk = hashing.digest(SHORT);
        push(&hashing, &mut chunk, "hel").await;
        push(&hashing, &mut chunk, "lo").await;
        let chunk = chunk.finish().await.unwrap();
        assert_eq!(chunk.finish(), Sha256::of(b"hello"));
    }
}
