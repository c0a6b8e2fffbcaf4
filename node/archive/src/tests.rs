//! Scenarios on a target in memory, with files, windows and passes so small that a few chunks fill many of them.

mod backups;
mod damage;
mod healing;
mod leases;
mod life;
mod locking;
mod lookups;
mod places;
mod pruning;
mod small_objects;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use cairn_compression::FrameEncoder;
use cairn_digest::Sha256;
use cairn_keys::MasterKey;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use cairn_model::{ChunkId, DomainId};
use cairn_world::sim::{SimClock, SimEntropy, seeded_bytes};

use crate::context::Context;
use crate::files::memory::Memory;
use crate::files::provider::Access;
use crate::tuning::Tuning;
use crate::*;

const SMALL: Tuning = Tuning {
    pack_len: 1_500,
    upload_len: 4_500,
    index_page_len: 200,
    index_file_len: 900,
    index_runs: 4,
    piece_len: 600,
    divided_rows: 100,
    pieces_per_list: 3,
    batch: 7,
    window: 11,
    long_window: 13,
    blocks_per_pass: 2,
    pieces_per_pass: 20,
    lease_wait: std::time::Duration::ZERO,
};

const HISTORY: History = History {
    cluster: [1; 16],
    generation: 3,
};

const PLAN: BackupPlan = BackupPlan {
    history: HISTORY,
    time_ms: 1_000,
    feature_level: 20,
    rate: None,
};

/// The rows of a store, and its live chunks.
#[derive(Clone, Default)]
struct Store {
    rows: BTreeMap<Bytes, Bytes>,
    chunks: BTreeMap<ChunkId, StoredChunk>,
    unreadable: BTreeSet<ChunkId>,
}

impl Store {
    /// A store with one object and one chunk for each seed, and a condemned chunk.
    fn of(seeds: impl IntoIterator<Item = u64>) -> Self {
        let mut store = Self::default();
        for seed in seeds {
            let content = seeded_bytes(seed, 100 + seed as usize % 7 * 40);
            if seed % 5 == 0 {
                store.add_compressed(&content.repeat(4));
            } else {
                store.add(content);
            }
            let key = [&[0x30][..], &seed.to_be_bytes()].concat();
            store.rows.insert(key.into(), "an object".into());
        }
        let condemned = store.add_row(b"garbage", ChunkState::Condemned);
        assert!(!store.chunks.contains_key(&condemned));
        store
    }

    fn add_row(&mut self, content: &[u8], state: ChunkState) -> ChunkId {
        let chunk = ChunkId {
            domain: DomainId(1),
            sha256: cairn_model::Sha256(Sha256::of(content)),
        };
        let row = ChunkKey::encode_row(&ChunkRow {
            length: content.len() as u32,
            state: state as i32,
            ..ChunkRow::default()
        });
        self.rows.insert(ChunkKey(chunk).encode().into(), row);
        chunk
    }

    fn add(&mut self, content: Vec<u8>) {
        let chunk = self.add_row(&content, ChunkState::Live);
        let (bytes, frame_ends) = (content.into(), Vec::new());
        self.chunks.insert(chunk, StoredChunk { bytes, frame_ends });
    }

    fn add_compressed(&mut self, content: &[u8]) {
        let chunk = self.add_row(content, ChunkState::Live);
        let mut encoder = FrameEncoder::new().unwrap();
        encoder.push(content).unwrap();
        let compressed = encoder.finish().unwrap();
        let (bytes, frame_ends) = (compressed.frames.concat().into(), compressed.ends);
        self.chunks.insert(chunk, StoredChunk { bytes, frame_ends });
    }

    fn all_rows(&self) -> Vec<Row> {
        self.rows.clone().into_iter().collect()
    }

    /// Does everything but the last step of a backup.
    async fn send(&self, archive: &Archive, plan: BackupPlan) -> Result<Writer, ArchiveError> {
        archive.verify_if_needed(&|_| {}).await?;
        self.send_with(archive.begin(plan).await?).await
    }

    async fn send_with(&self, mut writer: Writer) -> Result<Writer, ArchiveError> {
        for page in self.all_rows().chunks(9) {
            writer.push_rows(page).await?;
        }
        writer.end_rows().await?;
        while let Some(batch) = writer.next_batch().await? {
            for WantedChunk { chunk, .. } in batch.into_iter().rev() {
                if self.unreadable.contains(&chunk) {
                    writer.put_gap(chunk)?;
                } else {
                    writer.put_chunk(chunk, self.chunks[&chunk].clone()).await?;
                }
            }
        }
        assert_eq!(writer.done_bytes(), writer.counts().chunk_bytes);
        Ok(writer)
    }

    async fn back_up(&self, archive: &Archive) -> Result<BackupInfo, ArchiveError> {
        self.send(archive, PLAN).await?.finish().await
    }

    /// Compares a backup with the store, and returns the chunks that the backup lacks.
    async fn losses(&self, backup: &Backup) -> Vec<Loss> {
        let (mut stream, mut rows) = (backup.rows(), Vec::new());
        while let Some(piece) = stream.next().await.unwrap() {
            rows.extend(piece);
        }
        assert_eq!(rows, self.all_rows());
        self.chunk_losses(backup.chunks().await.unwrap(), BTreeSet::new())
            .await
    }

    async fn chunk_losses(
        &self,
        mut stream: ChunkStream,
        mut seen: BTreeSet<ChunkId>,
    ) -> Vec<Loss> {
        let mut losses = Vec::new();
        while let Some(read) = stream.next().await.unwrap() {
            assert!(seen.insert(read.chunk));
            match read.stored {
                Ok(stored) => assert_eq!(stored, self.chunks[&read.chunk]),
                Err(loss) => losses.push(loss),
            }
        }
        assert!(seen.iter().eq(self.chunks.keys()));
        losses
    }

    async fn assert_is_in(&self, archive: &Archive, id: BackupId) {
        let backup = archive.backup(Some(&id.to_string())).await.unwrap();
        assert_eq!(self.losses(&backup).await, []);
    }
}

fn connection(target: Target) -> Connection {
    Connection {
        target,
        secret_key: None,
        session_token: None,
        master_key: MasterKey::from_bytes(&[7; 32]).unwrap(),
        clock: Arc::new(SimClock::new()),
        entropy: Arc::new(SimEntropy::new(1)),
    }
}

/// A target in memory.
struct Rig {
    memory: Arc<Memory>,
    access: Access,
    connection: Connection,
    archive: Archive,
}

impl Rig {
    async fn new() -> Self {
        Self::on(Arc::default(), connection(Target::Directory("/b".into()))).await
    }

    async fn on(memory: Arc<Memory>, connection: Connection) -> Self {
        let context = Context::new(&connection, memory.clone(), SMALL);
        let archive = Archive::create_in(&context, HISTORY).await.unwrap();
        Self {
            memory,
            access: Access::Direct,
            connection,
            archive,
        }
    }

    async fn copy(&self) -> Self {
        Self::on(self.memory.copy(), self.connection.clone()).await
    }

    /// A copy that is reached in the given way.
    async fn copy_through(&self, access: Access) -> Self {
        let mut copy = self.copy().await;
        copy.access = access;
        copy.archive = copy.open().await.unwrap();
        copy
    }

    async fn open(&self) -> Result<Archive, ArchiveError> {
        let files = self.access.files(&self.memory);
        Archive::open_in(&Context::new(&self.connection, files, SMALL)).await
    }

    fn names(&self, start: &str) -> Vec<String> {
        let state = self.memory.state();
        state
            .files
            .keys()
            .filter(|name| name.starts_with(start))
            .cloned()
            .collect()
    }

    fn bytes(&self, start: &str) -> u64 {
        let len = |name: &String| self.memory.state().files[name].0.len() as u64;
        self.names(start).iter().map(len).sum()
    }

    fn edit(&self, name: &str, edit: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.memory.state();
        let (file, _) = state.files.get_mut(name).unwrap();
        let mut bytes = file.to_vec();
        edit(&mut bytes);
        *file = bytes.into();
    }

    fn delete(&self, start: &str) {
        (self.memory.state().files).retain(|name, _| !name.starts_with(start));
    }

    /// Lets `count` more changes succeed.
    fn crash_after(&self, count: u64) {
        let mut state = self.memory.state();
        state.crash_at = Some(state.changes + count + 1);
    }

    /// Ends the crash, and returns whether it has happened.
    fn restart(&self) -> bool {
        let mut state = self.memory.state();
        state.crash_at.take().is_some_and(|at| state.changes >= at)
    }

    async fn prune(&self, keep: u32) -> Result<Pruned, ArchiveError> {
        let retention = Retention::last(keep.into());
        self.archive.prune(&retention, PruneMode::Delete).await
    }

    async fn conditions(&self) -> Vec<Condition> {
        let listed = self.archive.list().await.unwrap();
        listed.iter().map(|one| one.condition).collect()
    }

    /// Changes the first byte of each file whose name begins with `folder` and contains `part`.
    fn rot(&self, folder: &str, part: &str) {
        for name in self.names(folder).iter().filter(|name| name.contains(part)) {
            self.edit(name, |bytes| bytes[0] ^= 1);
        }
    }

    async fn verify(&self) -> Verified {
        let backup = self.open().await.unwrap().backup(None).await.unwrap();
        backup.verify(&|_| {}).await.unwrap()
    }
}

fn kind<T>(outcome: Result<T, ArchiveError>) -> Option<ErrorKind> {
    outcome.err().map(|error| error.kind())
}
