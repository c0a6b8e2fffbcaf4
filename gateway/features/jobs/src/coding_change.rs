//! Writes the chunks again that lack the coding of their class, whatever holds them.
//!
//! ```text
//!   the leader: room and rate ──> a page of the index ──> chunks that are due ──> written again ──> RecodeChunks
//! ```
//!
//! The index has the order in which the chunks were written. So the disks are read almost in sequence, and whole segments
//! become free. A pass is repeated while the leader counts outdated chunks: an upload may have committed one behind it.
//!
//! If several classes have a coding, a [`search`] of the versions comes first. Between changes, a pass reads only the
//! index of the chunks that are due.

mod search;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::view::View;
use cairn_model::incarnation::pool_of;
use cairn_model::{Incarnation, limits};
use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use cairn_wire::jobs::CODING_CHANGE;
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::search::{SearchCursor, Searched};
use super::{AfterRest, Failure, Kind, Step, Tally, Work};
use crate::rewriter::{ChunkRewriter, DueChunk, Priority, Recoded, RewriteError, assign_classes};

/// How long the job rests when nothing is left, in milliseconds. A change of a coding wakes it.
const REST_MS: u64 = 60_000;
/// The same while uploads may still bring chunks with an old coding.
const SHORT_REST_MS: u64 = 10_000;
/// The percentage of the time in which the search reads the metadata.
const SEARCH_SHARE: u32 = 50;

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
    /// The place in the search. Gateways below the feature level of the search refuse this field.
    #[serde(skip_serializing_if = "SearchCursor::is_at_start")]
    search: SearchCursor,
}

/// Whether the leader counts chunks that the job has to look at.
fn has_chunks(state: &wire::RecodingState) -> bool {
    !state.outdated.is_empty() || state.due_chunks > 0
}

#[boxed]
impl Kind for CodingChange {
    fn name(&self) -> &'static str {
        CODING_CHANGE
    }

    fn is_maintenance(&self) -> bool {
        true
    }

    fn is_permanent(&self) -> bool {
        true
    }

    fn is_on_demand(&self) -> bool {
        true
    }

    fn waits_for_clock(&self) -> bool {
        false
    }

    fn keeps_counts_when_dropped(&self) -> bool {
        true
    }

    async fn after_rest(&self, service: &Service, cursor: &Value) -> Result<AfterRest, S3Error> {
        let cursor = Cursor::deserialize(cursor).unwrap_or_default();
        let view = service.path.views.get().await?;
        let repair = service.path.metadata.repair(wire::GetRepair {}).await;
        let state = repair?.recoding.unwrap_or_default();
        let has_work = !cursor.is_complete
            || cursor.changes != view.coding_changes
            || state.is_searching
            || has_chunks(&state);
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
        let view = views.get().await?;
        let view = views.newer_than(Some(&view)).await?;
        let known: Option<Cursor> = work.cursor().ok().flatten();
        let mut cursor = known
            .filter(|known| known.changes == view.coding_changes)
            .unwrap_or_default();
        cursor.changes = view.coding_changes;
        let repair = service.path.metadata.repair(wire::GetRepair {}).await?;
        let state = repair.recoding.clone().unwrap_or_default();
        if state.is_searching {
            return search(work, &view, cursor).await;
        }
        // A store that was restored from a complete backup has one coding, and no room is granted to the job.
        cursor.is_complete |= repair.recoding.is_none() && !repair.counting;
        let mut pass = Pass {
            state: &state,
            service,
            view: &view,
            rewriter: ChunkRewriter::new(work, Priority::CodingChange, &repair),
            cursor,
            tally: Tally::default(),
        };
        while !pass.cursor.is_complete || has_chunks(&state) {
            let Some(budget) = pass.rewriter.admit().await else {
                return Step::onward(&pass.cursor, pass.tally);
            };
            let next = pass.recode_batch(budget).await?;
            let has_time = pass.rewriter.goes_on().await;
            let Some(next) = next else {
                break;
            };
            pass.cursor.from = next;
            if !has_time {
                return Step::onward(&pass.cursor, pass.tally);
            }
        }
        pass.cursor.from = Default::default();
        pass.cursor.is_complete = true;
        let is_soon = state.old_pools > 0 && pass.tally.failures.is_empty();
        let until = service.clock.wall() + if is_soon { SHORT_REST_MS } else { REST_MS };
        Step::rest(&pass.cursor, Timestamp::from_millis(until), pass.tally)
    }
}

/// Continues the search of the versions, and tells the metadata when it has ended.
async fn search(work: &Work<'_>, view: &View, mut cursor: Cursor) -> Result<Step, S3Error> {
    let mut tally = Tally::default();
    while let Searched::Versions(versions) = cursor.search.advance(work.service, view).await? {
        tally.skipped += versions;
        if !work.goes_on_within(SEARCH_SHARE).await {
            return Step::onward(&cursor, tally);
        }
    }
    let command = wire::AssignClasses {
        searched: Some(cursor.changes),
        ..wire::AssignClasses::default()
    };
    assign_classes(work.service, command).await?;
    cursor.search = SearchCursor::default();
    Step::onward(&cursor, tally)
}

/// The part of a pass that one step does.
struct Pass<'a> {
    state: &'a wire::RecodingState,
    service: &'a Service,
    view: &'a View,
    rewriter: ChunkRewriter<'a>,
    cursor: Cursor,
    tally: Tally,
}

impl Pass<'_> {
    /// Recodes the next chunks, until their shards have `budget` bytes or the step is over. Returns the incarnation at which more follow.
    async fn recode_batch(
        &mut self,
        budget: u64,
    ) -> Result<Option<[u8; Incarnation::LEN]>, S3Error> {
        let session = self.service.enter().await?;
        let page = self.service.path.metadata.chunk_rows(self.query()).await?;
        let view = self.view;
        let mut next = page.reached.clone();
        let mut rows = Vec::new();
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut malformed = Vec::new();
        let mut review = wire::AssignClasses::default();
        for row in page.chunks.iter().filter(|row| row.live) {
            let Some(class) = view.pools.due_class(row) else {
                if row.is_due {
                    review.reviewed.push(wire::ChunkKey {
                        domain: row.domain,
                        sha256: row.sha256.clone(),
                    });
                }
                continue;
            };
            if bytes >= budget || batch.len() == limits::RECODED_CHUNKS_PER_ENTRY {
                next = row.incarnation.clone();
                break;
            }
            let Some(readable) = ChunkRow::read(row) else {
                malformed.push(row);
                continue;
            };
            let chunk = DueChunk::new(view, readable, class);
            bytes += chunk.shard_bytes();
            rows.push(row);
            batch.push(chunk);
        }
        assign_classes(self.service, review).await?;
        let outcomes = self.rewriter.recode(&session, &batch).await?;
        if let Some(unstarted) = rows.get(outcomes.len()) {
            next = unstarted.incarnation.clone();
            malformed.retain(|row| row.incarnation < next);
        }
        self.tally.failures.extend(malformed.into_iter().map(lost));
        for (row, outcome) in rows.into_iter().zip(outcomes) {
            match outcome {
                Recoded::Written => {
                    self.tally.objects += 1;
                    self.tally.bytes += u64::from(row.length);
                }
                Recoded::Lost => self.tally.failures.push(lost(row)),
            }
        }
        Ok(next.as_ref().try_into().ok())
    }

    /// Asks for the next chunks. A shared chunk may have to follow a class that has become the strongest, so the first
    /// pass of a store with several codings reads the rows of all pools.
    fn query(&self) -> wire::GetChunkRows {
        let has_due = self.state.due_chunks > 0;
        let reads_all = has_due || (self.view.has_codings() && !self.cursor.is_complete);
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
            only_due: has_due && self.state.is_only_due && self.cursor.is_complete,
        }
    }
}

/// Describes a chunk that cannot be read. It is left to a later pass.
fn lost(row: &wire::Chunk) -> Failure {
    Failure {
        bucket: String::new(),
        key: format!("chunk-{}", hex::encode(&row.sha256)),
        version_id: None,
        error: RewriteError::Lost.into(),
    }
}
