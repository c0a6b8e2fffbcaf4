//! Finds and adopts successors: the incarnations that were written after a backup in place of those that it names.
//!
//! ```text
//!  walk 1: which codings are in which pools, and on which disks ──> RecoverPool
//!  walk 2: storage nodes compare each candidate with its SHA-256 ──> AdoptSuccessors
//! ```
//!
//! The search is part of the [check after a restore](super::unfreeze_deletion). [`LateSuccessors`] repeats it for disks
//! that are admitted later. What the first walk learns is too much for a row, so its stored position stops at the first
//! candidate. The second walk begins there, and stores the codings with its position.

mod candidates;
mod inspection;
mod recovery;
mod table;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{DiskId, limits};
use cairn_rpc::{ShardRoutes, StoredForm};
use cairn_state::keyspace::chunk_index::ChunkTotal;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    AdoptSuccessors, CheckKind, CheckPosition, ClusterAnswer, FoundCoding, Refusal, ShardPlace,
    Successor,
};
use cairn_wire::pools::PoolCoding;
use cairn_world::token_bucket::BatchLimiter;

use super::check_ledger::{self, CheckLedger};
use super::disk_walk::{DiskWalk, PAUSE, WalkGoal};
use super::leader_task::{LeaderTask, StepError};
use super::{inventory, placement};
use crate::replica::Replica;
use candidates::FoundCandidate;
use inspection::ChunkInspector;
use recovery::PoolSurvey;

/// The time after which a search is repeated that had to leave successors behind.
const AGAIN: Duration = Duration::from_secs(600);

/// Whether the disks have too few shards of these chunks.
fn is_unreadable(total: &ChunkTotal) -> bool {
    total.key.missing.count_ones() > u32::from(total.key.elsewhere) + u32::from(total.key.parity)
}

/// Whether a search can find anything.
async fn are_wanted(metadata: &dyn Replica, cluster: &ClusterAnswer) -> Result<bool, StepError> {
    Ok(!cluster.is_indexed || metadata.totals().await?.iter().any(is_unreadable))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchStage {
    New,
    /// The first walk, before its first candidate.
    Seeking,
    Surveying,
    Adopting,
    Ended,
}

/// One search of some disks. A step that fails can be repeated.
pub(super) struct SuccessorSearch {
    metadata: Arc<dyn Replica>,
    routes: Arc<dyn ShardRoutes>,
    disks: BTreeSet<DiskId>,
    walk: DiskWalk,
    ledger: CheckLedger,
    stage: SearchStage,
    /// The end of the range that the waiting candidates are from.
    reached: CheckPosition,
    waiting: VecDeque<FoundCandidate>,
    survey: PoolSurvey,
    pacer: BatchLimiter,
    adopted: u64,
    /// Whether another search may adopt more.
    is_partial: bool,
}

impl SuccessorSearch {
    pub(super) fn new(
        metadata: &Arc<dyn Replica>,
        routes: &Arc<dyn ShardRoutes>,
        disks: &BTreeSet<DiskId>,
    ) -> Self {
        Self {
            metadata: Arc::clone(metadata),
            routes: Arc::clone(routes),
            disks: disks.clone(),
            walk: DiskWalk::new(metadata, routes, WalkGoal::Surplus),
            ledger: CheckLedger::new(metadata, CheckKind::Successors),
            stage: SearchStage::New,
            reached: CheckPosition::default(),
            waiting: VecDeque::new(),
            survey: PoolSurvey::default(),
            pacer: BatchLimiter::default(),
            adopted: 0,
            is_partial: false,
        }
    }

    /// Does one step. Returns whether the search has ended.
    pub(super) async fn advance(&mut self, cluster: &ClusterAnswer) -> Result<bool, StepError> {
        match self.stage {
            SearchStage::New => self.begin(cluster).await?,
            SearchStage::Ended => {}
            _ if self.waiting.is_empty() => self.read_range(cluster).await?,
            _ => self.inspect_batch(cluster).await?,
        }
        if self.stage == SearchStage::Ended {
            self.ledger.positions.clear();
            self.ledger.hurry();
        } else if self.waiting.is_empty() && self.stage != SearchStage::Surveying {
            self.ledger.positions.insert(None, self.reached.clone());
        }
        self.ledger.save().await?;
        if self.stage == SearchStage::Surveying {
            self.metadata.note_positions(
                CheckKind::Successors,
                Some([(None, self.reached.clone())].into()),
            );
        }
        Ok(self.stage == SearchStage::Ended)
    }

    /// Continues at the stored position, if that is of the same disks.
    async fn begin(&mut self, cluster: &ClusterAnswer) -> Result<(), StepError> {
        self.ledger.load(cluster.generation).await?;
        if !are_wanted(self.metadata.as_ref(), cluster).await? {
            self.stage = SearchStage::Ended;
            return Ok(());
        }
        let basis = check_ledger::basis_of(cluster, &self.disks);
        let stored = self
            .ledger
            .positions
            .remove(&None)
            .filter(|position| position.basis == basis);
        self.reached = stored.unwrap_or_else(|| check_ledger::beginning(basis));
        let read = |found: &FoundCoding| {
            Some(PoolCoding {
                pool: found.pool.try_into().ok()?,
                coding: found.coding?.read()?,
            })
        };
        self.survey.proven = self.reached.codings.iter().filter_map(read).collect();
        self.stage = SearchStage::Seeking;
        if !self.survey.proven.is_empty() {
            self.stage = SearchStage::Adopting;
            // The leader before may have left successors behind.
            self.is_partial = true;
        }
        Ok(())
    }

    async fn read_range(&mut self, cluster: &ClusterAnswer) -> Result<(), StepError> {
        let end = inventory::session_start(cluster, 0);
        let Some(from) = check_ledger::next_of(&self.reached).filter(|from| *from < end) else {
            return self.end_walk().await;
        };
        let range = self
            .walk
            .step(from, Some(end), &self.disks)
            .await?
            .complete()?;
        let rows = self.metadata.chunks(range.surplus_chunks()).await?;
        self.waiting = candidates::select(cluster, &range, &rows);
        check_ledger::pass(&mut self.reached, &range);
        if self.stage == SearchStage::Seeking && !self.waiting.is_empty() {
            self.stage = SearchStage::Surveying;
        }
        Ok(())
    }

    async fn inspect_batch(&mut self, cluster: &ClusterAnswer) -> Result<(), StepError> {
        if !cluster.is_indexed {
            let why = "chunks were written again after the backup. Adopting them waits until all chunks are counted";
            return Err(StepError::Failed(why.to_owned()));
        }
        let batch = self.next_batch(cluster);
        let inspector = ChunkInspector::new(&self.routes, cluster);
        if self.stage == SearchStage::Adopting {
            self.adopt(cluster, &inspector, &batch).await?;
        } else {
            self.note(cluster, &inspector, &batch).await?;
        }
        self.waiting.drain(..batch.len());
        Ok(())
    }

    /// As many candidates as the rate of repair allows to read now.
    fn next_batch(&mut self, cluster: &ClusterAnswer) -> Vec<FoundCandidate> {
        let settings = cluster
            .repair
            .filter(|_| self.stage == SearchStage::Adopting);
        self.pacer.update(
            settings.unwrap_or_default().rate,
            self.metadata.clock().monotonic(),
        );
        let mut batch = Vec::new();
        for one in self.waiting.iter().take(limits::SUCCESSORS_PER_ENTRY) {
            if self.pacer.budget().is_none() {
                break;
            }
            self.pacer.spend(one.row.length.into());
            batch.push(one.clone());
        }
        batch
    }

    /// Adds candidates to the survey. A coding counts only when one of its candidates is verified.
    async fn note(
        &mut self,
        cluster: &ClusterAnswer,
        inspector: &ChunkInspector,
        batch: &[FoundCandidate],
    ) -> Result<(), StepError> {
        let forms = inspector.describe(batch).await?;
        let described = || {
            batch
                .iter()
                .zip(&forms)
                .filter_map(|(one, form)| Some((one, one.stored_as(form.as_ref()?))))
        };
        for (one, stored) in described() {
            if !self.survey.proven.contains(&stored) && one.places.len() >= stored.coding.data() {
                let verified = inspector.verify(std::slice::from_ref(one)).await?;
                self.survey.proven.extend(
                    verified
                        .into_iter()
                        .flatten()
                        .map(|form| one.stored_as(&form)),
                );
            }
        }
        for (one, stored) in described() {
            self.survey.note(cluster, one, stored);
        }
        Ok(())
    }

    async fn end_walk(&mut self) -> Result<(), StepError> {
        if self.stage == SearchStage::Adopting {
            tracing::info!(
                chunks = self.adopted,
                "adopted chunks that were written again after the backup"
            );
            self.stage = SearchStage::Ended;
            return Ok(());
        }
        for stored in self.survey.finish() {
            self.recover(stored).await?;
        }
        let found = |stored: &PoolCoding| FoundCoding {
            pool: stored.pool.into(),
            coding: Some(stored.coding.into()),
        };
        self.reached = self.ledger.positions.remove(&None).unwrap_or_default();
        self.reached.codings = self
            .survey
            .proven
            .iter()
            .take(limits::CHECK_CODINGS_MAX)
            .map(found)
            .collect();
        self.ledger.hurry();
        self.stage = if self.survey.proven.is_empty() {
            SearchStage::Ended
        } else {
            SearchStage::Adopting
        };
        Ok(())
    }

    /// Prepares the pool for a coding, or leaves its candidates to a later search.
    async fn recover(&mut self, stored: PoolCoding) -> Result<(), StepError> {
        let cluster = self.metadata.cluster().await?;
        let totals = self.metadata.totals().await?;
        let coding = stored.coding;
        let command = match self.survey.plan(&cluster, &totals, stored) {
            Ok(Some(command)) => command,
            Ok(None) => return Ok(()),
            Err(obstacle) => {
                self.postpone(stored, &obstacle);
                return Ok(());
            }
        };
        let class = command
            .found
            .as_ref()
            .map(|found| found.storage_class.clone());
        let is_current = command.is_current;
        let reply = self
            .metadata
            .propose(0, 0, Command::RecoverPool(command))
            .await?;
        match reply.refusal() {
            Refusal::None if is_current => {
                tracing::warn!(class, %coding, "data was re-encoded after the backup, and this storage class has its coding now");
            }
            Refusal::None => tracing::warn!(
                class, %coding,
                "data was re-encoded after the backup, and gets the coding of its class again unless `cairn admin coding set` changes that"
            ),
            Refusal::TooMany => self.postpone(stored, "the store has too many codings"),
            refusal => {
                return Err(StepError::Failed(format!(
                    "the pool of {coding} was not recovered: {refusal:?}"
                )));
            }
        }
        Ok(())
    }

    fn postpone(&mut self, stored: PoolCoding, obstacle: &str) {
        tracing::error!(coding = %stored.coding, obstacle, "data that was re-encoded after the backup is kept, but cannot be read yet");
        self.survey.proven.remove(&stored);
        self.is_partial = true;
    }

    async fn adopt(
        &mut self,
        cluster: &ClusterAnswer,
        inspector: &ChunkInspector,
        batch: &[FoundCandidate],
    ) -> Result<(), StepError> {
        let mut batch = batch.to_vec();
        batch.retain(|one| {
            self.survey
                .proven
                .iter()
                .any(|stored| stored.pool == one.incarnation.pool())
        });
        let forms = inspector.verify(&batch).await?;
        let verified = batch
            .iter()
            .zip(forms)
            .filter_map(|(one, form)| successor(one, form?));
        let successors: Vec<Successor> = verified.collect();
        if successors.is_empty() {
            return Ok(());
        }
        // After the freeze, a pool that is given up is closed whenever it is empty.
        for stored in self.survey.proven.clone() {
            let is_used = batch
                .iter()
                .any(|one| one.incarnation.pool() == stored.pool);
            if is_used && recovery::known_use(&cluster.pool_set(), stored).is_none() {
                self.recover(stored).await?;
            }
        }
        let sent = successors.len() as u64;
        let command = Command::AdoptSuccessors(AdoptSuccessors {
            generation: cluster.generation,
            successors,
        });
        let reply = self.metadata.propose(0, 0, command).await?;
        if reply.refusal() != Refusal::None {
            return Err(StepError::Failed(format!(
                "verified chunks were not adopted: {:?}",
                reply.refusal()
            )));
        }
        self.adopted += reply.number;
        self.is_partial |= reply.number < sent;
        Ok(())
    }
}

fn successor(candidate: &FoundCandidate, form: StoredForm) -> Option<Successor> {
    let place = |(shard, disk): &(u8, DiskId)| ShardPlace {
        shard: u32::from(*shard),
        disk: Bytes::copy_from_slice(&disk.0),
    };
    Some(Successor {
        domain: candidate.row.domain,
        sha256: candidate.row.sha256.clone(),
        incarnation: Bytes::copy_from_slice(&candidate.incarnation.to_bytes()),
        coding: Some(form.coding.into()),
        table_digest: Bytes::copy_from_slice(&form.table_digest?),
        places: candidate.places.iter().map(place).collect(),
        frame_ends: form.frame_ends,
    })
}

/// The task that searches a restored cluster with unreadable chunks: in each term, and whenever its disks change.
pub(super) struct LateSuccessors {
    metadata: Arc<dyn Replica>,
    routes: Arc<dyn ShardRoutes>,
    disks: BTreeSet<DiskId>,
    search: Option<SuccessorSearch>,
    /// When the next step is due. `None` if these disks have nothing more.
    due: Option<Duration>,
}

impl LateSuccessors {
    pub(super) fn new(metadata: Arc<dyn Replica>, routes: Arc<dyn ShardRoutes>) -> Self {
        Self {
            metadata,
            routes,
            disks: BTreeSet::new(),
            search: None,
            due: None,
        }
    }
}

impl LeaderTask for LateSuccessors {
    const ID: &'static str = "successor-search";
    const NAME: &'static str = "the search for chunks that were re-encoded after the backup";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(5);

    fn start_over(&mut self) {
        self.disks.clear();
        self.search = None;
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let row = self.metadata.cluster_applied()?;
        let Some(row) =
            row.filter(|row| row.generation > 1 && row.is_indexed() && !row.is_frozen())
        else {
            self.start_over();
            return Ok(Self::POLL);
        };
        let members = row.disks.iter().map(|member| &member.disk);
        let present = members.filter(|disk| !row.is_lost(disk) && !row.absent.contains(disk));
        let disks: BTreeSet<DiskId> = present.filter_map(placement::disk_id).collect();
        let now = self.metadata.clock().monotonic();
        if disks != self.disks {
            self.disks = disks;
            self.search = None;
            self.due = Some(now);
        }
        // Until a disk knows the generation, the old history may delete what is found there.
        let fences = self.metadata.fences();
        let is_fenced = self
            .disks
            .iter()
            .all(|disk| fences.get(disk) == Some(&row.generation));
        if !is_fenced || self.due.is_none_or(|due| now < due) {
            return Ok(Self::POLL);
        }
        let cluster = self.metadata.cluster().await?;
        let begin = || SuccessorSearch::new(&self.metadata, &self.routes, &self.disks);
        let search = self.search.get_or_insert_with(begin);
        if search.advance(&cluster).await? {
            self.due = search.is_partial.then_some(now + AGAIN);
            self.search = None;
        }
        Ok(PAUSE)
    }
}

#[cfg(test)]
mod tests;
