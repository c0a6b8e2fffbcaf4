//! The settings of the shard store.

use std::time::Duration;

use cairn_model::limits;

use crate::tuning::{
    FILES_OPEN, KEEP_FREE_PERCENT, KEEP_FREE_PERCENT_MAX, KEEP_FREE_SEGMENTS, RECENT_RECORDS,
    SCRUB_PERIOD, SCRUB_PERIOD_MAX, SCRUB_PERIOD_MIN, SEGMENT_UNITS_MIN, UNIT_U64,
};

/// What runs the background steps and commits of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drive {
    /// The node's own threads: readers, writers, a committer and a background thread for each disk.
    Threads,
    /// The calling thread. Each call returns when its work is complete. Simulations use this.
    Inline,
}

/// The settings of a node's shard store. They apply to all of its disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The length of a segment in bytes, a multiple of 4 KiB. A segment must be able to hold the
    /// longest record.
    pub segment_len: u64,
    /// Whether the space of a segment is reserved when it is created. Otherwise it is a sparse file.
    pub preallocates: bool,
    /// The percentage of the file system that client writes leave free, at most 50. At least two
    /// segments are always left free, because deletes, compaction and repair need them to free
    /// space.
    pub keep_free: u8,
    /// The most bytes that client writes leave free, whatever `keep_free` and the length of segments ask for.
    pub headroom_max: u64,
    /// The folders beside the folder of a disk whose files are reported as metadata, and not as files of other programs.
    pub metadata_folders: &'static [&'static str],
    /// Reader threads per disk.
    pub readers: usize,
    /// The number to which they grow on a disk that serves concurrent reads quickly.
    pub readers_max: usize,
    /// Threads per disk that write large records.
    pub writers: usize,
    /// The bytes for the uploads to one disk. The more uploads share them, the shorter are their writes.
    pub upload_memory: u64,
    /// The bytes for the direct reads of one disk. Further downloads use the page cache.
    pub download_memory: usize,
    /// The uploads that can be open on one disk. Further ones are refused.
    pub open_uploads: usize,
    /// Sealed segments per disk whose files stay open.
    pub open_segments: usize,
    /// Recently read records per disk whose places stay in memory.
    pub recent_records: usize,
    /// The shortest pause of the background thread between two steps of scrubbing.
    pub maintenance_pause: Duration,
    /// The time within which every record is verified, from 1 to 365 days.
    pub scrub_period: Duration,
    /// The longest time between two scrub steps of 4 MiB each on an idle disk. The steps follow
    /// faster if the period requires it. With `None` the disk is scrubbed on request only.
    pub scrub_pause: Option<Duration>,
    /// Whether the node uses threads.
    pub drive: Drive,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            segment_len: 256 << 20,
            preallocates: true,
            keep_free: KEEP_FREE_PERCENT,
            headroom_max: u64::MAX,
            metadata_folders: &[],
            readers: 4,
            readers_max: 32,
            writers: 3,
            upload_memory: u64::MAX,
            download_memory: 64 << 20,
            open_uploads: limits::UPLOADS_MAX,
            open_segments: FILES_OPEN,
            recent_records: RECENT_RECORDS,
            maintenance_pause: Duration::from_millis(20),
            scrub_period: SCRUB_PERIOD,
            scrub_pause: Some(Duration::from_millis(200)),
            drive: Drive::Threads,
        }
    }
}

/// An invalid setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// `segment_len` is not a multiple of 4 KiB, is too short, or has 2^32 units or more.
    #[error("segment_len must be a multiple of 4096 from 64 KiB to 16 TiB")]
    SegmentLen,
    /// `keep_free` is more than half of the disk.
    #[error("keep_free must be from 0 to 50 percent")]
    KeepFree,
    /// `scrub_period` is too short or too long.
    #[error("scrub_period must be from 1 to 365 days")]
    ScrubPeriod,
    /// The number of reader or writer threads is 0 or too large.
    #[error("readers and writers must be from 1 to 64")]
    Threads,
}

impl Settings {
    /// Settings for simulations and tests: short segments and no threads.
    #[must_use]
    pub fn inline(segment_len: u64) -> Self {
        Self {
            segment_len,
            drive: Drive::Inline,
            ..Self::default()
        }
    }

    /// Validates all settings.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn check(&self) -> Result<(), SettingsError> {
        let units = self.segment_len / UNIT_U64;
        if !self.segment_len.is_multiple_of(UNIT_U64)
            || units < u64::from(SEGMENT_UNITS_MIN)
            || u32::try_from(units).is_err()
        {
            return Err(SettingsError::SegmentLen);
        }
        if self.keep_free > KEEP_FREE_PERCENT_MAX {
            return Err(SettingsError::KeepFree);
        }
        if !(SCRUB_PERIOD_MIN..=SCRUB_PERIOD_MAX).contains(&self.scrub_period) {
            return Err(SettingsError::ScrubPeriod);
        }
        if !(1..=64).contains(&self.readers) || !(1..=64).contains(&self.writers) {
            return Err(SettingsError::Threads);
        }
        Ok(())
    }

    /// The bytes that client writes leave free on a file system of `total` bytes.
    #[must_use]
    pub fn headroom(&self, total: u64) -> u64 {
        let share = total / 100 * u64::from(self.keep_free);
        let wanted = share.max(KEEP_FREE_SEGMENTS * self.segment_len);
        wanted.min(self.headroom_max)
    }

    /// The bytes that repair leaves free too, a quarter of the headroom. They are reserved for the
    /// metadata, which may be on one of these disks. Small objects are stored there and can still
    /// be written for a while after the disks are full.
    #[must_use]
    pub fn metadata_room(&self, total: u64) -> u64 {
        self.headroom(total) / 4
    }

    /// The length of a segment in units.
    pub(crate) fn segment_units(&self) -> u32 {
        u32::try_from(self.segment_len / UNIT_U64).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_fine() {
        assert_eq!(Settings::default().check(), Ok(()));
        assert_eq!(Settings::inline(64 << 10).check(), Ok(()));
    }

    #[test]
    fn impossible_settings_are_refused() {
        for bad in [0, 4_096, 65_537, 1 << 62] {
            assert_eq!(
                Settings::inline(bad).check(),
                Err(SettingsError::SegmentLen)
            );
        }
        let greedy = Settings {
            keep_free: 51,
            ..Settings::default()
        };
        assert_eq!(greedy.check(), Err(SettingsError::KeepFree));
        for days in [0, 366] {
            let settings = Settings {
                scrub_period: Duration::from_secs(days * 86_400),
                ..Settings::default()
            };
            assert_eq!(settings.check(), Err(SettingsError::ScrubPeriod));
        }
        let idle = Settings {
            readers: 0,
            ..Settings::default()
        };
        assert_eq!(idle.check(), Err(SettingsError::Threads));
    }

    #[test]
    fn a_share_is_left_free_and_never_less_than_two_segments() {
        let settings = |keep_free| Settings {
            keep_free,
            ..Settings::default()
        };
        assert_eq!(settings(5).headroom(100 << 30), 5 << 30);
        assert_eq!(settings(50).headroom(100 << 30), 50 << 30);
        assert_eq!(settings(0).headroom(100 << 30), 512 << 20);
        assert_eq!(settings(5).headroom(1 << 30), 512 << 20);
        assert_eq!(settings(5).headroom(0), 512 << 20);
    }
}
