//! Remembers the replicas that have failed a query, so that later queries do not wait for them again. The module is pure.
//!
//! After a pause, one query tries the replica. The other queries avoid the replica until that trial has succeeded.

use std::collections::BTreeMap;
use std::time::Duration;

/// The pause after a failure. It doubles while the replica fails again soon.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// Why a query may ask a replica first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    /// The replica works.
    Trusted,
    /// The query finds out whether the replica works again.
    Trial,
}

#[derive(Debug)]
struct Failure {
    at: Duration,
    pause: Duration,
    /// When the next trial is due. `None` after the replica has recovered.
    trial_at: Option<Duration>,
}

/// The last failure of each replica. Times are those of the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Avoidance(BTreeMap<u64, Failure>);

impl Avoidance {
    pub(super) fn is_avoided(&self, node: u64) -> bool {
        let failure = self.0.get(&node);
        failure.is_some_and(|failure| failure.trial_at.is_some())
    }

    /// Returns `None` if a query must not ask `node` first.
    pub(super) fn admit(&mut self, node: u64, now: impl FnOnce() -> Duration) -> Option<Admission> {
        let Some(Failure {
            pause,
            trial_at: Some(trial_at),
            ..
        }) = self.0.get_mut(&node)
        else {
            return Some(Admission::Trusted);
        };
        let now = now();
        if now < *trial_at {
            return None;
        }
        // The caller of a trial may give up, so the next trial does not wait for its outcome.
        *trial_at = now + *pause;
        Some(Admission::Trial)
    }

    pub(super) fn note_recovery(&mut self, node: u64) {
        if let Some(failure) = self.0.get_mut(&node) {
            failure.trial_at = None;
        }
    }

    pub(super) fn note_failure(&mut self, node: u64, admission: Admission, now: Duration) {
        // All queries that were in progress fail together, and count once.
        if admission == Admission::Trusted && self.is_avoided(node) {
            return;
        }
        let pause = match self.0.get(&node) {
            Some(last) if now < last.at + 2 * last.pause => PAUSE_MAX.min(2 * last.pause),
            Some(_) | None => PAUSE_MIN,
        };
        let failure = Failure {
            at: now,
            pause,
            trial_at: Some(now + pause),
        };
        self.0.insert(node, failure);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_of_a_replica_that_keeps_failing_become_rare_until_it_recovers() {
        let mut avoidance = Avoidance::default();
        let mut admitted = Vec::new();
        for millis in (0..12_000).step_by(100) {
            let now = Duration::from_millis(millis);
            if let Some(admission) = avoidance.admit(1, || now) {
                assert_eq!(avoidance.admit(2, || now), Some(Admission::Trusted));
                avoidance.note_failure(1, admission, now);
                avoidance.note_failure(1, Admission::Trusted, now);
                admitted.push(millis);
            }
        }
        assert_eq!(admitted, [0, 500, 1_500, 3_500, 7_500, 11_500]);

        let later = Duration::from_secs(60);
        assert_eq!(avoidance.admit(1, || later), Some(Admission::Trial));
        assert_eq!(avoidance.admit(1, || later), None, "one trial at a time");
        avoidance.note_recovery(1);
        assert_eq!(avoidance.admit(1, || later), Some(Admission::Trusted));
        avoidance.note_failure(1, Admission::Trusted, later);
        let due = later + PAUSE_MIN;
        assert_eq!(avoidance.admit(1, || due), Some(Admission::Trial));
    }
}
