//! Keeps the metadata on several disks, like RAID 1, so that a server does not lose it with its first disk.
//!
//! ```text
//!                 ┌─ first disk ── reads, writes, syncs
//!   calls of Disk ┤
//!                 └─ replicas ──── the same writes, each by threads of its own
//! ```
//!
//! A sync returns once every disk has synced. If a replica fails, the sync returns once the superblocks of all disks
//! say that this replica is incomplete.
//!
//! The superblocks name the disks with a complete replica ([`superblock`]). A start reads the first of these and makes
//! the others equal to it ([`copying`]), because after a crash the unsynced ends of their files may differ. Then it
//! fills new disks.
//!
//! While the metadata is in use, [`Copies`] takes a failed disk back ([`refill`]). If the first disk fails (`source`),
//! the caller closes the mirror and opens it again on the other disks.

mod copies;
mod copying;
mod mirrored;
mod read_only;
mod refill;
mod replica;
mod replicas;
mod source;
mod superblock;
mod writer_thread;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use cairn_world::{Disk, DiskLock, Entropy, lock};

pub use copies::{Copies, CopyState};
pub use read_only::ReadOnlyCopies;
pub use superblock::claim;

use mirrored::Mirrored;
use replica::Replica;
use replicas::Replicas;
use superblock::{Found, Superblock};

/// The lock file on each disk of a mirror.
const LOCK: &str = "mirror-lock";

/// Names a disk in the log. A simulated disk has no directory.
fn directory_of(disk: &dyn Disk) -> String {
    disk.path("").unwrap_or_default().display().to_string()
}

/// Why the metadata could not be opened. Except after [`MirrorError::Io`], no copy was overwritten.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    /// None of these disks has a complete copy, but a superblock names another disk that has one.
    #[error("the metadata here is an old copy: the disks with the newest metadata are missing")]
    Missing,
    /// Two disks were used without each other, and both have changed.
    #[error("the metadata on disk {0} and disk {1} was changed on each without the other")]
    Diverged(usize, usize),
    /// A disk that has come back is not overwritten, because it may have changes that the running copies lack.
    #[error("its metadata was changed without the copies that are in use")]
    OtherHistory,
    /// Several disks but not the first have a log, and no superblock says which one is complete.
    #[error("several disks hold metadata, but the first does not")]
    Ambiguous,
    /// No copy can be used.
    #[error("every copy of the metadata is damaged: {0}")]
    Damaged(String),
    /// Another process uses one of the disks.
    #[error("another process uses this metadata")]
    Locked,
    /// An operation of the file system failed.
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// The folders that are copied. Folders inside them are not.
#[derive(Clone, Debug)]
pub struct Folders {
    /// The folder of the log, with files that are written in place.
    pub log: String,
    /// The folder of snapshots, which never change once they have their name.
    pub snapshots: String,
}

impl Folders {
    fn all(&self) -> [&str; 3] {
        ["", &self.log, &self.snapshots]
    }

    /// Whether a new copy gets the file with this path.
    fn has(&self, path: &str) -> bool {
        let (folder, file) = path.rsplit_once('/').unwrap_or(("", path));
        self.all().contains(&folder) && !copying::is_private(file)
    }
}

/// The opened metadata.
#[derive(Debug)]
pub struct Mirror {
    /// All disks, used like one.
    pub disk: Arc<dyn Disk>,
    /// The place of the disk that is read, in the list that [`open`] was given.
    pub source: usize,
    replicas: Arc<Replicas>,
}

impl Mirror {
    fn new(replicas: Replicas, source: usize, first: &dyn Disk) -> Self {
        let replicas = Arc::new(replicas);
        Self {
            disk: Arc::new(Mirrored::new(Arc::clone(&replicas), first.capabilities())),
            source,
            replicas,
        }
    }

    /// A handle that tells how many copies there are.
    #[must_use]
    pub fn copies(&self) -> Copies {
        Copies {
            source: self.source,
            replicas: Arc::clone(&self.replicas),
        }
    }
}

/// The places of the disks that have a complete copy, according to the superblocks. Nothing is written.
///
/// # Errors
/// See [`MirrorError`].
pub fn complete_copies(
    disks: &[Arc<dyn Disk>],
    folders: &Folders,
) -> Result<Vec<usize>, MirrorError> {
    superblock::complete(&read_superblocks(disks, folders)?.0)
}

/// How many of the copies that the newest superblock names are on some disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PresentCopies {
    /// At most half, so other disks can have a majority.
    Minority,
    /// More than half, but not all.
    Majority,
    /// No other disk has a complete copy.
    All,
}

/// Counts the complete copies on these disks. Returns `None` if there is none. Nothing is written.
#[must_use]
pub fn present_copies(disks: &[Arc<dyn Disk>], folders: &Folders) -> Option<PresentCopies> {
    let (found, _) = read_superblocks(disks, folders).ok()?;
    let present = superblock::complete(&found).ok()?.len();
    let named = Superblock::newest(&found).complete.len();
    (present > 0).then_some(if present >= named {
        PresentCopies::All
    } else if 2 * present > named {
        PresentCopies::Majority
    } else {
        PresentCopies::Minority
    })
}

/// Whether both disks have a complete copy, and have seen the same last change of the mirror. Nothing is written.
#[must_use]
pub fn are_in_step(disks: &[Arc<dyn Disk>; 2], folders: &Folders) -> bool {
    let Ok((found, _)) = read_superblocks(disks, folders) else {
        return false;
    };
    let mut histories = found
        .iter()
        .map(|one| Some(&one.superblock.as_ref()?.history));
    let first = histories.next().flatten();
    first.is_some()
        && histories.all(|other| other == first)
        && superblock::complete(&found).is_ok_and(|complete| complete.len() == disks.len())
}

/// Opens the metadata on `disks`, and keeps it on as many of them as `copies` says. A single disk that was never part
/// of a mirror gets no superblock.
///
/// `ends` returns the term and index at which the log on a disk ends, and may repair the complete copies. It is called if
/// these differ, before one is overwritten with another.
///
/// # Errors
/// See [`MirrorError`].
pub fn open(
    disks: &[Arc<dyn Disk>],
    folders: Folders,
    copies: usize,
    entropy: &Arc<dyn Entropy>,
    ends: impl Fn(Arc<dyn Disk>) -> Result<(u64, u64), String>,
) -> Result<Mirror, MirrorError> {
    let mut held = locked(disks, &folders)?;
    let (found, readable) = read_superblocks(disks, &folders)?;
    let complete = superblock::complete(&found)?;
    if disks.len() > 1 {
        for disk in complete.iter().filter_map(|at| disks.get(*at)) {
            copying::forget_cached(disk.as_ref(), &folders);
        }
    }
    if complete.is_empty() && readable.len() < disks.len() {
        // The unreadable disk may have the only log, and a new cluster must not take its place.
        return Err(io::Error::other("a directory of the metadata cannot be read").into());
    }
    let source = if complete.is_empty() {
        readable.first().copied().unwrap_or_default()
    } else {
        source(disks, &complete, &folders, ends)?
    };
    let none = || io::Error::from(io::ErrorKind::NotFound);
    let first = disks.get(source).ok_or_else(none)?;
    let replicas = Replicas::new(Arc::clone(first), folders, entropy);
    if disks.len() == 1 && found.iter().all(|one| one.superblock.is_none()) {
        return Ok(Mirror::new(replicas, source, first.as_ref()));
    }
    let mut lock_of = |at| held.remove(&at).map(|held| (LOCK.to_owned(), held));
    replicas.first.handles().locks.extend(lock_of(source));
    // Disks that have a copy already come first, because they need the least copying.
    let places = readable.into_iter().filter(|at| *at != source);
    let (ready, empty): (Vec<usize>, Vec<usize>) = places.partition(|at| complete.contains(at));
    let mut others = Vec::new();
    for at in ready.into_iter().chain(empty) {
        let Some(disk) = disks.get(at) else {
            continue;
        };
        match Replica::open(Arc::clone(disk), at, entropy.as_ref()) {
            Ok(replica) => {
                replica.set_complete(complete.contains(&at));
                lock(&replica.locks).extend(lock_of(at));
                others.push(Arc::new(replica));
            }
            Err(error) => {
                tracing::error!(disk = directory_of(disk.as_ref()), %error, "this disk gets no copy of the metadata");
            }
        }
    }
    replicas.make_equal(first.as_ref(), Superblock::newest(&found), others, copies)?;
    Ok(Mirror::new(replicas, source, first.as_ref()))
}

/// Opens one disk whatever its superblock says, and leaves that superblock as it is until [`Copies::claim`]. So if a disk
/// with a complete copy comes back before then, a start reads that copy.
///
/// # Errors
/// [`MirrorError::Locked`].
pub fn open_alone(
    disk: &Arc<dyn Disk>,
    folders: Folders,
    entropy: &Arc<dyn Entropy>,
) -> Result<Mirror, MirrorError> {
    locked(std::slice::from_ref(disk), &folders)?;
    let replicas = Replicas::new(Arc::clone(disk), folders, entropy);
    Ok(Mirror::new(replicas, 0, disk.as_ref()))
}

/// Locks the disks against other processes, and returns the locks by place. The log has a lock of its own, but copies are
/// written before the log is opened.
fn locked(
    disks: &[Arc<dyn Disk>],
    folders: &Folders,
) -> Result<BTreeMap<usize, Box<dyn DiskLock>>, MirrorError> {
    let mut held = BTreeMap::new();
    // Other errors are reported when the disk is read.
    let in_use = |error: io::Error| match error.kind() {
        io::ErrorKind::WouldBlock => Err(MirrorError::Locked),
        _ => Ok(()),
    };
    for (at, disk) in disks.iter().enumerate() {
        if disk.list(&folders.log).is_ok() {
            let log = format!("{}/{}", folders.log, copying::LOCK);
            disk.lock(&log).map(drop).or_else(in_use)?;
        }
        if disks.len() > 1 {
            match disk.lock(LOCK) {
                Ok(lock) => drop(held.insert(at, lock)),
                Err(error) => in_use(error)?,
            }
        }
    }
    Ok(held)
}

/// Reads the superblocks. Returns what was found, and the places of the disks that can be read.
fn read_superblocks(
    disks: &[Arc<dyn Disk>],
    folders: &Folders,
) -> Result<(Vec<Found>, Vec<usize>), MirrorError> {
    let (mut found, mut readable) = (Vec::with_capacity(disks.len()), Vec::new());
    for (at, disk) in disks.iter().enumerate() {
        let one = Found::on(disk.as_ref(), &folders.log);
        if let Err(error) = &one {
            tracing::error!(disk = directory_of(disk.as_ref()), %error, "this disk cannot be read, so its copy of the metadata is not used");
        } else {
            readable.push(at);
        }
        found.push(one.unwrap_or_default());
    }
    if readable.is_empty() {
        Err(io::Error::other("no disk of the metadata can be read").into())
    } else {
        Ok((found, readable))
    }
}

/// Chooses the disk to read. If all complete copies are equal, that is the first one. Otherwise a copy that can be read
/// to its end is preferred, and of those the one with the longest log: after a crash the unsynced ends differ, and one
/// of the copies may be damaged.
fn source(
    disks: &[Arc<dyn Disk>],
    complete: &[usize],
    folders: &Folders,
    ends: impl Fn(Arc<dyn Disk>) -> Result<(u64, u64), String>,
) -> Result<usize, MirrorError> {
    let there = |at: &usize| Some((*at, disks.get(*at)?));
    let all: Vec<(usize, &Arc<dyn Disk>)> = complete.iter().filter_map(there).collect();
    let none = || io::Error::from(io::ErrorKind::NotFound);
    let (at, first) = all.first().ok_or_else(none)?;
    let is_same = |(_, other): &(usize, &Arc<dyn Disk>)| {
        copying::are_equal(first.as_ref(), other.as_ref(), folders).unwrap_or(false)
    };
    if all.iter().skip(1).all(is_same) {
        return Ok(*at);
    }
    let (mut best, mut why) = (None, String::new());
    for (at, disk) in all {
        let end = ends(Arc::clone(disk));
        let is_readable = copying::are_equal(disk.as_ref(), disk.as_ref(), folders).is_ok();
        match end {
            Ok(end) => best = best.max(Some((is_readable, end, Reverse(at)))),
            Err(error) => {
                tracing::error!(
                    disk = directory_of(disk.as_ref()),
                    error,
                    "the metadata here is damaged"
                );
                why = error;
            }
        }
    }
    let best = best.map(|(_, _, Reverse(at))| at);
    best.ok_or(MirrorError::Damaged(why))
}

#[cfg(test)]
mod tests;
