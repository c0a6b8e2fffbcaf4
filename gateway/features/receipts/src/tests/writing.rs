//! How a log begins, grows and ends.

use cairn_fakes::Fault;
use cairn_model::limits::CHANGES_PER_ANSWER;
use cairn_tlog::audit::{Audit, audit};
use cairn_tlog::{Entry, Files as _, Purpose, Verifier};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Refusal, TrimChanges};

use super::fixture::{LOGS, PHOTOS, PUT, TestStore, refused};
use crate::{LogState, ResumeLog};

#[tokio::test(start_paused = true)]
async fn a_receipt_is_pending_until_a_checkpoint_has_its_change() {
    let store = TestStore::without_log().await;
    let before = store.put("before").await;
    refused(store.prove("key", "before").await, "not enabled");
    let key = store.enable(PHOTOS, LOGS, 0).await.unwrap().log.key;
    let position = store.put("a").await;
    refused(store.prove("key", "a").await, "has not reached");
    store.work().await;
    let receipt = store.prove("key", "a").await.unwrap();
    let key = Verifier::parse(&key, Purpose::Log).unwrap();
    assert!(receipt.checkpoint().is_signed_by(&key));
    assert_eq!(
        Entry::parse(receipt.entry().unwrap()).unwrap().position,
        position
    );
    refused(store.prove("position", &before).await, "no such entry");
}

#[tokio::test(start_paused = true)]
async fn a_long_log_extends_its_first_checkpoint_and_drops_partial_files() {
    let store = TestStore::new().await;
    store.work().await;
    let first = store.prove("extends", "1").await.unwrap();
    for _ in 0..=CHANGES_PER_ANSWER {
        store.put("a").await;
    }
    store.work().await;
    let later = store.prove("extends", "1").await.unwrap();
    later.check_extends(first.checkpoint().head()).unwrap();
    let head = later.checkpoint().head();
    assert_eq!(head.size, u64::from(CHANGES_PER_ANSWER) + 2);
    let folder = store.folder().await;
    assert_eq!(audit(&folder, head).await, Ok(Audit::default()));
    assert_eq!(folder.read("tile/0/000.p/1").await, Ok(None));
    refused(store.prove("extends", "99999").await, "fewer than");
}

#[tokio::test(start_paused = true)]
async fn logs_that_share_a_batch_get_only_their_own_changes() {
    let store = TestStore::new().await;
    store.gateway.create_bucket("films").await;
    store.gateway.put("films", "early", "").await;
    store.enable("films", LOGS, 0).await.unwrap();
    for bucket in [PHOTOS, "films", PHOTOS] {
        store.gateway.put(bucket, "a", "").await;
    }
    store.work().await;
    let reports = store.receipts.report_all().await.unwrap();
    let sizes: Vec<u64> = reports.iter().map(|report| report.log.entries).collect();
    assert_eq!(sizes, [3, 2]);
}

#[tokio::test(start_paused = true)]
async fn another_writer_repeats_and_misses_nothing_wherever_a_round_has_failed() {
    // A round writes a tile, a bundle, the row and the checkpoint.
    for spared in 0..4 {
        let mut store = TestStore::new().await;
        store.put("a").await;
        for _ in 0..spared {
            store.gateway.metadata.fault(Fault::Spared);
        }
        store.gateway.metadata.fault(Fault::Full);
        store.receipts.write().await.unwrap();
        assert_eq!(
            store.folder().await.checkpoint().await,
            Ok(None),
            "{spared}"
        );
        store.replace_writer();
        store.put("b").await;
        store.work().await;
        assert_eq!(store.events().await, ["LogBegun", PUT, PUT], "{spared}");
        assert!(store.report().await.problems.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_loses_against_the_writer_tries_again() {
    let store = TestStore::new().await;
    store
        .gateway
        .metadata
        .fault(Fault::Refuse(Refusal::RowChanged));
    let report = store.receipts.disable(&store.photos).await.unwrap();
    assert_eq!(report.state, LogState::Closing);
    refused(store.enable(PHOTOS, LOGS, 0).await, "being closed");
}

#[tokio::test(start_paused = true)]
async fn changes_that_were_trimmed_leave_a_gap_entry() {
    let store = TestStore::new().await;
    store.put("trimmed").await;
    let before = hex::decode(store.put("kept").await).unwrap().into();
    store
        .gateway
        .metadata
        .run(Command::TrimChanges(TrimChanges { before }));
    store.work().await;
    assert_eq!(store.events().await, ["LogBegun", cairn_tlog::GAP, PUT]);
}

#[tokio::test(start_paused = true)]
async fn a_log_with_a_changed_tile_signs_nothing_and_can_still_be_closed() {
    let store = TestStore::new().await;
    store.work().await;
    let folder = store.folder().await;
    folder.write("tile/0/000.p/1", vec![7; 32]).await.unwrap();
    store.put("a").await;
    store.work().await;
    refused(store.prove("key", "a").await, "missing or damaged");
    store.close().await;
    assert_eq!(store.report().await.state, LogState::Closed);
    assert_eq!(store.events().await, ["LogBegun"]);
}

#[tokio::test(start_paused = true)]
async fn the_next_log_names_the_end_of_the_closed_one() {
    let store = TestStore::new().await;
    store.put("a").await;
    store.close().await;
    assert_eq!(store.events().await, ["LogBegun", PUT, "LogClosed"]);
    let closed = store.row().await.log;
    store.enable(PHOTOS, LOGS, 0).await.unwrap();
    store.work().await;
    assert_eq!(store.entries().await[0]["previous"]["root"], closed.root);
    assert_eq!(store.prove("key", "a").await.unwrap().index(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_files_of_a_log_never_become_entries() {
    let store = TestStore::new().await;
    store.gateway.create_bucket("films").await;
    refused(store.enable("films", "films", 0).await, "target bucket");
    refused(store.enable("films", PHOTOS, 0).await, "target bucket");
    refused(store.enable(LOGS, "films", 0).await, "stores a log");
    refused(store.enable(PHOTOS, "films", 0).await, "disable it before");
}

#[tokio::test(start_paused = true)]
async fn the_log_of_a_deleted_bucket_is_closed_and_forgotten() {
    let store = TestStore::new().await;
    store.work().await;
    let access = store.gateway.access(PHOTOS).await;
    store.gateway.service.delete_bucket(&access).await.unwrap();
    store.work().await;
    assert_eq!(
        store.events().await,
        ["LogBegun", "BucketRemoved", "LogClosed"]
    );
    store.pass_hours(1).await;
    store.work().await;
    assert_eq!(store.receipts.write().await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn after_a_restore_the_old_key_is_silent_and_a_new_log_begins_within_an_hour() {
    let store = TestStore::new().await;
    store.work().await;
    let resume = ResumeLog { checkpoint: None };
    refused(
        store.receipts.resume(&store.photos, &resume).await,
        "does not wait",
    );
    store.restore().await;
    store.put("a").await;
    store.work().await;
    refused(store.prove("key", "a").await, "waits after a restore");
    store.pass_hours(1).await;
    store.work().await;
    assert_eq!(store.events().await, ["LogBegun", PUT]);
    assert_eq!(store.entries().await[0]["previous"]["source"], "backup");
    assert_eq!(store.report().await.earlier[0].entries, 1);
}
