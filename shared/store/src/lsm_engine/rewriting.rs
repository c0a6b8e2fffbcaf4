//! Writes all tables of a tree again, without the values that were replaced or removed.
//!
//! Merges drop such values only where they happen to pass. A value in the last level can stay for
//! years, because nothing overlaps with its table.

use std::time::Duration;

use super::checkpoint;
use super::engine::Engine;
use super::tree_files::{FileName, TreeVersion};
use super::trees::Tree;
use crate::{OldFiles, StoreError};

/// How long old views may stay open before the attempt is given up, in steps of [`TICK`].
const TICKS: u32 = 3_000;
const TICK: Duration = Duration::from_millis(10);

impl Engine {
    /// Writes all tables of a tree again. Commits and reads go on during this time. Returns the old tables.
    pub(super) fn rewrite(&self, tree: &Tree) -> Result<OldFiles, StoreError> {
        self.wait_for_readers()?;
        self.save()?;
        let before: Vec<FileName> = TreeVersion::of(tree)
            .files()
            .map(|file| file.name())
            .collect();
        for usage in tree.blob_usage() {
            self.move_values(tree, &usage.file)?;
        }
        self.save()?;
        self.merge_all(tree)?;
        self.live_blob_files(tree)?;
        // The last checkpoint still keeps the old tables.
        self.save()?;
        let dir = self.home.join(&tree.name);
        let kept = checkpoint::kept_dir(&self.home, &tree.name);
        let places = |name: &FileName| [dir.join(name.in_tree()), kept.join(name.kept())];
        Ok(OldFiles(before.iter().flat_map(places).collect()))
    }

    /// Waits for the views that may still need replaced values.
    fn wait_for_readers(&self) -> Result<(), StoreError> {
        let now = self.readers.enter();
        self.readers.leave(now);
        for _ in 0..TICKS {
            if self.readers.oldest() >= now {
                return Ok(());
            }
            std::thread::sleep(TICK);
        }
        let why = "an old view is still open".to_owned();
        Err(StoreError::Inaccessible(why.into()))
    }
}
