//! Restores the bytes of a chunk from any k of its shards, and checks every cell against the cell table.
//!
//! ```text
//!   first wave    the shards that hold the range, or k others  enough if all arrive and match, see `choice`
//!   second wave   every other shard that is not listed         if a shard is unreachable, missing, damaged or slow
//!   third wave    the shards that the row lists as missing     if the others are fewer than k, or slow
//! ```
//!
//! The chunk row has the incarnation, the coding, the length, the list of missing shards and the digest of the cell
//! table. The table itself comes from the [cache](crate::table_cache), or with a shard whose copy matches the digest.
//!
//! Busy disks must not get extra reads. A late shard causes a second wave only within a budget, or if its disk is much
//! slower than the others. A read that finds the queue of a disk too long is refused, or repeated after a pause.
//!
//! The shards of a compressed chunk hold its frames. A range is read as whole frames, which are then decompressed.
//!
//! A shard that the row lists as missing is also read from the disk that has it instead. After a restore that may be
//! true of all shards.
//!
//! If a shard is absent or fails a check, the chunk is marked suspect, once. The absence of a shard that the row lists
//! as missing is expected, and its repair is already ordered.
//!
//! A read that fails says that the chunk is lost only if the [rule](cairn_placement::LossRule) holds for a single stripe,
//! and still holds with the newest chunk row and the newest view.

mod choice;
mod gather;
mod waves;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_erasure::{CellTable, RangePlan, StripeDecoder};
use cairn_model::frame_index::FrameIndex;
use cairn_model::{ChunkId, Coding, DiskId, DomainId, Incarnation, Sha256, limits};
use cairn_placement::{PartitionRow, Slot};
use cairn_rpc::{ReadHint, trace};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use futures_util::StreamExt;
use tokio::task::JoinHandle;

use self::gather::{Gather, gives_unchecked};
use self::waves::Waves;
use crate::metadata::{Metadata, QueryError};
use crate::session::Entered;
use crate::tuning;
use crate::view::View;
use crate::{DataPath, ReadError};

/// The part of a chunk row that a reader needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkRow {
    pub(crate) chunk: ChunkId,
    pub(crate) incarnation: Incarnation,
    pub(crate) coding: Coding,
    /// Length of the chunk in bytes.
    pub length: u64,
    pub(crate) crc64nvme: u64,
    pub(crate) table_digest: [u8; CellTable::DIGEST_LEN],
    pub(crate) suspect: bool,
    /// Whether anything refers to the chunk. Otherwise its shards may have been deleted.
    pub(crate) is_live: bool,
    /// The missing shards at the time when the row was read.
    pub(crate) missing: Vec<MissingShard>,
    /// Empty unless the chunk is compressed.
    pub(crate) frame_ends: Vec<u32>,
}

/// A shard that is not on the disk where its slot is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MissingShard {
    pub(crate) shard: u8,
    /// The disk that holds the shard instead, if there is one.
    pub(crate) found: Option<DiskId>,
}

impl ChunkRow {
    /// Reads a row. Returns `None` if this version does not support it.
    pub fn read(row: &wire::Chunk) -> Option<Self> {
        let coding = row.coding?.read().filter(|_| row.frames().is_valid())?;
        // A malformed entry is ignored: the list only decides which disks are asked first.
        let missing = |listed: &wire::MissingShard| {
            let shard = u8::try_from(listed.shard).ok();
            let found = listed.found.as_ref().try_into().ok().map(DiskId);
            let shard = shard.filter(|shard| usize::from(*shard) < coding.shards())?;
            Some(MissingShard { shard, found })
        };
        Some(Self {
            missing: row.missing.iter().filter_map(missing).collect(),
            chunk: ChunkId {
                domain: DomainId(row.domain),
                sha256: Sha256(row.sha256.as_ref().try_into().ok()?),
            },
            incarnation: Incarnation::from_bytes(&row.incarnation)?,
            coding,
            length: row.length.into(),
            crc64nvme: row.crc64nvme,
            table_digest: row.table_digest.as_ref().try_into().ok()?,
            suspect: row.suspect,
            is_live: row.live,
            frame_ends: row.frame_ends.clone(),
        })
    }

    /// The frames of the chunk, if it is compressed.
    #[must_use]
    pub fn frames(&self) -> FrameIndex<'_> {
        FrameIndex {
            length: self.length,
            ends: &self.frame_ends,
        }
    }

    pub(crate) fn is_compressed(&self) -> bool {
        !self.frame_ends.is_empty()
    }

    /// Whether the metadata gives a reason to think that the chunk is lost. Only a read can tell.
    pub(crate) fn is_doubtful(&self, view: &View) -> bool {
        if self.suspect || !view.has_lost_disks() {
            return self.suspect;
        }
        // The next disk of a lost one does not count, because the repair may not have come to this chunk yet.
        let lacks = |(shard, slot): &(u8, &Slot)| {
            let is_listed = self.missing.iter().any(|one| one.shard == *shard);
            is_listed || !view.loss.disks.contains(&slot.current)
        };
        view.tables.row_of(self.incarnation).is_some_and(|row| {
            let shards = (0..).zip(&row.slots).take(self.coding.shards());
            shards.filter(lacks).count() > self.coding.parity()
        })
    }

    /// Reads the rows of those chunks that exist.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub(crate) async fn fetch(
        metadata: &Metadata,
        chunks: impl IntoIterator<Item = ChunkId>,
    ) -> Result<BTreeMap<ChunkId, Self>, QueryError> {
        let query = wire::GetChunks {
            chunks: chunks.into_iter().map(wire::ChunkKey::from).collect(),
            ..wire::GetChunks::default()
        };
        let answer = metadata.chunks(query).await?;
        let row = |row| {
            let row = Self::read(row).ok_or(QueryError::Protocol("a chunk row is malformed"))?;
            Ok((row.chunk, row))
        };
        answer.chunks.iter().map(row).collect()
    }
}

/// Whether a read may be refused because the disks are busy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The read continues a response or belongs to a job, so it waits for the disks.
    #[default]
    Granted,
    /// The client can still be told to slow down.
    Refusable,
}

/// What a reader knows about its next step. The positions are those of plain bytes in the chunk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StepContext {
    pub(crate) admission: Admission,
    /// The end of what later steps will read, if the disks should read it ahead.
    pub(crate) read_ahead_to: Option<u64>,
}

/// Reads one chunk.
#[derive(Debug)]
pub(crate) struct ChunkReader {
    path: Arc<DataPath>,
    session: Entered,
    row: ChunkRow,
    decoder: Option<StripeDecoder>,
    reported: bool,
    context: StepContext,
}

/// Why an attempt returned no bytes.
enum AttemptError {
    /// The partition table in the cached view is outdated.
    Stale,
    /// Too many reads are waiting for a disk.
    Busy,
    /// Too few intact shards could be read.
    Short(Shortfall),
}

/// What an attempt with too few shards has found.
struct Shortfall {
    /// A shard was absent. The chunk may have been written again since the row was read.
    missing: bool,
    /// A shard is damaged, or absent without being listed as missing. A node that does not answer is not evidence
    /// of damage.
    damaged: bool,
    /// For the shards that gave no good cells, the disks that may still have them.
    places_left: BTreeMap<u8, Vec<DiskId>>,
}

impl ChunkReader {
    pub(crate) fn new(path: &Arc<DataPath>, session: &Entered, row: ChunkRow) -> Self {
        Self {
            path: Arc::clone(path),
            session: session.clone(),
            reported: row.suspect,
            decoder: None,
            context: StepContext::default(),
            row,
        }
    }

    /// Describes the next step.
    pub(crate) fn prepare(&mut self, context: StepContext) {
        self.context = context;
    }

    /// Tells the disks which stripes after `range` belong to the same download.
    fn hint(&self, range: &Range<u64>) -> ReadHint {
        let (coding, frames) = (self.row.coding, self.row.frames());
        let stripes_of = |range: Range<u64>| {
            let plan = RangePlan::new(coding, frames.stored_len(), frames.stored_range(range));
            let stripes = plan.stripes();
            u32::try_from(stripes.end - stripes.start).unwrap_or(u32::MAX)
        };
        let ahead = |end| stripes_of(range.start..end).saturating_sub(stripes_of(range.clone()));
        let ahead_to = self.context.read_ahead_to.filter(|end| *end > range.end);
        ReadHint {
            ahead: ahead_to.map_or(0, ahead),
        }
    }

    /// Continues in another session, so that the old one can end.
    pub(crate) fn move_to(&mut self, session: &Entered) {
        self.session = session.clone();
    }

    /// Returns the row of the chunk.
    pub(crate) fn row(&self) -> &ChunkRow {
        &self.row
    }

    /// Returns the end of the piece that one step reads from `start` on. It is a multiple of the stripe length:
    /// `stripes` stripes, or more if they are short, because every step wakes a thread for each disk that it asks.
    pub(crate) fn piece_end(&self, start: u64, stripes: u64) -> u64 {
        let stripe_len = self.row.coding.stripe_len();
        let most = tuning::SHARD_STEP_LEN_MAX / u64::from(self.row.coding.cell());
        let stripes = stripes.max((stripes * limits::DATA_FRAME_LEN / stripe_len).min(most));
        if self.row.is_compressed() {
            // A frame that two steps share would be decompressed twice.
            let frame = limits::COMPRESSION_FRAME_LEN;
            return (start / frame + (stripes * stripe_len / frame).max(1)) * frame;
        }
        (start / stripe_len + stripes) * stripe_len
    }

    /// Returns the end of the cell that has the byte at `start`.
    pub(crate) fn cell_end(&self, start: u64) -> u64 {
        (start + 1).next_multiple_of(self.row.coding.cell().into())
    }

    /// Returns the checked bytes of `range`, which should be no longer than a few stripes.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub(crate) async fn read(&mut self, range: Range<u64>) -> Result<Vec<Bytes>, ReadError> {
        let stored = self.read_stored(range.clone()).await?;
        if !self.row.is_compressed() {
            return Ok(stored);
        }
        let plain = cairn_compression::decompress_range(self.row.frames(), range, &stored.concat());
        plain.map_err(|error| {
            self.report(&error.to_string());
            ReadError::Unavailable
        })
    }

    /// Returns the stored bytes that hold `range`. They belong to the row that the reader has afterwards.
    pub(crate) async fn read_stored(&mut self, range: Range<u64>) -> Result<Vec<Bytes>, ReadError> {
        let mut view = self.path.views.get().await?;
        let (mut resolved, mut damage) = (false, false);
        for _ in 0..tuning::READ_ATTEMPTS {
            let frames = self.row.frames();
            let stored = frames.stored_range(range.clone());
            let plan = RangePlan::new(self.row.coding, frames.stored_len(), stored.clone());
            let Some(partition) = view.tables.row_of(self.row.incarnation) else {
                // The pool is newer than the view, or the chunk has left it since the row was read.
                Box::pin(self.resolve()).await?;
                view = self.path.views.newer_than(Some(&view)).await?;
                continue;
            };
            let mut outcome = self.attempt(partition, &plan, self.hint(&range)).await;
            if let Err(AttemptError::Short(short)) = &outcome
                && plan.stripes().count() > 1
                && self.is_lost(&view, short)
            {
                outcome = Box::pin(self.attempt_by_stripes(partition, stored)).await;
            }
            match outcome {
                Ok(pieces) => return Ok(pieces),
                Err(AttemptError::Busy) => return Err(ReadError::Busy),
                Err(AttemptError::Stale) => view = self.path.views.newer_than(Some(&view)).await?,
                Err(AttemptError::Short(short)) if self.is_lost(&view, &short) => {
                    view = Box::pin(self.confirm_loss(&view, &short)).await?;
                }
                Err(AttemptError::Short(short)) => {
                    damage = short.damaged;
                    let first = short.missing && !std::mem::replace(&mut resolved, true);
                    if !first || !self.resolve().await? {
                        break;
                    }
                    damage = false;
                }
            }
        }
        tracing::error!(chunk = ?self.row.chunk, incarnation = %self.row.incarnation,
            "a chunk cannot be read, because too few of its shards are available");
        if damage {
            self.report("too few shards are intact");
        }
        Err(ReadError::Unavailable)
    }

    /// Applies the rule for lost data to what an attempt has found.
    fn is_lost(&self, view: &View, short: &Shortfall) -> bool {
        let partition = self.row.incarnation.partition_number(view.tables.bits());
        view.loss.is_lost(self.row.coding, |shard| {
            let places = short.places_left.get(&shard);
            places.is_none_or(|places| {
                view.loss
                    .may_exist(partition, shard, places.iter().copied())
            })
        })
    }

    /// Fails with `Lost`, unless the chunk row or the view that the attempt has used is outdated. Then it returns the view
    /// for the next attempt.
    async fn confirm_loss(
        &mut self,
        used: &View,
        short: &Shortfall,
    ) -> Result<Arc<View>, ReadError> {
        let cached = self.path.views.get().await?;
        let view = self.path.views.newer_than(Some(&cached)).await?;
        let has_changed = self.resolve().await?;
        let ChunkRow {
            chunk, incarnation, ..
        } = self.row;
        let has_moved = view.tables.row_of(incarnation) != used.tables.row_of(incarnation);
        if has_changed || has_moved || !self.is_lost(&view, short) {
            return Ok(view);
        }
        if !self.row.is_live {
            return Err(ReadError::Unavailable);
        }
        tracing::error!(?chunk, %incarnation,
            "a chunk is lost, because too few of its shards are left: `cairn admin lost` lists the affected objects");
        self.path.losses.add(&incarnation.to_bytes());
        // The client may upload the original at once, and that upload has to find the mark.
        if let Some(marking) = self.mark_suspect("too few shards are left") {
            drop(marking.await);
        }
        Err(ReadError::Lost)
    }

    /// Reads the chunk row again and returns whether its shards are in other places now.
    async fn resolve(&mut self) -> Result<bool, ReadError> {
        let chunk = self.row.chunk;
        let mut rows = ChunkRow::fetch(&self.path.metadata, [chunk]).await?;
        let row = rows.remove(&chunk).ok_or(ReadError::Unavailable)?;
        if row.length != self.row.length {
            return Err(ReadError::Unavailable);
        }
        let is_rewritten = row.incarnation != self.row.incarnation;
        let has_moved = is_rewritten || row.missing != self.row.missing;
        if is_rewritten {
            self.decoder = None;
        }
        self.row = row;
        Ok(has_moved)
    }

    /// Reads one stripe at a time. One bad cell fails a whole read of its shard, although the other cells may be the ones
    /// that are needed.
    async fn attempt_by_stripes(
        &mut self,
        partition: &PartitionRow,
        mut stored: Range<u64>,
    ) -> Result<Vec<Bytes>, AttemptError> {
        let (coding, length) = (self.row.coding, self.row.frames().stored_len());
        let mut pieces = Vec::new();
        while !stored.is_empty() {
            let end = (stored.start + 1).next_multiple_of(coding.stripe_len());
            let plan = RangePlan::new(coding, length, stored.start..end.min(stored.end));
            pieces.extend(self.attempt(partition, &plan, ReadHint::default()).await?);
            stored.start = end;
        }
        Ok(pieces)
    }

    /// Reads the stripes of `plan`. A read that may not be refused is repeated while the disks are busy.
    async fn attempt(
        &mut self,
        partition: &PartitionRow,
        plan: &RangePlan,
        hint: ReadHint,
    ) -> Result<Vec<Bytes>, AttemptError> {
        let mut deadline = None;
        loop {
            match self.gather(partition, plan, hint).await {
                Err(AttemptError::Busy) if self.context.admission == Admission::Granted => {}
                outcome => return outcome,
            }
            let now = self.path.clock.monotonic();
            if now >= *deadline.get_or_insert(now + tuning::BUSY_PATIENCE) {
                return Err(AttemptError::Busy);
            }
            self.path.clock.sleep(tuning::BUSY_PAUSE).await;
        }
    }

    /// Whether the cell table is worth caching. A node reads a shorter chunk and its table in one piece.
    fn caches_table(&self) -> bool {
        self.row.frames().stored_len() > limits::DATA_FRAME_LEN
    }

    fn cached_decoder(&self) -> Option<StripeDecoder> {
        let (coding, length) = (self.row.coding, self.row.frames().stored_len());
        let entries = self.path.tables.get(&self.row.table_digest)?;
        let table = CellTable::checked(coding, length, entries, &self.row.table_digest).ok()?;
        StripeDecoder::new(coding, length, table).ok()
    }

    async fn gather(
        &mut self,
        partition: &PartitionRow,
        plan: &RangePlan,
        hint: ReadHint,
    ) -> Result<Vec<Bytes>, AttemptError> {
        if self.decoder.is_none() && self.caches_table() {
            self.decoder = self.cached_decoder();
        }
        let needs_table = self.decoder.is_none();
        let mut waves = Waves::new(&self.path, &self.row, partition, needs_table);
        waves.send_first(plan, hint, self.context.admission)?;
        let data = self.row.coding.data();
        let mut gather = Gather::new(
            plan.clone(),
            data,
            self.decoder.take(),
            waves.known_missing(),
        );
        let complete = loop {
            if waves.is_held_up(&gather) {
                break false;
            }
            waves.send_needed(plan, &gather);
            let due = waves.due();
            tokio::select! {
                biased;
                Some(read) = waves.reads.next() => {
                    waves.answered(&read);
                    gather.take(read, &self.row);
                }
                () = self.path.clock.sleep(due.unwrap_or_default()), if due.is_some() => {
                    waves.hedge(plan, &gather);
                }
                else => break false,
            }
            if gather.decode() {
                break true;
            }
        };
        drop(waves);
        self.decoder = gather.decoder.take();
        if let Some(decoder) = &self.decoder
            && needs_table
            && self.caches_table()
        {
            (self.path.tables).add(self.row.table_digest, decoder.table().entries());
        }
        if !complete {
            return Err(if gather.stale {
                AttemptError::Stale
            } else if !gather.busy.is_empty() {
                AttemptError::Busy
            } else {
                AttemptError::Short(Shortfall {
                    missing: gather.missing,
                    damaged: !gather.damaged.is_empty(),
                    places_left: gather.places_left,
                })
            });
        }
        if !gather.damaged.is_empty() {
            self.report(&gather.describe());
        }
        Ok(gather.pieces())
    }

    /// Compares the CRC-64/NVME of the whole chunk with the chunk row. If they are equal, the cell table of
    /// `incarnation`, with which the first bytes were read, is proven.
    ///
    /// # Errors
    /// `Unavailable` if they differ.
    pub(crate) fn prove_table(
        &mut self,
        incarnation: Incarnation,
        crc64nvme: u64,
    ) -> Result<(), ReadError> {
        if crc64nvme != self.row.crc64nvme && !gives_unchecked() {
            self.report("the CRC-64/NVME of the whole chunk does not match");
            return Err(ReadError::Unavailable);
        }
        // If the row has changed in between, neither table has vouched for all cells.
        if incarnation == self.row.incarnation {
            self.path.proven.add(incarnation);
        }
        Ok(())
    }

    /// Marks the chunk suspect in the background, at most once.
    pub(crate) fn report(&mut self, reason: &str) {
        self.mark_suspect(reason);
    }

    fn mark_suspect(&mut self, reason: &str) -> Option<JoinHandle<()>> {
        if std::mem::replace(&mut self.reported, true) {
            return None;
        }
        let ChunkRow {
            chunk, incarnation, ..
        } = self.row;
        tracing::warn!(?chunk, %incarnation, reason, "a chunk is damaged and is marked suspect");
        let command = Command::MarkSuspect(wire::MarkSuspect {
            domain: chunk.domain.0,
            sha256: Bytes::copy_from_slice(&chunk.sha256.0),
            incarnation: Bytes::copy_from_slice(&incarnation.to_bytes()),
            reason: reason.to_owned(),
        });
        let session = self.session.clone();
        Some(tokio::spawn(trace::keep(async move {
            if let Err(error) = session.propose(command).await {
                tracing::warn!(?chunk, %error, "a damaged chunk could not be marked suspect");
            }
        })))
    }
}

#[cfg(test)]
mod tests;
