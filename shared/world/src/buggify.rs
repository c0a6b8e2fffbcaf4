//! Triggers rare branches on demand, like BUGGIFY in FoundationDB.
//!
//! A *buggify point* is a named place in the product where something valid but rare can happen: a
//! queue is full, a snapshot is taken early, a disk is considered slow. `if buggify("name") {..}`
//! makes this happen often enough in a simulation. A point never breaks a guarantee, because the
//! same can happen without it.
//!
//! The seed of a run enables three in ten points. An enabled point is triggered on one in twenty
//! visits. Both depend only on the seed and the name of the point, so points do not influence each
//! other.
//!
//! In builds without debug assertions, such as release builds, [`buggify()`] is always `false` and
//! the optimiser removes the branch. In other builds, nothing is triggered before [`begin`] or
//! after [`end`].

#[cfg(debug_assertions)]
pub use points::{begin, begin_only, begin_with, buggify, end, fired};

/// Whether to take the rare branch `name`. It is always false in builds without debug assertions.
#[cfg(not(debug_assertions))]
#[inline(always)]
#[must_use]
pub const fn buggify(_name: &'static str) -> bool {
    false
}

#[cfg(debug_assertions)]
mod points {
    use crate::lock;
    use crate::sim::entropy::SeededRng;
    use std::collections::BTreeMap;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::{Mutex, MutexGuard};

    /// How many in ten points a seed enables.
    const ENABLED_OF_TEN: u64 = 3;
    /// An enabled point is triggered on one in this many visits.
    const VISITS_PER_FIRE: u64 = 20;
    /// A point in [`Run::pressed`] is triggered on one in this many visits.
    const VISITS_PER_FIRE_PRESSED: u64 = 5;

    /// Avoids taking the lock outside of a run.
    static LIVE: AtomicBool = AtomicBool::new(false);
    static RUN: Mutex<Run> = Mutex::new(Run {
        seed: 0,
        always: &[],
        pressed: &[],
        others: true,
        points: BTreeMap::new(),
    });

    struct Run {
        seed: u64,
        /// Points that are enabled independently of the seed.
        always: &'static [&'static str],
        /// Points that are also enabled independently of the seed, and are triggered more often.
        pressed: &'static [&'static str],
        /// Whether the seed enables other points too.
        others: bool,
        points: BTreeMap<&'static str, Point>,
    }

    struct Point {
        enabled: bool,
        rng: SeededRng,
        fired: u64,
    }

    /// Starts a run with the points that `seed` enables.
    pub fn begin(seed: u64) {
        begin_with(seed, &[], &[]);
    }

    /// Starts a run. The points in `always` and `pressed` are enabled independently of the seed.
    /// Those in `pressed` are triggered on one in five visits.
    pub fn begin_with(
        seed: u64,
        always: &'static [&'static str],
        pressed: &'static [&'static str],
    ) {
        start(seed, always, pressed, true);
    }

    /// Starts a run in which only the points in `only` are enabled. They are triggered on one in
    /// five visits.
    pub fn begin_only(seed: u64, only: &'static [&'static str]) {
        start(seed, &[], only, false);
    }

    fn start(
        seed: u64,
        always: &'static [&'static str],
        pressed: &'static [&'static str],
        others: bool,
    ) {
        *run() = Run {
            seed,
            always,
            pressed,
            others,
            points: BTreeMap::new(),
        };
        LIVE.store(true, Ordering::SeqCst);
    }

    /// Ends the run. Nothing is triggered until the next [`begin`]. The result of [`fired`] remains
    /// available.
    pub fn end() {
        LIVE.store(false, Ordering::SeqCst);
    }

    /// Returns how often each point was triggered since [`begin`]. Points that were visited but not
    /// triggered have the count 0.
    #[must_use]
    pub fn fired() -> BTreeMap<&'static str, u64> {
        let run = run();
        let counts = run.points.iter().map(|(name, point)| (*name, point.fired));
        counts.collect()
    }

    /// Whether to take the rare branch `name`.
    #[must_use]
    pub fn buggify(name: &'static str) -> bool {
        if !LIVE.load(Ordering::SeqCst) {
            return false;
        }
        let mut run = run();
        let (seed, others) = (run.seed, run.others);
        let pressed = run.pressed.contains(&name);
        let wanted = pressed || run.always.contains(&name);
        let point = run
            .points
            .entry(name)
            .or_insert_with(|| Point::of(seed, name, wanted, others));
        let visits = if pressed {
            VISITS_PER_FIRE_PRESSED
        } else {
            VISITS_PER_FIRE
        };
        let fires = point.enabled && point.rng.chance(1, visits);
        point.fired += u64::from(fires);
        fires
    }

    impl Point {
        fn of(seed: u64, name: &str, wanted: bool, others: bool) -> Self {
            let mut rng = SeededRng::new(seed ^ fnv1a(name));
            Self {
                enabled: rng.chance(ENABLED_OF_TEN, 10) & others | wanted,
                rng,
                fired: 0,
            }
        }
    }

    fn run() -> MutexGuard<'static, Run> {
        lock(&RUN)
    }

    /// FNV-1a. The hasher of the standard library may change between releases.
    fn fnv1a(name: &str) -> u64 {
        name.bytes().fold(0xCBF2_9CE4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01B3)
        })
    }
}

// The optimiser removes branches on constants.
#[cfg(not(debug_assertions))]
const _: () = assert!(!buggify("any"), "release binaries have no buggify points");
