//! The type [`Gateway`], with which a process creates and runs a gateway.

use std::io::Write;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};

use axum::body::Body;
use bytes::Bytes;
use cairn_admin::{AdminState, Console, ConsoleSettings, StoreReset};
use cairn_backup_jobs::{Archiver, Backups};
use cairn_boxed::boxed;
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
use cairn_rpc::sites::SiteNetwork;
use cairn_rpc::trace::Recorder;
use cairn_rpc::{MetadataService, ShardRoutes};
use cairn_s3::Hosts;
use cairn_s3::digest::EtagKind;
use cairn_s3::sigv4::Verifier;
use cairn_s3::website::Sites;
use cairn_service::{Parts, Service};
use cairn_telemetry::{Registry, RequestIds};
use cairn_world::{Clock, Entropy, HealthBoard};
use http::{Request, Response};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::access_log::AccessLogs;
use crate::audit::Audit;
use crate::metrics::Metrics;
use crate::request_log::Asked;
use crate::settings::Settings;
use crate::state::AppState;
use crate::{app, grpc, host_aliases, job_logs};

/// A gateway. Clones are cheap and share the same state.
#[derive(Clone, Debug)]
pub struct Gateway {
    pub(crate) inner: Arc<AppState>,
    pub(crate) router: axum::Router,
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
        .with_option(
            cairn_service::heard_sites::ENCRYPT_OPTION,
            settings.encrypts.then_some("set"),
        )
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
        node: OnceLock::new(),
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
        reset: OnceLock::new(),
    }
}

impl Gateway {
    /// Creates a gateway that uses this metadata group and these disks. It sends nothing to them
    /// before the first request. [`Gateway::keep`] must run as long as the gateway handles
    /// requests. [`Gateway::serve`] runs it.
    #[must_use]
    pub fn new(
        settings: Settings,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
        metadata: Arc<dyn MetadataService>,
        disks: Arc<dyn ShardRoutes>,
    ) -> Self {
        let mut random = [0; 16];
        entropy.fill(&mut random);
        let registry = Arc::new(Registry::new());
        let vault = settings.vault.clone();
        let vault = vault.map(|vault| Arc::new(Vault::new(vault, Arc::clone(&clock))));
        let (notifications, import) = other_servers(&settings, &clock, &registry);
        let parts = Parts {
            region: settings.region.clone(),
            name: settings.name.clone(),
            etags: settings.etags,
            clock: Arc::clone(&clock),
            entropy,
            metadata,
            disks,
            old_store: import.clone(),
            hashing: Hashing::start(settings.hash_threads, &registry),
            memory: settings.memory,
            encrypts: settings.encrypts,
            vault: vault.clone().map(|vault| vault as Arc<dyn KeyService>),
        };
        let service = Arc::new(Service::new(parts, &registry));
        let metrics = Metrics::new(registry);
        let mut hosts = Hosts::new(settings.domains.iter().map(String::as_str));
        if settings.preset == Preset::Development {
            hosts = hosts.with_aliases();
            service.path.views.enable_acls_by_default();
        }
        let admin = admin_state(&settings, &hosts, &service, &metrics, notifications, import);
        let inner = Arc::new(AppState {
            hosts,
            sites: Sites::new(&settings.website_domains, &settings.domains),
            authenticator: Arc::clone(&admin.authenticator),
            issuers: Arc::clone(&admin.issuers),
            provider_faults: Arc::default(),
            jobs: Arc::clone(&admin.jobs),
            import: Arc::clone(&admin.import),
            notifications: Arc::clone(&admin.notifications),
            replicator: Arc::clone(&admin.replicator),
            exchange: Arc::clone(&admin.exchange),
            site_tunnels: Arc::new(Semaphore::new(limits::SITE_CONNECTIONS_MAX)),
            receipts: Arc::clone(&admin.receipts),
            begun: admin.begun,
            is_stopping: Arc::clone(&admin.is_stopping),
            admin: Arc::new(admin),
            grpc: cairn_grpc::Server::new(Arc::clone(&service)),
            service,
            access_logs: AccessLogs::new(Arc::clone(&clock), metrics.registry()),
            vault,
            metrics,
            audit: OnceLock::new(),
            recorder: OnceLock::new(),
            members: OnceLock::new(),
            node: OnceLock::new(),
            console: OnceLock::new(),
            readiness: crate::health::RecentChecks::default(),
            stop_check: Default::default(),
            settings,
            clock,
            ids: RequestIds::new(random),
        });
        job_logs::connect(&inner);
        Self {
            router: app::router(Arc::clone(&inner)),
            inner,
        }
    }

    /// Writes an audit log to `file` from now on. Each call of `write` gets whole lines. A gateway has
    /// one audit log, so a second call has no effect. It must come before [`Gateway::keep`].
    pub fn audit_to(&self, file: impl Write + Send + 'static) {
        let registry = self.inner.metrics.registry();
        let clock = Arc::clone(&self.inner.clock);
        let log = || Audit::new(file, clock, registry);
        self.inner.audit.get_or_init(log);
        self.inner.service.logs.enable_audit_log();
    }

    /// Records the traces of requests from now on. A gateway has one recorder, so a second call has no effect.
    pub fn trace_to(&self, recorder: Arc<Recorder>) {
        self.inner.recorder.get_or_init(|| recorder);
    }

    /// Connects the health checks with the health of the process `node`. A gateway has one board, so a second call has no effect.
    pub fn watch_health(&self, node: NodeId, board: Arc<HealthBoard>) {
        self.inner.node.get_or_init(|| node);
        self.inner.exchange.belong_to(node.0);
        board.watch(&self.inner.service.identities.ldap_health);
        board.watch(&self.inner.service.path);
        board.watch(&self.inner.provider_faults);
        board.watch(&self.inner.import.faults);
        self.inner.service.health.get_or_init(|| board);
    }

    /// Makes the status show a warning about the TLS certificate, or ends the warning with `None`.
    pub fn warn_of_certificate(&self, warning: Option<String>) {
        *cairn_world::lock(&self.inner.admin.certificate_warning) = warning;
    }

    /// Gives the gateway its port for other sites. It must come before [`Gateway::keep`].
    pub fn connect_sites(&self, network: Arc<dyn SiteNetwork>) {
        self.inner.exchange.connect(network);
    }

    /// Lets clients reset the store of a development server.
    pub fn allow_reset(&self, reset: Arc<StoreReset>) {
        self.inner.admin.reset.get_or_init(|| reset);
    }

    /// Lets the gateway take complete backups. It must come before [`Gateway::keep`].
    pub fn connect_archiver(&self, archiver: Arc<dyn Archiver>) {
        self.inner.admin.backups.connect(archiver);
    }

    /// Lets the gateway reach witnesses in another way than over HTTP. It must come before [`Gateway::keep`].
    pub fn connect_witnesses(&self, network: Arc<dyn WitnessNetwork>) {
        self.inner.receipts.connect(network);
    }

    /// Serves the web console on this port, from the next call of [`Gateway::serve`] on and with the same certificate. A
    /// gateway has one console, so a second call has no effect.
    pub fn open_console(&self, listener: TcpListener, settings: ConsoleSettings) {
        let console = || Arc::new(Console::new(settings, Some(listener)));
        self.inner.console.get_or_init(console);
    }

    /// Handles one request, without a socket. [`Gateway::serve`] passes the requests that it reads
    /// from sockets to this method.
    pub async fn respond<B>(&self, request: Request<B>) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        self.route(request.map(Body::new)).await
    }

    #[boxed]
    async fn route(&self, request: Request<Body>) -> Response<Body> {
        // Monitors ask all the time, and must not keep the process from being idle.
        if !app::ABOUT_THE_SERVER.contains(&request.uri().path()) {
            self.inner.clock.note_activity();
        }
        if cairn_grpc::is_call(&request) {
            return grpc::answer(self, request).await;
        }
        if self.inner.settings.preset == Preset::Development
            && let Some(name) = self.inner.hosts.possible_alias(Asked::of(&request).host())
        {
            let (method, uri) = (request.method().clone(), request.uri().clone());
            host_aliases::decide(&self.inner, name, method, uri).await;
        }
        app::respond(&self.inner, &self.router, request).await
    }

    /// Returns the registry of the metrics that `/metrics` shows. Other parts of the process can
    /// add their own metrics to it.
    #[must_use]
    pub fn registry(&self) -> &Arc<Registry> {
        self.inner.metrics.registry()
    }

    /// Returns the clock of the gateway, whose timers share their wake-ups.
    #[must_use]
    pub fn clock(&self) -> &dyn Clock {
        self.inner.clock.as_ref()
    }

    /// Returns the tasks that `cairn admin job list --system` shows for this gateway. Other parts of the process can add
    /// their own.
    #[must_use]
    pub fn tasks(&self) -> &cairn_world::TaskBoard {
        &self.inner.service.tasks
    }
}
