//! Sites over the fakes, for tests with a paused runtime. Time passes only while all tasks wait.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use cairn_data::hashing::Hashing;
use cairn_data::memory::RequestMemory;
use cairn_fakes::keyspace::cluster::ClusterKey;
use cairn_fakes::{FakeDisks, FakeMetadata, HandClock};
use cairn_identity::Origin;
use cairn_model::Coding;
use cairn_objects::digest::EtagKind;
use cairn_objects::settings::ImportSource;
use cairn_objects::{BucketName, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_rpc::quic::NodeKey;
use cairn_rpc::sites::{SiteAddress, SiteNetwork, SiteServer, Unreachable};
use cairn_service::access::Request;
use cairn_service::buckets::CreateBucket;
use cairn_service::listings::ListObjects;
use cairn_service::objects::{DeleteObject, FoundFor, ReadObject, Version};
use cairn_service::old_store::{Fetched, OldPage, OldStore};
use cairn_service::{BucketAccess, Parts, Service};
use cairn_telemetry::Registry;
use cairn_wire::frame::FrameType;
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_world::lock;
use cairn_world::sim::SimEntropy;
use futures_util::TryStreamExt as _;
use prost::Message as _;
use tokio::task::JoinSet;

use crate::{Exchange, Joining, NewSite, OptionsChange, PeerReport, Report};

const TICK: Duration = Duration::from_millis(250);

/// Lets the sites work.
pub(crate) async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// Returns a body that needs a chunk.
pub(crate) fn long_body() -> Bytes {
    vec![7; 200_000].into()
}

/// What the network does with calls.
#[derive(Clone, Copy, Default)]
pub(crate) enum NetworkState {
    #[default]
    Up,
    Cut,
    /// Rows travel, but chunks are refused as if they were gone.
    WithoutChunks,
}

#[derive(Default)]
pub(crate) struct FakeNetwork {
    servers: Mutex<BTreeMap<[u8; 32], Arc<dyn SiteServer>>>,
    state: Mutex<NetworkState>,
}

impl FakeNetwork {
    pub(crate) fn set(&self, state: NetworkState) {
        *lock(&self.state) = state;
    }
}

impl std::fmt::Debug for FakeNetwork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FakeNetwork")
    }
}

#[async_trait]
impl SiteNetwork for FakeNetwork {
    async fn call(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        let server = Arc::clone(&lock(&self.servers)[&to.key.0]);
        let call = cairn_wire::sites::Request::decode(request.clone())
            .unwrap()
            .call;
        let response = server.answer(own.public(), request).await;
        let state = *lock(&self.state);
        match state {
            NetworkState::Cut => Err(Unreachable("the line is cut".to_owned())),
            NetworkState::WithoutChunks if matches!(call, Some(Call::Piece(_))) => {
                let outcome = Some(Outcome::Refusal("no such chunk".to_owned()));
                let refusal = cairn_wire::sites::Response { outcome };
                Ok((response.kind, refusal.encode_to_vec().into()))
            }
            NetworkState::Up | NetworkState::WithoutChunks => Ok((response.kind, response.payload)),
        }
    }

    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable {
        lock(&self.servers).insert(own.public().0, server);
        std::future::pending().await
    }
}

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

fn new_metadata() -> FakeMetadata {
    FakeMetadata::new(Coding::new(1, 0).unwrap(), 1)
}

/// A cluster with one gateway.
pub(crate) struct TestSite {
    pub(crate) exchange: Arc<Exchange>,
    pub(crate) metadata: Arc<FakeMetadata>,
    _tasks: JoinSet<()>,
}

/// The sites `east` and `west`, with one bucket.
pub(crate) struct TwoSites {
    pub(crate) east: TestSite,
    pub(crate) west: TestSite,
    pub(crate) network: Arc<FakeNetwork>,
}

impl TwoSites {
    /// Makes `east` a site. `west` has not joined yet.
    pub(crate) async fn apart() -> Self {
        let network = Arc::new(FakeNetwork::default());
        let east = TestSite::start(1, &network);
        let west = TestSite::start(2, &network);
        pass(1).await;
        let site = NewSite {
            name: Some("east".to_owned()),
            addresses: vec!["east.example:1".to_owned()],
        };
        east.exchange.token(site).await.unwrap();
        let create = CreateBucket {
            name: &bucket_name(),
            location: None,
            signed_region: None,
            object_ownership: None,
            acl: None,
            tags: None,
            object_lock: false,
        };
        let root = east.root().await;
        east.exchange
            .service
            .create_bucket(&root, create)
            .await
            .unwrap();
        Self {
            east,
            west,
            network,
        }
    }

    pub(crate) async fn join(&self) {
        let joining = Joining {
            token: self.east.exchange.token(NewSite::default()).await.unwrap(),
            name: "west".to_owned(),
            addresses: vec!["west.example:1".to_owned()],
        };
        self.west.exchange.join(joining).await.unwrap();
        pass(10).await;
    }

    pub(crate) async fn joined() -> Self {
        let sites = Self::apart().await;
        sites.join().await;
        sites
    }
}

fn bucket_name() -> BucketName {
    BucketName::parse("bucket").unwrap()
}

fn key(name: &str) -> ObjectKey {
    ObjectKey::parse(name.to_owned()).unwrap()
}

impl TestSite {
    fn start(number: u8, network: &Arc<FakeNetwork>) -> Self {
        let metadata = Arc::new(new_metadata());
        metadata.change_row(&ClusterKey, |row| {
            row.cluster = vec![number; 16].into();
            row.site = number.into();
        });
        let clock = Arc::new(HandClock::new());
        let parts = Parts {
            region: "us-east-1".to_owned(),
            name: "gateway".to_owned(),
            etags: EtagKind::Md5,
            clock: clock.clone(),
            entropy: Arc::new(SimEntropy::new(number.into())),
            metadata: metadata.clone(),
            disks: FakeDisks::new(&clock).routes(1),
            old_store: Arc::new(NoOldStore),
            memory: RequestMemory::default(),
            hashing: Hashing::start(0),
            encrypts: false,
            vault: None,
        };
        let registry = Registry::default();
        let service = Arc::new(Service::new(parts, &registry));
        let exchange = Arc::new(Exchange::new(Arc::clone(&service), "gateway".to_owned()));
        exchange.connect(network.clone());
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { service.sessions.keep().await });
        let running = Arc::clone(&exchange);
        tasks.spawn(async move { running.keep(&registry).await });
        let dated = Arc::clone(&metadata);
        tasks.spawn(async move {
            loop {
                tokio::time::sleep(TICK).await;
                clock.advance(TICK);
                dated.advance(TICK);
            }
        });
        Self {
            exchange,
            metadata,
            _tasks: tasks,
        }
    }

    /// Returns a copy of the metadata.
    pub(crate) fn snapshot(&self) -> FakeMetadata {
        let copy = new_metadata();
        copy.copy_rows_from(&self.metadata);
        copy
    }

    async fn root(&self) -> Origin {
        let user = self.exchange.service.identities.read_user("rootkey").await;
        Origin {
            user: user.unwrap().unwrap(),
            conditions: Arc::new(cairn_policy::Unknown),
        }
    }

    pub(crate) async fn access(&self) -> BucketAccess {
        let request = Request {
            origin: &self.root().await,
            actions: &["s3:PutObject"],
            bucket: &bucket_name(),
            key: Some(&key("key")),
            expected_owner: None,
        };
        self.exchange.service.authorize(&request).await.unwrap()
    }

    pub(crate) async fn put(&self, name: &str, body: impl Into<Bytes>) -> VersionId {
        let service = &self.exchange.service;
        let access = self.access().await;
        let written = service.put_text(&access, &key(name), "", body.into()).await;
        written.unwrap().version_id.unwrap()
    }

    pub(crate) async fn get(&self, name: &str) -> Option<Bytes> {
        let service = &self.exchange.service;
        let key = key(name);
        let request = Request {
            origin: &self.root().await,
            actions: &["s3:GetObject"],
            bucket: &bucket_name(),
            key: Some(&key),
            expected_owner: None,
        };
        let found = service.find_object(&request, Version::Newest, FoundFor::Bytes);
        let (access, found) = found.await.ok()?;
        let read = service.get_object(&access, &key, found, ReadObject::default());
        let (_, body) = read.await.ok()?;
        let pieces: Vec<Bytes> = body.unwrap().try_collect().await.unwrap();
        Some(pieces.concat().into())
    }

    pub(crate) async fn delete(&self, name: &str, version: VersionId) {
        let version = version.to_string();
        let object = DeleteObject {
            key: &key(name),
            version_id: Some(&version),
            conditions: &Default::default(),
            bypass_governance: false,
        };
        let access = self.access().await;
        self.exchange
            .service
            .delete_object(&access, object)
            .await
            .unwrap();
    }

    pub(crate) async fn set_options(&self, change: serde_json::Value) {
        let change: OptionsChange = serde_json::from_value(change).unwrap();
        let access = self.access().await;
        self.exchange
            .options(access.bucket(), Some(change))
            .await
            .unwrap();
    }

    pub(crate) async fn report(&self) -> Report {
        self.exchange.report().await.unwrap()
    }

    /// Returns what this site says about the other one.
    pub(crate) async fn peer(&self) -> PeerReport {
        self.report().await.peers.remove(0)
    }
}
