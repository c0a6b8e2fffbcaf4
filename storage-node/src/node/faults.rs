//! Names the faulty disks of a node for the status.

use cairn_model::DiskId;
use cairn_world::{Fault, FaultKind, FaultSource, lock};

use super::{DiskReport, DiskState, StorageNode};

impl FaultSource for StorageNode {
    fn faults(&self) -> Vec<Fault> {
        let left_out = lock(&self.left_out).clone().into_values();
        let left_out = left_out.map(|one| Fault {
            kind: FaultKind::ShardDisk,
            part: one.directory,
            problem: format!("the directory is not in use, so its shards cannot be read: {}", one.why),
            remedy: "Check the disk and its mount point. Cairn takes the directory back when it works again. If the disk is permanently gone, follow the runbook \"Replace a failed disk\"".to_owned(),
        });
        let (reports, slots) = (self.last_report(), self.slots());
        reports
            .iter()
            .filter_map(of_open_disk)
            .chain(left_out)
            .chain(slots.iter().filter_map(|slot| slot.source.index.fault()))
            .collect()
    }
}

fn of_open_disk(report: &DiskReport) -> Option<Fault> {
    let directory = report.directory.as_str();
    let directory = directory.strip_suffix("/shards").unwrap_or(directory);
    let (problem, remedy) = match (&report.state, report.filled_with) {
        (DiskState::Ready, None) => (
            format!("{}. Its data can still be read", report.slowness.as_ref()?),
            "Check the disk and the kernel log, and whether the disk is overloaded".to_owned(),
        ),
        (DiskState::Ready, Some(others)) => (
            format!(
                "other files and the metadata take {} of its {} MiB, so it takes no new shards once its open segments are full. Its data can still be read",
                others >> 20,
                report.total >> 20
            ),
            "Delete other files from its file system. Cairn then writes to the disk again"
                .to_owned(),
        ),
        (DiskState::Failed(why) | DiskState::NotOpened(why), _) => (
            format!("{why}. The disk takes no writes, and its shards do not count as protection"),
            check_the_disk(report.disk),
        ),
        (DiskState::Unresponsive(why), _) => (
            format!("{why}. Its shards do not count as protection"),
            check_the_disk(report.disk),
        ),
    };
    Some(Fault {
        kind: FaultKind::ShardDisk,
        part: directory.to_owned(),
        problem,
        remedy,
    })
}

fn check_the_disk(disk: DiskId) -> String {
    format!(
        "Check the disk and the kernel log. Cairn takes the disk back when it works again, and waits longer each time that it fails. If it is permanently gone, run `cairn admin disk lost {disk}`"
    )
}
