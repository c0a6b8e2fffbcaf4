//! Chooses a partition that accepts a write, from the disks that are up.
//!
//! A write is acknowledged only when [`Coding::ack_shards`] shards are durable.

use std::collections::BTreeSet;

use cairn_model::{Coding, DiskId, Incarnation};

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

/// Evaluates a row for a coding, which uses its first k + m slots. The disks of a row are in
/// distinct failure domains, so the number of disks that are up is also the number of domains.
#[must_use]
pub fn writable(row: &PartitionRow, up: &BTreeSet<DiskId>, coding: Coding) -> Writable {
    let Some(slots) = row.slots.get(..coding.shards()) else {
        return Writable::No;
    };
    let ready = slots
        .iter()
        .filter(|slot| up.contains(&slot.write_disk()))
        .count();
    if ready == slots.len() {
        Writable::FullyUp
    } else if ready >= coding.ack_shards() {
        Writable::MeetsAckRule
    } else {
        Writable::No
    }
}

/// Chooses the first stamp with a partition that is fully up. If there is none, it is the first
/// stamp that can be acknowledged, or `None` (status 503).
///
/// It takes stamps until one partition is fully up, so the caller must bound the iterator. The
/// other stamps are spent, because counters are never reused.
pub fn draw(
    table: &PartitionTable,
    up: &BTreeSet<DiskId>,
    coding: Coding,
    stamps: impl IntoIterator<Item = Incarnation>,
) -> Option<(Incarnation, Writable)> {
    draw_by(table, stamps, |row| writable(row, up, coding))
}

/// As [`draw`], with another rule for what a row can promise.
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

/// The number of stamps with which [`draw`] almost surely finds one of the best partitions, however few they are. It is 0
/// if no partition accepts a write. This looks at every row.
#[must_use]
pub fn draws_to_find_best(table: &PartitionTable, up: &BTreeSet<DiskId>, coding: Coding) -> u32 {
    draws_by(table, |row| writable(row, up, coding))
}

/// As [`draws_to_find_best`], for [`draw_by`].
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
    use cairn_model::SessionId;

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
        let draws = draws_to_find_best(&table, &up([1, 2]), coding) as usize;
        let (stamp, _) = draw(&table, &up([1, 2]), coding, stamps().take(draws)).unwrap();
        assert_eq!(stamp.partition(10), 700);
        assert_eq!(draws_to_find_best(&table, &up(0..3), coding), 12);
        assert_eq!(draws_to_find_best(&table, &up([1]), coding), 0);
    }

    #[test]
    fn the_draw_prefers_a_partition_that_is_fully_up() {
        let coding = Coding::new(2, 2).unwrap();
        let rows = vec![row(&[0, 1, 2, 3]), row(&[0, 1, 2, 4])];
        let table = PartitionTable::new(1, 1, rows).unwrap();
        let found = |up: BTreeSet<DiskId>| draw(&table, &up, coding, stamps().take(64));
        for _ in 0..4 {
            let (stamp, writable) = found(up([0, 1, 2, 4])).unwrap();
            assert_eq!((stamp.partition(1), writable), (1, Writable::FullyUp));
        }
        let (first, writable) = found(up([0, 1, 2])).unwrap();
        assert_eq!((first.counter, writable), (0, Writable::MeetsAckRule));
        assert_eq!(found(up([0, 1])), None);
        assert_eq!(draw(&table, &up(0..5), coding, []), None);
    }
}
