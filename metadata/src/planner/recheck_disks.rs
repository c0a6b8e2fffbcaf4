//! Rechecks disks that may have lost shards without noticing.
//!
//! A disk that was opened after a crash, or that lost the header of a segment, may hold fewer shards than
//! were written to it. Its node says so in the heartbeat. The leader then compares the disk's inventory
//! with the chunk rows. It marks each chunk suspect that lacks a shard there, and repair rebuilds the
//! shard. Without this check the loss would show at the next read of the chunk, which may be too late.
//!
//! ```text
//!  heartbeat: doubt ──> rows that expect a shard there, one window at a time
//!                   ──> the disk's inventory ──> rows as they are now ──> MarkSuspect
//! ```
//!
//! The rows expect the shards of a moving slot on its old disk, unless they were written after the move began. So a disk is
//! checked once more when the slots have arrived that were moving to it.
//!
//! Only the leader remembers which disks are done, so a new leader checks them again. Every window of
//! 65,536 chunks costs one pass over all chunk rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{DiskId, limits};
use cairn_rpc::{MetadataService as _, ShardRoutes};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Chunk, MarkSuspect};

use super::disk_inventory::search_disk;
use super::inventory::{self, ChunkIncarnation, Places, Window};
use super::leader_task::{LeaderTask, StepError};
use super::moves::{self, Moving};
use super::orders::{Seats, Subject};
use super::pace::AvoidedDisks;
use crate::service::{Metadata, UNEXPECTED_ANSWER};

/// Pause between two steps.
const PAUSE: Duration = Duration::from_millis(20);
/// How long a disk that did not answer in time is avoided, so that the others need not wait for it.
const AVOID_HANGING: Duration = Duration::from_secs(600);
/// Rows that are asked for at once.
const BATCH: usize = 512;
/// Every generation is below this one.
const ANY_GENERATION: u32 = u32::MAX;

/// What the next step does.
enum Stage {
    /// Fill the window from the chunk rows after this key.
    ReadRows(Window, Bytes),
    /// Search these disks for the window.
    SearchDisks(Window, Vec<DiskId>),
    /// Mark the chunks of the window that lack a shard.
    MarkSuspects(Window),
}

/// The task that rechecks disks.
pub(super) struct RecheckDisks {
    metadata: Arc<Metadata>,
    disks: Arc<dyn ShardRoutes>,
    /// Disks that were checked, each with the `doubt` that its node had reported.
    checked: BTreeMap<DiskId, u64>,
    /// Disks that are being checked, each with the `doubt` that its node has reported.
    doubted: BTreeMap<DiskId, u64>,
    /// The moves to disks in doubt that were in progress when their checks began.
    incoming: BTreeSet<Moving>,
    hanging: AvoidedDisks,
    stage: Option<Stage>,
    /// The partition table at the start of a pass over the rows.
    seats: Option<Seats>,
}

impl LeaderTask for RecheckDisks {
    const NAME: &'static str = "a check of disks in doubt";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(5);

    fn start_over(&mut self) {
        self.checked.clear();
        self.incoming.clear();
        self.stage = None;
        self.seats = None;
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let stage = match self.stage.take() {
            Some(stage) => stage,
            None => {
                self.forget_checks_before_arrivals().await?;
                self.metadata.note_rechecked(&self.checked);
                self.doubted = self.unchecked();
                if self.doubted.is_empty() {
                    return Ok(Self::POLL);
                }
                let mut moving = self.moving().await?;
                moving.retain(|one| self.doubted.contains_key(&one.next));
                self.incoming.extend(moving);
                tracing::info!(disks = self.doubted.len(), "checking disks in doubt");
                window_behind(None)
            }
        };
        self.stage = match stage {
            Stage::ReadRows(window, after) => self.read_rows(window, after).await?,
            Stage::SearchDisks(window, left) => Some(self.search_next(window, left).await),
            Stage::MarkSuspects(window) => Some(self.mark_suspects(window).await?),
        };
        Ok(PAUSE)
    }
}

impl RecheckDisks {
    pub(super) fn new(metadata: Arc<Metadata>, disks: Arc<dyn ShardRoutes>) -> Self {
        Self {
            metadata,
            disks,
            checked: BTreeMap::new(),
            doubted: BTreeMap::new(),
            incoming: BTreeSet::new(),
            hanging: AvoidedDisks::default(),
            stage: None,
            seats: None,
        }
    }

    async fn moving(&self) -> Result<BTreeSet<Moving>, StepError> {
        let cluster = self.metadata.cluster().await?;
        let seats = Seats::read(&cluster, BTreeSet::new());
        Ok(seats.map_or_else(BTreeSet::new, |seats| moves::under_way(&cluster, &seats)))
    }

    /// Makes the disks unchecked whose incoming moves have all ended.
    async fn forget_checks_before_arrivals(&mut self) -> Result<(), StepError> {
        if self.incoming.is_empty() {
            return Ok(());
        }
        let moving = self.moving().await?;
        let waiting: BTreeSet<DiskId> = (self.incoming.intersection(&moving))
            .map(|one| one.next)
            .collect();
        for one in self
            .incoming
            .extract_if(.., |one| !waiting.contains(&one.next))
        {
            self.checked.remove(&one.next);
        }
        Ok(())
    }

    /// Disks in doubt that were not checked since, and can be read now.
    fn unchecked(&self) -> BTreeMap<DiskId, u64> {
        let now = self.metadata.clock().monotonic();
        let doubts = self.metadata.doubts().into_iter();
        doubts
            .filter(|(disk, doubt)| self.checked.get(disk) != Some(doubt))
            .filter(|(disk, _)| {
                self.disks.is_reachable(*disk) && !self.hanging.contains(*disk, now)
            })
            .collect()
    }

    /// Offers one page of rows to the window. `None` once every row was in a window.
    async fn read_rows(
        &mut self,
        mut window: Window,
        after: Bytes,
    ) -> Result<Option<Stage>, StepError> {
        // The whole pass uses the table as it was at the start: a shard that moved onto a disk later was
        // also written later.
        let mut seats = self.seats.take();
        if seats.is_none() {
            seats = Seats::read(&self.metadata.cluster().await?, BTreeSet::new());
        }
        let page = self.metadata.chunk_page(after).await?;
        let seats = seats.ok_or(UNEXPECTED_ANSWER)?;
        window.offer(self.rows_on_doubted(&seats, &page.chunks), ANY_GENERATION);
        if !page.next.is_empty() {
            self.seats = Some(seats);
            return Ok(Some(Stage::ReadRows(window, page.next)));
        }
        if window.is_empty() {
            let doubted = std::mem::take(&mut self.doubted);
            tracing::info!(disks = doubted.len(), "disks in doubt were checked");
            self.checked.extend(doubted);
            return Ok(None);
        }
        let disks = self.doubted.keys().copied().collect();
        Ok(Some(Stage::SearchDisks(window, disks)))
    }

    /// The rows that expect a shard on a disk in doubt.
    fn rows_on_doubted<'r>(&self, seats: &Seats, rows: &'r [Chunk]) -> Vec<&'r Chunk> {
        let doubted = self.doubted.keys().copied().collect();
        let expects = |row: &&Chunk| {
            let subject = Subject::read(row, seats);
            subject.is_some_and(|subject| !subject.on(&doubted).is_empty())
        };
        rows.iter().filter(expects).collect()
    }

    /// Searches the next disk for the window. A disk that does not answer stays in doubt and is checked
    /// another time.
    async fn search_next(&mut self, mut window: Window, mut left: Vec<DiskId>) -> Stage {
        let Some(disk) = left.pop() else {
            return Stage::MarkSuspects(window);
        };
        let clock = self.metadata.clock().as_ref();
        if let Err(error) = search_disk(clock, self.disks.as_ref(), disk, &mut window).await {
            tracing::warn!(%disk, %error, "the check goes on without this disk");
            let time = match error {
                StepError::DiskHangs(_) => AVOID_HANGING,
                _ => Self::RETRY,
            };
            self.hanging.avoid(disk, clock.monotonic(), time);
            self.doubted.remove(&disk);
        }
        Stage::SearchDisks(window, left)
    }

    /// Marks the chunks of the window that lack a shard on the disks that were searched.
    async fn mark_suspects(&mut self, window: Window) -> Result<Stage, StepError> {
        let found: Vec<(&ChunkIncarnation, &Places)> = window.found().collect();
        for batch in found.chunks(BATCH) {
            for suspect in self.suspects(batch).await? {
                tracing::warn!(
                    sha256 = hex::encode(&suspect.sha256),
                    reason = suspect.reason,
                    "a chunk is suspect"
                );
                let command = Command::MarkSuspect(suspect);
                self.metadata.propose(0, 0, command).await?;
            }
        }
        Ok(window_behind(window.last()))
    }

    /// Reads the rows again and returns those that lack a shard where they expect it now.
    async fn suspects(
        &self,
        batch: &[(&ChunkIncarnation, &Places)],
    ) -> Result<Vec<MarkSuspect>, StepError> {
        let rows = self.metadata.chunks(inventory::chunk_keys(batch)).await?;
        let cluster = self.metadata.cluster().await?;
        let seats = Seats::read(&cluster, BTreeSet::new()).ok_or(UNEXPECTED_ANSWER)?;
        let doubted: BTreeSet<DiskId> = self.doubted.keys().copied().collect();
        let found: BTreeMap<&ChunkIncarnation, &Places> = batch.iter().copied().collect();
        let moving = moves::under_way(&cluster, &seats).into_iter();
        let gates = moving
            .map(|one| ((one.partition, one.slot), one.gate))
            .collect();
        let suspect = |row: &Chunk| {
            let named = inventory::incarnation_of(row).filter(|_| row.live && !row.suspect)?;
            let places = found.get(&named)?;
            let expected = expected(&Subject::read(row, &seats)?, &doubted, &gates);
            suspicion(row, &expected, places)
        };
        Ok(rows.iter().filter_map(suspect).collect())
    }
}

fn window_behind(last: Option<ChunkIncarnation>) -> Stage {
    let window = Window::behind(last, limits::INVENTORY_WINDOW);
    Stage::ReadRows(window, Bytes::new())
}

/// The shards of a chunk that must be on the disks in doubt. `gates` has the [gate](Moving::gate) of each moving slot, by
/// partition and number. A later session writes on the next disk, so the old one has never had its shards.
fn expected(
    subject: &Subject<'_>,
    doubted: &BTreeSet<DiskId>,
    gates: &BTreeMap<(u32, u8), u64>,
) -> Places {
    let session = subject.incarnation().session.0;
    let mut places = subject.on(doubted);
    places.retain(|(shard, _)| {
        let gate = gates.get(&(subject.partition(), *shard));
        gate.is_none_or(|gate| session <= *gate)
    });
    places
}

/// The command that marks a chunk suspect, if a shard was not found where its row expects it.
fn suspicion(row: &Chunk, expected: &Places, found: &Places) -> Option<MarkSuspect> {
    let (shard, disk) = expected.difference(found).next()?;
    Some(MarkSuspect {
        domain: row.domain,
        sha256: row.sha256.clone(),
        incarnation: row.incarnation.clone(),
        reason: format!("shard {shard}: not on disk {disk}, which was in doubt"),
    })
}

#[cfg(test)]
mod tests {
    use cairn_model::{Incarnation, SessionId};

    use super::*;
    use crate::planner::moves::tests::{cluster, id, seats};

    #[test]
    fn a_shard_that_was_written_after_its_move_began_is_not_expected_on_the_old_disk() {
        let cluster = cluster(1, 4);
        let seats = seats(&cluster);
        let gates = BTreeMap::from([((0, 0), 7), ((1, 0), 7)]);
        let of_session = |session| {
            let incarnation = Incarnation {
                group: 1,
                generation: 1,
                session: SessionId(session),
                counter: 1,
            };
            let row = Chunk {
                sha256: vec![8; 32].into(),
                incarnation: incarnation.to_bytes().to_vec().into(),
                coding: cluster.classes[0].coding,
                table_digest: vec![2; 16].into(),
                ..Chunk::default()
            };
            let doubted = BTreeSet::from([id(1), id(2)]);
            expected(&Subject::read(&row, &seats).unwrap(), &doubted, &gates)
        };
        assert_eq!(of_session(7), Places::from([(0, id(1)), (1, id(2))]));
        assert_eq!(of_session(8), Places::from([(1, id(2))]));
    }

    #[test]
    fn a_chunk_is_suspect_if_a_shard_is_not_where_its_row_expects_it() {
        let disk = |name: u8| DiskId([name; 16]);
        let row = Chunk {
            domain: 3,
            ..Chunk::default()
        };
        let expected = Places::from([(0, disk(1)), (4, disk(2))]);
        assert_eq!(suspicion(&row, &expected, &expected), None);
        let more = Places::from([(0, disk(1)), (4, disk(2)), (4, disk(9))]);
        assert_eq!(suspicion(&row, &expected, &more), None);
        let elsewhere = Places::from([(0, disk(1)), (4, disk(9))]);
        let suspect = suspicion(&row, &expected, &elsewhere).unwrap();
        assert_eq!(suspect.domain, 3);
        assert!(suspect.reason.starts_with("shard 4"), "{}", suspect.reason);
        assert_eq!(suspicion(&row, &Places::new(), &Places::new()), None);
    }
}
