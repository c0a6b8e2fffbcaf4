//! Replaces the shards of chunks by new ones, at the rate that the operator allows.
//!
//! Three jobs select the chunks, and each keeps a cursor for its own way through them:
//!
//! | job | selects | method | command |
//! |---|---|---|---|
//! | `coding-change` | the chunks of a coding that is given up, and those that are due | [`ChunkRewriter::recode`] | `RecodeChunks` |
//! | `recoding` | the chunks of versions whose storage class has changed | [`ChunkRewriter::transition`] | `RecodeChunk` |
//! | `compression` | the plain chunks of buckets with compression | [`ChunkRewriter::compress`] | `CompressChunk` |
//!
//! A job calls [`ChunkRewriter::admit`] before each batch and [`ChunkRewriter::goes_on`] after it. The second call waits
//! until the bytes of the batch are earned. So no debt is left at the end of a step, and any gateway can do the next one.

mod allowance;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::sync::Mutex;
use std::time::Duration;

use cairn_data::ReadError;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::compression;
use cairn_data::metadata::CommitError;
use cairn_data::recoding::{self, RecodeError};
use cairn_data::session::Entered;
use cairn_data::view::View;
use cairn_model::Coding;
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;
use cairn_world::token_bucket::BatchLimiter;
use futures_util::future::join_all;

use self::allowance::Allowance;
pub(crate) use self::allowance::Priority;
use crate::Work;

/// How long a job waits before it asks the leader again what it may write. The disks report about so often.
const ASK_EVERY: Duration = Duration::from_secs(2);

/// A chunk that a job has selected. Its row was read in the session in which it is rewritten.
#[derive(Debug)]
pub(crate) struct DueChunk<'a> {
    row: ChunkRow,
    /// The storage class whose coding the chunk gets.
    class: &'a str,
    coding: Coding,
}

impl<'a> DueChunk<'a> {
    pub(crate) fn new(view: &View, row: ChunkRow, class: &'a str) -> Self {
        let coding = view.coding_of(class).for_length(row.length);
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

/// What became of a chunk of a version that changes its class.
#[derive(Debug)]
pub(crate) enum Transition {
    Written,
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
    /// Chunks of a batch are written at the same time.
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
        Ok(Self::new(
            work,
            Priority::Leftover,
            &repair.unwrap_or_default(),
        ))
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
        while self.is_far_ahead() {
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
        let Ok(Some(repair)) = self.work.service.cluster().read_repair().await else {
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

    fn spend(&self, bytes: u64) {
        let Budget { allowance, limiter } = &mut *lock(&self.budget);
        allowance.room = allowance.room.saturating_sub(bytes);
        limiter.spend(bytes);
    }

    async fn write(
        &self,
        session: &Entered,
        chunk: &DueChunk<'_>,
    ) -> Result<wire::RecodedChunk, RewriteError> {
        let path = &self.work.service.path;
        let written = recoding::write(path, session, chunk.row.clone(), chunk.class).await?;
        self.spend(chunk.shard_bytes());
        Ok(written)
    }

    /// Gives chunks the coding of their classes, all at the same time. Those that were written are committed with one
    /// command, even if others have failed.
    pub(crate) async fn recode(
        &self,
        session: &Entered,
        batch: &[DueChunk<'_>],
    ) -> Result<Vec<Recoded>, RewriteError> {
        let writes: Vec<_> = batch
            .iter()
            .map(|chunk| self.write(session, chunk))
            .collect();
        let mut chunks = Vec::new();
        let mut outcomes = Vec::new();
        for written in join_all(writes).await {
            outcomes.push(match written {
                Ok(chunk) => {
                    chunks.push(chunk);
                    Ok(Recoded::Written)
                }
                Err(RewriteError::Lost) => Ok(Recoded::Lost),
                Err(error @ (RewriteError::Changed | RewriteError::Failed(_))) => Err(error),
            });
        }
        if !chunks.is_empty() {
            let command = Command::RecodeChunks(wire::RecodeChunks { chunks });
            session
                .propose(command)
                .await
                .map_err(RewriteError::failed)?;
        }
        outcomes.into_iter().collect()
    }

    /// Gives a chunk the coding of the class that a version waits for.
    pub(crate) async fn transition(
        &self,
        session: &Entered,
        version: &wire::Recoding,
        chunk: &DueChunk<'_>,
    ) -> Result<Transition, RewriteError> {
        let written = self.write(session, chunk).await?;
        let command = Command::RecodeChunk(wire::RecodeChunk {
            bucket: version.bucket,
            key: version.key.clone(),
            version: version.version.clone(),
            chunk: written.chunk,
            from: written.from,
        });
        match session.propose(command).await {
            Ok(_) => Ok(Transition::Written),
            Err(CommitError::Refused {
                refusal: Refusal::NoSuchKey | Refusal::NoSuchBucket,
                ..
            }) => Ok(Transition::VersionDeleted),
            Err(error) => Err(RewriteError::failed(error)),
        }
    }

    /// Compresses a plain chunk. Returns its stored length, or `None` if it would gain too little.
    pub(crate) async fn compress(
        &self,
        session: &Entered,
        chunk: &DueChunk<'_>,
    ) -> Result<Option<u64>, RewriteError> {
        let path = &self.work.service.path;
        let stored_len = compression::compress(path, session, &chunk.row, chunk.class).await?;
        if let Some(stored_len) = stored_len {
            self.spend(chunk.shard_bytes_for(stored_len));
        }
        Ok(stored_len)
    }
}
