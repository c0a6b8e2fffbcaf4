//! The periodic exchange between a storage node and the metadata service. It is the same in every
//! process that has disks.
//!
//! ```text
//!   metadata ──partition rows──> storage node         when a caller knew a newer row, and every 30 s
//!   storage node ──damaged shards──> metadata         MarkSuspect; the leader orders their repair
//!   storage node ──state of the disks──> voters       heartbeats
//!   storage node <──counters──> metadata              see `counting`
//! ```

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::DiskId;
use cairn_rpc::{MetadataError, MetadataService};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as QueryKind;
use cairn_wire::metadata::{
    ClusterAnswer, DiskCondition, DiskKind, DiskStatus, GetCluster, MarkSuspect, Query, ScrubStatus,
};
use cairn_world::Clock;

use crate::{Damage, DiskState, PartitionUpdate, RowUpdate, ScrubReport, StorageNode, counting};

/// How often the partition rows are read when nothing requests them.
const PARTITIONS_EVERY: Duration = Duration::from_secs(30);
/// The minimum interval between two reads of the partition rows, also after an error.
const PARTITIONS_PAUSE: Duration = Duration::from_millis(500);
/// How often damaged shards are reported.
const DAMAGE_EVERY: Duration = Duration::from_secs(5);

/// Updates the node's partition rows and counters, reports damaged shards and looks after faulty disks,
/// for as long as the future is polled.
#[boxed]
pub async fn keep(storage: &Arc<StorageNode>, metadata: &dyn MetadataService, clock: &dyn Clock) {
    tokio::join!(
        keep_placement(storage, metadata, clock),
        report_damage(storage, metadata, clock),
        counting::keep(storage, metadata, clock),
        storage.keep_disks(clock)
    );
}

async fn keep_placement(storage: &StorageNode, metadata: &dyn MetadataService, clock: &dyn Clock) {
    loop {
        tokio::select! {
            _ = storage.until_partitions_needed() => {}
            () = clock.next_round(PARTITIONS_EVERY) => {}
        }
        match cluster(metadata).await {
            Ok(cluster) => {
                if let Some(update) = partition_update(&cluster)
                    && let Err(error) = storage.apply_update(&update).await
                {
                    tracing::error!(%error, "an update of the partition table could not be applied");
                }
            }
            Err(error) => tracing::debug!(%error, "the partition table could not be read"),
        }
        clock.sleep(PARTITIONS_PAUSE).await;
    }
}

pub(crate) async fn cluster(
    metadata: &dyn MetadataService,
) -> Result<ClusterAnswer, MetadataError> {
    let query = Query {
        query: Some(QueryKind::GetCluster(GetCluster {})),
    };
    match metadata.query(query).await?.answer {
        Some(Kind::Cluster(cluster)) => Ok(cluster),
        _ => Err(MetadataError::Refused(
            "the metadata service returned an unexpected response",
        )),
    }
}

/// Extracts the partition rows that the node needs. Returns `None` while the cluster has no
/// partition table.
fn partition_update(cluster: &ClusterAnswer) -> Option<PartitionUpdate> {
    let named = |disk: &Bytes| disk.as_ref().try_into().ok().map(DiskId);
    let rows = cluster
        .numbered_partitions()
        .map(|(partition, row)| RowUpdate {
            partition,
            epoch: row.epoch,
            disks: row
                .current
                .iter()
                .chain(&row.next)
                .filter_map(named)
                .collect(),
        });
    let rows: Vec<RowUpdate> = rows.collect();
    (!rows.is_empty()).then_some(PartitionUpdate {
        generation: u16::try_from(cluster.generation).ok()?,
        bits: cluster.partition_bits,
        rows,
    })
}

async fn report_damage(storage: &StorageNode, metadata: &dyn MetadataService, clock: &dyn Clock) {
    let mut unreported: Vec<MarkSuspect> = Vec::new();
    loop {
        clock.tick(DAMAGE_EVERY).await;
        // New damage is collected only after the previous damage was reported. Until then it stays
        // in the logs of the disks, which have a bounded size.
        if unreported.is_empty() {
            for disk in storage.disks().into_iter().filter_map(|status| status.disk) {
                let found = storage.take_damage(disk).unwrap_or_default();
                unreported.extend(found.iter().map(suspect));
            }
        }
        while let Some(mark) = unreported.last().cloned() {
            if let Err(error) = metadata.propose(0, 0, Command::MarkSuspect(mark)).await {
                tracing::warn!(%error, left = unreported.len(), "a damaged shard could not be reported");
                break;
            }
            unreported.pop();
        }
    }
}

fn suspect(damage: &Damage) -> MarkSuspect {
    MarkSuspect {
        domain: damage.chunk.domain.0,
        sha256: Bytes::copy_from_slice(&damage.chunk.sha256.0),
        incarnation: Bytes::copy_from_slice(&damage.incarnation.to_bytes()),
        reason: format!("shard {}: {}", damage.shard, damage.reason),
    }
}

fn scrub_status(report: &ScrubReport) -> ScrubStatus {
    ScrubStatus {
        age_seconds: report.age.as_secs(),
        period_seconds: report.period.as_secs(),
        left_bytes: report.left,
        damaged: report.damaged,
        inaccessible: report.inaccessible,
    }
}

/// The state of the node's disks, for heartbeats. A directory that is missing has a row without a disk.
#[must_use]
pub fn status(storage: &StorageNode) -> Vec<DiskStatus> {
    let notes = storage.notes();
    let reports = storage.report().into_iter().map(|report| {
        let shared_device = notes.shared.get(&report.disk);
        let detail = match &report.state {
            DiskState::Ready => shared_device
                .map(|device| format!("shares device {device} with another directory"))
                .unwrap_or_default(),
            DiskState::Failed(why) | DiskState::Unresponsive(why) | DiskState::NotOpened(why) => {
                why.clone()
            }
        };
        let condition = match (&report.state, report.filled_with) {
            (DiskState::Unresponsive(_), _) => DiskCondition::Unresponsive,
            (DiskState::Failed(_), _) if report.is_read_only => DiskCondition::ReadOnly,
            (DiskState::Ready, Some(_)) => DiskCondition::Filled,
            (DiskState::Ready, None) if report.slowness.is_some() => DiskCondition::Unresponsive,
            _ => DiskCondition::Normal,
        };
        DiskStatus {
            disk: Bytes::copy_from_slice(&report.disk.0),
            free: report.free,
            total: report.total,
            ready: report.state == DiskState::Ready,
            detail,
            fenced: report.fenced.into(),
            doubt: report.doubt,
            is_unconfirmed: report.is_unconfirmed,
            directory: report.directory,
            usable: report.usable,
            used: report.used,
            usage: Some(report.usage),
            scrub: Some(scrub_status(&report.scrub)),
            kind: notes
                .kinds
                .get(&report.disk)
                .map_or(DiskKind::Unknown, |kind| *kind)
                .into(),
            condition: condition.into(),
            shared_device: shared_device.cloned().unwrap_or_default(),
        }
    });
    let left_out = storage.left_out();
    let unopened = left_out.iter().map(|(directory, why)| DiskStatus {
        directory: directory.clone(),
        detail: why.clone(),
        condition: DiskCondition::LeftOut.into(),
        ..DiskStatus::default()
    });
    let is_unnamed =
        |missing: &&String| left_out.iter().all(|(directory, _)| directory != *missing);
    let missing = notes
        .missing
        .iter()
        .filter(is_unnamed)
        .map(|directory| DiskStatus {
            directory: directory.clone(),
            detail: "the directory is missing".to_owned(),
            ..DiskStatus::default()
        });
    reports.chain(unopened).chain(missing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_wire::metadata::PartitionRow;

    #[test]
    fn a_row_names_its_current_and_next_disks() {
        let disk = |name: u8| Bytes::copy_from_slice(&[name; 16]);
        let cluster = ClusterAnswer {
            generation: 3,
            partition_bits: 1,
            partitions: vec![
                PartitionRow {
                    pool: 0,
                    epoch: 5,
                    current: vec![disk(1), disk(2)],
                    next: vec![Bytes::new(), disk(3)],
                },
                PartitionRow {
                    pool: 0,
                    epoch: 1,
                    current: vec![disk(2), disk(1)],
                    next: vec![Bytes::new(), Bytes::new()],
                },
            ],
            ..ClusterAnswer::default()
        };
        let update = partition_update(&cluster).unwrap();
        assert_eq!(
            (update.generation, update.bits, update.rows.len()),
            (3, 1, 2)
        );
        assert_eq!(update.rows[0].epoch, 5);
        let named = [1, 2, 3].map(|name| DiskId([name; 16]));
        assert_eq!(update.rows[0].disks, named);
        assert_eq!(update.rows[1].partition, 1);
    }

    #[test]
    fn before_anything_is_placed_there_is_no_news() {
        assert_eq!(partition_update(&ClusterAnswer::default()), None);
    }
}
