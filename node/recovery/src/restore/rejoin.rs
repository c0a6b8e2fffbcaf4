//! The other voters of a cluster, before and after one of them is restored.

use std::path::{Path, PathBuf};

use cairn_boxed::boxed;
use cairn_dirs::damaged_metadata::metadata_home;
use cairn_dirs::identity::node_dir::{NodeDir, State};
use cairn_dirs::layout::METADATA;
use cairn_dirs::world::World;
use cairn_dirs::{file_permissions, identity};
use cairn_host::{Fatal, files};
use cairn_membership::returning;
use cairn_metadata::mirror;
use cairn_metadata::raft::{RaftSettings, abandon_history};
use cairn_rpc::quic::{Role, Roles};
use cairn_world::Clock as _;
use cairn_world::real::{OsEntropy, RealClock, RealDisk};

/// Refuses to restore a voter while a majority of the voters runs. They would stop as soon as they heard of the restore.
///
/// # Errors
/// The addresses of those voters.
#[boxed]
pub async fn refuse_beside_majority(dir: &Path) -> Result<(), Fatal> {
    // The restore itself explains a directory without a usable identity.
    let Ok(Some(node_dir)) = NodeDir::open(dir) else {
        return Ok(());
    };
    match returning::running_majority(&node_dir, &World::real()).await {
        None => Ok(()),
        Some(running) => Err(Fatal::new(
            dir.display(),
            format_args!(
                "a majority of the voters is running: {}. A member of a working cluster needs no restore, so just start it. To abandon the metadata of those voters, stop them first",
                running.join(", ")
            ),
        )),
    }
}

/// Makes a stopped former voter give up its metadata. At its next start it gets the metadata role back from the restored
/// cluster, and rebuilds its metadata as a learner. Its shards stay, and its old metadata is set aside.
///
/// # Errors
/// A directory that never was a voter's, or is in use.
pub fn rejoin(dir: &Path) -> Result<(), Fatal> {
    let fail = |why: &dyn std::fmt::Display| Fatal::new(dir.display(), why);
    file_permissions::check(&[dir.to_path_buf()])?;
    let dirs = identity::with_siblings(dir);
    let found = NodeDir::newest(&dirs)?.filter(|found| found.authority().is_ok());
    let mut node_dir = found.ok_or_else(|| fail(&"it is not the directory of a former voter"))?;
    let profile = &mut node_dir.profile;
    let settings = RaftSettings::new(profile.cluster.0, profile.node.0);
    let homes = std::iter::once(metadata_home(dir)).chain(dirs);
    let mut copies: Vec<PathBuf> = homes.map(|dir| dir.join(METADATA)).collect();
    copies.retain(|copy| copy.is_dir());
    let chosen = copies
        .first()
        .cloned()
        .unwrap_or_else(|| dir.join(METADATA));
    files::create_dir(&chosen)?;
    let disk = RealDisk::open(&chosen).map_err(|error| fail(&error))?;
    abandon_history(&settings, &disk).map_err(|error| fail(&error))?;
    // The claim makes this copy the newest, so that the next start replaces the others.
    mirror::claim(&disk, RealClock::new().wall(), &OsEntropy).map_err(|error| fail(&error))?;
    let roles: Vec<Role> = profile.roles.each().chain([Role::MetadataVoter]).collect();
    profile.roles = Roles::of(&roles);
    node_dir.advance(State::Returning)
}
