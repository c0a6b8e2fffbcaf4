//! Restores a complete backup over the disks of its own store. The rows replace the metadata like those of a metadata
//! backup, and `refill` adds the chunks that the disks lack.

use std::path::{Path, PathBuf};

use cairn_archive::Connection;
use cairn_dirs::identity::{self, Directories};
use cairn_dirs::layout::SHARDS;
use cairn_dirs::world::World;
use cairn_dirs::{file_permissions, master_key};
use cairn_host::Fatal;
use cairn_keys::MasterKey;
use cairn_state::keyspace::cluster::ClusterRow;
use cairn_state::keyspace::node::NodeKey;
use cairn_storage_node::VolumeIdentity;
use cairn_store::{Batch, OrderedStore};
use cairn_wire::metadata::Role;

use super::backup_target::{BackupRows, own_identity};
use super::complete::rows::{BackupJobs, failed, get};
use super::complete::source::{Disks, Source};
use super::complete::{RestoreOutput, begin_voter, destination};
use super::{Clock, RestoredBackup, Stopped, UNPACKED, is_member, refill, replace_metadata};

pub use super::refill::Refilled;

/// The prefix of the rows of Raft, which the new voter writes itself.
const RAFT_ROWS: u8 = 0x00;

/// What to restore, and where to.
#[derive(Debug)]
pub struct InPlaceSettings {
    /// The target of the backups, and the master key.
    pub connection: Connection,
    /// The backup, unless it is the newest one.
    pub backup: Option<String>,
    /// The data directory that gets the metadata.
    pub dir: PathBuf,
    /// The lowest generation that the store may get.
    pub generation: u16,
    /// What is known of the clock.
    pub clock: Clock,
}

/// The generated master key in any directory of the server that has `dir`.
#[must_use]
pub fn kept_key(dir: &Path) -> Option<MasterKey> {
    let dirs = identity::with_siblings(dir);
    let mut keys = dirs.iter().filter_map(|dir| master_key::read(dir).ok()?);
    keys.find(|key| master_key::check(Some(key), &dirs, None).is_ok())
}

/// Runs the restore, which deletes nothing and is safe to interrupt. It copies no chunks if it cannot find all disks of the
/// store: in a cluster, and in a directory that was moved without the others.
///
/// # Errors
/// The backup cannot be read or does not fit the directory, whose metadata is unchanged then.
pub async fn restore(
    settings: &InPlaceSettings,
    output: &dyn RestoreOutput,
) -> Result<(RestoredBackup, Option<Refilled>), Fatal> {
    let (dir, connection, world) = (settings.dir.as_path(), &settings.connection, World::real());
    file_permissions::check(&[dir.to_path_buf()])?;
    let id = settings.backup.as_deref();
    let source = Source::open(connection, id, Disks::Own, world.clock.as_ref(), output).await?;
    source.check_clock(settings.clock)?;
    let cluster = source.cluster_row().await?;
    source.check_master_key().await?;
    let mut disks = identity::with_siblings(dir);
    disks.retain(|dir| VolumeIdentity::read(&dir.join(SHARDS)).is_some());
    let own = own_identity(dir, &cluster.cluster)?.filter(|_| is_member(dir) || !disks.is_empty());
    let own = own.ok_or_else(|| needs_new_store(settings, "it has no disk of the store"))?;
    let _lock = destination::lock(dir)?;
    let node = Stopped::create(dir, Directories::new(own, vec![dir.to_path_buf()]))?;
    let mut refilled = None;
    let unpack = async {
        let voter = begin_voter(&dir.join(UNPACKED), &node.directories)?;
        let rows = copy_rows(&source, voter.store()).await?;
        if !was_voter(voter.store(), &cluster, own.node.0)? {
            return Err(needs_new_store(
                settings,
                "its server kept no metadata of the store when the backup was taken",
            ));
        }
        let target = connection.target.to_string();
        rows.check(dir, Path::new(&target), Some(&connection.master_key))?;
        let has_unknown_paths =
            identity::has_moved(dir) && !rows.absent_disks(dir, own.node).is_empty();
        if !is_member(dir) && !has_unknown_paths {
            let disks = Directories::new(own, disks);
            refilled = Some(refill::run(&source, voter.store(), cluster, &disks, &world).await?);
        }
        source.record_losses().await;
        voter.finish(world.entropy.as_ref()).map_err(failed)?;
        Ok(rows)
    };
    let rows = Box::pin(unpack).await;
    let restored = replace_metadata(node, rows, settings.generation, settings.clock)?;
    Ok((restored, refilled))
}

fn needs_new_store(settings: &InPlaceSettings, cause: &str) -> Fatal {
    let why = format!(
        "{cause}. Name a data directory of a server that had the metadata, or restore everything into empty directories with `cairn backup restore {} DIR... --master-key-file FILE`",
        settings.connection.target.arguments()
    );
    Fatal::new(settings.dir.display(), why)
}

async fn copy_rows(source: &Source<'_>, store: &dyn OrderedStore) -> Result<BackupRows, Fatal> {
    let (mut rows, mut backup_jobs) = (BackupRows::default(), BackupJobs::default());
    let copied = source.copy_rows(|page| {
        let mut batch = Batch::default();
        for (key, value) in page {
            rows.note(&key, &value);
            if !key.starts_with(&[RAFT_ROWS]) && !backup_jobs.has_row(&key, &value)? {
                batch.put(key, value);
            }
        }
        store.commit(&batch).map_err(failed)
    });
    copied.await?;
    Ok(rows)
}

/// A server that `cairn backup restore` has created has the ID of the store too, but other disks.
fn was_voter(store: &dyn OrderedStore, cluster: &ClusterRow, node: u64) -> Result<bool, Fatal> {
    Ok(match get(store, &NodeKey(node))? {
        Some(row) => row.roles & Role::Metadata as u32 != 0,
        None => cluster.disks.iter().any(|disk| disk.node == node),
    })
}
