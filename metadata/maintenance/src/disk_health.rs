//! Says from the heartbeats which disks work, and since when the others do not. This module does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_model::{DiskId, limits};
use cairn_wire::metadata::{Disk, DiskCondition, DiskStatus};

use crate::placement::disk_id;

/// A disk that has not been reported for so long is away.
const SILENT: Duration = Duration::from_millis(limits::NODE_SILENT_MS);

/// The state of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskHealth {
    /// It works.
    Ready {
        /// Its room for more shards, if its node reports that.
        free: Option<u64>,
    },
    /// Its node has not had the time to report to this replica, which has waited this long.
    Unheard(Duration),
    /// Its node does not report, has started without it, or reports that it hangs or is slow. It last worked this long
    /// ago.
    Silent(Duration),
    /// Its node reports that it does not work. It last did this long ago.
    Failed(Duration),
    /// Like `Failed`, but the disk serves reads.
    ReadOnly(Duration),
}

impl DiskHealth {
    /// How long the disk has been away. `None` if it is not known to be.
    pub fn away_for(self) -> Option<Duration> {
        match self {
            Self::Silent(time) | Self::Failed(time) | Self::ReadOnly(time) => Some(time),
            Self::Ready { .. } | Self::Unheard(_) => None,
        }
    }
}

/// The states of the disks of a cluster.
pub type HealthMap = BTreeMap<DiskId, DiskHealth>;

#[derive(Clone, Copy, Debug)]
struct Seen {
    /// When the disk last worked, or when this replica began to wait for it.
    ready_at: Duration,
    reported_at: Option<Duration>,
    is_ready: bool,
    condition: DiskCondition,
    free: Option<u64>,
}

impl Seen {
    fn waited_for(since: Duration) -> Self {
        Self {
            ready_at: since,
            reported_at: None,
            is_ready: false,
            condition: DiskCondition::Normal,
            free: None,
        }
    }
}

/// What this replica has heard of each disk.
#[derive(Debug, Default)]
pub struct HeardDisks {
    seen: BTreeMap<DiskId, Seen>,
    /// The start of this replica, until it is first asked. Disks that join later are waited for from then on.
    started: Option<Duration>,
}

impl HeardDisks {
    /// Begins to wait for reports at `now`.
    pub fn new(now: Duration) -> Self {
        Self {
            seen: BTreeMap::new(),
            started: Some(now),
        }
    }

    /// Notes the report of a node.
    pub fn note(&mut self, disks: &[DiskStatus], now: Duration) {
        for status in disks {
            let has_room = self.seen.len() < 2 * limits::DISKS_MAX;
            let disk = disk_id(&status.disk);
            let Some(disk) = disk.filter(|disk| has_room || self.seen.contains_key(disk)) else {
                continue;
            };
            let seen = self.seen.entry(disk).or_insert(Seen::waited_for(now));
            seen.reported_at = Some(now);
            seen.is_ready = status.ready;
            seen.condition = status.condition();
            seen.free = (status.usable != 0).then(|| status.usable.saturating_sub(status.used));
            if status.ready {
                seen.ready_at = now;
            }
        }
    }

    /// The state of each member. `node_reported_at` gives the time of a node's last report.
    pub fn health(
        &mut self,
        members: &[Disk],
        node_reported_at: impl Fn(u64) -> Option<Duration>,
        now: Duration,
    ) -> HealthMap {
        let since = self.started.take().unwrap_or(now);
        let mut all = HealthMap::new();
        for member in members {
            let Some(disk) = disk_id(&member.disk) else {
                continue;
            };
            let seen = self.seen.entry(disk).or_insert(Seen::waited_for(since));
            let away = now.saturating_sub(seen.ready_at);
            let is_fresh = (seen.reported_at).is_some_and(|at| now.saturating_sub(at) < SILENT);
            let is_left_out = node_reported_at(member.node) > seen.reported_at;
            let health = if is_left_out || (!is_fresh && away >= SILENT) {
                DiskHealth::Silent(away)
            } else if !is_fresh {
                DiskHealth::Unheard(away)
            } else if seen.is_ready {
                DiskHealth::Ready { free: seen.free }
            } else if seen.condition == DiskCondition::Unresponsive {
                // A stall often passes, so the disk is not drained at once.
                DiskHealth::Silent(away)
            } else if seen.condition == DiskCondition::ReadOnly {
                DiskHealth::ReadOnly(away)
            } else {
                DiskHealth::Failed(away)
            };
            all.insert(disk, health);
        }
        if self.seen.len() >= 2 * limits::DISKS_MAX {
            self.seen.retain(|disk, _| all.contains_key(disk));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISK: DiskId = DiskId([1; 16]);

    fn secs(secs: u64) -> Duration {
        Duration::from_secs(secs)
    }

    fn report(heard: &mut HeardDisks, ready: bool, at: u64) {
        let status = DiskStatus {
            disk: DISK.0.to_vec().into(),
            ready,
            usable: 100,
            used: 30,
            ..DiskStatus::default()
        };
        heard.note(&[status], secs(at));
    }

    fn health(heard: &mut HeardDisks, node_at: Option<u64>, now: u64) -> DiskHealth {
        let member = Disk {
            disk: DISK.0.to_vec().into(),
            ..Disk::default()
        };
        heard.health(&[member], |_| node_at.map(secs), secs(now))[&DISK]
    }

    #[test]
    fn a_disk_is_away_since_it_last_worked() {
        let mut heard = HeardDisks::new(secs(100));
        assert_eq!(health(&mut heard, None, 105), DiskHealth::Unheard(secs(5)));
        assert_eq!(health(&mut heard, None, 130), DiskHealth::Silent(secs(30)));
        report(&mut heard, true, 131);
        let ready = DiskHealth::Ready { free: Some(70) };
        assert_eq!(health(&mut heard, Some(131), 140), ready);
        let silent = DiskHealth::Silent(secs(10));
        assert_eq!(health(&mut heard, Some(131), 141), silent);
        report(&mut heard, false, 150);
        let failed = DiskHealth::Failed(secs(20));
        assert_eq!(health(&mut heard, Some(150), 151), failed);
    }

    #[test]
    fn a_disk_that_hangs_is_away_like_a_silent_one() {
        let mut heard = HeardDisks::new(secs(0));
        report(&mut heard, true, 5);
        let hung = DiskStatus {
            disk: DISK.0.to_vec().into(),
            condition: DiskCondition::Unresponsive.into(),
            ..DiskStatus::default()
        };
        heard.note(&[hung], secs(7));
        assert_eq!(health(&mut heard, Some(7), 8), DiskHealth::Silent(secs(3)));
    }

    #[test]
    fn a_disk_that_its_node_no_longer_reports_is_away_at_once() {
        let mut heard = HeardDisks::new(secs(0));
        report(&mut heard, true, 5);
        assert_eq!(health(&mut heard, Some(6), 7), DiskHealth::Silent(secs(2)));
    }
}
