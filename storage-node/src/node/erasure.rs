//! Erases deleted data on request, and reports where some may be left.

use std::time::Duration;

use cairn_boxed::boxed;
use futures_util::future::join_all;

use super::StorageNode;
use super::reopen::DiskSlot;
use crate::background::Progress;
use crate::settings::Drive;

/// How often the result of a pass is looked for.
const OUTCOME_POLL: Duration = Duration::from_millis(50);

/// A directory whose segments may still hold deleted data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unerased {
    /// The data directory. It is empty in simulation.
    pub directory: String,
    /// Why the data is still there.
    pub reason: UnerasedReason,
}

/// Why deleted data has not been erased.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnerasedReason {
    /// The work continues in the background.
    #[error("the erasure is still in progress")]
    InProgress,
    /// The disk has failed, hangs, or is read-only or not open.
    #[error("the disk cannot be written: {0}")]
    Disk(String),
    /// The number of segments that were left alone.
    #[error("{0} of the segment files are damaged or inaccessible")]
    Segments(usize),
}

impl StorageNode {
    /// Erases all records that are deleted or torn by now, and waits up to `patience` for that. Returns the directories
    /// that are not done. The work continues if the future is dropped.
    #[boxed]
    pub async fn erase_now(&self, patience: Duration) -> Vec<Unerased> {
        let deadline = self.clock.monotonic().saturating_add(patience);
        let slots = self.slots();
        // A directory of an earlier start does not count. Only the metadata knows whether its disk was removed.
        let unopened = self.left_out();
        let outcomes = join_all(slots.iter().map(|slot| slot.erase(deadline))).await;
        let open = slots
            .iter()
            .zip(outcomes)
            .filter_map(|(slot, outcome)| Some((slot.directory.clone(), outcome.err()?)));
        let unopened = unopened
            .into_iter()
            .map(|(directory, why)| (directory, UnerasedReason::Disk(why)));
        open.chain(unopened)
            .map(|(directory, reason)| Unerased { directory, reason })
            .collect()
    }
}

impl DiskSlot {
    async fn erase(&self, deadline: Duration) -> Result<(), UnerasedReason> {
        let unwritable = |error: cairn_rpc::ShardError| UnerasedReason::Disk(error.to_string());
        let disk = self.open_disk().map_err(unwritable)?;
        let request = disk.maintenance.erase_watch.request();
        loop {
            if disk.volume.settings.drive == Drive::Inline {
                while let Progress::Worked(_) = disk.maintenance.step() {}
            }
            disk.volume.check().map_err(unwritable)?;
            match disk.maintenance.erase_watch.outcome(request) {
                Some(0) => return Ok(()),
                Some(skipped) => return Err(UnerasedReason::Segments(skipped)),
                None if self.clock.monotonic() >= deadline => {
                    return Err(UnerasedReason::InProgress);
                }
                None => self.clock.sleep(OUTCOME_POLL).await,
            }
        }
    }
}
