//! Checks how the shards of a chunk are spread over the machines. It counts them, and does not trust the rule of their pool.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::incarnation::pool_of;
use cairn_wire::metadata::{Chunk, ClusterAnswer, RepairAnswer};

use super::protection::holders;
use super::{Holding, node_of, slot_disks};

/// Finds a partition that sends more shards to one machine than its pool allows.
pub(super) fn crowded_row(cluster: &ClusterAnswer) -> Option<String> {
    let pools = cluster.pool_set();
    cluster.numbered_partitions().find_map(|(number, row)| {
        let rule = pools
            .rule(pool_of(number))
            .filter(|rule| rule.domain == "node")?;
        let slots = 0..u8::try_from(row.current.len()).unwrap();
        let disks = slots.filter_map(|slot| slot_disks(row, slot).pop());
        let most = *largest_first(disks.filter_map(|disk| node_of(cluster, disk))).first()?;
        (most > rule.most_shards())
            .then(|| format!("partition {number} has {most} shards on one machine, with {rule:?}"))
    })
}

/// Finds a chunk that survives the loss of fewer machines than the answer shows for the least protected data.
pub(super) fn overstated_nodes(
    answer: &RepairAnswer,
    cluster: &ClusterAnswer,
    chunks: &[Chunk],
    disks: &BTreeMap<Bytes, Holding>,
) -> Option<String> {
    cluster
        .classes
        .first()
        .filter(|class| class.domain == "node")?;
    let claimed = answer.protection.iter().map(|one| one.spare).min()?;
    let claimed = usize::try_from(claimed).ok()?;
    chunks.iter().find_map(|chunk| {
        let coding = chunk.coding?.read()?;
        let nodes_of = |shard| -> BTreeSet<u64> {
            let holders = holders(cluster, chunk, shard, disks).into_iter();
            holders.filter_map(|disk| node_of(cluster, disk)).collect()
        };
        let shards = (0..u8::try_from(coding.shards()).unwrap()).map(nodes_of);
        let present: Vec<_> = shards.filter(|nodes| !nodes.is_empty()).collect();
        // A shard that a move has copied to a second machine counts as safe.
        let single = present.iter().filter(|nodes| nodes.len() == 1);
        let counts = largest_first(single.flatten().copied());
        let lost: usize = counts.iter().take(claimed).sum();
        (present.len() - lost < coding.data()).then(|| {
            format!("the protection is overstated: {coding} with {counts:?} shards is said to survive the loss of {claimed} machines")
        })
    })
}

/// How often each node occurs.
fn largest_first(nodes: impl Iterator<Item = u64>) -> Vec<usize> {
    let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
    for node in nodes {
        *counts.entry(node).or_default() += 1;
    }
    let mut counts: Vec<usize> = counts.into_values().collect();
    counts.sort_unstable_by(|a, b| b.cmp(a));
    counts
}
