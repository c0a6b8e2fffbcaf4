//! The intended differences between entry points and plain S3. The manual lists the same.

use super::comparison::{Aspect, Difference};

/// Stands for all rules, or for all kinds of callers.
const ANY: &[&str] = &[];

pub(super) struct Exception {
    entries: &'static [&'static str],
    /// The names of rules, or of kinds of callers.
    rows: &'static [&'static str],
    aspect: Aspect,
    /// The row of the table in the manual: the entry points, and how and why they differ.
    manual: [&'static str; 2],
}

impl Exception {
    pub(super) fn explains(&self, difference: &Difference) -> bool {
        self.aspect == difference.aspect
            && self.entries.contains(&difference.entry)
            && (self.rows.is_empty() || self.rows.contains(&difference.row.as_str()))
    }

    /// Describes the entry points and the rows that do not need this exception.
    pub(super) fn unused(&self, differences: &[Difference]) -> Vec<String> {
        let explained = differences.iter().filter(|one| self.explains(one));
        let used: Vec<&str> = explained
            .flat_map(|one| [one.entry, one.row.as_str()])
            .collect();
        let unused = self
            .entries
            .iter()
            .chain(self.rows)
            .filter(|name| !used.contains(name));
        unused
            .map(|name| {
                format!(
                    "{name} needs no exception {:?}: {}",
                    self.aspect, self.manual[1]
                )
            })
            .collect()
    }
}

pub(super) const OF_RULES: &[Exception] = &[Exception {
    entries: &[
        "metadata in a listing",
        "metadata in a search",
        "tags in a search",
        "digest in the change log",
    ],
    rows: ANY,
    aspect: Aspect::Hides,
    manual: [
        "Listings with metadata, searches, the change log",
        "They omit the metadata, tags and digests that the caller may not read, and do not log that as a refusal.",
    ],
}];

pub(super) const OF_CALLERS: &[Exception] = &[];
