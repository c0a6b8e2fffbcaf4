//! A shard store in memory with configurable errors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_model::{DiskId, Incarnation};
use tokio::sync::{Notify, Semaphore};

use crate::*;

type Key = (DiskId, Incarnation, u8);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) header: ShardHeader,
    pub(crate) cells: Vec<Bytes>,
    pub(crate) trailer: ShardTrailer,
}

#[derive(Debug, Default)]
struct State {
    shards: BTreeMap<Key, Stored>,
    /// The error of every call.
    fails: Option<ShardError>,
    /// The error of writes after this many cells.
    write_fails: Option<(usize, ShardError)>,
    taken: u64,
    deletes: Vec<(u16, usize)>,
}

/// Stores completed shards.
#[derive(Debug)]
pub(crate) struct Store {
    state: Arc<Mutex<State>>,
    /// A write needs one permit per cell.
    pub(crate) gate: Arc<Semaphore>,
    /// A read waits while this is locked.
    pub(crate) read_gate: tokio::sync::RwLock<()>,
    pub(crate) begun: Arc<Notify>,
    pub(crate) dropped: Arc<Notify>,
}

impl Store {
    pub(crate) fn new() -> Self {
        Self {
            state: Arc::default(),
            gate: Arc::new(Semaphore::new(1 << 20)),
            read_gate: tokio::sync::RwLock::default(),
            begun: Arc::default(),
            dropped: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn fail(&self, error: Option<ShardError>) {
        self.state().fails = error;
    }

    pub(crate) fn fail_writes(&self, after: usize, error: ShardError) {
        self.state().write_fails = Some((after, error));
    }

    pub(crate) fn stored(&self) -> Vec<Stored> {
        self.state().shards.values().cloned().collect()
    }

    /// The number of bytes passed to `write`, whether the upload was completed or not.
    pub(crate) fn taken(&self) -> u64 {
        self.state().taken
    }

    /// The generation and length of each delete call.
    pub(crate) fn deletes(&self) -> Vec<(u16, usize)> {
        self.state().deletes.clone()
    }

    fn check(&self) -> Result<(), ShardError> {
        self.state().fails.clone().map_or(Ok(()), Err)
    }
}

#[derive(Debug)]
struct Taking {
    header: ShardHeader,
    cells: Vec<Bytes>,
    begun: BytesMut,
    state: Arc<Mutex<State>>,
    gate: Arc<Semaphore>,
    dropped: Option<Arc<Notify>>,
}

impl Drop for Taking {
    fn drop(&mut self) {
        if let Some(dropped) = self.dropped.take() {
            dropped.notify_one();
        }
    }
}

#[boxed]
impl ShardUpload for Taking {
    async fn write(&mut self, pieces: &[Bytes]) -> Result<(), ShardError> {
        self.begun.extend(pieces.iter().flatten());
        loop {
            let at = self.cells.len() as u64;
            let expected = self.header.coding.cell_len(self.header.chunk_len, at);
            if expected == 0 || (self.begun.len() as u64) < expected {
                return Ok(());
            }
            self.gate.acquire().await.unwrap().forget();
            let mut state = self.state.lock().unwrap();
            if let Some((_, error)) = state
                .write_fails
                .as_ref()
                .filter(|(after, _)| self.cells.len() >= *after)
            {
                return Err(error.clone());
            }
            state.taken += expected;
            drop(state);
            let cell = self.begun.split_to(expected as usize);
            self.cells.push(cell.freeze());
        }
    }

    async fn finish(
        mut self: Box<Self>,
        trailer: ShardTrailer,
    ) -> Result<ShardReceipt, ShardError> {
        let ShardHeader {
            disk,
            incarnation,
            shard,
            ..
        } = self.header;
        let stored = Stored {
            header: self.header,
            cells: std::mem::take(&mut self.cells),
            trailer,
        };
        let mut state = self.state.lock().unwrap();
        state.shards.insert((disk, incarnation, shard), stored);
        drop(state);
        self.dropped = None;
        Ok(ShardReceipt {
            disk,
            incarnation,
            shard,
        })
    }
}

struct NotifyOnDrop<'a>(&'a Notify);

impl Drop for NotifyOnDrop<'_> {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}

#[boxed]
impl ShardService for Store {
    async fn prepare(&self, header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        self.check()?;
        self.begun.notify_one();
        Ok(Box::new(Taking {
            header,
            cells: Vec::new(),
            begun: BytesMut::new(),
            state: Arc::clone(&self.state),
            gate: Arc::clone(&self.gate),
            dropped: Some(Arc::clone(&self.dropped)),
        }))
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        if self.read_gate.try_read().is_err() {
            let _dropped = NotifyOnDrop(&self.dropped);
            self.begun.notify_one();
            drop(self.read_gate.read().await);
        }
        self.check()?;
        let state = self.state();
        let stored = state
            .shards
            .get(&(read.disk, read.incarnation, read.shard))
            .ok_or(ShardError::Missing)?;
        let cells = stored.cells.iter().skip(read.first_cell as usize);
        Ok(ShardCells {
            cells: cells.take(read.cells as usize).cloned().collect(),
            checksums: None,
            cell_table: read
                .with_table
                .then(|| Arc::clone(&stored.trailer.cell_table)),
        })
    }

    async fn delete(
        &self,
        disk: DiskId,
        generation: u16,
        deletes: &[ShardDelete],
    ) -> Result<(), ShardError> {
        self.check()?;
        let mut state = self.state();
        state.deletes.push((generation, deletes.len()));
        // A search of the list for each shard would block the test's only thread until the connection times out.
        let named: BTreeSet<_> = deletes
            .iter()
            .map(|delete| (disk, delete.incarnation, delete.chunk))
            .collect();
        state
            .shards
            .retain(|key, stored| !named.contains(&(key.0, key.1, stored.trailer.chunk)));
        Ok(())
    }

    async fn space(&self, _: DiskId) -> Result<(u64, u64), ShardError> {
        self.check()?;
        Ok((u64::MAX - 1, u64::MAX))
    }
}

#[boxed]
impl ShardInventory for Store {
    async fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        self.check()?;
        let state = self.state();
        let mine = state
            .shards
            .iter()
            .filter(|(key, _)| key.0 == disk && after.is_none_or(|after| (key.1, key.2) > after));
        let found = mine.map(|(key, stored)| ShardFound {
            chunk: stored.trailer.chunk,
            incarnation: key.1,
            shard: key.2,
        });
        Ok(found.take(limit).collect())
    }
}

impl Store {
    /// Adds `count` small shards without the network.
    pub(crate) fn fill(&self, template: &Stored, count: u64) {
        let mut state = self.state();
        for counter in 0..count {
            let mut stored = template.clone();
            stored.header.incarnation.counter = counter;
            let key = (
                stored.header.disk,
                stored.header.incarnation,
                stored.header.shard,
            );
            state.shards.insert(key, stored);
        }
    }
}
