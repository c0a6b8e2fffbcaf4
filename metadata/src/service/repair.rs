//! What a replica knows about repair: for the leader's task, and for the answers to `GetRepair` and `PlanCoding`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::{DiskId, limits};
use cairn_rpc::MetadataError;
use cairn_state::keyspace::chunk_index::ChunkTotal;
use cairn_state::query;
use cairn_store::View;
use cairn_wire::jobs::{CODING_CHANGE, METADATA_REPAIR};
use cairn_wire::metadata::{ClusterAnswer, CodingPlan, Disk, PlanCoding, RepairAnswer, TaskState};
use cairn_world::lock;

use super::Metadata;
use crate::raft::Room;
use cairn_maintenance::coding_plan::PlanFacts;
use cairn_maintenance::disk_health::{DiskHealth, HealthMap};
use cairn_maintenance::placement;
use cairn_maintenance::recoding_room::RecodingInputs;
use cairn_maintenance::repair::RepairReplica;
use cairn_maintenance::repair_obstacle::RepairObstacle;
use cairn_maintenance::repair_state::{RepairFacts, RepairNotes};
use cairn_maintenance::replica::{Replica as _, read_rows};

/// For how long after its start a replica holds the answer back for the first reports. Nodes send one every two seconds.
const FIRST_REPORTS_WITHIN: Duration = Duration::from_millis(2_500);
const FIRST_REPORTS_POLL: Duration = Duration::from_millis(50);

/// The rows that the state of the repair follows from. Their number grows with the partitions, and not with the chunks.
struct RepairRows {
    cluster: ClusterAnswer,
    totals: Vec<ChunkTotal>,
    least_spare_listed: Option<u8>,
    is_recoding_paused: bool,
    due: query::DueChunks,
}

impl Metadata {
    /// The state of the repair and of the tasks, and any damage to the metadata itself.
    pub(super) async fn repair_answer(
        &self,
        view: Box<dyn View>,
    ) -> Result<RepairAnswer, MetadataError> {
        let (state, damage) = (self.repair_state(view).await, self.host.damage());
        let mut answer = match state {
            // The damaged rows may be those that this answer needs.
            Err(_) if damage.is_some() => RepairAnswer {
                counting: true,
                ..RepairAnswer::default()
            },
            state => state?,
        };
        answer.tasks = self.task_states();
        answer.clock_refuses_writes =
            self.host.stamp().is_err() || self.clock_status().refuses_writes;
        if let Some(mut damage) = damage {
            let obstacle = RepairObstacle::MetadataDamaged(damage.clone());
            answer.obstacle_reports.insert(0, obstacle.into());
            damage.truncate(damage.floor_char_boundary(limits::TASK_ERROR_LEN_MAX));
            answer.tasks.push(TaskState {
                name: METADATA_REPAIR.to_owned(),
                failing: true,
                failures: 1,
                last_error_ms: self.clock.wall(),
                last_error: damage,
                ..TaskState::default()
            });
        }
        let reports = answer.obstacle_reports.iter();
        answer.obstacles = reports.map(|report| report.text.clone()).collect();
        Ok(answer)
    }

    pub(super) async fn repair_state(
        &self,
        view: Box<dyn View>,
    ) -> Result<RepairAnswer, MetadataError> {
        let read = move || {
            Ok(RepairRows {
                cluster: query::cluster(view.as_ref())?,
                totals: query::chunk_totals(view.as_ref())?,
                due: query::due_chunks(view.as_ref())?,
                is_recoding_paused: query::is_job_paused(view.as_ref(), CODING_CHANGE)?,
                least_spare_listed: query::least_spare_listed(view.as_ref())?,
            })
        };
        let rows = read_rows(self, read).await?;
        let health = self.proven_health(&rows.cluster.disks).await;
        let losses = self.disks_with_losses();
        let recoding = self.recoding_inputs(rows.due);
        let facts = RepairFacts {
            recoding: &recoding,
            cluster: &rows.cluster,
            totals: &rows.totals,
            least_spare_listed: rows.least_spare_listed,
            health: &health,
            losses: &losses,
            now: self.clock.monotonic(),
            now_ms: self.clock.wall(),
        };
        let notes = lock(&self.repair_notes).clone();
        let mut answer = facts.answer(notes.clone());
        let heard = self.health(&rows.cluster.disks);
        RepairFacts {
            health: &heard,
            ..facts
        }
        .withdraw_outage(notes, &mut answer);
        let is_ready = |disk: &DiskId| matches!(health.get(disk), Some(DiskHealth::Ready { .. }));
        let chunks = rows.totals.iter().map(|total| total.row.chunks).sum();
        let checks = self.check_obstacles(is_ready, rows.cluster.is_indexed.then_some(chunks));
        let checks = checks.into_iter().map(Into::into);
        answer.obstacle_reports.extend(checks);
        if rows.is_recoding_paused
            && answer
                .recoding
                .as_ref()
                .is_some_and(|state| state.bytes > 0)
        {
            let paused = RepairObstacle::RecodingPaused(CODING_CHANGE);
            answer.obstacle_reports.push(paused.into());
            answer.all_ends_in_ms = None;
        }
        self.host.measure_room().await;
        let room = self.host.room();
        Ok(RepairAnswer {
            refuses_small_objects: room < Room::Contents,
            refuses_objects: room < Room::Rows,
            ..answer
        })
    }

    pub(super) async fn plan_coding(
        &self,
        view: Box<dyn View>,
        asked: PlanCoding,
    ) -> Result<CodingPlan, MetadataError> {
        let mut cluster = read_rows(self, move || query::cluster(view.as_ref())).await?;
        // An operator changes the coding just after a start with new disks, which are weighed within seconds.
        let deadline = self.clock.monotonic() + FIRST_REPORTS_WITHIN;
        while !(cluster.is_indexed && placement::is_weighed(&cluster))
            && self.clock.monotonic() < deadline
        {
            self.clock.sleep(FIRST_REPORTS_POLL).await;
            let view = self.host.stale_view();
            cluster = read_rows(self, move || query::cluster(view.as_ref())).await?;
        }
        let facts = PlanFacts {
            health: self.proven_health(&cluster.disks).await,
            totals: self.totals().await?,
            recoding: self.recoding_inputs(self.due_chunks().await?),
            cluster,
        };
        read_rows(self, move || Ok(facts.answer(&asked))).await
    }

    fn recoding_inputs(&self, due: query::DueChunks) -> RecodingInputs {
        let rooms = self.reported_rooms().into_iter();
        let rooms = rooms.filter_map(|(disk, room)| Some((placement::disk_id(&disk)?, room)));
        RecodingInputs {
            due,
            rooms: rooms.collect(),
        }
    }

    /// The state of the disks, in which those that have not reported yet are away. The planner gives them more time, but an
    /// operator must not be told that they protect anything. Likewise, room counts only once it can be written.
    async fn proven_health(&self, disks: &[Disk]) -> HealthMap {
        let is_awaited = |disk: &DiskHealth| matches!(disk, DiskHealth::Unheard(waited) if *waited < FIRST_REPORTS_WITHIN);
        let mut health = self.health(disks);
        while health.values().any(is_awaited) {
            self.clock.sleep(FIRST_REPORTS_POLL).await;
            health = self.health(disks);
        }
        let writable = self.reports.writable();
        for (disk, state) in &mut health {
            match state {
                DiskHealth::Unheard(waited) => *state = DiskHealth::Silent(*waited),
                DiskHealth::Ready { free } => *free = writable.get(disk).copied().min(*free),
                DiskHealth::Silent(_) | DiskHealth::Failed(_) | DiskHealth::ReadOnly(_) => {}
            }
        }
        health
    }
}

#[boxed]
impl RepairReplica for Metadata {
    async fn totals(&self) -> Result<Vec<ChunkTotal>, MetadataError> {
        let view = self.host.stale_view();
        read_rows(self, move || query::chunk_totals(view.as_ref())).await
    }

    fn health(&self, disks: &[Disk]) -> HealthMap {
        self.reports.health(disks, self.clock.monotonic())
    }

    fn repair_notes(&self) -> Arc<Mutex<RepairNotes>> {
        Arc::clone(&self.repair_notes)
    }
}
