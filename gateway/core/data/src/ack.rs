//! The ack rule: it decides from the receipts of the disks whether a chunk can be committed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, DomainLevel, Incarnation};
use cairn_placement::{PartitionRow, ShardState, Writable};
use cairn_wire::metadata as wire;
use cairn_wire::pools::PoolCoding;

use crate::nodes::Nodes;
use crate::tuning;
use crate::view::{ClassPlacement, View};

/// The ack rule is met, and the chunk can be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Met {
    /// Shards that are not known to be durable, with the disks they belong on.
    pub(crate) missing: Vec<(u8, DiskId)>,
}

/// How a stored chunk compares with an upload of the same bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Redundancy {
    /// It has all its shards, or an upload could be acknowledged with the others now.
    Sufficient,
    /// Only the metadata can tell.
    Unknown,
    /// No upload would be acknowledged now with the shards that it has on disks which answer.
    Insufficient,
}

impl Redundancy {
    /// Judges a chunk by its row and by what the gateway knows of the disks. This does no I/O.
    #[must_use]
    pub fn of(view: &Arc<View>, nodes: &Nodes, row: &wire::Chunk) -> Self {
        // An upload leaves out a slow machine if it can, and uses that machine otherwise.
        match Self::among(view, row, |disk| nodes.is_silent(disk)) {
            Self::Insufficient => Self::among(view, row, |disk| nodes.counts_as_offline(disk)),
            enough @ (Self::Sufficient | Self::Unknown) => enough,
        }
    }

    fn among(view: &Arc<View>, row: &wire::Chunk, is_silent: impl Fn(DiskId) -> bool) -> Self {
        if row.missing.is_empty() && !view.has_lost_disks() {
            return Self::Sufficient;
        }
        let placed = || {
            let stored = PoolCoding::of(&row.incarnation, row.coding)?;
            let partition = view
                .tables
                .row_of(Incarnation::from_bytes(&row.incarnation)?);
            ClassPlacement::of(&view.pools, &view.tables, stored).zip(partition)
        };
        // Only the metadata can judge a chunk whose pool is newer than the view.
        let Some((placement, partition)) = placed() else {
            return Self::Unknown;
        };
        let stays = |disk: DiskId| view.loss.disks.contains(&disk);
        let mut slots = partition.slots.iter().take(placement.coding.shards());
        let mut disks = Vec::new();
        let mut lacks_shards = false;
        for (shard, slot) in (0..).zip(slots.clone()) {
            let disk = slot.write_disk();
            let is_stored = stays(disk) && row.missing.iter().all(|one| one.shard != shard);
            lacks_shards |= !is_stored;
            disks.push((disk, is_stored && !is_silent(disk)));
        }
        let rule = AckRule {
            view: Arc::clone(view),
            placement,
            is_recoding: false,
            left_out: Vec::new(),
        };
        if lacks_shards && !rule.is_enough(&disks, |disk| is_silent(disk) || !stays(disk)) {
            return Self::Insufficient;
        }
        // Only the metadata knows whether a chunk is older than the move of a slot away from a lost disk.
        if slots.any(|slot| !stays(slot.current)) {
            return Self::Unknown;
        }
        Self::Sufficient
    }
}

/// The ack rule for one chunk.
#[derive(Clone, Debug)]
pub struct AckRule {
    pub(crate) view: Arc<View>,
    pub(crate) placement: ClassPlacement,
    /// Whether the chunk is stored already. It can wait for a failure domain that is away, and keep its protection.
    pub(crate) is_recoding: bool,
    /// The disks that were silent while the chunk went on without them. They stay away for this chunk, because the cells
    /// that they have missed cannot be sent again. Otherwise the return of a machine would fail the running uploads.
    pub(crate) left_out: Vec<DiskId>,
}

impl AckRule {
    /// Returns the rule for a chunk of `length` bytes in a storage class.
    #[must_use]
    pub fn new(view: Arc<View>, class: &str, length: u64) -> Self {
        let placement = view.placement(class).for_length(length);
        Self {
            view,
            placement,
            is_recoding: false,
            left_out: Vec::new(),
        }
    }

    /// Applies the rule. Returns `None` if it is not met. `disks` has the disk of each shard and whether it has confirmed
    /// that the shard is durable. `is_silent` tells whether a disk does not answer.
    pub(crate) fn evaluate(
        &self,
        disks: &[(DiskId, bool)],
        is_silent: impl Fn(DiskId) -> bool,
    ) -> Option<Met> {
        if disks.len() != self.placement.coding.shards() || !self.is_enough(disks, is_silent) {
            return None;
        }
        let missing = (0_u8..)
            .zip(disks)
            .filter(|(_, (_, durable))| !durable)
            .filter(|_| !planted(Bug::WeakAck) && !planted(Bug::MissingShardsNotRecorded))
            .map(|(shard, (disk, _))| (shard, *disk))
            .collect();
        Some(Met { missing })
    }

    /// Returns whether the rule is met, and the chunk need not wait for the disks that `is_awaited` selects. It must wait if
    /// only their shards let it survive the loss of a failure domain.
    pub(crate) fn can_do_without(
        &self,
        disks: &[(DiskId, bool)],
        is_silent: impl Fn(DiskId) -> bool,
        is_awaited: impl Fn(DiskId) -> bool,
    ) -> bool {
        let is_expected = |disk| is_awaited(disk) && !is_silent(disk);
        let later = disks
            .iter()
            .map(|(disk, is_durable)| (*disk, *is_durable || is_expected(*disk)));
        self.is_enough(disks, &is_silent)
            && (self.writable(disks.iter().copied(), &is_silent) != Writable::Exposed
                || self.writable(later, &is_silent) <= Writable::Exposed)
    }

    fn is_enough(&self, disks: &[(DiskId, bool)], is_silent: impl Fn(DiskId) -> bool) -> bool {
        if planted(Bug::WeakAck) {
            return disks.iter().filter(|(_, durable)| *durable).count()
                >= self.placement.coding.data();
        }
        self.writable(disks.iter().copied(), is_silent) != Writable::No
    }

    /// A disk that is not a member of the cluster does not count.
    fn writable(
        &self,
        disks: impl Iterator<Item = (DiskId, bool)>,
        is_silent: impl Fn(DiskId) -> bool,
    ) -> Writable {
        let ClassPlacement { coding, spread, .. } = self.placement;
        let may_omit_domain = spread.per_domain > 1 && !self.is_recoding;
        let shards = disks.map(|(disk, is_durable)| {
            let domain = self.view.domain_at(spread.level, disk);
            let state = if is_durable && domain.is_some() {
                ShardState::Stored
            } else if !is_durable
                && may_omit_domain
                && (is_silent(disk) || self.left_out.contains(&disk))
            {
                ShardState::Offline
            } else {
                ShardState::Missing
            };
            (domain, state)
        });
        cairn_placement::writable(coding, spread.per_domain, shards)
    }

    /// Returns whether a chunk lacks shards, and has too few left without one of the nodes that have the `present` ones.
    pub(crate) fn depends_on_a_node(&self, present: &[DiskId]) -> bool {
        let coding = self.placement.coding;
        if present.len() >= coding.shards() {
            return false;
        }
        let node = |disk: &DiskId| self.view.domain_at(DomainLevel::Node, *disk);
        let mut nodes: Vec<_> = present.iter().map(node).collect();
        nodes.sort_unstable();
        let most = nodes.chunk_by(|a, b| a == b).map(<[_]>::len).max();
        let most = most.unwrap_or(0);
        // The only node of a store is never ok to stop.
        most < present.len() && present.len() - most < coding.data()
    }

    /// Returns what a partition can promise while the disks `up` take shards.
    pub fn judge(
        &self,
        row: &PartitionRow,
        up: &BTreeSet<DiskId>,
        is_silent: impl Fn(DiskId) -> bool,
    ) -> Writable {
        let disks = row.slots.iter().map(|slot| slot.write_disk());
        self.writable(disks.map(|disk| (disk, up.contains(&disk))), is_silent)
    }

    /// Returns the earliest time at which the disks that had answered met the rule, or `None` if they never did.
    /// `answered` has the time of each answer. A failure domain that is late is not away.
    pub(crate) fn met_at(&self, answered: &[(DiskId, Option<Duration>)]) -> Option<Duration> {
        let has_answered = |disk| (answered.iter()).any(|(one, at)| *one == disk && at.is_some());
        let is_met = |moment: &Duration| {
            let by_then = |at: Option<Duration>| at.is_some_and(|at| at <= *moment);
            let disks = answered.iter().map(|(disk, at)| (*disk, by_then(*at)));
            self.can_do_without(&disks.collect::<Vec<_>>(), |_| false, has_answered)
        };
        let moments = answered.iter().filter_map(|(_, at)| *at);
        moments.filter(is_met).min()
    }
}

/// Returns whether a disk that answered at `at` was late in a call that began at `begun` and met the ack rule at `met`.
/// A disk that takes less than twice as long as the others is not late, so no disk is late if all are slow.
pub(crate) fn is_late(begun: Duration, met: Duration, at: Duration) -> bool {
    at.saturating_sub(met) >= tuning::LATE_BY.max(met.saturating_sub(begun))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use cairn_fakes::{FakeDisks, FakeMetadata};
    use cairn_model::Coding;
    use proptest::prelude::*;

    fn rule(coding: Coding, domain: &str, node_of: impl Fn(usize) -> u64) -> AckRule {
        let fake = FakeMetadata::new(coding, 9);
        let mut cluster = fake.cluster();
        cluster.classes[0].domain = domain.to_owned();
        for (at, disk) in cluster.disks.iter_mut().enumerate() {
            disk.node = node_of(at);
        }
        AckRule::new(Arc::new(View::read(cluster).unwrap()), "", u64::MAX)
    }

    fn evaluate(rule: &AckRule, disks: &[(DiskId, bool)]) -> Option<Met> {
        rule.evaluate(disks, |_| false)
    }

    #[test]
    fn a_chunk_depends_on_a_node_if_too_few_shards_are_elsewhere() {
        let coding = Coding::new(5, 4).unwrap();
        let all: Vec<DiskId> = disks(&[true; 9]).iter().map(|(disk, _)| *disk).collect();
        let three = rule(coding, "node", |at| at as u64 / 3);
        let depends = [9, 8, 7, 6].map(|present| three.depends_on_a_node(&all[..present]));
        assert_eq!(depends, [false, false, true, true]);
        assert!(!rule(coding, "disk", |_| 1).depends_on_a_node(&all[..7]));
    }

    /// Whether three machines acknowledge a chunk. A disk is durable (`d`), silent (`s`), or answers without a receipt.
    fn three_machines_ack(coding: Coding, states: &str) -> bool {
        let nodes: Vec<u64> = (0..)
            .zip(states.split(' '))
            .flat_map(|(node, disks)| vec![node; disks.len()])
            .collect();
        let mut rule = rule(coding, "node", |at| nodes.get(at).copied().unwrap_or(0));
        rule.placement.spread.per_domain = 3;
        let states = states.replace(' ', "");
        let disks = disks(&states.chars().map(|state| state == 'd').collect::<Vec<_>>());
        let is_silent = |disk| {
            disks
                .iter()
                .zip(states.chars())
                .any(|(one, state)| one.0 == disk && state == 's')
        };
        rule.evaluate(&disks, is_silent).is_some()
    }

    #[test]
    fn while_all_machines_answer_k_shards_remain_without_any_of_them() {
        let coding = Coding::new(5, 4).unwrap();
        assert!(three_machines_ack(coding, "ddd ddd dd-"));
        for states in ["ddd dd- dd-", "ddd ddd ---", "ddd dd- dds", "dds dds dds"] {
            assert!(!three_machines_ack(coding, states), "{states}");
        }
        assert!(three_machines_ack(coding.copies(), "d- d- -"));
        assert!(!three_machines_ack(coding.copies(), "dd -- -"));
    }

    #[test]
    fn while_a_machine_is_away_one_spare_shard_suffices() {
        let coding = Coding::new(5, 4).unwrap();
        assert!(three_machines_ack(coding, "ddd sss ddd"));
        assert!(three_machines_ack(coding, "ddd sds ddd"));
        assert!(three_machines_ack(coding, "ddd s-s ddd"));
        assert!(!three_machines_ack(coding, "dd- sss ddd"));
        assert!(!three_machines_ack(coding, "dds sds ddd"));
    }

    /// Judges a chunk of 5+4 on three machines, which lacks the shards `lacking` while the disks `silent` are.
    fn redundancy(lacking: Range<u32>, silent: Range<u8>) -> Redundancy {
        let coding = Coding::new(5, 4).unwrap();
        let mut cluster = FakeMetadata::new(coding, 9).cluster();
        cluster.classes[0].domain = "node".to_owned();
        cluster.pools = cluster.pool_set().all().to_vec();
        cluster.pools[0].rule.as_mut().unwrap().shards_per_domain = 3;
        let first = cluster.partitions[0].clone();
        cluster.partitions.fill(first);
        for (at, disk) in (0..).zip(&mut cluster.disks) {
            disk.node = at / 3;
        }
        let missing = lacking.map(|shard| wire::MissingShard {
            shard,
            ..Default::default()
        });
        let row = wire::Chunk {
            incarnation: vec![0; 16].into(),
            coding: Some(coding.into()),
            missing: missing.collect(),
            ..Default::default()
        };
        let is_silent = |disk| silent.clone().any(|at| FakeDisks::id(at) == disk);
        Redundancy::among(&Arc::new(View::read(cluster).unwrap()), &row, is_silent)
    }

    #[test]
    fn six_shards_suffice_only_while_the_machine_of_the_others_is_away() {
        assert_eq!(redundancy(0..0, 0..3), Redundancy::Sufficient);
        assert_eq!(redundancy(0..1, 0..0), Redundancy::Sufficient);
        assert_eq!(redundancy(0..3, 0..3), Redundancy::Sufficient);
        assert_eq!(redundancy(0..2, 0..2), Redundancy::Sufficient);
        assert_eq!(redundancy(0..2, 0..0), Redundancy::Insufficient);
        for (lacking, silent) in [(0..3, 0..0), (0..3, 3..6), (0..1, 3..6), (2..4, 0..0)] {
            assert_eq!(redundancy(lacking, silent), Redundancy::Insufficient);
        }
    }

    #[test]
    fn a_chunk_waits_for_the_disks_with_which_it_survives_a_machine() {
        let mut rule = rule(Coding::new(5, 4).unwrap(), "node", |at| at as u64 / 3);
        rule.placement.spread.per_domain = 3;
        let six = disks(&std::array::from_fn::<_, 9, _>(|at| at >= 3));
        let first = |count: u8| move |disk| (0..count).any(|at| FakeDisks::id(at) == disk);
        assert!(!rule.can_do_without(&six, first(1), first(3)));
        assert!(rule.can_do_without(&six, first(1), first(2)));
        assert!(rule.can_do_without(&six, first(2), first(3)));
        assert!(!rule.can_do_without(&six, first(0), first(0)));
    }

    #[test]
    fn a_recoding_waits_for_a_machine_that_is_away() {
        let mut rule = rule(Coding::new(5, 4).unwrap(), "node", |at| at as u64 / 3);
        rule.placement.spread.per_domain = 3;
        rule.is_recoding = true;
        for (durable, is_met) in [(6, false), (8, true)] {
            let disks = disks(&std::array::from_fn::<_, 9, _>(|at| at < durable));
            assert_eq!(rule.evaluate(&disks, |_| true).is_some(), is_met);
        }
    }

    fn disks(durable: &[bool]) -> Vec<(DiskId, bool)> {
        (0..)
            .zip(durable)
            .map(|(at, durable)| (FakeDisks::id(at), *durable))
            .collect()
    }

    proptest! {
        #[test]
        fn an_ack_needs_k_and_half_of_m_and_lists_the_rest(durable in proptest::collection::vec(any::<bool>(), 6)) {
            let coding = Coding::new(4, 2).unwrap();
            let there = durable.iter().filter(|durable| **durable).count();
            let met = evaluate(&rule(coding, "disk", |_| 1), &disks(&durable));
            prop_assert_eq!(met.is_some(), there >= 5);
            if let Some(met) = met {
                prop_assert_eq!(met.missing.len(), 6 - there);
                prop_assert!(met.missing.iter().all(|(shard, _)| !durable[usize::from(*shard)]));
            }
        }
    }

    #[test]
    fn a_disk_is_late_by_what_the_others_take() {
        let coding = Coding::new(4, 2).unwrap();
        let rule = rule(coding, "disk", |_| 1);
        let late = |millis: [u64; 6]| {
            let moments = millis.map(Duration::from_millis);
            let answered: Vec<_> = (0..).map(FakeDisks::id).zip(moments.map(Some)).collect();
            let met = rule.met_at(&answered).unwrap();
            moments.map(|at| is_late(Duration::ZERO, met, at))
        };
        let third = [false, false, true, false, false, false];
        assert_eq!(late([5, 4, 1_500, 3, 5, 1]), third);
        assert_eq!(late([5, 4, 300, 3, 5, 1]), [false; 6], "a short delay");
        assert_eq!(late([1_500; 6]), [false; 6]);
        assert_eq!(late([900, 800, 1_700, 850, 700, 900]), [false; 6]);
        assert_eq!(late([900, 800, 1_900, 850, 700, 900]), third);
        assert_eq!(
            late([5, 1_400, 1_500, 3, 5, 1]),
            [false; 6],
            "the late disk is needed to meet the rule"
        );
    }

    #[test]
    fn two_shards_in_one_domain_count_once() {
        let coding = Coding::new(4, 2).unwrap();
        let all = disks(&[true; 6]);
        assert!(evaluate(&rule(coding, "node", |at| at as u64), &all).is_some());
        assert!(evaluate(&rule(coding, "node", |at| at as u64 / 2), &all).is_none());
    }

    #[test]
    fn strangers_and_short_rows_count_for_nothing() {
        let coding = Coding::new(1, 1).unwrap();
        let rule = rule(coding, "disk", |_| 1);
        let stranger = (DiskId([0xee; 16]), true);
        assert!(evaluate(&rule, &[(FakeDisks::id(0), true), stranger]).is_none());
        assert!(evaluate(&rule, &[(FakeDisks::id(0), true)]).is_none());
        assert!(evaluate(&rule, &disks(&[true, true])).is_some());
    }
}
