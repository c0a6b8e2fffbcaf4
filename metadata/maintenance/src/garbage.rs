//! Decides which commands delete garbage, and which disks have to delete shards. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::{ChunkId, DiskId, DomainId, Incarnation, Sha256, limits};
use cairn_rpc::ShardDelete;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::condemned::CondemnedKey;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    AbortUpload, BeginDelete, ClusterAnswer, Condemned, EndSession, ForgetBucket, GarbageAnswer,
    ReleasePage, SlotRelease,
};

use super::placement;

/// The commands for one page of garbage, none of which depends on the outcome of another.
#[must_use]
pub fn plan(work: &GarbageAnswer) -> Vec<Command> {
    let mut commands = Vec::new();
    for end in &work.ends {
        commands.push(Command::EndSession(EndSession {
            target: end.session,
            expired: false,
        }));
    }
    for abort in &work.aborts {
        commands.push(Command::AbortUpload(AbortUpload {
            bucket: abort.bucket,
            key: abort.key.clone(),
            upload: abort.upload.clone(),
        }));
    }
    for bucket in &work.dead_buckets {
        if !work.aborts.iter().any(|abort| abort.bucket == *bucket) {
            commands.push(Command::ForgetBucket(ForgetBucket { bucket: *bucket }));
        }
    }
    for release in &work.releases {
        commands.push(Command::ReleasePage(ReleasePage {
            manifest: release.manifest.clone(),
            page: release.page,
            epoch: release.epoch,
        }));
    }
    for items in work.deletable.chunks(limits::DELETE_CHUNKS_PER_ENTRY) {
        let named = |item: &Condemned| Condemned {
            disks: Vec::new(),
            ..item.clone()
        };
        commands.push(Command::BeginDelete(BeginDelete {
            items: items.iter().map(named).collect(),
        }));
    }
    commands
}

/// Where the next round reads condemned rows; empty: from the front.
///
/// A row stays condemned for as long as a disk has not deleted its shards, and a full page of such rows
/// would hide the rows after it. So a full page is followed by the next one, which begins with the first
/// row whose deletion begins only now.
pub(super) fn next_page(work: &GarbageAnswer, limit: u32) -> Vec<u8> {
    if work.condemned < u64::from(limit) {
        return Vec::new();
    }
    let key = |item: &Condemned| {
        let ShardDelete { chunk, incarnation } = shard_delete(item)?;
        let epoch = item.epoch;
        let key = CondemnedKey {
            epoch,
            chunk,
            incarnation,
        };
        Some(key.encode())
    };
    let begun = work.deletable.first().and_then(key);
    let behind = || {
        let mut last = work.deleting.last().and_then(key)?;
        last.push(0);
        Some(last)
    };
    begun.or_else(behind).unwrap_or_default()
}

/// Which deletes each disk has to carry out, as indexes into `deleting`. A delete goes to every disk of the
/// incarnation's partition and to the disks that the row names besides, but not to lost disks.
#[must_use]
pub fn by_disk(cluster: &ClusterAnswer, deleting: &[Condemned]) -> BTreeMap<DiskId, Vec<usize>> {
    let lost = placement::lost(cluster);
    let mut by_disk: BTreeMap<DiskId, Vec<usize>> = BTreeMap::new();
    for (place, item) in deleting.iter().enumerate() {
        let Some(incarnation) = Incarnation::from_bytes(&item.incarnation) else {
            continue;
        };
        let mut disks = disks_of(cluster, incarnation);
        disks.extend(item.disks.iter().filter_map(placement::disk_id));
        for disk in disks.difference(&lost) {
            by_disk.entry(*disk).or_default().push(place);
        }
    }
    by_disk
}

/// The current and next disks of an incarnation's partition, and those that its slots are released from.
#[must_use]
pub fn disks_of(cluster: &ClusterAnswer, incarnation: Incarnation) -> BTreeSet<DiskId> {
    let number = incarnation.partition_number(cluster.partition_bits.max(1));
    let row = cluster.partition(number);
    let named = row
        .into_iter()
        .flat_map(|row| row.current.iter().chain(&row.next));
    let released = releases_of(cluster, number).iter().map(|one| &one.disk);
    named
        .chain(released)
        .filter_map(placement::disk_id)
        .collect()
}

/// The releases of a partition. The answer has them in the order of the partitions.
pub(super) fn releases_of(cluster: &ClusterAnswer, partition: u32) -> &[SlotRelease] {
    let all = &cluster.releases;
    let from = all.partition_point(|one| one.partition < partition);
    let to = all.partition_point(|one| one.partition <= partition);
    all.get(from..to).unwrap_or_default()
}

/// The delete for a condemned row; `None` if this build cannot read the row.
pub(super) fn shard_delete(item: &Condemned) -> Option<ShardDelete> {
    let sha256 = Sha256(item.sha256.as_ref().try_into().ok()?);
    Some(ShardDelete {
        chunk: ChunkId {
            domain: DomainId(item.domain),
            sha256,
        },
        incarnation: Incarnation::from_bytes(&item.incarnation)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_wire::metadata::{AbortWork, EndWork, ReleaseWork};

    #[test]
    fn a_delete_goes_to_current_and_next_and_the_disks_it_names() {
        let bytes = |name: u8| bytes::Bytes::from(vec![name; 16]);
        let row = |current: u8, next: Option<u8>| cairn_wire::metadata::PartitionRow {
            pool: 0,
            epoch: 1,
            current: vec![bytes(current), bytes(9)],
            next: vec![next.map(bytes).unwrap_or_default(), bytes::Bytes::new()],
        };
        let cluster = ClusterAnswer {
            partition_bits: 1,
            partitions: vec![row(1, Some(2)), row(3, None)],
            leaving: vec![cairn_wire::metadata::LeavingDisk {
                disk: bytes(9),
                lost: true,
            }],
            ..ClusterAnswer::default()
        };
        let stamps = (1_u128..).map(|number| Incarnation::from_bytes(&number.to_be_bytes()));
        let stamp = stamps
            .flatten()
            .find(|stamp| stamp.partition(1) == 0)
            .unwrap();
        let item = Condemned {
            incarnation: stamp.to_bytes().to_vec().into(),
            disks: vec![bytes(5), bytes(9), bytes::Bytes::new()],
            ..Condemned::default()
        };
        let nonsense = Condemned::default();
        let to = by_disk(&cluster, &[nonsense, item]);
        let expected = [1, 2, 5].map(|name| (DiskId([name; 16]), vec![1]));
        assert_eq!(to.into_iter().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn an_empty_round_proposes_nothing() {
        assert!(plan(&GarbageAnswer::default()).is_empty());
    }

    #[test]
    fn a_whole_page_is_followed_by_the_next() {
        let item = |epoch| Condemned {
            epoch,
            sha256: vec![7; 32].into(),
            incarnation: vec![7; 16].into(),
            ..Condemned::default()
        };
        let mut work = GarbageAnswer {
            deleting: vec![item(1), item(3)],
            condemned: 2,
            ..GarbageAnswer::default()
        };
        assert!(next_page(&work, 3).is_empty(), "that was all");
        let mut next = next_page(&work, 2);
        assert_eq!(next.pop(), Some(0), "behind the last");
        assert_eq!(CondemnedKey::decode(&next).unwrap().epoch, 3);
        work.deletable.push(item(2));
        let next = next_page(&work, 2);
        assert_eq!(CondemnedKey::decode(&next).unwrap().epoch, 2);
        let in_use = GarbageAnswer {
            condemned: 2,
            ..GarbageAnswer::default()
        };
        assert!(next_page(&in_use, 2).is_empty());
    }

    #[test]
    fn a_dead_bucket_is_forgotten_only_after_its_uploads() {
        let mut work = GarbageAnswer {
            dead_buckets: vec![7],
            ..GarbageAnswer::default()
        };
        work.aborts.push(AbortWork {
            bucket: 7,
            ..AbortWork::default()
        });
        assert!(matches!(plan(&work).as_slice(), [Command::AbortUpload(_)]));
        work.aborts.clear();
        assert!(matches!(
            plan(&work).as_slice(),
            [Command::ForgetBucket(ForgetBucket { bucket: 7 })]
        ));
    }

    #[test]
    fn deletes_are_cut_to_the_size_of_an_entry() {
        let work = GarbageAnswer {
            deletable: vec![Condemned::default(); limits::DELETE_CHUNKS_PER_ENTRY + 1],
            ends: vec![EndWork { session: 1 }],
            releases: vec![ReleaseWork::default()],
            ..GarbageAnswer::default()
        };
        let sizes: Vec<usize> = plan(&work)
            .iter()
            .filter_map(|command| match command {
                Command::BeginDelete(delete) => Some(delete.items.len()),
                _ => None,
            })
            .collect();
        assert_eq!(sizes, [limits::DELETE_CHUNKS_PER_ENTRY, 1]);
    }
}
