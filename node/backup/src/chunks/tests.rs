use cairn_fakes::DiskFault;
use cairn_model::{DomainId, Sha256};
use cairn_service_testing::TestGateway;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::*;
use crate::outage::RETRY_FOR;

const LENGTH: usize = 100_000;

/// A store with one disk and one object, and the row of its chunk as a backup has it.
struct Store {
    gateway: TestGateway,
    row: wire::Chunk,
    _time: JoinSet<()>,
}

impl Store {
    async fn new() -> Self {
        let gateway = TestGateway::new();
        let time = gateway.let_time_run();
        gateway.create_bucket("photos").await;
        gateway.put("photos", "cat", vec![7; LENGTH]).await;
        Self {
            row: gateway.metadata.chunks().remove(0),
            gateway,
            _time: time,
        }
    }

    /// Returns the length that was read, and how long it took.
    async fn fetch(&self) -> (Result<Option<usize>, BackupError>, Duration) {
        let service = &self.gateway.service;
        let chunk = ChunkId {
            domain: DomainId(self.row.domain),
            sha256: Sha256(self.row.sha256.as_ref().try_into().unwrap()),
        };
        let begun = service.clock.monotonic();
        let source = ChunkSource::new(Arc::clone(service), 2);
        let fetched = source.fetch(chunk, self.row.clone()).await;
        let length = fetched.map(|stored| stored.map(|stored| stored.bytes.len()));
        (length, service.clock.monotonic() - begun)
    }

    fn lose_shards(&self) {
        self.gateway.disks.edit(|shards| shards.clear());
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_outage_is_waited_for_and_a_long_one_leaves_a_gap() {
    let store = Store::new().await;
    store.gateway.disks.fault(0, DiskFault::Away);
    let (fetched, took) = store.fetch().await;
    assert_eq!(fetched, Ok(None));
    assert!((RETRY_FOR..2 * RETRY_FOR).contains(&took), "{took:?}");
    let ((fetched, _), ()) = tokio::join!(store.fetch(), async {
        sleep(RETRY_FOR / 2).await;
        store.gateway.disks.heal();
    });
    assert_eq!(fetched, Ok(Some(LENGTH)));
}

#[tokio::test(start_paused = true)]
async fn a_lost_chunk_is_a_gap_at_once_until_it_is_uploaded_again() {
    let store = Store::new().await;
    store.lose_shards();
    let (fetched, took) = store.fetch().await;
    assert_eq!(fetched, Ok(None));
    assert!(took < RETRY_PAUSE, "{took:?}");
    store.gateway.put("photos", "copy", vec![7; LENGTH]).await;
    assert_eq!(store.fetch().await.0, Ok(Some(LENGTH)));
}

#[tokio::test(start_paused = true)]
async fn a_deleted_object_is_read_while_it_is_held_and_is_never_a_gap() {
    let store = Store::new().await;
    store.gateway.delete("photos", "cat", None).await;
    assert!(!store.gateway.metadata.chunks()[0].live);
    assert_eq!(store.fetch().await.0, Ok(Some(LENGTH)));
    store.lose_shards();
    assert_eq!(store.fetch().await.0, Err(BackupError::Outdated));
}
