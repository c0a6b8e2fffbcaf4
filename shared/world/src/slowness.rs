//! Decides from its stalls whether a disk with shards or metadata is slow. This module does no I/O.
//!
//! A disk is slow if it has stalled for much of the last minutes, and for much longer than the other disks of its
//! machine. Clients alone give too little evidence for that, because gateways avoid a disk that is late. So while one disk
//! is suspect, all disks of the machine are probed, and their stalls can be compared whatever the traffic is.

mod stalls;

pub use stalls::Stalls;

/// A slow disk has stalled this many times as long as the others.
const SLOWER_BY: usize = 4;
/// A slow disk has recovered when its stalls have fallen by this factor.
const RECOVERED_BY: usize = 6;
/// The fewest seconds that can show a recovery.
const RECOVERY_MIN: usize = 45;
/// A disk is suspect after this many stalled seconds in several stalls. A hard disk that wakes up stalls only once.
const STALLED_OF_SUSPECT: usize = 6;
/// For how many seconds after its last stall a disk stays suspect.
const SUSPECT_FOR: usize = 90;
/// A suspect disk has stalled this many times as long as the others. Probes must begin well before a verdict, or idle
/// disks would look healthy on a machine that stalls as a whole.
const SUSPECT_BY: usize = 2;

/// How much a slow disk has stalled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StallShare {
    /// The stalled seconds.
    pub stalled: usize,
    /// The recent seconds that were looked at.
    pub of: usize,
}

impl StallShare {
    /// What makes a disk with shards slow. Uploads can avoid such a disk meanwhile, and the verdict moves all of its data.
    pub const OF_SHARDS: Self = Self {
        stalled: 30,
        of: Stalls::KEPT,
    };
    /// What makes a disk with metadata slow. Every commit waits for such a disk, and its copy is quickly replaced.
    pub const OF_METADATA: Self = Self {
        stalled: 12,
        of: 48,
    };
}

/// What the stalls of a disk show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// The disk is no slower than the others.
    Normal,
    /// More evidence is needed.
    Suspect,
    /// The disk is slow.
    Slow(StallShare),
}

/// The verdict on the pace of one disk.
#[derive(Clone, Debug, Default)]
pub struct Slowness {
    /// The seconds since the last recovery. Earlier stalls are not held against the disk again.
    observed: usize,
    /// While the disk is slow: the shortest time in which it has stalled enough for that verdict.
    span: Option<usize>,
}

impl Slowness {
    /// Judges a disk after each second. `others` are the comparable disks of its machine. Without any, twice the `threshold` applies.
    pub fn judge(&mut self, threshold: StallShare, own: &Stalls, others: &[&Stalls]) -> Pace {
        self.observed = (self.observed + 1).min(threshold.of);
        let limit = if others.is_empty() {
            2 * threshold.stalled
        } else {
            threshold.stalled
        };
        let stalled = own.seconds_in(self.observed);
        if stalled == 0 && self.span.is_none() {
            return Pace::Normal;
        }
        let of_others = usual(others, self.observed);
        if stalled >= limit.max(SLOWER_BY * of_others) {
            self.span = own.span_of(limit).into_iter().chain(self.span).min();
        }
        if let Some(span) = self.span {
            // The rarer the stalls were, the longer it takes to see that they have ended.
            let of = (span * 3 / 2).clamp(RECOVERY_MIN, threshold.of);
            let stalled = own.seconds_in(of);
            if stalled >= limit / RECOVERED_BY + usual(others, of) {
                return Pace::Slow(StallShare { stalled, of });
            }
            *self = Self::default();
            return Pace::Normal;
        }
        if stalled >= STALLED_OF_SUSPECT.max(SUSPECT_BY * of_others)
            && own.count_in(self.observed) > 1
            && own.seconds_in(SUSPECT_FOR) > 0
        {
            Pace::Suspect
        } else {
            Pace::Normal
        }
    }
}

/// The median of the stalled seconds that `disks` have among the `last` ones.
fn usual(disks: &[&Stalls], last: usize) -> usize {
    let mut stalled: Vec<usize> = disks.iter().map(|one| one.seconds_in(last)).collect();
    stalled.sort_unstable();
    stalled.get(stalled.len() / 2).copied().unwrap_or(0)
}
