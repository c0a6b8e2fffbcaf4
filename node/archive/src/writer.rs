//! Writes one backup: first the rows, then the chunks that the target lacks, and last the manifest.
//!
//! The chunk rows are read back from the target. So the store needs to hold the moment of the rows only during the first
//! phase, and needs no temporary files.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::chunk::ChunkRow;
use cairn_keyspace::object::ObjectKey;
use cairn_model::ChunkId;
use cairn_model::frame_index::FrameIndex;
use cairn_world::lock;

use crate::context::{Context, Copies};
use crate::damage::KnownDamage;
use crate::error::unless_damaged;
use crate::index::Index;
use crate::inventory::Inventory;
use crate::manifest::{self, Identity, Manifest};
use crate::packer::Packer;
use crate::row_reader::{LiveChunks, live_chunk, read_list};
use crate::row_writer::RowWriter;
use crate::run::Run;
use crate::{
    ArchiveError, BackupId, BackupInfo, Counts, ErrorKind, History, Row, StoredChunk, lease,
    markers, names, tuning,
};

/// What a writer must know about its backup.
#[derive(Clone, Copy, Debug)]
pub struct BackupPlan {
    /// The store.
    pub history: History,
    /// The time of the rows.
    pub time_ms: u64,
    /// The feature level of the rows.
    pub feature_level: u32,
    /// The limit in bytes per second.
    pub rate: Option<u64>,
}

/// A chunk that the target lacks.
#[derive(Clone, Debug)]
pub struct WantedChunk {
    /// The chunk.
    pub chunk: ChunkId,
    /// Its row in the backup.
    pub row: ChunkRow,
}

struct ChunkPhase {
    /// `None` once all chunks were looked up.
    rows: Option<LiveChunks<ChunkRow>>,
    index: Index,
    inventory: Inventory,
    damage: KnownDamage,
    has_reported_loss: bool,
    lacking: VecDeque<WantedChunk>,
    /// The lengths of the chunks that the caller was asked for.
    pending: BTreeMap<ChunkId, u32>,
    packer: Packer,
}

enum Phase {
    Rows(Box<RowWriter>),
    Chunks(Box<ChunkPhase>),
    /// Each call takes the phase and puts it back when it succeeds. So no manifest follows a failed or dropped call.
    Broken,
}

/// A backup that is being written. Dropping the writer interrupts the backup.
pub struct Writer {
    run: Arc<Run>,
    manifest: Manifest,
    /// The markers of this run and of the interrupted runs before it.
    markers: Vec<String>,
    done_bytes: u64,
    phase: Phase,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Writer({})", self.run.id)
    }
}

fn misuse(why: &str) -> ArchiveError {
    ArchiveError::invalid("backup", why)
}

/// Checks that the place still holds the same target, and rebuilds a lost description.
async fn confirm(context: &Context, identity: Identity) -> Result<(), ArchiveError> {
    let found = match Identity::read(context).await? {
        Ok(found) => Some(found),
        Err(_) => {
            let found =
                Identity::of_manifests(context, manifest::backup_ids(context).await?).await?;
            if found.is_some_and(|found| found.target == identity.target) {
                // A target may refuse to replace a damaged description, and the manifests serve as well.
                identity.write(context).await.ok();
            }
            found
        }
    };
    if found.is_some_and(|found| found.target == identity.target) {
        return Ok(());
    }
    let why = "it has been removed or replaced. Check that the right disk is mounted";
    Err(context.error(ErrorKind::Changed, why))
}

impl ChunkPhase {
    /// Records that a pack is missing or truncated, in case this run does not get to replace it.
    async fn report_loss(&mut self) {
        if !std::mem::replace(&mut self.has_reported_loss, true) {
            drop(self.damage.report().await);
        }
    }

    /// Looks up the next window. Returns the bytes of the chunks that the target has.
    async fn look_up(&mut self, window_len: usize) -> Result<u64, ArchiveError> {
        let mut window = Vec::new();
        while window.len() < window_len
            && let Some(rows) = &mut self.rows
        {
            match rows.next().await? {
                Some((chunk, row)) => window.push(WantedChunk { chunk, row }),
                None => self.rows = None,
            }
        }
        let chunks: Arc<[ChunkId]> = window.iter().map(|wanted| wanted.chunk).collect();
        let found = self.index.lookup(chunks).await?;
        let mut present = 0;
        for (wanted, mut locations) in window.into_iter().zip(found) {
            locations.retain(|place| !self.damage.packs().contains(place.pack));
            locations.retain(|place| !self.inventory.covered.contains(place.pack));
            if locations
                .iter()
                .any(|place| self.inventory.is_whole(place.pack))
            {
                present += u64::from(wanted.row.length);
            } else {
                self.lacking.push_back(wanted);
                if !locations.is_empty() {
                    self.report_loss().await;
                }
            }
        }
        Ok(present)
    }

    fn take_batch(&mut self, chunks_max: usize) -> Vec<WantedChunk> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while batch.len() < chunks_max
            && bytes < tuning::BATCH_BYTES
            && let Some(wanted) = self.lacking.pop_front()
        {
            bytes += u64::from(wanted.row.length);
            self.pending.insert(wanted.chunk, wanted.row.length);
            batch.push(wanted);
        }
        batch
    }
}

impl Writer {
    pub(crate) async fn begin(
        context: Arc<Context>,
        plan: BackupPlan,
    ) -> Result<Self, ArchiveError> {
        let newest = manifest::backup_ids(&context).await?.last().copied();
        let run = Run::new(&context, newest, plan.rate);
        let manifest = Manifest {
            info: BackupInfo {
                id: run.id,
                predecessor: newest,
                history: plan.history,
                time_ms: plan.time_ms,
                feature_level: plan.feature_level,
                counts: Counts::default(),
            },
            target: context.id,
            lists: Vec::new(),
            gaps: BTreeSet::new(),
        };
        confirm(&context, manifest.identity()).await?;
        drop(markers::remove_partial_files(&context).await);
        let earlier = markers::list(&context).await?;
        let mut markers: Vec<String> = earlier.into_iter().map(|marker| marker.name).collect();
        markers.push(markers::begin(&context, run.id).await?);
        lease::outwait(&context).await?;
        drop(manifest::restore_copies(&context, run.id).await);
        // These reads note their faults, which the end of the run records.
        if let Some(id) = newest
            && let Ok(previous) = Manifest::read(&context, id, Copies::AsNeeded).await
        {
            for list in previous.lists {
                unless_damaged(read_list(&context, list, Copies::AsNeeded).await)?;
            }
        }
        Ok(Self {
            phase: Phase::Rows(Box::new(RowWriter::new(&run))),
            run,
            manifest,
            markers,
            done_bytes: 0,
        })
    }

    /// The ID that the backup will have.
    #[must_use]
    pub fn id(&self) -> BackupId {
        self.run.id
    }

    /// The counts so far.
    #[must_use]
    pub fn counts(&self) -> Counts {
        Counts {
            sent_bytes: self.run.written(),
            ..self.manifest.info.counts
        }
    }

    /// The part of [`Counts::chunk_bytes`] that was found in the target, was put, or is a gap.
    #[must_use]
    pub fn done_bytes(&self) -> u64 {
        self.done_bytes
    }

    /// Changes the limit in bytes per second.
    pub fn set_rate(&mut self, rate: Option<u64>) {
        *lock(&self.run.rate) = rate;
    }

    fn take_rows(&mut self) -> Result<Box<RowWriter>, ArchiveError> {
        match std::mem::replace(&mut self.phase, Phase::Broken) {
            Phase::Rows(rows) => Ok(rows),
            Phase::Chunks(_) | Phase::Broken => Err(misuse("the writer takes no more rows")),
        }
    }

    fn take_chunks(&mut self) -> Result<Box<ChunkPhase>, ArchiveError> {
        match std::mem::replace(&mut self.phase, Phase::Broken) {
            Phase::Chunks(chunks) => Ok(chunks),
            Phase::Rows(_) | Phase::Broken => Err(misuse("the writer takes no chunks now")),
        }
    }

    /// Adds rows, whose keys must ascend.
    ///
    /// # Errors
    /// A row is out of order or malformed, or the target fails.
    #[boxed]
    pub async fn push_rows(&mut self, rows: &[Row]) -> Result<(), ArchiveError> {
        let mut writer = self.take_rows()?;
        let counts = &mut self.manifest.info.counts;
        for (key, value) in rows {
            writer.push(key, value).await?;
            counts.rows += 1;
            counts.row_bytes += (key.len() + value.len()) as u64;
            counts.objects += u64::from(key.first() == Some(&ObjectKey::PREFIX));
            if let Some((_, row)) = live_chunk(key, value)? {
                counts.chunks += 1;
                counts.chunk_bytes += u64::from(row.length);
            }
        }
        self.phase = Phase::Rows(writer);
        Ok(())
    }

    /// Ends the rows, and loads the index.
    ///
    /// # Errors
    /// The target fails.
    #[boxed]
    pub async fn end_rows(&mut self) -> Result<(), ArchiveError> {
        self.manifest.lists = self.take_rows()?.finish().await?;
        let (context, lists) = (&self.run.context, &self.manifest.lists);
        let index = Index::load(context).await?;
        let inventory = Inventory::load(context).await?;
        let index = index.repair(&self.run, &inventory.whole()).await?;
        let mut damage = KnownDamage::load(context).await?;
        damage.mend_copies().await?;
        let is_truncated = !inventory.wrong_length.is_within(damage.packs());
        if is_truncated {
            drop(damage.report().await);
        }
        self.phase = Phase::Chunks(Box::new(ChunkPhase {
            rows: Some(LiveChunks::new(context, lists, tuning::PIECES, |row| row)),
            index,
            inventory,
            damage,
            has_reported_loss: is_truncated,
            lacking: VecDeque::new(),
            pending: BTreeMap::new(),
            packer: Packer::new(&self.run),
        }));
        Ok(())
    }

    /// Returns the next chunks that the target lacks. Each needs [`Writer::put_chunk`] or [`Writer::put_gap`], in any order.
    ///
    /// # Errors
    /// The rows have not ended, or the target fails.
    #[boxed]
    pub async fn next_batch(&mut self) -> Result<Option<Vec<WantedChunk>>, ArchiveError> {
        let (mut phase, tuning) = (self.take_chunks()?, self.run.context.tuning);
        while phase.rows.is_some() && phase.lacking.len() < tuning.batch {
            self.done_bytes += phase.look_up(tuning.window).await?;
        }
        let batch = phase.take_batch(tuning.batch);
        self.phase = Phase::Chunks(phase);
        Ok((!batch.is_empty()).then_some(batch))
    }

    fn settle(&mut self, chunk: ChunkId) -> Result<(Box<ChunkPhase>, u64), ArchiveError> {
        let mut phase = self.take_chunks()?;
        let length = phase.pending.remove(&chunk);
        let length = u64::from(length.ok_or_else(|| misuse("the chunk was not asked for"))?);
        self.done_bytes += length;
        Ok((phase, length))
    }

    /// Adds a chunk in any stored form. The caller checks [`StoredChunk::matches`].
    ///
    /// # Errors
    /// The chunk was not asked for or has the wrong length, or the target fails.
    #[boxed]
    pub async fn put_chunk(
        &mut self,
        chunk: ChunkId,
        stored: StoredChunk,
    ) -> Result<(), ArchiveError> {
        let (mut phase, length) = self.settle(chunk)?;
        let ends = &stored.frame_ends;
        let frames = FrameIndex { length, ends };
        if !frames.is_valid() || frames.stored_len() != stored.bytes.len() as u64 {
            return Err(misuse("a chunk does not have the length in its row"));
        }
        phase.packer.put(chunk, stored).await?;
        self.manifest.info.counts.sent_chunks += 1;
        self.phase = Phase::Chunks(phase);
        Ok(())
    }

    /// Records that a chunk is unreadable.
    ///
    /// # Errors
    /// The chunk was not asked for.
    pub fn put_gap(&mut self, chunk: ChunkId) -> Result<(), ArchiveError> {
        self.phase = Phase::Chunks(self.settle(chunk)?.0);
        self.manifest.info.counts.gaps += 1;
        if self.manifest.gaps.len() < tuning::LISTED_GAPS {
            self.manifest.gaps.insert(chunk);
        }
        Ok(())
    }

    /// Records how many buckets were being imported live.
    pub fn note_importing_buckets(&mut self, count: u64) {
        self.manifest.info.counts.importing_buckets = count;
    }

    /// Writes the manifest, with which the backup exists.
    ///
    /// # Errors
    /// A chunk is still wanted, a prune has interfered, or the target fails.
    #[boxed]
    pub async fn finish(self) -> Result<BackupInfo, ArchiveError> {
        let mut writer = self;
        let has_more = writer.next_batch().await?.is_some();
        let mut phase = writer.take_chunks()?;
        if has_more || !phase.pending.is_empty() {
            return Err(misuse("some chunks were neither put nor recorded as gaps"));
        }
        phase.packer.flush().await?;
        writer.manifest.info.counts = writer.counts();
        let Self {
            run,
            manifest,
            markers,
            ..
        } = writer;
        let context = &run.context;
        confirm(context, manifest.identity()).await?;
        let inventory = Inventory::load(context).await?;
        let now = inventory.whole();
        if !phase.inventory.whole().is_within(&now) || !phase.packer.packs.is_within(&now) {
            let why = "packs were removed or truncated during the backup";
            return Err(context.error(ErrorKind::Changed, why));
        }
        markers::check_running(context, run.id).await?;
        let content = manifest.encode();
        for name in names::copies(&run.id.manifest()) {
            run.write(&name, context.seal(&name, &content)?).await?;
        }
        // The backup exists. Whatever fails from here on is made up for by a later run.
        if markers::check_running(context, run.id).await.is_err() {
            // A prune of another copy of the store may have deleted files since the last check.
            phase.damage.suspect_rows(run.id);
            drop(phase.damage.report().await);
        }
        context.tidy(markers).await;
        drop(phase.damage.update().await);
        drop(phase.index.compact(&run, &inventory).await);
        Ok(manifest.info)
    }

    /// Makes the chunks so far durable for the next run.
    ///
    /// # Errors
    /// The target fails.
    #[boxed]
    pub async fn suspend(self) -> Result<(), ArchiveError> {
        match self.phase {
            Phase::Chunks(mut phase) => phase.packer.flush().await,
            Phase::Rows(_) | Phase::Broken => Ok(()),
        }
    }
}
