//! The lines between the sites. They are slow, and each can be cut in one direction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_rpc::quic::{NodeKey, PublicKey};
use cairn_rpc::sites::{
    SiteAddress, SiteCaller, SiteConnection, SiteNetwork, SiteServer, Unreachable,
};
use cairn_wire::frame::FrameType;
use cairn_world::lock;

/// In each direction.
const LATENCY: Duration = Duration::from_millis(40);

#[derive(Default)]
pub(super) struct LineConditions {
    /// The running gateways, by the places of their sites.
    pub(super) servers: BTreeMap<usize, (PublicKey, Arc<dyn SiteServer>)>,
    /// The pairs of a calling and a called site between which nothing arrives.
    pub(super) cut: BTreeSet<(usize, usize)>,
    /// The time that a response needs for each KiB.
    pub(super) per_kib: Duration,
}

/// The end of the lines at one site.
pub(super) struct Port {
    pub(super) lines: Arc<Mutex<LineConditions>>,
    pub(super) place: usize,
}

impl std::fmt::Debug for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the port of site {}", self.place)
    }
}

impl Port {
    fn reach(&self, key: PublicKey) -> Result<Arc<dyn SiteServer>, Unreachable> {
        let lines = lock(&self.lines);
        match lines.servers.iter().find(|(_, (own, _))| *own == key) {
            Some((place, (_, server))) if !lines.cut.contains(&(self.place, *place)) => {
                Ok(Arc::clone(server))
            }
            Some(_) => Err(Unreachable("the line is cut".to_owned())),
            None => Err(Unreachable("the site does not run".to_owned())),
        }
    }
}

/// All sites have addresses, so no site is called back.
#[derive(Debug)]
struct Closed;

#[boxed]
impl SiteConnection for Closed {
    async fn call(&self, _: Bytes) -> Result<(FrameType, Bytes), Unreachable> {
        Err(Unreachable("the connection is closed".to_owned()))
    }

    fn is_open(&self) -> bool {
        false
    }
}

#[boxed]
impl SiteNetwork for Port {
    async fn call(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        tokio::time::sleep(LATENCY).await;
        let caller = SiteCaller {
            key: own.public(),
            connection: Arc::new(Closed),
        };
        let server = self.reach(to.key)?;
        let response = server.answer(caller, request).await;
        let kib = u32::try_from(response.payload.len() >> 10).unwrap();
        let travel = LATENCY + lock(&self.lines).per_kib * kib;
        tokio::time::sleep(travel).await;
        if !Arc::ptr_eq(&server, &self.reach(to.key)?) {
            return Err(Unreachable("the site has restarted".to_owned()));
        }
        Ok((response.kind, response.payload))
    }

    async fn dial(
        &self,
        _: &NodeKey,
        _: &str,
        _: Option<PublicKey>,
        _: Arc<dyn SiteServer>,
    ) -> Result<Box<dyn SiteConnection>, Unreachable> {
        Ok(Box::new(Closed))
    }

    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable {
        lock(&self.lines)
            .servers
            .insert(self.place, (own.public(), server));
        std::future::pending().await
    }
}
