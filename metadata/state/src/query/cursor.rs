//! Reads rows in order, and passes over many of them with a single seek.

use std::iter::Peekable;
use std::ops::Bound;

use cairn_store::{Row, Scan, View, prefix_end};

use super::is_empty;
use super::listing::{PASSED_OVER, past};
use crate::apply::ApplyError;
use crate::keyspace::KeyKind;

/// The rows whose keys have the same start, in order.
///
/// No row is read before it is needed. The store keeps replaced values for a while, and reads all of them
/// with a row. A key that is written again and again can have tens of thousands.
pub(super) struct Cursor<'a> {
    view: &'a dyn View,
    end: Bound<Vec<u8>>,
    rows: Peekable<Scan<'a>>,
    /// The number of rows that were read. A seek counts as [`PASSED_OVER`] rows.
    pub(super) read: u32,
}

impl<'a> Cursor<'a> {
    /// The rows from `from` on whose keys begin with `within`.
    pub(super) fn open(view: &'a dyn View, from: &Bound<Vec<u8>>, within: &[u8]) -> Self {
        let end = prefix_end(within);
        Self {
            rows: scan(view, from, &end),
            view,
            end,
            read: PASSED_OVER,
        }
    }

    /// The next row, which stays the next one.
    pub(super) fn peek(&mut self) -> Result<Option<&Row>, ApplyError> {
        match self.rows.peek() {
            Some(Ok(row)) => Ok(Some(row)),
            Some(Err(error)) => Err(error.clone().into()),
            None => Ok(None),
        }
    }

    /// The key of the next row.
    pub(super) fn peek_key<K: KeyKind>(&mut self) -> Result<Option<K>, ApplyError> {
        let key = self.peek()?.map(|(key, _)| K::decode(key));
        Ok(key.transpose()?)
    }

    /// Moves past the next row and returns it.
    pub(super) fn take(&mut self) -> Result<Option<Row>, ApplyError> {
        self.read = self.read.saturating_add(1);
        Ok(self.rows.next().transpose()?)
    }

    /// Like [`Cursor::take`], and decodes the row.
    pub(super) fn take_decoded<K: KeyKind>(&mut self) -> Result<Option<(K, K::Row)>, ApplyError> {
        match self.take()? {
            Some((key, value)) => Ok(Some((K::decode(&key)?, K::decode_row(&value)?))),
            None => Ok(None),
        }
    }

    /// Like [`Cursor::take`], if the key of the next row begins with `start`.
    pub(super) fn take_of(&mut self, start: &[u8]) -> Result<Option<Row>, ApplyError> {
        if self.is_at(start)? {
            self.take()
        } else {
            Ok(None)
        }
    }

    /// Whether the key of the next row begins with `start`.
    fn is_at(&mut self, start: &[u8]) -> Result<bool, ApplyError> {
        Ok(self.peek()?.is_some_and(|(key, _)| key.starts_with(start)))
    }

    /// Moves past all rows with keys that begin with `start`.
    pub(super) fn pass(&mut self, start: &[u8]) -> Result<(), ApplyError> {
        for _ in 0..PASSED_OVER {
            if self.take_of(start)?.is_none() {
                return Ok(());
            }
        }
        if self.is_at(start)? {
            self.rows = scan(self.view, &past(start), &self.end);
            self.read = self.read.saturating_add(PASSED_OVER);
        }
        Ok(())
    }
}

fn scan<'a>(view: &'a dyn View, from: &Bound<Vec<u8>>, end: &Bound<Vec<u8>>) -> Peekable<Scan<'a>> {
    let from = from.as_ref().map(Vec::as_slice);
    let rows: Scan<'a> = if is_empty(&from, end) {
        Box::new(std::iter::empty())
    } else {
        view.scan(from, end.as_ref().map(Vec::as_slice))
    };
    rows.peekable()
}
