//! The lines between sites. They are slow, lose calls, and can be cut in one direction or in both.
//! A site without an address is reached only on the connections that it has opened.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_rpc::quic::{NodeKey, PublicKey};
use cairn_rpc::sites::{
    SiteAddress, SiteCaller, SiteConnection, SiteNetwork, SiteServer, Unreachable,
};
use cairn_wire::frame::FrameType;
use cairn_world::sim::SeededRng;

use crate::clock::TrueTime;
use crate::process::Process;

/// The time after which a call without a response fails.
const SILENCE: Duration = Duration::from_secs(15);
const BYTES_PER_SECOND: u64 = 1 << 20;
const FEW_ROWS_LEN: usize = 64 << 10;

/// All lines.
#[derive(Clone)]
pub(crate) struct Wan(Arc<Mutex<State>>, TrueTime);

struct State {
    random: SeededRng,
    gateways: BTreeMap<String, Gateway>,
    /// The pairs of a caller and a called site between which no call arrives.
    cut: BTreeSet<(usize, usize)>,
    /// The sites that neither call nor are called.
    isolated: BTreeSet<usize>,
    /// Of a hundred responses, this many are lost.
    lost: u64,
    /// Whether responses with chunks are lost, while those with a few rows arrive.
    loses_chunks: bool,
    /// If this is set, load balancers send all offered connections to the running gateway with this index.
    pinned: Option<usize>,
    /// How often all connections were broken.
    breaks: u64,
}

#[derive(Clone)]
struct Gateway {
    place: usize,
    process: Process,
    key: PublicKey,
    server: Arc<dyn SiteServer>,
}

/// The place of a cluster on the lines.
#[derive(Clone)]
pub(crate) struct Place(pub(crate) Wan, pub(crate) usize);

impl Place {
    pub(crate) fn address(&self, gateway: u64) -> String {
        format!("gateway-{gateway}.place-{}:9200", self.1)
    }

    /// Returns the port of a gateway.
    pub(crate) fn port(&self, process: &Process) -> Arc<dyn SiteNetwork> {
        Arc::new(Port(self.clone(), process.clone()))
    }
}

impl Wan {
    pub(crate) fn new(seed: u64, time: TrueTime) -> Self {
        let state = State {
            random: SeededRng::new(seed),
            gateways: BTreeMap::new(),
            cut: BTreeSet::new(),
            isolated: BTreeSet::new(),
            lost: 0,
            loses_chunks: false,
            pinned: None,
            breaks: 0,
        };
        Self(Arc::new(Mutex::new(state)), time)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    pub(crate) fn isolate(&self, place: usize) {
        self.state().isolated.insert(place);
    }

    /// Cuts the line between two sites in both directions.
    pub(crate) fn cut(&self, one: usize, other: usize) {
        self.state().cut.extend([(one, other), (other, one)]);
    }

    pub(crate) fn lose_chunks(&self) {
        self.state().loses_chunks = true;
    }

    /// Breaks all connections, and sends the new ones to one gateway of each site, or to any again.
    pub(crate) fn pin(&self, gateway: Option<usize>) {
        let mut state = self.state();
        state.pinned = gateway;
        state.breaks += 1;
    }

    pub(crate) fn mend(&self) {
        let mut state = self.state();
        state.cut.clear();
        state.isolated.clear();
        state.lost = 0;
        state.loses_chunks = false;
    }

    /// Changes the faults of the lines between `count` sites now and then.
    pub(crate) async fn storm(&self, count: usize, lasting: Duration) {
        let end = self.1.elapsed() + lasting;
        while self.1.elapsed() < end {
            let pause = Duration::from_secs(5 + self.state().random.below(40));
            tokio::time::sleep(pause.min(end - self.1.elapsed())).await;
            self.mend();
            let state = &mut *self.state();
            let [one, other] =
                [(); 2].map(|()| usize::try_from(state.random.below(count as u64)).unwrap());
            match state.random.below(4) {
                0 => state.isolated.extend([one]),
                1 => state.cut.extend([(one, other)]),
                2 => state.lost = 1 + state.random.below(20),
                _ => {}
            }
        }
    }

    fn is_open(&self, from: usize, to: usize) -> bool {
        let state = self.state();
        !state.cut.contains(&(from, to))
            && !state.isolated.contains(&from)
            && !state.isolated.contains(&to)
    }

    async fn carry(&self, length: usize) {
        let delay = Duration::from_millis(10 + self.state().random.below(80));
        tokio::time::sleep(
            delay + Duration::from_micros(length as u64 * 1_000_000 / BYTES_PER_SECOND),
        )
        .await;
    }
}

struct Port(Place, Process);

impl std::fmt::Debug for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.address(self.1.id))
    }
}

impl Port {
    async fn exchange(&self, to: &SiteAddress, request: Bytes) -> Option<(FrameType, Bytes)> {
        let Place(wan, _) = &self.0;
        wan.carry(request.len()).await;
        let called = {
            let state = &mut *wan.state();
            let found = to
                .addresses
                .iter()
                .filter_map(|address| state.gateways.get(address));
            let running: Vec<_> = found
                .filter(|one| one.key == to.key && !one.process.is_dead())
                .collect();
            Gateway::clone(state.random.pick(&running)?)
        };
        let near = wan
            .state()
            .gateways
            .get(&self.0.address(self.1.id))?
            .clone();
        Connection::open(wan, near, called).exchange(request).await
    }

    fn gateway(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Gateway {
        Gateway {
            place: self.0.1,
            process: self.1.clone(),
            key: own.public(),
            server,
        }
    }

    /// Returns the gateway that a load balancer at this address chooses.
    fn balance(&self, address: &str) -> Option<Gateway> {
        let state = &mut *self.0.0.state();
        let key = state.gateways.get(address)?.key;
        let all = state.gateways.values();
        let running: Vec<_> = all
            .filter(|one| one.key == key && !one.process.is_dead())
            .collect();
        let chosen = match state.pinned {
            Some(index) => running.get(index),
            None => state.random.pick(&running),
        };
        chosen.copied().cloned()
    }
}

/// One end of a connection. A lost call breaks it.
struct Connection {
    wan: Wan,
    near: Gateway,
    far: Gateway,
    /// Whether this end has opened the connection.
    has_dialled: bool,
    /// [`State::breaks`] at that time.
    breaks: u64,
    is_closed: Arc<AtomicBool>,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "from {} to {}", self.near.place, self.far.place)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.is_closed.fetch_or(self.has_dialled, Ordering::Relaxed);
    }
}

impl Connection {
    fn open(wan: &Wan, near: Gateway, far: Gateway) -> Self {
        Self {
            wan: wan.clone(),
            near,
            far,
            has_dialled: true,
            breaks: wan.state().breaks,
            is_closed: Arc::default(),
        }
    }

    fn is_passable(&self) -> bool {
        let is_broken = self.wan.state().breaks != self.breaks;
        self.is_open() && !is_broken && self.wan.is_open(self.near.place, self.far.place)
    }

    /// Hands over a request that has travelled, and brings the response back.
    async fn exchange(&self, request: Bytes) -> Option<(FrameType, Bytes)> {
        if !self.is_passable() || self.far.process.is_dead() {
            return None;
        }
        let other_end = Self {
            wan: self.wan.clone(),
            near: self.far.clone(),
            far: self.near.clone(),
            has_dialled: false,
            breaks: self.breaks,
            is_closed: Arc::clone(&self.is_closed),
        };
        let caller = SiteCaller {
            key: self.near.key,
            connection: Arc::new(other_end),
        };
        let server = Arc::clone(&self.far.server);
        let answering = self
            .far
            .process
            .spawn(async move { server.answer(caller, request).await });
        let response = tokio::time::timeout(4 * SILENCE, answering)
            .await
            .ok()?
            .ok()?;
        self.wan.carry(response.payload.len()).await;
        let is_lost = {
            let state = &mut *self.wan.state();
            state.random.chance(state.lost, 100)
                || state.loses_chunks && response.payload.len() > FEW_ROWS_LEN
        };
        let arrives = !is_lost && self.is_passable();
        self.is_closed.fetch_or(response.closes, Ordering::Relaxed);
        arrives.then_some((response.kind, response.payload))
    }
}

#[boxed]
impl SiteConnection for Connection {
    async fn call(&self, request: Bytes) -> Result<(FrameType, Bytes), Unreachable> {
        self.near.process.running().await;
        self.wan.carry(request.len()).await;
        let response = self.exchange(request).await;
        if response.is_none() && self.is_open() {
            tokio::time::sleep(SILENCE).await;
            self.is_closed.store(true, Ordering::Relaxed);
        }
        self.near.process.running().await;
        response.ok_or_else(|| Unreachable("the connection has ended".to_owned()))
    }

    fn is_open(&self) -> bool {
        !self.is_closed.load(Ordering::Relaxed)
    }
}

#[boxed]
impl SiteNetwork for Port {
    async fn call(
        &self,
        _: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        self.1.running().await;
        let response = self.exchange(to, request).await;
        if response.is_none() {
            tokio::time::sleep(SILENCE).await;
        }
        self.1.running().await;
        response.ok_or_else(|| Unreachable("there is no response".to_owned()))
    }

    async fn dial(
        &self,
        own: &NodeKey,
        address: &str,
        key: Option<PublicKey>,
        server: Arc<dyn SiteServer>,
    ) -> Result<Box<dyn SiteConnection>, Unreachable> {
        let Place(wan, _) = &self.0;
        wan.carry(0).await;
        let far = self
            .balance(address)
            .filter(|far| key.is_none_or(|key| key == far.key));
        let far = far.ok_or_else(|| Unreachable("no gateway of the site runs".to_owned()))?;
        Ok(Box::new(Connection::open(
            wan,
            self.gateway(own, server),
            far,
        )))
    }

    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable {
        let gateway = self.gateway(own, server);
        self.0
            .0
            .state()
            .gateways
            .insert(self.0.address(self.1.id), gateway);
        std::future::pending().await
    }
}
