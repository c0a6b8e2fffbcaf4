//! A replicator whose bucket `from` is replicated to a fake store.

use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use cairn_data::origin::{self, Cause};
use cairn_identity::{Origin, User};
use cairn_objects::settings::{BucketEncryption, Setting};
use cairn_objects::{ObjectKey, S3Error};
use cairn_policy::Unknown;
use cairn_service::Service;
use cairn_service::access::BucketPermit;
use cairn_service::objects::plain;
use cairn_service_testing::TestGateway;
use cairn_telemetry::Registry;
use cairn_wire::metadata::TrimChanges;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;
use serde_json::{Value, json};

use super::destination::{FakeBucket, FakeStore, MARKER};
use crate::{Ask, Loopback, Replicator, RuleReport, tuning};

pub(super) const DESTINATION: &str = "arn:aws:s3:::copy";

pub(super) struct Fixture {
    pub(super) replicator: Arc<Replicator>,
    pub(super) service: Arc<Service>,
    pub(super) store: Arc<FakeStore>,
    pub(super) gateway: TestGateway,
}

impl Fixture {
    /// Creates the buckets without a rule, and starts the replicator.
    pub(super) async fn new() -> Self {
        let gateway = TestGateway::new();
        gateway.create_versioned_bucket("from").await;
        gateway.create_versioned_bucket("copy").await;
        let service = Arc::clone(&gateway.service);
        let replicator = Arc::new(Replicator::new(Arc::clone(&service), false));
        let fixture = Self {
            replicator: Arc::clone(&replicator),
            service,
            store: Arc::default(),
            gateway,
        };
        let store = fixture.store.clone();
        tokio::spawn(async move { replicator.keep(store, &Registry::default()).await });
        fixture
    }

    /// Stops the replicator, lets something happen, and starts another replicator.
    pub(super) async fn restart_after(&mut self, meanwhile: impl AsyncFnOnce(&Self)) {
        tokio::join!(self.replicator.stop(), self.run_for(2 * tuning::STOP));
        meanwhile(self).await;
        self.replicator = Arc::new(Replicator::new(Arc::clone(&self.service), false));
        let (replicator, store) = (Arc::clone(&self.replicator), self.store.clone());
        tokio::spawn(async move { replicator.keep(store, &Registry::default()).await });
    }

    /// Empties the change log, so that its readers meet a gap.
    pub(super) async fn lose_log(&self) {
        self.gateway.put("copy", "unrelated", "a").await;
        let before = self.service.end_of_changes().await.unwrap();
        let trim = Command::TrimChanges(TrimChanges { before });
        self.gateway.metadata.run(trim);
    }

    /// Also stores a rule for all versions and delete markers.
    pub(super) async fn with_rule() -> Self {
        let fixture = Self::new().await;
        fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
        fixture
    }

    async fn origin(&self, replica_of: Option<&str>) -> Origin {
        let root = self.service.identities.present_user("root", "").await;
        let user = User {
            replica_of: replica_of.map(str::to_owned),
            ..root.unwrap().unwrap()
        };
        Origin {
            user: Arc::new(user),
            conditions: Arc::new(Unknown),
        }
    }

    pub(super) async fn access(&self, bucket: &str, replica_of: Option<&str>) -> BucketPermit {
        let origin = self.origin(replica_of).await;
        self.gateway.access_as(&origin, bucket).await
    }

    /// Returns the ID of the source.
    pub(super) async fn bucket(&self) -> u64 {
        self.access("from", None).await.bucket().id
    }

    pub(super) fn there(&self) -> MutexGuard<'_, FakeBucket> {
        lock(&self.store.bucket)
    }

    pub(super) async fn put_rule(&self, mut rule: Value) -> Result<(), S3Error> {
        rule["ID"] = "all".into();
        rule["Status"] = "Enabled".into();
        rule["Destination"]["Bucket"] = DESTINATION.into();
        let rules = serde_json::from_value(json!({"Rule": [rule]})).unwrap();
        let store: Arc<dyn Loopback> = self.store.clone();
        self.replicator
            .put_rules(&store, &self.access("from", None).await, rules)
            .await
    }

    pub(super) async fn encrypt_by_default(&self, algorithm: &str) {
        let mut encryption = BucketEncryption::of_s3();
        encryption.rule.default.as_mut().unwrap().algorithm = algorithm.to_owned();
        let setting = Setting::BucketEncryption(encryption);
        self.service
            .put_setting(&self.access("from", None).await, &setting)
            .await
            .unwrap();
    }

    /// Writes a version or a delete marker for each word.
    pub(super) async fn write(&self, key: &str, texts: &str) {
        for text in texts.split_whitespace() {
            if text == MARKER {
                self.gateway.delete("from", key, None).await;
            } else {
                self.gateway.put("from", key, text.to_owned()).await;
            }
        }
    }

    /// Writes a version of `k` with the user metadata `note`.
    pub(super) async fn write_with_note(&self, note: &str) {
        let key = ObjectKey::parse("k".to_owned()).unwrap();
        let mut put = plain(&key, "text/plain");
        put.headers.metadata = vec![("note".to_owned(), note.to_owned())];
        let access = self.access("from", None).await;
        let written = self.service.put_made(&access, put, "a".into());
        written.await.unwrap();
    }

    /// Writes a version as the replication of another store does.
    pub(super) async fn receive(&self, from: &str, key: &str, text: &'static str) {
        let access = self.access("from", Some(from)).await;
        let key = ObjectKey::parse(key.to_owned()).unwrap();
        let cause = Cause::of_job("replication", Arc::clone(&access.origin().user));
        let put = self
            .service
            .put_text(&access, &key, "text/plain", text.into());
        origin::follow(&cause, put).await.unwrap();
    }

    /// Lets time pass while the replicator works.
    pub(super) async fn run_for(&self, time: Duration) {
        for _ in 0..time.as_millis() / tuning::TICK.as_millis() {
            self.gateway.clock.advance(tuning::TICK);
            tokio::task::yield_now().await;
        }
    }

    /// Lets time pass until the numbers of the rule are as expected.
    pub(super) async fn until(&self, is_expected: impl Fn(&RuleReport) -> bool) -> RuleReport {
        let bucket = self.bucket().await;
        let mut report = RuleReport::default();
        for _ in 0..10_000 {
            self.run_for(tuning::TICK).await;
            report = self.replicator.report(bucket).await.unwrap().remove(0);
            if is_expected(&report) {
                return report;
            }
        }
        panic!("{report:?}");
    }

    pub(super) async fn caught_up(&self) -> RuleReport {
        self.until(|rule| rule.pending_changes == Some(0)).await
    }

    /// Asks for more work, and gives it time.
    pub(super) async fn ask(&self, ask: Ask) {
        self.replicator.ask(self.bucket().await, ask).await.unwrap();
        self.run_for(Duration::from_secs(20)).await;
    }

    /// Returns the codes of the listed failures.
    pub(super) async fn failures(&self) -> Vec<String> {
        let page = self.replicator.failures(self.bucket().await, None).await;
        page.unwrap()
            .failures
            .into_iter()
            .map(|one| one.code)
            .collect()
    }
}
