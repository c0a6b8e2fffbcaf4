//! A service over the fakes, for the tests of the service and of the features above it.

#![allow(clippy::unwrap_used, reason = "an unexpected error must end the test")]

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::hashing::Hashing;
use cairn_data::memory::RequestMemory;
use cairn_fakes::{FakeDisks, FakeMetadata, HandClock};
use cairn_identity::Origin;
use cairn_model::Coding;
use cairn_objects::conditions::DeleteConditions;
use cairn_objects::digest::EtagKind;
use cairn_objects::results::PutOutput;
use cairn_objects::settings::ImportSource;
use cairn_objects::{AnnotationName, BucketName, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_rpc::MetadataService;
use cairn_telemetry::Registry;
use cairn_wire::metadata::Versioning;
use cairn_world::sim::SimEntropy;
use futures_util::TryStreamExt as _;
use tokio::task::JoinSet;

use cairn_service::access::{BucketAction, BucketRequest};
use cairn_service::acls::ObjectRequest;
use cairn_service::buckets::CreateBucket;
use cairn_service::listings::ListObjects;
use cairn_service::objects::{DeleteObject, FoundFor, ReadObject, Version};
use cairn_service::old_store::{Fetched, OldPage, OldStore};
use cairn_service::{BucketPermit, Parts, Service};

/// The access key of the operator.
pub const ROOT_KEY: &str = "rootkey";
/// The steps in which [`TestGateway::let_time_run`] advances the clocks.
const TICK: Duration = Duration::from_millis(250);

/// No bucket is being imported.
#[derive(Debug)]
struct NoOldStore;

#[boxed]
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

/// Returns the metadata of a new cluster with one disk.
pub fn new_metadata() -> FakeMetadata {
    FakeMetadata::new(Coding::new(1, 0).unwrap(), 1)
}

/// Parses the key of an object.
pub fn key(key: &str) -> ObjectKey {
    ObjectKey::parse(key.to_owned()).unwrap()
}

/// Returns the input for a bucket without settings.
pub fn plain_bucket(name: &BucketName) -> CreateBucket<'_> {
    CreateBucket {
        name,
        location: None,
        signed_region: None,
        object_ownership: None,
        acl: None,
        tags: None,
        object_lock: false,
    }
}

/// Returns a request of the user with this access key.
pub async fn origin_of(service: &Service, access_key: &str) -> Origin {
    let user = service.identities.read_user(access_key).await.unwrap();
    Origin {
        user: user.unwrap(),
        conditions: Arc::new(cairn_policy::Unknown),
    }
}

/// A cluster with one gateway. Its functions act as the operator, and panic if they are refused.
#[derive(Debug)]
pub struct TestGateway {
    /// The service under test.
    pub service: Arc<Service>,
    /// Its metadata.
    pub metadata: Arc<FakeMetadata>,
    /// Its disks.
    pub disks: FakeDisks,
    /// Its clock.
    pub clock: Arc<HandClock>,
}

impl Default for TestGateway {
    fn default() -> Self {
        Self::new()
    }
}

impl TestGateway {
    /// Creates an empty cluster.
    pub fn new() -> Self {
        Self::over(new_metadata(), 1)
    }

    /// Creates a gateway for prepared metadata. Gateways with different seeds draw different random numbers.
    pub fn over(metadata: FakeMetadata, seed: u64) -> Self {
        let metadata = Arc::new(metadata);
        let clock = Arc::new(HandClock::new());
        let disks = FakeDisks::new(&clock);
        Self::start(metadata.clone(), metadata, disks, clock, seed)
    }

    /// Starts another gateway of this cluster, as after a restart. It reaches the metadata through `route`.
    #[must_use]
    pub fn successor(&self, route: Arc<dyn MetadataService>, seed: u64) -> Self {
        let (metadata, clock) = (Arc::clone(&self.metadata), Arc::clone(&self.clock));
        Self::start(route, metadata, self.disks.clone(), clock, seed)
    }

    fn start(
        route: Arc<dyn MetadataService>,
        metadata: Arc<FakeMetadata>,
        disks: FakeDisks,
        clock: Arc<HandClock>,
        seed: u64,
    ) -> Self {
        let disk_count = u8::try_from(metadata.cluster().disks.len()).unwrap();
        let parts = Parts {
            region: "us-east-1".to_owned(),
            name: "gateway".to_owned(),
            etags: EtagKind::Md5,
            clock: clock.clone(),
            entropy: Arc::new(SimEntropy::new(seed)),
            metadata: route,
            disks: disks.routes(disk_count),
            old_store: Arc::new(NoOldStore),
            memory: RequestMemory::default(),
            // A paused runtime would let time pass while it waits for a thread.
            hashing: Hashing::default(),
            encrypts: None,
            vault: None,
        };
        Self {
            service: Arc::new(Service::new(parts, &Registry::default())),
            metadata,
            clock,
            disks,
        }
    }

    /// Lets the clocks follow that of a paused runtime, and renews the sessions, until the tasks are dropped.
    pub fn let_time_run(&self) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        let service = Arc::clone(&self.service);
        tasks.spawn(async move { service.sessions.keep(&service.tasks).await });
        let clock = Arc::clone(&self.clock);
        let metadata = Arc::clone(&self.metadata);
        tasks.spawn(async move {
            loop {
                tokio::time::sleep(TICK).await;
                clock.advance(TICK);
                metadata.advance(TICK);
            }
        });
        tasks
    }

    /// Returns a request of the operator.
    pub async fn root(&self) -> Origin {
        origin_of(&self.service, ROOT_KEY).await
    }

    /// Creates a bucket without settings.
    pub async fn create_bucket(&self, name: &str) {
        let name = BucketName::parse(name).unwrap();
        let root = self.root().await;
        let created = self.service.create_bucket(&root, plain_bucket(&name));
        created.await.unwrap();
    }

    /// Creates a bucket that keeps versions.
    pub async fn create_versioned_bucket(&self, name: &str) {
        self.create_bucket(name).await;
        let access = self.access(name).await;
        let enabled = self.service.put_versioning(&access, Versioning::Enabled);
        enabled.await.unwrap();
    }

    /// Returns the access of the operator to a bucket.
    pub async fn access(&self, bucket: &str) -> BucketPermit {
        self.access_as(&self.root().await, bucket).await
    }

    /// Returns the access of a user to a bucket.
    pub async fn access_as(&self, origin: &Origin, bucket: &str) -> BucketPermit {
        let bucket = BucketName::parse(bucket).unwrap();
        let request = BucketRequest::new(origin, &bucket);
        let allowed = self.service.authorize(&request, BucketAction::ListBucket);
        allowed.await.unwrap()
    }

    /// Writes an object.
    pub async fn put(&self, bucket: &str, name: &str, body: impl Into<Bytes>) -> PutOutput {
        let access = self.access(bucket).await;
        let key = key(name);
        let written = self
            .service
            .put_text(&access, &key, "text/plain", body.into());
        written.await.unwrap()
    }

    /// Attaches an annotation to the current version of an object.
    pub async fn annotate(&self, bucket: &str, name: &str, annotation: &str, text: Bytes) {
        let access = self.access(bucket).await;
        let object = ObjectRequest {
            key: &key(name),
            version_id: None,
        };
        let annotation = AnnotationName::parse(annotation).unwrap();
        let service = &self.service;
        let body = service.memory_body(text);
        let written = service.put_annotation(&access, object, None, &annotation, body);
        written.await.unwrap();
    }

    /// Reads an object, if the bucket has it.
    pub async fn get(&self, bucket: &str, name: &str) -> Option<Bytes> {
        let key = key(name);
        let (root, bucket) = (self.root().await, BucketName::parse(bucket).unwrap());
        let request = BucketRequest::new(&root, &bucket);
        let service = &self.service;
        let found = service.find_object(&request, &key, Version::Newest, FoundFor::Bytes);
        let (access, found) = found.await.ok()?;
        let read = service.get_object(&access, &key, found, ReadObject::default());
        let (_, body) = read.await.ok()?;
        let pieces: Vec<Bytes> = body.unwrap().try_collect().await.unwrap();
        Some(pieces.concat().into())
    }

    /// Deletes an object, or one of its versions.
    pub async fn delete(&self, bucket: &str, name: &str, version: Option<VersionId>) {
        let version = version.map(|version| version.to_string());
        let object = DeleteObject {
            key: &key(name),
            version_id: version.as_deref(),
            conditions: &DeleteConditions::default(),
            bypass_governance: false,
        };
        let access = self.access(bucket).await;
        self.service.delete_object(&access, object).await.unwrap();
    }
}
