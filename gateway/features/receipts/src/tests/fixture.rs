//! A cluster whose bucket `photos` has a log in the bucket `logs`.

use std::sync::Arc;
use std::time::Duration;

use cairn_service_testing::TestGateway;
use cairn_telemetry::Registry;
use cairn_tlog::tile::{self, Tile, WIDTH};
use cairn_tlog::{Files as _, Receipt};
use cairn_wire::metadata::BumpGeneration;
use cairn_wire::metadata::entry::Command;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::folder::LogFolder;
use crate::row::{LogRow, StoredRow};
use crate::{Asked, LogSettings, ReceiptError, ReceiptLogs, Receipts, Subject};

pub(super) const PHOTOS: &str = "photos";
pub(super) const LOGS: &str = "logs";
pub(super) const PUT: &str = "ObjectCreated:Put";

/// Checks that a request was refused for a reason.
#[track_caller]
pub(super) fn refused<T>(outcome: Result<T, ReceiptError>, why: &str) {
    let error = outcome.err().expect(why).to_string();
    assert!(error.contains(why), "{error}");
}

fn new_receipts(gateway: &TestGateway) -> Receipts {
    Receipts::new(Arc::clone(&gateway.service), false, &Registry::default())
}

pub(super) struct TestStore {
    pub(super) gateway: TestGateway,
    pub(super) receipts: Receipts,
    pub(super) photos: Subject,
    _time: JoinSet<()>,
}

impl TestStore {
    pub(super) async fn without_log() -> Self {
        let gateway = TestGateway::new();
        gateway.create_versioned_bucket(PHOTOS).await;
        gateway.create_versioned_bucket(LOGS).await;
        Self {
            receipts: new_receipts(&gateway),
            photos: Subject::Bucket(gateway.access(PHOTOS).await.into_access()),
            _time: gateway.let_time_run(),
            gateway,
        }
    }

    pub(super) async fn new() -> Self {
        let store = Self::without_log().await;
        store.enable(PHOTOS, LOGS, 0).await.unwrap();
        store
    }

    pub(super) async fn enable(
        &self,
        bucket: &str,
        to: &str,
        keep_days: u64,
    ) -> Result<ReceiptLogs, ReceiptError> {
        let subject = Subject::Bucket(self.gateway.access(bucket).await.into_access());
        let target = self.gateway.access(to).await;
        let enable = LogSettings {
            to: to.to_owned(),
            every_seconds: Some(1),
            keep_days: Some(keep_days),
        };
        self.receipts
            .enable(&subject, target.bucket(), &enable)
            .await
    }

    pub(super) async fn close(&self) {
        self.receipts.disable(&self.photos).await.unwrap();
        self.work().await;
    }

    /// Lets a writer that remembers nothing go on.
    pub(super) fn replace_writer(&mut self) {
        self.receipts = new_receipts(&self.gateway);
    }

    /// Writes an object, and returns the position of the change.
    pub(super) async fn put(&self, key: &str) -> String {
        let written = self.gateway.put(PHOTOS, key, "content").await;
        written.version_id.unwrap().to_string()
    }

    /// Runs enough rounds for all that waits. As in the job, one that fails is followed by the next.
    pub(super) async fn work(&self) {
        for _ in 0..6 {
            self.receipts.write().await.ok();
        }
    }

    /// Lets time pass, in steps that the metadata does not take for a jump of the clock.
    pub(super) async fn pass_hours(&self, hours: u32) {
        let step = Duration::from_secs(1_800);
        for _ in 0..2 * hours {
            self.gateway.clock.advance(step);
            self.gateway.metadata.advance(step);
            self.gateway.put(LOGS, "tick", "").await;
        }
    }

    /// Begins a new generation, as a restore does.
    pub(super) async fn restore(&self) {
        let bump = BumpGeneration {
            site: 2,
            ..BumpGeneration::default()
        };
        self.gateway.metadata.run(Command::BumpGeneration(bump));
        // The gateway leaves its old session.
        tokio::time::sleep(Duration::from_secs(120)).await;
    }

    pub(super) async fn prove(&self, name: &str, value: &str) -> Result<Receipt, ReceiptError> {
        let asked = Asked::parse([("bucket", PHOTOS), (name, value)].into_iter())?;
        self.receipts.prove(&self.photos, &asked, || true).await
    }

    pub(super) async fn report(&self) -> ReceiptLogs {
        self.receipts.report(&self.photos).await.unwrap()
    }

    pub(super) async fn row(&self) -> LogRow {
        let stored = StoredRow::of(&self.gateway.service, self.photos.log_subject()).await;
        stored.unwrap().row().clone()
    }

    pub(super) async fn folder(&self) -> LogFolder<'_> {
        let row = self.row().await;
        let folder = LogFolder::open(&self.gateway.service, &row, &row.log).await;
        folder.unwrap()
    }

    /// Returns the published entries of the current log that were not removed.
    pub(super) async fn entries(&self) -> Vec<Value> {
        let folder = self.folder().await;
        let size = folder.checkpoint().await.unwrap().unwrap().head().size;
        let mut all = Vec::new();
        for index in 0..size.div_ceil(WIDTH) {
            let bundle = folder.read(&Tile::of_entries(index).path(size)).await;
            for entry in tile::entries(&bundle.unwrap().unwrap_or_default()).unwrap() {
                if !entry.is_empty() {
                    all.push(serde_json::from_slice(entry).unwrap());
                }
            }
        }
        all
    }

    pub(super) async fn events(&self) -> Vec<Value> {
        let entries = self.entries().await;
        entries.iter().map(|entry| entry["event"].clone()).collect()
    }
}
