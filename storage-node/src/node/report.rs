//! The state of a node's disks, for heartbeats and administration. Nothing here waits for a disk:
//! one that hangs must not delay the heartbeats of its node.

use std::collections::BTreeMap;

use cairn_model::DiskId;

use super::reopen::SlotState;
use super::{OpenDisk, StorageNode};
use crate::background::ScrubReport;
use crate::settings::Drive;
use crate::volume::MeasuredRoom;

/// The state of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// The disk accepts reads and writes.
    Ready,
    /// A write, a sync or the index failed. The disk is read-only until the node is restarted, or closed while its index
    /// is rebuilt.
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
    /// The bytes that shards can use: the size without the headroom, the metadata and other files. It
    /// stays the same while the disk fills. Directories on one device have equal parts. It is at least 1.
    pub usable: u64,
    /// The bytes of the live records.
    pub used: u64,
    /// The state of the disk.
    pub state: DiskState,
    /// The disk durably refuses writes of generations before this one.
    pub fenced: u16,
    /// Not 0 if the disk was opened after a crash, with a segment missing, or is stale, so that shards may be
    /// lost. The metadata leader then checks whether all shards are still there. Each such opening
    /// uses another number.
    pub doubt: u64,
    /// Whether the counter of the disk still has to be compared with the metadata, which reveals a rollback.
    pub is_unconfirmed: bool,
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

    /// `device` has the measurements of all directories on the disk's device, if there are several.
    pub(super) fn report(&self, id: DiskId, device: Option<&[MeasuredRoom]>) -> DiskReport {
        let volume = &self.volume;
        let own = [volume.measured_room()];
        let [room] = own;
        let free = volume.measured_for_clients();
        let state = self.state();
        DiskReport {
            disk: id,
            free: if state == DiskState::Ready { free } else { 0 },
            total: room.total,
            usable: usable(device.unwrap_or(&own), volume.settings.headroom(room.total)),
            used: room.live,
            state,
            fenced: volume.fenced(),
            // This comes before the doubt, which the comparison may raise.
            is_unconfirmed: volume.check_deletion().is_err(),
            doubt: volume.doubt(),
            directory: volume.directory(),
            scrub: self.maintenance.scrub_report(),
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
        all.extend(self.disks.iter().map(|(id, slot)| DiskStatus {
            position: slot.position,
            disk: Some(*id),
            state: match slot.state() {
                SlotState::Open(disk) => disk.state(),
                SlotState::Closed(report) => report.state,
            },
        }));
        all.sort_by_key(|status| status.position);
        all
    }

    /// Reports all open disks with the free space that was last measured. This does no I/O and does
    /// not block, except with [`Drive::Inline`], where no background thread measures the free
    /// space.
    #[must_use]
    pub fn report(&self) -> Vec<DiskReport> {
        for disk in self.open_disks() {
            if disk.volume.settings.drive == Drive::Inline {
                disk.volume.measure_space();
            }
        }
        let shared = self.shared_devices();
        let reports = self.disks.iter().map(|(id, slot)| match slot.state() {
            SlotState::Open(disk) => {
                let device = self.notes.shared.get(id).and_then(|name| shared.get(name));
                disk.report(*id, device.map(Vec::as_slice))
            }
            SlotState::Closed(report) => *report,
        });
        reports.collect()
    }

    /// Measures the room of all disks now, for the next report. This function blocks.
    pub fn measure_room(&self) {
        for disk in self.open_disks() {
            disk.volume.measure_space();
        }
    }

    /// The last measurements of the directories on each device that has several.
    fn shared_devices(&self) -> BTreeMap<&String, Vec<MeasuredRoom>> {
        let mut devices: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for disk in self.open_disks() {
            if let Some(device) = self.notes.shared.get(&disk.volume.id()) {
                let directories = devices.entry(device).or_default();
                directories.push(disk.volume.measured_room());
            }
        }
        devices
    }
}

/// The usable room of each of the directories of one device. They get equal parts of all of it. If each kept what it has
/// written, one with more slots would get a higher weight, and then even more slots.
fn usable(directories: &[MeasuredRoom], headroom: u64) -> u64 {
    let Some(first) = directories.first() else {
        return 1;
    };
    let allocated: u64 = directories.iter().map(|room| room.allocated).sum();
    // A scan does not see the holes of a segment, so `allocated` can be too high.
    let device = allocated.saturating_add(first.free).min(first.total);
    // A heartbeat with 0 comes from a node that does not measure this.
    (device.saturating_sub(headroom) / directories.len() as u64).max(1)
}
