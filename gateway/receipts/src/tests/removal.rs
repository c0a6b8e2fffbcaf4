//! Entries that are erased or expire.

use cairn_model::limits::RECEIPT_ERASURES_MAX;
use cairn_service::objects::Version;
use cairn_tlog::tile::Tile;

use super::fixture::{LOGS, PHOTOS, TestStore, refused};
use crate::{Erase, ReceiptError, Report};

impl TestStore {
    async fn erase(&self, key: &str) -> Result<Report, ReceiptError> {
        let key = key.to_owned();
        self.receipts.erase(&self.photos, &Erase { key }).await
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
}
