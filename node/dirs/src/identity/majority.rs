//! Decides whose directories a process was given when disks of several machines or stores are mixed up.
//!
//! The identity with the most directories wins, whichever was written last. A tie is refused.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use cairn_host::Fatal;

use super::check_unused;
use super::file::{self, Identity};
use super::survey::has_store;
use crate::identity::node_dir::NodeDir;

/// The directories that have one identity.
#[derive(Debug)]
struct Group {
    identity: Identity,
    dirs: Vec<PathBuf>,
    /// How many of them have data. An interrupted first start leaves directories with nothing but an identity.
    with_data: usize,
}

impl Group {
    fn votes(&self) -> (usize, usize) {
        (self.with_data, self.dirs.len())
    }
}

/// The owners of the directories that a process was given, the one with the most directories first.
#[derive(Debug)]
pub struct Owners(Vec<Group>);

impl Owners {
    /// Reads the identities in `dirs`. Directories that have none or cannot be read do not count.
    ///
    /// # Errors
    /// Two identities have equally many directories.
    pub(crate) fn of(dirs: &[PathBuf]) -> Result<Self, Fatal> {
        let mut groups: Vec<Group> = Vec::new();
        for dir in dirs {
            let Ok(Some(identity)) = file::read(dir) else {
                continue;
            };
            let with_data = usize::from(check_unused(dir).is_err());
            match groups.iter_mut().find(|group| group.identity == identity) {
                Some(group) => {
                    group.dirs.push(dir.clone());
                    group.with_data += with_data;
                }
                None => groups.push(Group {
                    identity,
                    dirs: vec![dir.clone()],
                    with_data,
                }),
            }
        }
        groups.sort_by_key(|group| Reverse(group.votes()));
        let owners = Self(groups);
        match owners.0.as_slice() {
            [first, second, ..] if first.votes() == second.votes() && has_store(dirs) => {
                Err(owners.undecided())
            }
            _ => Ok(owners),
        }
    }

    /// The identity of most directories.
    pub(crate) fn majority(&self) -> Option<Identity> {
        self.0.first().map(|group| group.identity)
    }

    /// Whether a directory has another identity than the majority.
    pub(crate) fn is_foreign(&self, dir: &Path) -> bool {
        let mut foreign = self.0.iter().skip(1).flat_map(|group| &group.dirs);
        foreign.any(|other| other == dir)
    }

    /// Checks that the majority has more than half of the `disks` of its node, if there are foreign directories. The
    /// machine with the other disks may run as that node too, and a voter must never run twice.
    pub(crate) fn check_share(&self, disks: usize) -> Result<(), Fatal> {
        match self.0.as_slice() {
            [first, _, ..] if 2 * first.dirs.len() <= disks => Err(self.undecided()),
            _ => Ok(()),
        }
    }

    /// Says that `dir`, which has the identity `found`, does not belong to `ours`.
    pub(crate) fn foreign(&self, dir: &Path, found: Identity, ours: Identity) -> Fatal {
        let why = format!(
            "it belongs to another store or node: this is a disk of {}, and this process is {}. Nothing is written to it. Do not empty it: check the mount points, and put the disk back into its machine",
            self.name(found, found.cluster != ours.cluster),
            self.name(ours, found.cluster != ours.cluster),
        );
        Fatal::new(dir.display(), why)
    }

    fn undecided(&self) -> Fatal {
        let cluster = self.majority().map(|identity| identity.cluster);
        let mut groups = self.0.iter();
        let has_stores = groups.any(|group| Some(group.identity.cluster) != cluster);
        let describe = |group: &Group| {
            let dirs: Vec<_> = group.dirs.iter().map(|dir| dir.to_string_lossy()).collect();
            let owner = self.name(group.identity, has_stores);
            format!("{} of {owner}", dirs.join(", "))
        };
        let groups: Vec<String> = self.0.iter().map(describe).collect();
        Fatal::from_text(format!(
            "some directories belong to another store or node, and they do not tell which one this process is: {}. Nothing was changed. Do not empty any of them: check the mount points, and put each disk back into its machine, or name only the directories of this machine",
            groups.join("; ")
        ))
    }

    /// Names a node with its address, if any of the directories knows it.
    fn name(&self, identity: Identity, with_store: bool) -> String {
        let mut dirs = self.0.iter().flat_map(|group| &group.dirs);
        let address = dirs.find_map(|dir| NodeDir::open(dir).ok()??.address_of(identity));
        let mut name = format!("node {:016x}", identity.node.0);
        if let Some(address) = address {
            name += &format!(" at {address}");
        }
        if with_store {
            name += &format!(" in store {}", hex::encode(identity.cluster));
        }
        name
    }
}

/// Checks that the first directory of a storage node, which alone has the keys of the node, belongs to the majority.
pub fn check_first(dirs: &[PathBuf]) -> Result<(), Fatal> {
    let owners = Owners::of(dirs)?;
    let (Some(first), Some(ours)) = (dirs.first(), owners.majority()) else {
        return Ok(());
    };
    match file::read(first)? {
        Some(found) if found != ours => Err(owners.foreign(first, found, ours)),
        None if NodeDir::open(first)?.is_none_or(|found| found.profile.identity() != ours) => {
            let why = format!(
                "it lacks the identity of {}, to which the other directories belong. Mount the disk with the folder `cluster`, and name it first. Only empty directories can join as a new node",
                owners.name(ours, false)
            );
            Err(Fatal::new(first.display(), why))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::NodeId;

    use super::super::Directories;
    use super::*;

    /// The directories of a member, each with data.
    fn machine(root: &Path, node: u64, disks: usize) -> Vec<PathBuf> {
        let dirs: Vec<PathBuf> = (1..=disks)
            .map(|disk| root.join(format!("m{node}d{disk}")))
            .collect();
        Directories::of_machine(&dirs, [4; 16], NodeId(node)).unwrap();
        for dir in &dirs {
            std::fs::write(dir.join("data"), "").unwrap();
        }
        dirs
    }

    #[test]
    fn a_foreign_directory_is_left_out_wherever_it_is_named() {
        let root = tempfile::tempdir().unwrap();
        let (ours, theirs) = (machine(root.path(), 1, 3), machine(root.path(), 2, 1));
        let list = theirs[0].join(super::super::SEEN);
        let before = std::fs::read(&list).unwrap();
        for place in 0..3 {
            let mut dirs = ours.clone();
            dirs[place].clone_from(&theirs[0]);
            let opened = Directories::open(&dirs, &cairn_world::real::OsEntropy).unwrap();
            assert_eq!((opened.node, &opened.left_out), (NodeId(1), &theirs));
            assert_eq!(check_first(&dirs).is_ok(), place > 0);
            let refused = Directories::of_machine(&dirs, [4; 16], NodeId(2)).unwrap_err();
            assert!(
                refused.to_string().contains("Nothing was changed"),
                "{refused}"
            );
        }
        assert_eq!(std::fs::read(&list).unwrap(), before);
    }

    #[test]
    fn nothing_is_guessed_without_a_clear_majority() {
        let root = tempfile::tempdir().unwrap();
        let (one, two) = (machine(root.path(), 1, 2), machine(root.path(), 2, 3));
        let tie = Owners::of(&[&one[..], &two[..2]].concat()).unwrap_err();
        for part in [
            "m1d2 of node 0000000000000001;",
            "m2d2 of node 0000000000000002.",
        ] {
            assert!(tie.to_string().contains(part), "{tie}");
        }
        let owners = Owners::of(&[&one[..], &two[..]].concat()).unwrap();
        assert!(owners.check_share(5).is_ok());
        assert!(owners.check_share(6).is_err(), "three more are elsewhere");
        assert!(Owners::of(&two).unwrap().check_share(8).is_ok());
    }

    #[test]
    fn a_storage_node_does_not_join_with_the_other_disks_of_a_member() {
        let root = tempfile::tempdir().unwrap();
        let mut dirs = machine(root.path(), 1, 2);
        dirs[0] = root.path().join("empty");
        let refused = check_first(&dirs).unwrap_err().to_string();
        assert!(
            refused.contains("empty: it lacks the identity"),
            "{refused}"
        );
    }
}
