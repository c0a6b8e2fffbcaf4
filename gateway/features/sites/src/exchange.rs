//! The type [`Exchange`], and what all of its parts use: the members, the key of the site, and its port.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cairn_keys::{CheckValue, MasterKey};
use cairn_objects::{Code, S3Error};
use cairn_rpc::quic::NodeKey;
use cairn_rpc::sites::SiteNetwork;
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::sites::LocalOption;
use cairn_world::lock;
use tokio::sync::{Notify, watch};

use crate::error::ExchangeFault;
use crate::members::SiteMembers;
use crate::peer_routes::PeerRoutes;
use crate::standing_memory::StandingMemory;
use crate::{SiteError, tuning};

/// The part of a gateway that knows other sites.
#[derive(Debug)]
pub struct Exchange {
    pub(crate) service: Arc<Service>,
    /// The name of the gateway.
    pub(crate) name: String,
    /// The options that should be equal at all sites.
    local_options: Vec<LocalOption>,
    /// Whether requests of clients have to read the state of the site.
    pub(crate) may_be_closed: AtomicBool,
    pub(crate) memory: Mutex<StandingMemory>,
    /// The process of the gateway.
    pub(crate) node: OnceLock<u64>,
    /// Notified while the cluster is a site.
    pub(crate) is_site: Notify,
    network: OnceLock<Arc<dyn SiteNetwork>>,
    /// The key of the site, with the check value of the master key from which it is derived.
    pub(crate) key: watch::Sender<Option<(CheckValue, Arc<NodeKey>)>>,
    members: Mutex<Option<CachedMembers>>,
    /// Notified when this gateway has changed the members or the bandwidth.
    pub(crate) news: Notify,
    /// Notified when this gateway has changed the members or invited a cluster.
    pub(crate) offer_news: Notify,
    pub(crate) routes: PeerRoutes,
    /// Becomes true when the gateway stops.
    pub(crate) stop: watch::Sender<bool>,
    /// Held while the gateway may pull.
    pub(crate) running: tokio::sync::Mutex<()>,
}

/// The members that were read last.
#[derive(Clone, Debug)]
struct CachedMembers {
    read_at: Duration,
    members: Option<Arc<SiteMembers>>,
}

impl Exchange {
    /// Prepares the exchange of the gateway with this name. It exchanges nothing without [`Exchange::connect`].
    #[must_use]
    pub fn new(service: Arc<Service>, name: String) -> Self {
        Self {
            service,
            name,
            local_options: Vec::new(),
            may_be_closed: AtomicBool::new(false),
            memory: Mutex::default(),
            node: OnceLock::new(),
            is_site: Notify::new(),
            network: OnceLock::new(),
            key: watch::Sender::new(None),
            members: Mutex::default(),
            news: Notify::new(),
            offer_news: Notify::new(),
            routes: PeerRoutes::default(),
            stop: watch::Sender::new(false),
            running: tokio::sync::Mutex::default(),
        }
    }

    /// Adds an option of the gateway that is compared with that of other sites. Its values are single words.
    #[must_use]
    pub fn with_option<'a>(
        mut self,
        name: &str,
        values: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let values: Vec<&str> = values.into_iter().collect();
        self.local_options.push(LocalOption {
            name: name.to_owned(),
            value: values.join(" "),
        });
        self
    }

    /// Returns all that should be equal at all sites.
    pub(crate) async fn compared_options(&self) -> Vec<LocalOption> {
        let mut options = self.local_options.clone();
        if let Ok(encrypts) = self.service.encrypts_by_default().await {
            options.push(crate::local_options::encryption(encrypts));
        }
        if let Ok(view) = self.service.path.views.get().await {
            options.extend(crate::local_options::defaults(&view));
        }
        options
    }

    /// Gives the gateway its port for other sites. It must come before [`Exchange::keep`], and a second call has no effect.
    pub fn connect(&self, network: Arc<dyn SiteNetwork>) {
        self.network.get_or_init(|| network);
        self.may_be_closed.store(true, Ordering::Relaxed);
    }

    /// Returns the key by which other sites know this cluster. No connection can be made or accepted without it, so a
    /// restored store that is not released does not get it.
    pub(crate) async fn key(&self) -> Result<Arc<NodeKey>, S3Error> {
        let known = self.key.borrow().clone();
        match known {
            Some((_, key)) => Ok(key),
            None => self.current_key().await,
        }
    }

    /// Like [`Exchange::key`], but notices a rotation of the master key.
    #[cairn_boxed::boxed]
    pub(crate) async fn current_key(&self) -> Result<Arc<NodeKey>, S3Error> {
        let check = self.service.identities.master_key().await?.check_value();
        let known = self.key.borrow().clone();
        if let Some((_, key)) = known.filter(|(known, _)| *known == check) {
            return Ok(key);
        }
        let views = &self.service.path.views;
        views.require_released("talks to no other site").await?;
        let key = NodeKey::from_seed(&self.seed().await?);
        let key = Arc::new(key.map_err(|_| S3Error::new(Code::InternalError))?);
        self.key.send_replace(Some((check, Arc::clone(&key))));
        Ok(key)
    }

    /// Returns the public keys that the cluster had with its other master keys. After a restore, that can be a later key.
    #[cairn_boxed::boxed]
    pub(crate) async fn former_keys(&self) -> Result<Vec<Bytes>, S3Error> {
        let master = self.service.identities.master_key().await?;
        if master.key_count() == 1 {
            return Ok(Vec::new());
        }
        let cluster = self.service.cluster().read_cluster().await?.cluster;
        let public = |earlier: MasterKey| {
            let key = NodeKey::from_seed(&earlier.of_site(&cluster));
            let key = key.map_err(|_| S3Error::new(Code::InternalError))?;
            Ok(Bytes::copy_from_slice(&key.public().0))
        };
        master.ring().skip(1).map(public).collect()
    }

    /// Returns the secret from which the key of the site and its tokens are made.
    pub(crate) async fn seed(&self) -> Result<[u8; 32], S3Error> {
        let master = self.service.identities.read_master_key().await?;
        let cluster = self
            .service
            .path
            .metadata
            .cluster(wire::GetCluster {})
            .await;
        Ok(*master.of_site(&cluster?.cluster))
    }

    /// Reads the members. Returns `None` if the cluster is no site.
    pub(crate) async fn read_members(&self) -> Result<Option<Arc<SiteMembers>>, S3Error> {
        let begun = self.service.clock.monotonic();
        let answer = self.service.path.metadata.sites(wire::GetSites {}).await;
        let members = SiteMembers::of(answer?).map(Arc::new);
        *lock(&self.members) = Some(CachedMembers {
            read_at: begun,
            members: members.clone(),
        });
        Ok(members)
    }

    /// Like [`Exchange::read_members`], but they may have been read a moment ago.
    pub(crate) async fn members(&self) -> Result<Option<Arc<SiteMembers>>, S3Error> {
        let cached = lock(&self.members).clone();
        if let Some(cached) = cached
            && self.service.clock.monotonic() < cached.read_at + tuning::MEMBERS_VALID
        {
            return Ok(cached.members);
        }
        self.read_members().await
    }

    /// Reads the members for a request that only a site answers.
    pub(crate) async fn require_members(&self) -> Result<Arc<SiteMembers>, SiteError> {
        let why =
            "this cluster is not a site; `cairn site token` or `cairn site join` makes it one";
        self.read_members()
            .await?
            .ok_or_else(|| SiteError::Conflict(why.to_owned()))
    }

    /// Refuses a request that needs other sites if the gateway takes no part in the exchange.
    pub(crate) fn require_network(&self) -> Result<(), SiteError> {
        let network = self.network().map(|_| ());
        network.map_err(|fault| SiteError::Conflict(fault.to_string()))
    }

    pub(crate) fn network(&self) -> Result<&Arc<dyn SiteNetwork>, ExchangeFault> {
        let why =
            "this gateway does not talk to other sites; start it with --sites or --site-listen";
        self.network
            .get()
            .ok_or_else(|| ExchangeFault::Here(why.to_owned()))
    }
}
