//! Keeps the versions of a managed policy that two sites have edited.
//!
//! Both sites can give the same number to different versions, and the conflict of two default versions leaves only what they
//! have in common. A version that nobody has deleted is therefore added again, under a new number. It does not apply.

use std::collections::BTreeMap;

use cairn_model::limits::RECORD_LEN_MAX;
use serde_json::Value;

use super::PartedRow;
use crate::parts::{self, DEFAULT_VERSION, POLICY, PartValues};
use crate::vector::Stamp;

const LAST_VERSION: &str = "last_version";

/// Returns the versions of a policy with the names of their parts.
fn versions(values: Option<&PartValues>) -> impl Iterator<Item = (&String, Value)> {
    let all = values.into_iter().flatten();
    all.filter(|(name, _)| ["versions", DEFAULT_VERSION].contains(&parts::field_of(name)))
        .map(|(name, value)| (name, parts::json(value)))
}

fn has_document(values: Option<&PartValues>, version: &Value) -> bool {
    versions(values).any(|(_, own)| own.get("document") == version.get("document"))
}

impl PartedRow {
    /// Adds the versions of two managed policies that this result of their merge lacks. `draw` returns a new stamp of this site.
    pub fn keep_versions(&mut self, own: &Self, received: &Self, draw: impl FnOnce() -> Stamp) {
        let Some(merged) = &self.values else {
            return;
        };
        // Joining drops a version that has the number of the default version.
        let mut values = parts::split(POLICY, &parts::join(merged));
        // The order of the documents lets both sites choose the same numbers.
        let mut lost = BTreeMap::new();
        for (row, other) in [(own, received), (received, own)] {
            for version in row.undeleted_versions(other) {
                if !has_document(Some(&values), &version) {
                    lost.insert(version.get("document").map(parts::bytes), version);
                }
            }
        }
        if lost.is_empty() {
            return;
        }
        let numbers = versions(Some(&values)).filter_map(|(_, one)| one.get("number")?.as_u64());
        let last = values
            .get(LAST_VERSION)
            .and_then(|last| parts::json(last).as_u64());
        let mut number = numbers.chain(last).max().unwrap_or_default();
        for mut version in lost.into_values() {
            number = number.saturating_add(1);
            if let Some(field) = version.get_mut("number") {
                *field = number.into();
            }
            values.insert(format!("versions/{number}"), parts::bytes(&version));
        }
        values.insert(LAST_VERSION.to_owned(), parts::bytes(&number.into()));
        if parts::join(&values).len() <= RECORD_LEN_MAX {
            self.write(draw(), Some(values));
        }
    }

    /// Returns the versions that the site of another row has too, or has never seen.
    fn undeleted_versions(&self, other: &Self) -> Vec<Value> {
        if !self.outlives(other) {
            return Vec::new();
        }
        let is_unseen = |name: &str| {
            self.part(name).is_some_and(|part| {
                let mut changes = part.stamps.changed.stamps();
                changes.any(|stamp| other.history.is_unseen(stamp))
            })
        };
        versions(self.values.as_ref())
            .filter(|(name, one)| is_unseen(name) || has_document(other.values.as_ref(), one))
            .map(|(_, version)| version)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::SiteVectors;
    use crate::vector::{Vector, stamp};

    /// The number of the default version, and the action that each version allows.
    type Versions<'a> = (u64, &'a [(u64, &'a str)]);

    fn allowing(action: &str) -> String {
        json!({"Statement": [{"Effect": "Allow", "Action": action}]}).to_string()
    }

    fn changed(row: &PartedRow, at: Stamp, (default, all): Versions<'_>) -> PartedRow {
        let version = |one: &(u64, &str)| json!({"number": one.0, "document": allowing(one.1)});
        let all: Vec<_> = all.iter().map(version).collect();
        let document = json!({"default_version": default, "versions": all});
        let mut row = row.clone();
        row.write(at, Some(parts::split(POLICY, &parts::bytes(&document))));
        row
    }

    fn merged(own: &PartedRow, received: &PartedRow, at: Stamp) -> PartedRow {
        let none = Vector::default();
        let vectors = SiteVectors {
            own: &none,
            sender: &none,
        };
        let mut row = own.merge(received, vectors, || at).row;
        row.keep_versions(own, received, || stamp(at.site, at.time_ms + 1));
        row
    }

    /// Returns which of the actions a, b and c have a version after both sites have merged.
    fn after(before: Versions<'_>, east: Versions<'_>, west: Versions<'_>) -> String {
        let base = changed(&PartedRow::default(), stamp(1, 1), before);
        let east = changed(&base, stamp(1, 2), east);
        let west = changed(&base, stamp(2, 3), west);
        let here = merged(&east, &west, stamp(1, 10));
        let there = merged(&west, &east, stamp(2, 20));
        assert_eq!(here.values, there.values);
        assert_eq!(merged(&here, &there, stamp(1, 30)).stamp, there.stamp);
        assert_eq!(merged(&west, &here, stamp(2, 30)).stamp, here.stamp);
        let stored = parts::split(POLICY, &parts::join(here.values.as_ref().unwrap()));
        let has =
            |action: &&str| has_document(Some(&stored), &json!({"document": allowing(action)}));
        ["a", "b", "c"].into_iter().filter(has).collect()
    }

    #[test]
    fn versions_with_the_same_number_are_both_kept() {
        for (east, west) in [(1, 1), (2, 1), (1, 2), (2, 2)] {
            let kept = after(
                (1, &[(1, "a")]),
                (east, &[(1, "a"), (2, "b")]),
                (west, &[(1, "a"), (2, "c")]),
            );
            assert_eq!(kept, "abc");
        }
    }

    #[test]
    fn two_versions_that_were_made_the_default_are_both_kept() {
        let all = [(1, "a"), (2, "b"), (3, "c")];
        assert_eq!(after((1, &all), (2, &all), (3, &all)), "abc");
    }

    #[test]
    fn a_deleted_version_stays_deleted() {
        let kept = after(
            (1, &[(1, "a"), (2, "b")]),
            (1, &[(1, "a")]),
            (1, &[(1, "a"), (2, "b"), (3, "c")]),
        );
        assert_eq!(kept, "ac");
    }
}
