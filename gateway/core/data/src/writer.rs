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

mod buffers;
mod intake;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_model::{Coding, DomainId, Sha256, limits};
use cairn_objects::S3Error;
use cairn_rpc::trace;
use cairn_wire::metadata as wire;
use cairn_world::buggify;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

use self::intake::Intake;
use crate::chunk_writer::{ChunkDigests, ChunkWriter};
use crate::content_digest::DigestFormat;
use crate::hashing::BodyHashes;
use crate::manifest::{self, Staged};
use crate::memory::{UploadLoad, upload_memory};
use crate::metadata::CommitError;
use crate::session::Entered;
use crate::stored_form::StoredForm;
use crate::tuning;
use crate::{DataPath, WriteError};

/// The number of steps in the queue between the two tasks. The place of a step is reserved before the step is filled.
/// Another step is being written. A longer queue makes no upload faster, and its memory is needed for every concurrent
/// upload. Two earlier steps may still be hashed.
const WAITING_STEPS: usize = 1;

const _: () = assert!((WAITING_STEPS + 1) * STEP_STRIPES as usize <= limits::STRIPES_PER_REQUEST);

/// Bytes that are worth a step of both tasks. Stripes that are shorter are passed on together, and count as one.
const STEP: u64 = limits::DATA_FRAME_LEN;

/// Fewest stripes of a step, unless memory is short. Every write wakes a process on each node, and writing two stripes at
/// once costs hardly more than writing one.
const STEP_STRIPES: u64 = 2;
/// Stripes of a step while there are at most [`tuning::UPLOADS_FEW`] uploads. The threads and the disks then wait for
/// each other less often.
const STEP_STRIPES_OF_FEW: u64 = 4;

const _: () = assert!(STEP_STRIPES_OF_FEW <= 2 * STEP_STRIPES);

const LEAVE_AT: Duration = Duration::from_secs(limits::READ_REPIN_SECS);

/// A request body that is decoded and verified while it is read.
pub trait Source: Send {
    /// The proof that the whole body was verified.
    type Proof: Send;

    /// Returns the length of the decoded body. An open-ended body may be longer.
    fn length(&self) -> u64;

    /// Returns whether a few more bytes may follow than [`Source::length`] says. Their number is not known before the
    /// end of the body, so [`write`] keeps them in memory and stores them as a chunk of their own.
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
        buffer: &mut BytesMut,
        wanted: usize,
    ) -> impl Future<Output = Result<(), S3Error>> + Send;

    /// Adds the next bytes of the body to its checksums. Returns the CRC-64/NVME of the body up to their end.
    fn digest(&mut self, piece: &[u8]) -> u64;

    /// Returns the hashes that [`write`] computes for the body, beside what [`Source::digest`] does. They are complete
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
    /// Identifies the bytes of the body, see [`content_digest`](crate::content_digest). It can be empty.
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
    form: StoredForm,
    digests: DigestFormat,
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
    let digests = DigestFormat::of(path.views.get().await?.as_ref());
    if form.stored_len(source.length()) <= limits::INLINE_LEN_MAX {
        let (written, proof) = inline(path, form, digests, source).await?;
        return Ok((session, written, proof));
    }
    let destination = Destination {
        domain: DomainId(bucket.domain),
        bucket: Some(bucket.id),
        chunk_len_max: limits::CHUNK_LEN_DEFAULT,
        class: class.to_owned(),
        coding: path.views.get().await?.coding_of(class),
        form: form.clone(),
        digests,
    };
    // Boxed, so that the futures of small requests have no room for it. They are moved several times.
    let chunks = Box::pin(chunks(path, session, destination, source));
    let (sealed, crc64nvme, proof) = chunks.await?;
    let (session, written) = sealed.gather(&form, digests, crc64nvme);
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
    let destination = Destination {
        domain,
        bucket: None,
        chunk_len_max: limits::CHUNK_LEN_MAX,
        class: class.to_owned(),
        coding: path.views.get().await?.coding_of(class),
        form: StoredForm::Plain,
        digests: DigestFormat::Bare,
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
    // A single cell counts as a part of its connection.
    let _room = if length > u64::from(limits::CELL_LEN) {
        let bytes = upload_memory(coding, &destination.form, length);
        let room = path
            .memory
            .for_upload(path.clock.as_ref(), destination.domain, bytes);
        Some(room.await?)
    } else {
        None
    };
    if source.is_open_ended() || stored_len > stripe_len.min(destination.chunk_len_max) {
        let _at_work = Arc::clone(&path.uploading);
        return BodyTask::open(path, session, destination, length)
            .run(source)
            .await;
    }
    let hash = !(destination.form.is_plain() && source.makes_sha256());
    let is_encrypted = !destination.form.is_plain();
    let mut intake = Intake::new(path, destination.form, length);
    intake.begin_body(&source, destination.digests);
    intake.begin_chunk(hash);
    let step = intake.read(&mut source, length, stripe_len).await?;
    let stored = step.stored.clone();
    intake.hash(&mut source, step).await;
    let (proof, sha256) = source.finish().await.map_err(WriteError::Body)?;
    let digests = intake.end_chunk(sha256)?;
    let mut chunk = ChunkWriter::open(
        path,
        &session,
        destination.domain,
        &destination.class,
        stored_len,
    )
    .await?;
    session.hold(stored_len);
    chunk.push(stored).await?;
    let extent = wire::ExtentWrite {
        encrypted: is_encrypted,
        ..chunk.seal(digests).await?
    };
    let sealed = Sealed {
        session,
        extents: vec![extent],
        staged: None,
        sha256: intake.end_body(sha256).await?,
    };
    Ok((sealed, intake.crc64nvme(), proof))
}

async fn inline<S: Source>(
    path: &Arc<DataPath>,
    form: StoredForm,
    digests: DigestFormat,
    mut source: S,
) -> Result<(Written, S::Proof), WriteError> {
    let length = source.length();
    let body = form.body_id();
    let stored_len = form.stored_len(length);
    // The digest of the content is computed in one loop with the MD5, which takes hardly longer than that alone.
    let hash = form.is_plain() && !source.makes_sha256();
    let mut intake = Intake::new(path, form.clone(), length);
    intake.begin_body(&source, digests);
    intake.begin_chunk(hash);
    let step = intake.read(&mut source, length, stored_len).await?;
    let stored = step.stored.clone();
    intake.hash(&mut source, step).await;
    let (proof, mut sha256) = source.finish().await.map_err(WriteError::Body)?;
    if hash {
        sha256 = Some(intake.end_chunk(None)?.sha256.finish(stored_len).await?);
    }
    let digest = digests.of_body(&form, intake.end_body(sha256).await?);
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
    fn gather(
        mut self,
        form: &StoredForm,
        digests: DigestFormat,
        crc64nvme: u64,
    ) -> (Entered, Written) {
        let lengths = self.extents.iter().map(|extent| u64::from(extent.length));
        let length = form.body_len(lengths.sum());
        let digest = if form.is_plain() {
            let chunks = self.extents.iter();
            digests.of_chunks(chunks.map(|extent| (&extent.sha256, extent.length.into())))
        } else {
            digests.of_body(form, self.sha256)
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
    Stripes(Bytes),
    /// Ends the chunk.
    End(ChunkDigests),
}

/// The task that reads a body of more than one stripe, with its connection to the task that writes the chunks.
struct BodyTask {
    work: mpsc::Sender<Work>,
    chunks: AbortOnDrop<Result<Sealed, WriteError>>,
    path: Arc<DataPath>,
    destination: Destination,
    intake: Intake,
}

impl BodyTask {
    /// Starts the task that writes the chunks of a body of `length` bytes.
    fn open(path: &Arc<DataPath>, session: Entered, destination: Destination, length: u64) -> Self {
        let (work, waiting) = mpsc::channel(WAITING_STEPS);
        let chunks = Chunks {
            path: Arc::clone(path),
            session,
            destination: destination.clone(),
            sealing: JoinSet::new(),
            sealed: Vec::new(),
            staged: None,
            leave_at: LEAVE_AT,
        };
        Self {
            work,
            chunks: AbortOnDrop(tokio::spawn(trace::keep(chunks.write(waiting)))),
            path: Arc::clone(path),
            intake: Intake::new(path, destination.form.clone(), length),
            destination,
        }
    }

    async fn run<S: Source>(
        mut self,
        mut source: S,
    ) -> Result<(Sealed, u64, S::Proof), WriteError> {
        self.intake.begin_body(&source, self.destination.digests);
        match self.feed(&mut source).await {
            Ok(()) => {}
            Err(FeedError::Write(error)) => return Err(error),
            Err(FeedError::Closed) => return Err(self.failure().await),
        }
        let (proof, sha256) = source.finish().await.map_err(WriteError::Body)?;
        let digests = self.intake.end_chunk(sha256)?;
        if self.work.send(Work::End(digests)).await.is_err() {
            return Err(self.failure().await);
        }
        let sha256 = self.intake.end_body(sha256).await?;
        let Self {
            work,
            chunks,
            intake,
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
        // More bytes may belong to the last segment of an open-ended body.
        let begun = if source.is_open_ended() {
            form.after_whole_segments(length)
        } else {
            0
        };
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
        if self.intake.has_chunk() {
            let digests = self.intake.end_chunk(None)?;
            self.send(Work::End(digests)).await?;
        }
        self.intake.begin_chunk(hash);
        let stored_len = self.destination.form.stored_len(length);
        self.send(Work::Open(stored_len)).await
    }

    /// Finds the end of an open-ended body, and sends its last `begun` bytes and the rest as a chunk of their own.
    async fn feed_rest<S: Source>(&mut self, source: &mut S, begun: u64) -> Result<(), FeedError> {
        let mut plain = BytesMut::new();
        self.fill(source, &mut plain, begun).await?;
        let rest = source.rest().await.map_err(WriteError::Body)?;
        if begun + rest == 0 {
            return Ok(());
        }
        self.fill(source, &mut plain, rest).await?;
        self.open_chunk(begun + rest, true).await?;
        let step = self.intake.take(source, plain)?;
        self.send(Work::Stripes(step.stored.clone())).await?;
        self.intake.hash(source, step).await;
        Ok(())
    }

    /// Reads the next `wanted` bytes, unless the task that writes the chunks ends before they arrive.
    async fn fill<S: Source>(
        &self,
        source: &mut S,
        plain: &mut BytesMut,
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
            let load = self.load();
            if load == UploadLoad::High {
                self.intake.save_memory();
            }
            let step_len = step_len(stripe_len, length - left, load);
            let next = left.min(form.body_len(step_len));
            left -= next;
            let step = tokio::select! {
                biased;
                step = self.intake.read(source, next, step_len) => step?,
                () = self.work.closed() => return Err(FeedError::Closed),
            };
            // The stripes are sent before they are hashed, so that the disks work at the same time.
            place.send(Work::Stripes(step.stored.clone()));
            self.intake.hash(source, step).await;
        }
        Ok(())
    }

    fn load(&self) -> UploadLoad {
        // The data path itself holds one reference.
        let running = Arc::strong_count(&self.path.uploading) - 1;
        self.path.memory.upload_load(running)
    }

    async fn send(&self, work: Work) -> Result<(), FeedError> {
        self.work.send(work).await.map_err(|_| FeedError::Closed)
    }
}

/// Returns the length of a step in a chunk of which `begun` bytes were read before.
///
/// The steps begin short, so that short bodies are hashed and written while they arrive.
fn step_len(stripe_len: u64, begun: u64, load: UploadLoad) -> u64 {
    let together = (STEP / stripe_len).max(1);
    let stripes = match load {
        UploadLoad::Low => {
            let first = together.max(STEP_STRIPES_OF_FEW);
            (begun / stripe_len).clamp(first, together * STEP_STRIPES_OF_FEW)
        }
        UploadLoad::Medium => together.max(STEP_STRIPES),
        UploadLoad::High => together,
    };
    stripes * stripe_len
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

/// The task that writes the chunks.
struct Chunks {
    path: Arc<DataPath>,
    session: Entered,
    destination: Destination,
    sealing: JoinSet<(usize, Result<wire::ExtentWrite, WriteError>)>,
    sealed: Vec<Option<wire::ExtentWrite>>,
    staged: Option<Staged>,
    /// The age of the session at which the upload moves to a newer one.
    leave_at: Duration,
}

impl Chunks {
    #[boxed]
    async fn write(mut self, mut waiting: mpsc::Receiver<Work>) -> Result<Sealed, WriteError> {
        let mut open: Option<ChunkWriter> = None;
        while let Some(work) = waiting.recv().await {
            match (work, open.take()) {
                (Work::Open(length), None) => open = Some(self.open(length).await?),
                (Work::Stripes(stored), Some(mut chunk)) => {
                    chunk.push(stored).await?;
                    open = Some(chunk);
                }
                (Work::End(digests), Some(chunk)) => self.seal(chunk, digests).await?,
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
    async fn seal(&mut self, chunk: ChunkWriter, digests: ChunkDigests) -> Result<(), WriteError> {
        while self.sealing.len() >= tuning::SEALING_CHUNKS {
            if let Some(sealed) = self.sealing.join_next().await {
                self.note(sealed)?;
            }
        }
        let at = self.sealed.len();
        self.sealed.push(None);
        let sealing = async move { (at, chunk.seal(digests).await) };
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
