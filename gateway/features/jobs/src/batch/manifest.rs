//! Reads lists of objects: CSV files with keys, or with buckets, keys and versions as in the inventories of S3. This
//! module does no I/O.
//!
//! A list is read twice. The first time every line is checked and counted, so that a job with a wrong list does nothing.
//!
//! ```text
//!   photos,2026/a%20b.jpg,3HL4kqtJlcpXroDTDmJ      an inventory: bucket, key, version
//!   bucket,key,version_id                          a header names the columns, in any order
//!   2026/a b.jpg                                   only keys
//! ```
//!
//! Inventories have encoded keys, and lists that people write do not. If a list could be both, and the meaning differs,
//! the submitter has to say which one it is. Any other line that can be read in two ways is refused.

mod lines;

use cairn_objects::{ObjectKey, VersionId};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

use self::lines::{CsvLine, LineReader};

/// The characters that separate columns. The first one is the usual one.
const SEPARATORS: [u8; 3] = *b",;\t";
/// Characters that an encoded key can have, besides letters and digits.
const IN_ENCODED_KEYS: &str = "-._~/%+*!'()";

/// How the keys of a list are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Keys {
    /// As they are.
    Plain,
    /// Percent-encoded, with `+` or `%20` for a space.
    Encoded,
}

/// The columns of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Columns {
    separator: u8,
    bucket: Option<usize>,
    key: usize,
    version: Option<usize>,
    /// Whether further columns are ignored. A list of keys has no others.
    has_more: bool,
    /// The number of columns that a header names.
    #[serde(default)]
    named: Option<usize>,
}

/// A line that cannot be read, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("line {line} of the list of objects: {reason}")]
pub(super) struct Fault {
    line: u64,
    reason: String,
}

fn fault<T>(line: u64, reason: impl Into<String>) -> Result<T, Fault> {
    let reason = reason.into();
    Err(Fault { line, reason })
}

/// A place in a list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Place {
    /// The number of bytes before it.
    pub(super) offset: u64,
    /// The number of lines before it.
    pub(super) line: u64,
}

/// A row of a list, before its key is decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) key: String,
    pub(super) version: Option<VersionId>,
    /// Whether the key had blanks around it, and no quotes.
    is_padded: bool,
    /// The line of the row.
    line: u64,
    /// The place after the row.
    pub(super) end: Place,
}

/// What the keys that were read so far say about how they are written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Evidence {
    /// Whether a key has characters that an encoded key cannot have.
    is_plain: bool,
    /// The first line with a key that has another meaning if it is encoded, and the key.
    unclear: Option<(u64, String)>,
    /// The first line that is wrong if the keys are plain.
    #[serde(default)]
    if_plain: Option<Box<Fault>>,
    /// The first line that is wrong if they are encoded.
    #[serde(default)]
    if_encoded: Option<Box<Fault>>,
}

/// Returns the length of what precedes the first line: a byte-order mark.
///
/// # Errors
/// The file is compressed, or has an encoding with two bytes for each character.
pub(super) fn begin(text: &[u8]) -> Result<u64, Fault> {
    match text {
        [0xef, 0xbb, 0xbf, ..] => Ok(3),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, ..] | [_, 0, ..] => {
            fault(1, "it is UTF-16. Save the file as UTF-8")
        }
        [0x1f, 0x8b, ..] => fault(1, "the file is compressed. Decompress it first"),
        _ => Ok(0),
    }
}

/// Finds the columns of a list from its beginning, and where its first row begins.
///
/// # Errors
/// The first line can be read in two ways.
pub(super) fn columns(text: &[u8], bucket: &str) -> Result<(Columns, Place), Fault> {
    // Spreadsheets write a line such as "sep=;" for each other.
    let (separators, rest) = match text {
        [b's', b'e', b'p', b'=', named, b'\r', b'\n', rest @ ..]
        | [b's', b'e', b'p', b'=', named, b'\r' | b'\n', rest @ ..]
            if SEPARATORS.contains(named) =>
        {
            (std::slice::from_ref(named), rest)
        }
        _ => (SEPARATORS.as_slice(), text),
    };
    let first = Place {
        offset: u64::try_from(text.len() - rest.len()).unwrap_or_default(),
        line: u64::from(rest.len() < text.len()),
    };
    for &separator in separators {
        let mut reader = LineReader::new(rest, separator, first, true);
        // A line that cannot be read may have another separator. If not, `rows` reports it.
        let mut lines = std::iter::from_fn(|| reader.read().ok().flatten());
        let is_comment = |line: &CsvLine| line.may_be_comment() && !has_numbers(line);
        if let Some(line) = lines.find(|line| !line.is_empty() && !is_comment(line))
            && let Some(found) = of_first_line(&line, separator, bucket)?
        {
            return Ok(found);
        }
    }
    let columns = Columns {
        separator: separators.first().copied().unwrap_or(b','),
        bucket: None,
        key: 0,
        version: None,
        has_more: false,
        named: None,
    };
    Ok((columns, first))
}

/// Returns whether a line is like a header whose first column, `#`, numbers the rows.
fn has_numbers(line: &CsvLine) -> bool {
    matches!(line.cells.as_slice(), [first, _, ..] if first.text == "#")
}

/// Returns `None` if the line has nothing but a key.
fn of_first_line(
    line: &CsvLine,
    separator: u8,
    bucket: &str,
) -> Result<Option<(Columns, Place)>, Fault> {
    let has_bucket = matches!(line.cells.as_slice(), [first, _, ..] if first.text == bucket);
    match of_header(line, separator)? {
        Some(columns) if has_bucket && columns.bucket != Some(0) => {
            let reason = "it can name an object or the columns. Begin the list with the line bucket,key,version_id";
            fault(line.number, reason)
        }
        Some(columns) => Ok(Some((columns, line.end))),
        None => {
            let columns = Columns {
                separator,
                bucket: Some(0),
                key: 1,
                version: Some(2),
                has_more: true,
                named: None,
            };
            Ok(has_bucket.then_some((columns, line.start)))
        }
    }
}

/// Returns whether a text is one of these names of a column, in any case and with any gap between its words.
fn is_name(text: &str, names: &[&str]) -> bool {
    const GAPS: [char; 3] = [' ', '_', '-'];
    let text = text.trim();
    let letters = text.chars().filter(|letter| !GAPS.contains(letter));
    let letters = letters.map(|letter| letter.to_ascii_lowercase());
    text.trim_matches(GAPS) == text && names.iter().any(|name| letters.clone().eq(name.chars()))
}

/// Reads a line with the names of columns. Returns `None` if it is no such line.
fn of_header(line: &CsvLine, separator: u8) -> Result<Option<Columns>, Fault> {
    let find = |names: &[&str]| {
        // Among several columns, marks as in `Version ID:` cannot be a part of a key.
        let is_mark = |letter: char| line.cells.len() > 1 && "\"'*:".contains(letter);
        let cells = line.cells.iter().enumerate();
        let mut found = cells.filter(|(_, cell)| is_name(cell.text.trim_matches(is_mark), names));
        let first = found.next().map(|(column, _)| column);
        match found.next() {
            Some((_, cell)) => fault(line.number, format!("two columns mean {:?}", cell.text)),
            None => Ok(first),
        }
    };
    let Some(key) = find(&["key", "objectkey"])? else {
        return Ok(None);
    };
    let version = find(&["versionid", "version"])?;
    // If such a column were ignored, the job would work on the newest versions.
    let mut names = line.cells.iter().map(|cell| &cell.text);
    if version.is_none()
        && let Some(name) = names.find(|name| name.to_ascii_lowercase().contains("version"))
    {
        let reason =
            format!("the column {name:?} may have the versions. Name it version_id, or remove it");
        return fault(line.number, reason);
    }
    Ok(Some(Columns {
        separator,
        bucket: find(&["bucket", "bucketname"])?,
        key,
        version,
        has_more: true,
        named: Some(line.cells.len()),
    }))
}

/// Reads the rows of a part of a list that begins at `from`. Unless the part `is_last`, its last line may be incomplete
/// and is left out.
///
/// # Errors
/// The first line that cannot be read.
pub(super) fn rows(
    text: &[u8],
    columns: Columns,
    bucket: &str,
    from: Place,
    is_last: bool,
) -> Result<(Vec<Row>, Place), Fault> {
    let mut reader = LineReader::new(text, columns.separator, from, is_last);
    let mut rows = Vec::new();
    let mut end = from;
    while let Some(line) = reader.read()? {
        end = line.end;
        rows.extend(row(&line, columns, bucket)?);
    }
    if end == from && !is_last {
        return fault(from.line + 1, "it is too long, or a quote is not closed");
    }
    Ok((rows, end))
}

/// Returns why a line can be read in two ways, if it can.
fn doubt(line: &CsvLine, columns: Columns) -> Option<&'static str> {
    if line.may_be_comment() {
        return Some(
            "it can be a comment or name an object. Remove it, or put its first value in quotes",
        );
    }
    let is_bare = !line.cells.get(columns.key)?.is_quoted;
    let exceeds = |width: usize| {
        let mut further = line.cells.iter().skip(width);
        further.any(|cell| is_bare || !cell.text.is_empty())
    };
    if !columns.has_more && exceeds(1) {
        return Some(
            "it has a second column. Name the columns in the first line, for example bucket,key,version_id, \
             and put a key with a comma in quotes",
        );
    }
    if exceeds(columns.named?) {
        return Some(
            "it has more columns than the first line names. Put a key with a separator in quotes",
        );
    }
    // If a misspelt column were ignored, the job would work on the newest versions.
    let mut cells = line.cells.iter().enumerate();
    let is_ignored = |column| column != columns.key && Some(column) != columns.bucket;
    let is_version = |text: &str| matches!(VersionId::parse(text.trim()), Ok(VersionId::Id(_)));
    if columns.version.is_none()
        && cells.any(|(column, cell)| is_ignored(column) && is_version(&cell.text))
    {
        return Some(
            "a further column seems to have the ID of a version. Name it version_id, or remove it",
        );
    }
    let is_header = is_bare && of_header(line, columns.separator) == Ok(Some(columns));
    is_header.then_some(
        "it can name an object or the columns again. Remove it, or put the key in quotes",
    )
}

fn row(read: &CsvLine, columns: Columns, bucket: &str) -> Result<Option<Row>, Fault> {
    // No name of a bucket begins like a comment.
    if read.is_empty() || (read.may_be_comment() && columns.bucket == Some(0)) {
        return Ok(None);
    }
    let line = read.number;
    if let Some(reason) = doubt(read, columns) {
        return fault(line, reason);
    }
    let field = |column: usize| read.cells.get(column).map_or("", |cell| cell.text.trim());
    if let Some(named) = columns.bucket.map(field).filter(|named| *named != bucket) {
        let reason = format!("it names the bucket {named:?}, and the job is about {bucket:?}");
        return fault(line, reason);
    }
    let Some(key) = read
        .cells
        .get(columns.key)
        .filter(|key| !key.text.is_empty())
    else {
        return fault(line, "it has no key");
    };
    let version = columns.version.map(field).filter(|id| !id.is_empty());
    let version = version.map(VersionId::parse).transpose();
    let version = version.or_else(|_| {
        let id = columns.version.map(field).unwrap_or_default();
        fault(line, format!("{id:?} is not the id of a version"))
    })?;
    Ok(Some(Row {
        key: key.text.clone(),
        version,
        is_padded: key.is_padded,
        line,
        end: read.end,
    }))
}

impl Row {
    /// Returns the key that the row means.
    ///
    /// # Errors
    /// The key is not encoded correctly, or no object can have it.
    pub(super) fn key(&self, keys: Keys) -> Result<ObjectKey, Fault> {
        // An encoded key has no blanks of its own, but quotes behind a blank can be a part of it.
        if self.is_padded && (keys == Keys::Plain || self.key.starts_with('"')) {
            let reason = format!(
                "the blanks around {:?} can belong to the key or not. Remove them, or put the key with them in quotes",
                self.key
            );
            return fault(self.line, reason);
        }
        let key = match keys {
            Keys::Plain => Some(self.key.clone()),
            Keys::Encoded => decode(&self.key),
        };
        let Some(key) = key else {
            return fault(self.line, format!("{:?} is not an encoded key", self.key));
        };
        match ObjectKey::parse(key) {
            Ok(key) => Ok(key),
            Err(error) => fault(self.line, error.message()),
        }
    }
}

/// Returns whether each `%` of a text begins an encoded byte.
fn has_codes_only(text: &str) -> bool {
    let mut after = text.split('%').skip(1);
    after.all(|rest| {
        let mut digits = rest.bytes().take(2);
        let is_digit = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_hexdigit());
        is_digit(digits.next()) && is_digit(digits.next())
    })
}

fn decode(text: &str) -> Option<String> {
    if !has_codes_only(text) {
        return None;
    }
    let spaced = text.replace('+', " ");
    let decoded = percent_decode_str(&spaced).decode_utf8().ok()?;
    Some(decoded.into_owned())
}

impl Evidence {
    /// Looks at the keys of some rows.
    pub(super) fn add(&mut self, rows: &[Row]) {
        for row in rows {
            let key = &row.key;
            let is_allowed =
                |letter: char| letter.is_ascii_alphanumeric() || IN_ENCODED_KEYS.contains(letter);
            self.is_plain |= !key.chars().all(is_allowed) || !has_codes_only(key);
            if self.unclear.is_none() && key.contains(['%', '+']) {
                self.unclear = Some((row.line, key.clone()));
            }
            if self.if_plain.is_none() {
                self.if_plain = row.key(Keys::Plain).err().map(Box::new);
            }
            if self.if_encoded.is_none() {
                self.if_encoded = row.key(Keys::Encoded).err().map(Box::new);
            }
        }
    }

    /// Decides how the keys of the whole list are written, unless the submitter has `said` it.
    ///
    /// # Errors
    /// Both is possible, and a key would mean different objects. Or the first key that cannot be read in that way.
    pub(super) fn decide(self, said: Option<Keys>) -> Result<Keys, Fault> {
        let keys = said.map_or_else(|| self.infer(), Ok)?;
        let wrong = match keys {
            Keys::Plain => self.if_plain,
            Keys::Encoded => self.if_encoded,
        };
        wrong.map_or(Ok(keys), |fault| Err(*fault))
    }

    fn infer(&self) -> Result<Keys, Fault> {
        match &self.unclear {
            Some((line, key)) if !self.is_plain => {
                let reason = format!(
                    "{key:?} can be a key or the encoded form of one. Say whether the keys are \"plain\", or \"encoded\" \
                     as in an inventory"
                );
                fault(*line, reason)
            }
            _ => Ok(Keys::Plain),
        }
    }
}

#[cfg(test)]
mod tests;
