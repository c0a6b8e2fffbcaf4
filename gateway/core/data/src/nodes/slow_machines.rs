//! Finds the machines for which uploads wait much longer than for the others. This module does no I/O.
//!
//! A machine cannot see that its network port is slow, so its callers judge. The machines of one chunk are compared with each
//! other, so overload or a slow port of the gateway makes none of them slow.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_model::{DiskId, NodeId};

/// A machine is late with a chunk if it takes this many times as long as the others, and at least [`LATE_BY`] longer.
const SLOWER_BY: u32 = 4;
const LATE_BY: Duration = Duration::from_millis(250);
/// A machine is slow if it was late with this many chunks in a row, over at least [`LATE_FOR`].
const LATE_CHUNKS: u32 = 3;
const LATE_FOR: Duration = Duration::from_secs(10);
/// How often a chunk is also sent to a slow machine, to see whether the machine has recovered.
const TRIAL_EVERY: Duration = Duration::from_secs(20);
/// A machine that was not late for this long is used again.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(60);

/// How long a chunk has waited for one of its disks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShardWait {
    pub(crate) node: NodeId,
    pub(crate) waited: Duration,
}

/// The chunks in a row with which a machine was late.
#[derive(Debug)]
struct LateChunks {
    count: u32,
    first: Duration,
    last: Duration,
    /// Much shorter chunks pass a slow link in time, and so prove nothing.
    telling_len: u64,
    tried: Duration,
    disks: BTreeSet<DiskId>,
}

impl LateChunks {
    fn is_slow(&self, now: Duration) -> bool {
        self.count >= LATE_CHUNKS
            && self.last >= self.first + LATE_FOR
            && now < self.last + FORGOTTEN_AFTER
    }
}

#[derive(Debug, Default)]
pub(crate) struct SlowMachines(BTreeMap<NodeId, LateChunks>);

impl SlowMachines {
    /// Compares the machines that have received a chunk of `length` bytes.
    pub(crate) fn note(
        &mut self,
        waits: impl Iterator<Item = ShardWait>,
        length: u64,
        now: Duration,
        disks_of: impl Fn(NodeId) -> BTreeSet<DiskId>,
    ) {
        self.0.retain(|_, late| now < late.last + FORGOTTEN_AFTER);
        // The quickest disk counts, because a single slow disk is judged by its own node.
        let mut machines = BTreeMap::new();
        for ShardWait { node, waited } in waits {
            let least = machines.entry(node).or_insert(waited);
            *least = waited.min(*least);
        }
        let mut sorted: Vec<Duration> = machines.values().copied().collect();
        sorted.sort_unstable();
        let usual = match sorted.as_slice() {
            [] | [_] => return,
            // One of two machines may be that of the gateway, which needs no network. So only known cases are followed up.
            [quicker, _] => {
                machines.retain(|node, _| self.0.get(node).is_some_and(|late| late.is_slow(now)));
                *quicker
            }
            all => all.get(all.len() / 2).copied().unwrap_or_default(),
        };
        for (node, waited) in machines {
            if waited >= (usual * SLOWER_BY).max(usual + LATE_BY) {
                let late = self.0.entry(node).or_insert_with(|| LateChunks {
                    count: 0,
                    first: now,
                    last: now,
                    telling_len: length / 2,
                    tried: now,
                    disks: disks_of(node),
                });
                late.count = late.count.saturating_add(1);
                (late.last, late.tried) = (now, now);
            } else if waited < (usual * SLOWER_BY / 2).max(usual + LATE_BY / 2)
                && self
                    .0
                    .get(&node)
                    .is_some_and(|late| length >= late.telling_len)
            {
                self.0.remove(&node);
            }
        }
    }

    pub(crate) fn has(&self, disk: DiskId, now: Duration) -> bool {
        self.0
            .values()
            .any(|late| late.is_slow(now) && late.disks.contains(&disk))
    }

    pub(crate) fn nodes(&self, now: Duration) -> impl Iterator<Item = NodeId> {
        self.0
            .iter()
            .filter(move |(_, late)| late.is_slow(now))
            .map(|(node, _)| *node)
    }

    /// Returns whether a chunk of this length should be sent to the slow machines too.
    pub(crate) fn take_trial(&mut self, length: u64, now: Duration) -> bool {
        let due = self.0.values_mut().find(|late| {
            late.is_slow(now) && length >= late.telling_len && now >= late.tried + TRIAL_EVERY
        });
        due.map(|late| late.tried = now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: u64 = 4 << 20;

    /// Writes a chunk every second. Two neighbours in `millis` are the disks of one machine. Returns the slow machines.
    fn write(
        slow: &mut SlowMachines,
        seconds: std::ops::Range<u64>,
        length: u64,
        millis: impl IntoIterator<Item = u64> + Copy,
    ) -> Vec<u64> {
        let end = Duration::from_secs(seconds.end);
        for second in seconds {
            let waits = (0..).zip(millis).map(|(disk, millis)| ShardWait {
                node: NodeId(disk / 2),
                waited: Duration::from_millis(millis),
            });
            slow.note(waits, length, Duration::from_secs(second), |_| {
                BTreeSet::new()
            });
        }
        slow.nodes(end).map(|node| node.0).collect()
    }

    #[test]
    fn a_slow_link_is_found_and_only_a_long_chunk_shows_its_recovery() {
        let (slow, braked) = (&mut SlowMachines::default(), [5, 5, 40, 40, 2_000, 2_000]);
        assert!(write(slow, 0..10, LONG, braked).is_empty());
        assert_eq!(write(slow, 10..12, LONG, braked), [2]);
        assert_eq!(write(slow, 12..20, 9_000, [5; 6]), [2]);
        assert_eq!(
            [20, 40, 41].map(|second| slow.take_trial(LONG, Duration::from_secs(second))),
            [false, true, false]
        );
        assert!(write(slow, 41..42, LONG, [40; 6]).is_empty());
    }

    #[test]
    fn overload_the_own_port_and_a_single_disk_make_no_machine_slow() {
        for millis in [
            [900, 900, 2_000, 2_000, 5_000, 5_000],
            [5, 5, 2_000, 2_000, 2_100, 2_100],
            [5, 5, 5, 5, 5, 2_000],
        ] {
            assert!(write(&mut SlowMachines::default(), 0..60, LONG, millis).is_empty());
        }
    }

    #[test]
    fn a_slow_machine_stays_slow_when_only_one_other_is_left() {
        let slow = &mut SlowMachines::default();
        assert!(write(slow, 0..20, LONG, [5, 5, 2_000, 2_000]).is_empty());
        assert_eq!(write(slow, 20..40, LONG, [5, 5, 2_000, 2_000, 5, 5]), [1]);
        assert_eq!(write(slow, 40..200, LONG, [5, 5, 2_000, 2_000]), [1]);
        assert!(write(slow, 200..201, LONG, [5, 5, 40, 40]).is_empty());
    }
}
