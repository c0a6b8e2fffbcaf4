//! The generation fence: a node permanently refuses writes and deletes of older generations.
//!
//! ```text
//!   a newer generation is announced ──> refused from now on ──> recorded on every disk ──> rows updated
//!                                                                      └─> heartbeats report the fence
//! ```
//!
//! A restore from a backup abandons the history after the backup and begins a new generation.
//! Gateways of the abandoned history may continue to run. A fenced node gives them no receipts, not
//! even after a restart, so they cannot acknowledge an upload that needs this node. Neither can a
//! deposed leader of that history, or one of its delayed messages, delete anything here.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use cairn_model::planted::{Bug, planted};
use cairn_rpc::ShardError;

use super::{PartitionUpdate, StorageNode};
use crate::volume::Volume;

/// A disk that takes longer to record the fence does not hold up the partition table of the others.
const FENCE_WITHIN: Duration = Duration::from_secs(10);

/// Refuses a write or delete of a generation before the fence.
pub(super) fn check(fence: &AtomicU16, generation: u16) -> Result<(), ShardError> {
    if generation < fence.load(Ordering::SeqCst) {
        return Err(ShardError::Refused("the generation is fenced"));
    }
    Ok(())
}

impl StorageNode {
    /// Applies an update of the partition table. If it brings a newer generation, the node first
    /// raises the fence on every disk.
    ///
    /// # Errors
    /// `Refused` if the rows are no valid partition table; otherwise the error of the first disk
    /// that could not record the fence. In that case the rows are updated, and the node refuses the
    /// older generations until it is restarted.
    pub async fn apply_update(&self, update: &PartitionUpdate) -> Result<(), ShardError> {
        let fenced = self.fence_generation(update.generation).await;
        self.update_partitions(update)?;
        fenced
    }

    /// Raises the fence: writes of generations before `generation` are refused from now on, and
    /// every disk records this durably. The fence never falls.
    ///
    /// # Errors
    /// The error of the first disk that could not record the fence. The node still refuses the
    /// older generations until it is restarted.
    pub async fn fence_generation(&self, generation: u16) -> Result<(), ShardError> {
        self.refuse_before(generation);
        let mut outcome = Ok(());
        // A disk that is closed or hangs now gets the fence with a later update.
        for slot in self.slots() {
            let Ok(disk) = slot.open_disk() else {
                continue;
            };
            if disk.volume.fenced() >= generation
                || slot.activity.evidence().waited() >= FENCE_WITHIN / 2
            {
                continue;
            }
            let record = async {
                // The check after a restore relies on what it finds on a fenced disk.
                disk.await_releases().await;
                disk.on_reader(move |volume| volume.fence(generation)).await
            };
            let is_late = async { self.clock.sleep(FENCE_WITHIN).await };
            let noted = tokio::select! {
                biased;
                noted = record => noted,
                () = is_late => Err(ShardError::Unavailable("a disk has not recorded the fence in time".to_owned())),
            };
            outcome = outcome.and(noted);
        }
        outcome
    }

    /// The node refuses writes of generations before `generation` from now on.
    fn refuse_before(&self, generation: u16) {
        if !planted(Bug::FenceForgotten) {
            self.generation.fetch_max(generation, Ordering::SeqCst);
        }
    }

    /// Applies the fence that a disk has recorded to the whole node.
    pub(super) fn keep_fence(&self, volume: &Arc<Volume>) {
        self.generation.fetch_max(volume.fenced(), Ordering::SeqCst);
    }
}
