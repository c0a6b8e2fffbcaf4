use cairn_world::sim::{SimDisk, SimEntropy};

use super::record::{OTHERS_KEPT, RUNS_KEPT};
use super::*;

const NOW: Duration = Duration::ZERO;

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition {
        term,
        leader: 1,
        index,
    }
}

fn incarnation(term: u64, ticket: u64) -> Incarnation {
    Incarnation {
        admitted: at(term, 50),
        ticket,
    }
}

fn member(token: u64) -> Standing {
    let run = Run {
        number: 1,
        token,
        progress: None,
    };
    let record = Record {
        runs: vec![run],
        secret: Some(Secret::draw(&SimEntropy::new(token))),
        ..Record::default()
    };
    Standing::new(record, Some(at(1, 10)), token)
}

/// Starts a member from a copy of the files of another one.
fn started(files: &Standing, token: u64) -> Standing {
    let mut record = files.record.clone();
    record.restart(files.progress, token);
    Standing::new(record, files.progress, token)
}

/// Member 1 calls member 2. Returns whether the call counts.
fn call(one: &mut Standing, two: &mut Standing) -> bool {
    let counts = two.hear(1, &one.tell(2, None), NOW).is_ok();
    let _ = one.hear(2, &two.tell(1, None), NOW);
    counts
}

#[test]
fn a_restart_counts_once_the_member_has_confirmed_the_record() {
    let (mut one, mut two) = (member(1), member(2));
    assert!(call(&mut one, &mut two));
    let late = one.tell(2, None);
    one.advance(at(1, 20));
    let mut one = started(&one, 3);
    assert!(!call(&mut one, &mut two));
    assert!(call(&mut one, &mut two));
    assert_eq!(two.hear(1, &late, NOW), Err(Distrust::Unconfirmed));
    assert!(call(&mut one, &mut two));
    assert_eq!((one.verdict, two.verdict), (None, None));
}

#[test]
fn a_member_that_is_put_back_to_before_a_restore_condemns_only_itself() {
    let (mut one, mut two) = (member(1), member(2));
    call(&mut one, &mut two);
    let (mut restored, mut rejoined) = (member(3), member(4));
    rejoined.record.incarnation = Some(incarnation(2, 4));
    assert!(call(&mut rejoined, &mut restored));
    let mut put_back = started(&one, 5);
    assert!(!call(&mut put_back, &mut restored));
    assert!(put_back.verdict.is_some());
    assert_eq!(restored.verdict, None);
}

#[test]
fn a_voter_that_is_silent_after_an_unconfirmed_call_does_not_count() {
    let (mut one, mut two) = (member(1), member(2));
    call(&mut one, &mut two);
    let mut one = started(&one, 3);
    let unable = |two: &Standing| two.reported_rejoining(9 * REPORT_VALID, |_| true).count();
    call(&mut one, &mut two);
    assert_eq!(unable(&two), 1);
    call(&mut one, &mut two);
    assert_eq!(unable(&two), 0);
}

#[test]
fn neither_starts_nor_writes_hide_a_rollback() {
    let (mut one, mut two) = (member(1), member(2));
    call(&mut one, &mut two);
    let mut copy = started(&one, 3);
    one.advance(at(1, 11));
    call(&mut one, &mut two);
    for token in 4..4 + 2 * RUNS_KEPT as u64 {
        copy.advance(at(token, 1_000));
        copy = started(&copy, token);
    }
    assert!(!call(&mut copy, &mut two));
    assert!(copy.verdict.is_some());
    assert!(!call(&mut copy, &mut two));
}

#[test]
fn a_member_that_was_away_for_many_starts_raises_no_alarm() {
    let (mut one, mut two, mut three) = (member(1), member(2), member(3));
    call(&mut one, &mut two);
    for token in 4..4 + 2 * RUNS_KEPT as u64 {
        one = started(&one, token);
        let _ = one.hear(3, &three.tell(1, None), NOW);
        assert_eq!(three.hear(1, &one.tell(3, None), NOW), Ok(()));
    }
    assert_eq!(one.record.runs.len(), RUNS_KEPT);
    call(&mut one, &mut two);
    assert!(call(&mut one, &mut two));
}

#[test]
fn files_from_before_the_counters_are_outdated() {
    let (mut one, mut two) = (member(1), member(2));
    call(&mut one, &mut two);
    let mut old = Standing::new(Record::default(), Some(at(1, 10)), 3);
    assert!(!call(&mut old, &mut two));
    assert!(old.verdict.is_some());
    let of_older_build = wire::Standing::default();
    assert!(two.hear(1, &of_older_build, NOW).is_err());
    assert!(two.hear(3, &of_older_build, NOW).is_ok());
}

fn mark_for(member: &Standing, holder: u64) -> Mark {
    member.tell(holder, None).own.expect("it has a run").into()
}

#[test]
fn an_unknown_node_proves_a_rollback_only_with_a_later_mark_that_was_sent_to_it() {
    let mut one = member(1);
    one.record.is_heard = true;
    let of_removed = mark_for(&one, 2);
    let mut copy = started(&one, 3);
    one.advance(at(1, 20));
    let of_later = mark_for(&one, 3);
    copy.advance(at(2, 30));
    let mut inflated = of_removed;
    inflated.run.progress = Some(at(9, 9));
    let unsealed = Mark {
        seal: 0,
        ..of_later
    };
    let of_other_history = mark_for(&member(7), 2);
    for mark in [of_removed, inflated, unsealed, of_later, of_other_history] {
        assert!(!copy.hear_stranger(2, mark), "{mark:?}");
    }
    assert!(!one.hear_stranger(3, of_later));
    assert_eq!((&copy.verdict, &one.verdict), (&None, &None));
    assert!(copy.hear_stranger(3, of_later));
    assert!(copy.verdict.is_some());

    copy.record.give_up();
    let mut emptied = started(&copy, 4);
    assert!(!emptied.hear_stranger(2, of_removed));
    assert!(emptied.hear_stranger(3, of_later));
}

#[test]
fn a_restore_replaces_the_secret() {
    let (disk, one) = (SimDisk::new(1), member(1));
    one.record.save(&disk).unwrap();
    Record::reset(&disk, &SimEntropy::new(9)).unwrap();
    let mut restored = Standing::new(Record::load(&disk).unwrap(), None, 2);
    assert!(restored.record.secret.is_some());
    assert!(!restored.hear_stranger(2, mark_for(&one, 2)));
}

#[test]
fn a_confirmation_counts_without_its_seal() {
    let (mut one, mut two) = (member(1), member(2));
    call(&mut one, &mut two);
    let mut one = started(&one, 3);
    call(&mut one, &mut two);
    let mut of_older_release = one.tell(2, None);
    of_older_release.continues.as_mut().unwrap().seal = 0;
    assert_eq!(two.hear(1, &of_older_release, NOW), Ok(()));
}

#[test]
fn only_a_later_leader_ends_an_incarnation() {
    let mut one = member(1);
    let own = Some(incarnation(5, 7));
    one.record.incarnation = own;
    assert_eq!(one.check_called(own, Some(at(9, 0))), Ok(()));
    for leader in [None, Some(at(4, 0)), Some(at(5, 0))] {
        assert!(one.check_called(None, leader).is_err());
        assert_eq!(one.verdict, None);
    }
    assert!(one.check_called(None, Some(at(6, 0))).is_err());
    assert!(one.verdict.is_some());
}

#[test]
fn a_waiting_member_takes_only_the_incarnation_for_its_ticket() {
    let record = Record {
        phase: Phase::Waiting,
        ..Record::default()
    };
    let mut one = Standing::new(record, None, 7);
    for (ticket, offer) in [(6, None), (7, Some(incarnation(5, 7)))] {
        let called = one.check_called(Some(incarnation(5, ticket)), Some(at(5, 0)));
        assert_eq!((called, one.offer), (Err(Distrust::Unusable), offer));
    }
}

#[test]
fn the_longest_record_fits_its_file() {
    let far = LogPosition {
        term: u64::MAX,
        leader: u64::MAX,
        index: u64::MAX,
    };
    let mark = Mark {
        incarnation: Some(Incarnation {
            admitted: far,
            ticket: 1,
        }),
        run: Run {
            number: u64::MAX,
            token: 1,
            progress: Some(far),
        },
        seal: 1,
    };
    let record = Record {
        phase: Phase::CatchingUp,
        incarnation: mark.incarnation,
        runs: vec![mark.run; RUNS_KEPT],
        is_heard: true,
        others: (1..100).map(|member| (member, mark)).collect(),
        secret: Some(Secret::draw(&SimEntropy::new(1))),
        witness: Some(1),
    };
    let record = record.trimmed(|member| member == 99);
    assert_eq!(record.others.len(), OTHERS_KEPT);
    assert!(record.others.contains_key(&99));
    let disk = SimDisk::new(1);
    record.save(&disk).unwrap();
    assert_eq!(Record::load(&disk).unwrap(), record);
}
