//! Tables with several shards in a failure domain.

use cairn_model::Coding;

use super::*;
use crate::capacity::{DiskSpace, DiskUse, StoreCapacity, TableShape};

fn on_nodes(per_domain: usize) -> ShardSpread {
    ShardSpread {
        level: DomainLevel::Node,
        per_domain,
    }
}

/// The most of these disks that are on one node.
fn most_on_a_node(view: &[Candidate], disks: impl Iterator<Item = DiskId>) -> usize {
    let mut nodes: Vec<_> = disks
        .filter_map(|disk| domain(view, DomainLevel::Node, disk))
        .collect();
    nodes.sort();
    nodes.chunk_by(|a, b| a == b).map(<[_]>::len).max().unwrap()
}

/// Checks the disks that have the shards, and those that get them.
fn check_limit(view: &[Candidate], row: &PartitionRow, most: usize) {
    assert!(
        most_on_a_node(view, row.slots.iter().map(|slot| slot.current)) <= most,
        "{row:?}"
    );
    assert!(
        most_on_a_node(view, row.slots.iter().map(|slot| slot.write_disk())) <= most,
        "{row:?}"
    );
    assert_eq!(
        row.disks().collect::<BTreeSet<_>>().len(),
        row.disks().count()
    );
}

/// Carries out plans until one is empty. Moves begin and end in different orders. Returns their number.
fn settle(view: &[Candidate], table: &mut PartitionTable, most: usize, seed: u64) -> usize {
    let mut count = 0;
    for _ in 0..4 {
        let mut moves = plan_moves(view, on_nodes(most), table, seed).unwrap();
        if moves.is_empty() {
            return count;
        }
        count += moves.len();
        moves.sort_by_key(|step| seed.rotate_left(7 * u32::from(step.slot)));
        for step in &moves {
            table.begin(step).unwrap();
            check_limit(view, table.row(step.partition).unwrap(), most);
        }
        for step in moves.iter().rev() {
            table.cut_over(step.partition, step.slot).unwrap();
            check_limit(view, table.row(step.partition).unwrap(), most);
        }
    }
    panic!("the plans do not end");
}

/// Nodes whose disks have a weight before and after a change. A disk with weight 0 has not joined yet, or leaves.
fn changing_nodes() -> impl Strategy<Value = [Vec<Candidate>; 2]> {
    let weight = || prop_oneof![1 => Just(0), 4 => Just(100_u32), 2 => 30..400_u32];
    let disks = proptest::collection::vec([weight(), weight()], 2..6);
    proptest::collection::vec(disks, 3..6).prop_map(|nodes| {
        [0, 1].map(|when| {
            let all = (0..).zip(&nodes).flat_map(|(node, disks)| {
                (node * 10..)
                    .zip(disks)
                    .map(move |(number, weights)| candidate(number, node, 0, weights[when]))
            });
            all.collect()
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn no_step_puts_too_many_shards_on_a_node(views in changing_nodes(), most in 2..4_usize, fewer in 0..2_usize, seed: u64) {
        let slots = 3 * most - fewer;
        prop_assume!(views.iter().all(|view| on_nodes(most).check(view, slots).is_ok()));
        let [before, after] = views;
        let mut table = first_table(&before, on_nodes(most), 5, slots, seed).unwrap();
        table.rows().iter().for_each(|row| check_limit(&before, row, most));
        prop_assert_eq!(settle(&before, &mut table, most, seed), 0);
        settle(&after, &mut table, most, seed);
        let held = held(&table);
        prop_assert!(after.iter().all(|one| one.weight > 0 || !held.contains_key(&one.disk)));
    }

    #[test]
    fn the_first_slots_of_a_new_row_take_turns(views in changing_nodes(), seed: u64) {
        let [view, _] = views;
        prop_assume!(on_nodes(3).check(&view, 9).is_ok());
        for row in first_table(&view, on_nodes(3), 4, 9, seed).unwrap().rows() {
            prop_assert_eq!(most_on_a_node(&view, row.disks().take(3)), 1);
            prop_assert!(most_on_a_node(&view, row.disks().take(5)) <= 2);
        }
    }
}

#[test]
fn a_new_disk_or_node_gets_its_share_and_little_else_moves() {
    let first = first_table(&even(3, 4), on_nodes(3), 8, 9, 1).unwrap();
    check_fair(&even(3, 4), &first, 0.0);
    let mut table = first.clone();
    let moved = settle(&even(4, 4), &mut table, 3, 1);
    check_fair(&even(4, 4), &table, 8.0);
    assert!(moved <= 256 * 9 / 4 + 16, "{moved}");

    let mut view = even(3, 4);
    view.push(candidate(12, 0, 0, 100));
    let mut table = first;
    let moved = settle(&view, &mut table, 3, 1);
    assert_eq!(moved as u64, held(&table)[&disk(12)]);
    assert!(moved.abs_diff(256 * 3 / 5) <= 10, "{moved}");
}

#[test]
fn copies_stay_on_all_three_nodes_when_a_disk_and_a_node_are_replaced() {
    let mut table = first_table(&even(3, 4), on_nodes(3), 6, 9, 1).unwrap();
    let mut view = even(4, 4);
    view[..5].iter_mut().for_each(|one| one.weight = 0);
    settle(&view, &mut table, 3, 1);
    for row in table.rows() {
        assert_eq!(most_on_a_node(&view, row.disks().take(5)), 2);
    }
}

#[test]
fn disks_beyond_the_limit_of_their_node_do_not_count() {
    let mut view = even(2, 6);
    view.extend([candidate(20, 2, 0, 100), candidate(21, 2, 0, 100)]);
    let refused = first_table(&view, on_nodes(3), 4, 9, 1).unwrap_err();
    assert!(matches!(
        refused,
        PlacementError::TooFewDisks {
            need: 9,
            have: 8,
            ..
        }
    ));
}

#[test]
fn a_node_holds_three_columns_and_a_disk_one() {
    let room = |nodes: &[&[u64]]| {
        let disks = nodes.iter().enumerate().flat_map(|(node, sizes)| {
            sizes.iter().map(move |size| DiskSpace {
                domain: node.to_string(),
                state: DiskUse::Serving,
                total: *size,
                usable: *size,
                free: *size,
                slots: 0,
            })
        });
        let shape = TableShape {
            coding: Coding::new(5, 4).unwrap(),
            per_domain: 3,
            partitions: 64,
            is_moving: false,
        };
        StoreCapacity::new(&disks.collect::<Vec<_>>(), shape).objects
    };
    let usual: &[u64] = &[900; 4];
    assert_eq!(room(&[usual; 3]), 6_000);
    assert_eq!(room(&[usual, usual, &[900; 12]]), 6_000);
    assert_eq!(room(&[usual, usual, &[9_000, 300, 300]]), 1_500);
    assert_eq!(room(&[usual, usual, &[900; 2]]), 0);
    assert_eq!(room(&[usual; 4]), 8_000);
}
