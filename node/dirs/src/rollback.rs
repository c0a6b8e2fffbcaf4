//! Finds out from the files of a stopped server whether its metadata has gone back in time, and changes nothing.
//!
//! A start, `cairn doctor`, `cairn restore` and `cairn export` use this decision. It needs proof: where the files cannot
//! tell, the server starts, and its disks are compared with the running metadata like those of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_host::Fatal;
use cairn_host::files::shell_word;
use cairn_metadata::mirror::ReadOnlyCopies;
use cairn_metadata::raft::{RaftSettings, StoredCounters};
use cairn_model::DiskId;
use cairn_objects::Timestamp;
use cairn_storage_node::{RecordedCounter, VolumeIdentity};
use cairn_wire::metadata::DiskCounter;
use cairn_wire::rollbacks::Standing;
use cairn_world::Disk;

use crate::damaged_metadata::{FoundCopies, LinkedStores, StoredFacts};
use crate::dir_probe;
use crate::layout::{METADATA, SHARDS};

/// The counter of the disk in a data directory.
#[derive(Clone, Debug)]
pub struct CountedDisk {
    dir: PathBuf,
    /// The id of the disk.
    pub disk: DiskId,
    /// What its files say.
    pub(crate) recorded: RecordedCounter,
}

impl CountedDisk {
    /// Returns `None` if the directory has no disk with a counter, or cannot be read.
    pub fn read(dir: &Path) -> Option<Self> {
        let shards = dir.join(SHARDS);
        let disk = VolumeIdentity::read(&shards)?.disk;
        let recorded = RecordedCounter::in_folder(&shards, disk).ok()?;
        recorded.counter.is_some().then(|| Self {
            dir: dir.to_path_buf(),
            disk,
            recorded,
        })
    }

    /// Whether the disk, which has this fence, is newer than its row in the metadata.
    pub fn is_ahead_of(&self, row: &DiskCounter, fence: Option<u16>) -> bool {
        // An unpacked copy without a fence leaves a later fence in place, which would reject every write.
        let is_fenced = fence.is_some_and(|fence| u32::from(fence) > row.generation);
        is_fenced || row.standing(self.recorded.counter) == Standing::Ahead
    }

    /// Whether a directory is a mixture of older and newer files.
    pub fn is_mixed(dir: &Path) -> bool {
        Self::read(dir).is_some_and(|disk| disk.recorded.is_mixed)
    }
}

/// Metadata that is older than the disks.
#[derive(Clone, Debug)]
pub struct Rollback {
    /// The data directory whose copy of the metadata is to be restored.
    dir: PathBuf,
    /// The directories whose shards are newer.
    newer: Vec<PathBuf>,
    time_ms: u64,
    /// Whether the directory has a mixture of older and newer files.
    pub is_mixed: bool,
}

/// One complete copy of the metadata.
struct ReadCopy<'a> {
    dir: &'a Path,
    is_mixed: bool,
    stored: StoredCounters,
    /// The fence in each data directory.
    fences: &'a BTreeMap<PathBuf, u16>,
}

impl ReadCopy<'_> {
    /// Whether the copy is older than a disk, if it can tell. The log of a mixture may end with leftovers of the newer
    /// state, so it proves nothing until an operator has begun a new generation.
    fn is_behind(&self, disk: &CountedDisk) -> Option<bool> {
        let (row, counter) = (self.stored.rows.get(&disk.disk)?, disk.recorded.counter?);
        let is_undecided = self.is_mixed && row.generation == counter.generation;
        Some(is_undecided || disk.is_ahead_of(row, self.fences.get(&disk.dir).copied()))
    }
}

impl Rollback {
    /// Compares the disks in the data directories `data` with the copies of the metadata.
    pub fn find(copies: &FoundCopies, data: &[PathBuf], settings: &RaftSettings) -> Option<Self> {
        let disks = data.iter().filter_map(|dir| CountedDisk::read(dir));
        let mut disks: Vec<CountedDisk> = disks.collect();
        let is_mixed = |disk: &&CountedDisk| disk.recorded.is_mixed;
        let mixed: Vec<PathBuf> = disks
            .iter()
            .filter(is_mixed)
            .map(|disk| disk.dir.clone())
            .collect();
        if disks.is_empty() || copies.is_in_use(settings) {
            return None;
        }
        let complete = copies.complete(settings).ok()?;
        let counted: Vec<PathBuf> = disks.iter().map(|disk| disk.dir.clone()).collect();
        let fences = dir_probe::on_all(&counted, |dir| highest_fence(&[dir.to_path_buf()]));
        let fences: BTreeMap<PathBuf, u16> = counted.into_iter().zip(fences).collect();
        let mut older = Vec::new();
        for (dir, files) in complete.dirs.iter().zip(&complete.disks) {
            let wanted = disks.iter().map(|disk| disk.disk).collect();
            let Some(stored) = read_copy(dir, files, wanted, settings) else {
                continue;
            };
            let copy = ReadCopy {
                dir,
                is_mixed: mixed.contains(dir),
                stored,
                fences: &fences,
            };
            // One current copy is enough, because the mirror reads the longest log.
            disks.retain(|disk| copy.is_behind(disk) != Some(false));
            if disks.is_empty() {
                return None;
            }
            older.push(copy);
        }
        disks.retain(|disk| older.iter().any(|copy| copy.is_behind(disk).is_some()));
        // Of equal copies the first one has the store.
        let newest = older.iter().rev().max_by_key(|copy| {
            let is_data_dir = data.iter().any(|dir| dir == copy.dir);
            (is_data_dir, copy.stored.end)
        })?;
        let dir = data
            .iter()
            .find(|dir| *dir == newest.dir)
            .or(data.first())?;
        (!disks.is_empty()).then(|| Self {
            dir: dir.clone(),
            newer: disks.into_iter().map(|disk| disk.dir).collect(),
            time_ms: newest.stored.time_ms,
            is_mixed: newest.is_mixed,
        })
    }

    /// What has happened, as a part of a sentence.
    pub fn cause(&self) -> String {
        if self.is_mixed {
            return "the directory has a mixture of older and newer files, as after unpacking an older copy over it".to_owned();
        }
        let newer: Vec<String> = self.newer.iter().map(|dir| shell_word(dir)).collect();
        format!(
            "the metadata is older than the shards in {}, or belongs to another copy of the store",
            newer.join(", ")
        )
    }

    /// Why the server does not start.
    pub(crate) fn refusal(&self) -> Fatal {
        let (place, missing) = match (self.is_mixed, self.time_ms) {
            (true, _) => (self.dir.clone(), "Changes after that copy".to_owned()),
            (false, 0) => (self.dir.join(METADATA), "Later changes".to_owned()),
            (false, time_ms) => {
                let time = Timestamp::from_millis(time_ms).to_iso8601();
                (self.dir.join(METADATA), format!("Changes after {time}"))
            }
        };
        let why = format!(
            "{}. {missing} are missing. Nothing was deleted, so if you have the newer files, put them back. To continue from the older state and discard the later objects, run `cairn restore {}`, with --master-key-file if the server has that option",
            self.cause(),
            shell_word(&self.dir)
        );
        Fatal::new(place.display(), why)
    }
}

/// Fails if the metadata of a server that is no member is older than its disks. Damage that stops the start anyway is
/// named instead, because a store that is newer than its journal loses nothing.
pub fn check(copies: &FoundCopies, data: &[PathBuf], settings: &RaftSettings) -> Result<(), Fatal> {
    let Some(rollback) = Rollback::find(copies, data, settings) else {
        return Ok(());
    };
    if !rollback.is_mixed {
        copies.examine_unless_used(data, settings, &mut StoredFacts::default())?;
    }
    Err(rollback.refusal())
}

/// A copy that cannot be read is reported when the metadata is opened.
fn read_copy(
    dir: &Path,
    files: &Arc<dyn Disk>,
    wanted: BTreeSet<DiskId>,
    settings: &RaftSettings,
) -> Option<StoredCounters> {
    let files: Arc<dyn Disk> = Arc::new(ReadOnlyCopies::new(std::slice::from_ref(files))?);
    StoredCounters::read(settings, &files, &LinkedStores::of(dir), wanted).ok()
}

/// The highest generation that the disks in these data directories have heard of.
pub fn highest_fence(data: &[PathBuf]) -> u16 {
    let fence = |dir: &PathBuf| {
        let disk = dir_probe::open_disk(&dir.join(SHARDS)).ok()?;
        let counter = CountedDisk::read(dir).and_then(|disk| disk.recorded.counter);
        let counted = counter.and_then(|counter| u16::try_from(counter.generation).ok());
        cairn_storage_node::read_fence(disk.as_ref())
            .ok()
            .max(counted)
    };
    data.iter().filter_map(fence).max().unwrap_or(0)
}
