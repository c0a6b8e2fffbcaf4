//! Judges what clients have seen. All times count from the start of the run.

use std::fmt;
use std::time::Duration;

/// Requests must succeed again this long after a fault has begun or ended.
pub(crate) const RECOVERY: Duration = Duration::from_secs(30);
/// The status must name a fault, and an alert condition must hold, within this time.
pub(crate) const DIAGNOSIS: Duration = Duration::from_mins(2);
/// A rolling restart may add this much to a request.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The rules that a run checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    Data,
    Service,
    Truth,
    Diagnosis,
    Operator,
    RollingRestart,
    SlowLink,
    Blame,
}

impl fmt::Display for Rule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Data => "rule 1 (no lost, stale or wrong data)",
            Self::Service => "rule 2 (requests succeed again)",
            Self::Truth => "rule 3 (the status is true)",
            Self::Diagnosis => "rule 4 (faults are named, and clear)",
            Self::Operator => "rule 5 (operators have a way out)",
            Self::RollingRestart => "rule 6 (clients do not notice a rolling restart)",
            Self::SlowLink => "rule 7 (a slow machine does no more harm than a dead one)",
            Self::Blame => "rule 8 (no healthy disk is blamed)",
        })
    }
}

/// What the status has promised for the present faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Promise {
    Nothing,
    /// The data survives. Writes may need more shards than reads do.
    Reads,
    Everything,
}

/// A moment at which a fault began or ended.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    pub(crate) at: Duration,
    pub(crate) promise: Promise,
}

/// A request of a client, with all its attempts.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) begun: Duration,
    pub(crate) ended: Duration,
    /// The promise that covers it.
    pub(crate) needs: Promise,
    /// The method and the key, followed by the errors of the attempts.
    pub(crate) story: String,
    pub(crate) has_failed: bool,
}

impl Request {
    fn took(&self) -> Duration {
        self.ended.saturating_sub(self.begun)
    }
}

/// The health checks of one server, and a write to that server right afterwards.
#[derive(Debug, Clone)]
pub(crate) struct Probe {
    pub(crate) at: Duration,
    pub(crate) server: String,
    pub(crate) is_ready: bool,
    /// Whether `/health/writes` was 200.
    pub(crate) claims_writes: bool,
    pub(crate) write: Result<(), String>,
}

/// Each change with the time of the next one.
fn periods(changes: &[Change]) -> impl Iterator<Item = (Change, Duration)> {
    let ends = changes.iter().skip(1).map(|next| next.at);
    changes.iter().copied().zip(ends.chain([Duration::MAX]))
}

/// Finds requests that the status had promised, that began after the time for recovery, and that failed or hung.
pub(crate) fn outage(changes: &[Change], requests: &[Request]) -> Option<String> {
    periods(changes).find_map(|(change, end)| {
        let is_covered = |one: &&Request| {
            (change.at..end).contains(&one.begun) && one.needs <= change.promise
        };
        // What happens after the next change says nothing about this one.
        let is_bad = |one: &&Request| {
            (one.has_failed && one.ended < end) || one.ended.min(end) > one.begun + RECOVERY
        };
        let is_late = |one: &&Request| one.begun > change.at + RECOVERY;
        let late = requests.iter().filter(is_covered).filter(is_late);
        let bad = late.clone().filter(is_bad);
        let last = bad.clone().max_by_key(|one| one.begun)?;
        Some(format!(
            "{} of {} requests failed or hung later than {RECOVERY:?} after the change. The last began after {:.0?} and took {:.1?}: {}",
            bad.count(),
            late.count(),
            last.begun.saturating_sub(change.at),
            last.took(),
            last.story
        ))
    })
}

/// Finds a server whose `/health/writes` has contradicted every real write for longer than the time for recovery.
pub(crate) fn false_write_health(changes: &[Change], probes: &[Probe]) -> Option<String> {
    periods(changes).find_map(|(change, end)| {
        // The check also fails if a server is out of service or data is unreadable, although writes may then succeed.
        let may_be_careful = |probe: &Probe| !probe.is_ready || change.promise != Promise::Everything;
        let is_false = |probe: &&Probe| match probe.write {
            Ok(()) => !probe.claims_writes && !may_be_careful(probe),
            Err(_) => probe.claims_writes,
        };
        let probes = probes.iter().filter(|one| (change.at..end).contains(&one.at));
        probes.clone().filter(is_false).find_map(|first| {
            let later = |one: &&Probe| one.server == first.server && one.at >= first.at;
            let is_alike = |one: &&Probe| is_false(one) && one.claims_writes == first.claims_writes;
            let last = probes.clone().filter(later).take_while(is_alike).last()?;
            let lasted = last.at.saturating_sub(first.at);
            (lasted > RECOVERY).then(|| match &last.write {
                Ok(()) => format!(
                    "for {lasted:.0?}, /health/writes of {} failed while every write succeeded",
                    last.server
                ),
                Err(why) => format!(
                    "for {lasted:.0?}, /health/writes of {} was 200 while every write failed: {why}",
                    last.server
                ),
            })
        })
    })
}

/// Compares the requests `during` a rolling restart with those `before`. `stall` is the longest time for which the test
/// machine itself has stood still. Returns the figures, as an error if they break the rule.
pub(crate) fn rolling_restart(
    before: &[Request],
    during: &[Request],
    stall: Duration,
) -> Result<String, String> {
    let mut times: Vec<Duration> = before.iter().map(Request::took).collect();
    times.sort();
    let usual = times.get(times.len() / 2).ok_or("no request has ended")?;
    let longest = during.iter().max_by_key(|one| one.took());
    let longest = longest.ok_or("no request has ended")?;
    let delay = longest.took().saturating_sub(*usual);
    let failed: Vec<&Request> = during.iter().filter(|one| one.has_failed).collect();
    let figures = format!(
        "{} of {} requests failed, and the longest took {delay:.2?} more than the usual {usual:.0?}",
        failed.len(),
        during.len(),
    );
    match failed.first() {
        Some(failed) => Err(format!("{figures}: {}", failed.story)),
        None if delay > RESTART_DELAY + stall => Err(format!("{figures}: {}", longest.story)),
        None => Ok(figures),
    }
}

/// Compares the numbers of uploads. Returns the figures, as an error if they break the rule.
pub(crate) fn slow_link(slow: u64, dead: u64) -> Result<String, String> {
    /// Uploads that end just outside the measured time.
    const SLACK: u64 = 4;
    let figures = format!("{slow} uploads succeeded with the slow machine, and {dead} without it");
    if 3 * (slow + SLACK) >= 2 * dead {
        Ok(figures)
    } else {
        Err(figures)
    }
}

/// Finds the line of a log in which a server gives up a disk.
pub(crate) fn blamed_disk(log: &str) -> Option<&str> {
    let signs = [
        "the disk is isolated",
        "the disk failed",
        "its file system does not respond",
        "stops using its metadata",
        "gets no copy of the metadata",
        "no complete copy of the metadata works",
        "going on without this directory",
    ];
    log.lines()
        .find(|line| signs.iter().any(|sign| line.contains(sign)))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn changes(list: &[(u64, Promise)]) -> Vec<Change> {
        let change = |&(seconds, promise)| Change {
            at: at(seconds),
            promise,
        };
        list.iter().map(change).collect()
    }

    /// One write in each of these seconds.
    fn writes(seconds: Range<u64>, took: u64, has_failed: bool) -> Vec<Request> {
        let write = |second| Request {
            begun: at(second),
            ended: at(second + took),
            needs: Promise::Everything,
            story: "PUT k".to_owned(),
            has_failed,
        };
        seconds.map(write).collect()
    }

    fn probes(seconds: Range<u64>, claims_writes: bool, works: bool) -> Vec<Probe> {
        let probe = |second| Probe {
            at: at(second),
            server: "m1".to_owned(),
            is_ready: true,
            claims_writes,
            write: if works { Ok(()) } else { Err("503".into()) },
        };
        seconds.map(probe).collect()
    }

    #[test]
    fn a_slow_machine_may_cost_a_third_of_the_uploads() {
        assert!(slow_link(40, 60).is_ok());
        assert!(slow_link(2, 6).is_ok());
        assert!(slow_link(22, 60).is_err());
    }

    #[test]
    fn requests_may_fail_for_thirty_seconds_after_each_change() {
        let one = changes(&[(0, Promise::Everything)]);
        assert_eq!(outage(&one, &writes(0..31, 0, true)), None);
        assert!(outage(&one, &writes(0..32, 0, true)).is_some());
        let two = changes(&[(0, Promise::Everything), (25, Promise::Everything)]);
        assert_eq!(outage(&two, &writes(0..55, 0, true)), None);
    }

    #[test]
    fn one_late_request_that_fails_or_hangs_is_an_outage() {
        let one = changes(&[(0, Promise::Everything)]);
        assert!(outage(&one, &writes(50..51, 0, true)).is_some());
        assert!(outage(&one, &writes(40..41, 31, false)).is_some());
        assert_eq!(outage(&one, &writes(0..30, 60, false)), None);
    }

    #[test]
    fn only_what_was_promised_counts() {
        let reads = changes(&[(0, Promise::Reads)]);
        assert_eq!(outage(&reads, &writes(0..90, 0, true)), None);
        let overtaken = changes(&[(0, Promise::Everything), (50, Promise::Nothing)]);
        assert_eq!(outage(&overtaken, &writes(40..50, 60, true)), None);
    }

    #[test]
    fn the_write_check_may_be_wrong_for_thirty_seconds() {
        let nothing = changes(&[(0, Promise::Nothing)]);
        assert_eq!(
            false_write_health(&nothing, &probes(0..31, true, false)),
            None
        );
        assert!(false_write_health(&nothing, &probes(0..32, true, false)).is_some());
        let interrupted = [
            probes(0..20, true, false),
            probes(20..21, true, true),
            probes(21..40, true, false),
        ];
        assert_eq!(false_write_health(&nothing, &interrupted.concat()), None);
    }

    #[test]
    fn the_write_check_may_be_careful_only_beyond_the_promise() {
        let careful = probes(0..40, false, true);
        let judge = |promise| false_write_health(&changes(&[(0, promise)]), &careful);
        assert_eq!(judge(Promise::Reads), None);
        assert!(judge(Promise::Everything).is_some());
    }

    #[test]
    fn a_rolling_restart_may_add_one_second_and_no_failure() {
        let before = writes(0..5, 1, false);
        let judge = |took, has_failed, stall| {
            rolling_restart(&before, &writes(9..12, took, has_failed), at(stall))
        };
        assert!(judge(2, false, 0).is_ok());
        assert!(judge(3, false, 0).is_err());
        assert!(judge(3, false, 1).is_ok());
        assert!(judge(1, true, 9).is_err());
    }
}
