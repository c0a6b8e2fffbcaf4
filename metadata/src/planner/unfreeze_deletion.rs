//! Allows deletion again after a restore.
//!
//! A restore from a backup begins a new generation of the cluster and freezes deletion, because the
//! restored rows may not match the shards on the disks. This task compares the two, records missing
//! shards, and then lifts the freeze. A failed step is tried again, and a new leadership starts over. The
//! freeze costs disk space but does no harm for as long as it lasts.
//!
//! A disk that joins meanwhile may hold shards that moved to it after the backup, so the search begins again. One that
//! joins after the freeze is searched for [stray shards](super::strays) instead.
//!
//! ```text
//!  frozen ──> every disk has fenced the older generations ──> a metadata audit without discrepancy
//!         ──> an inventory of every disk, one window of chunks at a time ──> RecordMissing
//!         ──> chunks that cannot be read get their successors
//!         ──> no disk holds a shard that this cluster cannot have written ──> LiftFreeze
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{DiskId, Incarnation, limits};
use cairn_rpc::{MetadataService as _, ShardRoutes};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    Chunk, ClusterAnswer, GetChunkRows, LiftFreeze, MissingShards, RecordMissing, Refusal,
};
use cairn_world::buggify;

use super::disk_inventory::{read_page, search_disk};
use super::inventory::{self, ChunkIncarnation, Places, Window};
use super::leader_task::{LeaderTask, StepError};
use super::metadata_audit::RunningAudit;
use super::orders::{Seats, Subject};
use super::placement;
use super::successors::{self, SuccessorSearch};
use crate::service::{Metadata, UNEXPECTED_ANSWER};

/// Pause between two steps.
const PAUSE: Duration = Duration::from_millis(20);
/// Pause after a step that failed for a reason that an operator has to deal with.
const OPERATOR_PAUSE: Duration = Duration::from_secs(600);
/// Attempts to record the missing shards of rows that change at the same time.
const ATTEMPTS: usize = 8;
/// Size of a window when the simulation wants many of them.
const SMALL_WINDOW: usize = 8;

/// What the next step does.
enum Stage {
    /// Wait until every disk refuses writes of older generations.
    AwaitFences,
    /// Audit the metadata.
    Audit(Box<RunningAudit>),
    /// Fill the window from the chunk rows, beginning with this page.
    ReadRows(Window, GetChunkRows),
    /// Search these disks for the window.
    SearchDisks(Window, Vec<DiskId>),
    /// Record which shards of the window are missing.
    RecordMissing(Window),
    /// Adopt what was written in place of the chunks that are gone.
    Adopt,
    /// Lift the freeze.
    Unfreeze,
}

/// The task that allows deletion again after a restore.
pub(super) struct UnfreezeDeletion {
    metadata: Arc<Metadata>,
    disks: Arc<dyn ShardRoutes>,
    /// The generation of the cluster to which the other fields belong.
    generation: Option<u32>,
    stage: Option<Stage>,
    /// Whether an audit has finished without discrepancy.
    audited: bool,
    /// The last chunk that was searched for.
    reached: Option<ChunkIncarnation>,
    /// The disks that the search has covered from its first window on.
    covered: BTreeSet<DiskId>,
    /// The search for successors. It outlives a step that fails.
    successors: Option<SuccessorSearch>,
}

impl LeaderTask for UnfreezeDeletion {
    const NAME: &'static str = "the check after a restore";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(10);

    fn start_over(&mut self) {
        self.generation = None;
        self.stage = None;
        self.audited = false;
        self.reached = None;
        self.successors = None;
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        // The cluster row of this replica is read first, because deletion is hardly ever frozen and this read
        // asks no other voter.
        let cluster = if self.is_frozen()? {
            self.metadata.cluster().await?
        } else {
            ClusterAnswer::default()
        };
        if cluster.frozen_since == 0 {
            self.generation = None;
            return Ok(Self::POLL);
        }
        if self.generation != Some(cluster.generation) {
            self.start_over();
            self.generation = Some(cluster.generation);
        }
        self.cover_new_disks(&cluster);
        let stage = self.stage.take().unwrap_or(Stage::AwaitFences);
        self.stage = match stage {
            Stage::AwaitFences => self.check_fences(&cluster).await?,
            Stage::Audit(running) => Some(self.audit(&cluster, *running).await?),
            Stage::ReadRows(window, asked) => Some(self.read_rows(&cluster, window, asked).await?),
            Stage::SearchDisks(window, left) => Some(self.search_next(window, left).await?),
            Stage::RecordMissing(window) => Some(self.record_missing(&cluster, window).await?),
            Stage::Adopt => Some(self.adopt(&cluster).await?),
            Stage::Unfreeze => self.unfreeze(&cluster).await?,
        };
        Ok(match self.stage {
            Some(_) => PAUSE,
            None => Self::POLL,
        })
    }

    fn failed(&mut self, error: StepError) -> Duration {
        self.stage = None;
        if let StepError::NeedsOperator(what) = &error {
            tracing::error!(%what, "deletion stays frozen");
            return OPERATOR_PAUSE;
        }
        tracing::warn!(%error, "deletion stays frozen: a step failed and is tried again");
        Self::RETRY
    }
}

impl UnfreezeDeletion {
    pub(super) fn new(metadata: Arc<Metadata>, disks: Arc<dyn ShardRoutes>) -> Self {
        Self {
            metadata,
            disks,
            generation: None,
            stage: None,
            audited: false,
            reached: None,
            covered: BTreeSet::new(),
            successors: None,
        }
    }

    /// Whether deletion is frozen as far as this replica has applied. A later freeze is seen at a later step.
    fn is_frozen(&self) -> Result<bool, StepError> {
        let cluster = self.metadata.cluster_applied()?;
        Ok(cluster.is_some_and(|cluster| cluster.is_frozen()))
    }

    /// Begins the search again if the disks have changed. One that has joined may hold shards that were recorded as missing.
    fn cover_new_disks(&mut self, cluster: &ClusterAnswer) {
        let disks: BTreeSet<DiskId> = placement::staying(cluster).into_iter().collect();
        // A disk that is lost may have had the shards that made a successor needless.
        if disks != self.covered {
            self.covered = disks;
            self.stage = None;
            self.reached = None;
            self.successors = None;
        }
    }

    fn next_window(&self, cluster: &ClusterAnswer) -> Stage {
        let most = if buggify("inventory-window-small") {
            SMALL_WINDOW
        } else {
            limits::INVENTORY_WINDOW
        };
        let mut asked = GetChunkRows {
            limit: limits::CHUNK_PAGE_MAX,
            ..GetChunkRows::default()
        };
        // Without the index, all rows have to be read for each window.
        if cluster.is_indexed {
            let from = self
                .reached
                .map_or([0; Incarnation::LEN], |(last, _)| last.to_bytes());
            asked.from_incarnation = Bytes::copy_from_slice(&from);
        }
        Stage::ReadRows(Window::behind(self.reached, most), asked)
    }

    /// Continues once every disk knows of the generation. Until then a disk may still accept writes, deletions and
    /// releases of an older one.
    async fn check_fences(&self, cluster: &ClusterAnswer) -> Result<Option<Stage>, StepError> {
        let fences = self.metadata.fences();
        if let Some((disk, fence)) = fences.iter().find(|(_, at)| **at > cluster.generation) {
            return Err(StepError::NeedsOperator(format!(
                "disk {disk} has heard of generation {fence}, which this cluster has not reached: \
                 restore again with a generation above it"
            )));
        }
        let received = |disk: &DiskId| fences.get(disk) == Some(&cluster.generation);
        if !placement::staying(cluster).iter().all(received) {
            return Ok(None);
        }
        if self.audited {
            return Ok(Some(self.next_window(cluster)));
        }
        let now = self.metadata.clock().monotonic();
        let running = RunningAudit::begin(self.metadata.host(), now).await?;
        Ok(Some(Stage::Audit(Box::new(running))))
    }

    async fn audit(
        &mut self,
        cluster: &ClusterAnswer,
        running: RunningAudit,
    ) -> Result<Stage, StepError> {
        let (running, done) = running.advance(self.metadata.host()).await?;
        if !done {
            return Ok(Stage::Audit(Box::new(running)));
        }
        if running.report(&self.metadata) > 0 {
            return Err(StepError::NeedsOperator(
                "the metadata audit found discrepancies".to_owned(),
            ));
        }
        self.audited = true;
        Ok(self.next_window(cluster))
    }

    /// Offers one page of rows to the window.
    async fn read_rows(
        &mut self,
        cluster: &ClusterAnswer,
        mut window: Window,
        asked: GetChunkRows,
    ) -> Result<Stage, StepError> {
        let Kind::ChunkPage(page) = self
            .metadata
            .ask(Asked::GetChunkRows(asked.clone()))
            .await?
        else {
            return Err(UNEXPECTED_ANSWER.into());
        };
        window.offer(&page.chunks, cluster.generation);
        // Only a page of the index says how far it has reached.
        let is_complete = Incarnation::from_bytes(&page.reached).is_some_and(|reached| {
            window.is_full() || u32::from(reached.generation) >= cluster.generation
        });
        if !page.next.is_empty() && !is_complete {
            let after = page.next;
            return Ok(Stage::ReadRows(window, GetChunkRows { after, ..asked }));
        }
        Ok(if window.is_empty() {
            Stage::Adopt
        } else {
            Stage::SearchDisks(window, placement::staying(cluster))
        })
    }

    /// Searches the next disk for the window.
    async fn search_next(
        &self,
        mut window: Window,
        mut left: Vec<DiskId>,
    ) -> Result<Stage, StepError> {
        let Some(disk) = left.pop() else {
            return Ok(Stage::RecordMissing(window));
        };
        let clock = self.metadata.clock().as_ref();
        search_disk(clock, self.disks.as_ref(), disk, &mut window).await?;
        Ok(Stage::SearchDisks(window, left))
    }

    /// Records the shards of the window that no disk holds where the rows expect them.
    async fn record_missing(
        &mut self,
        cluster: &ClusterAnswer,
        window: Window,
    ) -> Result<Stage, StepError> {
        let found: Vec<(&ChunkIncarnation, &Places)> = window.found().collect();
        for batch in found.chunks(limits::MISSING_CHUNKS_PER_ENTRY) {
            self.record_batch(cluster.generation, batch).await?;
        }
        self.reached = window.last();
        Ok(self.next_window(cluster))
    }

    async fn record_batch(
        &self,
        generation: u32,
        batch: &[(&ChunkIncarnation, &Places)],
    ) -> Result<(), StepError> {
        for _ in 0..ATTEMPTS {
            let chunks = self.missing(batch).await?;
            if chunks.is_empty() {
                return Ok(());
            }
            for missing in &chunks {
                let shards: Vec<u32> = missing.missing.iter().map(|one| one.shard).collect();
                tracing::warn!(
                    domain = missing.domain,
                    sha256 = hex::encode(&missing.sha256),
                    ?shards,
                    "shards are not where a chunk row expects them"
                );
            }
            let sent = u64::try_from(chunks.len()).unwrap_or(u64::MAX);
            let command = Command::RecordMissing(RecordMissing { generation, chunks });
            let reply = self.metadata.propose(0, 0, command).await?;
            if reply.refusal() != Refusal::None {
                return Err(StepError::Failed(
                    "the missing shards were not recorded".to_owned(),
                ));
            }
            if reply.number == sent {
                return Ok(());
            }
        }
        Err(StepError::Failed(
            "chunk rows change faster than they are checked".to_owned(),
        ))
    }

    /// Reads the rows again and returns the shards that are missing where they expect them now.
    async fn missing(
        &self,
        batch: &[(&ChunkIncarnation, &Places)],
    ) -> Result<Vec<MissingShards>, StepError> {
        let cluster = self.metadata.cluster().await?;
        let rows = self.metadata.chunks(inventory::chunk_keys(batch)).await?;
        let seats = Seats::read(&cluster, Default::default()).ok_or(UNEXPECTED_ANSWER)?;
        let found: BTreeMap<&ChunkIncarnation, &Places> = batch.iter().copied().collect();
        let missing = |row: &Chunk| {
            let named = inventory::incarnation_of(row).filter(|_| row.live)?;
            let places = found.get(&named)?;
            Subject::read(row, &seats)?.missing(places)
        };
        Ok(rows.iter().filter_map(missing).collect())
    }

    async fn adopt(&mut self, cluster: &ClusterAnswer) -> Result<Stage, StepError> {
        if let Some(search) = &mut self.successors {
            if search.advance(cluster).await? {
                return Ok(Stage::Unfreeze);
            }
        } else if successors::are_wanted(&self.metadata, cluster).await? {
            self.successors = Some(SuccessorSearch::new(
                &self.metadata,
                &self.disks,
                &self.covered,
            ));
        } else {
            return Ok(Stage::Unfreeze);
        }
        Ok(Stage::Adopt)
    }

    async fn unfreeze(&self, cluster: &ClusterAnswer) -> Result<Option<Stage>, StepError> {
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
            let generation = cluster.generation;
            tracing::info!(
                generation,
                "the metadata and every disk were checked: deletion is allowed again"
            );
        }
        // After a refusal the next step sees the disk that has joined in the meantime.
        Ok(None)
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
        let clock = self.metadata.clock().as_ref();
        let mut last = self.metadata.sessions().await?.last;
        let foreign = loop {
            let after = Some(inventory::end(group, generation, last));
            let found = read_page(clock, self.disks.as_ref(), disk, after, 1).await?;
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
}

#[cfg(test)]
mod tests;
