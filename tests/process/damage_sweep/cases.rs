//! Lists the damage that is done to a template, and applies it.

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use cairn_tests::content::Piece;

use super::image::{SECTOR, StoredFile};
use super::template::{Template, Variant};
use super::unreadable::Library;
use super::verdict::{self, Harm};

/// What macOS, NFS and Windows leave behind.
const FOREIGN_FILES: [&str; 4] = [".DS_Store", "._0", ".nfs000000000001", "Thumbs.db"];
/// What Synology, fsck and NetApp leave behind.
const FOREIGN_FOLDERS: [&str; 3] = ["@eaDir", "lost+found", ".snapshot"];

/// A sector in the used part of a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sector {
    name: &'static str,
    offset: usize,
}

/// What happens to one file.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    Zeroed(Sector),
    Unreadable(Sector),
    Emptied,
    Halved { len: usize },
    Removed,
}

impl Fault {
    /// The faults that change this file, each in another way.
    fn all(file: &StoredFile) -> Vec<Self> {
        let used = file.used_sectors();
        let middle = used.get(used.len() / 2).filter(|_| used.len() > 2);
        let sectors = [
            ("first", Some(&0)),
            ("middle", middle),
            ("last", used.last().filter(|offset| **offset > 0)),
        ];
        let mut faults = vec![Self::Removed];
        if file.len == 0 {
            return faults;
        }
        faults.push(Self::Emptied);
        if file.used.len() > 1 {
            let len = file.used.len() / 2;
            faults.push(Self::Halved { len });
        }
        for (name, offset) in sectors {
            let Some(&offset) = offset else { continue };
            faults.push(Self::Unreadable(Sector { name, offset }));
            if used.contains(&offset) {
                faults.push(Self::Zeroed(Sector { name, offset }));
            }
        }
        faults
    }

    fn destroyed_bytes(self) -> Range<usize> {
        match self {
            Self::Zeroed(sector) | Self::Unreadable(sector) => {
                sector.offset..sector.offset + SECTOR
            }
            Self::Halved { len } => len..usize::MAX,
            Self::Emptied | Self::Removed => 0..usize::MAX,
        }
    }

    fn apply(self, path: &Path, library: &Library) -> io::Result<Vec<String>> {
        let truncate = |len: usize| File::options().write(true).open(path)?.set_len(len as u64);
        match self {
            Self::Unreadable(sector) => return library.spoil(path, sector.offset),
            Self::Zeroed(sector) => fill_sector(path, sector.offset, 0)?,
            Self::Emptied => truncate(0)?,
            Self::Halved { len } => truncate(len)?,
            Self::Removed => fs::remove_file(path)?,
        }
        Ok(Vec::new())
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Zeroed(sector) => write!(f, "zero-{}", sector.name),
            Self::Unreadable(sector) => write!(f, "unreadable-{}", sector.name),
            Self::Emptied => f.write_str("truncate-to-zero"),
            Self::Halved { .. } => f.write_str("truncate-to-half"),
            Self::Removed => f.write_str("remove"),
        }
    }
}

/// Overwrites a sector in place. The file keeps its length.
pub(super) fn fill_sector(path: &Path, offset: usize, byte: u8) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    let left = file.metadata()?.len() as usize - offset;
    file.write_all_at(&vec![byte; left.min(SECTOR)], offset as u64)
}

#[derive(Debug)]
pub(super) enum Step {
    Damage(PathBuf, Fault),
    RemoveFolder(PathBuf),
    AddFolder(PathBuf),
    AddFile(PathBuf),
    /// Writes the older copy of this file or folder over it.
    PutOlder(PathBuf),
}

#[derive(Debug)]
pub(super) struct Case {
    /// The damaged file or directories, in words that are the same in every run.
    target: String,
    fault: String,
    pub(super) harm: Harm,
    steps: Vec<Step>,
}

impl Case {
    pub(super) fn new(
        target: &str,
        fault: impl fmt::Display,
        harm: Harm,
        steps: Vec<Step>,
    ) -> Self {
        Self {
            target: target.to_owned(),
            fault: fault.to_string(),
            harm,
            steps,
        }
    }

    pub(super) fn name(&self, variant: Variant) -> String {
        format!("{variant} {} {}", self.target, self.fault)
    }

    /// Does the damage. Returns the variables that every process needs in order to meet it.
    pub(super) fn apply(&self, template: &Template, library: &Library) -> io::Result<Vec<String>> {
        let mut variables = Vec::new();
        for step in &self.steps {
            match step {
                Step::Damage(path, fault) => variables.extend(fault.apply(path, library)?),
                Step::RemoveFolder(path) => fs::remove_dir_all(path)?,
                Step::AddFolder(path) => fs::create_dir(path)?,
                Step::AddFile(path) => fs::write(path, b"This file is not Cairn's.\n")?,
                Step::PutOlder(path) => {
                    let older = template.older.as_ref();
                    older.ok_or(io::ErrorKind::NotFound)?.unpack(path)?;
                }
            }
        }
        Ok(variables)
    }
}

pub(super) fn all(template: &Template) -> Vec<Case> {
    let mut cases = vec![Case::new("nothing", "none", Harm::None, Vec::new())];
    for files in template.image.kinds().values() {
        for (file, target) in representatives(files) {
            for fault in Fault::all(file) {
                let steps = vec![Step::Damage(file.path.clone(), fault)];
                let harm = harm(template, file, fault);
                cases.push(Case::new(&target, fault, harm, steps));
            }
        }
    }
    if template.survived_losses > 0 {
        let keys = template.master_keys();
        let steps = keys.map(|key| Step::Damage(key.path.clone(), Fault::Removed));
        let (target, harm) = ("every/master-key", Harm::EveryMasterKey);
        cases.push(Case::new(target, Fault::Removed, harm, steps.collect()));
        cases.extend(lost_directories(template));
    }
    cases.extend(foreign_entries(template));
    cases.extend(super::older::cases(template));
    cases
}

/// Chooses among the files of a kind, and names them: the largest and the smallest in the first directory that has the kind,
/// and the largest in the last. Unlike a hash, the size selects the same file in every run.
pub(super) fn representatives<'i>(files: &[&'i StoredFile]) -> Vec<(&'i StoredFile, String)> {
    let mut directories: Vec<usize> = (files.first().into_iter().chain(files.last()))
        .map(|file| file.directory)
        .collect();
    directories.dedup();
    let mut chosen = Vec::new();
    for directory in &directories {
        let mut here = files.to_vec();
        here.retain(|file| file.directory == *directory);
        here.sort_by_key(|file| file.used.len());
        let mut choose = |file: &'i StoredFile, rank: &str| {
            chosen.push((file, format!("disk{directory}/{}{rank}", file.kind)));
        };
        match *here.as_slice() {
            [] => {}
            [only] => choose(only, ""),
            [smallest, .., largest] => {
                choose(largest, ":largest");
                if directories.first() == Some(directory) {
                    choose(smallest, ":smallest");
                }
            }
        }
    }
    chosen
}

fn harm(template: &Template, file: &StoredFile, fault: Fault) -> Harm {
    match file.kind.as_str() {
        _ if template.survived_losses > 0 => Harm::Redundant,
        verdict::MASTER_KEY => Harm::EveryMasterKey,
        verdict::SEGMENT => Harm::Segment(contents_in(template, file, &fault.destroyed_bytes())),
        kind if kind.starts_with(verdict::METADATA) => Harm::Metadata,
        _ => Harm::OtherFile,
    }
}

/// The contents whose records overlap a range of a segment without parity, after `docs/internals/formats/segment.md`.
fn contents_in(template: &Template, segment: &StoredFile, range: &Range<usize>) -> Vec<Piece> {
    const HEADER_LEN: usize = 68;
    let mut contents = Vec::new();
    let mut record = None;
    for (offset, unit) in (0..).step_by(SECTOR).zip(segment.used.chunks(SECTOR)) {
        if unit.starts_with(b"CAIRNSHD") {
            record = unit.get(HEADER_LEN..HEADER_LEN + 32);
        } else if unit.starts_with(b"CAIRNDEL") {
            record = None;
        }
        let overlaps = offset < range.end && range.start < offset + SECTOR;
        if overlaps && let Some(first_bytes) = record.take() {
            contents.extend(template.contents_that_begin_with(first_bytes));
        }
    }
    contents
}

/// Every choice of as many directories as the status says may be lost.
fn lost_directories(template: &Template) -> Vec<Case> {
    let directories = &template.site.directories;
    let harm = if directories.len() <= 2 * template.survived_losses as usize {
        Harm::HalfOfDirectories
    } else {
        Harm::Directories
    };
    let choices = 0..1_u32 << directories.len();
    let mut cases = Vec::new();
    for choice in choices.filter(|choice| choice.count_ones() == template.survived_losses) {
        let lost = || (directories.iter().enumerate()).filter(|(at, _)| (choice >> *at) & 1 == 1);
        let names: Vec<String> = lost().map(|(at, _)| format!("disk{at}")).collect();
        let target = names.join("+");
        let missing = || lost().map(|(_, path)| Step::RemoveFolder(path.clone()));
        let empty = missing().chain(lost().map(|(_, path)| Step::AddFolder(path.clone())));
        for (fault, steps) in [
            ("directory-missing", missing().collect()),
            ("directory-empty", empty.collect()),
        ] {
            cases.push(Case::new(&target, fault, harm.clone(), steps));
        }
    }
    cases
}

fn foreign_entries(template: &Template) -> [Case; 2] {
    let (mut files, mut folders) = (Vec::new(), Vec::new());
    for (folder, _) in &template.image.folders {
        files.extend(FOREIGN_FILES.map(|name| Step::AddFile(folder.join(name))));
        for foreign in FOREIGN_FOLDERS.map(|name| folder.join(name)) {
            let inside = Step::AddFile(foreign.join("1"));
            folders.extend([Step::AddFolder(foreign), inside]);
        }
    }
    [("foreign-files", files), ("foreign-folders", folders)]
        .map(|(fault, steps)| Case::new("every-folder", fault, Harm::None, steps))
}
