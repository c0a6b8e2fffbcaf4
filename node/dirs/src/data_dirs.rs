//! Opens and closes the storage of a process in its data directories.
//!
//! ```text
//!   first directory    metadata/   journal, ordered stores, snapshots; a server also keeps the journal and the
//!                                  snapshots in the next two directories
//!   every directory    shards/     segments        index/   an index of the segments, which can be rebuilt
//! ```
//!
//! `--metadata-dir` and `--index-dir` name other places, see `fast_dirs`.

mod index_dirs;
mod metadata_dirs;
mod shard_dirs;

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_host::Fatal;
use cairn_host::files::{self, PRIVATE};
use cairn_metadata::planner::placement::disk_id;
use cairn_metadata::raft::{RaftHost, RaftSettings, RaftTransport};
use cairn_metadata::{Machine, Metadata};
use cairn_model::capacity::Preset;
use cairn_model::{DiskId, NodeId, limits};
use cairn_placement::survival::{Part, Survival};
use cairn_state::query;
use cairn_storage_node::{
    Settings as StorageSettings, StorageNode, VolumeIdentity, restore_identity,
};
use cairn_world::real::RealDisk;
use cairn_world::{Disk, Space};

use crate::budget::ProcessBudget;
use crate::first_placement::default_coding;
use crate::identity::{Directories, node_dir};
use crate::layout::{INDEX, METADATA, SHARDS};
use crate::metadata_files::StoreGenerations;
use crate::node_disks::NodeDisks;
use crate::world::World;

pub use metadata_dirs::{MetadataDirs, OpenMirror, metadata_in};
pub use shard_dirs::storage_node;

/// Rebuilds the lost identities of disks that no index confirms, but that the metadata knows. Returns whether there are
/// disks that can be opened now.
pub fn restore_identities(directories: &Directories, host: &RaftHost) -> bool {
    let cluster = query::cluster_row(host.stale_view().as_ref());
    let rows = cluster.ok().flatten().unwrap_or_default().disks.into_iter();
    let own = rows.filter(|row| row.node == directories.node.0);
    let known: Vec<DiskId> = own
        .filter_map(|row| row.disk.as_ref().try_into().ok().map(DiskId))
        .collect();
    let restore = |shards: &PathBuf| {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(shards)?);
        restore_identity(&disk, directories.cluster, directories.node, &known)
    };
    let folders = directories.paths.iter().map(|dir| dir.join(SHARDS));
    let lost = folders.filter(|shards| VolumeIdentity::read(shards).is_none());
    // The reason for a failure was logged when the disk could not be opened.
    lost.filter(|shards| matches!(restore(shards), Ok(true)))
        .count()
        > 0
}

/// The disks of a node, as far as this replica has applied the log. Returns `None` if the rows cannot be read.
pub async fn node_disks(metadata: &Metadata, node: NodeId) -> Option<NodeDisks> {
    let nodes = metadata.members_applied().await?.nodes;
    let cluster = query::cluster_row(metadata.host().stale_view().as_ref()).ok()??;
    let row = nodes.into_iter().find(|row| row.node == node.0);
    let removed = row.map_or(cluster.left_disks, |row| row.left_disks);
    let members = cluster.disks.iter().filter(|row| row.node == node.0);
    Some(NodeDisks {
        members: members.filter_map(|row| disk_id(&row.disk)).collect(),
        removed: removed.iter().filter_map(disk_id).collect(),
    })
}

/// What directories contain that a server may get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreIn {
    /// No store. A server would create one that survives this.
    Nothing(Box<Survival>),
    /// The store of a server, which also had these directories.
    Server(Vec<PathBuf>),
}

/// Finds out what `dirs` contain. Returns `None` for the directories of a storage node or a gateway, and for none.
#[must_use]
pub fn store_in(dirs: &[PathBuf]) -> Option<StoreIn> {
    let is_no_server = |dir: &PathBuf| {
        node_dir::is_node_dir(dir)
            && !matches!(node_dir::NodeDir::open(dir), Ok(Some(found)) if found.is_server())
    };
    if dirs.is_empty() || dirs.iter().any(is_no_server) {
        return None;
    }
    // A first start that failed leaves identities, and the next one can still choose the coding.
    let founded = |dir: &PathBuf| {
        let found = Directories::existing(dir).ok()?;
        found.is_founded().then_some(found)
    };
    if let Some(store) = dirs.iter().find_map(founded) {
        let store = Directories {
            paths: dirs.to_vec(),
            ..store
        };
        let named: Vec<&Path> = dirs.iter().map(PathBuf::as_path).collect();
        return Some(StoreIn::Server(store.missing(&named)));
    }
    let coding = default_coding(dirs.len()).ok()?;
    let store = Survival::whole(coding, Part::Directory, dirs.len(), 1);
    Some(StoreIn::Nothing(Box::new(store)))
}

/// Whether a running process uses the shards of a data directory. The copy of a directory has the address of the
/// original's process.
#[must_use]
pub fn is_in_use(dir: &Path) -> bool {
    files::is_locked(&dir.join(SHARDS).join("lock"))
}

/// The settings for segments, where the smallest file system has `smallest` bytes.
#[must_use]
pub fn settings(smallest: u64, keep_free: u8) -> StorageSettings {
    StorageSettings {
        segment_len: segment_len(smallest),
        keep_free,
        metadata_folders: &[METADATA, INDEX],
        ..StorageSettings::default()
    }
}

/// The settings for the segments of a running process, whose smallest file system has this space.
fn settings_for(preset: Preset, smallest: Space, keep_free: u8) -> StorageSettings {
    let usual = settings(smallest.total, keep_free);
    match preset {
        Preset::Production => usual,
        // The disks of laptops and CI runners are often nearly full. A segment still has room for a usual chunk.
        Preset::Development => StorageSettings {
            segment_len: (smallest.free / 8 / limits::MIB * limits::MIB).clamp(
                limits::CHUNK_LEN_DEFAULT + 2 * limits::MIB,
                usual.segment_len,
            ),
            headroom_max: (smallest.free / 8).max(16 * limits::MIB),
            preallocates: false,
            ..usual
        },
    }
}

/// The length of a segment: a sixteenth of the disk, but at least room for the longest chunk and at most the default.
/// Two segments stay free for deletes and repair, so on a small disk they must be short.
fn segment_len(disk: u64) -> u64 {
    let longest = StorageSettings::default().segment_len;
    let shortest = limits::CHUNK_LEN_MAX + 8 * limits::MIB;
    (disk / 16 / limits::MIB * limits::MIB).clamp(shortest, longest)
}

/// Takes snapshots less often on large disks, because each one copies tables that merges would soon have replaced. The
/// journal then has about 256 MiB, all of which a start reads. While its files take less than a 64th of the disk, it
/// keeps them, and grows with the store up to `factor_max` times.
fn space_out_snapshots(settings: &mut RaftSettings, disk: u64, factor_max: usize) {
    const MOST: u64 = 2;
    let times = (disk / 256 / (128 * limits::MIB)).clamp(1, MOST);
    settings.snapshot_segments *= usize::try_from(times).unwrap_or(1);
    settings.snapshot_entries *= times;
    // The log goes on growing while a checkpoint is made.
    let files = settings.snapshot_segments * 5 / 4;
    let fitting = disk / 64 / (files as u64 * settings.journal.segment_len);
    if fitting > 0 {
        settings.journal.segments_kept = files;
        settings.log_factor_max =
            usize::try_from(fitting).map_or(factor_max, |fitting| fitting.min(factor_max));
    }
}

/// Opens a metadata replica. The caller decides whether it may be empty.
pub(crate) async fn raft_host(
    place: &MetadataDirs,
    keep_free: u8,
    budget: ProcessBudget,
    mut settings: RaftSettings,
    world: &World,
    transport: Arc<dyn RaftTransport>,
) -> Result<RaftHost, cairn_metadata::raft::OpenError> {
    let disk = Arc::clone(&place.disk);
    let space = disk.space()?;
    if budget.preset == Preset::Development {
        // Longer files would take most of a small disk.
        settings.journal.segment_len = settings.journal.first_segment_len;
    }
    space_out_snapshots(&mut settings, space.total, budget.log_factor_max());
    settings.keep_free = settings_for(budget.preset, space, keep_free).metadata_room(space.total);
    settings.journal.cache_len = settings.journal.cache_len.min(budget.metadata_cache());
    settings.restore_dir = files::shell_word(&place.restore_dir);
    let stores = Arc::new(StoreGenerations {
        dir: place.source.join(METADATA),
        budget,
        reads: place.mirror().reads,
    });
    let machine = Box::new(Machine);
    let (clock, entropy) = (Arc::clone(&world.clock), Arc::clone(&world.entropy));
    let opened = RaftHost::open(settings, disk, clock, entropy, stores, machine, transport);
    let host = opened.await?;
    place.remove_unused_stores();
    Ok(host)
}

/// The usable disks in the order of the directories.
pub fn disks(node: &StorageNode) -> Vec<DiskId> {
    let found = node.disks().into_iter();
    found.filter_map(|status| status.disk).collect()
}

/// Closes the metadata and the segments, so that the next start does not have to recover them.
pub async fn close(host: Option<&RaftHost>, node: Arc<StorageNode>) -> Result<(), Fatal> {
    let metadata = async {
        match host {
            Some(host) => host.shutdown().await,
            None => Ok(()),
        }
    };
    let (metadata, closed) = tokio::join!(metadata, node.shut_down());
    metadata.map_err(|error| Fatal::new("metadata", error))?;
    closed.map_err(|error| Fatal::new("storage", error))
}

/// Creates a directory that only its owner can access. Restricts the permissions of an existing one.
fn made(dir: &Path) -> Result<&Path, Fatal> {
    files::create_dir(dir)?;
    let metadata = dir.metadata();
    let metadata = metadata.map_err(|error| Fatal::new(dir.display(), error))?;
    let mode = metadata.permissions().mode();
    if mode & 0o077 != 0 {
        let private = std::fs::Permissions::from_mode(PRIVATE);
        if let Err(error) = std::fs::set_permissions(dir, private) {
            tracing::warn!(dir = %dir.display(), %error, "the permissions of this directory could not be restricted, so other users of this machine may read it");
        }
    }
    Ok(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_journal_may_be_a_256th_of_its_disk_within_bounds() {
        let usual = RaftSettings::new([0; 16], 1);
        for (disk, times, factor) in [(0, 1, 1), (16, 1, 1), (64, 2, 3), (16_384, 2, 4)] {
            let mut settings = usual.clone();
            space_out_snapshots(&mut settings, disk * limits::GIB, 4);
            assert_eq!(settings.log_factor_max, factor, "{disk} GiB");
            let segments = usual.snapshot_segments * usize::try_from(times).unwrap();
            assert_eq!(settings.snapshot_segments, segments, "{disk} GiB");
            assert_eq!(settings.snapshot_entries, usual.snapshot_entries * times);
        }
    }

    #[test]
    fn directories_are_made_private() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("metadata");
        let mode = || dir.metadata().unwrap().permissions().mode() & 0o777;
        made(&dir).unwrap();
        assert_eq!(mode(), PRIVATE);
        std::fs::set_permissions(&dir, std::fs::Permissions::from_mode(0o755)).unwrap();
        made(&dir).unwrap();
        assert_eq!(mode(), PRIVATE);
    }

    #[test]
    fn segments_follow_the_disk_within_bounds() {
        assert_eq!(segment_len(1_000 * limits::MIB), 72 * limits::MIB);
        assert_eq!(segment_len(2 * limits::GIB), 128 * limits::MIB);
        assert_eq!(segment_len(4_096 * limits::GIB), 256 * limits::MIB);
        for keep_free in [0, 50] {
            assert_eq!(settings(0, keep_free).check(), Ok(()));
            assert_eq!(settings(1_999_999_999, keep_free).check(), Ok(()));
        }
    }
}
