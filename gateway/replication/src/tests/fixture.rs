//! A replicator whose bucket `from` is replicated to a fake store.

use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use cairn_data::hashing::Hashing;
use cairn_data::origin::{self, Cause};
use cairn_fakes::{FakeDisks, FakeMetadata, HandClock};
use cairn_identity::{Origin, User};
use cairn_model::Coding;
use cairn_objects::digest::EtagKind;
use cairn_objects::settings::{BucketEncryption, ImportSource, Setting};
use cairn_objects::{BucketName, ObjectKey, S3Error, Timestamp};
use cairn_policy::Unknown;
use cairn_service::access::Request;
use cairn_service::buckets::CreateBucket;
use cairn_service::listings::ListObjects;
use cairn_service::objects::DeleteObject;
use cairn_service::old_store::{Fetched, OldPage, OldStore};
use cairn_service::{BucketAccess, Parts, Service};
use cairn_telemetry::Registry;
use cairn_wire::metadata::Versioning;
use cairn_world::lock;
use cairn_world::sim::SimEntropy;
use serde_json::{Value, json};

use super::destination::{FakeBucket, FakeStore, MARKER};
use crate::{Ask, Loopback, Replicator, RuleReport, tuning};

pub(super) const DESTINATION: &str = "arn:aws:s3:::copy";

/// No bucket is being imported.
#[derive(Debug)]
struct NoOldStore;

#[async_trait]
impl OldStore for NoOldStore {
    async fn fetch(
        &self,
        _: &Service,
        _: &ImportSource,
        _: &ObjectKey,
        _: Option<Timestamp>,
        _: bool,
    ) -> Result<Fetched, S3Error> {
        Ok(Fetched::Here)
    }

    async fn list(
        &self,
        _: &Service,
        _: &ImportSource,
        _: ListObjects<'_>,
    ) -> Result<OldPage, S3Error> {
        Ok(OldPage::default())
    }
}

pub(super) struct Fixture {
    pub(super) replicator: Arc<Replicator>,
    pub(super) service: Arc<Service>,
    pub(super) store: Arc<FakeStore>,
    clock: Arc<HandClock>,
}

impl Fixture {
    /// Creates the buckets without a rule, and starts the replicator.
    pub(super) async fn new() -> Self {
        let metadata = Arc::new(FakeMetadata::new(Coding::new(1, 0).unwrap(), 1));
        let clock = Arc::new(HandClock::new());
        let parts = Parts {
            region: "us-east-1".to_owned(),
            name: "gateway".to_owned(),
            etags: EtagKind::Md5,
            clock: clock.clone(),
            entropy: Arc::new(SimEntropy::new(1)),
            metadata,
            disks: FakeDisks::new(&clock).routes(1),
            old_store: Arc::new(NoOldStore),
            memory: Default::default(),
            hashing: Hashing::start(1),
            encrypts: false,
            vault: None,
        };
        let service = Arc::new(Service::new(parts, &Registry::default()));
        let replicator = Arc::new(Replicator::new(Arc::clone(&service), false));
        let fixture = Self {
            replicator: Arc::clone(&replicator),
            service,
            store: Arc::default(),
            clock,
        };
        fixture.create_bucket("from").await;
        fixture.create_bucket("copy").await;
        let store = fixture.store.clone();
        tokio::spawn(async move { replicator.keep(store, &Registry::default()).await });
        fixture
    }

    /// Also stores a rule for all versions and delete markers.
    pub(super) async fn with_rule() -> Self {
        let fixture = Self::new().await;
        fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
        fixture
    }

    async fn create_bucket(&self, name: &str) {
        let create = CreateBucket {
            name: &BucketName::parse(name).unwrap(),
            location: None,
            signed_region: None,
            object_ownership: None,
            acl: None,
            tags: None,
            object_lock: false,
        };
        self.service
            .create_bucket(&self.origin(None).await, create)
            .await
            .unwrap();
        let access = self.access(name, None).await;
        self.service
            .put_versioning(&access, Versioning::Enabled)
            .await
            .unwrap();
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

    pub(super) async fn access(&self, bucket: &str, replica_of: Option<&str>) -> BucketAccess {
        let request = Request {
            origin: &self.origin(replica_of).await,
            actions: &["s3:ListBucket"],
            bucket: &BucketName::parse(bucket).unwrap(),
            key: None,
            expected_owner: None,
        };
        self.service.authorize(&request).await.unwrap()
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
        let access = self.access("from", None).await;
        let key = ObjectKey::parse(key.to_owned()).unwrap();
        for text in texts.split_whitespace() {
            if text == MARKER {
                let object = DeleteObject {
                    key: &key,
                    version_id: None,
                    conditions: &Default::default(),
                    bypass_governance: false,
                };
                self.service.delete_object(&access, object).await.unwrap();
            } else {
                let put =
                    self.service
                        .put_text(&access, &key, "text/plain", text.to_owned().into());
                put.await.unwrap();
            }
        }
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
            self.clock.advance(tuning::TICK);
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
