//! Runs the background work of a replica: the tasks of [`cairn_maintenance`], and those that need the Raft host.
//!
//! | task | what it does |
//! |---|---|
//! | [`secret_keys`] | introduces the master key, encrypts secret keys that are in clear text |
//! | [`clear_text`] | on every voter: replaces the files that contain secret keys in clear text |
//! | [`erasure`] | on every replica: replaces the files that contain deleted data |
//! | [`voters`] | adds and removes voters; the nodes of a cluster start it |

use std::sync::Arc;
use std::time::Duration;

use cairn_maintenance::MaintenanceTasks;
use cairn_maintenance::leader_task::Runner;
use cairn_maintenance::replica::Replica as _;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_rpc::{MetadataError, ShardRoutes};
use tokio::sync::watch;

use crate::service::Metadata;
use secret_keys::SecretKeys;

mod clear_text;
mod erasure;
mod key_copies;
mod secret_keys;
pub mod voters;

pub use cairn_maintenance::{
    garbage, inventory, leases, moves, orders, orphans, placement, removed_disk,
};

/// How often a replica of an older or a new cluster checks whether the feature level has reached the floor.
const FLOOR_CHECK_EVERY: Duration = Duration::from_millis(100);

/// The background work of the metadata leader.
#[derive(Debug)]
pub struct Planner {
    metadata: Arc<Metadata>,
    tasks: MaintenanceTasks,
}

impl Planner {
    /// Creates a planner that proposes entries through `metadata` and calls `disks`.
    #[must_use]
    pub fn new(metadata: Arc<Metadata>, disks: Arc<dyn ShardRoutes>) -> Self {
        *cairn_world::lock(&metadata.disks) = Some(Arc::downgrade(&disks));
        let tasks = MaintenanceTasks::new(metadata.clone(), disks);
        Self { metadata, tasks }
    }

    /// Runs all tasks until `stop` turns true. Steps in progress are abandoned then, as if the process
    /// had been killed, because they may take minutes.
    pub async fn run(self, stop: watch::Receiver<bool>) {
        let Self { metadata, tasks } = self;
        let secret_keys = Runner::new(metadata.clone(), SecretKeys::new(Arc::clone(&metadata)));
        let mut stopping = stop.clone();
        let all = async {
            // The tasks rely on the effects that commands have from the floor on.
            while let Err(error) = reach_floor(&metadata).await {
                tracing::debug!(%error, "the background work waits for the feature level");
                metadata.clock().sleep(FLOOR_CHECK_EVERY).await;
            }
            tokio::join!(
                tasks.run(stop.clone()),
                secret_keys.run(stop.clone()),
                clear_text::run(&metadata, stop.clone()),
                erasure::run(&metadata),
            )
        };
        tokio::select! {
            _ = all => {}
            _ = stopping.wait_for(|stop| *stop) => {}
        }
    }

    /// Ends silent sessions and expired leases, and deletes one page of garbage. Returns whether there was
    /// any.
    ///
    /// # Errors
    /// The metadata service failed. The next call tries again.
    pub async fn round(&mut self) -> Result<bool, MetadataError> {
        self.tasks.round().await
    }

    /// Raises the feature level to the highest one that the builds of all members and gateways know.
    ///
    /// # Errors
    /// The metadata service failed.
    pub async fn raise_level(&mut self) -> Result<(), MetadataError> {
        self.tasks.raise_level().await
    }
}

/// Succeeds once this replica has applied at least [`LEVEL_FLOOR`]. A leader raises a lower level.
///
/// # Errors
/// The level is still lower, or the metadata service failed.
pub async fn reach_floor(metadata: &Metadata) -> Result<(), MetadataError> {
    let is_reached = || {
        let cluster = metadata.cluster_applied();
        cluster.map(|row| row.is_some_and(|row| row.has_level(LEVEL_FLOOR)))
    };
    if !is_reached()? && metadata.leadership().is_some() {
        metadata.raise_level().await?;
    }
    is_reached()?.then_some(()).ok_or_else(|| {
        MetadataError::Unavailable(format!("the feature level is below {LEVEL_FLOOR}"))
    })
}

/// Prepares a new cluster for its first secret key, so that none is ever stored in clear text: raises the feature level
/// and introduces the master key.
///
/// # Errors
/// The metadata service failed, or the master key is missing.
pub async fn secure(metadata: &Arc<Metadata>) -> Result<(), MetadataError> {
    metadata.raise_level().await?;
    if let Some(keys) = metadata.keys().cloned() {
        let established = SecretKeys::new(Arc::clone(metadata)).establish(&keys).await;
        established.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        clear_text::note_check(metadata).await;
    }
    Ok(())
}

#[cfg(test)]
pub(crate) mod audit_tests;
#[cfg(test)]
mod check_tests;
#[cfg(test)]
mod count_tests;
#[cfg(test)]
mod restore_tests;
#[cfg(test)]
mod task_tests;
#[cfg(test)]
mod tests;
