use super::*;
use crate::vector::stamp;

/// Returns two sites that have joined and are in step.
fn pair() -> (Progress, Progress) {
    let mut east = Progress::first(Member(1), stamp(1, 1));
    let mut west = Progress::joining(Member(2), stamp(2, 1), Member(1));
    east.add_peer(Member(2));
    pull(&mut west, &east);
    pull(&mut east, &west);
    (east, west)
}

fn answer(receiver: &Progress, sender: &Progress) -> Head {
    sender.plan(&receiver.request()).unwrap().0
}

fn pull(receiver: &mut Progress, sender: &Progress) {
    let head = answer(receiver, sender);
    receiver.admit(&head, 0).unwrap();
    receiver.applied(&head, &Extent::Whole);
}

fn plan(receiver: &Progress, sender: &Progress) -> Result<Plan, Refusal> {
    sender.plan(&receiver.request()).map(|(_, plan)| plan)
}

#[test]
fn a_joining_site_compares_and_neither_writes_nor_sends_before() {
    let mut east = Progress::first(Member(1), stamp(1, 1));
    let mut west = Progress::joining(Member(2), stamp(2, 1), Member(1));
    assert_eq!(plan(&west, &east), Err(Refusal::NoPeer));
    east.add_peer(Member(2));
    assert_eq!(plan(&west, &east), Ok(Plan::Compare));
    assert_eq!(plan(&east, &west), Err(Refusal::Joining));
    assert!(!west.accepts_writes());
    pull(&mut west, &east);
    assert!(west.accepts_writes());
}

#[test]
fn a_comparison_replaces_a_log_that_does_not_reach_back() {
    let (mut east, west) = pair();
    east.logged(stamp(1, 2));
    assert_eq!(plan(&west, &east), Ok(Plan::Log(stamp(1, 1))));
    east.trimmed(stamp(1, 2));
    assert_eq!(plan(&west, &east), Ok(Plan::Compare));
}

#[test]
fn a_tombstone_waits_for_a_whole_delta_of_each_peer_or_for_its_removal() {
    let (mut east, mut west) = pair();
    east.add_peer(Member(3));
    east.logged(stamp(1, 2));
    east.remove_peer(Member(3));
    pull(&mut west, &east);
    east.applied(&answer(&east, &west), &Extent::Part(stamp(2, 1)));
    assert!(!east.may_purge(stamp(1, 2)));
    pull(&mut east, &west);
    assert!(east.may_purge(stamp(1, 2)));
    east.add_peer(Member(4));
    assert!(!east.may_purge(stamp(1, 2)));
}

#[test]
fn what_was_read_before_a_purged_deletion_is_refused() {
    let (mut east, mut west) = pair();
    let (late, mut backup) = (answer(&east, &west), west.clone());
    east.logged(stamp(1, 2));
    pull(&mut west, &east);
    pull(&mut east, &west);
    assert!(east.admit(&late, 0).is_ok());
    east.purged(stamp(1, 2));
    assert_eq!(east.admit(&late, 0), Err(Refusal::BehindHorizon));
    backup.restored(stamp(3, 3));
    assert_eq!(plan(&backup, &east), Err(Refusal::BehindHorizon));
}

#[test]
fn a_restored_site_writes_after_an_answer_to_one_of_its_own_requests() {
    let (east, mut west) = pair();
    let (mut restored, earlier) = (west.clone(), answer(&west, &east));
    west.logged(stamp(2, 2));
    restored.restored(stamp(3, 3));
    assert_eq!(restored.admit(&answer(&west, &east), 0), Err(Refusal::Gap));
    restored.applied(&earlier, &Extent::Whole);
    assert!(!restored.accepts_writes());
    pull(&mut restored, &east);
    assert!(restored.accepts_writes());
}

#[test]
fn the_log_of_a_restored_site_is_read_from_the_end_of_its_backup() {
    let (mut east, mut west) = pair();
    let mut restored = west.clone();
    west.logged(stamp(2, 9));
    pull(&mut east, &west);
    restored.restored(stamp(3, 5));
    assert_eq!(plan(&east, &restored), Ok(Plan::Log(stamp(2, 1))));
}

#[test]
fn changes_from_the_future_wait_until_they_are_a_minute_ahead() {
    let (east, mut west) = pair();
    west.logged(stamp(2, 100_000));
    let head = answer(&east, &west);
    assert_eq!(
        east.admit(&head, 39_999),
        Err(Refusal::Ahead { until_ms: 40_000 })
    );
    assert_eq!(east.admit(&head, 40_000), Ok(stamp(2, 100_000)));
}
