//! Erases what a voter leaves behind on a removed disk, or on all its disks when the node itself is removed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_dirs::metadata_keeper::MetadataKeeper;
use cairn_dirs::world::World;
use cairn_dirs::{data_dirs, dir_probe, erasure};
use cairn_host::Fatal;
use cairn_membership::Member;
use cairn_metadata::Metadata;
use cairn_metadata::planner::removed_disk;
use cairn_model::DiskId;
use cairn_rpc::ShardRoutes;
use cairn_storage_node::StorageNode;
use cairn_world::{Clock, DiskErasure, lock};
use tokio::task::spawn_blocking;

use super::standalone::OwnDisks;

const LOOK_EVERY: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// The failure of the last attempt to erase one part of a disk.
#[derive(Default)]
struct Obstacle {
    why: Option<String>,
    retry_at: Duration,
}

impl Obstacle {
    /// Makes another attempt, unless the last one has failed recently.
    async fn retry(&mut self, attempt: impl Future<Output = Result<(), Fatal>>, clock: &dyn Clock) {
        if clock.monotonic() < self.retry_at {
            return;
        }
        let why = attempt.await.err().map(|error| error.to_string());
        if let Some(error) = &why {
            self.retry_at = clock.monotonic() + RETRY_AFTER;
            if why != self.why {
                tracing::warn!(
                    error,
                    "a removed disk is not erased, and will be tried again"
                );
            }
        }
        self.why = why;
    }
}

/// The directories of a process with a replica of the metadata.
#[derive(Clone, Debug)]
pub(crate) struct Eraser {
    pub(super) metadata: Arc<Metadata>,
    pub(super) keeper: Arc<MetadataKeeper>,
    pub(super) storage: Arc<StorageNode>,
    pub(super) world: World,
    /// The data directories, each with its disk.
    pub(super) disks: Vec<(PathBuf, DiskId)>,
    /// The value of `--master-key-file`.
    pub(super) key_file: Option<PathBuf>,
}

impl Eraser {
    /// Erases the directory of each disk whose removal this replica has applied. `member` is the process in its cluster.
    pub(crate) async fn erase_removed_disks(
        &self,
        member: Option<&Member>,
        clock: &dyn Clock,
    ) -> Infallible {
        for (_, disk) in &self.disks {
            self.report(*disk, |_| {});
        }
        let mut recorded = None;
        let mut obstacles: BTreeMap<DiskId, [Obstacle; 2]> = BTreeMap::new();
        loop {
            clock.next_round(LOOK_EVERY).await;
            let Some(disks) = data_dirs::node_disks(&self.metadata, self.storage.id()).await else {
                continue;
            };
            if recorded.replace(disks.clone()).as_ref() != Some(&disks) {
                let (own, disks) = (self.clone(), disks.clone());
                let record = move || {
                    let mut dirs = own.disks.clone();
                    dirs.retain(|(dir, disk)| {
                        !dir_probe::is_hung(dir) && erasure::disk_in(dir) == Some(*disk)
                    });
                    // A removed disk must stop counting itself before the others stop counting it.
                    dirs.sort_by_key(|(_, disk)| !disks.removed.contains(disk));
                    for (dir, disk) in dirs {
                        disks.record(&dir);
                        if !disks.removed.contains(&disk) {
                            erasure::unmark(&dir);
                        }
                    }
                };
                // The outcome is logged.
                let _ = spawn_blocking(record).await;
            }
            let (due, staying): (Vec<_>, Vec<_>) =
                (self.disks.iter().cloned()).partition(|(_, disk)| disks.removed.contains(disk));
            for (dir, disk) in due {
                let done = self.report(disk, |_| {});
                // Shards that have to be kept do not delay the erasure of the keys, or the other way round.
                let [secrets, shards] = obstacles.entry(disk).or_default();
                if !done.are_secrets_erased {
                    secrets
                        .retry(self.advance_secrets(member, &dir, disk, &staying), clock)
                        .await;
                }
                if !done.are_shards_erased {
                    shards
                        .retry(self.erase_shards(member, &dir, disk), clock)
                        .await;
                }
                let why = shards.why.clone().or_else(|| secrets.why.clone());
                self.report(disk, |erasure| erasure.obstacle = why);
            }
        }
    }

    /// Changes what this process reports about a disk, and returns the result.
    fn report(&self, disk: DiskId, change: impl FnOnce(&mut DiskErasure)) -> DiskErasure {
        let mut erasures = lock(&self.world.health.erasures);
        let erasure = erasures.entry(disk).or_default();
        change(erasure);
        erasure.clone()
    }

    /// Erases the metadata and the keys on a removed disk, once the other directories have them.
    async fn advance_secrets(
        &self,
        member: Option<&Member>,
        dir: &Path,
        disk: DiskId,
        staying: &[(PathBuf, DiskId)],
    ) -> Result<(), Fatal> {
        if !self.keeper.vacate(dir) || !self.move_identity(member, dir, staying) {
            if staying.is_empty() || !self.keeper.has_staying_dir() {
                let why = "it has the last copy of the node's metadata and keys, which `cairn admin node remove` erases";
                return Err(Fatal::new(dir.display(), why));
            }
            return Ok(());
        }
        let (path, own) = (dir.to_path_buf(), self.clone());
        let erase = move || {
            let mut others = own.keeper.own_dirs();
            others.retain(|other| *other != path);
            erasure::erase_secrets(&path, disk, &others, own.key_file.as_deref())
        };
        spawn_blocking(erase)
            .await
            .map_err(|error| Fatal::new(dir.display(), error))??;
        self.report(disk, |erasure| erasure.are_secrets_erased = true);
        tracing::info!(dir = %dir.display(), "the metadata and the keys on this removed disk are erased");
        Ok(())
    }

    async fn erase_shards(
        &self,
        member: Option<&Member>,
        dir: &Path,
        disk: DiskId,
    ) -> Result<(), Fatal> {
        let (node, clock) = (Arc::clone(&self.storage), Arc::clone(&self.world.clock));
        let routes: Box<dyn ShardRoutes> = match member {
            Some(member) => Box::new(member.peers.disks(Some(node))),
            None => Box::new(OwnDisks { node, clock }),
        };
        let (metadata, storage) = (self.metadata.as_ref(), self.storage.as_ref());
        let checked = removed_disk::check_unneeded(metadata, routes.as_ref(), storage, disk).await;
        checked.map_err(|reason| Fatal::new(dir.display(), reason))?;
        storage
            .retire(disk)
            .await
            .map_err(|error| Fatal::new(dir.display(), error))?;
        let path = dir.to_path_buf();
        let erased = spawn_blocking(move || erasure::erase_shards(&path, disk)).await;
        erased.map_err(|error| Fatal::new(dir.display(), error))??;
        self.report(disk, |erasure| erasure.are_shards_erased = true);
        tracing::info!(dir = %dir.display(), "the shards on this removed disk are erased");
        Ok(())
    }

    /// Moves the identity of a member to the disks that stay. Returns whether the member can do without `dir`.
    fn move_identity(
        &self,
        member: Option<&Member>,
        dir: &Path,
        staying: &[(PathBuf, DiskId)],
    ) -> bool {
        let mut others: Vec<PathBuf> = staying.iter().map(|(dir, _)| dir.clone()).collect();
        // `cairn restore` needs the identity and the metadata in one directory.
        others.sort_by_key(|dir| !self.keeper.has_copy(dir));
        member.is_none_or(|member| member.node_dir(|node_dir| node_dir.leave(dir, &others)))
    }

    /// Erases all directories of a node that was removed. Its metadata must be closed.
    pub(super) fn erase_node(&self) -> Result<(), Fatal> {
        erasure::erase_node(&self.keeper.own_dirs(), self.key_file.as_deref())?;
        tracing::warn!(
            "this node was removed from the cluster. Its metadata and keys are erased, and the process ends. Wipe each disk whose directory lacks the file cairn-erased"
        );
        Ok(())
    }
}
