//! Waits for the receipts of a chunk.

use std::time::Duration;

use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, Incarnation};
use cairn_rpc::{ShardError, ShardReceipt, ShardTrailer};
use cairn_world::buggify;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::Lane;
use crate::nodes::Failure;
use crate::tuning;
use crate::{DataPath, ack};

/// The chunk whose receipts are awaited.
pub(super) struct Sealing<'a> {
    pub(super) path: &'a DataPath,
    pub(super) rule: &'a ack::AckRule,
    pub(super) incarnation: Incarnation,
    /// When sealing began.
    pub(super) begun: Duration,
}

impl Sealing<'_> {
    pub(super) async fn receipts(
        &self,
        lanes: Vec<Lane>,
        trailer: ShardTrailer,
    ) -> Option<ack::Met> {
        let mut durable: Vec<(DiskId, bool)> =
            lanes.iter().map(|lane| (lane.disk, false)).collect();
        // Nothing new is learned about disks that are not asked.
        let asked = lanes.iter().map(|lane| lane.upload.is_some());
        let mut failures: Vec<Option<Failure>> = asked
            .map(|asked| asked.then_some(Failure::Unreachable))
            .collect();
        let mut sealing: FuturesUnordered<_> = (0_u8..)
            .zip(lanes)
            .filter_map(|(shard, lane)| Some((shard, lane.upload?)))
            .map(|(shard, upload)| {
                let sealed = upload.finish(trailer.clone());
                async move { (shard, sealed.await) }
            })
            .collect();
        let mut deadline = self.path.clock.sleep(tuning::SHARD_FINISH_PATIENCE);
        let is_silent = |disk| self.path.nodes.is_silent(disk);
        let mut met_at = None;
        loop {
            tokio::select! {
                biased;
                sealed = sealing.next() => {
                    let Some((shard, outcome)) = sealed else { break };
                    let failed = self.note(&mut durable, shard, outcome, met_at);
                    if let Some(failure) = failures.get_mut(usize::from(shard)) {
                        *failure = failed;
                    }
                }
                () = &mut deadline => break,
            }
            if self.rule.is_recoding && planted(Bug::RecodedBeforeDurable) {
                return Some(ack::Met {
                    missing: Vec::new(),
                });
            }
            let now_met = self.rule.evaluate(&durable, is_silent);
            if met_at.is_none() && now_met.is_some() {
                let grace = if buggify("grace-left-out") {
                    Duration::ZERO
                } else {
                    tuning::SHARD_FINISH_GRACE
                };
                deadline = self.path.clock.sleep(grace);
                met_at = Some(self.path.clock.monotonic());
            }
        }
        for ((disk, _), failure) in durable.iter().zip(failures) {
            if let Some(failure) = failure {
                self.path.nodes.failed(*disk, failure, self.begun);
            }
        }
        // Only now is it known which disks have not answered.
        self.rule.evaluate(&durable, is_silent)
    }

    /// Records the answer of a disk and returns its failure, if any. `met_at` is when the ack rule was met, if it has
    /// been.
    fn note(
        &self,
        durable: &mut [(DiskId, bool)],
        shard: u8,
        outcome: Result<ShardReceipt, ShardError>,
        met_at: Option<Duration>,
    ) -> Option<Failure> {
        let (disk, durable) = durable.get_mut(usize::from(shard))?;
        let expected = ShardReceipt {
            disk: *disk,
            incarnation: self.incarnation,
            shard,
        };
        match outcome {
            Ok(receipt) if receipt == expected => {
                *durable = true;
                let now = self.path.clock.monotonic();
                if met_at.is_some_and(|met_at| ack::is_late(self.begun, met_at, now)) {
                    self.path.nodes.was_late(*disk, self.begun);
                } else {
                    self.path.nodes.sealed_in_time(*disk);
                }
                None
            }
            Ok(receipt) => {
                tracing::error!(
                    ?receipt,
                    ?expected,
                    "a disk sent a receipt for another shard; its own counts as missing"
                );
                Some(Failure::Broken)
            }
            Err(error) => {
                tracing::warn!(%disk, shard, %error, "a shard could not be sealed");
                Some(match Failure::of(&error) {
                    // The disk had reserved room for this shard, so being full now is a failure of the disk.
                    Failure::Full | Failure::Filled => Failure::Broken,
                    failure => failure,
                })
            }
        }
    }
}
