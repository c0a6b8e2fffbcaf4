//! The identity of data directories.
//!
//! The first start draws a cluster id and a node id and writes them to every data directory, so that directories of two
//! stores are never mixed up. `file` reads them, `majority` decides between different ones, and `survey` decides which
//! directories a start uses.

mod file;
#[cfg(test)]
mod lost_file_tests;
mod majority;
pub mod new_store;
pub mod node_dir;
pub mod sealed;
mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use cairn_host::{Fatal, files};
use cairn_model::NodeId;
use cairn_storage_node::VolumeIdentity;
use cairn_world::Entropy;

use crate::dir_probe;
use crate::layout::SHARDS;
use file::{FileState, read};
pub use file::{Identity, find, of_journal};
pub use majority::{Owners, check_first};
pub(crate) use survey::Survey;

/// This file records that the metadata of the store was created. If the file exists and the metadata does not, the
/// metadata is lost, and a start must not create new, empty metadata.
pub const FOUNDED: &str = "cairn-founded";
/// This file lists the paths of all directories that held a disk at an earlier start.
pub const SEEN: &str = "cairn-directories";
/// The operator creates this file in a directory after replacing its disk. Without it, an empty directory that held a
/// disk counts as not mounted.
pub const NEW_DISK: &str = "cairn-new-disk";
/// The file with the identity of a data directory.
pub const FILE: &str = "cairn-directory.toml";
/// The name of this file while it is written.
const FILE_NEW: &str = "cairn-directory.toml.new";
/// What a directory of Cairn can contain before it has any data.
pub(crate) const BEFORE_DATA: [&str; 9] = [
    crate::layout::DEVELOPMENT_MARKER,
    crate::layout::PLANNED_CODING,
    crate::layout::SERVICE_RECORD,
    FILE,
    FILE_NEW,
    NEW_DISK,
    SEEN,
    node_dir::DIR,
    "cairn-owner.new",
];

/// The data directories of a process in the order of the command line, and their common identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directories {
    /// The id of the store.
    pub cluster: [u8; 16],
    /// The id of the process in that store.
    pub node: NodeId,
    /// The directories that are used.
    pub paths: Vec<PathBuf>,
    /// Directories of the command line that are not used, because their disks are missing.
    pub left_out: Vec<PathBuf>,
    /// Why each of those is not used.
    pub reasons: BTreeMap<PathBuf, LeftOutReason>,
}

/// Why a directory of the command line is not used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeftOutReason {
    /// Its file system does not respond.
    Hung,
    Unusable(String),
}

impl LeftOutReason {
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Hung => dir_probe::HUNG,
            Self::Unusable(why) => why,
        }
    }
}

impl Directories {
    /// Directories that are all used.
    pub fn new(identity: Identity, paths: Vec<PathBuf>) -> Self {
        Self {
            cluster: identity.cluster,
            node: identity.node,
            paths,
            left_out: Vec::new(),
            reasons: BTreeMap::new(),
        }
    }

    /// Adds the directories that were not looked at because they hang.
    pub fn with_hung(mut self, hung: Vec<PathBuf>) -> Self {
        for dir in hung {
            self.reasons.insert(dir.clone(), LeftOutReason::Hung);
            self.left_out.push(dir);
        }
        self
    }

    /// Leaves out the directories that the start has found to hang since they were opened.
    pub fn responding(&self) -> Self {
        let paths = self.paths.iter().cloned();
        let (hung, paths) = paths.partition(|dir| dir_probe::is_hung(dir));
        let rest = Self {
            paths,
            ..self.clone()
        };
        rest.with_hung(hung)
    }

    /// The number of directories on the command line.
    pub fn count(&self) -> usize {
        self.paths.len() + self.left_out.len()
    }

    /// The ids that all these directories have.
    pub fn identity(&self) -> Identity {
        Identity {
            cluster: self.cluster,
            node: self.node,
        }
    }

    /// Opens the directories of a server. The first start creates their identity. Later starts may add directories.
    pub fn open(dirs: &[PathBuf], entropy: &dyn Entropy) -> Result<Self, Fatal> {
        create_mount_points(dirs);
        let survey = match Survey::of_server(dirs)? {
            Some(survey) => survey,
            None => Survey::of_member(dirs, create(dirs, entropy)?)?,
        };
        survey.take(dirs)
    }

    /// Opens the directories of a cluster member. Its identity comes from the cluster.
    pub fn of_member(dirs: &[PathBuf], cluster: [u8; 16], node: NodeId) -> Result<Self, Fatal> {
        // The first directory has to be readable, because it holds the metadata and the identity of the node.
        if let Some(first) = dirs.first() {
            files::create_dir(first).and_then(|()| read(first))?;
        }
        Self::of_machine(dirs, cluster, node)
    }

    /// Opens the directories of a server that is a member. It can do without any one of them.
    pub fn of_machine(dirs: &[PathBuf], cluster: [u8; 16], node: NodeId) -> Result<Self, Fatal> {
        create_mount_points(dirs);
        Survey::of_member(dirs, Identity { cluster, node })?.take(dirs)
    }

    /// Gives the directory of a restored backup the files that it lacks.
    pub fn mark_restored(&self) -> Result<(), Fatal> {
        let dir = self.first()?;
        if !matches!(file::state(dir)?, FileState::Intact(_)) {
            file::write(dir, self.identity()).map_err(|error| Fatal::new(dir.display(), error))?;
            note_seen(
                &self.paths,
                seen(&self.paths).unwrap_or_default(),
                &self.paths,
            );
        }
        self.note_founded()
    }

    /// Gives all directories of a restored complete backup the files that a first start leaves.
    pub fn mark_all_restored(&self) -> Result<(), Fatal> {
        for dir in &self.paths {
            file::write(dir, self.identity()).map_err(|error| Fatal::new(dir.display(), error))?;
        }
        note_seen(&self.paths, BTreeSet::new(), &self.paths);
        self.note_founded()
    }

    /// The directories that held a disk at an earlier start and are not among the `open` ones. The directories of the
    /// store that these were copied from do not count.
    pub(crate) fn missing(&self, open: &[&Path]) -> Vec<PathBuf> {
        let disk_in = |dir: &Path| Some(VolumeIdentity::read(&dir.join(SHARDS))?.disk);
        let disks: BTreeSet<_> = open.iter().filter_map(|dir| disk_in(dir)).collect();
        let open: BTreeSet<PathBuf> = open.iter().map(|dir| place(dir)).collect();
        let unmoved: Vec<PathBuf> = self
            .paths
            .iter()
            .filter(|dir| !has_moved(dir))
            .cloned()
            .collect();
        let mut seen = seen(&unmoved).unwrap_or_default();
        seen.retain(|dir| disk_in(dir).is_none_or(|disk| !disks.contains(&disk)));
        let known = seen.iter().chain(&self.left_out).chain(&self.paths);
        let known: BTreeSet<PathBuf> = known.map(|dir| place(dir)).collect();
        known.difference(&open).cloned().collect()
    }

    /// Opens a single directory that already has an identity. Creates nothing.
    pub fn existing(dir: &Path) -> Result<Self, Fatal> {
        let none = || Fatal::new(dir.display(), "it is no directory of cairn");
        let identity = read(dir)?.ok_or_else(none)?;
        Ok(Self::new(identity, vec![dir.to_path_buf()]))
    }

    /// Whether an earlier start created the metadata. If that cannot be found out, no new metadata may be created.
    pub fn is_founded(&self) -> bool {
        self.paths.iter().any(|dir| may_exist(&dir.join(FOUNDED)))
    }

    /// Records durably that the metadata exists. One directory that records it is enough.
    pub fn note_founded(&self) -> Result<(), Fatal> {
        let text = b"The metadata of this store has been made. Without its metadata/ it is not to be made anew:\nthe objects would be taken for garbage.\n";
        let mut failed = None;
        for dir in &self.paths {
            let path = dir.join(FOUNDED);
            if !may_exist(&path) {
                // The disk may be full. The store has to start nevertheless, because only deletes free space.
                if let Err(error) = files::replace(&path, text, files::OPEN) {
                    tracing::warn!(path = %path.display(), %error, "this directory does not record that the store has metadata");
                    failed.get_or_insert(Fatal::new(path.display(), error));
                }
            }
        }
        failed.filter(|_| !self.is_founded()).map_or(Ok(()), Err)
    }

    /// The first usable directory. It also holds the root credentials and the certificate, and the metadata of a
    /// storage node.
    pub fn first(&self) -> Result<&Path, Fatal> {
        let first = self.paths.first().map(PathBuf::as_path);
        first.ok_or_else(|| Fatal::new("server", "no directory"))
    }
}

/// Creates the directories that do not exist, so that the operator can mark them as new. One that cannot be created is
/// reported when it is needed.
fn create_mount_points(dirs: &[PathBuf]) {
    for dir in dirs {
        let _ = files::create_dir(dir);
    }
}

/// The absolute paths of a directory, with symbolic links resolved and as given. The second one also works if the
/// directory is not accessible.
fn names(dir: &Path) -> [PathBuf; 2] {
    let named = std::path::absolute(dir).unwrap_or_else(|_| dir.to_path_buf());
    [dir.canonicalize().unwrap_or_else(|_| named.clone()), named]
}

/// The absolute path of a directory, with symbolic links resolved as far as it exists.
pub fn place(dir: &Path) -> PathBuf {
    if dir_probe::is_hung(dir) {
        return std::path::absolute(dir).unwrap_or_else(|_| dir.to_path_buf());
    }
    let [resolved, named] = names(dir);
    if resolved != named {
        return resolved;
    }
    let above = named.parent().and_then(|above| above.canonicalize().ok());
    match (above, named.file_name()) {
        (Some(above), Some(name)) => above.join(name),
        _ => named,
    }
}

/// Whether a directory has an identity.
pub(crate) fn is_taken(dir: &Path) -> Result<bool, Fatal> {
    Ok(read(dir)?.is_some())
}

/// The directories that belong to the same process as `dir`. A copy of a store also lists the directories of the original,
/// which must never be taken for its own. So only directories that list each other count, and none if a disk appears twice.
pub fn siblings(dir: &Path) -> Vec<PathBuf> {
    let Ok(Some(own)) = read(dir) else {
        return Vec::new();
    };
    let listed_in = |dir: &Path| seen(&[dir.to_path_buf()]).unwrap_or_default();
    let is_sibling = |other: &PathBuf| {
        matches!(read(other), Ok(Some(found)) if found == own)
            && listed_in(other).contains(&place(dir))
    };
    let siblings: Vec<PathBuf> = listed_in(dir).into_iter().filter(is_sibling).collect();
    let places: BTreeSet<PathBuf> = siblings.iter().map(|dir| place(dir)).collect();
    let mut disks = BTreeSet::new();
    let are_distinct = places
        .iter()
        .filter_map(|dir| VolumeIdentity::read(&dir.join(SHARDS)))
        .all(|identity| disks.insert(identity.disk));
    if are_distinct && places.contains(&place(dir)) {
        siblings
    } else {
        Vec::new()
    }
}

/// Whether a directory was copied or moved since its last start, so that the paths in its list say nothing about it.
pub fn has_moved(dir: &Path) -> bool {
    let is_own = |path: &str| names(dir).contains(&PathBuf::from(path));
    list_in(dir).is_some_and(|list| !list.lines().any(is_own))
}

/// `dir`, and then the other directories of the same process.
pub fn with_siblings(dir: &Path) -> Vec<PathBuf> {
    let mut all = vec![dir.to_path_buf()];
    all.extend(siblings(dir));
    // The list has each directory with and without its symbolic links.
    distinct(all.iter())
}

/// The directories that held a disk at an earlier start. Returns `None` if no directory has an intact list.
fn seen(dirs: &[PathBuf]) -> Option<BTreeSet<PathBuf>> {
    let texts: Vec<String> = dirs.iter().filter_map(|dir| list_in(dir)).collect();
    let all = texts
        .iter()
        .flat_map(|text| text.lines())
        .map(PathBuf::from);
    (!texts.is_empty()).then(|| all.collect())
}

/// The list in one directory, unless it was cut short or overwritten with zeros.
fn list_in(dir: &Path) -> Option<String> {
    let text = files::read_text(&dir.join(SEEN)).ok()?;
    (text.ends_with('\n') && !text.contains('\0')).then_some(text)
}

fn note_seen(paths: &[PathBuf], mut seen: BTreeSet<PathBuf>, dirs: &[PathBuf]) {
    seen.extend(dirs.iter().flat_map(|dir| names(dir)));
    let lines = seen.iter().map(|dir| format!("{}\n", dir.display()));
    let text: String = lines.collect();
    for dir in paths {
        let path = dir.join(SEEN);
        match list_in(dir) {
            Some(kept) if kept == text => continue,
            Some(_) => {}
            None => files::keep_damaged(&path),
        }
        if let Err(error) = files::replace(&path, text.as_bytes(), files::OPEN) {
            tracing::warn!(path = %path.display(), %error, "the list of used directories could not be written, so an unmounted disk may be taken for a new one later");
        }
    }
}

/// Returns the directories without those that are only another name of an earlier one.
pub(crate) fn distinct<'a>(dirs: impl Iterator<Item = &'a PathBuf>) -> Vec<PathBuf> {
    let mut places = BTreeSet::new();
    dirs.filter(|dir| places.insert(place(dir)))
        .cloned()
        .collect()
}

fn may_exist(path: &Path) -> bool {
    !matches!(path.try_exists(), Ok(false))
}

/// The error of a server that gets the directory of a storage node or a gateway.
pub fn of_another_command(dir: &Path) -> Fatal {
    let why = "it belongs to a cluster's node or gateway: `cairn storage-node` or `cairn gateway` starts it";
    Fatal::new(dir.display(), why)
}

/// Creates an identity and writes it to all directories, the first one last. Files of an interrupted first start are
/// replaced: no data was acknowledged before the first directory had its file.
fn create(dirs: &[PathBuf], entropy: &dyn Entropy) -> Result<Identity, Fatal> {
    dirs.iter().try_for_each(|dir| files::create_dir(dir))?;
    let mut cluster = [0; 16];
    entropy.fill(&mut cluster);
    let node = NodeId(entropy.next_u64());
    let identity = Identity { cluster, node };
    for dir in dirs.iter().rev() {
        file::write(dir, identity).map_err(|error| Fatal::new(dir.display(), error))?;
    }
    Ok(identity)
}

/// Returns an error if a directory contains files of other programs.
fn check_unused(dir: &Path) -> Result<(), Fatal> {
    match new_store::occupied(dir) {
        Ok(Some(why)) => Err(Fatal::new(dir.display(), why)),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Fatal::new(dir.display(), error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::real::OsEntropy;

    fn dirs(root: &Path, names: &[&str]) -> Vec<PathBuf> {
        names.iter().map(|name| root.join(name)).collect()
    }

    #[test]
    fn identities_are_drawn_once_and_kept() {
        let root = tempfile::tempdir().unwrap();
        let paths = dirs(root.path(), &["a", "b"]);
        let first = Directories::open(&paths, &OsEntropy).unwrap();
        assert_eq!(Directories::open(&paths, &OsEntropy).unwrap(), first);
        assert_eq!(first.first().unwrap(), paths[0]);
        assert!(!first.is_founded());
        first.note_founded().unwrap();
        first.note_founded().unwrap();
        assert!(first.is_founded());
        let second = Directories::open(&paths[1..], &OsEntropy).unwrap();
        assert!(second.is_founded(), "whichever is named");
    }

    #[test]
    fn an_empty_directory_is_gone_on_without() {
        let root = tempfile::tempdir().unwrap();
        let paths = dirs(root.path(), &["a", "b", "c"]);
        Directories::open(&paths, &OsEntropy).unwrap();
        for file in [FILE, SEEN] {
            std::fs::remove_file(paths[1].join(file)).unwrap();
        }
        let left = Directories::open(&paths, &OsEntropy).unwrap();
        assert_eq!(left.paths, [paths[0].clone(), paths[2].clone()]);
        assert_eq!(left.left_out, [paths[1].clone()]);
        assert_eq!(std::fs::read_dir(&paths[1]).unwrap().count(), 0);
        // Without the list, an empty directory is left out too.
        for dir in [&paths[0], &paths[2]] {
            std::fs::remove_file(dir.join(SEEN)).unwrap();
        }
        assert_eq!(Directories::open(&paths, &OsEntropy).unwrap(), left);
        std::fs::write(paths[1].join(NEW_DISK), "").unwrap();
        let whole = Directories::open(&paths, &OsEntropy).unwrap();
        assert_eq!(whole.paths, paths);
        assert!(!paths[1].join(NEW_DISK).exists());
        std::fs::remove_file(paths[1].join(FILE)).unwrap();
        std::fs::create_dir_all(paths[1].join(node_dir::DIR)).unwrap();
        std::fs::write(paths[1].join(node_dir::DIR).join("node.toml"), "").unwrap();
        let refused = Directories::open(&paths[1..2], &OsEntropy).unwrap_err();
        assert!(refused.to_string().contains("storage-node"), "{refused}");
    }

    #[test]
    fn a_directory_that_cannot_be_read_any_more_is_gone_on_without() {
        let root = tempfile::tempdir().unwrap();
        let paths = dirs(root.path(), &["a", "b"]);
        std::fs::write(&paths[1], "no directory").unwrap();
        assert!(Directories::open(&paths, &OsEntropy).is_err(), "at first");
        std::fs::remove_file(&paths[1]).unwrap();
        let whole = Directories::open(&paths, &OsEntropy).unwrap();
        std::fs::remove_dir_all(&paths[1]).unwrap();
        std::fs::write(&paths[1], "no directory").unwrap();
        let left = Directories::open(&paths, &OsEntropy).unwrap();
        assert_eq!(
            (&left.paths[..], &left.left_out[..]),
            (&paths[..1], &paths[1..])
        );
        let member = Directories::of_member(&paths, whole.cluster, whole.node);
        assert_eq!(member.unwrap(), left);
        std::fs::remove_dir_all(&paths[0]).unwrap();
        std::fs::write(&paths[0], "no directory").unwrap();
        assert!(Directories::open(&paths, &OsEntropy).is_err(), "the first");
    }

    /// The usual layout is a directory on a mounted disk. Here it is behind a symbolic link.
    #[test]
    fn a_folder_of_a_disk_that_is_not_mounted_is_no_new_one() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("mnt")).unwrap();
        std::os::unix::fs::symlink(root.path().join("mnt"), root.path().join("link")).unwrap();
        let paths = dirs(root.path(), &["a", "link/cairn"]);
        Directories::open(&paths, &OsEntropy).unwrap();
        for is_noted in [true, false] {
            std::fs::remove_dir_all(root.path().join("mnt/cairn")).unwrap();
            if !is_noted {
                std::fs::remove_file(paths[0].join(SEEN)).unwrap();
            }
            let left = Directories::open(&paths, &OsEntropy).unwrap();
            assert_eq!(left.left_out, paths[1..], "{is_noted}");
        }
    }

    #[test]
    fn another_directory_may_come_later() {
        let root = tempfile::tempdir().unwrap();
        let paths = dirs(root.path(), &["a", "b", "c"]);
        let first = Directories::open(&paths[..1], &OsEntropy).unwrap();
        let grown = Directories::open(&paths, &OsEntropy).unwrap();
        assert_eq!((grown.cluster, grown.node), (first.cluster, first.node));
        assert_eq!(grown.paths, paths);
    }

    #[test]
    fn strange_directories_are_refused() {
        let root = tempfile::tempdir().unwrap();
        let ours = dirs(root.path(), &["a", "b"]);
        Directories::open(&ours, &OsEntropy).unwrap();
        let refused = |names: &[&str]| {
            Directories::open(&dirs(root.path(), names), &OsEntropy)
                .unwrap_err()
                .to_string()
        };
        std::fs::create_dir(root.path().join("other")).unwrap();
        std::fs::write(root.path().join("other/photo.jpg"), "x").unwrap();
        assert!(refused(&["a", "other"]).contains("not empty"));
        Directories::open(&dirs(root.path(), &["x"]), &OsEntropy).unwrap();
        assert!(refused(&["a", "x"]).contains("another store or node"));
        std::fs::create_dir(root.path().join("full")).unwrap();
        std::fs::write(root.path().join("full/photo.jpg"), "x").unwrap();
        assert!(refused(&["full"]).contains("not empty"));
        std::fs::write(root.path().join("a").join(FILE), "format = 1").unwrap();
        assert!(refused(&["a", "b"]).contains("the file is damaged"));
    }

    #[test]
    fn a_members_new_directory_is_taken_and_anothers_is_not() {
        let root = tempfile::tempdir().unwrap();
        let open = |names: &[&str], node| {
            Directories::of_member(&dirs(root.path(), names), [4; 16], NodeId(node))
        };
        assert_eq!(open(&["a"], 7).unwrap().node, NodeId(7));
        assert_eq!(open(&["a", "new"], 7).unwrap().paths.len(), 2);
        // The directory may be unmounted or replaced, and only the operator knows.
        let new = root.path().join("new");
        std::fs::remove_file(new.join(FILE)).unwrap();
        assert_eq!(open(&["a", "new"], 7).unwrap().paths.len(), 1);
        std::fs::write(new.join(NEW_DISK), "").unwrap();
        assert_eq!(open(&["a", "new"], 7).unwrap().paths.len(), 2);
        let error = open(&["a", "other"], 8).unwrap_err().to_string();
        assert!(error.contains("another store or node"), "{error}");
        std::fs::create_dir(root.path().join("full")).unwrap();
        std::fs::write(root.path().join("full/photo.jpg"), "x").unwrap();
        let error = open(&["a", "full"], 7).unwrap_err().to_string();
        assert!(error.contains("not empty"), "{error}");
    }

    #[test]
    fn a_first_start_cut_short_is_done_again() {
        let root = tempfile::tempdir().unwrap();
        let paths = dirs(root.path(), &["a", "b"]);
        Directories::open(&paths, &OsEntropy).unwrap();
        std::fs::remove_file(paths[0].join(FILE)).unwrap();
        assert!(Directories::open(&paths, &OsEntropy).is_ok());
        std::fs::write(paths[1].join("segment"), "x").unwrap();
        std::fs::remove_file(paths[0].join(FILE)).unwrap();
        let left = Directories::open(&paths, &OsEntropy).unwrap();
        assert_eq!(left.left_out, paths[..1], "it was no first start");
    }
}
