//! The proof of a key copy, and what a schedule does unless the operator says otherwise.

use cairn_api::backups::UncopiedKey;
use cairn_api::states::JobState;
use cairn_fakes::keyspace::cluster::ClusterKey;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_wire::metadata::MasterKeyPlace;
use serde_json::Value;

use super::*;

async fn proof(store: &Store) -> String {
    let key = store.gateway.service.identities.master_key().await;
    hex::encode(key.unwrap().proof_of_copy())
}

async fn put(store: &Store, options: Value) -> Result<(), BackupError> {
    let request = request(TARGET, options);
    store.backups.put_schedule(&store.jobs, request).await
}

async fn uncopied(store: &Store) -> Option<UncopiedKey> {
    store.backups.status().await.unwrap().uncopied_key
}

#[tokio::test(start_paused = true)]
async fn the_first_target_needs_one_proof_of_a_key_copy() {
    for (place, level) in [
        (MasterKeyPlace::DataDirectory, LEVEL_OF_SAFE_DEFAULTS),
        (MasterKeyPlace::DataDirectory, LEVEL_OF_SAFE_DEFAULTS - 1),
        (MasterKeyPlace::DataFileSystem, LEVEL_OF_SAFE_DEFAULTS),
    ] {
        let store = Store::new();
        let metadata = &store.gateway.metadata;
        metadata.set_key_place(place);
        metadata.change_row(&ClusterKey, |row| row.level = level);
        assert_eq!(uncopied(&store).await.unwrap().target, None);
        let refused = store.create().await.unwrap_err().to_string();
        assert!(
            refused.contains("install -m 600 /data/master-key COPY"),
            "{refused}"
        );
        let refused = put(&store, json!({ "every": "1d" })).await;
        assert!(matches!(refused, Err(BackupError::KeyNotCopied(_))));
        let key = store.gateway.service.identities.master_key().await.unwrap();
        for wrong in [
            hex::encode(key.check_value()),
            hex::encode(key.as_bytes()),
            String::new(),
        ] {
            let refused = put(&store, json!({ "every": "1d", "key_proof": wrong })).await;
            assert!(matches!(refused, Err(BackupError::Invalid(_))));
        }
        assert_eq!(store.target().opened, 0, "nothing was created");

        let proof = proof(&store).await;
        store
            .schedule_with(json!({ "every": "1d", "key_proof": proof }))
            .await;
        assert_eq!(uncopied(&store).await, None);
        assert!(!format!("{:?}", metadata.log()).contains(&proof));
        sleep(MINUTE).await;
        store.backups.forget(TARGET).await.unwrap();
        assert_eq!(store.back_up().await.status, JobState::Done);
    }
}

#[tokio::test(start_paused = true)]
async fn the_longest_session_token_is_stored_encrypted_once_all_members_can_read_it() {
    let token = "t".repeat(cairn_model::limits::SESSION_TOKEN_LEN_MAX);
    let (old, store) = (Store::new(), Store::new());
    old.target().session_token = Some(token.clone());
    let metadata = &old.gateway.metadata;
    metadata.change_row(&ClusterKey, |row| row.level = LEVEL_OF_SAFE_DEFAULTS - 1);
    let refused = old.create().await.unwrap_err().to_string();
    assert!(refused.contains("feature level 28"), "{refused}");
    assert_eq!(old.target().opened, 0, "nothing was created");

    store.target().session_token = Some(token.clone());
    assert_eq!(store.back_up().await.status, JobState::Done);
    assert!(!format!("{:?}", store.gateway.metadata.log()).contains(&token));
}

#[tokio::test(start_paused = true)]
async fn a_job_waits_for_new_credentials_and_the_status_says_so() {
    let store = Store::new();
    let job = store.create().await.unwrap();
    store.target().has_expired_token = true;
    sleep(Duration::from_secs(1_800)).await;
    let status = store.status().await;
    assert_eq!(status.running.unwrap().job, job);
    assert!(status.failure.unwrap().message.contains("has expired"));
    assert_eq!(store.holds().await, 0);

    store.target().has_expired_token = false;
    assert_eq!(store.ended(&job).await.status, JobState::Done);
    assert!(store.status().await.failure.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_proof_for_a_target_on_a_data_device_covers_no_other_target() {
    let store = Store::new();
    let metadata = &store.gateway.metadata;
    metadata.set_key_place(MasterKeyPlace::DataDirectory);
    store.target().on_data_device.push(TARGET);
    let proof = proof(&store).await;
    store
        .schedule_with(json!({ "every": "1d", "key_proof": proof }))
        .await;
    store.schedule_with(json!({ "every": "12h" })).await;
    let elsewhere = request("/elsewhere", json!({ "every": "1d" }));
    let refused = store.backups.put_schedule(&store.jobs, elsewhere).await;
    assert!(matches!(refused, Err(BackupError::KeyNotCopied(_))));
}

#[tokio::test(start_paused = true)]
async fn an_existing_schedule_runs_on_while_the_status_asks_for_the_proof() {
    let store = Store::new();
    store.schedule(3).await;
    assert_eq!(uncopied(&store).await, None);
    store
        .gateway
        .metadata
        .set_key_place(MasterKeyPlace::DataDirectory);
    sleep(21 * MINUTE).await;
    assert_eq!(store.back_up().await.details["backup"]["id"], "3-own");
    assert_eq!(uncopied(&store).await.unwrap().target.unwrap(), TARGET);

    let before = json!(store.status().await.schedule);
    let proof = proof(&store).await;
    assert!(
        put(&store, json!({ "key_proof": proof, "keep": 1 }))
            .await
            .is_err()
    );
    put(&store, json!({ "key_proof": proof })).await.unwrap();
    assert_eq!(uncopied(&store).await, None);
    assert_eq!(json!(store.status().await.schedule), before);
}

#[tokio::test(start_paused = true)]
async fn a_schedule_verifies_unless_that_is_turned_off() {
    for (share, shown, turns) in [(None, Some(5), 1), (Some(0), None, 0)] {
        let store = Store::new();
        store
            .schedule_with(json!({ "every": "1d", "verify_percent": share }))
            .await;
        sleep(MINUTE).await;
        assert_eq!(store.status().await.schedule.unwrap().verify_percent, shown);
        assert_eq!(store.target().verified_turns.len(), turns);
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_schedule_keeps_the_protections_that_it_leaves_out() {
    let store = Store::new();
    let set = async |options: Value| {
        store.schedule_with(options).await;
        let set = store.status().await.schedule.unwrap();
        (
            set.keep,
            set.keep_monthly,
            set.lock_seconds,
            set.verify_percent,
        )
    };
    set(json!({ "every": "1d", "keep_monthly": 6, "lock_seconds": 60, "verify_percent": 50 }))
        .await;
    let plain = json!({ "every": "12h", "keep": 7 });
    assert_eq!(set(plain.clone()).await, (7, 6, Some(60), Some(50)));
    assert_eq!(
        set(json!({ "every": "1d" })).await,
        (0, 0, Some(60), Some(50))
    );
    store.backups.delete_schedule(TARGET).await.unwrap();
    assert_eq!(set(plain).await, (7, 0, None, Some(5)));
}

#[tokio::test(start_paused = true)]
async fn a_backup_during_a_live_import_fails_unless_a_schedule_takes_it() {
    let store = Store::new();
    store.target().importing_buckets = 1;
    assert_eq!(store.back_up().await.status, JobState::Failed);
    assert_eq!(store.status().await.last_backup.unwrap().id, "1-own");
    store.schedule(3).await;
    sleep(MINUTE).await;
    let status = store.status().await;
    assert!(status.failure.is_none());
    assert_eq!(status.last_backup.unwrap().importing_buckets, 1);
}
