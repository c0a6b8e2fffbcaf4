//! A target in a directory. It needs neither links nor locks.
//!
//! A [`Disk`] writes a probe when it is opened, and opens every file for writing. So only changes go through a `Disk`, and
//! a read-only medium can be read.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, DirEntry, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_store::access::is_damage;
use cairn_world::real::RealDisk;
use cairn_world::{Access, Disk, Entropy, OpenMode, lock};
use tokio::sync::Semaphore;

use super::{Files, Listed, Page};
use crate::error::Read;
use crate::names::{BACKUPS, DESCRIPTION, PARTIAL, TEMPORARY};
use crate::tasks::joined;
use crate::{ArchiveError, ErrorKind, Fault};

/// The reads that run at the same time. More would make a hard disk seek, and the allocator keeps buffers for each thread.
const READS: usize = 3;

#[derive(Debug)]
pub(crate) struct Directory {
    root: PathBuf,
    entropy: Arc<dyn Entropy>,
    reads: Semaphore,
    /// The file system on which the target was first seen.
    device: Arc<OnceLock<u64>>,
    /// Opened for the first change.
    changes: Arc<Mutex<Option<Arc<Changes>>>>,
}

/// Writes and removes files.
#[derive(Debug)]
struct Changes {
    disk: Box<dyn Disk>,
    /// The folders that are durable. None is created twice, so writes fail once the file system is unmounted.
    folders: Mutex<BTreeSet<String>>,
}

fn folder_of(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(folder, _)| folder)
}

impl Changes {
    fn new(disk: impl Disk) -> Self {
        Self {
            disk: Box::new(disk),
            folders: Mutex::default(),
        }
    }

    fn write(&self, name: &str, bytes: &[u8], unique: u64) -> io::Result<()> {
        for folder in [TEMPORARY, folder_of(name)] {
            if !lock(&self.folders).contains(folder) {
                self.disk.create_dir(folder)?;
                lock(&self.folders).insert(folder.to_owned());
            }
        }
        let partial = format!("{TEMPORARY}/{unique:016x}{PARTIAL}");
        let file = (self.disk).open(&partial, OpenMode::CreateNew, Access::Buffered)?;
        let written = file.write_at(bytes, 0).and_then(|()| file.sync());
        // Some network file systems do not rename an open file.
        drop(file);
        if let Err(error) = written.and_then(|()| self.disk.rename(&partial, name)) {
            drop(self.disk.remove(&partial));
            return Err(error);
        }
        self.disk.sync_dir(folder_of(name))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        match existing(self.disk.remove(name))? {
            Some(()) => self.disk.sync_dir(folder_of(name)),
            None => Ok(()),
        }
    }
}

fn existing<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    use io::ErrorKind::{NotADirectory, NotFound};
    match outcome {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        outcome => outcome.map(Some),
    }
}

fn failure(path: &Path, error: &io::Error) -> ArchiveError {
    use io::ErrorKind::{HostUnreachable, NetworkUnreachable, StaleNetworkFileHandle, TimedOut};
    let kind = match error.kind() {
        HostUnreachable | NetworkUnreachable | StaleNetworkFileHandle | TimedOut => {
            ErrorKind::Unavailable
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => ErrorKind::Full,
        _ => ErrorKind::Refused,
    };
    ArchiveError::new(kind, path.display(), error)
}

fn entries(folder: &Path) -> io::Result<impl Iterator<Item = io::Result<DirEntry>>> {
    Ok(existing(fs::read_dir(folder))?.into_iter().flatten())
}

/// Fails if the target was there and is gone. On an unmounted or disconnected file system, every file looks missing or damaged.
fn check_reachable(root: &Path, device: &OnceLock<u64>) -> Result<(), ArchiveError> {
    // Unlike `stat`, opening a file makes a network file system ask its server.
    let open = |name| File::open(root.join(name)).and_then(|_| root.metadata());
    match open(DESCRIPTION).or_else(|_| open(BACKUPS)) {
        Ok(found) if *device.get_or_init(|| found.dev()) == found.dev() => Ok(()),
        Err(_) if device.get().is_none() => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(failure(root, &error)),
        _ => {
            let why = "it is no longer reachable. Check that its disk or network share is mounted, and try again";
            Err(ArchiveError::new(
                ErrorKind::Unavailable,
                root.display(),
                why,
            ))
        }
    }
}

/// Lists the files of the folder itself, or those of its numbered folder `from`.
fn list(path: &Path, folder: &str, from: Option<String>) -> io::Result<Page> {
    let mut page = Page::default();
    for entry in entries(path)? {
        let name = entry?.file_name().into_string().ok();
        let is_numbered = |name: &String| name.len() == 2 && hex::decode(name).is_ok();
        if let Some(name) = name.filter(is_numbered)
            && from.as_ref().is_none_or(|from| *from < name)
            && page.next.as_ref().is_none_or(|next| name < *next)
        {
            page.next = Some(name);
        }
    }
    let (path, folder) = match from {
        Some(from) => (path.join(&from), format!("{folder}/{from}")),
        None => (path.to_owned(), folder.to_owned()),
    };
    for entry in entries(&path)? {
        let entry = entry?;
        let name = entry.file_name().into_string().ok();
        let Some(name) = name.filter(|name| !name.starts_with('.')) else {
            continue;
        };
        let (len, seconds) = match existing(fs::metadata(entry.path())) {
            Ok(Some(found)) if found.is_file() => (found.len(), found.mtime()),
            Ok(_) => continue,
            // One damaged inode must not hide the other files.
            Err(error) if is_damage(&error) => (0, 0),
            Err(error) => return Err(error),
        };
        page.files.push(Listed {
            name: format!("{folder}/{name}"),
            len,
            modified_ms: u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000),
            is_covered: false,
        });
    }
    Ok(page)
}

fn read(path: &Path, offset: u64, len: usize) -> io::Result<Result<BytesMut, Fault>> {
    let read = || {
        let file = File::open(path)?;
        let rest = file.metadata()?.len().saturating_sub(offset);
        let mut bytes = BytesMut::zeroed(usize::try_from(rest).map_or(len, |rest| rest.min(len)));
        file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    };
    match existing(read()) {
        Ok(found) => Ok(found.ok_or(Fault::Missing)),
        Err(error) if is_damage(&error) => Ok(Err(Fault::Damaged)),
        Err(error) => Err(error),
    }
}

impl Directory {
    pub(crate) fn new(root: &Path, entropy: Arc<dyn Entropy>) -> Self {
        Self {
            root: root.to_owned(),
            entropy,
            reads: Semaphore::new(READS),
            device: Arc::default(),
            changes: Arc::default(),
        }
    }

    /// Runs a blocking call for a path. Its outcome counts only if the target is reachable before and after.
    async fn call<T: Send + 'static>(
        &self,
        path: PathBuf,
        call: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let (root, device) = (self.root.clone(), Arc::clone(&self.device));
        let call = move || {
            check_reachable(&root, &device)?;
            let outcome = call(&path);
            check_reachable(&root, &device)?;
            outcome.map_err(|error| failure(&path, &error))
        };
        joined(tokio::task::spawn_blocking(call).await)?
    }

    async fn changes(&self) -> Result<Arc<Changes>, ArchiveError> {
        if let Some(changes) = lock(&self.changes).as_ref() {
            return Ok(Arc::clone(changes));
        }
        let disk = self
            .call(self.root.clone(), |root| RealDisk::open(root))
            .await?;
        let mut changes = lock(&self.changes);
        Ok(Arc::clone(
            changes.get_or_insert_with(|| Arc::new(Changes::new(disk))),
        ))
    }
}

#[boxed]
impl Files for Directory {
    async fn top(&self) -> Result<Vec<String>, ArchiveError> {
        self.call(self.root.clone(), |root| {
            if root.is_file() {
                return Err(io::ErrorKind::NotADirectory.into());
            }
            let name = |entry: DirEntry| entry.file_name().to_string_lossy().into_owned();
            entries(root)?
                .take(1_000)
                .map(|entry| entry.map(name))
                .collect()
        })
        .await
    }

    async fn list(&self, folder: &str, from: Option<String>) -> Result<Page, ArchiveError> {
        let (path, folder) = (self.root.join(folder), folder.to_owned());
        self.call(path, move |path| list(path, &folder, from)).await
    }

    async fn length(&self, name: &str) -> Result<Option<u64>, ArchiveError> {
        let found = self.call(self.root.join(name), |path| existing(fs::metadata(path)));
        Ok(found.await?.map(|found| found.len()))
    }

    async fn read(&self, name: &str, offset: u64, len: usize) -> Read<BytesMut> {
        let _turn = self.reads.acquire().await;
        self.call(self.root.join(name), move |path| read(path, offset, len))
            .await
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<(), ArchiveError> {
        let (changes, unique) = (self.changes().await?, self.entropy.next_u64());
        let (path, name) = (self.root.join(name), name.to_owned());
        self.call(path, move |_| changes.write(&name, &bytes, unique))
            .await
    }

    async fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        let changes = self.changes().await?;
        let (path, name) = (self.root.join(name), name.to_owned());
        self.call(path, move |_| changes.remove(&name)).await
    }

    /// The parent is not created, because it may be on a disk that is not mounted.
    async fn prepare(&self) -> Result<(), ArchiveError> {
        self.call(self.root.clone(), |root| {
            let Some(parent) = root.parent().filter(|_| !root.is_dir()) else {
                return Ok(());
            };
            if !parent.is_dir() {
                let why = "the parent directory does not exist. Mount its disk, or create it";
                return Err(io::Error::new(io::ErrorKind::NotFound, why));
            }
            DirBuilder::new().mode(0o700).create(root)?;
            File::open(parent)?.sync_all()
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use cairn_world::sim::SimDisk;

    use super::*;

    #[test]
    fn after_a_power_failure_a_file_is_complete_or_absent() {
        const NAME: &str = "packs/01/a";
        let content = vec![7; 20_000];
        for operation in 1.. {
            let disk = SimDisk::new(operation);
            disk.crash_at(operation);
            let written = Changes::new(disk.clone()).write(NAME, &content, 1);
            for seed in 0..8 {
                match disk.after_crash(seed).peek(NAME, 0, 20_000) {
                    Ok(found) => assert_eq!(found, content),
                    Err(error) => {
                        assert!(written.is_err(), "a written file is durable");
                        assert_eq!(error.kind(), io::ErrorKind::NotFound);
                    }
                }
            }
            if written.is_ok() {
                assert!(operation > 4);
                break;
            }
        }
    }

    #[test]
    fn a_full_disk_keeps_no_partial_file() {
        let disk = SimDisk::new(1);
        disk.set_capacity(8_192);
        assert!(
            Changes::new(disk.clone())
                .write("a", &[7; 20_000], 1)
                .is_err()
        );
        assert!(disk.list(TEMPORARY).unwrap().is_empty());
    }
}
