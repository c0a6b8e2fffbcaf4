//! Reviews the evidence about all disks of a node every second.
//!
//! A disk that hangs or is slow is reported as unresponsive, so it does not count as protection and is drained like a
//! disk that is away. Its calls are refused only where all threads that could serve them are stuck. A frozen file
//! system thus still serves reads, and a slow disk still serves what no other disk can.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_wire::metadata::DiskKind;
use cairn_world::lock;
use cairn_world::slowness::Pace;

use super::reopen::DiskSlot;
use super::{OpenDisk, StorageNode};
use crate::activity::{Evidence, TICK};
use crate::settings::Drive;

impl StorageNode {
    /// Reviews the disks for as long as the future is polled.
    pub(super) async fn watch(&self) {
        // Without threads, every operation ends before anything else can run.
        if self.settings.drive == Drive::Inline {
            return;
        }
        loop {
            self.clock.tick(TICK).await;
            self.review();
        }
    }

    /// Judges all disks. It must be called once a second, and never waits for a disk.
    pub fn review(&self) {
        self.review_openings();
        let (slots, kinds) = (self.slots(), self.notes().kinds);
        let look = |slot: &DiskSlot| {
            slot.activity.tick();
            (kinds.get(&slot.id()).copied(), slot.activity.evidence())
        };
        let all: Vec<_> = slots.iter().map(|slot| look(slot)).collect();
        // A disk that has failed does nothing, which says nothing about its machine.
        let working: Vec<_> = slots.iter().map(|slot| slot.working_disk()).collect();
        let mut needs_probes = false;
        for (place, (slot, (kind, own))) in slots.iter().zip(&all).enumerate() {
            let mut others: Vec<&Evidence> = Vec::new();
            for (other_place, ((other_kind, other), disk)) in all.iter().zip(&working).enumerate() {
                let is_faster_kind = *other_kind == Some(DiskKind::Ssd) && kind != other_kind;
                if other_place != place && !is_faster_kind && disk.is_some() {
                    others.push(other);
                }
            }
            needs_probes |= slot.review(own, &others) != Pace::Normal;
        }
        for disk in working.iter().flatten() {
            if let Some(threads) = &disk.threads {
                threads.set_probing(needs_probes);
            }
        }
    }
}

impl DiskSlot {
    fn working_disk(&self) -> Option<Arc<OpenDisk>> {
        let disk = self.open_disk().ok()?;
        disk.volume.fault().is_none().then_some(disk)
    }

    fn review(&self, own: &Evidence, others: &[&Evidence]) -> Pace {
        let now = self.clock.monotonic();
        let mut isolation = lock(&self.isolation);
        let before = isolation.reason(now);
        let pace = isolation.review(own, others, now);
        let (after, is_hung) = (isolation.reason(now), isolation.is_hung());
        drop(isolation);
        let (disk, directory) = (self.id(), self.directory.as_str());
        if before.is_some() != after.is_some() {
            self.state_changed.notify_one();
        }
        match (before, after) {
            (None, Some(why)) => tracing::error!(%disk, directory, why, "the disk is isolated"),
            (Some(_), None) => tracing::info!(%disk, directory, "the disk responds again"),
            _ => {}
        }
        if let Ok(disk) = self.open_disk() {
            let is_waiting = own.waited() > TICK;
            disk.is_waiting.store(is_waiting, Ordering::Relaxed);
            disk.shed_calls(is_hung);
            disk.volume.windows.tick();
        }
        pace
    }
}

impl OpenDisk {
    /// Ends the calls that wait behind a hung operation, and refuses further ones, so that their memory is freed. The
    /// operations themselves keep their reservations and their volume, so they harm nothing if they continue later.
    fn shed_calls(&self, is_hung: bool) {
        let Some(threads) = &self.threads else {
            return;
        };
        threads.readers.shed_if_stuck(is_hung);
        threads.repair_reader.shed_if_stuck(is_hung);
        let are_writers_stuck = threads.writers.shed_if_stuck(is_hung);
        let is_volume_stuck = self.volume.is_stuck();
        self.volume
            .shed_writes(is_hung && (are_writers_stuck || is_volume_stuck));
    }
}
