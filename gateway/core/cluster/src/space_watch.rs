//! The bound on the space that deleted data may take while a backup or another site still needs it.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_wire::metadata::StatusAnswer;

use crate::is_ready;

/// Decides when a hold must be given up so that the disks do not fill.
///
/// A fixed threshold would prevent every hold in a store that is always nearly full. So a disk is short of space if less than
/// a tenth of it is free and the free space has halved under the hold, or if less than a hundredth is free.
#[derive(Debug, Default)]
pub struct SpaceWatch {
    /// The free bytes of each disk when it was first seen.
    first_free: BTreeMap<Bytes, u64>,
}

impl SpaceWatch {
    /// Returns the directory of a disk that needs the space that the hold takes.
    pub fn short_disk<'a>(&mut self, status: &'a StatusAnswer) -> Option<&'a str> {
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
        short
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::{DiskStatus, NodeStatus};

    use super::*;

    fn status(free: u64) -> StatusAnswer {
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
            ..StatusAnswer::default()
        }
    }

    #[test]
    fn a_hold_ends_when_it_threatens_to_fill_a_disk() {
        for (first_free, free, is_short) in [
            (900, 100, false),
            (900, 99, true),
            // This store was nearly full before the hold.
            (60, 30, false),
            (60, 29, true),
            (0, 0, true),
        ] {
            let mut watch = SpaceWatch::default();
            watch.short_disk(&status(first_free));
            let found = watch.short_disk(&status(free)).is_some();
            assert_eq!(found, is_short, "{first_free} {free}");
        }
    }
}
