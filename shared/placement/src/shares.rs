//! The number of slots that each disk should hold.
//!
//! A domain can hold only so many slots of each row, and a disk one. Heavy domains are therefore
//! capped, and the others divide the remaining slots by weight. The disks of a domain divide its
//! slots by weight.
//!
//! A disk keeps its slots if their number is within a band around the ideal, so a table that is
//! nearly even does not change.

use crate::topology::Topology;

/// The width of the band: the ideal number of slots, plus or minus one part in this many. Data
/// moves for balance only if a disk is outside of the band.
const BAND: u128 = 64;

/// The bounds for the number of slots on a disk, and the number that the plan aims at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) low: u64,
    pub(crate) target: u64,
    pub(crate) high: u64,
}

/// An exact share of `numerator / denominator` slots.
#[derive(Clone, Copy, Debug)]
struct Ideal {
    numerator: u128,
    denominator: u128,
}

/// The shares of all disks for `rows` rows of `slots` slots. They depend on what the disks hold.
pub(crate) fn shares(topology: &Topology, rows: u64, slots: u64, held: &[u64]) -> Vec<Share> {
    let weights = topology.domain_weights();
    let mut held_by_domain = vec![0; weights.len()];
    for (member, held) in topology.members().iter().zip(held) {
        if let Some(sum) = held_by_domain.get_mut(member.domain) {
            *sum += held;
        }
    }
    let caps = topology.domain_slots().into_iter();
    let caps: Vec<u64> = caps.map(|slots| rows * slots as u64).collect();
    let by_domain = divide_within(&weights, &held_by_domain, rows * slots, &caps);
    let mut shares = vec![Share::default(); held.len()];
    for (domain, share) in by_domain.iter().enumerate() {
        let of_domain = || {
            (topology.members().iter().zip(held).enumerate())
                .filter(move |(_, (member, _))| member.domain == domain)
        };
        let weights: Vec<u64> = of_domain()
            .map(|(_, (member, _))| member.weight.into())
            .collect();
        let held: Vec<u64> = of_domain().map(|(_, (_, held))| *held).collect();
        let divided = divide(&weights, &held, share.target, rows);
        for ((place, _), share) in of_domain().zip(divided) {
            if let Some(entry) = shares.get_mut(place) {
                *entry = share;
            }
        }
    }
    shares
}

/// Divides `total` by weight, with at most `cap` for each item. The sum of the targets is `total`,
/// as far as the caps and weights of 0 allow.
fn divide(weights: &[u64], held: &[u64], total: u64, cap: u64) -> Vec<Share> {
    divide_within(weights, held, total, &vec![cap; weights.len()])
}

/// As [`divide`], with a cap for each item.
fn divide_within(weights: &[u64], held: &[u64], total: u64, caps: &[u64]) -> Vec<Share> {
    let ideals = ideals(weights, total, caps);
    let mut shares: Vec<Share> = (ideals.iter().zip(held).zip(caps))
        .map(|((ideal, held), cap)| {
            let low = ideal.scaled_down(BAND - 1);
            let high = ideal.scaled_up(BAND + 1).min(*cap);
            let target = (*held).clamp(low, high);
            Share { low, target, high }
        })
        .collect();
    let sum: u64 = shares.iter().map(|share| share.target).sum();
    if sum < total {
        raise(&mut shares, &ideals, total - sum);
    } else {
        lower(&mut shares, &ideals, sum - total);
    }
    shares
}

/// Items with a part above the cap get the cap, and the others divide the rest by weight. This
/// repeats until no part is above the cap.
fn ideals(weights: &[u64], total: u64, caps: &[u64]) -> Vec<Ideal> {
    let mut capped = vec![false; weights.len()];
    loop {
        let reached = caps.iter().zip(&capped).filter(|(_, capped)| **capped);
        let rest = u128::from(total.saturating_sub(reached.map(|(cap, _)| *cap).sum()));
        let free = || weights.iter().zip(&capped).filter(|(_, capped)| !**capped);
        let weight: u128 = free().map(|(weight, _)| u128::from(*weight)).sum();
        let denominator = weight.max(1);
        let over: Vec<bool> = (weights.iter().zip(&capped).zip(caps))
            .map(|((w, capped), cap)| {
                *capped || u128::from(*w) * rest > u128::from(*cap) * denominator
            })
            .collect();
        if over == capped {
            let ideal = |((weight, capped), cap): ((&u64, &bool), &u64)| {
                if *capped {
                    Ideal {
                        numerator: u128::from(*cap),
                        denominator: 1,
                    }
                } else {
                    Ideal {
                        numerator: u128::from(*weight) * rest,
                        denominator,
                    }
                }
            };
            return weights.iter().zip(&capped).zip(caps).map(ideal).collect();
        }
        capped = over;
    }
}

/// Adds `missing` to the targets. They first rise towards the ideals, and then by one each,
/// beginning with those that are furthest below.
fn raise(shares: &mut [Share], ideals: &[Ideal], mut missing: u64) {
    let gaps: Vec<u64> = (shares.iter().zip(ideals))
        .map(|(share, ideal)| ideal.scaled_down(BAND).saturating_sub(share.target))
        .collect();
    for (share, part) in shares.iter_mut().zip(parts(&gaps, missing)) {
        share.target += part;
        missing -= part;
    }
    let mut order: Vec<usize> = (0..shares.len()).collect();
    order.sort_by_key(|at| {
        let pair = shares.get(*at).zip(ideals.get(*at));
        std::cmp::Reverse(pair.map_or(i128::MIN, |(share, ideal)| ideal.short_of(share.target)))
    });
    one_each(shares, &order, missing, |share| {
        let room = share.target < share.high;
        share.target += u64::from(room);
        room
    });
}

/// Takes `surplus` away from the targets, in the same way as [`raise`] adds to them.
fn lower(shares: &mut [Share], ideals: &[Ideal], mut surplus: u64) {
    let gaps: Vec<u64> = (shares.iter().zip(ideals))
        .map(|(share, ideal)| share.target.saturating_sub(ideal.scaled_up(BAND)))
        .collect();
    for (share, part) in shares.iter_mut().zip(parts(&gaps, surplus)) {
        share.target -= part;
        surplus -= part;
    }
    let mut order: Vec<usize> = (0..shares.len()).collect();
    order.sort_by_key(|at| {
        let pair = shares.get(*at).zip(ideals.get(*at));
        pair.map_or(i128::MAX, |(share, ideal)| ideal.short_of(share.target))
    });
    one_each(shares, &order, surplus, |share| {
        let room = share.target > share.low;
        share.target -= u64::from(room);
        room
    });
}

/// Goes through `order` repeatedly until `steps` steps were taken or no further one is possible.
fn one_each(
    shares: &mut [Share],
    order: &[usize],
    mut steps: u64,
    step: impl Fn(&mut Share) -> bool,
) {
    while steps > 0 {
        let before = steps;
        for at in order {
            if steps > 0 && shares.get_mut(*at).is_some_and(&step) {
                steps -= 1;
            }
        }
        if steps == before {
            return;
        }
    }
}

/// Divides at most `total` in proportion to the gaps. No part is larger than its gap.
fn parts(gaps: &[u64], total: u64) -> Vec<u64> {
    let sum: u128 = gaps.iter().map(|gap| u128::from(*gap)).sum();
    let part = |gap: &u64| {
        let part = u128::from(*gap) * u128::from(total) / sum.max(1);
        u64::try_from(part).unwrap_or(*gap).min(*gap)
    };
    gaps.iter().map(part).collect()
}

impl Ideal {
    /// The ideal times `parts / BAND`, rounded down.
    fn scaled_down(self, parts: u128) -> u64 {
        let value = self.numerator * parts / (self.denominator * BAND);
        u64::try_from(value).unwrap_or(u64::MAX)
    }

    /// The ideal times `parts / BAND`, rounded up.
    fn scaled_up(self, parts: u128) -> u64 {
        let value = (self.numerator * parts).div_ceil(self.denominator * BAND);
        u64::try_from(value).unwrap_or(u64::MAX)
    }

    /// The ideal minus `target`, in units of 2^-32 slots.
    fn short_of(self, target: u64) -> i128 {
        let fixed = (self.numerator << 32) / self.denominator;
        i128::try_from(fixed).unwrap_or(i128::MAX) - (i128::from(target) << 32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn targets(weights: &[u64], held: &[u64], total: u64, cap: u64) -> Vec<u64> {
        let shares = divide(weights, held, total, cap);
        shares.iter().map(|share| share.target).collect()
    }

    #[test]
    fn an_empty_table_is_divided_by_weight() {
        assert_eq!(targets(&[1, 1, 2], &[0; 3], 400, 400), [100, 100, 200]);
        assert_eq!(targets(&[1, 1, 1], &[0; 3], 100, 100), [34, 33, 33]);
        assert_eq!(targets(&[5, 0, 5], &[0; 3], 10, 10), [5, 0, 5]);
    }

    #[test]
    fn a_domain_holds_no_more_than_one_slot_of_each_row() {
        assert_eq!(targets(&[100, 1, 1], &[0; 3], 200, 100), [100, 50, 50]);
        assert_eq!(
            targets(&[1000, 10, 1, 1], &[0; 4], 300, 100),
            [100, 100, 50, 50]
        );
    }

    #[test]
    fn a_nearly_even_distribution_is_kept() {
        assert_eq!(targets(&[1, 1], &[1005, 995], 2000, 2000), [1005, 995]);
        assert_eq!(targets(&[1, 1], &[1100, 900], 2000, 2000), [1016, 984]);
    }

    #[test]
    fn a_leaving_item_keeps_nothing() {
        let shares = divide(&[0, 1, 1], &[50, 50, 50], 150, 150);
        assert_eq!(shares[0], Share::default());
    }

    proptest! {
        #[test]
        fn targets_add_up_and_stay_in_their_bounds(
            items in proptest::collection::vec((0_u64..5000, 0_u64..3000), 1..40),
            rows in 1_u64..2000,
            slots in 1_u64..20,
        ) {
            let (weights, held): (Vec<u64>, Vec<u64>) = items.into_iter().unzip();
            let able = weights.iter().filter(|weight| **weight > 0).count() as u64;
            prop_assume!(able >= slots);
            let shares = divide(&weights, &held, rows * slots, rows);
            prop_assert_eq!(shares.iter().map(|share| share.target).sum::<u64>(), rows * slots);
            for (share, weight) in shares.iter().zip(&weights) {
                prop_assert!(share.low <= share.target && share.target <= share.high);
                prop_assert!(share.high <= rows);
                prop_assert!(*weight > 0 || share.high == 0);
            }
        }
    }
}
