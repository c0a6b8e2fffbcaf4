//! Reads and writes the lists in the folder of a release.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::removals::Removals;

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

    fn file_name(self) -> &'static str {
        match self {
            Self::Commands => "commands.txt",
            Self::Variables => "variables.txt",
            Self::Routes => "routes.txt",
            Self::Metrics => "metrics.txt",
        }
    }

    pub(super) fn of_last_release(self) -> Vec<String> {
        let file = root().join(last_release().commit).join(self.file_name());
        let text = std::fs::read_to_string(file).expect("the last release has the list");
        text.lines().map(str::to_owned).collect()
    }

    /// Writes the list of a new release, if that is asked for.
    pub(super) fn record(self, offered: impl FnOnce() -> BTreeSet<String>) {
        let text = || offered().into_iter().map(|line| line + "\n").collect();
        record_file(self.file_name(), text);
    }

    /// Fails with the lines of the last release that are not offered any more, unless the changelog removes them.
    pub(super) fn must_be_offered(self, is_offered: impl Fn(&str) -> bool) {
        let listed = self.of_last_release();
        let lines = listed.iter().map(String::as_str);
        let missing: Vec<&str> = lines.filter(|line| !is_offered(line)).collect();
        let unexplained = Removals::since_last_release().unexplained(self, &missing);
        assert!(
            unexplained.is_empty(),
            "the last release has these, and the changelog does not remove them as CONTRIBUTING.md describes:\n{}",
            unexplained.join("\n")
        );
    }
}

/// Writes a file into the folder of a new release, if that is asked for.
pub(super) fn record_file(name: &str, text: impl FnOnce() -> String) {
    let Ok(commit) = std::env::var(RECORD) else {
        return;
    };
    let is_commit = commit.len() >= 7 && commit.bytes().all(|digit| digit.is_ascii_hexdigit());
    assert!(is_commit, "{RECORD} must be the hash of a commit");
    let folder = root().join(commit);
    std::fs::create_dir_all(&folder).expect("the folder is created");
    std::fs::write(folder.join(name), text()).expect("the file is writable");
}

/// Whether the lists of a new release are written.
pub(super) fn is_recording() -> bool {
    std::env::var_os(RECORD).is_some()
}

/// A row of `releases.tsv`.
pub(super) struct Release {
    pub(super) version: String,
    pub(super) commit: String,
    pub(super) feature_level: u32,
}

impl Release {
    pub(super) fn has_stored_data(&self) -> bool {
        let folder = format!("level-{}", self.feature_level);
        root().join(folder).is_dir()
    }
}

pub(super) fn releases() -> Vec<Release> {
    let table = std::fs::read_to_string(root().join("releases.tsv"));
    let table = table.expect("the table of releases is readable");
    let rows = table.lines().filter(|line| !line.starts_with('#'));
    let release = |row: &str| {
        let mut columns = row.split('\t');
        let mut column = || columns.next().expect("a row has three columns");
        Release {
            version: column().to_owned(),
            commit: column().to_owned(),
            feature_level: column().parse().expect("a level is a number"),
        }
    };
    rows.map(release).collect()
}

pub(super) fn last_release() -> Release {
    releases().pop().expect("releases.tsv names a release")
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released")
}
