//! Entries that are erased or expire.

use cairn_fakes::Fault;
use cairn_model::limits::RECEIPT_ERASURES_MAX;
use cairn_service::objects::Version;
use cairn_tlog::Files as _;
use cairn_tlog::tile::Tile;

use super::fixture::{LOGS, PHOTOS, PUT, TestStore, refused};
use crate::{EraseEntries, ReceiptError, ReceiptLogs};

impl TestStore {
    async fn erase(&self, key: &str) -> Result<ReceiptLogs, ReceiptError> {
        let key = key.to_owned();
        self.receipts
            .erase(&self.photos, &EraseEntries { key })
            .await
    }

    /// Returns whether any version of a file of the first bundles contains a text.
    async fn has_stored(&self, text: &str) -> bool {
        let folder = self.folder().await;
        for index in 0..4 {
            for file in folder.versions(Tile::of_entries(index)).await.unwrap() {
                let bytes = folder
                    .read_version(&file.path, Version::Id(file.version))
                    .await;
                if String::from_utf8_lossy(&bytes.unwrap().unwrap()).contains(text) {
                    return true;
                }
            }
        }
        false
    }
}

#[tokio::test(start_paused = true)]
async fn an_erasure_covers_earlier_logs_old_files_and_changes_that_still_wait() {
    let store = TestStore::new().await;
    let earlier = store.put("patient").await;
    store.close().await;
    store.enable(PHOTOS, LOGS, 0).await.unwrap();
    for key in ["patient", "other"] {
        store.put(key).await;
        store.work().await;
    }
    assert!(store.has_stored("patient").await);
    store.put("patient").await;
    store.erase("patient").await.unwrap();
    store.work().await;
    assert!(!store.has_stored("patient").await);
    refused(store.prove("position", &earlier).await, "no such entry");
    assert!(store.prove("key", "other").await.is_ok());
    assert_eq!(store.entries().await.last().unwrap()["entries"], 3);
}

#[tokio::test(start_paused = true)]
async fn only_a_limited_number_of_erasures_wait() {
    let store = TestStore::new().await;
    for _ in 0..RECEIPT_ERASURES_MAX {
        store.erase("a").await.unwrap();
    }
    refused(store.erase("a").await, "try again later");
    store.work().await;
    assert_eq!(store.erase("a").await.unwrap().erasing, 1);
}

#[tokio::test(start_paused = true)]
async fn only_entries_beyond_their_age_expire() {
    let store = TestStore::new().await;
    store.enable(PHOTOS, LOGS, 1).await.unwrap();
    for _ in 0..520 {
        store.put("ancient").await;
    }
    store.work().await;
    store.pass_hours(23).await;
    store.put("recent").await;
    store.work().await;
    assert!(store.prove("key", "ancient").await.is_ok());
    store.pass_hours(2).await;
    store.work().await;
    assert!(!store.has_stored("ancient").await);
    assert!(store.prove("key", "recent").await.is_ok());
    let files = store.folder().await.versions(Tile::of_entries(1)).await;
    assert!(files.unwrap().is_empty(), "an empty bundle is deleted");
    assert_eq!(store.events().await, ["LogBegun", PUT, "EntriesExpired"]);
    let entries = store.entries().await;
    assert_eq!(entries[0]["keep_days"], 1);
    assert_eq!(entries[2]["expired"][store.row().await.log.id], 521);
    store.close().await;
    let closed = store.entries().await.pop().unwrap();
    assert!(closed["expires"].as_str() > closed["time"].as_str());
}

#[tokio::test(start_paused = true)]
async fn an_expiry_is_signed_before_its_entries_are_removed() {
    let store = TestStore::new().await;
    store.enable(PHOTOS, LOGS, 1).await.unwrap();
    store.put("ancient").await;
    store.work().await;
    store.pass_hours(25).await;
    for _ in 0..3 {
        store.receipts.write().await.unwrap();
        assert_ne!(store.events().await, ["LogBegun"]);
    }
    assert_eq!(store.events().await, ["LogBegun", "EntriesExpired"]);
}

#[tokio::test(start_paused = true)]
async fn an_entry_with_a_forged_time_does_not_move_the_border() {
    let store = TestStore::new().await;
    store.enable(PHOTOS, LOGS, 1).await.unwrap();
    store.put("recent").await;
    store.work().await;
    let folder = store.folder().await;
    let path = Tile::of_entries(0).path(2);
    let mut bundle = folder.read(&path).await.unwrap().unwrap();
    let member = br#""time":""#;
    let at = bundle
        .windows(member.len())
        .rposition(|bytes| bytes == member);
    bundle[at.unwrap() + member.len()] = b'1';
    folder.write(&path, bundle).await.unwrap();
    store.pass_hours(2).await;
    store.work().await;
    assert_eq!(store.row().await.log.border, 0);
    assert!(
        store
            .report()
            .await
            .problems
            .concat()
            .contains("has been changed")
    );
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_erasure_counts_each_entry_once() {
    // It writes the row and the bundle, deletes the old bundle, and writes the row again.
    for spared in 0..4 {
        let store = TestStore::new().await;
        store.put("patient").await;
        store.work().await;
        store.erase("patient").await.unwrap();
        for _ in 0..spared {
            store.gateway.metadata.fault(Fault::Spared);
        }
        store.gateway.metadata.fault(Fault::Full);
        store.work().await;
        assert_eq!(
            store.events().await,
            ["LogBegun", "EntriesErased"],
            "{spared}"
        );
        assert_eq!(store.entries().await[1]["entries"], 1);
    }
}
