//! Whether a backup of the metadata fits the directory that it is restored into, which may be empty.
//!
//! The backup of a single server has all its ids. That of a cluster lacks the keys of the node and of the authority. It
//! cannot become a single server either: no entry removes a node that has disks, and no disk is removed after a restore
//! until the others have its data.

use std::collections::BTreeSet;
use std::io;
use std::ops::{Bound, ControlFlow};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cairn_dirs::identity::node_dir::{self, NodeDir};
use cairn_dirs::identity::{self, Directories, Identity, new_store};
use cairn_dirs::layout::{self, INDEX, METADATA, SHARDS};
use cairn_dirs::{credentials, master_key};
use cairn_host::{Fatal, files};
use cairn_keys::MasterKey;
use cairn_metadata::KeyError;
use cairn_metadata::raft::{RaftSettings, SnapshotOrigin};
use cairn_metadata::snapshot::Shelf;
use cairn_model::{DiskId, NodeId};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::{ClusterKey, ClusterRow};
use cairn_state::keyspace::master_key::MasterKeyKey;
use cairn_state::keyspace::node::NodeKey;
use cairn_state::keyspace::object::InlineKey;
use cairn_storage_node::VolumeIdentity;
use cairn_store::lsm_engine::FormerStore;
use cairn_store::{LsmSettings, LsmStore, OrderedStore as _};
use cairn_world::Disk;

use super::UNPACKED;

/// The beginnings of the names that the remains of a data directory have.
const REMAINS: [&str; 8] = [
    "cairn-",
    SHARDS,
    INDEX,
    METADATA,
    master_key::FILE,
    credentials::FILE,
    layout::TLS,
    node_dir::DIR,
];
/// The folder in which the tables of a checkpoint are opened to be read.
const OPENED: &str = "opened";

/// The identity in the files of `dir`, which must be that of the backup's `cluster`.
pub(super) fn own_identity(dir: &Path, cluster: &[u8]) -> Result<Option<Identity>, Fatal> {
    if dir.join(layout::OWNER).exists() && !dir.join(identity::FILE).exists() {
        let why = "it is a --metadata-dir or --index-dir: name a data directory. The next start copies the restored metadata here";
        return Err(Fatal::new(dir.display(), why));
    }
    let of_member = || {
        let member = NodeDir::open(dir)?;
        Ok::<_, Fatal>(member.map(|member| member.profile.identity()))
    };
    let own = match identity::find(dir)? {
        None => of_member()?,
        own => own,
    };
    if let Some(own) = own.filter(|own| own.cluster != cluster) {
        let why = format!(
            "it belongs to {own}, but the backup to store {}: name a directory of that store. If none has survived, use empty directories: with `cairn backup restore` for a complete backup, or with this command for a metadata backup",
            hex::encode(cluster)
        );
        return Err(Fatal::new(dir.display(), why));
    }
    Ok(own)
}

/// The identity that `dir` has with this backup: its own if any of its files has one, and otherwise that of the backup.
pub(super) fn identify(
    dir: &Path,
    backup: &Path,
    origin: &SnapshotOrigin,
) -> Result<Directories, Fatal> {
    let identity = match (
        own_identity(dir, &origin.cluster)?,
        origin.voters.as_slice(),
    ) {
        (Some(own), _) => own,
        (None, [node]) => {
            check_unused(dir, backup)?;
            Identity {
                cluster: origin.cluster,
                node: NodeId(*node),
            }
        }
        (None, _) => return Err(needs_identity(dir, backup)),
    };
    Ok(Directories::new(identity, vec![dir.to_path_buf()]))
}

/// Refuses a directory with the files of another program.
fn check_unused(dir: &Path, backup: &Path) -> Result<(), Fatal> {
    let is_expected = |name: &str| {
        REMAINS.iter().any(|start| name.starts_with(start))
            || identity::place(&dir.join(name)) == identity::place(backup)
    };
    match new_store::occupied_beside(dir, is_expected) {
        Ok(Some(why)) => Err(Fatal::new(dir.display(), why)),
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(Fatal::new(dir.display(), error))
        }
        _ => Ok(()),
    }
}

fn needs_identity(dir: &Path, backup: &Path) -> Fatal {
    let why = format!(
        "the backup is that of a cluster, and does not contain the keys of its nodes. Nothing was changed. Copy the folder `{}` into this directory, from a data directory or a saved copy of any server that was a voter, and run `cairn restore --backup {} {}` again. Then start that server at its old address",
        node_dir::DIR,
        files::pasteable(backup),
        files::pasteable(dir)
    );
    Fatal::new(dir.display(), why)
}

/// What a restore needs to know from the rows of a backup.
#[derive(Debug, Default)]
pub(super) struct BackupRows {
    cluster: ClusterRow,
    key_check: Option<Bytes>,
    has_nodes: bool,
}

impl BackupRows {
    /// Reads the backup that was unpacked to `disk`, which is in `dir`.
    pub(super) fn read(
        dir: &Path,
        disk: &Arc<dyn Disk>,
        settings: &RaftSettings,
    ) -> Result<Self, Fatal> {
        let path = dir.join(UNPACKED).join(OPENED);
        let fail = |error: &dyn std::fmt::Display| Fatal::new("the backup cannot be read", error);
        let shelf = Shelf::open(
            Arc::clone(disk),
            &settings.snapshot_dir,
            settings.cluster_id,
        );
        let snapshot = shelf.map_err(|error| fail(&error))?.newest();
        let snapshot = snapshot.ok_or_else(|| fail(&"it has no snapshot"))?;
        let mut rows = Self::default();
        let Some(image) = snapshot.image() else {
            let read = snapshot.for_each(|key, value| {
                rows.note(&key, &value);
                Ok(())
            });
            return read.map(|()| rows).map_err(|error| fail(&error));
        };
        let settings = LsmSettings {
            apart: Some(InlineKey::PREFIX),
            ..LsmSettings::default()
        };
        let former = FormerStore {
            path: &path,
            is_trusted: false,
        };
        let read = LsmStore::import(&path, settings, image, former).and_then(|store| {
            let last = MasterKeyKey.encode();
            let mut see = |key: &[u8], value: &[u8]| {
                rows.note(key, value);
                ControlFlow::Continue(())
            };
            store
                .view()
                .visit(Bound::Unbounded, Bound::Included(&last), &mut see)
        });
        read.map_err(|error| fail(&error))?;
        std::fs::remove_dir_all(&path).map_err(|error| Fatal::new(path.display(), error))?;
        Ok(rows)
    }

    pub(super) fn note(&mut self, key: &[u8], value: &[u8]) {
        let value = || Bytes::copy_from_slice(value);
        match key {
            [ClusterKey::PREFIX] => {
                self.cluster = ClusterKey::decode_row(&value()).unwrap_or_default();
            }
            [MasterKeyKey::PREFIX] => {
                self.key_check = MasterKeyKey::decode_row(&value()).ok().map(|row| row.check);
            }
            [NodeKey::PREFIX, ..] => self.has_nodes = true,
            _ => {}
        }
    }

    /// Checks that a server can start in `dir` with these rows, and with the key that is given or in its directories.
    pub(super) fn check(
        &self,
        dir: &Path,
        backup: &Path,
        given: Option<&MasterKey>,
    ) -> Result<(), Fatal> {
        if self.has_nodes && !node_dir::is_node_dir(dir) {
            return Err(needs_identity(dir, backup));
        }
        let dirs = identity::with_siblings(dir);
        let why = match master_key::check(given, &dirs, self.key_check.as_deref()) {
            Ok(()) => return Ok(()),
            Err(KeyError::Other) => "this is not the master key of the store in the backup",
            Err(KeyError::Missing) => {
                "the secret keys of its users are encrypted, and the master key is missing or damaged"
            }
        };
        let why = format!(
            "{why}. Nothing was changed. Put a copy of the key at {}, or name it with --master-key-file here and at every start",
            dir.join(master_key::FILE).display()
        );
        Err(Fatal::new(backup.display(), why))
    }

    /// The disks that `node` had, and that are neither in `dir` nor in the other directories that `dir` knows.
    pub(super) fn absent_disks(&self, dir: &Path, node: NodeId) -> Vec<DiskId> {
        let dirs = identity::with_siblings(dir);
        let found = dirs
            .iter()
            .filter_map(|dir| VolumeIdentity::read(&dir.join(SHARDS)));
        let found: BTreeSet<DiskId> = found.map(|identity| identity.disk).collect();
        let rows = self.cluster.disks.iter();
        rows.filter(|row| row.node == node.0 && !self.cluster.is_lost(&row.disk))
            .filter_map(|row| row.disk.as_ref().try_into().ok().map(DiskId))
            .filter(|disk| !found.contains(disk))
            .collect()
    }
}
