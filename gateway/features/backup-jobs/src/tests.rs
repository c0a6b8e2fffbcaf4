//! Jobs and schedules in simulated time, with a target that only counts its backups.

mod fixture;
mod safe_defaults;

use std::time::Duration;

use cairn_api::states::JobState;
use cairn_job_runner::{JobError, Steer};
use cairn_objects::Code;
use cairn_service_testing::origin_of;
use cairn_telemetry::prometheus;
use cairn_wire::metadata::entry::Command;
use serde_json::json;
use tokio::time::sleep;

use self::fixture::{Fault, SECRET, Store, TAKES, TARGET, request};
use super::*;
use crate::job::{Specification, Task};

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn a_backup_holds_deletions_only_while_it_runs() {
    let store = Store::new();
    let job = store.create().await.unwrap();
    sleep(TAKES - Duration::from_secs(2)).await;
    assert_eq!(store.holds().await, 1);
    let running = store.status().await.running.unwrap();
    assert!(running.hold_seconds.is_some_and(|seconds| seconds >= 5));
    let job = store.ended(&job).await;
    assert_eq!((job.status, job.bytes), (JobState::Done, 100));
    assert_eq!(job.details["backup"]["id"], "1-own");
    assert_eq!(job.details["resumed"], false);
    assert_eq!(store.holds().await, 0);
    let status = store.status().await;
    assert!(status.running.is_none() && status.failure.is_none());
    assert_eq!(status.last_backup.unwrap().id, "1-own");
    let log = format!("{:?}", store.gateway.metadata.log());
    assert!(log.contains(TARGET) && !log.contains(SECRET));
}

#[tokio::test(start_paused = true)]
async fn jobs_on_one_target_take_turns() {
    let store = Store::new();
    let mut jobs = vec![store.create().await.unwrap(), store.create().await.unwrap()];
    jobs.push(store.prune(json!({ "keep": 1 })).await.unwrap());
    jobs.push(store.create().await.unwrap());
    assert!(matches!(store.create().await, Err(BackupError::Store(_))));
    for job in jobs {
        assert_eq!(store.ended(&job).await.status, JobState::Done);
    }
    assert_eq!(store.target().most_at_once, 1);
    assert_eq!(store.target().backups.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_lost_response_after_the_manifest_is_no_clone_but_a_foreign_manifest_is() {
    let store = Store::new();
    store.target().faults = [Fault::Outdated, Fault::AfterManifest].into();
    let job = store.back_up().await;
    assert_eq!(job.status, JobState::Done);
    assert_eq!(job.details["resumed"], true);
    assert_eq!(store.status().await.last_backup.unwrap().id, "2-own");
    let id = "3-clone".to_owned();
    store.target().backups.push(BackupName { sequence: 3, id });
    let refused = store.create().await.unwrap_err().to_string();
    assert!(refused.contains("3-clone, which this store has not written"));
    let job = Specification::of(TARGET).into_job(Task::BackUp);
    let job = store.jobs.submit(&store.gateway.root().await, job).await;
    assert_eq!(
        store.ended(&job.unwrap().name).await.status,
        JobState::Failed
    );
    store.backups.forget(TARGET).await.unwrap();
    assert!(store.create().await.is_err(), "forgetting does not help");
    assert_eq!(store.target().backups.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_hangs_or_stays_offline_ends_the_job_and_its_hold() {
    for (faults, message) in [
        (vec![Fault::Hangs], "no progress"),
        (vec![Fault::Offline; 99], "offline"),
    ] {
        let store = Store::new();
        store.target().faults = faults.into();
        assert_eq!(store.back_up().await.status, JobState::Failed);
        assert_eq!((store.holds().await, store.target().at_work), (0, 0));
        let failure = store.status().await.failure.unwrap();
        assert!(failure.message.contains(message), "{failure:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_stops_when_it_is_cancelled_or_cut_off_from_the_metadata() {
    let store = Store::new();
    store.target().faults = [Fault::Hangs].into();
    let job = store.create().await.unwrap();
    sleep(TAKES).await;
    let root = store.gateway.root().await;
    store.jobs.steer(&root, &job, Steer::Cancel).await.unwrap();
    sleep(3 * tuning::TICK).await;
    assert_eq!(store.target().at_work, 0);
    assert!(store.status().await.running.is_none());

    store.target().faults = [Fault::Hangs].into();
    store.create().await.unwrap();
    sleep(TAKES).await;
    assert_eq!((store.holds().await, store.target().at_work), (1, 1));
    store.gateway.metadata.set_down(true);
    sleep(tuning::UNCONFIRMED_MAX + 2 * TAKES).await;
    assert_eq!(store.target().at_work, 0);
}

#[tokio::test(start_paused = true)]
async fn a_schedule_prunes_only_after_a_good_backup_and_writes_nothing_in_between() {
    let store = Store::new();
    store.schedule(3).await;
    sleep(MINUTE).await;
    assert_eq!(store.target().kept, [3]);
    store.schedule(1).await;
    let writes = || {
        let log = store.gateway.metadata.log().into_iter();
        log.filter(|command| !matches!(command, Command::EndSession(_)))
            .count()
    };
    let before = writes();
    sleep(18 * MINUTE).await;
    assert_eq!((writes(), store.target().backups.len()), (before, 1));

    store.target().faults = [Fault::Gaps].into();
    sleep(3 * MINUTE).await;
    assert_eq!(store.target().backups.len(), 2);
    assert_eq!(store.target().kept, [3]);
    assert_eq!(store.status().await.last_backup.unwrap().id, "1-own");
    let metrics = prometheus::render(&store.registry);
    for line in [
        "cairn_backup_failed{target=\"/backup\"} 1",
        "cairn_backup_interval_seconds{target=\"/backup\"} 1200",
        "cairn_backup_age_seconds{target=\"/backup\"} 13",
        "cairn_backup_hold_seconds 0",
    ] {
        assert!(metrics.contains(line), "{line}: {metrics}");
    }

    sleep(5 * MINUTE).await;
    assert_eq!(store.target().kept, [3, 1], "it was retried");
    assert!(store.status().await.failure.is_none());
    store.backups.forget(TARGET).await.unwrap();
    sleep(20 * MINUTE).await;
    assert_eq!(store.target().backups.len(), 3);
    assert!(!prometheus::render(&store.registry).contains("target="));
}

#[tokio::test(start_paused = true)]
async fn an_unmounted_disk_is_begun_again_only_after_it_was_forgotten() {
    let store = Store::new();
    store.back_up().await;
    store.backups.forget(TARGET).await.unwrap();
    assert_eq!(store.back_up().await.details["backup"]["id"], "2-own");
    store.target().id = None;
    store.target().backups.clear();
    assert!(matches!(store.create().await, Err(BackupError::Absent(_))));
    assert_eq!(store.target().id, None);
    assert!(store.status().await.failure.is_some());
    store.backups.forget(TARGET).await.unwrap();
    assert_eq!(store.back_up().await.details["backup"]["id"], "1-own");
}

#[tokio::test(start_paused = true)]
async fn a_target_has_one_name_and_a_store_few_targets() {
    let store = Store::new();
    store.back_up().await;
    let root = store.gateway.root().await;
    let create = async |name: &str| {
        let created = store
            .backups
            .create(&store.jobs, &root, request(name, json!({})));
        created.await.map_err(|error| error.to_string())
    };
    assert!(create("/link").await.unwrap_err().contains("as /backup"));
    store.backups.forget(TARGET).await.unwrap();
    let moved = create("/moved").await.unwrap();
    assert_eq!(store.ended(&moved.name).await.status, JobState::Done);
    store.target().backups.clear();
    for number in 1..=tuning::TARGETS_MAX {
        store.target().id = None;
        let created = create(&format!("/disk{number}")).await;
        assert_eq!(created.is_ok(), number < tuning::TARGETS_MAX, "{created:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_copy_continues_after_a_takeover_and_spares_the_other_history() {
    let store = Store::new();
    store.schedule(1).await;
    sleep(MINUTE).await;
    let id = "2-other".to_owned();
    store.target().backups.push(BackupName { sequence: 2, id });
    sleep(MINUTE).await;
    assert!(
        store
            .status()
            .await
            .failure
            .unwrap()
            .message
            .contains("--take-over")
    );
    assert!(store.status().await.last_backup.is_none());
    let refused = store.prune(json!({ "keep": 1 })).await.unwrap();
    assert_eq!(store.ended(&refused).await.status, JobState::Failed);

    store
        .schedule_with(json!({ "every": "20m", "keep": 1, "take_over": true }))
        .await;
    sleep(MINUTE).await;
    let status = store.status().await;
    assert!(status.failure.is_none() && status.maintenance_failure.is_none());
    assert_eq!(status.last_backup.unwrap().id, "3-own");
    assert_eq!(status.abandoned, ["2"]);
    let plan = store.target().last_plan.take().unwrap();
    assert_eq!(plan.spared, [2..=2, 4..=u64::MAX]);
    assert!(store.prune(json!({})).await.is_err());
    let job = store.prune(json!({ "abandoned": true })).await.unwrap();
    store.ended(&job).await;
    let plan = store.target().last_plan.take().unwrap();
    assert!(plan.rule.keeps_all() && plan.discarded[0] == (2..=2));
}

#[tokio::test(start_paused = true)]
async fn damage_is_shown_and_healed_whoever_has_found_it() {
    let store = Store::new();
    let id = "2-own".to_owned();
    store
        .schedule_with(json!({ "every": "1d", "verify_percent": 5, "lock_seconds": 60 }))
        .await;
    sleep(MINUTE).await;
    let first = store.target().backups.clone();
    store.target().damaged = first;
    store.target().rotten.push(BackupName { sequence: 2, id });
    for (minutes, damaged) in [(1, 1), (6, 2)] {
        sleep(minutes * MINUTE).await;
        let status = store.status().await;
        assert!(status.last_backup.is_none() && status.failure.is_some());
        assert_eq!(status.damaged_backups, damaged);
    }
    sleep(11 * MINUTE).await;
    let status = store.status().await;
    assert!(status.failure.is_none());
    assert_eq!(status.last_backup.unwrap().id, "3-own");
    assert!(prometheus::render(&store.registry).contains("backup_damaged{target=\"/backup\"} 2"));
    assert_eq!(store.target().verified_turns, [0, 1, 2]);
    assert_eq!(store.target().locks, [MINUTE; 3]);
    assert!(store.target().kept.is_empty(), "no rule, no prune");
    store.back_up().await;
    assert_eq!(store.target().locks, [MINUTE; 4], "also a manual backup");
}

#[tokio::test(start_paused = true)]
async fn a_full_target_is_pruned_and_a_failed_prune_is_no_failed_backup() {
    let store = Store::new();
    store.target().faults = [Fault::Full].into();
    store.schedule(3).await;
    sleep(MINUTE).await;
    assert_eq!(store.target().kept, [3]);
    store.target().prune_error = Some(BackupError::Refused("denied".to_owned()));
    sleep(18 * MINUTE).await;
    let status = store.status().await;
    assert!(status.failure.is_none() && status.maintenance_failure.is_some());
    assert_eq!(status.last_backup.unwrap().id, "1-own");
}

#[tokio::test(start_paused = true)]
async fn damage_that_a_full_target_cannot_record_is_shown_until_the_backup_verifies() {
    let store = Store::new();
    for _ in 0..3 {
        store.back_up().await;
    }
    let newest = store.target().backups[2..].to_vec();
    store.target().unrecordable = newest;
    store.target().faults = vec![Fault::Full; 99].into();
    store.schedule(1).await;
    sleep(21 * MINUTE).await;
    // Later surveys and prunes do not meet the damage again.
    store.target().unrecordable.clear();
    sleep(30 * MINUTE).await;
    let status = store.status().await;
    assert_eq!(status.last_backup.unwrap().id, "2-own");
    assert!(
        status
            .maintenance_failure
            .unwrap()
            .message
            .contains("damaged")
    );
    assert!(prometheus::render(&store.registry).contains("backup_damaged{target=\"/backup\"} 1"));
    assert!(store.target().verified_turns.is_empty());

    store.target().faults.clear();
    store.back_up().await;
    store.back_up().await;
    let status = store.status().await;
    assert!(status.damaged_backups == 0 && status.maintenance_failure.is_none());
    assert_eq!(store.target().verified_turns, [0]);
}

#[tokio::test(start_paused = true)]
async fn unrecorded_damage_of_a_manual_prune_spreads_to_new_backups_and_ends_with_them() {
    let store = Store::new();
    store.back_up().await;
    store.back_up().await;
    let state = async || {
        sleep(MINUTE).await;
        let status = store.status().await;
        (status.last_backup.unwrap().id, status.damaged_backups)
    };
    let newest = store.target().backups[1..].to_vec();
    store.target().unrecordable = newest;
    store.prune(json!({ "keep": 1 })).await.unwrap();
    assert_eq!(state().await, ("1-own".to_owned(), 1));

    let id = "3-own".to_owned();
    store
        .target()
        .unrecordable
        .push(BackupName { sequence: 3, id });
    assert_eq!(store.back_up().await.status, JobState::Failed);
    assert_eq!(state().await, ("1-own".to_owned(), 2));

    store.target().backups.truncate(1);
    assert_eq!(state().await, ("1-own".to_owned(), 0));
    assert!(store.status().await.maintenance_failure.is_none());
}

#[tokio::test(start_paused = true)]
async fn the_failure_says_why_a_prune_frees_nothing_in_a_full_bucket() {
    let store = Store::new();
    store.target().faults = [Fault::Full].into();
    store.target().has_versioning = true;
    store.schedule(3).await;
    sleep(MINUTE).await;
    let message = store.status().await.failure.unwrap().message;
    assert!(message.contains("noncurrent versions"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn a_target_that_vanishes_or_hangs_is_noticed_between_backups() {
    let store = Store::new();
    store.schedule_with(json!({ "every": "1d" })).await;
    let failure_after = async |minutes: u32| {
        sleep(minutes * MINUTE).await;
        store.status().await.failure.map(|failure| failure.message)
    };
    assert_eq!(failure_after(1).await, None);
    let id = store.target().id.take();
    assert!(failure_after(1).await.unwrap().contains("mounted"));
    assert!(store.status().await.last_backup.is_none());
    store.target().id = id;
    assert_eq!(failure_after(1).await, None);
    store.target().hangs_on_open = true;
    let opened = store.target().opened;
    assert!(failure_after(6).await.unwrap().contains("does not respond"));
    assert_eq!(store.target().opened, opened + 1);
    store.target().hangs_on_open = false;
    assert_eq!(failure_after(1).await, None);
    store.target().backups.clear();
    assert!(failure_after(1).await.unwrap().contains("missing"));
}

#[tokio::test(start_paused = true)]
async fn a_cluster_reports_a_directory_only_if_no_gateway_reaches_it() {
    let mut store = Store::new();
    store.schedule_with(json!({ "every": "1d" })).await;
    let fails_after = async |store: &Store, time: Duration| {
        sleep(time).await;
        store.status().await.failure.is_some()
    };
    assert!(!fails_after(&store, MINUTE).await);
    store.add_gateway(2);
    store.add_gateway(3);
    for _ in 0..90 {
        assert!(!fails_after(&store, MINUTE / 6).await);
    }

    let id = store.target().id.take();
    store.restart();
    assert!(fails_after(&store, 3 * MINUTE).await, "it has vanished");
    store.target().id = id;
    assert!(!fails_after(&store, MINUTE).await);

    store.keeper.abort();
    assert!(fails_after(&store, 13 * MINUTE).await, "its server is gone");
    assert!(store.status().await.last_backup.is_some());
    store.restart();
    assert!(!fails_after(&store, MINUTE).await);
}

#[tokio::test(start_paused = true)]
async fn only_the_operator_submits_or_sees_a_backup() {
    let store = Store::new();
    let job = store.back_up().await;
    store
        .gateway
        .metadata
        .add_user("alice", "alicekey", "alicesecret", false);
    let alice = origin_of(&store.gateway.service, "alicekey").await;
    let new = Specification::of(TARGET).into_job(Task::BackUp);
    let refused = store.jobs.submit(&alice, new).await.unwrap_err();
    assert!(matches!(refused, JobError::Other(error) if error.code() == Code::AccessDenied));
    let hidden = store.jobs.describe(&alice, &job.name).await;
    assert_eq!(hidden.unwrap_err(), JobError::NoSuchJob);
}
