//! The state of a node's disks, for heartbeats and administration. Nothing here waits for a disk:
//! one that hangs must not delay the heartbeats of its node.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_model::DiskId;
use cairn_wire::metadata::DiskUsage;
use cairn_world::{Clock, lock};

use super::isolation::Delay;
use super::reopen::{DiskSlot, SlotState};
use super::{OpenDisk, StorageNode};
use crate::background::ScrubReport;
use crate::settings::Drive;
use crate::volume::MeasuredRoom;

/// The longest time between two reports about the disks.
const REPORT_EVERY: Duration = Duration::from_secs(2);
/// The shortest time before a report that a refused upload causes. A full disk can refuse thousands in a second.
const REFUSAL_REPORT_PAUSE: Duration = Duration::from_millis(100);

/// The state of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// The disk accepts reads and writes.
    Ready,
    /// A write, a sync or the index failed. The disk is read-only, or closed while it is opened again.
    Failed(String),
    /// The disk hangs or is slow. It serves the calls that it can.
    Unresponsive(String),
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
    /// What else the file system holds.
    pub usage: DiskUsage,
    /// The bytes of other files, if they have left no space for clients.
    pub filled_with: Option<u64>,
    /// The state of the disk.
    pub state: DiskState,
    /// Whether a failed disk only refuses writes.
    pub is_read_only: bool,
    /// How a ready disk stalls, if it is slow but has no other disks to be compared with.
    pub slowness: Option<String>,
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

impl DiskSlot {
    fn disk_state(&self, state: &SlotState) -> DiskState {
        let disk = match state {
            SlotState::Open(disk) => disk,
            SlotState::Closed(report) => return report.state.clone(),
        };
        if let Some(fault) = disk.volume.fault() {
            return DiskState::Failed(fault.to_owned());
        }
        let reason = lock(&self.isolation).reason(self.clock.monotonic());
        reason.map_or(DiskState::Ready, DiskState::Unresponsive)
    }
}

impl OpenDisk {
    /// `device` has the measurements of all directories on the disk's device.
    pub(super) fn report(&self, state: DiskState, device: &[MeasuredRoom]) -> DiskReport {
        let volume = &self.volume;
        let room = volume.measured_room();
        let free = volume.measured_for_clients();
        DiskReport {
            disk: volume.id(),
            free: if state == DiskState::Ready { free } else { 0 },
            total: room.total,
            usable: usable(device, volume.settings.headroom(room.total)),
            used: room.live,
            usage: volume.usage(device),
            filled_with: volume.filled_with(device),
            state,
            is_read_only: false,
            slowness: None,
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
        let mut all: Vec<DiskStatus> = lock(&self.left_out)
            .iter()
            .map(|(position, left_out)| DiskStatus {
                position: *position,
                disk: None,
                state: DiskState::NotOpened(left_out.why.clone()),
            })
            .collect();
        all.extend(self.slots().iter().map(|slot| DiskStatus {
            position: slot.position,
            disk: Some(slot.id()),
            state: slot.disk_state(&slot.state()),
        }));
        all.sort_by_key(|status| status.position);
        all
    }

    /// The directories that the node was given and has not opened, each with the reason.
    pub(crate) fn left_out(&self) -> Vec<(String, String)> {
        let all = lock(&self.left_out).clone().into_values();
        all.map(|one| (one.directory, one.why)).collect()
    }

    /// Reports all open disks with the free space that was last measured. This does no I/O and does
    /// not block, except with [`Drive::Inline`], where no background thread measures the free
    /// space.
    #[must_use]
    pub fn report(&self) -> Vec<DiskReport> {
        if self.settings.drive == Drive::Inline {
            self.measure_room();
        }
        self.last_report()
    }

    /// Waits until the disks have to be reported again. A change of state is reported at once, so that the status does not
    /// count a disk as protection while it lists the fault of that disk. A refused upload is reported too, so that the status
    /// does not show space that is gone. Only one task may wait.
    pub async fn until_report_is_due(&self, clock: &dyn Clock) {
        let earliest = clock.monotonic() + REFUSAL_REPORT_PAUSE;
        tokio::select! {
            biased;
            () = self.state_changed.notified() => {}
            () = self.upload_refused.notified() => {
                clock.sleep(earliest.saturating_sub(clock.monotonic())).await;
            }
            () = clock.tick(REPORT_EVERY) => {}
        }
    }

    pub(super) fn last_report(&self) -> Vec<DiskReport> {
        let report = |slot: &DiskSlot| {
            let state = slot.state();
            match &state {
                SlotState::Open(disk) => {
                    let report = disk.report(slot.disk_state(&state), &self.device_of(disk));
                    let warning = lock(&slot.isolation).warning;
                    DiskReport {
                        is_read_only: slot.is_read_only.load(Ordering::Relaxed),
                        slowness: warning.map(Delay::describe),
                        ..report
                    }
                }
                SlotState::Closed(report) => DiskReport::clone(report),
            }
        };
        self.slots().iter().map(|slot| report(slot)).collect()
    }

    /// Measures the room of all disks now, for the next report. This function blocks.
    pub fn measure_room(&self) {
        for disk in self.open_disks() {
            disk.volume.measure_space();
        }
    }

    /// See [`DiskReport::filled_with`].
    pub(super) fn filled_with(&self, disk: &OpenDisk) -> Option<u64> {
        disk.volume.filled_with(&self.device_of(disk))
    }

    /// The last measurements of all directories on the device of a disk.
    fn device_of(&self, disk: &OpenDisk) -> Vec<MeasuredRoom> {
        let notes = lock(&self.notes);
        let Some(device) = notes.shared.get(&disk.volume.id()) else {
            return vec![disk.volume.measured_room()];
        };
        let sharers = notes.shared.iter().filter(|(_, other)| *other == device);
        let open = sharers.filter_map(|(id, _)| self.disk(*id).ok());
        open.map(|disk| disk.volume.measured_room()).collect()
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
