//! The sizes of the objects and of their ranges.

use std::ops::Range;

use crate::Fatal;
use crate::args::{BenchArgs, Work};

/// The fraction of the golden ratio, in units of 2^-64.
const GOLDEN_FRACTION: u64 = 0x9E37_79B9_7F4A_7C15;

/// A log-uniform distribution of sizes, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObjectSizes {
    pub(super) smallest: u64,
    pub(super) largest: u64,
    /// The length of a range, which fits into every object.
    pub(super) range: u64,
}

impl ObjectSizes {
    pub(super) const fn fixed(size: u64) -> Self {
        Self {
            smallest: size,
            largest: size,
            range: size,
        }
    }

    pub(super) fn new(args: &BenchArgs) -> Result<Self, Fatal> {
        if args
            .max_size
            .is_some_and(|largest| !(1..=largest).contains(&args.size))
        {
            return Err(Fatal::new(
                "--size",
                "it must be between 1 byte and --max-size",
            ));
        }
        if args.work.contains(&Work::Range) && !(1..=args.size).contains(&args.range_size) {
            return Err(Fatal::new(
                "--range-size",
                "it must be between 1 byte and --size",
            ));
        }
        Ok(Self {
            smallest: args.size,
            largest: args.max_size.unwrap_or(args.size),
            range: args.range_size.min(args.size),
        })
    }

    /// The size of the object with this number. Multiples of the golden ratio cover the distribution more evenly than
    /// random numbers do, so a short run has about the same mean size as a long one.
    #[expect(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "sizes are at most 5 GiB, and the result is clamped"
    )]
    pub(super) fn of(self, number: u64) -> u64 {
        if self.smallest == self.largest {
            return self.smallest;
        }
        let fraction = number.wrapping_mul(GOLDEN_FRACTION) as f64 / u64::MAX as f64;
        let smallest = self.smallest as f64;
        let size = smallest * (self.largest as f64 / smallest).powf(fraction);
        (size as u64).clamp(self.smallest, self.largest)
    }

    /// A range of the object with this number. It is not aligned, like the pages of a Parquet file.
    pub(super) fn range_of(self, number: u64, random: u64) -> Range<u64> {
        let start = random % (self.of(number) - self.range + 1);
        start..start + self.range
    }

    /// The folder in which a later run finds this many objects of the same sizes.
    pub(super) fn folder(self, objects: u64) -> String {
        if self.smallest == self.largest {
            format!("{}-{objects}", self.smallest)
        } else {
            format!("{}-to-{}-{objects}", self.smallest, self.largest)
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn sizes(line: &str) -> Result<ObjectSizes, Fatal> {
        ObjectSizes::new(&BenchArgs::parse_from(line.split(' ')))
    }

    #[test]
    fn every_doubling_of_the_size_has_equally_many_objects() {
        let sizes = sizes("bench mixed --max-size 16MiB").unwrap();
        let mut counts = [0; 12];
        for number in 0..240 {
            counts[(sizes.of(number) / 4_096).ilog2() as usize] += 1;
        }
        assert!(
            counts.iter().all(|count| (18..=22).contains(count)),
            "{counts:?}"
        );
        assert_ne!(sizes.folder(9), ObjectSizes::fixed(4_096).folder(9));
    }

    #[test]
    fn ranges_reach_both_ends_of_an_object_and_no_further() {
        let sizes = sizes("bench range --size 5 --range-size 3").unwrap();
        let ranges = [0, 1, 2, 3].map(|random| sizes.range_of(0, random));
        assert_eq!(ranges, [0..3, 1..4, 2..5, 0..3]);
    }

    #[test]
    fn sizes_that_contradict_each_other_are_refused() {
        for line in [
            "bench put --max-size 1KiB",
            "bench put --size 0 --max-size 1KiB",
            "bench range --size 4KiB",
            "bench range --range-size 0",
        ] {
            assert!(sizes(line).is_err(), "{line}");
        }
        assert_eq!(sizes("bench put --size 0").unwrap().of(7), 0);
    }
}
