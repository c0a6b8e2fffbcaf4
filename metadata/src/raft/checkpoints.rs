//! Decides when a checkpoint is due. It costs only the new tables, so the length of the log need not follow that of the
//! store.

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

/// How much the log has grown since the last checkpoint.
#[derive(Clone, Copy)]
pub(super) struct LogGrowth {
    pub(super) entries: u64,
    pub(super) segments: usize,
}

impl LogGrowth {
    pub(super) fn needs_checkpoint(self, settings: &RaftSettings, voters: usize) -> bool {
        // A single voter keeps the log of two checkpoints.
        let segments = if voters == 1 {
            settings.snapshot_segments.div_ceil(2)
        } else {
            settings.snapshot_segments
        };
        let has_many = settings.snapshot_entries > 0 && self.entries >= settings.snapshot_entries;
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

/// The bytes of tables that merges can replace between two checkpoints.
pub(super) fn replaced_len(checkpoint_len: u64) -> u64 {
    checkpoint_len.min(2 * GIB).max(checkpoint_len / 8)
}

/// Whether a log with this many segments may keep the entries after a snapshot that is being sent.
pub(super) fn may_wait_for_receiver(settings: &RaftSettings, segments: usize) -> bool {
    segments < settings.snapshot_segments.saturating_mul(LOG_FOR_RECEIVERS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_due_after_the_first_hour_and_then_daily() {
        let hours = |count: u64| Duration::from_secs(count * 3_600);
        assert!(!is_aged(None, u64::MAX, Duration::from_secs(3_599)));
        assert!(is_aged(None, 0, hours(1)));
        assert!(!is_aged(Some(5), CHECKPOINT_EVERY_MS + 4, hours(100)));
        assert!(is_aged(Some(5), CHECKPOINT_EVERY_MS + 5, hours(0)));
    }
}
