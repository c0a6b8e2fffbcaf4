//! Gives the room of moved slots back, on all disks at once.
//!
//! ```text
//!  walk over a disk's stray shards ──> chunk rows ──> does the disk of the slot have them? ──> Release
//!                                                     the end of the disk ──> EndReleases
//! ```
//!
//! [`super::strays`] decides about each shard. A disk is walked when a slot has left it, when it joins or returns, in each
//! term and once a day. So the walk also finds what moves below feature level 12 have left behind.
//!
//! The releases in the table do not show every disk that a slot has left. A release is ended at once if another slot of its
//! partition has to move to that disk, and a row has room for only some. The task therefore also compares the tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_model::{DiskId, Incarnation, limits};
use cairn_placement::PoolTables;
use cairn_rpc::{MetadataError, ShardError, ShardFound, ShardRelease, ShardRoutes};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    BeginReleases, Chunk, ChunkKey, ClusterAnswer, EndReleases, GetChunks, GetCluster, GetSessions,
    RecordMissing, SessionsAnswer, SlotRelease,
};
use cairn_world::Clock;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};

use super::DISK_TIMEOUT;
use super::leader_task::{LeaderTask, StepError};
use super::orders::Seats;
use super::pace::within;
use super::placement::disk_id;
use super::repair::RepairReplica;
use super::strays::{self, SlotId, StrayShards, StrayVerdict};
use crate::replica::UNEXPECTED_ANSWER;

/// Pause between two steps, for foreground work.
const PAUSE: Duration = Duration::from_millis(20);
/// Pause of a walk after a call to its disk has failed.
const REST: Duration = Duration::from_secs(2);
/// The shortest time after which a disk with spared shards is walked again. It grows with the duration of the walk, and
/// doubles with each further walk that spares some.
const AGAIN: Duration = Duration::from_secs(5);
/// The longest such time of a walk that takes no time.
const AGAIN_MAX: Duration = Duration::from_secs(300);
/// The time after which every disk is walked again.
const EVERY: Duration = Duration::from_secs(24 * 3_600);
/// Disks that are called at the same time.
const CONCURRENT_DISKS: usize = 32;

/// A walk over the stray shards of one disk.
#[derive(Debug)]
struct Walk {
    /// The epoch of the table at the beginning. The walk sees all shards of releases that are not newer.
    epoch: u64,
    began: Duration,
    resumes: Duration,
    after: Option<(Incarnation, u8)>,
    /// Whether releases were proposed for the next page. It is read a second time then, and no more.
    is_repeated: bool,
    spared: BTreeSet<SlotId>,
    /// Why the last page has to be tried again.
    error: Option<String>,
}

/// The last complete walk of a disk.
#[derive(Clone, Copy, Debug)]
struct Walked {
    epoch: u64,
    /// When the next one is due without a new release.
    due: Duration,
    /// The pause before it if shards were spared, and otherwise 0.
    pause: Duration,
}

/// The task that releases moved slots.
#[derive(Debug)]
pub(super) struct ReleaseSlots {
    metadata: Arc<dyn RepairReplica>,
    disks: Arc<dyn ShardRoutes>,
    clock: Arc<dyn Clock>,
    walks: BTreeMap<DiskId, Walk>,
    walked: BTreeMap<DiskId, Walked>,
    /// The tables of the last step.
    table: Option<PoolTables>,
    /// The epoch of the newest row in which a slot has left each disk.
    left: BTreeMap<DiskId, u64>,
}

impl LeaderTask for ReleaseSlots {
    const ID: &'static str = "slot-release";
    const NAME: &'static str = "the release of moved slots";
    const POLL: Duration = Duration::from_secs(1);

    fn start_over(&mut self) {
        self.walks.clear();
        self.walked.clear();
        self.table = None;
        self.left.clear();
    }

    fn obstacle(&self) -> Option<String> {
        self.walks
            .iter()
            .find_map(|(disk, walk)| Some(format!("disk {disk}: {}", walk.error.as_ref()?)))
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let Kind::Cluster(cluster) = self.metadata.ask(Asked::GetCluster(GetCluster {})).await?
        else {
            return Err(UNEXPECTED_ANSWER.into());
        };
        let health = self.metadata.health(&cluster.disks);
        let mut reachable: BTreeSet<DiskId> = self.disks.disks().into_iter().collect();
        reachable.retain(|disk| {
            let is_away = health.get(disk).is_some_and(|one| one.away_for().is_some());
            self.disks.is_reachable(*disk) && !is_away
        });
        // After a restore the rows may be older than the disks, and a stray shard may be the only one.
        let is_allowed = cluster.frozen_since == 0;
        let Some(seats) = Seats::read(&cluster, reachable).filter(|_| is_allowed) else {
            self.start_over();
            return Ok(Self::POLL);
        };
        self.begin_walks(&cluster, &seats);
        if !self.walks.is_empty() {
            self.clock.note_activity();
        }
        let now = self.clock.monotonic();
        let due = self.walks.extract_if(.., |_, walk| walk.resumes <= now);
        let due: Vec<(DiskId, Walk)> = due.collect();
        if due.is_empty() {
            return Ok(Self::POLL);
        }
        let steps =
            stream::iter(due).map(|(disk, walk)| self.step_on(&cluster, &seats, disk, walk));
        let stepped: Vec<Stepped> = steps.buffered(CONCURRENT_DISKS).collect().await;
        for Stepped {
            disk,
            walk,
            has_ended,
        } in stepped
        {
            if has_ended {
                self.end_walk(disk, &walk).await?;
            } else {
                self.walks.insert(disk, walk);
            }
        }
        Ok(PAUSE)
    }
}

/// A walk after a step.
struct Stepped {
    disk: DiskId,
    walk: Walk,
    has_ended: bool,
}

impl ReleaseSlots {
    pub(super) fn new(
        metadata: Arc<dyn RepairReplica>,
        disks: Arc<dyn ShardRoutes>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            metadata,
            disks,
            clock,
            walks: BTreeMap::new(),
            walked: BTreeMap::new(),
            table: None,
            left: BTreeMap::new(),
        }
    }

    fn begin_walks(&mut self, cluster: &ClusterAnswer, seats: &Seats) {
        let now = self.clock.monotonic();
        let present: BTreeSet<DiskId> = &seats.staying & &seats.reachable;
        self.walks.retain(|disk, _| present.contains(disk));
        self.walked.retain(|disk, _| present.contains(disk));
        let before = self.table.replace(seats.table.clone());
        let departures = (before.iter()).flat_map(|before| strays::departures(before, seats));
        let releases = cluster.releases.iter();
        let releases = releases.filter_map(|one| Some((disk_id(&one.disk)?, one.epoch)));
        for (disk, epoch) in departures.chain(releases) {
            let newest = self.left.entry(disk).or_default();
            *newest = epoch.max(*newest);
        }
        self.left.retain(|disk, _| present.contains(disk));
        for disk in present {
            let newest = self.left.get(&disk);
            let is_due = self.walked.get(&disk).is_none_or(|walked| {
                now >= walked.due || newest.is_some_and(|epoch| *epoch > walked.epoch)
            });
            if is_due {
                self.walks.entry(disk).or_insert_with(|| Walk {
                    epoch: seats.table.epoch(),
                    began: now,
                    resumes: now,
                    after: None,
                    is_repeated: false,
                    spared: BTreeSet::new(),
                    error: None,
                });
            }
        }
    }

    async fn step_on(
        &self,
        cluster: &ClusterAnswer,
        seats: &Seats,
        disk: DiskId,
        mut walk: Walk,
    ) -> Stepped {
        let generation = cluster.generation;
        let has_ended = self.release_page(generation, seats, disk, &mut walk).await;
        walk.error = has_ended.as_ref().err().map(ToString::to_string);
        let has_ended = has_ended.unwrap_or_else(|error| {
            tracing::debug!(%disk, %error, "a release has to wait");
            walk.resumes = self.clock.monotonic() + REST;
            false
        });
        Stepped {
            disk,
            walk,
            has_ended,
        }
    }

    /// Deals with the next stray shards of a disk. Returns whether they were the last ones.
    async fn release_page(
        &self,
        generation: u32,
        seats: &Seats,
        disk: DiskId,
        walk: &mut Walk,
    ) -> Result<bool, StepError> {
        let slots = strays::slots_of(seats, disk).ok_or(UNEXPECTED_ANSWER)?;
        let service = self.service(disk)?;
        let page = self
            .call(disk, service.strays(disk, slots, walk.after))
            .await?;
        if !page.shards.is_empty() {
            let verdict = self.judge(seats, disk, &page.shards).await?;
            if !verdict.begin.is_empty() && !walk.is_repeated {
                let releases = verdict.begin;
                self.propose(Command::BeginReleases(BeginReleases { releases }))
                    .await?;
                walk.is_repeated = true;
                return Ok(false);
            }
            for chunks in verdict.needed.chunks(limits::MISSING_CHUNKS_PER_ENTRY) {
                tracing::warn!(%disk, shards = chunks.len(), "shards are only on a disk that their slots have left");
                let chunks = chunks.to_vec();
                self.propose(Command::RecordMissing(RecordMissing { generation, chunks }))
                    .await?;
            }
            if !verdict.delete.is_empty() {
                let generation = u16::try_from(generation).map_err(|_| UNEXPECTED_ANSWER)?;
                self.call(disk, service.release(disk, generation, verdict.delete))
                    .await?;
            }
            walk.spared.extend(verdict.spared);
        }
        walk.is_repeated = false;
        walk.after = page.next;
        Ok(page.next.is_none())
    }

    async fn judge(
        &self,
        seats: &Seats,
        disk: DiskId,
        shards: &[ShardFound],
    ) -> Result<StrayVerdict, MetadataError> {
        let sessions = self.sessions().await?;
        let rows = self.rows(shards).await?;
        let strays = StrayShards {
            disk,
            shards,
            seats,
            sessions: &sessions,
            rows: &rows,
        };
        let mut questions = strays.questions();
        questions.retain(|home, _| seats.reachable.contains(home));
        let calls = questions.into_iter().map(|(home, shards)| async move {
            let service = self.service(home).ok()?;
            let found = self.call(home, service.find(home, shards)).await.ok()?;
            Some((home, found))
        });
        let answers = join_all(calls).await.into_iter().flatten().collect();
        Ok(strays.judge(&answers))
    }

    /// Ends the releases that a walk has carried out, and notes when the next walk is due.
    async fn end_walk(&mut self, disk: DiskId, walk: &Walk) -> Result<(), MetadataError> {
        let Kind::Cluster(cluster) = self.metadata.ask(Asked::GetCluster(GetCluster {})).await?
        else {
            return Err(UNEXPECTED_ANSWER);
        };
        let is_done = |one: &SlotRelease| {
            let slot = u8::try_from(one.slot).unwrap_or(u8::MAX);
            let partition = one.partition;
            one.disk.as_ref() == disk.0
                && one.epoch <= walk.epoch
                && !walk.spared.contains(&SlotId { partition, slot })
        };
        let done: Vec<SlotRelease> = cluster.releases.into_iter().filter(is_done).collect();
        for releases in done.chunks(limits::SLOTS_PER_ENTRY) {
            tracing::info!(%disk, slots = releases.len(), "moved slots are released");
            let releases = releases.to_vec();
            self.propose(Command::EndReleases(EndReleases { releases }))
                .await?;
        }
        let now = self.clock.monotonic();
        let mut walked = Walked {
            epoch: walk.epoch,
            due: now + EVERY,
            pause: Duration::ZERO,
        };
        if !walk.spared.is_empty() {
            let last = self
                .walked
                .get(&disk)
                .filter(|last| last.epoch == walk.epoch);
            walked.pause = last.map_or(AGAIN, |last| (last.pause * 2).clamp(AGAIN, AGAIN_MAX));
            walked.due = now + walked.pause + now.saturating_sub(walk.began);
        }
        self.walked.insert(disk, walked);
        Ok(())
    }

    fn service(&self, disk: DiskId) -> Result<Arc<dyn ShardRelease>, StepError> {
        let service = self.disks.route(disk).and_then(|route| route.release);
        service.ok_or_else(|| StepError::Failed(format!("no node is known to hold disk {disk}")))
    }

    async fn call<T>(
        &self,
        disk: DiskId,
        call: impl Future<Output = Result<T, ShardError>>,
    ) -> Result<T, StepError> {
        let answer = within(self.clock.as_ref(), DISK_TIMEOUT, call).await;
        let answer = answer.ok_or(StepError::DiskHangs(disk))?;
        answer.map_err(|error| StepError::Failed(error.to_string()))
    }

    async fn sessions(&self) -> Result<SessionsAnswer, MetadataError> {
        match self
            .metadata
            .ask(Asked::GetSessions(GetSessions {}))
            .await?
        {
            Kind::Sessions(sessions) => Ok(sessions),
            _ => Err(UNEXPECTED_ANSWER),
        }
    }

    async fn rows(&self, shards: &[ShardFound]) -> Result<Vec<Chunk>, MetadataError> {
        let chunks = shards.iter().map(|shard| ChunkKey::from(shard.chunk));
        let chunks = chunks.collect();
        match self
            .metadata
            .ask(Asked::GetChunks(GetChunks {
                chunks,
                ..GetChunks::default()
            }))
            .await?
        {
            Kind::Chunks(rows) => Ok(rows.chunks),
            _ => Err(UNEXPECTED_ANSWER),
        }
    }

    /// A command that is refused concerns rows that have changed. A later walk sees them as they are.
    async fn propose(&self, command: Command) -> Result<(), MetadataError> {
        self.metadata.propose(0, 0, command).await.map(drop)
    }
}
