//! Decides when a checkpoint is due.
//!
//! A checkpoint copies only the new tables. But with scattered keys, merges replace tables all over a large store, so frequent
//! checkpoints would copy nearly everything that merges write. The log of a large store therefore grows longer while it is
//! busy, and a store at rest takes the checkpoints that give this space back.

use cairn_model::format_version::LEVEL_OF_CHECKPOINTS;
use cairn_model::limits::{GIB, KIB};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::{ClusterKey, CountersKey};
use cairn_store::View;
use std::time::Duration;

use super::settings::RaftSettings;

/// The log may become this many times as long as usual for a member that receives a snapshot.
const LOG_FOR_RECEIVERS: usize = 3;

/// The state-machine time after which the next change causes a checkpoint.
const CHECKPOINT_EVERY_MS: u64 = 24 * 3_600_000;
/// The same for a member without a checkpoint, in its own running time.
const FIRST_CHECKPOINT_AFTER: Duration = Duration::from_secs(3_600);

/// A store is at rest if it applies fewer entries than this in this time. Its own upkeep causes a few.
const AT_REST: (u64, Duration) = (100, Duration::from_secs(30));

/// Whether the cluster has the feature level of checkpoints.
pub(super) fn has_level(view: &dyn View) -> bool {
    let row = view.get(&ClusterKey.encode()).ok().flatten();
    let row = row.and_then(|row| ClusterKey::decode_row(&row).ok());
    row.is_some_and(|row| row.has_level(LEVEL_OF_CHECKPOINTS))
}

/// The state-machine time; 0 if there is none.
pub(super) fn time_of(view: &dyn View) -> u64 {
    let row = view.get(&CountersKey.encode()).ok().flatten();
    let row = row.and_then(|row| CountersKey::decode_row(&row).ok());
    row.map_or(0, |row| row.time_ms)
}

/// How many times as long as usual the log may become.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogFactor(pub(super) usize);

impl LogFactor {
    pub(super) const USUAL: Self = Self(1);

    /// Lets the log become as long as the newest checkpoint.
    pub(super) fn of(settings: &RaftSettings, checkpoint_len: u64) -> Self {
        let times = checkpoint_len / usual_log_len(settings).max(1);
        let times = usize::try_from(times).unwrap_or(usize::MAX);
        Self(times.min(settings.log_factor_max).max(1))
    }

    fn segments(self, settings: &RaftSettings) -> usize {
        settings.snapshot_segments.saturating_mul(self.0)
    }

    /// Whether a log with this many segments may keep the entries after a snapshot that is being sent.
    pub(super) fn may_wait_for_receiver(self, settings: &RaftSettings, segments: usize) -> bool {
        segments < self.segments(settings).saturating_mul(LOG_FOR_RECEIVERS)
    }
}

fn usual_log_len(settings: &RaftSettings) -> u64 {
    (settings.snapshot_segments as u64).saturating_mul(settings.journal.segment_len)
}

/// When a store was last busy.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Activity {
    applied: u64,
    time: Duration,
}

impl Activity {
    pub(super) fn note(&mut self, applied: u64, now: Duration) {
        if applied.saturating_sub(self.applied) >= AT_REST.0 {
            *self = Self { applied, time: now };
        }
    }

    pub(super) fn is_at_rest(self, now: Duration) -> bool {
        now.saturating_sub(self.time) >= AT_REST.1
    }
}

/// How much the log has grown since the last checkpoint.
#[derive(Clone, Copy)]
pub(super) struct LogGrowth {
    pub(super) entries: u64,
    pub(super) segments: usize,
}

impl LogGrowth {
    pub(super) fn needs_checkpoint(
        self,
        settings: &RaftSettings,
        factor: LogFactor,
        voters: usize,
    ) -> bool {
        // A single voter keeps the log of two checkpoints.
        let segments = if voters == 1 {
            factor.segments(settings).div_ceil(2)
        } else {
            factor.segments(settings)
        };
        let entries = settings.snapshot_entries.saturating_mul(factor.0 as u64);
        let has_many = entries > 0 && self.entries >= entries;
        has_many || self.entries > 0 && self.segments >= segments
    }
}

/// Whether a store with little traffic needs a checkpoint. Without one, a damaged table can be rebuilt only from a log in
/// which every entry since the first day is intact.
pub(super) fn is_aged(newest_ms: Option<u64>, now_ms: u64, uptime: Duration) -> bool {
    match newest_ms {
        Some(newest_ms) => now_ms.saturating_sub(newest_ms) >= CHECKPOINT_EVERY_MS,
        None => uptime >= FIRST_CHECKPOINT_AFTER,
    }
}

/// Whether a checkpoint keeps so much more than the store that it should be replaced.
pub(super) fn is_wasteful(checkpoint_len: u64, store_len: u64) -> bool {
    checkpoint_len > store_len + store_len / 16 + 512 * KIB
}

/// Whether the checkpoints and the log of a store at rest, which have `kept_len` bytes together, should be replaced.
pub(super) fn keeps_too_much(settings: &RaftSettings, kept_len: u64, store_len: u64) -> bool {
    // The log goes on growing while a checkpoint is made.
    let log_len = usual_log_len(settings).saturating_add(usual_log_len(settings) / 4);
    is_wasteful(kept_len.saturating_sub(log_len), store_len)
}

/// The bytes of tables that merges can replace between two checkpoints.
pub(super) fn replaced_len(checkpoint_len: u64) -> u64 {
    checkpoint_len.min(2 * GIB).max(checkpoint_len / 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_between_checkpoints_follows_the_store_up_to_its_limit() {
        let mut settings = RaftSettings::new([0; 16], 1);
        settings.log_factor_max = 4;
        let usual = usual_log_len(&settings);
        for (store_len, times) in [(0, 1), (2 * usual - 1, 1), (3 * usual, 3), (u64::MAX, 4)] {
            let factor = LogFactor::of(&settings, store_len);
            let is_due = |entries, segments, voters| {
                LogGrowth { entries, segments }.needs_checkpoint(&settings, factor, voters)
            };
            let entries = 100_000 * times as u64;
            assert!(is_due(entries, 0, 3) && !is_due(entries - 1, 0, 3));
            assert!(is_due(1, 8 * times, 3) && !is_due(1, 8 * times - 1, 3));
            assert!(is_due(1, 4 * times, 1) && !is_due(1, 4 * times - 1, 1));
        }
    }

    #[test]
    fn a_store_at_rest_keeps_one_copy_of_its_tables_and_the_usual_log() {
        let settings = RaftSettings::new([0; 16], 1);
        let (usual, store) = (usual_log_len(&settings), 4 * GIB);
        assert!(!keeps_too_much(&settings, store + usual, store));
        assert!(keeps_too_much(&settings, store + 4 * usual, store));
        assert!(keeps_too_much(&settings, store * 5 / 4, store));
        assert!(!keeps_too_much(&settings, usual + 2 * KIB, KIB));
    }

    #[test]
    fn a_checkpoint_is_due_after_the_first_hour_and_then_daily() {
        let hours = |count: u64| Duration::from_secs(count * 3_600);
        assert!(!is_aged(None, u64::MAX, Duration::from_secs(3_599)));
        assert!(is_aged(None, 0, hours(1)));
        assert!(!is_aged(Some(5), CHECKPOINT_EVERY_MS + 4, hours(100)));
        assert!(is_aged(Some(5), CHECKPOINT_EVERY_MS + 5, hours(0)));
    }
}
