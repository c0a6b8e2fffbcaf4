//! Stores the usable room of the disks, by which the slots are divided among them.
//!
//! ```text
//!  heartbeats ──> a disk has no size yet ─────────────────────────> WeighDisks
//!             ──> the proportions have been wrong for a long time ──> WeighDisks
//! ```
//!
//! A change moves data, and the room of a disk wobbles with the metadata and with the files of other programs. So only
//! proportions count, and only differences that last. All disks are weighed together, because those on one file system
//! change together.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_state::keyspace::cluster::ClusterRow;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{self as wire, DiskRoom};

use super::leader_task::{LeaderTask, StepError};
use super::placement::TOLERANCE_PERCENT;
use crate::replica::Replica;
use crate::replica::ReportedRoom;

/// How long the proportions must be wrong without a break. Files that come and go every day then move no data.
const PATIENCE: Duration = Duration::from_secs(24 * 3_600);
/// The same while a disk is nearly full. Each change makes it four times as long, up to [`PATIENCE`].
const PATIENCE_NEARLY_FULL: Duration = Duration::from_secs(600);
/// A disk is nearly full from this percentage of its usable room on.
const NEARLY_FULL_PERCENT: u64 = 80;

/// The task that weighs the disks.
pub(super) struct WeighDisks {
    metadata: Arc<dyn Replica>,
    scales: Scales,
}

impl WeighDisks {
    pub(super) fn new(metadata: Arc<dyn Replica>) -> Self {
        Self {
            metadata,
            scales: Scales::default(),
        }
    }
}

impl LeaderTask for WeighDisks {
    const ID: &'static str = "disk-weights";
    const NAME: &'static str = "the weighing of the disks";
    const POLL: Duration = Duration::from_millis(500);

    fn start_over(&mut self) {
        self.scales = Scales::default();
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let Some(cluster) = self.metadata.cluster_applied()? else {
            return Ok(Self::POLL);
        };
        let now = self.metadata.clock().monotonic();
        let reported = self.metadata.reported_rooms();
        if let Some(rooms) = self.scales.weigh(&cluster, &reported, now) {
            let disks = rooms.len();
            let command = Command::WeighDisks(wire::WeighDisks { rooms });
            let reply = self.metadata.propose(0, 0, command).await?;
            tracing::debug!(disks, refusal = ?reply.refusal(), "the disks are weighed");
        }
        Ok(Self::POLL)
    }
}

/// Decides when the disks are weighed. It does no I/O.
#[derive(Debug, Default)]
struct Scales {
    /// Since when the stored proportions are wrong.
    wrong_since: Option<Duration>,
    /// How often they were corrected.
    corrections: u32,
}

/// A disk that takes data and has reported.
struct Reading<'a> {
    disk: &'a Bytes,
    stored: Option<u64>,
    reported: ReportedRoom,
}

impl Scales {
    /// The sizes to store at `now` of the monotonic clock, if any.
    fn weigh(
        &mut self,
        cluster: &ClusterRow,
        reported: &BTreeMap<Bytes, ReportedRoom>,
        now: Duration,
    ) -> Option<Vec<DiskRoom>> {
        let readings = readings(cluster, reported);
        if readings.iter().all(|reading| reading.stored.is_some()) {
            if is_in_proportion(&readings) {
                self.wrong_since = None;
                return None;
            }
            let since = *self.wrong_since.get_or_insert(now);
            if now.saturating_sub(since) < self.patience(&readings) {
                return None;
            }
            self.corrections = self.corrections.saturating_add(1);
        }
        self.wrong_since = None;
        let room = |reading: &Reading<'_>| DiskRoom {
            disk: reading.disk.clone(),
            usable: reading.reported.usable,
        };
        Some(readings.iter().map(room).collect())
    }

    fn patience(&self, readings: &[Reading<'_>]) -> Duration {
        let is_nearly_full = |reading: &Reading<'_>| {
            reading.reported.used >= reading.reported.usable / 100 * NEARLY_FULL_PERCENT
        };
        if !readings.iter().any(is_nearly_full) {
            return PATIENCE;
        }
        let factor = 4_u32.saturating_pow(self.corrections);
        PATIENCE_NEARLY_FULL.saturating_mul(factor).min(PATIENCE)
    }
}

fn readings<'a>(
    cluster: &'a ClusterRow,
    reported: &BTreeMap<Bytes, ReportedRoom>,
) -> Vec<Reading<'a>> {
    let stored = cluster.rooms.iter().map(|room| (&room.disk, room.usable));
    let stored: BTreeMap<&Bytes, u64> = stored.collect();
    let takes_data = |disk: &&Bytes| {
        !cluster.absent.contains(disk) && !cluster.leaving.iter().any(|one| one.disk == **disk)
    };
    let reading = |disk: &'a Bytes| {
        Some(Reading {
            disk,
            stored: stored.get(disk).copied(),
            reported: *reported.get(disk)?,
        })
    };
    let disks = cluster.disks.iter().map(|member| &member.disk);
    disks.filter(takes_data).filter_map(reading).collect()
}

/// Whether the room of all disks has changed by about the same factor.
fn is_in_proportion(readings: &[Reading<'_>]) -> bool {
    let factors = readings.iter().filter_map(|reading| {
        let stored = u128::from(reading.stored?.max(1));
        Some((u128::from(reading.reported.usable) << 32) / stored)
    });
    let lowest = factors.clone().min().unwrap_or(0);
    let highest = factors.max().unwrap_or(0);
    highest * 100 <= lowest * u128::from(100 + TOLERANCE_PERCENT)
}

#[cfg(test)]
mod tests;
