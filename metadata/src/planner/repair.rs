//! Rebuilds missing shards and moves shards between disks, on all disks at once.
//!
//! [`super::orders`] decides which shard is rebuilt where, and [`super::moves`] which partition slots move.
//! This task hands the storage nodes [batches](super::batches) of work and proposes the entries that record it.
//!
//! ```text
//!  GetCluster       ──> moves to begin, abandon or end; disks to remove ──> entries
//!  GetMissingShards ──> Rebuild every missing shard ─────────────────────> RecordRepairs ClearSuspect
//!  GetChunkRows     ──> Rebuild the shards of moving slots on `next` ────> (a whole pass) ──> CutOver
//! ```
//!
//! After a failed rebuild a chunk is tried again, after a pause and for as long as it takes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{ChunkId, DiskId, limits};
use cairn_rpc::{MetadataError, MetadataService, Rebuild, Rebuilt, ShardError, ShardRoutes};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    Chunk, ChunkKey, ChunkPage, ClusterAnswer, Disk, GetChunkRows, GetChunks, GetCluster,
    GetMissingShards, GetSessions, LeavingDisk, MarkSuspect, Query, Refusal,
};
use cairn_world::{Clock, buggify};
use futures_util::future::join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::batches::{self, OrderBatch};
use super::leader_task::{LeaderTask, StepError};
use super::moves::{self, Moving, Pass, Progress};
use super::orders::{Seats, Subject};
use super::pace::{AvoidedDisks, within};
use crate::service::UNEXPECTED_ANSWER;

/// How long the simulation may delay the first rebuild after moves have begun.
const LATE: Duration = Duration::from_secs(25);
/// Pause before a chunk or a move that failed is tried again.
const REST: Duration = Duration::from_secs(10);
/// Time between two attempts to end moves that wait for sessions or missing shards.
const END_MOVES_EVERY: Duration = Duration::from_secs(2);
/// Longest wait for one batch of rebuilds.
const REBUILD_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a disk is avoided after a rebuild on it took longer than [`REBUILD_TIMEOUT`], so that other
/// rebuilds need not wait for it.
const AVOID_HANGING: Duration = Duration::from_secs(600);
/// Entries that are proposed at the same time, so that they share a flush of the journal.
const CONCURRENT_ENTRIES: usize = 32;
/// Chunks that one step of a pass collects for each disk that slots move to. The step lasts until the slowest disk is
/// done, and with fewer chunks they would be divided too unevenly.
const PASS_CHUNKS_PER_DISK: usize = 128;
/// Pages that one step of a pass reads at most.
const PASS_PAGES: usize = 32;
/// Pages that one step reads to find a chunk that can be repaired now.
const PAGES: usize = 8;
/// The number of chunks with a remembered pause. Others are tried again sooner.
const RESTING_MAX: usize = 1 << 16;

/// The state of the cluster that moves were planned for.
#[derive(Debug, PartialEq)]
struct Planned {
    disks: Vec<Disk>,
    leaving: Vec<LeavingDisk>,
    epoch: u64,
    is_paused: bool,
}

/// The result of one rebuild.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The shard is on its disk and verified.
    Good,
    /// The rebuild failed, and may succeed later.
    Failed,
    /// Too few shards of the chunk are left, and none of them is on a disk that is only away.
    Lost,
}

/// The task that rebuilds and moves shards.
#[derive(Debug)]
pub(super) struct Repair {
    metadata: Arc<dyn MetadataService>,
    disks: Arc<dyn ShardRoutes>,
    clock: Arc<dyn Clock>,
    progress: Progress,
    pass: Option<Pass>,
    pass_due: Duration,
    end_moves_due: Duration,
    planned: Option<Planned>,
    /// Chunks that are not tried again before a given time.
    resting: BTreeMap<ChunkId, Duration>,
    hanging: AvoidedDisks,
    /// Whether the last step took its chunks from the walk through all of them.
    walking: bool,
    /// Where that walk continues; empty: at the front.
    walked: Bytes,
}

impl LeaderTask for Repair {
    const NAME: &'static str = "a step of repair";
    const POLL: Duration = Duration::from_millis(500);
    const SURVIVES_PAUSE: bool = true;

    fn start_over(&mut self) {
        self.progress = Progress::default();
        self.pass = None;
        self.planned = None;
        self.resting.clear();
        self.walked.clear();
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let busy = self.advance().await?;
        Ok(if busy { Duration::ZERO } else { Self::POLL })
    }
}

impl Repair {
    pub(super) fn new(
        metadata: Arc<dyn MetadataService>,
        disks: Arc<dyn ShardRoutes>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            metadata,
            disks,
            clock,
            progress: Progress::default(),
            pass: None,
            pass_due: Duration::ZERO,
            end_moves_due: Duration::ZERO,
            planned: None,
            resting: BTreeMap::new(),
            hanging: AvoidedDisks::default(),
            walking: false,
            walked: Bytes::new(),
        }
    }

    /// Does one step. Returns whether it changed anything.
    async fn advance(&mut self) -> Result<bool, MetadataError> {
        let cluster = match self.ask(Asked::GetCluster(GetCluster {})).await? {
            Kind::Cluster(cluster) => cluster,
            _ => return Err(UNEXPECTED_ANSWER),
        };
        let disks = self.disks.disks().into_iter();
        let reachable: BTreeSet<DiskId> = disks
            .filter(|disk| self.disks.is_reachable(*disk) && !self.hangs(*disk))
            .collect();
        let Some(seats) = Seats::read(&cluster, reachable) else {
            return Ok(false);
        };
        let moving = moves::under_way(&cluster, &seats);
        self.progress.keep(&moving);
        if self.change_table(&cluster, &seats, &moving).await? {
            // The next step needs the changed table.
            return Ok(true);
        }
        let repaired = self.repair_page(&seats).await?;
        let may_copy = moves::may_copy(&cluster, &moving, &seats);
        let passed = may_copy && self.continue_pass(&seats, &moving).await?;
        Ok(repaired || passed)
    }

    /// Begins, abandons and ends moves, and removes lost disks that no partition uses. Returns whether the
    /// table changed.
    async fn change_table(
        &mut self,
        cluster: &ClusterAnswer,
        seats: &Seats,
        moving: &BTreeSet<Moving>,
    ) -> Result<bool, MetadataError> {
        let mut commands = moves::abandon(moving, seats);
        let planned = Planned {
            disks: cluster.disks.clone(),
            leaving: cluster.leaving.clone(),
            epoch: seats.table.epoch(),
            is_paused: cluster.movement_paused,
        };
        if commands.is_empty() && self.planned.as_ref() != Some(&planned) {
            match moves::begin(cluster, seats) {
                Ok(begun) => commands = begun,
                Err(error) => tracing::warn!(%error, "shards that should move have to stay"),
            }
            // The plan is done once it leaves no move to begin.
            self.planned = commands.is_empty().then_some(planned);
        }
        let now = self.clock.monotonic();
        if commands.is_empty() && now >= self.end_moves_due {
            self.end_moves_due = now + END_MOVES_EVERY;
            commands = self.progress.cut_overs(seats);
            commands.extend(moves::removable(cluster, seats));
        }
        // No two of these commands concern the same partition.
        let proposals = stream::iter(commands).map(|command| self.propose(command));
        let accepted: Vec<bool> = proposals.buffered(CONCURRENT_ENTRIES).try_collect().await?;
        let changed = accepted.contains(&true);
        if changed {
            self.end_moves_due = now;
            if buggify("pass-late") {
                self.pass_due = now + LATE;
            }
        }
        Ok(changed)
    }

    /// Rebuilds missing shards of one page of chunks. Returns whether any chunk was repaired.
    ///
    /// Rows come in the order of danger: chunks that can lose the fewest further shards first. Every other
    /// page continues a walk through all rows, so that chunks at the front that cannot be repaired do not
    /// hide those behind them. The pages in between begin at the front, so that a chunk that is in danger
    /// now does not wait for the walk.
    async fn repair_page(&mut self, seats: &Seats) -> Result<bool, MetadataError> {
        let now = self.clock.monotonic();
        self.resting.retain(|_, until| *until > now);
        self.walking = !self.walking;
        let mut after = if self.walking {
            self.walked.clone()
        } else {
            Bytes::new()
        };
        for _ in 0..PAGES {
            let limit = page_size();
            let asked = GetMissingShards { limit, after };
            let page = self.page(Asked::GetMissingShards(asked)).await?;
            after = page.next;
            if self.walking {
                self.walked = after.clone();
            }
            let subjects: Vec<Subject<'_>> = (page.chunks.iter())
                .filter_map(|chunk| Subject::read(chunk, seats))
                .filter(|subject| !self.resting.contains_key(&subject.chunk()))
                .filter(Subject::can_be_helped)
                .collect();
            if !subjects.is_empty() {
                return self.repair(&subjects).await;
            }
            if after.is_empty() {
                break;
            }
        }
        Ok(false)
    }

    async fn repair(&mut self, subjects: &[Subject<'_>]) -> Result<bool, MetadataError> {
        let orders = subjects.iter().enumerate().flat_map(|(place, subject)| {
            let wanted = subject.wanted().into_iter();
            wanted.filter_map(move |shard| Some((place, subject.order(shard)?)))
        });
        let mut good: BTreeMap<usize, BTreeSet<u8>> = BTreeMap::new();
        let mut lost = BTreeSet::new();
        for (place, shard, outcome) in self.rebuild_all(orders.collect()).await {
            match outcome {
                Outcome::Good => {
                    good.entry(place).or_default().insert(shard);
                }
                Outcome::Lost => {
                    lost.insert(place);
                }
                Outcome::Failed => {}
            }
        }
        let none = BTreeSet::new();
        let good_of = |place: usize| good.get(&place).unwrap_or(&none);
        let commands: Vec<Vec<Command>> = (subjects.iter().enumerate())
            .map(|(place, subject)| subject.settle(good_of(place)))
            .collect();
        let proposals = stream::iter(commands).map(|commands| self.propose_in_order(commands));
        let answers: Vec<Vec<bool>> = proposals.buffered(CONCURRENT_ENTRIES).try_collect().await?;
        let mut repaired = false;
        for (place, (subject, accepted)) in subjects.iter().zip(answers).enumerate() {
            repaired |= accepted.contains(&true);
            let whole =
                good_of(place).len() == subject.wanted().len() && !accepted.contains(&false);
            if lost.contains(&place) {
                self.mark_suspect(subject.row()).await?;
            }
            if !whole && self.resting.len() < RESTING_MAX {
                // The pause begins now, because the rebuilds may have taken longer than it lasts.
                let until = self.clock.monotonic() + REST;
                self.resting.insert(subject.chunk(), until);
            }
        }
        Ok(repaired)
    }

    /// Does one step of the current pass over the chunk rows, or begins the next pass if one is due. Returns
    /// whether there was a pass.
    async fn continue_pass(
        &mut self,
        seats: &Seats,
        moving: &BTreeSet<Moving>,
    ) -> Result<bool, MetadataError> {
        let now = self.clock.monotonic();
        let mut pass = match self.pass.take() {
            Some(pass) => pass,
            None if now < self.pass_due || moving.is_empty() => return Ok(false),
            None => {
                let Kind::Sessions(sessions) = self.ask(Asked::GetSessions(GetSessions {})).await?
                else {
                    return Err(UNEXPECTED_ANSWER);
                };
                match self.progress.pass(moving, &sessions, seats) {
                    Some(pass) => pass,
                    None => return Ok(false),
                }
            }
        };
        let page = self.next_chunks(&pass).await?;
        self.rebuild_moving(&mut pass, &page, seats, moving).await?;
        pass.after = page.next;
        if !pass.after.is_empty() {
            self.pass = Some(pass);
            return Ok(true);
        }
        if self.progress.finish(pass) {
            self.end_moves_due = now;
        } else {
            self.pass_due = now + REST;
        }
        Ok(true)
    }

    /// Reads the next chunks of a pass, enough to keep all disks busy that its slots move to.
    async fn next_chunks(&self, pass: &Pass) -> Result<ChunkPage, MetadataError> {
        let wanted = pass.disks() * PASS_CHUNKS_PER_DISK;
        let mut all = ChunkPage {
            next: pass.after.clone(),
            ..ChunkPage::default()
        };
        for _ in 0..PASS_PAGES {
            let limit = page_size();
            let asked = GetChunkRows {
                limit,
                after: all.next,
                partitions: pass.partitions(),
                ..GetChunkRows::default()
            };
            let page = self.page(Asked::GetChunkRows(asked)).await?;
            all.chunks.extend(page.chunks);
            all.next = page.next;
            // The simulation asks for pages of one chunk, to have passes of many steps.
            if all.next.is_empty() || all.chunks.len() >= wanted || limit == 1 {
                break;
            }
        }
        Ok(all)
    }

    /// Rebuilds the shards of moving slots on the disks that the slots move to, and notes in the pass which
    /// slots are not complete there.
    async fn rebuild_moving(
        &self,
        pass: &mut Pass,
        page: &ChunkPage,
        seats: &Seats,
        moving: &BTreeSet<Moving>,
    ) -> Result<(), MetadataError> {
        let mut orders = Vec::new();
        for (place, chunk) in page.chunks.iter().enumerate() {
            let Some(subject) = Subject::read(chunk, seats) else {
                tracing::error!("this build cannot read a chunk row, so no move can end");
                pass.fail_all();
                continue;
            };
            for slot in pass.slots(subject.partition(), moving) {
                if !subject.has(slot) {
                    continue;
                }
                match subject.order(slot) {
                    Some(order) => orders.push((place, order)),
                    None => pass.fail(subject.partition(), slot),
                }
            }
        }
        for (place, shard, outcome) in self.rebuild_all(orders).await {
            let Some(chunk) = page.chunks.get(place).filter(|_| outcome != Outcome::Good) else {
                continue;
            };
            if outcome == Outcome::Lost {
                self.mark_suspect(chunk).await?;
            }
            if let Some(subject) = Subject::read(chunk, seats)
                && !subject.is_nowhere(shard)
                && !(outcome == Outcome::Lost && seats.is_lost(subject.partition(), shard))
                && self.is_needed(chunk).await?
            {
                pass.fail(subject.partition(), shard);
            }
        }
        Ok(())
    }

    /// Marks a lost chunk suspect. Otherwise an upload of the same bytes would reference the lost chunk
    /// instead of storing the bytes again.
    async fn mark_suspect(&self, chunk: &Chunk) -> Result<(), MetadataError> {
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

    /// Whether the chunk's row still names the incarnation that it named when it was read. The shards of a
    /// condemned incarnation may be deleted during a rebuild.
    async fn is_needed(&self, seen: &Chunk) -> Result<bool, MetadataError> {
        let key = ChunkKey {
            domain: seen.domain,
            sha256: seen.sha256.clone(),
        };
        let asked = GetChunks { chunks: vec![key] };
        let Kind::Chunks(rows) = self.ask(Asked::GetChunks(asked)).await? else {
            return Err(UNEXPECTED_ANSWER);
        };
        let same = |row: &Chunk| row.live && row.incarnation == seen.incarnation;
        Ok(rows.chunks.iter().any(same))
    }

    /// Makes the storage nodes carry out all orders. Each disk gets one batch at a time, and all disks work at once.
    /// Returns the outcome of each order.
    async fn rebuild_all(&self, mut orders: Vec<(usize, Rebuild)>) -> Vec<(usize, u8, Outcome)> {
        let given_up = orders.extract_if(.., |_| buggify("rebuild-given-up"));
        let mut outcomes: Vec<_> = given_up
            .map(|(place, order)| (place, order.shard, Outcome::Failed))
            .collect();
        let disks = batches::by_disk(orders).into_iter();
        let calls = disks.map(|(disk, batches)| self.rebuild_on(disk, batches));
        outcomes.extend(join_all(calls).await.into_iter().flatten());
        outcomes
    }

    async fn rebuild_on(
        &self,
        disk: DiskId,
        batches: Vec<OrderBatch>,
    ) -> Vec<(usize, u8, Outcome)> {
        let mut outcomes = Vec::new();
        for OrderBatch { places, orders, .. } in batches {
            let mut results = self.send_batch(disk, orders.clone()).await.into_iter();
            for (place, order) in places.into_iter().zip(&orders) {
                let outcome = results.next().map(|result| outcome_of(order, result));
                outcomes.push((place, order.shard, outcome.unwrap_or(Outcome::Failed)));
            }
        }
        outcomes
    }

    /// Returns the results of the orders, or none if the disk cannot be called or does not answer in time.
    async fn send_batch(
        &self,
        disk: DiskId,
        orders: Vec<Rebuild>,
    ) -> Vec<Result<Rebuilt, ShardError>> {
        let route = self.disks.route(disk).filter(|_| !self.hangs(disk));
        let Some(service) = route.and_then(|route| route.rebuild) else {
            return Vec::new();
        };
        let call = service.rebuild_batch(orders);
        let Some(results) = within(self.clock.as_ref(), REBUILD_TIMEOUT, call).await else {
            tracing::warn!(%disk, "a rebuild takes too long, so the disk is avoided for a while");
            let now = self.clock.monotonic();
            self.hanging.avoid(disk, now, AVOID_HANGING);
            return Vec::new();
        };
        results
    }

    fn hangs(&self, disk: DiskId) -> bool {
        self.hanging.contains(disk, self.clock.monotonic())
    }

    /// Proposes commands one after the other. Returns for each whether the state machine accepted it.
    async fn propose_in_order(&self, commands: Vec<Command>) -> Result<Vec<bool>, MetadataError> {
        let mut accepted = Vec::new();
        for command in commands {
            accepted.push(self.propose(command).await?);
        }
        Ok(accepted)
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
        match self.ask(asked).await? {
            Kind::ChunkPage(page) => Ok(page),
            _ => Err(UNEXPECTED_ANSWER),
        }
    }

    async fn ask(&self, asked: Asked) -> Result<Kind, MetadataError> {
        let answer = self.metadata.query(Query { query: Some(asked) }).await?;
        answer.answer.ok_or(UNEXPECTED_ANSWER)
    }
}

fn outcome_of(order: &Rebuild, result: Result<Rebuilt, ShardError>) -> Outcome {
    let Rebuild { shard, disk, .. } = *order;
    let chunk = order.chunk.sha256;
    match result {
        Ok(how) => {
            tracing::debug!(%chunk, shard, %disk, ?how, "a shard is good");
            Outcome::Good
        }
        Err(error) => {
            tracing::warn!(%chunk, shard, %disk, %error, "a shard could not be rebuilt");
            match error {
                ShardError::Missing => Outcome::Lost,
                _ => Outcome::Failed,
            }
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
