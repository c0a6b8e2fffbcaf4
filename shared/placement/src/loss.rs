//! Tells lost data from an outage.
//!
//! A chunk is *lost* if more of its shards are gone than it has parity, so that waiting cannot help. A shard is gone only
//! if every disk that could have it has answered without an intact copy, or was declared lost. A chunk that cannot be read
//! for any other reason is *unavailable*.
//!
//! Gateways apply this rule to what a read has found, and the leader to what a repair has found.

use std::collections::BTreeSet;

use cairn_model::{Coding, DiskId};

/// What the cluster knows about the places from which shards can still come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LossRule {
    /// The members that are not declared lost, whether they answer or not.
    pub disks: BTreeSet<DiskId>,
    /// The slots that have left a disk which may still have their shards: the partition, the slot and that disk.
    pub released: BTreeSet<(u32, u8, DiskId)>,
    /// Whether the disks are still being searched after a restore. Until that ends, a shard can turn up anywhere.
    pub is_searching: bool,
}

impl LossRule {
    /// Whether a shard may still exist. `places` are the disks that should have it and have not denied that.
    pub fn may_exist(
        &self,
        partition: u32,
        shard: u8,
        places: impl IntoIterator<Item = DiskId>,
    ) -> bool {
        let [first, last] = [0, u8::MAX].map(|byte| (partition, shard, DiskId([byte; 16])));
        let left = self.released.range(first..=last).map(|(.., disk)| *disk);
        let mut places = places.into_iter().chain(left);
        places.any(|disk| self.disks.contains(&disk))
    }

    /// Whether a chunk is lost, given which of its shards [may exist](Self::may_exist).
    pub fn is_lost(&self, coding: Coding, may_exist: impl Fn(u8) -> bool) -> bool {
        let shards = (0..=u8::MAX).take(coding.shards());
        !self.is_searching && shards.filter(|shard| may_exist(*shard)).count() < coding.data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: u32 = 7;

    fn disk(number: u8) -> DiskId {
        DiskId([number; 16])
    }

    /// Each letter is a shard of a 2+2 chunk: `g`ood, on an `o`ffline disk, `d`amaged, or on a disk that is declared `l`ost.
    fn is_lost(shards: &str, change: impl FnOnce(&mut LossRule)) -> bool {
        let letter = |shard: u8| shards.as_bytes()[usize::from(shard)];
        let members = (0..4).filter(|shard| letter(*shard) != b'l');
        let mut rule = LossRule {
            disks: members.chain([9]).map(disk).collect(),
            ..LossRule::default()
        };
        change(&mut rule);
        rule.is_lost(Coding::new(2, 2).unwrap(), |shard| {
            let place = (letter(shard) != b'd').then_some(disk(shard));
            rule.may_exist(PARTITION, shard, place)
        })
    }

    #[test]
    fn data_is_lost_only_if_waiting_cannot_help() {
        for shards in ["gggg", "ddgg", "llgg", "oooo", "ddog", "dloo"] {
            assert!(!is_lost(shards, |_| ()), "{shards}");
        }
        for shards in ["dddg", "dddo", "lllg", "ldlo", "dddd"] {
            assert!(is_lost(shards, |_| ()), "{shards}");
        }
    }

    #[test]
    fn nothing_is_lost_while_the_disks_are_searched_after_a_restore() {
        assert!(!is_lost("dddd", |rule| rule.is_searching = true));
    }

    #[test]
    fn a_disk_that_the_slot_has_left_may_still_have_the_shard() {
        let after = |release| is_lost("dddg", |rule| rule.released.extend([release]));
        assert!(!after((PARTITION, 1, disk(9))));
        assert!(after((PARTITION, 3, disk(9))), "a shard counts once");
        assert!(after((PARTITION + 1, 1, disk(9))));
        assert!(after((PARTITION, 1, disk(8))), "that disk is lost too");
    }
}
