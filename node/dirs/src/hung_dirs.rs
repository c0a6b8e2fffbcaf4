//! Leaves the data directories that hang out of a start.

use std::path::{Path, PathBuf};

use crate::dir_probe::{HUNG, on_each, probe};
use crate::identity::new_store;
use crate::layout::{METADATA, SHARDS};

/// The most entries of a folder that [`preload`] looks at, and the longest file that it reads.
const PRELOADED_FILES: usize = 64;

const PRELOADED_LEN: u64 = 16 << 10;

/// Which directories a start cannot do without.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needed {
    /// Any one that belongs to the store.
    Any,
    /// The first one.
    First,
}

/// Removes the data directories that hang from `dirs`, and returns them. A first start waits for all of them.
pub fn take_out_hung(dirs: &mut Vec<PathBuf>, needed: Needed) -> Vec<PathBuf> {
    let has_store = |dir: &Path| {
        probe(dir);
        preload(dir);
        !new_store::lacks_identity(dir)
    };
    let answers = on_each(dirs, has_store, |answers| match needed {
        Needed::Any => answers.contains(&Some(true)),
        Needed::First => answers.first() == Some(&Some(true)),
    });
    let mut hung = Vec::new();
    for (dir, answer) in std::mem::take(dirs).into_iter().zip(answers) {
        if answer.is_some() {
            dirs.push(dir);
        } else {
            tracing::error!(dir = %dir.display(), error = HUNG, "going on without this directory");
            hung.push(dir);
        }
    }
    hung
}

/// Brings the small files of a data directory into the page cache. The decisions of a start compare them one directory
/// after the other, and would otherwise wait for each disk in turn.
fn preload(dir: &Path) {
    if new_store::lacks_identity(dir) {
        return;
    }
    for folder in [dir.to_path_buf(), dir.join(SHARDS), dir.join(METADATA)] {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        for entry in entries.take(PRELOADED_FILES) {
            let found = entry.metadata();
            if found
                .is_ok_and(|found| found.is_file() && (1..=PRELOADED_LEN).contains(&found.len()))
            {
                let _ = std::fs::read(entry.path());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_that_answer_stay_and_are_not_changed() {
        let home = tempfile::tempdir().unwrap();
        let mut dirs = vec![home.path().to_path_buf(), home.path().join("missing")];
        assert!(take_out_hung(&mut dirs, Needed::Any).is_empty());
        assert_eq!(dirs.len(), 2);
        assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
    }
}
