//! The directories on fast disks: `--metadata-dir` and `--index-dir`.
//!
//! ```text
//!   FAST/cairn-owner         the cluster and the node that use the directory
//!   FAST/cairn-starts        how often a process has started with its metadata there
//!   DIR/cairn-fast-dirs      the last choice of the operator, in every data directory
//! ```
//!
//! A process goes on without a directory that is not mounted or has failed. If the other directories then have no current
//! copy of the metadata, the opening of the metadata notices that.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use cairn_host::{Fatal, files};
use cairn_metadata::mirror;
use cairn_metadata::raft::RaftSettings;
use cairn_model::limits;
use cairn_world::lock;
use serde::{Deserialize, Serialize};

use crate::copy_rule::{CopyRule, FastDevices};
use crate::identity::{self, Directories, NEW_DISK, new_store};
use crate::layout::{self, OWNER};
use crate::{dir_probe, file_permissions, index_pointer, metadata_files};

const STARTS: &str = "cairn-starts";
const NOTE: &str = "cairn-fast-dirs";

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
struct ChoiceNote {
    /// The data directory with this note. A copy of it elsewhere must not take the directories of the original.
    written_in: PathBuf,
    /// Counts the changes, because a disk that was away has an old note.
    revision: u64,
    /// Counts the starts with `--metadata-dir`. That directory gets the number last, so it never has a higher one.
    starts: u64,
    /// The first `--metadata-dir`. Earlier releases know no others.
    metadata: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    further_metadata: Vec<PathBuf>,
    metadata_copies: Option<usize>,
    index: Option<PathBuf>,
}

impl ChoiceNote {
    fn metadata_dirs(&self) -> Vec<PathBuf> {
        let all = self.metadata.iter().chain(&self.further_metadata);
        all.cloned().collect()
    }

    /// The directories of both options.
    fn dirs(&self) -> Vec<PathBuf> {
        let mut dirs = self.metadata_dirs();
        dirs.extend(self.index.clone());
        dirs
    }

    /// The note after a start with these options.
    fn with(&self, settings: &FastDirSettings) -> Self {
        let absolute = |dir: &PathBuf| std::path::absolute(dir).unwrap_or_else(|_| dir.clone());
        let mut dirs = match &settings.metadata {
            FastDirChoice::AsBefore => self.metadata_dirs(),
            FastDirChoice::Off => Vec::new(),
            FastDirChoice::At(dirs) => dirs.iter().map(absolute).collect(),
        }
        .into_iter();
        let metadata = dirs.next();
        let copies = settings.metadata_copies.or(self.metadata_copies);
        let mut note = Self {
            metadata_copies: copies.filter(|_| metadata.is_some()),
            metadata,
            further_metadata: dirs.collect(),
            index: match &settings.index {
                FastDirChoice::AsBefore => self.index.clone(),
                FastDirChoice::Off => None,
                FastDirChoice::At(dir) => Some(absolute(dir)),
            },
            ..self.clone()
        };
        note.revision += u64::from(note != *self);
        note
    }
}

/// The usable directories of `--metadata-dir`.
#[derive(Clone, Debug)]
pub(crate) struct FastMetadataDirs {
    pub(crate) current: Vec<PathBuf>,
    /// The directories of the last start that the operator no longer names.
    pub(crate) former: Vec<PathBuf>,
}

/// The usable directories of `--index-dir`.
#[derive(Clone, Debug)]
pub(crate) struct FastDir {
    /// The operator's choice, also if it is missing.
    pub(crate) chosen: Option<PathBuf>,
    pub(crate) current: Option<PathBuf>,
    /// The directory of the last start, if the operator has chosen another.
    pub(crate) former: Option<PathBuf>,
}

impl FastDir {
    pub(crate) fn both(&self) -> impl Iterator<Item = &PathBuf> {
        self.current.iter().chain(&self.former)
    }
}

/// The directories of a process on fast disks.
#[derive(Debug)]
pub struct FastDirs {
    pub(crate) metadata: FastMetadataDirs,
    pub(crate) copy_rule: CopyRule,
    /// Each `--metadata-dir`, with the data directories and earlier `--metadata-dir` on its device.
    pub(crate) neighbours: Vec<(PathBuf, Vec<PathBuf>)>,
    pub(crate) index: FastDir,
    note: ChoiceNote,
    /// The directories of the last start.
    used: Vec<PathBuf>,
    /// The directories that are new, or whose mark is lost.
    unmarked: Vec<PathBuf>,
}

impl FastDirs {
    /// Refuses wrong directories before a start creates a store or uses up its token.
    pub fn check(settings: &FastDirSettings, data: &[PathBuf]) -> Result<(), Fatal> {
        let is_new = data.iter().all(|dir| new_store::lacks_identity(dir));
        let mut named = Vec::new();
        if let FastDirChoice::At(dirs) = &settings.metadata {
            check_list(dirs)?;
            named.extend(dirs);
        }
        if let FastDirChoice::At(dir) = &settings.index {
            named.push(dir);
        }
        for dir in named {
            if !is_new && !dir_probe::responds(dir) {
                continue;
            }
            let is_data = |other: &PathBuf| identity::place(other) == identity::place(dir);
            let has_disk = dir.join(identity::FILE).exists() || dir.join(layout::SHARDS).exists();
            if data.iter().any(is_data) || has_disk {
                let why = "it is a data directory: --metadata-dir and --index-dir need another one, which may be on the same disk";
                return Err(Fatal::new(dir.display(), why));
            }
            if is_new {
                new_store::check_mounted(dir)?;
            }
            if is_new && dir.join(OWNER).exists() {
                let why = "it belongs to a store, but the data directories are empty. Mount their disks. For a new store or node, name an empty directory";
                return Err(Fatal::new(dir.display(), why));
            }
        }
        Ok(())
    }

    /// Finds the directories, and takes new ones.
    pub fn open(settings: &FastDirSettings, directories: &Directories) -> Result<Self, Fatal> {
        let mut found = Self::find(settings, directories)?;
        for dir in &found.unmarked {
            match mark(dir, directories) {
                Err(error) if is_among(dir, &found.used) => {
                    tracing::error!(%error, "going on without this --metadata-dir or --index-dir, with the data directories");
                    found.metadata.current.retain(|other| other != dir);
                    found.index.current.take_if(|other| *other == *dir);
                }
                marked => marked?,
            }
        }
        if settings.metadata_copies.is_some() && found.note.metadata.is_none() {
            tracing::warn!("ignoring --metadata-copies, which needs --metadata-dir");
        }
        // New directories have a device only now.
        if fast_devices(&found.metadata.current, &directories.paths) == FastDevices::Shared {
            tracing::warn!(
                "several --metadata-dir are on one device, so they would fail together. Data directories keep a copy of the metadata too, unless --metadata-copies says otherwise"
            );
            found.copy_rule = copy_rule(&found.note, FastDevices::Shared);
        }
        found.neighbours = neighbours(&found.metadata.current, &directories.paths, device);
        Ok(found)
    }

    /// Decides which directories are used, and changes nothing.
    pub fn find(settings: &FastDirSettings, directories: &Directories) -> Result<Self, Fatal> {
        let notes = directories.paths.iter().filter_map(|dir| note_in(dir));
        let before = notes.max_by_key(|note| note.revision).unwrap_or_default();
        let mut note = before.with(settings);
        let used = before.dirs();
        let named: BTreeSet<PathBuf> = note.dirs().into_iter().chain(before.dirs()).collect();
        let hung: Vec<PathBuf> = named
            .into_iter()
            .filter(|dir| !dir_probe::responds(dir))
            .collect();
        let (owner, mut unmarked) = (owner(directories), Vec::new());
        let mut open = |option: &str, now: &[PathBuf], last: &[PathBuf]| {
            let mut current = Vec::new();
            for dir in now {
                if hung.contains(dir) {
                    tracing::error!(dir = %dir.display(), "going on without {option}, with the data directories: {}", dir_probe::HUNG);
                } else if is_usable(option, dir, directories, is_among(dir, &used))? {
                    current.push(dir.clone());
                }
            }
            let new = current.iter().filter(|dir| owner_of(dir).is_none());
            unmarked.extend(new.cloned());
            let is_left = |dir: &&PathBuf| {
                !hung.contains(dir) && !is_among(dir, now) && owner_of(dir).as_ref() == Some(&owner)
            };
            let former: Vec<PathBuf> = last.iter().filter(is_left).cloned().collect();
            Ok::<_, Fatal>((current, former))
        };
        let (now, last) = (note.metadata_dirs(), before.metadata_dirs());
        let (current, former) = open("--metadata-dir", &now, &last)?;
        let metadata = FastMetadataDirs { current, former };
        let (now, last) = (note.index.as_slice(), before.index.as_slice());
        let (mut current, mut former) = open("--index-dir", now, last)?;
        let (current, former) = (current.pop(), former.pop());
        let starts = known_starts(&metadata, &directories.paths)?;
        note.starts = starts + u64::from(!metadata.current.is_empty());
        Ok(Self {
            metadata,
            copy_rule: copy_rule(&note, FastDevices::Independent),
            neighbours: Vec::new(),
            index: FastDir {
                chosen: note.index.clone(),
                current,
                former,
            },
            note,
            used,
            unmarked,
        })
    }

    /// The directories that may have metadata, in the order in which they are preferred.
    pub fn with_metadata(&self, data: &[PathBuf]) -> Vec<PathBuf> {
        let FastMetadataDirs { current, former } = &self.metadata;
        current.iter().chain(data).chain(former).cloned().collect()
    }

    /// Each `--metadata-dir` of the operator, also if it is missing.
    pub(crate) fn chosen_for_metadata(&self) -> Vec<PathBuf> {
        self.note.metadata_dirs()
    }

    /// Each `--metadata-dir` that this start goes without.
    pub(crate) fn missing_for_metadata(&self) -> Vec<PathBuf> {
        let mut missing = self.chosen_for_metadata();
        missing.retain(|dir| !self.metadata.current.contains(dir));
        missing
    }

    /// Adds the missing `--metadata-dir` to the error of a start that finds no metadata.
    pub fn explain(&self, error: Fatal) -> Fatal {
        let missing = self.missing_for_metadata();
        if missing.is_empty() {
            return error;
        }
        let missing: Vec<String> = missing.iter().map(|dir| files::pasteable(dir)).collect();
        Fatal::from_text(format!(
            "{error}. First try to mount --metadata-dir {}, which may have the only copies",
            missing.join(" and ")
        ))
    }

    /// Records the choice for later starts. This comes after the moves, so that an interrupted one is repeated.
    pub fn remember(&self, directories: &Directories) {
        if self.note.revision == 0 {
            return;
        }
        let mut is_everywhere = true;
        for dir in &directories.responding().paths {
            let note = ChoiceNote {
                written_in: identity::place(dir),
                ..self.note.clone()
            };
            if note_in(dir).as_ref() == Some(&note) {
                continue;
            }
            if any_note_in(dir).is_none() {
                files::keep_damaged(&dir.join(NOTE));
            }
            let text = toml::to_string(&note).map_err(std::io::Error::other);
            let written =
                text.and_then(|text| files::replace(&dir.join(NOTE), text.as_bytes(), files::OPEN));
            if let Err(error) = written {
                tracing::warn!(dir = %dir.display(), %error, "this directory does not record --metadata-dir and --index-dir");
                is_everywhere = false;
            }
        }
        if !is_everywhere {
            return;
        }
        for dir in &self.metadata.current {
            let starts = self.note.starts.to_string();
            if let Err(error) = files::replace(&dir.join(STARTS), starts.as_bytes(), files::OPEN) {
                tracing::warn!(dir = %dir.display(), %error, "--metadata-dir does not record this start");
            }
        }
    }
}

/// Marks a directory for the process with these data directories.
fn mark(dir: &Path, directories: &Directories) -> Result<(), Fatal> {
    let path = dir.join(OWNER);
    new_store::check_mounted(dir)?;
    files::create_dir(dir)?;
    if owner_of(dir).is_none() {
        files::keep_damaged(&path);
    }
    let written = files::replace(&path, owner(directories).as_bytes(), files::OPEN);
    written.map_err(|error| Fatal::new(path.display(), error))?;
    // The mark holds only for this disk, not for a later one.
    let _ = files::remove(&dir.join(NEW_DISK));
    Ok(())
}

/// Whether a running process may use a directory. Marks an empty directory that the operator has declared a new disk.
pub(crate) fn claim(dir: &Path, directories: &Directories) -> bool {
    static MARKING: Mutex<()> = Mutex::new(());
    if dir.join(NEW_DISK).exists() {
        let _alone = lock(&MARKING);
        if owner_of(dir).is_none() && matches!(new_store::occupied(dir), Ok(None)) {
            // The status names the directory for as long as this fails.
            let _ = mark(dir, directories);
        }
    }
    is_marked_for(dir, directories)
}

/// What makes a process accept an empty directory in the place of one that it has used.
pub(crate) fn new_disk_advice(dir: &Path) -> String {
    let mark = files::pasteable(&dir.join(NEW_DISK));
    format!("If the disk is a new one, run `touch {mark}`")
}

/// Whether a directory has the mark of the process with these data directories.
pub(crate) fn is_marked_for(dir: &Path, directories: &Directories) -> bool {
    owner_of(dir) == Some(owner(directories))
}

/// Refuses a list of `--metadata-dir` that cannot be meant.
fn check_list(dirs: &[PathBuf]) -> Result<(), Fatal> {
    let places: BTreeSet<PathBuf> = dirs.iter().map(|dir| identity::place(dir)).collect();
    let why = if dirs.len() > limits::METADATA_COPIES {
        format!("name at most {} directories", limits::METADATA_COPIES)
    } else if places.len() < dirs.len() {
        "a directory is named twice".to_owned()
    } else if dirs
        .iter()
        .any(|dir| dir.as_os_str().eq_ignore_ascii_case("off"))
    {
        "name either directories or `off`".to_owned()
    } else {
        return Ok(());
    };
    Err(Fatal::new("--metadata-dir", why))
}

fn copy_rule(note: &ChoiceNote, devices: FastDevices) -> CopyRule {
    CopyRule::new(note.metadata_dirs().len(), devices, note.metadata_copies)
}

/// Data directories on the same device as the `fast` directories would add no protection.
fn fast_devices(fast: &[PathBuf], data: &[PathBuf]) -> FastDevices {
    if fast.len() < 2 {
        return FastDevices::Independent;
    }
    let devices: BTreeSet<u64> = fast.iter().filter_map(|dir| device(dir)).collect();
    let mut others = data.iter().filter_map(|dir| device(dir));
    if devices.len() < fast.len() && others.any(|other| !devices.contains(&other)) {
        FastDevices::Shared
    } else {
        FastDevices::Independent
    }
}

fn device(dir: &Path) -> Option<u64> {
    dir.metadata().ok().map(|found| found.dev())
}

/// Pairs each `fast` directory with the `data` directories and earlier `fast` directories that would fail with it. If all
/// data is on one device, the status counts directories instead of disks, so that device is left out.
fn neighbours(
    fast: &[PathBuf],
    data: &[PathBuf],
    device: impl Fn(&Path) -> Option<u64>,
) -> Vec<(PathBuf, Vec<PathBuf>)> {
    let (mut earlier, mut pairs) = (data.to_vec(), Vec::new());
    for dir in fast {
        let own = device(dir);
        if own.is_some() && data.iter().any(|other| device(other) != own) {
            let same = earlier.iter().filter(|other| device(other) == own);
            pairs.push((dir.clone(), same.cloned().collect()));
        }
        earlier.push(dir.clone());
    }
    pairs
}

/// The number of starts with `--metadata-dir` that the data directories know.
fn known_starts(metadata: &FastMetadataDirs, data: &[PathBuf]) -> Result<u64, Fatal> {
    let fast = || metadata.current.iter().chain(&metadata.former);
    let noted = data.iter().filter_map(|dir| any_note_in(dir));
    let noted = noted.map(|note| note.starts).max();
    if !metadata_files::has_log(data, &RaftSettings::new([0; 16], 0)) {
        // No metadata can be replaced. The counters of the disks show whether the data directories are older.
        return Ok(fast()
            .map(|dir| starts_in(dir))
            .chain(noted)
            .max()
            .unwrap_or(0));
    }
    // A damaged note is no sign that the data directories were put back from a copy.
    let is_damaged = data.iter().any(|dir| dir.join(NOTE).exists());
    let is_in_step = |fast: &PathBuf| data.iter().any(|dir| are_in_step(fast, dir));
    let unknown = || {
        let known = fast().filter(|fast| is_damaged || is_in_step(fast));
        known.map(|dir| starts_in(dir)).max()
    };
    let starts = noted.or_else(unknown).unwrap_or(0);
    fast().try_for_each(|dir| check_age(dir, starts))?;
    Ok(starts)
}

/// Refuses metadata of later starts than the data directories know. It would replace theirs, with all that was written since
/// they were put back.
fn check_age(dir: &Path, starts: u64) -> Result<(), Fatal> {
    if starts_in(dir) > starts {
        let why = format!(
            "it has metadata of starts that the data directories do not know. Mount all of them. If they were put back from a copy, empty this directory and put an empty file {NEW_DISK} there"
        );
        return Err(Fatal::new(format!("--metadata-dir {}", dir.display()), why));
    }
    Ok(())
}

/// Whether the metadata in a data directory was mirrored from `fast` until the end. A copy of the data directory from before
/// the first use of `fast` has no note either, but its metadata was not.
fn are_in_step(fast: &Path, data: &Path) -> bool {
    let open = |dir: &Path| dir_probe::open_disk(&dir.join(layout::METADATA)).ok();
    let folders = metadata_files::folders(&RaftSettings::new([0; 16], 0));
    open(fast)
        .zip(open(data))
        .is_some_and(|disks| mirror::are_in_step(&disks.into(), &folders))
}

fn starts_in(dir: &Path) -> u64 {
    let text = files::read_text(&dir.join(STARTS)).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

fn is_among(dir: &Path, dirs: &[PathBuf]) -> bool {
    dirs.iter().any(|other| is_same(dir, other))
}

/// Whether two paths name one directory, also through a link or another mount.
fn is_same(one: &Path, other: &Path) -> bool {
    if dir_probe::is_hung(one) || dir_probe::is_hung(other) {
        return one == other;
    }
    match (one.metadata(), other.metadata()) {
        (Ok(one), Ok(other)) => one.dev() == other.dev() && one.ino() == other.ino(),
        _ => identity::place(one) == identity::place(other),
    }
}

/// Each `--metadata-dir` of the last start with this data directory.
pub(crate) fn noted_metadata_dirs(dir: &Path) -> Vec<PathBuf> {
    note_in(dir).unwrap_or_default().metadata_dirs()
}

/// Each `--metadata-dir` of the last start with this data directory, if they may have the only copies of the metadata.
#[must_use]
pub fn sole_metadata_dirs(dir: &Path) -> Vec<PathBuf> {
    let note = note_in(dir).unwrap_or_default();
    let mut dirs = note.metadata_dirs();
    if copy_rule(&note, FastDevices::Independent).with_voters > dirs.len() {
        return Vec::new();
    }
    let owner = Directories::existing(dir);
    dirs.retain(|fast| owner.as_ref().is_ok_and(|owner| is_marked_for(fast, owner)));
    dirs
}

fn note_in(dir: &Path) -> Option<ChoiceNote> {
    any_note_in(dir).filter(|note| note.written_in == identity::place(dir))
}

/// Whether any start with this data directory had `--metadata-dir` or `--index-dir`.
pub(crate) fn were_ever_chosen(dir: &Path) -> bool {
    dir.join(NOTE).exists()
}

/// The note of a data directory, also if that had another path.
fn any_note_in(dir: &Path) -> Option<ChoiceNote> {
    toml::from_str(&files::read_text(&dir.join(NOTE)).ok()?).ok()
}

/// The mark of the directories that a process uses.
fn owner(directories: &Directories) -> String {
    format!(
        "{} {:016x}\n",
        hex::encode(directories.cluster),
        directories.node.0
    )
}

/// The mark in a directory, if it is intact.
fn owner_of(dir: &Path) -> Option<String> {
    let text = files::read_text(&dir.join(OWNER)).ok()?;
    (text.ends_with('\n') && !text.contains('\0')).then_some(text)
}

/// Checks that a directory belongs to this process, or is empty. Returns false if its disk is missing.
fn is_usable(
    option: &str,
    dir: &Path,
    directories: &Directories,
    was_used: bool,
) -> Result<bool, Fatal> {
    let fail = |why: &dyn std::fmt::Display| Fatal::new(format!("{option} {}", dir.display()), why);
    // Without the mark, the journal or an index says whose directory it is.
    let is_ours = owner_of(dir)
        .map(|found| found == owner(directories))
        .or_else(|| Some(identity::of_journal(dir)? == directories.identity()))
        .or_else(|| index_pointer::has_index_of(dir, &directories.paths).then_some(true));
    match is_ours {
        Some(true) => file_permissions::check(&[dir.to_path_buf()])?,
        Some(false) if was_used => {
            tracing::error!(dir = %dir.display(), "going on without {option}, with the data directories: it belongs to another store or node. Nothing is written to it. Do not empty it: check the mount points, and put the disk back into its machine");
            return Ok(false);
        }
        Some(false) => {
            return Err(fail(
                &"it belongs to another store or node: check the mount points, or name another directory",
            ));
        }
        None if was_used && !dir.join(NEW_DISK).exists() => {
            tracing::error!(dir = %dir.display(), "going on without {option}, with the data directories: it was in use, and is empty or cannot be read. Mount it; where the disk is a new one, put an empty file {NEW_DISK} there");
            return Ok(false);
        }
        None => match new_store::occupied(dir) {
            Ok(Some(why)) => return Err(fail(&why)),
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(fail(&error)),
            _ => {}
        },
    }
    Ok(true)
}

/// The directories on fast disks.
#[derive(Clone, Debug, Default)]
pub struct FastDirSettings {
    /// The directories that get the first copies of the metadata, which is read from the first of them.
    pub metadata: FastDirChoice<Vec<PathBuf>>,
    /// The number of directories with a copy. `None` keeps the last choice.
    pub metadata_copies: Option<usize>,
    /// The directory with mirrors of the indexes of all data directories.
    pub index: FastDirChoice,
}

/// What the operator says about a directory on a fast disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum FastDirChoice<Dirs = PathBuf> {
    /// Nothing, so the last choice holds.
    #[default]
    AsBefore,
    /// Its contents belong into the data directories.
    Off,
    /// This directory, or these.
    At(Dirs),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metadata_dir_fails_with_the_other_directories_on_its_device() {
        let paths = |names: &str| -> Vec<PathBuf> { names.split(' ').map(PathBuf::from).collect() };
        let first_letter = |dir: &Path| Some(dir.to_str()?.bytes().next()?.into());
        let found = |fast, data| neighbours(&paths(fast), &paths(data), first_letter);
        let pair = |dir: &str, others| (PathBuf::from(dir), others);
        assert_eq!(found("a2", "a1 b1"), [pair("a2", paths("a1"))]);
        let on_one_ssd = [pair("s1", Vec::new()), pair("s2", paths("s1"))];
        assert_eq!(found("s1 s2", "a1 a2"), on_one_ssd);
        assert_eq!(found("a3 a4", "a1 a2"), []);
    }
}
