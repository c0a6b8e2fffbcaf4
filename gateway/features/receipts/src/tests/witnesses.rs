//! One cluster as the witness of the log of another.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_service::Service;
use cairn_service_testing::new_metadata;

use super::fixture::{TestStore, refused};
use crate::{NewWitness, ResumeLog, TrustLog, Witness, WitnessNetwork, Witnesses};

/// Calls a witness in this process.
#[derive(Debug)]
struct DirectLine {
    service: Arc<Service>,
    hangs: AtomicBool,
    calls: AtomicU32,
}

#[boxed]
impl WitnessNetwork for DirectLine {
    async fn call(&self, url: &str, body: Option<String>) -> Result<(u16, String), String> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        if self.hangs.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        let witness = Witness {
            service: &self.service,
        };
        let Some(body) = body else {
            let last = witness.checkpoint(url.rsplit('/').nth(1).unwrap()).await;
            return Ok((200, last.unwrap().unwrap()));
        };
        match witness.cosign(body.as_bytes()).await {
            Ok(Ok(signature)) => Ok((200, signature)),
            Ok(Err(refusal)) => {
                let (status, _, text) = refusal.response();
                Ok((status, text))
            }
            Err(error) => Err(error.to_string()),
        }
    }
}

struct WitnessedStore {
    store: TestStore,
    witness: TestStore,
    line: Arc<DirectLine>,
}

impl WitnessedStore {
    async fn new() -> Self {
        let store = TestStore::new().await;
        let witness = TestStore::without_log().await;
        let line = Arc::new(DirectLine {
            service: Arc::clone(&witness.gateway.service),
            hangs: AtomicBool::new(false),
            calls: AtomicU32::new(0),
        });
        store.receipts.connect(line.clone());
        let name = "west".to_owned();
        let enabled = witness
            .receipts
            .witness()
            .enable(&NewWitness { name })
            .await;
        let key = enabled.unwrap().key.unwrap();
        let policy = format!("witness west {key} https://west.example\nquorum west\n");
        store
            .receipts
            .choose_witnesses(&Witnesses { policy })
            .await
            .unwrap();
        let both = Self {
            store,
            witness,
            line,
        };
        both.trust(true).await;
        both.store.work().await;
        both
    }

    async fn trust(&self, trusted: bool) {
        let key = self.store.report().await.log.key;
        let witness = self.witness.receipts.witness();
        witness.trust(&TrustLog { key, trusted }).await.unwrap();
    }

    /// Writes an object, and asks for its receipt once the writer has worked.
    async fn receipt_of_new(&self, key: &str) -> Result<cairn_tlog::Receipt, crate::ReceiptError> {
        self.store.put(key).await;
        self.store.work().await;
        self.store.prove("key", key).await
    }

    /// Has a change signed, and puts back the metadata from before it.
    async fn lose_a_change(&mut self) {
        let backup = new_metadata();
        backup.copy_rows_from(&self.store.gateway.metadata);
        self.receipt_of_new("lost").await.unwrap();
        self.store.gateway.metadata.copy_rows_from(&backup);
        self.store.replace_writer();
        self.store.receipts.connect(self.line.clone());
    }
}

#[tokio::test(start_paused = true)]
async fn a_receipt_is_held_back_until_its_checkpoint_has_the_quorum() {
    let both = WitnessedStore::new().await;
    both.trust(false).await;
    refused(both.receipt_of_new("a").await, "does not know this log");
    both.trust(true).await;
    both.store.work().await;
    assert!(both.store.prove("key", "a").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_silent_witness_is_not_asked_in_every_round() {
    let both = WitnessedStore::new().await;
    both.line.hangs.store(true, Ordering::Relaxed);
    both.line.calls.store(0, Ordering::Relaxed);
    refused(both.receipt_of_new("a").await, "does not answer in time");
    assert_eq!(both.line.calls.load(Ordering::Relaxed), 1);
    both.line.hangs.store(false, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(both.receipt_of_new("b").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_witness_refuses_a_second_history_even_after_the_log_was_added_again() {
    let mut both = WitnessedStore::new().await;
    both.lose_a_change().await;
    both.trust(false).await;
    both.trust(true).await;
    refused(both.receipt_of_new("other").await, "another history");
}

#[tokio::test(start_paused = true)]
async fn a_restored_log_learns_its_last_head_from_the_witness() {
    let mut both = WitnessedStore::new().await;
    both.lose_a_change().await;
    let store = &both.store;
    store.restore().await;
    let resume = ResumeLog { checkpoint: None };
    store.receipts.resume(&store.photos, &resume).await.unwrap();
    store.work().await;
    let previous = &store.entries().await[0]["previous"];
    assert_eq!(previous["source"], "witness");
    assert_eq!(previous["size"], 2);
}

#[tokio::test(start_paused = true)]
async fn a_restored_witness_signs_nothing_with_its_old_key() {
    let both = WitnessedStore::new().await;
    both.witness.restore().await;
    refused(both.receipt_of_new("a").await, "needs a new key");
}
