//! Seeded machines whose disks stall in patterns, under traffic that differs from disk to disk.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use cairn_world::Clock;
use cairn_world::sim::{SeededRng, SimClock};
use cairn_world::slowness::{Pace, Slowness, StallShare, Stalls};

use crate::activity::{Activity, Operation, Running};

const SEEDS: u64 = 24;
/// Time passes in steps. This is the number of steps in a second.
const SECOND: u64 = 5;
const MINUTE: u64 = 60 * SECOND;
const STEP: Duration = Duration::from_millis(1_000 / SECOND);

/// How a disk and its clients behave. All times are steps.
#[derive(Clone, Debug, Default)]
struct Model {
    /// No write ends during these times.
    stalls: Vec<Range<u64>>,
    /// The mean time between two writes of clients. With 0 there are none.
    write_every: u64,
    /// How long each write takes outside of stalls.
    write_takes: u64,
    /// The reads that the device serves in each step, also during stalls.
    reads: u64,
    /// The writes that it serves in each step, beside those that take long.
    quick_writes: u64,
}

/// Stalls of about `length` with about `gap` between them.
fn stalls(rng: &mut SeededRng, during: Range<u64>, length: u64, gap: u64) -> Vec<Range<u64>> {
    let mut vary = |time: u64| time + rng.below(time / 4 + 1);
    let (mut all, mut at) = (Vec::new(), during.start);
    while at < during.end {
        let end = (at + vary(length)).min(during.end);
        all.push(at..end);
        at = end + vary(gap);
    }
    all
}

struct Disk<'a> {
    model: &'a Model,
    activity: &'a Activity,
    /// The operations, each with the step of its end.
    running: Vec<(u64, Running<'a>)>,
    next_probe: u64,
}

impl Disk<'_> {
    /// Begins a write, and returns the step of its end.
    fn write(&mut self, operation: Operation, now: u64) -> u64 {
        let stall = self.model.stalls.iter().find(|stall| stall.contains(&now));
        let end = stall.map_or(now, |stall| stall.end) + self.model.write_takes;
        self.running.push((end, self.activity.begin(operation)));
        end
    }

    fn step(&mut self, now: u64, is_probed: bool, is_avoided: bool, rng: &mut SeededRng) {
        let model = self.model;
        if !is_avoided && model.write_every > 0 && rng.chance(1, model.write_every) {
            self.write(Operation::Write, now);
        }
        if is_probed && now >= self.next_probe {
            self.next_probe = self.write(Operation::File, now) + SECOND;
        }
        let reads = (0..model.reads).map(|_| Operation::Read);
        for operation in reads.chain((0..model.quick_writes).map(|_| Operation::Write)) {
            self.running.push((now + 1, self.activity.begin(operation)));
        }
        self.running.retain(|(end, _)| *end > now);
    }
}

/// Runs a machine as the node does. Returns the paces of all disks after each second.
fn run(models: &[Model], steps: u64, rng: &mut SeededRng) -> Vec<Vec<Pace>> {
    let clock = SimClock::new();
    let shared: Arc<dyn Clock> = Arc::new(clock.clone());
    let activities: Vec<_> = models.iter().map(|_| Activity::new(&shared)).collect();
    let mut disks = Vec::new();
    for (model, activity) in models.iter().zip(&activities) {
        disks.push(Disk {
            model,
            activity,
            running: Vec::new(),
            next_probe: 0,
        });
    }
    let mut verdicts: Vec<_> = models.iter().map(|_| Slowness::default()).collect();
    let (mut paces, mut all) = (vec![Pace::Normal; models.len()], Vec::new());
    for now in 1..=steps {
        clock.advance(STEP);
        let is_probed = paces.iter().any(|pace| *pace != Pace::Normal);
        for (disk, pace) in disks.iter_mut().zip(&paces) {
            disk.step(now, is_probed, is_slow(pace), rng);
        }
        if !now.is_multiple_of(SECOND) {
            continue;
        }
        activities.iter().for_each(|activity| activity.tick());
        let seen: Vec<_> = activities.iter().map(|one| one.evidence().stalls).collect();
        for (place, verdict) in verdicts.iter_mut().enumerate() {
            let mut others: Vec<&Stalls> = seen.iter().collect();
            let own = others.remove(place);
            paces[place] = verdict.judge(StallShare::OF_SHARDS, own, &others);
        }
        all.push(paces.clone());
    }
    all
}

fn is_slow(pace: &Pace) -> bool {
    matches!(pace, Pace::Slow(_))
}

/// The steps at which the verdict on a disk has changed.
fn changes(paces: &[Vec<Pace>], disk: usize) -> Vec<u64> {
    let pairs = (2..).zip(paces.windows(2));
    let changed = pairs.filter(|(_, pair)| is_slow(&pair[0][disk]) != is_slow(&pair[1][disk]));
    changed.map(|(second, _)| second * SECOND).collect()
}

/// Two to four healthy disks with any traffic.
fn machine(rng: &mut SeededRng) -> Vec<Model> {
    let disks = 2 + rng.below(3);
    let disk = |_| Model {
        write_every: *rng.pick(&[0, 1, 3 * SECOND, MINUTE]).unwrap(),
        ..Model::default()
    };
    (0..disks).map(disk).collect()
}

#[test]
fn a_disk_that_keeps_stalling_is_slow_once_and_returns_once() {
    for seed in 0..SEEDS {
        let rng = &mut SeededRng::new(seed);
        let length = (3 + rng.below(20)) * SECOND;
        let gap = *rng.pick(&[0, 1, length / 2, length, 2 * length]).unwrap();
        let mut models = machine(rng);
        models[0] = Model {
            stalls: stalls(rng, 0..10 * MINUTE, length, gap),
            write_every: *rng.pick(&[1, SECOND, 3 * SECOND]).unwrap(),
            reads: 2 * rng.below(2),
            ..Model::default()
        };
        let paces = run(&models, 17 * MINUTE, rng);
        let found = changes(&paces, 0);
        let is_right = matches!(found[..], [from, to] if from < 5 * MINUTE && to > 10 * MINUTE);
        assert!(is_right, "seed {seed}: {found:?}, {length} and {gap}");
        assert!((1..models.len()).all(|disk| changes(&paces, disk).is_empty()));
        let last = paces.last().unwrap();
        assert!(last.iter().all(|pace| *pace == Pace::Normal), "probes end");
    }
}

#[test]
fn stalls_of_four_seconds_are_found_soon_with_much_or_little_traffic() {
    for seed in 0..SEEDS {
        let rng = &mut SeededRng::new(seed);
        let (write_every, within) = *rng
            .pick(&[
                (1, MINUTE),
                (5 * SECOND, 2 * MINUTE),
                (20 * SECOND, 5 * MINUTE),
            ])
            .unwrap();
        let mut models = machine(rng);
        models[0] = Model {
            stalls: stalls(rng, 0..5 * MINUTE, 4 * SECOND, 1),
            write_every,
            ..Model::default()
        };
        let found = changes(&run(&models, 7 * MINUTE, rng), 0);
        let back = 5 * MINUTE..5 * MINUTE + 90 * SECOND;
        let is_right = matches!(found[..], [from, to] if from < within && back.contains(&to));
        assert!(is_right, "seed {seed}: {found:?}, {write_every}");
    }
}

#[test]
fn a_disk_whose_writes_all_take_seconds_is_slow_although_they_overlap() {
    for seconds in [2, 5, 15, 25] {
        let rng = &mut SeededRng::new(seconds);
        let mut models = machine(rng);
        (models[0].write_takes, models[0].write_every) = (seconds * SECOND, SECOND);
        let found = changes(&run(&models, 5 * MINUTE, rng), 0);
        assert!(
            matches!(found[..], [from] if from < 2 * MINUTE),
            "{found:?}"
        );
    }
}

#[test]
fn stalls_of_the_whole_machine_accuse_no_disk_although_only_one_has_traffic() {
    for seed in 0..SEEDS {
        let rng = &mut SeededRng::new(seed);
        let (length, gap) = ((1 + rng.below(12)) * SECOND, rng.below(2 * MINUTE));
        let shared = stalls(rng, 0..10 * MINUTE, length, gap);
        let mut models = machine(rng);
        models[0].write_every = 1;
        for model in &mut models {
            model.stalls.clone_from(&shared);
            // Probes are a second apart, so only the traffic of clients shows the shortest stalls.
            if length == SECOND {
                model.write_every = 1;
            }
        }
        let paces = run(&models, 10 * MINUTE, rng);
        let is_accused = paces.iter().flatten().any(is_slow);
        assert!(!is_accused, "seed {seed}: {length} and {gap}");
    }
}

#[test]
fn busy_and_waking_hard_disks_and_single_stalls_are_not_even_probed() {
    let rng = &mut SeededRng::new(1);
    let busy = Model {
        write_every: SECOND,
        write_takes: 3 * SECOND,
        quick_writes: 6,
        ..Model::default()
    };
    let stalling = |stalls| Model {
        stalls,
        write_every: 1,
        ..Model::default()
    };
    let waking = stalling(stalls(rng, 0..12 * MINUTE, 12 * SECOND, 5 * MINUTE));
    let hung = stalling(stalls(rng, 0..2 * MINUTE, 2 * MINUTE, 0));
    for model in [busy, waking, hung] {
        let paces = run(&[model.clone(), Model::default()], 12 * MINUTE, rng);
        let is_normal = paces.iter().flatten().all(|pace| *pace == Pace::Normal);
        assert!(is_normal, "{model:?}");
    }
}

#[test]
fn seconds_in_which_the_process_was_held_up_do_not_count() {
    let clock = SimClock::new();
    let activity = Activity::new(&(Arc::new(clock.clone()) as Arc<dyn Clock>));
    for _ in 0..50 {
        let _running = activity.begin(Operation::Sync);
        for _ in 0..3 {
            clock.advance(Duration::from_secs(2));
            activity.tick();
        }
    }
    assert_eq!(activity.evidence().stalls.seconds_in(Stalls::KEPT), 0);
}
