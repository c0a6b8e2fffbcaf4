//! Reads and writes the lists in the folders of the releases.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Names the commit of a release whose lists are to be written.
const RECORD: &str = "CAIRN_RECORD_RELEASE";

/// A list of what a release offers.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReleaseList {
    Commands,
    Variables,
    Routes,
    Metrics,
}

impl ReleaseList {
    pub(super) const ALL: [Self; 4] =
        [Self::Commands, Self::Variables, Self::Routes, Self::Metrics];

    fn file(self, commit: &str) -> PathBuf {
        let name = match self {
            Self::Commands => "commands.txt",
            Self::Variables => "variables.txt",
            Self::Routes => "routes.txt",
            Self::Metrics => "metrics.txt",
        };
        root().join(commit).join(name)
    }

    /// The lines of one folder, or none if it has no such list.
    pub(super) fn of_release(self, commit: &str) -> Vec<String> {
        let file = self.file(commit);
        if !file.exists() {
            return Vec::new();
        }
        let text = std::fs::read_to_string(file).expect("the list is readable");
        text.lines().map(str::to_owned).collect()
    }

    /// The lines of all folders, each list in its order.
    pub(super) fn of_all_releases(self) -> Vec<String> {
        let folders = folders().into_iter();
        folders
            .flat_map(|commit| self.of_release(&commit))
            .collect()
    }

    /// Writes the list of a new release, if that is asked for.
    pub(super) fn record(self, offered: impl FnOnce() -> BTreeSet<String>) {
        let Ok(commit) = std::env::var(RECORD) else {
            return;
        };
        let is_commit = commit.len() >= 7 && commit.bytes().all(|digit| digit.is_ascii_hexdigit());
        assert!(is_commit, "{RECORD} must be the hash of a commit");
        let text: String = offered().into_iter().map(|line| line + "\n").collect();
        std::fs::create_dir_all(root().join(&commit)).expect("the folder is created");
        std::fs::write(self.file(&commit), text).expect("the list is writable");
    }

    /// Fails with the lines that are not offered any more, and with the releases that had them.
    pub(super) fn must_be_offered(self, mut is_offered: impl FnMut(&str) -> bool) {
        let mut missing = Vec::new();
        for commit in folders() {
            // The order is kept, because some requests need the results of earlier ones.
            let lines = self.of_release(&commit).into_iter();
            let gone = lines.filter(|line| !is_offered(line));
            missing.extend(gone.map(|line| format!("{commit}: {line}")));
        }
        assert!(
            missing.is_empty(),
            "these existed in a release and are missing:\n{}",
            missing.join("\n")
        );
    }
}

/// Whether the lists of a new release are written.
pub(super) fn is_recording() -> bool {
    std::env::var_os(RECORD).is_some()
}

/// A row of `releases.tsv`.
pub(super) struct Release {
    pub(super) commit: String,
    pub(super) feature_level: u32,
}

impl Release {
    pub(super) fn has_stored_data(&self) -> bool {
        folders().contains(&format!("level-{}", self.feature_level))
    }
}

pub(super) fn releases() -> Vec<Release> {
    let table = std::fs::read_to_string(root().join("releases.tsv"));
    let table = table.expect("the table of releases is readable");
    let rows = table.lines().filter(|line| !line.starts_with('#'));
    let release = |row: &str| {
        let mut columns = row.split('\t').skip(1);
        let mut column = || columns.next().expect("a row has three columns");
        Release {
            commit: column().to_owned(),
            feature_level: column().parse().expect("a level is a number"),
        }
    };
    rows.map(release).collect()
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released")
}

/// The names of all folders. Those that belong to no release have no lists.
fn folders() -> BTreeSet<String> {
    let entries = std::fs::read_dir(root()).expect("the folder is readable");
    let entries = entries.map(|entry| entry.expect("the folder is readable"));
    let folders = entries.filter(|entry| entry.path().is_dir());
    let names = folders.map(|folder| folder.file_name().to_string_lossy().into_owned());
    names.collect()
}
