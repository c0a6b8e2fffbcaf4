//! Copies the chunks that the disks of a single server lack from a complete backup.
//!
//! Each chunk is written as a successor, as if the abandoned history had re-encoded it. No shard is replaced, and the check
//! after the restore treats the new shards like all others.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cairn_archive::{ChunkPlaces, Location, Loss, StoredChunk};
use cairn_dirs::data_dirs;
use cairn_dirs::identity::Directories;
use cairn_dirs::rollback::highest_fence;
use cairn_dirs::world::World;
use cairn_host::Fatal;
use cairn_model::{ChunkId, Coding, DiskId, Incarnation, SessionId, limits};
use cairn_state::keyspace::chunk::ChunkKey;
use cairn_state::keyspace::cluster::ClusterRow;
use cairn_state::keyspace::partition::{PartitionKey, PartitionRow};
use cairn_storage_node::StorageNode;
use cairn_store::OrderedStore;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    AdoptSuccessors, MissingShard, MissingShards, RecordMissing, ShardPlace, Successor,
};
use futures_util::{StreamExt as _, stream};

use super::complete::open_disks;
use super::complete::rows::{self, FIRST_SESSIONS, PlacedChunk, failed, get};
use super::complete::shards::{ShardWriter, Written};
use super::complete::source::Source;

/// The percentage of each file system that stays free, as on a server by default.
const KEEP_FREE: u8 = 5;
/// The chunks that are read from the target at the same time.
const READS_AT_ONCE: usize = 8;

/// What has become of the chunks that the disks lacked.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct Refilled {
    /// The chunks that were copied from the backup.
    pub copied_chunks: u64,
    /// Their length.
    pub copied_bytes: u64,
    /// The chunks that the backup lacks too.
    pub lost_chunks: u64,
    /// Why the copy has ended early. A full disk must not keep the store from getting its metadata back.
    pub write_error: Option<String>,
}

struct Refill<'a> {
    source: &'a Source<'a>,
    store: &'a dyn OrderedStore,
    cluster: ClusterRow,
    node: Arc<StorageNode>,
    /// The disks that are here, and that the backup does not call lost.
    disks: Vec<DiskId>,
    /// The incarnation of the last chunk.
    last: Incarnation,
    writer: ShardWriter,
    done: Refilled,
}

/// `store` has the rows of the backup, and gets those of the copied chunks.
pub(super) async fn run(
    source: &Source<'_>,
    store: &dyn OrderedStore,
    mut cluster: ClusterRow,
    directories: &Directories,
    world: &World,
) -> Result<Refilled, Fatal> {
    let generation = u16::try_from(cluster.generation).map_err(failed)?;
    let generation = generation.max(highest_fence(&directories.paths));
    // Sessions are counted up from the lower half of a generation's numbers.
    let unused = (u64::from(generation) << limits::GENERATION_SESSION_BITS) + FIRST_SESSIONS;
    let last = Incarnation {
        group: u16::try_from(cluster.group).map_err(failed)?,
        generation,
        session: SessionId(unused + world.entropy.next_u64() % FIRST_SESSIONS),
        counter: 0,
    };
    // Only a later generation adopts successors.
    let next = generation.saturating_add(1);
    rows::begin_generation(store, next, world.entropy.as_ref())?;
    cluster.generation = next.into();
    let node = open_disks(directories, KEEP_FREE, world)?;
    let mut disks = node.disk_ids();
    disks.retain(|disk| !cluster.is_lost(&Bytes::copy_from_slice(&disk.0)));
    if disks.is_empty() {
        return Err(Fatal::new(
            "restore",
            "no disk of the store can be used. `cairn backup restore` restores everything into empty directories",
        ));
    }
    let writer = ShardWriter::new(&node, &directories.paths);
    let mut refill = Refill {
        source,
        store,
        cluster,
        node,
        disks,
        last,
        writer,
        done: Refilled::default(),
    };
    let copied = refill.copy_all().await;
    let closed = data_dirs::close(None, refill.node).await;
    copied.and(closed).map(|()| refill.done)
}

impl Refill<'_> {
    async fn copy_all(&mut self) -> Result<(), Fatal> {
        let source = self.source;
        let (mut locations, mut checked) = (source.wait(source.backup.locations()).await?, 0_u64);
        while self.done.write_error.is_none()
            && let Some(window) = source.wait(locations.next()).await?
        {
            let mut lacking = Vec::new();
            for ChunkPlaces { chunk, places } in window {
                lacking.extend(self.place_if_lacking(chunk)?.map(|chunk| (chunk, places)));
                checked += 1;
                source.show(|| format!("comparing the disks with the backup: {checked} chunks"));
            }
            let reads = stream::iter(lacking)
                .map(|(chunk, places)| async move { (chunk, fetch(source, places).await) });
            let mut reads = reads.buffer_unordered(READS_AT_ONCE);
            while self.done.write_error.is_none()
                && let Some((chunk, stored)) = reads.next().await
            {
                match stored? {
                    Ok(stored) => self.writer.begin(chunk, stored.bytes, stored.frame_ends),
                    Err(loss) => {
                        source.tell_loss(&loss).await?;
                        self.done.lost_chunks += 1;
                    }
                }
                while self.writer.is_full() && self.finish_write().await? {}
                source.show(|| {
                    format!(
                        "copying from the backup: {} chunks",
                        self.done.copied_chunks
                    )
                });
            }
        }
        while self.finish_write().await? {}
        Ok(())
    }

    /// Whether the disks have enough shards to read a chunk, wherever they have moved. Repair rebuilds the others.
    fn is_readable(&self, incarnation: Incarnation, coding: Coding) -> bool {
        let before = u128::from_be_bytes(incarnation.to_bytes()).saturating_sub(1);
        let after = Incarnation::from_bytes(&before.to_be_bytes()).map(|before| (before, u8::MAX));
        let mut shards = BTreeSet::new();
        self.disks.iter().any(|disk| {
            let listed = self
                .node
                .inventory(*disk, after, coding.shards())
                .unwrap_or_default();
            let own = listed
                .iter()
                .filter(|found| found.incarnation == incarnation);
            shards.extend(own.map(|found| found.shard));
            shards.len() >= coding.data()
        })
    }

    fn partition(&self, incarnation: Incarnation) -> Result<PartitionRow, Fatal> {
        let key = PartitionKey(incarnation.partition_number(self.cluster.partition_bits));
        get(self.store, &key)?.ok_or_else(|| failed("a chunk has no partition"))
    }

    fn place_if_lacking(&mut self, id: ChunkId) -> Result<Option<PlacedChunk>, Fatal> {
        let former = get(self.store, &ChunkKey(id))?.ok_or_else(invalid_row)?;
        let old = Incarnation::from_bytes(&former.incarnation).ok_or_else(invalid_row)?;
        let coding = former
            .coding
            .and_then(|coding| coding.read())
            .ok_or_else(invalid_row)?;
        if self.is_readable(old, coding) {
            return Ok(None);
        }
        self.last.counter += 1;
        self.disks.rotate_left(1);
        let incarnation = self.last.in_pool(old.pool());
        let disks = place_shards(&self.partition(incarnation)?, coding, &self.disks);
        Ok(Some(PlacedChunk {
            id,
            former,
            incarnation,
            coding,
            disks,
        }))
    }

    /// Waits for one chunk. Returns false if none is being written.
    async fn finish_write(&mut self) -> Result<bool, Fatal> {
        match self.writer.next_written().await {
            Ok(None) => return Ok(false),
            Ok(Some(written)) => self.adopt(written)?,
            Err(error) => self.done.write_error = Some(error.to_string()),
        }
        Ok(true)
    }

    /// If the successor needs a disk that the backup does not know, the check after the restore adopts it instead.
    fn adopt(&mut self, (chunk, form): Written) -> Result<(), Fatal> {
        self.done.copied_chunks += 1;
        self.done.copied_bytes += u64::from(chunk.former.length);
        let (generation, domain) = (self.cluster.generation, chunk.id.domain.0);
        let sha256 = Bytes::copy_from_slice(&chunk.id.sha256.0);
        let old = Incarnation::from_bytes(&chunk.former.incarnation).ok_or_else(invalid_row)?;
        let missing = |shard| MissingShard {
            shard,
            ..MissingShard::default()
        };
        let chunks = vec![MissingShards {
            domain,
            sha256: sha256.clone(),
            incarnation: chunk.former.incarnation,
            epoch: self.partition(old)?.epoch,
            missing: (0..).take(chunk.coding.shards()).map(missing).collect(),
        }];
        let place = |(shard, disk): (u8, DiskId)| ShardPlace {
            shard: shard.into(),
            disk: Bytes::copy_from_slice(&disk.0),
        };
        let successors = vec![Successor {
            domain,
            sha256,
            incarnation: Bytes::copy_from_slice(&chunk.incarnation.to_bytes()),
            coding: Some(chunk.coding.into()),
            table_digest: Bytes::copy_from_slice(&form.table_digest),
            places: chunk.disks.into_iter().map(place).collect(),
            frame_ends: form.frame_ends,
        }];
        let run = |command| rows::run(self.store, rows::entry(command));
        run(Command::RecordMissing(RecordMissing { generation, chunks }))?;
        if self.cluster.is_indexed() {
            run(Command::AdoptSuccessors(AdoptSuccessors {
                generation,
                successors,
            }))?;
        }
        Ok(())
    }
}

fn invalid_row() -> Fatal {
    failed("a chunk has no valid row")
}

/// Reads a chunk from the first of its places that is intact.
async fn fetch(
    source: &Source<'_>,
    places: Result<Vec<Location>, Loss>,
) -> Result<Result<StoredChunk, Loss>, Fatal> {
    let (places, mut loss) = match places {
        Ok(places) => (places, Loss::Missing { file: None }),
        Err(loss) => return Ok(Err(loss)),
    };
    for place in places {
        match source.wait(source.backup.read_chunk(&place)).await? {
            Ok(stored) => return Ok(Ok(stored)),
            Err(found) => loss = found,
        }
    }
    Ok(Err(loss))
}

/// Puts each shard on the disk of its slot. Of the shards whose disks are absent, `disks` take as many as a read needs.
fn place_shards(partition: &PartitionRow, coding: Coding, disks: &[DiskId]) -> Vec<(u8, DiskId)> {
    let (mut placed, mut homeless) = (Vec::new(), Vec::new());
    for shard in (0_u8..).take(coding.shards()) {
        let home = partition.write_disk(shard.into());
        match disks
            .iter()
            .find(|disk| home.is_some_and(|home| **home == disk.0))
        {
            Some(disk) => placed.push((shard, *disk)),
            None => homeless.push(shard),
        }
    }
    homeless.truncate(coding.data().saturating_sub(placed.len()));
    placed.extend(homeless.into_iter().zip(disks.iter().copied().cycle()));
    placed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_leaves_its_slot_only_if_a_read_needs_it() {
        let partition = PartitionRow {
            current: (0..4).map(|disk| vec![disk; 16].into()).collect(),
            ..PartitionRow::default()
        };
        let placed = |disks: &[u8]| -> Vec<(u8, u8)> {
            let disks: Vec<DiskId> = disks.iter().map(|disk| DiskId([*disk; 16])).collect();
            let placed = place_shards(&partition, Coding::new(2, 2).unwrap(), &disks);
            placed
                .iter()
                .map(|(shard, disk)| (*shard, disk.0[0]))
                .collect()
        };
        assert_eq!(placed(&[3, 2, 1, 0]), [(0, 0), (1, 1), (2, 2), (3, 3)]);
        assert_eq!(placed(&[1, 3, 9]), [(1, 1), (3, 3)]);
        assert_eq!(placed(&[2]), [(2, 2), (0, 2)]);
        assert_eq!(placed(&[8, 9]), [(0, 8), (1, 9)]);
    }
}
