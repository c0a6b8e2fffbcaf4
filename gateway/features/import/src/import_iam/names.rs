//! The names that records of MinIO get here. MinIO allows any characters in them, and tells `Team` and `team` apart.

use std::collections::{BTreeMap, BTreeSet};

use cairn_digest::Sha256;

/// The maximum length of the names of users.
pub(super) const USER_LEN_MAX: usize = 64;
/// The maximum length of the names of groups and policies.
pub(super) const NAME_LEN_MAX: usize = 128;

/// Names here by those in MinIO.
#[derive(Debug, Default)]
pub(super) struct Names {
    names: BTreeMap<String, String>,
    longest: usize,
}

impl Names {
    /// Gives each record a name of its own. It depends on nothing but the names, so a repeated import finds it again.
    pub(super) fn new<'n>(names: impl Iterator<Item = &'n String>, longest: usize) -> Self {
        let mut all: BTreeSet<&String> = names.collect();
        let mut taken = BTreeSet::new();
        let mut given = BTreeMap::new();
        // Names that can stay have precedence.
        for must_stay in [true, false] {
            all.retain(|name| {
                let fitted = fit(name, longest);
                if must_stay && fitted != **name {
                    return true;
                }
                let is_free = taken.insert(fitted.to_ascii_lowercase());
                if !is_free && must_stay {
                    return true;
                }
                let fitted = if is_free {
                    fitted
                } else {
                    marked(name, longest)
                };
                given.insert((*name).clone(), fitted);
                false
            });
        }
        Self {
            names: given,
            longest,
        }
    }

    /// Returns the name of a record here.
    pub(super) fn of(&self, name: &str) -> String {
        let known = self.names.get(name).cloned();
        known.unwrap_or_else(|| fit(name, self.longest))
    }

    /// Returns the name of a record that MinIO does not have.
    pub(super) fn of_new(&self, name: &str) -> String {
        let fitted = fit(name, self.longest);
        let mut taken = self.names.values();
        if taken.any(|other| other.eq_ignore_ascii_case(&fitted)) {
            marked(name, self.longest)
        } else {
            fitted
        }
    }
}

/// Returns the name with other characters in place of those that IAM does not allow.
fn plain(name: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_+=,.@-".contains(c);
    let letters = name.chars();
    letters
        .map(|c| if is_allowed(c) { c } else { '-' })
        .collect()
}

/// Returns an allowed name.
fn fit(name: &str, longest: usize) -> String {
    let plain = plain(name);
    if plain.len() > longest {
        marked(name, longest)
    } else {
        plain
    }
}

/// Returns an allowed name that ends with a part of the digest of the whole one.
fn marked(name: &str, longest: usize) -> String {
    let digest = hex::encode(Sha256::of(name));
    let end = digest.get(..8).unwrap_or_default();
    let length = longest.saturating_sub(end.len() + 1);
    let start: String = plain(name).chars().take(length).collect();
    format!("{start}-{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_record_has_an_allowed_name_of_its_own() {
        let long = "x".repeat(USER_LEN_MAX + 1);
        let all = ["read photos", "read-photos", "Team", "team", "größe", &long];
        let all = all.map(str::to_owned);
        let names = Names::new(all.iter(), USER_LEN_MAX);
        let given: Vec<String> = all.iter().map(|name| names.of(name)).collect();
        assert_eq!(
            (given[1].as_str(), given[2].as_str()),
            ("read-photos", "Team")
        );
        assert_eq!(given[4], "gr--e");
        let different: BTreeSet<String> = given.iter().map(|one| one.to_lowercase()).collect();
        assert_eq!(different.len(), all.len(), "{given:?}");
        assert!(
            given
                .iter()
                .all(|name| name.len() <= USER_LEN_MAX && fit(name, USER_LEN_MAX) == *name)
        );
        let alone = Names::new(all.iter().take(1), USER_LEN_MAX);
        assert_eq!(alone.of("read photos"), "read-photos");
        assert_ne!(names.of_new("team"), "team");
    }
}
