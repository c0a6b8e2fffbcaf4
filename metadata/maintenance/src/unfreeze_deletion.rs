//! Allows deletion again after a restore.
//!
//! A restore from a backup begins a new generation of the cluster and freezes deletion, because the
//! restored rows may not match the shards on the disks. This task compares the two, records missing
//! shards, and then lifts the freeze. A failed step is tried again, and a new leader continues. The
//! freeze costs disk space but does no harm for as long as it lasts.
//!
//! A disk that joins meanwhile may hold shards that moved to it after the backup, so the search begins again. One that
//! joins after the freeze is searched for [stray shards](super::strays) instead.
//!
//! ```text
//!  frozen ──> every disk has fenced the older generations ──> a metadata audit without discrepancy
//!         ──> a walk over every disk, up to the new generation ──> RecordMissing
//!         ──> chunks that cannot be read get their successors
//!         ──> no disk holds a shard that this cluster cannot have written ──> LiftFreeze
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{DiskId, Incarnation, limits};
use cairn_rpc::ShardRoutes;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    CheckKind, Chunk, ClusterAnswer, LiftFreeze, MissingShards, RecordMissing, Refusal, Rollback,
};
use cairn_wire::rollbacks::disks_in;

use super::check_ledger::{self, CheckLedger};
use super::disk_walk::{DiskWalk, PAUSE, WalkGoal};
use super::inventory::{self, ComparedRange};
use super::leader_task::{LeaderTask, StepError};
use super::metadata_audit::RunningAudit;
use super::orders::{Seats, Subject};
use super::placement;
use super::successors::SuccessorSearch;
use crate::replica::{Replica, UNEXPECTED_ANSWER};

/// Pause after a step that failed for a reason that an operator has to deal with.
const OPERATOR_PAUSE: Duration = Duration::from_secs(600);

/// The task that allows deletion again after a restore.
pub struct UnfreezeDeletion {
    metadata: Arc<dyn Replica>,
    disks: Arc<dyn ShardRoutes>,
    audit: Option<RunningAudit>,
    /// It has a position once an audit has finished without discrepancy.
    ledger: CheckLedger,
    walk: DiskWalk,
    successors: Option<SuccessorSearch>,
}

impl LeaderTask for UnfreezeDeletion {
    const ID: &'static str = "restore-check";
    const NAME: &'static str = "the check after a restore";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(10);

    fn start_over(&mut self) {
        self.ledger.forget();
        self.audit = None;
        self.successors = None;
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        if let Some(running) = self.audit.take() {
            self.continue_audit(running).await?;
            return Ok(PAUSE);
        }
        // The cluster row of this replica is read first, because deletion is hardly ever frozen and this read
        // asks no other voter.
        let cluster = if self.is_frozen()? {
            self.metadata.cluster().await?
        } else {
            ClusterAnswer::default()
        };
        if cluster.frozen_since == 0 {
            self.start_over();
            return Ok(Self::POLL);
        }
        if !self.is_fenced(&cluster)? {
            return Ok(Self::POLL);
        }
        self.ledger.load(cluster.generation).await?;
        let Some(position) = self.ledger.positions.get_mut(&None) else {
            self.audit = Some(RunningAudit::begin(&self.metadata).await?);
            return Ok(PAUSE);
        };
        // A disk that has joined may hold shards that were recorded as missing. One that is lost may have had the shards
        // that made a successor needless.
        let disks: BTreeSet<DiskId> = placement::staying(&cluster).into_iter().collect();
        let basis = check_ledger::basis_of(&cluster, &disks);
        if position.basis != basis {
            *position = check_ledger::beginning(basis);
            self.successors = None;
            self.ledger.hurry();
        } else if let Some(from) = check_ledger::next_of(position) {
            self.check_range(&cluster, from, &disks).await?;
        } else {
            let begin = || SuccessorSearch::new(&self.metadata, &self.disks, &disks);
            if self
                .successors
                .get_or_insert_with(begin)
                .advance(&cluster)
                .await?
            {
                self.unfreeze(&cluster).await?;
                return Ok(PAUSE);
            }
        }
        self.ledger.save().await?;
        Ok(PAUSE)
    }

    fn failed(&mut self, error: StepError) -> Duration {
        if let StepError::NeedsOperator(what) = &error {
            tracing::error!(%what, "deletion stays frozen");
            return OPERATOR_PAUSE;
        }
        tracing::warn!(%error, "deletion stays frozen: a step failed and is tried again");
        Self::RETRY
    }
}

impl UnfreezeDeletion {
    /// Creates the task.
    pub fn new(metadata: Arc<dyn Replica>, disks: Arc<dyn ShardRoutes>) -> Self {
        Self {
            ledger: CheckLedger::new(&metadata, CheckKind::Restore),
            walk: DiskWalk::new(&metadata, &disks, WalkGoal::Lacking),
            metadata,
            disks,
            audit: None,
            successors: None,
        }
    }

    /// Whether deletion is frozen as far as this replica has applied. A later freeze is seen at a later step.
    pub fn is_frozen(&self) -> Result<bool, StepError> {
        let cluster = self.metadata.cluster_applied()?;
        Ok(cluster.is_some_and(|cluster| cluster.is_frozen()))
    }

    /// Whether every disk knows of the generation. Until then a disk may still accept writes, deletions and
    /// releases of an older one.
    fn is_fenced(&self, cluster: &ClusterAnswer) -> Result<bool, StepError> {
        let fences = self.metadata.fences();
        if let Some((disk, fence)) = fences.iter().find(|(_, at)| **at > cluster.generation) {
            return Err(StepError::NeedsOperator(format!(
                "disk {disk} has heard of generation {fence}, which this cluster has not reached: \
                 restore again with a generation above it"
            )));
        }
        let received = |disk: &DiskId| fences.get(disk) == Some(&cluster.generation);
        Ok(placement::staying(cluster).iter().all(received))
    }

    async fn continue_audit(&mut self, running: RunningAudit) -> Result<(), StepError> {
        let (running, done) = running.advance().await?;
        if !done {
            self.audit = Some(running);
        } else if running.report() == 0 {
            self.ledger
                .positions
                .insert(None, check_ledger::beginning(0));
        } else {
            return Err(StepError::NeedsOperator(
                "the metadata audit found discrepancies".to_owned(),
            ));
        }
        Ok(())
    }

    /// Checks the next incarnations of older generations. A newer one was acknowledged by disks that knew of the restore.
    async fn check_range(
        &mut self,
        cluster: &ClusterAnswer,
        from: Incarnation,
        disks: &BTreeSet<DiskId>,
    ) -> Result<(), StepError> {
        let end = inventory::session_start(cluster, 0);
        let mut range = self.walk.step(from, Some(end), disks).await?.complete()?;
        range.next.take_if(|next| *next == end);
        if range.indexed.is_empty() || self.record_missing(cluster, &range).await? {
            self.ledger
                .positions
                .entry(None)
                .and_modify(|position| check_ledger::pass(position, &range));
        }
        Ok(())
    }

    /// Records the shards of a range that no disk holds where the rows expect them. Returns false if some rows or
    /// partitions have changed meanwhile, so that the range has to be read again.
    async fn record_missing(
        &self,
        cluster: &ClusterAnswer,
        range: &ComparedRange,
    ) -> Result<bool, StepError> {
        let seats = Seats::read(cluster, BTreeSet::new()).ok_or(UNEXPECTED_ANSWER)?;
        let rows = self
            .metadata
            .chunks(range.doubtful(&seats, &seats.named_disks()))
            .await?;
        let missing = |row: &Chunk| Subject::read(row, &seats)?.missing(range.places_of(row)?);
        let all: Vec<MissingShards> = rows.iter().filter_map(missing).collect();
        let mut recorded = 0;
        for chunks in all.chunks(limits::MISSING_CHUNKS_PER_ENTRY) {
            for missing in chunks {
                let shards: Vec<u32> = missing.missing.iter().map(|one| one.shard).collect();
                tracing::warn!(
                    domain = missing.domain,
                    sha256 = hex::encode(&missing.sha256),
                    ?shards,
                    "shards are not where a chunk row expects them"
                );
            }
            let command = Command::RecordMissing(RecordMissing {
                generation: cluster.generation,
                chunks: chunks.to_vec(),
            });
            let reply = self.metadata.propose(0, 0, command).await?;
            if reply.refusal() != Refusal::None {
                return Err(StepError::Failed(
                    "the missing shards were not recorded".to_owned(),
                ));
            }
            recorded += reply.number;
        }
        Ok(recorded == all.len() as u64)
    }

    async fn unfreeze(&mut self, cluster: &ClusterAnswer) -> Result<(), StepError> {
        if let Some(disk) = disks_in(&cluster.rollbacks, Rollback::Ahead).next() {
            return Err(StepError::NeedsOperator(format!(
                "the metadata is older than disk {}: `cairn admin cluster` says how to continue",
                hex::encode(disk)
            )));
        }
        let disks = placement::staying(cluster);
        for disk in &disks {
            self.check_for_foreign_shards(cluster, *disk).await?;
        }
        let named = disks.iter().map(|disk| Bytes::copy_from_slice(&disk.0));
        let command = Command::LiftFreeze(LiftFreeze {
            generation: cluster.generation,
            disks: named.collect(),
        });
        let reply = self.metadata.propose(0, 0, command).await?;
        if reply.refusal() == Refusal::None {
            self.start_over();
            let generation = cluster.generation;
            tracing::info!(
                generation,
                "the metadata and every disk were checked: deletion is allowed again"
            );
        }
        // After a refusal the next step sees the disk that has joined in the meantime.
        Ok(())
    }

    /// Fails if a disk holds a shard that this cluster cannot have written. Then another restore of the
    /// same backup used this generation, or a later one.
    async fn check_for_foreign_shards(
        &self,
        cluster: &ClusterAnswer,
        disk: DiskId,
    ) -> Result<(), StepError> {
        let (Ok(group), Ok(generation)) = (
            u16::try_from(cluster.group),
            u16::try_from(cluster.generation),
        ) else {
            return Err(UNEXPECTED_ANSWER.into());
        };
        let mut last = self.metadata.sessions().await?.last;
        let foreign = loop {
            let after = Some(inventory::end(group, generation, last));
            let found = self.walk.list(disk, after, 1).await?;
            // An inventory is sorted by Raft group first, so no shard of this group follows one of another.
            let next = found.first().map(|shard| shard.incarnation);
            let Some(next) = next.filter(|next| next.group == group) else {
                return Ok(());
            };
            // Sessions that began while the disk was read have written shards too. Foreign ones may follow.
            last = self.metadata.sessions().await?.last;
            if next.generation != generation || next.session.0 > last {
                break next;
            }
        };
        Err(StepError::NeedsOperator(format!(
            "disk {disk} holds {foreign:?}, which this cluster has not written: its generation was \
             used before, restore again with one above every other"
        )))
    }

    /// Whether the walk has ended, and the search for successors has begun.
    #[must_use]
    pub fn searches_successors(&self) -> bool {
        self.successors.is_some()
    }
}
