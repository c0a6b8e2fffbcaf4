//! Flushes and merges that can be repeated after a shortage.
//!
//! lsm-tree changes a tree only after all new files are durable, so an attempt that fails leaves the tree as it was. But it
//! also leaves its unfinished tables, which would keep a disk full until the store is opened again.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use cairn_world::{is_shortage, lock};
use lsm_tree::{AbstractTree, AnyTree, SeqNo, Table};

use super::files;
use super::tree_files::{BLOBS, TABLES};
use super::trees::{RUNS_MAX, Tree};
use crate::StoreError;

impl Tree {
    /// Writes the sealed buffers to tables. No other flush may run at the same time.
    pub(super) fn flush(&self, oldest: SeqNo) -> Result<(), StoreError> {
        let version = self.lsm.current_version().id();
        let first_table = self.lsm.next_table_id();
        let sealed_len = self.sealed_len.load(Ordering::Relaxed);
        let flushed = self.lsm.flush(&self.lsm.get_flush_lock(), oldest);
        if flushed.is_ok() {
            self.sealed_len.fetch_sub(sealed_len, Ordering::Relaxed);
        }
        let flushed = flushed.map(drop).map_err(StoreError::from);
        if flushed.as_ref().is_err_and(|error| is_shortage(error)) {
            self.remove_unfinished_blobs();
            let _merging = lock(&self.merging);
            // A second merge may have replaced new tables that views still read.
            if self.lsm.current_version().id() <= version + 1 {
                self.remove_unfinished(first_table, BTreeSet::new());
            }
        }
        self.note_blob_files();
        flushed
    }

    /// Only flushes write blob files.
    fn remove_unfinished_blobs(&self) {
        let first = self.next_blob_file.load(Ordering::Relaxed);
        let folder = self.lsm.tree_config().path.join(BLOBS);
        for file in files::list(&folder).unwrap_or_default() {
            let number = file
                .file_name()
                .and_then(|name| name.to_str()?.parse().ok());
            if number.is_some_and(|number: u64| number >= first) {
                // If this fails, the next start removes the file.
                let _ = files::remove(&file);
            }
        }
    }

    /// Carries out one merge.
    pub(super) fn merge_with(
        &self,
        merge: impl FnOnce(&AnyTree) -> lsm_tree::Result<()>,
    ) -> Result<(), StoreError> {
        let _merging = lock(&self.merging);
        let first_table = self.lsm.next_table_id();
        let merged = merge(&self.lsm).map_err(StoreError::from);
        let shortage = merged.clone().err().filter(|error| is_shortage(error));
        if shortage.is_some() {
            let _flushing = self.lsm.get_flush_lock();
            self.remove_unfinished(first_table, BTreeSet::new());
        }
        *lock(&self.merge_shortage) = shortage;
        merged
    }

    /// The shortage because of which so many runs wait for a merge that no flush may add another one.
    pub(super) fn stuck(&self) -> Option<StoreError> {
        let shortage = lock(&self.merge_shortage).clone();
        shortage.filter(|_| self.lsm.l0_run_count() >= RUNS_MAX)
    }

    /// Removes the tables from number `first` on that are neither `finished` nor part of the tree. No flush or merge may be
    /// in progress.
    pub(super) fn remove_unfinished(&self, first: u64, mut finished: BTreeSet<u64>) {
        finished.extend(self.lsm.current_version().iter_tables().map(Table::id));
        let tables = self.lsm.tree_config().path.join(TABLES);
        for table in (first..self.lsm.next_table_id()).filter(|table| !finished.contains(table)) {
            // The attempt may have ended before it created the file.
            let _ = files::remove(&tables.join(table.to_string()));
        }
    }
}
