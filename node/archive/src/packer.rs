//! Fills packs, uploads several of them at a time, and indexes them once they are durable.
//!
//! Whatever an index file names survives an interruption. A run writes an index file whenever its bytes or its time have
//! grown by a quarter, so it loses little and still writes few files.

use std::sync::Arc;
use std::time::Duration;

use cairn_model::ChunkId;

use crate::container::{ContainerWriter, END_LEN};
use crate::entry::{Blob, Entry};
use crate::index::writer::IndexWriter;
use crate::names::FileKind;
use crate::pack_set::PackSet;
use crate::run::Run;
use crate::sealed::TAG_LEN;
use crate::tasks::Tasks;
use crate::{ArchiveError, StoredChunk, tuning};

/// The pack that is being filled.
struct OpenPack {
    file: ContainerWriter,
    table: Vec<u8>,
    /// The length that the file would have now.
    len: usize,
}

pub(crate) struct Packer {
    run: Arc<Run>,
    open: Option<OpenPack>,
    uploads: Tasks<(u64, Vec<Entry>)>,
    index: IndexWriter,
    /// The packs that were sent.
    pub(crate) packs: PackSet,
    /// The bytes of the durable packs with and without an index file.
    indexed: u64,
    unindexed: u64,
    began: Duration,
    /// When everything so far is made durable, however little it is.
    next_checkpoint: Duration,
}

impl Packer {
    pub(crate) fn new(run: &Arc<Run>) -> Self {
        let began = run.context.clock.monotonic();
        Self {
            run: Arc::clone(run),
            open: None,
            uploads: Tasks::new(),
            index: IndexWriter::new(run),
            packs: PackSet::default(),
            indexed: 0,
            unindexed: 0,
            began,
            next_checkpoint: began + tuning::FIRST_CHECKPOINT,
        }
    }

    pub(crate) async fn put(
        &mut self,
        chunk: ChunkId,
        stored: StoredChunk,
    ) -> Result<(), ArchiveError> {
        let StoredChunk { bytes, frame_ends } = stored;
        let pack_len = self.run.context.tuning.pack_len;
        let len = bytes.len() + TAG_LEN + Blob::entry_len(frame_ends.len());
        if self
            .open
            .as_ref()
            .is_some_and(|open| open.len + len > pack_len)
        {
            self.upload().await?;
        }
        self.run.pace(len).await;
        let mut open = match self.open.take() {
            Some(open) => open,
            None => OpenPack {
                file: self
                    .run
                    .container(FileKind::Pack, pack_len.max(len + END_LEN))?,
                table: Vec::new(),
                len: END_LEN,
            },
        };
        let part = open.file.push(&bytes)?;
        drop(bytes);
        open.table.extend_from_slice(&chunk.to_bytes());
        Blob { part, frame_ends }.write(&mut open.table);
        open.len += len;
        let is_full = open.len >= pack_len;
        self.open = Some(open);
        if self.run.context.clock.monotonic() >= self.next_checkpoint {
            return self.flush().await;
        }
        if is_full {
            self.upload().await?;
        }
        while self.uploads.is_ready() {
            self.await_upload().await?;
        }
        Ok(())
    }

    /// Makes all chunks so far durable, with their index entries.
    pub(crate) async fn flush(&mut self) -> Result<(), ArchiveError> {
        self.upload().await?;
        while self.uploads.count() > 0 {
            self.await_upload().await?;
        }
        self.write_index().await?;
        let now = self.run.context.clock.monotonic();
        self.next_checkpoint = now + tuning::FIRST_CHECKPOINT.max((now - self.began) / 4);
        Ok(())
    }

    async fn upload(&mut self) -> Result<(), ArchiveError> {
        let Some(OpenPack { file, table, len }) = self.open.take() else {
            return Ok(());
        };
        let (pack, bytes) = file.finish(&table)?;
        self.packs.insert(pack);
        let tuning = self.run.context.tuning;
        let held = len.max(tuning.pack_len);
        while !self.uploads.has_room(held, tuning.upload_len) {
            self.await_upload().await?;
        }
        let run = Arc::clone(&self.run);
        let upload = async move {
            run.write(&pack.name(FileKind::Pack), bytes).await?;
            Ok((pack.len.into(), Entry::of_table(pack, &table).collect()))
        };
        self.uploads.push(held, Box::pin(upload));
        Ok(())
    }

    async fn await_upload(&mut self) -> Result<(), ArchiveError> {
        if let Some((len, entries)) = self.uploads.next().await? {
            self.index.extend(entries).await?;
            self.unindexed += len;
        }
        if self.unindexed >= (self.indexed / 4).min(tuning::UNINDEXED_MAX) {
            self.write_index().await?;
        }
        Ok(())
    }

    async fn write_index(&mut self) -> Result<(), ArchiveError> {
        self.indexed += std::mem::take(&mut self.unindexed);
        self.index.flush().await
    }
}
