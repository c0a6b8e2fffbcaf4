//! Merges the changes of retentions and legal holds.

use cairn_model::object_lock::{Retention, RetentionMode};
use cairn_model::planted::{Bug, planted};

use crate::row::{Stamped, keep_greater, keep_newer};
use crate::vector::{Stamp, Vector};

/// The two retentions that a version can have. Each protects it until its own end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MergedRetentions {
    /// The one that was set last.
    pub newest: Option<Retention>,
    /// The latest end that any site has set in compliance mode.
    pub compliance: Option<Retention>,
}

impl MergedRetentions {
    /// Combines the newest retention with an end in compliance mode, or with 0 if no site has set one.
    #[must_use]
    pub fn new(newest: Option<Retention>, compliance_until_ms: u64) -> Self {
        let is_set = compliance_until_ms != 0 && !planted(Bug::SiteComplianceShortened);
        let compliance = is_set.then_some(Retention::compliance(compliance_until_ms));
        Self { newest, compliance }
    }

    /// Returns the one that clients see. It lasts longest, and is the newest one if both end together.
    #[must_use]
    pub fn shown(self) -> Option<Retention> {
        self.compliance
            .into_iter()
            .chain(self.newest)
            .max_by_key(|one| one.until_ms)
    }
}

/// The changes of the lock of a version after its creation. The site that makes a change decides whether it is allowed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lock {
    /// The newest change of the retention.
    pub retention: Option<Stamped<Option<Retention>>>,
    /// The latest end that any site has set in compliance mode.
    pub compliance_until_ms: Option<Stamped<u64>>,
    /// The newest change of the legal hold.
    pub legal_hold: Option<Stamped<bool>>,
    /// For each site, the last change that has set a retention or a legal hold.
    pub protections: Vector,
}

impl Lock {
    /// Replaces or removes the retention.
    pub fn set_retention(&mut self, stamp: Stamp, retention: Option<Retention>) {
        keep_newer(&mut self.retention, Some(&Stamped::new(stamp, retention)));
        let compliance = retention.filter(|one| one.mode == RetentionMode::Compliance);
        let end = compliance.map(|one| Stamped::new(stamp, one.until_ms));
        keep_greater(&mut self.compliance_until_ms, end);
        if retention.is_some() {
            self.protections.include(stamp);
        }
    }

    /// Sets or releases the legal hold.
    pub fn set_legal_hold(&mut self, stamp: Stamp, is_on: bool) {
        keep_newer(&mut self.legal_hold, Some(&Stamped::new(stamp, is_on)));
        if is_on || planted(Bug::SiteReleaseUndoesDeletion) {
            self.protections.include(stamp);
        }
    }

    /// Returns the retentions of the version. `initial` is the one that it was created with.
    #[must_use]
    pub fn retentions(&self, initial: Option<Retention>) -> MergedRetentions {
        let newest = self.retention.map_or(initial, |change| change.value);
        MergedRetentions::new(newest, self.compliance_until_ms.map_or(0, |end| end.value))
    }

    /// Returns the retention that applies at a time. `initial` is the one that the version was created with.
    ///
    /// A retention in compliance mode applies until its end, even if another site has made a newer change.
    #[must_use]
    pub fn retention_at(&self, now_ms: u64, initial: Option<Retention>) -> Option<Retention> {
        let both = self.retentions(initial);
        both.compliance
            .filter(|one| now_ms < one.until_ms)
            .or(both.newest)
    }

    /// Returns whether the version has a legal hold. `initial` tells whether it was created with one.
    #[must_use]
    pub fn has_legal_hold(&self, initial: bool) -> bool {
        self.legal_hold.map_or(initial, |change| change.value)
    }

    /// Merges the changes of another site. Returns whether any of them is new.
    pub(crate) fn merge(&mut self, other: &Self) -> bool {
        keep_newer(&mut self.retention, other.retention.as_ref())
            | keep_greater(&mut self.compliance_until_ms, other.compliance_until_ms)
            | keep_newer(&mut self.legal_hold, other.legal_hold.as_ref())
            | self.protections.join(&other.protections)
    }

    /// Returns this lock without the changes that release a legal hold or end a retention before `until_ms`.
    #[must_use]
    pub fn without_releases(&self, until_ms: u64) -> Self {
        let extends = |change: &Stamped<Option<Retention>>| {
            change.value.is_some_and(|one| one.until_ms >= until_ms)
        };
        Self {
            retention: self.retention.filter(extends),
            legal_hold: self.legal_hold.filter(|change| change.value),
            ..self.clone()
        }
    }

    /// Sets the protections of `weakened` again that a later change of `other` has shortened or released without knowing
    /// them. This lock has merged both, and `draw` returns a new stamp. Returns whether it has changed.
    pub fn restore_unseen(
        &mut self,
        weakened: &Self,
        other: &Self,
        mut draw: impl FnMut() -> Stamp,
    ) -> bool {
        let mut is_changed = false;
        let until_ms = self.retentions(None).shown().map(|one| one.until_ms);
        if let Some(change) = weakened.retention
            && change.value.is_some_and(|one| {
                one.mode == RetentionMode::Governance && Some(one.until_ms) > until_ms
            })
            && !other.protections.covers(change.stamp)
        {
            self.set_retention(draw(), change.value);
            is_changed = true;
        }
        if let Some(change) = weakened.legal_hold.filter(|change| change.value)
            && !self.has_legal_hold(false)
            && !other.protections.covers(change.stamp)
        {
            self.set_legal_hold(draw(), true);
            is_changed = true;
        }
        is_changed
    }

    pub(crate) fn stamps(&self) -> impl Iterator<Item = Stamp> {
        let changes = [
            self.retention.map(|one| one.stamp),
            self.compliance_until_ms.map(|one| one.stamp),
            self.legal_hold.map(|one| one.stamp),
        ];
        changes
            .into_iter()
            .flatten()
            .chain(self.protections.stamps())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vector::stamp;

    fn retained(stamp: Stamp, mode: RetentionMode, until_ms: u64) -> Lock {
        let mut lock = Lock::default();
        lock.set_retention(stamp, Some(Retention { mode, until_ms }));
        lock
    }

    fn applying(lock: &Lock, now_ms: u64) -> Option<(RetentionMode, u64)> {
        let retention = lock.retention_at(now_ms, None);
        retention.map(|one| (one.mode, one.until_ms))
    }

    #[test]
    fn compliance_mode_keeps_the_later_end() {
        let mut lock = retained(stamp(1, 9), RetentionMode::Compliance, 100);
        assert!(lock.merge(&retained(stamp(2, 1), RetentionMode::Compliance, 200)));
        assert_eq!(applying(&lock, 0), Some((RetentionMode::Compliance, 200)));
    }

    #[test]
    fn a_newer_retention_in_governance_mode_follows_one_in_compliance_mode() {
        let mut lock = retained(stamp(1, 9), RetentionMode::Governance, 300);
        lock.merge(&retained(stamp(2, 1), RetentionMode::Compliance, 200));
        assert_eq!(applying(&lock, 199), Some((RetentionMode::Compliance, 200)));
        assert_eq!(applying(&lock, 200), Some((RetentionMode::Governance, 300)));
    }

    #[test]
    fn the_lock_of_the_creation_applies_until_it_is_changed() {
        let initial = Some(Retention {
            mode: RetentionMode::Governance,
            until_ms: 100,
        });
        let mut lock = Lock::default();
        assert!(lock.has_legal_hold(true) && lock.retention_at(0, initial) == initial);
        lock.set_retention(stamp(1, 1), None);
        lock.set_legal_hold(stamp(1, 2), false);
        assert!(!lock.has_legal_hold(true) && lock.retention_at(0, initial).is_none());
    }
}
