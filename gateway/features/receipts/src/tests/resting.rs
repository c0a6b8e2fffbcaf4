//! When the job rests, and what ends its rest.

use cairn_wire::metadata::ExpireLeases;
use cairn_wire::metadata::entry::Command;

use super::fixture::{LOGS, PHOTOS, PUT, TestStore};

async fn work_until_rest(store: &TestStore) {
    for _ in 0..200 {
        store.receipts.write().await.unwrap();
        if store.receipts.may_rest().await.unwrap() {
            assert_eq!(store.receipts.has_work().await, Ok(false));
            return;
        }
    }
    panic!("the job does not rest");
}

#[tokio::test(start_paused = true)]
async fn a_change_or_a_request_ends_the_rest() {
    let mut store = TestStore::without_log().await;
    assert_eq!(store.receipts.has_work().await, Ok(false));
    store.enable(PHOTOS, LOGS, 0).await.unwrap();
    assert_eq!(store.receipts.has_work().await, Ok(true));
    work_until_rest(&store).await;

    store.put("a").await;
    assert_eq!(store.receipts.has_work().await, Ok(true));
    work_until_rest(&store).await;
    assert_eq!(store.events().await, ["LogBegun", PUT]);

    store.replace_writer();
    assert_eq!(store.receipts.has_work().await, Ok(true));
    work_until_rest(&store).await;

    store.receipts.disable(&store.photos).await.unwrap();
    assert_eq!(store.receipts.has_work().await, Ok(true));
    work_until_rest(&store).await;
    assert_eq!(store.events().await, ["LogBegun", PUT, "LogClosed"]);
}

#[tokio::test(start_paused = true)]
async fn a_restore_ends_the_rest() {
    let store = TestStore::new().await;
    work_until_rest(&store).await;
    store.restore().await;
    assert_eq!(store.receipts.has_work().await, Ok(true));
}

#[tokio::test(start_paused = true)]
async fn the_time_of_the_store_ends_the_rest_only_if_entries_can_expire() {
    let hour = std::time::Duration::from_secs(3_600);
    for keep_days in [0, 1] {
        let store = TestStore::without_log().await;
        store.enable(PHOTOS, LOGS, keep_days).await.unwrap();
        work_until_rest(&store).await;
        store.gateway.clock.advance(6 * hour);
        assert_eq!(store.receipts.has_work().await, Ok(false));
        for _ in 0..3 {
            store.gateway.metadata.advance(hour / 2);
            let command = Command::ExpireLeases(ExpireLeases {});
            store.gateway.metadata.run(command);
        }
        assert_eq!(store.receipts.has_work().await, Ok(keep_days != 0));
    }
}
