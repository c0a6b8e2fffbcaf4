//! Writes one chunk to k + m disks.
//!
//! ```text
//!   open   draw an incarnation until its partition is available, reserve a shard on every disk
//!   push   encode some stripes, and send their cells to all disks in parallel
//!   seal   send the trailer to every disk, wait for receipts, apply the ack rule
//! ```
//!
//! A disk that fails during the upload, or is always late, is left out as long as the ack rule can be met, and its
//! shard is recorded as missing. Otherwise the chunk is given up. A writer that is dropped before `seal` leaves nothing
//! on the disks, unless the chunk has only one stripe.

pub(crate) mod one_stripe;
mod sealing;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cairn_digest::{Chain, sha256};
use cairn_erasure::{Stripe, StripeEncoder};
use cairn_model::frame_index::FrameIndex;
use cairn_model::{ChunkId, Coding, DiskId, DomainId, Incarnation, Sha256};
use cairn_placement::{PartitionRow, Writable};
use cairn_rpc::{ShardError, ShardHeader, ShardTrailer, ShardUpload};
use cairn_wire::metadata as wire;
use cairn_world::{buggify, lock};
use futures_util::future::join_all;

use self::one_stripe::EncodedChunk;
use self::sealing::Sealing;
use crate::ack::AckRule;
use crate::hashing::BodyDigest;
use crate::nodes::{Completed, Failure};
use crate::session::Entered;
use crate::tuning;
use crate::{DataPath, WriteError, ack};

/// An incarnation and the disks of its partition.
#[derive(Debug)]
struct Draw {
    incarnation: Incarnation,
    epoch: u64,
    /// The disk of each shard, and whether to ask it.
    disks: Vec<(DiskId, bool)>,
    /// Whether the partition can take the chunk, as far as the gateway knows.
    is_promising: bool,
}

/// The upload of one shard to its disk.
#[derive(Debug)]
struct Lane {
    disk: DiskId,
    /// `None` once the disk has failed or was left out.
    upload: Option<Box<dyn ShardUpload>>,
    /// Whether the disk failed because it is full.
    is_full: bool,
    /// How long the chunk has waited for the disk to accept cells.
    waited: Duration,
}

/// A chunk that is being written.
#[derive(Debug)]
pub(crate) struct ChunkWriter {
    path: Arc<DataPath>,
    session: Entered,
    rule: AckRule,
    domain: DomainId,
    length: u64,
    /// The bytes that have not been pushed yet.
    left: u64,
    /// The beginning of a stripe, which waits for its end.
    begun_stripe: BytesMut,
    incarnation: Incarnation,
    epoch: u64,
    lanes: Vec<Lane>,
    encoder: StripeEncoder,
}

/// The digests of a whole chunk.
#[derive(Debug)]
pub(crate) struct ChunkDigests {
    /// The SHA-256, which names the chunk.
    pub(crate) sha256: ChunkSha256,
    /// The CRC-64/NVME.
    pub(crate) crc64nvme: u64,
}

/// The SHA-256 of a whole chunk.
#[derive(Debug)]
pub(crate) enum ChunkSha256 {
    /// It was known or verified before.
    Known(Sha256),
    /// It is still being computed.
    Pending(BodyDigest<sha256::Rounds>),
}

impl ChunkSha256 {
    /// Waits for the SHA-256 of a chunk of `length` bytes.
    ///
    /// # Errors
    /// `Internal` if it does not cover them all.
    pub(crate) async fn finish(self, length: u64) -> Result<Sha256, WriteError> {
        match self {
            Self::Known(sha256) => Ok(sha256),
            Self::Pending(digest) => named(digest.finish().await, length),
        }
    }
}

impl ChunkWriter {
    /// Reserves shards for a chunk of `length` bytes in `domain`, for an object of this storage class.
    ///
    /// # Errors
    /// `NotEnoughDisks`, `Full`, or an error of the metadata.
    pub(crate) async fn open(
        path: &Arc<DataPath>,
        session: &Entered,
        domain: DomainId,
        class: &str,
        length: u64,
    ) -> Result<Self, WriteError> {
        let plain = FrameIndex { length, ends: &[] };
        Self::open_stored(path, session, domain, class, plain).await
    }

    /// As [`ChunkWriter::open`], for a chunk that may be compressed. Its plain length chooses the coding, because the copies
    /// of a small chunk would take back much of the gain.
    pub(crate) async fn open_stored(
        path: &Arc<DataPath>,
        session: &Entered,
        domain: DomainId,
        class: &str,
        frames: FrameIndex<'_>,
    ) -> Result<Self, WriteError> {
        Self::reserve(path, session, domain, class, frames, None).await
    }

    /// The shards of `whole` go with the first reservations. Those of a draw that is given up stay as orphans.
    async fn reserve(
        path: &Arc<DataPath>,
        session: &Entered,
        domain: DomainId,
        class: &str,
        frames: FrameIndex<'_>,
        mut whole: Option<&EncodedChunk>,
    ) -> Result<Self, WriteError> {
        let length = frames.length;
        let stored = frames.stored_len();
        let mut rule = AckRule::new(path.views.get().await?, class, length);
        let deadline = path.clock.monotonic() + tuning::OPEN_PATIENCE;
        let mut rereads = tuning::VIEW_REREADS;
        let mut pause = tuning::PREPARE_PAUSE;
        let mut rounds = 0;
        loop {
            let coding = rule.placement.coding;
            rule.left_out.clear();
            let drawn = draw(path, &rule, session, length);
            let asked = drawn.disks.iter().filter(|(_, ask)| *ask).count();
            let left = deadline.saturating_sub(path.clock.monotonic());
            let patience = tuning::PREPARE_PATIENCE.min(left);
            let may_reread = rereads > 0;
            let is_likely =
                asked == drawn.disks.len() && drawn.is_promising && !path.nodes.has_full_disk();
            let whole = whole.take().filter(|_| is_likely);
            let prepared =
                prepare(path, &drawn, (coding, stored), whole, patience, may_reread).await;
            if prepared.stale {
                rereads -= 1;
                let view = path.views.newer_than(Some(&rule.view)).await?;
                rule = AckRule::new(view, class, length);
                continue;
            }
            let lanes = prepared.lanes;
            let accepted = lanes.iter().filter(|lane| lane.upload.is_some()).count();
            let left = deadline.saturating_sub(path.clock.monotonic());
            // The next draw avoids a disk that has turned out to be full, and other partitions may have room.
            let may_find_space = drawn.is_promising && lanes.iter().any(|lane| lane.is_full);
            if !may_find_space {
                rounds += 1;
            }
            let last = rounds >= tuning::PREPARE_ROUNDS || left.is_zero();
            note_left_out(path, &mut rule, &lanes);
            if could_be_met(path, &rule, &lanes) {
                if accepted == asked || last {
                    let encoder = StripeEncoder::new(coding, stored).map_err(internal)?;
                    note_degraded(session, &rule, &taking_part(&lanes)).await;
                    return Ok(Self {
                        path: Arc::clone(path),
                        session: session.clone(),
                        rule,
                        domain,
                        length,
                        left: stored,
                        begun_stripe: BytesMut::new(),
                        incarnation: drawn.incarnation,
                        epoch: drawn.epoch,
                        lanes,
                        encoder,
                    });
                }
                continue;
            }
            // If only the time has run out, the client must retry instead of being told that the store is full.
            let refusal = if may_find_space {
                path.not_enough_disks()
            } else {
                too_few(path, &rule, &lanes)
            };
            if prepared.away && pause < left {
                path.clock.sleep(pause).await;
                pause = (pause * 2).min(tuning::PREPARE_PAUSE_MAX);
            } else if prepared.away || last {
                return Err(refusal);
            }
        }
    }

    /// Encodes and sends the next bytes. They are copied unless they are whole stripes or end the chunk. It returns when
    /// every disk that still takes part has accepted its cells.
    ///
    /// # Errors
    /// `NotEnoughDisks` or `Full` if the ack rule can no longer be met.
    pub(crate) async fn push(&mut self, bytes: Bytes) -> Result<(), WriteError> {
        let bytes = self.whole_stripes(bytes);
        if bytes.is_empty() {
            return Ok(());
        }
        let stripes = self.encoder.push(bytes).map_err(internal)?;
        self.send(&stripes).await
    }

    async fn send(&mut self, stripes: &[Stripe]) -> Result<(), WriteError> {
        let path = &self.path;
        let begun = path.clock.monotonic();
        let writes = (0..).zip(&mut self.lanes).map(|(shard, lane)| {
            let cells = stripes.iter().filter_map(|stripe| stripe.cells.get(shard));
            let checksums = stripes
                .iter()
                .filter_map(|stripe| stripe.checksums.get(shard));
            lane.write(path, cells.cloned().collect(), checksums.copied().collect())
        });
        let accepted = join_all(writes).await;
        self.leave_late(begun, &accepted);
        note_left_out(&self.path, &mut self.rule, &self.lanes);
        self.check_lanes()?;
        note_degraded(&self.session, &self.rule, &taking_part(&self.lanes)).await;
        Ok(())
    }

    fn check_lanes(&self) -> Result<(), WriteError> {
        if could_be_met(&self.path, &self.rule, &self.lanes) {
            Ok(())
        } else {
            Err(too_few(&self.path, &self.rule, &self.lanes))
        }
    }

    /// Returns what can be encoded with `bytes`. The caller may have cut them for another coding.
    fn whole_stripes(&mut self, bytes: Bytes) -> Bytes {
        let stripe = usize::try_from(self.rule.placement.coding.stripe_len()).unwrap_or(usize::MAX);
        self.left = self.left.saturating_sub(bytes.len() as u64);
        let length = self.begun_stripe.len() + bytes.len();
        let kept = if self.left == 0 { 0 } else { length % stripe };
        if self.begun_stripe.is_empty() && kept == 0 {
            return bytes;
        }
        self.begun_stripe.extend_from_slice(&bytes);
        self.begun_stripe.split_to(length - kept).freeze()
    }

    /// Leaves out the disks that are always late and were late again with the cells sent at `begun`. `accepted` has the
    /// time at which each disk had accepted them. The disks that were in time must meet the ack rule.
    fn leave_late(&mut self, begun: Duration, accepted: &[Option<Duration>]) {
        let is_long = |at: &Duration| at.saturating_sub(begun) >= tuning::LATE_BY;
        if !accepted.iter().flatten().any(is_long) {
            return;
        }
        let disks = self.lanes.iter().map(|lane| lane.disk);
        let answered: Vec<_> = disks.zip(accepted.iter().copied()).collect();
        let Some(met) = self.rule.met_at(&answered) else {
            return;
        };
        for (lane, at) in self.lanes.iter_mut().zip(accepted) {
            let is_late = at.is_some_and(|at| ack::is_late(begun, met, at))
                && self.path.nodes.has_paused(lane.disk, Completed::Write, met);
            if is_late && self.path.nodes.was_late(lane.disk, begun) {
                tracing::warn!(disk = %lane.disk, "a disk that is always late was left out of an upload");
                lane.upload = None;
            }
        }
    }

    /// Applies the ack rule for a chunk that replaces a stored incarnation.
    ///
    /// # Errors
    /// `NotEnoughDisks` or `Full` if it cannot be met.
    pub(crate) fn for_recoding(mut self) -> Result<Self, WriteError> {
        self.rule.is_recoding = true;
        self.check_lanes()?;
        Ok(self)
    }

    /// Checks that no disk was left out so far.
    pub(crate) fn require_all_disks(&self) -> Result<(), WriteError> {
        match self.lanes.iter().find(|lane| lane.upload.is_none()) {
            None => Ok(()),
            Some(lane) if lane.is_full || self.path.nodes.has_full_disk() => Err(WriteError::Full),
            Some(_) => Err(self.path.not_enough_disks()),
        }
    }

    /// Seals the chunk and waits for receipts: for all of them, or for a short time after the ack rule is met. Returns
    /// an extent of the whole chunk.
    ///
    /// # Errors
    /// `NotEnoughDisks` if the ack rule is not met.
    pub(crate) async fn seal(self, digests: ChunkDigests) -> Result<wire::ExtentWrite, WriteError> {
        let ChunkDigests { sha256, crc64nvme } = digests;
        let sha256 = sha256.finish(self.length).await?;
        let table = self.encoder.finish().map_err(internal)?;
        let trailer = ShardTrailer {
            chunk: ChunkId {
                domain: self.domain,
                sha256,
            },
            cell_table: Arc::clone(table.entries()),
        };
        let table_digest = Bytes::copy_from_slice(&table.digest());
        self.seal_with(trailer, table_digest, crc64nvme).await
    }

    async fn seal_with(
        self,
        trailer: ShardTrailer,
        table_digest: Bytes,
        crc64nvme: u64,
    ) -> Result<wire::ExtentWrite, WriteError> {
        let sha256 = trailer.chunk.sha256;
        let sealing = Sealing {
            path: &self.path,
            rule: &self.rule,
            incarnation: self.incarnation,
            length: self.length,
            begun: self.path.clock.monotonic(),
        };
        let mut present = taking_part(&self.lanes);
        let met = sealing
            .receipts(self.lanes, trailer)
            .await
            .ok_or_else(|| self.path.not_enough_disks())?;
        present.retain(|disk| met.missing.iter().all(|(_, missing)| missing != disk));
        note_degraded(&self.session, &self.rule, &present).await;
        let length = u32::try_from(self.length).map_err(internal)?;
        Ok(wire::ExtentWrite {
            sha256: Bytes::copy_from_slice(&sha256.0),
            incarnation: Bytes::copy_from_slice(&self.incarnation.to_bytes()),
            chunk_length: length,
            offset: 0,
            length,
            crc64nvme,
            table_digest,
            coding: Some(self.rule.placement.coding.into()),
            epoch: self.epoch,
            missing: met.missing.into_iter().map(wire_missing).collect(),
            claim: wire::Claim::Written.into(),
            ..Default::default()
        })
    }
}

/// Finishes the SHA-256 that names a chunk, and checks that it covers `length` bytes. A digest of other bytes could
/// name another chunk, whose content readers would then get.
fn named(digested: Option<Chain<sha256::Rounds>>, length: u64) -> Result<Sha256, WriteError> {
    digested
        .filter(|chain| chain.length() == length)
        .map(|chain| Sha256(chain.finish()))
        .ok_or_else(|| internal("the SHA-256 of a chunk does not cover all its bytes"))
}

impl Lane {
    /// Sends the next cells, and the CRC-32C of each if the encoder has computed it. Returns the time at which the disk
    /// had accepted them, or `None` if the disk was left out.
    async fn write(
        &mut self,
        path: &DataPath,
        cells: Vec<Bytes>,
        checksums: Vec<u32>,
    ) -> Option<Duration> {
        let upload = self.upload.as_mut()?;
        let begun = path.clock.monotonic();
        let call = upload.write_cells(&cells, &checksums);
        let mut outcome = path.nodes.await_write(self.disk, call).await;
        if buggify("disk-falls-out") {
            outcome = Err(ShardError::Unavailable("simulated failure".to_owned()));
        }
        if let Err(error) = outcome {
            self.fail(path, &error, begun);
            return None;
        }
        let now = path.clock.monotonic();
        self.waited += now.saturating_sub(begun);
        Some(now)
    }

    /// Leaves the disk out after a call that began at `begun` has failed.
    fn fail(&mut self, path: &DataPath, error: &ShardError, begun: Duration) {
        self.is_full = Failure::of(error).is_full();
        if self.is_full {
            tracing::debug!(disk = %self.disk, "a full disk was left out of an upload");
        } else {
            tracing::warn!(disk = %self.disk, %error, "a disk failed and was left out of an upload");
        }
        path.nodes.failed_with(self.disk, error, begun);
        self.upload = None;
    }
}

/// Draws an incarnation in a partition with all disks available. If there is none, the partition can at least meet the
/// ack rule.
///
/// Disks that are always late are used only if no partition suffices without them. If no partition suffices at all, all
/// disks of the last incarnation are asked, because the remembered failures may be over.
fn draw(path: &DataPath, rule: &AckRule, session: &Entered, length: u64) -> Draw {
    let coding = rule.placement.coding;
    let table = rule.view.table_of(rule.placement);
    let stamp = || session.stamp(rule.view.group).in_pool(rule.placement.pool);
    // Only the disks of the drawn partitions are examined, and each of them once.
    let examined = RefCell::new(BTreeMap::new());
    let among = |include_late: bool| {
        examined.borrow_mut().clear();
        let is_up = |disk: &DiskId| {
            let is_writable = || path.nodes.is_writable(*disk, include_late);
            *examined
                .borrow_mut()
                .entry(*disk)
                .or_insert_with(is_writable)
        };
        let judge = |row: &PartitionRow| {
            let slots = row.slots.iter().take(coding.shards());
            let up: BTreeSet<DiskId> = slots.map(|slot| slot.write_disk()).filter(is_up).collect();
            rule.judge(row, &up, |disk| path.nodes.counts_as_offline(disk))
        };
        let draw = |draws: u32| cairn_placement::draw_by(table, (0..draws).map(|_| stamp()), judge);
        let drawn = draw(tuning::INCARNATION_DRAWS);
        // Few partitions may have free space, or enough disks that work.
        let searches_all = match drawn {
            Some((_, Writable::FullyUp)) => false,
            Some(_) => path.nodes.has_full_disk(),
            None => include_late || path.nodes.has_full_disk(),
        };
        if !searches_all {
            return drawn;
        }
        draw(cairn_placement::draws_by(table, judge)).or(drawn)
    };
    let is_trial = lock(&path.nodes.slow_machines).take_trial(length, path.clock.monotonic());
    let drawn = among(is_trial).or_else(|| among(true));
    let is_up = examined.into_inner();
    let incarnation = drawn.map_or_else(stamp, |(incarnation, _)| incarnation);
    let (_, row) = table.row_of(incarnation);
    let disks = row.slots.iter().take(coding.shards()).map(|slot| {
        let disk = slot.write_disk();
        (disk, drawn.is_none() || is_up.get(&disk) == Some(&true))
    });
    Draw {
        incarnation,
        epoch: row.epoch,
        disks: disks.collect(),
        is_promising: drawn.is_some(),
    }
}

/// The result of one round of reservations.
struct Prepared {
    lanes: Vec<Lane>,
    /// A disk has another partition table, and the view should be read again.
    stale: bool,
    /// A disk could not be reached or is too busy, and may accept a shard soon.
    away: bool,
}

/// Reserves a shard on each disk that is to be asked.
///
/// If `may_reread` is false, the view has been read again, and a disk that still has another partition table counts as
/// failed: a node that has lost one of its disks answers `NotMine` for it permanently.
async fn prepare(
    path: &DataPath,
    drawn: &Draw,
    (coding, chunk_len): (Coding, u64),
    whole: Option<&EncodedChunk>,
    patience: Duration,
    may_reread: bool,
) -> Prepared {
    let begun = path.clock.monotonic();
    let calls = (0_u8..).zip(&drawn.disks).map(|(shard, (disk, ask))| {
        let header = ShardHeader {
            disk: *disk,
            epoch: drawn.epoch,
            incarnation: drawn.incarnation,
            shard,
            coding,
            chunk_len,
        };
        async move {
            let ask = *ask && !buggify("prepare-left-out");
            let service = path.nodes.service(header.disk).filter(|_| ask)?;
            let call = match whole.and_then(|whole| whole.shard(coding, shard)) {
                Some(whole) => service.prepare_whole(header, whole),
                None => service.prepare(header),
            };
            Some(path.nodes.await_prepare(header.disk, patience, call).await)
        }
    });
    let outcomes = join_all(calls).await;
    let (mut stale, mut away) = (false, false);
    let lane = |((disk, _), outcome): (&(DiskId, bool), Option<_>)| {
        let mut lane = Lane {
            disk: *disk,
            upload: None,
            is_full: false,
            waited: Duration::ZERO,
        };
        match outcome {
            None => away = true,
            Some(Ok(upload)) => {
                path.nodes.reserved_room(*disk);
                lane.upload = Some(upload);
            }
            Some(Err(ShardError::StaleEpoch { .. } | ShardError::NotMine)) if may_reread => {
                stale = true;
            }
            Some(Err(error)) => {
                away |= matches!(error, ShardError::Unavailable(_));
                lane.fail(path, &error, begun);
            }
        }
        lane
    };
    let lanes = drawn.disks.iter().zip(outcomes).map(lane).collect();
    Prepared { lanes, stale, away }
}

fn taking_part(lanes: &[Lane]) -> Vec<DiskId> {
    let open = lanes.iter().filter(|lane| lane.upload.is_some());
    open.map(|lane| lane.disk).collect()
}

/// Marks the upload if a chunk with shards on the `present` disks would not survive the loss of a node.
async fn note_degraded(session: &Entered, rule: &AckRule, present: &[DiskId]) {
    if rule.depends_on_a_node(present) {
        Box::pin(session.mark_degraded()).await;
    }
}

fn note_left_out(path: &DataPath, rule: &mut AckRule, lanes: &[Lane]) {
    for lane in lanes.iter().filter(|lane| lane.upload.is_none()) {
        if path.nodes.counts_as_offline(lane.disk) && !rule.left_out.contains(&lane.disk) {
            rule.left_out.push(lane.disk);
        }
    }
}

fn could_be_met(path: &DataPath, rule: &AckRule, lanes: &[Lane]) -> bool {
    meets(path, rule, lanes, |lane| lane.upload.is_some())
}

/// Returns the error for a chunk that cannot meet the ack rule: `Full` if it could be met with the full disks.
fn too_few(path: &DataPath, rule: &AckRule, lanes: &[Lane]) -> WriteError {
    if meets(path, rule, lanes, |lane| {
        lane.upload.is_some() || lane.is_full
    }) {
        WriteError::Full
    } else {
        path.not_enough_disks()
    }
}

fn meets(path: &DataPath, rule: &AckRule, lanes: &[Lane], takes: impl Fn(&Lane) -> bool) -> bool {
    let accepting: Vec<(DiskId, bool)> =
        lanes.iter().map(|lane| (lane.disk, takes(lane))).collect();
    rule.evaluate(&accepting, |disk| path.nodes.counts_as_offline(disk))
        .is_some()
}

fn internal(error: impl std::fmt::Display) -> WriteError {
    WriteError::Internal(error.to_string())
}

fn wire_missing((shard, disk): (u8, DiskId)) -> wire::MissingShard {
    wire::MissingShard {
        shard: shard.into(),
        disk: Bytes::copy_from_slice(&disk.0),
        found: Bytes::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_of_other_bytes_names_no_chunk() {
        let digested = |bytes: &[u8]| {
            let mut chain = Chain::new();
            chain.update(bytes);
            Some(chain)
        };
        let name = named(digested(b"hello"), 5).unwrap();
        assert_eq!(name.0, cairn_digest::Sha256::of(b"hello"));
        for bytes in [&b""[..], b"hell", b"hello."] {
            assert!(named(digested(bytes), 5).is_err());
        }
        assert!(named(None, 0).is_err());
    }
}
