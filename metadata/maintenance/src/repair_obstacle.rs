//! What holds up repair, rebalancing and re-encoding, and the sentences that say so. This module does no I/O.

use std::fmt;

use cairn_model::{DiskId, DomainLevel};
use cairn_placement::PlacementError;
use cairn_placement::amounts::size;
use cairn_wire::jobs::CODING_CHANGE;
use cairn_wire::metadata::{ObstacleKind, ObstacleReport};

/// Why work waits, or why the protection of the data is uncertain.
#[derive(Clone, Debug)]
pub enum RepairObstacle {
    MetadataDamaged(String),
    NoPlacement(PlacementError),
    TargetFull(DiskId),
    TargetOffline(DiskId),
    RebuildFailed(DiskId, String),
    AwaitsUploads,
    DiskSizesUnknown,
    DiskStale(DiskId),
    DiskLacksSegments(DiskId),
    AwaitsRestoreCheck,
    UnheardDisks(usize),
    UnverifiedChunks(u64),
    DiskChecks(usize, PassedChunks),
    SuccessorSearch(PassedChunks),
    RestoreCheck(PassedChunks),
    RecodingAwaitsRestoreCheck,
    /// The job with this name is paused.
    RecodingPaused(&'static str),
    RecodingTargetOffline(DiskId),
    RecodingTargetFull {
        disk: DiskId,
        free: u64,
        needed: u64,
    },
    RecodingSearch,
}

/// The progress of a check.
#[derive(Clone, Copy, Debug)]
pub struct PassedChunks {
    pub done: u64,
    /// The chunks of the store, if they are counted.
    pub all: Option<u64>,
}

impl From<RepairObstacle> for ObstacleReport {
    fn from(obstacle: RepairObstacle) -> Self {
        let kind = match obstacle {
            RepairObstacle::NoPlacement(_) => ObstacleKind::NoPlacement,
            RepairObstacle::AwaitsUploads => ObstacleKind::AwaitsUploads,
            RepairObstacle::DiskSizesUnknown => ObstacleKind::DiskSizesUnknown,
            RepairObstacle::AwaitsRestoreCheck => ObstacleKind::AwaitsRestoreCheck,
            _ => ObstacleKind::Other,
        };
        let disk = match obstacle {
            RepairObstacle::TargetFull(disk)
            | RepairObstacle::TargetOffline(disk)
            | RepairObstacle::RebuildFailed(disk, _)
            | RepairObstacle::DiskStale(disk)
            | RepairObstacle::DiskLacksSegments(disk)
            | RepairObstacle::RecodingTargetOffline(disk)
            | RepairObstacle::RecodingTargetFull { disk, .. } => disk.to_string(),
            _ => String::new(),
        };
        Self {
            kind: kind.into(),
            disk,
            text: obstacle.to_string(),
        }
    }
}

impl fmt::Display for RepairObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MetadataDamaged(damage) => f.write_str(damage),
            Self::NoPlacement(error) => write!(f, "No slot can move: {error}. {}.", growth(*error)),
            Self::TargetFull(disk) => write!(f, "Disk {disk} has no free space for the slots that it should get. Add disks, or delete objects."),
            Self::TargetOffline(disk) => write!(f, "Slots wait for disk {disk}, which is offline. Bring it back, or declare it lost."),
            Self::RebuildFailed(disk, error) => write!(f, "A shard could not be rebuilt on disk {disk}, and will be tried again: {error}."),
            Self::AwaitsUploads => f.write_str("The moving slots are copied, and wait for the end of uploads that began before they moved."),
            Self::DiskSizesUnknown => f.write_str("Nothing is balanced until every disk has reported its size."),
            Self::DiskStale(disk) => write!(f, "Disk {disk} has gone back in time. Its shards do not count until it has been rechecked."),
            Self::DiskLacksSegments(disk) => write!(f, "Disk {disk} has missing or unreadable segments. Its shards do not count until it has been checked."),
            Self::AwaitsRestoreCheck => f.write_str("Nothing is balanced or released until the check after the restore has ended."),
            Self::UnheardDisks(disks) => write!(f, "The protection of the data is not known yet, because disks have not reported since a restart: {disks}. Ask again in a few seconds."),
            Self::UnverifiedChunks(chunks) => write!(f, "Damaged chunks that have not been verified yet may survive less than is shown: {chunks}."),
            Self::DiskChecks(disks, passed) => write!(f, "Disks that may have lost shards are still being checked, so the data may survive less than is shown: {disks}. The check {passed}."),
            Self::SuccessorSearch(passed) => write!(f, "The search for data that was re-encoded after the backup {passed}."),
            Self::RestoreCheck(passed) => write!(f, "The check after the restore {passed}."),
            Self::RecodingAwaitsRestoreCheck => f.write_str("Nothing is re-encoded until the check after the restore has ended."),
            Self::RecodingPaused(job) => write!(f, "Nothing is re-encoded while the job {job} is paused."),
            Self::RecodingTargetOffline(disk) => write!(f, "The re-encoding waits for disk {disk}, which is offline. Bring it back, or replace it."),
            Self::RecodingTargetFull { disk, free, needed } => write!(f, "The re-encoding waits for free space on disk {disk}, which has {} free and needs more than {}. Old shards are deleted after about two minutes; if it waits longer, add disks or delete objects.", size(*free), size(*needed)),
            Self::RecodingSearch => write!(f, "More data may lack the coding of its storage class, because the objects are still being searched. `cairn admin job show {CODING_CHANGE}` shows the search."),
        }
    }
}

impl fmt::Display for PassedChunks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let done = self.done;
        match self.all {
            Some(all) => write!(f, "has passed {done} of {} chunks", all.max(done)),
            None => write!(f, "has passed {done} chunks"),
        }
    }
}

/// What the cluster needs so that slots can be placed.
fn growth(error: PlacementError) -> &'static str {
    match error {
        PlacementError::TooFewDomains {
            level: DomainLevel::Node,
            ..
        } => "Add a machine",
        PlacementError::TooFewDomains {
            level: DomainLevel::Zone,
            ..
        } => "Add a machine in another zone",
        _ => "Add disks",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_names_its_disk_as_its_text_does() {
        let disk = DiskId([0xab; 16]);
        let report = ObstacleReport::from(RepairObstacle::DiskStale(disk));
        assert_eq!(report.disk, "ab".repeat(16));
        assert!(report.text.contains(&report.disk));
    }
}
