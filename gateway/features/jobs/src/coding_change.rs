//! Writes the chunks again whose coding is given up, whatever holds them.
//!
//! ```text
//!   the leader: room and rate ──> a page of the index ──> chunks that are due ──> written again ──> RecodeChunks
//! ```
//!
//! The index has the order in which the chunks were written. So the disks are read almost in sequence, and whole segments
//! become free. A pass is repeated while the leader counts outdated chunks: an upload may have committed one behind it.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::recoding::{self, RecodeError};
use cairn_data::session::Entered;
use cairn_data::view::View;
use cairn_data::{ReadError, error};
use cairn_model::incarnation::pool_of;
use cairn_model::{Incarnation, limits};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_wire::jobs::CODING_CHANGE;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{AfterRest, Failure, Kind, Step, Tally, Work};

/// How long the job rests when nothing is left, in milliseconds. A change of a coding wakes it.
const REST_MS: u64 = 60_000;
/// The same while uploads may still bring chunks with an old coding.
const SHORT_REST_MS: u64 = 10_000;
/// How long the job waits before it asks for room again. The disks report about so often.
const ROOM_WAIT: Duration = Duration::from_secs(2);
/// The bytes of shards after which a batch ends. Its chunks are written at the same time.
const BATCH_BYTES: u64 = 128 << 20;
/// The memory that the chunks of a batch may take together, and the most that one of them takes.
const BATCH_MEMORY: u64 = 32 << 20;
const CHUNK_MEMORY: u64 = 8 << 20;

/// The recoding after a change of a coding, a permanent job.
#[derive(Debug)]
pub(super) struct CodingChange;

/// The place in the pass.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Cursor {
    /// The number of changes that the pass is for. Another change begins it again.
    changes: u64,
    /// The incarnation at which it goes on.
    from: [u8; Incarnation::LEN],
    /// Whether a pass has seen all chunks since the last change.
    is_complete: bool,
}

#[async_trait]
impl Kind for CodingChange {
    fn name(&self) -> &'static str {
        CODING_CHANGE
    }

    fn is_permanent(&self) -> bool {
        true
    }

    fn is_on_demand(&self) -> bool {
        true
    }

    async fn after_rest(&self, service: &Service, cursor: &Value) -> Result<AfterRest, S3Error> {
        let cursor = Cursor::deserialize(cursor).unwrap_or_default();
        let view = service.path.views.get().await.map_err(error::of_query)?;
        let repair = service.path.metadata.repair(wire::GetRepair {}).await;
        let state = repair
            .map_err(error::of_query)?
            .recoding
            .unwrap_or_default();
        let has_work = !cursor.is_complete
            || cursor.changes != view.coding_changes
            || !state.outdated.is_empty();
        let pause_ms = if state.old_pools > 0 {
            SHORT_REST_MS
        } else {
            REST_MS
        };
        Ok(AfterRest::work_or_wait(has_work, pause_ms))
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let service = work.service;
        let views = &service.path.views;
        let view = views.get().await.map_err(error::of_query)?;
        let view = views
            .newer_than(Some(&view))
            .await
            .map_err(error::of_query)?;
        let known: Option<Cursor> = work.cursor().ok().flatten();
        let mut cursor = known
            .filter(|known| known.changes == view.coding_changes)
            .unwrap_or_default();
        cursor.changes = view.coding_changes;
        let repair = service.path.metadata.repair(wire::GetRepair {}).await;
        let mut pass = Pass {
            service,
            view: &view,
            state: repair
                .map_err(error::of_query)?
                .recoding
                .unwrap_or_default(),
            cursor,
            tally: Tally::default(),
        };
        while !pass.cursor.is_complete || !pass.state.outdated.is_empty() {
            if pass.state.room == 0 {
                service.clock.sleep(ROOM_WAIT).await;
                return Step::onward(&pass.cursor, pass.tally);
            }
            if !pass.advance().await? {
                break;
            }
            if !work.goes_on().await {
                return Step::onward(&pass.cursor, pass.tally);
            }
        }
        pass.cursor.from = Default::default();
        pass.cursor.is_complete = true;
        let is_soon = pass.state.old_pools > 0 && pass.tally.failures.is_empty();
        let until = service.clock.wall() + if is_soon { SHORT_REST_MS } else { REST_MS };
        Step::rest(&pass.cursor, Timestamp::from_millis(until), pass.tally)
    }
}

/// The part of a pass that one step does.
struct Pass<'a> {
    service: &'a Service,
    view: &'a View,
    state: wire::RecodingState,
    cursor: Cursor,
    tally: Tally,
}

/// A chunk that has to get the coding of a class.
struct DueChunk<'a> {
    row: &'a wire::Chunk,
    class: &'a str,
}

impl Pass<'_> {
    /// Recodes the next batch. Returns whether more chunks follow.
    async fn advance(&mut self) -> Result<bool, S3Error> {
        let begun = self.service.clock.monotonic();
        let session = self.service.enter().await?;
        let page = self.service.path.metadata.chunk_rows(self.query()).await;
        let page = page.map_err(error::of_query)?;
        let view = self.view;
        let rate = Some(self.state.limit).filter(|limit| *limit != 0);
        let budget = BATCH_BYTES
            .min(self.state.room)
            .min(rate.unwrap_or(u64::MAX));
        let mut next = page.reached.clone();
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut memory = 0;
        for row in page.chunks.iter().filter(|row| row.live) {
            let Some(class) = view.pools.due_class(row) else {
                continue;
            };
            if bytes >= budget
                || memory >= BATCH_MEMORY
                || batch.len() == limits::RECODED_CHUNKS_PER_ENTRY
            {
                next = row.incarnation.clone();
                break;
            }
            let length = u64::from(row.length);
            let coding = view.coding_of(class).for_length(length);
            let shards = coding.shard_len(row.frames().stored_len()) * coding.shards() as u64;
            bytes += shards;
            memory += CHUNK_MEMORY.min(length + shards);
            batch.push(DueChunk { row, class });
        }
        self.recode(&session, &batch).await?;
        self.state.room = self.state.room.saturating_sub(bytes);
        if let Some(rate) = rate {
            let end = begun + Duration::from_millis(bytes * 1_000 / rate);
            let clock = &self.service.clock;
            clock.sleep(end.saturating_sub(clock.monotonic())).await;
        }
        let Ok(next) = next.as_ref().try_into() else {
            return Ok(false);
        };
        self.cursor.from = next;
        Ok(true)
    }

    /// Asks for the next chunks. A shared chunk may have to follow a class that has become the strongest, so the first
    /// pass of a store with several codings reads the rows of all pools.
    fn query(&self) -> wire::GetChunkRows {
        let reads_all = self.view.has_codings() && !self.cursor.is_complete;
        let has_old = |number: &u32| {
            let pool = self.view.pools.get(pool_of(*number));
            !reads_all && pool.is_some_and(|pool| pool.id() == 0 || pool.is_given_up())
        };
        let numbers = self.view.tables.rows().map(|(number, _)| number);
        wire::GetChunkRows {
            limit: u32::try_from(limits::RECODED_CHUNKS_PER_ENTRY).unwrap_or(u32::MAX),
            after: Bytes::new(),
            partitions: numbers.filter(has_old).collect(),
            from_incarnation: Bytes::copy_from_slice(&self.cursor.from),
        }
    }

    /// Writes chunks again, and commits those for which that has worked. One that cannot be read is left to a later pass.
    async fn recode(&mut self, session: &Entered, batch: &[DueChunk<'_>]) -> Result<(), S3Error> {
        let writes: Vec<_> = batch
            .iter()
            .map(|due| due.write(self.service, session))
            .collect();
        let mut chunks = Vec::new();
        let mut trouble = None;
        for (due, outcome) in batch.iter().zip(join_all(writes).await) {
            match outcome {
                Ok(recoded) => {
                    self.tally.objects += 1;
                    self.tally.bytes += u64::from(due.row.length);
                    chunks.push(recoded);
                }
                Err(RecodeError::Read(ReadError::Lost)) => self.tally.failures.push(Failure {
                    bucket: String::new(),
                    key: format!("chunk-{}", hex::encode(&due.row.sha256)),
                    version_id: None,
                    error: S3Error::because(
                        Code::ServiceUnavailable,
                        "too few shards of the chunk can be read",
                    ),
                }),
                Err(other) => trouble = Some(other.to_string()),
            }
        }
        if !chunks.is_empty() {
            let command = Command::RecodeChunks(wire::RecodeChunks { chunks });
            trouble = session
                .propose(command)
                .await
                .err()
                .map(|error| error.to_string())
                .or(trouble);
        }
        // Whatever the cause is, the step is repeated.
        trouble.map_or(Ok(()), |why| {
            Err(S3Error::because(Code::ServiceUnavailable, why))
        })
    }
}

impl DueChunk<'_> {
    async fn write(
        &self,
        service: &Service,
        session: &Entered,
    ) -> Result<wire::RecodedChunk, RecodeError> {
        let row = ChunkRow::read(self.row).ok_or(ReadError::Lost)?;
        let (written, from) = recoding::write(&service.path, session, row, self.class).await?;
        Ok(wire::RecodedChunk {
            domain: self.row.domain,
            chunk: Some(written),
            from,
        })
    }
}
