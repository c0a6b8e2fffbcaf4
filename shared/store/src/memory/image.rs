//! Images of engines without files. The rows are cut into tables at keys that do not depend on the other rows, so that
//! two images share tables as those of the real engine do.

use std::io::{self, Cursor, Read};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use crate::{
    Batch, ImageSource, OrderedStore, StoreError, StoreImage, StoredTable, TableSum, View,
};

/// The first bytes of the record. The sums of the tables follow.
const MAGIC: &[u8] = b"rows";
/// The mean number of rows in a table.
const TABLE_ROWS: u128 = 64;

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct Rows {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    keys: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    values: Vec<Bytes>,
}

struct EncodedRows(Bytes);

impl StoredTable for EncodedRows {
    fn sum(&self) -> TableSum {
        TableSum::of(&self.0)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn open(&self) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(Cursor::new(self.0.clone())))
    }

    fn repair(&self, _good: &mut dyn Read) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

pub(crate) fn export(view: Box<dyn View>) -> Result<StoreImage, StoreError> {
    let mut record = MAGIC.to_vec();
    let mut tables: Vec<Arc<dyn StoredTable>> = Vec::new();
    let mut rows = Rows::default();
    let mut scan = view.scan(Bound::Unbounded, Bound::Unbounded).peekable();
    while let Some(row) = scan.next() {
        let (key, value) = row?;
        let ends_table = TableSum::of(&key).0.is_multiple_of(TABLE_ROWS) || scan.peek().is_none();
        rows.keys.push(key);
        rows.values.push(value);
        if ends_table {
            let table = EncodedRows(std::mem::take(&mut rows).encode_to_vec().into());
            record.extend(table.sum().0.to_le_bytes());
            tables.push(Arc::new(table));
        }
    }
    drop(scan);
    Ok(StoreImage {
        record: record.into(),
        tables,
        view,
    })
}

/// Commits the rows of an image to an empty store. The image must come from an engine without files.
///
/// # Errors
/// It comes from another engine, a table is damaged, or the store failed.
pub fn import(store: &dyn OrderedStore, image: &dyn ImageSource) -> Result<(), StoreError> {
    let foreign = || StoreError::Failed("the image belongs to another engine".into());
    let sums = image.record().strip_prefix(MAGIC).ok_or_else(foreign)?;
    for sum in sums.as_chunks().0 {
        let sum = TableSum(u128::from_le_bytes(*sum));
        let mut bytes = Vec::new();
        sum.copy(&mut image.table(sum)?, &mut bytes)?;
        let rows = Rows::decode(bytes.as_slice()).map_err(|_| foreign())?;
        let mut batch = Batch::default();
        for (key, value) in rows.keys.into_iter().zip(rows.values) {
            batch.put(key, value);
        }
        store.commit(&batch)?;
    }
    Ok(())
}
