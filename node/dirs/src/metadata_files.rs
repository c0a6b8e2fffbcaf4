//! The files in the metadata folder of one directory: the journal, the snapshots and the ordered stores.

mod table_reads;
mod worker_gate;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_metadata::raft::{
    FormerGeneration, RaftSettings, SET_ASIDE, StoreFactory, generation_number,
};
use cairn_metadata::{journal, mirror, snapshot};
use cairn_state::keyspace::KeyKind;
use cairn_state::keyspace::object::InlineKey;
use cairn_store::lsm_engine::FormerStore;
use cairn_store::{ImageSource, LsmSettings, LsmStore, OrderedStore, StoreError};
use cairn_world::ErrorMessage;

use crate::budget::ProcessBudget;
use crate::dir_probe;
use crate::layout::METADATA;
pub(crate) use table_reads::TableReads;

/// The folders that the mirror copies.
pub fn folders(settings: &RaftSettings) -> mirror::Folders {
    mirror::Folders {
        log: settings.journal.dir.clone(),
        snapshots: settings.snapshot_dir.clone(),
    }
}

fn names_in(folder: &Path) -> impl Iterator<Item = String> + use<> {
    let names = dir_probe::call(folder, |folder| {
        let entries = std::fs::read_dir(folder)?.flatten();
        Ok(entries.map(|entry| entry.file_name()).collect::<Vec<_>>())
    });
    let names = names.into_iter().flatten();
    names.filter_map(|name| name.into_string().ok())
}

/// Whether any of the directories has a journal of the metadata.
pub(crate) fn has_log(directories: &[PathBuf], settings: &RaftSettings) -> bool {
    let log = Path::new(METADATA).join(&settings.journal.dir);
    let has_files =
        |dir: &PathBuf| names_in(&dir.join(&log)).any(|name| journal::is_journal_file(&name));
    directories.iter().any(has_files)
}

/// Whether any of the directories has a journal, a snapshot or a store, or has set them aside.
pub fn has_metadata(directories: &[PathBuf], settings: &RaftSettings) -> bool {
    let has_state = |dir: &PathBuf| {
        let folder = dir.join(METADATA);
        let mut snapshots = names_in(&folder.join(&settings.snapshot_dir));
        snapshots.any(|name| snapshot::is_finished_file(&name))
            || !stores_in(&folder).is_empty()
            || folder.join(SET_ASIDE).is_dir()
    };
    has_log(directories, settings) || directories.iter().any(has_state)
}

/// The names of the ordered stores in a folder of the metadata.
pub fn stores_in(folder: &Path) -> Vec<String> {
    let stores = names_in(folder).filter(|name| generation_number(name).is_some());
    stores.collect()
}

/// Removes the ordered stores of a copy that is not read any more. They are rebuilt from the journal and the snapshots
/// if this copy is read again.
pub(crate) fn remove_stores(dir: &Path) {
    let folder = dir.join(METADATA);
    for path in stores_in(&folder).into_iter().map(|name| folder.join(name)) {
        if let Err(error) = remove_store(&path) {
            tracing::warn!(path = %path.display(), %error, "an old store could not be removed");
        }
    }
}

/// The ordered stores of a metadata replica, beside its journal.
#[derive(Debug)]
pub struct StoreGenerations {
    pub(crate) dir: PathBuf,
    pub(crate) budget: ProcessBudget,
    pub(crate) reads: Arc<TableReads>,
}

impl StoreGenerations {
    /// The stores in `dir`, for a command that works without a server.
    pub fn offline(dir: PathBuf) -> Self {
        let (budget, reads) = (ProcessBudget::offline(), Arc::default());
        Self { dir, budget, reads }
    }

    fn settings(&self) -> LsmSettings {
        LsmSettings {
            apart: Some(InlineKey::PREFIX),
            ..self.budget.metadata_store()
        }
    }
}

impl StoreFactory for StoreGenerations {
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let settings = self.settings();
        let open = move |path: &Path| Ok(LsmStore::open(path, settings));
        let store = dir_probe::call(&self.dir.join(name), open)
            .map_err(|hung| StoreError::Inaccessible(ErrorMessage::of(&hung)))??;
        Ok(self.reads.watch(store))
    }

    fn import(
        &self,
        name: &str,
        image: &dyn ImageSource,
        former: FormerGeneration<'_>,
    ) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let former = FormerStore {
            path: &self.dir.join(former.name),
            is_trusted: former.is_trusted,
        };
        let store = LsmStore::import(&self.dir.join(name), self.settings(), image, former)?;
        Ok(self.reads.watch(store))
    }

    fn existing(&self) -> Vec<String> {
        stores_in(&self.dir)
    }

    fn existing_in(&self, folder: &str) -> Vec<String> {
        stores_in(&self.dir.join(folder))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), StoreError> {
        let (from, to) = (self.dir.join(from), self.dir.join(to));
        if !from.exists() {
            return Ok(());
        }
        remove_store(&to)?;
        // The caller syncs both folders.
        std::fs::rename(&from, &to)
            .map_err(|error| cairn_store::access::named(&from, &error).into())
    }

    fn is_closed(&self, name: &str) -> bool {
        LsmStore::is_closed(&self.dir.join(name))
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        remove_store(&self.dir.join(name))
    }

    fn row_cache_len(&self) -> usize {
        self.budget.metadata_cache()
    }
}

pub(crate) fn remove_store(path: &Path) -> Result<(), StoreError> {
    match dir_probe::call(path, |path| std::fs::remove_dir_all(path)) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            // The path tells the caller whether a permission is missing, which must not count as a damaged store.
            Err(cairn_store::access::named(path, &error).into())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_stores_of_a_copy_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join(METADATA);
        let kept = ["gen-1.saved", "gen-x", "journal", "snapshots"];
        for name in kept.into_iter().chain(["gen-1", "gen-12"]) {
            std::fs::create_dir_all(folder.join(name).join("tables")).unwrap();
        }
        remove_stores(dir.path());
        let mut left: Vec<String> = names_in(&folder).collect();
        left.sort();
        assert_eq!(left, kept);
    }
}
