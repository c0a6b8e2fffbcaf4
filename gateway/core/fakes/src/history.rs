//! The changes that one writer has made, to check that a copy is in a state that once existed.

use std::collections::{BTreeMap, BTreeSet};

use crate::KeyStates;

/// The keys that a message names.
const NAMED_MAX: usize = 6;

/// The changes of one writer. A *moment* is a number of changes.
#[derive(Debug, Default)]
pub struct History {
    changes: Vec<Change>,
    latest: KeyStates,
}

/// A change that is atomic.
#[derive(Debug)]
struct Change {
    request: String,
    /// `None` removes the key.
    keys: BTreeMap<String, Option<String>>,
}

impl History {
    /// Adds a change of the keys that begin with one of the `prefixes`. `read` returns their new states.
    pub fn record_prefixes(
        &mut self,
        request: String,
        prefixes: &[impl AsRef<str>],
        read: impl Fn(&str) -> KeyStates,
    ) {
        let mut keys = BTreeMap::new();
        for prefix in prefixes {
            let prefix = prefix.as_ref();
            let before = self.latest.range(prefix.to_owned()..);
            let before = before.take_while(|(key, _)| key.starts_with(prefix));
            keys.extend(before.map(|(key, _)| (key.clone(), None)));
            let now = read(prefix).into_iter();
            keys.extend(now.map(|(key, state)| (key, Some(state))));
        }
        keys.retain(|key, state| self.latest.get(key) != state.as_ref());
        self.record(request, keys);
    }

    fn record(&mut self, request: String, keys: BTreeMap<String, Option<String>>) {
        for (key, state) in &keys {
            match state {
                Some(state) => self.latest.insert(key.clone(), state.clone()),
                None => self.latest.remove(key),
            };
        }
        self.changes.push(Change { request, keys });
    }

    /// Returns the moment after the last change.
    #[must_use]
    pub fn end(&self) -> usize {
        self.changes.len()
    }

    /// Returns the first moment from `earliest` on at which the keys were as in `copy`.
    ///
    /// # Errors
    /// There is no such moment. The text compares the copy with the most similar one.
    pub fn moment_of(&self, copy: &KeyStates, earliest: usize) -> Result<usize, String> {
        let mut different: BTreeSet<&String> = copy.keys().collect();
        let mut closest = (usize::MAX, 0);
        for moment in 0..=self.end() {
            if different.is_empty() && moment >= earliest {
                return Ok(moment);
            }
            closest = closest.min((different.len(), moment));
            for (key, state) in self
                .changes
                .get(moment)
                .into_iter()
                .flat_map(|one| &one.keys)
            {
                if copy.get(key) == state.as_ref() {
                    different.remove(key);
                } else {
                    different.insert(key);
                }
            }
        }
        Err(match closest {
            (0, moment) => format!("it has only {moment} changes, and must have {earliest}"),
            (_, moment) => self.compare(copy, moment),
        })
    }

    fn compare(&self, copy: &KeyStates, moment: usize) -> String {
        let mut then: BTreeMap<&String, Option<&String>> =
            copy.keys().map(|key| (key, None)).collect();
        for change in &self.changes[..moment] {
            then.extend(change.keys.iter().map(|(key, state)| (key, state.as_ref())));
        }
        then.retain(|key, state| copy.get(*key) != *state);
        let mut text = format!(
            "this state has never existed; {} keys differ from moment {moment} of {}",
            then.len(),
            self.end()
        );
        for (key, state) in then.into_iter().take(NAMED_MAX) {
            let numbered = (1..).zip(&self.changes);
            let changes: Vec<(usize, &String)> = numbered
                .filter(|(_, change)| change.keys.contains_key(key))
                .map(|(number, change)| (number, &change.request))
                .collect();
            let found = copy.get(key);
            text += &format!("\n  {key} is {found:?} and was {state:?}; its changes: {changes:?}");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(keys: &[&str]) -> KeyStates {
        let states = keys.iter().map(|key| (key.to_string(), String::new()));
        states.collect()
    }

    #[test]
    fn only_a_state_that_has_existed_has_a_moment() {
        let mut history = History::default();
        for (key, exists) in [("old", true), ("new", true), ("old", false), ("new", false)] {
            let keys = BTreeMap::from([(key.to_owned(), exists.then(String::new))]);
            history.record(format!("a change of {key}"), keys);
        }
        assert_eq!(history.moment_of(&copy(&["old", "new"]), 0), Ok(2));
        assert_eq!(history.moment_of(&copy(&[]), 0), Ok(0));
        assert_eq!(history.moment_of(&copy(&[]), 1), Ok(4));
        let early = history.moment_of(&copy(&["old"]), 2).unwrap_err();
        assert!(early.contains("only 1 changes"), "{early}");
        let foreign = history.moment_of(&copy(&["other"]), 0).unwrap_err();
        assert!(foreign.contains("other is Some"), "{foreign}");
    }
}
