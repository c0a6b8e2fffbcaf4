//! Computes how much data has how much protection left, and the bytes that have to be written, from the totals of the
//! partitions. It reads no chunk row. This module does no I/O.
//!
//! A chunk can lose as many disks as it has parity shards left. The rule of its pool tells how many failure domains that
//! is. The slots of a partition are rebuilt in the same order of chunks. The chunks that one of them lacks are therefore
//! among those that a slower one lacks.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::planted::{Bug, planted};
use cairn_model::{Coding, DiskId};
use cairn_placement::LossRule;
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey};
use cairn_wire::metadata::{ClusterAnswer, Protection, Rollback};
use cairn_wire::pools::STANDARD;
use cairn_wire::rollbacks::disks_in;

use super::orders::Seats;
use super::passes::SlotCopied;
use super::placement::disk_id;
use super::slot_sizes::SlotSizes;

/// A share of all chunks of a slot is a number of such parts.
const WHOLE: u64 = 1 << 32;

/// What the protection of the data depends on.
#[derive(Debug)]
pub(super) struct ProtectionFacts<'a> {
    pub(super) seats: &'a Seats,
    /// The disks that are lost, have failed or are silent.
    pub(super) away: &'a BTreeSet<DiskId>,
    /// Those of them whose slots are rebuilt on other disks.
    pub(super) emptying: &'a BTreeSet<DiskId>,
    /// Those of them that serve reads.
    pub(super) read_only: &'a BTreeSet<DiskId>,
    /// For each moving slot, by partition and number, how much is on its next disk.
    pub(super) copied: &'a BTreeMap<(u32, u8), SlotCopied>,
    pub(super) sizes: &'a SlotSizes,
    pub(super) rollbacks: &'a RolledBack,
}

/// The disks that have gone back in time.
#[derive(Debug, Default)]
pub(super) struct RolledBack {
    /// Any chunk may lack its shards on these.
    pub(super) stale: BTreeSet<DiskId>,
    /// Only a suspect chunk may lack them on these, but on all of them at once.
    pub(super) rechecked: BTreeSet<DiskId>,
}

impl RolledBack {
    pub(super) fn of(cluster: &ClusterAnswer) -> Self {
        let disks = |state| disks_in(&cluster.rollbacks, state).filter_map(disk_id);
        Self {
            stale: disks(Rollback::Stale).collect(),
            rechecked: disks(Rollback::Rechecked).collect(),
        }
    }
}

/// The protection of all data, and the bytes of shards that are left to write.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DataState {
    /// The least protected first.
    pub(super) protection: Vec<Protection>,
    /// The least protection of the chunks that lack shards.
    pub(super) least_spare: Option<i32>,
    /// The disks that the least protected chunks can lose, whether they lack shards or not.
    pub(super) least_spare_disks: Option<i32>,
    pub(super) degraded_chunks: u64,
    pub(super) repair_bytes: u64,
    pub(super) waiting_bytes: u64,
    /// Only of the moves that have begun.
    pub(super) balance_bytes: u64,
}

impl DataState {
    /// Adds the data that is lost. It makes no work, because nothing can rebuild it.
    pub(super) fn add_lost(&mut self, lost: Self) {
        if lost.protection.is_empty() {
            return;
        }
        let least = |known: Option<i32>, lost: Option<i32>| {
            known.into_iter().chain(lost).fold(-1, i32::min)
        };
        self.least_spare = Some(least(self.least_spare, lost.least_spare));
        self.least_spare_disks = Some(least(self.least_spare_disks, lost.least_spare_disks));
        let mut all = Protection {
            spare: least(self.least_spare, None),
            lacks_shards: true,
            is_lost: true,
            ..Protection::default()
        };
        for class in &lost.protection {
            all.parity = all.parity.max(class.parity);
            all.chunks += class.chunks;
            all.bytes += class.bytes;
        }
        self.degraded_chunks += all.chunks;
        self.protection.insert(0, all);
    }
}

/// Rounds up, so that no share of anything counts as nothing.
fn part(amount: u64, share: u64) -> u64 {
    let exact = (u128::from(amount) * u128::from(share)).div_ceil(WHOLE.into());
    u64::try_from(exact).unwrap_or(amount)
}

impl ProtectionFacts<'_> {
    pub(super) fn assess(&self, totals: &[ChunkTotal]) -> DataState {
        let mut state = DataState::default();
        let mut classes: BTreeMap<(i32, i32, u32, bool), Protection> = BTreeMap::new();
        for total in totals {
            let (mut shares, read_only) = self.lacking_shares(total, &mut state);
            let unproven = self.unproven_shards(&total.key);
            shares.sort_unstable();
            shares.push(WHOLE);
            // The chunks up to each share lack the shards of this slot and of all later ones.
            let mut before = 0;
            for (lacking, share) in (0..shares.len()).rev().zip(shares) {
                let between = |amount| part(amount, share) - part(amount, before);
                let chunks = between(total.row.chunks);
                let bytes = between(total.row.bytes);
                before = share;
                if chunks == 0 && bytes == 0 {
                    continue;
                }
                let readable = i32::try_from(
                    read_only
                        .iter()
                        .filter(|lacking| **lacking >= share)
                        .count(),
                )
                .unwrap_or(0);
                let disks = spare(&total.key, lacking, unproven, readable);
                state.least_spare_disks = Some(state.least_spare_disks.unwrap_or(disks).min(disks));
                let spare = self.in_domains(total.key.pool, disks);
                let parity = self
                    .in_domains(total.key.pool, total.key.parity.into())
                    .unsigned_abs();
                let lacks_shards = disks < i32::from(total.key.parity) || unproven > 0;
                if lacks_shards {
                    state.degraded_chunks += chunks;
                    state.least_spare = Some(state.least_spare.unwrap_or(spare).min(spare));
                }
                let class = classes
                    .entry((spare, disks, parity, lacks_shards))
                    .or_default();
                class.spare = spare;
                class.parity = parity;
                class.more_disks = disks.abs_diff(spare);
                class.lacks_shards = lacks_shards;
                class.chunks += chunks;
                class.bytes += bytes;
            }
        }
        state.protection = classes.into_values().collect();
        state
    }

    /// The shards that are not known to be lacking, but are on disks that have gone back in time.
    fn unproven_shards(&self, key: &TotalKey) -> i32 {
        let RolledBack { stale, rechecked } = self.rollbacks;
        if stale.is_empty() && rechecked.is_empty() {
            return 0;
        }
        let is_unproven = |shard: &u8| {
            let is_listed = key.missing.checked_shr((*shard).into()).unwrap_or(0) & 1 == 1;
            let slot = self.seats.slot(key.partition, *shard);
            let is_doubted =
                |disk: DiskId| stale.contains(&disk) || key.suspect && rechecked.contains(&disk);
            slot.is_some_and(|slot| {
                !is_listed
                    && !self.away.contains(&slot.write_disk())
                    && slot.read_disks().any(is_doubted)
            })
        };
        let shards = 0..key.data.saturating_add(key.parity);
        i32::try_from(shards.filter(is_unproven).count()).unwrap_or(i32::MAX)
    }

    /// Whether the chunks of a total are lost. A repair has found that the shards in `gone` cannot be restored.
    pub(super) fn is_lost(&self, rule: &LossRule, key: &TotalKey, gone: u32) -> bool {
        let has = |shards: u32, shard: u8| shards.checked_shr(shard.into()).unwrap_or(0) & 1 == 1;
        let may_exist = |shard: u8| {
            let Some(slot) = self.seats.slot(key.partition, shard) else {
                return true;
            };
            let is_listed = has(key.missing, shard);
            if is_listed && key.elsewhere > 0 && !has(gone, shard) {
                return true;
            }
            let is_denied =
                |disk: &DiskId| has(gone, shard) || (is_listed && !self.away.contains(disk));
            let places = slot.read_disks().filter(|disk| !is_denied(disk));
            rule.may_exist(key.partition, shard, places)
        };
        Coding::new(key.data, key.parity).is_ok_and(|coding| rule.is_lost(coding, may_exist))
    }

    /// The failure domains that a chunk of a pool can lose, if it can lose so many disks. They are of the level that
    /// `STANDARD` has now, so data that is only spread over disks survives no loss of a node.
    fn in_domains(&self, pool: u8, disks: i32) -> i32 {
        let pools = &self.seats.pools;
        let count = || {
            let standard = pools.rule(pools.of_class(STANDARD)?.pool)?;
            let losses = pools.rule(pool)?.losses(usize::try_from(disks).ok()?);
            i32::try_from(losses.of(standard.level())).ok()
        };
        count().unwrap_or(disks)
    }

    /// For each shard, the share of the chunks that lack it, and again the shares that read-only disks still serve. Adds the
    /// work on these shards to `state`.
    fn lacking_shares(&self, total: &ChunkTotal, state: &mut DataState) -> (Vec<u64>, Vec<u64>) {
        let ChunkTotal { key, row } = total;
        let (mut shares, mut read_only) = (Vec::new(), Vec::new());
        let is_readable =
            |disk: DiskId| self.read_only.contains(&disk) || !self.away.contains(&disk);
        for shard in 0..key.data.saturating_add(key.parity) {
            let Some(slot) = self.seats.slot(key.partition, shard) else {
                continue;
            };
            let is_listed = key.missing.checked_shr(shard.into()).unwrap_or(0) & 1 == 1;
            let target = slot.write_disk();
            // It is unknown which chunks only the next disk has, so all count as lacking while it is away.
            let is_all = is_listed || self.away.contains(&target);
            let share = if is_all {
                WHOLE
            } else if slot.next.is_some() {
                self.uncopied(key.partition, shard)
            } else {
                0
            };
            let bytes = part(row.shard_bytes, share);
            if !is_all && !self.away.contains(&slot.current) {
                state.balance_bytes += bytes;
                continue;
            }
            if self.away.contains(&target) && !self.emptying.contains(&target) {
                state.waiting_bytes += bytes;
            } else {
                state.repair_bytes += bytes;
            }
            if slot.next.is_none() || !planted(Bug::ProtectionClaimedEarly) {
                shares.push(share);
            }
            if !is_listed && slot.read_disks().all(is_readable) {
                read_only.push(share);
            }
        }
        (shares, read_only)
    }

    /// The share of a moving slot that is not on its next disk. Deletions can make the slot smaller than what was copied,
    /// so only the end of a pass makes it 0.
    fn uncopied(&self, partition: u32, slot: u8) -> u64 {
        let copied = match self.copied.get(&(partition, slot)) {
            Some(SlotCopied::All) => return 0,
            Some(SlotCopied::Part(bytes)) => *bytes,
            None => 0,
        };
        let size = self.sizes.of(partition, slot).max(1);
        let left = u128::from(size.saturating_sub(copied).max(1));
        u64::try_from((left * u128::from(WHOLE)).div_ceil(size.into())).unwrap_or(WHOLE)
    }
}

/// The disks that chunks can still lose if they lack so many shards, and may lack the `unproven` ones.
fn spare(key: &TotalKey, lacking: usize, unproven: i32, read_only: i32) -> i32 {
    // A suspect chunk has a damaged shard, unless the missing ones are the reason.
    let damaged = i32::from(key.suspect && key.missing == 0);
    let spare = i32::from(key.parity) - i32::try_from(lacking).unwrap_or(i32::MAX) - damaged;
    // An unproven shard is no protection, but no reason to call the chunk unreadable either. It may be the damaged one.
    let spare = (spare - (unproven - damaged).max(0)).max(spare.min(0));
    // Shards on other disks than their own can be read, but they may share a failure domain. Shards on read-only
    // disks can be read too, but such disks are probably failing.
    spare.max((spare + i32::from(key.elsewhere) + read_only).min(0))
}

#[cfg(test)]
pub(super) mod tests;
