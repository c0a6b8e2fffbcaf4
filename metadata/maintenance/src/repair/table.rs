//! Changes the partition table: marks absent disks, begins, abandons and ends moves, and removes lost disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::DiskId;
use cairn_rpc::MetadataError;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    ClusterAnswer, Disk, DiskRoom, KindOfDisk, LeavingDisk, MarkAbsent, Pool, Remedy,
};
use cairn_world::{buggify, lock};

use super::Repair;
use crate::absence::{self, AbsenceFacts, SteadyDisks};
use crate::disk_health::{DiskHealth, HealthMap};
use crate::moves::{self, Moving, StoreFill};
use crate::orders::Seats;
use crate::passes::SlotCopied;
use crate::placement::disk_id;
use crate::slot_sizes::SlotSizes;

/// How long the simulation may delay the first rebuild after moves have begun.
const LATE: Duration = Duration::from_secs(25);
/// Time between two attempts to end moves that wait for sessions or missing shards.
const END_MOVES_EVERY: Duration = Duration::from_secs(2);
/// Time between two looks at the room of the disks, while a decision waits for it.
const ROOM_EVERY: Duration = Duration::from_secs(4);
/// The same during a recoding, which may fill a disk.
const RECODING_EVERY: Duration = Duration::from_secs(60);

/// The state of the cluster that moves were planned for.
#[derive(Debug, PartialEq)]
struct Planned {
    disks: Vec<Disk>,
    leaving: Vec<LeavingDisk>,
    absent: Vec<Bytes>,
    rooms: Vec<DiskRoom>,
    kinds: Vec<KindOfDisk>,
    pools: Vec<Pool>,
    reachable: BTreeSet<DiskId>,
    idle: BTreeSet<Moving>,
    epoch: u64,
    frozen_since: u32,
    is_paused: bool,
    is_indexed: bool,
}

/// What the changes of the table depend on, besides the table.
#[derive(Debug, Default)]
pub(super) struct TableState {
    planned: Option<Planned>,
    /// When moves that wait for room are planned again.
    replan_due: Option<Duration>,
    lacking_due: Duration,
    pub(super) end_moves_due: Duration,
    /// Disks whose repair should begin.
    due: SteadyDisks,
    /// Absent disks that work again.
    back: SteadyDisks,
}

impl Repair {
    /// Does the most pressing kind of change. Returns whether the table or the members changed.
    pub(super) async fn change_table(
        &mut self,
        cluster: &ClusterAnswer,
        seats: &Seats,
        moving: &BTreeSet<Moving>,
        health: &HealthMap,
    ) -> Result<bool, MetadataError> {
        let now = self.clock.monotonic();
        let mut commands = self.welcome_back(cluster, seats, moving, health);
        if commands.is_empty() {
            commands = self.mark_absent(cluster, seats, health).await?;
        }
        if commands.is_empty() {
            commands = moves::abandon(moving, seats);
        }
        if commands.is_empty() {
            commands = self.begin_moves(cluster, seats, health).await?;
        }
        if commands.is_empty() && now >= self.table.end_moves_due {
            self.table.end_moves_due = now + END_MOVES_EVERY;
            commands = self.progress.cut_overs(seats);
            commands.extend(moves::removable(cluster, seats));
        }
        // No two of these commands concern the same partition.
        let changed = self.propose_all(commands).await?.contains(&true);
        if changed {
            self.table.end_moves_due = now;
            if buggify("pass-late") {
                self.copying.pass_due = now + LATE;
            }
        }
        Ok(changed)
    }

    /// Turns the moves from absent disks round that work again, and then takes their marks back. In this order a new
    /// leader finds what is left to do.
    fn welcome_back(
        &mut self,
        cluster: &ClusterAnswer,
        seats: &Seats,
        moving: &BTreeSet<Moving>,
        health: &HealthMap,
    ) -> Vec<Command> {
        let works = |disk: &DiskId| matches!(health.get(disk), Some(DiskHealth::Ready { .. }));
        let working = seats.absent.iter().copied().filter(works).collect();
        let back = self.table.back.update(&working, self.clock.monotonic());
        let mut staying = back.clone();
        for disk in cluster.leaving.iter().filter_map(|one| disk_id(&one.disk)) {
            staying.remove(&disk);
        }
        let commands = moves::take_back(moving, seats, &staying);
        if !commands.is_empty() {
            return commands;
        }
        let mark = |disk: DiskId| {
            tracing::info!(%disk, "an absent disk is back, and takes data again");
            mark(disk, true)
        };
        back.into_iter().map(mark).collect()
    }

    /// Marks the disks as absent that have been away for long enough, unless a guard objects.
    async fn mark_absent(
        &mut self,
        cluster: &ClusterAnswer,
        seats: &Seats,
        health: &HealthMap,
    ) -> Result<Vec<Command>, MetadataError> {
        let now = self.clock.monotonic();
        let mut disks = health.iter();
        if !disks.any(|(disk, one)| one.away_for().is_some() && !seats.is_gone(*disk)) {
            self.table.due = SteadyDisks::default();
            lock(&self.notes).lacking = 0;
            return Ok(Vec::new());
        }
        if now >= self.table.lacking_due {
            self.table.lacking_due = now + ROOM_EVERY;
            let fill = self.fill(cluster, seats, health).await?;
            let lacking = absence::lacking_room(cluster, seats, health, &fill);
            lock(&self.notes).lacking = lacking;
        }
        let facts = AbsenceFacts {
            cluster,
            seats,
            health,
            lacking: lock(&self.notes).lacking,
            now_ms: self.clock.wall(),
        };
        let ended = facts.end_maintenance_of_replaced();
        if !ended.is_empty() {
            return Ok(ended
                .into_iter()
                .map(Command::AnnounceMaintenance)
                .collect());
        }
        let away = facts.away_disks().into_iter();
        let due = away.filter(|one| one.remedy() == Remedy::Waiting && one.begins_in_ms == 0);
        let due = due.filter_map(|one| disk_id(&one.disk)).collect();
        let mark = |disk: DiskId| {
            tracing::warn!(%disk, "a disk has failed or is unresponsive, so its shards are rebuilt on other disks");
            mark(disk, false)
        };
        Ok(self
            .table
            .due
            .update(&due, now)
            .into_iter()
            .map(mark)
            .collect())
    }

    async fn begin_moves(
        &mut self,
        cluster: &ClusterAnswer,
        seats: &Seats,
        health: &HealthMap,
    ) -> Result<Vec<Command>, MetadataError> {
        let now = self.clock.monotonic();
        let planned = Planned {
            disks: cluster.disks.clone(),
            leaving: cluster.leaving.clone(),
            absent: cluster.absent.clone(),
            rooms: cluster.rooms.clone(),
            kinds: cluster.kinds.clone(),
            pools: cluster.pools.clone(),
            reachable: seats.reachable.clone(),
            idle: self.progress.idle(),
            epoch: seats.table.epoch(),
            frozen_since: cluster.frozen_since,
            is_paused: cluster.movement_paused,
            is_indexed: cluster.is_indexed,
        };
        let is_due = self.table.replan_due.is_some_and(|due| now >= due);
        if self.table.planned.as_ref() == Some(&planned) && !is_due {
            return Ok(Vec::new());
        }
        let fill = self.fill(cluster, seats, health).await?;
        let plan = moves::plan(cluster, seats, fill);
        let plan_error = plan.error;
        if let Some(error) = plan_error {
            tracing::warn!(%error, "shards that should move have to stay");
        }
        let remaining = moves::remaining(cluster, seats);
        // The plan is done once it leaves no move to begin.
        self.table.planned = plan.commands.is_empty().then_some(planned);
        let recoding = seats
            .pools
            .has_old_codings()
            .then_some(now + RECODING_EVERY);
        self.table.replan_due = (!plan.full.is_empty())
            .then_some(now + ROOM_EVERY)
            .or(recoding);
        let mut notes = lock(&self.notes);
        notes.remaining = remaining;
        notes.plan_error = plan_error;
        notes.full = plan.full;
        Ok(plan.commands)
    }

    /// The sizes of the slots, and the room that the moves in progress leave on each disk.
    async fn fill(
        &self,
        cluster: &ClusterAnswer,
        seats: &Seats,
        health: &HealthMap,
    ) -> Result<StoreFill, MetadataError> {
        if !cluster.is_indexed {
            return Ok(StoreFill::default());
        }
        let sizes = SlotSizes::new(&self.metadata.totals().await?);
        let mut free = BTreeMap::new();
        for (disk, one) in health {
            if let DiskHealth::Ready { free: Some(bytes) } = one {
                free.insert(*disk, *bytes);
            }
        }
        for one in moves::under_way(cluster, seats) {
            if let SlotCopied::Part(copied) = self.progress.copied(&one)
                && let Some(free) = free.get_mut(&one.next)
            {
                let coming = sizes.of(one.partition, one.slot).saturating_sub(copied);
                *free = free.saturating_sub(coming);
            }
        }
        let sizes = Some(sizes);
        Ok(StoreFill {
            sizes,
            free,
            idle: self.progress.idle(),
        })
    }
}

fn mark(disk: DiskId, is_back: bool) -> Command {
    let disk = Bytes::copy_from_slice(&disk.0);
    Command::MarkAbsent(MarkAbsent { disk, is_back })
}
