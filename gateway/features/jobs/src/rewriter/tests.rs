//! The jobs that rewrite chunks, over the fakes and in simulated time.

use std::sync::Arc;
use std::time::Duration;

use cairn_fakes::FakeMetadata;
use cairn_model::Coding;
use cairn_objects::conditions::{ReadConditions, WriteConditions};
use cairn_objects::{BucketName, CopySource, ObjectLock};
use cairn_service::copies::{CopyFrom, CopyObject};
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_service_testing::{TestGateway, key};
use cairn_telemetry::Registry;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::{CompressionControl, Jobs};

const BUCKET: &str = "logs";
const KEYS: [&str; 4] = ["a", "b", "c", "d"];
const RATE: u64 = 100_000;

/// Returns 400 kB of hexadecimal digits, which compress to a little more than half.
fn text(key: &str) -> String {
    let digest = |line| cairn_digest::Md5::of(format!("{key}{line}").as_bytes());
    (0..12_500).map(|line| hex::encode(digest(line))).collect()
}

/// A store with the coding 2+1, the class `STANDARD_IA` with 1+2, and an object of one chunk for each of [`KEYS`].
struct Store {
    gateway: TestGateway,
    jobs: Arc<Jobs>,
    tasks: JoinSet<()>,
}

impl Store {
    async fn new() -> Self {
        let store = Self::with_one_coding().await;
        let cluster = store.gateway.service.cluster();
        let safe = cluster.set_class_coding("STANDARD_IA", Coding::new(1, 2).ok());
        safe.await.unwrap();
        // The search would also find the versions that change their class later.
        let metadata = &store.gateway.metadata;
        metadata.run(Command::AssignClasses(wire::AssignClasses {
            searched: Some(metadata.cluster().coding_changes),
            ..Default::default()
        }));
        store
    }

    async fn with_one_coding() -> Self {
        let gateway = TestGateway::over(FakeMetadata::new(Coding::new(2, 1).unwrap(), 3), 1);
        let tasks = gateway.let_time_run();
        gateway.create_bucket(BUCKET).await;
        for key in KEYS {
            gateway.put(BUCKET, key, text(key)).await;
        }
        let jobs = Jobs::new(
            Arc::clone(&gateway.service),
            crate::kinds(&[]),
            &Registry::default(),
        );
        Self {
            gateway,
            jobs: Arc::new(jobs),
            tasks,
        }
    }

    /// Gives `STANDARD_IA` the coding 1+2 without a plan, which the fake cannot make.
    fn give_first_coding(&self) {
        let class = wire::StorageClass {
            name: "STANDARD_IA".to_owned(),
            coding: Coding::new(1, 2).ok().map(Into::into),
            ..Default::default()
        };
        let command = wire::PutStorageClass {
            storage_class: Some(class),
            origin: None,
        };
        self.gateway.metadata.run(Command::PutStorageClass(command));
    }

    fn limit_rate(&self, rate: u64) {
        let settings = wire::PutRepairSettings {
            rate: Some(rate),
            ..Default::default()
        };
        self.gateway
            .metadata
            .run(Command::PutRepairSettings(settings));
    }

    async fn turn_compression_on(&self) {
        let bucket = BucketName::parse(BUCKET).unwrap();
        let control = CompressionControl(&self.jobs);
        control.set_compression(&bucket, true).await.unwrap();
    }

    async fn change_class(&self, name: &str) {
        let source = CopySource {
            bucket: BucketName::parse(BUCKET).unwrap(),
            key: key(name),
            version_id: None,
        };
        let copy = CopyObject {
            from: CopyFrom {
                object: &source,
                conditions: &ReadConditions::default(),
                expected_owner: None,
                customer_key: None,
            },
            key: &source.key,
            any_length: false,
            directives: Default::default(),
            headers: None,
            redirect: None,
            tags: None,
            annotations: false,
            lock: ObjectLock::default(),
            storage_class: Some("STANDARD_IA"),
            checksum: None,
            conditions: &WriteConditions::default(),
            acl: None,
            encryption: None,
        };
        let access = self.gateway.access(BUCKET).await;
        let copied = self.gateway.service.copy_object(&access, copy, &|| ());
        copied.await.unwrap();
    }

    /// Stores a job as another gateway has left it.
    fn leave_job(&self, name: &str, cursor: &Value) {
        self.gateway
            .metadata
            .run(Command::SubmitJob(wire::SubmitJob {
                name: name.to_owned(),
                kind: name.to_owned(),
                progress: json!({ "cursor": cursor }).to_string().into(),
                ..Default::default()
            }));
    }

    /// Leaves the compression in a pass that has completed `b`, with the documents of release 0.2.0.
    async fn leave_compression(&self, position: &str) {
        let service = &self.gateway.service;
        let id = self.gateway.access(BUCKET).await.bucket().id;
        let mut scan = VersionScan::new(id, ScanStart::First);
        let page = scan.next_page(service, 2).await.unwrap();
        let begun = json!({ "version": "", "offset": 0 });
        let state = json!({
            "id": id, "name": BUCKET, "covers": position,
            "pass": { "key": "62", "version": hex::encode(page.next_version), "begun": begun },
            "done": { "bytes_before": 0, "bytes_after": 0, "unreadable_chunks": 0 },
        });
        let name = format!("compression/{id:016x}");
        let mut row = service.documents.read_or_default(&name).await.unwrap();
        service.documents.replace(&mut row, state).await.unwrap();
        let cursor = json!({ "since": position, "after": position, "begun": begun, "steps": 7 });
        self.leave_job("compression", &cursor);
    }

    fn start(&mut self) {
        let jobs = Arc::clone(&self.jobs);
        self.tasks.spawn(async move { jobs.keep().await });
    }

    fn compressed(&self) -> Vec<wire::Chunk> {
        let mut chunks = self.gateway.metadata.chunks();
        chunks.retain(|chunk| !chunk.frame_ends.is_empty());
        chunks
    }

    fn safe(&self) -> Vec<wire::Chunk> {
        let mut chunks = self.gateway.metadata.chunks();
        chunks.retain(|chunk| chunk.coding.unwrap().read() == Coding::new(1, 2).ok());
        chunks
    }

    async fn assert_intact(&self) {
        for key in KEYS {
            assert!(self.gateway.get(BUCKET, key).await.unwrap() == text(key));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn transitions_obey_the_rate() {
    let mut store = Store::new().await;
    store.limit_rate(RATE);
    for key in KEYS {
        store.change_class(key).await;
    }
    store.start();
    // A chunk has 1.2 MB of shards, which take 24 s at half the rate.
    sleep(Duration::from_secs(20)).await;
    for written in 1..=KEYS.len() {
        assert_eq!(store.safe().len(), written);
        sleep(Duration::from_secs(24)).await;
    }
    store.assert_intact().await;
}

#[tokio::test(start_paused = true)]
async fn existing_objects_get_the_first_coding_of_their_class() {
    let mut store = Store::with_one_coding().await;
    // The search has to go through an earlier bucket, and through several pages.
    store.gateway.create_bucket("first").await;
    for number in 0..70 {
        store.gateway.put(BUCKET, &format!("a{number}"), "x").await;
    }
    for key in ["a", "d"] {
        store.change_class(key).await;
    }
    store.start();
    sleep(Duration::from_secs(5)).await;
    store.give_first_coding();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(store.safe().len(), 2);
    store.assert_intact().await;
}

#[tokio::test(start_paused = true)]
async fn versions_that_only_a_snapshot_shows_get_the_first_coding_of_their_class() {
    let mut store = Store::with_one_coding().await;
    for key in ["a", "d"] {
        store.change_class(key).await;
    }
    let gateway = &store.gateway;
    let bucket = gateway.access(BUCKET).await.bucket().id;
    gateway
        .metadata
        .run(Command::PutVersioning(wire::PutVersioning {
            bucket,
            versioning: wire::Versioning::Enabled.into(),
            ..Default::default()
        }));
    let snapshot = wire::CreateBucketSnapshot {
        bucket,
        name: "monday".to_owned(),
        ..Default::default()
    };
    gateway
        .metadata
        .run(Command::CreateBucketSnapshot(snapshot));
    gateway.delete(BUCKET, "a", None).await;
    gateway.put(BUCKET, "d", "newer").await;
    store.give_first_coding();
    store.start();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(store.safe().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_chunk_that_a_weaker_class_has_replaced_gets_its_coding_back() {
    let mut store = Store::new().await;
    store.change_class("a").await;
    store.start();
    sleep(Duration::from_secs(30)).await;
    let [safe] = store.safe().try_into().unwrap();
    let damage = wire::MarkSuspect {
        domain: safe.domain,
        sha256: safe.sha256,
        incarnation: safe.incarnation,
        ..Default::default()
    };
    store.gateway.metadata.run(Command::MarkSuspect(damage));
    store.gateway.put(BUCKET, "weak", text("a")).await;
    assert!(store.safe().is_empty());
    sleep(Duration::from_secs(90)).await;
    assert_eq!(store.safe().len(), 1);
    store.assert_intact().await;
}

#[tokio::test(start_paused = true)]
async fn a_lifted_limit_ends_the_wait() {
    let mut store = Store::new().await;
    store.limit_rate(RATE);
    for key in KEYS {
        store.change_class(key).await;
    }
    store.start();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(store.safe().len(), 1);
    store.limit_rate(0);
    sleep(Duration::from_secs(5)).await;
    assert_eq!(store.safe().len(), KEYS.len());
}

#[tokio::test(start_paused = true)]
async fn compression_obeys_the_rate() {
    let mut store = Store::new().await;
    store.limit_rate(RATE);
    store.turn_compression_on().await;
    store.start();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(
        store.compressed().len(),
        KEYS.len(),
        "short versions form one batch"
    );
    // About 1.3 MB of shards are earned after 26 s. Until then, the pass over another bucket waits.
    store.gateway.create_bucket("more").await;
    store.gateway.put("more", "e", text("e")).await;
    let more = BucketName::parse("more").unwrap();
    let control = CompressionControl(&store.jobs);
    control.set_compression(&more, true).await.unwrap();
    sleep(Duration::from_secs(17)).await;
    assert_eq!(store.compressed().len(), KEYS.len());
    sleep(Duration::from_secs(15)).await;
    assert_eq!(store.compressed().len(), KEYS.len() + 1);
    store.assert_intact().await;
}

#[tokio::test(start_paused = true)]
async fn a_transition_continues_at_the_cursor_of_an_older_release() {
    let mut store = Store::new().await;
    store.change_class("a").await;
    store.change_class("b").await;
    let metadata = &store.gateway.service.path.metadata;
    let waiting = metadata.recodings(wire::ListRecodings { limit: 1 }).await;
    let version = hex::encode(&waiting.unwrap().recodings[0].version);
    store.leave_job(
        "recoding",
        &json!({ "version": version, "offset": 400_000 }),
    );
    store.start();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(
        store.safe().len(),
        1,
        "the cursor is behind the first chunk"
    );
}

#[tokio::test(start_paused = true)]
async fn compression_continues_at_the_cursor_of_an_older_release() {
    let mut store = Store::new().await;
    let end = store.gateway.service.end_of_changes().await.unwrap();
    store.leave_compression(&hex::encode(end)).await;
    store.start();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(
        store.compressed().len(),
        2,
        "only `c` and `d` follow the cursor"
    );
    store.assert_intact().await;
}

#[tokio::test(start_paused = true)]
async fn compression_repeats_its_pass_after_a_gap_in_the_log() {
    let mut store = Store::new().await;
    store.leave_compression("000100000000000000010007").await;
    store.start();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(store.compressed().len(), KEYS.len());
    store.assert_intact().await;
}
