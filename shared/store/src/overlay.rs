//! Shows a batch on top of a view, as if the batch had been committed.

use std::cmp::Ordering;
use std::ops::Bound;

use bytes::Bytes;

use crate::{Batch, Change, Scan, StoreError, View, bounds};

/// A view with the changes of a batch. The view may already have these changes.
#[derive(Clone, Copy)]
pub struct BatchOverlay<'a> {
    view: &'a dyn View,
    batch: &'a Batch,
}

impl<'a> BatchOverlay<'a> {
    /// Puts `batch` on top of `view`.
    #[must_use]
    pub fn new(view: &'a dyn View, batch: &'a Batch) -> Self {
        Self { view, batch }
    }

    fn changes(
        self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = (&'a Vec<u8>, &'a Change)> + use<'a> {
        let changes = bounds::span(from, to).map(|span| self.batch.changes.range(span));
        changes.into_iter().flatten()
    }
}

impl View for BatchOverlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.batch.changes.get(key) {
            Some(Change::Put(value)) => Ok(Some(value.clone())),
            Some(Change::Delete) => Ok(None),
            None => self.view.get(key),
        }
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let changes = self.changes(from, to);
        merged(self.view.scan(from, to), changes, Ord::cmp)
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let changes = self.changes(from, to).rev();
        merged(self.view.scan_back(from, to), changes, |a, b| b.cmp(a))
    }
}

/// Merges rows and changes, which are both sorted by `order`. A change replaces the row with its key.
fn merged<'a>(
    rows: Scan<'a>,
    changes: impl Iterator<Item = (&'a Vec<u8>, &'a Change)> + Send + 'a,
    order: fn(&[u8], &[u8]) -> Ordering,
) -> Scan<'a> {
    let (mut rows, mut changes) = (rows.peekable(), changes.peekable());
    Box::new(std::iter::from_fn(move || {
        loop {
            let row_against_change = match (rows.peek(), changes.peek()) {
                (Some(Ok((key, _))), Some((changed, _))) => order(key, changed),
                (Some(Err(_)), _) | (_, None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };
            match row_against_change {
                Ordering::Less => return rows.next(),
                Ordering::Equal => drop(rows.next()),
                Ordering::Greater => {}
            }
            if let (key, Change::Put(value)) = changes.next()? {
                return Some(Ok((Bytes::copy_from_slice(key), value.clone())));
            }
        }
    }))
}

#[cfg(test)]
mod tests {
    use Bound::{Excluded, Included, Unbounded};

    use super::*;
    use crate::{MemoryStore, OrderedStore as _, Row};

    /// Everything that can be read about the keys 1 to 3.
    fn reads(view: &dyn View) -> (Vec<Option<Bytes>>, Vec<Vec<Row>>) {
        let keys: [&[u8]; 4] = [&[], &[1], &[2], &[3]];
        let bounds = keys.map(|key| [Included(key), Excluded(key), Unbounded]);
        let mut scans = Vec::new();
        for from in bounds.as_flattened() {
            for to in bounds.as_flattened() {
                let both = [view.scan(*from, *to), view.scan_back(*from, *to)];
                scans.extend(both.map(|scan| scan.map(Result::unwrap).collect()));
            }
        }
        (keys.map(|key| view.get(key).unwrap()).to_vec(), scans)
    }

    #[test]
    fn an_overlay_reads_like_the_store_after_the_commit() {
        // Each key is stored or not, and is put, deleted or left alone.
        for case in 0..6_u32.pow(3) {
            let (mut stored, mut batch) = (Batch::default(), Batch::default());
            for key in 1..=3_u8 {
                let digit = case / 6_u32.pow(u32::from(key) - 1) % 6;
                if digit >= 3 {
                    stored.put([key], "old");
                }
                match digit % 3 {
                    0 => batch.put([key], "new"),
                    1 => batch.delete([key]),
                    _ => {}
                }
            }
            let store = MemoryStore::new();
            store.commit(&stored).unwrap();
            let before = store.view();
            store.commit(&batch).unwrap();
            let after = store.view();
            for view in [&before, &after] {
                let overlay = BatchOverlay::new(view.as_ref(), &batch);
                assert_eq!(reads(&overlay), reads(after.as_ref()), "case {case}");
            }
        }
    }
}
