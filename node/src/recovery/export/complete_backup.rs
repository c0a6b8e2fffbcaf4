//! Reads the rows and the chunks of a complete backup.
//!
//! The rows and the location of each chunk are copied into temporary stores. A backup has whole chunks without parity, but
//! the gateway asks for cells of shards. So each thread keeps its current chunk in memory, and cuts the cells from it.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::ThreadId;

use bytes::Bytes;
use cairn_archive::{
    Archive, ArchiveError, Backup, ChunkPlaces, Connection, ErrorKind, Location, StoredChunk,
};
use cairn_erasure::{CellTable, crc32c};
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::{ChunkId, Coding, DomainId, Sha256};
use cairn_objects::Timestamp;
use cairn_rpc::{ShardCells, ShardError, ShardRead};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::chunk::ChunkKey;
use cairn_store::{Batch, LsmStore, OrderedStore as _, StoreError, View};
use cairn_wire::metadata as wire;
use cairn_world::lock;
use tokio::runtime::Handle;

use super::chunks::ChunkSource;
use super::folder::Failure;
use super::report::Report;
use super::scratch::{METADATA_STORE, SMALL_STORE, Scratch};
use crate::Fatal;

/// In the temporary store, a chunk has this byte and its locations, or else the text of its loss.
const LOCATED: u8 = 0;
const UNLISTED: &str = "the backup lacks the metadata of its data";

/// A backup in a directory or a bucket.
#[derive(Debug)]
pub struct CompleteBackup {
    /// The target and its keys.
    pub connection: Connection,
    /// The ID or the number of the backup, unless it is the newest backup.
    pub id: Option<String>,
}

fn fatal(error: ArchiveError) -> Fatal {
    Fatal::new("export", error)
}

impl CompleteBackup {
    pub(crate) fn open(&self) -> Result<Backup, Fatal> {
        let open = async {
            let archive = Archive::open(&self.connection).await?;
            archive.backup(self.id.as_deref()).await
        };
        let backup = Handle::current().block_on(open).map_err(fatal)?;
        let level = backup.info().feature_level;
        if level > FEATURE_LEVEL {
            let why = format!(
                "the backup has feature level {level}, and this release knows {FEATURE_LEVEL}. Use a newer release of Cairn"
            );
            return Err(Fatal::new(&self.connection.target, why));
        }
        Ok(backup)
    }
}

fn copy_rows(
    backup: &Backup,
    scratch: &Scratch,
    report: &Report<'_>,
) -> Result<Arc<dyn View>, Fatal> {
    let unwritable = |error: StoreError| scratch.failure(&error);
    let store = LsmStore::open(scratch.unused_path(), METADATA_STORE).map_err(unwritable)?;
    let (mut rows, mut count, total) = (backup.rows(), 0, backup.info().counts.rows);
    loop {
        report.check_running()?;
        let mut batch = Batch::default();
        match Handle::current().block_on(rows.next()) {
            Ok(Some(rows)) => rows
                .into_iter()
                .for_each(|(key, value)| batch.put(key, value)),
            Ok(None) => return Ok(store.saved_view().map_err(unwritable)?.into()),
            Err(error) if error.kind() == ErrorKind::Damaged => {
                report.gap(&format!(
                    "{error}. Objects may be missing without being listed"
                ));
                continue;
            }
            Err(error) => return Err(fatal(error)),
        }
        store.commit(&batch).map_err(unwritable)?;
        count += batch.changes.len();
        report.status(|| format!("reading the metadata, {count} of {total} rows"));
    }
}

fn copy_locations(
    backup: &Backup,
    scratch: &Scratch,
    report: &Report<'_>,
) -> Result<Box<dyn View>, Fatal> {
    let unwritable = |error: StoreError| scratch.failure(&error);
    let store = LsmStore::open(scratch.unused_path(), SMALL_STORE).map_err(unwritable)?;
    let mut locations = Handle::current()
        .block_on(backup.locations())
        .map_err(fatal)?;
    loop {
        report.check_running()?;
        report.status(|| "reading the index of the backup".to_owned());
        let chunks = match Handle::current().block_on(locations.next()) {
            Ok(Some(chunks)) => chunks,
            Ok(None) => return store.saved_view().map_err(unwritable),
            // The copy of the rows has reported this.
            Err(error) if error.kind() == ErrorKind::Damaged => continue,
            Err(error) => return Err(fatal(error)),
        };
        for chunks in chunks.chunks(1_024) {
            let mut batch = Batch::default();
            for ChunkPlaces { chunk, places } in chunks {
                let mut value = vec![LOCATED];
                match places {
                    Ok(places) => places.iter().for_each(|place| place.write(&mut value)),
                    Err(loss) => value = loss.to_string().into_bytes(),
                }
                batch.put(chunk.to_bytes(), value);
            }
            store.commit(&batch).map_err(unwritable)?;
        }
    }
}

/// Why a chunk was not read.
#[derive(Clone)]
enum Unread {
    /// This concerns only the objects with this chunk.
    Lost(String),
    /// The target or the temporary files have failed.
    Failed(String),
}

/// A chunk as the data shards of its row's coding.
struct DataShards {
    stored: StoredChunk,
    coding: Coding,
    table: CellTable,
}

fn cell(stored: &Bytes, coding: Coding, stripe: u64, shard: u64) -> Bytes {
    let len = coding.cell_len(stored.len() as u64, stripe);
    let start = stored
        .len()
        .min((stripe * coding.stripe_len() + shard * len) as usize);
    let cell = stored.slice(start..stored.len().min(start + len as usize));
    if cell.len() == len as usize {
        return cell;
    }
    let mut padded = cell.to_vec();
    padded.resize(len as usize, 0);
    padded.into()
}

impl DataShards {
    fn new(stored: StoredChunk, coding: Coding) -> Option<Self> {
        let (len, data) = (stored.bytes.len() as u64, coding.data() as u64);
        let cells = 0..CellTable::cells(coding, len);
        let entries = cells.map(|at| crc32c(&cell(&stored.bytes, coding, at / data, at % data)));
        let table = CellTable::new(coding, len, entries.collect()).ok()?;
        Some(Self {
            stored,
            coding,
            table,
        })
    }
}

type Loaded = Result<Arc<DataShards>, Unread>;

/// The chunks of a complete backup.
pub(crate) struct BackupChunks {
    backup: Backup,
    rows: Arc<dyn View>,
    locations: Box<dyn View>,
    runtime: Handle,
    /// The chunk that each thread has read last.
    current: Mutex<HashMap<ThreadId, (ChunkId, Loaded)>>,
    has_searched: AtomicBool,
}

impl std::fmt::Debug for BackupChunks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackupChunks").finish_non_exhaustive()
    }
}

impl BackupChunks {
    pub(crate) fn open(
        backup: Backup,
        scratch: &Scratch,
        report: &Report<'_>,
    ) -> Result<Self, Fatal> {
        let (id, time) = (
            backup.info().id,
            Timestamp::from_millis(backup.info().time_ms),
        );
        report.note(&format!(
            "backup {id} has the objects as they were at {}",
            time.to_iso8601()
        ));
        Ok(Self {
            rows: copy_rows(&backup, scratch, report)?,
            locations: copy_locations(&backup, scratch, report)?,
            backup,
            runtime: Handle::current(),
            current: Mutex::default(),
            has_searched: AtomicBool::new(false),
        })
    }

    pub(crate) fn rows(&self) -> Arc<dyn View> {
        Arc::clone(&self.rows)
    }

    fn value(view: &dyn View, key: &[u8]) -> Result<Bytes, Unread> {
        let value = view
            .get(key)
            .map_err(|error| Unread::Failed(error.to_string()))?;
        value.ok_or_else(|| Unread::Lost(UNLISTED.to_owned()))
    }

    fn places(&self, chunk: ChunkId) -> Result<Vec<Location>, Unread> {
        let value = Self::value(self.locations.as_ref(), &chunk.to_bytes())?;
        match value.strip_prefix(&[LOCATED]) {
            Some(mut rest) => Ok(std::iter::from_fn(|| Location::read(&mut rest)).collect()),
            None => Err(Unread::Lost(String::from_utf8_lossy(&value).into_owned())),
        }
    }

    /// The caller is inside `block_on` already, so a task does the reading.
    fn fetch(&self, place: Location) -> Result<StoredChunk, Unread> {
        let (backup, (sender, receiver)) = (self.backup.clone(), mpsc::channel());
        self.runtime
            .spawn(async move { drop(sender.send(backup.read_chunk(&place).await)) });
        match receiver.recv() {
            Ok(Ok(stored)) => stored.map_err(|loss| Unread::Lost(loss.to_string())),
            Ok(Err(error)) => Err(Unread::Failed(error.to_string())),
            Err(_) => Err(Unread::Failed("the process is stopping".to_owned())),
        }
    }

    fn load(&self, chunk: ChunkId) -> Loaded {
        let row = Self::value(self.rows.as_ref(), &ChunkKey(chunk).encode())?;
        let coding = ChunkKey::decode_row(&row)
            .ok()
            .and_then(|row| row.coding?.read());
        let unlisted = || Unread::Lost(UNLISTED.to_owned());
        let (coding, mut stored) = (coding.ok_or_else(unlisted)?, Err(unlisted()));
        for place in self.places(chunk)? {
            if matches!(stored, Err(Unread::Lost(_))) {
                stored = self.fetch(place);
            }
        }
        Ok(Arc::new(
            DataShards::new(stored?, coding).ok_or_else(unlisted)?,
        ))
    }

    fn shards(&self, chunk: ChunkId) -> Loaded {
        let thread = std::thread::current().id();
        let last = lock(&self.current).remove(&thread);
        let loaded = match last.filter(|(last, _)| *last == chunk) {
            Some((_, loaded)) => loaded,
            None => self.load(chunk),
        };
        lock(&self.current).insert(thread, (chunk, loaded.clone()));
        loaded
    }

    /// Gives a row the form that the backup has, if the chunk was compressed or uploaded again after it was backed up.
    fn adopt_form(&self, row: &mut wire::Chunk) -> Option<()> {
        let chunk = ChunkId {
            domain: DomainId(row.domain),
            sha256: Sha256(row.sha256.as_ref().try_into().ok()?),
        };
        let places = self.places(chunk).ok()?;
        let has_same_frames = places
            .iter()
            .all(|place| place.frame_ends() == row.frame_ends);
        // Frames of equal lengths nearly always have equal bytes. Only a failure is worth reading chunks twice.
        if has_same_frames && (row.frame_ends.is_empty() || !self.has_searched()) {
            return Some(());
        }
        let shards = self.shards(chunk).ok()?;
        row.table_digest = Bytes::copy_from_slice(&shards.table.digest());
        row.frame_ends.clone_from(&shards.stored.frame_ends);
        Some(())
    }
}

impl ChunkSource for BackupChunks {
    fn locate(&self, row: &mut wire::Chunk) {
        if let Some(coding) = &mut row.coding {
            coding.parity = 0;
        }
        self.adopt_form(row);
    }

    fn read(&self, read: &ShardRead) -> Result<ShardCells, ShardError> {
        let shards = self.shards(read.chunk).map_err(|_| ShardError::Missing)?;
        let (bytes, coding) = (&shards.stored.bytes, shards.coding);
        let end = coding.stripes(bytes.len() as u64);
        let stripes = read.first_cell..end.min(read.first_cell.saturating_add(read.cells.into()));
        let cells = stripes
            .clone()
            .map(|stripe| cell(bytes, coding, stripe, read.shard.into()));
        Ok(ShardCells {
            cells: cells.collect(),
            checksums: stripes
                .map(|stripe| shards.table.entry(stripe, read.shard))
                .collect(),
            cell_table: read.with_table.then(|| Arc::clone(shards.table.entries())),
        })
    }

    fn search(&self, _: &Report<'_>) -> Result<(), Fatal> {
        self.has_searched.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn has_searched(&self) -> bool {
        self.has_searched.load(Ordering::Relaxed)
    }

    fn explain_loss(&self) -> Failure {
        let last = lock(&self.current).remove(&std::thread::current().id());
        match last.and_then(|(_, loaded)| loaded.err()) {
            Some(Unread::Failed(why)) => Failure::Fatal(Fatal::new("export", why)),
            Some(Unread::Lost(why)) => Failure::Object(format!("its data is lost: {why}")),
            None => Failure::Object(format!("its data is lost: {UNLISTED}")),
        }
    }
}
