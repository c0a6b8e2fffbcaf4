//! Receives a snapshot of either form.

use std::sync::Arc;

use cairn_store::TableSum;

use crate::manifest::MAGIC;
use crate::unfinished::UnfinishedFile;
use crate::{CheckpointManifest, Shelf, SnapshotError, SnapshotHandle};

/// What the next bytes belong to.
#[derive(Debug)]
enum Stage {
    /// The first bytes, which show the form, and the rest of a manifest. `len` bytes end this step.
    Head {
        bytes: Vec<u8>,
        len: usize,
    },
    Rows,
    Tables(Arc<CheckpointManifest>),
}

/// A snapshot that is being received. If this value is dropped before it is finished, only complete tables stay.
#[derive(Debug)]
pub struct Incoming {
    shelf: Shelf,
    /// The file of rows, or the manifest.
    file: UnfinishedFile,
    table: Option<UnfinishedFile>,
    /// The tables that were added.
    added: Vec<TableSum>,
    stage: Stage,
    at: u64,
}

impl Incoming {
    pub(crate) fn new(shelf: &Shelf) -> Result<Self, SnapshotError> {
        Ok(Self {
            shelf: shelf.clone(),
            file: shelf.tables.create(0)?,
            table: None,
            added: Vec::new(),
            stage: Stage::Head {
                bytes: Vec::new(),
                len: CheckpointManifest::HEAD_LEN,
            },
            at: 0,
        })
    }

    /// The number of bytes that were written or skipped. The next write begins at this offset.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.at
    }

    /// Whether nothing was written yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.at == 0
    }

    /// The number of bytes up to the next table that will be skipped. It is 0 unless a manifest was written.
    #[must_use]
    pub fn lacking(&self) -> u64 {
        let Stage::Tables(manifest) = &self.stage else {
            return 0;
        };
        let tables = manifest.tables_from(self.at).iter();
        let last = tables
            .take_while(|table| !self.shelf.tables.has(table.sum))
            .last();
        last.map_or(0, |table| table.end - self.at)
    }

    /// Writes the bytes at the offset [`Incoming::len`].
    ///
    /// # Errors
    /// A manifest or a table is damaged, or the disk failed.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        let start = self.at;
        loop {
            let done = usize::try_from(self.at - start).unwrap_or(usize::MAX);
            let Some(rest) = bytes.get(done..).filter(|rest| !rest.is_empty()) else {
                return Ok(());
            };
            match &mut self.stage {
                Stage::Rows => {
                    self.file.append(rest)?;
                    self.at += rest.len() as u64;
                }
                Stage::Head { bytes, len } => {
                    let part = rest.get(..*len - bytes.len()).unwrap_or(rest);
                    self.file.append(part)?;
                    self.at += part.len() as u64;
                    bytes.extend(part);
                    if bytes.len() == *len {
                        let bytes = std::mem::take(bytes);
                        self.stage = self.after_head(bytes)?;
                    }
                }
                Stage::Tables(manifest) => {
                    let manifest = manifest.clone();
                    self.write_table(&manifest, rest)?;
                }
            }
        }
    }

    fn damaged(&self, reason: &'static str) -> SnapshotError {
        SnapshotError::damaged(&self.file.name, self.at, reason)
    }

    fn after_head(&mut self, bytes: Vec<u8>) -> Result<Stage, SnapshotError> {
        if !bytes.starts_with(MAGIC) {
            return Ok(Stage::Rows);
        }
        let len = CheckpointManifest::len_of(&bytes).map_err(|why| self.damaged(why))?;
        if bytes.len() < len {
            return Ok(Stage::Head { bytes, len });
        }
        let manifest =
            Arc::new(CheckpointManifest::decode(bytes).map_err(|why| self.damaged(why))?);
        if manifest.cluster_id != self.shelf.cluster_id {
            return Err(self.damaged("it belongs to another cluster"));
        }
        let tables = &self.shelf.tables;
        tables.expect(&manifest);
        tables.set_interrupted(Some(manifest.clone()));
        tables.sweep()?;
        self.skip_present(&manifest);
        Ok(Stage::Tables(manifest))
    }

    fn skip_present(&mut self, manifest: &CheckpointManifest) {
        let mut tables = manifest.tables_from(self.at).iter();
        let lacking = tables.find(|table| !self.shelf.tables.has(table.sum));
        self.at = lacking.map_or(manifest.total_len(), |table| table.start);
    }

    /// Writes those of the bytes that belong to the current table.
    fn write_table(
        &mut self,
        manifest: &CheckpointManifest,
        bytes: &[u8],
    ) -> Result<(), SnapshotError> {
        let Some(table) = manifest.tables_from(self.at).first() else {
            return Err(self.damaged("there is data after the last table"));
        };
        let mut file = match self.table.take() {
            Some(file) => file,
            None => self.shelf.tables.create(self.shelf.min_free)?,
        };
        let left = usize::try_from(table.end - self.at).unwrap_or(usize::MAX);
        let part = bytes.get(..left).unwrap_or(bytes);
        file.append(part)?;
        self.at += part.len() as u64;
        if self.at < table.end {
            self.table = Some(file);
        } else {
            self.shelf.tables.add_received(table.sum, file)?;
            self.added.push(table.sum);
            self.skip_present(manifest);
        }
        Ok(())
    }

    /// Verifies the snapshot, and adds it to the shelf. It is durable when the function returns.
    ///
    /// # Errors
    /// [`SnapshotError::Damaged`] if it is not a complete snapshot of this cluster, or [`SnapshotError::Io`] if the disk
    /// failed.
    pub fn finish(self) -> Result<SnapshotHandle, SnapshotError> {
        if let Stage::Tables(manifest) = &self.stage {
            if self.at < manifest.total_len() {
                return Err(self.damaged("tables are missing"));
            }
            self.shelf.tables.sync(&self.added)?;
            self.shelf.tables.verify_skipped(manifest)?;
        }
        let snapshot = self.shelf.publish(self.file)?;
        self.shelf.tables.set_interrupted(None);
        Ok(snapshot)
    }
}
