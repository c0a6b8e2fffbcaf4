//! The lines between sites. They are slow, lose calls, and can be cut in one direction or in both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use cairn_rpc::quic::{NodeKey, PublicKey};
use cairn_rpc::sites::{SiteAddress, SiteNetwork, SiteServer, Unreachable};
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
        };
        Self(Arc::new(Mutex::new(state)), time)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    pub(crate) fn isolate(&self, place: usize) {
        self.state().isolated.insert(place);
    }

    pub(crate) fn lose_chunks(&self) {
        self.state().loses_chunks = true;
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
    async fn exchange(
        &self,
        caller: PublicKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Option<(FrameType, Bytes)> {
        let Place(wan, place) = &self.0;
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
        let server = Some(called.server).filter(|_| wan.is_open(*place, called.place))?;
        let answering = called
            .process
            .spawn(async move { server.answer(caller, request).await });
        let response = tokio::time::timeout(4 * SILENCE, answering)
            .await
            .ok()?
            .ok()?;
        wan.carry(response.payload.len()).await;
        let is_lost = {
            let state = &mut *wan.state();
            state.random.chance(state.lost, 100)
                || state.loses_chunks && response.payload.len() > FEW_ROWS_LEN
        };
        (!is_lost && wan.is_open(*place, called.place)).then_some((response.kind, response.payload))
    }
}

#[async_trait]
impl SiteNetwork for Port {
    async fn call(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        self.1.running().await;
        let response = self.exchange(own.public(), to, request).await;
        if response.is_none() {
            tokio::time::sleep(SILENCE).await;
        }
        self.1.running().await;
        response.ok_or_else(|| Unreachable("there is no response".to_owned()))
    }

    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable {
        let gateway = Gateway {
            place: self.0.1,
            process: self.1.clone(),
            key: own.public(),
            server,
        };
        self.0
            .0
            .state()
            .gateways
            .insert(self.0.address(self.1.id), gateway);
        std::future::pending().await
    }
}
