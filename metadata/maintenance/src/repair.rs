//! Rebuilds missing shards and moves shards between disks, on all disks at once.
//!
//! [`super::orders`] decides which shard is rebuilt where, and [`super::moves`] which partition slots move.
//! This task hands the storage nodes [batches](super::rebuilder) of work and proposes the entries that record it.
//!
//! ```text
//!  table    GetCluster, heartbeats ──> absent disks; moves to begin, abandon or end; disks to remove ──> entries
//!  listed   GetMissingShards ──> Rebuild every missing shard ──────────────> RecordRepairs ClearSuspect
//!  copying  GetChunkRows     ──> Rebuild the shards of moving slots on `next` ──> RecordMoves
//! ```
//!
//! After a failed rebuild a chunk is tried again, after a pause and for as long as it takes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{ChunkId, DiskId, limits};
use cairn_rpc::{MetadataError, MetadataService, ShardRoutes};
use cairn_state::keyspace::chunk_index::ChunkTotal;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    Chunk, ChunkPage, ClusterAnswer, Disk, GetCluster, GetRepair, MarkSuspect, PutRepairSettings,
    Query, Refusal,
};
use cairn_world::token_bucket::BatchLimiter;
use cairn_world::{Clock, buggify, lock};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::leader_task::{LeaderTask, StepError};
use super::moves::{self, Progress};
use super::orders::{Seats, Subject};
use super::rebuilder::OrderSender;
use super::repair_state::RepairNotes;
use super::verified::VerifiedChunks;
use crate::disk_health::{DiskHealth, HealthMap};
use crate::replica::UNEXPECTED_ANSWER;
use copying::CopyState;
use table::TableState;

mod copying;
mod listed;
mod table;

/// Pause before a chunk or a move that failed is tried again.
const REST: Duration = Duration::from_secs(10);
/// Entries that are proposed at the same time, so that they share a flush of the journal.
const CONCURRENT_ENTRIES: usize = 32;
/// Time between two computations of the rate that a deadline needs.
const DEADLINE_EVERY: Duration = Duration::from_secs(1);

/// What the task needs from its replica.
#[boxed]
pub trait RepairReplica: MetadataService {
    /// The totals of the partitions, as far as this replica has applied them.
    async fn totals(&self) -> Result<Vec<ChunkTotal>, MetadataError>;

    /// The state of these disks.
    fn health(&self, disks: &[Disk]) -> HealthMap;

    /// The notes from which the replica answers `GetRepair`.
    fn repair_notes(&self) -> Arc<Mutex<RepairNotes>>;

    /// Answers a query with a linearizable read.
    async fn ask(&self, asked: Asked) -> Result<Kind, MetadataError> {
        let answer = self.query(Query { query: Some(asked) }).await?;
        answer.answer.ok_or(UNEXPECTED_ANSWER)
    }
}

/// The task that rebuilds and moves shards.
#[derive(Debug)]
pub(super) struct Repair {
    metadata: Arc<dyn RepairReplica>,
    clock: Arc<dyn Clock>,
    sender: OrderSender,
    notes: Arc<Mutex<RepairNotes>>,
    progress: Progress,
    table: TableState,
    copying: CopyState,
    pacer: BatchLimiter,
    /// The rate that the deadline needs, and when it is computed again.
    deadline_rate: u64,
    deadline_due: Duration,
    /// Chunks that are not tried again before a given time.
    resting: BTreeMap<ChunkId, Duration>,
    /// Whether the last step took its chunks from the walk through all of them.
    walking: bool,
    /// Where that walk continues; empty: at the front.
    walked: Bytes,
    verified: VerifiedChunks,
}

impl LeaderTask for Repair {
    const ID: &'static str = "repair-loop";
    const NAME: &'static str = "a step of repair";
    const POLL: Duration = Duration::from_millis(500);
    const SURVIVES_PAUSE: bool = true;

    fn start_over(&mut self) {
        self.progress = Progress::default();
        self.table = TableState::default();
        self.copying = CopyState::default();
        self.resting.clear();
        self.walked.clear();
        self.verified = VerifiedChunks::default();
        *lock(&self.notes) = RepairNotes::default();
    }

    fn obstacle(&self) -> Option<String> {
        lock(&self.notes).recent_failure(self.clock.monotonic())
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let busy = self.advance().await?;
        Ok(if busy { Duration::ZERO } else { Self::POLL })
    }
}

impl Repair {
    pub(super) fn new(
        metadata: Arc<dyn RepairReplica>,
        disks: Arc<dyn ShardRoutes>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let notes = metadata.repair_notes();
        Self {
            metadata,
            sender: OrderSender::new(disks, Arc::clone(&clock), Arc::clone(&notes)),
            clock,
            notes,
            progress: Progress::default(),
            table: TableState::default(),
            copying: CopyState::default(),
            pacer: BatchLimiter::default(),
            deadline_rate: 0,
            deadline_due: Duration::ZERO,
            resting: BTreeMap::new(),
            walking: false,
            walked: Bytes::new(),
            verified: VerifiedChunks::default(),
        }
    }

    /// Does one step. Returns whether it changed anything.
    async fn advance(&mut self) -> Result<bool, MetadataError> {
        let Kind::Cluster(cluster) = self.metadata.ask(Asked::GetCluster(GetCluster {})).await?
        else {
            return Err(UNEXPECTED_ANSWER);
        };
        let health = self.metadata.health(&cluster.disks);
        let has_failed = |disk: &DiskId| {
            matches!(
                health.get(disk),
                Some(DiskHealth::Failed(_) | DiskHealth::ReadOnly(_))
            )
        };
        let reachable = self.sender.reachable().filter(|disk| !has_failed(disk));
        let reachable: BTreeSet<DiskId> = reachable.collect();
        let Some(seats) = Seats::read(&cluster, reachable) else {
            return Ok(false);
        };
        let moving = moves::under_way(&cluster, &seats);
        let is_away = |one: &DiskHealth| one.away_for().is_some();
        if !moving.is_empty() || !self.resting.is_empty() || health.values().any(is_away) {
            self.clock.note_activity();
        }
        self.progress.keep(&moving);
        self.progress.load(&cluster, &seats);
        self.show_progress();
        if self
            .change_table(&cluster, &seats, &moving, &health)
            .await?
        {
            // The next step needs the changed table.
            return Ok(true);
        }
        let limit = self.limit(&cluster).await?;
        self.pacer.update(limit, self.clock.monotonic());
        let Some(budget) = self.pacer.budget() else {
            self.clock.note_activity();
            return Ok(false);
        };
        let repaired = self.repair_page(&seats, budget).await?;
        let may_copy = moves::may_copy(&cluster, &moving, &seats);
        let copied = may_copy && self.continue_pass(&seats, &moving, budget).await?;
        self.show_progress();
        self.store_progress(&seats).await?;
        Ok(repaired || copied)
    }

    fn show_progress(&self) {
        let mut notes = lock(&self.notes);
        notes.progress.clone_from(&self.progress);
        notes.verified.clone_from(self.verified.totals());
    }

    /// The bytes per second that may be written now, or 0 for no limit. Drops a deadline that has passed when no work is
    /// left, because it says nothing about the next repair.
    async fn limit(&mut self, cluster: &ClusterAnswer) -> Result<u64, MetadataError> {
        let settings = cluster.repair.unwrap_or_default();
        if settings.deadline_ms == 0 {
            return Ok(settings.rate);
        }
        let now = self.clock.monotonic();
        if now >= self.deadline_due {
            self.deadline_due = now + DEADLINE_EVERY;
            let Kind::Repair(state) = self.metadata.ask(Asked::GetRepair(GetRepair {})).await?
            else {
                return Err(UNEXPECTED_ANSWER);
            };
            self.deadline_rate = state.limit;
            let deadline_ms = state.settings.unwrap_or_default().deadline_ms;
            if (1..state.time_ms).contains(&deadline_ms) && !state.misses_deadline {
                let command = PutRepairSettings {
                    deadline_in_ms: Some(0),
                    ..PutRepairSettings::default()
                };
                self.propose(Command::PutRepairSettings(command)).await?;
            }
        }
        Ok(self.deadline_rate)
    }

    /// Marks a chunk suspect that has too few shards left. Otherwise an upload of the same bytes would reference the lost
    /// chunk instead of storing the bytes again.
    async fn mark_suspect(&self, subject: &Subject<'_>) -> Result<(), MetadataError> {
        let chunk: &Chunk = subject.row();
        if !chunk.suspect {
            let command = Command::MarkSuspect(MarkSuspect {
                domain: chunk.domain,
                sha256: chunk.sha256.clone(),
                incarnation: chunk.incarnation.clone(),
                reason: "too few shards are left".to_owned(),
            });
            self.propose(command).await?;
        }
        Ok(())
    }

    /// Proposes commands that do not depend on each other. Returns for each whether the state machine accepted it.
    async fn propose_all(&self, commands: Vec<Command>) -> Result<Vec<bool>, MetadataError> {
        let proposals = stream::iter(commands).map(|command| self.propose(command));
        proposals.buffered(CONCURRENT_ENTRIES).try_collect().await
    }

    /// Proposes a command. Returns whether the state machine accepted it.
    async fn propose(&self, command: Command) -> Result<bool, MetadataError> {
        let reply = self.metadata.propose(0, 0, command).await?;
        let accepted = reply.refusal() == Refusal::None;
        if !accepted {
            let refusal = reply.refusal().as_str_name();
            let detail = reply.detail;
            tracing::debug!(refusal, detail, "a step of repair has to wait");
        }
        Ok(accepted)
    }

    async fn page(&self, asked: Asked) -> Result<ChunkPage, MetadataError> {
        match self.metadata.ask(asked).await? {
            Kind::ChunkPage(page) => Ok(page),
            _ => Err(UNEXPECTED_ANSWER),
        }
    }
}

fn page_size() -> u32 {
    if buggify("repair-page-of-one") {
        1
    } else {
        limits::CHUNK_PAGE_MAX
    }
}

#[cfg(test)]
mod tests;
