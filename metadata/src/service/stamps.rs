//! Reads the clocks and the time of the store for the decisions of [`ClockWatch`].

use cairn_maintenance::replica::LeaderClock;
use cairn_model::limits;
use cairn_rpc::MetadataError;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::CountersKey;
use cairn_wire::commands::TimeNeed;
use cairn_wire::metadata::ClockStatus;
use cairn_world::{WallMillis, lock};

use super::Metadata;
use crate::dating::{ClockWatch, StampDecision, TimeReading};

impl Metadata {
    /// Decides about the stamp of a new entry.
    pub(super) async fn stamp(&self, need: TimeNeed) -> Result<StampDecision, MetadataError> {
        let wall_ms = self.agreed_wall()?;
        let passes = |watch: &mut ClockWatch| watch.passes(need, wall_ms);
        if lock(&self.clock_watch).as_mut().is_some_and(passes) {
            return Ok(StampDecision::Propose(wall_ms));
        }
        let mut now = self.read_time(wall_ms);
        if now.store_ms != 0 && now.store_ms.abs_diff(wall_ms) > limits::CLOCK_JUMP_MAX_MS {
            // A new leader may not have applied the latest entries yet.
            drop(Box::pin(self.view_for(None)).await?);
            now = self.read_time(self.agreed_wall()?);
        }
        Ok(self.with_watch(now, |watch| watch.decide(need)))
    }

    /// Looks at the clock for the planner. Returns `None` while the other voters do not confirm it.
    pub(super) fn leader_clock(&self) -> Option<LeaderClock> {
        let now = self.read_time(self.agreed_wall().ok()?);
        Some(self.with_watch(now, |watch| LeaderClock {
            steady_ms: watch.steady_ms(),
            accepts_alone: watch.accepts_alone(),
            status: watch.status(),
        }))
    }

    /// The other voters have not confirmed this reading, so it is not remembered.
    pub(super) fn clock_status(&self) -> ClockStatus {
        let now = self.read_time(self.clock.wall());
        let mut watch = lock(&self.clock_watch).unwrap_or_else(|| ClockWatch::new(now));
        watch.see(now);
        watch.status()
    }

    fn with_watch<T>(&self, now: TimeReading, ask: impl FnOnce(&mut ClockWatch) -> T) -> T {
        let mut watch = lock(&self.clock_watch);
        let watch = watch.get_or_insert_with(|| ClockWatch::new(now));
        watch.see(now);
        ask(watch)
    }

    /// The wall clock, if it agrees with those of the other voters.
    fn agreed_wall(&self) -> Result<WallMillis, MetadataError> {
        match self.host.stamp() {
            Ok(stamp) => Ok(stamp),
            Err(error) if self.host.is_leader() => {
                Err(MetadataError::Unavailable(error.to_string()))
            }
            Err(_) => Err(self.not_leader()),
        }
    }

    fn read_time(&self, wall_ms: WallMillis) -> TimeReading {
        // A store that cannot read this row applies no entry either, and reports that itself.
        let row = self.host.stale_view().get(&CountersKey.encode());
        let row = row.ok().flatten();
        let counters = row.and_then(|value| CountersKey::decode_row(&value).ok());
        let counters = counters.unwrap_or_default();
        TimeReading {
            wall_ms,
            monotonic: self.clock.monotonic(),
            is_synchronised: self.clock.is_synchronised(),
            store_ms: counters.time_ms,
            is_suspended: counters.clock_suspended,
        }
    }
}
