//! A simulated machine for hosts, with a disk, stores in memory and a small state machine.

use bytes::Bytes;
use cairn_metadata::raft::network::NoPeers;
use cairn_metadata::raft::{
    Applied, AppliedEntry, ApplyError, Committed, Member, OpenError, ProposeError, RaftHost,
    RaftSettings, StateMachine, StoreFactory,
};
use cairn_store::{Batch, Change, MemoryStore, OrderedStore, Row, Scan, StoreError, View};
use cairn_world::ErrorMessage;
use cairn_world::real::RealClock;
use cairn_world::sim::{SimDisk, SimEntropy};
use std::collections::BTreeMap;
use std::future::Future;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The key of the number of applied entries. It shows entries that were applied twice or not at all.
const COUNT: [u8; 1] = [1];
/// The first byte of the keys of proposals.
pub(crate) const ROWS: u8 = 2;
/// A time limit that only catches hangs.
pub(crate) const LIMIT: Duration = Duration::from_mins(5);

/// Stores every proposal with its number, and replies with the number.
#[derive(Debug, Default)]
pub(crate) struct Counter {
    count: u64,
}

pub(crate) fn count(view: &dyn View) -> u64 {
    let row = view.get(&COUNT).unwrap();
    row.map_or(0, |row| {
        u64::from_be_bytes(row.as_ref().try_into().unwrap())
    })
}

pub(crate) fn number_of(view: &dyn View, payload: &[u8]) -> Option<u64> {
    let key = [&[ROWS], payload].concat();
    let row = view.get(&key).unwrap();
    row.map(|row| u64::from_be_bytes(row.as_ref().try_into().unwrap()))
}

pub(crate) fn rows(view: &dyn View) -> usize {
    view.scan(Bound::Included(&[ROWS]), Bound::Unbounded)
        .count()
}

impl StateMachine for Counter {
    fn apply(&mut self, view: &dyn View, entries: &[Committed]) -> Result<Applied, ApplyError> {
        if self.count != count(view) {
            return Err(ApplyError("the cache and the store differ".into()));
        }
        let mut applied = Applied::default();
        for entry in entries {
            if entry.payload.as_ref() == b"poison" {
                return Err(ApplyError("poison".into()));
            }
            if entry.payload.starts_with(b"rot") {
                let row = view.get(ROTTEN);
                row.map_err(|error| ApplyError(ErrorMessage::of(&error)))?;
            }
            self.count += 1;
            let number = Bytes::copy_from_slice(&self.count.to_be_bytes());
            let mut changes = Batch::default();
            changes.put(COUNT, number.clone());
            let first = if entry.payload.as_ref() == b"host" {
                0
            } else {
                ROWS
            };
            changes.put([&[first], entry.payload.as_ref()].concat(), number.clone());
            applied.entries.push(AppliedEntry::new(&changes, number));
            applied.changes.changes.extend(changes.changes);
        }
        Ok(applied)
    }

    fn reset(&mut self, view: &dyn View) -> Result<(), ApplyError> {
        self.count = count(view);
        Ok(())
    }
}

/// The stores of all generations, in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stores {
    stores: Arc<Mutex<BTreeMap<String, MemoryStore>>>,
    /// Whether syncs fail.
    pub(crate) fail_syncs: Arc<AtomicBool>,
    /// A generation in which one row is damaged.
    pub(crate) rotten: Option<&'static str>,
    /// Whether the row is only missing when it is read by its key, because a filter or an index is damaged.
    pub(crate) only_by_key: bool,
}

/// A store whose syncs can fail, and which may have a damaged row.
struct Shaky {
    store: MemoryStore,
    fail_syncs: Arc<AtomicBool>,
    rotten: bool,
    only_by_key: bool,
}

/// The key of the damaged row.
const ROTTEN: &[u8] = &[ROWS, b'r', b'o', b't'];
/// Users whose access keys begin with this cannot be read either.
const ROTTEN_USERS: &[u8] = &[5, b'r', b'o', b't'];

struct Rotten {
    view: Box<dyn View>,
    only_by_key: bool,
}

impl View for Rotten {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if key == ROTTEN || key.starts_with(ROTTEN_USERS) {
            Err(StoreError::Failed("checksum mismatch".into()))
        } else {
            self.view.get(key)
        }
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let rot = |row: Result<Row, StoreError>| match row {
            Ok((key, _)) if key == ROTTEN && !self.only_by_key => {
                Err(StoreError::Failed("checksum mismatch".into()))
            }
            row => row,
        };
        Box::new(self.view.scan(from, to).map(rot))
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.view.scan_back(from, to)
    }
}

impl OrderedStore for Shaky {
    fn view(&self) -> Box<dyn View> {
        if self.rotten {
            Box::new(Rotten {
                view: self.store.view(),
                only_by_key: self.only_by_key,
            })
        } else {
            self.store.view()
        }
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        self.store.commit(batch)
    }

    fn persist(&self) -> Result<(), StoreError> {
        if self.fail_syncs.load(Ordering::Relaxed) {
            return Err(StoreError::Failed("EIO".into()));
        }
        self.store.persist()
    }
}

impl StoreFactory for Stores {
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let store = self
            .stores
            .lock()
            .unwrap()
            .entry(name.to_owned())
            .or_default()
            .clone();
        Ok(Arc::new(Shaky {
            store,
            fail_syncs: self.fail_syncs.clone(),
            rotten: self.rotten == Some(name),
            only_by_key: self.only_by_key,
        }))
    }

    fn existing(&self) -> Vec<String> {
        self.names()
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        self.stores.lock().unwrap().remove(name);
        Ok(())
    }
}

impl Stores {
    /// The synced state and this many batches after it.
    pub(crate) fn crash_keeping(&self, batches: u64) -> Self {
        let stores = self.stores.lock().unwrap();
        let kept = stores
            .iter()
            .map(|(name, store)| (name.clone(), store.crash_keeping(batches)))
            .collect();
        Self {
            stores: Arc::new(Mutex::new(kept)),
            fail_syncs: Arc::default(),
            rotten: self.rotten,
            only_by_key: self.only_by_key,
        }
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.stores.lock().unwrap().keys().cloned().collect()
    }

    pub(crate) fn only(&self) -> MemoryStore {
        let stores = self.stores.lock().unwrap();
        assert_eq!(stores.len(), 1, "{:?}", stores.keys());
        stores.values().next().unwrap().clone()
    }

    pub(crate) fn put(&self, name: &str, store: MemoryStore) {
        self.stores.lock().unwrap().insert(name.to_owned(), store);
    }

    /// Removes the marker of the batch that applied the entry at `index`, as if the batch were missing. An engine
    /// leaves such a store if it takes damage for an incomplete write.
    pub(crate) fn without_marker(&self, index: u64) {
        let mut batch = Batch::default();
        let mut key = vec![0, b'k'];
        key.extend_from_slice(&index.to_be_bytes());
        batch.changes.insert(key, Change::Delete);
        self.only().commit(&batch).unwrap();
    }
}

/// A machine that is switched off.
#[derive(Clone, Debug)]
pub(crate) struct Machine {
    pub(crate) disk: SimDisk,
    pub(crate) stores: Stores,
    pub(crate) settings: RaftSettings,
}

impl Machine {
    pub(crate) fn new(seed: u64) -> Self {
        let mut settings = RaftSettings::new([9; 16], 1).inline();
        settings.journal.segment_len = 64 << 10;
        settings.journal.segments = 2;
        settings.journal.entry_len_max = 20_000;
        settings.propose_timeout = LIMIT;
        settings.heartbeat = Duration::from_millis(30);
        settings.election = (Duration::from_millis(100), Duration::from_millis(200));
        settings.snapshot_entries = 0;
        settings.snapshot_segments = 1_000;
        Self {
            disk: SimDisk::new(seed),
            stores: Stores::default(),
            settings,
        }
    }

    /// Returns the machine after a power failure.
    pub(crate) fn crashed(&self, seed: u64, batches_kept: u64) -> Self {
        Self {
            disk: self.disk.after_crash(seed),
            stores: self.stores.crash_keeping(batches_kept),
            settings: self.settings.clone(),
        }
    }

    pub(crate) async fn open(&self) -> Result<RaftHost, OpenError> {
        self.open_with(Box::<Counter>::default()).await
    }

    pub(crate) async fn open_with(
        &self,
        machine: Box<dyn StateMachine>,
    ) -> Result<RaftHost, OpenError> {
        RaftHost::open(
            self.settings.clone(),
            Arc::new(self.disk.clone()),
            Arc::new(RealClock::new()),
            Arc::new(SimEntropy::new(5)),
            Arc::new(self.stores.clone()),
            machine,
            Arc::new(NoPeers),
        )
        .await
    }

    /// Starts a host, and creates a cluster if there is none.
    pub(crate) async fn start(&self) -> Result<RaftHost, OpenError> {
        let host = self.open().await?;
        if !host.is_initialized() {
            host.initialize(vec![me()])
                .await
                .map_err(|error| OpenError::Io(ErrorMessage::of(&error)))?;
        }
        if host.wait_ready(LIMIT).await {
            Ok(host)
        } else {
            Err(OpenError::Io(
                format!("not ready: {:?}", host.metrics()).into(),
            ))
        }
    }
}

pub(crate) fn me() -> Member {
    Member {
        id: 1,
        address: "here".to_owned(),
    }
}

/// Runs one start of a host. All its tasks end with it, as if the process had been killed.
pub(crate) fn boot<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let result = runtime.block_on(work);
    runtime.shutdown_background();
    result
}

/// Waits until a condition holds.
pub(crate) async fn until(holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(LIMIT, waiting).await.unwrap();
}

pub(crate) fn payload(number: u64) -> Bytes {
    Bytes::from(format!("proposal {number:06}"))
}

/// Proposes `numbers` one by one until the first failure. Returns those that were acknowledged.
pub(crate) async fn propose_all(
    host: &RaftHost,
    numbers: impl IntoIterator<Item = u64>,
) -> (Vec<(u64, u64)>, Option<ProposeError>) {
    let mut acknowledged = Vec::new();
    for number in numbers {
        match host.propose(payload(number)).await {
            Ok(reply) => {
                let reply = u64::from_be_bytes(reply.as_ref().try_into().unwrap());
                acknowledged.push((number, reply));
            }
            Err(error) => return (acknowledged, Some(error)),
        }
    }
    (acknowledged, None)
}

/// Checks that every acknowledged proposal is stored with its number, and that none was applied twice.
pub(crate) fn check(view: &dyn View, acknowledged: &[(u64, u64)], what: &str) {
    for (number, reply) in acknowledged {
        assert_eq!(
            number_of(view, &payload(*number)),
            Some(*reply),
            "{what}: proposal {number}"
        );
    }
    assert_eq!(
        count(view),
        rows(view) as u64,
        "{what}: applied twice or not at all"
    );
}
