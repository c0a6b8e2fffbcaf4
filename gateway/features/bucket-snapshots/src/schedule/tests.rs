//! Schedules in simulated time.

use std::time::Duration;

use cairn_service_testing::TestGateway;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{JobState, SteerJob, SubmitJob, Versioning};
use serde_json::{Value, json};

use super::*;

fn named(name: &str) -> ScheduleName {
    ScheduleName::parse(name).unwrap()
}

async fn open(gateway: &TestGateway) -> BucketSnapshots<'_> {
    gateway.create_versioned_bucket("photos").await;
    BucketSnapshots::open(&gateway.service, &gateway.root().await, "photos", None)
        .await
        .unwrap()
}

/// Lets a minute pass, and does the work of the job. Returns the number of failures.
async fn next_minute(gateway: &TestGateway) -> usize {
    tokio::time::sleep(Duration::from_secs(MINUTE)).await;
    let mut failures = 0;
    for mut due in StoredSchedule::due(&gateway.service).await.unwrap() {
        failures += usize::from(
            due.carry_out(&gateway.service, &gateway.root().await)
                .await
                .is_err(),
        );
    }
    failures
}

async fn names(snapshots: &BucketSnapshots<'_>) -> Vec<String> {
    snapshots
        .list()
        .await
        .unwrap()
        .into_iter()
        .map(|one| one.name)
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_schedule_keeps_its_last_snapshots_and_all_others() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let snapshots = open(&gateway).await;
    snapshots.create("auto-by-hand").await.unwrap();
    snapshots
        .put_schedule(&named("default"), 2 * MINUTE, 2)
        .await
        .unwrap();
    for _ in 0..7 {
        assert_eq!(next_minute(&gateway).await, 0);
    }
    let expected = ["auto-by-hand", "auto-20261118-1110", "auto-20261118-1112"];
    assert_eq!(names(&snapshots).await, expected);
    snapshots.delete_schedule(&named("default")).await.unwrap();
    next_minute(&gateway).await;
    assert_eq!(names(&snapshots).await, expected);
}

#[tokio::test(start_paused = true)]
async fn a_schedule_tells_why_it_fails_and_ends_with_its_bucket() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let snapshots = open(&gateway).await;
    snapshots
        .put_schedule(&named("default"), MINUTE, 1)
        .await
        .unwrap();
    snapshots.delete(&names(&snapshots).await[0]).await.unwrap();
    gateway
        .service
        .put_versioning(&gateway.access("photos").await, Versioning::Suspended)
        .await
        .unwrap();
    assert_eq!(next_minute(&gateway).await, 1);
    let problem = snapshots
        .describe()
        .await
        .unwrap()
        .schedule
        .unwrap()
        .problem;
    assert!(problem.unwrap().contains("needs versioning"));

    gateway
        .service
        .delete_bucket(&gateway.access("photos").await)
        .await
        .unwrap();
    let successor = open(&gateway).await;
    assert_eq!(next_minute(&gateway).await, 0);
    assert!(names(&successor).await.is_empty());
    assert!(
        StoredSchedule::due(&gateway.service)
            .await
            .unwrap()
            .is_empty()
    );
}

async fn pass_minutes(gateway: &TestGateway, minutes: u32) {
    for _ in 0..minutes {
        assert_eq!(next_minute(gateway).await, 0);
    }
}

/// Returns the names of the snapshots that a schedule will delete, or that none will.
async fn owned(snapshots: &BucketSnapshots<'_>, schedule: Option<&str>) -> Vec<String> {
    let mut all = snapshots.describe().await.unwrap().snapshots;
    all.retain(|one| one.schedule.as_deref() == schedule);
    all.into_iter().map(|one| one.name).collect()
}

#[tokio::test(start_paused = true)]
async fn named_schedules_keep_their_own_snapshots() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let snapshots = open(&gateway).await;
    // One name is the beginning of another one.
    let keeps = [("default", 3), ("a", 1), ("a-1", 2)];
    for (name, keep) in keeps {
        let change = snapshots.put_schedule(&named(name), MINUTE, keep).await;
        assert!(change.unwrap().replaced.is_none());
    }
    pass_minutes(&gateway, 4).await;
    for (name, keep) in keeps {
        assert_eq!(owned(&snapshots, Some(name)).await.len() as u64, keep);
    }
    assert_eq!(names(&snapshots).await.len(), 6);
    let schedules = snapshots.describe().await.unwrap().schedules;
    let listed: Vec<_> = schedules.iter().map(|one| one.name.as_str()).collect();
    assert_eq!(listed, ["default", "a", "a-1"]);

    let left = owned(&snapshots, Some("a-1")).await;
    snapshots.delete_schedule(&named("a-1")).await.unwrap();
    pass_minutes(&gateway, 3).await;
    assert_eq!(owned(&snapshots, None).await, left);
    let again = snapshots.delete_schedule(&named("a-1")).await;
    assert_eq!(again.unwrap_err().code(), Code::NoSuchConfiguration);
}

#[tokio::test(start_paused = true)]
async fn the_snapshots_of_another_period_or_of_an_ended_schedule_stay() {
    for is_ended in [false, true] {
        let gateway = TestGateway::new();
        let _time = gateway.let_time_run();
        let (snapshots, name) = (open(&gateway).await, named("default"));
        snapshots.put_schedule(&name, MINUTE, 30).await.unwrap();
        pass_minutes(&gateway, 2).await;
        let earlier = names(&snapshots).await;
        if is_ended {
            snapshots.delete_schedule(&name).await.unwrap();
        }
        let change = snapshots.put_schedule(&name, 2 * MINUTE, 2).await.unwrap();
        assert_eq!(change.earlier_snapshots, 3);
        assert_eq!(change.replaced.is_none(), is_ended);
        pass_minutes(&gateway, 8).await;
        let own = owned(&snapshots, Some("default")).await;
        assert_eq!(own.len(), 2);

        // With the same period, the new `keep` applies at once, but still not to the earlier snapshots.
        let change = snapshots.put_schedule(&name, 2 * MINUTE, 1).await.unwrap();
        assert_eq!(change.deleted_snapshots, own[..1]);
        assert_eq!(owned(&snapshots, None).await, earlier);
    }
}

async fn propose(gateway: &TestGateway, command: Command) {
    let session = gateway.service.enter().await.unwrap();
    session.propose(command).await.unwrap();
}

async fn submit(gateway: &TestGateway, name: &str, specification: &Value) {
    let order = json!({ "specification": specification });
    let job = SubmitJob {
        name: name.to_owned(),
        kind: name.to_owned(),
        specification: order.to_string().into(),
        ..SubmitJob::default()
    };
    propose(gateway, Command::SubmitJob(job)).await;
}

async fn steer(gateway: &TestGateway, name: &str, state: JobState) {
    let (name, state) = (name.to_owned(), state.into());
    let page = None;
    propose(gateway, Command::SteerJob(SteerJob { name, state, page })).await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_stays_while_a_restore_or_a_fork_is_running_or_paused() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let (snapshots, name) = (open(&gateway).await, named("default"));
    snapshots.put_schedule(&name, MINUTE, 1).await.unwrap();
    for kind in ["restore", "copy"] {
        let used = names(&snapshots).await.remove(0);
        let specification = match kind {
            "restore" => json!({ "objects": { "bucket": "photos" }, "snapshot": used }),
            _ => json!({ "objects": { "bucket": snapshots.alias(&used).to_string() } }),
        };
        submit(&gateway, kind, &specification).await;
        for state in [JobState::Paused, JobState::Cancelled] {
            pass_minutes(&gateway, 2).await;
            let all = names(&snapshots).await;
            assert_eq!((all.len(), &all[0]), (2, &used), "{kind}");
            steer(&gateway, kind, state).await;
        }
        pass_minutes(&gateway, 1).await;
        assert!(!names(&snapshots).await.contains(&used), "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_starts_after_the_check_prevents_the_deletion() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let snapshots = open(&gateway).await;
    snapshots.create("monday").await.unwrap();
    let checked = OpenJobs::list(&gateway.service).await.unwrap().as_checked();
    submit(&gateway, "restore", &Value::Null).await;
    let monday = snapshots.list().await.unwrap().remove(0);
    let deletion = snapshots.commit_deletion(&monday, Some(checked)).await;
    assert_eq!(deletion.unwrap(), Deletion::JobHasStarted);
    assert_eq!(names(&snapshots).await, ["monday"]);
}

#[tokio::test(start_paused = true)]
async fn a_schedule_of_an_earlier_level_keeps_its_document_and_its_snapshots() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let snapshots = open(&gateway).await;
    let old = "auto-20260301-0000";
    snapshots.commit_creation(old, true).await.unwrap();
    let mut stored = json!({ "bucket": "photos", "every_seconds": 60, "keep": 2, "last_ms": 0, "problem": null });
    let (documents, name) = (
        &gateway.service.documents,
        snapshots.document_name(&named("default")),
    );
    documents.overwrite(&name, &stored).await.unwrap();
    assert_eq!(owned(&snapshots, Some("default")).await, [old]);
    pass_minutes(&gateway, 2).await;
    let all = names(&snapshots).await;
    assert!(all.len() == 2 && all[0] != old, "{all:?}");
    let written: Value = documents.read(&name).await.unwrap().unwrap().document;
    stored["last_ms"] = written["last_ms"].clone();
    assert_eq!(written, stored);
}

#[tokio::test(start_paused = true)]
async fn the_schedules_of_a_bucket_share_its_limits() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let snapshots = open(&gateway).await;
    let put = async |name: &str, keep: u64| {
        let change = snapshots.put_schedule(&named(name), MINUTE, keep).await;
        change.map(drop).map_err(|error| error.code())
    };
    assert_eq!(put("default", 900).await, Ok(()));
    assert_eq!(put("0", 99).await, Err(Code::InvalidArgument));
    assert_eq!(put("0", 98).await, Ok(()));
    for number in 0..BUCKET_SNAPSHOT_SCHEDULES_MAX - 1 {
        assert_eq!(put(&number.to_string(), 1).await, Ok(()));
    }
    assert_eq!(put("more", 1).await, Err(Code::InvalidArgument));
    for name in ["", "auto", "Daily", "a--b", "a/b", "a.b", &"x".repeat(21)] {
        assert!(ScheduleName::parse(name).is_err(), "{name}");
    }
}

/// Lets other futures take `steps` steps first.
async fn after<T>(steps: usize, work: impl Future<Output = T>) -> T {
    for _ in 0..steps {
        tokio::task::yield_now().await;
    }
    work.await
}

#[tokio::test(start_paused = true)]
async fn a_schedule_can_be_replaced_and_removed_while_the_job_carries_it_out() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let snapshots = open(&gateway).await;
    let (name, root) = (named("often"), gateway.root().await);
    let job = async || {
        for mut due in StoredSchedule::due(&gateway.service).await.unwrap() {
            due.carry_out(&gateway.service, &root).await.unwrap();
        }
    };
    snapshots.put_schedule(&name, MINUTE, 2).await.unwrap();
    for steps in 0..20 {
        tokio::time::sleep(Duration::from_secs(MINUTE)).await;
        let replacing = after(steps, snapshots.put_schedule(&name, MINUTE, 2));
        tokio::join!(job(), replacing).1.unwrap();
        tokio::time::sleep(Duration::from_secs(MINUTE)).await;
        let removing = after(steps, snapshots.delete_schedule(&name));
        tokio::join!(job(), removing).1.unwrap();
        assert_eq!(snapshots.schedules().await.unwrap(), []);
        snapshots.put_schedule(&name, MINUTE, 2).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_lower_keep_is_refused_only_if_it_would_delete_snapshots() {
    let gateway = TestGateway::new();
    let _time = gateway.let_time_run();
    let snapshots = open(&gateway).await;
    snapshots
        .put_schedule(&named("default"), MINUTE, 30)
        .await
        .unwrap();
    pass_minutes(&gateway, 2).await;
    for (name, every, keep, is_refused) in [
        ("default", MINUTE, 2, true),
        ("default", MINUTE, 3, false),
        ("default", 2 * MINUTE, 1, false),
        ("other", MINUTE, 1, false),
    ] {
        let checked = snapshots.check_lower_keep(&named(name), every, keep).await;
        assert_eq!(checked.is_err(), is_refused, "{name} {every} {keep}");
    }
}
