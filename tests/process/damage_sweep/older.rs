//! The cases in which files go back in time: an older copy replaces a file, a folder or a directory, or is unpacked over it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::cases::{Case, Step, representatives};
use super::image::{Image, StoredFile};
use super::template::Template;
use super::verdict::{self, Harm};

/// The store as it was before some of its changes.
pub(super) struct OlderCopy {
    pub(super) image: Image,
    /// It has the changes that were acknowledged up to this time.
    pub(super) time_ms: u64,
}

impl OlderCopy {
    /// Writes the files at and below a path, as tar does: it leaves other files alone, and does not write through links.
    pub(super) fn unpack(&self, path: &Path) -> io::Result<()> {
        let folders = self.image.folders.iter();
        for (folder, permissions) in folders.filter(|(folder, _)| folder.starts_with(path)) {
            fs::create_dir_all(folder)?;
            fs::set_permissions(folder, permissions.clone())?;
        }
        let files = self.image.files.iter();
        for file in files.filter(|file| file.path.starts_with(path)) {
            if file.path.exists() {
                fs::remove_file(&file.path)?;
            }
            file.write()?;
        }
        Ok(())
    }

    fn differs_from(&self, file: &StoredFile) -> bool {
        let mut files = self.image.files.iter();
        let older = files.find(|older| older.path == file.path);
        older.is_some_and(|older| (older.len, &older.used) != (file.len, &file.used))
    }

    /// What it costs if this part of every directory goes back.
    fn harm(&self, part: &str) -> Harm {
        let time_ms = self.time_ms;
        match part {
            "" => Harm::OlderCopy { time_ms },
            "shards" | verdict::SEGMENT => Harm::OlderShards { time_ms },
            _ if format!("{part}/").starts_with(verdict::METADATA) => Harm::Metadata,
            _ => Harm::OtherFile,
        }
    }
}

pub(super) fn cases(template: &Template) -> Vec<Case> {
    let Some(older) = &template.older else {
        return Vec::new();
    };
    let mut cases = files(template, older);
    for (name, directories) in choices(template) {
        let is_all = directories.len() == template.site.directories.len();
        for part in ["", "metadata", "shards", "index"] {
            let target = format!("{name}/{part}");
            let paths = || directories.iter().map(|directory| directory.join(part));
            let unpacked = || paths().map(Step::PutOlder);
            let replaced = paths().map(Step::RemoveFolder).chain(unpacked());
            let harm = if is_all {
                older.harm(part)
            } else {
                Harm::Redundant
            };
            let mixed = match harm {
                Harm::OlderCopy { time_ms } => Harm::Mixture { time_ms },
                // The newer segments are still there, but the start cannot know which files are meant to count.
                Harm::OlderShards { time_ms } => Harm::MixedShards { time_ms },
                _ => harm.clone(),
            };
            cases.push(Case::new(&target, "older-copy", harm, replaced.collect()));
            cases.push(Case::new(
                &target,
                "older-unpacked-over",
                mixed,
                unpacked().collect(),
            ));
        }
    }
    cases
}

fn files(template: &Template, older: &OlderCopy) -> Vec<Case> {
    let mut cases = Vec::new();
    for (kind, mut files) in template.image.kinds() {
        files.retain(|file| older.differs_from(file));
        let harm = match template.survived_losses {
            0 => older.harm(kind),
            _ => Harm::Redundant,
        };
        for (file, target) in representatives(&files) {
            let steps = vec![Step::PutOlder(file.path.clone())];
            cases.push(Case::new(&target, "older-copy", harm.clone(), steps));
        }
    }
    cases
}

/// All directories together, and of several also the first and the last alone.
fn choices(template: &Template) -> Vec<(String, Vec<PathBuf>)> {
    let all = &template.site.directories;
    let mut choices = vec![("every".to_owned(), all.clone())];
    if let [first, .., last] = all.as_slice() {
        choices.push(("disk0".to_owned(), vec![first.clone()]));
        choices.push((format!("disk{}", all.len() - 1), vec![last.clone()]));
    }
    choices
}
