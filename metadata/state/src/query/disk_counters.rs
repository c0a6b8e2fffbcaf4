//! Answers with the counters of disks.

use cairn_model::DiskId;
use cairn_store::View;
use cairn_wire::metadata::{DiskCounter, DiskCountersAnswer, GetDiskCounters};

use crate::apply::ApplyError;
use crate::keyspace::cluster::{ClusterKey, CountersKey};
use crate::keyspace::disk_counter::DiskCounterKey;
use crate::query::Rows;

/// The counter of a disk in the current generation, or `None` before the cluster is created.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn disk_counter(view: &dyn View, disk: DiskId) -> Result<Option<DiskCounter>, ApplyError> {
    let (rows, key) = (Rows(view), DiskCounterKey(disk));
    let (cluster, stored) = (rows.get(&ClusterKey)?, rows.get(&key)?);
    Ok(cluster.map(|cluster| key.current(stored, cluster.generation)))
}

pub(crate) fn of_node(
    rows: &Rows<'_>,
    query: &GetDiskCounters,
) -> Result<DiskCountersAnswer, ApplyError> {
    let cluster = rows.get(&ClusterKey)?.unwrap_or_default();
    let mut counters = Vec::new();
    for member in &cluster.disks {
        if member.node == query.node
            && !cluster.is_lost(&member.disk)
            && let Ok(disk) = member.disk.as_ref().try_into()
        {
            let key = DiskCounterKey(DiskId(disk));
            counters.push(key.current(rows.get(&key)?, cluster.generation));
        }
    }
    let mut rollbacks = cluster.rollbacks;
    rollbacks.retain(|one| counters.iter().any(|row| row.disk == one.disk));
    Ok(DiskCountersAnswer {
        counters,
        rollbacks,
        feature_level: cluster.level,
        changes: rows.get(&CountersKey)?.unwrap_or_default().changes,
        disks: u32::try_from(cluster.disks.len()).unwrap_or(u32::MAX),
    })
}
