//! Decides which test starts next. All numbers and lists that tune a run are in this file.
//!
//! A run is as long as its work takes the processors, unless they are idle. Most scenarios wait for disks, processes and
//! timeouts, so several run side by side, and more are added while processors are spare. Tests that only compute run at a low
//! priority and use what is left. Within each class the longest test starts first, so that none runs alone at the end.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::{Cost, TestId};
use crate::test::Length;

/// Tests of [`Class::Cluster`] at the same time, for each processor.
const CLUSTERS: usize = 1;
/// Tests of [`Class::Compute`] at the same time, for each processor.
const COMPUTING: usize = 1;
/// Tests of normal priority, clusters included, that run for each processor however busy the machine is.
const NORMAL_MIN: usize = 2;
/// The limit of such tests for each processor, however idle the machine is.
const NORMAL_MAX: usize = 6;
/// A test beyond [`NORMAL_MIN`] starts if this share of the last [`SAMPLE_PERIOD`] was spare.
const SPARE_PERCENT_MIN: u64 = 25;
/// How often the spare time is measured. Each measurement admits one further test at most.
pub(super) const SAMPLE_PERIOD: Duration = Duration::from_secs(1);

/// The niceness of [`Class::Compute`].
const COMPUTE_NICENESS: i32 = 10;
/// A test of normal priority counts as hung after this time. The deadlines in the tests are shorter, because they can say
/// what a test has waited for.
const TIME_LIMIT: Duration = Duration::from_mins(45);
/// The same for a long test, and for a test of low priority, which gets little CPU time for most of a run.
const LONG_TIME_LIMIT: Duration = Duration::from_hours(2);

/// The beginnings of the IDs of [`Class::Cluster`].
const CLUSTER_TESTS: &[&str] = &["cairn-tests/cluster::", "cairn-tests/released::cluster_"];
/// The beginnings of the IDs of [`Class::Compute`].
const COMPUTE_TESTS: &[&str] = &[
    "cairn-compression/",
    "cairn-cutting/",
    "cairn-data/",
    "cairn-digest/",
    "cairn-erasure/",
    "cairn-explorer/",
    "cairn-journal/journal_durability::",
    "cairn-keyspace/",
    "cairn-metadata/raft_cluster::",
    "cairn-objects/",
    "cairn-placement/",
    "cairn-policy/",
    "cairn-s3/",
    "cairn-sites/",
    "cairn-state/",
    "cairn-storage-node/",
    "cairn-tests/sim::",
    "cairn-tlog/",
    "cairn-wire/",
    "suite/doc-tests::",
    "suite/hunt-",
    "suite/simulation::",
];

/// What a test needs of the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    /// A cluster of eight processes. It mostly waits, but regards a slow process as failed.
    Cluster,
    /// Uses sockets, files or processes, and so has deadlines in real time.
    RealTime,
    /// Only computes, or has a simulated clock. It passes however little CPU time it gets.
    Compute,
}

impl Class {
    pub(super) fn of(id: &TestId) -> Self {
        if id.begins_with_any(CLUSTER_TESTS) {
            Self::Cluster
        } else if id.begins_with_any(COMPUTE_TESTS) {
            Self::Compute
        } else {
            Self::RealTime
        }
    }

    pub(super) fn niceness(self) -> Option<i32> {
        match self {
            Self::Cluster | Self::RealTime => None,
            Self::Compute => Some(COMPUTE_NICENESS),
        }
    }

    /// How long a test of this cost occupies its place. The wall time of a test of low priority depends on the others.
    fn length(self, cost: Cost) -> Duration {
        match self {
            Self::Cluster | Self::RealTime => cost.wall,
            Self::Compute => cost.cpu,
        }
    }
}

/// The time after which a test is killed.
pub(super) fn time_limit(class: Class, length: Length) -> Duration {
    match (class, length) {
        (Class::Cluster | Class::RealTime, Length::Basic | Length::Short) => TIME_LIMIT,
        (Class::Compute, _) | (_, Length::Long) => LONG_TIME_LIMIT,
    }
}

/// The tests that wait for their start.
pub(super) struct Schedule<T> {
    processors: usize,
    waiting: BTreeMap<Class, VecDeque<T>>,
    /// Whether the last measurement admits a test beyond [`NORMAL_MIN`].
    has_spare_time: bool,
}

impl<T> Schedule<T> {
    /// Takes each test with its class and its expected cost.
    pub(super) fn new(processors: usize, mut tests: Vec<(T, Class, Cost)>) -> Self {
        tests.sort_by_key(|(_, class, cost)| Reverse(class.length(*cost)));
        let mut waiting: BTreeMap<Class, VecDeque<T>> = BTreeMap::new();
        for (test, class, _) in tests {
            waiting.entry(class).or_default().push_back(test);
        }
        Self {
            processors,
            waiting,
            has_spare_time: false,
        }
    }

    /// Takes the share of the last [`SAMPLE_PERIOD`] that processes of normal priority have left unused.
    pub(super) fn observe(&mut self, spare_percent: u64) {
        self.has_spare_time = spare_percent >= SPARE_PERCENT_MIN;
    }

    /// Returns a test that may start beside those that run. If none runs, this is `None` only when no test waits.
    pub(super) fn next(&mut self, running: &[Class]) -> Option<(T, Class)> {
        let count = |class| running.iter().filter(|other| **other == class).count();
        let normal = count(Class::Cluster) + count(Class::RealTime);
        let normal_limit = if self.has_spare_time {
            NORMAL_MAX
        } else {
            NORMAL_MIN
        };
        let (class, test) = self.waiting.iter_mut().find_map(|(class, tests)| {
            let (taken, places) = match class {
                Class::Cluster => (count(Class::Cluster), CLUSTERS),
                Class::RealTime => (normal, normal_limit),
                Class::Compute => (count(Class::Compute), COMPUTING),
            };
            let test = tests.pop_front_if(|_| taken < places * self.processors)?;
            Some((*class, test))
        })?;
        if class == Class::RealTime && normal >= NORMAL_MIN * self.processors {
            self.has_spare_time = false;
        }
        Some((test, class))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROCESSORS: usize = 2;

    fn cost(wall: u64, cpu: u64) -> Cost {
        Cost {
            wall: Duration::from_secs(wall),
            cpu: Duration::from_secs(cpu),
        }
    }

    fn many(classes: &[Class]) -> Schedule<()> {
        let tests = classes.iter().map(|class| ((), *class, Cost::default()));
        Schedule::new(PROCESSORS, tests.cycle().take(300).collect())
    }

    fn fill(schedule: &mut Schedule<()>, running: &mut Vec<Class>) {
        while let Some(((), class)) = schedule.next(running) {
            running.push(class);
        }
    }

    #[test]
    fn all_classes_run_side_by_side_within_their_limits() {
        let classes = [Class::Cluster, Class::RealTime, Class::Compute];
        let mut running = Vec::new();
        fill(&mut many(&classes), &mut running);
        let counts = classes.map(|class| running.iter().filter(|other| **other == class).count());
        let places = [CLUSTERS, NORMAL_MIN - CLUSTERS, COMPUTING];
        assert_eq!(counts, places.map(|places| places * PROCESSORS));
    }

    #[test]
    fn each_measurement_with_spare_time_admits_one_more_test() {
        let (mut schedule, mut running) = (many(&[Class::RealTime]), Vec::new());
        let mut running_after = |spare_percent| {
            schedule.observe(spare_percent);
            fill(&mut schedule, &mut running);
            running.len()
        };
        let usual = NORMAL_MIN * PROCESSORS;
        assert_eq!(running_after(SPARE_PERCENT_MIN - 1), usual);
        assert_eq!(running_after(SPARE_PERCENT_MIN), usual + 1);
        assert_eq!(running_after(0), usual + 1);
        let most = (0..100).map(|_| running_after(100)).max();
        assert_eq!(most, Some(NORMAL_MAX * PROCESSORS));
    }

    #[test]
    fn other_tests_do_not_keep_a_cluster_waiting() {
        let running = [Class::RealTime; NORMAL_MAX * PROCESSORS];
        let next = many(&[Class::RealTime, Class::Cluster]).next(&running);
        assert_eq!(next, Some(((), Class::Cluster)));
    }

    #[test]
    fn the_longest_test_of_a_class_starts_first() {
        let tests = vec![
            ("unknown", Class::RealTime, Cost::default()),
            ("busy", Class::RealTime, cost(20, 20)),
            ("waits", Class::RealTime, cost(90, 1)),
            ("starved", Class::Compute, cost(500, 5)),
            ("computes", Class::Compute, cost(60, 60)),
        ];
        let mut schedule = Schedule::new(1, tests);
        let order = std::iter::from_fn(|| schedule.next(&[]).map(|(name, _)| name));
        let expected = ["waits", "busy", "unknown", "computes", "starved"];
        assert_eq!(order.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn the_id_of_a_test_gives_its_class() {
        let class = |program, name| Class::of(&TestId::new(program, name));
        let released = "cairn-tests/released";
        assert_eq!(class(released, "cluster_upgrade::a"), Class::Cluster);
        assert_eq!(class(released, "stored::a"), Class::RealTime);
        assert_eq!(class("cairn-state/lib", "a"), Class::Compute);
    }
}
