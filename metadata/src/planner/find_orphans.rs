//! Finds orphans: shards on disks that no chunk row names.
//!
//! The task reads the inventory of every disk, which takes minutes in a large cluster. [`super::orphans`]
//! decides which shards are suspected. A suspicion that was confirmed ten minutes later goes to the state
//! machine, which checks it again before it condemns the shard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_model::DiskId;
use cairn_model::planted::{Bug, planted};
use cairn_rpc::{MetadataError, MetadataService as _, ShardFound, ShardRoutes};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{ChunkKey, ClusterAnswer};
use cairn_world::buggify;

use super::leader_task::{LeaderTask, StepError};
use super::orphans::{self, Suspect, Suspects};
use super::pace::{AvoidedDisks, within};
use super::{DISK_TIMEOUT, disk_inventory, garbage};
use crate::service::Metadata;

/// Time between two searches, and so the time between a suspicion and its confirmation.
pub(super) const EVERY: Duration = Duration::from_secs(600);
/// Suspects remembered between two searches. Those beyond it are found again later.
pub(super) const SUSPECTS_MAX: usize = 1 << 16;

/// The task that finds orphans.
pub(super) struct FindOrphans {
    metadata: Arc<Metadata>,
    disks: Arc<dyn ShardRoutes>,
    /// Disks that delete nothing. Their orphans would be found again by every search.
    failed: Arc<AvoidedDisks>,
    /// Suspects of the last search.
    suspects: Suspects,
    /// How many suspects each disk had in the last search.
    counts: BTreeMap<DiskId, usize>,
    due: Duration,
}

impl LeaderTask for FindOrphans {
    const NAME: &'static str = "the search for orphans";
    const POLL: Duration = Duration::from_millis(500);
    const SURVIVES_PAUSE: bool = true;

    fn start_over(&mut self) {
        self.suspects.clear();
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let due = self.metadata.clock().monotonic() >= self.due;
        if due || buggify("orphans-early") {
            let searched = self.search().await;
            if due {
                // Measured from the end: neither a long search nor a long time as a follower may shorten the
                // time between two searches.
                self.due = self.metadata.clock().monotonic() + EVERY;
            }
            searched?;
        }
        Ok(Self::POLL)
    }
}

impl FindOrphans {
    pub(super) fn new(
        metadata: Arc<Metadata>,
        disks: Arc<dyn ShardRoutes>,
        failed: Arc<AvoidedDisks>,
    ) -> Self {
        let due = metadata.clock().monotonic() + EVERY;
        Self {
            metadata,
            disks,
            failed,
            suspects: Suspects::new(),
            counts: BTreeMap::new(),
            due,
        }
    }

    /// Searches every disk once, and proposes to condemn the suspects that the last search found too.
    pub(super) async fn search(&mut self) -> Result<(), MetadataError> {
        let cluster = self.metadata.cluster().await?;
        if forbids_deletion(&cluster) {
            self.suspects.clear();
            return Ok(());
        }
        let mut disks = self.disks.disks();
        // The disk with most suspects comes last and may use all the room that the others leave.
        disks.sort_by_key(|disk| self.counts.get(disk).copied());
        let mut now = Suspects::new();
        let mut counts = BTreeMap::new();
        for (place, disk) in disks.iter().enumerate() {
            let room = SUSPECTS_MAX.saturating_sub(now.len()) / (disks.len() - place);
            counts.insert(*disk, self.search_disk(*disk, room, &mut now).await?);
        }
        for verdict in orphans::verdicts(&self.suspects, &now) {
            tracing::info!(writings = verdict.orphans.len(), "judging orphans");
            let command = Command::JudgeOrphans(verdict);
            self.metadata.propose(0, 0, command).await?;
        }
        self.suspects = now;
        self.counts = counts;
        Ok(())
    }

    /// Adds the suspects of one disk to `now`, until there are more than `room`. Returns their number.
    async fn search_disk(
        &self,
        disk: DiskId,
        room: usize,
        now: &mut Suspects,
    ) -> Result<usize, MetadataError> {
        let clock = self.metadata.clock().as_ref();
        let route = self.disks.route(disk);
        let Some(route) = route.filter(|_| !self.has_failed(disk)) else {
            return Ok(0);
        };
        let cluster = self.metadata.cluster().await?;
        let (mut count, mut after) = (0, None);
        while count <= room {
            let limit = if buggify("inventory-page-of-one") {
                1
            } else {
                disk_inventory::PAGE
            };
            let call = route.inventory.inventory(disk, after, limit);
            let page = match within(clock, DISK_TIMEOUT, call).await {
                Some(Ok(page)) => page,
                outcome => {
                    tracing::warn!(%disk, ?outcome, "no inventory of this disk");
                    break;
                }
            };
            let Some(last) = page.last() else { break };
            after = Some((last.incarnation, last.shard));
            for suspect in self.suspects_of(&page).await? {
                let is_outside = !garbage::disks_of(&cluster, suspect.1).contains(&disk);
                let disks = now.entry(suspect).or_default();
                disks.extend(is_outside.then_some(disk));
                count += 1;
            }
        }
        Ok(count)
    }

    /// Whether a disk has failed and has not been reported as ready since. One that works again still has everything that
    /// was deleted in the meantime.
    fn has_failed(&self, disk: DiskId) -> bool {
        self.failed
            .contains(disk, self.metadata.clock().monotonic())
            && !self
                .metadata
                .reported_rooms()
                .contains_key(disk.0.as_slice())
    }

    /// The suspects in one page of an inventory, by sessions and chunk rows that are read after it.
    async fn suspects_of(&self, page: &[ShardFound]) -> Result<BTreeSet<Suspect>, MetadataError> {
        let sessions = self.metadata.sessions().await?;
        let chunks = page.iter().map(|shard| ChunkKey::from(shard.chunk));
        let rows = self.metadata.chunks(chunks.collect()).await?;
        Ok(orphans::suspects(page, &sessions, &rows))
    }
}

/// Whether deletion is frozen. It is after a restore, until [`super::unfreeze_deletion`] has checked all
/// rows and disks.
fn forbids_deletion(cluster: &ClusterAnswer) -> bool {
    cluster.frozen_since != 0 && !planted(Bug::FreezeIgnored)
}
