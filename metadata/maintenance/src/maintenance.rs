//! Short work that comes up all the time: the leader ends silent sessions, deletes garbage, ends leases,
//! places the first partition table and raises the feature level.
//!
//! ```text
//!  GetSessions ──> silent for 90 s ──────────> EndSession (expired)
//!  GetGarbage  ──> ends aborts releases ─────> EndSession AbortUpload ReleasePage ForgetBucket
//!              ──> deletable, and not held ──> BeginDelete
//!              ──> deleting ──> every disk ──> FinishDelete
//!              ──> leases due, or long idle ─> ExpireLeases
//!  GetCluster  ──> no table, enough disks ───> PlaceTable
//!  members, gateways ──> all builds know more ──> RaiseLevel
//! ```
//!
//! A round takes a few commits and one call to each disk, and many clients can create more garbage in that time than a page
//! has. So the page grows while there is a backlog, and the commands of a round are proposed together.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{DiskId, limits};
use cairn_rpc::{MetadataError, ShardDelete, ShardError, ShardRoutes};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    AcceptClock, Condemned, EndSession, ExpireLeases, FinishDelete, GarbageAnswer, GetGarbage,
};
use cairn_world::{buggify, lock};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::find_orphans::MissedDeletes;
use super::leader_task::{LeaderTask, StepError};
use super::level::Level;
use super::pace::{AvoidedDisks, within};
use super::{DISK_TIMEOUT, backup_holds, garbage, leases, placement, purge_search};
use crate::replica::{LeaderClock, Replica, UNEXPECTED_ANSWER};

/// Rows of each kind that a round asks for without a backlog. Most of them wait for their sessions, and are read again.
pub const PAGE: u32 = 512;
/// The same with a backlog. No answer has more.
const PAGE_MAX: u32 = 4_096;
/// Commands that are proposed at the same time.
const CONCURRENT_ENTRIES: usize = 32;
/// How long a disk that did not answer in time is avoided.
pub const AVOID_HANGING: Duration = Duration::from_secs(30);
/// How long no orphans are looked for on a disk that failed. It deletes nothing until its node restarts.
const AVOID_FAILED: Duration = Duration::from_secs(24 * 3_600);
/// Disks that delete at the same time.
const CONCURRENT_DISKS: usize = 32;
/// How often the log says that the clock jumped, until an operator accepts the jump.
const JUMP_LOGGED_EVERY: Duration = Duration::from_secs(3_600);

/// What has become of the deletes for one disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeleteOutcome {
    Done,
    /// Deletes do not wait for a disk that is away or has failed. The search for orphans finds its shards later.
    Missed,
    Waiting,
}

/// The maintenance task.
pub(super) struct Maintenance {
    metadata: Arc<dyn Replica>,
    disks: Arc<dyn ShardRoutes>,
    /// The first condemned row when the rows were last read from the front.
    condemned_from: Bytes,
    /// Where the next round continues after rows that wait for their disks; empty: at the front.
    condemned_next: Bytes,
    /// The rows that the next round asks for.
    page: u32,
    hanging: AvoidedDisks,
    missed: Arc<MissedDeletes>,
    /// `None` once the first partition table exists.
    unplaced: Option<placement::Quiet>,
    level: Level,
    /// When the log mentions the clock jump again.
    jump_due: Duration,
    /// What has failed in the current step. Its parts do not depend on each other, so it goes on.
    trouble: Mutex<Option<String>>,
}

impl LeaderTask for Maintenance {
    const ID: &'static str = "garbage-collection";
    const NAME: &'static str = "a background round";
    const POLL: Duration = Duration::from_millis(500);
    const SURVIVES_PAUSE: bool = true;

    fn start_over(&mut self) {
        self.metadata.forget_calls();
        self.condemned_from.clear();
        self.condemned_next.clear();
    }

    fn obstacle(&self) -> Option<String> {
        let now = self.metadata.clock().monotonic();
        lock(&self.trouble)
            .clone()
            .or_else(|| self.hanging.obstacle(now))
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        *lock(&self.trouble) = None;
        let busy = self.round().await;
        let next = match busy {
            Ok(true) => Duration::ZERO,
            Ok(false) => Self::POLL,
            Err(error) => {
                self.note_trouble(error.to_string());
                self.failed(error.into())
            }
        };
        if let Err(error) = self.place().await {
            tracing::warn!(%error, "the first table could not be placed, it will be tried again");
            self.note_trouble(format!("the first table could not be placed: {error}"));
        }
        if let Err(error) = self.raise_level().await {
            tracing::warn!(%error, "the feature level could not be raised, it will be tried again");
            self.note_trouble(format!("the feature level could not be raised: {error}"));
        }
        Ok(next)
    }
}

impl Maintenance {
    pub(super) fn new(
        metadata: Arc<dyn Replica>,
        disks: Arc<dyn ShardRoutes>,
        missed: Arc<MissedDeletes>,
    ) -> Self {
        let now = metadata.clock().monotonic();
        Self {
            metadata,
            disks,
            condemned_from: Bytes::new(),
            condemned_next: Bytes::new(),
            page: PAGE,
            hanging: AvoidedDisks::default(),
            missed,
            trouble: Mutex::default(),
            unplaced: Some(placement::Quiet::default()),
            level: Level::new(now),
            jump_due: Duration::ZERO,
        }
    }

    /// Ends silent sessions and does one page of garbage work. Returns whether there was any.
    pub(super) async fn round(&mut self) -> Result<bool, MetadataError> {
        self.expire_sessions().await?;
        let limit = if buggify("garbage-one-row") {
            1
        } else {
            self.page
        };
        let at_front = self.condemned_next.is_empty();
        let from = if at_front {
            self.condemned_from.clone()
        } else {
            self.condemned_next.clone()
        };
        let asked = Asked::GetGarbage(GetGarbage { limit, from });
        let Kind::Garbage(mut work) = self.metadata.ask(asked).await? else {
            return Err(UNEXPECTED_ANSWER);
        };
        if at_front {
            self.condemned_from = std::mem::take(&mut work.first);
        }
        backup_holds::spare(self.metadata.as_ref(), &mut work).await?;
        let next = garbage::next_page(&work, limit);
        let mut commands = garbage::plan(&work);
        // One entry removes only a part of the rows of an ended session, and that work must keep up too.
        for _ in 1..limit / PAGE {
            let ends = work.ends.first().map(|end| EndSession {
                target: end.session,
                expired: false,
            });
            commands.extend(ends.map(Command::EndSession));
        }
        if let Some(watch) = self.metadata.watch_clock() {
            self.settle_clock(&watch).await?;
            // While the clock is suspended, the command is refused but still carries the time.
            let carries_time = watch
                .needs_entry
                .then_some(Command::ExpireLeases(ExpireLeases {}));
            let ends_leases = work
                .leases
                .and_then(|due| leases::plan(&due, watch.steady_ms));
            commands.extend(ends_leases.or(carries_time));
        }
        let mut busy = !commands.is_empty() || buggify("garbage-round-repeats");
        if let Some(count) = (0..commands.len()).find(|_| buggify("garbage-round-cut-short")) {
            commands.truncate(count);
            self.propose_all(commands).await?;
            return Ok(true);
        }
        self.propose_all(commands).await?;
        let is_page_full = work.deletable.len() + work.deleting.len() >= limit as usize;
        busy |= self.delete(work).await?;
        self.page = if busy && is_page_full {
            (2 * self.page).min(PAGE_MAX)
        } else {
            PAGE
        };
        self.condemned_next = next.into();
        Ok(busy)
    }

    async fn propose_all(&self, commands: Vec<Command>) -> Result<(), MetadataError> {
        let proposals: Vec<_> = commands
            .into_iter()
            .map(|command| self.metadata.propose(0, 0, command))
            .collect();
        let replies = stream::iter(proposals).buffered(CONCURRENT_ENTRIES);
        let _replies: Vec<_> = replies.try_collect().await?;
        Ok(())
    }

    /// Accepts a synchronised clock after a pause, or tells operators from time to time what waits for them.
    async fn settle_clock(&mut self, watch: &LeaderClock) -> Result<(), MetadataError> {
        if watch.accepts_alone {
            let command = Command::AcceptClock(AcceptClock::default());
            self.metadata.propose(0, 0, command).await?;
            tracing::info!("the clock is synchronised, so its time is accepted after the pause");
            return Ok(());
        }
        let status = &watch.status;
        let now = self.metadata.clock().monotonic();
        if !status.suspended {
            self.jump_due = Duration::ZERO;
        } else if now >= self.jump_due {
            self.jump_due = now + JUMP_LOGGED_EVERY;
            tracing::error!("{}", status.notice);
        }
        Ok(())
    }

    /// Raises the feature level to the highest one that the builds of all members and gateways know.
    pub(super) async fn raise_level(&mut self) -> Result<(), MetadataError> {
        self.level.raise(self.metadata.as_ref()).await
    }

    /// Places the first partition table of a cluster that was created without disks, once enough disks
    /// have joined.
    async fn place(&mut self) -> Result<(), MetadataError> {
        let Some(mut quiet) = self.unplaced.take() else {
            return Ok(());
        };
        let cluster = match self.metadata.cluster().await {
            Ok(cluster) if !cluster.partitions.is_empty() => return Ok(()),
            cluster => cluster,
        };
        self.metadata.clock().note_activity();
        let now = self.metadata.clock().monotonic();
        let table = cluster.map(|cluster| {
            let table = quiet.place(&cluster, now)?;
            placement::has_enough_voters(&cluster, self.metadata.voter_count()).then_some(table)
        });
        self.unplaced = Some(quiet);
        if let Some(table) = table? {
            let command = Command::PlaceTable(table);
            let reply = self.metadata.propose(0, 0, command).await?;
            tracing::debug!(refusal = ?reply.refusal(), "the first partition table is placed");
        }
        Ok(())
    }

    async fn expire_sessions(&self) -> Result<(), MetadataError> {
        let sessions = self.metadata.sessions().await?;
        for target in self.metadata.silent(&sessions) {
            tracing::info!(session = target, "session is silent, expiring it");
            let command = Command::EndSession(EndSession {
                target,
                expired: true,
            });
            self.metadata.propose(0, 0, command).await?;
        }
        Ok(())
    }

    /// Deletes the shards of committed deletes from every disk that may hold them, and then records
    /// that they are gone. Returns whether any delete was finished.
    async fn delete(&self, work: GarbageAnswer) -> Result<bool, MetadataError> {
        if work.deleting.is_empty() {
            return Ok(false);
        }
        let cluster = self.metadata.cluster().await?;
        let generation = u16::try_from(cluster.generation).unwrap_or(0);
        let deletes: Vec<Option<ShardDelete>> =
            work.deleting.iter().map(garbage::shard_delete).collect();
        let by_disk = garbage::by_disk(&cluster, &work.deleting).into_iter();
        let calls = by_disk.map(|(disk, places)| {
            let chosen = places.iter().filter_map(|place| deletes.get(*place));
            let chosen: Vec<ShardDelete> = chosen.copied().flatten().collect();
            async move { (disk, self.delete_on(disk, generation, chosen).await, places) }
        });
        let outcomes = stream::iter(calls).buffer_unordered(CONCURRENT_DISKS);
        let mut waiting = BTreeSet::new();
        let mut missed = BTreeSet::new();
        for (disk, outcome, places) in outcomes.collect::<Vec<_>>().await {
            match outcome {
                DeleteOutcome::Done => {}
                DeleteOutcome::Missed => drop(missed.insert(disk)),
                DeleteOutcome::Waiting => waiting.extend(places),
            }
        }
        missed.retain(|disk| cluster.disks.iter().any(|row| row.disk == disk.0[..]));
        if !missed.is_empty() {
            lock(&self.missed.unsearched).extend(missed);
            purge_search::invalidate(self.metadata.as_ref()).await?;
        }
        let done = work.deleting.into_iter().enumerate();
        let done = done.filter(|(place, _)| !waiting.contains(place));
        let items: Vec<Condemned> = done
            .map(|(_, item)| Condemned {
                disks: Vec::new(),
                ..item
            })
            .collect();
        if items.is_empty() {
            return Ok(false);
        }
        let entries = items.chunks(limits::DELETE_CHUNKS_PER_ENTRY);
        let commands = entries.map(|items| {
            Command::FinishDelete(FinishDelete {
                items: items.to_vec(),
            })
        });
        let commands: Vec<Command> = commands.collect();
        self.propose_all(commands).await?;
        Ok(true)
    }

    fn note_trouble(&self, what: String) {
        lock(&self.trouble).get_or_insert(what);
    }

    /// Deletes shards from one disk.
    async fn delete_on(
        &self,
        disk: DiskId,
        generation: u16,
        deletes: Vec<ShardDelete>,
    ) -> DeleteOutcome {
        // The uploads to a disk wait while it looks up the shards of a call, so a call stays short.
        for some in deletes.chunks(limits::DELETE_CHUNKS_PER_ENTRY) {
            let outcome = self.call_disk(disk, generation, some).await;
            if outcome != DeleteOutcome::Done {
                return outcome;
            }
        }
        DeleteOutcome::Done
    }

    /// Like [`Maintenance::delete_on`], with one call.
    async fn call_disk(
        &self,
        disk: DiskId,
        generation: u16,
        deletes: &[ShardDelete],
    ) -> DeleteOutcome {
        let clock = self.metadata.clock().as_ref();
        let Some(shards) = (self.disks.shards(disk)).filter(|_| self.disks.is_reachable(disk))
        else {
            return DeleteOutcome::Missed;
        };
        if self.hanging.contains(disk, clock.monotonic()) {
            return DeleteOutcome::Waiting;
        }
        let call = shards.delete(disk, generation, deletes);
        match within(clock, DISK_TIMEOUT, call).await {
            Some(Ok(())) => DeleteOutcome::Done,
            Some(Err(ShardError::NotMine)) => DeleteOutcome::Missed,
            Some(Err(ShardError::Failed(_))) => {
                self.missed
                    .failed
                    .avoid(disk, clock.monotonic(), AVOID_FAILED);
                DeleteOutcome::Missed
            }
            Some(Err(error)) => {
                tracing::warn!(%disk, %error, "deletes wait for the disk");
                self.note_trouble(format!("deletes wait for disk {disk}: {error}"));
                DeleteOutcome::Waiting
            }
            None => {
                tracing::warn!(%disk, "deletes wait for the disk, which does not answer");
                self.hanging.avoid(disk, clock.monotonic(), AVOID_HANGING);
                DeleteOutcome::Waiting
            }
        }
    }
}
