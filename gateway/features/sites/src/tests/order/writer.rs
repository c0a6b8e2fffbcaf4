//! The requests of clients.

use bytes::Bytes;
use cairn_fakes::{all_versions, current_objects};
use cairn_objects::conditions::ReadConditions;
use cairn_objects::settings::Tag;
use cairn_objects::{AnnotationName, ObjectTags, VersionId};
use cairn_service::acls::ObjectRequest;
use cairn_service::commits::{CommitAction, CommitOperation, CommitSource};
use cairn_service_testing::key;
use cairn_world::Clock as _;
use cairn_world::sim::{SeededRng, seeded_bytes};

use super::observer::Observer;
use super::site::Site;

/// Objects of up to 4 KiB travel with their rows.
const LENGTHS: [usize; 7] = [0, 100, 100, 5_000, 5_000, 20_000, 100_000];
const KEYS: u64 = 6;
/// One entry merges all commits of a burst but the last.
const BURST_COMMITS: u64 = 5;
const BURST_COMMIT_KEYS: u64 = 65;

/// Writes to one bucket at one site, and records each change.
pub(super) struct Writer<'a> {
    pub(super) site: &'a Site,
    pub(super) bucket: &'static str,
    pub(super) observer: &'a Observer,
    pub(super) random: &'a mut SeededRng,
    pub(super) events: &'a mut Vec<String>,
}

fn operation(name: &str, action: CommitAction) -> CommitOperation {
    CommitOperation {
        key: key(name),
        conditions: ReadConditions::default(),
        action,
    }
}

fn small_put(number: u64) -> CommitAction {
    CommitAction::Put {
        bytes: number.to_string().into(),
        headers: Box::default(),
    }
}

impl Writer<'_> {
    fn named(&self, name: &str) -> String {
        format!("{}/{name}", self.site.place)
    }

    fn any_key(&mut self) -> String {
        let number = self.random.below(KEYS);
        self.named(&format!("key-{number}"))
    }

    fn keys_with(&self, prefix: &str) -> Vec<String> {
        let view = self.site.gateway.metadata.view();
        let objects = current_objects(view.as_ref(), self.bucket, prefix);
        objects.into_iter().map(|(name, _)| name).collect()
    }

    fn existing_key(&mut self) -> Option<String> {
        let all = self.keys_with(&self.named("key-"));
        self.random.pick(&all).cloned()
    }

    fn record(&mut self, request: &str, prefixes: &[String]) {
        let (place, bucket) = (self.site.place, self.bucket);
        let now_ms = self.site.gateway.clock.wall();
        self.observer
            .record(place, bucket, request, prefixes, now_ms);
        self.events
            .push(format!("{now_ms} {bucket}: {request} {prefixes:?}"));
    }

    /// Sends a random request.
    pub(super) async fn act(&mut self) {
        let length = *self.random.pick(&LENGTHS).unwrap();
        let name = self.any_key();
        match (self.random.below(20), self.existing_key()) {
            (0..3, _) => self.overwrite_busy_key(20_000).await,
            (3..5, _) => self.commit_set(0, 3).await,
            (5, _) => self.delete_version().await,
            (6..8, Some(existing)) => {
                self.site.gateway.delete(self.bucket, &existing, None).await;
                self.record("delete", &[existing]);
            }
            (8..11, Some(existing)) if existing != name => self.rename(existing, name).await,
            (11..13, Some(existing)) => self.annotate(existing).await,
            (13, Some(existing)) => self.tag(existing).await,
            _ => self.put(name, length).await,
        }
    }

    pub(super) async fn put(&mut self, name: String, length: usize) {
        // Some objects share their chunks.
        let is_common = self.random.chance(1, 8);
        let seed = if is_common { 0 } else { self.random.next_u64() };
        let body = seeded_bytes(seed, length);
        self.site.gateway.put(self.bucket, &name, body).await;
        self.record(&format!("put {length}"), &[name]);
    }

    pub(super) async fn overwrite_busy_key(&mut self, length: usize) {
        let name = self.named("busy");
        let body = seeded_bytes(self.random.next_u64(), length);
        self.site.gateway.put(self.bucket, &name, body).await;
        self.record(&format!("put {length}"), &[name]);
    }

    /// Makes many changes at once. The key that is written before and after them shows whether only a part has arrived.
    pub(super) async fn burst(&mut self) {
        let name = self.named("around");
        let before = self.site.gateway.put(self.bucket, &name, "before").await;
        self.record("put", std::slice::from_ref(&name));
        for number in 1..=BURST_COMMITS {
            self.commit_set(number, BURST_COMMIT_KEYS).await;
        }
        let gateway = &self.site.gateway;
        gateway.delete(self.bucket, &name, before.version_id).await;
        self.record("delete version", std::slice::from_ref(&name));
        let length = *self.random.pick(&LENGTHS).unwrap();
        self.put(name, length).await;
    }

    async fn commit(&self, operations: &[CommitOperation]) {
        let gateway = &self.site.gateway;
        let access = gateway.access(self.bucket).await;
        let committed = gateway.service.commit_operations(&access, operations, None);
        committed.await.unwrap();
    }

    async fn commit_set(&mut self, number: u64, size: u64) {
        let set = self.named(&format!("set-{number}-of-{size}/"));
        let exists = !self.keys_with(&set).is_empty();
        let action = if exists && self.random.chance(1, 3) {
            CommitAction::Delete
        } else {
            small_put(self.random.next_u64())
        };
        let operations: Vec<CommitOperation> = (0..size)
            .map(|index| operation(&format!("{set}{index}"), action.clone()))
            .collect();
        self.commit(&operations).await;
        self.record("commit", &[set]);
    }

    /// Renames an object, and sometimes writes an index in the same commit.
    async fn rename(&mut self, from: String, to: String) {
        let source = CommitSource::new(key(&from));
        let mut operations = vec![operation(&to, CommitAction::Rename(source))];
        let index = self.named("index");
        if self.random.chance(1, 2) {
            operations.push(operation(&index, small_put(self.random.next_u64())));
        }
        self.commit(&operations).await;
        self.record("rename", &[from, to, index]);
    }

    async fn delete_version(&mut self) {
        let gateway = &self.site.gateway;
        let prefix = self.named("key-");
        let all = all_versions(gateway.metadata.view().as_ref(), self.bucket, &prefix);
        if let Some((name, row)) = self.random.pick(&all) {
            let version = VersionId::of_row(row.versioned, &row.version);
            gateway.delete(self.bucket, name, Some(version)).await;
            self.record("delete version", std::slice::from_ref(name));
        }
    }

    async fn annotate(&mut self, name: String) {
        let gateway = &self.site.gateway;
        let annotation = format!("note-{}", self.random.below(2));
        let length = *self.random.pick(&[0, 10, 3_000]).unwrap();
        if length > 0 {
            let text = Bytes::from(hex::encode(seeded_bytes(self.random.next_u64(), length)));
            gateway
                .annotate(self.bucket, &name, &annotation, text)
                .await;
        } else {
            let access = gateway.access(self.bucket).await;
            let object = ObjectRequest {
                key: &key(&name),
                version_id: None,
            };
            let annotation = AnnotationName::parse(&annotation).unwrap();
            let service = &gateway.service;
            let deleted = service.delete_annotation(&access, object, None, &annotation);
            deleted.await.unwrap();
        }
        self.record(&format!("annotate {annotation} {}", 2 * length), &[name]);
    }

    async fn tag(&mut self, name: String) {
        let gateway = &self.site.gateway;
        let tags = ObjectTags::stored(vec![Tag {
            key: "number".to_owned(),
            value: self.random.below(1_000_000).to_string(),
        }]);
        let access = gateway.access(self.bucket).await;
        let object = ObjectRequest {
            key: &key(&name),
            version_id: None,
        };
        let tagged = gateway.service.put_object_tags(&access, object, &tags);
        tagged.await.unwrap();
        self.record("tag", &[name]);
    }
}
