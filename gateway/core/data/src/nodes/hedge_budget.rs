//! Limits the share of the reads that ask further disks early.
//!
//! Hedging helps if one disk is slow. If all are busy, it gives them more work, which makes more reads hedge, and a load
//! that the disks could carry becomes a queue that stays.

use std::sync::atomic::{AtomicU32, Ordering};

use crate::tuning::{HEDGE_BURST, READS_PER_HEDGE};

/// Counts the shard reads that are needed to pay for the hedges so far.
#[derive(Debug, Default)]
pub(crate) struct HedgeBudget {
    owed: AtomicU32,
}

impl HedgeBudget {
    /// Records a shard read that a request needs.
    pub(crate) fn earn(&self) {
        let _ = self
            .owed
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |owed| {
                owed.checked_sub(1)
            });
    }

    /// Returns whether a request may read this many further shards now, and records that it does.
    pub(crate) fn spend(&self, shards: usize) -> bool {
        let more = |owed: u32| {
            let owed = owed + u32::try_from(shards).ok()? * READS_PER_HEDGE;
            (owed <= HEDGE_BURST * READS_PER_HEDGE).then_some(owed)
        };
        self.owed
            .try_update(Ordering::Relaxed, Ordering::Relaxed, more)
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_burst_only_a_small_share_of_the_reads_hedges() {
        let budget = HedgeBudget::default();
        (0..10_000).for_each(|_| budget.earn());
        assert!((0..HEDGE_BURST).all(|_| budget.spend(1)));
        assert!(!budget.spend(1), "quiet times save up no more");
        let hedged = (0..10 * READS_PER_HEDGE).filter(|_| {
            budget.earn();
            budget.spend(5)
        });
        assert_eq!(hedged.count(), 2);
    }
}
