//! A storage node that keeps its shards in memory. Each of its disks can have a fault.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{DiskId, Incarnation};
use cairn_rpc::{
    DiskRoute, Distance, OwnPort, ShardCells, ShardDelete, ShardError, ShardHeader, ShardRead,
    ShardReceipt, ShardRoutes, ShardService, ShardTrailer, ShardUpload,
};
use cairn_world::Clock as _;
use crc_fast::CrcAlgorithm::Crc32Iscsi;
use crc_fast::checksum;
use tokio::sync::Semaphore;

use super::HandClock;

/// What is wrong with a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// The disk is full.
    Full,
    /// The disk reports the few free bytes that are left at the end of its last segment.
    AlmostFull,
    /// An upload can begin, but its first write fails.
    FailsWrite,
    /// All cells are written, but the upload cannot be finished.
    FailsFinish,
    /// Each write takes this long.
    TakesLate(Duration),
    /// Writes are fast, but finishing an upload takes this long.
    SealsLate(Duration),
    /// An upload is finished, but the receipt names another shard.
    WrongReceipt,
    /// Calls never return.
    Hangs,
    /// The node cannot be reached.
    Away,
    /// This many calls are refused because their epoch is too old.
    Stale(u32),
    /// The node does not have this disk.
    NotMine,
    /// The shards of the disk are lost.
    Missing,
    /// The disk reports that its records are damaged.
    Corrupt,
    /// Reads return wrong bytes with matching checksums.
    FlipsBits,
    /// Reads return the right cells with a wrong cell table.
    WrongTable,
}

/// A shard that is stored completely.
#[derive(Clone, Debug)]
pub struct Sealed {
    /// The header with which the upload began.
    pub header: ShardHeader,
    /// The cells in order.
    pub cells: Vec<Bytes>,
    /// The trailer with which the upload ended.
    pub trailer: ShardTrailer,
}

/// The disk, incarnation and number of a stored shard.
pub type Place = (DiskId, Incarnation, u8);

#[derive(Debug, Default)]
struct State {
    sealed: BTreeMap<Place, Sealed>,
    faults: BTreeMap<DiskId, DiskFault>,
    /// The time at which the node of each disk became reachable again.
    back: BTreeMap<DiskId, Duration>,
    distances: BTreeMap<DiskId, Distance>,
    own_port: OwnPort,
    prepared: usize,
    dropped: usize,
    reads: usize,
    reads_of: BTreeMap<DiskId, usize>,
    reads_at_once: usize,
    most_reads_at_once: usize,
}

/// A storage node with any number of disks.
#[derive(Clone, Debug)]
pub struct FakeDisks {
    state: Arc<Mutex<State>>,
    clock: Arc<HandClock>,
    /// Each write takes a permit. Without one it waits.
    pub writes: Arc<Semaphore>,
    /// Each finished upload takes a permit. Without one it waits.
    pub seals: Arc<Semaphore>,
}

impl FakeDisks {
    /// Creates disks without faults and without shards.
    pub fn new(clock: &Arc<HandClock>) -> Self {
        Self {
            state: Arc::default(),
            clock: Arc::clone(clock),
            writes: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
            seals: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
        }
    }

    /// Returns the id of the disk with this index.
    pub fn id(index: u8) -> DiskId {
        DiskId([index + 1; 16])
    }

    /// Returns the routes to the first `count` disks.
    pub fn routes(&self, count: u8) -> Arc<dyn ShardRoutes> {
        Arc::new(FakeRoutes {
            disks: self.clone(),
            ids: (0..count).map(Self::id).collect(),
        })
    }

    /// Records that the node of a disk was unreachable until this time.
    pub fn came_back(&self, index: u8, at: Duration) {
        let mut state = self.state.lock().unwrap();
        state.back.insert(Self::id(index), at);
    }

    /// Sets how far a disk is from the gateway. At first all are far.
    pub fn place(&self, index: u8, distance: Distance) {
        let mut state = self.state.lock().unwrap();
        state.distances.insert(Self::id(index), distance);
    }

    /// Sets what the pings say about the gateway's own port.
    pub fn set_own_port(&self, port: OwnPort) {
        self.state.lock().unwrap().own_port = port;
    }

    /// Sets the fault of a disk. It replaces the previous one.
    pub fn fault(&self, index: u8, fault: DiskFault) {
        self.state
            .lock()
            .unwrap()
            .faults
            .insert(Self::id(index), fault);
    }

    /// Removes the faults of all disks.
    pub fn heal(&self) {
        self.state.lock().unwrap().faults.clear();
    }

    /// Returns a copy of all sealed shards.
    pub fn sealed(&self) -> BTreeMap<Place, Sealed> {
        self.state.lock().unwrap().sealed.clone()
    }

    /// Lets a test change the sealed shards.
    pub fn edit(&self, edit: impl FnOnce(&mut BTreeMap<Place, Sealed>)) {
        edit(&mut self.state.lock().unwrap().sealed);
    }

    /// Returns how many uploads were begun, and how many of them were dropped before they were
    /// finished.
    pub fn uploads(&self) -> (usize, usize) {
        let state = self.state.lock().unwrap();
        (state.prepared, state.dropped)
    }

    /// Returns the number of reads so far, and the maximum number of concurrent reads.
    pub fn reads(&self) -> (usize, usize) {
        let state = self.state.lock().unwrap();
        (state.reads, state.most_reads_at_once)
    }

    /// Returns the number of reads from one disk.
    pub fn reads_of(&self, index: u8) -> usize {
        let state = self.state.lock().unwrap();
        state
            .reads_of
            .get(&Self::id(index))
            .copied()
            .unwrap_or_default()
    }

    /// Returns the fault that applies to this call. The count of [`DiskFault::Stale`] decreases
    /// with each call.
    fn strike(&self, disk: DiskId) -> Option<DiskFault> {
        let mut state = self.state.lock().unwrap();
        let fault = *state.faults.get(&disk)?;
        match fault {
            DiskFault::Stale(0) => {
                state.faults.remove(&disk);
                None
            }
            DiskFault::Stale(left) => {
                state.faults.insert(disk, DiskFault::Stale(left - 1));
                Some(fault)
            }
            _ => Some(fault),
        }
    }

    fn read_sealed(&self, read: &ShardRead) -> Result<ShardCells, ShardError> {
        let state = self.state.lock().unwrap();
        let sealed = state
            .sealed
            .get(&(read.disk, read.incarnation, read.shard))
            .ok_or(ShardError::Missing)?;
        if sealed.trailer.chunk != read.chunk {
            return Err(ShardError::Corrupt("another chunk".to_owned()));
        }
        let first = usize::try_from(read.first_cell).unwrap();
        let cells = sealed.cells.iter().skip(first);
        let cells: Vec<Bytes> = cells.take(read.cells as usize).cloned().collect();
        Ok(ShardCells {
            checksums: Some(cells.iter().map(crc_of).collect()),
            cells,
            cell_table: read
                .with_table
                .then(|| Arc::clone(&sealed.trailer.cell_table)),
        })
    }
}

#[derive(Debug)]
struct FakeRoutes {
    disks: FakeDisks,
    ids: Vec<DiskId>,
}

impl ShardRoutes for FakeRoutes {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.is_reachable(disk)
            .then(|| Arc::new(self.disks.clone()) as _)
    }

    fn route(&self, _: DiskId) -> Option<DiskRoute> {
        None
    }

    fn disks(&self) -> Vec<DiskId> {
        self.ids.clone()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        self.ids.contains(&disk)
    }

    fn is_back_since(&self, disk: DiskId, moment: Duration) -> bool {
        let state = self.disks.state.lock().unwrap();
        state.back.get(&disk).is_some_and(|back| *back > moment)
    }

    fn own_port(&self, _: DiskId) -> OwnPort {
        self.disks.state.lock().unwrap().own_port
    }

    fn distance(&self, disk: DiskId) -> Distance {
        let state = self.disks.state.lock().unwrap();
        *state.distances.get(&disk).unwrap_or(&Distance::Far)
    }
}

fn away() -> ShardError {
    ShardError::Unavailable("away".to_owned())
}

fn flip(found: &mut ShardCells) {
    for cell in &mut found.cells {
        let mut bytes = cell.to_vec();
        bytes[0] ^= 0x40;
        *cell = Bytes::from(bytes);
    }
    found.checksums = Some(found.cells.iter().map(crc_of).collect());
}

fn crc_of(cell: &Bytes) -> u32 {
    u32::try_from(checksum(Crc32Iscsi, cell)).unwrap()
}

#[boxed]
impl ShardService for FakeDisks {
    async fn prepare(&self, header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        let fault = self.strike(header.disk);
        match fault {
            Some(DiskFault::Full) => return Err(ShardError::Full),
            Some(DiskFault::Hangs) => std::future::pending().await,
            Some(DiskFault::Away) => return Err(away()),
            Some(DiskFault::NotMine) => return Err(ShardError::NotMine),
            Some(DiskFault::Stale(_)) => {
                return Err(ShardError::StaleEpoch {
                    current: header.epoch + 1,
                });
            }
            _ => {}
        }
        self.state.lock().unwrap().prepared += 1;
        Ok(Box::new(FakeUpload {
            disks: self.clone(),
            header,
            fault,
            cells: Vec::new(),
            finished: false,
        }))
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        let fault = self.strike(read.disk);
        {
            let mut state = self.state.lock().unwrap();
            state.reads += 1;
            *state.reads_of.entry(read.disk).or_default() += 1;
            state.reads_at_once += 1;
            state.most_reads_at_once = state.most_reads_at_once.max(state.reads_at_once);
        }
        tokio::task::yield_now().await;
        self.state.lock().unwrap().reads_at_once -= 1;
        match fault {
            Some(DiskFault::Hangs) => std::future::pending().await,
            Some(DiskFault::Away) => return Err(away()),
            Some(DiskFault::NotMine) => return Err(ShardError::NotMine),
            Some(DiskFault::Missing) => return Err(ShardError::Missing),
            Some(DiskFault::Corrupt) => return Err(ShardError::Corrupt("bad record".to_owned())),
            Some(DiskFault::Stale(_)) => {
                return Err(ShardError::StaleEpoch {
                    current: read.epoch + 1,
                });
            }
            _ => {}
        }
        let mut given = self.read_sealed(&read)?;
        if fault == Some(DiskFault::FlipsBits) {
            flip(&mut given);
        }
        if fault == Some(DiskFault::WrongTable) {
            given.cell_table = given
                .cell_table
                .map(|table| table.iter().map(|crc| !crc).collect());
        }
        Ok(given)
    }

    async fn delete(
        &self,
        disk: DiskId,
        _: u16,
        deletes: &[ShardDelete],
    ) -> Result<(), ShardError> {
        let mut state = self.state.lock().unwrap();
        state.sealed.retain(|(on, incarnation, _), sealed| {
            let named = ShardDelete {
                chunk: sealed.trailer.chunk,
                incarnation: *incarnation,
            };
            *on != disk || !deletes.contains(&named)
        });
        Ok(())
    }

    async fn space(&self, disk: DiskId) -> Result<(u64, u64), ShardError> {
        match self.strike(disk) {
            Some(DiskFault::Full) => Ok((0, 1 << 40)),
            Some(DiskFault::AlmostFull) => Ok((50_000, 1 << 40)),
            Some(DiskFault::Hangs) => std::future::pending().await,
            Some(DiskFault::Away) => Err(away()),
            Some(DiskFault::FailsWrite) => Err(ShardError::Failed("EIO".to_owned())),
            _ => Ok((1 << 40, 1 << 40)),
        }
    }
}

#[derive(Debug)]
struct FakeUpload {
    disks: FakeDisks,
    header: ShardHeader,
    fault: Option<DiskFault>,
    cells: Vec<Bytes>,
    finished: bool,
}

impl Drop for FakeUpload {
    fn drop(&mut self) {
        if !self.finished {
            self.disks.state.lock().unwrap().dropped += 1;
        }
    }
}

#[boxed]
impl ShardUpload for FakeUpload {
    async fn write(&mut self, cells: &[Bytes]) -> Result<(), ShardError> {
        self.disks.writes.acquire().await.unwrap().forget();
        if self.fault == Some(DiskFault::FailsWrite) {
            return Err(ShardError::Failed("EIO".to_owned()));
        }
        if let Some(DiskFault::TakesLate(by)) = self.fault {
            self.disks.clock.sleep(by).await;
        }
        self.cells.extend_from_slice(cells);
        Ok(())
    }

    async fn finish(
        mut self: Box<Self>,
        trailer: ShardTrailer,
    ) -> Result<ShardReceipt, ShardError> {
        self.disks.seals.acquire().await.unwrap().forget();
        if self.fault == Some(DiskFault::FailsFinish) {
            return Err(ShardError::Failed("EIO".to_owned()));
        }
        if let Some(DiskFault::SealsLate(by)) = self.fault {
            self.disks.clock.sleep(by).await;
        }
        let length: u64 = self.cells.iter().map(|cell| cell.len() as u64).sum();
        assert_eq!(length, self.header.coding.shard_len(self.header.chunk_len));
        self.finished = true;
        let ShardHeader {
            disk,
            incarnation,
            shard,
            ..
        } = self.header;
        let sealed = Sealed {
            header: self.header,
            cells: std::mem::take(&mut self.cells),
            trailer,
        };
        let mut state = self.disks.state.lock().unwrap();
        let before = state.sealed.insert((disk, incarnation, shard), sealed);
        assert!(before.is_none(), "an incarnation was used twice");
        let error = u8::from(self.fault == Some(DiskFault::WrongReceipt));
        Ok(ShardReceipt {
            disk,
            incarnation,
            shard: shard + error,
        })
    }
}
