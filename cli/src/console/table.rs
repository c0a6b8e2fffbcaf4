//! Lays out reports for people. Commands write lines with tabs between their cells, which programs get unchanged.

use std::io::Write as _;

use clap::builder::styling::{AnsiColor, Style};
use tabwriter::TabWriter;

/// A long result is shown in parts, so that the first rows appear early.
const ROWS_MAX: usize = 1_000;

/// The states whose names in the API are not the standard terms.
const STANDARD_TERMS: [(&str, &str); 3] = [
    ("resting", "idle"),
    ("leaving", "draining"),
    ("emptied", "drained"),
];

/// What a colour says about a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Plain,
    Heading,
    Good,
    Warning,
    Bad,
}

impl Tone {
    fn of_state(state: &str) -> Self {
        match state.split([' ', ',', ';', ':']).next().unwrap_or_default() {
            "online" | "healthy" | "ready" | "done" | "complete" | "connected" | "active"
            | "enabled" => Self::Good,
            "degraded" | "draining" | "paused" | "stale" | "maintenance" | "disabled"
            | "inactive" => Self::Warning,
            "offline" | "failed" | "failing" | "lost" | "unreadable" | "unresponsive" | "full" => {
                Self::Bad
            }
            _ => Self::Plain,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Palette {
    Colour,
    Monochrome,
}

impl Palette {
    pub(super) fn paint(self, tone: Tone, text: &str) -> String {
        let style = match (self, tone) {
            (Self::Monochrome, _) | (Self::Colour, Tone::Plain) => Style::new(),
            (Self::Colour, Tone::Heading) => Style::new().bold(),
            (Self::Colour, Tone::Good) => AnsiColor::Green.on_default(),
            (Self::Colour, Tone::Warning) => AnsiColor::Yellow.on_default(),
            (Self::Colour, Tone::Bad) => AnsiColor::Red.on_default(),
        };
        format!("{style}{text}{style:#}")
    }
}

/// Collects consecutive rows, to align their columns. Each method returns the text that is ready to be shown.
#[derive(Debug)]
pub(crate) struct TableRenderer {
    palette: Palette,
    headings: Vec<String>,
    /// The sentence for a table that gets no row.
    if_empty: Option<String>,
    /// The widths of the columns in the parts that have been shown.
    widths: Vec<usize>,
    rows: Vec<Vec<String>>,
}

impl TableRenderer {
    pub(crate) fn new(palette: Palette) -> Self {
        Self {
            palette,
            headings: Vec::new(),
            if_empty: None,
            widths: Vec::new(),
            rows: Vec::new(),
        }
    }

    pub(crate) fn begin(&mut self, headings: &[&str], if_empty: Option<&str>) -> String {
        let previous = self.end();
        self.headings = headings.iter().map(|name| name.to_uppercase()).collect();
        self.if_empty = if_empty.map(str::to_owned);
        previous
    }

    /// Takes a row, or a sentence, which ends the table.
    pub(crate) fn line(&mut self, tone: Tone, text: &str) -> String {
        if !text.contains('\t') && (self.headings.len() != 1 || text.is_empty()) {
            let tone = if text.starts_with("WARNING: ") {
                Tone::Warning
            } else {
                tone
            };
            return format!("{}{}\n", self.end(), self.palette.paint(tone, text));
        }
        self.if_empty = None;
        self.rows
            .push(text.split('\t').map(str::to_owned).collect());
        if self.rows.len() < ROWS_MAX {
            String::new()
        } else {
            self.take_rows()
        }
    }

    pub(crate) fn end(&mut self) -> String {
        let text = self
            .if_empty
            .take()
            .map_or_else(|| self.take_rows(), |sentence| sentence + "\n");
        self.headings.clear();
        self.widths.clear();
        text
    }

    pub(super) fn take_rows(&mut self) -> String {
        let mut rows = std::mem::take(&mut self.rows);
        if rows.is_empty() {
            return String::new();
        }
        let mut headings = self.headings.clone();
        let is_first_part = self.widths.is_empty();
        self.widths.resize(headings.len(), 0);
        for row in &mut rows {
            row.resize(row.len().max(headings.len()), String::new());
        }
        for (column, (heading, width)) in headings.iter_mut().zip(&mut self.widths).enumerate() {
            let cells = rows
                .iter_mut()
                .filter_map(|row| row.get_mut(column))
                .collect();
            dress_column(self.palette, heading, cells, width);
        }
        if is_first_part && !headings.is_empty() {
            rows.insert(0, headings);
        }
        let mut writer = TabWriter::new(Vec::new()).minwidth(0).padding(2).ansi(true);
        for row in rows {
            // Writing to memory does not fail.
            let _ = writeln!(writer, "{}", row.join("\t"));
        }
        let aligned = writer.into_inner().unwrap_or_default();
        String::from_utf8_lossy(&aligned)
            .lines()
            .flat_map(|line| [line.trim_end(), "\n"])
            .collect()
    }
}

/// Aligns amounts to the right, colours states, and keeps the column at least as wide as in the earlier parts.
fn dress_column(
    palette: Palette,
    heading: &mut String,
    cells: Vec<&mut String>,
    width: &mut usize,
) {
    let has_states = matches!(heading.as_str(), "STATE" | "STATUS");
    let has_amounts = cells.iter().any(|cell| is_amount(cell))
        && cells.iter().all(|cell| {
            is_amount(cell) || matches!(cell.as_str(), "" | "-" | "PRE" | "DEL" | "unknown")
        });
    *width = cells
        .iter()
        .map(|cell| {
            if has_states {
                standard_term(cell)
            } else {
                cell.as_str()
            }
            .chars()
            .count()
        })
        .fold(heading.len().max(*width), usize::max);
    let padded = |tone, text: &str| {
        let padding = " ".repeat(width.saturating_sub(text.chars().count()));
        let text = palette.paint(tone, text);
        if has_amounts {
            padding + &text
        } else {
            text + &padding
        }
    };
    for cell in cells {
        *cell = if has_states {
            let state = standard_term(cell);
            padded(Tone::of_state(state), state)
        } else {
            padded(Tone::Plain, cell)
        };
    }
    *heading = padded(Tone::Heading, heading);
}

/// Returns the word with which a state of the API is shown to people.
pub(crate) fn standard_term(state: &str) -> &str {
    STANDARD_TERMS
        .iter()
        .find(|(name, _)| *name == state)
        .map_or(state, |(_, term)| term)
}

fn is_amount(cell: &str) -> bool {
    let (number, unit) = cell
        .trim_start()
        .split_once(' ')
        .unwrap_or((cell.trim_start(), "%"));
    number.parse::<f64>().is_ok() && unit.len() <= 3 && unit.ends_with(['B', '%'])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(palette: Palette, rows: &[&str]) -> TableRenderer {
        let mut table = TableRenderer::new(palette);
        table.begin(&["name", "size", "state"], Some("There are no jobs."));
        for row in rows {
            assert_eq!(table.line(Tone::Plain, row), "");
        }
        table
    }

    #[test]
    fn columns_are_aligned_across_parts_and_only_states_are_translated() {
        let mut table = table(
            Palette::Monochrome,
            &["resting\t1.5 KiB\tresting", "a\t3 B\tdone"],
        );
        assert_eq!(
            table.take_rows(),
            "NAME        SIZE  STATE\nresting  1.5 KiB  idle\na            3 B  done\n"
        );
        table.line(Tone::Plain, "b\t0 B");
        assert_eq!(
            table.line(Tone::Plain, "The end."),
            "b            0 B\nThe end.\n"
        );
    }

    #[test]
    fn only_a_finished_table_is_called_empty() {
        let mut table = table(Palette::Monochrome, &[]);
        assert_eq!(table.take_rows(), "");
        assert_eq!(table.end(), "There are no jobs.\n");
    }

    #[test]
    fn colours_take_no_width() {
        let rows = ["写真\t1\tfailed\twhy", "photos\t22\tunheard\twhy"];
        let coloured = table(Palette::Colour, &rows).end();
        assert!(coloured.contains("\x1b[31mfailed"));
        let stripped = ["\x1b[31m", "\x1b[1m", "\x1b[0m"]
            .iter()
            .fold(coloured, |text, code| text.replace(code, ""));
        assert_eq!(stripped, table(Palette::Monochrome, &rows).end());
    }
}
