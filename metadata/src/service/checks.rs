//! The progress of the leader's checks and other tasks, for operators.

use std::collections::{BTreeMap, BTreeSet};

use cairn_maintenance::check_ledger::CheckPositions;
use cairn_maintenance::repair::RepairReplica as _;
use cairn_maintenance::repair_obstacle::{PassedChunks, RepairObstacle};
use cairn_maintenance::repair_state::DisksWithLosses;
use cairn_maintenance::replica::{Replica as _, read_positions};
use cairn_model::DiskId;
use cairn_wire::doubt::Doubt;
use cairn_wire::metadata::{CheckKind, CheckProgress, TaskState};
use cairn_world::lock;
use cairn_world::task_board::TaskRecord;

use super::Metadata;

/// What the tasks of this replica know beyond the rows.
#[derive(Debug, Default)]
pub(super) struct CheckNotes {
    pub(super) positions: BTreeMap<CheckKind, Option<CheckPositions>>,
    /// The rows that a running audit has read.
    pub(super) audited_rows: Option<u64>,
}

impl Metadata {
    fn positions(&self, kind: CheckKind) -> CheckPositions {
        let noted = lock(&self.check_notes)
            .positions
            .get(&kind)
            .cloned()
            .flatten();
        noted.unwrap_or_else(|| {
            read_positions(self.host.stale_view().as_ref(), kind).unwrap_or_default()
        })
    }

    /// The disks in doubt whose check has not ended, each with the chunks that it has passed.
    fn unchecked_disks(&self) -> BTreeMap<DiskId, u64> {
        let positions = self.positions(CheckKind::Disk);
        let running = positions
            .iter()
            .filter(|(_, position)| !position.next.is_empty());
        let mut disks: BTreeMap<DiskId, u64> = running
            .filter_map(|(disk, position)| Some(((*disk)?, position.chunks)))
            .collect();
        for (disk, doubt) in self.doubts() {
            if positions
                .get(&Some(disk))
                .is_none_or(|position| position.basis != doubt)
            {
                disks.insert(disk, 0);
            }
        }
        let staying = self.staying_disks().unwrap_or_default();
        disks.retain(|disk, _| staying.contains(disk));
        disks
    }

    /// The disks that were in doubt because of a loss. After a clean restart, a node repeats its number only once it has
    /// read the metadata, so the positions count too.
    pub(super) fn disks_with_losses(&self) -> DisksWithLosses {
        let positions = self.positions(CheckKind::Disk).into_iter();
        let stored = positions.filter_map(|(disk, position)| Some((disk?, position.basis)));
        let lossy = stored
            .chain(self.doubts())
            .filter(|(_, number)| Doubt::of(*number) == Some(Doubt::Loss));
        let running = self.unchecked_disks();
        let (unchecked, checked) = lossy
            .map(|(disk, _)| disk)
            .partition(|disk| running.contains_key(disk));
        DisksWithLosses { unchecked, checked }
    }

    /// The disks in doubt that have not passed both checks: the first one, and that for the uploads which were open.
    pub(super) fn doubted_disks(&self) -> BTreeSet<DiskId> {
        let mut disks: BTreeSet<DiskId> = self.unchecked_disks().into_keys().collect();
        let mut positions = self.positions(CheckKind::Disk);
        positions
            .retain(|_, position| !position.again_from.is_empty() || !position.next.is_empty());
        disks.extend(positions.into_keys().flatten());
        disks
    }

    /// The chunks that a check of all disks has passed, if it runs.
    fn passed_chunks(&self, kind: CheckKind) -> Option<u64> {
        self.positions(kind)
            .get(&None)
            .map(|position| position.chunks)
    }

    /// The background tasks of this replica.
    pub(super) fn task_states(&self) -> Vec<TaskState> {
        let state = |(name, record): (String, TaskRecord)| {
            let (last_error_ms, last_error) = record
                .last_error
                .map(|error| (error.time, error.message))
                .unwrap_or_default();
            TaskState {
                name,
                running: record.is_running,
                failing: record.is_failing,
                steps: record.steps,
                failures: record.failures,
                last_step_ms: record.last_step.unwrap_or(0),
                last_error_ms,
                last_error,
            }
        };
        self.tasks.list().into_iter().map(state).collect()
    }

    /// The checks that are under way.
    pub(crate) async fn check_progress(&self) -> Vec<CheckProgress> {
        let cluster = self.cluster_applied().ok().flatten().unwrap_or_default();
        let mut running = BTreeMap::new();
        running.extend(
            self.unchecked_disks()
                .into_values()
                .min()
                .map(|done| (CheckKind::Disk, done)),
        );
        running.extend(cluster.is_frozen().then_some((CheckKind::Restore, 0)));
        for kind in [
            CheckKind::Restore,
            CheckKind::Successors,
            CheckKind::Orphans,
        ] {
            running.extend(self.passed_chunks(kind).map(|done| (kind, done)));
        }
        let mut chunks = None;
        if !running.is_empty()
            && cluster.is_indexed()
            && let Ok(totals) = self.totals().await
        {
            chunks = Some(totals.iter().map(|total| total.row.chunks).sum());
        }
        let progress = |kind: CheckKind, done: u64, total: Option<u64>| CheckProgress {
            kind: kind.into(),
            done,
            // Some of what was passed may be deleted by now.
            total: total.map_or(0, |total| total.max(done)),
        };
        let mut checks: Vec<_> = running
            .into_iter()
            .map(|(kind, done)| progress(kind, done, chunks))
            .collect();
        let audited = lock(&self.check_notes).audited_rows;
        let rows = self.audit_status().map(|last| last.rows);
        checks.extend(audited.map(|done| progress(CheckKind::Audit, done, rows)));
        checks
    }

    /// The running checks on which the protection depends. The store has `chunks`, if these are counted.
    pub(super) fn check_obstacles(
        &self,
        is_ready: impl Fn(&DiskId) -> bool,
        chunks: Option<u64>,
    ) -> Vec<RepairObstacle> {
        let passed = |done: u64| PassedChunks { done, all: chunks };
        let mut obstacles = Vec::new();
        let mut disks = self.unchecked_disks();
        disks.retain(|disk, _| is_ready(disk));
        if let Some(done) = disks.values().min() {
            obstacles.push(RepairObstacle::DiskChecks(disks.len(), passed(*done)));
        }
        if let Some(done) = self.passed_chunks(CheckKind::Successors) {
            obstacles.push(RepairObstacle::SuccessorSearch(passed(done)));
        } else if let Some(done) = self.passed_chunks(CheckKind::Restore) {
            obstacles.push(RepairObstacle::RestoreCheck(passed(done)));
        }
        obstacles
    }
}
