//! Measures the reads of each disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::MutexGuard;
use std::time::Duration;

use cairn_model::{DiskId, limits};
use cairn_world::lock;

use super::backlog::{Backlog, ReadQueue};
use super::latency::Latencies;
use super::{Failure, Nodes};
use crate::tuning;

/// What is known of the reads of a disk.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskReads {
    latencies: Latencies,
    queue: ReadQueue,
}

impl Nodes {
    pub(super) fn reads(&self) -> MutexGuard<'_, BTreeMap<DiskId, DiskReads>> {
        lock(&self.reads)
    }

    /// Returns the time after which a read of about `bytes` bytes is late. Waiting for its turn does not make it late.
    pub(crate) fn hedge_after(&self, disk: DiskId, bytes: u64) -> Duration {
        self.reads()
            .get(&disk)
            .map_or(tuning::HEDGE_START, |known| {
                let usual = known.latencies.of(bytes).hedge_after();
                // Below its limit, the usual latency includes the time behind the reads of other gateways.
                let queued = if usual < tuning::HEDGE_MAX {
                    known.queue.length()
                } else {
                    known.queue.expected_wait()
                };
                usual.max(queued.saturating_mul(2))
            })
    }

    /// Returns what a new read can expect of each of these disks.
    pub(crate) fn backlogs(&self, disks: impl Iterator<Item = DiskId>) -> Vec<Backlog> {
        let now = self.clock.monotonic();
        let all = self.reads();
        let backlog = |disk: DiskId| all.get(&disk).map(|known| known.queue.backlog(now));
        disks
            .map(|disk| backlog(disk).unwrap_or_default())
            .collect()
    }

    /// Begins to measure a read of about `bytes` bytes.
    pub(crate) fn reading(&self, disk: DiskId, bytes: u64) -> Reading<'_> {
        let mut all = self.reads();
        if all.len() >= limits::DISKS_MAX && !all.contains_key(&disk) {
            // Forget the disks that have left the cluster.
            let here: BTreeSet<DiskId> = self.routes.disks().into_iter().collect();
            all.retain(|disk, _| here.contains(disk));
        }
        // The queue compares the times of its reads, so they are taken under the lock.
        let begun = self.clock.monotonic();
        all.entry(disk).or_default().queue.begin(begun);
        Reading {
            nodes: self,
            disk,
            bytes,
            begun,
            is_answered: false,
        }
    }
}

/// Measures one read. If it is dropped without an answer, the time until then is recorded as given up.
#[derive(Debug)]
pub(crate) struct Reading<'a> {
    nodes: &'a Nodes,
    disk: DiskId,
    bytes: u64,
    begun: Duration,
    is_answered: bool,
}

impl Reading<'_> {
    /// Records that the disk has answered.
    pub(crate) fn answered(mut self) {
        self.is_answered = true;
    }

    /// Records that the read failed.
    pub(crate) fn failed(self, failure: Failure) {
        (self.nodes).note_failure(self.disk, failure, false, self.begun);
    }

    /// Whether the time of the read has run out while the disk kept answering others.
    pub(crate) fn has_expired_in_queue(&self) -> bool {
        let now = self.nodes.clock.monotonic();
        let answers =
            |known: &DiskReads| known.queue.silence(now) < tuning::SHARD_READ_PATIENCE / 2;
        now >= self.begun + tuning::SHARD_READ_PATIENCE
            && self.nodes.reads().get(&self.disk).is_some_and(answers)
    }
}

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        let mut all = self.nodes.reads();
        let Some(known) = all.get_mut(&self.disk) else {
            return;
        };
        let now = self.nodes.clock.monotonic();
        let took = now.saturating_sub(self.begun);
        let latency = known.latencies.of_mut(self.bytes);
        if self.is_answered {
            latency.answered(took);
            known.queue.answered(self.begun, now);
        } else {
            latency.given_up(took);
            known.queue.given_up(now);
        }
    }
}
