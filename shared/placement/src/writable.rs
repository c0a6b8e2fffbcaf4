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
    /// The write can be acknowledged, but may not survive the loss of a failure domain until a repair.
    Exposed,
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
/// any one domain. While a domain has an offline disk, k + 1 shards in the other domains suffice, as they do if that whole
/// domain is offline. So less damage never refuses more writes. Disks that are only full or late never relax the rule.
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
    let is_protected = if per_domain == 1 {
        by_domain.filter(|stored| *stored > 0).count() >= coding.ack_shards()
    } else {
        stored > coding.data() && stored - by_domain.max().unwrap_or(0) >= coding.data()
    };
    // If the domains differ in size, the return of a whole small domain may not suffice to protect the chunk.
    let is_all_that_works = count(&shards, ShardState::Missing) == 0;
    let is_dispensable = |domain: &[(Domain, ShardState)]| {
        (is_all_that_works || count(domain, ShardState::Offline) > 0)
            && stored - count(domain, ShardState::Stored) > coding.data()
    };
    if is_protected && stored == shards.len() {
        Writable::FullyUp
    } else if is_protected {
        Writable::MeetsAckRule
    } else if per_domain > 1 && domains().any(is_dispensable) {
        Writable::Exposed
    } else {
        Writable::No
    }
}

/// Chooses the first stamp with a partition that is fully up. If there is none, it is the first
/// stamp with the best verdict, or `None` if no stamp can be acknowledged (status 503).
///
/// It takes stamps until one partition is fully up, so the caller must bound the iterator. The
/// other stamps are spent, because counters are never reused.
pub fn draw_by(
    table: &PartitionTable,
    stamps: impl IntoIterator<Item = Incarnation>,
    judge: impl Fn(&PartitionRow) -> Writable,
) -> Option<(Incarnation, Writable)> {
    let (mut fallback, mut best) = (None, Writable::No);
    for stamp in stamps {
        let (_, row) = table.row_of(stamp);
        match judge(row) {
            Writable::FullyUp => return Some((stamp, Writable::FullyUp)),
            verdict if verdict > best => (fallback, best) = (Some((stamp, verdict)), verdict),
            Writable::MeetsAckRule | Writable::Exposed | Writable::No => {}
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

    /// The verdicts for all states of a row whose domains have these numbers of slots. State `n` of shard `i` adds
    /// `n * 3^i` to the index.
    struct Verdicts {
        data: usize,
        domain_of: Vec<usize>,
        all: Vec<Writable>,
    }

    const STATES: [ShardState; 3] = [ShardState::Stored, ShardState::Missing, ShardState::Offline];

    impl Verdicts {
        fn new(sizes: &[usize], data: usize) -> Self {
            let slots = sizes.iter().enumerate();
            let domain_of: Vec<_> = slots.flat_map(|(at, size)| vec![at; *size]).collect();
            let parity = domain_of.len() - data;
            let coding = Coding::new(data.try_into().unwrap(), parity.try_into().unwrap()).unwrap();
            let per_domain = *sizes.iter().max().unwrap();
            let judge = |states: Vec<ShardState>| {
                super::writable(coding, per_domain, domain_of.iter().zip(states))
            };
            let all = Self::states(domain_of.len()).map(judge).collect();
            Self {
                data,
                domain_of,
                all,
            }
        }

        fn states(shards: usize) -> impl Iterator<Item = Vec<ShardState>> {
            let weights: Vec<usize> = (0..).take(shards).map(|at| 3_usize.pow(at)).collect();
            let count = 3 * weights.last().unwrap();
            (0..count).map(move |index| weights.iter().map(|by| STATES[index / by % 3]).collect())
        }

        /// The verdict after the shards that `is_changed` selects have got `state`.
        fn after(
            &self,
            states: &[ShardState],
            state: ShardState,
            is_changed: impl Fn(usize) -> bool,
        ) -> Writable {
            let digit = |(at, old): (usize, &ShardState)| {
                (if is_changed(at) { state } else { *old }) as usize
            };
            let digits = states.iter().enumerate().rev().map(digit);
            self.all[digits.fold(0, |index, digit| 3 * index + digit)]
        }

        fn check(&self, states: &[ShardState], verdict: Writable) {
            use ShardState::{Missing, Offline, Stored};
            let case = (self.data, &self.domain_of, states);
            let is_settled = !states.contains(&Missing);
            let has_lost_disk = |domain: &usize| {
                let mut shards = self.domain_of.iter().zip(states);
                shards.any(|(of, state)| of == domain && *state == Offline)
            };
            let while_off =
                |domain: &usize| self.after(states, Offline, |at| self.domain_of[at] == *domain);
            for domain in self.domain_of.iter().filter(|one| has_lost_disk(one)) {
                assert!(verdict >= while_off(domain), "half a domain: {case:?}");
            }
            for (shard, state) in states.iter().enumerate() {
                let with = |state| self.after(states, state, |at| at == shard);
                if *state == Missing {
                    assert!(with(Stored).min(with(Offline)) >= verdict, "{case:?}");
                } else if is_settled {
                    assert!(with(Stored) >= verdict, "less damage: {case:?}");
                }
            }
            let stored_outside = |domain: &usize| {
                let shards = self.domain_of.iter().zip(states);
                shards
                    .filter(|(of, state)| *of != domain && **state == Stored)
                    .count()
            };
            let mut domains = self.domain_of.iter();
            if verdict == Writable::Exposed {
                assert!(is_settled || states.contains(&Offline), "late: {case:?}");
                let is_no_worse_than_off = |domain: &usize| {
                    while_off(domain) != Writable::No && stored_outside(domain) > self.data
                };
                assert!(domains.any(is_no_worse_than_off), "{case:?}");
            } else if verdict != Writable::No {
                let survives = |domain| stored_outside(domain) >= self.data;
                assert!(domains.all(survives), "{case:?}");
            }
        }
    }

    /// All ways to spread `shards` over domains of at most `most` slots.
    fn layouts(shards: usize, most: usize) -> Vec<Vec<usize>> {
        if shards == 0 {
            return vec![Vec::new()];
        }
        let beginning_with = |first: usize| {
            let rests = layouts(shards - first, first).into_iter();
            rests.map(move |rest| [vec![first], rest].concat())
        };
        (1..=most.min(shards)).flat_map(beginning_with).collect()
    }

    /// Copies are the codings with one data shard.
    #[test]
    fn less_damage_never_refuses_more_and_no_chunk_is_less_safe_than_with_a_domain_off() {
        let mut cases = vec![
            (vec![3, 3, 3], 5),
            (vec![2, 2, 2, 2], 5),
            (vec![3, 3, 1], 4),
        ];
        for shards in 2..=6 {
            for sizes in layouts(shards, shards) {
                cases.extend((1..shards).map(|data| (sizes.clone(), data)));
            }
        }
        for (sizes, data) in cases {
            let verdicts = Verdicts::new(&sizes, data);
            for (states, verdict) in Verdicts::states(verdicts.domain_of.len()).zip(&verdicts.all) {
                verdicts.check(&states, *verdict);
            }
        }
    }

    #[test]
    fn the_draw_prefers_a_partition_that_survives_a_domain() {
        let table = PartitionTable::new(1, 1, vec![row(&[0]), row(&[1])]).unwrap();
        for safe in [0, 1] {
            let judge = |row: &PartitionRow| {
                if row.slots[0].current == disk(safe) {
                    Writable::MeetsAckRule
                } else {
                    Writable::Exposed
                }
            };
            let (_, verdict) = draw_by(&table, stamps().take(64), judge).unwrap();
            assert_eq!(verdict, Writable::MeetsAckRule);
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
