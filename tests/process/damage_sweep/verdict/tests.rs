//! The verdict finds each way to break the promise.

use super::*;

const OLD: Piece = Piece {
    seed: 1,
    length: 10,
};
const NEW: Piece = Piece {
    seed: 2,
    length: 10,
};
const INTACT: Seen = Seen::State(State::Content(NEW));

/// An object that was written in second 10 and overwritten in second 20.
fn item() -> Item {
    let changes = [(10_000, OLD), (20_000, NEW)].map(|(acknowledged_ms, piece)| Change {
        acknowledged_ms,
        state: State::Content(piece),
    });
    Item {
        subject: Subject::Object("bucket/key".to_owned()),
        changes: changes.to_vec(),
    }
}

fn observed(remedy: Option<Remedy>, seen: Seen) -> Observed {
    Observed {
        doctor: Doctor::Complained,
        remedy,
        has_new_master_key: false,
        service: Ok(Service {
            reads: vec![seen],
            write: Ok(()),
        }),
    }
}

fn restored_to(second: u32) -> Option<Remedy> {
    let output = format!("Changes after 1970-01-01T00:00:{second:02}Z may be missing.");
    Some(Remedy::CommandRan { output })
}

/// The success, or the only failure.
fn verdict(harm: &Harm, observed: &Observed) -> Result<Success, Failure> {
    judge(harm, &[item()], observed).map_err(|failures| match failures.as_slice() {
        [(failure, _)] => *failure,
        several => panic!("{several:?}"),
    })
}

#[test]
fn an_older_state_needs_a_time_before_the_missing_change() {
    let (old, absent) = (State::Content(OLD), State::Absent);
    for (remedy, state, expected) in [
        (None, old, Err(Failure::SilentLoss)),
        (restored_to(15), old, Ok(Success::LossIsDated)),
        (restored_to(21), old, Err(Failure::SilentLoss)),
        (restored_to(15), absent, Err(Failure::SilentLoss)),
        (restored_to(5), absent, Ok(Success::LossIsDated)),
    ] {
        let observed = observed(remedy, Seen::State(state));
        let verdict = verdict(&Harm::Metadata, &observed);
        assert_eq!(verdict, expected, "{observed:?}");
    }
    let wrong = observed(restored_to(5), Seen::WrongBytes);
    assert_eq!(verdict(&Harm::Metadata, &wrong), Err(Failure::WrongBytes));
}

#[test]
fn damage_costs_only_what_it_touches_and_the_loss_is_named() {
    let lost = observed(None, Seen::NamedAsLost);
    let touched = Harm::Segment(vec![NEW]);
    assert_eq!(verdict(&touched, &lost), Ok(Success::LossIsNamed));
    for harm in [Harm::Segment(vec![OLD]), Harm::Redundant, Harm::OtherFile] {
        assert_eq!(verdict(&harm, &lost), Err(Failure::NeedlessLoss));
    }
    let vague = observed(None, Seen::Unavailable("503".to_owned()));
    let expected = Err(Failure::UnreadableButNotNamed);
    assert_eq!(verdict(&touched, &vague), expected);
}

#[test]
fn a_refusal_needs_a_reason_a_doctor_and_a_command_that_works() {
    let mut case = observed(restored_to(30), INTACT);
    let alone = |case: &Observed| verdict(&Harm::Metadata, case);
    assert_eq!(alone(&case), Ok(Success::IntactAfterRemedy));
    for harm in [Harm::None, Harm::Redundant, Harm::Directories] {
        assert_eq!(verdict(&harm, &case), Err(Failure::NeedlessRefusal));
    }
    case.doctor = Doctor::Satisfied;
    assert_eq!(alone(&case), Err(Failure::DoctorMissedIt));
    case.doctor = Doctor::Complained;
    case.service = Err(Outage::Refused);
    assert_eq!(alone(&case), Err(Failure::RefusedAfterRemedy));
    let output = String::new();
    case.remedy = Some(Remedy::CommandFailed { output });
    assert_eq!(alone(&case), Err(Failure::CommandFailed));
    case.remedy = Some(Remedy::NoneNamed);
    assert_eq!(alone(&case), Err(Failure::RefusedWithoutCommand));
}

#[test]
fn a_started_server_must_keep_running_and_accept_a_write() {
    let mut case = observed(None, INTACT);
    assert_eq!(verdict(&Harm::None, &case), Ok(Success::Intact));
    case.service.as_mut().unwrap().write = Err("503".to_owned());
    assert_eq!(verdict(&Harm::None, &case), Err(Failure::WriteFailed));
    case.service = Err(Outage::EndedWhileServing);
    assert_eq!(verdict(&Harm::None, &case), Err(Failure::EndedWhileServing));
}

#[test]
fn a_lost_master_key_must_be_put_back() {
    let keyless = |case: &Observed| verdict(&Harm::EveryMasterKey, case);
    let started = observed(None, INTACT);
    assert_eq!(keyless(&started), Err(Failure::StartedWithoutMasterKey));
    let mut case = observed(Some(Remedy::MasterKeyPutBack), INTACT);
    assert_eq!(keyless(&case), Ok(Success::IntactAfterRemedy));
    case.has_new_master_key = true;
    assert_eq!(keyless(&case), Err(Failure::NewMasterKey));
}

#[test]
fn only_a_permanent_error_that_says_lost_names_a_loss() {
    let seen = |status, body: &[u8]| {
        item().interpret(&Response {
            status,
            headers: Vec::new(),
            body: body.to_vec(),
        })
    };
    let lost = b"<Error><Message>The data is lost.</Message></Error>";
    assert_eq!(seen(500, lost), Seen::NamedAsLost);
    assert!(matches!(seen(503, lost), Seen::Unavailable(_)));
    assert!(matches!(seen(403, lost), Seen::OtherError(_)));
    assert_eq!(seen(404, lost), Seen::State(State::Absent));
    let other = b"<Error><Message>Try again.</Message><Key>lost</Key></Error>";
    assert!(matches!(seen(500, other), Seen::Unavailable(_)));
    assert_eq!(seen(200, &NEW.bytes()), INTACT);
    assert_eq!(seen(200, &NEW.bytes()[..9]), Seen::WrongBytes);
}

#[test]
fn commands_and_times_come_from_messages_and_not_from_the_log() {
    let log = "1970-01-01T00:00:01Z WARN see `cairn restore --look /a`\n";
    assert_eq!(named_command(log), None);
    assert_eq!(missing_after_ms(log), None);
    let refusal = format!("{log}cairn: `/a/b` is damaged.\nRun `cairn restore '/a b'`.\n");
    assert_eq!(named_command(&refusal).unwrap(), "cairn restore '/a b'");
    let output = format!("{log}Nothing is known after 1970-01-01T00:00:02.5Z.\n");
    assert_eq!(missing_after_ms(&output), Some(2_500));
    let status = "2+2: survives the loss of any 2 of 4 directories";
    assert_eq!(survived_losses(status), 2);
}

#[test]
fn an_older_copy_is_served_completely_and_older_shards_cost_only_later_objects() {
    let (time_ms, old) = (15_000, Seen::State(State::Content(OLD)));
    for harm in [Harm::OlderCopy { time_ms }, Harm::Mixture { time_ms }] {
        let read = |seen| verdict(&harm, &observed(None, seen));
        assert_eq!(read(old.clone()), Ok(Success::Intact));
        assert_eq!(read(INTACT), Err(Failure::NotTheCopy));
        assert_eq!(read(Seen::NamedAsLost), Err(Failure::NotTheCopy));
    }
    let refused = verdict(
        &Harm::OlderCopy { time_ms },
        &observed(restored_to(15), old),
    );
    assert_eq!(refused, Err(Failure::NeedlessRefusal));
    let lost = |time_ms| {
        verdict(
            &Harm::OlderShards { time_ms },
            &observed(None, Seen::NamedAsLost),
        )
    };
    assert_eq!(lost(15_000), Ok(Success::LossIsNamed));
    assert_eq!(lost(25_000), Err(Failure::NeedlessLoss));
}
