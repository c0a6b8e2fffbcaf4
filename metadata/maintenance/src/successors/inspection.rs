//! Lets the storage nodes inspect candidates. No bytes of chunks pass through the leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_model::DiskId;
use cairn_rpc::{ChunkInspection, ShardError, ShardFound, ShardRoutes, StoredForm};
use cairn_wire::metadata::ClusterAnswer;
use futures_util::{StreamExt as _, stream};

use super::candidates::FoundCandidate;
use crate::leader_task::StepError;

/// Disks that are called at the same time. Each call takes the memory of a rebuild on its node.
const CONCURRENT_DISKS: usize = 16;

/// For each candidate its form, or `None` if it is of no use.
type Forms = Vec<Option<StoredForm>>;
/// The orders for one disk, by the position of their candidates.
type Orders = BTreeMap<usize, ChunkInspection>;

/// Sends the orders to inspect.
pub(super) struct ChunkInspector {
    routes: Arc<dyn ShardRoutes>,
    /// The highest epoch of the tables. Shards are read where they were found, whatever their slots say.
    epoch: u64,
}

impl ChunkInspector {
    pub(super) fn new(routes: &Arc<dyn ShardRoutes>, cluster: &ClusterAnswer) -> Self {
        let epochs = cluster.partitions.iter().map(|row| row.epoch);
        Self {
            routes: Arc::clone(routes),
            epoch: epochs.max().unwrap_or(0),
        }
    }

    /// Asks for the codings, which the nodes know from their indexes.
    pub(super) async fn describe(&self, batch: &[FoundCandidate]) -> Result<Forms, StepError> {
        self.inspect(batch, false).await
    }

    /// Has the candidates read and compared with their SHA-256.
    pub(super) async fn verify(&self, batch: &[FoundCandidate]) -> Result<Forms, StepError> {
        self.inspect(batch, true).await
    }

    /// A node begins with its own record, which may be damaged. So a candidate is given up only when all its disks were
    /// asked.
    async fn inspect(&self, batch: &[FoundCandidate], is_read: bool) -> Result<Forms, StepError> {
        let mut forms: BTreeMap<usize, StoredForm> = BTreeMap::new();
        let mut undecided: BTreeMap<usize, ShardError> = BTreeMap::new();
        let rounds = batch.iter().map(|one| one.places.len()).max();
        for round in 0..rounds.unwrap_or(0) {
            let mut orders: BTreeMap<DiskId, Orders> = BTreeMap::new();
            for (at, one) in batch
                .iter()
                .enumerate()
                .filter(|(at, _)| !forms.contains_key(at))
            {
                if let Some(order) = self.order(one, round, is_read) {
                    orders.entry(order.disk).or_default().insert(at, order);
                }
            }
            let calls: Vec<_> = orders
                .into_iter()
                .map(|(disk, orders)| self.call(disk, orders))
                .collect();
            let answers: Vec<_> = stream::iter(calls)
                .buffered(CONCURRENT_DISKS)
                .collect()
                .await;
            for (at, answer) in answers.into_iter().flatten() {
                match answer {
                    Ok(form) => {
                        forms.insert(at, form);
                        undecided.remove(&at);
                    }
                    Err(ShardError::Missing | ShardError::Corrupt(_)) => {}
                    Err(error) => {
                        undecided.insert(at, error);
                    }
                }
            }
        }
        if let Some((_, error)) = undecided.pop_first() {
            return Err(StepError::Failed(format!(
                "a chunk could not be inspected: {error}"
            )));
        }
        for (_, one) in batch
            .iter()
            .enumerate()
            .filter(|(at, _)| !forms.contains_key(at))
        {
            tracing::warn!(sha256 = %one.chunk.sha256, incarnation = %one.incarnation, "an incarnation is incomplete or damaged, and is not adopted");
        }
        Ok((0..batch.len()).map(|at| forms.remove(&at)).collect())
    }

    fn order(
        &self,
        candidate: &FoundCandidate,
        place: usize,
        is_read: bool,
    ) -> Option<ChunkInspection> {
        let (shard, disk) = *candidate.places.get(place)?;
        Some(ChunkInspection {
            disk,
            shard: ShardFound {
                chunk: candidate.chunk,
                incarnation: candidate.incarnation,
                shard,
            },
            epoch: self.epoch,
            sources: if is_read {
                candidate.places.clone()
            } else {
                Vec::new()
            },
        })
    }

    async fn call(
        &self,
        disk: DiskId,
        orders: Orders,
    ) -> BTreeMap<usize, Result<StoredForm, ShardError>> {
        let (positions, orders): (Vec<usize>, Vec<ChunkInspection>) = orders.into_iter().unzip();
        let answers = match self.routes.route(disk).and_then(|route| route.rebuild) {
            Some(node) => node.inspect(orders).await,
            None => vec![
                Err(ShardError::Unavailable(format!(
                    "no node is known to hold disk {disk}"
                )));
                orders.len()
            ],
        };
        positions.into_iter().zip(answers).collect()
    }
}
