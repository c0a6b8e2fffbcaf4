//! Remembers how long disks took to answer as sources. This module does no I/O.
//!
//! The shards of a lost disk have their sources on some disks more often than on others, and clients use some disks more
//! than others. The busiest disk would set the pace of the whole repair, although a rebuild seldom needs all its sources.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_model::DiskId;

use crate::tuning::READ_TIME_KEPT;

#[derive(Clone, Copy, Debug)]
struct LastRead {
    took: Duration,
    ended_at: Duration,
}

/// The duration of the last read from each disk.
#[derive(Debug, Default)]
pub(super) struct ReadTimes(BTreeMap<DiskId, LastRead>);

impl ReadTimes {
    pub(super) fn note(&mut self, disk: DiskId, took: Duration, now: Duration) {
        let ended_at = now;
        self.0.insert(disk, LastRead { took, ended_at });
    }

    /// The position of the disk in `chosen` that is better replaced by `spare`: the slowest one, if that is slower than
    /// the spare. A disk that has not been read lately counts as fast, so it is tried again.
    pub(super) fn slowest(&self, chosen: &[DiskId], spare: DiskId, now: Duration) -> Option<usize> {
        let time = |disk: &DiskId| {
            let last = self.0.get(disk);
            let last = last.filter(|last| now < last.ended_at + READ_TIME_KEPT);
            last.map_or(Duration::ZERO, |last| last.took)
        };
        let times = chosen.iter().map(time).enumerate();
        let (position, longest) = times.max_by_key(|(_, took)| *took)?;
        (longest > time(&spare)).then_some(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_disk_gives_way_to_a_faster_spare_until_its_time_is_old() {
        let [fast, medium, slow, unknown] = [1, 2, 3, 4].map(|name| DiskId([name; 16]));
        let now = Duration::from_secs(100);
        let mut times = ReadTimes::default();
        for (disk, millis) in [(fast, 8), (medium, 20), (slow, 90)] {
            times.note(disk, Duration::from_millis(millis), now);
        }
        assert_eq!(times.slowest(&[slow, fast], medium, now), Some(0));
        assert_eq!(times.slowest(&[fast, medium], unknown, now), Some(1));
        assert_eq!(times.slowest(&[fast, medium], slow, now), None);
        let later = now + READ_TIME_KEPT;
        assert_eq!(times.slowest(&[slow, fast], medium, later), None);
    }
}
