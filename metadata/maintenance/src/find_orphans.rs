//! Finds orphans: shards on disks that no chunk row names.
//!
//! The task [walks](super::disk_walk) over all disks. [`super::orphans`] decides about the shards that the index lacks, by
//! their rows, and the state machine checks each again before it condemns it. What a disk has in the ranges that are
//! passed in its absence is left to the next search. A large store rests for up to a day between two searches, but only while no
//! disk has [missed](MissedDeletes) a delete or a range.
//!
//! A search stores its position only if a session has begun since the last complete search. Otherwise every search of a
//! large store would write, and the disks of an idle store could not spin down.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::DiskId;
use cairn_rpc::{ShardFound, ShardRoutes};
use cairn_wire::metadata::CheckKind;
use cairn_wire::metadata::entry::Command;
use cairn_world::{buggify, lock};

use super::check_ledger::{self, CheckLedger};
use super::disk_walk::{DiskWalk, PAUSE, WalkGoal, WalkStep};
use super::garbage;
use super::inventory::{self, ComparedRange};
use super::leader_task::{LeaderTask, StepError};
use super::orphans::{self, Suspects};
use super::pace::AvoidedDisks;
use super::purge_search::PurgeSearch;
use crate::replica::Replica;

/// The shortest time between two searches, and from a start or the end of a freeze to the first one.
pub const EVERY: Duration = Duration::from_secs(600);
/// The longest time between two searches.
const REST_MAX: Duration = Duration::from_secs(24 * 3_600);
/// Between these, a search is followed by a second of rest for so many chunks and orphans.
const CHUNKS_PER_SECOND: u64 = 10_000;

/// The disks that may have kept deleted shards.
#[derive(Debug, Default)]
pub struct MissedDeletes {
    /// Disks that delete nothing. Their orphans would be found again by every search.
    pub(super) failed: AvoidedDisks,
    /// Disks that have missed a delete or a range since a search last began with them.
    pub(super) unsearched: Mutex<BTreeSet<DiskId>>,
}

/// The task that finds orphans.
pub struct FindOrphans {
    metadata: Arc<dyn Replica>,
    disks: Arc<dyn ShardRoutes>,
    missed: Arc<MissedDeletes>,
    silent: AvoidedDisks,
    walk: DiskWalk,
    ledger: CheckLedger,
    /// The incarnations outside of the index that this search has met.
    surplus: u64,
    /// The newest session when orphans were last condemned. They are deleted after its end, and a search before that would
    /// only condemn them again.
    gate: u64,
    /// The newest session when the last search of this leadership ended.
    searched: Option<u64>,
    /// No search begins before this time.
    due: Duration,
    /// Before this time, a search begins only for a disk that has returned.
    rest_ends: Duration,
    /// The request of a purge that the running search will answer.
    purge: Option<PurgeSearch>,
}

impl LeaderTask for FindOrphans {
    const ID: &'static str = "orphan-search";
    const NAME: &'static str = "the search for orphans";
    const POLL: Duration = Duration::from_millis(500);
    const RETRY: Duration = Duration::from_secs(5);

    fn start_over(&mut self) {
        self.ledger.forget();
        self.searched = None;
        self.purge = None;
        // Only the former leader knew what the disks have missed, also in the search that this leader may continue.
        let disks = self.metadata.staying_disks().unwrap_or_default();
        lock(&self.missed.unsearched).extend(disks);
    }

    fn obstacle(&self) -> Option<String> {
        self.silent.obstacle(self.metadata.clock().monotonic())
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let Some(row) = self
            .metadata
            .cluster_applied()?
            .filter(|row| row.allows_deletion())
        else {
            self.due = self.metadata.clock().monotonic() + EVERY;
            return Ok(Self::POLL);
        };
        self.ledger.load(row.generation).await?;
        self.restart_for_purge().await?;
        let is_running = !self.ledger.positions.is_empty() || self.purge.is_some();
        if is_running || buggify("orphans-early") || self.is_due().await? {
            self.search().await?;
        }
        if let Some(purge) = self.purge.take_if(|_| self.ledger.positions.is_empty()) {
            purge.answer(self.metadata.as_ref()).await?;
        }
        if self.repeats_search().await? {
            self.ledger.show();
        } else {
            self.ledger.save().await?;
        }
        Ok(if self.ledger.positions.is_empty() {
            Self::POLL
        } else {
            PAUSE
        })
    }
}

impl FindOrphans {
    /// Creates the task.
    pub fn new(
        metadata: Arc<dyn Replica>,
        disks: Arc<dyn ShardRoutes>,
        missed: Arc<MissedDeletes>,
    ) -> Self {
        Self {
            walk: DiskWalk::new(&metadata, &disks, WalkGoal::Surplus),
            ledger: CheckLedger::new(&metadata, CheckKind::Orphans),
            due: metadata.clock().monotonic() + EVERY,
            metadata,
            disks,
            rest_ends: Duration::ZERO,
            missed,
            silent: AvoidedDisks::default(),
            surplus: 0,
            gate: 0,
            searched: None,
            purge: None,
        }
    }

    /// Begins a search of all disks for a new request of a purge. A running search may have passed what the purge is looking for.
    async fn restart_for_purge(&mut self) -> Result<(), StepError> {
        if let Some(request) = PurgeSearch::due(self.metadata.as_ref()).await?
            && (self.purge.as_ref()).is_none_or(|running| running.revision != request.revision)
        {
            self.purge = Some(request);
            self.ledger.positions.clear();
            self.silent = AvoidedDisks::default();
            self.surplus = 0;
        }
        Ok(())
    }

    /// Whether a search runs although no session has begun since the last one.
    async fn repeats_search(&self) -> Result<bool, StepError> {
        match self.searched {
            Some(last) if !self.ledger.positions.is_empty() => {
                Ok(self.metadata.sessions().await?.last == last)
            }
            Some(_) | None => Ok(false),
        }
    }

    async fn is_due(&self) -> Result<bool, StepError> {
        let now = self.metadata.clock().monotonic();
        if now < self.due || (now < self.rest_ends && !self.has_returned_disk()?) {
            return Ok(false);
        }
        let open = self.metadata.sessions().await?.open;
        Ok(open.iter().all(|session| *session > self.gate))
    }

    /// Whether a disk that has missed something can be searched now.
    fn has_returned_disk(&self) -> Result<bool, StepError> {
        let mut unsearched = lock(&self.missed.unsearched);
        if unsearched.is_empty() {
            return Ok(false);
        }
        *unsearched = &*unsearched & &self.metadata.staying_disks()?;
        let ready = self.metadata.ready_disks();
        Ok((unsearched.intersection(&ready)).any(|disk| self.disks.is_reachable(*disk)))
    }

    /// Searches the next range, or the first one.
    pub async fn search(&mut self) -> Result<(), StepError> {
        let clock = Arc::clone(self.metadata.clock());
        let mut disks: BTreeSet<DiskId> = self.disks.disks().into_iter().collect();
        disks.retain(|disk| {
            !self.has_failed(*disk) && !self.silent.contains(*disk, clock.monotonic())
        });
        let mut position = self
            .ledger
            .positions
            .get(&None)
            .cloned()
            .unwrap_or_default();
        let from = check_ledger::next_of(&position).unwrap_or(inventory::FIRST);
        if from == inventory::FIRST {
            // The search stays due if this step fails.
            self.rest_ends = Duration::ZERO;
            lock(&self.missed.unsearched).clear();
        }
        let WalkStep { range, failed } = self.walk.step(from, None, &disks).await?;
        let mut skipped = self.metadata.staying_disks()?;
        // Deletes skip a disk that counts as unreachable, even if it has just responded.
        skipped.retain(|disk| {
            !disks.contains(disk) || failed.contains_key(disk) || !self.disks.is_reachable(*disk)
        });
        if let Some(purge) = &mut self.purge {
            purge.is_complete &= skipped.is_empty();
        }
        lock(&self.missed.unsearched).extend(skipped);
        for (disk, error) in failed {
            tracing::debug!(%disk, %error, "the search for orphans goes on without this disk");
            self.silent.avoid_after(disk, clock.monotonic(), &error);
        }
        if !range.surplus.is_empty() {
            self.condemn(&range).await?;
        }
        self.surplus += range.surplus.len() as u64;
        check_ledger::pass(&mut position, &range);
        if range.next.is_some() {
            self.ledger.positions.insert(None, position);
            return Ok(());
        }
        self.searched = Some(self.metadata.sessions().await?.last);
        self.ledger.positions.clear();
        self.ledger.hurry();
        let seen = position.chunks + std::mem::take(&mut self.surplus);
        self.due = clock.monotonic() + EVERY;
        self.rest_ends =
            clock.monotonic() + Duration::from_secs(seen / CHUNKS_PER_SECOND).min(REST_MAX);
        Ok(())
    }

    /// Whether a disk has failed and has not been reported as ready since. One that works again still has everything that
    /// was deleted in the meantime.
    fn has_failed(&self, disk: DiskId) -> bool {
        self.missed
            .failed
            .contains(disk, self.metadata.clock().monotonic())
            && !self
                .metadata
                .reported_rooms()
                .contains_key(disk.0.as_slice())
    }

    /// Condemns the orphans in a range, by sessions and chunk rows that are read after it.
    async fn condemn(&mut self, range: &ComparedRange) -> Result<(), StepError> {
        let sessions = self.metadata.sessions().await?;
        let rows = self.metadata.chunks(range.surplus_chunks()).await?;
        let cluster = self.metadata.cluster().await?;
        let found: Vec<ShardFound> = range
            .surplus
            .iter()
            .filter_map(|(&(incarnation, chunk), places)| {
                let (shard, _) = *places.first()?;
                Some(ShardFound {
                    chunk,
                    incarnation,
                    shard,
                })
            })
            .collect();
        let mut suspects = Suspects::new();
        for (chunk, incarnation) in orphans::suspects(&found, &sessions, &rows) {
            let usual = garbage::disks_of(&cluster, incarnation);
            let places = range
                .surplus
                .get(&(incarnation, chunk))
                .into_iter()
                .flatten();
            let others = places
                .map(|(_, disk)| *disk)
                .filter(|disk| !usual.contains(disk));
            suspects.insert((chunk, incarnation), others.collect());
        }
        for verdict in orphans::verdicts(&suspects) {
            tracing::info!(writings = verdict.orphans.len(), "judging orphans");
            self.metadata
                .propose(0, 0, Command::JudgeOrphans(verdict))
                .await?;
            self.gate = sessions.last;
            self.metadata.clock().sleep(PAUSE).await;
        }
        Ok(())
    }
}
