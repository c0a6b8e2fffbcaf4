//! Checks the requests of concurrent clients against the order of the change log.
//!
//! ```text
//!  change log         put 1      delete 2    tags 3           the order in which requests were carried out
//!  states of a bucket   0   │   1    │   2   │   3
//!  client A          ├── put ──┤  ├─ refused ─┤              a request without a change must fit to a state
//!  client B               ├─ read ─┤                          between its start and its end
//! ```
//!
//! So the log must contain every acknowledged change once, in an order that explains all answers. No other order has
//! to be searched for.

use std::collections::BTreeMap;

use super::listing::{Listing, Page};
use super::mirror::Record;
use super::{
    Act, Bucket, Change, Key, Moment, Number, Outcome, Refusal, Retention, Usage, Version, Which,
};

/// How long before its time a retention may end. The clocks of the cluster are wrong by less, unless an operator has
/// accepted a jump.
const TOLERANCE_MS: u64 = 24 * 3_600_000;

/// What a client has asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Asked {
    /// A change.
    Act(Act),
    /// A version, or the newest one.
    Find(Key, Option<Which>),
    /// A page of versions.
    Page(Listing),
    /// The usage of the bucket.
    Usage,
}

/// What a client was told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Told {
    /// Nothing. The request may have been carried out.
    Nothing,
    /// The request was refused.
    Refused(Refusal),
    /// The request was carried out.
    Done {
        /// The version that was written, or deleted by its number. Otherwise 0.
        number: Number,
        /// Whether a deletion has found what it was asked to delete.
        existed: bool,
    },
    /// This version exists.
    Found(Option<Version>),
    /// A page of versions.
    Page(Page),
    /// The usage of the bucket.
    Usage(Usage),
}

/// A request and its answer. All clients take their ticks from the same counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The id of the request.
    pub request: String,
    /// The request.
    pub asked: Asked,
    /// The answer.
    pub told: Told,
    /// Tick of the request.
    pub called: u64,
    /// Tick of the answer.
    pub answered: u64,
    /// The time that the cluster has named in its answer.
    pub time_ms: u64,
    /// The true time of the answer, or `None` after an operator has accepted a jump of the clock.
    pub true_ms: Option<u64>,
}

/// Checks all requests for a bucket. `start` is its state before them, and `records` are its changes since then.
///
/// # Errors
/// Describes the first request that no order explains.
pub fn check(start: &Bucket, calls: &[Call], records: &[Record]) -> Result<(), String> {
    let mut replay = Replay {
        states: vec![start.clone()],
        places: BTreeMap::new(),
        last_called: 0,
    };
    let named = calls.iter().map(|call| (call.request.as_str(), call));
    let named: BTreeMap<&str, &Call> = named.collect();
    for group in records.chunk_by(|one, other| one.request == other.request) {
        let request = group.first().map_or("", |record| record.request.as_str());
        let Some(call) = named.get(request).copied() else {
            return Err(format!("no client has asked for these changes: {group:?}"));
        };
        replay
            .carry_out(call, group)
            .map_err(|why| format!("{why}: {call:?} and the changes {group:?}"))?;
    }
    replay.place_others(calls)
}

/// The states of the bucket in the order of the change log.
struct Replay<'c> {
    /// The first state, and the one after each request in the log.
    states: Vec<Bucket>,
    /// The number of the state after each request in the log.
    places: BTreeMap<&'c str, usize>,
    /// The last tick of a request in the log so far.
    last_called: u64,
}

impl<'c> Replay<'c> {
    /// Carries out the next request of the log.
    fn carry_out(&mut self, call: &'c Call, group: &[Record]) -> Result<(), String> {
        let (Asked::Act(act), Some(first), Some(state)) =
            (&call.asked, group.first(), self.states.last())
        else {
            return Err("a request that changes nothing is in the log".to_owned());
        };
        let moment = Moment {
            time_ms: first.time_ms,
            is_suspended: false,
            number: first.version,
        };
        let mut bucket = state.clone();
        let outcome = bucket.act(moment, act);
        let outcome = outcome.map_err(|refusal| format!("it had to be refused: {refusal:?}"))?;
        if !are_logged(&outcome.changes, group) {
            return Err(format!("the log had to contain {outcome:?}"));
        }
        if call.told != Told::Nothing {
            if call.answered < self.last_called {
                return Err("a later request is before it in the log".to_owned());
            }
            if call.told != told(act, &outcome) || call.time_ms != first.time_ms {
                return Err(format!("the answer had to be {:?}", told(act, &outcome)));
            }
            check_retention(state, act, call.true_ms)?;
        }
        self.last_called = self.last_called.max(call.called);
        let place = self.states.len();
        if self.places.insert(&call.request, place).is_some() {
            return Err("the request is in the log twice".to_owned());
        }
        self.states.push(bucket);
        Ok(())
    }

    /// Finds a state for each request that is not in the log. The states of requests that follow each other must not
    /// go back.
    fn place_others(&self, calls: &'c [Call]) -> Result<(), String> {
        let mut placed: Vec<(&Call, usize)> = Vec::new();
        let mut others: Vec<&Call> = Vec::new();
        for call in calls {
            match self.places.get(call.request.as_str()) {
                Some(place) => placed.push((call, *place)),
                None if call.told == Told::Nothing => {}
                None => others.push(call),
            }
        }
        let in_log = placed.clone();
        others.sort_by_key(|call| call.called);
        for call in others {
            let earlier = placed
                .iter()
                .filter(|(one, _)| one.told != Told::Nothing && one.answered < call.called);
            let from = earlier.map(|(_, place)| *place).max().unwrap_or(0);
            let later = in_log.iter().filter(|(one, _)| one.called > call.answered);
            let to = later.map(|(_, place)| *place).min();
            let to = to.unwrap_or(self.states.len());
            let possible = self.states.iter().enumerate().take(to).skip(from);
            let mut fitting = possible.filter(|(_, state)| fits(state, call));
            match fitting.next() {
                Some((place, _)) => placed.push((call, place)),
                None => {
                    let state = self.states.get(from);
                    return Err(format!(
                        "no state between {from} and {to} explains {call:?}; the first is {state:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Whether the change log has exactly these changes.
#[must_use]
pub fn are_logged(changes: &[Change], records: &[Record]) -> bool {
    let mut both = changes.iter().zip(records);
    changes.len() == records.len() && both.all(|(change, record)| is_change(change, record))
}

fn is_change(change: &Change, record: &Record) -> bool {
    let etag = match change.content.etag {
        0 => String::new(),
        etag => etag.to_string(),
    };
    (change.event, change.key, change.number) == (record.event, record.key.as_str(), record.version)
        && (change.is_null, change.content.length) == (record.is_null, record.length)
        && etag == record.etag
}

/// The answer to a request with this outcome.
#[must_use]
pub fn told(act: &Act, outcome: &Outcome) -> Told {
    let number = outcome.changes.first().map_or(0, |change| change.number);
    let number = match act {
        Act::Put { .. } | Act::Complete { .. } | Act::Copy { .. } | Act::DeleteVersion { .. } => {
            number
        }
        Act::Delete { .. } if outcome.changes.iter().any(Change::is_marker) => number,
        _ => 0,
    };
    Told::Done {
        number,
        existed: outcome.existed,
    }
}

/// Whether an answer without a change is right in this state.
fn fits(state: &Bucket, call: &Call) -> bool {
    match (&call.asked, &call.told) {
        (Asked::Find(key, None), Told::Found(found)) => state.newest(key) == *found,
        (Asked::Find(key, Some(which)), Told::Found(found)) => state.named(key, *which) == *found,
        (Asked::Page(asked), Told::Page(page)) => state.page(asked) == *page,
        (Asked::Usage, Told::Usage(usage)) => state.usage() == *usage,
        (Asked::Act(act), told) => {
            let moment = Moment {
                time_ms: call.time_ms,
                is_suspended: *told == Told::Refused(Refusal::ClockSuspended),
                number: Number::MAX,
            };
            match (state.clone().act(moment, act), told) {
                (Err(refusal), Told::Refused(told)) => refusal == *told,
                (Ok(outcome), Told::Done { number, existed }) => {
                    outcome.changes.is_empty() && *number == 0 && outcome.existed == *existed
                }
                _ => false,
            }
        }
        _ => false,
    }
}

/// No retention ends long before its time because a clock is wrong.
fn check_retention(state: &Bucket, act: &Act, true_ms: Option<u64>) -> Result<(), String> {
    let (Some(true_ms), Act::DeleteVersion { key, which, bypass }) = (true_ms, act) else {
        return Ok(());
    };
    let version = state.named(key, *which).unwrap_or_default();
    let is_bypassed = *bypass && matches!(version.lock.retention, Retention::Governance(_));
    if !is_bypassed && true_ms + TOLERANCE_MS < version.lock.retention.end_ms() {
        Err(format!("the retention ended before its time, at {true_ms}"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Condition, Content, Event, Lock, Mode};
    use super::*;

    const TIME: u64 = 1_000;

    fn put(etag: u32) -> Act {
        Act::Put {
            key: "a",
            content: Content { etag, length: 1 },
            tags: 0,
            lock: Lock::default(),
            only_if: Condition::None,
        }
    }

    fn remove(number: Number) -> Act {
        Act::DeleteVersion {
            key: "a",
            which: Which::Number(number),
            bypass: false,
        }
    }

    fn call(request: &str, asked: Asked, told: Told, (called, answered): (u64, u64)) -> Call {
        Call {
            request: request.to_owned(),
            asked,
            told,
            called,
            answered,
            time_ms: TIME,
            true_ms: Some(TIME),
        }
    }

    fn done(number: Number, existed: bool) -> Told {
        Told::Done { number, existed }
    }

    fn record(request: &str, position: Number, event: Event, version: Number) -> Record {
        Record {
            position,
            event,
            bucket: 1,
            key: "a".to_owned(),
            version,
            is_null: false,
            etag: version.to_string(),
            length: 1,
            time_ms: TIME,
            request: request.to_owned(),
        }
    }

    fn versioned() -> Bucket {
        Bucket {
            mode: Mode::Enabled,
            ..Bucket::default()
        }
    }

    /// Puts 1 and 2 follow each other, and a read is concurrent with the second one.
    fn history(seen: u32) -> (Vec<Call>, Vec<Record>) {
        let found = Version {
            number: seen.into(),
            content: Content {
                etag: seen,
                length: 1,
            },
            written_ms: TIME,
            ..Version::default()
        };
        let found = Told::Found((seen != 0).then_some(found));
        let calls = vec![
            call("one", Asked::Act(put(1)), done(1, false), (1, 2)),
            call("two", Asked::Act(put(2)), done(2, false), (3, 6)),
            call("read", Asked::Find("a", None), found, (4, 5)),
        ];
        let records = vec![
            record("one", 1, Event::Put, 1),
            record("two", 2, Event::Put, 2),
        ];
        (calls, records)
    }

    fn judged((calls, records): &(Vec<Call>, Vec<Record>)) -> bool {
        check(&versioned(), calls, records).is_ok()
    }

    #[test]
    fn a_read_sees_a_state_of_its_time() {
        assert!(judged(&history(1)) && judged(&history(2)));
        assert!(!judged(&history(0)), "the first put was acknowledged");
        let (mut calls, records) = history(2);
        let again = Call {
            request: "again".to_owned(),
            called: 7,
            answered: 8,
            ..history(1).0.remove(2)
        };
        calls.push(again);
        assert!(
            !judged(&(calls, records)),
            "a later read sees an older state"
        );
    }

    #[test]
    fn every_acknowledged_change_is_in_the_log_once_and_in_order() {
        let (calls, records) = history(2);
        let missing = records[..1].to_vec();
        assert!(!judged(&(calls.clone(), missing)));
        let mut swapped = records.clone();
        swapped.reverse();
        assert!(!judged(&(calls.clone(), swapped)));
        let mut twice = records.clone();
        twice.push(Record {
            etag: "1".to_owned(),
            ..record("one", 3, Event::Put, 3)
        });
        assert!(!judged(&(calls.clone(), twice)));
        let mut strange = records;
        strange.push(record("nobody", 3, Event::Put, 3));
        assert!(!judged(&(calls, strange)));
    }

    #[test]
    fn a_request_without_an_answer_may_have_been_carried_out() {
        let (mut calls, records) = history(1);
        calls[1].told = Told::Nothing;
        assert!(judged(&(calls.clone(), records.clone())));
        assert!(judged(&(calls, records[..1].to_vec())));
    }

    #[test]
    fn a_refusal_needs_a_reason() {
        let (mut calls, records) = history(2);
        let refused = Told::Refused(Refusal::Locked);
        calls.push(call("delete", Asked::Act(remove(1)), refused, (7, 8)));
        assert!(!judged(&(calls.clone(), records.clone())));
        calls[3].told = done(0, false);
        assert!(!judged(&(calls.clone(), records.clone())), "it exists");
        calls[3].asked = Asked::Act(remove(3));
        assert!(judged(&(calls, records)), "it does not exist");
    }

    #[test]
    fn a_retention_does_not_end_by_a_wrong_clock() {
        let mut bucket = versioned();
        let moment = Moment {
            time_ms: TIME,
            number: 1,
            ..Moment::default()
        };
        bucket.act(moment, &put(1)).unwrap();
        let end = TIME + 2 * TOLERANCE_MS;
        bucket.keys.get_mut("a").unwrap()[0].lock.retention = Retention::Compliance(end);
        let mut deleted = call("x", Asked::Act(remove(1)), done(1, true), (1, 2));
        deleted.time_ms = end;
        let mut records = vec![record("x", 2, Event::Deleted, 1)];
        records[0].time_ms = end;
        let judge = |call: &Call| check(&bucket, std::slice::from_ref(call), &records).is_ok();
        assert!(!judge(&deleted));
        deleted.true_ms = None;
        assert!(judge(&deleted), "an operator has accepted the jump");
    }
}
