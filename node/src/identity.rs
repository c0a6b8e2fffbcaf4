//! The identity of data directories.
//!
//! The first start draws a cluster id and a node id and writes them to every data directory, so that directories of two
//! stores are never mixed up.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use cairn_model::{DiskId, NodeId, format_version};
use cairn_world::Entropy;
use serde::{Deserialize, Serialize};

use crate::member::node_dir;
use crate::{Fatal, files, new_store};

/// This file records that the metadata of the store was created. If the file exists and the metadata does not, the
/// metadata is lost, and a start must not create new, empty metadata.
const FOUNDED: &str = "cairn-founded";
/// This file lists the paths of all directories that held a disk at an earlier start.
const SEEN: &str = "cairn-directories";
/// The operator creates this file in a directory after replacing its disk. Without it, an empty directory that held a
/// disk counts as not mounted.
pub(crate) const NEW_DISK: &str = "cairn-new-disk";
/// The file with the identity of a data directory.
pub(crate) const FILE: &str = "cairn-directory.toml";
/// The name of this file while it is written.
const FILE_NEW: &str = "cairn-directory.toml.new";
/// What a directory of Cairn can contain before it has any data.
pub(crate) const BEFORE_DATA: [&str; 5] = [FILE, FILE_NEW, NEW_DISK, SEEN, node_dir::DIR];

/// The identity of one data directory.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Identity {
    format: u16,
    cluster: String,
    node: String,
}

/// The data directories of a process in the order of the command line, and their common identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Directories {
    pub(crate) cluster: [u8; 16],
    pub(crate) node: NodeId,
    pub(crate) paths: Vec<PathBuf>,
    /// Directories of the command line that are not used, because their disks are missing.
    pub(crate) left_out: Vec<PathBuf>,
}

impl Directories {
    /// Opens the directories of a server. The first start creates their identity. Later starts may add directories.
    pub(crate) fn open(dirs: &[PathBuf], entropy: &dyn Entropy) -> Result<Self, Fatal> {
        if let Some(dir) = dirs.iter().find(|dir| node_dir::is_node_dir(dir)) {
            return Err(of_another_command(dir));
        }
        let (cluster, node) = match owner(dirs) {
            Some((dir, identity)) => identity.parts().ok_or_else(|| damaged(dir))?,
            None => create(dirs, entropy)?,
        };
        let seen = match seen(dirs) {
            Some(seen) => seen,
            // The list is missing, so any empty directory may be the mount point of a missing disk.
            None => {
                let is_empty = |dir: &&PathBuf| !dir.exists() || check_unused(dir).is_ok();
                dirs.iter()
                    .filter(is_empty)
                    .flat_map(|dir| names(dir))
                    .collect()
            }
        };
        Self::taken(dirs, seen, cluster, node)
    }

    /// Opens the directories of a cluster member. Its identity comes from the cluster.
    pub(crate) fn of_member(
        dirs: &[PathBuf],
        cluster: [u8; 16],
        node: NodeId,
    ) -> Result<Self, Fatal> {
        // The first directory has to be readable, because it holds the metadata and the identity of the node.
        if let Some(first) = dirs.first() {
            files::create_dir(first).and_then(|()| read(first))?;
        }
        Self::of_machine(dirs, cluster, node)
    }

    /// Opens the directories of a server that is a member. It can do without any one of them.
    pub(crate) fn of_machine(
        dirs: &[PathBuf],
        cluster: [u8; 16],
        node: NodeId,
    ) -> Result<Self, Fatal> {
        Self::taken(dirs, seen(dirs).unwrap_or_default(), cluster, node)
    }

    /// Sorts the directories into used and left out, and adds new ones.
    ///
    /// A new directory gets a disk id of its own, so that a disk that lost its contents is not mistaken for the old
    /// one. An empty directory that is in `seen` held a disk before. It is probably not mounted, so it is left out
    /// until the operator marks the disk as new. A directory that was used before and cannot be read now is left out
    /// too, and the store goes on with the others.
    fn taken(
        dirs: &[PathBuf],
        seen: BTreeSet<PathBuf>,
        cluster: [u8; 16],
        node: NodeId,
    ) -> Result<Self, Fatal> {
        let ours = Identity::new(cluster, node);
        let (mut paths, mut left_out) = (Vec::with_capacity(dirs.len()), Vec::new());
        for dir in dirs {
            let found = files::create_dir(dir).and_then(|()| read(dir));
            // This comes after `create_dir`, because symbolic links can only be resolved once their target exists.
            let was_seen = names(dir).iter().any(|name| seen.contains(name));
            let found = match found {
                Err(error) if was_seen => {
                    tracing::error!(dir = %dir.display(), %error, "going on without this directory");
                    left_out.push(dir.clone());
                    continue;
                }
                found => found?,
            };
            match found {
                Some(found) if found == ours => {}
                Some(_) => {
                    return Err(Fatal::new(
                        dir.display(),
                        "it belongs to another store or node: check the mount points, or name an empty directory",
                    ));
                }
                None if was_seen && !dir.join(NEW_DISK).exists() => {
                    tracing::error!(dir = %dir.display(), "going on without this directory: it held a disk and is empty. Mount it; where the disk is a new one, put an empty file {NEW_DISK} there");
                    left_out.push(dir.clone());
                    continue;
                }
                None => {
                    check_unused(dir)?;
                    write(dir, &ours).map_err(|error| Fatal::new(dir.display(), error))?;
                    // The mark holds only for this disk, not for a later one.
                    let _ = std::fs::remove_file(dir.join(NEW_DISK));
                }
            }
            paths.push(dir.clone());
        }
        if paths.is_empty() {
            let dir = dirs.first().map_or(Path::new("."), PathBuf::as_path);
            let why = "none of the data directories can be used: the log gives the reason for each. Mount the disks and start again";
            return Err(Fatal::new(dir.display(), why));
        }
        note_seen(&paths, seen, dirs);
        Ok(Self {
            cluster,
            node,
            paths,
            left_out,
        })
    }

    /// The directories that held a disk at an earlier start and are not among the `open` ones.
    pub(crate) fn missing(&self, open: &[&Path]) -> Vec<PathBuf> {
        let open: BTreeSet<PathBuf> = open.iter().map(|dir| place(dir)).collect();
        let seen = seen(&self.paths).unwrap_or_default();
        let known = seen.iter().chain(&self.left_out).chain(&self.paths);
        let known: BTreeSet<PathBuf> = known.map(|dir| place(dir)).collect();
        known.difference(&open).cloned().collect()
    }

    /// Opens a single directory that already has an identity. Creates nothing.
    pub(crate) fn existing(dir: &Path) -> Result<Self, Fatal> {
        let none = || Fatal::new(dir.display(), "it is no directory of cairn");
        let identity = read(dir)?.ok_or_else(none)?;
        let (cluster, node) = identity.parts().ok_or_else(|| damaged(dir))?;
        Ok(Self {
            cluster,
            node,
            paths: vec![dir.to_path_buf()],
            left_out: Vec::new(),
        })
    }

    /// Whether an earlier start created the metadata.
    pub(crate) fn is_founded(&self) -> Result<bool, Fatal> {
        let mut founded = false;
        for dir in &self.paths {
            founded |= is_noted(&dir.join(FOUNDED))?;
        }
        Ok(founded)
    }

    /// Records durably that the metadata exists.
    pub(crate) fn note_founded(&self) -> Result<(), Fatal> {
        let text = b"The metadata of this store has been made. Without its metadata/ it is not to be made anew:\nthe objects would be taken for garbage.\n";
        for dir in &self.paths {
            let path = dir.join(FOUNDED);
            if !is_noted(&path)? {
                match files::replace(&path, text, files::OPEN) {
                    Err(error) if dir == self.first()? => {
                        return Err(Fatal::new(path.display(), error));
                    }
                    // Another disk may be full. The store has to start nevertheless, because only deletes free space.
                    Err(error) => {
                        tracing::warn!(path = %path.display(), %error, "this directory does not record that the store has metadata")
                    }
                    Ok(()) => {}
                }
            }
        }
        Ok(())
    }

    /// The first usable directory. It also holds the root credentials and the certificate, and the metadata of a
    /// storage node.
    pub(crate) fn first(&self) -> Result<&Path, Fatal> {
        let first = self.paths.first().map(PathBuf::as_path);
        first.ok_or_else(|| Fatal::new("server", "no directory"))
    }
}

impl Identity {
    fn new(cluster: [u8; 16], node: NodeId) -> Self {
        Self {
            format: format_version::DIRECTORY,
            cluster: DiskId(cluster).to_string(),
            node: format!("{:016x}", node.0),
        }
    }

    /// Parses the ids, which are hexadecimal.
    fn parts(&self) -> Option<([u8; 16], NodeId)> {
        let cluster = DiskId::from_hex(&self.cluster)?.0;
        let node = u64::from_str_radix(&self.node, 16).ok()?;
        Some((cluster, NodeId(node)))
    }
}

/// The absolute paths of a directory, with symbolic links resolved and as given. The second one also works if the
/// directory is not accessible.
fn names(dir: &Path) -> [PathBuf; 2] {
    let named = std::path::absolute(dir).unwrap_or_else(|_| dir.to_path_buf());
    [dir.canonicalize().unwrap_or_else(|_| named.clone()), named]
}

/// The absolute path of a directory, with symbolic links resolved as far as it exists.
pub(crate) fn place(dir: &Path) -> PathBuf {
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

/// The directories that belong to the same process as `dir`. A copy in another place has none.
pub(crate) fn siblings(dir: &Path) -> Vec<PathBuf> {
    let Ok(Some(own)) = read(dir) else {
        return Vec::new();
    };
    let all = seen(&[dir.to_path_buf()]).unwrap_or_default();
    if !all.contains(&place(dir)) {
        return Vec::new();
    }
    all.into_iter()
        .filter(|other| matches!(read(other), Ok(Some(found)) if found == own))
        .collect()
}

/// Finds the identity of the store in the first directory that has one. A later directory that contains only an
/// identity does not count, because an interrupted first start has left it.
fn owner(dirs: &[PathBuf]) -> Option<(&Path, Identity)> {
    dirs.iter().enumerate().find_map(|(at, dir)| {
        let found = files::create_dir(dir).and_then(|()| read(dir)).ok()??;
        (at == 0 || check_unused(dir).is_err()).then_some((dir.as_path(), found))
    })
}

/// The directories that held a disk at an earlier start. Returns `None` if no directory has the list.
fn seen(dirs: &[PathBuf]) -> Option<BTreeSet<PathBuf>> {
    let noted = |dir: &PathBuf| std::fs::read_to_string(dir.join(SEEN)).ok();
    let texts: Vec<String> = dirs.iter().filter_map(noted).collect();
    let all = texts
        .iter()
        .flat_map(|text| text.lines())
        .map(PathBuf::from);
    (!texts.is_empty()).then(|| all.collect())
}

fn note_seen(paths: &[PathBuf], mut seen: BTreeSet<PathBuf>, dirs: &[PathBuf]) {
    let before = seen.len();
    seen.extend(dirs.iter().flat_map(|dir| names(dir)));
    let lines = seen.iter().map(|dir| format!("{}\n", dir.display()));
    let text: String = lines.collect();
    for path in paths.iter().map(|dir| dir.join(SEEN)) {
        if seen.len() == before && path.exists() {
            continue;
        }
        if let Err(error) = files::replace(&path, text.as_bytes(), files::OPEN) {
            tracing::warn!(path = %path.display(), %error, "the list of used directories could not be written, so an unmounted disk may be taken for a new one later");
        }
    }
}

fn is_noted(path: &Path) -> Result<bool, Fatal> {
    let exists = path.try_exists();
    exists.map_err(|error| Fatal::new(path.display(), error))
}

/// The error of a server that gets the directory of a storage node or a gateway.
pub(crate) fn of_another_command(dir: &Path) -> Fatal {
    let why = "it belongs to a cluster's node or gateway: `cairn storage-node` or `cairn gateway` starts it";
    Fatal::new(dir.display(), why)
}

fn damaged(dir: &Path) -> Fatal {
    Fatal::new(
        dir.join(FILE).display(),
        "the file is damaged: copy it from another data directory of the same process",
    )
}

fn read(dir: &Path) -> Result<Option<Identity>, Fatal> {
    let text = match std::fs::read_to_string(dir.join(FILE)) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Fatal::new(dir.display(), error)),
    };
    let identity: Identity = toml::from_str(&text).map_err(|_| damaged(dir))?;
    if identity.format != format_version::DIRECTORY {
        return Err(Fatal::new(
            dir.display(),
            "it was written by another version of cairn: start the version that was used last",
        ));
    }
    Ok(Some(identity))
}

/// Creates an identity and writes it to all directories, the first one last. Files of an interrupted first start are
/// replaced: no data was acknowledged before the first directory had its file.
fn create(dirs: &[PathBuf], entropy: &dyn Entropy) -> Result<([u8; 16], NodeId), Fatal> {
    for dir in dirs {
        files::create_dir(dir)?;
        read(dir)?;
        check_unused(dir)?;
    }
    let mut cluster = [0; 16];
    entropy.fill(&mut cluster);
    let node = NodeId(entropy.next_u64());
    let identity = Identity::new(cluster, node);
    for dir in dirs.iter().rev() {
        write(dir, &identity).map_err(|error| Fatal::new(dir.display(), error))?;
    }
    Ok((cluster, node))
}

/// Returns an error if a directory contains files of other programs.
fn check_unused(dir: &Path) -> Result<(), Fatal> {
    match new_store::occupied(dir) {
        Ok(None) => Ok(()),
        Ok(Some(why)) => Err(Fatal::new(dir.display(), why)),
        Err(error) => Err(Fatal::new(dir.display(), error)),
    }
}

fn write(dir: &Path, identity: &Identity) -> std::io::Result<()> {
    let text = toml::to_string(identity).map_err(std::io::Error::other)?;
    files::replace(&dir.join(FILE), text.as_bytes(), files::OPEN)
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
        assert!(!first.is_founded().unwrap());
        first.note_founded().unwrap();
        first.note_founded().unwrap();
        assert!(first.is_founded().unwrap());
        let second = Directories::open(&paths[1..], &OsEntropy).unwrap();
        assert!(second.is_founded().unwrap(), "whichever is named");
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
