//! The directories into which a complete backup is restored.
//!
//! Each directory gets the file `cairn-restoring` before anything else, and loses it after everything else. No start accepts
//! a directory with this file. It also proves that Cairn's files beside it belong to an unfinished restore, so the next
//! attempt may remove them.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cairn_dirs::identity::{self, Directories, NEW_DISK, new_store};
use cairn_dirs::layout::{INDEX, METADATA, SHARDS};
use cairn_dirs::restore_mark::{MARK, Mark, mark_in};
use cairn_dirs::{data_dirs, file_permissions, master_key};
use cairn_host::{Fatal, files};
use cairn_model::{Coding, NodeId};
use cairn_placement::amounts::size;

use crate::restore::UNPACKED;

/// The folders and the files that a restore writes beside the mark.
const FOLDERS: [&str; 4] = [METADATA, UNPACKED, SHARDS, INDEX];
const FILES: [&str; 3] = [identity::FOUNDED, identity::SEEN, identity::FILE];

fn node_text(node: NodeId) -> String {
    format!("{:016x}", node.0)
}

/// Directories that are empty, or have only what an unfinished restore has left.
#[derive(Debug)]
pub(super) struct Destination {
    dirs: Vec<PathBuf>,
    is_used: bool,
    /// They keep a second restore out, by the path of each directory.
    locks: BTreeMap<PathBuf, File>,
}

impl Destination {
    /// Checks the directories, and changes nothing. `target` is the directory of the backup, if it is on this machine.
    pub(super) fn check(dirs: &[PathBuf], target: Option<&Path>) -> Result<Self, Fatal> {
        check_apart(dirs, target)?;
        file_permissions::check(dirs)?;
        let mut checked = Self {
            dirs: dirs.to_vec(),
            is_used: false,
            locks: BTreeMap::new(),
        };
        checked.lock()?;
        let marks: Vec<Mark> = dirs.iter().filter_map(|dir| mark_in(dir)).collect();
        for dir in dirs {
            let found = identity::find(dir).ok().flatten();
            // The marks are removed one by one, so a directory may have lost its own.
            let is_of = |mark: &Mark| found.is_some_and(|found| node_text(found.node) == mark.node);
            let is_unfinished = mark_in(dir).is_some() || marks.iter().any(is_of);
            if found.is_some() && !is_unfinished {
                let why = "it belongs to a store, and this command never overwrites a store. Name an empty directory, or restore the backup over the disks of its own store with `cairn restore --backup TARGET DIR`";
                return Err(Fatal::new(dir.display(), why));
            }
            new_store::check_mounted(dir)?;
            check_empty(dir, is_unfinished)?;
        }
        checked.is_used = !marks.is_empty();
        Ok(checked)
    }

    /// Whether an earlier attempt has left files, which take space until [`Destination::take`] removes them.
    pub(super) fn is_used(&self) -> bool {
        self.is_used
    }

    fn lock(&mut self) -> Result<(), Fatal> {
        for dir in self.dirs.iter().filter(|dir| dir.exists()) {
            if self.locks.contains_key(dir) {
                continue;
            }
            self.locks.insert(dir.clone(), lock(dir)?);
        }
        Ok(())
    }

    /// Marks all directories for a restore, and removes what an earlier attempt has left.
    pub(super) fn take(&mut self, node: NodeId, command: &str) -> Result<(), Fatal> {
        self.dirs
            .iter()
            .try_for_each(|dir| files::create_dir(dir))?;
        self.lock()?;
        let mark = Mark {
            node: node_text(node),
            command: command.to_owned(),
        };
        let text = toml::to_string(&mark).map_err(|error| Fatal::new(MARK, error))?;
        // A directory without a mark is recognised only by the old marks of the others, so those are replaced last.
        let mut marks: Vec<PathBuf> = self.dirs.iter().map(|dir| dir.join(MARK)).collect();
        marks.sort_by_cached_key(|path| path.exists());
        for path in marks {
            let written = files::replace(&path, text.as_bytes(), files::OPEN);
            written.map_err(|error| Fatal::new(path.display(), error))?;
        }
        for dir in &self.dirs {
            for path in FOLDERS.map(|name| dir.join(name)) {
                unless_absent(&path, std::fs::remove_dir_all(&path))?;
            }
            for path in FILES.map(|name| dir.join(name)) {
                unless_absent(&path, std::fs::remove_file(&path))?;
            }
        }
        Ok(())
    }

    /// Refuses disks that are certainly too small. `stored` is the length of all chunks, and `rows` that of the metadata.
    pub(super) fn check_room(
        &self,
        keep_free: u8,
        coding: Coding,
        stored: u64,
        rows: u64,
    ) -> Result<(), Fatal> {
        let spaces = self.dirs.iter().map(|dir| space_of(dir, keep_free));
        let spaces: Vec<(u64, u64)> = spaces.collect::<Result<_, _>>()?;
        let share = |(device, free): &(u64, u64)| {
            free / spaces.iter().filter(|(other, _)| other == device).count() as u64
        };
        let mut rooms: Vec<u64> = spaces.iter().map(share).collect();
        let metadata_fits = rooms.first().is_some_and(|room| *room >= rows);
        if let Some(first) = rooms.first_mut() {
            *first = first.saturating_sub(rows);
        }
        if metadata_fits && fits(&rooms, coding, stored) {
            return Ok(());
        }
        let column = stored.div_ceil(coding.data() as u64);
        let free: Vec<String> = spaces.iter().map(|space| size(share(space))).collect();
        let why = format!(
            "with the scheme {coding}, the backup needs at least {}, of which one directory can take at most {}, and {} for the metadata in the first directory. Above their reserves (--keep-free), the directories have {}. Name larger disks",
            size(column.saturating_mul(coding.shards() as u64)),
            size(column),
            size(rows),
            free.join(", ")
        );
        Err(Fatal::new("there is too little free space", why))
    }

    /// Turns the directories into those of a store. The first one has the metadata, so it loses its mark last.
    pub(super) fn finish(self, directories: &Directories) -> Result<(), Fatal> {
        let first = directories.first()?;
        let metadata = first.join(METADATA);
        std::fs::rename(first.join(UNPACKED), &metadata)
            .and_then(|()| files::sync_parent(&metadata))
            .map_err(|error| Fatal::new(metadata.display(), error))?;
        directories.mark_all_restored()?;
        for path in self.dirs.iter().rev().map(|dir| dir.join(MARK)) {
            std::fs::remove_file(&path)
                .and_then(|()| files::sync_parent(&path))
                .map_err(|error| Fatal::new(path.display(), error))?;
        }
        Ok(())
    }
}

/// Keeps a second restore out of a directory.
pub(crate) fn lock(dir: &Path) -> Result<File, Fatal> {
    let file = File::open(dir).map_err(|error| Fatal::new(dir.display(), error))?;
    // Some network file systems cannot lock directories.
    if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        let why = "another restore is writing to it, or it was named twice";
        return Err(Fatal::new(dir.display(), why));
    }
    Ok(file)
}

fn unless_absent(path: &Path, removed: std::io::Result<()>) -> Result<(), Fatal> {
    match removed {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Fatal::new(path.display(), error)),
        _ => Ok(()),
    }
}

fn check_apart(dirs: &[PathBuf], target: Option<&Path>) -> Result<(), Fatal> {
    let places: Vec<PathBuf> = dirs.iter().map(|dir| identity::place(dir)).collect();
    let overlap = |one: &Path, other: &Path| one.starts_with(other) || other.starts_with(one);
    let target = target.map(identity::place);
    for (at, place) in places.iter().enumerate() {
        if target.as_ref().is_some_and(|target| overlap(target, place)) {
            let why = "the backup and the restored store need separate directories, neither inside the other";
            return Err(Fatal::new(place.display(), why));
        }
        if places.iter().take(at).any(|other| overlap(other, place)) {
            let why = "it is named twice, or one data directory is inside another";
            return Err(Fatal::new(place.display(), why));
        }
    }
    Ok(())
}

fn check_empty(dir: &Path, is_unfinished: bool) -> Result<(), Fatal> {
    let is_expected = |name: &str| {
        let name = name.strip_suffix(".new").unwrap_or(name);
        let is_written = FOLDERS.contains(&name) || FILES.contains(&name);
        [MARK, NEW_DISK, master_key::FILE].contains(&name) || (is_unfinished && is_written)
    };
    match new_store::occupied_beside(dir, is_expected) {
        Ok(Some(why)) => Err(Fatal::new(dir.display(), why)),
        other => unless_absent(dir, other.map(drop)),
    }
}

/// The device of a directory that may not exist yet, and its free space above the reserve.
fn space_of(dir: &Path, keep_free: u8) -> Result<(u64, u64), Fatal> {
    let fail = |error: &dyn std::fmt::Display| Fatal::new(dir.display(), error);
    let place = identity::place(dir);
    let existing = place.ancestors().find(|path| path.exists()).unwrap_or(dir);
    let device = existing.metadata().map_err(|error| fail(&error))?.dev();
    let found = rustix::fs::statvfs(existing).map_err(|error| fail(&error))?;
    let total = found.f_blocks.saturating_mul(found.f_frsize);
    let reserve = data_dirs::settings(total, keep_free).headroom(total);
    let free = found.f_bavail.saturating_mul(found.f_frsize);
    Ok((device, free.saturating_sub(reserve)))
}

/// Whether disks with this free space can hold `stored` bytes. No disk takes two shards of a chunk.
fn fits(rooms: &[u64], coding: Coding, stored: u64) -> bool {
    let column = stored.div_ceil(coding.data() as u64);
    let usable: u128 = rooms.iter().map(|room| u128::from(column.min(*room))).sum();
    usable >= u128::from(column) * coding.shards() as u128
}

#[cfg(test)]
mod tests {
    use cairn_dirs::identity::Identity;
    use cairn_world::real::OsEntropy;

    use super::*;

    const COMMAND: &str = "cairn backup restore /backup a b";

    fn refusal(dirs: &[PathBuf], target: Option<&Path>) -> String {
        Destination::check(dirs, target).unwrap_err().to_string()
    }

    fn begin(dirs: &[PathBuf], node: u64) -> (Destination, Directories) {
        let mut destination = Destination::check(dirs, None).unwrap();
        destination.take(NodeId(node), COMMAND).unwrap();
        std::fs::create_dir(dirs[0].join(UNPACKED)).unwrap();
        for dir in dirs {
            std::fs::create_dir(dir.join(SHARDS)).unwrap();
        }
        let identity = Identity {
            cluster: [1; 16],
            node: NodeId(node),
        };
        (destination, Directories::new(identity, dirs.to_vec()))
    }

    #[test]
    fn only_empty_and_separate_directories_are_taken() {
        let root = tempfile::tempdir().unwrap();
        let [a, b, inner] = ["a", "b", "a/inner"].map(|name| root.path().join(name));
        assert!(refusal(&[a.clone(), a.clone()], None).contains("named twice"));
        assert!(refusal(&[inner.clone(), a.clone()], None).contains("inside another"));
        assert!(refusal(&[b.clone(), inner], Some(&a)).contains("separate directories"));
        assert!(!a.exists() && !b.exists());
        let both = [a.clone(), b.clone()];
        std::fs::create_dir_all(a.join("lost+found")).unwrap();
        assert!(!Destination::check(&both, None).unwrap().is_used());
        std::fs::create_dir_all(b.join(SHARDS)).unwrap();
        assert!(refusal(&both, None).contains("not empty"));
        Directories::open(&both[..1], &OsEntropy).unwrap();
        assert!(refusal(&both, None).contains("never overwrites a store"));
    }

    #[test]
    fn an_unfinished_restore_does_not_start_and_can_be_repeated() {
        let root = tempfile::tempdir().unwrap();
        let dirs = ["a", "b"].map(|name| root.path().join(name));
        std::fs::create_dir_all(dirs[1].join("lost+found")).unwrap();
        let start = |dirs: &[PathBuf]| Directories::open(dirs, &OsEntropy);
        let must_not_start = || {
            let refused = start(&dirs).unwrap_err().to_string();
            assert!(refused.contains(COMMAND), "{refused}");
        };
        let running = begin(&dirs, 1);
        assert!(refusal(&dirs, None).contains("another restore"));
        drop(running);
        must_not_start();
        assert!(start(&dirs[1..]).is_err());

        // The second attempt ends just before it removes the last mark.
        let (destination, directories) = begin(&dirs, 2);
        let mark = std::fs::read(dirs[0].join(MARK)).unwrap();
        destination.finish(&directories).unwrap();
        std::fs::write(dirs[0].join(MARK), mark).unwrap();
        must_not_start();

        let (destination, directories) = begin(&dirs, 3);
        destination.finish(&directories).unwrap();
        assert_eq!(start(&dirs).unwrap(), directories);
        assert!(directories.is_founded() && dirs[1].join("lost+found").exists());
        assert!(refusal(&dirs, None).contains("never overwrites a store"));
    }

    #[test]
    fn a_large_disk_does_not_make_up_for_a_small_one() {
        let coding = Coding::new(2, 1).unwrap();
        assert!(fits(&[50, 50, 50], coding, 100));
        assert!(!fits(&[1_000, 50, 49], coding, 100));
        assert!(fits(&[1_000, 50, 25, 25], coding, 100));
        assert!(fits(&[0, 0, 0], coding, 0));
        let root = tempfile::tempdir().unwrap();
        let destination = Destination::check(&[root.path().join("new/a")], None).unwrap();
        let refused = destination.check_room(5, Coding::new(1, 0).unwrap(), 1 << 60, 0);
        assert!(
            refused
                .unwrap_err()
                .to_string()
                .contains("too little free space")
        );
    }
}
