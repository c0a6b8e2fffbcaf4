//! The type [`Gateway`], with which a process runs a gateway.

use std::io::Write;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use cairn_admin::{Console, OwnGateway, RequestHandler};
use cairn_boxed::boxed;
use cairn_model::capacity::Preset;
use cairn_requests::trail::{self, SignIn};
use cairn_rpc::sites::SiteNetwork;
use cairn_service::cluster::ClusterControl;
use cairn_telemetry::Registry;
use cairn_world::Clock;
use futures_util::future::BoxFuture;
use http::{Request, Response};

use crate::audit::Audit;
use crate::health::HealthChecks;
use crate::observers::ObservedRequest;
use crate::request_log::Asked;
use crate::state::AppState;
use crate::{app, backoff, grpc, host_aliases};

/// A gateway. Clones are cheap and share the same state.
#[derive(Clone, Debug)]
pub struct Gateway {
    pub(crate) inner: Arc<AppState>,
    pub(crate) health: Arc<HealthChecks>,
    router: axum::Router,
}

impl Gateway {
    pub(crate) fn new(inner: Arc<AppState>) -> Self {
        let health = Arc::new(HealthChecks::new(Arc::clone(&inner)));
        Self {
            router: app::router(Arc::clone(&inner), Arc::clone(&health)),
            inner,
            health,
        }
    }

    /// Writes an audit log to `file` from now on, so the requests of the start itself are not in it.
    /// Each call of `write` gets whole lines. A gateway has
    /// one audit log, so a second call has no effect. It must come before [`Gateway::keep`].
    pub fn audit_to(&self, file: impl Write + Send + 'static) {
        let registry = self.inner.metrics.registry();
        let clock = Arc::clone(&self.inner.clock);
        let log = || Audit::new(file, clock, registry);
        self.inner.audit.get_or_init(log);
        self.inner.service.logs.enable_audit_log();
    }

    /// Includes reads and listings in the audit log from now on.
    pub fn audit_reads(&self) {
        self.inner.service.logs.audit_reads();
    }

    /// Makes the status show a warning about the TLS certificate, or ends the warning with `None`.
    pub fn warn_of_certificate(&self, warning: Option<String>) {
        *cairn_world::lock(&self.inner.admin.certificate_warning) = warning;
    }

    /// Makes `/health/ready` fail for this reason although requests are served, or ends that with `None`.
    pub fn withhold_readiness(&self, why: Option<&'static str>) {
        *cairn_world::lock(&self.health.withheld) = why;
    }

    /// Gives the gateway its port for other sites. It must come before [`Gateway::keep`].
    pub fn connect_sites(&self, network: Arc<dyn SiteNetwork>) {
        self.inner.exchange.connect(network);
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
    async fn route(&self, mut request: Request<Body>) -> Response<Body> {
        // Monitors ask all the time, and must not keep the process from being idle.
        if !app::ABOUT_THE_SERVER.contains(&request.uri().path()) {
            self.inner.clock.note_activity();
        }
        if cairn_grpc::is_call(&request) {
            return grpc::answer(&self.inner, &self.router, request).await;
        }
        if self.inner.settings.preset == Preset::Development
            && let Some(name) = self.inner.hosts.possible_alias(Asked::of(&request).host())
        {
            let (method, uri) = (request.method().clone(), request.uri().clone());
            host_aliases::decide(&self.inner, name, method, uri).await;
        }
        // An archive reads its objects with requests to this gateway.
        if request.uri().path().ends_with("/archive") {
            request.extensions_mut().insert(self.for_console());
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

    /// The operator's commands for the members, for use by the process itself.
    #[must_use]
    pub fn cluster(&self) -> ClusterControl<'_> {
        self.inner.service.cluster()
    }

    /// Answers a request to the console. Of these, only sign-ins have a line of their own in the audit log and the trace.
    pub(crate) async fn answer_console(
        &self,
        console: &Console,
        request: Request<Body>,
    ) -> Response<Body> {
        let own = self.for_console();
        let mut response = if console.is_sign_in(&request) {
            let audit = self.inner.audit.get();
            let observed = ObservedRequest::new(&self.inner, audit, None, "console", &request);
            let answered = async {
                trail::sign_in(SignIn::Attempted);
                console.respond(&own, request).await
            };
            observed.follow(answered).await
        } else {
            console.respond(&own, request).await
        };
        backoff::add_retry_after(&mut response, self.inner.ids.draw());
        response
    }

    /// Returns this gateway as its console reaches it.
    pub(crate) fn for_console(&self) -> OwnGateway {
        OwnGateway::new(Arc::clone(&self.inner.admin), Arc::new(self.clone()))
    }
}

impl RequestHandler for Gateway {
    fn handle(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        Box::pin(self.respond(request))
    }
}
