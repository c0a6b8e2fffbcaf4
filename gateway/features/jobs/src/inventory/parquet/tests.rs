use std::collections::BTreeMap;
use std::io::Read as _;

use cairn_objects::Timestamp;
use flate2::read::GzDecoder;

use super::super::columns::tests::columns;
use super::*;

/// A value in the compact protocol of Thrift.
#[derive(Clone, Debug, PartialEq)]
enum Item {
    Number(u64),
    Text(Vec<u8>),
    List(Vec<Item>),
    Fields(BTreeMap<u8, Item>),
}

impl Item {
    /// Returns a field of a structure.
    fn at(&self, number: u8) -> &Self {
        match self {
            Self::Fields(fields) => &fields[&number],
            other => panic!("{other:?} has no field {number}"),
        }
    }

    fn number(&self) -> usize {
        match self {
            Self::Number(number) => usize::try_from(*number).unwrap(),
            other => panic!("{other:?} is no number"),
        }
    }

    fn items(&self) -> &[Self] {
        match self {
            Self::List(items) => items,
            other => panic!("{other:?} is no list"),
        }
    }
}

/// Reads Thrift from the beginning of some bytes.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, length: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(length);
        self.0 = rest;
        taken
    }

    fn varint(&mut self) -> u64 {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.take(1)[0];
            number |= u64::from(byte & 0x7f) << shift;
            shift += 7;
            if byte < 0x80 {
                return number;
            }
        }
    }

    fn item(&mut self, kind: u8) -> Item {
        match kind {
            5 | 6 => Item::Number(self.varint() >> 1),
            8 => {
                let length = usize::try_from(self.varint()).unwrap();
                Item::Text(self.take(length).to_vec())
            }
            9 => {
                let head = self.take(1)[0];
                let count = match head >> 4 {
                    15 => self.varint(),
                    count => count.into(),
                };
                Item::List((0..count).map(|_| self.item(head & 15)).collect())
            }
            12 => self.fields(),
            other => panic!("the type {other}"),
        }
    }

    fn fields(&mut self) -> Item {
        let (mut fields, mut number) = (BTreeMap::new(), 0);
        loop {
            let head = self.take(1)[0];
            if head == 0 {
                return Item::Fields(fields);
            }
            number += head >> 4;
            fields.insert(number, self.item(head & 15));
        }
    }
}

fn metadata(file: &[u8]) -> Item {
    assert!(file.starts_with(MAGIC) && file.ends_with(MAGIC));
    let at = file.len() - 8;
    let length = u32::from_le_bytes(file[at..at + 4].try_into().unwrap());
    let mut input = Input(&file[at - usize::try_from(length).unwrap()..at]);
    let metadata = input.fields();
    assert!(input.0.is_empty());
    metadata
}

/// Returns the contents of the pages of a column, with the number of their rows.
fn pages(file: &[u8], chunk: &Item) -> Vec<(usize, Vec<u8>)> {
    let about = chunk.at(3);
    let (from, length) = (about.at(9).number(), about.at(7).number());
    let mut input = Input(&file[from..from + length]);
    let (mut pages, mut whole) = (Vec::new(), 0);
    while !input.0.is_empty() {
        let before = input.0.len();
        let header = input.fields();
        whole += before - input.0.len();
        let mut page = Vec::new();
        let compressed = input.take(header.at(3).number());
        GzDecoder::new(compressed).read_to_end(&mut page).unwrap();
        assert_eq!(page.len(), header.at(2).number());
        whole += page.len();
        pages.push((header.at(5).at(1).number(), page));
    }
    assert_eq!(whole, about.at(6).number());
    let rows: usize = pages.iter().map(|(rows, _)| rows).sum();
    assert_eq!(rows, about.at(5).number());
    pages
}

#[test]
fn a_file_contains_all_values() {
    const ROWS: u64 = 60_000;
    let columns = columns(&["Size", "LastModifiedDate"]);
    let mut file = Parquet::new(&columns);
    let key = |row: u64| format!("{row:030}");
    for row in 0..ROWS {
        file.add(&[
            Value::Text("photos"),
            Value::Key(&key(row)),
            Value::Number(row),
            if row == 2 {
                Value::Time(Timestamp::from_millis(5))
            } else {
                Value::None
            },
        ]);
    }
    let file = file.finish();
    let metadata = metadata(&file);
    let [group] = metadata.at(4).items() else {
        panic!("{metadata:?}");
    };
    let [_, keys, sizes, times] = group.at(1).items() else {
        panic!("{group:?}");
    };
    let keys = pages(&file, keys);
    assert_eq!(keys.len(), 2, "pages end after a while");
    let keys: Vec<u8> = keys.into_iter().flat_map(|(_, page)| page).collect();
    let text = |row| [&30_u32.to_le_bytes()[..], key(row).as_bytes()].concat();
    assert!(keys == (0..ROWS).flat_map(text).collect::<Vec<u8>>());
    let [(_, sizes)]: [_; 1] = pages(&file, sizes).try_into().unwrap();
    // A single run of 60,000 rows with a value.
    assert_eq!(sizes[..8], [4, 0, 0, 0, 0xc0, 0xa9, 0x07, 1]);
    assert_eq!(sizes.len(), 8 + 8 * 60_000);
    assert_eq!(sizes[8 + 8 * 7..][..8], 7_u64.to_le_bytes());
    let [(_, times)]: [_; 1] = pages(&file, times).try_into().unwrap();
    // Two rows without a value, one with a value, and the others without.
    let runs = [8, 0, 0, 0, 4, 0, 2, 1, 0xba, 0xa9, 0x07, 0];
    assert_eq!(times[..12], runs);
    assert_eq!(times[12..], 5_u64.to_le_bytes());
}

#[test]
fn flags_take_a_bit_each() {
    let mut page = Page::default();
    for number in 0..10 {
        page.add(&Value::Flag(number % 3 == 0));
    }
    assert_eq!(page.bytes, [0b0100_1001, 0b10]);
}

#[test]
fn a_manifest_has_the_schema_in_text_form() {
    assert_eq!(
        schema(&columns(&["Size", "LastModifiedDate"])),
        "message s3.inventory { required binary bucket (UTF8); required binary key (UTF8); optional int64 size; \
         optional int64 last_modified_date (TIMESTAMP_MILLIS); }"
    );
}
