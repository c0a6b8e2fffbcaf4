//! Divides the file system of a disk among its uses, for `cairn admin space`.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use cairn_wire::metadata::DiskUsage;

use super::{MeasuredRoom, Volume};
use crate::settings::Settings;
use crate::tuning::KEEP_FREE_PERCENT;

/// The metadata is measured again when the files outside the segments have changed by this much, and by a twentieth of it.
const CHANGE_MIN: u64 = 1 << 20;
const CHANGE_DIVISOR: u64 = 20;
/// The unit of `st_blocks`.
const STAT_BLOCK_LEN: u64 = 512;

/// The last measurement of [`Settings::metadata_folders`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MetadataSize {
    bytes: u64,
    /// The bytes of all files outside the segments at that time.
    outside: u64,
    /// The part of `outside` that is no file, but that the file system keeps for itself or for root.
    withheld: u64,
}

impl Volume {
    /// Returns the size of the metadata beside this disk. An idle disk keeps its `last` size without any I/O.
    pub(super) fn metadata_size(&self, last: MetadataSize, outside: u64) -> MetadataSize {
        if outside.abs_diff(last.outside) < CHANGE_MIN.max(last.bytes / CHANGE_DIVISOR) {
            return last;
        }
        // A simulated disk has no directory.
        let directory = PathBuf::from(self.directory());
        let Some(parent) = directory.parent() else {
            return last;
        };
        let names = self.settings.metadata_folders.iter();
        let folders = names.map(|name| parent.join(name));
        let withheld = rustix::fs::statvfs(parent).map_or(0, |stat| {
            stat.f_bfree
                .saturating_sub(stat.f_bavail)
                .saturating_mul(stat.f_frsize)
        });
        MetadataSize {
            bytes: allocated_bytes(folders.collect()),
            outside,
            withheld,
        }
    }

    /// `device` has the measurements of all directories on the disk's device. They get equal parts of what they share.
    pub(crate) fn usage(&self, device: &[MeasuredRoom]) -> DiskUsage {
        let room = self.measured_room();
        let sum = |part: fn(&MeasuredRoom) -> u64| device.iter().map(part).sum::<u64>();
        let sharers = device.len().max(1) as u64;
        let own = sum(|room| room.allocated + room.metadata.bytes);
        let free = self.for_new_segments(room.space()) + sum(|room| room.unfilled_for_clients);
        let reserve = (room.free + sum(|room| room.unfilled)).saturating_sub(free);
        let usual = Settings {
            keep_free: KEEP_FREE_PERCENT,
            ..self.settings.clone()
        };
        DiskUsage {
            garbage: room.allocated.saturating_sub(room.live + room.unfilled),
            metadata: room.metadata.bytes,
            other_files: room
                .total
                .saturating_sub(room.free + own + room.metadata.withheld)
                / sharers,
            reserve: (reserve + room.metadata.withheld) / sharers,
            extra_reserve: reserve.saturating_sub(usual.headroom(room.total)) / sharers,
            free: free / sharers,
        }
    }
}

/// Adds up the files below some folders, without following symbolic links. Hard links count once.
fn allocated_bytes(mut pending: Vec<PathBuf>) -> u64 {
    let (mut bytes, mut seen) = (0, BTreeSet::new());
    while let Some(path) = pending.pop() {
        // A compaction can delete a file at any time.
        let Ok(found) = path.symlink_metadata() else {
            continue;
        };
        if seen.insert(found.ino()) {
            bytes += found.blocks() * STAT_BLOCK_LEN;
        }
        if found.is_dir() {
            let entries = path.read_dir().into_iter().flatten().flatten();
            pending.extend(entries.map(|entry| entry.path()));
        }
    }
    bytes
}
