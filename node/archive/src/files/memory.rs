//! A target in memory, which can fail at any operation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_world::lock;

use super::{Files, Listed, Page};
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

    fn change(&self) -> Result<MutexGuard<'_, State>, ArchiveError> {
        let mut state = self.state();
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
        let state = self.state();
        let first = state.files.keys().filter_map(|name| name.split('/').next());
        let first: BTreeSet<&str> = first.collect();
        Ok(first.into_iter().map(str::to_owned).collect())
    }

    async fn list(&self, folder: &str, from: Option<String>) -> Result<Page, ArchiveError> {
        let (mut state, start) = (self.state(), format!("{folder}/"));
        if state.hides_packs && folder == "packs" {
            state.pack_listings += u64::from(from.is_none());
            if !matches!(state.pack_listings, 1 | 6) {
                return Ok(Page::default());
            }
        }
        let rest = state.files.range(from.unwrap_or_else(|| start.clone())..);
        let mut rest = rest.take_while(|(name, _)| name.starts_with(&start));
        let files = rest
            .by_ref()
            .take(PAGE_LEN)
            .map(|(name, (bytes, change))| Listed {
                name: name.clone(),
                len: bytes.len() as u64,
                modified_ms: *change,
            });
        let files = files.collect();
        let next = rest.next().map(|(name, _)| name.clone());
        Ok(Page { files, next })
    }

    async fn length(&self, name: &str) -> Result<Option<u64>, ArchiveError> {
        Ok(self
            .state()
            .files
            .get(name)
            .map(|(bytes, _)| bytes.len() as u64))
    }

    async fn read(&self, name: &str, offset: u64, len: usize) -> Read<BytesMut> {
        let state = self.state();
        if state.is_offline {
            return Err(failure(ErrorKind::Unavailable));
        }
        let Some((bytes, _)) = state.files.get(name) else {
            return Ok(Err(Fault::Missing));
        };
        let range = offset..offset + len as u64;
        let is_hit = |(file, at): &(String, u64)| file == name && range.contains(at);
        if state.bad_sector.as_ref().is_some_and(is_hit) {
            return Ok(Err(Fault::Damaged));
        }
        let rest = bytes.get(offset as usize..).unwrap_or_default();
        Ok(Ok(rest.get(..len).unwrap_or(rest).into()))
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<(), ArchiveError> {
        let mut state = self.change()?;
        if let Some(capacity) = state.capacity {
            let used: usize = state.files.values().map(|(file, _)| file.len()).sum();
            if (used + bytes.len()) as u64 > capacity {
                return Err(failure(ErrorKind::Full));
            }
        }
        let change = state.changes;
        state.files.insert(name.to_owned(), (bytes, change));
        Ok(())
    }

    async fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        let mut state = self.change()?;
        if state.denies_removal {
            return Err(failure(ErrorKind::Refused));
        }
        state.files.remove(name);
        Ok(())
    }
}
