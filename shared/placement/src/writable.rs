//! Decides whether a chunk can be written, and finds a partition that takes it.
//!
//! Uploads, health checks, `ok-to-stop`, the capacity and the planner all ask [`writable`]. A store takes uploads if any
//! partition does, because an upload searches all partitions before it fails.

use cairn_model::{Coding, Incarnation};

use crate::table::{PartitionRow, PartitionTable};

/// What a row can promise for a write at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Writable {
    /// Too few disks are up. The write must not be acknowledged with less.
    No,
    /// Enough disks are up for an acknowledgement. The remaining shards are missing until a repair.
    MeetsAckRule,
    /// All shards can be written.
    FullyUp,
}

/// What a disk does with its shard of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShardState {
    /// The disk stores the shard, or would store it.
    Stored,
    /// The disk works, but is full or has not responded yet.
    Missing,
    /// The disk is offline, faulty or lastingly slow.
    Offline,
}

/// The acknowledgement rule. `shards` has the failure domain and the state of each slot of a partition, of which the coding
/// uses the first k + m. A domain may have `per_domain` slots.
///
/// With one shard per domain, [`Coding::ack_shards`] domains must store a shard. With several, k shards must remain without
/// any one domain. While a whole domain is offline, k + 1 shards suffice.
#[must_use]
pub fn writable<Domain: Ord>(
    coding: Coding,
    per_domain: usize,
    shards: impl IntoIterator<Item = (Domain, ShardState)>,
) -> Writable {
    let mut shards: Vec<_> = shards.into_iter().take(coding.shards()).collect();
    if shards.len() < coding.shards() {
        return Writable::No;
    }
    shards.sort_unstable();
    let count = |shards: &[(Domain, ShardState)], wanted| {
        shards.iter().filter(|(_, state)| *state == wanted).count()
    };
    let domains = || shards.chunk_by(|a, b| a.0 == b.0);
    let stored = count(&shards, ShardState::Stored);
    let by_domain = domains().map(|domain| count(domain, ShardState::Stored));
    let is_enough = if per_domain == 1 {
        by_domain.filter(|stored| *stored > 0).count() >= coding.ack_shards()
    } else {
        stored > coding.data()
            && (stored - by_domain.max().unwrap_or(0) >= coding.data()
                || domains().any(|domain| count(domain, ShardState::Offline) == domain.len()))
    };
    if !is_enough {
        Writable::No
    } else if stored == shards.len() {
        Writable::FullyUp
    } else {
        Writable::MeetsAckRule
    }
}

/// Chooses the first stamp with a partition that is fully up. If there is none, it is the first
/// stamp that can be acknowledged, or `None` (status 503).
///
/// It takes stamps until one partition is fully up, so the caller must bound the iterator. The
/// other stamps are spent, because counters are never reused.
pub fn draw_by(
    table: &PartitionTable,
    stamps: impl IntoIterator<Item = Incarnation>,
    judge: impl Fn(&PartitionRow) -> Writable,
) -> Option<(Incarnation, Writable)> {
    let mut fallback = None;
    for stamp in stamps {
        let (_, row) = table.row_of(stamp);
        match judge(row) {
            Writable::FullyUp => return Some((stamp, Writable::FullyUp)),
            Writable::MeetsAckRule if fallback.is_none() => {
                fallback = Some((stamp, Writable::MeetsAckRule));
            }
            Writable::MeetsAckRule | Writable::No => {}
        }
    }
    fallback
}

/// The number of stamps with which [`draw_by`] almost surely finds one of the best partitions, however few they are. It is 0
/// if no partition accepts a write. This looks at every row.
#[must_use]
pub fn draws_by(table: &PartitionTable, judge: impl Fn(&PartitionRow) -> Writable) -> u32 {
    /// The best partitions are all missed with a probability of e^-12.
    const HITS_EXPECTED: usize = 12;
    let all: Vec<Writable> = table.rows().iter().map(judge).collect();
    let Some(best) = all.iter().max().filter(|best| **best != Writable::No) else {
        return 0;
    };
    let count = all.iter().filter(|row| *row == best).count();
    u32::try_from(HITS_EXPECTED * all.len() / count).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Slot;
    use cairn_model::{DiskId, SessionId};
    use std::collections::BTreeSet;

    /// Judges a row in which each disk is a failure domain.
    fn writable(row: &PartitionRow, up: &BTreeSet<DiskId>, coding: Coding) -> Writable {
        let state = |disk| {
            if up.contains(&disk) {
                ShardState::Stored
            } else {
                ShardState::Offline
            }
        };
        super::writable(
            coding,
            1,
            row.slots
                .iter()
                .map(|slot| (slot.write_disk(), state(slot.write_disk()))),
        )
    }

    #[test]
    fn an_acknowledged_chunk_survives_any_machine_unless_one_is_offline_already() {
        use ShardState::{Missing, Offline, Stored};
        for number in 0..3_usize.pow(9) {
            let states: Vec<_> = (0..9)
                .map(|shard| [Stored, Missing, Offline][number / 3_usize.pow(shard) % 3])
                .collect();
            let stored_without = |machine| {
                (0..9)
                    .filter(|shard| shard / 3 != machine && states[*shard] == Stored)
                    .count()
            };
            let expected = (0..3).all(|machine| stored_without(machine) >= 5)
                || (0..3).any(|machine| {
                    states[3 * machine..][..3] == [Offline; 3] && stored_without(machine) == 6
                });
            let verdict = super::writable(
                Coding::new(5, 4).unwrap(),
                3,
                (0..9).map(|shard| (shard / 3, states[shard])),
            );
            assert_eq!(verdict != Writable::No, expected, "{states:?}");
        }
    }

    fn disk(number: u8) -> DiskId {
        DiskId([number; 16])
    }

    fn row(disks: &[u8]) -> PartitionRow {
        let slots = disks.iter().map(|number| Slot::at(disk(*number))).collect();
        PartitionRow { epoch: 1, slots }
    }

    fn up(disks: impl IntoIterator<Item = u8>) -> BTreeSet<DiskId> {
        disks.into_iter().map(disk).collect()
    }

    #[test]
    fn the_ack_rule_decides() {
        use Writable::{FullyUp, MeetsAckRule, No};
        let coding = Coding::new(4, 2).unwrap();
        let row = row(&[0, 1, 2, 3, 4, 5]);
        assert_eq!(writable(&row, &up(0..6), coding), FullyUp);
        assert_eq!(writable(&row, &up(1..6), coding), MeetsAckRule);
        assert_eq!(writable(&row, &up(2..6), coding), No);
        assert_eq!(writable(&row, &up([0, 2, 3, 4, 9, 8]), coding), No);
    }

    #[test]
    fn without_parity_every_disk_is_needed() {
        let coding = Coding::new(2, 0).unwrap();
        assert_eq!(
            writable(&row(&[0, 1]), &up(0..2), coding),
            Writable::FullyUp
        );
        assert_eq!(writable(&row(&[0, 1]), &up(0..1), coding), Writable::No);
    }

    #[test]
    fn copies_use_the_first_slots_only() {
        let copies = Coding::new(4, 2).unwrap().copies();
        let row = row(&[0, 1, 2, 3, 4, 5]);
        assert_eq!(writable(&row, &up(0..3), copies), Writable::FullyUp);
        assert_eq!(writable(&row, &up(1..6), copies), Writable::MeetsAckRule);
        assert_eq!(writable(&row, &up(2..6), copies), Writable::No);
    }

    #[test]
    fn a_row_with_too_few_slots_takes_nothing() {
        let coding = Coding::new(4, 2).unwrap();
        assert_eq!(writable(&row(&[0, 1, 2]), &up(0..6), coding), Writable::No);
    }

    #[test]
    fn a_moving_slot_is_written_at_its_new_place() {
        let coding = Coding::new(1, 1).unwrap();
        let mut row = row(&[0, 1]);
        row.slots[1].next = Some(disk(2));
        assert_eq!(writable(&row, &up([0, 2]), coding), Writable::FullyUp);
        assert_eq!(writable(&row, &up([0, 1]), coding), Writable::No);
    }

    fn stamps() -> impl Iterator<Item = Incarnation> {
        (0..).map(|counter| Incarnation {
            group: 1,
            generation: 1,
            session: SessionId(1),
            counter,
        })
    }

    #[test]
    fn enough_draws_find_the_only_partition_with_room() {
        let coding = Coding::new(1, 1).unwrap();
        let mut rows = vec![row(&[0, 1]); 1_024];
        rows[700] = row(&[1, 2]);
        let table = PartitionTable::new(1, 10, rows).unwrap();
        let draws = draws_by(&table, |row| writable(row, &up([1, 2]), coding)) as usize;
        let (stamp, _) = draw_by(&table, stamps().take(draws), |row| {
            writable(row, &up([1, 2]), coding)
        })
        .unwrap();
        assert_eq!(stamp.partition(10), 700);
        assert_eq!(draws_by(&table, |row| writable(row, &up(0..3), coding)), 12);
        assert_eq!(draws_by(&table, |row| writable(row, &up([1]), coding)), 0);
    }

    #[test]
    fn the_draw_prefers_a_partition_that_is_fully_up() {
        let coding = Coding::new(2, 2).unwrap();
        let rows = vec![row(&[0, 1, 2, 3]), row(&[0, 1, 2, 4])];
        let table = PartitionTable::new(1, 1, rows).unwrap();
        let found = |up: BTreeSet<DiskId>| {
            draw_by(&table, stamps().take(64), |row| writable(row, &up, coding))
        };
        for _ in 0..4 {
            let (stamp, writable) = found(up([0, 1, 2, 4])).unwrap();
            assert_eq!((stamp.partition(1), writable), (1, Writable::FullyUp));
        }
        let (first, verdict) = found(up([0, 1, 2])).unwrap();
        assert_eq!((first.counter, verdict), (0, Writable::MeetsAckRule));
        assert_eq!(found(up([0, 1])), None);
        assert_eq!(
            draw_by(&table, [], |row| writable(row, &up(0..5), coding)),
            None
        );
    }
}
