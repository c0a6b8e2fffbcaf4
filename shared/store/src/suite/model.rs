//! Runs random operations on an engine and on a sorted map, with several open views.

use super::Reopen;
use crate::{Batch, Change, Scan, View};
use bytes::Bytes;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

type Map = BTreeMap<Vec<u8>, Bytes>;

/// One operation. A view is selected by its number modulo the number of open views.
#[derive(Clone, Debug)]
enum Step {
    Commit(Vec<(Vec<u8>, Change)>),
    Open,
    Close(usize),
    Get(usize, Vec<u8>),
    Scan {
        view: usize,
        from: Bound<Vec<u8>>,
        to: Bound<Vec<u8>>,
        back: bool,
        limit: usize,
    },
    Persist,
    OpenSaved,
    Reopen,
}

/// The keys are short and use a small alphabet, so that operations meet. Some are prefixes of
/// others or have the first or last byte value.
fn key() -> impl Strategy<Value = Vec<u8>> {
    let letter = prop_oneof![Just(0_u8), Just(b'a'), Just(b'b'), Just(0xFF)];
    proptest::collection::vec(letter, 1..4)
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        3 => proptest::collection::vec(any::<u8>(), 0..40).prop_map(|bytes| Change::Put(bytes.into())),
        // These are long enough for blob files.
        2 => (any::<u8>(), 120..200_usize).prop_map(|(byte, len)| Change::Put(vec![byte; len].into())),
        2 => Just(Change::Delete),
    ]
}

fn bound() -> impl Strategy<Value = Bound<Vec<u8>>> {
    prop_oneof![
        Just(Bound::Unbounded),
        key().prop_map(Bound::Included),
        key().prop_map(Bound::Excluded),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let view = any::<usize>();
    prop_oneof![
        6 => proptest::collection::vec((key(), change()), 0..12).prop_map(Step::Commit),
        2 => Just(Step::Open),
        1 => view.prop_map(Step::Close),
        4 => (view, key()).prop_map(|(view, key)| Step::Get(view, key)),
        6 => (view, bound(), bound(), any::<bool>(), 0..30_usize)
            .prop_map(|(view, from, to, back, limit)| Step::Scan { view, from, to, back, limit }),
        1 => Just(Step::Persist),
        2 => Just(Step::OpenSaved),
        1 => Just(Step::Reopen),
    ]
}

/// Runs random operations on engines that `make` creates.
pub(crate) fn run<E: Reopen>(make: impl Fn() -> E) {
    let config = Config {
        cases: 32,
        failure_persistence: None,
        ..Config::default()
    };
    let steps = proptest::collection::vec(step(), 1..60);
    TestRunner::new(config)
        .run(&steps, |steps| {
            let mut bench = Bench {
                engine: make(),
                now: Map::new(),
                views: Vec::new(),
            };
            steps.into_iter().try_for_each(|step| bench.take(step))
        })
        .unwrap();
}

struct Bench<E> {
    views: Vec<(Box<dyn View>, Map)>,
    now: Map,
    engine: E,
}

impl<E: Reopen> Bench<E> {
    fn take(&mut self, step: Step) -> Result<(), TestCaseError> {
        match step {
            Step::Commit(changes) => {
                let batch = Batch {
                    changes: changes.into_iter().collect(),
                };
                for (key, change) in &batch.changes {
                    match change {
                        Change::Put(value) => self.now.insert(key.clone(), value.clone()),
                        Change::Delete => self.now.remove(key),
                    };
                }
                self.engine.store().commit(&batch).unwrap();
            }
            Step::Open => self
                .views
                .push((self.engine.store().view(), self.now.clone())),
            Step::Close(view) if !self.views.is_empty() => {
                self.views.swap_remove(view % self.views.len());
            }
            Step::Close(_) => {}
            Step::Get(view, key) => {
                let (view, map) = self.pick(view);
                let seen = view.get(&key).unwrap();
                prop_assert_eq!(seen.as_ref(), map.get(&key));
            }
            Step::Scan {
                view,
                from,
                to,
                back,
                limit,
            } => {
                let (view, map) = self.pick(view);
                let (from, to) = (
                    from.as_ref().map(Vec::as_slice),
                    to.as_ref().map(Vec::as_slice),
                );
                let scan = if back {
                    view.scan_back(from, to)
                } else {
                    view.scan(from, to)
                };
                prop_assert_eq!(take(scan, limit), expected(map, from, to, back, limit));
                let mut seen = Vec::new();
                let mut see = |key: &[u8], value: &[u8]| {
                    seen.push((key.to_vec(), Bytes::copy_from_slice(value)));
                    ControlFlow::Continue(())
                };
                view.visit(from, to, &mut see).unwrap();
                prop_assert_eq!(seen, expected(map, from, to, false, usize::MAX));
            }
            Step::Persist => self.engine.store().persist().unwrap(),
            Step::OpenSaved => {
                let view = self.engine.store().saved_view().unwrap();
                self.views.push((view, self.now.clone()));
            }
            Step::Reopen => {
                self.views.clear();
                self.engine.reopen();
            }
        }
        Ok(())
    }

    /// An open view. It opens one if there is none.
    fn pick(&mut self, view: usize) -> (&dyn View, &Map) {
        if self.views.is_empty() {
            self.views
                .push((self.engine.store().view(), self.now.clone()));
        }
        let number = view % self.views.len();
        let (view, map) = &self.views[number];
        (&**view, map)
    }
}

fn take(scan: Scan<'_>, limit: usize) -> Vec<(Vec<u8>, Bytes)> {
    let rows = scan.take(limit).map(Result::unwrap);
    rows.map(|(key, value)| (key.to_vec(), value)).collect()
}

fn expected(
    map: &Map,
    from: Bound<&[u8]>,
    to: Bound<&[u8]>,
    back: bool,
    limit: usize,
) -> Vec<(Vec<u8>, Bytes)> {
    let after = |key: &[u8]| match from {
        Bound::Included(edge) => key >= edge,
        Bound::Excluded(edge) => key > edge,
        Bound::Unbounded => true,
    };
    let before = |key: &[u8]| match to {
        Bound::Included(edge) => key <= edge,
        Bound::Excluded(edge) => key < edge,
        Bound::Unbounded => true,
    };
    let mut rows: Vec<_> = map
        .iter()
        .filter(|(key, _)| after(key) && before(key))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    if back {
        rows.reverse();
    }
    rows.truncate(limit);
    rows
}
