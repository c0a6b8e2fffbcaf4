//! Sites over the fakes, for tests with a paused runtime. Time passes only while all tasks wait.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_api::sites::{Joining, NewSite, OptionsChange, PeerReport, Report};
use cairn_boxed::boxed;
use cairn_fakes::FakeMetadata;
use cairn_fakes::keyspace::cluster::ClusterKey;
use cairn_identity::Credentials;
use cairn_objects::VersionId;
use cairn_rpc::quic::{NodeKey, PublicKey};
use cairn_rpc::sites::{
    SiteAddress, SiteCaller, SiteConnection, SiteNetwork, SiteServer, Unreachable,
};
use cairn_service::BucketAccess;
use cairn_service_testing::{ROOT_KEY, TestGateway, new_metadata, origin_of};
use cairn_telemetry::Registry;
use cairn_wire::frame::FrameType;
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_world::lock;
use prost::Message as _;
use tokio::task::JoinSet;

use crate::Exchange;

const BUCKET: &str = "bucket";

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
    /// `east` gets the changes of `west`, but not the other way round.
    EastUnreachable,
    /// Rows travel, but chunks are refused as if they were gone.
    WithoutChunks,
}

#[derive(Default)]
pub(crate) struct FakeNetwork {
    servers: Mutex<BTreeMap<[u8; 32], Arc<dyn SiteServer>>>,
    state: Mutex<NetworkState>,
    /// The sites that a caller reaches without knowing their keys.
    by_address: Mutex<BTreeMap<&'static str, Arc<dyn SiteServer>>>,
    /// The sites that state no level in their requests and welcomes, like 0.5.0 and older.
    pub(crate) released: Mutex<BTreeSet<PublicKey>>,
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

/// These sites have addresses, and are not called back.
#[derive(Debug)]
struct OneWay;

#[boxed]
impl SiteConnection for OneWay {
    async fn call(&self, _: Bytes) -> Result<(FrameType, Bytes), Unreachable> {
        Err(Unreachable("the connection is closed".to_owned()))
    }

    fn is_open(&self) -> bool {
        false
    }
}

/// A connection to whichever site has an address.
struct ToAnyKey(SiteCaller, Arc<dyn SiteServer>);

impl std::fmt::Debug for ToAnyKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ToAnyKey")
    }
}

#[boxed]
impl SiteConnection for ToAnyKey {
    async fn call(&self, request: Bytes) -> Result<(FrameType, Bytes), Unreachable> {
        let response = self.1.answer(self.0.clone(), request).await;
        Ok((response.kind, response.payload))
    }

    fn is_open(&self) -> bool {
        true
    }
}

#[boxed]
impl SiteNetwork for FakeNetwork {
    async fn call(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        let server = Arc::clone(&lock(&self.servers)[&to.key.0]);
        let mut request = cairn_wire::sites::Request::decode(request).unwrap();
        if lock(&self.released).contains(&own.public()) {
            request.least_level = 0;
        }
        let caller = SiteCaller {
            key: own.public(),
            connection: Arc::new(OneWay),
        };
        let mut response = server.answer(caller, request.encode_to_vec().into()).await;
        let call = request.call;
        if matches!(call, Some(Call::Join(_))) && lock(&self.released).contains(&to.key) {
            let mut answer = cairn_wire::sites::Response::decode(response.payload).unwrap();
            if let Some(Outcome::Welcome(welcome)) = &mut answer.outcome {
                welcome.least_level = 0;
            }
            response.payload = answer.encode_to_vec().into();
        }
        let state = *lock(&self.state);
        match state {
            NetworkState::Cut => Err(Unreachable("the line is cut".to_owned())),
            NetworkState::EastUnreachable if to.addresses[0].starts_with("east") => {
                Err(Unreachable("the port is closed".to_owned()))
            }
            NetworkState::WithoutChunks if matches!(call, Some(Call::Piece(_))) => {
                let outcome = Some(Outcome::Refusal("no such chunk".to_owned()));
                let refusal = cairn_wire::sites::Response { outcome };
                Ok((response.kind, refusal.encode_to_vec().into()))
            }
            NetworkState::Up | NetworkState::EastUnreachable | NetworkState::WithoutChunks => {
                Ok((response.kind, response.payload))
            }
        }
    }

    async fn dial(
        &self,
        own: &NodeKey,
        address: &str,
        key: Option<PublicKey>,
        _: Arc<dyn SiteServer>,
    ) -> Result<Box<dyn SiteConnection>, Unreachable> {
        let is_up = key.is_none() && matches!(*lock(&self.state), NetworkState::Up);
        let caller = SiteCaller {
            key: own.public(),
            connection: Arc::new(OneWay),
        };
        Ok(match lock(&self.by_address).get(address) {
            Some(server) if is_up => Box::new(ToAnyKey(caller, Arc::clone(server))),
            _ => Box::new(OneWay),
        })
    }

    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable {
        lock(&self.servers).insert(own.public().0, server);
        std::future::pending().await
    }
}

impl Exchange {
    pub(crate) async fn token_of_root(&self, site: NewSite) -> String {
        let credentials = Credentials {
            access_key: ROOT_KEY,
            session_token: None,
        };
        let root = origin_of(&self.service, ROOT_KEY).await;
        let creator = self.service.identities.store_caller(&root, credentials);
        self.token(site, creator.await.unwrap()).await.unwrap()
    }
}

/// A cluster with one gateway.
pub(crate) struct TestSite {
    pub(crate) exchange: Arc<Exchange>,
    pub(crate) metadata: Arc<FakeMetadata>,
    pub(crate) gateway: TestGateway,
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
        for (address, site) in [("east.example:1", &east), ("west.example:1", &west)] {
            lock(&network.by_address).insert(address, site.exchange.server());
        }
        pass(1).await;
        let site = NewSite {
            local: Vec::new(),
            versioning: Some(true),
            name: Some("east".to_owned()),
            addresses: vec!["east.example:1".to_owned()],
            ..NewSite::default()
        };
        east.exchange.token_of_root(site).await;
        east.gateway.create_bucket(BUCKET).await;
        Self {
            east,
            west,
            network,
        }
    }

    pub(crate) async fn join(&self) {
        let joining = Joining {
            token: self.east.exchange.token_of_root(NewSite::default()).await,
            name: "west".to_owned(),
            addresses: vec!["west.example:1".to_owned()],
            ..Joining::default()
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

impl TestSite {
    pub(crate) fn start(number: u8, network: &Arc<FakeNetwork>) -> Self {
        let metadata = new_metadata();
        metadata.change_row(&ClusterKey, |row| {
            row.cluster = vec![number; 16].into();
            row.site = number.into();
        });
        let gateway = TestGateway::over(metadata, number.into());
        let service = Arc::clone(&gateway.service);
        let exchange = Arc::new(Exchange::new(service, "gateway".to_owned()));
        exchange.connect(network.clone());
        let mut tasks = gateway.let_time_run();
        let running = Arc::clone(&exchange);
        tasks.spawn(async move { running.keep(&Registry::default()).await });
        Self {
            exchange,
            metadata: Arc::clone(&gateway.metadata),
            gateway,
            _tasks: tasks,
        }
    }

    /// Returns a copy of the metadata.
    pub(crate) fn snapshot(&self) -> FakeMetadata {
        let copy = new_metadata();
        copy.copy_rows_from(&self.metadata);
        copy
    }

    pub(crate) async fn access(&self) -> BucketAccess {
        self.gateway.access(BUCKET).await.into_access()
    }

    pub(crate) async fn put(&self, name: &str, body: impl Into<Bytes>) -> VersionId {
        let written = self.gateway.put(BUCKET, name, body).await;
        written.version_id.unwrap()
    }

    pub(crate) async fn get(&self, name: &str) -> Option<Bytes> {
        self.gateway.get(BUCKET, name).await
    }

    pub(crate) async fn delete(&self, name: &str, version: VersionId) {
        self.gateway.delete(BUCKET, name, Some(version)).await;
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
