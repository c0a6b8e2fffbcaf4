//! Waits for the receipts of a chunk.

use std::time::Duration;

use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, Incarnation};
use cairn_rpc::{ShardError, ShardReceipt, ShardTrailer};
use cairn_world::{buggify, lock};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::Lane;
use crate::nodes::{Completed, Failure, ShardWait};
use crate::tuning;
use crate::{DataPath, ack};

/// The chunk whose receipts are awaited.
pub(super) struct Sealing<'a> {
    pub(super) path: &'a DataPath,
    pub(super) rule: &'a ack::AckRule,
    pub(super) incarnation: Incarnation,
    pub(super) length: u64,
    /// When sealing began.
    pub(super) begun: Duration,
}

/// The time that a disk has taken for its shard.
struct LaneTime {
    disk: DiskId,
    for_cells: Duration,
    responded: Option<Duration>,
}

impl LaneTime {
    fn of(lane: &Lane) -> Option<Self> {
        lane.upload.is_some().then_some(Self {
            disk: lane.disk,
            for_cells: lane.waited,
            responded: None,
        })
    }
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
        let mut times: Vec<_> = lanes.iter().map(LaneTime::of).collect();
        let mut sealing: FuturesUnordered<_> = (0_u8..)
            .zip(lanes)
            .filter_map(|(shard, lane)| Some((shard, lane.upload?)))
            .map(|(shard, upload)| {
                let sealed = upload.finish(trailer.clone());
                async move { (shard, sealed.await) }
            })
            .collect();
        let mut deadline = self.path.clock.sleep(tuning::SHARD_FINISH_STALL);
        let is_silent = |disk| self.path.nodes.counts_as_offline(disk);
        let (mut met_at, mut latest) = (None, Duration::ZERO);
        loop {
            tokio::select! {
                biased;
                sealed = sealing.next() => {
                    let Some((shard, outcome)) = sealed else { break };
                    if let Some(Some(time)) = times.get_mut(usize::from(shard)) {
                        time.responded = Some(self.path.clock.monotonic());
                    }
                    let failed = self.note(&mut durable, shard, outcome, met_at);
                    if let Some(failure) = failures.get_mut(usize::from(shard)) {
                        *failure = failed;
                    }
                }
                () = &mut deadline => {
                    let is_over = match met_at {
                        Some(_) => !self.awaits_busy_disk(&durable, &failures, latest),
                        None => self.has_waited_enough(&durable, &failures),
                    };
                    if is_over {
                        break;
                    }
                    deadline = self.path.clock.sleep(tuning::LATE_BY);
                    continue;
                }
            }
            if self.rule.is_recoding && planted(Bug::RecodedBeforeDurable) {
                let missing = Vec::new();
                return Some(ack::Met { missing });
            }
            let is_awaited = |disk| is_awaited(&durable, &failures, disk);
            if met_at.is_none() && self.rule.can_do_without(&durable, is_silent, is_awaited) {
                let grace = if buggify("grace-left-out") {
                    Duration::ZERO
                } else {
                    latest = self.path.clock.monotonic() + tuning::SHARD_WRITE_PATIENCE;
                    tuning::SHARD_FINISH_GRACE
                };
                deadline = self.path.clock.sleep(grace);
                met_at = Some(self.path.clock.monotonic());
            }
        }
        self.compare_machines(&times);
        self.note_failures(&durable, failures);
        // Only now is it known which disks have not answered.
        self.rule.evaluate(&durable, is_silent)
    }

    fn compare_machines(&self, times: &[Option<LaneTime>]) {
        let (view, now) = (&self.rule.view, self.path.clock.monotonic());
        let waits = times.iter().flatten().filter_map(|time| {
            Some(ShardWait {
                node: view.node_of(time.disk)?,
                waited: time.for_cells + time.responded.unwrap_or(now).saturating_sub(self.begun),
            })
        });
        lock(&self.path.nodes.slow_machines).note(waits, self.length, now, |node| {
            view.disks_of(node).collect()
        });
    }

    fn note_failures(&self, durable: &[(DiskId, bool)], failures: Vec<Option<Failure>>) {
        for ((disk, _), failure) in durable.iter().zip(failures) {
            if let Some(failure) = failure {
                self.path.nodes.failed(*disk, failure, self.begun);
            }
        }
    }

    /// Returns whether to keep waiting although the ack rule is met, because a shard is only queued behind others. The
    /// wait ends at `latest`.
    fn awaits_busy_disk(
        &self,
        durable: &[(DiskId, bool)],
        failures: &[Option<Failure>],
        latest: Duration,
    ) -> bool {
        let nodes = &self.path.nodes;
        let mut all = durable.iter().zip(failures);
        self.path.clock.monotonic() < latest
            && all.any(|((disk, _), failure)| {
                *failure == Some(Failure::Unreachable)
                    && nodes.has_completed(*disk, Completed::Seal, tuning::SHARD_FINISH_GRACE)
            })
    }

    /// Returns whether to give up the disks that have not answered although the ack rule is not met yet. A disk that has
    /// stalled is away, and the rule may be met without its failure domain.
    fn has_waited_enough(&self, durable: &[(DiskId, bool)], failures: &[Option<Failure>]) -> bool {
        let nodes = &self.path.nodes;
        let is_awaited = |disk| is_awaited(durable, failures, disk);
        let has_stalled = |disk| {
            !nodes.has_completed(disk, Completed::Write, tuning::SHARD_FINISH_STALL)
                && !nodes.suspects_own_port(disk)
        };
        let is_away =
            |disk| nodes.counts_as_offline(disk) || (is_awaited(disk) && has_stalled(disk));
        let waited = self.path.clock.monotonic().saturating_sub(self.begun);
        waited >= tuning::SHARD_FINISH_PATIENCE
            || self.rule.can_do_without(durable, is_away, is_awaited)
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
                self.path.nodes.note_completed(*disk, Completed::Seal);
                let now = self.path.clock.monotonic();
                let is_late = |met_at| {
                    ack::is_late(self.begun, met_at, now)
                        && self.path.nodes.has_paused(*disk, Completed::Seal, met_at)
                };
                if met_at.is_some_and(is_late) {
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

/// Returns whether a disk was asked to seal its shard, and has not answered.
fn is_awaited(durable: &[(DiskId, bool)], failures: &[Option<Failure>], disk: DiskId) -> bool {
    let mut all = durable.iter().zip(failures);
    all.any(|((one, _), failure)| *one == disk && *failure == Some(Failure::Unreachable))
}

#[cfg(test)]
mod tests {
    use cairn_fakes::DiskFault;
    use cairn_model::DomainId;
    use cairn_rpc::OwnPort;
    use cairn_wire::metadata::{self as wire, entry::Command};

    use super::super::{ChunkDigests, ChunkSha256, ChunkWriter};
    use super::*;
    use crate::WriteError;
    use crate::rig::{Rig, now};
    use crate::view::View;

    const LENGTH: usize = 1 << 20;
    const DIGESTS: ChunkDigests = ChunkDigests {
        sha256: ChunkSha256::Known(cairn_model::Sha256([1; 32])),
        crc64nvme: 0,
    };

    /// Opens a chunk on three machines, which share the disks equally.
    async fn try_open(rig: &Rig) -> Result<ChunkWriter, WriteError> {
        let mut cluster = rig.metadata.cluster();
        let per_machine = cluster.disks.len() / 3;
        for (at, disk) in cluster.disks.iter_mut().enumerate() {
            disk.node = (at / per_machine) as u64;
        }
        cluster.pools = cluster.pool_set().all().to_vec();
        cluster.pools[0].rule = Some(wire::PoolRule {
            domain: "node".to_owned(),
            shards_per_domain: per_machine.try_into().unwrap(),
            ..wire::PoolRule::default()
        });
        rig.path.views.replace(View::read(cluster).unwrap());
        let session = rig.sessions.enter().await.unwrap();
        let domain = DomainId(rig.bucket.domain);
        ChunkWriter::open(&rig.path, &session, domain, "", LENGTH as u64).await
    }

    async fn open(rig: &Rig) -> ChunkWriter {
        try_open(rig).await.unwrap()
    }

    /// Seals a chunk whose first machine has these two disks. Returns how long that took and how many shards are missing.
    async fn seal(faults: [DiskFault; 2]) -> (Duration, usize) {
        let rig = Rig::new(3, 3, 6).await;
        for (disk, fault) in (0..).zip(faults) {
            rig.disks.fault(disk, fault);
        }
        let mut writer = open(&rig).await;
        writer.push(vec![7; LENGTH].into()).await.unwrap();
        let (passing, begun) = (rig.let_time_pass(), now(&rig));
        let sealed = writer.seal(DIGESTS).await.unwrap();
        passing.abort();
        (now(&rig) - begun, sealed.missing.len())
    }

    #[tokio::test]
    async fn the_return_of_a_machine_does_not_fail_a_running_upload() {
        let rig = Rig::new(3, 3, 6).await;
        let mut writer = open(&rig).await;
        let machine = [1, 2].map(|byte| DiskId([byte; 16]));
        let offline = ShardError::Unavailable("offline".to_owned());
        for lane in &mut writer.lanes {
            if machine.contains(&lane.disk) {
                lane.fail(&rig.path, &offline, now(&rig));
            }
        }
        writer.push(vec![7; LENGTH].into()).await.unwrap();
        for (index, disk) in (0..).zip(machine) {
            rig.disks.came_back(index, Duration::MAX);
            assert!(!rig.path.nodes.counts_as_offline(disk));
        }
        assert_eq!(writer.seal(DIGESTS).await.unwrap().missing.len(), 2);
    }

    #[tokio::test]
    async fn a_machine_with_one_good_disk_of_three_gets_its_shard() {
        let hangs = DiskFault::SealsLate(Duration::from_secs(3_600));
        for fault in [DiskFault::Full, DiskFault::FailsFinish, hangs] {
            let rig = Rig::new(5, 4, 9).await;
            rig.disks.fault(0, fault);
            rig.disks.fault(1, hangs);
            let mut writer = open(&rig).await;
            writer.push(vec![7; LENGTH].into()).await.unwrap();
            let (passing, begun) = (rig.let_time_pass(), now(&rig));
            let sealed = writer.seal(DIGESTS).await.unwrap();
            passing.abort();
            assert_eq!(sealed.missing.len(), 2, "{fault:?}");
            let took = now(&rig) - begun;
            assert!(took < 2 * tuning::SHARD_FINISH_STALL, "{took:?}");
            let is_mark = |command: &Command| matches!(command, Command::MarkSessionDegraded(_));
            assert!(rig.metadata.log().iter().any(is_mark));
        }
    }

    /// Writes a chunk whose first machine has `fault` on all its disks. Returns how many shards are missing.
    async fn write_past(rig: &Rig, fault: DiskFault) -> Result<usize, WriteError> {
        (0..3).for_each(|disk| rig.disks.fault(disk, fault));
        let passing = rig.let_time_pass();
        let written = async {
            let mut writer = try_open(rig).await?;
            writer.push(vec![7; LENGTH].into()).await?;
            writer.seal(DIGESTS).await
        };
        let written = written.await;
        passing.abort();
        Ok(written?.missing.len())
    }

    #[tokio::test]
    async fn a_gateway_leaves_out_no_machine_for_failures_that_its_own_port_explains() {
        let hour = Duration::from_secs(3_600);
        for (fault, port) in [
            (DiskFault::Hangs, OwnPort::Congested),
            (DiskFault::TakesLate(hour), OwnPort::Congested),
            (DiskFault::SealsLate(hour), OwnPort::Congested),
            (DiskFault::Hangs, OwnPort::Failing),
            (DiskFault::Away, OwnPort::Failing),
        ] {
            let rig = Rig::new(5, 4, 9).await;
            assert_eq!(write_past(&rig, fault).await.unwrap(), 3, "{fault:?}");
            rig.disks.set_own_port(OwnPort::Failing);
            assert!(!rig.path.nodes.counts_as_offline(DiskId([1; 16])));

            let rig = Rig::new(5, 4, 9).await;
            rig.disks.set_own_port(port);
            let refusal = write_past(&rig, fault).await;
            assert!(
                matches!(refusal, Err(WriteError::NotEnoughDisks { .. })),
                "{fault:?}, {port:?}: {refusal:?}"
            );
            // The failures do not count against the machine afterwards either.
            rig.disks.set_own_port(OwnPort::Cleared);
            assert!(!rig.path.nodes.counts_as_offline(DiskId([1; 16])));
        }
    }

    #[tokio::test]
    async fn a_gateway_with_a_bad_port_waits_for_late_shards_and_believes_responses() {
        let late = DiskFault::SealsLate(2 * tuning::SHARD_FINISH_STALL);
        for (fault, port, missing) in [
            (late, OwnPort::Congested, 0),
            (DiskFault::Away, OwnPort::Congested, 3),
            (DiskFault::FailsFinish, OwnPort::Failing, 3),
        ] {
            let rig = Rig::new(5, 4, 9).await;
            rig.disks.set_own_port(port);
            assert_eq!(write_past(&rig, fault).await.unwrap(), missing, "{fault:?}");
        }
    }

    #[tokio::test]
    async fn a_machine_whose_last_disks_hang_is_soon_away() {
        let hangs = DiskFault::SealsLate(Duration::from_secs(3_600));
        for other in [DiskFault::FailsWrite, hangs] {
            let (took, missing) = seal([other, hangs]).await;
            let is_soon = took <= tuning::SHARD_FINISH_STALL + tuning::LATE_BY;
            assert!(is_soon && missing == 2, "{took:?}, {missing} missing");
        }
        let late = DiskFault::SealsLate(tuning::SHARD_FINISH_STALL / 2);
        assert_eq!(seal([DiskFault::FailsWrite, late]).await.1, 1);
    }
}
