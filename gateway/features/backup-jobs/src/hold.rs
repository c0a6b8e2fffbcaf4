//! The hold, with which a backup delays the deletion of chunks, and the bound on the space that it may take.
//!
//! The leader's side is `backup_holds` in `metadata/maintenance`.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_service::cluster::is_ready;
use cairn_wire::metadata::StatusAnswer;

/// What the names of the holds begin with. The name of the job follows.
pub const HOLDS: &str = "backups/holds/";

/// Holds every chunk that loses its last reference from now on.
pub(crate) async fn place(service: &Service, job: &str) -> Result<(), S3Error> {
    let session = service.enter().await?;
    let name = format!("{HOLDS}{job}");
    service.documents.overwrite(&name, &session.id()).await
}

/// Removes the hold of a job, if it has one.
pub(crate) async fn remove(service: &Service, job: &str) -> Result<(), S3Error> {
    match service
        .documents
        .read::<u64>(&format!("{HOLDS}{job}"))
        .await?
    {
        Some(hold) => service.documents.delete(&hold).await,
        None => Ok(()),
    }
}

/// Decides when a hold must be given up so that the disks do not fill.
///
/// A fixed threshold would prevent backups of a store that is always nearly full. So a disk is short of space if less than
/// a tenth of it is free and the free space has halved under the hold, or if less than a hundredth is free.
#[derive(Debug, Default)]
pub(crate) struct SpaceWatch {
    /// The free bytes of each disk when it was first seen.
    first_free: BTreeMap<Bytes, u64>,
}

impl SpaceWatch {
    /// Returns the directory of a disk that needs the space of the garbage.
    pub(crate) fn short_disk<'a>(&mut self, status: &'a StatusAnswer) -> Option<&'a str> {
        let mut short = None;
        for node in &status.nodes {
            let disks = node.disks.iter();
            for disk in disks.filter(|disk| is_ready(node, disk) == Some(true)) {
                let first = self.first_free.entry(disk.disk.clone());
                let has_halved = disk.free < *first.or_insert(disk.free) / 2;
                if disk.free < disk.total / 100 || (has_halved && disk.free < disk.total / 10) {
                    short = Some(disk.directory.as_str());
                }
            }
        }
        let has_garbage = status.work.as_ref().is_none_or(|work| work.condemned > 0);
        short.filter(|_| has_garbage)
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::{DiskStatus, NodeStatus, WorkStatus};

    use super::*;

    fn status(free: u64, condemned: u64) -> StatusAnswer {
        let disk = DiskStatus {
            free,
            total: 1_000,
            ready: true,
            directory: "/mnt/disk1".to_owned(),
            ..DiskStatus::default()
        };
        StatusAnswer {
            nodes: vec![NodeStatus {
                disks: vec![disk],
                ..NodeStatus::default()
            }],
            work: Some(WorkStatus {
                condemned,
                ..WorkStatus::default()
            }),
            ..StatusAnswer::default()
        }
    }

    #[test]
    fn a_hold_ends_when_its_garbage_threatens_to_fill_a_disk() {
        for (first_free, free, condemned, is_short) in [
            (900, 100, 7, false),
            (900, 99, 7, true),
            (900, 99, 0, false),
            // This store was nearly full before the backup.
            (60, 30, 7, false),
            (60, 29, 7, true),
            (0, 0, 0, false),
            (0, 0, 1, true),
        ] {
            let mut watch = SpaceWatch::default();
            watch.short_disk(&status(first_free, 0));
            let found = watch.short_disk(&status(free, condemned)).is_some();
            assert_eq!(found, is_short, "{first_free} {free} {condemned}");
        }
    }
}
