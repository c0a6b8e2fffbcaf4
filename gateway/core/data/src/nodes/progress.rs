//! Tells a busy disk from a slow or hung one.
//!
//! A write can wait for long behind other writes, and the queues of equal disks differ. But a busy disk completes some
//! write every moment. So a disk is waited for while it serves other uploads, and is late only after a silence.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use cairn_model::{DiskId, limits};
use cairn_rpc::ShardError;
use cairn_world::lock;
use futures_util::future::poll_immediate;

use super::Nodes;
use crate::tuning;

/// What a disk has completed for an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Completed {
    /// It has accepted cells after a wait, or sealed a shard. The cells may only be in the memory of its node.
    Write,
    /// It has sealed a shard.
    Seal,
}

/// When a disk has completed one kind of call.
#[derive(Clone, Copy, Debug, Default)]
struct Completions {
    last: Option<Duration>,
    /// When the last silence of [`tuning::LATE_BY`] ended.
    resumed: Duration,
}

impl Completions {
    fn note(&mut self, now: Duration) {
        if self.last.is_none_or(|last| now >= last + tuning::LATE_BY) {
            self.resumed = now;
        }
        self.last = Some(now);
    }
}

/// The recent writes of a disk.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    writes: Completions,
    seals: Completions,
}

impl Nodes {
    fn completions(&self, disk: DiskId, kind: Completed) -> Completions {
        let progress = lock(&self.progress).get(&disk).copied().unwrap_or_default();
        match kind {
            Completed::Write => progress.writes,
            Completed::Seal => progress.seals,
        }
    }

    /// Records that the disk has completed a call.
    pub(crate) fn note_completed(&self, disk: DiskId, kind: Completed) {
        let mut all = lock(&self.progress);
        if all.len() >= limits::DISKS_MAX && !all.contains_key(&disk) {
            // Only the entries of the last seconds matter.
            all.clear();
        }
        let (progress, now) = (all.entry(disk).or_default(), self.clock.monotonic());
        progress.writes.note(now);
        if kind == Completed::Seal {
            progress.seals.note(now);
        }
    }

    /// Returns whether the disk has completed such a call of any upload within the last `period`.
    pub(crate) fn has_completed(&self, disk: DiskId, kind: Completed, period: Duration) -> bool {
        let last = self.completions(disk, kind).last;
        last.is_some_and(|last| self.clock.monotonic() < last + period)
    }

    /// Returns whether the disk has completed such a call at or after `moment`, and none for [`tuning::LATE_BY`] before.
    pub(crate) fn has_paused(&self, disk: DiskId, kind: Completed, moment: Duration) -> bool {
        self.completions(disk, kind).resumed >= moment
    }

    /// Waits for a call that reserves space on the disk: for `patience`, and then as long as the disk is busy.
    ///
    /// # Errors
    /// The error of the call, or `Unavailable`.
    pub(crate) async fn await_prepare<T>(
        &self,
        disk: DiskId,
        patience: Duration,
        call: impl Future<Output = Result<T, ShardError>>,
    ) -> Result<T, ShardError> {
        // A shorter timeout would count as a response of the node.
        let patience = if patience < tuning::LATE_BY && self.suspects_own_port(disk) {
            tuning::LATE_BY
        } else {
            patience
        };
        let silence = self.until_silent(disk, patience, tuning::PREPARE_PATIENCE);
        tokio::select! {
            biased;
            outcome = call => outcome,
            () = silence => {
                Err(ShardError::Unavailable("the storage node did not answer in time".to_owned()))
            }
        }
    }

    /// Waits for a call that sends cells to the disk, as long as the disk is busy.
    ///
    /// # Errors
    /// The error of the call, or `Unavailable` if the disk accepted nothing for [`tuning::SHARD_WRITE_PATIENCE`].
    pub(crate) async fn await_write(
        &self,
        disk: DiskId,
        call: impl Future<Output = Result<(), ShardError>>,
    ) -> Result<(), ShardError> {
        let mut call = pin!(call);
        if let Some(outcome) = poll_immediate(call.as_mut()).await {
            return outcome; // The cells were only buffered, which says nothing about the disk.
        }
        let patience = tuning::SHARD_WRITE_PATIENCE;
        tokio::select! {
            biased;
            outcome = call => outcome.inspect(|()| self.note_completed(disk, Completed::Write)),
            () = self.until_silent(disk, patience, patience) => {
                Err(ShardError::Unavailable("the disk accepted no cells in time".to_owned()))
            }
        }
    }

    /// Waits for at least `least`, and until the disk has completed nothing for `silence`. It ends after
    /// [`tuning::SHARD_WRITE_PATIENCE_MAX`] in any case.
    async fn until_silent(&self, disk: DiskId, least: Duration, silence: Duration) {
        let latest = self.clock.monotonic() + tuning::SHARD_WRITE_PATIENCE_MAX;
        let mut left = least;
        while !left.is_zero() {
            self.clock.sleep(left).await;
            let last = self.completions(disk, Completed::Write).last;
            let end = last.map_or(Duration::ZERO, |last| latest.min(last + silence));
            left = end.saturating_sub(self.clock.monotonic());
        }
    }
}
