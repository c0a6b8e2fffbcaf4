//! Reads the clocks and the time of the store for the decisions of [`ClockWatch`].

use cairn_maintenance::replica::LeaderClock;
use cairn_model::{NodeId, limits};
use cairn_rpc::MetadataError;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::CountersKey;
use cairn_wire::Codec as _;
use cairn_wire::commands::TimeNeed;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{ClockStatus, ExpireLeases};
use cairn_world::{WallMillis, lock};

use super::{Metadata, propose_error};
use crate::dating::{ClockWatch, Releases, StampDecision, TimeReading};

impl Metadata {
    /// Decides about the stamp of a new entry, and brings the time of an idle store close to it.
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
        let (decision, watch) = self.with_watch(now, |watch| (watch.decide(need), *watch));
        if let StampDecision::Propose(stamp_ms) = decision {
            let steps = watch.steps_to(stamp_ms);
            if !steps.is_empty() {
                Box::pin(self.pass_idle_time(steps)).await?;
            }
        }
        Ok(decision)
    }

    /// Proposes an entry with each stamp. These entries only end the leases that are due by then.
    async fn pass_idle_time(&self, steps: Vec<WallMillis>) -> Result<(), MetadataError> {
        // The first of many concurrent commands does the work.
        let _alone = self.passing_idle_time.lock().await;
        for stamp_ms in steps {
            if stamp_ms > self.read_time(stamp_ms).store_ms {
                let command = Command::ExpireLeases(ExpireLeases {});
                let entry = self.entry(stamp_ms, 0, 0, command).to_bytes();
                self.host.propose(entry).await.map_err(propose_error)?;
            }
        }
        Ok(())
    }

    /// Looks at the clock for the planner. Returns `None` while the other voters do not confirm it.
    pub(super) fn leader_clock(&self) -> Option<LeaderClock> {
        let now = self.read_time(self.agreed_wall().ok()?);
        let releases = self.releases();
        Some(self.with_watch(now, |watch| LeaderClock {
            needs_entry: watch.needs_entry(releases),
            steady_ms: watch.steady_ms(),
            accepts_alone: watch.accepts_alone(),
            status: watch.status(),
        }))
    }

    fn releases(&self) -> Releases {
        let mut voters = self.host.members().voters.into_iter();
        if voters.any(|voter| self.builds.runs_other_release(NodeId(voter.id))) {
            Releases::Mixed
        } else {
            Releases::Same
        }
    }

    /// The other voters may not have confirmed this reading, so it is not remembered. A clock that they have outvoted dates
    /// nothing, and so says nothing about the store.
    pub(super) fn clock_status(&self) -> ClockStatus {
        let wall_ms = self.host.stamp();
        let now = self.read_time(wall_ms.unwrap_or_else(|_| self.host.voter_time().wall_ms));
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
