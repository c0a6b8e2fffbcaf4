//! Assembles a gateway: the object service, the features on top of it, and the APIs.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, Weak};

use cairn_admin::{AdminState, Console, ConsoleSettings, StoreReset};
use cairn_backup_jobs::{Archiver, Backups};
use cairn_bucket_snapshots::BucketSnapshotsJob;
use cairn_catalog::Catalog;
use cairn_data::hashing::Hashing;
use cairn_data::key_service::KeyService;
use cairn_exchange::Exchange;
use cairn_import::{Compare, Import, ImportSettings, Recovery};
use cairn_jobs::{Jobs, Kind, Notifications};
use cairn_model::capacity::Preset;
use cairn_model::{NodeId, limits};
use cairn_receipts::{Receipts, ReceiptsJob};
use cairn_remote::Vault;
use cairn_remote::identity_providers::Issuers;
use cairn_remote::identity_providers::fetch::Network;
use cairn_remote::ldap::LdapClient;
use cairn_remote::witnesses::WitnessNetwork;
use cairn_replication::Replicator;
use cairn_requests::Authenticator;
use cairn_rpc::trace::Recorder;
use cairn_rpc::{MetadataService, ShardRoutes};
use cairn_s3::Hosts;
use cairn_s3::digest::EtagKind;
use cairn_s3::sigv4::Verifier;
use cairn_s3::website::Sites;
use cairn_service::cluster::MemberWatch;
use cairn_service::{Parts, Service};
use cairn_telemetry::{Registry, RequestIds};
use cairn_world::{Clock, Entropy, HealthBoard};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::access_log::AccessLogs;
use crate::gateway::Gateway;
use crate::job_logs;
use crate::loopback::OwnApi;
use crate::metrics::Metrics;
use crate::settings::Settings;
use crate::state::AppState;

/// The parts from which a gateway is assembled. Only the audit log and the port for other sites come later, with the first
/// client: see [`Gateway::audit_to`] and [`Gateway::connect_sites`].
pub struct GatewayBuilder {
    settings: Settings,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    metadata: Arc<dyn MetadataService>,
    disks: Arc<dyn ShardRoutes>,
    /// The id and the health of the process, for the health checks.
    pub health: Option<(NodeId, Arc<HealthBoard>)>,
    /// The other members, if the process is a member of a cluster.
    pub members: Option<Arc<dyn MemberWatch>>,
    /// Records the traces of requests.
    pub recorder: Option<Arc<Recorder>>,
    /// Takes complete backups.
    pub archiver: Option<Arc<dyn Archiver>>,
    /// Reaches witnesses in another way than over HTTP.
    pub witnesses: Option<Arc<dyn WitnessNetwork>>,
    /// Lets clients reset the store of a development server.
    pub reset: Option<Arc<StoreReset>>,
    /// The port of the web console, which [`Gateway::serve`] serves with the certificate of S3.
    pub console: Option<(TcpListener, ConsoleSettings)>,
}

impl GatewayBuilder {
    /// Begins a gateway that uses this metadata group and these disks, and has no optional part.
    #[must_use]
    pub fn new(
        settings: Settings,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
        metadata: Arc<dyn MetadataService>,
        disks: Arc<dyn ShardRoutes>,
    ) -> Self {
        Self {
            settings,
            clock,
            entropy,
            metadata,
            disks,
            health: None,
            members: None,
            recorder: None,
            archiver: None,
            witnesses: None,
            reset: None,
            console: None,
        }
    }

    /// Creates the gateway, which sends nothing to the store before the first request. [`Gateway::keep`] must run as long
    /// as the gateway handles requests. [`Gateway::serve`] runs it.
    #[must_use]
    pub fn build(self) -> Gateway {
        let mut random = [0; 16];
        self.entropy.fill(&mut random);
        let registry = Arc::new(Registry::new());
        let vault = self.settings.vault.clone();
        let vault = vault.map(|vault| Arc::new(Vault::new(vault, Arc::clone(&self.clock))));
        let (notifications, import) = other_servers(&self.settings, &self.clock, &registry);
        let service = self.service(&import, vault.clone(), &registry);
        let (settings, clock) = (self.settings, self.clock);
        let metrics = Metrics::new(registry);
        let mut hosts = Hosts::new(settings.domains.iter().map(String::as_str));
        if settings.preset == Preset::Development {
            hosts = hosts.with_aliases();
            service.path.views.enable_acls_by_default();
        }
        let node = self.health.as_ref().map(|(node, _)| *node);
        let admin = AdminState {
            node: node.filter(|_| self.members.is_some()).map(|node| node.0),
            reset: self.reset,
            ..admin_state(&settings, &hosts, &service, &metrics, notifications, import)
        };
        let inner = Arc::new_cyclic(|own| AppState {
            hosts,
            sites: Sites::new(&settings.website_domains, &settings.domains),
            authenticator: Arc::clone(&admin.authenticator),
            provider_faults: Arc::default(),
            jobs: Arc::clone(&admin.jobs),
            loopback: Arc::new(OwnApi(Weak::clone(own))),
            exchange: Arc::clone(&admin.exchange),
            site_tunnels: Arc::new(Semaphore::new(limits::SITE_CONNECTIONS_MAX)),
            is_stopping: Arc::clone(&admin.is_stopping),
            admin: Arc::new(admin),
            grpc: cairn_grpc::Server::new(Arc::clone(&service)),
            service,
            access_logs: AccessLogs::new(Arc::clone(&clock), metrics.registry()),
            vault,
            metrics,
            audit: OnceLock::new(),
            recorder: self.recorder,
            members: self.members,
            node,
            console: self
                .console
                .map(|(listener, settings)| Arc::new(Console::new(settings, Some(listener)))),
            settings,
            clock,
            ids: RequestIds::new(random),
        });
        if let Some((node, board)) = self.health {
            inner.report_health(node, board);
        }
        if let Some(archiver) = self.archiver {
            inner.admin.backups.connect(archiver);
        }
        if let Some(witnesses) = self.witnesses {
            inner.admin.receipts.connect(witnesses);
        }
        job_logs::connect(&inner);
        Gateway::new(inner)
    }

    fn service(
        &self,
        import: &Arc<Import>,
        vault: Option<Arc<Vault>>,
        registry: &Registry,
    ) -> Arc<Service> {
        let settings = &self.settings;
        let parts = Parts {
            region: settings.region.clone(),
            name: settings.name.clone(),
            etags: settings.etags,
            clock: Arc::clone(&self.clock),
            entropy: Arc::clone(&self.entropy),
            metadata: Arc::clone(&self.metadata),
            disks: Arc::clone(&self.disks),
            old_store: import.clone(),
            hashing: Hashing::start(settings.hash_threads, registry),
            memory: settings.memory,
            encrypts: settings.encrypts,
            vault: vault.map(|vault| vault as Arc<dyn KeyService>),
        };
        Arc::new(Service::new(parts, registry))
    }
}

/// Prepares the notifications and the imports of a gateway.
fn other_servers(
    settings: &Settings,
    clock: &Arc<dyn Clock>,
    registry: &Registry,
) -> (Arc<Notifications>, Arc<Import>) {
    let notifications = Arc::new(Notifications::new(
        &settings.notification_targets,
        &settings.region,
        settings.notify_private_addresses,
        clock,
        registry,
    ));
    let imports = ImportSettings {
        allows_private: settings.import_private_addresses,
        serves_websites: !settings.website_domains.is_empty(),
    };
    let import = Arc::new(Import::new(imports, clock, &notifications));
    (notifications, import)
}

/// Returns the kinds of jobs of all features.
fn kinds(
    import: &Arc<Import>,
    receipts: &Arc<Receipts>,
    backups: &Arc<Backups>,
    replicator: &Arc<Replicator>,
) -> Vec<Arc<dyn Kind>> {
    let mut kinds = cairn_jobs::kinds(&[replicator.clone(), backups.clone()]);
    kinds.extend(backups.kinds());
    kinds.push(import.clone());
    kinds.push(Arc::new(Recovery::new(Arc::clone(backups))));
    kinds.push(Arc::new(Compare::new(Arc::clone(import))));
    kinds.push(Arc::new(Compare::deleting(Arc::clone(import))));
    kinds.push(Arc::new(ReceiptsJob(Arc::clone(receipts))));
    kinds.push(Arc::new(BucketSnapshotsJob));
    kinds
}

/// Prepares the exchange, with the options that change what the shared settings of buckets do.
fn exchange(settings: &Settings, service: &Arc<Service>) -> Exchange {
    let etags = match settings.etags {
        EtagKind::Md5 => "md5",
        EtagKind::Crc64Nvme => "crc64nvme",
    };
    let targets = settings.notification_targets.iter();
    let has_websites = !settings.website_domains.is_empty();
    Exchange::new(Arc::clone(service), settings.name.clone())
        .with_option("--region", [settings.region.as_str()])
        .with_option("--etag", [etags])
        .with_option("--vault-url", settings.vault.is_some().then_some("set"))
        .with_option("--ldap-url", settings.ldap.is_some().then_some("set"))
        .with_option("--website-domain", has_websites.then_some("set"))
        .with_option("--notify", targets.map(|target| target.name()))
}

/// Creates the features on top of the object service, which the admin APIs control.
fn admin_state(
    settings: &Settings,
    hosts: &Hosts,
    service: &Arc<Service>,
    metrics: &Metrics,
    notifications: Arc<Notifications>,
    import: Arc<Import>,
) -> AdminState {
    let clock = &service.clock;
    let registry = metrics.registry();
    let verifier = Verifier::new(hosts.clone(), settings.signature_v2);
    let receipts = Arc::new(Receipts::new(
        Arc::clone(service),
        settings.witness_private_addresses,
        registry,
    ));
    let backups = Arc::new(Backups::new(Arc::clone(service)));
    let replicator = Replicator::new(Arc::clone(service), settings.replication_private_addresses);
    let replicator = Arc::new(replicator);
    let kinds = kinds(&import, &receipts, &backups, &replicator);
    let jobs = Jobs::new(Arc::clone(service), kinds, registry);
    let keys = settings.transient_keys.clone();
    service.identities.accept_transient_keys(keys);
    if let Some(provider) = &settings.identity_provider {
        service.identities.configure_provider(provider.clone());
    }
    let issuers = Issuers::new(
        Box::new(Network(Arc::clone(clock))),
        Arc::clone(clock),
        settings.discovery_url.clone(),
    );
    if let Some(ldap) = &settings.ldap {
        let client = Arc::new(LdapClient::new(ldap.clone(), Arc::clone(clock)));
        service.identities.connect_ldap(client, ldap.clients);
    }
    AdminState {
        node: None,
        name: settings.name.clone(),
        clock: Arc::clone(clock),
        begun: clock.monotonic(),
        is_stopping: Arc::new(AtomicBool::new(false)),
        authenticator: Arc::new(Authenticator::new(Arc::clone(service), verifier)),
        issuers: Arc::new(issuers),
        service: Arc::clone(service),
        catalog: Catalog::new(Arc::clone(service)),
        jobs: Arc::new(jobs),
        backups,
        import,
        notifications,
        replicator,
        exchange: Arc::new(exchange(settings, service)),
        receipts,
        content_survey: cairn_admin::ContentSurvey::default(),
        history: Arc::clone(&metrics.history),
        certificate_warning: Mutex::default(),
        trace_listeners: cairn_admin::TraceListeners::default(),
        reset: None,
    }
}
