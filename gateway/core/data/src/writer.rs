//! Cuts a body into chunks, stores them, and returns their extents with the proof that the body was verified.
//!
//! ```text
//!   up to 4 KiB      inline, unless the caller needs a chunk
//!   one stripe       read and verified completely, then written: an invalid body reaches no disk
//!   longer           two tasks: one reads the body into stripe buffers, computes its checksums and encrypts it,
//!                    the other encodes the stripes and sends them to the disks
//!                    (threads compute MD5 and SHA-256 at the same time, see `hashing`)
//! ```
//!
//! The digested buffer is also the one that is stored, or the one that is encrypted ([`stored_form`](crate::stored_form)),
//! so the bytes cannot change in between.
//!
//! When its session is an hour old, an upload leaves it between two chunks. The sealed chunks are staged, and the newer
//! session adopts them ([`manifest::carry`]). An upload therefore holds a session for at most one more chunk, which
//! takes 4.6 hours at the minimum rate. A body that must be stored as one chunk can be longer and stays in its first
//! session.
//!
//! The last chunk is sealed only after the end of the body has been verified. If the body is a single chunk that is
//! stored unchanged and its SHA-256 is known, that digest also names the chunk.

mod admission;
mod intake;

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{Coding, DomainId, Sha256, limits};
use cairn_objects::S3Error;
use cairn_rpc::trace;
use cairn_wire::metadata as wire;
use cairn_world::{PooledBuf, buggify};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

use self::admission::Admitted;
use self::intake::{Intake, Step};
use crate::chunk_writer::{ChunkDigests, ChunkWriter, one_stripe};
use crate::content_digest;
use crate::hashing::{BodyHashes, Urgency};
use crate::manifest::{self, Staged};
use crate::memory::{StepMemory, UploadRoom, shard_memory, stripe_memory};
use crate::metadata::CommitError;
use crate::session::Entered;
use crate::stored_form::StoredForm;
use crate::tuning;
use crate::write_queue::{Entry, Turn, WriteQueue};
use crate::{DataPath, WriteError};

/// The number of steps in the queue between the two tasks. The place of a step is reserved before the step is filled.
/// Another step is being written. A longer queue makes no upload faster, and its memory is needed for every concurrent
/// upload. Earlier steps may still be hashed.
const WAITING_STEPS: usize = 1;

/// Bytes that are worth a step of both tasks. Stripes that are shorter are passed on together, and count as one.
const STEP: u64 = limits::DATA_FRAME_LEN;

/// Stripes of a step, unless memory is short or the client is slow. Every write wakes a process on each node, and writing
/// four stripes at once costs hardly more than writing one.
const STEP_STRIPES: u64 = limits::STRIPES_PER_REQUEST as u64;

const LEAVE_AT: Duration = Duration::from_secs(limits::READ_REPIN_SECS);

/// A request body that is decoded and verified while it is read.
pub trait Source: Send {
    /// The proof that the whole body was verified.
    type Proof: Send;

    /// Returns the length of the decoded body. An open-ended body may be longer.
    fn length(&self) -> u64;

    /// Returns whether a few more bytes may follow than [`Source::length`] says. Their number is not known before the
    /// end of the body, so [`write()`] keeps them in memory and stores them as a chunk of their own.
    fn is_open_ended(&self) -> bool {
        false
    }

    /// Finds the end of an open-ended body, after [`Source::length`] bytes have been read. Returns the number of bytes
    /// that follow them. After that, the body is not open-ended any more.
    fn rest(&mut self) -> impl Future<Output = Result<u64, S3Error>> + Send {
        std::future::ready(Ok(0))
    }

    /// Returns whether [`Source::finish`] will return the SHA-256 of the body.
    fn makes_sha256(&self) -> bool;

    /// Appends exactly the next `wanted` bytes to `buffer`, without digesting them.
    fn fill(
        &mut self,
        buffer: &mut PooledBuf,
        wanted: usize,
    ) -> impl Future<Output = Result<(), S3Error>> + Send;

    /// Adds the next bytes of the body to its checksums. Returns the CRC-64/NVME of the body up to their end.
    fn digest(&mut self, piece: &[u8]) -> u64;

    /// Returns the hashes that [`write()`] computes for the body, beside what [`Source::digest`] does. They are complete
    /// when [`Source::finish`] is called.
    fn hashes(&mut self) -> Option<&mut BodyHashes> {
        None
    }

    /// Reads what follows the last byte, and verifies the whole body. The SHA-256 was computed from the body or
    /// verified against it.
    fn finish(self) -> impl Future<Output = Result<(Self::Proof, Option<Sha256>), S3Error>> + Send;
}

/// Where the bytes of a body are stored.
#[derive(Clone, Debug, PartialEq)]
pub enum Stored {
    /// In the metadata.
    Inline(Bytes),
    /// In these chunks.
    Chunks(Vec<wire::ExtentWrite>),
    /// In staged chunks, followed by these.
    Staged(Staged, Vec<wire::ExtentWrite>),
}

/// A stored body that nothing refers to yet.
#[derive(Clone, Debug, PartialEq)]
pub struct Written {
    /// Where it is stored.
    pub stored: Stored,
    /// Its length in bytes.
    pub length: u64,
    /// The CRC-64/NVME of the whole body.
    pub crc64nvme: u64,
    /// The id of an encrypted body, or empty.
    pub body: Bytes,
    /// Identifies the bytes of the body, see [`content_digest`]. It can be empty.
    pub digest: Bytes,
}

/// Where and how the chunks of a body are stored.
#[derive(Clone, Debug)]
struct Destination {
    domain: DomainId,
    /// The bucket for which chunks can be staged, or `None` if the body must be one chunk.
    bucket: Option<u64>,
    /// The length at which the stored bytes are cut.
    chunk_len_max: u64,
    /// The storage class. Each chunk gets the coding that it has by then.
    class: String,
    /// The coding for which the body is cut into steps.
    coding: Coding,
    /// The pool in whose queue the chunks wait.
    pool: u8,
    form: StoredForm,
}

impl Destination {
    /// Returns the memory for `length` bytes of the body and their encrypted form.
    fn body_memory(&self, length: u64) -> u64 {
        if self.form.is_plain() {
            length
        } else {
            2 * length
        }
    }
}

/// Stores a body for an object of a storage class in `bucket`, in the given form. The caller must commit it in the returned session, which is a newer one
/// if the upload took long, and must not keep a clone of the first.
///
/// # Errors
/// See [`WriteError`]. Nothing refers to the chunks that may have been written.
pub async fn write<S: Source>(
    path: &Arc<DataPath>,
    session: Entered,
    bucket: &wire::Bucket,
    class: &str,
    form: StoredForm,
    source: S,
) -> Result<(Entered, Written, S::Proof), WriteError> {
    if form.stored_len(source.length()) <= limits::INLINE_LEN_MAX {
        let (written, proof) = inline(path, form, source).await?;
        return Ok((session, written, proof));
    }
    let placement = path.views.get().await?.placement(class);
    let destination = Destination {
        domain: DomainId(bucket.domain),
        bucket: Some(bucket.id),
        chunk_len_max: limits::CHUNK_LEN_DEFAULT,
        class: class.to_owned(),
        coding: placement.coding,
        pool: placement.pool,
        form: form.clone(),
    };
    // Boxed, so that the futures of small requests have no room for it. They are moved several times.
    let chunks = Box::pin(chunks(path, session, destination, source));
    let (sealed, crc64nvme, proof) = chunks.await?;
    let (session, written) = sealed.gather(&form, crc64nvme);
    Ok((session, written, proof))
}

/// Stores a body of 1 to `CHUNK_LEN_MAX` bytes in `domain` as one chunk, however short it is.
///
/// # Errors
/// See [`WriteError`]. Nothing refers to the chunk that may have been written.
pub async fn write_chunk<S: Source>(
    path: &Arc<DataPath>,
    session: &Entered,
    domain: DomainId,
    source: S,
) -> Result<(wire::ExtentWrite, S::Proof), WriteError> {
    write_chunk_for_class(path, session, domain, "", source).await
}

/// As [`write_chunk`], with the coding of a storage class.
///
/// # Errors
/// As [`write_chunk`].
pub async fn write_chunk_for_class<S: Source>(
    path: &Arc<DataPath>,
    session: &Entered,
    domain: DomainId,
    class: &str,
    source: S,
) -> Result<(wire::ExtentWrite, S::Proof), WriteError> {
    let placement = path.views.get().await?.placement(class);
    let destination = Destination {
        domain,
        bucket: None,
        chunk_len_max: limits::CHUNK_LEN_MAX,
        class: class.to_owned(),
        coding: placement.coding,
        pool: placement.pool,
        form: StoredForm::Plain,
    };
    let (sealed, _, proof) = chunks(path, session.clone(), destination, source).await?;
    match <[wire::ExtentWrite; 1]>::try_from(sealed.extents) {
        Ok([extent]) => Ok((extent, proof)),
        Err(_) => Err(WriteError::Internal(
            "the body was not stored as one chunk".to_owned(),
        )),
    }
}

/// Stores a body as chunks. Returns them with the CRC-64/NVME of the body.
async fn chunks<S: Source>(
    path: &Arc<DataPath>,
    mut session: Entered,
    destination: Destination,
    mut source: S,
) -> Result<(Sealed, u64, S::Proof), WriteError> {
    let length = source.length();
    let stored_len = destination.form.stored_len(length);
    let coding = destination.coding;
    let stripe_len = coding.for_length(stored_len).stripe_len();
    if source.is_open_ended() || stored_len > stripe_len.min(destination.chunk_len_max) {
        return Box::pin(long_body(path, session, destination, source)).await;
    }
    let hash = !(destination.form.is_plain() && source.makes_sha256());
    let is_encrypted = !destination.form.is_plain();
    let mut intake = Intake::new(path, destination.form.clone(), length);
    intake.begin_body(&source);
    intake.begin_chunk(hash);
    let body = (&mut intake, &mut source);
    let (step, _room) = read_stripe(path, &destination, body).await?;
    let stored = step.stored.clone();
    intake.hash(&mut source, step, Urgency::Awaited).await;
    let (proof, sha256) = source.finish().await.map_err(WriteError::Body)?;
    let digests = intake.end_chunk(sha256)?;
    session.hold(stored_len);
    let place = (destination.domain, destination.class.as_str());
    let extent = wire::ExtentWrite {
        encrypted: is_encrypted,
        ..one_stripe::write(path, &session, place, &stored, digests).await?
    };
    let sealed = Sealed {
        session,
        extents: vec![extent],
        staged: None,
        sha256: intake.end_body(sha256).await?,
    };
    Ok((sealed, intake.crc64nvme(), proof))
}

/// Reads a body of one stripe, and returns it with its memory. A single cell counts as a part of its connection.
async fn read_stripe<S: Source>(
    path: &DataPath,
    destination: &Destination,
    (intake, source): (&mut Intake, &mut S),
) -> Result<(Step, Option<UploadRoom>), WriteError> {
    let length = source.length();
    let mut room = None;
    if length > u64::from(limits::CELL_LEN) {
        let bytes = destination.body_memory(length) + shard_memory(destination.coding, length);
        room = path.memory.for_any_upload(destination.domain, bytes);
        if room.is_none() {
            let body = (intake, source);
            let reading = admission::read_stripe(path, destination, body, bytes);
            let (step, room) = Box::pin(reading).await?;
            return Ok((step, Some(room)));
        }
    }
    Ok((intake.read(source, length).await?, room))
}

/// Stores a body of more than one stripe.
async fn long_body<S: Source>(
    path: &Arc<DataPath>,
    session: Entered,
    destination: Destination,
    mut source: S,
) -> Result<(Sealed, u64, S::Proof), WriteError> {
    let queue = path.write_queues.of(destination.pool);
    queue.admit(destination.domain, path.clock.monotonic())?;
    let length = source.length();
    let mut intake = Intake::new(path, destination.form.clone(), length);
    let readable = length - unfinished_segment(&destination.form, &source);
    let bytes = destination.body_memory(length.min(stripe_memory(destination.coding)));
    let body = (&mut intake, &mut source);
    let (room, rate) = admission::reserve(path, &destination, body, readable, bytes).await?;
    let (work, waiting) = mpsc::channel(WAITING_STEPS);
    let chunks = Chunks {
        path: Arc::clone(path),
        session,
        destination: destination.clone(),
        queue: queue.clone(),
        sealing: JoinSet::new(),
        sealed: Vec::new(),
        staged: None,
        leave_at: LEAVE_AT,
    };
    let task = BodyTask {
        work,
        chunks: AbortOnDrop(tokio::spawn(trace::keep(chunks.write(waiting)))),
        path: Arc::clone(path),
        destination,
        intake,
        admitted: Admitted::new(path, queue, room, rate),
    };
    task.run(source).await
}

/// Returns the bytes at the end of an open-ended body to whose segment more bytes may belong.
fn unfinished_segment<S: Source>(form: &StoredForm, source: &S) -> u64 {
    if source.is_open_ended() {
        form.after_whole_segments(source.length())
    } else {
        0
    }
}

async fn inline<S: Source>(
    path: &Arc<DataPath>,
    form: StoredForm,
    mut source: S,
) -> Result<(Written, S::Proof), WriteError> {
    let length = source.length();
    let body = form.body_id();
    let stored_len = form.stored_len(length);
    // The digest of the content is computed in one loop with the MD5, which takes hardly longer than that alone.
    let hash = form.is_plain() && !source.makes_sha256();
    let mut intake = Intake::new(path, form.clone(), length);
    intake.begin_body(&source);
    intake.begin_chunk(hash);
    let step = intake.read(&mut source, length).await?;
    let stored = step.stored.clone();
    intake.hash(&mut source, step, Urgency::Awaited).await;
    let (proof, mut sha256) = source.finish().await.map_err(WriteError::Body)?;
    if hash {
        sha256 = Some(intake.end_chunk(None)?.sha256.finish(stored_len).await?);
    }
    let digest = content_digest::of_body(&form, intake.end_body(sha256).await?);
    let written = Written {
        digest,
        body,
        crc64nvme: intake.crc64nvme(),
        stored: Stored::Inline(stored),
        length,
    };
    Ok((written, proof))
}

/// The sealed chunks of a body.
struct Sealed {
    /// The session that protects them.
    session: Entered,
    /// All extents in order.
    extents: Vec<wire::ExtentWrite>,
    /// The extents that are staged, which are the first ones.
    staged: Option<Staged>,
    /// The SHA-256 of the whole body, if it is known.
    sha256: Option<Sha256>,
}

impl Sealed {
    fn gather(mut self, form: &StoredForm, crc64nvme: u64) -> (Entered, Written) {
        let lengths = self.extents.iter().map(|extent| u64::from(extent.length));
        let length = form.body_len(lengths.sum());
        let digest = if form.is_plain() {
            let chunks = self.extents.iter();
            content_digest::of_chunks(chunks.map(|extent| (&extent.sha256, extent.length.into())))
        } else {
            content_digest::of_body(form, self.sha256)
        };
        let stored = match self.staged {
            None => Stored::Chunks(self.extents),
            Some(staged) => {
                let rest = self.extents.split_off(staged.extents);
                Stored::Staged(staged, rest)
            }
        };
        let written = Written {
            stored,
            length,
            crc64nvme,
            body: form.body_id(),
            digest,
        };
        (self.session, written)
    }
}

fn index(length: u64) -> Result<usize, WriteError> {
    usize::try_from(length).map_err(|error| WriteError::Internal(error.to_string()))
}

/// What the task that reads the body sends to the task that writes the chunks.
enum Work {
    /// Begins a chunk of this many bytes.
    Open(u64),
    /// The next bytes of the chunk: whole stripes, or its end.
    Stripes {
        stored: Bytes,
        /// The memory of the step, and that of its shards unless the first includes it.
        memory: (Option<Arc<StepMemory>>, Option<StepMemory>),
    },
    /// Ends the chunk. Its turn lasts until it is sealed.
    End(ChunkDigests, Option<Turn>),
}

/// The task that reads a body of more than one stripe, with its connection to the task that writes the chunks.
struct BodyTask {
    work: mpsc::Sender<Work>,
    chunks: AbortOnDrop<Result<Sealed, WriteError>>,
    path: Arc<DataPath>,
    destination: Destination,
    intake: Intake,
    admitted: Admitted,
}

impl BodyTask {
    async fn run<S: Source>(
        mut self,
        mut source: S,
    ) -> Result<(Sealed, u64, S::Proof), WriteError> {
        self.intake.begin_body(&source);
        match self.feed(&mut source).await {
            Ok(()) => {}
            Err(FeedError::Write(error)) => return Err(error),
            Err(FeedError::Closed) => return Err(self.failure().await),
        }
        let finished = self.admitted.receive(0, pin!(source.finish())).await?;
        let (proof, sha256) = finished.map_err(WriteError::Body)?;
        let end = Work::End(self.intake.end_chunk(sha256)?, self.admitted.end_chunk());
        if self.work.send(end).await.is_err() {
            return Err(self.failure().await);
        }
        let sha256 = self.intake.end_body(sha256).await?;
        let Self {
            work,
            chunks,
            intake,
            admitted: _admitted,
            ..
        } = self;
        drop(work);
        let sealed = Sealed {
            sha256,
            ..chunks.join().await?
        };
        Ok((sealed, intake.crc64nvme(), proof))
    }

    /// Returns why the writing task ended before the body did.
    async fn failure(self) -> WriteError {
        match self.chunks.join().await {
            Err(error) => error,
            Ok(_) => WriteError::Internal(
                "the task that writes the chunks ended before the body".to_owned(),
            ),
        }
    }

    /// Reads the body and sends everything but the end of the last chunk.
    async fn feed<S: Source>(&mut self, source: &mut S) -> Result<(), FeedError> {
        let form = &self.destination.form;
        let length = source.length();
        let begun = unfinished_segment(form, source);
        let mut left = length - begun;
        let chunk_len_max = form.body_len(self.destination.chunk_len_max);
        let is_one_chunk = left <= chunk_len_max && !source.is_open_ended();
        let hash = !(is_one_chunk && form.is_plain() && source.makes_sha256());
        while left > 0 {
            let length = left.min(chunk_len_max);
            left -= length;
            self.open_chunk(length, hash).await?;
            self.feed_chunk(source, length).await?;
        }
        if source.is_open_ended() {
            self.feed_rest(source, begun).await?;
        }
        Ok(())
    }

    /// Begins a chunk of `length` bytes of the body, and ends the one before it.
    #[boxed]
    async fn open_chunk(&mut self, length: u64, hash: bool) -> Result<(), FeedError> {
        let mut entry = Entry::First;
        if self.intake.has_chunk() {
            let end = Work::End(self.intake.end_chunk(None)?, self.admitted.end_chunk());
            self.send(end).await?;
            entry = Entry::Later;
        }
        (self.admitted.begin_chunk(&self.destination, length, entry)).await?;
        self.intake.begin_chunk(hash);
        let stored_len = self.destination.form.stored_len(length);
        self.send(Work::Open(stored_len)).await
    }

    /// Finds the end of an open-ended body, and sends its last `begun` bytes and the rest as a chunk of their own.
    async fn feed_rest<S: Source>(&mut self, source: &mut S, begun: u64) -> Result<(), FeedError> {
        // The client may take long for the end of the form.
        drop(self.admitted.end_chunk());
        let mut plain = PooledBuf::with_capacity(0);
        self.fill(source, &mut plain, begun).await?;
        let rest = source.rest().await.map_err(WriteError::Body)?;
        if begun + rest == 0 {
            return Ok(());
        }
        self.fill(source, &mut plain, rest).await?;
        self.open_chunk(begun + rest, true).await?;
        let step = self.intake.take(source, plain)?;
        let (stored, memory) = (step.stored.clone(), (None, None));
        self.send(Work::Stripes { stored, memory }).await?;
        self.intake.hash(source, step, Urgency::Awaited).await;
        Ok(())
    }

    /// Reads the next `wanted` bytes, unless the task that writes the chunks ends before they arrive.
    async fn fill<S: Source>(
        &self,
        source: &mut S,
        plain: &mut PooledBuf,
        wanted: u64,
    ) -> Result<(), FeedError> {
        let wanted = index(wanted)?;
        tokio::select! {
            biased;
            filled = source.fill(plain, wanted) => {
                filled.map_err(|error| WriteError::Body(error).into())
            }
            () = self.work.closed() => Err(FeedError::Closed),
        }
    }

    /// Reads and sends one chunk. Stops if the task that writes the chunks ends before the bytes arrive.
    async fn feed_chunk<S: Source>(
        &mut self,
        source: &mut S,
        length: u64,
    ) -> Result<(), FeedError> {
        let Destination { form, coding, .. } = &self.destination;
        let stripe_len = coding.for_length(form.stored_len(length)).stripe_len();
        let mut left = length;
        while left > 0 {
            let place = self.work.reserve().await.map_err(|_| FeedError::Closed)?;
            let lens = step_lens(stripe_len, length - left);
            let (long, memory) = self
                .admitted
                .begin_step(&self.destination, lens, left)
                .await;

            let step_len = long.unwrap_or(stripes_together(stripe_len) * stripe_len);
            let next = left.min(form.body_len(step_len));
            left -= next;
            let step = {
                let read = pin!(self.intake.read(source, next));
                tokio::select! {
                    biased;
                    step = self.admitted.receive(next, read) => step??,
                    () = self.work.closed() => return Err(FeedError::Closed),
                }
            };
            let for_shards = match long {
                Some(_) => None,
                None => Some(
                    self.path
                        .memory
                        .for_shards(shard_memory(*coding, next))
                        .await,
                ),
            };
            let memory = Arc::new(memory);
            // The stripes are sent before they are hashed, so that the disks work at the same time.
            place.send(Work::Stripes {
                stored: step.stored.clone(),
                memory: (Some(Arc::clone(&memory)), for_shards),
            });
            let urgency = match long {
                None => Urgency::Immediate,
                Some(_) if left == 0 => Urgency::Awaited,
                Some(_) => Urgency::Relaxed,
            };
            self.intake
                .hash(source, step.holding(&memory), urgency)
                .await;
        }
        Ok(())
    }

    async fn send(&self, work: Work) -> Result<(), FeedError> {
        self.work.send(work).await.map_err(|_| FeedError::Closed)
    }
}

/// Returns the stripes of the shortest step.
fn stripes_together(stripe_len: u64) -> u64 {
    (STEP / stripe_len).max(1)
}

/// Returns the possible lengths of a step in a chunk of which `begun` bytes were read before, the best one first.
///
/// The steps begin short, so that short bodies are hashed and written while they arrive.
fn step_lens(stripe_len: u64, begun: u64) -> impl Iterator<Item = u64> {
    let together = stripes_together(stripe_len);
    let best = (begun / stripe_len).clamp(together.max(STEP_STRIPES), together * STEP_STRIPES);
    let shorter = move |stripes: &u64| (*stripes > together).then(|| together.max(stripes / 2));
    std::iter::successors(Some(best), shorter).map(move |stripes| stripes * stripe_len)
}

/// Why reading the body stopped.
enum FeedError {
    Write(WriteError),
    /// The writing task has ended. Its result has the reason.
    Closed,
}

impl From<WriteError> for FeedError {
    fn from(error: WriteError) -> Self {
        Self::Write(error)
    }
}

/// The chunk that is being written.
struct OpenChunk {
    writer: ChunkWriter,
    length: u64,
    /// How long it has waited for the disks so far.
    disk_wait: Duration,
}

/// The task that writes the chunks.
struct Chunks {
    path: Arc<DataPath>,
    session: Entered,
    destination: Destination,
    queue: WriteQueue,
    sealing: JoinSet<(usize, Result<wire::ExtentWrite, WriteError>)>,
    sealed: Vec<Option<wire::ExtentWrite>>,
    staged: Option<Staged>,
    /// The age of the session at which the upload moves to a newer one.
    leave_at: Duration,
}

impl Chunks {
    #[boxed]
    async fn write(mut self, mut waiting: mpsc::Receiver<Work>) -> Result<Sealed, WriteError> {
        let mut open: Option<OpenChunk> = None;
        while let Some(work) = waiting.recv().await {
            match (work, open.take()) {
                (Work::Open(length), None) => {
                    open = Some(OpenChunk {
                        writer: self.open(length).await?,
                        length,
                        disk_wait: Duration::ZERO,
                    });
                }
                (Work::Stripes { stored, memory }, Some(mut chunk)) => {
                    let begun = self.path.clock.monotonic();
                    chunk.writer.push(stored).await?;
                    drop(memory);
                    chunk.disk_wait += self.path.clock.monotonic().saturating_sub(begun);
                    open = Some(chunk);
                }
                (Work::End(digests, turn), Some(chunk)) => self.seal(chunk, digests, turn).await?,
                _ => return Err(out_of_order()),
            }
        }
        if open.is_some() {
            return Err(WriteError::Internal(
                "the body ended inside a chunk".to_owned(),
            ));
        }
        Ok(Sealed {
            extents: self.all_sealed().await?,
            session: self.session,
            staged: self.staged,
            sha256: None,
        })
    }

    #[boxed]
    async fn open(&mut self, length: u64) -> Result<ChunkWriter, WriteError> {
        if self.session.age() >= self.leave_at || buggify("upload-moves-on") {
            self.leave_session().await?;
        }
        self.session.hold(length);
        ChunkWriter::open(
            &self.path,
            &self.session,
            self.destination.domain,
            &self.destination.class,
            length,
        )
        .await
    }

    /// Moves the upload to a newer session between two chunks, when all chunks of the old session are sealed. If that
    /// fails for now, the upload stays in the old session.
    #[boxed]
    async fn leave_session(&mut self) -> Result<(), WriteError> {
        let Some(bucket) = self.destination.bucket else {
            return Ok(());
        };
        let extents = self.all_sealed().await?;
        if self.staged.is_none() && !extents.is_empty() {
            let view = self.path.views.get().await?;
            self.staged = Some(Staged::new(self.session.stamp(view.group)));
        }
        let moved = match &mut self.staged {
            None => self.session.carry(None).await,
            Some(staged) => manifest::carry(&mut self.session, bucket, staged, &extents).await,
        };
        match moved {
            Ok(()) => self.leave_at = LEAVE_AT,
            Err(CommitError::Unavailable(error)) => {
                tracing::warn!(
                    error,
                    "a long upload could not move to a newer session and stays in its own"
                );
                self.leave_at = self.session.age() + Duration::from_secs(limits::SESSION_SECS);
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Waits until all chunks so far are durable, and returns their extents.
    async fn all_sealed(&mut self) -> Result<Vec<wire::ExtentWrite>, WriteError> {
        while let Some(sealed) = self.sealing.join_next().await {
            self.note(sealed)?;
        }
        let sealed = self.sealed.iter().cloned();
        sealed.collect::<Option<_>>().ok_or_else(out_of_order)
    }

    /// Seals a chunk in the background, so that the body does not wait for the flush of the disks. The number of such
    /// chunks is limited.
    #[boxed]
    async fn seal(
        &mut self,
        chunk: OpenChunk,
        digests: ChunkDigests,
        turn: Option<Turn>,
    ) -> Result<(), WriteError> {
        while self.sealing.len() >= tuning::SEALING_CHUNKS {
            if let Some(sealed) = self.sealing.join_next().await {
                self.note(sealed)?;
            }
        }
        let at = self.sealed.len();
        self.sealed.push(None);
        let (queue, clock) = (self.queue.clone(), Arc::clone(&self.path.clock));
        let sealing = async move {
            let begun = clock.monotonic();
            let sealed = chunk.writer.seal(digests).await;
            let disk_wait = chunk.disk_wait + clock.monotonic().saturating_sub(begun);
            queue.note_written(chunk.length, disk_wait);
            drop(turn);
            (at, sealed)
        };
        self.sealing.spawn(trace::keep(sealing));
        Ok(())
    }

    fn note(
        &mut self,
        sealed: Result<(usize, Result<wire::ExtentWrite, WriteError>), tokio::task::JoinError>,
    ) -> Result<(), WriteError> {
        let (at, extent) = sealed.map_err(|error| WriteError::Internal(error.to_string()))?;
        if let Some(place) = self.sealed.get_mut(at) {
            *place = Some(wire::ExtentWrite {
                encrypted: !self.destination.form.is_plain(),
                ..extent?
            });
        }
        Ok(())
    }
}

fn out_of_order() -> WriteError {
    WriteError::Internal("the steps of an upload arrived out of order".to_owned())
}

/// A task that is aborted when it is dropped.
struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> AbortOnDrop<Result<T, WriteError>> {
    async fn join(mut self) -> Result<T, WriteError> {
        (&mut self.0)
            .await
            .unwrap_or_else(|error| Err(WriteError::Internal(error.to_string())))
    }
}

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[cfg(test)]
mod tests;
