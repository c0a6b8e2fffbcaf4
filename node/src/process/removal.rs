//! Erases what a voter leaves behind on a removed disk, or on all its disks when the node itself is removed.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_dirs::metadata_keeper::MetadataKeeper;
use cairn_dirs::{data_dirs, erasure};
use cairn_host::Fatal;
use cairn_membership::Member;
use cairn_metadata::Metadata;
use cairn_model::DiskId;
use cairn_world::Clock;
use tokio::task::spawn_blocking;

const LOOK_EVERY: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// The directories of a process with a replica of the metadata.
#[derive(Clone, Debug)]
pub(crate) struct Eraser {
    pub(super) metadata: Arc<Metadata>,
    pub(super) keeper: Arc<MetadataKeeper>,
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
        let mut unerased = self.disks.clone();
        loop {
            clock.next_round(LOOK_EVERY).await;
            let removed = data_dirs::removed_disks(&self.metadata).await;
            let (due, staying): (Vec<_>, Vec<_>) =
                (unerased.iter().cloned()).partition(|(_, disk)| removed.contains(disk));
            for (dir, disk) in due {
                if !self.keeper.vacate(&dir) || !self.move_identity(member, &dir, &staying) {
                    continue;
                }
                let (path, own) = (dir.clone(), self.clone());
                let erase = move || {
                    let mut others = own.keeper.own_dirs();
                    others.retain(|other| *other != path);
                    erasure::erase_disk(&path, disk, &others, own.key_file.as_deref())
                };
                let erased = spawn_blocking(erase).await;
                match erased.unwrap_or_else(|error| Err(Fatal::new("erasure", error))) {
                    Ok(()) => {
                        tracing::info!(dir = %dir.display(), "the metadata and the keys on this removed disk are erased. Its shards stay readable until you wipe the disk");
                        unerased.retain(|(other, _)| *other != dir);
                    }
                    Err(error) => {
                        tracing::error!(%error, "a removed disk still has metadata or keys, and will be tried again");
                        clock.sleep(RETRY_AFTER).await;
                    }
                }
            }
        }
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
            "this node was removed from the cluster. Its metadata and keys are erased, and the process ends. Its shards stay readable until you wipe its disks"
        );
        Ok(())
    }
}
