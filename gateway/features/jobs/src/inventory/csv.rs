//! A CSV file, compressed with gzip.

use std::io::Write as _;

use cairn_job_runner::ENCODED;
use flate2::Compression;
use flate2::write::GzEncoder;
use percent_encoding::utf8_percent_encode;

use super::columns::Value;

/// A file that is being written.
pub(super) struct Csv {
    encoder: GzEncoder<Vec<u8>>,
    /// The length of the text.
    length: usize,
}

impl Csv {
    pub(super) fn new() -> Self {
        Self {
            encoder: GzEncoder::new(Vec::new(), Compression::default()),
            length: 0,
        }
    }

    /// Adds a row.
    pub(super) fn add(&mut self, values: &[Value<'_>]) {
        let fields: Vec<String> = values.iter().map(field).collect();
        let line = format!("{}\n", fields.join(","));
        self.length += line.len();
        // Writing to memory cannot fail.
        self.encoder.write_all(line.as_bytes()).ok();
    }

    /// Returns the length of the text so far.
    pub(super) fn len(&self) -> usize {
        self.length
    }

    /// Returns the file.
    pub(super) fn finish(self) -> Vec<u8> {
        self.encoder.finish().unwrap_or_default()
    }
}

/// Returns a field in quotes.
fn field(value: &Value<'_>) -> String {
    match value {
        Value::None => "\"\"".to_owned(),
        Value::Key(key) => format!("\"{}\"", utf8_percent_encode(key, &ENCODED)),
        Value::Text(text) => format!("\"{}\"", text.replace('"', "\"\"")),
        Value::Id(id) => format!("\"{id}\""),
        Value::Number(number) => format!("\"{number}\""),
        Value::Time(time) => format!("\"{}\"", time.to_iso8601()),
        Value::Flag(flag) => format!("\"{flag}\""),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn a_file_has_a_line_for_each_row() {
        let mut file = Csv::new();
        file.add(&[
            Value::Text("photos"),
            Value::Key("a \"b\",\n"),
            Value::Flag(true),
        ]);
        file.add(&[Value::Text("a\"b"), Value::None, Value::Number(7)]);
        let length = file.len();
        let mut text = String::new();
        let file = file.finish();
        GzDecoder::new(file.as_slice())
            .read_to_string(&mut text)
            .unwrap();
        let expected = "\"photos\",\"a%20%22b%22%2C%0A\",\"true\"\n\"a\"\"b\",\"\",\"7\"\n";
        assert_eq!((text.as_str(), length), (expected, expected.len()));
    }
}
