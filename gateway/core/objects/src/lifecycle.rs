//! What the lifecycle rules of a bucket do to a version of an object.
//!
//! ```text
//!   configuration ──> Rules, a list of actions
//!                       ├── decide   version, now ──> delete it, move it to another class, or nothing
//!                       ├── expiry   the date that responses show
//!                       └── actions  the conditions that the metadata checks, so that it only returns versions
//!                                    for which `decide` finds something to do
//! ```
//!
//! See <https://docs.aws.amazon.com/AmazonS3/latest/userguide/intro-lifecycle-rules.html>

mod day;

use crate::Timestamp;
use crate::settings::Tag;
use crate::storage_class::{is_archive, rank};

pub use self::day::Day;

/// The length below which AWS moves no object to another class, unless a rule has a limit of its own.
pub const SMALL: u64 = 128 << 10;

/// The rules of a bucket that are in effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// The actions of all rules, in the order of the configuration.
    pub actions: Vec<Action>,
    /// Whether short objects move to archives.
    pub archives_small: bool,
}

/// An action of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    /// The ID of the rule.
    pub rule: String,
    /// The objects that the rule selects.
    pub filter: Filter,
    /// The versions of these objects.
    pub on: Subject,
    /// When the action is due.
    pub when: When,
    /// What happens to the version.
    pub deed: Deed,
}

/// The objects that a rule selects. All conditions must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The beginning of their keys.
    pub prefix: String,
    /// Tags that they have, among others.
    pub tags: Vec<Tag>,
    /// They are longer than this.
    pub longer_than: Option<u64>,
    /// They are shorter than this.
    pub shorter_than: Option<u64>,
}

/// The versions to which an action applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The newest version of a key, unless that is a delete marker.
    Current,
    /// A delete marker without any other version.
    LoneMarker,
    /// A version, or a delete marker, that at least this many noncurrent versions have followed.
    Noncurrent(u32),
    /// An upload that was not completed.
    Upload,
}

/// When an action is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// This many days after the version got into its state.
    Days(u32),
    /// From this date on.
    Date(Timestamp),
}

/// What happens to a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Deed {
    /// The version is deleted. A current version gets a delete marker, if its bucket keeps versions.
    Delete,
    /// The version gets this storage class.
    Move(String),
}

/// A version for which a decision is needed.
#[derive(Clone, Copy, Debug)]
pub struct Version<'a> {
    /// The key.
    pub key: &'a str,
    /// The length in bytes.
    pub size: u64,
    /// The tags.
    pub tags: &'a [Tag],
    /// The storage class.
    pub class: &'a str,
    /// The state.
    pub state: State,
    /// The beginning of this state: when the version was written, or when the next one replaced it.
    pub since: Timestamp,
}

/// The state of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It is the newest one.
    Current {
        /// Whether its deletion leaves it as a noncurrent version.
        is_kept: bool,
    },
    /// It is a delete marker and the only version.
    LoneMarker,
    /// It was replaced by another one.
    Noncurrent {
        /// The number of noncurrent versions that are newer.
        newer: u32,
    },
    /// It is an upload that was not completed.
    Upload,
}

/// What a decision depends on besides the rules and the version.
#[derive(Clone, Copy, Debug)]
pub struct Terms<'a> {
    /// The current time.
    pub now: Timestamp,
    /// The length of a day.
    pub day: Day,
    /// The storage classes that the cluster defines itself. Objects of any length can move there.
    pub own_classes: &'a [String],
}

/// When an object will expire, or an upload will be aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The date.
    pub date: Timestamp,
    /// The ID of the rule.
    pub rule: String,
}

impl Rules {
    /// Decides what happens to a version now.
    ///
    /// As on AWS, a deletion for good has precedence over a move, and a move over a delete marker.
    #[must_use]
    pub fn decide(&self, version: &Version<'_>, terms: &Terms<'_>) -> Option<&Action> {
        let due = |action: &&Action| {
            action.concerns(version)
                && action
                    .since(terms)
                    .is_some_and(|last| version.since <= last)
                && version.size >= self.shortest(action, terms.own_classes)
        };
        let (mut deletion, mut moved) = (None, None);
        for action in self.actions.iter().filter(due) {
            match &action.deed {
                Deed::Delete => deletion = deletion.or(Some(action)),
                Deed::Move(_) => {
                    moved = Some(moved.map_or(action, |other| farther(other, action)));
                }
            }
        }
        let moved = moved.filter(|action| match &action.deed {
            Deed::Move(class) => is_descent(version.class, class),
            Deed::Delete => false,
        });
        match version.state {
            State::Current { is_kept: true } => moved.or(deletion),
            _ => deletion.or(moved),
        }
    }

    /// Returns when a current version will expire. This is the date that responses show, so its days have 24
    /// hours.
    #[must_use]
    pub fn expiry(&self, version: &Version<'_>) -> Option<Expiry> {
        self.first_deletion(version, Subject::Current)
    }

    /// Returns when an upload will be aborted if it is not completed.
    #[must_use]
    pub fn abortion(&self, key: &str, initiated: Timestamp) -> Option<Expiry> {
        let upload = Version {
            key,
            size: 0,
            tags: &[],
            class: "",
            state: State::Upload,
            since: initiated,
        };
        self.first_deletion(&upload, Subject::Upload)
    }

    fn first_deletion(&self, version: &Version<'_>, on: Subject) -> Option<Expiry> {
        let is_deletion = |action: &&Action| {
            action.on == on && action.deed == Deed::Delete && action.concerns(version)
        };
        let dates = self.actions.iter().filter(is_deletion).map(|action| {
            let date = match action.when {
                When::Days(days) => Day::REAL.after(version.since, days),
                When::Date(date) => date,
            };
            (date, &action.rule)
        });
        let (date, rule) = dates.min_by_key(|(date, _)| *date)?;
        let rule = rule.clone();
        Some(Expiry { date, rule })
    }

    /// Returns the length that an object must have for an action.
    #[must_use]
    pub fn shortest(&self, action: &Action, own_classes: &[String]) -> u64 {
        let has_limit = action.filter.longer_than.is_some() || action.filter.shorter_than.is_some();
        match &action.deed {
            Deed::Move(class) => {
                let is_exempt = self.archives_small && is_archive(class);
                let is_any = has_limit || is_exempt || own_classes.contains(class);
                if is_any { 0 } else { SMALL }
            }
            Deed::Delete => 0,
        }
    }

    /// Returns the prefixes of all keys to which these actions apply. No prefix begins with another one.
    #[must_use]
    pub fn prefixes(&self, selected: impl Fn(&Action) -> bool) -> Vec<&str> {
        let actions = self.actions.iter().filter(|action| selected(action));
        let mut all: Vec<&str> = actions
            .map(|action| action.filter.prefix.as_str())
            .collect();
        all.sort_unstable();
        all.dedup_by(|next, kept| next.starts_with(*kept));
        all
    }
}

impl Action {
    /// Returns whether the action applies to a version, at whatever time.
    fn concerns(&self, version: &Version<'_>) -> bool {
        let is_subject = match (self.on, version.state) {
            (Subject::Current, State::Current { .. })
            | (Subject::LoneMarker, State::LoneMarker)
            | (Subject::Upload, State::Upload) => true,
            (Subject::Noncurrent(least), State::Noncurrent { newer }) => newer >= least,
            _ => false,
        };
        is_subject && self.filter.selects(version)
    }

    /// Returns the latest beginning of a state for which the action is due now. It is not due for any
    /// version if there is none.
    #[must_use]
    pub fn since(&self, terms: &Terms<'_>) -> Option<Timestamp> {
        match self.when {
            When::Days(days) => terms.day.before(terms.now, days),
            When::Date(date) => (date <= terms.now).then_some(terms.now),
        }
    }
}

impl Filter {
    fn selects(&self, version: &Version<'_>) -> bool {
        version.key.starts_with(&self.prefix)
            && self.longer_than.is_none_or(|length| version.size > length)
            && self.shorter_than.is_none_or(|length| version.size < length)
            && self.tags.iter().all(|tag| version.tags.contains(tag))
    }
}

/// Returns the action that moves a version farther: the one with the colder class. If AWS does not have both classes,
/// that is the later action.
fn farther<'a>(one: &'a Action, other: &'a Action) -> &'a Action {
    let rank_of = |action: &Action| match &action.deed {
        Deed::Move(class) => rank(class),
        Deed::Delete => None,
    };
    let is_later = match (one.when, other.when) {
        (When::Days(one), When::Days(other)) => other > one,
        (When::Date(one), When::Date(other)) => other > one,
        _ => false,
    };
    let is_farther = match (rank_of(one), rank_of(other)) {
        (Some(one), Some(other)) if one != other => other > one,
        _ => is_later,
    };
    if is_farther { other } else { one }
}

/// Returns whether rules move objects from one class to another. Between the classes of AWS, this is
/// only possible in one direction.
#[must_use]
pub fn is_descent(from: &str, to: &str) -> bool {
    match (rank(from), rank(to)) {
        (Some(from), Some(to)) => to > from,
        _ => from != to,
    }
}

#[cfg(test)]
mod tests;
