use super::*;

mod properties;

/// Creates an operation with these times.
fn span(called: u64, answered: u64, operation: Operation, outcome: Outcome) -> Span {
    Span {
        client: called,
        operation,
        outcome,
        called,
        answered,
    }
}

fn put(called: u64, answered: u64, value: Value) -> Span {
    span(
        called,
        answered,
        Operation::Write(Some(value)),
        Outcome::Done,
    )
}

fn delete(called: u64, answered: u64) -> Span {
    span(called, answered, Operation::Write(None), Outcome::Done)
}

fn get(called: u64, answered: u64, state: State) -> Span {
    span(called, answered, Operation::Read, Outcome::Saw(state))
}

fn swap(called: u64, answered: u64, expected: State, to: Value, won: bool) -> Span {
    let outcome = if won {
        Outcome::Done
    } else {
        Outcome::Mismatch
    };
    span(called, answered, Operation::Swap { expected, to }, outcome)
}

fn lost(called: u64, operation: Operation) -> Span {
    span(called, 0, operation, Outcome::Unknown)
}

fn states<const N: usize>(states: [State; N]) -> States {
    Arc::new(BTreeSet::from(states))
}

/// A read that returned one of several contents.
fn ambiguous_read<const N: usize>(called: u64, answered: u64, seen: [State; N]) -> Span {
    let outcome = Outcome::SawOneOf(states(seen));
    span(called, answered, Operation::Read, outcome)
}

/// A write of `to` on condition that the content is one of `expected`.
fn among<const N: usize>(
    (called, answered): (u64, u64),
    expected: [State; N],
    to: State,
    outcome: Outcome,
) -> Span {
    let expected = states(expected);
    span(
        called,
        answered,
        Operation::SwapAmong { expected, to },
        outcome,
    )
}

fn assert_not_linearizable(history: &[Span]) {
    let verdict = check(history);
    assert!(
        matches!(verdict, Err(Violation::Unexplained { .. })),
        "{verdict:?}"
    );
}

#[test]
fn sequential_operations_are_linearizable() {
    let history = [
        get(1, 2, None),
        put(3, 4, 1),
        get(5, 6, Some(1)),
        swap(7, 8, Some(1), 2, true),
        swap(9, 10, None, 3, false),
        delete(11, 12),
        swap(13, 14, None, 4, true),
        get(15, 16, Some(4)),
    ];
    assert_eq!(check(&history), Ok(()));
    assert_eq!(check(&[]), Ok(()));
}

#[test]
fn overlapping_reads_may_return_the_old_or_the_new_value() {
    let write = put(1, 10, 1);
    for (first, second) in [(None, None), (None, Some(1)), (Some(1), Some(1))] {
        let history = [write.clone(), get(2, 3, first), get(4, 5, second)];
        assert_eq!(check(&history), Ok(()));
    }
    assert_not_linearizable(&[write, get(2, 3, Some(1)), get(4, 5, None)]);
}

#[test]
fn a_stale_read_is_found() {
    assert_not_linearizable(&[put(1, 2, 1), get(3, 4, None)]);
    assert_not_linearizable(&[put(1, 2, 1), put(3, 4, 2), get(5, 6, Some(1))]);
}

#[test]
fn a_lost_acknowledged_delete_is_found() {
    assert_not_linearizable(&[put(1, 2, 1), delete(3, 4), get(5, 6, Some(1))]);
}

#[test]
fn an_overlapping_delete_may_come_after_a_write() {
    let history = [delete(1, 10), put(2, 3, 5), get(4, 5, None)];
    assert_eq!(check(&history), Ok(()));
}

#[test]
fn two_winners_of_one_creation_are_found() {
    assert_not_linearizable(&[swap(1, 10, None, 1, true), swap(2, 9, None, 2, true)]);
    let one = [swap(1, 10, None, 1, true), swap(2, 9, None, 2, false)];
    assert_eq!(check(&one), Ok(()));
}

#[test]
fn a_creation_that_was_refused_without_a_reason_is_detected() {
    assert_not_linearizable(&[swap(1, 2, None, 1, false)]);
    assert_not_linearizable(&[put(1, 2, 1), swap(3, 4, Some(1), 2, false)]);
    let reason = [swap(1, 10, None, 1, false), put(2, 3, 2), delete(4, 5)];
    assert_eq!(check(&reason), Ok(()));
}

#[test]
fn a_lost_update_is_found() {
    assert_not_linearizable(&[
        put(1, 2, 1),
        swap(3, 8, Some(1), 2, true),
        swap(4, 7, Some(1), 3, true),
    ]);
}

#[test]
fn a_write_without_a_response_may_take_effect_late_or_never() {
    let write = lost(1, Operation::Write(Some(1)));
    let then = |first, second| [write.clone(), get(2, 3, first), get(4, 5, second)];
    assert_eq!(check(&then(None, None)), Ok(()));
    assert_eq!(check(&then(None, Some(1))), Ok(()));
    assert_not_linearizable(&then(Some(1), None));
}

#[test]
fn a_write_without_a_response_takes_effect_at_most_once() {
    let write = lost(1, Operation::Write(Some(1)));
    let back = [write, get(2, 3, Some(1)), put(4, 5, 2), get(6, 7, Some(1))];
    assert_not_linearizable(&back);
    let delete_once = [
        lost(1, Operation::Write(None)),
        put(2, 3, 1),
        get(4, 5, None),
        put(6, 7, 2),
        get(8, 9, None),
    ];
    assert_not_linearizable(&delete_once);
}

#[test]
fn a_write_without_a_response_cannot_take_effect_before_its_request() {
    assert_not_linearizable(&[get(1, 2, Some(7)), lost(3, Operation::Write(Some(7)))]);
}

#[test]
fn a_lost_unseen_write_can_still_explain_a_refusal() {
    let unseen = lost(1, Operation::Write(Some(1)));
    let refusal = swap(2, 3, None, 2, false);
    assert_eq!(check(&[unseen.clone(), refusal.clone()]), Ok(()));
    assert_not_linearizable(&[unseen.clone(), refusal.clone(), get(4, 5, None)]);
    // The refusal proves that the key has the value 1. A later condition on the value 1 must therefore hold.
    let compared = swap(4, 5, Some(1), 3, false);
    assert_not_linearizable(&[unseen.clone(), refusal, compared]);
    let gone = lost(1, Operation::Write(None));
    let history = [unseen, gone, swap(2, 3, None, 2, false), get(4, 5, None)];
    assert_eq!(check(&history), Ok(()));
}

#[test]
fn unwritten_values_and_invalid_histories_are_reported() {
    let strange = get(1, 2, Some(9));
    let verdict = check(std::slice::from_ref(&strange));
    assert_eq!(verdict, Err(Violation::NeverWritten(strange)));
    for history in [
        vec![put(1, 2, 1), put(3, 4, 1)],
        vec![put(2, 2, 1)],
        vec![span(1, 2, Operation::Read, Outcome::Done)],
        vec![span(1, 2, Operation::Write(None), Outcome::Mismatch)],
    ] {
        let verdict = check(&history);
        assert!(
            matches!(verdict, Err(Violation::Malformed(_))),
            "{verdict:?}"
        );
    }
}

/// The history has 80 writes without a response, with reads between them. The classes keep the search small.
#[test]
#[ignore = "full check: slow"]
fn many_writes_without_a_response_are_decided() {
    let mut history = Vec::new();
    for number in 0..40 {
        let at = 10 * number + 1;
        history.push(lost(at, Operation::Write(Some(1_000 + number))));
        history.push(lost(at + 1, Operation::Write(None)));
        history.push(put(at + 2, at + 3, number));
        history.push(swap(at + 4, at + 5, None, 2_000 + number, false));
        history.push(get(at + 6, at + 7, Some(number)));
    }
    assert_eq!(check(&history), Ok(()));
    history.push(get(1_001, 1_002, Some(3)));
    assert_not_linearizable(&history);
}

#[test]
fn a_violation_says_where_it_is_stuck() {
    let text = check(&[put(1, 2, 1), get(3, 4, None)])
        .unwrap_err()
        .to_string();
    assert!(
        text.contains("after 1 operations the key has the content Some(1)"),
        "{text}"
    );
    assert!(text.contains("client 3 [3..4] Read: Saw(None)"), "{text}");
}

#[test]
fn an_ambiguous_read_matches_only_its_possible_contents() {
    let history = |seen: Span| [put(1, 2, 1), put(3, 4, 2), seen];
    assert_eq!(
        check(&history(ambiguous_read(5, 6, [Some(2), Some(3)]))),
        Ok(())
    );
    assert_eq!(
        check(&history(ambiguous_read(5, 6, [None, Some(2)]))),
        Ok(())
    );
    assert_not_linearizable(&history(ambiguous_read(5, 6, [None, Some(1)])));
    let strange = ambiguous_read(1, 2, [Some(8), Some(9)]);
    let verdict = check(std::slice::from_ref(&strange));
    assert_eq!(verdict, Err(Violation::NeverWritten(strange)));
    let nothing = ambiguous_read(1, 2, []);
    assert!(matches!(check(&[nothing]), Err(Violation::NeverWritten(_))));
}

#[test]
fn a_read_that_matches_one_write_without_a_response_limits_its_time() {
    let write = lost(1, Operation::Write(Some(1)));
    assert_not_linearizable(&[
        write.clone(),
        ambiguous_read(2, 3, [Some(1)]),
        put(4, 5, 2),
        get(6, 7, Some(2)),
        get(8, 9, Some(1)),
    ]);
    // If two writes match the read, one happened before it and the other one may happen later.
    let twin = lost(1, Operation::Write(Some(5)));
    let history = [
        write,
        twin,
        ambiguous_read(2, 3, [Some(1), Some(5)]),
        put(4, 5, 2),
        get(6, 7, Some(2)),
        get(8, 9, Some(1)),
    ];
    assert_eq!(check(&history), Ok(()));
}

#[test]
fn a_swap_among_several_needs_one_of_them() {
    let won = among((3, 4), [Some(1), Some(7)], Some(2), Outcome::Done);
    assert_eq!(
        check(&[put(1, 2, 1), won.clone(), get(5, 6, Some(2))]),
        Ok(())
    );
    assert_not_linearizable(&[put(1, 2, 1), won.clone(), get(5, 6, Some(1))]);
    assert_not_linearizable(&[put(1, 2, 9), won]);
    let lost = among((3, 4), [Some(1), Some(7)], None, Outcome::Mismatch);
    assert_eq!(
        check(&[put(1, 2, 9), lost.clone(), get(5, 6, Some(9))]),
        Ok(())
    );
    assert_not_linearizable(&[put(1, 2, 1), lost]);
}

#[test]
fn an_acknowledged_creation_has_an_effect_only_on_an_absent_key() {
    let create = among((3, 4), [None], Some(2), Outcome::Either);
    assert_eq!(check(&[create.clone(), get(5, 6, Some(2))]), Ok(()));
    assert_not_linearizable(&[create.clone(), get(5, 6, None)]);
    assert_eq!(
        check(&[put(1, 2, 1), create.clone(), get(5, 6, Some(1))]),
        Ok(())
    );
    assert_not_linearizable(&[put(1, 2, 1), create, get(5, 6, Some(2))]);
}

/// The history has 80 writes without a response, with reads that each match several of them.
#[test]
fn many_writes_without_a_response_and_ambiguous_reads_are_decided() {
    let mut history = Vec::new();
    for number in 0..40 {
        let at = 10 * number + 1;
        history.push(lost(at, Operation::Write(Some(1_000 + number))));
        history.push(lost(at + 1, Operation::Write(None)));
        history.push(put(at + 2, at + 3, number));
        let alike = (0..40).filter(|other| other % 3 == number % 3);
        let seen = alike.flat_map(|other| [Some(other), Some(1_000 + other)]);
        let outcome = Outcome::SawOneOf(Arc::new(seen.collect()));
        history.push(span(at + 4, at + 5, Operation::Read, outcome));
    }
    assert_eq!(check(&history), Ok(()));
}
