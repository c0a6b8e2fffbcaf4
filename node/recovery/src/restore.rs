//! Offline repair of the metadata after a disaster, described in `docs/internals/restore.md`.
//!
//! ```text
//!   restore_cluster   one voter's directory, or a copy ──> a cluster with this voter only, in the next generation
//!   from_backup       the same, with the metadata of a backup instead of its own
//!   in_place          the same with a complete backup, which also has the chunks that the disks lack
//!   rejoin            the directories of the other voters ──> learners of the restored cluster at their next start
//!   keep_disks_only   the same directories ──> storage nodes, their metadata put aside
//!   join_again        a member that the backup does not know ──> asks to be admitted under its old identity
//!   look              the end of a voter's log, to choose the voter that has the most
//!   complete          a complete backup and empty directories ──> a new single server
//! ```

mod backup_target;
pub mod complete;
pub mod in_place;
mod refill;
mod rejoin;
mod salvage;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_dirs::damaged_metadata::{FoundCopies, metadata_home};
use cairn_dirs::identity::node_dir::{self, NodeDir, State};
use cairn_dirs::identity::{self, Directories, new_store};
use cairn_dirs::layout::METADATA;
use cairn_dirs::rollback::highest_fence;
use cairn_dirs::{data_dirs, file_permissions, master_key};
use cairn_host::{Fatal, files};
use cairn_keys::MasterKey;
use cairn_metadata::journal::JournalError;
use cairn_metadata::mirror;
use cairn_metadata::raft::{
    ForceError, Member, RaftSettings, last_time, look_at_all_logs, look_at_log,
};
use cairn_metadata::restore::{Unpacking, restore};
use cairn_model::{DiskId, limits};
use cairn_rpc::quic::Role;
use cairn_wire::metadata::Role as NodeRole;
use cairn_world::real::{OsEntropy, RealClock, RealDisk};
use cairn_world::{Clock as _, Disk, WallMillis};

use crate::backup::MetadataBackup;
use backup_target::BackupRows;

pub use cairn_metadata::raft::LogPosition;
pub use rejoin::{refuse_beside_majority, rejoin};
pub use salvage::{Restored, Salvaged};

/// The name that the metadata directory of a former voter gets.
pub const PUT_ASIDE: &str = cairn_dirs::layout::PUT_ASIDE;
/// The name of the metadata directory while a backup is written to it.
const UNPACKED: &str = cairn_dirs::layout::UNPACKED;

/// What is known of the clock of this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    /// The restore is refused if the clock is behind the metadata.
    MustBeRight,
    /// The operator knows that it may be behind.
    MayBeBehind,
}

/// Reads where the log of a stopped voter ends. Of several voters, the one with the highest term and then the highest
/// index has every acknowledged entry.
///
/// # Errors
/// A directory that is not a voter's, is in use, or has no log.
pub fn look(dir: &Path) -> Result<LogPosition, Fatal> {
    let node = Stopped::open(dir)?;
    let last = look_at_all_logs(&node.settings(), Arc::clone(&node.disk), &OsEntropy);
    last.map_err(|error| node.fail(&error))
}

/// Turns a stopped voter into the only voter of its cluster. The cluster begins the next generation, or `generation` if
/// that is higher. Damaged metadata is salvaged as far as it is intact. `key` is the master key of an operator. It is
/// compared with the check value in the backup, and not stored.
///
/// # Errors
/// A directory that is not a voter's, is in use, or has no log; a master key that is missing or that of another cluster.
pub fn restore_cluster(
    dir: &Path,
    generation: u16,
    key: Option<&MasterKey>,
    clock: Clock,
) -> Result<Restored, Fatal> {
    let mut node = Stopped::open(dir)?;
    check_key(dir, key)?;
    node.restore_own(generation, clock)
}

/// The outcome of [`from_backup`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredBackup {
    /// Where the log ends.
    pub end: LogPosition,
    /// The disks that the server had, and that the restore has not found. They may be in other directories. `None` if the
    /// directory was copied or moved, so that the restore does not know where to look.
    pub absent_disks: Option<Vec<DiskId>>,
}

/// As [`restore_cluster`], with the metadata in the file or directory `backup` instead of that in `dir`, which is put aside if
/// there is any. For the backup of a single server, `dir` may be empty.
///
/// # Errors
/// As [`restore_cluster`], a file that is not an intact backup of this cluster, and a directory in which metadata was put
/// aside before. The directory is as before then.
pub fn from_backup(
    dir: &Path,
    backup: &Path,
    generation: u16,
    key: Option<&MasterKey>,
    clock: Clock,
) -> Result<RestoredBackup, Fatal> {
    file_permissions::check(&[dir.to_path_buf()])?;
    if new_store::lacks_identity(dir) {
        new_store::check_mounted(dir)?;
    }
    let snapshot = MetadataBackup::open(backup)?;
    let directories = backup_target::identify(dir, backup, &snapshot.origin)?;
    let is_new = !dir.exists();
    let node = Stopped::create(dir, directories)?;
    let rows = node.unpack(backup, snapshot).and_then(|()| {
        let rows = BackupRows::read(dir, &node.disk, &node.settings())?;
        rows.check(dir, backup, key).map(|()| rows)
    });
    let restored = replace_metadata(node, rows, generation, clock);
    if restored.is_err() && is_new {
        let _ = std::fs::remove_dir(dir);
    }
    restored
}

/// Puts the metadata that `node` has unpacked in the place of the old metadata, or removes it after a failure.
fn replace_metadata(
    mut node: Stopped<'_>,
    rows: Result<BackupRows, Fatal>,
    generation: u16,
    clock: Clock,
) -> Result<RestoredBackup, Fatal> {
    let (dir, directories) = (node.dir, node.directories.clone());
    let [old, aside, unpacked] = [METADATA, PUT_ASIDE, UNPACKED].map(|name| dir.join(name));
    // Disks reject the writes of a generation below their fence, which an earlier restore has raised.
    let fence = highest_fence(&identity::with_siblings(dir));
    let generation = generation.max(fence.saturating_add(1));
    let made = rows.and_then(|rows| Ok((node.become_only_voter(generation, clock)?, rows)));
    drop(node);
    // It may need much space. If the removal fails, the next attempt repeats it.
    let (end, rows) = made.inspect_err(|_| drop(std::fs::remove_dir_all(&unpacked)))?;
    // Nothing has changed for a start until here. If the machine fails between the two steps, the next start says that
    // the metadata is lost, and the command can be repeated.
    let renamed = if old.exists() {
        std::fs::rename(&old, &aside)
    } else {
        Ok(())
    };
    let renamed = renamed.and_then(|()| std::fs::rename(&unpacked, &old));
    let synced = renamed.and_then(|()| std::fs::File::open(dir)?.sync_all());
    synced.map_err(|error| Fatal::new(dir.display(), error))?;
    let has_moved = identity::has_moved(dir);
    // This comes last, so that an interrupted restore leaves no directory in which a start would create an empty store.
    directories.mark_restored()?;
    let absent_disks = (!has_moved).then(|| rows.absent_disks(dir, directories.node));
    Ok(RestoredBackup { end, absent_disks })
}

/// Whether a directory belongs to a member of a cluster, and not to a single server.
#[must_use]
pub fn is_member(dir: &Path) -> bool {
    node_dir::is_node_dir(dir)
}

/// Checks that the store can be used with this master key, or with one in its directories if none is given.
fn check_key(dir: &Path, given: Option<&MasterKey>) -> Result<(), Fatal> {
    let dirs = identity::with_siblings(dir);
    master_key::check(given, &dirs, None).map_err(|error| master_key::refusal(error, &dirs))
}

/// Turns a stopped voter into a storage node without metadata. Its shards stay. Its metadata is put aside, because it
/// belongs to the history before the restore. It may also have lost its metadata.
///
/// # Errors
/// A directory that is not a voter's, or is in use.
pub fn keep_disks_only(dir: &Path) -> Result<(), Fatal> {
    let node = Stopped::with_metadata(dir, || {
        let metadata = dir.join(METADATA);
        files::create_dir(&metadata)?;
        Ok(metadata)
    });
    node?.keep_disks_only()
}

/// Does for the other directories of a former voter what [`keep_disks_only`] did for one.
pub fn put_copies_aside(dirs: &[PathBuf]) {
    for dir in dirs.iter().filter(|dir| dir.join(METADATA).exists()) {
        if let Err(error) = put_aside(dir) {
            tracing::warn!(%error, "this copy of the old metadata could not be put aside");
        }
    }
}

fn put_aside(dir: &Path) -> Result<(), Fatal> {
    let (from, to) = (dir.join(METADATA), dir.join(PUT_ASIDE));
    std::fs::rename(&from, &to).map_err(|error| Fatal::new(from.display(), error))?;
    // Storage nodes have no master key. It is not deleted, because this may be the last copy.
    master_key::put_aside(dir, &to)
}

/// Makes a stopped member ask for admission at its next start, with the identity and the disks that it
/// has. It needs a join token for that: the restored rows cannot tell a later member from one that was removed.
///
/// # Errors
/// A directory that is not a member's, or is that of a voter which has not given up its metadata.
pub fn join_again(dir: &Path) -> Result<(), Fatal> {
    let refused = |why: &str| Fatal::new(dir.display(), why);
    file_permissions::check(&[dir.to_path_buf()])?;
    let mut node_dir = NodeDir::open(dir)?.ok_or_else(|| {
        refused("it is not the first directory of a member of a cluster. A single server admits its directories at every start")
    })?;
    if node_dir.profile.roles.has(Role::MetadataVoter)
        && !matches!(node_dir.state(), State::Returning | State::Asking)
    {
        return Err(refused(
            "its metadata belongs to the history before the restore: run `cairn restore --rejoin` first",
        ));
    }
    node_dir.advance(State::Asking)
}

/// The directory of a stopped process with metadata.
struct Stopped<'a> {
    dir: &'a Path,
    /// The directory that has `disk`: `dir`, or a `--metadata-dir`.
    home: PathBuf,
    directories: Directories,
    node_dir: Option<NodeDir>,
    disk: Arc<dyn Disk>,
}

impl<'a> Stopped<'a> {
    fn open(dir: &'a Path) -> Result<Self, Fatal> {
        Self::with_metadata(dir, || {
            let metadata = metadata_home(dir).join(METADATA);
            if metadata.is_dir() {
                Ok(metadata)
            } else {
                Err(Fatal::new(
                    dir.display(),
                    "it holds no metadata: name the first directory of a voter, or add --backup",
                ))
            }
        })
    }

    /// Opens the directory with new, empty metadata beside its own.
    fn create(dir: &'a Path, directories: Directories) -> Result<Self, Fatal> {
        let (old, metadata) = (dir.join(METADATA), dir.join(UNPACKED));
        if old.exists() {
            if dir.join(PUT_ASIDE).exists() {
                let why =
                    format!("move {PUT_ASIDE} away first: it has metadata of an earlier restore");
                return Err(Fatal::new(dir.display(), why));
            }
            Self::with_identity(dir, directories.clone(), || Ok(old))?.check_unused()?;
        }
        if data_dirs::is_in_use(dir) {
            return Err(Fatal::new(
                dir.display(),
                "a running process uses it: stop that process first",
            ));
        }
        Self::with_identity(dir, directories, || {
            // An earlier attempt may have been interrupted.
            match std::fs::remove_dir_all(&metadata) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(Fatal::new(metadata.display(), error));
                }
                _ => {}
            }
            files::create_dir(&metadata)?;
            Ok(metadata)
        })
    }

    /// Opens the directory. `find` returns that of the metadata, after the identity of the voter was checked.
    fn with_metadata(
        dir: &'a Path,
        find: impl FnOnce() -> Result<PathBuf, Fatal>,
    ) -> Result<Self, Fatal> {
        file_permissions::check(&[dir.to_path_buf()])?;
        Self::with_identity(dir, Directories::existing(dir)?, find)
    }

    /// The same for a directory that may not have its identity yet.
    fn with_identity(
        dir: &'a Path,
        directories: Directories,
        find: impl FnOnce() -> Result<PathBuf, Fatal>,
    ) -> Result<Self, Fatal> {
        let node_dir = NodeDir::open(dir)?;
        if node_dir.is_none()
            && let Ok(Some(found)) = NodeDir::newest(&identity::siblings(dir))
        {
            let why = format!(
                "the identity of this node is in {}: name that directory",
                found.data_dir().display()
            );
            return Err(Fatal::new(dir.display(), why));
        }
        let votes = |node_dir: &NodeDir| node_dir.profile.roles.has(Role::MetadataVoter);
        if !node_dir.as_ref().is_none_or(votes) {
            let why = "the node keeps no metadata: name the directory of a voter";
            return Err(Fatal::new(dir.display(), why));
        }
        let folder = find()?;
        let disk = RealDisk::open(&folder).map_err(|error| Fatal::new(dir.display(), error))?;
        Ok(Self {
            dir,
            home: folder.parent().unwrap_or(dir).to_path_buf(),
            directories,
            node_dir,
            disk: Arc::new(disk),
        })
    }

    fn settings(&self) -> RaftSettings {
        RaftSettings::new(self.directories.cluster, self.directories.node.0)
    }

    fn fail(&self, error: &ForceError) -> Fatal {
        Fatal::new(self.dir.display(), error)
    }

    /// Writes the metadata of a backup to the empty metadata directory.
    fn unpack(&self, backup: &Path, snapshot: MetadataBackup) -> Result<(), Fatal> {
        let fail = |error: &dyn std::fmt::Display| Fatal::new(backup.display(), error);
        let unpacking = Unpacking::begin(&self.settings(), &self.disk);
        let mut unpacking = unpacking.map_err(|error| fail(&error))?;
        snapshot.copy(|part| unpacking.write(part))?;
        let finished = unpacking.finish(&OsEntropy);
        finished.map(drop).map_err(|error| fail(&error))
    }

    /// Makes the voter a cluster of its own, in the next generation or in `generation` if that is higher. Returns where
    /// its log ends.
    fn become_only_voter(&mut self, generation: u16, clock: Clock) -> Result<LogPosition, Fatal> {
        if clock == Clock::MustBeRight {
            self.check_clock()?;
        }
        // The other voters are removed first, so that none of them can take part in the first start.
        let alone = self.alone()?;
        let disk = Arc::clone(&self.disk);
        let end = restore(&self.settings(), disk, &OsEntropy, &alone, generation)
            .map_err(|error| self.fail(&error))?;
        // The other directories of a server, and `--metadata-dir`, still have the old metadata. The claim makes this copy
        // the newest, so that the next start replaces the others.
        let claimed = mirror::claim(self.disk.as_ref(), RealClock::new().wall(), &OsEntropy);
        claimed.map_err(|error| Fatal::new(self.dir.display(), error))?;
        Ok(end)
    }

    /// Checks that the clock of this machine is not behind the metadata. Until it has caught up, the time of the store
    /// would stand still.
    fn check_clock(&self) -> Result<(), Fatal> {
        let last = last_time(&self.settings(), &self.disk, &OsEntropy);
        let last = last.map_err(|error| self.fail(&error))?.unwrap_or_default();
        match behind(last, RealClock::new().wall()) {
            Some(why) => Err(Fatal::new(self.dir.display(), why)),
            None => Ok(()),
        }
    }

    /// Checks that no process uses the directory. Damaged metadata is no obstacle.
    fn check_unused(&self) -> Result<(), Fatal> {
        // The process may have its only journals in `--metadata-dir`.
        let copies = FoundCopies::find(&[self.dir.to_path_buf()], &self.settings());
        if copies.is_ok_and(|copies| copies.is_in_use(&self.settings())) {
            return Err(Fatal::new(self.dir.display(), JournalError::Locked));
        }
        let looked = look_at_log(&self.settings(), Arc::clone(&self.disk), &OsEntropy);
        match looked {
            Err(ForceError::Journal(error)) if error == JournalError::Locked => {
                Err(Fatal::new(self.dir.display(), error))
            }
            _ => Ok(()),
        }
    }

    /// Returns the only remaining voter. Removes the votes of all other nodes from the stored list of members, which
    /// the next start reads.
    fn alone(&mut self) -> Result<Member, Fatal> {
        let id = self.directories.node.0;
        let mut address = String::new();
        if let Some(node_dir) = &mut self.node_dir {
            let mut members = node_dir.members()?;
            for node in &mut members.nodes {
                if node.node == id {
                    address.clone_from(&node.address);
                } else {
                    node.roles &= !(NodeRole::Metadata as u32);
                }
            }
            members
                .nodes
                .retain(|node| node.roles != NodeRole::None as u32);
            node_dir.keep_members(&members)?;
            // This makes it the newest among the copies of a server's identity.
            node_dir.advance(match node_dir.state() {
                State::Superseded | State::Returning => State::Member,
                state @ (State::Founding | State::Asking | State::Joining | State::Member) => state,
            })?;
        }
        Ok(Member { id, address })
    }

    fn keep_disks_only(self) -> Result<(), Fatal> {
        if self.node_dir.is_some() {
            self.check_unused()?;
        }
        let Some(mut node_dir) = self.node_dir else {
            let why = "--disks-only is for voters of a cluster, and this directory belongs to `cairn server`";
            return Err(Fatal::new(self.dir.display(), why));
        };
        node_dir.give_up_metadata()?;
        put_aside(self.dir)
    }
}

/// Returns the refusal if the clock is behind the last time of the metadata, by more than clocks usually differ.
fn behind(last: WallMillis, now: WallMillis) -> Option<String> {
    let behind_ms = last.saturating_sub(now);
    if behind_ms <= limits::CLOCK_SKEW_MAX_MS {
        return None;
    }
    let units = [("days", 86_400), ("hours", 3_600), ("minutes", 60)];
    let behind = behind_ms / 1_000;
    let unit = units.into_iter().find(|(_, seconds)| behind >= 2 * seconds);
    let (unit, seconds) = unit.unwrap_or(("seconds", 1));
    let count = behind / seconds;
    Some(format!(
        "the clock of this machine is {count} {unit} behind the metadata. Correct it, or use --clock-is-behind: the time of the store then stands still until the clock has caught up"
    ))
}

#[cfg(test)]
mod tests {
    use cairn_dirs::identity::node_dir::Profile;
    use cairn_model::NodeId;
    use cairn_rpc::quic::{ClusterId, NodeKey, Roles};

    use super::*;
    use crate::fixture::empty_backup;

    fn refused(dir: &Path) -> String {
        let restored = restore_cluster(dir, 0, None, Clock::MustBeRight);
        restored.unwrap_err().to_string()
    }

    fn create_member(dir: &Path, role: Role) -> Result<NodeDir, Fatal> {
        let profile = Profile {
            cluster: ClusterId([1; 16]),
            node: NodeId(7),
            roles: Roles::of(&[Role::StorageNode, role]),
            zone: "east".to_owned(),
        };
        let key = NodeKey::draw(&OsEntropy).unwrap();
        NodeDir::create(dir, profile, State::Member, &key, None)
    }

    #[test]
    fn a_node_that_joins_again_keeps_the_identity_of_its_disks() {
        let dir = tempfile::tempdir().unwrap();
        let before = create_member(dir.path(), Role::StorageNode).unwrap();
        let key = before.key().unwrap().public();
        Directories::of_member(&[dir.path().to_path_buf()], [1; 16], NodeId(7)).unwrap();
        join_again(dir.path()).unwrap();
        // A start with another zone or with the token of another cluster would draw a new identity.
        let error = create_member(dir.path(), Role::StorageNode).unwrap_err();
        assert!(error.to_string().contains("--zone \"east\""), "{error}");
        let after = NodeDir::open(dir.path()).unwrap().unwrap();
        assert_eq!(after.state(), State::Asking);
        assert_eq!(after.key().unwrap().public(), key);
        assert_eq!(after.profile, before.profile);
    }

    #[test]
    fn a_voter_of_the_old_history_cannot_join_again() {
        let dir = tempfile::tempdir().unwrap();
        let error = join_again(dir.path()).unwrap_err().to_string();
        assert!(error.contains("not the first directory"), "{error}");
        create_member(dir.path(), Role::MetadataVoter).unwrap();
        let error = join_again(dir.path()).unwrap_err().to_string();
        assert!(error.contains("--rejoin"), "{error}");
    }

    #[test]
    fn a_clock_behind_the_metadata_is_refused() {
        let last = 1_800_000_000_000;
        for (behind_ms, expected) in [
            (0, None),
            (limits::CLOCK_SKEW_MAX_MS, None),
            (limits::CLOCK_SKEW_MAX_MS + 1, Some(" 5 seconds")),
            (7_200_000, Some(" 2 hours")),
            (10 * 86_400_000, Some(" 10 days")),
        ] {
            let why = behind(last, last - behind_ms);
            assert_eq!(why.is_some(), expected.is_some(), "{behind_ms}");
            let (why, expected) = (why.unwrap_or_default(), expected.unwrap_or_default());
            assert!(why.contains(expected), "{why}");
        }
        assert_eq!(behind(last, last + 1), None, "the clock may be ahead");
    }

    #[test]
    fn a_store_with_a_master_key_is_restored_with_this_key_only() {
        let dir = tempfile::tempdir().unwrap();
        let key = |byte| MasterKey::from_bytes(&[byte; 32]).unwrap();
        let checked = |given: Option<&MasterKey>| {
            let checked = check_key(dir.path(), given);
            checked.map_err(|error| error.to_string())
        };
        assert_eq!(checked(None), Ok(()), "it has no master key yet");
        let check = hex::encode(key(1).check_value());
        std::fs::write(dir.path().join("master-key-check"), check).unwrap();
        assert!(checked(None).unwrap_err().contains("--master-key-file"));
        assert!(
            checked(Some(&key(2)))
                .unwrap_err()
                .contains("not the master key")
        );
        assert_eq!(checked(Some(&key(1))), Ok(()));
        assert_eq!(master_key::read(dir.path()).unwrap(), None);
        master_key::write(dir.path(), &key(1)).unwrap();
        assert_eq!(checked(None), Ok(()), "the copy has the key");
    }

    #[test]
    fn a_directory_without_a_voter_is_refused_and_unchanged() {
        let root = tempfile::tempdir().unwrap();
        assert!(refused(root.path()).contains("no directory of cairn"));
        assert!(refused(&root.path().join("none")).contains("no directory of cairn"));
        let dirs = [root.path().join("a")];
        Directories::open(&dirs, &OsEntropy).unwrap();
        assert!(refused(&dirs[0]).contains("holds no metadata"));
        std::fs::create_dir(dirs[0].join(METADATA)).unwrap();
        assert!(
            refused(&dirs[0]).contains("no log"),
            "{}",
            refused(&dirs[0])
        );
        // What is no backup changes nothing.
        let backup = root.path().join("backup");
        for (bytes, why) in [
            (&b"a tar archive"[..], "not a backup"),
            (b"CAIRNBK1", "incomplete"),
        ] {
            std::fs::write(&backup, bytes).unwrap();
            let refused = from_backup(&dirs[0], &backup, 0, None, Clock::MustBeRight).unwrap_err();
            assert!(refused.to_string().contains(why), "{refused}");
            assert!(dirs[0].join(METADATA).exists() && !dirs[0].join(PUT_ASIDE).exists());
        }
    }

    #[test]
    fn a_restore_that_fails_leaves_the_directory_as_it_was() {
        let home = tempfile::tempdir().unwrap();
        let (dir, backup) = (home.path().join("data"), home.path().join("backup"));
        Directories::of_member(std::slice::from_ref(&dir), [1; 16], NodeId(7)).unwrap();
        let precious = dir.join(METADATA).join("precious");
        files::create_dir(&dir.join(METADATA)).unwrap();
        std::fs::write(&precious, "rows").unwrap();
        let whole = empty_backup([1; 16]);
        for (file, why) in [
            (&whole[..whole.len() - 1], "incomplete"),
            (&empty_backup([2; 16]), "belongs to"),
        ] {
            std::fs::write(&backup, file).unwrap();
            let error = from_backup(&dir, &backup, 0, None, Clock::MustBeRight).unwrap_err();
            assert!(error.to_string().contains(why), "{error}");
            assert_eq!(std::fs::read(&precious).unwrap(), b"rows");
            assert!(!dir.join(UNPACKED).exists() && !dir.join(PUT_ASIDE).exists());
        }
    }
}
