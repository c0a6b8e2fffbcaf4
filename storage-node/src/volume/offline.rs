//! Reads shards from the disks of a stopped store, and writes nothing to those disks.
//!
//! A shard is looked for on all disks, so it does not matter where the metadata expects it. The index of a disk is only
//! a shortcut. Segments that no index covers are scanned at once, and all others when a shard is not found. A scan ignores
//! tombstones, because the rows of an older backup may name a shard that was deleted but is still there.
//!
//! ```text
//!   the store of scanned records    chunk, incarnation, shard, disk, segment, unit -> salt, coding, length, sequence
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{Bound, ControlFlow};
use std::sync::{Arc, Mutex};

use cairn_compression::FrameVerifier;
use cairn_digest::Sha256;
use cairn_erasure::{CellTable, ShardCell, StripeDecoder};
use cairn_model::{ChunkId, Coding, DiskId, Incarnation};
use cairn_rpc::{ReadHint, ShardCells, ShardError, ShardRead, StoredForm};
use cairn_store::{Batch, OrderedStore, StoreError, prefix_end};
use cairn_world::{Disk, DiskFile, lock};

use super::files::{self, Files};
use super::index::{Entry, Index};
use super::read::Reader;
use super::span::Source;
use super::{Item, Place, Scanner, VolumeIdentity, identity, salt};
use crate::format::fields::Fields;
use crate::format::{Salt, Shape};

/// The open segment files of one disk.
const FILES_OPEN: usize = 16;
/// Scanned records in one batch.
const BATCH_RECORDS: usize = 1_024;
/// Batches after which the store is persisted. On a full disk it would otherwise keep all of them in memory.
const BATCHES_UNSAVED: usize = 256;
/// The shards whose places are remembered for the next read.
const RECENT_SHARDS: usize = 1_024;

/// Which segments a scan reads. No segment is scanned twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanScope {
    /// Those that the index of their disk does not cover.
    Unindexed,
    /// All segments.
    All,
}

/// What a scan reports.
#[derive(Debug)]
pub enum ScanEvent {
    /// A segment is done.
    Scanned {
        /// The number of segments that are left on its disk.
        left: usize,
    },
    /// A segment cannot be scanned. The error names its file.
    Unreadable(io::Error),
}

/// The directory `shards` of a stopped store.
pub struct OfflineDisk {
    files: Files,
    index: Option<Index>,
    /// The salts of the segments that the index covers.
    indexed: BTreeMap<u64, Salt>,
    unscanned: Mutex<BTreeSet<u64>>,
}

impl OfflineDisk {
    /// Reads the identity of a disk. Returns `None` if it is missing or damaged.
    #[must_use]
    pub fn identity(disk: &dyn Disk) -> Option<VolumeIdentity> {
        identity::read(disk).ok().flatten()
    }

    /// Lists the segments of a disk. `index` is the store of its index, if that could be opened.
    ///
    /// # Errors
    /// The segments cannot be listed.
    pub fn open(disk: Arc<dyn Disk>, index: Option<Arc<dyn OrderedStore>>) -> io::Result<Self> {
        let names = disk.list(files::DIR)?;
        let numbers = names.iter().filter_map(|name| files::number(name));
        let index = index.map(Index::new);
        // An index of another version has no state.
        let index = index.filter(|index| matches!(index.state(), Ok(Some(_))));
        let rows = index.as_ref().and_then(|index| index.segments().ok());
        let rows = rows.into_iter().flatten();
        Ok(Self {
            files: Files::new(disk).keeping(FILES_OPEN),
            index,
            indexed: rows.map(|(number, row)| (number, row.salt)).collect(),
            unscanned: Mutex::new(numbers.collect()),
        })
    }

    fn locate(&self, incarnation: Incarnation, shard: u8) -> Option<(Salt, Entry)> {
        let entry = self.index.as_ref()?.locate(incarnation, shard).ok()??;
        Some((*self.indexed.get(&entry.place.segment)?, entry))
    }

    fn salt(&self, number: u64, file: &dyn DiskFile) -> Option<Salt> {
        let header = salt::read_header(file).ok().flatten();
        header
            .map(|header| header.salt)
            .or_else(|| self.indexed.get(&number).copied())
            .or_else(|| salt::of_first_unit(file).ok().flatten())
    }

    /// Passes the records of a segment to `found`, until that fails.
    fn scan(
        &self,
        number: u64,
        mut found: impl FnMut(Salt, Entry) -> Result<(), StoreError>,
    ) -> io::Result<Result<(), StoreError>> {
        let file = self.files.get(number)?;
        let named = |error| self.files.named(number, &error);
        let salt = self.salt(number, file.as_ref());
        let salt = salt.ok_or_else(|| named(io::Error::other("its header is damaged")))?;
        let mut scanner = Scanner::new(file.as_ref(), number, salt, 1).map_err(named)?;
        let stored = scanner.try_for_each(|item| match item {
            Item::Record(entry) => found(salt, entry),
            Item::Tombstones(..) => Ok(()),
        });
        scanner.check().map_err(named)?;
        Ok(stored)
    }
}

/// A record on one of the disks.
#[derive(Clone, Copy)]
struct Record {
    disk: usize,
    salt: Salt,
    entry: Entry,
}

impl Record {
    fn put(&self, batch: &mut Batch) {
        let Entry { shape, place, .. } = self.entry;
        let mut key = shard_key(self.entry.chunk, shape.incarnation, shape.shard);
        key.extend((self.disk as u64).to_be_bytes());
        key.extend(place.segment.to_be_bytes());
        key.extend(place.unit.to_be_bytes());
        let (data, parity, cell, layout) = shape.coding.parts();
        let mut value = self.salt.0.to_vec();
        value.extend([data, parity, layout]);
        value.extend(cell.to_be_bytes());
        value.extend(shape.chunk_len.to_be_bytes());
        value.extend(self.entry.sequence.to_be_bytes());
        batch.put(key, value);
    }

    fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let (mut key, mut value) = (Fields(key), Fields(value));
        let chunk = ChunkId::from_bytes(&key.array::<{ ChunkId::LEN }>()?)?;
        let incarnation = Incarnation::from_bytes(&key.array::<{ Incarnation::LEN }>()?)?;
        let (shard, disk) = (key.u8()?, usize::try_from(key.u64()?).ok()?);
        let salt = Salt(value.array()?);
        let [data, parity, layout] = value.array()?;
        let shape = Shape {
            incarnation,
            shard,
            coding: Coding::from_parts(data, parity, value.u32()?, layout).ok()?,
            chunk_len: value.u64()?,
        };
        let place = Place {
            segment: key.u64()?,
            unit: key.u32()?,
            units: shape.units()?,
        };
        let entry = Entry {
            shape,
            place,
            sequence: value.u64()?,
            chunk,
        };
        Some(Self { disk, salt, entry })
    }
}

fn shard_key(chunk: ChunkId, incarnation: Incarnation, shard: u8) -> Vec<u8> {
    [&chunk.to_bytes()[..], &incarnation.to_bytes(), &[shard]].concat()
}

/// The shards on the disks of a stopped store, which may belong to several nodes.
pub struct OfflineShards {
    disks: Vec<OfflineDisk>,
    scanned: Arc<dyn OrderedStore>,
    /// A shard is read in many steps, and each would otherwise ask the indexes of all disks.
    recent: Mutex<BTreeMap<(Incarnation, u8), Record>>,
}

impl std::fmt::Debug for OfflineShards {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "OfflineShards({} disks)", self.disks.len())
    }
}

impl OfflineShards {
    /// `scanned` is an empty store, which gets the records that scans find.
    #[must_use]
    pub fn new(disks: Vec<OfflineDisk>, scanned: Arc<dyn OrderedStore>) -> Self {
        Self {
            disks,
            scanned,
            recent: Mutex::default(),
        }
    }

    /// Scans the segments of the disk at a place in the list. Several disks can be scanned at the same time. The scan
    /// ends early if `report` breaks.
    ///
    /// # Errors
    /// The store of scanned records cannot be written.
    pub fn scan(
        &self,
        at: usize,
        scope: ScanScope,
        report: &dyn Fn(ScanEvent) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let Some(disk) = self.disks.get(at) else {
            return Ok(());
        };
        let is_due = |number: &u64| scope == ScanScope::All || !disk.indexed.contains_key(number);
        let due: Vec<u64> = lock(&disk.unscanned).extract_if(.., is_due).collect();
        let (mut batch, mut batches) = (Batch::default(), 0_usize);
        for (left, number) in (0..due.len()).rev().zip(due) {
            let scanned = disk.scan(number, |salt, entry| {
                let disk = at;
                Record { disk, salt, entry }.put(&mut batch);
                if batch.changes.len() >= BATCH_RECORDS {
                    self.scanned.commit(&std::mem::take(&mut batch))?;
                    batches += 1;
                    if batches.is_multiple_of(BATCHES_UNSAVED) {
                        self.scanned.persist()?;
                    }
                }
                Ok(())
            });
            let event = match scanned {
                Ok(stored) => stored.map(|()| ScanEvent::Scanned { left })?,
                Err(error) => ScanEvent::Unreadable(error),
            };
            if report(event).is_break() {
                break;
            }
        }
        self.scanned.commit(&batch)
    }

    /// The scanned records whose keys begin with `prefix`.
    fn scanned(&self, prefix: &[u8]) -> Vec<Record> {
        let (view, end) = (self.scanned.view(), prefix_end(prefix));
        let rows = view.scan(Bound::Included(prefix), end.as_ref().map(Vec::as_slice));
        rows.map_while(Result::ok)
            .filter_map(|(key, value)| Record::decode(&key, &value))
            .collect()
    }

    /// Reads verified cells from any disk that has them. The disk and the epoch in `read` do not matter.
    ///
    /// # Errors
    /// `Missing` if no disk is known to have the shard, and `Corrupt` if no record of it can be read.
    pub fn read(&self, read: &ShardRead) -> Result<ShardCells, ShardError> {
        let shard = (read.incarnation, read.shard);
        let recent = lock(&self.recent).get(&shard).copied();
        let indexed = self.disks.iter().enumerate().filter_map(|(at, disk)| {
            let (salt, entry) = disk.locate(read.incarnation, read.shard)?;
            Some(Record {
                disk: at,
                salt,
                entry,
            })
        });
        let scanned = || self.scanned(&shard_key(read.chunk, read.incarnation, read.shard));
        let records = recent.into_iter().chain(indexed);
        let mut error = ShardError::Missing;
        for record in records.chain(std::iter::once_with(scanned).flatten()) {
            match self.read_record(&record, read) {
                Ok(cells) => {
                    let mut recent = lock(&self.recent);
                    if recent.len() >= RECENT_SHARDS {
                        recent.clear();
                    }
                    recent.insert(shard, record);
                    return Ok(cells);
                }
                Err(why) => error = ShardError::Corrupt(why),
            }
        }
        Err(error)
    }

    fn read_record(&self, record: &Record, read: &ShardRead) -> Result<ShardCells, String> {
        let disk = self.disks.get(record.disk);
        let disk = disk.filter(|_| record.entry.chunk == read.chunk);
        let disk = disk.ok_or("the record belongs to another chunk")?;
        let file = disk.files.get(record.entry.place.segment);
        let reader = Reader {
            file: file.map_err(|error| error.to_string())?,
            source: Source::Cache,
            salt: record.salt,
            entry: &record.entry,
        };
        reader.read(read).map_err(|why| why.to_string())
    }

    /// Finds another incarnation than `known` among the scanned records, which has all bytes of the chunk. Re-encoding and
    /// compression leave one, and a backup from before does not know it.
    #[must_use]
    pub fn successor(
        &self,
        chunk: ChunkId,
        known: Incarnation,
    ) -> Option<(Incarnation, StoredForm)> {
        let records = self.scanned(&chunk.to_bytes());
        let shapes = records.iter().map(|record| record.entry.shape);
        let others: BTreeMap<Incarnation, Shape> = shapes
            .filter(|shape| shape.incarnation != known)
            .map(|shape| (shape.incarnation, shape))
            .collect();
        let mut newest_first = others.into_values().rev();
        newest_first.find_map(|shape| Some((shape.incarnation, self.verify(chunk, shape)?)))
    }

    /// Decodes an incarnation that no row describes. Only the SHA-256 of its bytes proves its cell table. A record does
    /// not tell whether it is compressed, so both forms are tried.
    fn verify(&self, chunk: ChunkId, shape: Shape) -> Option<StoredForm> {
        let Shape { coding, .. } = shape;
        let (data, parity, ..) = coding.parts();
        let read = |shard, first_cell, cells| {
            let read = ShardRead {
                disk: DiskId([0; 16]),
                epoch: 0,
                chunk,
                incarnation: shape.incarnation,
                shard,
                first_cell,
                cells,
                with_table: cells == 0,
                hint: ReadHint::default(),
            };
            self.read(&read).ok()
        };
        let entries = (0..data + parity).find_map(|shard| read(shard, 0, 0)?.cell_table)?;
        let table = CellTable::new(coding, shape.chunk_len, entries).ok()?;
        let table_digest = Some(table.digest());
        let decoder = StripeDecoder::new(coding, shape.chunk_len, table).ok()?;
        let (mut sum, mut frames) = (Sha256::new(), FrameVerifier::default());
        for stripe in 0..shape.cells() {
            let cells = (0..data + parity).filter_map(|shard| {
                Some(ShardCell {
                    shard,
                    bytes: read(shard, stripe, 1)?.cells.pop()?,
                    crc32c: None,
                })
            });
            let cells: Vec<ShardCell> = cells.take(data.into()).collect();
            for cell in decoder.decode(stripe, &cells, 0..data).ok()?.cells {
                frames.push(&cell);
                sum.update(cell);
            }
        }
        let frame_ends = if sum.finish() == chunk.sha256.0 {
            Vec::new()
        } else {
            frames.finish(&chunk.sha256.0)?
        };
        Some(StoredForm {
            coding,
            table_digest,
            frame_ends,
        })
    }
}
