//! Starts, schedules and supervises complete backups. `docs/internals/backup.md` explains the design.
//!
//! ```text
//!   request ──┬─> document of the target ──> status, metrics
//!   schedule ─┘            │ ▲ claim, results
//!                          └─> job ──> hold ──> the leader's garbage collection waits
//!                               └────> Archiver ──> rows and chunks ──> target
//! ```
//!
//! This crate knows neither the rows of the metadata nor the format of a backup. The program supplies both as an
//! [`Archiver`].

mod archiver;
mod attempt;
mod contents;
mod error;
mod hold;
mod job;
mod key_copy;
mod metrics;
mod requests;
mod retention;
mod roll_call;
mod run;
mod schedule;
mod scheduler;
mod spare_backups;
mod status;
mod supervisor;
mod target;
mod tuning;
mod watcher;

use std::sync::{Arc, OnceLock};

use cairn_job_runner::Kind;
use cairn_service::Service;
use tokio::sync::Semaphore;

pub use archiver::{Archiver, BackupName, MadeBackup, OpenTarget, Opening, TargetAccess};
pub use contents::BackupContents;
pub use error::BackupError;
pub use hold::HOLDS;
pub use job::job_error;
pub use retention::{KeepRule, PrunePlan};
pub use run::Run;
pub use schedule::parse_interval;

/// The complete backups of a store, as one gateway manages them. Callers check that the operator of the cluster asks.
#[derive(Debug)]
pub struct Backups {
    service: Arc<Service>,
    archiver: OnceLock<Arc<dyn Archiver>>,
    /// Limits the runs of this gateway, and with them their memory.
    places: Semaphore,
    /// The targets from which this gateway has lately read lost chunks.
    read_targets: spare_backups::ReadTargets,
}

impl Backups {
    /// Prepares the backups of a gateway. It can report their status at once, but needs an archiver to take them.
    #[must_use]
    pub fn new(service: Arc<Service>) -> Self {
        Self {
            service,
            archiver: OnceLock::new(),
            places: Semaphore::new(tuning::RUNS_AT_ONCE),
            read_targets: spare_backups::ReadTargets::default(),
        }
    }

    /// Supplies the archiver. A second call has no effect.
    pub fn connect(&self, archiver: Arc<dyn Archiver>) {
        self.archiver.get_or_init(|| archiver);
    }

    /// Returns the kinds of jobs that take and prune backups.
    #[must_use]
    pub fn kinds(self: &Arc<Self>) -> Vec<Arc<dyn Kind>> {
        let kind = |task| {
            let backups = Arc::clone(self);
            Arc::new(job::BackupJob { backups, task }) as _
        };
        vec![kind(job::Task::BackUp), kind(job::Task::Prune)]
    }

    fn archiver(&self) -> Result<&Arc<dyn Archiver>, BackupError> {
        let missing = || BackupError::Refused("this gateway cannot take backups".to_owned());
        self.archiver.get().ok_or_else(missing)
    }
}

#[cfg(test)]
mod tests;
