//! The services that a process runs on its own disks.

use std::path::Path;
use std::sync::Arc;

use cairn_dirs::budget::ProcessBudget;
use cairn_dirs::data_dirs::MetadataDirs;
use cairn_dirs::fast_dirs::FastDirs;
use cairn_dirs::identity::Directories;
use cairn_dirs::key_location::{self, KeySource};
use cairn_dirs::metadata_keeper::{MetadataKeeper, Voter};
use cairn_dirs::world::World;
use cairn_dirs::{dir_probe, erasure, master_key};
use cairn_keys::MasterKey;
use cairn_membership::RaftClient;
use cairn_metadata::raft::RaftHost;
use cairn_metadata::{Metadata, has_proven_key_copy, recorded_check};
use cairn_storage_node::StorageNode;
use cairn_world::CheckedFaults;

use super::removal::Eraser;
use crate::settings::BuildName;

/// The open disks of a process, and its replica of the metadata if it has one.
#[derive(Debug)]
pub(crate) struct LocalServices {
    pub(crate) storage: Arc<StorageNode>,
    pub(crate) metadata: Option<Arc<Metadata>>,
    pub(crate) keeper: Option<Arc<MetadataKeeper>>,
    pub(crate) eraser: Option<Eraser>,
    /// The calls of the replica. They fail until the process is connected.
    pub(crate) raft: RaftClient,
    pub(crate) budget: ProcessBudget,
    /// Names the generated master keys that this start could not erase.
    key_faults: Arc<CheckedFaults>,
}

/// A replica whose files are open, and which has no master key yet.
pub(crate) struct OpenReplica<'a> {
    pub(crate) voter: Voter,
    pub(crate) host: RaftHost,
    pub(crate) place: &'a MetadataDirs,
    /// The data directories that may get a copy.
    pub(crate) directories: Directories,
    /// All data directories of the process.
    pub(crate) all_directories: &'a Directories,
    /// The value of `--master-key-file`.
    pub(crate) key_file: Option<&'a Path>,
}

impl LocalServices {
    /// The services of a process without a replica.
    pub(crate) fn new(storage: Arc<StorageNode>, budget: ProcessBudget) -> Self {
        Self {
            storage,
            metadata: None,
            keeper: None,
            eraser: None,
            raft: RaftClient::default(),
            budget,
            key_faults: Arc::default(),
        }
    }

    /// Adds the replica. `given` is the master key of the operator.
    pub(crate) fn add_replica(
        &mut self,
        replica: OpenReplica<'_>,
        fast: &FastDirs,
        given: Option<MasterKey>,
        build: &BuildName,
        world: &World,
    ) -> (Arc<Metadata>, Arc<MetadataKeeper>) {
        let OpenReplica {
            voter,
            host,
            place,
            directories,
            all_directories,
            key_file,
        } = replica;
        let source = match (&given, key_file) {
            (Some(_), Some(file)) => KeySource::File(file),
            (Some(_), None) => KeySource::Environment,
            (None, _) => KeySource::Store,
        };
        let location = key_location::locate(source, &all_directories.responding().paths);
        let recorded = recorded_check(&host);
        let key_dirs = place.key_dirs().with_given_file(key_file);
        if let Some(key) = &given {
            let supplied = cairn_dirs::generated_key::SuppliedKey {
                key,
                file: key_file,
                has_proven_copy: has_proven_key_copy(&host),
            };
            let data = all_directories.responding().paths;
            self.key_faults
                .set(key_dirs.erase_generated(supplied, &data));
            world.health.watch(&self.key_faults);
        }
        let keys = master_key::keys(given, key_dirs, recorded.as_deref(), &world.entropy);
        let keys = Arc::new(keys.with_location(location));
        let keeper = MetadataKeeper::new(voter, &host, place, directories, fast, &keys);
        let metadata = Metadata::new(host, Arc::clone(&world.clock))
            .with_keys(keys)
            .with_health(Arc::clone(&world.health))
            .with_build(build.clone());
        let metadata = Arc::new(metadata);
        self.metadata = Some(Arc::clone(&metadata));
        self.keeper = Some(Arc::clone(&keeper));
        let disk_in = |dir: &Path| Some((dir.to_path_buf(), erasure::disk_in(dir)?));
        let dirs = all_directories.responding().paths;
        let disks = dir_probe::on_each(&dirs, disk_in, |_| true).into_iter();
        self.eraser = Some(Eraser {
            metadata: Arc::clone(&metadata),
            keeper: Arc::clone(&keeper),
            storage: Arc::clone(&self.storage),
            world: world.clone(),
            disks: disks.flatten().flatten().collect(),
            key_file: key_file.map(Path::to_path_buf),
        });
        (metadata, keeper)
    }
}
