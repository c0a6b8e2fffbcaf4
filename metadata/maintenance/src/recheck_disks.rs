//! Rechecks disks that may have lost shards without noticing.
//!
//! A disk that was opened after a crash, lost the header of a segment or went back in time may hold fewer shards than
//! were written to it. Its node says so in the heartbeat. The leader then compares the disk's inventory
//! with the chunk rows. It marks each chunk suspect that lacks a shard there, and repair rebuilds the
//! shard. Without this check the loss would show at the next read of the chunk, which may be too late.
//!
//! ```text
//!  heartbeat: doubt ──> a range of the index and of the disk ──> rows of what is not there ──> MarkSuspect
//! ```
//!
//! Each disk has a position of its own, which outlives its node's report: a clean restart does not end the check.
//!
//! The disk may also have lost shards that no row expects there yet: those of open uploads, and of slots that move to it.
//! When these have ended, the disk is checked once more from the first incarnation that they can concern.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_model::{DiskId, Incarnation};
use cairn_rpc::ShardRoutes;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{CheckKind, CheckPosition, Chunk, ClusterAnswer, MarkSuspect};
use futures_util::future::try_join_all;

use super::check_ledger::{self, CheckLedger};
use super::disk_walk::{DiskWalk, PAUSE, WalkGoal, WalkStep};
use super::inventory::{self, ComparedRange, Places};
use super::leader_task::{LeaderTask, StepError};
use super::moves::{self, Moving};
use super::orders::{Seats, Subject};
use super::pace::AvoidedDisks;
use crate::replica::Replica;

/// Entries that are proposed at the same time.
const CONCURRENT_ENTRIES: usize = 64;
/// One of so many steps is for the disks that are farthest, so that one which crashes again and again cannot stop them.
const STEPS_PER_TURN: u64 = 4;

/// The task that rechecks disks.
pub struct RecheckDisks {
    metadata: Arc<dyn Replica>,
    disks: Arc<dyn ShardRoutes>,
    ledger: CheckLedger,
    /// The walk of the disks that are farthest.
    ahead: DiskWalk,
    /// The walk of those that catch up with others, to go on together with them.
    behind: DiskWalk,
    avoided: AvoidedDisks,
    steps: u64,
}

impl LeaderTask for RecheckDisks {
    const ID: &'static str = "disk-check";
    const NAME: &'static str = "a check of disks in doubt";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(5);

    fn start_over(&mut self) {
        self.ledger.forget();
    }

    fn obstacle(&self) -> Option<String> {
        self.avoided.obstacle(self.metadata.clock().monotonic())
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let Some(row) = self.metadata.cluster_applied()? else {
            return Ok(Self::POLL);
        };
        self.ledger.load(row.generation).await?;
        self.begin_checks().await?;
        if self.groups().is_empty() {
            self.repeat_checks().await?;
        }
        let is_busy = self.check_range().await?;
        self.ledger.save().await?;
        Ok(if is_busy { PAUSE } else { Self::POLL })
    }
}

impl RecheckDisks {
    /// Creates the task.
    pub fn new(metadata: Arc<dyn Replica>, disks: Arc<dyn ShardRoutes>) -> Self {
        Self {
            ledger: CheckLedger::new(&metadata, CheckKind::Disk),
            ahead: DiskWalk::new(&metadata, &disks, WalkGoal::Lacking),
            behind: DiskWalk::new(&metadata, &disks, WalkGoal::Lacking),
            metadata,
            disks,
            avoided: AvoidedDisks::default(),
            steps: 0,
        }
    }

    /// Puts the disks with a new doubt at the beginning.
    async fn begin_checks(&mut self) -> Result<(), StepError> {
        let staying = self.metadata.staying_disks()?;
        let positions = &mut self.ledger.positions;
        positions.retain(|disk, _| disk.is_some_and(|disk| staying.contains(&disk)));
        let mut doubts = self.metadata.doubts();
        doubts.retain(|disk, doubt| {
            staying.contains(disk)
                && positions
                    .get(&Some(*disk))
                    .is_none_or(|known| known.basis != *doubt)
        });
        if doubts.is_empty() {
            return Ok(());
        }
        let cluster = self.metadata.cluster().await?;
        let sessions = self.metadata.sessions().await?;
        let moving = moving(&cluster);
        let oldest_open = sessions
            .open
            .iter()
            .min()
            .map(|session| inventory::session_start(&cluster, *session));
        tracing::info!(disks = doubts.len(), "checking disks in doubt");
        for (disk, doubt) in doubts {
            let gets_slots = moving.iter().any(|one| one.next == disk);
            let position = CheckPosition {
                again_from: check_ledger::encode(
                    gets_slots.then_some(inventory::FIRST).or(oldest_open),
                ),
                gate: sessions.last,
                ..check_ledger::beginning(doubt)
            };
            positions.insert(Some(disk), position);
        }
        self.ledger.hurry();
        Ok(())
    }

    /// Begins the second check of the disks for which the uploads and moves have ended.
    async fn repeat_checks(&mut self) -> Result<(), StepError> {
        let mut waiting: Vec<_> = self.ledger.positions.iter_mut().collect();
        waiting.retain(|(_, position)| position.next.is_empty() && !position.again_from.is_empty());
        if !waiting.is_empty() {
            let open = self.metadata.sessions().await?.open;
            waiting.retain(|(_, position)| open.iter().all(|session| *session > position.gate));
        }
        if waiting.is_empty() {
            return Ok(());
        }
        let moving = moving(&self.metadata.cluster().await?);
        for (disk, position) in waiting {
            if !moving
                .iter()
                .any(|one| Some(one.next) == *disk && one.gate <= position.gate)
            {
                position.next = std::mem::take(&mut position.again_from);
                if check_ledger::next_of(position) == Some(inventory::FIRST) {
                    position.chunks = 0;
                }
            }
        }
        Ok(())
    }

    /// The disks that can be checked now, by their positions.
    fn groups(&self) -> BTreeMap<Incarnation, BTreeSet<DiskId>> {
        let now = self.metadata.clock().monotonic();
        let ready = self.metadata.ready_disks();
        let mut groups: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (disk, position) in &self.ledger.positions {
            if let Some((disk, next)) = disk.zip(check_ledger::next_of(position))
                && ready.contains(&disk)
                && self.disks.is_reachable(disk)
                && !self.avoided.contains(disk, now)
            {
                groups.entry(next).or_default().insert(disk);
            }
        }
        groups
    }

    /// Checks the next range of some disks. Returns whether there were any.
    async fn check_range(&mut self) -> Result<bool, StepError> {
        let mut groups = self.groups();
        self.steps += 1;
        let group = if self.steps.is_multiple_of(STEPS_PER_TURN) {
            groups.pop_last()
        } else {
            groups.pop_first()
        };
        let Some((from, mut disks)) = group else {
            return Ok(false);
        };
        let until = groups.into_keys().find(|next| *next > from);
        // The table is read first: a shard that moves onto a disk later is also written later.
        let cluster = self.metadata.cluster().await?;
        let walk = if until.is_some() {
            &mut self.behind
        } else {
            &mut self.ahead
        };
        let WalkStep { range, failed } = walk.step(from, until, &disks).await?;
        for (disk, error) in failed {
            tracing::warn!(%disk, %error, "the check goes on without this disk");
            self.avoided
                .avoid_after(disk, self.metadata.clock().monotonic(), &error);
            disks.remove(&disk);
        }
        self.mark_suspects(&cluster, &range, &disks).await?;
        for disk in &disks {
            self.ledger
                .positions
                .entry(Some(*disk))
                .and_modify(|position| check_ledger::pass(position, &range));
        }
        if range.next.is_none() && !disks.is_empty() {
            tracing::info!(disks = disks.len(), "disks in doubt were checked");
            self.ledger.hurry();
        }
        Ok(true)
    }

    /// Marks the chunks of a range that lack a shard on `disks`. One that is suspect already is marked again, because a
    /// repair may have seen its shard before the crash.
    async fn mark_suspects(
        &self,
        cluster: &ClusterAnswer,
        range: &ComparedRange,
        disks: &BTreeSet<DiskId>,
    ) -> Result<(), StepError> {
        let Some(seats) = Seats::read(cluster, BTreeSet::new()) else {
            return Ok(());
        };
        let rows = self.metadata.chunks(range.doubtful(&seats, disks)).await?;
        let moving = moves::under_way(cluster, &seats).into_iter();
        let gates = moving
            .map(|one| ((one.partition, one.slot), one.gate))
            .collect();
        let suspect = |row: &Chunk| {
            let expected = expected(&Subject::read(row, &seats)?, disks, &gates);
            suspicion(row, &expected, range.places_of(row)?)
        };
        let suspects: Vec<MarkSuspect> = rows.iter().filter_map(suspect).collect();
        for batch in suspects.chunks(CONCURRENT_ENTRIES) {
            let mut entries = Vec::new();
            for suspect in batch {
                tracing::warn!(
                    sha256 = hex::encode(&suspect.sha256),
                    reason = suspect.reason,
                    "a chunk is suspect"
                );
                entries.push(
                    self.metadata
                        .propose(0, 0, Command::MarkSuspect(suspect.clone())),
                );
            }
            try_join_all(entries).await?;
        }
        Ok(())
    }
}

fn moving(cluster: &ClusterAnswer) -> BTreeSet<Moving> {
    let seats = Seats::read(cluster, BTreeSet::new());
    seats.map_or_else(BTreeSet::new, |seats| moves::under_way(cluster, &seats))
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
    use cairn_model::SessionId;

    use super::*;
    use crate::moves::tests::{cluster, id, seats};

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
