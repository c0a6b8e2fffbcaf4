//! A store that is created from the image of another one.

use std::cell::Cell;
use std::io::{self, Read};

use super::apart::apart;
use super::reclaiming::{key, value};
use super::*;
use crate::{ImageSource, TableSum};

/// An image that counts the tables that are read.
struct Counted {
    image: StoreImage,
    read: Cell<usize>,
}

impl ImageSource for Counted {
    fn record(&self) -> &[u8] {
        &self.image.record
    }

    fn table(&self, sum: TableSum) -> io::Result<Box<dyn Read>> {
        self.read.set(self.read.get() + 1);
        self.image
            .tables
            .iter()
            .find(|table| table.sum() == sum)
            .unwrap()
            .open()
    }
}

fn write(lsm: &Lsm, seed: u32) {
    let mut batch = Batch::default();
    for number in 0..20 {
        batch.put(key(b'a', number), value(seed + number));
        batch.put(key(b'b', number), value(seed + number));
    }
    lsm.store().commit(&batch).unwrap();
}

fn flip(file: &Path) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[100] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

#[test]
fn an_import_copies_only_the_tables_that_the_former_store_lacks() {
    let lsm = Lsm::with(apart(b'a'));
    write(&lsm, 0);
    let expected = rows(&*lsm.store().view());
    let source = Counted {
        image: lsm.store().export().unwrap(),
        read: Cell::new(0),
    };
    // The image outlives the tables of the store.
    write(&lsm, 100);
    lsm.store().rewrite(&Arc::default()).unwrap();
    assert_eq!(rows(&*source.image.view), expected);

    let dir = tempfile::tempdir().unwrap();
    let import = |number: u32, is_trusted| {
        let path = &dir.path().join((number - 1).to_string());
        let former = FormerStore { path, is_trusted };
        let store = LsmStore::import(
            &dir.path().join(number.to_string()),
            lsm.settings,
            &source,
            former,
        );
        assert_eq!(rows(&*store.unwrap().view()), expected);
        source.read.take()
    };
    assert_eq!(import(1, true), 3);
    assert_eq!(import(2, true), 0);
    flip(&dir.path().join("2/values-61/blobs/0"));
    flip(&dir.path().join("2/checkpoint"));
    assert_eq!(import(3, false), 1);
}

#[test]
fn a_damaged_blob_is_an_error_until_its_file_is_repaired() {
    let lsm = Lsm::with(apart(b'a'));
    write(&lsm, 0);
    let saved = lsm.store().saved_view().unwrap();
    let file = lsm.dir.path().join("values-61/blobs/0");
    let good = std::fs::read(&file).unwrap();
    flip(&file);
    let first = key(b'a', 0);
    saved.get(&first).unwrap_err();
    lsm.store().view().get(&first).unwrap_err();

    let mut tables = lsm.store().tables();
    tables.retain(|table| table.verify().is_err());
    assert_eq!(tables.len(), 1);
    tables[0].repair(&mut good.as_slice()).unwrap();
    assert_eq!(saved.get(&first).unwrap().unwrap(), value(0));
    assert_eq!(lsm.store().view().get(&first).unwrap().unwrap(), value(0));
}
