//! Lets the operations of a simulated disk take simulated time.
//!
//! Threads cannot block in simulated time, and with [`Drive::Inline`](crate::Drive::Inline) every operation is done at
//! once. So the caller waits afterwards, for as long as a model of the disk says.

use std::sync::Arc;

use cairn_model::DiskId;
use cairn_rpc::ShardError;
use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{OpenDisk, StorageNode};

/// A model of the time that a disk needs.
pub trait DiskTiming: std::fmt::Debug + Send + Sync {
    /// Returns a future that lasts as long as the operations that the disk was given since the last call.
    fn elapse(&self) -> BoxFuture<'static, ()>;
}

/// The timing of a disk without threads.
#[derive(Debug)]
pub(super) struct InlineTiming {
    model: Arc<dyn DiskTiming>,
    /// One permit for each reader thread that the disk would have.
    readers: Semaphore,
}

impl StorageNode {
    /// Makes calls for a disk last as long as `model` says. This is for simulations.
    ///
    /// # Errors
    /// `NotMine`; `Refused` if the disk has threads or a model already.
    pub fn set_timing(&self, disk: DiskId, model: Arc<dyn DiskTiming>) -> Result<(), ShardError> {
        let disk = self.disk(disk)?;
        if disk.threads.is_some() {
            return Err(ShardError::Refused("a disk with threads takes real time"));
        }
        let readers = Semaphore::new(disk.volume.settings.readers);
        let outcome = disk.timing.set(InlineTiming { model, readers });
        outcome.map_err(|_| ShardError::Refused("the disk has a model already"))
    }
}

impl OpenDisk {
    /// Waits for the time that the model of the disk gives to the last operations, if there is one.
    pub(super) async fn elapse(&self) {
        if let Some(timing) = self.timing.get() {
            timing.model.elapse().await;
        }
    }

    /// Waits until a modelled disk would have a free reader thread.
    pub(super) async fn modelled_reader(&self) -> Option<SemaphorePermit<'_>> {
        self.timing.get()?.readers.acquire().await.ok()
    }
}
