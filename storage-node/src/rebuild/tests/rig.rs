//! A chunk with its shards on several nodes of one disk each, and sources that misbehave.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_erasure::{CellTable, StripeEncoder};
use cairn_model::{ChunkId, Coding, DiskId, DomainId, Incarnation, NodeId, SessionId, Sha256};
use cairn_rpc::{
    ReadHint, Rebuild, Rebuilt, ShardCells, ShardDelete, ShardError, ShardHeader, ShardRead,
    ShardRebuild, ShardRoutes, ShardService, ShardTrailer, ShardUpload,
};
use cairn_store::MemoryStore;
use cairn_world::Entropy;
use cairn_world::sim::{SimClock, SimDisk, SimEntropy};

use crate::{DiskSource, Rebuilder, Settings, StorageNode};

pub(super) const SEGMENT: u64 = 1 << 20;

/// Returns the result of an inline call, which completes at once.
pub(super) fn now<T>(future: impl Future<Output = T>) -> T {
    poll(&mut std::pin::pin!(future)).expect("an inline call did not finish")
}

pub(super) fn poll<T>(future: &mut std::pin::Pin<&mut impl Future<Output = T>>) -> Option<T> {
    let mut context = Context::from_waker(Waker::noop());
    match future.as_mut().poll(&mut context) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

/// An erasure-coded chunk.
#[derive(Clone, Debug)]
pub(super) struct Chunk {
    pub(super) id: ChunkId,
    pub(super) incarnation: Incarnation,
    pub(super) coding: Coding,
    pub(super) len: u64,
    pub(super) table: CellTable,
    /// The cells, by shard and stripe.
    pub(super) shards: Vec<Vec<Bytes>>,
}

pub(super) fn coding(k: u8, m: u8) -> Coding {
    Coding::from_parts(k, m, 4_096, Coding::LAYOUT).unwrap()
}

impl Chunk {
    pub(super) fn new(coding: Coding, len: u64, seed: u64) -> Self {
        let mut plain = BytesMut::zeroed(len as usize);
        SimEntropy::new(seed).fill(&mut plain);
        let mut encoder = StripeEncoder::new(coding, len).unwrap();
        let mut shards = vec![Vec::new(); coding.shards()];
        for stripe in encoder.push(plain).unwrap() {
            let each = stripe.cells.into_iter().zip(&mut shards);
            each.for_each(|(cell, shard)| shard.push(cell));
        }
        let digest = [seed.to_le_bytes(); 4].concat().try_into().unwrap();
        Self {
            id: ChunkId {
                domain: DomainId(3),
                sha256: Sha256(digest),
            },
            incarnation: Incarnation {
                group: 0,
                generation: 1,
                session: SessionId(7),
                counter: seed,
            },
            coding,
            len,
            table: encoder.finish().unwrap(),
            shards,
        }
    }

    pub(super) fn header(&self, shard: u8, disk: DiskId) -> ShardHeader {
        ShardHeader {
            disk,
            epoch: 1,
            incarnation: self.incarnation,
            shard,
            coding: self.coding,
            chunk_len: self.len,
        }
    }

    pub(super) fn trailer(&self) -> ShardTrailer {
        ShardTrailer {
            chunk: self.id,
            cell_table: Arc::clone(self.table.entries()),
        }
    }

    pub(super) fn read(&self, shard: u8, disk: DiskId) -> ShardRead {
        ShardRead {
            disk,
            epoch: 1,
            chunk: self.id,
            incarnation: self.incarnation,
            shard,
            first_cell: 0,
            cells: u32::MAX,
            with_table: true,
            hint: ReadHint::default(),
        }
    }
}

/// A node with one disk.
#[derive(Debug)]
pub(super) struct Machine {
    pub(super) sim: SimDisk,
    pub(super) store: MemoryStore,
    pub(super) node: Arc<StorageNode>,
    pub(super) disk: DiskId,
}

impl Machine {
    pub(super) fn new(seed: u64) -> Self {
        let sim = SimDisk::new(seed);
        sim.set_capacity(64 << 20);
        Self::open(sim, MemoryStore::new(), seed)
    }

    pub(super) fn with_segments(len: u64) -> Self {
        Self::open_with(SimDisk::new(5), MemoryStore::new(), 5, len)
    }

    pub(super) fn open(sim: SimDisk, store: MemoryStore, seed: u64) -> Self {
        Self::open_with(sim, store, seed, SEGMENT)
    }

    fn open_with(sim: SimDisk, store: MemoryStore, seed: u64, segment_len: u64) -> Self {
        let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(seed * 1_000 + sim.operations()));
        let source = DiskSource {
            disk: Arc::new(sim.clone()),
            index: Box::new(store.clone()),
        };
        let settings = Settings::inline(segment_len);
        let node = StorageNode::open([9; 16], NodeId(5), vec![source], &settings, &entropy);
        let node = Arc::new(node.unwrap());
        let disk = node.disks()[0].disk.unwrap();
        Self {
            sim,
            store,
            node,
            disk,
        }
    }

    pub(super) fn crash(&self, seed: u64, batches: u64) -> Self {
        let (sim, store) = (
            self.sim.after_crash(seed),
            self.store.crash_keeping(batches),
        );
        Self::open(sim, store, seed + 100)
    }

    pub(super) fn put(&self, chunk: &Chunk, shard: u8) {
        let cells = &chunk.shards[usize::from(shard)];
        self.put_cells(chunk, shard, cells, chunk.trailer());
    }

    pub(super) fn put_cells(
        &self,
        chunk: &Chunk,
        shard: u8,
        cells: &[Bytes],
        trailer: ShardTrailer,
    ) {
        let mut upload = now(self.node.prepare(chunk.header(shard, self.disk))).unwrap();
        now(upload.write(cells)).unwrap();
        now(upload.finish(trailer)).unwrap();
    }

    /// Whether the node has the correct shard. Panics if a read returns wrong data.
    pub(super) fn has(&self, chunk: &Chunk, shard: u8) -> bool {
        match now(self.node.read(chunk.read(shard, self.disk))) {
            Ok(found) => {
                assert_eq!(found.cells, chunk.shards[usize::from(shard)], "wrong bytes");
                let table = found.cell_table.unwrap();
                assert_eq!(table, *chunk.table.entries(), "wrong table");
                true
            }
            Err(ShardError::Missing | ShardError::Corrupt(_)) => false,
            Err(other) => panic!("{other}"),
        }
    }

    /// The file and offset of the live record.
    pub(super) fn place(&self, chunk: &Chunk, shard: u8) -> (String, u64) {
        let volume = self.node.volume(self.disk);
        let entry = volume.locate(chunk.incarnation, shard).unwrap().unwrap();
        let file = format!("segments/{:016x}.seg", entry.place.segment);
        (file, entry.place.offset())
    }

    /// Flips a bit of a stored cell.
    pub(super) fn spoil(&self, chunk: &Chunk, shard: u8, cell: u64) {
        let (file, at) = self.place(chunk, shard);
        let volume = self.node.volume(self.disk);
        let entry = volume.locate(chunk.incarnation, shard).unwrap().unwrap();
        let offset = at + entry.shape.cell_offset(cell) + 9;
        self.sim.flip(&file, offset, 3).unwrap();
    }
}

/// How a source answers a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Behaviour {
    Honest,
    Fails(ShardError),
    /// The source never answers.
    Silent,
    /// One bit of every cell is wrong.
    Flips,
    /// The source returns the cells of another chunk with the correct table.
    OtherCells,
    /// The source returns another chunk's cells and table.
    OtherRecord,
    /// The source returns the correct cells with another table.
    WrongTable,
    /// The source returns the correct cells without the table.
    NoTable,
    /// The source returns the cells of another shard of the chunk.
    OtherShard,
    /// The last cell is missing.
    Short,
    /// Every cell is one byte short.
    Clipped,
}

/// A service of one disk that answers reads according to its [`Behaviour`].
#[derive(Debug)]
pub(super) struct FaultySource {
    pub(super) chunk: Chunk,
    pub(super) other: Chunk,
    pub(super) shard: u8,
    pub(super) behaviour: Mutex<Behaviour>,
    pub(super) reads: Mutex<Vec<ShardRead>>,
}

fn slice(cells: &[Bytes], read: &ShardRead) -> Vec<Bytes> {
    let from = (read.first_cell as usize).min(cells.len());
    let rest = &cells[from..];
    rest[..(read.cells as usize).min(rest.len())].to_vec()
}

#[boxed]
impl ShardService for FaultySource {
    async fn prepare(&self, _: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        panic!("a source is only read");
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        self.reads.lock().unwrap().push(read);
        let behaviour = self.behaviour.lock().unwrap().clone();
        let own = usize::from(self.shard);
        let mut cells = slice(&self.chunk.shards[own], &read);
        let mut table = Arc::clone(self.chunk.table.entries());
        let mut with_table = read.with_table;
        match behaviour {
            Behaviour::Honest => {}
            Behaviour::Fails(error) => return Err(error),
            Behaviour::Silent => std::future::pending().await,
            Behaviour::Flips => {
                for cell in &mut cells {
                    let mut bytes = cell.to_vec();
                    bytes[0] ^= 0x10;
                    *cell = bytes.into();
                }
            }
            Behaviour::OtherCells => cells = slice(&self.other.shards[own], &read),
            Behaviour::OtherRecord => {
                cells = slice(&self.other.shards[own], &read);
                table = Arc::clone(self.other.table.entries());
            }
            Behaviour::WrongTable => table = Arc::clone(self.other.table.entries()),
            Behaviour::NoTable => with_table = false,
            Behaviour::OtherShard => {
                let other = (own + 1) % self.chunk.shards.len();
                cells = slice(&self.chunk.shards[other], &read);
            }
            Behaviour::Short => drop(cells.pop()),
            Behaviour::Clipped => cells.iter_mut().for_each(|c| *c = c.slice(1..)),
        }
        let cell_table = with_table.then_some(table);
        Ok(ShardCells {
            cells,
            checksums: None,
            cell_table,
        })
    }

    async fn delete(&self, _: DiskId, _: u16, _: &[ShardDelete]) -> Result<(), ShardError> {
        panic!("a source is only read");
    }

    async fn space(&self, _: DiskId) -> Result<(u64, u64), ShardError> {
        panic!("a source is only read");
    }
}

/// One simulated disk as the target of rebuilds, and a [`FaultySource`] for every shard.
#[derive(Debug)]
pub(super) struct Fleet {
    pub(super) chunk: Chunk,
    pub(super) target: Machine,
    pub(super) sources: Vec<Arc<FaultySource>>,
    pub(super) clock: SimClock,
}

/// The disk id of a source.
pub(super) fn source_disk(shard: u8) -> DiskId {
    DiskId([0xa0 + shard; 16])
}

impl Fleet {
    pub(super) fn new(coding: Coding, len: u64) -> Self {
        let chunk = Chunk::new(coding, len, 11);
        let other = Chunk::new(coding, len, 12);
        let source = |shard| {
            Arc::new(FaultySource {
                chunk: chunk.clone(),
                other: other.clone(),
                shard,
                behaviour: Mutex::new(Behaviour::Honest),
                reads: Mutex::default(),
            })
        };
        Self {
            sources: (0..coding.shards() as u8).map(source).collect(),
            target: Machine::new(5),
            clock: SimClock::new(),
            chunk,
        }
    }

    pub(super) fn set(&self, shard: u8, behaviour: Behaviour) {
        *self.sources[usize::from(shard)].behaviour.lock().unwrap() = behaviour;
    }

    /// The reads that a source received since the last call.
    pub(super) fn reads(&self, shard: u8) -> Vec<ShardRead> {
        std::mem::take(&mut self.sources[usize::from(shard)].reads.lock().unwrap())
    }

    /// A rebuild order with all other shards as sources.
    pub(super) fn order(&self, shard: u8) -> Rebuild {
        let all = 0..self.chunk.coding.shards() as u8;
        Rebuild {
            chunk: self.chunk.id,
            incarnation: self.chunk.incarnation,
            coding: self.chunk.coding,
            chunk_len: self.chunk.len,
            table_digest: self.chunk.table.digest(),
            shard,
            disk: self.target.disk,
            epoch: 1,
            thorough: false,
            sources: all
                .filter(|other| *other != shard)
                .map(|shard| (shard, source_disk(shard)))
                .collect(),
        }
    }

    pub(super) fn rebuilder(&self) -> Rebuilder {
        let routes: BTreeMap<DiskId, Arc<dyn ShardService>> = (0..)
            .zip(&self.sources)
            .map(|(shard, source)| (source_disk(shard), Arc::clone(source) as _))
            .collect();
        let routes: Arc<dyn ShardRoutes> = Arc::new(routes);
        Rebuilder::new(
            Arc::clone(&self.target.node),
            routes,
            Arc::new(self.clock.clone()),
        )
    }

    pub(super) fn rebuild(&self, order: Rebuild) -> Result<Rebuilt, ShardError> {
        now(self.rebuilder().rebuild(order))
    }
}
