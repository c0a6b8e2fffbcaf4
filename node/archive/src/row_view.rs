//! The rows of a backup as an ordered view that reads only the pieces that it needs.
//!
//! The lists tell the kind of each piece, but not its keys. So a lookup is a binary search over the pieces of one kind.

use std::ops::{Bound, Range, RangeBounds as _};
use std::sync::{Arc, Mutex, OnceLock, mpsc};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_store::{Scan, StoreError, View};
use cairn_world::{WeightedCache, lock};
use tokio::runtime::Handle;

use crate::cache::read_cache;
use crate::context::Copies;
use crate::names::PieceId;
use crate::row_reader::{read_list, read_rows};
use crate::{ArchiveError, Backup, ErrorKind, Row, tuning};

#[derive(Debug)]
struct Piece {
    kind: u8,
    /// An error stands for the pieces of an unreadable list.
    id: Result<PieceId, ArchiveError>,
    first_key: OnceLock<Vec<u8>>,
}

/// The pieces of a backup's rows, which all of its views share.
#[derive(Debug)]
pub struct RowPieces {
    backup: Backup,
    pieces: Vec<Piece>,
    cache: WeightedCache<usize, Arc<[Row]>>,
    runtime: Handle,
}

impl RowPieces {
    /// Reads the lists of a backup.
    ///
    /// # Errors
    /// The target cannot be read.
    #[boxed]
    pub async fn load(backup: &Backup) -> Result<Arc<Self>, ArchiveError> {
        let mut pieces: Vec<Piece> = Vec::new();
        let piece = |kind, id| Piece {
            kind,
            id,
            first_key: OnceLock::new(),
        };
        for list in &backup.manifest.lists {
            match read_list(&backup.context, *list, Copies::AsNeeded).await {
                Ok(listed) => {
                    for (kind, id) in listed {
                        // An unreadable list before this one cannot have had later kinds.
                        while pieces.pop_if(|last| last.kind > kind).is_some() {}
                        pieces.push(piece(kind, Ok(id)));
                    }
                }
                Err(error) if error.kind() == ErrorKind::Damaged => {
                    backup.note_lost_rows().await?;
                    let kinds = pieces.last().map_or(0, |last| last.kind)..=u8::MAX;
                    pieces.extend(kinds.map(|kind| piece(kind, Err(error.clone()))));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Arc::new(Self {
            backup: backup.clone(),
            pieces,
            cache: read_cache(),
            runtime: Handle::current(),
        }))
    }

    /// Returns a view without errors.
    #[must_use]
    pub fn view(self: &Arc<Self>) -> RowView {
        RowView {
            shared: Arc::clone(self),
            errors: Mutex::default(),
        }
    }

    fn read(&self, at: usize) -> Result<Arc<[Row]>, ArchiveError> {
        let cached = self.cache.get(&at);
        let (None, Some(piece)) = (&cached, self.pieces.get(at)) else {
            return Ok(cached.unwrap_or_default());
        };
        let (id, backup, (sender, receiver)) =
            (piece.id.clone()?, self.backup.clone(), mpsc::channel());
        // The caller may be inside `block_on` already, so a task does the reading.
        self.runtime.spawn(async move {
            let rows = match read_rows(&backup.context, id, Copies::AsNeeded).await {
                Err(error) if error.kind() == ErrorKind::Damaged => {
                    backup.note_lost_rows().await.and(Err(error))
                }
                rows => rows,
            };
            sender.send(rows).ok();
        });
        let stopping = |_| {
            self.backup
                .context
                .error(ErrorKind::Unavailable, "the process is stopping")
        };
        let rows: Arc<[Row]> = receiver.recv().map_err(stopping)??.into();
        if let Some((key, _)) = rows.first() {
            piece.first_key.get_or_init(|| key.to_vec());
        }
        let len = rows
            .iter()
            .map(|(key, value)| size_of::<Row>() + key.len() + value.len());
        self.cache.insert(at, Arc::clone(&rows), len.sum());
        Ok(rows)
    }

    /// Returns the first readable piece in a range, with its first key.
    fn probe(&self, range: Range<usize>) -> Result<Option<(usize, &[u8])>, ArchiveError> {
        for (at, piece) in range
            .clone()
            .zip(self.pieces.get(range).unwrap_or_default())
        {
            if piece.first_key.get().is_none()
                && let Err(error) = self.read(at)
                && error.kind() != ErrorKind::Damaged
            {
                return Err(error);
            }
            if let Some(key) = piece.first_key.get() {
                return Ok(Some((at, key)));
            }
        }
        Ok(None)
    }

    /// Returns the pieces that may hold the place of a key. There are several only if some are unreadable.
    fn around(&self, key: &[u8]) -> Result<Range<usize>, ArchiveError> {
        let kind = key.first().copied();
        let mut start = self.pieces.partition_point(|piece| Some(piece.kind) < kind);
        let mut end = self
            .pieces
            .partition_point(|piece| Some(piece.kind) <= kind);
        let mut unknown = start..end;
        while !unknown.is_empty() {
            let middle = unknown.start.midpoint(unknown.end);
            match self.probe(middle..unknown.end)? {
                Some((at, first)) if first <= key => (start, unknown.start) = (at, at + 1),
                Some((at, _)) => (end, unknown.end) = (at, middle),
                None => unknown.end = middle,
            }
        }
        if end > start + 1
            && let Ok(rows) = self.read(start)
            && rows.last().is_some_and(|(last, _)| key <= last.as_ref())
        {
            end = start + 1;
        }
        Ok(start..end)
    }

    fn between(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Result<Range<usize>, ArchiveError> {
        let around = |bound: Bound<&[u8]>| match bound {
            Bound::Included(key) | Bound::Excluded(key) => self.around(key),
            Bound::Unbounded => Ok(0..self.pieces.len()),
        };
        Ok(around(from)?.start..around(to)?.end)
    }
}

/// A view of a backup's rows. Its calls block.
///
/// It leaves out the rows that it cannot read, so that a scan continues behind damage. **What it returns is complete only
/// if it has no [`RowView::errors`].**
#[derive(Debug)]
pub struct RowView {
    shared: Arc<RowPieces>,
    errors: Mutex<Vec<ArchiveError>>,
}

impl RowView {
    /// Why rows were left out. After an error other than `Damaged`, the view reads nothing more.
    #[must_use]
    pub fn errors(&self) -> Vec<ArchiveError> {
        lock(&self.errors).clone()
    }

    fn attempt<T: Default>(&self, read: impl FnOnce() -> Result<T, ArchiveError>) -> T {
        let is_final = |error: &ArchiveError| error.kind() != ErrorKind::Damaged;
        if lock(&self.errors).iter().any(is_final) {
            return T::default();
        }
        read().unwrap_or_else(|error| {
            let mut errors = lock(&self.errors);
            if is_final(&error) || errors.len() < tuning::NAMED_FILES && !errors.contains(&error) {
                errors.push(error);
            }
            T::default()
        })
    }

    fn rows<'v>(
        &'v self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = Row> + Send + use<'v> {
        let pieces = self.attempt(|| self.shared.between(from, to));
        let from = (from.map(Bytes::copy_from_slice), Bound::<Bytes>::Unbounded);
        let to = (Bound::<Bytes>::Unbounded, to.map(Bytes::copy_from_slice));
        pieces.flat_map(move |at| {
            let rows = self.attempt(|| self.shared.read(at));
            let start = rows.partition_point(|(key, _)| !from.contains(key));
            let end = rows.partition_point(|(key, _)| to.contains(key));
            (start..end).filter_map(move |at| rows.get(at).cloned())
        })
    }
}

impl View for RowView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let only = Bound::Included(key);
        Ok(self.rows(only, only).next().map(|(_, value)| value))
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        Box::new(self.rows(from, to).map(Ok))
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        Box::new(self.rows(from, to).rev().map(Ok))
    }
}
