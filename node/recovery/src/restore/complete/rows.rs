//! Turns the rows of a complete backup into those of a new single server. This module touches no shard and no file.
//!
//! Rows about what clients have stored are copied. Rows about where the former store kept it are dropped, and written anew
//! for the new disks. The new generation then begins with the same command as after `cairn restore`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use cairn_host::Fatal;
use cairn_metadata::raft::Member;
use cairn_metadata::restore::next_generation;
use cairn_model::format_version::{FEATURE_LEVEL, LEVEL_OF_COMPLETE_BACKUPS};
use cairn_model::{ChunkId, Coding, DiskId, Incarnation, SessionId, limits};
use cairn_state::apply::apply;
use cairn_state::audit::{AuditReport, audit};
use cairn_state::keyspace::chunk::{ChunkKey, ChunkRow};
use cairn_state::keyspace::chunk_index::{ChunkTotal, IncarnationKey, TotalKey, TotalRow};
use cairn_state::keyspace::cluster::{ClusterKey, ClusterRow, CountersKey, LAYOUT};
use cairn_state::keyspace::history_gap::{HistoryGap, STORE_GAPS};
use cairn_state::keyspace::job::{JobKey, JobPageKey};
use cairn_state::keyspace::missing::{MissingKey, index_keys};
use cairn_state::keyspace::partition::PartitionKey;
use cairn_state::keyspace::{KeyKind, Present};
use cairn_store::{Batch, MemoryStore, OrderedStore};
use cairn_wire::Codec as _;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    Entry, InitCluster, LiftFreeze, MissingShard, Refusal, RepairSettings, StorageClass,
};
use cairn_world::{Entropy, WallMillis};

/// The kinds of jobs that work on the targets of the former store. The backup that is restored was itself such a job.
const BACKUP_JOBS: [&str; 2] = ["backup", "backup-prune"];
/// The beginning of the keys of the documents with which these jobs delay garbage collection.
const BACKUP_HOLDS: &[u8] = b"\x62backups/holds/";
/// Sessions begin at a random number below this, so that two restores of one backup draw different upload IDs.
pub(crate) const FIRST_SESSIONS: u64 = 1 << (limits::GENERATION_SESSION_BITS - 1);

/// What happens to the rows of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Copied,
    Dropped,
    Counters,
}

/// Decides about the kind of rows with this prefix. A test fails if the keyspace has a kind that is missing here.
fn fate(prefix: u8) -> Option<Fate> {
    Some(match prefix {
        0x02 => Fate::Counters,
        // Documents and jobs.
        0x62 | 0x64 | 0x65 => Fate::Copied,
        // Settings, accounts and keys.
        0x03 | 0x05 | 0x06 | 0x09..=0x0d => Fate::Copied,
        // Sessions and their staged pages, which hold references until garbage collection releases them.
        0x10 | 0x12 => Fate::Copied,
        // Buckets, objects, the gaps in their history, manifests and leases.
        0x20..=0x27 | 0x30..=0x3a | 0x40 | 0x41 | 0x43 | 0x52 | 0x53 | 0x5b | 0x5c => Fate::Copied,
        // The change log, replication and sites.
        0x60 | 0x61 | 0x67..=0x6a | 0x70..=0x82 => Fate::Copied,
        // The rows of Raft, the cluster row, partitions, nodes and join tokens.
        0x00 | 0x01 | 0x04 | 0x07 | 0x08 => Fate::Dropped,
        // Replies and pins of sessions.
        0x11 | 0x13 | 0x54 => Fate::Dropped,
        // Chunks, of which the live ones get new rows with their shards. Garbage, the indexes of chunks, positions of checks,
        // counters of disks, and versions that wait for another coding.
        0x50 | 0x51 | 0x55..=0x5a | 0x5d..=0x5f | 0x63 | 0x66 => Fate::Dropped,
        _ => return None,
    })
}

fn unreadable(error: impl std::fmt::Display) -> Fatal {
    Fatal::new("the metadata in the backup", error)
}

pub(crate) fn failed(error: impl std::fmt::Display) -> Fatal {
    Fatal::new("the restored metadata", error)
}

fn put<K: KeyKind>(batch: &mut Batch, key: &K, row: &K::Row) {
    batch.put(key.encode(), K::encode_row(row));
}

/// Decodes the first row of a backup, and checks that this build understands the others.
pub(crate) fn former_cluster(key: &[u8], value: &Bytes) -> Result<ClusterRow, Fatal> {
    ClusterKey::decode(key).map_err(unreadable)?;
    let row = ClusterKey::decode_row(value).map_err(unreadable)?;
    if row.layout != LAYOUT || !(LEVEL_OF_COMPLETE_BACKUPS..=FEATURE_LEVEL).contains(&row.level) {
        return Err(unreadable(format!(
            "it has feature level {}, and this version of cairn restores levels {LEVEL_OF_COMPLETE_BACKUPS} to {FEATURE_LEVEL}. Use the version that made the backup, or a later one",
            row.level
        )));
    }
    Ok(row)
}

/// The names of the backup jobs that were running, which no restore continues.
#[derive(Debug, Default)]
pub(crate) struct BackupJobs(BTreeSet<String>);

impl BackupJobs {
    /// Whether a row belongs to such a job. The rows must come in key order.
    pub(crate) fn has_row(&mut self, key: &[u8], value: &Bytes) -> Result<bool, Fatal> {
        Ok(match key {
            [JobKey::PREFIX, ..] => {
                let job = JobKey::decode_row(value).map_err(unreadable)?;
                let is_running = job.ended_ms == 0 && BACKUP_JOBS.contains(&job.kind.as_str());
                self.0.extend(is_running.then_some(job.name));
                is_running
            }
            [JobPageKey::PREFIX, ..] => {
                let page = JobPageKey::decode(key).map_err(unreadable)?;
                self.0.contains(&page.job)
            }
            _ => key.starts_with(BACKUP_HOLDS),
        })
    }
}

/// A live chunk, and where its shards belong in the new store.
#[derive(Clone, Debug)]
pub(crate) struct PlacedChunk {
    pub(crate) id: ChunkId,
    /// The row in the backup.
    pub(crate) former: ChunkRow,
    pub(crate) incarnation: Incarnation,
    pub(crate) coding: Coding,
    /// The shards that are written, and their disks.
    pub(crate) disks: Vec<(u8, DiskId)>,
}

/// The form in which the shards of a chunk were written. The backup may have another form than the chunk's row names.
#[derive(Clone, Debug)]
pub(crate) struct WrittenForm {
    pub(crate) table_digest: [u8; 16],
    pub(crate) frame_ends: Vec<u32>,
}

/// The rows of the new store, while they are being written.
#[derive(Debug)]
pub(crate) struct Translation {
    cluster: ClusterRow,
    coding: Coding,
    /// The disks of each partition.
    table: Vec<Vec<DiskId>>,
    /// The incarnation of the last chunk. Its session is never open.
    last: Incarnation,
    now_ms: WallMillis,
    /// The time of the store when the backup was made.
    backup_ms: WallMillis,
    totals: BTreeMap<TotalKey, TotalRow>,
    backup_jobs: BackupJobs,
}

impl Translation {
    /// Begins with the rows that `init` gives a new store on the new disks, and puts them into `batch`.
    pub(crate) fn new(
        former: ClusterRow,
        init: InitCluster,
        now_ms: WallMillis,
        entropy: &dyn Entropy,
        batch: &mut Batch,
    ) -> Result<Self, Fatal> {
        let empty = MemoryStore::new();
        run(&empty, entry(Command::InitCluster(init)))?;
        let (mut fresh, mut table) = (ClusterRow::default(), Vec::new());
        for row in empty.view().scan(Bound::Unbounded, Bound::Unbounded) {
            let (key, value) = row.map_err(failed)?;
            if ClusterKey::decode(&key).is_ok() {
                fresh = ClusterKey::decode_row(&value).map_err(failed)?;
            } else if PartitionKey::decode(&key).is_ok() {
                let slots = PartitionKey::decode_row(&value).map_err(failed)?.current;
                let disk = |id: &Bytes| id.as_ref().try_into().map(DiskId).map_err(failed);
                table.push(slots.iter().map(disk).collect::<Result<_, _>>()?);
                batch.put(key.to_vec(), value);
            }
        }
        let standard = fresh.classes.first().and_then(|class| class.coding?.read());
        let generation = u16::try_from(former.generation + 1).map_err(unreadable)?;
        let first = u64::from(generation) << limits::GENERATION_SESSION_BITS;
        let last = Incarnation {
            group: u16::try_from(former.group).map_err(unreadable)?,
            generation,
            session: SessionId(first + entropy.next_u64() % FIRST_SESSIONS),
            counter: 0,
        };
        let cluster = cluster_row(former, fresh);
        put(batch, &ClusterKey, &cluster);
        Ok(Self {
            cluster,
            coding: standard.ok_or_else(|| failed("it has no coding"))?,
            table,
            last,
            now_ms,
            backup_ms: 0,
            totals: BTreeMap::new(),
            backup_jobs: BackupJobs::default(),
        })
    }

    /// Takes the next row of the backup.
    pub(crate) fn row(&mut self, key: &[u8], value: Bytes, batch: &mut Batch) -> Result<(), Fatal> {
        let prefix = key.first().copied().unwrap_or_default();
        let unknown = || unreadable(format!("it has rows of the unknown kind {prefix:#04x}"));
        let is_copied = match fate(prefix).ok_or_else(unknown)? {
            Fate::Copied => !self.backup_jobs.has_row(key, &value)?,
            Fate::Dropped => false,
            Fate::Counters => {
                let mut row = CountersKey::decode_row(&value).map_err(unreadable)?;
                row.session = self.last.session.0;
                self.backup_ms = row.time_ms;
                // Otherwise the age of the backup would look like a jump of the clock, and writes could be refused.
                row.time_ms = row.time_ms.max(self.now_ms);
                put(batch, &CountersKey, &row);
                false
            }
        };
        if is_copied {
            batch.put(key.to_vec(), value);
        }
        Ok(())
    }

    /// Gives a live chunk of the backup a new incarnation.
    pub(crate) fn place(&mut self, id: ChunkId, former: ChunkRow) -> PlacedChunk {
        self.last.counter += 1;
        let coding = self.coding.for_length(former.length.into());
        let partition = self.last.partition(self.cluster.partition_bits) as usize;
        let slots = self.table.get(partition).into_iter().flatten();
        PlacedChunk {
            id,
            former,
            incarnation: self.last,
            coding,
            disks: (0..).zip(slots.copied()).take(coding.shards()).collect(),
        }
    }

    /// Adds the rows of a chunk. Without a form the chunk is lost: it lacks all shards, so that an upload replaces it.
    pub(crate) fn chunk(
        &mut self,
        chunk: PlacedChunk,
        form: Option<WrittenForm>,
        batch: &mut Batch,
    ) {
        let lacking = if form.is_some() {
            0
        } else {
            chunk.coding.shards()
        };
        let missing = (0..).take(lacking).map(|shard| MissingShard {
            shard,
            ..MissingShard::default()
        });
        let (table_digest, frame_ends) = form
            .map(|form| (form.table_digest, form.frame_ends))
            .unwrap_or_default();
        let row = ChunkRow {
            incarnation: Bytes::copy_from_slice(&chunk.incarnation.to_bytes()),
            coding: Some(chunk.coding.into()),
            table_digest: Bytes::copy_from_slice(&table_digest),
            frame_ends,
            missing: missing.collect(),
            suspect: lacking > 0,
            suspicions: u32::from(lacking > 0),
            classes: Vec::new(),
            due_class: String::new(),
            ..chunk.former
        };
        put(batch, &ChunkKey(chunk.id), &row);
        let indexed = IncarnationKey {
            incarnation: chunk.incarnation,
            chunk: chunk.id,
        };
        put(batch, &indexed, &Present {});
        for key in index_keys(chunk.id, &row) {
            match key {
                MissingKey::Chunk(key) => put(batch, &key, &Present {}),
                MissingKey::Slot(key) => put(batch, &key, &Present {}),
                MissingKey::Disk(key) => put(batch, &key, &Present {}),
            }
        }
        if let Some(part) = ChunkTotal::of(&row, self.cluster.partition_bits) {
            let total = self.totals.entry(part.key).or_default();
            *total = total.plus(part.row);
        }
    }

    /// Completes the rows in `store`, which has all batches, and begins the new generation. If the audit finds a
    /// discrepancy, deletion stays frozen as after `cairn restore`.
    pub(crate) fn finish(
        self,
        store: &dyn OrderedStore,
        entropy: &dyn Entropy,
    ) -> Result<AuditReport, Fatal> {
        let mut batch = Batch::default();
        for (key, row) in &self.totals {
            put(&mut batch, key, row);
        }
        // The new generation knows only the advanced time, so it cannot tell where the lost period begins.
        let mut lost = get(store, &STORE_GAPS)?.unwrap_or_default();
        lost.gaps.push(HistoryGap {
            path: Vec::new(),
            from_ms: self.backup_ms + 1,
            until_ms: self.now_ms + 1,
        });
        put(&mut batch, &STORE_GAPS, &lost);
        store.commit(&batch).map_err(failed)?;
        begin_generation(store, self.last.generation, entropy)?;
        let report = audit(store.view().as_ref()).map_err(failed)?;
        if report.is_clean() {
            // The disks have nothing but what the rows name, so there is nothing to compare.
            let lift = LiftFreeze {
                generation: self.last.generation.into(),
                disks: self.cluster.disks.into_iter().map(|row| row.disk).collect(),
            };
            run(store, entry(Command::LiftFreeze(lift)))?;
        }
        Ok(report)
    }
}

/// Combines what the former store was with where the new one is. Every field is named, so that a new one needs a decision.
fn cluster_row(former: ClusterRow, fresh: ClusterRow) -> ClusterRow {
    // Objects name their storage classes, so the classes stay. All of them get the coding of the new disks.
    let standard = fresh.classes.first().cloned().unwrap_or_default();
    let class = |class: StorageClass| StorageClass {
        name: class.name,
        ..standard.clone()
    };
    let repair = former.repair.map(|settings| RepairSettings {
        deadline_ms: 0,
        ..settings
    });
    ClusterRow {
        cluster: former.cluster,
        generation: former.generation,
        group: former.group,
        layout: former.layout,
        level: former.level,
        site: former.site,
        is_site: former.is_site,
        awaits_sites: former.awaits_sites,
        serves_own: former.serves_own,
        sum_key: former.sum_key,
        sealed_site_key: former.sealed_site_key,
        is_summing: former.is_summing,
        former_numbers: former.former_numbers,
        site_rows_from: former.site_rows_from,
        uncounted_uploads_from: former.uncounted_uploads_from,
        annotation_names_from: former.annotation_names_from,
        coding_changes: former.coding_changes,
        classes: former.classes.into_iter().map(class).collect(),
        repair,

        disks: fresh.disks,
        partition_bits: fresh.partition_bits,
        pools: fresh.pools,
        searches_classes: fresh.searches_classes,
        leaving: fresh.leaving,
        left_disks: fresh.left_disks,
        absent: fresh.absent,
        rooms: fresh.rooms,
        kinds: fresh.kinds,
        maintenance: fresh.maintenance,
        is_indexing: fresh.is_indexing,
        frozen_since: fresh.frozen_since,
        rollbacks: fresh.rollbacks,

        is_unreleased: true,
    }
}

/// An entry without a time stamp.
pub(crate) fn entry(command: Command) -> Bytes {
    let entry = Entry {
        command: Some(command),
        ..Entry::default()
    };
    entry.to_bytes()
}

/// Begins a generation in a store without nodes, whose votes would have to be removed.
pub(crate) fn begin_generation(
    store: &dyn OrderedStore,
    generation: u16,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let nobody = Member {
        id: 0,
        address: String::new(),
    };
    run(store, next_generation(&nobody, generation, entropy))
}

pub(crate) fn get<K: KeyKind>(store: &dyn OrderedStore, key: &K) -> Result<Option<K::Row>, Fatal> {
    let value = store.view().get(&key.encode()).map_err(failed)?;
    value
        .map(|value| K::decode_row(&value).map_err(failed))
        .transpose()
}

pub(crate) fn run(store: &dyn OrderedStore, entry: Bytes) -> Result<(), Fatal> {
    let applied = apply(store.view().as_ref(), &[entry]).map_err(failed)?;
    for one in applied {
        if one.reply.refusal() != Refusal::None {
            let refusal = one.reply.refusal().as_str_name();
            return Err(failed(format!("{refusal} {}", one.reply.detail)));
        }
        store.commit(&one.changes).map_err(failed)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
