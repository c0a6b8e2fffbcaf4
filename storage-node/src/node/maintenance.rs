//! The background work of one disk, and the order in which its parts run.

use std::sync::{Arc, Mutex, MutexGuard};

use cairn_rpc::ShardError;
use cairn_world::lock;

use crate::background::{BackgroundStep, Compact, Progress, Reclaim, Scrub};
use crate::volume::{ScrubCounts, Volume};

/// Reclaiming, compaction and scrubbing of one disk. Each call does one step.
#[derive(Debug)]
pub(super) struct Maintenance {
    steps: Mutex<Steps>,
}

#[derive(Debug)]
struct Steps {
    reclaim: Reclaim,
    compact: Compact,
    scrub: Scrub,
    /// Whether compaction did the last step.
    compacts: bool,
}

impl Maintenance {
    pub(super) fn new(volume: &Arc<Volume>) -> Self {
        Self {
            steps: Mutex::new(Steps {
                reclaim: Reclaim::new(Arc::clone(volume)),
                compact: Compact::new(Arc::clone(volume)),
                scrub: Scrub::new(Arc::clone(volume)),
                compacts: true,
            }),
        }
    }

    fn steps(&self) -> MutexGuard<'_, Steps> {
        lock(&self.steps)
    }

    /// Alternates between reclaiming and compaction, because either can have work for hours.
    pub(super) fn step(&self) -> Progress {
        let mut steps = self.steps();
        let mut stopped = false;
        for _ in 0..2 {
            steps.compacts = !steps.compacts;
            let progress = if steps.compacts {
                steps.compact.step()
            } else {
                steps.reclaim.step()
            };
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

    pub(super) fn scrub_step(&self) -> (Progress, ScrubCounts) {
        let mut steps = self.steps();
        let progress = steps.scrub.step();
        (progress, steps.scrub.counts)
    }

    /// Runs one complete scrub pass that is independent of the regular one.
    pub(super) fn verify_all(volume: &Arc<Volume>) -> Result<ScrubCounts, ShardError> {
        let mut scrub = Scrub::new(Arc::clone(volume));
        loop {
            match scrub.step() {
                Progress::Idle => return Ok(scrub.counts),
                Progress::Worked(_) => {}
                Progress::Stopped => {
                    let fault = volume.fault().unwrap_or("the scrub stopped");
                    return Err(ShardError::Failed(fault.to_owned()));
                }
            }
        }
    }
}
