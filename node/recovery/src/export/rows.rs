//! Finds the newest intact state of the metadata.
//!
//! The copies of each voter are opened as its start would open them, and the voter whose log ends last is taken. If that
//! does not prove that nothing is missing, each copy is assessed as `cairn restore` would, and the report tells the time
//! of the newest state. Only an export also reads damaged tables, if no intact state is left.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_dirs::layout::{METADATA, SHARDS};
use cairn_dirs::metadata_files::{self, stores_in};
use cairn_dirs::rollback::CountedDisk;
use cairn_host::Fatal;
use cairn_metadata::journal::{self, JournalError};
use cairn_metadata::mirror;
use cairn_metadata::raft::{
    ForceError, LogPosition, OfflineRows, RaftSettings, SET_ASIDE, is_rejoining, look_at_log,
};
use cairn_metadata::snapshot::Shelf;
use cairn_model::limits;
use cairn_objects::Timestamp;
use cairn_storage_node::OfflineDisk;
use cairn_store::View;
use cairn_world::real::{OsEntropy, RealDisk};
use cairn_world::{Disk, Entropy, is_shortage};
use tokio::runtime::Handle;

use super::overlay::Overlay;
use super::report::Report;
use super::scratch::{METADATA_STORE, Scratch, ScratchStores, verify_tables};
use super::sources::Sources;
use crate::backup::MetadataBackup;

type Error = Box<dyn std::error::Error>;

/// The cluster and the node of a directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Owner {
    cluster: [u8; 16],
    node: u64,
}

impl Owner {
    /// Asks the journal and the shards, because a directory may have only one of them, or lost the other.
    fn of(dir: &Path, scratch: &Scratch) -> Option<Self> {
        let shards = Overlay::over(dir.join(SHARDS), scratch);
        let of_shards = OfflineDisk::identity(shards.as_ref()).map(|identity| Self {
            cluster: identity.cluster,
            node: identity.node.0,
        });
        of_shards.or_else(|| {
            let disk = Overlay::over(dir.join(METADATA), scratch);
            let settings = Self::default().settings().journal;
            let (cluster, node) = journal::owner(disk.as_ref(), &settings)?;
            Some(Self { cluster, node })
        })
    }

    fn settings(self) -> RaftSettings {
        let mut settings = RaftSettings::new(self.cluster, self.node).inline();
        // Nothing is appended, so the journal needs neither a cache nor spare files.
        settings.journal.cache_len = 0;
        settings.journal.segments = 2;
        settings
    }
}

/// The metadata folders of each voter. Those with a store come first, because a start reads the first of equal copies.
fn voters(sources: &Sources, scratch: &Scratch) -> Result<BTreeMap<Owner, Vec<PathBuf>>, Fatal> {
    let owners = sources
        .dirs
        .iter()
        .map(|dir| (dir, Owner::of(dir, scratch)));
    let owners: Vec<(&PathBuf, Option<Owner>)> = owners.collect();
    let mut known = owners
        .iter()
        .filter_map(|(dir, owner)| Some((dir, (*owner)?)));
    let first = known.next();
    if let Some((first_dir, first)) = first
        && let Some((dir, _)) = known.find(|(_, owner)| owner.cluster != first.cluster)
    {
        let why = format!("it belongs to another store than {}", first_dir.display());
        return Err(Fatal::new(dir.display(), why));
    }
    let usual = first.map(|(_, owner)| owner).unwrap_or_default();
    let mut voters = BTreeMap::<Owner, Vec<PathBuf>>::new();
    for (dir, owner) in &owners {
        let folders = voters.entry(owner.unwrap_or(usual)).or_default();
        folders.extend(Some(dir.join(METADATA)).filter(|folder| folder.is_dir()));
        folders.sort_by_key(|folder| stores_in(folder).is_empty());
    }
    Ok(voters)
}

/// Whether one of the logs that were read has every acknowledged entry. That holds if the other voters are no majority.
fn covers_every_majority(voters: &[u64], read: &BTreeSet<u64>) -> bool {
    let unread = voters.iter().filter(|voter| !read.contains(voter)).count();
    2 * unread <= voters.len()
}

/// Returns the rows of the backup if there is one, and otherwise those of the directories.
pub(crate) fn open(
    sources: &Sources,
    scratch: &Scratch,
    report: &Report<'_>,
) -> Result<Arc<dyn View>, Fatal> {
    let mut voters = voters(sources, scratch)?;
    let time = |rows: &OfflineRows| Timestamp::from_millis(rows.time_ms).to_iso8601();
    if let Some(path) = &sources.backup {
        let backup = MetadataBackup::open(path)?;
        let cluster = backup.origin.cluster;
        let is_foreign = |owner: &Owner| *owner != Owner::default() && owner.cluster != cluster;
        if voters.keys().any(is_foreign) {
            let why = "it is the backup of another store than that in the directories";
            return Err(Fatal::new(path.display(), why));
        }
        let rows = match open_backup(path, backup, scratch) {
            Err(error) if is_shortage(&error) => return Err(scratch.failure(&error)),
            opened => opened?,
        };
        let (path, time) = (path.display(), time(&rows));
        report.note(&format!("{path} has the objects as they were at {time}"));
        return Ok(rows.view.into());
    }
    voters.retain(|_, folders| !folders.is_empty());
    let mut search = Search {
        scratch,
        best: None,
        errors: Vec::new(),
    };
    let mut read = BTreeSet::new();
    for (owner, folders) in &mut voters {
        let names: Vec<_> = folders
            .iter()
            .map(|dir| dir.display().to_string())
            .collect();
        let aside = set_aside(folders, scratch);
        let rows = if aside.is_empty() {
            open_voter(*owner, folders, scratch)
        } else {
            Err("the metadata was outdated or damaged, and is not rebuilt yet".into())
        };
        folders.extend(aside);
        match search.offer(rows)? {
            None => drop(read.insert(owner.node)),
            Some(error) => search.errors.push(format!("{}: {error}", names.join(", "))),
        }
    }
    let is_complete = |rows: &mut OfflineRows| covers_every_majority(&rows.voters, &read);
    if let Some(rows) = search.best.take_if(is_complete) {
        for error in &search.errors {
            report.note(&format!("using the other voters instead of {error}"));
        }
        return Ok(rows.view.into());
    }
    voters.retain(|owner, _| !read.contains(&owner.node));
    let caveat = search.salvage(&voters)?;
    let mut causes = search.errors;
    let Some(rows) = search.best else {
        let why = format!(
            "{}. No part of the metadata can be used: add a backup from `cairn admin backup` to the directories",
            causes.join("; ")
        );
        return Err(Fatal::new("export", why));
    };
    if rows.voters.len() > 1 || causes.is_empty() {
        let all = rows.voters.len();
        let read = rows.voters.iter().filter(|id| read.contains(id)).count();
        causes.push(format!("the logs of only {read} of {all} voters were read"));
    }
    let (causes, time) = (causes.join("; "), time(&rows));
    report.gap(&format!(
        "{causes}. Changes after {time} may be missing{caveat}"
    ));
    Ok(rows.view.into())
}

fn open_backup(
    path: &Path,
    backup: MetadataBackup,
    scratch: &Scratch,
) -> Result<OfflineRows, Fatal> {
    let fail = |error| Fatal::caused_by(path.display(), error);
    let settings = RaftSettings::new(backup.origin.cluster, 0);
    // An overlay would keep a file open for each table.
    let folder = scratch.unused_path();
    let disk = std::fs::create_dir(&folder).and_then(|()| RealDisk::open(&folder));
    let disk = disk.map_err(|error| scratch.failure(&error))?;
    let shelf = Shelf::open(Arc::new(disk), &settings.snapshot_dir, settings.cluster_id);
    let mut incoming = shelf.and_then(|shelf| shelf.receive()).map_err(fail)?;
    backup.copy(|part| incoming.write(part))?;
    let snapshot = incoming.finish().map_err(fail)?;
    let stores = ScratchStores::over(None, scratch);
    let rows = OfflineRows::of_snapshot(&snapshot, Overlay::empty(scratch), stores);
    rows.map_err(|error| Fatal::caused_by(path.display(), error))
}

/// The folders with the old files of a voter that has not finished a rejoin. They may have its newest state.
fn set_aside(folders: &[PathBuf], scratch: &Scratch) -> Vec<PathBuf> {
    let rejoins =
        |folder: &&PathBuf| is_rejoining(Overlay::over((*folder).clone(), scratch).as_ref());
    let aside = |folder: &PathBuf| folder.join(SET_ASIDE);
    folders.iter().filter(rejoins).map(aside).collect()
}

/// Opens the copies of one voter, and applies its log.
fn open_voter(owner: Owner, folders: &[PathBuf], scratch: &Scratch) -> Result<OfflineRows, Error> {
    let settings = owner.settings();
    let overlay = |folder: &PathBuf| Overlay::over(folder.clone(), scratch);
    let disks: Vec<Arc<dyn Disk>> = folders.iter().map(overlay).collect();
    for (folder, disk) in folders.iter().zip(&disks) {
        if folder.parent().is_some_and(CountedDisk::is_mixed) {
            journal::remove_later_segments(disk, &settings.journal)?;
        }
    }
    let has_log = |disk: &&Arc<dyn Disk>| {
        let files = disk.list(&settings.journal.dir).unwrap_or_default();
        files.iter().any(|file| file != "lock")
    };
    // More copies than there are would be filled.
    let copies = disks.iter().filter(has_log).count();
    if copies == 0 {
        return Err("the journal is missing or cannot be listed".into());
    }
    let mirrored = metadata_files::folders(&settings);
    let complete = mirror::complete_copies(&disks, &mirrored)?;
    let complete = complete.iter().filter_map(|at| disks.get(*at).cloned());
    journal::mend(&complete.collect::<Vec<_>>(), &settings.journal)?;
    let ends = |disk| match look_at_log(&settings, disk, &OsEntropy) {
        Ok(last) => Ok((last.term, last.index)),
        // Opening a damaged journal decides whether anything is missing.
        Err(ForceError::Empty | ForceError::Journal(JournalError::Damaged { .. })) => Ok((0, 0)),
        Err(error) => Err(error.to_string()),
    };
    let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
    let copies = copies.min(limits::METADATA_COPIES);
    let opened = mirror::open(&disks, mirrored, copies, &entropy, ends)?;
    let stores = ScratchStores::over(folders.get(opened.source).cloned(), scratch);
    let rows = OfflineRows::of_voter(&settings, opened.disk, &OsEntropy, stores);
    Ok(Handle::current().block_on(rows)?)
}

/// Opens the state of one copy from which `cairn restore` would continue.
fn assess(settings: &RaftSettings, folder: &Path, scratch: &Scratch) -> Result<OfflineRows, Error> {
    let disk = Overlay::over(folder.to_owned(), scratch);
    disk.create_dir(&settings.journal.dir)?;
    let stores = ScratchStores::over(Some(folder.to_owned()), scratch);
    let rows = OfflineRows::of_damaged_voter(settings, disk, &OsEntropy, stores);
    Ok(Handle::current().block_on(rows)?)
}

/// The newest state that was found so far.
struct Search<'a> {
    scratch: &'a Scratch,
    best: Option<OfflineRows>,
    /// Why voters could not be opened.
    errors: Vec<String>,
}

impl Search<'_> {
    /// Keeps the rows if they are the newest. Returns the error if there are none, unless it says nothing about the
    /// source.
    fn offer(&mut self, rows: Result<OfflineRows, Error>) -> Result<Option<Error>, Fatal> {
        match rows {
            Ok(rows) => {
                if self.position() < Some(rows.position) {
                    self.best = Some(rows);
                }
                Ok(None)
            }
            Err(error) if is_shortage(error.as_ref()) => Err(self.scratch.failure(error.as_ref())),
            Err(error) => Ok(Some(error)),
        }
    }

    /// Tries the parts of voters that cannot be opened. Returns what the report must add about the result.
    fn salvage(&mut self, voters: &BTreeMap<Owner, Vec<PathBuf>>) -> Result<&'static str, Fatal> {
        let mut has_intact_base = self.best.is_some();
        for (owner, folders) in voters {
            // An inaccessible or foreign journal stops a restore, but must not hide the store and the snapshots.
            let mut without_log = owner.settings();
            without_log.journal.dir.push_str("-ignored");
            for folder in folders {
                has_intact_base |= self
                    .offer(assess(&without_log, folder, self.scratch))?
                    .is_none();
                self.offer(assess(&owner.settings(), folder, self.scratch))?;
            }
        }
        let mut caveat = "";
        // The beginning of a log alone can be far older than the damaged tables.
        for folder in voters.values().flatten() {
            for name in stores_in(folder) {
                let store = self.scratch.open_store(&folder.join(name), METADATA_STORE);
                let is_intact = store
                    .as_ref()
                    .is_ok_and(|store| verify_tables(store).is_ok());
                if has_intact_base && !is_intact {
                    continue;
                }
                let before = self.position();
                let rows = store.map_err(Error::from);
                self.offer(rows.and_then(|store| Ok(OfflineRows::of_store(&store)?)))?;
                if !is_intact && self.position() != before {
                    caveat = ", and so may earlier changes, because a table is damaged";
                }
            }
        }
        Ok(caveat)
    }

    fn position(&self) -> Option<LogPosition> {
        self.best.as_ref().map(|best| best.position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_logs_are_complete_if_no_majority_is_without_them() {
        for (voters, read, expected) in [
            (1, &[1][..], true),
            (1, &[], false),
            (2, &[2], true),
            (3, &[1], false),
            (3, &[1, 7], false),
            (3, &[1, 3], true),
            (5, &[1, 2], false),
            (5, &[1, 2, 5], true),
        ] {
            let voters: Vec<u64> = (1..=voters).collect();
            let read = read.iter().copied().collect();
            assert_eq!(covers_every_majority(&voters, &read), expected, "{read:?}");
        }
    }
}
