//! A target in memory, which can fail at any operation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_world::lock;

use super::{Files, Listed, ObjectLock, Page};
use crate::error::Read;
use crate::{ArchiveError, ErrorKind, Fault};

const PAGE_LEN: usize = 40;

#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    /// The content of each file, and the number of the change that has written it.
    pub(crate) files: BTreeMap<String, (Bytes, u64)>,
    pub(crate) changes: u64,
    /// The number of the first change that fails, together with all later changes.
    pub(crate) crash_at: Option<u64>,
    /// A byte that no read can return.
    pub(crate) bad_sector: Option<(String, u64)>,
    /// Whether each listing of packs, except for the first and the sixth one, is empty.
    pub(crate) hides_packs: bool,
    pack_listings: u64,
    pub(crate) is_offline: bool,
    /// The length of all files above which writes fail.
    pub(crate) capacity: Option<u64>,
    pub(crate) denies_removal: bool,
    pub(crate) denies_replacement: bool,
    pub(crate) has_object_lock: bool,
    /// The time with which locks are compared.
    pub(crate) now_ms: u64,
    /// When the lock of each file ends.
    pub(crate) locks: BTreeMap<String, u64>,
    pub(crate) lock_requests: u64,
    /// The noncurrent versions of each file, the oldest first.
    pub(crate) covered: BTreeMap<String, Vec<Bytes>>,
}

impl State {
    /// Puts a new version or a delete marker on a file.
    pub(crate) fn cover(&mut self, name: &str, version: Option<Bytes>) {
        if let Some((old, _)) = self.files.remove(name).filter(|_| self.has_object_lock) {
            self.covered.entry(name.to_owned()).or_default().push(old);
        }
        if let Some(bytes) = version {
            self.files.insert(name.to_owned(), (bytes, self.changes));
        }
    }

    pub(crate) fn is_locked(&self, name: &str) -> bool {
        self.locks
            .get(name)
            .is_some_and(|until| *until > self.now_ms)
    }

    fn listed(&self, name: &str) -> Listed {
        let (current, covered) = (self.files.get(name), self.covered.get(name));
        Listed {
            name: name.to_owned(),
            len: covered.map_or_else(|| self.files[name].0.len(), |old| old[0].len()) as u64,
            modified_ms: current.map_or(self.changes, |(_, change)| *change),
            is_covered: covered.is_some(),
        }
    }
}

fn slice(bytes: &[u8], offset: u64, len: usize) -> BytesMut {
    let rest = bytes.get(offset as usize..).unwrap_or_default();
    rest.get(..len).unwrap_or(rest).into()
}

#[derive(Debug, Default)]
pub(crate) struct Memory(Mutex<State>);

fn failure(kind: ErrorKind) -> ArchiveError {
    ArchiveError::new(kind, "memory", "a planned failure")
}

impl Memory {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }

    pub(crate) fn copy(&self) -> Arc<Self> {
        Arc::new(Self(Mutex::new(self.state().clone())))
    }

    fn online(&self) -> Result<MutexGuard<'_, State>, ArchiveError> {
        let state = self.state();
        if state.is_offline {
            return Err(failure(ErrorKind::Unavailable));
        }
        Ok(state)
    }

    fn change(&self) -> Result<MutexGuard<'_, State>, ArchiveError> {
        let mut state = self.online()?;
        state.changes += 1;
        if state.crash_at.is_some_and(|at| state.changes >= at) {
            return Err(failure(ErrorKind::Unavailable));
        }
        Ok(state)
    }
}

#[boxed]
impl Files for Memory {
    async fn top(&self) -> Result<Vec<String>, ArchiveError> {
        let state = self.online()?;
        let first = state.files.keys().filter_map(|name| name.split('/').next());
        let first: BTreeSet<&str> = first.collect();
        Ok(first.into_iter().map(str::to_owned).collect())
    }

    async fn list(&self, folder: &str, from: Option<String>) -> Result<Page, ArchiveError> {
        let (mut state, start) = (self.online()?, format!("{folder}/"));
        if state.hides_packs && folder == "packs" {
            state.pack_listings += u64::from(from.is_none());
            if !matches!(state.pack_listings, 1 | 6) {
                return Ok(Page::default());
            }
        }
        let from = from.unwrap_or_else(|| start.clone());
        let current = state.files.range(from.clone()..).map(|(name, _)| name);
        let covered = state.covered.range(from..).map(|(name, _)| name);
        let names: BTreeSet<_> = current.take(PAGE_LEN + 1).chain(covered).collect();
        let mut rest = names
            .into_iter()
            .take_while(|name| name.starts_with(&start));
        let files = rest
            .by_ref()
            .take(PAGE_LEN)
            .map(|name| state.listed(name))
            .collect();
        let next = rest.next().cloned();
        Ok(Page { files, next })
    }

    async fn length(&self, name: &str) -> Result<Option<u64>, ArchiveError> {
        Ok(self
            .online()?
            .files
            .get(name)
            .map(|(bytes, _)| bytes.len() as u64))
    }

    async fn read(&self, name: &str, offset: u64, len: usize) -> Read<BytesMut> {
        let state = self.online()?;
        let Some((bytes, _)) = state.files.get(name) else {
            return Ok(Err(Fault::Missing));
        };
        let range = offset..offset + len as u64;
        let is_hit = |(file, at): &(String, u64)| file == name && range.contains(at);
        if state.bad_sector.as_ref().is_some_and(is_hit) {
            return Ok(Err(Fault::Damaged));
        }
        Ok(Ok(slice(bytes, offset, len)))
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<(), ArchiveError> {
        let mut state = self.change()?;
        if let Some((stored, _)) = state.files.get(name).filter(|_| state.denies_replacement) {
            return (*stored == bytes)
                .then_some(())
                .ok_or_else(|| failure(ErrorKind::Refused));
        }
        if let Some(capacity) = state.capacity {
            let used: usize = state.files.values().map(|(file, _)| file.len()).sum();
            if (used + bytes.len()) as u64 > capacity {
                return Err(failure(ErrorKind::Full));
            }
        }
        state.cover(name, Some(bytes));
        Ok(())
    }

    async fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        let mut state = self.change()?;
        if (state.denies_removal && state.files.contains_key(name)) || state.is_locked(name) {
            return Err(failure(ErrorKind::Refused));
        }
        state.files.remove(name);
        state.covered.remove(name);
        state.locks.remove(name);
        Ok(())
    }

    fn object_lock(&self) -> Option<&dyn ObjectLock> {
        self.state()
            .has_object_lock
            .then_some(self as &dyn ObjectLock)
    }
}

#[boxed]
impl ObjectLock for Memory {
    async fn versions(&self, name: &str) -> Result<Vec<String>, ArchiveError> {
        let count = self.online()?.covered.get(name).map_or(0, Vec::len);
        Ok((0..count).map(|at| at.to_string()).collect())
    }

    async fn read_version(
        &self,
        name: &str,
        version: &str,
        offset: u64,
        len: usize,
    ) -> Read<BytesMut> {
        let (state, at) = (self.online()?, version.parse::<usize>().unwrap());
        let bytes = state.covered.get(name).and_then(|old| old.get(at));
        Ok(bytes
            .map(|bytes| slice(bytes, offset, len))
            .ok_or(Fault::Missing))
    }

    async fn locked_until_ms(&self, name: &str) -> Result<u64, ArchiveError> {
        Ok(self.online()?.locks.get(name).copied().unwrap_or(0))
    }

    async fn extend(&self, file: &Listed, until_ms: u64) -> Result<(), ArchiveError> {
        let mut state = self.change()?;
        state.lock_requests += 1;
        let end = state.locks.entry(file.name.clone()).or_default();
        *end = until_ms.max(*end);
        Ok(())
    }
}
