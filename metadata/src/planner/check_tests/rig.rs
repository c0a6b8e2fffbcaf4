//! One voter that counts the rows which it reads, and three disks that are lists of shards.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_maintenance::inventory::{ChunkIncarnation, FIRST};
use cairn_maintenance::replica::Replica as _;
use cairn_model::{ChunkId, Coding, DiskId, DomainId, Incarnation, NodeId, Sha256, limits};
use cairn_rpc::{
    ChunkInspection, DiskRoute, MetadataService as _, Rebuild, Rebuilt, ShardCells, ShardDelete,
    ShardError, ShardFound, ShardHeader, ShardInventory, ShardRead, ShardRebuild, ShardRoutes,
    ShardService, ShardUpload, StoredForm,
};
use cairn_state::keyspace::KeyKind;
use cairn_state_testing::{State, end, put_content};
use cairn_store::{Batch, MemoryStore, OrderedStore, Scan, StoreError, View};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{BumpGeneration, DiskStatus, Extents, Refusal};

use crate::planner::audit_tests::world_on;
use crate::raft::StoreFactory;
use crate::service::Metadata;

#[derive(Clone, Debug, Default)]
pub(super) struct Counter(Arc<AtomicUsize>);

impl Counter {
    fn add(&self, number: usize) {
        self.0.fetch_add(number, Ordering::Relaxed);
    }

    pub(super) fn take(&self) -> usize {
        self.0.swap(0, Ordering::Relaxed)
    }
}

struct CountedView(Box<dyn View>, Counter);

impl View for CountedView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.1.add(1);
        self.0.get(key)
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        Box::new(self.0.scan(from, to).inspect(|_| self.1.add(1)))
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        Box::new(self.0.scan_back(from, to).inspect(|_| self.1.add(1)))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct CountedStore {
    rows: MemoryStore,
    pub(super) read: Counter,
}

impl OrderedStore for CountedStore {
    fn view(&self) -> Box<dyn View> {
        Box::new(CountedView(self.rows.view(), self.read.clone()))
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        self.rows.commit(batch)
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.rows.persist()
    }
}

impl StoreFactory for CountedStore {
    fn open(&self, _name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        Ok(Arc::new(self.clone()))
    }

    /// A cache would hide reads, and the rows that the rig writes.
    fn row_cache_len(&self) -> usize {
        0
    }

    fn remove(&self, _name: &str) -> Result<(), StoreError> {
        Ok(())
    }
}

/// Disk n has shard n - 1 of its incarnations.
#[derive(Debug, Default)]
pub(super) struct ListedDisks {
    shards: Mutex<BTreeMap<(u8, Incarnation), ChunkId>>,
    pub(super) away: Mutex<BTreeSet<u8>>,
    pub(super) listed: Counter,
    pub(super) inspected: Counter,
}

impl ListedDisks {
    pub(super) fn put(&self, disk: u8, (incarnation, chunk): ChunkIncarnation) {
        self.shards
            .lock()
            .unwrap()
            .insert((disk, incarnation), chunk);
    }

    pub(super) fn lose(&self, disk: u8, (incarnation, _): ChunkIncarnation) {
        self.shards.lock().unwrap().remove(&(disk, incarnation));
    }
}

const UNEXPECTED: ShardError = ShardError::Refused("no such call is expected");

#[boxed]
impl ShardService for ListedDisks {
    async fn prepare(&self, _: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        Err(UNEXPECTED)
    }

    async fn read(&self, _: ShardRead) -> Result<ShardCells, ShardError> {
        Err(UNEXPECTED)
    }

    async fn delete(&self, disk: DiskId, _: u16, _: &[ShardDelete]) -> Result<(), ShardError> {
        if self.away.lock().unwrap().contains(&disk.0[0]) {
            return Err(ShardError::NotMine);
        }
        Ok(())
    }

    async fn space(&self, _: DiskId) -> Result<(u64, u64), ShardError> {
        Err(UNEXPECTED)
    }
}

#[boxed]
impl ShardRebuild for ListedDisks {
    async fn rebuild(&self, _: Rebuild) -> Result<Rebuilt, ShardError> {
        Err(UNEXPECTED)
    }

    async fn inspect(&self, orders: Vec<ChunkInspection>) -> Vec<Result<StoredForm, ShardError>> {
        self.inspected.add(orders.len());
        vec![
            Ok(StoredForm {
                frame_ends: Vec::new(),
                coding: Coding::parse("2+1").unwrap(),
                table_digest: Some([1; 16])
            });
            orders.len()
        ]
    }
}

#[boxed]
impl ShardInventory for ListedDisks {
    async fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let name = disk.0[0];
        if self.away.lock().unwrap().contains(&name) {
            return Err(ShardError::Unavailable("away".to_owned()));
        }
        let after = after.map_or(FIRST, |(incarnation, _)| incarnation);
        let shards = self.shards.lock().unwrap();
        let later = shards.range((
            Bound::Excluded((name, after)),
            Bound::Excluded((name + 1, FIRST)),
        ));
        let page: Vec<_> = later
            .take(limit)
            .map(|(&(_, incarnation), &chunk)| ShardFound {
                chunk,
                incarnation,
                shard: name - 1,
            })
            .collect();
        self.listed.add(page.len());
        Ok(page)
    }
}

pub(super) struct CheckRig {
    pub(super) metadata: Arc<Metadata>,
    pub(super) store: CountedStore,
    pub(super) disks: Arc<ListedDisks>,
    /// The chunks in the order of their incarnations.
    pub(super) chunks: Vec<ChunkIncarnation>,
}

impl CheckRig {
    /// A store with the coding 2+1. Every second chunk is small, so that disk 3 has no shard of it.
    pub(super) async fn new(count: usize, level: u32) -> Self {
        let store = CountedStore::default();
        let metadata = world_on(true, store.rows.clone(), Arc::new(store.clone()))
            .await
            .metadata;
        let mut rig = Self {
            metadata,
            store,
            disks: Arc::default(),
            chunks: Vec::new(),
        };
        let mut state = State::with_bucket().raised_to(level);
        let session = state.begin();
        for first in (0..count).step_by(limits::ROW_EXTENTS_MAX) {
            let mut extents = Vec::new();
            for number in first..count.min(first + limits::ROW_EXTENTS_MAX) {
                let mut extent = state.extent(session, 1);
                extent.sha256 = (number as u64).to_le_bytes().repeat(4).into();
                let chunk = ChunkId {
                    domain: DomainId(1),
                    sha256: Sha256(extent.sha256.as_ref().try_into().unwrap()),
                };
                let key = (Incarnation::from_bytes(&extent.incarnation).unwrap(), chunk);
                rig.disks.put(1, key);
                rig.disks.put(2, key);
                if number.is_multiple_of(2) {
                    rig.disks.put(3, key);
                } else {
                    extent.length = 5_000;
                    extent.chunk_length = 5_000;
                    extent.coding = Some(Coding::parse("1+1").unwrap().into());
                }
                rig.chunks.push(key);
                extents.push(extent);
            }
            let manifest = state.stamp(session);
            state.done_in(
                session,
                put_content(
                    &first.to_string(),
                    Place::Extents(Extents { manifest, extents }),
                ),
            );
        }
        state.done(end(session));
        let mut batch = Batch::default();
        for (key, value) in state.rows {
            batch.put(key, value);
        }
        rig.store.commit(&batch).unwrap();
        rig
    }

    pub(super) fn routes(&self) -> Arc<dyn ShardRoutes> {
        let route = |name| {
            let disks = || Arc::clone(&self.disks);
            (
                DiskId([name; 16]),
                DiskRoute {
                    shards: disks(),
                    inventory: disks(),
                    rebuild: Some(disks()),
                    release: None,
                },
            )
        };
        Arc::new(BTreeMap::from([1, 2, 3].map(route)))
    }

    /// Reports the three disks with these doubts, and with a fence at the present generation.
    pub(super) fn report(&self, doubts: [u64; 3]) {
        let fenced = self.metadata.cluster_applied().unwrap().unwrap().generation;
        let status = |(name, doubt)| DiskStatus {
            disk: vec![name; 16].into(),
            ready: true,
            doubt,
            fenced,
            ..DiskStatus::default()
        };
        self.metadata
            .note_status(NodeId(1), (1..).zip(doubts).map(status).collect());
    }

    pub(super) async fn propose(&self, session: u64, command: Command) -> u64 {
        let reply = self
            .metadata
            .propose(session, session, command)
            .await
            .unwrap();
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
        reply.number
    }

    pub(super) async fn restore(&self) {
        self.propose(
            0,
            Command::BumpGeneration(BumpGeneration {
                site: 2,
                ..BumpGeneration::default()
            }),
        )
        .await;
        self.report([0; 3]);
    }

    /// The keys of one kind. They are not counted as read.
    pub(super) fn keys<K: KeyKind>(&self) -> Vec<K> {
        let view = self.store.rows.view();
        let rows = view.scan(
            Bound::Included(&[K::PREFIX]),
            Bound::Excluded(&[K::PREFIX + 1]),
        );
        rows.map(|row| K::decode(&row.unwrap().0).unwrap())
            .collect()
    }
}
