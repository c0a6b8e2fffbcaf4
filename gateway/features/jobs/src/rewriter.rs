//! Replaces the shards of chunks by new ones, at the rate that the operator allows.
//!
//! Three jobs select the chunks, and each keeps a cursor for its own way through them:
//!
//! | job | selects | method | command |
//! |---|---|---|---|
//! | `coding-change` | the chunks of a coding that is given up, and those that are due | [`ChunkRewriter::recode`] | `RecodeChunks` |
//! | `recoding` | the chunks of versions whose storage class has changed | [`ChunkRewriter::transition`] | `RecodeChunk` |
//! | `compression` | the plain chunks of buckets with compression | [`compress`] | `CompressChunk` |
//!
//! A job calls [`ChunkRewriter::admit`] before each batch and [`ChunkRewriter::goes_on`] after it. The second call waits
//! until the bytes of the batch are earned. So no debt is left at the end of a step, and any gateway can do the next one.

mod allowance;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_data::chunk_reader::ChunkRow;
use cairn_data::metadata::CommitError;
use cairn_data::recoding::{self, RecodeError};
use cairn_data::session::Entered;
use cairn_data::view::View;
use cairn_data::window::{Admission, Load, Task};
use cairn_data::{ReadError, compression};
use cairn_model::{Coding, limits};
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;
use cairn_world::token_bucket::BatchLimiter;

use self::allowance::Allowance;
pub(crate) use self::allowance::Priority;
use crate::{Repetition, Tally, Work};

/// How long a job waits before it asks the leader again what it may write. The disks report about so often.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// The most memory that a chunk takes while it is recoded. A long chunk is streamed.
const RECODING_MEMORY: u64 = 8 * limits::MIB;

/// A chunk that a job has selected. Its row was read in the session in which it is rewritten.
#[derive(Clone, Debug)]
pub(crate) struct DueChunk {
    row: ChunkRow,
    /// The storage class whose coding the chunk gets.
    class: String,
    coding: Coding,
}

impl DueChunk {
    pub(crate) fn new(view: &View, row: ChunkRow, class: &str) -> Self {
        let coding = view.coding_of(class).for_length(row.length);
        let class = class.to_owned();
        Self { row, class, coding }
    }

    /// Returns the length of all new shards, if the chunk keeps its stored form.
    pub(crate) fn shard_bytes(&self) -> u64 {
        self.shard_bytes_for(self.row.frames().stored_len())
    }

    fn shard_bytes_for(&self, stored_len: u64) -> u64 {
        self.coding.shard_len(stored_len) * self.coding.shards() as u64
    }
}

/// Why a chunk keeps its old shards.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RewriteError {
    /// Too few shards are left to read it.
    #[error(
        "too few shards of the chunk can be read: `cairn admin lost` lists the objects to upload again or to delete"
    )]
    Lost,
    /// The chunk, or the coding of its class, is no longer the one that was read.
    #[error("a chunk has changed while it was written again")]
    Changed,
    /// A later attempt may succeed.
    #[error("{0}")]
    Failed(String),
}

impl RewriteError {
    fn failed(why: impl Display) -> Self {
        Self::Failed(why.to_string())
    }
}

impl From<RecodeError> for RewriteError {
    fn from(error: RecodeError) -> Self {
        match error {
            RecodeError::Read(ReadError::Lost | ReadError::Unavailable) => Self::Lost,
            RecodeError::Changed => Self::Changed,
            RecodeError::Read(ReadError::Busy | ReadError::Query(_)) | RecodeError::Write(_) => {
                Self::failed(error)
            }
        }
    }
}

impl From<RewriteError> for S3Error {
    /// Whatever the cause is, the step is repeated. A status below 500 would end a permanent job for good.
    fn from(error: RewriteError) -> Self {
        Self::because(Code::ServiceUnavailable, error.to_string())
    }
}

/// What became of a chunk of a recoded batch.
#[derive(Debug)]
pub(crate) enum Recoded {
    Written,
    /// Too few shards are left to read it.
    Lost,
}

/// What became of some chunks of a version that changes its class.
#[derive(Debug)]
pub(crate) enum Transition {
    /// This many leading chunks were written.
    Written(usize),
    VersionDeleted,
}

/// Lists storage classes in the rows of chunks, unless the command has nothing to do.
pub(crate) async fn assign_classes(
    service: &Service,
    command: wire::AssignClasses,
) -> Result<(), S3Error> {
    if command.versions.is_empty() && command.reviewed.is_empty() && command.searched.is_none() {
        return Ok(());
    }
    let session = service.enter().await?;
    let reply = session.propose(Command::AssignClasses(command)).await;
    Ok(reply.map(drop).map_err(RewriteError::failed)?)
}

/// Rewrites chunks during one step of a job.
pub(crate) struct ChunkRewriter<'a> {
    work: &'a Work<'a>,
    priority: Priority,
    budget: Mutex<Budget>,
}

struct Budget {
    allowance: Allowance,
    limiter: BatchLimiter,
}

impl<'a> ChunkRewriter<'a> {
    /// Begins with the state of the repair that the job has read.
    pub(crate) fn new(work: &'a Work<'a>, priority: Priority, repair: &wire::RepairAnswer) -> Self {
        let budget = Budget {
            allowance: Allowance::new(priority, repair),
            limiter: BatchLimiter::default(),
        };
        Self {
            work,
            priority,
            budget: Mutex::new(budget),
        }
    }

    /// Begins with what the more urgent work leaves of the rate.
    pub(crate) async fn with_leftover(work: &'a Work<'a>) -> Result<Self, S3Error> {
        let repair = work.service.cluster().read_repair().await?;
        Ok(Self::new(work, Priority::Leftover, &repair))
    }

    /// Returns the bytes of shards after which the next batch should end. If nothing may be written, it waits for a while
    /// and returns `None`, and the step should end.
    pub(crate) async fn admit(&self) -> Option<u64> {
        let bytes = {
            let Budget { allowance, limiter } = &mut *lock(&self.budget);
            limiter.update(allowance.limit, self.now());
            limiter.budget().unwrap_or(0).min(allowance.room)
        };
        if bytes == 0 {
            self.work.goes_on_after(ASK_EVERY).await;
            return None;
        }
        Some(bytes)
    }

    /// Returns whether [`Self::goes_on`] may wait for long. The job should leave its session before, because garbage is
    /// kept for as long as a session lasts.
    pub(crate) fn is_far_ahead(&self) -> bool {
        self.debt() > ASK_EVERY
    }

    /// Pauses as the share of the job and the rate demand. Returns whether the step has time for more.
    pub(crate) async fn goes_on(&self) -> bool {
        let mut has_time = self.work.goes_on().await;
        while self.is_far_ahead() && !self.work.is_stopping() {
            has_time = self.work.goes_on_after(ASK_EVERY).await;
            self.ask_again().await;
        }
        let debt = self.debt();
        if debt.is_zero() {
            return has_time;
        }
        self.work.goes_on_after(debt).await
    }

    /// Under a low limit a large chunk takes minutes to earn. An operator who raises the limit need not wait for that.
    async fn ask_again(&self) {
        // While the leader does not answer, the last limit holds.
        let Ok(repair) = self.work.service.cluster().read_repair().await else {
            return;
        };
        let Budget { allowance, limiter } = &mut *lock(&self.budget);
        *allowance = Allowance::new(self.priority, &repair);
        if allowance.room > 0 {
            limiter.update(allowance.limit, self.now());
        }
    }

    fn now(&self) -> Duration {
        self.work.service.clock.monotonic()
    }

    fn debt(&self) -> Duration {
        lock(&self.budget).limiter.wait(self.now())
    }

    /// Charges the bytes of new shards.
    pub(crate) fn spend(&self, bytes: u64) {
        let Budget { allowance, limiter } = &mut *lock(&self.budget);
        allowance.room = allowance.room.saturating_sub(bytes);
        limiter.spend(bytes);
    }

    /// Writes the leading chunks in the window of the job.
    async fn write(
        &self,
        session: &Entered,
        batch: &[DueChunk],
    ) -> Vec<Result<wire::RecodedChunk, RewriteError>> {
        let task = |chunk: &DueChunk| {
            let (path, session) = (Arc::clone(&self.work.service.path), session.clone());
            let memory = RECODING_MEMORY.min(chunk.row.length + chunk.shard_bytes());
            let DueChunk { row, class, .. } = chunk.clone();
            Task::new(Load::of_chunk(memory), async move {
                let written = recoding::write(&path, &session, row, &class).await;
                written.map_err(RewriteError::from)
            })
        };
        let (window, admission) = (self.work.window, self.work.admission());
        let results = window.run(batch, admission, task, |written| {
            matches!(
                written,
                Err(RewriteError::Changed | RewriteError::Failed(_))
            )
        });
        let results = results.await;
        for (chunk, written) in batch.iter().zip(&results) {
            if written.is_ok() {
                self.spend(chunk.shard_bytes());
            }
        }
        results
    }

    /// Gives the leading chunks the coding of their classes, and returns their outcomes. Those that were written are
    /// committed with one command, even if others have failed.
    pub(crate) async fn recode(
        &self,
        session: &Entered,
        batch: &[DueChunk],
    ) -> Result<Vec<Recoded>, RewriteError> {
        let mut chunks = Vec::new();
        let mut outcomes = Vec::new();
        let mut bytes = 0;
        for (due, written) in batch.iter().zip(self.write(session, batch).await) {
            outcomes.push(match written {
                Ok(chunk) => {
                    chunks.push(chunk);
                    bytes += due.row.length;
                    Ok(Recoded::Written)
                }
                Err(RewriteError::Lost) => Ok(Recoded::Lost),
                Err(error @ (RewriteError::Changed | RewriteError::Failed(_))) => Err(error),
            });
        }
        if !chunks.is_empty() {
            let recoded = Tally::processed(chunks.len() as u64, bytes);
            let command = Command::RecodeChunks(wire::RecodeChunks { chunks });
            session
                .propose(command)
                .await
                .map_err(RewriteError::failed)?;
            self.work.note_finished(&recoded, Repetition::Omits);
        }
        outcomes.into_iter().collect()
    }

    /// Gives the leading chunks the coding of the class that a version waits for. Those that were written are committed,
    /// even if others have failed.
    pub(crate) async fn transition(
        &self,
        session: &Entered,
        version: &wire::Recoding,
        batch: &[DueChunk],
    ) -> Result<Transition, RewriteError> {
        let results = self.write(session, batch).await;
        let mut outcome = Ok(Transition::Written(results.len()));
        for written in results {
            let written = match written {
                Ok(written) => written,
                Err(error) => {
                    outcome = outcome.and(Err(error));
                    continue;
                }
            };
            let command = Command::RecodeChunk(wire::RecodeChunk {
                bucket: version.bucket,
                key: version.key.clone(),
                version: version.version.clone(),
                chunk: written.chunk,
                from: written.from,
            });
            match session.propose(command).await {
                Ok(_) => {}
                Err(CommitError::Refused {
                    refusal: Refusal::NoSuchKey | Refusal::NoSuchBucket,
                    ..
                }) => return Ok(Transition::VersionDeleted),
                Err(error) => return Err(RewriteError::failed(error)),
            }
        }
        outcome
    }
}

/// A chunk that was compressed.
#[derive(Debug)]
pub(crate) struct Compressed {
    pub(crate) length: u64,
    pub(crate) stored_len: u64,
    /// The length of all new shards, for [`ChunkRewriter::spend`].
    pub(crate) shard_bytes: u64,
}

/// Returns the load of compressing a chunk. The compressed form stays in memory until it is verified.
pub(crate) fn compression_load(length: u64) -> Load {
    Load::of_chunk(length + 2 * limits::MIB)
}

/// Compresses plain chunks in the window of the job. The result of a chunk is `None` if it would gain too little. Only
/// an error other than [`RewriteError::Lost`] leaves chunks without a result.
pub(crate) async fn compress(
    work: &Work<'_>,
    session: &Entered,
    chunks: &[DueChunk],
) -> Vec<Result<Option<Compressed>, RewriteError>> {
    let task = |chunk: &DueChunk| {
        let (path, session) = (Arc::clone(&work.service.path), session.clone());
        let chunk = chunk.clone();
        Task::new(compression_load(chunk.row.length), async move {
            let stored = compression::compress(&path, &session, &chunk.row, &chunk.class).await;
            let compressed = |stored_len| Compressed {
                length: chunk.row.length,
                stored_len,
                shard_bytes: chunk.shard_bytes_for(stored_len),
            };
            stored
                .map(|stored| stored.map(compressed))
                .map_err(RewriteError::from)
        })
    };
    let results = work.window.run(chunks, Admission::All, task, |result| {
        matches!(result, Err(RewriteError::Changed | RewriteError::Failed(_)))
    });
    results.await
}
