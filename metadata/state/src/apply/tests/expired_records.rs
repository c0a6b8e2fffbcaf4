//! The deadlines of finished jobs, and of other rows that name deleted data.

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_wire::metadata::{
    AcceptClock, DeleteBucket, ExpireTokens, JobPage, JobState, PutReader, SteerJob, StepJob,
    SubmitJob,
};

use super::*;
use crate::keyspace::change::ReaderKey;
use crate::keyspace::deletion::DeletionKey;
use crate::keyspace::job::{JobKey, JobPageKey};

/// Submits a job with a report, and brings it into a state.
fn add_job(state: &mut State, name: &str, kind: &str, wanted: JobState) {
    let session = state.begin();
    let submit = SubmitJob {
        name: name.into(),
        kind: kind.into(),
        ..SubmitJob::default()
    };
    state.done(Command::SubmitJob(submit));
    let step = StepJob {
        name: name.into(),
        ended: wanted.into(),
        page: Some(JobPage {
            series: 1,
            number: 0,
            document: "a deleted name".into(),
        }),
        ..StepJob::default()
    };
    state.done_in(session, Command::StepJob(step));
    if matches!(wanted, JobState::Paused | JobState::Cancelled) {
        steer(state, name, wanted);
    }
}

fn steer(state: &mut State, name: &str, wanted: JobState) {
    state.done(Command::SteerJob(SteerJob {
        name: name.into(),
        state: wanted.into(),
        page: None,
    }));
}

fn write(state: &mut State, name: &str, document: &'static str) {
    let known = state.row(&ReaderKey(name.into())).unwrap_or_default();
    state.done(Command::PutReader(PutReader {
        name: name.into(),
        document: document.into(),
        revision: known.revision,
        ..PutReader::default()
    }));
}

fn delete_bucket(state: &mut State, name: &str) {
    state.done(Command::DeleteBucket(DeleteBucket {
        name: name.into(),
        ..DeleteBucket::default()
    }));
}

/// Lets days pass, and does the work of the leader.
pub(super) fn expire_after(state: &mut State, days: u64) {
    state.now_ms += days * 86_400_000;
    state.done(Command::AcceptClock(AcceptClock::default()));
    let mut after: Option<Bytes> = None;
    loop {
        let rows = query::expired_tokens(&*state, after.as_deref()).unwrap();
        after = rows.last().cloned();
        if rows.is_empty() {
            return audit::check(&*state);
        }
        state.done(Command::ExpireTokens(ExpireTokens { rows }));
    }
}

fn must_refuse(state: &mut State, key: Vec<u8>) {
    let rows = vec![key.into()];
    let reply = state.run(Command::ExpireTokens(ExpireTokens { rows }));
    assert_eq!(reply.refusal(), Refusal::Malformed);
}

fn jobs(state: &State) -> Vec<String> {
    let rows = state.rows_of::<JobKey>().into_iter();
    rows.map(|(key, _)| key.0).collect()
}

#[test]
fn jobs_expire_after_30_days_unless_they_can_continue() {
    let mut state = State::with_bucket().raised();
    for (name, wanted) in [
        ("active", JobState::Active),
        ("failed", JobState::Failed),
        ("paused", JobState::Paused),
        ("cancelled", JobState::Cancelled),
        ("done", JobState::Done),
    ] {
        add_job(&mut state, name, "delete", wanted);
    }
    expire_after(&mut state, 29);
    assert_eq!(jobs(&state).len(), 5);
    must_refuse(&mut state, JobKey("done".into()).encode());
    expire_after(&mut state, 2);
    assert_eq!(jobs(&state), ["active", "failed", "paused"]);
    assert_eq!(state.rows_of::<JobPageKey>().len(), 3);
    must_refuse(&mut state, JobKey("failed".into()).encode());
}

#[test]
fn an_import_stays_for_its_open_omissions_and_for_an_earlier_import() {
    let mut state = State::with_bucket().raised();
    add_job(&mut state, "gaps", "import", JobState::Done);
    let omission = "imports/omissions/1";
    write(&mut state, omission, r#"{"state":"open","job":"gaps"}"#);
    expire_after(&mut state, 1);
    add_job(&mut state, "failed", "import", JobState::Failed);
    add_job(&mut state, "repeated", "import", JobState::Done);
    expire_after(&mut state, 40);
    assert_eq!(jobs(&state), ["failed", "gaps", "repeated"]);
    write(&mut state, omission, r#"{"state":"accepted","job":"gaps"}"#);
    expire_after(&mut state, 0);
    assert_eq!(jobs(&state), ["failed", "repeated"]);
    steer(&mut state, "failed", JobState::Cancelled);
    expire_after(&mut state, 31);
    assert_eq!(jobs(&state), [""; 0]);
}

#[test]
fn the_record_of_an_import_goes_after_its_bucket() {
    let mut state = State::with_bucket().raised();
    let key = ReaderKey("imports/buckets/photos".into());
    write(&mut state, &key.0, r#"{"bucket_id":1,"sources":[]}"#);
    expire_after(&mut state, 40);
    must_refuse(&mut state, key.encode());
    assert!(state.row(&key).is_some());
    delete_bucket(&mut state, "photos");
    expire_after(&mut state, 0);
    assert!(state.row(&key).is_none());
}

#[test]
fn only_earlier_levels_keep_the_names_of_deleted_buckets() {
    let mut state = State::with_bucket().raised_to(LEVEL_OF_SAFE_DEFAULTS - 1);
    add_job(&mut state, "done", "delete", JobState::Done);
    delete_bucket(&mut state, "photos");
    expire_after(&mut state, 40);
    let key = state.rows_of::<DeletionKey>()[0].0.encode();
    must_refuse(&mut state, key);
    assert_eq!(jobs(&state), ["done"]);

    let mut state = state.raised();
    state.done(create_bucket("later", "alice"));
    delete_bucket(&mut state, "later");
    assert_eq!(state.rows_of::<DeletionKey>().len(), 1);
    expire_after(&mut state, 0);
    assert!(state.rows_of::<DeletionKey>().is_empty() && jobs(&state).is_empty());
}

#[test]
fn an_omission_goes_after_its_bucket() {
    let mut state = State::with_bucket().raised();
    let keys = ["1", "2"].map(|id| ReaderKey(format!("imports/omissions/{id}")));
    write(
        &mut state,
        &keys[0].0,
        r#"{"state":"accepted","bucket":"photos"}"#,
    );
    write(
        &mut state,
        &keys[1].0,
        r#"{"state":"accepted","bucket":null}"#,
    );
    expire_after(&mut state, 40);
    must_refuse(&mut state, keys[0].encode());
    delete_bucket(&mut state, "photos");
    expire_after(&mut state, 0);
    assert_eq!(keys.map(|key| state.row(&key).is_some()), [false, true]);
}
