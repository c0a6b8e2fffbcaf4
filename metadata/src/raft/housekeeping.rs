//! Syncs the store, builds snapshots and purges the log, in the background.
//!
//! openraft does none of this by itself here, because it does not know which entries the store has synced and which
//! snapshots are good.

use cairn_model::planted::{Bug, planted};
use cairn_world::{Clock, buggify, is_shortage};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

use super::LogPosition;
use super::applier::blocking;
use super::checkpoints::{self, Activity, LogFactor, LogGrowth};
use super::healing::Healer;
use super::settings::{HOUSEKEEPING_EVERY, RaftSettings};
use super::stores::Stores;
use super::transport::Peers;
use super::types::Raft;
use crate::journal::Journal;
use crate::snapshot::SnapshotHandle;

/// Time from a failed snapshot to the next attempt.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(30);
/// How many snapshots a member keeps.
const SNAPSHOTS_KEPT: usize = 2;

/// How long after a checkpoint, and then how often, the space of the checkpoints is compared with that of the store.
const COMPARE_SPACE_EVERY: Duration = Duration::from_secs(30);

/// The same while the disk is short of room.
const COMPARE_SHORT_SPACE_EVERY: Duration = Duration::from_secs(5);

/// What the housekeeper remembers about snapshots.
#[derive(Default)]
struct Schedule {
    /// A failure moves this to a later time.
    not_before: Duration,
    /// The time of the last snapshot or comparison of space.
    compared: Duration,
    activity: Activity,
    /// The fewest segments that the log has had since the last snapshot.
    segments: usize,
    /// When the member started.
    started: Duration,
    /// The last applied entry in the previous round.
    applied: Option<LogPosition>,
}

pub(super) struct Housekeeper {
    pub(super) peers: Arc<Peers>,
    pub(super) raft: Raft,
    pub(super) journal: Journal,
    pub(super) stores: Arc<Stores>,
    pub(super) healer: Arc<Healer>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) settings: RaftSettings,
    pub(super) stop: watch::Receiver<bool>,
}

impl Housekeeper {
    /// Runs until it is stopped.
    pub(super) async fn run(mut self) {
        let mut last_sync = self.clock.monotonic();
        let mut schedule = Schedule {
            started: last_sync,
            ..Schedule::default()
        };
        loop {
            tokio::select! {
                () = self.clock.next_round(HOUSEKEEPING_EVERY) => {}
                // After the last entry, the sync and the checkpoints that give space back are still due.
                () = self.clock.sleep(COMPARE_SPACE_EVERY) => {}
                _ = self.stop.changed() => return,
            }
            if *self.stop.borrow() {
                return;
            }
            self.note_logged();
            self.sync(&mut last_sync).await;
            self.snapshot(&mut schedule).await;
            self.purge().await;
            if self.stores.failed() {
                // A merge may have met a damaged table.
                self.healer.heal().await;
            }
            if self.stores.failed() {
                // The next start decides whether the store can be used.
                let _ = self.raft.shutdown().await;
                return;
            }
        }
    }

    /// Passes on the lengths of the log and of the last snapshot. The next snapshot may be as long as both.
    pub(super) fn note_logged(&self) {
        self.stores.note_logged(self.journal.usage().live_len);
        self.journal.reserve_for(self.stores.shelf.newest_len());
    }

    /// The bytes of the log, in units of a full segment. The first files of a journal are shorter.
    fn log_segments(&self) -> usize {
        let len = self.journal.usage().live_len;
        usize::try_from(len.div_ceil(self.settings.journal.segment_len)).unwrap_or(usize::MAX)
    }

    async fn sync(&self, last: &mut Duration) {
        let (due, now) = (self.stores.unsynced(), self.clock.monotonic());
        if due == 0 {
            *last = now;
            return;
        }
        let waits = due < self.settings.sync_entries
            && now.saturating_sub(*last) < self.settings.sync_after;
        if (waits && !buggify("store-sync-early")) || buggify("store-sync-skipped") {
            return;
        }
        let stores = self.stores.clone();
        let sync = move || stores.sync().map_err(std::io::Error::other);
        match blocking(self.stores.inline, sync).await {
            Ok(()) => *last = now,
            Err(error) if is_shortage(&error) => {
                if now.saturating_sub(*last) >= self.settings.sync_after {
                    tracing::warn!(%error, "the store cannot be synced for now, so the log keeps its entries");
                    *last = now;
                }
            }
            Err(error) => tracing::error!(%error, "the store failed to sync"),
        }
    }

    /// Builds a snapshot if one is due.
    async fn snapshot(&self, schedule: &mut Schedule) {
        let segments = self.log_segments();
        schedule.segments = schedule.segments.min(segments);
        if self.clock.monotonic() < schedule.not_before {
            return;
        }
        let is_checkpoint = self.stores.makes_checkpoints();
        let grown = is_checkpoint.then_some(segments - schedule.segments);
        let is_aged = is_checkpoint && self.checkpoint_is_aged(schedule);
        let is_short = self.is_short_of_room().await;
        let factor = self.adapt_log(schedule, is_short);
        let is_due = is_aged || self.snapshot_is_due(grown, factor, is_short);
        if !is_due && !self.frees_space(schedule, is_short).await {
            return;
        }
        let stores = self.stores.clone();
        let build = move || {
            if !is_checkpoint && !stores.shelf.has_room(stores.shelf.newest_len()) {
                return Err(std::io::ErrorKind::StorageFull.into());
            }
            stores.prebuild()
        };
        let built = blocking(self.stores.inline, build).await;
        let now = self.clock.monotonic();
        if let Err(error) = built {
            if is_shortage(&error) {
                tracing::warn!(%error, "there is no free space for a snapshot, so the log cannot be purged");
            } else {
                tracing::error!(%error, "a snapshot could not be built");
            }
            schedule.not_before = now + SNAPSHOT_RETRY;
            return;
        }
        schedule.segments = segments;
        schedule.compared = now;
        self.stores.shelf.distrust_damaged();
        let _ = self.raft.trigger().snapshot().await;
    }

    /// Returns how long the log may become, and lets the journal keep the files for such a log while the store is busy.
    fn adapt_log(&self, schedule: &mut Schedule, is_short: bool) -> LogFactor {
        let now = self.clock.monotonic();
        let applied = self.stores.applied().map_or(0, |applied| applied.index);
        schedule.activity.note(applied, now);
        let factor = if is_short {
            LogFactor::USUAL
        } else {
            self.log_factor()
        };
        let LogFactor(times) = if schedule.activity.is_at_rest(now) {
            LogFactor::USUAL
        } else {
            factor
        };
        self.journal
            .keep_files(self.settings.journal.segments_kept * times);
        factor
    }

    fn log_factor(&self) -> LogFactor {
        LogFactor::of(&self.settings, self.stores.shelf.newest_len())
    }

    /// Whether a checkpoint is due because of its age. That is so only just after a change, because an idle store must not
    /// write.
    fn checkpoint_is_aged(&self, schedule: &mut Schedule) -> bool {
        let applied = self.stores.applied();
        if std::mem::replace(&mut schedule.applied, applied) == applied {
            return false;
        }
        let newest = self.stores.shelf.newest();
        let newest_ms = newest.and_then(|newest| Some(newest.manifest()?.origin.time_ms));
        let now_ms = checkpoints::time_of(self.stores.view().as_ref());
        let uptime = self.clock.monotonic().saturating_sub(schedule.started);
        checkpoints::is_aged(newest_ms, now_ms, uptime)
    }

    /// Removes a replaced store. Returns whether a new checkpoint would displace a file of rows, or a checkpoint with much that
    /// the store has dropped, or would free space on a full disk or in a store at rest.
    async fn frees_space(&self, schedule: &mut Schedule, is_short: bool) -> bool {
        let now = self.clock.monotonic();
        let pause = if is_short {
            COMPARE_SHORT_SPACE_EVERY
        } else {
            COMPARE_SPACE_EVERY
        };
        if now < schedule.compared + pause {
            return false;
        }
        schedule.compared = now;
        let snapshots = self.stores.shelf.snapshots();
        let older = snapshots.get(SNAPSHOTS_KEPT - 1);
        let is_behind = older.and_then(|older| older.meta().position) < self.stores.applied();
        let usage = self.journal.usage();
        let shortens_log = is_short && usage.live > 1 && is_behind;
        let can_settle = is_behind && schedule.activity.is_at_rest(now);
        let journal_len = usage.len;
        let settings = self.settings.clone();
        let stores = self.stores.clone();
        let compare = move || {
            if let Err(error) = stores.remove_replaced() {
                tracing::warn!(%error, "a replaced store could not be removed");
            }
            let len = stores
                .tables()
                .iter()
                .map(|table| table.size())
                .sum::<std::io::Result<u64>>()?;
            let is_wasteful = |snapshot: &SnapshotHandle| {
                // An engine without files has no length.
                snapshot.manifest().is_none()
                    || len > 0 && checkpoints::is_wasteful(snapshot.len(), len)
            };
            let keeps_too_much = || {
                let kept_len = journal_len + stores.shelf.tables_len();
                len > 0 && checkpoints::keeps_too_much(&settings, kept_len, len)
            };
            Ok(stores.makes_checkpoints()
                && (shortens_log
                    || snapshots.iter().any(is_wasteful)
                    || can_settle && keeps_too_much()))
        };
        blocking(self.stores.inline, compare).await.unwrap_or(false)
    }

    /// Whether clients may wait for space. Then every purged segment counts.
    async fn is_short_of_room(&self) -> bool {
        let shelf = self.stores.shelf.clone();
        let needed = self.settings.keep_free + self.stores.snapshot_expected();
        let measure = move || Ok(!shelf.has_room(needed));
        blocking(self.stores.inline, measure).await.unwrap_or(false)
    }

    /// `grown` has the new segments of the log if snapshots are checkpoints.
    fn snapshot_is_due(&self, grown: Option<usize>, factor: LogFactor, is_short: bool) -> bool {
        let Some(applied) = self.stores.applied() else {
            return false;
        };
        let newest = self.stores.shelf.newest();
        // A follower that is far behind needs a good snapshot.
        if newest.as_ref().is_some_and(SnapshotHandle::is_damaged) {
            return true;
        }
        let covered = newest
            .as_ref()
            .and_then(|snapshot| snapshot.meta().position);
        let since = applied
            .index
            .saturating_sub(covered.map_or(0, |at| at.index));
        let usage = self.journal.usage();
        if since > 0 && (usage.short_of_space || buggify("snapshot-now")) {
            return true;
        }
        if let Some(segments) = grown {
            let growth = LogGrowth {
                entries: since,
                segments,
            };
            // After the loss of a manifest, no snapshot may reach the log.
            let has_gap = covered < self.journal.state().purged;
            return has_gap
                || growth.needs_checkpoint(&self.settings, factor, self.raft.voter_ids().count());
        }
        // Wait until the log is twice as long as a file of rows. Writing a large state for a short log wears the disk out,
        // and costs up to a quarter of the processor time of small PUTs.
        let worth = newest.map_or(0, |snapshot| {
            2 * snapshot.len() / self.settings.journal.segment_len
        });
        let worth = if is_short {
            0
        } else {
            usize::try_from(worth).unwrap_or(usize::MAX)
        };
        let many = self.settings.snapshot_entries > 0
            && since >= self.settings.snapshot_entries
            && self.log_segments() > worth;
        let crowded = self.log_segments() > self.settings.snapshot_segments.max(worth);
        since > 0 && (many || crowded)
    }

    /// Purges entries that the store has synced, not merely applied.
    async fn purge(&self) {
        if planted(Bug::PurgeBeforePersist) {
            self.purge_applied();
        } else {
            self.purge_synced().await;
        }
    }

    async fn purge_synced(&self) {
        let shelf = self.stores.shelf.clone();
        let prune = move || Ok(shelf.prune(SNAPSHOTS_KEPT)?);
        if let Err(error) = blocking(self.stores.inline, prune).await {
            tracing::warn!(%error, "old snapshots could not be removed");
        }
        let mut snapshots = self.stores.shelf.snapshots();
        snapshots.retain(|snapshot| !snapshot.is_damaged());
        let voters = self.raft.voter_ids().count();
        let synced = self.stores.synced();
        let kept = if buggify("purge-to-the-limit") {
            0
        } else {
            self.settings.log_kept
        };
        let Some(mut upto) = purge_point(voters, &snapshots, synced, kept) else {
            return;
        };
        let usage = self.journal.usage();
        if !usage.short_of_space
            && self
                .log_factor()
                .may_wait_for_receiver(&self.settings, self.log_segments())
        {
            // Without the entries after its snapshot, a receiver would need the next one at once.
            let receivers = self.peers.receivers.recent(self.clock.monotonic());
            upto = receivers.into_iter().fold(upto, u64::min);
        }
        let purged = self.journal.state().purged;
        if purged.is_some_and(|purged| purged.index >= upto) {
            return;
        }
        if voters == 1 && !self.are_good(snapshots).await {
            return;
        }
        let _ = self.raft.trigger().purge_log(upto).await;
    }

    /// The planted bug: purges entries that are applied, though the store may not have synced them.
    fn purge_applied(&self) {
        let applied = self.stores.applied().map_or(0, |applied| applied.index);
        let upto = applied.saturating_sub(self.settings.log_kept);
        if let Some(upto) = self.journal.position(upto) {
            let _ = self.journal.purge(upto, Box::new(drop));
        }
    }

    /// Verifies both snapshots before the log is purged, because a single voter cannot get the entries from another
    /// one. The newest snapshot was verified when it was built. Tables are left to the scrub.
    async fn are_good(&self, snapshots: Vec<SnapshotHandle>) -> bool {
        let shelf = self.stores.clone();
        let check = move || {
            let just_read = snapshots
                .first()
                .is_some_and(SnapshotHandle::take_read_back);
            let kept = snapshots.iter().take(SNAPSHOTS_KEPT);
            for snapshot in kept.skip(usize::from(just_read)) {
                if let Err(error) = snapshot.check() {
                    if !is_shortage(&error) {
                        shelf.shelf.distrust(snapshot);
                    }
                    return Err(std::io::Error::other(error));
                }
            }
            Ok(())
        };
        match blocking(self.stores.inline, check).await {
            Ok(()) => true,
            Err(error) => {
                tracing::error!(%error, "a snapshot could not be verified, so the log is not purged");
                false
            }
        }
    }
}

/// The last index that may be purged. The store must have synced it, and a snapshot must cover it. A single voter needs
/// a second snapshot that covers it, because no other member could replace a damaged one. With more voters the last
/// `log_kept` entries stay for followers that are a little behind.
fn purge_point(
    voters: usize,
    newest_first: &[SnapshotHandle],
    synced: Option<LogPosition>,
    log_kept: u64,
) -> Option<u64> {
    let index = |at: usize| Some(newest_first.get(at)?.meta().position?.index);
    let covered = match voters {
        1 => index(SNAPSHOTS_KEPT - 1)?,
        _ => index(0)?.checked_sub(log_kept)?,
    };
    Some(covered.min(synced?.index))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::{Shelf, SnapshotMeta};
    use cairn_store::{MemoryStore, OrderedStore};
    use cairn_world::sim::SimDisk;

    fn at(index: u64) -> LogPosition {
        LogPosition {
            term: 1,
            leader: 1,
            index,
        }
    }

    #[test]
    fn only_synced_entries_below_a_snapshot_are_purged() {
        let shelf = Shelf::open(Arc::new(SimDisk::new(1)), "snapshots", [0; 16]).unwrap();
        let point = |voters, synced, kept| purge_point(voters, &shelf.snapshots(), synced, kept);
        assert_eq!(point(1, Some(at(500)), 0), None);
        let build = |index| {
            let meta = SnapshotMeta {
                position: Some(at(index)),
                ..SnapshotMeta::default()
            };
            shelf
                .build(&meta, MemoryStore::new().view().as_ref())
                .unwrap();
        };
        build(100);
        assert_eq!(
            point(1, Some(at(500)), 0),
            None,
            "a single voter needs a second snapshot"
        );
        assert_eq!(point(3, Some(at(500)), 0), Some(100));
        assert_eq!(point(3, Some(at(500)), 30), Some(70));
        assert_eq!(point(3, Some(at(500)), 101), None);
        assert_eq!(point(3, Some(at(60)), 30), Some(60));
        assert_eq!(point(3, None, 0), None);
        build(200);
        assert_eq!(point(1, Some(at(500)), 0), Some(100));
        assert_eq!(point(1, Some(at(99)), 0), Some(99));
        assert_eq!(point(1, None, 0), None);
    }
}
