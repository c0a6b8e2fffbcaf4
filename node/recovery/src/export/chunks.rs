//! Where the stored bytes of chunks come from.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cairn_data::archived::ArchivedStore;
use cairn_data::chunk_reader::ChunkRow;
use cairn_dirs::layout::{INDEX, SHARDS};
use cairn_host::Fatal;
use cairn_model::{ChunkId, DomainId, Incarnation, Sha256};
use cairn_rpc::{ShardCells, ShardError, ShardRead};
use cairn_storage_node::{OfflineDisk, OfflineShards, ScanEvent, ScanScope};
use cairn_store::{LsmStore, OrderedStore, StoreError};
use cairn_wire::metadata as wire;

use super::overlay::Overlay;
use super::report::Report;
use super::scratch::{SMALL_STORE, Scratch};
use super::sources::Sources;

/// The chunks that an export can read.
pub(crate) enum ChunkSource {
    Disks(Box<DiskChunks>),
    Backup(Arc<dyn ArchivedStore>),
}

/// The shards in data directories. All calls block.
#[derive(Debug)]
pub(crate) struct DiskChunks {
    shards: OfflineShards,
    /// The folder of each disk.
    folders: Vec<PathBuf>,
    scratch: Scratch,
    searched: OnceLock<Result<(), StoreError>>,
}

impl DiskChunks {
    /// Opens the disks, and scans the segments that their indexes do not cover.
    pub(crate) fn open(
        sources: &Sources,
        scratch: &Scratch,
        report: &Report<'_>,
    ) -> Result<Self, Fatal> {
        let (mut disks, mut folders) = (Vec::new(), Vec::new());
        for dir in sources.dirs.iter().filter(|dir| dir.join(SHARDS).is_dir()) {
            let folder = dir.join(SHARDS);
            let index = scratch.open_store(&dir.join(INDEX), SMALL_STORE).ok();
            let index = index.map(|store| Arc::new(store) as Arc<dyn OrderedStore>);
            match OfflineDisk::open(Overlay::over(folder.clone(), scratch), index) {
                Ok(disk) => {
                    disks.push(disk);
                    folders.push(folder);
                }
                Err(error) => {
                    report.note(&format!("continuing without {}: {error}", folder.display()));
                }
            }
        }
        let scanned = LsmStore::open(scratch.unused_path(), SMALL_STORE);
        let scanned = scanned.map_err(|error| scratch.failure(&error))?;
        let chunks = Self {
            shards: OfflineShards::new(disks, Arc::new(scanned)),
            folders,
            scratch: scratch.clone(),
            searched: OnceLock::new(),
        };
        let scanned = chunks.scan(ScanScope::Unindexed, report);
        scanned.map_err(|error| scratch.failure(&error))?;
        Ok(chunks)
    }

    /// Scans all disks at the same time.
    fn scan(&self, scope: ScanScope, report: &Report<'_>) -> Result<(), StoreError> {
        let scan_disk = |disk: usize, folder: &PathBuf| {
            let folder = folder.display();
            self.shards.scan(disk, scope, &|event| {
                match event {
                    ScanEvent::Scanned { left } => {
                        report.status(|| {
                            format!("scanning the shards, {left} segments left on a disk")
                        });
                    }
                    ScanEvent::Unreadable(error) => report.note(&format!("{folder}/{error}")),
                }
                if report.has_stopped() {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            })
        };
        std::thread::scope(|threads| {
            let folders = self.folders.iter().enumerate();
            let start = |(disk, folder)| threads.spawn(move || scan_disk(disk, folder));
            let scans: Vec<_> = folders.map(start).collect();
            scans.into_iter().try_for_each(|scan| match scan.join() {
                Ok(scanned) => scanned,
                Err(panic) => std::panic::resume_unwind(panic),
            })
        })
    }

    fn adopt_successor(&self, row: &mut wire::Chunk) -> Option<()> {
        let chunk = ChunkId {
            domain: DomainId(row.domain),
            sha256: Sha256(row.sha256.as_ref().try_into().ok()?),
        };
        let known = Incarnation::from_bytes(&row.incarnation)?;
        let (incarnation, form) = self.shards.successor(chunk, known)?;
        let successor = wire::Chunk {
            incarnation: Bytes::copy_from_slice(&incarnation.to_bytes()),
            coding: Some(form.coding.into()),
            table_digest: Bytes::copy_from_slice(&form.table_digest?),
            frame_ends: form.frame_ends,
            ..row.clone()
        };
        ChunkRow::read(&successor).map(|_| *row = successor)
    }

    /// Changes the row of a chunk if the disks have the chunk in another form than the row says.
    pub(crate) fn locate(&self, row: &mut wire::Chunk) {
        if self.has_searched() {
            self.adopt_successor(row);
        }
    }

    /// Reads verified cells of a shard.
    pub(crate) fn read(&self, read: &ShardRead) -> Result<ShardCells, ShardError> {
        self.shards.read(read)
    }

    /// Looks everywhere, because a chunk was not found. This may take long, and happens only once.
    pub(crate) fn search(&self, report: &Report<'_>) -> Result<(), Fatal> {
        let searched = self.searched.get_or_init(|| {
            if !self.folders.is_empty() {
                report.note("some shards were not found, so all segments are scanned");
            }
            self.scan(ScanScope::All, report)
        });
        // After an interrupted scan, no object may count as lost.
        report.check_running()?;
        searched
            .clone()
            .map_err(|error| self.scratch.failure(&error))
    }

    /// Whether that search is complete.
    pub(crate) fn has_searched(&self) -> bool {
        self.searched.get().is_some()
    }
}
