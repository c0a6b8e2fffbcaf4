//! Splits CSV text into lines and cells.
//!
//! Libraries for CSV do not tell whether a cell had quotes, and they guess what broken quotes mean. Both decide which
//! object a line names.

use super::{Fault, Place, fault};

/// The most columns of a line, which is as many as a spreadsheet has.
const CELLS_MAX: usize = 16_384;

/// A value between separators.
#[derive(Debug)]
pub(super) struct Cell {
    /// Exactly what is between the quotes, or else the text without the blanks around it.
    pub(super) text: String,
    pub(super) is_quoted: bool,
    /// Whether blanks were cut off that could belong to the value.
    pub(super) is_padded: bool,
}

/// A line with at least one cell. A cell in quotes can contain line ends.
#[derive(Debug)]
pub(super) struct CsvLine {
    pub(super) number: u64,
    pub(super) cells: Vec<Cell>,
    pub(super) start: Place,
    pub(super) end: Place,
}

impl CsvLine {
    pub(super) fn is_empty(&self) -> bool {
        self.cells.iter().all(|cell| cell.text.is_empty())
    }

    pub(super) fn may_be_comment(&self) -> bool {
        let first = self.cells.first();
        first.is_some_and(|cell| !cell.is_quoted && cell.text.starts_with('#'))
    }
}

/// Reads the lines of a part of a list.
pub(super) struct LineReader<'a> {
    rest: &'a [u8],
    at: Place,
    separator: u8,
    is_last: bool,
    has_line_feeds: bool,
}

/// White space, and the invisible marks that copying and joining files leave.
fn is_blank(letter: char) -> bool {
    letter.is_whitespace() || matches!(letter, '\u{feff}' | '\u{200b}')
}

impl<'a> LineReader<'a> {
    pub(super) fn new(text: &'a [u8], separator: u8, from: Place, is_last: bool) -> Self {
        Self {
            rest: text,
            at: from,
            separator,
            is_last,
            has_line_feeds: text.contains(&b'\n'),
        }
    }

    /// Returns the next line. A line that may go on in the next part is left out.
    pub(super) fn read(&mut self) -> Result<Option<CsvLine>, Fault> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let start = self.at;
        let number = start.line + 1;
        let cells = self.cells();
        if self.rest.is_empty() && !self.is_last {
            return Ok(None);
        }
        Ok(Some(CsvLine {
            number,
            cells: cells.or_else(|reason| fault(number, reason))?,
            start,
            end: self.at,
        }))
    }

    fn cells(&mut self) -> Result<Vec<Cell>, &'static str> {
        let mut cells = vec![self.cell()?];
        while self.skip(self.separator) {
            if cells.len() == CELLS_MAX {
                return Err("it has more than 16384 columns");
            }
            cells.push(self.cell()?);
        }
        let has_return = self.skip(b'\r');
        if !self.skip(b'\n') && has_return {
            if self.has_line_feeds && !self.rest.is_empty() {
                return Err(
                    "a carriage return can end the line or belong to the key. Remove it, or put the key in quotes",
                );
            }
            self.at.line += 1;
        }
        Ok(cells)
    }

    fn cell(&mut self) -> Result<Cell, &'static str> {
        let quoted = self.skip(b'"').then(|| self.quoted()).transpose()?;
        let ends = [self.separator, b'\r', b'\n'];
        let bare = utf8(self.take_until(&ends))?;
        let trimmed = bare.trim_matches(is_blank);
        match quoted {
            None => Ok(Cell {
                text: trimmed.to_owned(),
                is_quoted: false,
                is_padded: trimmed.len() < bare.len(),
            }),
            Some(text) if trimmed.is_empty() => Ok(Cell {
                text,
                is_quoted: true,
                is_padded: false,
            }),
            Some(_) => Err(
                "text follows a closing quote. Put the whole key in quotes, and double the quotes in it",
            ),
        }
    }

    fn quoted(&mut self) -> Result<String, &'static str> {
        let mut text = String::new();
        loop {
            text.push_str(utf8(self.take_until(b"\""))?);
            if !self.skip(b'"') {
                return Err("a quote is not closed");
            }
            if !self.skip(b'"') {
                return Ok(text);
            }
            text.push('"');
        }
    }

    fn skip(&mut self, byte: u8) -> bool {
        let is_next = self.rest.first() == Some(&byte);
        self.take(usize::from(is_next));
        is_next
    }

    fn take_until(&mut self, ends: &[u8]) -> &'a [u8] {
        let end = self.rest.iter().position(|byte| ends.contains(byte));
        self.take(end.unwrap_or(self.rest.len()))
    }

    fn take(&mut self, length: usize) -> &'a [u8] {
        let taken = self.rest.split_off(..length).unwrap_or_default();
        for byte in taken {
            self.at.offset += 1;
            self.at.line += u64::from(*byte == b'\n');
        }
        taken
    }
}

fn utf8(bytes: &[u8]) -> Result<&str, &'static str> {
    std::str::from_utf8(bytes).map_err(|_| "it is not UTF-8. Save the file with this encoding")
}
