//! Direct access to the rows, for states that no command can create.

use std::ops::Bound;

use cairn_state::keyspace::KeyKind;
use cairn_store::{Batch, OrderedStore as _, View, prefix_end};

use super::FakeMetadata;

/// Returns the rows whose encoded keys begin with `prefix`.
pub(crate) fn rows_in<K: KeyKind>(view: &dyn View, prefix: &[u8]) -> Vec<(K, K::Row)> {
    let end = prefix_end(prefix);
    let rows = view.scan(Bound::Included(prefix), end.as_ref().map(Vec::as_slice));
    rows.map(|row| {
        let (key, value) = row.unwrap();
        (K::decode(&key).unwrap(), K::decode_row(&value).unwrap())
    })
    .collect()
}

impl FakeMetadata {
    /// Returns the row with this key.
    pub fn row<K: KeyKind>(&self, key: &K) -> Option<K::Row> {
        let value = self.store.view().get(&key.encode()).unwrap()?;
        Some(K::decode_row(&value).unwrap())
    }

    /// Returns all rows of one kind, sorted by key.
    #[must_use]
    pub fn rows<K: KeyKind>(&self) -> Vec<(K, K::Row)> {
        self.rows_with(&[K::PREFIX])
    }

    /// Returns the rows whose encoded keys begin with `prefix`.
    #[must_use]
    pub fn rows_with<K: KeyKind>(&self, prefix: &[u8]) -> Vec<(K, K::Row)> {
        rows_in(self.view().as_ref(), prefix)
    }

    /// Returns all rows as they are now.
    #[must_use]
    pub fn view(&self) -> Box<dyn View> {
        self.store.view()
    }

    /// Replaces all rows with those of another service, as copying its directory would. The time goes on.
    pub fn copy_rows_from(&self, other: &Self) {
        let mut removal = Batch::default();
        for row in self.store.view().scan(Bound::Unbounded, Bound::Unbounded) {
            removal.delete(row.unwrap().0);
        }
        self.store.commit(&removal).unwrap();
        let mut copy = Batch::default();
        for row in other.store.view().scan(Bound::Unbounded, Bound::Unbounded) {
            let (key, value) = row.unwrap();
            copy.put(key, value);
        }
        self.store.commit(&copy).unwrap();
    }

    /// Writes a row.
    pub fn put_row<K: KeyKind>(&self, key: &K, row: &K::Row) {
        let mut batch = Batch::default();
        batch.put(key.encode(), K::encode_row(row));
        self.store.commit(&batch).unwrap();
    }

    /// Removes a row.
    pub fn remove_row<K: KeyKind>(&self, key: &K) {
        let mut batch = Batch::default();
        batch.delete(key.encode());
        self.store.commit(&batch).unwrap();
    }

    /// Changes the row with this key, or an empty row if there is none.
    pub fn change_row<K: KeyKind>(&self, key: &K, change: impl FnOnce(&mut K::Row)) {
        let mut row = self.row(key).unwrap_or_default();
        change(&mut row);
        self.put_row(key, &row);
    }

    /// Changes every row of one kind.
    pub fn change_rows<K: KeyKind>(&self, mut change: impl FnMut(&mut K::Row)) {
        for (key, mut row) in self.rows::<K>() {
            change(&mut row);
            self.put_row(&key, &row);
        }
    }

    /// Removes every row of one kind.
    pub fn remove_rows<K: KeyKind>(&self) {
        for (key, _) in self.rows::<K>() {
            self.remove_row(&key);
        }
    }
}
