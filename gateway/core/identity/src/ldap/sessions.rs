//! The persons whose sessions a gateway has seen.
//!
//! Sessions are not stored, so nothing can be changed when their user leaves the directory. Instead, each gateway checks the
//! users of the sessions that it serves together with the owners of keys, and prefers the result to an older session token.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::person::Person;
use crate::sts::PERSON_DURATION_MAX;
use crate::tuning;

/// The newest description of each person by DN, with the last use of a session on the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct SessionOwners(BTreeMap<String, (Person, Duration)>);

impl SessionOwners {
    /// Notes the use of a session, and returns the newest description of its person.
    pub(super) fn latest(&mut self, person: &Person, now: Duration) -> Person {
        if self.0.len() < tuning::LDAP_SESSION_OWNERS {
            let entry = self.0.entry(person.subject.clone());
            entry.or_insert_with(|| (person.clone(), now));
        }
        self.update(person);
        match self.0.get_mut(&person.subject) {
            Some((known, used)) => {
                *used = now;
                known.clone()
            }
            None => person.clone(),
        }
    }

    pub(super) fn update(&mut self, person: &Person) {
        if let Some((known, _)) = self.0.get_mut(&person.subject)
            && known.confirmed_ms <= person.confirmed_ms
        {
            known.clone_from(person);
        }
    }

    /// Returns the persons whose sessions may still be valid, and forgets the others.
    pub(super) fn current(&mut self, now: Duration) -> Vec<Person> {
        let lifetime = Duration::from_secs(PERSON_DURATION_MAX);
        self.0.retain(|_, (_, used)| now < *used + lifetime);
        self.0.values().map(|(known, _)| known.clone()).collect()
    }
}
