//! The temporary files of an export, and the ordered stores among them.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use cairn_dirs::metadata_files::stores_in;
use cairn_host::Fatal;
use cairn_metadata::raft::{FormerGeneration, StoreFactory};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::object::InlineKey;
use cairn_store::lsm_engine::{FormerStore, link_store};
use cairn_store::{ImageSource, LsmSettings, LsmStore, OrderedStore, StoreError};
use cairn_world::{Space, is_shortage, lock};

use super::folder::unwritable;

/// The settings of the index of a disk, and of the store of scanned records.
pub(crate) const SMALL_STORE: LsmSettings = LsmSettings {
    cache_bytes: 2 << 20,
    write_buffer_bytes: 2 << 20,
    open_tables: 32,
    apart: None,
    merge_threads: 1,
};

/// The settings of the store of the metadata.
pub(crate) const METADATA_STORE: LsmSettings = LsmSettings {
    cache_bytes: 8 << 20,
    open_tables: 256,
    apart: Some(InlineKey::PREFIX),
    ..SMALL_STORE
};

/// A directory for temporary files. Its owner removes it.
#[derive(Clone, Debug)]
pub(crate) struct Scratch {
    dir: Arc<Path>,
    next: Arc<AtomicU64>,
}

impl Scratch {
    /// Checks that the file system has the links that ordered stores need.
    pub(crate) fn new(dir: PathBuf) -> Result<Self, Fatal> {
        let scratch = Self {
            dir: dir.into(),
            next: Arc::default(),
        };
        let link = scratch.unused_path();
        let linked = symlink(".", &link).and_then(|()| fs::hard_link(&link, scratch.unused_path()));
        match linked {
            Ok(()) => Ok(scratch),
            Err(error) if is_shortage(&error) => Err(scratch.failure(&error)),
            Err(error) => {
                let why = format!(
                    "the temporary indexes need links, which this file system refuses: {error}. Add `--scratch-dir /var/tmp/cairn-export` to the command"
                );
                Err(Fatal::new(scratch.dir.display(), why))
            }
        }
    }

    /// The error for temporary files that cannot be written.
    pub(crate) fn failure(&self, error: &(dyn std::error::Error + 'static)) -> Fatal {
        unwritable(&self.dir, error)
    }

    pub(crate) fn unused_path(&self) -> PathBuf {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.dir.join(format!("scratch-{number}"))
    }

    /// A file whose space is freed when it is closed.
    pub(crate) fn nameless_file(&self) -> io::Result<File> {
        let path = self.unused_path();
        let file = File::create_new(&path)?;
        fs::remove_file(&path)?;
        Ok(file)
    }

    pub(crate) fn space(&self) -> io::Result<Space> {
        let found = rustix::fs::statvfs(&*self.dir)?;
        Ok(Space {
            total: found.f_blocks.saturating_mul(found.f_frsize),
            free: found.f_bavail.saturating_mul(found.f_frsize),
        })
    }

    /// Opens the store in the directory `source` without changing it. Its tables are not verified.
    pub(crate) fn open_store(
        &self,
        source: &Path,
        settings: LsmSettings,
    ) -> Result<LsmStore, StoreError> {
        let path = self.unused_path();
        link_store(source, &path)?;
        LsmStore::open(path, settings)
    }
}

/// Reads all tables. A damaged filter or index in a table can hide a row without an error.
pub(crate) fn verify_tables(store: &dyn OrderedStore) -> Result<(), StoreError> {
    Ok(store.tables().iter().try_for_each(|table| table.verify())?)
}

/// The stores of one voter, in a temporary directory.
pub(crate) struct ScratchStores {
    /// The metadata directory whose stores are there at first.
    source: Option<PathBuf>,
    dir: PathBuf,
    /// The names that no longer mean a store of the source.
    used: Mutex<BTreeSet<String>>,
}

impl ScratchStores {
    pub(crate) fn over(source: Option<PathBuf>, scratch: &Scratch) -> Arc<dyn StoreFactory> {
        Arc::new(Self {
            source,
            dir: scratch.unused_path(),
            used: Mutex::default(),
        })
    }
}

impl StoreFactory for ScratchStores {
    /// A store with a damaged table is refused. So the caller rebuilds it, and never repairs a table of the source in
    /// place.
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let path = self.dir.join(name);
        if lock(&self.used).insert(name.to_owned())
            && let Some(source) = &self.source
        {
            link_store(&source.join(name), &path)?;
        }
        let store = LsmStore::open(path, METADATA_STORE)?;
        verify_tables(&store)?;
        Ok(Arc::new(store))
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
        let store = LsmStore::import(&self.dir.join(name), METADATA_STORE, image, former)?;
        Ok(Arc::new(store))
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        lock(&self.used).insert(name.to_owned());
        match fs::remove_dir_all(self.dir.join(name)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    fn existing(&self) -> Vec<String> {
        let mut names = self.source.as_deref().map(stores_in).unwrap_or_default();
        names.retain(|name| !lock(&self.used).contains(name));
        names.extend(stores_in(&self.dir));
        names
    }

    fn row_cache_len(&self) -> usize {
        1 << 20
    }
}
