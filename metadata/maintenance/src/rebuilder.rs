//! Has the storage nodes carry out orders to rebuild shards, on all disks at once.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::DiskId;
use cairn_rpc::{Rebuild, Rebuilt, ShardError, ShardRoutes};
use cairn_world::{Clock, buggify, lock};
use futures_util::future::join_all;

use super::batches::{self, OrderBatch};
use super::pace::{AvoidedDisks, within};
use super::repair_state::{RebuildFailure, RepairNotes};

/// Longest wait for one batch of rebuilds.
pub(super) const REBUILD_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a disk is avoided after a rebuild on it took longer than [`REBUILD_TIMEOUT`], so that other
/// rebuilds need not wait for it.
pub(super) const AVOID_HANGING: Duration = Duration::from_secs(600);

/// The result of one rebuild.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RebuildOutcome {
    /// The shard is on its disk and verified.
    Good,
    /// The rebuild failed, and may succeed later.
    Failed,
    /// Too few shards of the chunk are left, and none of them is on a disk that is only away.
    Lost,
}

/// The shards that count for the rate. Those that are checked again and again must not make a repair that is stuck look busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CountedShards {
    Written,
    /// Also those that were on the disk already.
    WrittenOrFound,
}

/// The result of an order.
#[derive(Clone, Copy, Debug)]
pub(super) struct OrderResult {
    /// The position of its chunk in the caller's list.
    pub(super) place: usize,
    pub(super) shard: u8,
    /// The length of the shard.
    pub(super) bytes: u64,
    pub(super) outcome: RebuildOutcome,
}

impl OrderResult {
    fn new(place: usize, order: &Rebuild, outcome: RebuildOutcome) -> Self {
        Self {
            place,
            shard: order.shard,
            bytes: order.coding.shard_len(order.chunk_len),
            outcome,
        }
    }
}

/// The bytes of the shards that are good.
pub(super) fn good_bytes(results: &[OrderResult]) -> u64 {
    let good = (results.iter()).filter(|one| one.outcome == RebuildOutcome::Good);
    good.map(|one| one.bytes).sum()
}

/// Sends orders to the nodes, and notes their rate and their failures.
#[derive(Debug)]
pub(super) struct OrderSender {
    disks: Arc<dyn ShardRoutes>,
    clock: Arc<dyn Clock>,
    notes: Arc<Mutex<RepairNotes>>,
    hanging: AvoidedDisks,
}

impl OrderSender {
    pub(super) fn new(
        disks: Arc<dyn ShardRoutes>,
        clock: Arc<dyn Clock>,
        notes: Arc<Mutex<RepairNotes>>,
    ) -> Self {
        Self {
            disks,
            clock,
            notes,
            hanging: AvoidedDisks::default(),
        }
    }

    /// The disks that can get orders.
    pub(super) fn reachable(&self) -> impl Iterator<Item = DiskId> {
        let disks = self.disks.disks().into_iter();
        disks.filter(|disk| self.disks.is_reachable(*disk) && !self.hangs(*disk))
    }

    /// Carries out all orders. Each disk gets one batch at a time, and all disks work at once.
    pub(super) async fn send(
        &self,
        mut orders: Vec<(usize, Rebuild)>,
        counted: CountedShards,
    ) -> Vec<OrderResult> {
        let given_up = orders.extract_if(.., |_| buggify("rebuild-given-up"));
        let mut results: Vec<OrderResult> = given_up
            .map(|(place, order)| OrderResult::new(place, &order, RebuildOutcome::Failed))
            .collect();
        let disks = batches::by_disk(orders).into_iter();
        let calls = disks.map(|(disk, batches)| self.send_to(disk, batches, counted));
        results.extend(join_all(calls).await.into_iter().flatten());
        results
    }

    async fn send_to(
        &self,
        disk: DiskId,
        batches: Vec<OrderBatch>,
        counted: CountedShards,
    ) -> Vec<OrderResult> {
        let mut all = Vec::new();
        for OrderBatch { places, orders, .. } in batches {
            let began = self.clock.monotonic();
            let mut answers = self.send_batch(disk, orders.clone()).await.into_iter();
            let mut bytes = 0;
            for (place, order) in places.into_iter().zip(&orders) {
                let answer = answers.next();
                let counts = match answer {
                    Some(Ok(Rebuilt::Written)) => true,
                    Some(Ok(Rebuilt::Found)) => counted == CountedShards::WrittenOrFound,
                    Some(Err(_)) | None => false,
                };
                let outcome = answer.map(|answer| self.outcome_of(order, answer));
                let result =
                    OrderResult::new(place, order, outcome.unwrap_or(RebuildOutcome::Failed));
                if counts {
                    bytes += result.bytes;
                }
                all.push(result);
            }
            if bytes > 0 {
                let now = self.clock.monotonic();
                lock(&self.notes).meter.note(bytes, began, now);
            }
        }
        all
    }

    /// Returns the results of the orders, or none if the disk cannot be called or does not answer in time.
    async fn send_batch(
        &self,
        disk: DiskId,
        orders: Vec<Rebuild>,
    ) -> Vec<Result<Rebuilt, ShardError>> {
        let route = self.disks.route(disk).filter(|_| !self.hangs(disk));
        let Some(service) = route.and_then(|route| route.rebuild) else {
            return Vec::new();
        };
        let call = service.rebuild_batch(orders);
        let Some(results) = within(self.clock.as_ref(), REBUILD_TIMEOUT, call).await else {
            tracing::warn!(%disk, "a rebuild takes too long, so the disk is avoided for a while");
            self.note_failure(disk, "the disk did not answer in time".to_owned());
            let now = self.clock.monotonic();
            self.hanging.avoid(disk, now, AVOID_HANGING);
            return Vec::new();
        };
        results
    }

    fn hangs(&self, disk: DiskId) -> bool {
        self.hanging.contains(disk, self.clock.monotonic())
    }

    fn outcome_of(&self, order: &Rebuild, result: Result<Rebuilt, ShardError>) -> RebuildOutcome {
        let Rebuild { shard, disk, .. } = *order;
        let chunk = order.chunk.sha256;
        let error = match result {
            Ok(how) => {
                tracing::debug!(%chunk, shard, %disk, ?how, "a shard is good");
                return RebuildOutcome::Good;
            }
            Err(error) => error,
        };
        tracing::warn!(%chunk, shard, %disk, %error, "a shard could not be rebuilt");
        if matches!(error, ShardError::Missing) {
            // The chunk may just have been deleted. The caller finds out, and reports it if not.
            return RebuildOutcome::Lost;
        }
        // The order went to the node of the disk, so the disk is missing there and has not moved.
        let why = if matches!(error, ShardError::NotMine) {
            "its node has not opened the disk".to_owned()
        } else {
            error.to_string()
        };
        self.note_failure(disk, why);
        RebuildOutcome::Failed
    }

    /// Shows operators why a shard could not be rebuilt on a disk.
    fn note_failure(&self, disk: DiskId, error: String) {
        let at = self.clock.monotonic();
        let failure = RebuildFailure { at, error };
        lock(&self.notes).failures.insert(disk, failure);
    }
}
