//! The state of a node's disks, for heartbeats and administration. Nothing here waits for a disk:
//! one that hangs must not delay the heartbeats of its node.

use cairn_model::DiskId;

use super::{OpenDisk, StorageNode};
use crate::background::ScrubReport;
use crate::settings::Drive;

/// The state of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// The disk accepts reads and writes.
    Ready,
    /// A write or a sync failed. The disk is read-only until the node is restarted.
    Failed(String),
    /// The disk could not be opened.
    NotOpened(String),
}

/// The status of one disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskStatus {
    /// The position of the disk in the list given to [`StorageNode::open`].
    pub position: usize,
    /// The disk's id, if it could be read.
    pub disk: Option<DiskId>,
    /// The state of the disk.
    pub state: DiskState,
}

/// The state of an open disk and its free space, for heartbeats.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskReport {
    /// The disk's id.
    pub disk: DiskId,
    /// Bytes available to client writes, about one second ago. It is 0 if the disk failed.
    pub free: u64,
    /// The total size in bytes.
    pub total: u64,
    /// The state of the disk.
    pub state: DiskState,
    /// The disk durably refuses writes of generations before this one.
    pub fenced: u16,
    /// Not 0 if the disk was opened after a crash or with a segment missing, so that shards may be
    /// lost. The metadata leader then checks whether all shards are still there. Each such opening
    /// uses another number.
    pub doubt: u64,
    /// The data directory, because operators identify drives by it. It is empty in simulation.
    pub directory: String,
    /// The state of scrubbing.
    pub scrub: ScrubReport,
}

impl OpenDisk {
    fn state(&self) -> DiskState {
        match self.volume.fault() {
            Some(fault) => DiskState::Failed(fault.to_owned()),
            None => DiskState::Ready,
        }
    }
}

impl StorageNode {
    /// Returns the status of all disks, in the order in which they were given.
    #[must_use]
    pub fn disks(&self) -> Vec<DiskStatus> {
        let mut all: Vec<DiskStatus> = self
            .unopened
            .iter()
            .map(|(position, why)| DiskStatus {
                position: *position,
                disk: None,
                state: DiskState::NotOpened(why.clone()),
            })
            .collect();
        all.extend(self.disks.iter().map(|(id, disk)| DiskStatus {
            position: disk.position,
            disk: Some(*id),
            state: disk.state(),
        }));
        all.sort_by_key(|status| status.position);
        all
    }

    /// Reports all open disks with the free space that was last measured. This does no I/O and does
    /// not block, except with [`Drive::Inline`], where no background thread measures the free
    /// space.
    #[must_use]
    pub fn report(&self) -> Vec<DiskReport> {
        let report = |(id, disk): (&DiskId, &std::sync::Arc<OpenDisk>)| {
            let volume = &disk.volume;
            if volume.settings.drive == Drive::Inline {
                volume.measure_space();
            }
            let (free, total) = volume.measured_space();
            let state = disk.state();
            DiskReport {
                disk: *id,
                free: if state == DiskState::Ready { free } else { 0 },
                total,
                state,
                fenced: volume.fenced(),
                doubt: volume.doubt,
                directory: volume.directory(),
                scrub: disk.maintenance.scrub_report(),
            }
        };
        self.disks.iter().map(report).collect()
    }
}
