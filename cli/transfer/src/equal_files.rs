//! Remembers which files had the content of which ETags, so that the next run need not read them.
//!
//! The record is a sequence of hashes. A lost, shortened or damaged one only makes the next run compare again.

use std::collections::BTreeSet;
use std::fs::{DirBuilder, File, Metadata};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use cairn_digest::Sha256;
use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};

use crate::ObjectName;
use crate::store::sha256;

/// Two writes within this time can give a file the same time stamps. File systems with whole seconds have the longer one.
const TICK_MILLIS: i64 = 20;
const COARSE_TICK_MILLIS: i64 = 2_000;

/// The types of tmpfs, ramfs and hugetlbfs. They write no page back, so a mapped file can change without new time stamps.
const MEMORY_FILE_SYSTEMS: [u32; 3] = [0x0102_1994, 0x8584_58f6, 0x9584_58f6];

/// The fact that a file in a certain state has the content of an ETag.
pub(crate) struct EqualFile {
    hash: [u8; 32],
    /// From this time on, each write changes the state of the file.
    settled_millis: i64,
}

impl EqualFile {
    pub(crate) fn new(file: &Metadata, etag: &str) -> Self {
        let mut hash = Sha256::new();
        // Facts that were recorded without a flush can be wrong, and must not match.
        hash.update("flushed");
        for number in [file.dev(), file.ino(), file.len()] {
            hash.update(number.to_be_bytes());
        }
        // A program can set the time of modification back, but not that of the last change.
        for number in [
            file.mtime(),
            file.mtime_nsec(),
            file.ctime(),
            file.ctime_nsec(),
        ] {
            hash.update(number.to_be_bytes());
        }
        hash.update(etag);
        let tick = if file.ctime_nsec() == 0 {
            COARSE_TICK_MILLIS
        } else {
            TICK_MILLIS
        };
        Self {
            hash: hash.finish(),
            settled_millis: file
                .mtime()
                .saturating_mul(1_000)
                .saturating_add(file.mtime_nsec() / 1_000_000 + tick),
        }
    }
}

/// The record of one folder and one prefix.
pub(crate) struct EqualFiles {
    path: Option<PathBuf>,
    began_millis: i64,
    earlier: BTreeSet<[u8; 32]>,
    current: Mutex<BTreeSet<[u8; 32]>>,
}

impl EqualFiles {
    pub(crate) fn load(cache: Option<&Path>, folder: &Path, prefix: &ObjectName) -> Self {
        let folder: PathBuf = std::path::absolute(folder)
            .unwrap_or_default()
            .components()
            .collect();
        let name = sha256(format!("{}\0{prefix}", folder.display()).as_bytes());
        let path = cache.map(|cache| cache.join(name));
        let bytes = path
            .as_ref()
            .and_then(|path| std::fs::read(path).ok())
            .unwrap_or_default();
        Self {
            path,
            began_millis: RealClock::new().wall() as i64,
            earlier: bytes.as_chunks().0.iter().copied().collect(),
            current: Mutex::default(),
        }
    }

    pub(crate) fn contains(&self, file: &EqualFile) -> bool {
        self.earlier.contains(&file.hash)
    }

    /// Writes back the dirty pages of a file before it is read for the record. A write through a memory mapping updates the
    /// time stamps only if its page was clean, so a later change would otherwise go unnoticed.
    pub(crate) fn flush(&self, path: &Path) {
        // Opening a pipe would wait for a writer. The transfer reports a file that cannot be read, and a file system
        // without `fdatasync` is read-only.
        if self.path.is_some() && path.is_file() {
            drop(File::open(path).and_then(|file| file.sync_data()));
        }
    }

    /// Records a fact about the file at `path`, if every later change of the file will show in its state.
    pub(crate) fn insert(&self, file: &EqualFile, path: &Path) {
        let is_in_memory = || {
            let found = rustix::fs::statfs(path);
            found.is_ok_and(|found| MEMORY_FILE_SYSTEMS.contains(&(found.f_type as u32)))
        };
        if file.settled_millis <= self.began_millis && (self.contains(file) || !is_in_memory()) {
            lock(&self.current).insert(file.hash);
        }
    }

    pub(crate) fn save(&self) -> std::io::Result<()> {
        let current = lock(&self.current);
        if let Some(path) = &self.path
            && let Some(cache) = path.parent()
            && *current != self.earlier
        {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(cache)?;
            std::fs::write(path, current.iter().flatten().copied().collect::<Vec<_>>())?;
        }
        Ok(())
    }
}
