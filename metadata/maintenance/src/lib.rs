//! The background work of the metadata leader: repair, rebalancing and garbage collection. This crate does not know
//! Raft, and reaches the metadata through a [`Replica`].
//!
//! Each task runs in a loop of its own ([`leader_task`]), so that a slow one holds up no other. The
//! tasks read the metadata and call the storage nodes; what to do is decided by pure functions
//! ([`garbage`], [`leases`], [`orphans`], [`placement`], [`moves`], [`orders`]), and every change is a
//! command that the state machine checks again.
//!
//! | task | what it does |
//! |---|---|
//! | [`maintenance`] | ends leases and silent sessions, deletes garbage, places the first table, raises the level |
//! | [`repair`] | rebuilds missing shards, moves shards between disks, empties disks that have failed or are silent |
//! | [`release_slots`] | deletes the shards of moved slots from their old disks |
//! | [`index_chunks`] | adds the chunks of an older store to the index by incarnation |
//! | [`weigh_disks`] | stores the usable room of the disks |
//! | [`pool_upkeep`] | stores the kinds of disks, and drops the tables of old codings |
//! | [`find_orphans`] | finds shards on disks that no chunk row names |
//! | [`recheck_disks`] | finds shards that a disk lost in a crash |
//! | [`count_objects`] | counts the objects of buckets that are older than the usage counters |
//! | [`site_upkeep`] | purges the tombstones of a site, and completes the sums of its buckets |
//! | [`trim_changes`] | deletes old changes from the change log |
//! | [`expire_tokens`] | deletes the records of commits that can no longer be repeated |
//! | [`delete_keys`] | deletes encryption keys at their scheduled time |
//! | [`metadata_audit`] | on every voter: counts all rows once a day and reports discrepancies |
//! | [`unfreeze_deletion`] | after a restore: checks all rows and disks, then allows deletion again |
//! | [`successors`] | after a restore: adopts chunks that were recoded after the backup |
//!
//! The tasks that compare disks with rows do so by a [`disk_walk`], and keep their positions in a [`check_ledger`].

use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::{MetadataError, ShardRoutes};
use tokio::sync::watch;

use count_objects::CountObjects;
use delete_keys::DeleteKeys;
use expire_tokens::TokenExpiry;
use find_orphans::{FindOrphans, MissedDeletes};
use index_chunks::IndexChunks;
use leader_task::{LeaderTask, Runner};
use maintenance::Maintenance;
use metadata_audit::MetadataAudit;
use pool_upkeep::PoolUpkeep;
use recheck_disks::RecheckDisks;
use release_slots::ReleaseSlots;
use repair::{Repair, RepairReplica};
use replica::Replica;
use site_upkeep::SiteUpkeep;
use successors::LateSuccessors;
use trim_changes::TrimChanges;
use unfreeze_deletion::UnfreezeDeletion;
use weigh_disks::WeighDisks;

mod absence;
pub mod backup_holds;
mod batches;
pub mod check_ledger;
pub mod coding_plan;
pub mod count_objects;
mod delete_keys;
pub mod disk_health;
pub mod disk_walk;
mod expire_tokens;
pub mod find_orphans;
pub mod garbage;
mod index_chunks;
pub mod inventory;
pub mod leader_task;
pub mod leases;
pub mod level;
pub mod maintenance;
pub mod metadata_audit;
pub mod moves;
pub mod orders;
pub mod orphans;
pub mod pace;
mod passes;
pub mod placement;
mod pool_upkeep;
mod protection;
mod purge_search;
mod rebuilder;
pub mod recheck_disks;
pub mod recoding_room;
mod recoding_state;
mod release_slots;
pub mod removed_disk;
pub mod repair;
pub mod repair_obstacle;
mod repair_rate;
pub mod repair_state;
pub mod replica;
mod site_upkeep;
mod slot_sizes;
pub mod stop_check;
mod strays;
mod successors;
mod trim_changes;
pub mod unfreeze_deletion;
mod verified;
mod weigh_disks;

/// Longest wait for an answer of a disk. The task that calls it waits too.
pub const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// The background work of the metadata leader.
pub struct MaintenanceTasks {
    metadata: Arc<dyn Replica>,
    disks: Arc<dyn ShardRoutes>,
    maintenance: Maintenance,
    /// What [`Maintenance`] notes for [`FindOrphans`].
    missed: Arc<MissedDeletes>,
}

impl std::fmt::Debug for MaintenanceTasks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MaintenanceTasks").finish_non_exhaustive()
    }
}

impl MaintenanceTasks {
    /// Creates a planner that proposes entries through `metadata` and calls `disks`.
    #[must_use]
    pub fn new(metadata: Arc<dyn Replica>, disks: Arc<dyn ShardRoutes>) -> Self {
        let missed = Arc::default();
        let (service, routes) = (Arc::clone(&metadata), Arc::clone(&disks));
        Self {
            maintenance: Maintenance::new(service, routes, Arc::clone(&missed)),
            metadata,
            disks,
            missed,
        }
    }

    /// Runs all tasks until `stop` turns true. Steps in progress are abandoned then, as if the process
    /// had been killed, because they may take minutes.
    pub async fn run(self, stop: watch::Receiver<bool>) {
        let orphans = self.find_orphans();
        let Self {
            metadata, disks, ..
        } = self;
        let service: Arc<dyn RepairReplica> = Arc::clone(&metadata) as _;
        let clock = Arc::clone(metadata.clock());
        let release =
            ReleaseSlots::new(Arc::clone(&service), Arc::clone(&disks), Arc::clone(&clock));
        let repair = Repair::new(service, Arc::clone(&disks), clock);
        let audit = MetadataAudit::new(Arc::clone(&metadata));
        let unfreeze = UnfreezeDeletion::new(Arc::clone(&metadata), Arc::clone(&disks));
        let successors = LateSuccessors::new(Arc::clone(&metadata), Arc::clone(&disks));
        let recheck = RecheckDisks::new(Arc::clone(&metadata), disks);
        let count = CountObjects::new(Arc::clone(&metadata));
        let trim = TrimChanges::new(Arc::clone(&metadata));
        let keys = DeleteKeys::new(Arc::clone(&metadata));
        let mut stopping = stop.clone();
        let all = async {
            tokio::join!(
                run(&metadata, &stop, self.maintenance),
                run(&metadata, &stop, recheck),
                run(&metadata, &stop, audit),
                run(&metadata, &stop, unfreeze),
                run(&metadata, &stop, successors),
                run(&metadata, &stop, orphans),
                run(&metadata, &stop, repair),
                run(&metadata, &stop, release),
                run(&metadata, &stop, IndexChunks(Arc::clone(&metadata))),
                run(&metadata, &stop, count),
                run(&metadata, &stop, trim),
                run(&metadata, &stop, TokenExpiry::new(Arc::clone(&metadata))),
                run(&metadata, &stop, WeighDisks::new(Arc::clone(&metadata))),
                run(&metadata, &stop, PoolUpkeep::new(Arc::clone(&metadata))),
                run(&metadata, &stop, keys),
                run(&metadata, &stop, SiteUpkeep(Arc::clone(&metadata))),
            )
        };
        tokio::select! {
            _ = all => {}
            _ = stopping.wait_for(|stop| *stop) => {}
        }
    }

    /// Creates the search for orphans, which skips the disks that failed to delete.
    #[must_use]
    pub fn find_orphans(&self) -> FindOrphans {
        let (metadata, disks) = (Arc::clone(&self.metadata), Arc::clone(&self.disks));
        FindOrphans::new(metadata, disks, Arc::clone(&self.missed))
    }

    /// Ends silent sessions and expired leases, and deletes one page of garbage. Returns whether there was
    /// any.
    ///
    /// # Errors
    /// The metadata service failed. The next call tries again.
    pub async fn round(&mut self) -> Result<bool, MetadataError> {
        self.maintenance.round().await
    }

    /// Raises the feature level to the highest one that the builds of all members and gateways know.
    ///
    /// # Errors
    /// The metadata service failed.
    pub async fn raise_level(&mut self) -> Result<(), MetadataError> {
        self.maintenance.raise_level().await
    }
}

async fn run<T: LeaderTask>(metadata: &Arc<dyn Replica>, stop: &watch::Receiver<bool>, task: T) {
    let runner = Runner::new(Arc::clone(metadata), task);
    runner.run(stop.clone()).await;
}

#[cfg(test)]
mod pool_tests;
