//! The background work of one disk, and the order in which its parts run.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_rpc::ShardError;
use cairn_world::{Clock, lock};

use super::share::DiskShare;
use crate::background::{
    BackgroundStep, Backlog, Compact, Erase, EraseWatch, Progress, Reclaim, Scrub, ScrubReport,
    ScrubWatch, Urgency, verify_all,
};
use crate::tuning::{COMPACT_PERCENT, IDLE_PAUSE};
use crate::volume::{ScrubCounts, Volume};

/// Reclaiming, compaction, erasure and scrubbing of one disk. Each call does one step.
#[derive(Debug)]
pub(super) struct Maintenance {
    steps: Mutex<Steps>,
    scrub_watch: ScrubWatch,
    pub(super) erase_watch: EraseWatch,
    share: Arc<DiskShare>,
    pub(super) clock: Arc<dyn Clock>,
}

#[derive(Debug)]
struct Steps {
    reclaim: Reclaim,
    compact: Compact,
    erase: Erase,
    scrub: Scrub,
    /// Which of reclaiming, compaction and erasure does the next step.
    turn: u8,
}

impl Maintenance {
    pub(super) fn new(
        volume: &Arc<Volume>,
        share: &Arc<DiskShare>,
        clock: &Arc<dyn Clock>,
    ) -> Self {
        let scrub = Scrub::new(Arc::clone(volume), Arc::clone(clock));
        let erase = Erase::new(Arc::clone(volume), Arc::clone(clock));
        Self {
            erase_watch: erase.watch.clone(),
            scrub_watch: scrub.watch.clone(),
            share: Arc::clone(share),
            clock: Arc::clone(clock),
            steps: Mutex::new(Steps {
                reclaim: Reclaim::new(Arc::clone(volume)),
                compact: Compact::new(Arc::clone(volume)),
                erase,
                scrub,
                turn: 0,
            }),
        }
    }

    fn steps(&self) -> MutexGuard<'_, Steps> {
        lock(&self.steps)
    }

    /// Lets reclaiming, compaction and erasure take turns, because each can have work for hours.
    pub(super) fn step(&self) -> Progress {
        let mut steps = self.steps();
        let mut stopped = false;
        for _ in 0..3 {
            let progress = match steps.turn {
                0 => steps.reclaim.step(),
                1 => steps.compact.step(),
                _ => steps.erase.step(),
            };
            steps.turn = (steps.turn + 1) % 3;
            match progress {
                Progress::Worked(_) => return progress,
                Progress::Stopped => stopped = true,
                Progress::Idle => {}
            }
        }
        if stopped {
            Progress::Stopped
        } else {
            Progress::Idle
        }
    }

    /// Does a step, and returns the pause before the next one.
    pub(super) fn paced_step(&self, urgency: Urgency) -> Duration {
        let began = self.clock.monotonic();
        match self.step() {
            Progress::Worked(_) if self.share.has_clients() => {
                let urgency = match urgency {
                    Urgency::Normal if self.steps().erase.is_urgent() => Urgency::Behind,
                    urgency => urgency,
                };
                urgency.pause_after(self.clock.monotonic().saturating_sub(began))
            }
            Progress::Worked(_) => Duration::ZERO,
            Progress::Idle | Progress::Stopped => IDLE_PAUSE,
        }
    }

    /// How far reclaiming and compaction are behind. This looks at all segments.
    pub(super) fn urgency(volume: &Volume) -> Urgency {
        let garbage = volume.ledger().backlog(COMPACT_PERCENT);
        let backlog = Backlog {
            garbage,
            free: volume.measured_above_headroom(),
            segment_len: volume.settings.segment_len,
        };
        backlog.urgency()
    }

    pub(super) fn scrub_step(&self) -> (Progress, ScrubCounts) {
        let mut steps = self.steps();
        let progress = steps.scrub.step();
        (progress, steps.scrub.counts)
    }

    /// Does a step of scrubbing if one is due, and returns the time until the next one.
    pub(super) fn scrub_if_due(&self) -> Option<Duration> {
        self.steps().scrub.step_if_due()
    }

    /// The state of scrubbing. This does not wait for a step.
    pub(super) fn scrub_report(&self) -> ScrubReport {
        self.scrub_watch.report()
    }

    /// Runs one complete scrub pass that is independent of the regular one.
    pub(super) fn verify_all(volume: &Volume) -> Result<ScrubCounts, ShardError> {
        verify_all(volume).map_err(|_| {
            let fault = volume.fault().unwrap_or("the scrub stopped");
            ShardError::Failed(fault.to_owned())
        })
    }
}
