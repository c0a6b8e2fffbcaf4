//! What the sites have promised their clients.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use cairn_compat_suite::sigv4::Credentials;

use crate::clock::TrueTime;

/// A bucket with a key, and a version ID.
pub(super) type Name = (String, String);

/// The place of the site that has acknowledged a change, and when it has.
pub(super) type Receipt = (usize, Duration);

/// How far a change of a version has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Change {
    #[default]
    None,
    /// It was requested, and may have happened.
    Tried,
    Acknowledged(Receipt),
}

/// An acknowledged version.
#[derive(Clone, Debug)]
pub(super) struct Promise {
    /// `None` for a delete marker.
    pub(super) body: Option<Bytes>,
    pub(super) written: Receipt,
    /// A deletion at a site that had the version.
    pub(super) deletion: Change,
    /// A legal hold. Nobody releases one.
    pub(super) hold: Change,
}

pub(super) struct Ledger {
    pub(super) time: TrueTime,
    state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) versions: BTreeMap<Name, Promise>,
    /// The number in the newest tags of versions that two sites have tagged in turn.
    pub(super) tags: BTreeMap<Name, u64>,
    /// The access keys that clients have created.
    pub(super) keys: Vec<Credentials>,
    /// The deleted access keys and inline policies. No name of them is used again.
    pub(super) revoked: BTreeMap<String, Receipt>,
    /// When the site at a place has acknowledged changes that its restore may have lost.
    pub(super) doubts: Vec<(usize, Range<Duration>)>,
    /// Whether a site was restored, and may have lost the object that an index of another site names.
    pub(super) has_restored_site: bool,
    /// The place of the site whose clock is ahead.
    pub(super) ahead: Option<usize>,
    pub(super) acknowledged: BTreeMap<&'static str, u64>,
    violations: Vec<String>,
}

impl State {
    /// Whether no restore can have lost a change.
    pub(super) fn is_sure(&self, (place, time): Receipt) -> bool {
        !self
            .doubts
            .iter()
            .any(|(restored, during)| *restored == place && during.contains(&time))
    }
}

impl Ledger {
    pub(super) fn new(time: TrueTime) -> Self {
        Self {
            time,
            state: Mutex::default(),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) fn note_all(&self, violations: impl IntoIterator<Item = String>) {
        self.state().violations.extend(violations);
    }

    /// Notes a violation unless a rule holds.
    pub(super) fn require(&self, holds: bool, violation: impl FnOnce() -> String) {
        self.note_all((!holds).then(violation));
    }

    pub(super) fn has_violations(&self) -> bool {
        !self.state().violations.is_empty()
    }

    pub(super) fn outcome(&self) -> (Vec<String>, BTreeMap<&'static str, u64>) {
        let state = self.state();
        (
            state.violations.iter().take(20).cloned().collect(),
            state.acknowledged.clone(),
        )
    }
}
