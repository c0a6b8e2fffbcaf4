//! Jobs, and the sessions that hold them.

use cairn_wire::metadata::{
    BucketSnapshotId, BumpGeneration, CheckedJobs, CreateBucketSnapshot, DeleteBucketSnapshot,
    GetJob, Job, JobPage, JobState, ListJobs, SteerJob, StepJob, SubmitJob, Versioning,
};

use super::*;
use crate::keyspace::job::{JobKey, JobPageKey};

fn submit(name: &str) -> Command {
    Command::SubmitJob(SubmitJob {
        name: name.into(),
        kind: "delete".into(),
        specification: "{}".into(),
        ..SubmitJob::default()
    })
}

fn step(name: &str, from: u64) -> StepJob {
    StepJob {
        name: name.into(),
        from,
        ..StepJob::default()
    }
}

fn steer(name: &str, state: JobState) -> Command {
    Command::SteerJob(SteerJob {
        name: name.into(),
        state: state.into(),
        page: None,
    })
}

fn state() -> State {
    State::with_bucket().raised()
}

fn job(state: &State, name: &str) -> Job {
    state.row(&JobKey(name.into())).unwrap()
}

fn free(state: &State) -> Vec<String> {
    let query = ListJobs {
        limit: 10,
        free: true,
        ..ListJobs::default()
    };
    let Kind::Jobs(answer) = state.answer(Asked::ListJobs(query)) else {
        panic!("another answer");
    };
    answer.jobs.into_iter().map(|job| job.name).collect()
}

#[test]
fn an_open_session_keeps_its_job() {
    let mut state = state();
    state.done(submit("a"));
    assert_eq!(state.run(submit("a")).refusal(), Refusal::InUse);
    assert_eq!(free(&state), ["a"]);
    let (first, other) = (state.begin(), state.begin());
    let take = || Command::StepJob(step("a", 0));
    assert_eq!(state.done_in(first, take()).number, 1);
    assert!(free(&state).is_empty());
    assert_eq!(state.run_in(other, take()).refusal(), Refusal::RowChanged);

    // Each step moves the job to the session that commits it.
    let second = state.begin();
    let work = |from: u64, progress: &str| {
        Command::StepJob(StepJob {
            progress: progress.to_owned().into(),
            ..step("a", from)
        })
    };
    assert_eq!(state.done_in(second, work(first, "1")).number, 1);
    state.done(end(first));
    assert_eq!(state.run_in(other, take()).refusal(), Refusal::RowChanged);

    // Once the session has ended, another one takes the job, and the last holder is refused.
    state.done(end(second));
    assert_eq!(free(&state), ["a"]);
    assert_eq!(state.done_in(other, take()).number, 2);
    let late = state.begin();
    for from in [first, second] {
        let refused = state.run_in(late, work(from, "2"));
        assert_eq!(refused.refusal(), Refusal::RowChanged);
    }
    assert_eq!(job(&state, "a").progress, "1");
    audit::check(&state);
}

#[test]
fn a_restore_from_a_backup_frees_the_jobs() {
    let mut state = state();
    state.done(submit("a"));
    let session = state.begin();
    state.done_in(session, Command::StepJob(step("a", 0)));
    state.done(Command::BumpGeneration(BumpGeneration {
        site: 2,
        ..BumpGeneration::default()
    }));
    assert_eq!(free(&state), ["a"]);
}

#[test]
fn a_paused_job_stores_its_step_and_waits() {
    let mut state = state();
    state.done(submit("a"));
    let session = state.begin();
    state.done_in(session, Command::StepJob(step("a", 0)));
    state.done(steer("a", JobState::Paused));
    let last = StepJob {
        progress: "1".into(),
        ..step("a", session)
    };
    assert_eq!(state.done_in(session, Command::StepJob(last)).number, 0);
    assert_eq!(job(&state, "a").progress, "1");
    let refused = state.run_in(session, Command::StepJob(step("a", 0)));
    assert_eq!(refused.refusal(), Refusal::RowChanged);
    state.done(steer("a", JobState::Active));
    assert_eq!(free(&state), ["a"]);

    state.done(steer("a", JobState::Cancelled));
    for wish in [JobState::Active, JobState::Paused] {
        let refused = state.run(steer("a", wish));
        assert_eq!(refused.refusal(), Refusal::PreconditionFailed);
    }
    assert_eq!(
        state.run(steer("b", JobState::Paused)).refusal(),
        Refusal::NoSuchKey
    );
}

#[test]
fn a_job_that_has_failed_can_be_resumed_and_one_that_is_done_cannot() {
    let mut state = state();
    state.done(submit("a"));
    let session = state.begin();
    for (ended, refusal) in [
        (JobState::Failed, Refusal::None),
        (JobState::Done, Refusal::PreconditionFailed),
    ] {
        state.done_in(session, Command::StepJob(step("a", 0)));
        let last = StepJob {
            ended: ended.into(),
            ..step("a", session)
        };
        assert_eq!(state.done_in(session, Command::StepJob(last)).number, 0);
        let row = job(&state, "a");
        assert_eq!((row.state(), row.ended_ms), (ended, state.now_ms));
        let resumed = state.run(steer("a", JobState::Active));
        assert_eq!(resumed.refusal(), refusal);
    }
}

#[test]
fn a_page_is_replaced_without_disturbing_the_holder_until_the_job_is_over() {
    let mut state = state();
    state.done(submit("a"));
    let session = state.begin();
    state.done_in(session, Command::StepJob(step("a", 0)));
    let before = job(&state, "a");
    let replace = || {
        Command::SteerJob(SteerJob {
            name: "a".into(),
            page: Some(JobPage {
                document: "keys".into(),
                ..JobPage::default()
            }),
            ..SteerJob::default()
        })
    };
    state.done(replace());
    let key = JobPageKey {
        job: "a".into(),
        series: 0,
        number: 0,
    };
    assert_eq!(state.row(&key).unwrap().document, "keys");
    assert_eq!(job(&state, "a"), before);
    state.done(steer("a", JobState::Cancelled));
    assert_eq!(state.run(replace()).refusal(), Refusal::PreconditionFailed);
}

#[test]
fn pages_belong_to_a_series_and_go_with_it() {
    let mut state = state();
    state.done(submit("a"));
    let session = state.begin();
    state.done_in(session, Command::StepJob(step("a", 0)));
    let page = |series, number, document: &str| {
        Command::StepJob(StepJob {
            page: Some(JobPage {
                series,
                number,
                document: document.to_owned().into(),
            }),
            ..step("a", session)
        })
    };
    for (series, number) in [(0, 0), (0, 1), (1, 0)] {
        state.done_in(session, page(series, number, "text"));
    }
    let long = "x".repeat(limits::JOB_PAGE_LEN_MAX + 1);
    for (refused, refusal) in [
        (page(limits::JOB_SERIES_MAX, 0, "x"), Refusal::Malformed),
        (page(0, limits::JOB_PAGES_MAX, "x"), Refusal::Malformed),
        (page(0, 0, ""), Refusal::TooLarge),
        (page(0, 0, &long), Refusal::TooLarge),
    ] {
        assert_eq!(state.run_in(session, refused).refusal(), refusal);
    }
    let query = GetJob {
        name: "a".into(),
        series: 0,
        page: 1,
        pages: 5,
    };
    let Kind::Job(answer) = state.answer(Asked::GetJob(query)) else {
        panic!("another answer");
    };
    let numbers: Vec<u32> = answer.pages.iter().map(|page| page.number).collect();
    assert_eq!(numbers, [1]);
    assert_eq!(answer.job.unwrap().gateway, "test");
    let dropped = StepJob {
        dropped: vec![0],
        ..step("a", session)
    };
    state.done_in(session, Command::StepJob(dropped));
    assert_eq!(state.rows_of::<JobPageKey>().len(), 1);
    audit::check(&state);
}

#[test]
fn a_new_job_takes_the_place_of_the_one_that_ended_first() {
    let mut state = state();
    state.done(submit("job-0"));
    let row = job(&state, "job-0");
    for number in 1..limits::JOBS_MAX {
        let name = format!("job-{number}");
        let row = Job {
            name: name.clone(),
            ..row.clone()
        };
        let (key, row) = (JobKey(name).encode(), JobKey::encode_row(&row));
        state.rows.insert(key, row);
    }
    assert_eq!(state.run(submit("new")).refusal(), Refusal::TooMany);
    for name in ["job-7", "job-3"] {
        state.now_ms += 1;
        state.done(steer(name, JobState::Cancelled));
    }
    state.done(submit("new"));
    assert_eq!(state.row(&JobKey("job-7".into())), None);
    assert!(state.row(&JobKey("job-3".into())).is_some());
}

#[test]
fn a_job_that_the_gateway_has_not_checked_prevents_the_deletion_of_a_snapshot() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let created = state.done(Command::CreateBucketSnapshot(CreateBucketSnapshot {
        bucket: 1,
        name: "monday".into(),
        ..CreateBucketSnapshot::default()
    }));
    let deletion = Command::DeleteBucketSnapshot(DeleteBucketSnapshot {
        bucket: 1,
        snapshot: Some(BucketSnapshotId {
            name: "monday".into(),
            stamp: created.version,
        }),
        origin: None,
        checked_jobs: Some(CheckedJobs {
            names: vec!["checked".into()],
        }),
    });
    state.done(submit("checked"));
    state.done(submit("late"));
    assert_eq!(state.run(deletion.clone()).refusal(), Refusal::InUse);
    state.done(steer("late", JobState::Paused));
    assert_eq!(state.run(deletion.clone()).refusal(), Refusal::InUse);
    state.done(steer("late", JobState::Cancelled));
    state.done(deletion);
}

#[test]
fn a_bucket_names_the_job_of_its_fork_while_that_job_is_open() {
    for (level, shown) in [(27, ""), (28, "fork")] {
        let mut state = State::with_versioning_at(level, Versioning::None);
        let created = state.done(Command::CreateBucket(cairn_wire::metadata::CreateBucket {
            name: "trial".into(),
            owner: "alice".into(),
            fork_job: "fork".into(),
            ..Default::default()
        }));
        let key = crate::keyspace::bucket::BucketKey(created.number);
        let fork_job = |state: &State| state.row(&key).unwrap().fork_job;
        for name in ["other", "fork"] {
            assert_eq!(fork_job(&state), shown);
            state.done(Command::SubmitJob(SubmitJob {
                name: name.into(),
                kind: "copy".into(),
                target_bucket: "trial".into(),
                ..SubmitJob::default()
            }));
        }
        state.done(steer("other", JobState::Cancelled));
        assert_eq!(fork_job(&state), shown);
        let session = state.begin();
        let failure = StepJob {
            ended: JobState::Failed.into(),
            ..step("fork", 0)
        };
        state.done_in(session, Command::StepJob(failure));
        assert_eq!(fork_job(&state), "");
        state.done(steer("fork", JobState::Active));
        assert_eq!(fork_job(&state), shown);
        state.done(steer("fork", JobState::Cancelled));
        assert_eq!(fork_job(&state), "");
    }
}
