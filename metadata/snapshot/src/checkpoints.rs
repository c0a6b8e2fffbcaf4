//! Builds and reads checkpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use cairn_model::limits::{CHECKPOINT_MANIFEST_LEN_MAX, WIRE_PAYLOAD_MAX};
use cairn_store::{ImageSource, StoreError, StoreImage, StoredTable, TableSum};
use cairn_world::{DiskFile, lock};

use crate::tables::{FileReader, TableFolder};
use crate::{
    CheckpointManifest, CheckpointOrigin, Shelf, SnapshotError, SnapshotHandle, SnapshotMeta,
};

/// How many tables of a checkpoint stay open, because as many members and backups can read it at the same time.
const TABLES_OPEN: usize = 8;

impl Shelf {
    /// Adds a checkpoint with the tables of an image. Only those that the shelf lacks are copied.
    ///
    /// # Errors
    /// [`SnapshotError::Store`] if a table of the store is damaged, and `StorageFull` if there is no room for the tables.
    pub fn build_checkpoint(
        &self,
        meta: &SnapshotMeta,
        origin: CheckpointOrigin,
        image: &StoreImage,
    ) -> Result<SnapshotHandle, SnapshotError> {
        let mut lens = BTreeMap::new();
        for table in &image.tables {
            let len = table.size().map_err(StoreError::from)?;
            // A wrong length would spoil the manifest, although the shelf has a good copy.
            if len == 0
                || self
                    .listed_len(table.sum())
                    .is_some_and(|listed| listed != len)
            {
                self.scrub(table.sum(), Some(table.as_ref()))?;
                lens.insert(table.sum(), table.size().map_err(StoreError::from)?);
            } else {
                lens.insert(table.sum(), len);
            }
        }
        let bytes =
            CheckpointManifest::encode(self.cluster_id, meta, origin, image.record.clone(), &lens);
        let manifest = CheckpointManifest::decode(bytes);
        let manifest = Arc::new(manifest.map_err(|why| SnapshotError::damaged(&self.dir, 0, why))?);
        self.tables.expect(&manifest);
        self.tables.set_interrupted(None);
        self.tables.sweep()?;
        self.tables.note_missing()?;
        lens.retain(|sum, _| !self.tables.has(*sum));
        if !self.has_room(lens.values().sum()) {
            return Err(SnapshotError::in_file(&self.dir)(
                io::ErrorKind::StorageFull.into(),
            ));
        }
        for table in image
            .tables
            .iter()
            .filter(|table| !self.tables.has(table.sum()))
        {
            let mut from = table.open().map_err(StoreError::from)?;
            if let Err(error) = self.tables.add_copy(table.sum(), &mut from, self.min_free) {
                // Either side may have failed.
                table.verify().map_err(StoreError::from)?;
                return Err(error);
            }
        }
        self.tables.sync(&Vec::from_iter(lens.into_keys()))?;
        let mut file = self.tables.create(0)?;
        file.append(&manifest.bytes)?;
        self.publish(file)
    }

    /// The length of a table in the newest checkpoint.
    fn listed_len(&self, sum: TableSum) -> Option<u64> {
        let newest = self.newest()?;
        let tables = &newest.manifest()?.tables;
        let table = tables.get(tables.binary_search_by_key(&sum, |table| table.sum).ok()?)?;
        Some(table.end - table.start)
    }

    /// The tables of all checkpoints.
    #[must_use]
    pub fn tables(&self) -> BTreeSet<TableSum> {
        self.tables.sums()
    }

    /// Whether a table is left that no usable checkpoint has. A transfer or a backup keeps such tables while it runs.
    #[must_use]
    pub fn has_surplus_tables(&self) -> bool {
        let snapshots = self.snapshots();
        let manifests = || snapshots.iter().filter_map(SnapshotHandle::manifest);
        let is_surplus = |sum| !manifests().any(|manifest| manifest.has(sum));
        self.tables().into_iter().any(is_surplus)
    }

    /// Verifies a table on all replicas of the disk, and in the store if that has it. Replaces damaged copies with a good one.
    ///
    /// # Errors
    /// [`SnapshotError::Store`] if the table of the store stays damaged, and [`SnapshotError::Damaged`] if that of the
    /// checkpoints does.
    pub fn scrub(
        &self,
        sum: TableSum,
        stored: Option<&dyn StoredTable>,
    ) -> Result<(), SnapshotError> {
        self.tables.scrub(sum, stored)
    }
}

/// Reads and verifies the file of a manifest.
pub(crate) fn read_manifest(
    name: &str,
    file: &dyn DiskFile,
) -> Result<CheckpointManifest, SnapshotError> {
    let io = SnapshotError::in_file(name);
    let len = file.len().map_err(io)?.min(CHECKPOINT_MANIFEST_LEN_MAX + 1);
    let mut bytes = vec![0; len as usize];
    file.read_at(&mut bytes, 0).map_err(io)?;
    CheckpointManifest::decode(bytes).map_err(|why| SnapshotError::damaged(name, 0, why))
}

/// A checkpoint whose tables stay for as long as this value.
#[derive(Debug)]
pub(crate) struct OpenCheckpoint {
    pub(crate) manifest: Arc<CheckpointManifest>,
    folder: Arc<TableFolder>,
    /// The tables that are being sent. Each was verified when it was opened.
    sending: Mutex<BTreeMap<TableSum, Arc<dyn DiskFile>>>,
}

impl OpenCheckpoint {
    pub(crate) fn new(manifest: CheckpointManifest, folder: &Arc<TableFolder>) -> Self {
        let manifest = Arc::new(manifest);
        folder.hold(&manifest);
        Self {
            manifest,
            folder: folder.clone(),
            sending: Mutex::default(),
        }
    }

    /// Fails if a table is known to be damaged.
    pub(crate) fn check(&self) -> Result<(), SnapshotError> {
        let damaged = self.folder.first_damaged(&self.manifest);
        damaged.map_or(Ok(()), |sum| Err(self.folder.damage(sum)))
    }

    pub(crate) fn verify_tables(&self) -> Result<(), SnapshotError> {
        self.manifest
            .sums()
            .try_for_each(|sum| self.folder.open_good(sum).map(drop))
    }

    /// Reads from `offset` on, at most to the end of the manifest or of a table.
    pub(crate) fn read(&self, offset: u64) -> Result<Bytes, SnapshotError> {
        let bytes = &self.manifest.bytes;
        if offset < bytes.len() as u64 {
            let end = bytes.len().min((offset + WIRE_PAYLOAD_MAX) as usize);
            return Ok(bytes.slice(offset as usize..end));
        }
        let Some(table) = self.manifest.tables_from(offset).first() else {
            return Ok(Bytes::new());
        };
        let open = lock(&self.sending).get(&table.sum).cloned();
        let file = match open {
            Some(file) if offset > table.start => file,
            _ => self.folder.open_good(table.sum)?,
        };
        let mut piece = BytesMut::zeroed((table.end - offset).min(WIRE_PAYLOAD_MAX) as usize);
        let read = file.read_at(&mut piece, offset - table.start);
        piece.truncate(read.map_err(SnapshotError::in_file(&self.folder.path(table.sum)))?);
        let mut sending = lock(&self.sending);
        if sending.len() >= TABLES_OPEN {
            sending.clear();
        }
        sending.insert(table.sum, file);
        Ok(piece.freeze())
    }
}

impl ImageSource for OpenCheckpoint {
    fn record(&self) -> &[u8] {
        &self.manifest.record
    }

    fn table(&self, sum: TableSum) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(FileReader::new(self.folder.open_good(sum)?)))
    }
}

#[cfg(test)]
mod tests;
