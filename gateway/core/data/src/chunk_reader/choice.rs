//! Chooses the shards of the first wave: as few as the range needs, and the nearest ones.
//!
//! Any k shards give whole stripes. Decoding costs less than moving a cell from another process, so a near parity shard
//! replaces a distant data shard. It does not if that would read many more bytes, as for a range within one cell.

use cairn_erasure::{RangePlan, ShardSet};
use cairn_rpc::{Distance, ReadHint};

/// From this number of stripes on, the unwanted cells at both ends of a download cost less than distant shards.
const LONG_DOWNLOAD_STRIPES: u64 = 6;

/// What a reader expects of a shard, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Good,
    /// Its disk is too slow to wait for, or it is being rebuilt on another disk.
    Slow,
    /// Its disk has failed or cannot be reached.
    Down,
    /// The chunk row lists it as missing.
    Missing,
}

/// A shard that could be read. Better ones sort first, and data before parity if nothing else differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    pub(super) condition: Condition,
    pub(super) distance: Distance,
    pub(super) shard: u8,
}

/// What is asked first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    /// The data shards that hold the range, each for its own cells.
    Holders,
    /// These k shards, for all stripes of the range.
    Stripes(ShardSet),
    /// All shards that are not listed as missing, because fewer than k are expected to answer.
    All,
}

impl Choice {
    /// Chooses among all shards of a chunk, of which `data` are data shards.
    pub(super) fn new(
        plan: &RangePlan,
        hint: ReadHint,
        data: usize,
        mut shards: Vec<Candidate>,
    ) -> Self {
        let (mut holders, mut is_whole) = (Condition::Good, true);
        for candidate in shards.iter().take(data) {
            let stripes = plan.stripes_of(candidate.shard);
            is_whole &= stripes == plan.stripes();
            if !stripes.is_empty() {
                holders = holders.max(candidate.condition);
            }
        }
        shards.sort_unstable();
        shards.truncate(data);
        let best = shards
            .last()
            .map_or(Condition::Missing, |last| last.condition);
        // The first step of a download must ask the same disks as later steps, because those disks read ahead.
        let stripes = plan.stripes().end - plan.stripes().start + u64::from(hint.ahead);
        let has_parity = shards.iter().any(|one| usize::from(one.shard) >= data);
        let is_long_and_nearer = stripes >= LONG_DOWNLOAD_STRIPES && has_parity;
        if best >= Condition::Down && holders >= Condition::Down {
            Self::All
        } else if is_whole || is_long_and_nearer || best < holders {
            Self::Stripes(shards.iter().map(|candidate| candidate.shard).collect())
        } else {
            Self::Holders
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use cairn_model::Coding;

    use super::*;

    const WHOLE: Range<u64> = 0..1 << 20;
    /// A range in the cell of shard 1.
    const SHORT: Range<u64> = 70_000..70_001;

    fn choose(data: u8, shards: &str, range: Range<u64>) -> Choice {
        choose_step(data, shards, range, 0)
    }

    /// Each letter is a shard: good in this `p`rocess, on this `m`achine, in this `z`one or `f`ar; `s`low, `d`own or missing (`-`).
    fn choose_step(data: u8, shards: &str, range: Range<u64>, ahead: u32) -> Choice {
        let coding = Coding::new(data, shards.len() as u8 - data).unwrap();
        let candidate = |(shard, letter)| Candidate {
            shard,
            condition: match letter {
                's' => Condition::Slow,
                'd' => Condition::Down,
                '-' => Condition::Missing,
                _ => Condition::Good,
            },
            distance: match letter {
                'f' => Distance::Far,
                'z' => Distance::Zone,
                'p' => Distance::Process,
                _ => Distance::Machine,
            },
        };
        let shards = (0..).zip(shards.chars()).map(candidate).collect();
        let plan = RangePlan::new(coding, 1 << 24, range);
        Choice::new(&plan, ReadHint { ahead }, data.into(), shards)
    }

    fn stripes(shards: &[u8]) -> Choice {
        Choice::Stripes(shards.iter().copied().collect())
    }

    #[test]
    fn parity_replaces_data_only_if_it_is_nearer() {
        assert_eq!(choose(4, "ffffff", WHOLE), stripes(&[0, 1, 2, 3]));
        assert_eq!(choose(4, "mmmmmm", WHOLE), stripes(&[0, 1, 2, 3]));
        assert_eq!(choose(4, "ffzzfm", WHOLE), stripes(&[0, 2, 3, 5]));
        assert_eq!(choose(4, "zzmzmm", WHOLE), stripes(&[0, 2, 4, 5]));
        assert_eq!(choose(4, "mmmmpp", WHOLE), stripes(&[0, 1, 4, 5]));
    }

    #[test]
    fn a_long_download_asks_the_same_shards_from_its_first_step_on() {
        let first_step = |shards| choose_step(4, shards, 70_000..1 << 19, 30);
        assert_eq!(first_step("ffffmm"), choose(4, "ffffmm", WHOLE));
        assert_eq!(first_step("mmffff"), Choice::Holders);
        assert_eq!(first_step("ffff-d"), Choice::Holders);
    }

    #[test]
    fn near_shards_are_not_preferred_if_more_bytes_would_be_read() {
        assert_eq!(choose(4, "mfmmmm", SHORT), Choice::Holders);
        assert_eq!(choose(4, "mfmmmm", 70_000..1 << 20), Choice::Holders);
    }

    #[test]
    fn the_nearest_good_copy_is_read() {
        assert_eq!(choose(1, "fzm", SHORT), stripes(&[2]));
        assert_eq!(choose(1, "fzs", SHORT), stripes(&[1]));
        assert_eq!(choose(1, "-ds", SHORT), stripes(&[2]));
    }

    #[test]
    fn a_bad_shard_is_replaced_by_exactly_one() {
        for shards in ["f-ffff", "fdffff", "fsffff"] {
            for range in [WHOLE, SHORT] {
                assert_eq!(choose(4, shards, range), stripes(&[0, 2, 3, 4]), "{shards}");
            }
        }
        assert_eq!(choose(4, "-fdfff", SHORT), Choice::Holders);
    }

    /// Decoding would only add to their load.
    #[test]
    fn a_slow_holder_is_read_if_most_disks_are_slow() {
        assert_eq!(choose(4, "sssfff", SHORT), Choice::Holders);
    }

    /// What is remembered about them may be over.
    #[test]
    fn all_are_asked_if_too_few_are_expected_to_answer() {
        assert_eq!(choose(4, "fdd-ff", SHORT), Choice::All);
        assert_eq!(choose(4, "fdd-ff", WHOLE), Choice::All);
        assert_eq!(choose(1, "d-d", SHORT), Choice::All);
        assert_eq!(choose(4, "dfd-ff", SHORT), Choice::Holders);
    }
}
