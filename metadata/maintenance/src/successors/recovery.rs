//! Decides which storage class gets a coding that was found on the disks. This module does no I/O.
//!
//! Shards do not tell whether the coding of a class was changed, or objects went to another class. So the amounts decide:
//!
//! | the coding survives | most data of the class has it | less has it |
//! |---|---|---|
//! | more than that of the class | the class gets it | a new class `RESTORED_n` keeps these chunks as they are |
//! | the same | the class gets it | these chunks are recoded |
//! | less | these chunks are recoded | these chunks are recoded |

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::{Incarnation, limits};
use cairn_state::keyspace::chunk_index::ChunkTotal;
use cairn_wire::metadata::{ClusterAnswer, PoolUse, RecoverPool, SetCoding};
use cairn_wire::pools::{PoolCoding, PoolSet};

use super::candidates::FoundCandidate;
use super::is_unreadable;
use super::table::ShardVotes;
use crate::recoding_state::stored_as;

/// The candidates with one coding in one pool.
#[derive(Debug, Default)]
struct CodingTally {
    /// Their lengths, by the class that they follow in the backup.
    bytes: BTreeMap<String, u64>,
    newest: Option<Incarnation>,
    /// Whether one of them is no small chunk, whose copies do not tell the number of data shards.
    has_large: bool,
}

/// What the candidates tell about their pools.
#[derive(Debug, Default)]
pub(super) struct PoolSurvey {
    /// The codings of which a candidate was verified.
    pub(super) proven: BTreeSet<PoolCoding>,
    tallies: BTreeMap<PoolCoding, CodingTally>,
    votes: BTreeMap<u8, ShardVotes>,
}

/// The use of an open pool that has written such chunks. One that is not given up comes first.
pub(super) fn known_use<'a>(pools: &'a PoolSet<'_>, stored: PoolCoding) -> Option<&'a PoolUse> {
    let pool = pools.get(stored.pool).filter(|pool| !pool.is_closed)?;
    let fits = |one: &&PoolUse| pool.coding_of(one).is_some_and(|own| stored.satisfies(own));
    pool.uses
        .iter()
        .filter(fits)
        .min_by_key(|one| one.is_given_up)
}

impl PoolSurvey {
    pub(super) fn note(
        &mut self,
        cluster: &ClusterAnswer,
        candidate: &FoundCandidate,
        stored: PoolCoding,
    ) {
        let pools = cluster.pool_set();
        let row = &candidate.row;
        let class = pools.leading_class(row);
        let tally = self.tallies.entry(stored).or_default();
        *tally.bytes.entry(class.to_owned()).or_default() += u64::from(row.length);
        tally.newest = tally.newest.max(Some(candidate.incarnation));
        tally.has_large |= u64::from(row.length) >= limits::SMALL_CHUNK_LEN;
        self.votes
            .entry(stored.pool)
            .or_default()
            .note(cluster, candidate);
    }

    /// Counts the copies of small chunks with the coding that they belong to. Returns the proven codings in the order in
    /// which they were last written.
    pub(super) fn finish(&mut self) -> Vec<PoolCoding> {
        let all: Vec<PoolCoding> = self.tallies.keys().copied().collect();
        for copies in &all {
            let Some(wide) = all
                .iter()
                .find(|wide| *wide != copies && copies.satisfies(**wide))
            else {
                continue;
            };
            let small = self.tallies.remove(copies).unwrap_or_default();
            let tally = self.tallies.entry(*wide).or_default();
            for (class, bytes) in small.bytes {
                *tally.bytes.entry(class).or_default() += bytes;
            }
            if self.proven.remove(copies) {
                self.proven.insert(*wide);
            }
        }
        let mut proven: Vec<PoolCoding> = self.proven.iter().copied().collect();
        proven.sort_by_key(|stored| self.tallies.get(stored).map(|tally| tally.newest));
        proven
    }

    /// The command that prepares a pool for a coding, if it needs one. The error tells an operator what is lacking.
    pub(super) fn plan(
        &self,
        cluster: &ClusterAnswer,
        totals: &[ChunkTotal],
        stored: PoolCoding,
    ) -> Result<Option<RecoverPool>, String> {
        let pools = cluster.pool_set();
        let Some((tally, votes)) = self.tallies.get(&stored).zip(self.votes.get(&stored.pool))
        else {
            return Ok(None);
        };
        let known = known_use(&pools, stored);
        // After the freeze it may be an operator who has given the coding up.
        if known.is_some_and(|one| !one.is_given_up || cluster.frozen_since == 0) {
            return Ok(None);
        }
        let coding = known
            .and_then(|one| one.coding?.read())
            .unwrap_or(stored.coding);
        let largest = tally.bytes.iter().max_by_key(|(_, bytes)| **bytes);
        let (class, bytes) = largest.ok_or("no chunk has this coding")?;
        let present = pools
            .of_class(class)
            .ok_or("the cluster is not initialised")?;
        let rule = match pools.rule(stored.pool) {
            Some(rule) => rule.clone(),
            None => votes.rule(
                cluster,
                coding,
                &pools.rule(present.pool).cloned().unwrap_or_default(),
            ),
        };
        let protection = rule.losses(coding.parity()).cmp(&pools.losses(present));
        let is_most = *bytes > readable_bytes(&pools, totals, class);
        let is_current = protection.is_gt() || (protection.is_eq() && is_most && tally.has_large);
        if known.is_some() && !is_current {
            return Ok(None);
        }
        let own_class = unused_class(cluster).filter(|_| is_current && !is_most);
        let table = votes.table(cluster, PoolCoding { coding, ..stored }, &rule).ok_or_else(|| {
            format!("it needs {} disks. Bring back those that were added after the backup, or add others", coding.shards())
        })?;
        Ok(Some(RecoverPool {
            generation: cluster.generation,
            pool: stored.pool.into(),
            is_current,
            found: Some(SetCoding {
                storage_class: own_class.unwrap_or_else(|| class.clone()),
                coding: Some(coding.into()),
                rule: Some(rule),
                slots: table.slots,
                disks: table.disks,
                origin: None,
            }),
        }))
    }
}

/// The lengths of the chunks of a class that need no successor.
fn readable_bytes(pools: &PoolSet<'_>, totals: &[ChunkTotal], class: &str) -> u64 {
    let follows = |stored| pools.strongest(&pools.classes_of(stored, &[])) == class;
    let own = totals
        .iter()
        .filter(|total| !is_unreadable(total) && stored_as(total).is_some_and(follows));
    own.map(|total| total.row.bytes).sum()
}

/// The name for one more storage class, unless there are too many.
fn unused_class(cluster: &ClusterAnswer) -> Option<String> {
    let mut names = (1..=limits::STORAGE_CLASSES_MAX).map(|number| format!("RESTORED_{number}"));
    let name = names.find(|name| cluster.classes.iter().all(|class| class.name != *name));
    name.filter(|_| cluster.classes.len() < limits::STORAGE_CLASSES_MAX)
}
