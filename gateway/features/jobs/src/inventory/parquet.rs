//! A Parquet file with one row group.
//!
//! ```text
//!   PAR1 ─ pages of each column ─ metadata (Thrift) ─ length of the metadata ─ PAR1
//!             │
//!             └ header (Thrift) ─ gzip: which rows have a value ─ the values one after the other
//! ```

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::columns::{Column, Type, Value};
use super::thrift::{self, Struct, length, signed, varint};

const MAGIC: &[u8; 4] = b"PAR1";
/// The program that writes the file, in the form that readers expect.
const CREATOR: &str = concat!("cairn version ", env!("CARGO_PKG_VERSION"));
/// The length of the values with which a page ends. Compressing a page takes some milliseconds.
const PAGE_LEN: usize = 1 << 20;
/// The name of the schema.
const SCHEMA: &str = "s3.inventory";
/// How values are encoded: as they are. Which rows have one is encoded in runs.
const PLAIN: u32 = 0;
const RUNS: u32 = 3;
/// The compression of a page.
const GZIP: u32 = 2;

/// A file that is being written.
pub(super) struct Parquet {
    columns: Vec<Values>,
    rows: u64,
}

/// The values of a column.
struct Values {
    column: Column,
    /// The complete pages.
    pages: Vec<u8>,
    /// The length of these pages before their compression.
    length: usize,
    page: Page,
}

/// The values of some rows.
#[derive(Default)]
struct Page {
    rows: u32,
    bytes: Vec<u8>,
    /// The number of flags, which take one bit each.
    flags: usize,
    /// The complete runs of rows that have a value or not.
    runs: Vec<u8>,
    /// The last run: whether its rows have a value, and their number.
    run: (bool, u64),
}

impl Type {
    /// Returns the type of the stored values, and what they mean.
    fn numbers(self) -> (u32, Option<u32>) {
        match self {
            Self::Flag => (0, None),
            Self::Number => (2, None),
            Self::Time => (2, Some(9)),
            Self::Text => (6, Some(0)),
        }
    }

    /// Returns the type as a schema in text form has it.
    fn name(self) -> (&'static str, &'static str) {
        match self {
            Self::Flag => ("boolean", ""),
            Self::Number => ("int64", ""),
            Self::Time => ("int64", " (TIMESTAMP_MILLIS)"),
            Self::Text => ("binary", " (UTF8)"),
        }
    }
}

/// Returns the schema in text form, as manifests contain it.
pub(super) fn schema(columns: &[Column]) -> String {
    let field = |column: &Column| {
        let (kind, meaning) = column.kind.name();
        let repetition = if column.is_required() {
            "required"
        } else {
            "optional"
        };
        format!(" {repetition} {kind} {}{meaning};", column.parquet)
    };
    let fields: String = columns.iter().map(field).collect();
    format!("message {SCHEMA} {{{fields} }}")
}

impl Page {
    fn add(&mut self, value: &Value<'_>) {
        self.rows += 1;
        self.note(!matches!(value, Value::None));
        match value {
            Value::None => {}
            Value::Key(text) | Value::Text(text) => self.add_text(text),
            Value::Id(id) => self.add_text(&id.to_string()),
            Value::Number(number) => self.bytes.extend(number.to_le_bytes()),
            Value::Time(time) => self.bytes.extend(time.millis().to_le_bytes()),
            Value::Flag(flag) => {
                let bit = self.flags % 8;
                if bit == 0 {
                    self.bytes.push(0);
                }
                if let Some(last) = self.bytes.last_mut() {
                    *last |= u8::from(*flag) << bit;
                }
                self.flags += 1;
            }
        }
    }

    fn add_text(&mut self, text: &str) {
        self.bytes.extend(size(text.as_bytes()).to_le_bytes());
        self.bytes.extend_from_slice(text.as_bytes());
    }

    /// Notes whether the next row has a value.
    fn note(&mut self, has_value: bool) {
        if self.run.0 != has_value {
            self.end_run();
            self.run = (has_value, 0);
        }
        self.run.1 += 1;
    }

    fn end_run(&mut self) {
        let (has_value, rows) = self.run;
        if rows != 0 {
            self.runs.extend(varint(rows << 1));
            self.runs.push(u8::from(has_value));
        }
    }

    /// Returns the content of the page before its compression.
    fn finish(mut self, is_required: bool) -> Vec<u8> {
        if is_required {
            return self.bytes;
        }
        self.end_run();
        let length = size(&self.runs).to_le_bytes();
        [length.as_slice(), &self.runs, &self.bytes].concat()
    }
}

impl Values {
    fn new(column: Column) -> Self {
        Self {
            column,
            pages: Vec::new(),
            length: 0,
            page: Page::default(),
        }
    }

    fn add(&mut self, value: &Value<'_>) {
        self.page.add(value);
        if self.page.bytes.len() >= PAGE_LEN {
            self.end_page();
        }
    }

    /// Returns the length of all values so far.
    fn len(&self) -> usize {
        self.length + self.page.bytes.len()
    }

    /// Compresses the page, and begins the next one.
    fn end_page(&mut self) {
        let page = std::mem::take(&mut self.page);
        let rows = page.rows;
        let content = page.finish(self.column.is_required());
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        // Writing to memory cannot fail.
        encoder.write_all(&content).ok();
        let compressed = encoder.finish().unwrap_or_default();
        let data = Struct::default()
            .int(1, rows)
            .int(2, PLAIN)
            .int(3, RUNS)
            .int(4, RUNS);
        let header = Struct::default()
            .int(1, 0)
            .int(2, size(&content))
            .int(3, size(&compressed))
            .nested(5, data)
            .finish();
        self.length += header.len() + content.len();
        self.pages.extend(header);
        self.pages.extend(compressed);
    }

    /// Appends the pages to a file. Returns the metadata of the column, and the length of the pages before their
    /// compression.
    fn write(mut self, rows: u64, file: &mut Vec<u8>) -> (Vec<u8>, u64) {
        if self.page.rows != 0 {
            self.end_page();
        }
        let (offset, whole) = (length(file.len()), length(self.length));
        let (kind, _) = self.column.kind.numbers();
        let about = Struct::default()
            .int(1, kind)
            .list(2, thrift::INT, &[PLAIN, RUNS].map(|one| signed(one.into())))
            .list(3, thrift::TEXT, &[thrift::text(self.column.parquet)])
            .int(4, GZIP)
            .long(5, rows)
            .long(6, whole)
            .long(7, length(self.pages.len()))
            .long(9, offset);
        file.append(&mut self.pages);
        let chunk = Struct::default().long(2, offset).nested(3, about);
        (chunk.finish(), whole)
    }
}

fn size(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX)
}

impl Parquet {
    pub(super) fn new(columns: &[Column]) -> Self {
        Self {
            columns: columns.iter().copied().map(Values::new).collect(),
            rows: 0,
        }
    }

    /// Adds a row, which has a value for each column.
    pub(super) fn add(&mut self, values: &[Value<'_>]) {
        self.rows += 1;
        for (column, value) in self.columns.iter_mut().zip(values) {
            column.add(value);
        }
    }

    /// Returns the length of all values so far.
    pub(super) fn len(&self) -> usize {
        self.columns.iter().map(Values::len).sum()
    }

    /// Returns the file.
    pub(super) fn finish(self) -> Vec<u8> {
        let mut schema = vec![
            Struct::default()
                .text(4, SCHEMA)
                .int(5, u32::try_from(self.columns.len()).unwrap_or(u32::MAX))
                .finish(),
        ];
        schema.extend(self.columns.iter().map(|values| element(values.column)));
        let mut file = MAGIC.to_vec();
        let rows = self.rows;
        let written = self.columns.into_iter();
        let written = written.map(|values| values.write(rows, &mut file));
        let (chunks, lengths): (Vec<_>, Vec<_>) = written.unzip();
        let group = Struct::default()
            .list(1, thrift::STRUCT, &chunks)
            .long(2, lengths.into_iter().sum())
            .long(3, rows);
        let metadata = Struct::default()
            .int(1, 1)
            .list(2, thrift::STRUCT, &schema)
            .long(3, rows)
            .list(4, thrift::STRUCT, &[group.finish()])
            .text(6, CREATOR)
            .finish();
        let length = size(&metadata);
        file.extend(metadata);
        file.extend(length.to_le_bytes());
        file.extend(MAGIC);
        file
    }
}

/// Describes a column in the schema.
fn element(column: Column) -> Vec<u8> {
    let (kind, meaning) = column.kind.numbers();
    let element = Struct::default()
        .int(1, kind)
        .int(3, u32::from(!column.is_required()))
        .text(4, column.parquet);
    match meaning {
        Some(meaning) => element.int(6, meaning).finish(),
        None => element.finish(),
    }
}

#[cfg(test)]
mod tests;
