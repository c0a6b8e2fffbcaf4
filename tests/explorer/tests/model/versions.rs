//! Compares the state machine of the product with a plain list of versions for each key.
//!
//! ```text
//!  request ──┬──> cairn_explorer::versions ──> answer, changes ──┐
//!            └──> cairn_state::apply ─────> answer, changes ──┴──> equal?
//!  each new state: listing, versions by number, usage and the metadata audit
//!
//!  this file   every order of requests for one key, within limits
//!  random      long random histories of several keys, and all queries
//!  product     carries out requests with the state machine
//! ```

use std::collections::BTreeSet;
use std::fmt;

use cairn_explorer::explore::{Model, QuickMap, explore};
use cairn_explorer::versions::order::{Told, are_logged, told};
use cairn_explorer::versions::{
    Act, Bucket, Condition, Content, Key, Lock, Mode, Moment, Number, Refusal, Retention, Which,
};

mod planted;
mod product;
mod random;

use product::Product;

const KEY: Key = "a";
const KEYS: &[Key] = &[KEY];
/// Half of the longest step of the clock that is no jump.
const MOMENT_MS: u64 = cairn_model::limits::CLOCK_JUMP_MAX_MS / 2;
const MOST: usize = 3_000_000;

/// The limits of a search.
#[derive(Clone, Copy)]
struct Bounds {
    /// Number of versions and delete markers that are written.
    writes: Number,
    /// Number of moments that pass. Without any, there are no locks.
    moments: u64,
    /// Number of texts of an annotation. Without any, there are no annotations.
    texts: u8,
}

/// An expected state, and how the product differed from it in the last step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Point {
    bucket: Bucket,
    /// Number of versions and delete markers that were written.
    written: Number,
    /// The time. It advances in steps that are too short for a jump of the clock.
    moment: u64,
    broken: Option<String>,
}

/// A step between two states.
#[derive(Clone, Copy)]
enum Step {
    Act(Act),
    Wait,
}

struct Versions {
    bounds: Bounds,
    /// The time at which the search begins.
    start_ms: u64,
    /// The first rows that the search found for each expected state.
    rows: QuickMap<Point, Product>,
    refused: BTreeSet<&'static str>,
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Act(act) => act.fmt(out),
            Self::Wait => out.write_str("Wait"),
        }
    }
}

impl Versions {
    fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            start_ms: Product::new().state.now_ms,
            rows: QuickMap::default(),
            refused: BTreeSet::new(),
        }
    }

    /// The requests that are possible within the limits.
    fn acts(&self, point: &Point) -> Vec<Act> {
        let mut acts = vec![Act::SetMode(Mode::Enabled), Act::SetMode(Mode::Suspended)];
        if point.written < self.bounds.writes {
            acts.extend(writes(point.written, self.bounds.texts > 0));
        }
        if self.bounds.moments > 0 {
            acts.push(Act::EnableLock(None));
        }
        for version in point.bucket.versions(KEY) {
            let number = version.number;
            for bypass in [false, true] {
                let which = if version.is_null {
                    Which::Null
                } else {
                    Which::Number(number)
                };
                let key = KEY;
                acts.push(Act::DeleteVersion { key, which, bypass });
            }
            if point.bucket.has_lock && !version.is_marker {
                acts.extend(self.locks(number));
            }
            if self.bounds.texts > 0 && !version.is_marker {
                acts.extend((0..=self.bounds.texts).map(|text| Act::Annotate {
                    key: KEY,
                    number,
                    name: 0,
                    text,
                }));
            }
        }
        acts
    }

    /// Every change of the lock of a version.
    fn locks(&self, number: Number) -> Vec<Act> {
        let key = KEY;
        let hold = |is_held| Act::Hold {
            key,
            number,
            is_held,
        };
        let mut acts = vec![hold(true), hold(false)];
        let ends = (1..=self.bounds.moments).map(|moment| self.start_ms + moment * MOMENT_MS);
        let mut retentions = vec![Retention::Nothing];
        retentions.extend(ends.clone().map(Retention::Governance));
        retentions.extend(ends.map(Retention::Compliance));
        for retention in retentions {
            acts.extend([false, true].map(|bypass| Act::Retain {
                key,
                number,
                retention,
                bypass,
            }));
        }
        acts
    }

    /// Carries out a request with the product and with the model, and compares answers and changes.
    fn act(&mut self, point: &Point, product: &mut Product, act: &Act) -> Point {
        let mut next = point.clone();
        let moment = Moment {
            time_ms: product.state.now_ms,
            is_suspended: false,
            number: point.written + 1,
        };
        let expected = next.bucket.act(moment, act);
        let answer = product.act(act);
        let (wanted, changes) = match &expected {
            Ok(outcome) => (told(act, outcome), outcome.changes.as_slice()),
            Err(refusal) => {
                self.refused.insert(name(*refusal));
                (Told::Refused(*refusal), [].as_slice())
            }
        };
        next.written = product.written();
        let logged: Vec<_> = answer
            .changes
            .iter()
            .map(|one| product.record(one))
            .collect();
        if answer.told != wanted {
            next.broken = Some(format!("the answer is {:?}", answer.told));
        } else if !are_logged(changes, &logged) {
            next.broken = Some(format!("the change log has {logged:?}"));
        }
        next
    }
}

fn name(refusal: Refusal) -> &'static str {
    match refusal {
        Refusal::SourceChanged => "a copy of a missing version",
        Refusal::Locked => "a locked version",
        Refusal::BucketState => "a change that the bucket does not allow",
        _ => "another refusal",
    }
}

/// Every request that writes a version, if this many were written before.
fn writes(written: Number, has_annotations: bool) -> impl Iterator<Item = Act> {
    let key = KEY;
    let content = Content {
        etag: 1,
        length: 10,
    };
    let put = Act::Put {
        key,
        content,
        tags: 0,
        lock: Lock::default(),
        only_if: Condition::None,
    };
    let delete = Act::Delete {
        key,
        only_if: Condition::None,
    };
    let copies = (1..=written).flat_map(move |number| {
        let choices = [false, true]
            .into_iter()
            .take(1 + usize::from(has_annotations));
        choices.map(move |annotations| Act::Copy {
            from: key,
            number,
            to: key,
            etag: 1,
            annotations,
        })
    });
    [put, delete].into_iter().chain(copies)
}

impl Model for Versions {
    type State = Point;
    type Step = Step;

    fn initial(&mut self) -> Point {
        let point = Point::default();
        self.rows.insert(point.clone(), Product::new());
        point
    }

    fn successors(&mut self, point: &Point, out: &mut Vec<(Step, Point)>) {
        if point.broken.is_some() {
            return;
        }
        for act in self.acts(point) {
            let mut product = self.rows.get(point).unwrap().clone();
            let next = self.act(point, &mut product, &act);
            self.rows.entry(next.clone()).or_insert(product);
            out.push((Step::Act(act), next));
        }
        if point.moment < self.bounds.moments {
            let mut product = self.rows.get(point).unwrap().clone();
            product.state.now_ms += MOMENT_MS;
            let next = Point {
                moment: point.moment + 1,
                ..point.clone()
            };
            self.rows.entry(next.clone()).or_insert(product);
            out.push((Step::Wait, next));
        }
    }

    fn check(&mut self, point: &Point) -> Result<(), String> {
        match &point.broken {
            Some(broken) => Err(broken.clone()),
            None => self.rows.get(point).unwrap().compare(&point.bucket, KEYS),
        }
    }

    fn landmarks(&mut self, point: &Point, seen: &mut BTreeSet<&'static str>) {
        let versions = point.bucket.versions(KEY);
        let newest = versions.first();
        let marks = [
            (
                newest.is_some_and(|one| one.is_null && one.is_marker),
                "a null delete marker",
            ),
            (
                versions.iter().skip(1).any(|one| one.is_null),
                "an older null version",
            ),
            (
                newest.is_some_and(|one| !one.is_marker && one.number < point.written),
                "an older version that is the newest again",
            ),
            (
                versions.iter().filter(|one| one.annotations > 0).count() > 1,
                "several versions with annotations",
            ),
        ];
        let marks = marks.iter().filter(|(is_so, _)| *is_so);
        seen.extend(marks.map(|(_, mark)| mark));
        seen.extend(&self.refused);
    }

    fn show(&mut self, point: &Point) -> String {
        format!("{point:?}")
    }
}

fn sound(bounds: Bounds, landmarks: &[&str]) {
    let explored = explore(&mut Versions::new(bounds), MOST);
    println!("{} states, {} steps", explored.states, explored.steps);
    if let Some(found) = explored.counterexample {
        panic!("{found}");
    }
    assert!(explored.complete);
    for landmark in landmarks {
        assert!(
            explored.landmarks.contains(landmark),
            "this situation never occurred: {landmark}"
        );
    }
}

#[test]
fn versions_in_unversioned_enabled_and_suspended_buckets() {
    let bounds = Bounds {
        writes: 5,
        moments: 0,
        texts: 0,
    };
    sound(
        bounds,
        &[
            "a null delete marker",
            "an older null version",
            "an older version that is the newest again",
            "a copy of a missing version",
        ],
    );
}

#[test]
#[ignore = "long: a large search; the state machine's apply::tests::locks check the rules"]
fn locks_of_two_versions() {
    let bounds = Bounds {
        writes: 2,
        moments: 2,
        texts: 0,
    };
    sound(
        bounds,
        &[
            "a locked version",
            "a change that the bucket does not allow",
        ],
    );
}

#[test]
#[ignore = "long: a large search; the state machine's apply::tests::annotations check the rules"]
fn annotations_of_copies() {
    let bounds = Bounds {
        writes: 4,
        moments: 0,
        texts: 2,
    };
    sound(bounds, &["several versions with annotations"]);
}
