//! Destinations, replica rows, targets, and the marks of access keys that replicate.

use cairn_model::format_version::LEVEL_OF_REPLICATION;
use cairn_wire::metadata::{
    ApplyLifecycle, AskReplication, Attributes, BucketSetting, ChangeAccount, ChangeEvent,
    ChangeLogLimits, ChangeRecord, DeleteBucket, Destination, FindReplicas, ForgetDestination,
    GetAccount, LifecycleItem, ListDestinations, ListReplicas, ListTargets, MarkReplicating,
    Origin, PutReplication, PutSettings, PutTarget, Reading, Replica, ReplicaChange,
    ReplicaFailure, StepReplication, Target, TargetsAnswer, TrimChanges, VersionState, Versioning,
};

use super::secrets::{SEALED, found, put, raised_with_key, seal, sealed};
use super::*;
use crate::keyspace::bucket::{BucketKey, BucketSettingKey};
use crate::keyspace::object::ObjectKey;
use crate::keyspace::replication::{DestinationKey, FailedKey, ReplicaKey};
use crate::keyspace::version::VersionKey;
use crate::testing::versions::put_versioning;

/// The number of the setting with the rules.
const RULES: u8 = 15;
const HOUR_MS: u64 = 3_600_000;

/// A command that gives the bucket `photos` the rules `one` and `two` with these destinations. A destination is
/// `BUCKET` or `TARGET/BUCKET`. Without any, the rules are deleted.
fn rules(arns: &[&str]) -> PutReplication {
    let destination = |arn: &&str| Destination {
        arn: (*arn).to_owned(),
        target: arn.split_once('/').unwrap_or_default().0.to_owned(),
        ..Destination::default()
    };
    PutReplication {
        bucket: 1,
        setting: Some(BucketSetting {
            kind: RULES.into(),
            document: arns.join(" ").into(),
        }),
        destinations: arns.iter().map(destination).collect(),
        rules: vec!["one".into(), "two".into()],
        origin: None,
    }
}

fn put_rules(arns: &[&str]) -> Command {
    Command::PutReplication(rules(arns))
}

fn with_rules(arns: &[&str]) -> State {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(put_rules(arns));
    state
}

fn document(state: &State) -> Bytes {
    let key = BucketSettingKey {
        bucket: 1,
        kind: RULES,
    };
    state.row(&key).unwrap_or_default().document
}

fn destinations(state: &State) -> Vec<Destination> {
    let query = ListDestinations {
        bucket: 1,
        after: 0,
    };
    match state.answer(Asked::ListDestinations(query)) {
        Kind::Destinations(answer) => answer.destinations,
        other => panic!("{other:?}"),
    }
}

/// The oldest destination.
fn first(state: &State) -> Destination {
    destinations(state).remove(0)
}

/// A step of a gateway that has read this row. It leaves the position where it is.
fn step(row: &Destination, replicas: Vec<ReplicaChange>) -> StepReplication {
    StepReplication {
        bucket: row.bucket,
        destination: row.id.clone(),
        revision: row.revision.clone(),
        reading: row.reading.clone(),
        replicas,
        ..StepReplication::default()
    }
}

/// A step that moves the position.
fn step_to(row: &Destination, position: &Bytes, replicas: Vec<ReplicaChange>) -> Command {
    let reading = Reading {
        position: position.clone(),
        attempted: position.clone(),
        ..Reading::default()
    };
    Command::StepReplication(StepReplication {
        reading: Some(reading),
        ..step(row, replicas)
    })
}

/// Stores replica rows of the oldest destination.
fn store(state: &mut State, replicas: Vec<ReplicaChange>) {
    let step = step(&first(state), replicas);
    state.done(Command::StepReplication(step));
}

fn replica(key: &str, version: &Bytes) -> Replica {
    Replica {
        key: Bytes::copy_from_slice(key.as_bytes()),
        version: version.clone(),
        ..Replica::default()
    }
}

/// A version of 10 bytes has arrived.
fn copied(key: &str, version: &Bytes, rule: &str) -> ReplicaChange {
    ReplicaChange {
        replica: Some(Replica {
            target_version: "there".into(),
            ..replica(key, version)
        }),
        removed: false,
        rule: rule.to_owned(),
        length: 10,
    }
}

fn failed(key: &str, version: &Bytes, rule: &str) -> ReplicaChange {
    let failure = ReplicaFailure {
        rule: rule.to_owned(),
        code: "AccessDenied".into(),
        ..ReplicaFailure::default()
    };
    ReplicaChange {
        replica: Some(Replica {
            failure: Some(failure),
            ..replica(key, version)
        }),
        ..ReplicaChange::default()
    }
}

/// The keys that are listed as failed in the oldest destination.
fn failures(state: &State) -> Vec<Bytes> {
    let query = ListReplicas {
        destination: first(state).id,
        failed: true,
        limit: 100,
        ..ListReplicas::default()
    };
    match state.answer(Asked::ListReplicas(query)) {
        Kind::Replicas(page) => page.replicas.into_iter().map(|one| one.key).collect(),
        other => panic!("{other:?}"),
    }
}

/// The versions, bytes and failures of a rule in the oldest destination.
fn counts(state: &State, rule: &str) -> Option<[u64; 3]> {
    let counts = first(state).rules.into_iter().find(|one| one.rule == rule);
    counts.map(|one| [one.versions, one.bytes, one.failures])
}

fn forget(row: &Destination) -> Command {
    Command::ForgetDestination(ForgetDestination {
        bucket: row.bucket,
        destination: row.id.clone(),
    })
}

/// Runs a command that must be refused and change no row.
#[track_caller]
fn must_refuse(state: &mut State, command: Command, refusal: Refusal) {
    let rows = state.rows.clone();
    assert_eq!(state.run(command).refusal(), refusal);
    assert_eq!(state.rows, rows);
}

/// Without a document, the target is removed.
fn put_target(name: &str, document: &'static str) -> Command {
    let target = Target {
        name: name.to_owned(),
        document: document.into(),
        sealed_secret: Bytes::from_static(SEALED),
        destinations: 0,
    };
    Command::PutTarget(PutTarget {
        target: Some(target),
        origin: None,
    })
}

fn targets(state: &State) -> TargetsAnswer {
    match state.answer(Asked::ListTargets(ListTargets { keys: true })) {
        Kind::Targets(answer) => answer,
        other => panic!("{other:?}"),
    }
}

#[test]
fn below_the_level_of_replication_its_commands_are_unknown() {
    let mut state = State::with_versioning_at(LEVEL_OF_REPLICATION - 1, Versioning::Enabled);
    for command in [
        put_target("far", "{}"),
        mark("alice-key", Some("far")),
        put_rules(&["copies"]),
        Command::StepReplication(Default::default()),
        Command::AskReplication(Default::default()),
        Command::ForgetDestination(Default::default()),
    ] {
        let refused = state.run(command);
        assert_eq!(refused.refusal(), Refusal::Malformed);
        assert_eq!(refused.detail, "unknown command");
    }
}

#[test]
fn a_destination_begins_at_the_change_of_its_rules() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let older = state.done(put_inline("a", b"one")).version;
    let position = state.done(put_rules(&["copies"])).version;
    let newer = state.done(put_inline("a", b"two")).version;
    assert_eq!(document(&state), "copies");
    let row = first(&state);
    assert!(older < row.id && row.id < newer);
    let reading = row.reading.unwrap();
    assert_eq!((&reading.position, reading.written), (&position, 3));
    let waiting = state.changes(&position);
    assert_eq!(waiting.len(), 1);
    assert_eq!(waiting[0].version, newer);
    assert_eq!(waiting[0].changes, reading.changes + 1);
    audit::check(&state);
}

#[test]
fn rules_and_destinations_change_in_one_entry() {
    let mut state = with_rules(&["kept", "dropped"]);
    let kept = first(&state);
    state.done(put_rules(&["added", "kept"]));
    assert_eq!(document(&state), "added kept");
    let rows = destinations(&state);
    let named: Vec<_> = rows.iter().map(|row| (&*row.arn, row.removed)).collect();
    assert_eq!(
        named,
        [("kept", false), ("dropped", true), ("added", false)]
    );
    assert_eq!(rows[0], kept, "its reader goes on");
    // The unknown target is noticed after the setting and the other destinations were written.
    let unknown = put_rules(&["other", "far/copies"]);
    must_refuse(&mut state, unknown, Refusal::NoSuchKey);
    let without_destinations = Command::PutReplication(PutReplication {
        destinations: Vec::new(),
        ..rules(&["kept"])
    });
    must_refuse(&mut state, without_destinations, Refusal::Malformed);
    state.done(put_rules(&[]));
    assert_eq!(document(&state), "");
    assert!(destinations(&state).iter().all(|row| row.removed));
    audit::check(&state);
}

#[test]
fn rules_need_versioning_and_keep_it_from_being_suspended() {
    for versioning in [Versioning::None, Versioning::Suspended] {
        let mut state = State::with_versioning(versioning);
        must_refuse(&mut state, put_rules(&["copies"]), Refusal::BucketState);
    }
    let mut state = with_rules(&["copies"]);
    let suspend = || put_versioning(Versioning::Suspended);
    must_refuse(&mut state, suspend(), Refusal::InUse);
    state.done(put_rules(&[]));
    state.done(suspend());
}

#[test]
fn a_step_stores_the_position_together_with_the_replicas() {
    let mut state = with_rules(&["copies"]);
    let version = state.done(put_inline("a", b"one")).version;
    let find = |state: &State| {
        let query = FindReplicas {
            bucket: 1,
            key: "a".into(),
            version: version.clone(),
        };
        let Kind::FoundReplicas(mut found) = state.answer(Asked::FindReplicas(query)) else {
            panic!("no answer about the replicas");
        };
        let found = found.destinations.remove(0);
        (found.is_ahead, found.replica.map(|one| one.target_version))
    };
    assert_eq!(find(&state), (true, None));
    let arrived = vec![copied("a", &version, "one")];
    let revision = state.done(step_to(&first(&state), &version, arrived));
    assert_eq!(first(&state).revision, revision.version);
    assert_eq!(find(&state), (false, Some("there".to_owned())));
    audit::check(&state);
}

#[test]
fn a_step_with_an_old_revision_is_refused_and_stores_nothing() {
    let mut state = with_rules(&["copies"]);
    let version = state.done(put_inline("a", b"one")).version;
    let read = first(&state);
    store(&mut state, Vec::new());
    let replicas = vec![copied("a", &version, "one"), failed("b", &version, "one")];
    let late = step_to(&read, &version, replicas);
    must_refuse(&mut state, late, Refusal::RowChanged);
}

#[test]
fn a_step_logs_events_of_replication_only() {
    let mut state = with_rules(&["copies"]);
    let version = state.done(put_inline("a", b"one")).version;
    let row = first(&state);
    let with_event = |event: ChangeEvent| {
        let record = ChangeRecord {
            event: event.into(),
            key: "a".into(),
            ..ChangeRecord::default()
        };
        Command::StepReplication(StepReplication {
            events: vec![record],
            ..step(&row, vec![failed("a", &version, "one")])
        })
    };
    let other = with_event(ChangeEvent::ObjectPut);
    must_refuse(&mut state, other, Refusal::Malformed);
    state.done(with_event(ChangeEvent::ReplicationFailed));
    let logged = state.changes(&version).remove(0);
    assert_eq!(logged.event(), ChangeEvent::ReplicationFailed);
    assert_eq!(logged.bucket_name, "photos");
    audit::check(&state);
}

#[test]
fn a_request_for_more_work_does_not_refuse_the_next_step() {
    let mut state = with_rules(&["copies", "others"]);
    let read = first(&state);
    let ask = Command::AskReplication(AskReplication {
        bucket: 1,
        retry: true,
        copy: false,
    });
    assert_eq!(state.done(ask).number, 2);
    state.done(Command::StepReplication(step(&read, Vec::new())));
    let row = first(&state);
    assert_eq!((row.retries, row.copies), (1, 0));
}

#[test]
fn a_destination_is_held_until_its_session_ends() {
    let mut state = with_rules(&["copies"]);
    let session = state.begin();
    let held = Command::StepReplication(StepReplication {
        held: true,
        ..step(&first(&state), Vec::new())
    });
    state.done_in(session, held);
    assert_eq!(first(&state).session, session);
    state.done(end(session));
    assert_eq!(first(&state).session, 0);
}

#[test]
fn failures_and_counts_are_exact() {
    let mut state = with_rules(&["copies"]);
    let version = state.done(put_inline("a", b"one")).version;
    let fail = |key, rule| failed(key, &version, rule);
    let first_try = vec![
        copied("a", &version, "one"),
        fail("b", "one"),
        fail("c", "one"),
        fail("c", "one"),
    ];
    store(&mut state, first_try);
    assert_eq!(counts(&state, "one"), Some([1, 10, 2]));
    assert_eq!(failures(&state), ["b", "c"]);
    store(&mut state, vec![fail("b", "one"), fail("c", "two")]);
    assert_eq!(counts(&state, "one"), Some([1, 10, 1]));
    assert_eq!(counts(&state, "two"), Some([0, 0, 1]));
    let removed = ReplicaChange {
        removed: true,
        ..fail("c", "two")
    };
    // A change without a rule, such as that of the tags, copies no version.
    let second_try = vec![
        copied("a", &version, ""),
        copied("b", &version, "one"),
        removed,
    ];
    store(&mut state, second_try);
    assert_eq!(counts(&state, "one"), Some([2, 20, 0]));
    assert_eq!(counts(&state, "two"), Some([0, 0, 0]));
    assert!(failures(&state).is_empty());
    assert_eq!(state.rows_of::<ReplicaKey>().len(), 2);
    audit::check(&state);
}

#[test]
fn the_counts_of_a_deleted_rule_stay_only_while_it_has_failures() {
    let mut state = with_rules(&["copies"]);
    let version = state.done(put_inline("a", b"one")).version;
    let replicas = vec![copied("a", &version, "one"), failed("b", &version, "two")];
    store(&mut state, replicas);
    state.done(Command::PutReplication(PutReplication {
        rules: vec!["three".into()],
        ..rules(&["copies"])
    }));
    assert_eq!(counts(&state, "one"), None);
    assert_eq!(counts(&state, "two"), Some([0, 0, 1]));
    store(&mut state, vec![copied("b", &version, "three")]);
    assert!(failures(&state).is_empty());
}

#[test]
fn a_removed_destination_takes_no_further_step() {
    let mut state = with_rules(&["copies"]);
    let version = state.done(put_inline("a", b"one")).version;
    let read = first(&state);
    let late = || step_to(&read, &version, vec![copied("a", &version, "one")]);
    state.done(put_rules(&[]));
    must_refuse(&mut state, late(), Refusal::NoSuchKey);
    // The same bucket is a new destination now.
    state.done(put_rules(&["copies"]));
    must_refuse(&mut state, late(), Refusal::NoSuchKey);
    assert!(destinations(&state)[1].id > version);
}

#[test]
fn forgetting_a_destination_deletes_all_its_rows_and_no_others() {
    let mut state = with_rules(&["dropped", "kept"]);
    let version = state.done(put_inline("a", b"one")).version;
    let many = (0..limits::REPLICAS_PER_ENTRY).map(|number| match number % 2 {
        0 => copied(&number.to_string(), &version, "one"),
        _ => failed(&number.to_string(), &version, "one"),
    });
    store(&mut state, many.collect());
    for row in destinations(&state) {
        let last = vec![failed("last", &version, "one")];
        state.done(Command::StepReplication(step(&row, last)));
    }
    let dropped = first(&state);
    must_refuse(&mut state, forget(&dropped), Refusal::InUse);
    state.done(put_rules(&["kept"]));
    let more = [(); 3].map(|()| state.done(forget(&dropped)).number);
    assert_eq!(more, [1, 0, 0]);
    assert_eq!(state.rows_of::<DestinationKey>().len(), 1);
    assert_eq!(state.rows_of::<ReplicaKey>().len(), 1);
    assert_eq!(state.rows_of::<FailedKey>().len(), 1);
    assert_eq!(failures(&state), ["last"]);
    audit::check(&state);
}

#[test]
fn a_target_in_use_cannot_be_removed() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let remove = || put_target("far", "");
    state.done(put_target("far", "{}"));
    state.done(put_rules(&["far/one", "far/two"]));
    // New credentials keep the count.
    state.done(put_target("far", "[]"));
    assert_eq!(targets(&state).targets[0].destinations, 2);
    state.done(put_rules(&["far/two"]));
    must_refuse(&mut state, remove(), Refusal::InUse);
    state.done(put_rules(&["copies"]));
    state.done(remove());
    assert!(targets(&state).targets.is_empty());
    must_refuse(&mut state, remove(), Refusal::NoSuchKey);
    audit::check(&state);
}

#[test]
fn the_deletion_of_a_bucket_removes_its_destinations() {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(put_target("far", "{}"));
    state.done(put_rules(&["far/copies"]));
    state.done(Command::DeleteBucket(DeleteBucket {
        name: "photos".into(),
        bucket: 1,
        origin: None,
    }));
    state.done(put_target("far", ""));
    state.done(forget(&first(&state)));
    assert!(destinations(&state).is_empty());
    audit::check(&state);
}

fn mark(access_key: &str, store: Option<&str>) -> Command {
    Command::MarkReplicating(MarkReplicating {
        access_key: access_key.to_owned(),
        replica_of: store.map(str::to_owned),
        origin: None,
    })
}

/// Creates or replaces the access key `ann-key` of a user of `alice`.
fn put_key_of_ann(state: &mut State, replica_of: Option<String>) {
    let query = GetAccount {
        account: "alice".into(),
        ..GetAccount::default()
    };
    let Kind::Account(account) = state.answer(Asked::GetAccount(query)) else {
        panic!("no answer about the account");
    };
    let key = User {
        user: "ann".into(),
        replica_of,
        ..sealed("", "ann-key")
    };
    state.done(Command::ChangeAccount(ChangeAccount {
        account: "alice".into(),
        revision: account.revision,
        keys: vec![key],
        ..ChangeAccount::default()
    }));
}

#[test]
fn the_mark_of_an_access_key_survives_its_replacement() {
    let mut state = raised_with_key();
    state.done(seal(&["alice-key"], true));
    let mut state = state.raised();
    let replace = |state: &mut State, replica_of: Option<String>| {
        put_key_of_ann(state, replica_of.clone());
        state.done(put(User {
            replica_of,
            ..sealed("alice", "alice-key")
        }));
    };
    let marks = |state: &State| {
        ["alice-key", "ann-key"].map(|key| found(state, key, true).unwrap().replica_of)
    };
    replace(&mut state, Some("far".into()));
    assert_eq!(marks(&state), [None, None], "a replacement sets no mark");
    state.done(mark("alice-key", Some("far")));
    state.done(mark("ann-key", Some("")));
    replace(&mut state, None);
    assert_eq!(marks(&state), [Some("far".into()), Some(String::new())]);
    assert_eq!(targets(&state).keys.len(), 2);
    state.done(mark("alice-key", None));
    assert_eq!(marks(&state), [None, Some(String::new())]);
    must_refuse(&mut state, mark("no-key", Some("")), Refusal::NoSuchUser);
    audit::check(&state);
}

/// Puts and deletes an object with this origin. Returns what the marker, the version and their two changes say.
fn stores_named(level: u32, replica_of: Option<&str>) -> Vec<Option<String>> {
    let mut state = State::with_versioning_at(level, Versioning::Enabled);
    let start = state.changes(&Bytes::new()).pop().unwrap().position;
    let origin = Some(Origin {
        replica_of: replica_of.map(str::to_owned),
        ..Origin::default()
    });
    let (Command::PutObject(mut put), Command::DeleteObjects(mut deletion)) =
        (put_inline("a", b"one"), delete("a"))
    else {
        unreachable!()
    };
    // A copy of a replica arrives with such attributes.
    put.attributes.as_mut().unwrap().replica_of = Some("another".into());
    (put.origin, deletion.origin) = (origin.clone(), origin);
    state.done(Command::PutObject(put));
    state.done(Command::DeleteObjects(deletion));
    audit::check(&state);
    let rows = state.rows_of::<VersionKey>().into_iter();
    let rows = rows.map(|(_, row)| row.attributes.and_then(|one| one.replica_of));
    let changes = state.changes(&start).into_iter();
    rows.chain(changes.map(|one| one.replica_of)).collect()
}

#[test]
fn versions_and_markers_of_a_marked_origin_are_replicas() {
    for store in [Some("far"), Some(""), None] {
        let expected = vec![store.map(str::to_owned); 4];
        assert_eq!(stores_named(LEVEL_OF_REPLICATION, store), expected);
    }
}

#[test]
fn below_the_level_of_replication_nothing_is_a_replica() {
    let named = stores_named(LEVEL_OF_REPLICATION - 1, Some("far"));
    assert_eq!(named, [None, None, None, None]);
}

#[test]
fn a_marker_names_lifecycle_as_its_cause_from_the_level_of_replication_on() {
    let by_lifecycle = Attributes {
        by_lifecycle: true,
        ..Attributes::default()
    };
    for (level, expected) in [
        (LEVEL_OF_REPLICATION - 1, None),
        (LEVEL_OF_REPLICATION, Some(by_lifecycle)),
    ] {
        let mut state = State::with_versioning_at(level, Versioning::Enabled);
        let item = LifecycleItem {
            key: "a".into(),
            version: state.done(put_inline("a", b"one")).version,
            state: VersionState::Current.into(),
            ..LifecycleItem::default()
        };
        state.done(Command::ApplyLifecycle(ApplyLifecycle {
            bucket: 1,
            settings: state.row(&BucketKey(1)).unwrap().settings,
            items: vec![item],
            origin: None,
        }));
        assert!(state.rows_of::<ObjectKey>().is_empty());
        assert_eq!(state.rows_of::<VersionKey>()[0].1.attributes, expected);
        audit::check(&state);
    }
}

/// Puts an object, and returns the position of the change.
fn put_at(state: &mut State, now_ms: u64) -> Bytes {
    state.now_ms = now_ms;
    state.done(put_inline("a", b"x")).version
}

#[test]
fn the_change_log_is_kept_for_a_destination_that_is_behind() {
    let mut state = with_rules(&["copies"]);
    let limits = ChangeLogLimits {
        changes: 0,
        age_ms: HOUR_MS,
    };
    state.done(Command::PutSettings(PutSettings {
        change_log: Some(limits),
        ..PutSettings::default()
    }));
    let begun = state.now_ms;
    let seen = put_at(&mut state, begun);
    put_at(&mut state, begun + 1);
    state.done(step_to(&first(&state), &seen, Vec::new()));
    let half = put_at(&mut state, begun + HOUR_MS / 2);
    let now = put_at(&mut state, begun + HOUR_MS + 2);
    assert_eq!(query::changes_to_trim(&state), Ok(Some(seen.clone())));
    state.done(Command::TrimChanges(TrimChanges { before: seen }));
    assert_eq!(query::changes_to_trim(&state), Ok(None));
    // The log is trimmed again when the destination catches up, or is removed.
    for command in [step_to(&first(&state), &now, Vec::new()), put_rules(&[])] {
        let mut state = state.clone();
        state.done(command);
        assert_eq!(query::changes_to_trim(&state), Ok(Some(half.clone())));
    }
}
