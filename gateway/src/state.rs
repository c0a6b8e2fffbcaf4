//! The state that all requests of the gateway share.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use cairn_admin::{AdminState, Console};
use cairn_exchange::Exchange;
use cairn_jobs::Jobs;
use cairn_model::NodeId;
use cairn_remote::Vault;
use cairn_replication::Loopback;
use cairn_requests::Authenticator;
use cairn_rpc::trace::Recorder;
use cairn_s3::Hosts;
use cairn_s3::website::Sites;
use cairn_service::Service;
use cairn_service::cluster::MemberWatch;
use cairn_telemetry::RequestIds;
use cairn_world::{CheckedFaults, Clock, HealthBoard};

use crate::access_log::AccessLogs;
use crate::audit::Audit;
use crate::metrics::Metrics;
use crate::settings::Settings;

/// The object service, and the state that only the HTTP server needs.
#[derive(Debug)]
pub(crate) struct AppState {
    pub(crate) settings: Settings,
    pub(crate) hosts: Hosts,
    /// The hosts of websites, which do not belong to S3.
    pub(crate) sites: Sites,
    /// Finds the users of requests.
    pub(crate) authenticator: Arc<Authenticator>,
    /// The features on top of the object service, which the JSON API, `mc admin` and the console control.
    pub(crate) admin: Arc<AdminState>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) ids: RequestIds,
    pub(crate) service: Arc<Service>,
    /// The gRPC services.
    pub(crate) grpc: cairn_grpc::Server,
    /// The long-running work.
    pub(crate) jobs: Arc<Jobs>,
    /// The identity providers that cannot be read.
    pub(crate) provider_faults: Arc<CheckedFaults>,
    pub(crate) metrics: Metrics,
    /// The S3 API of this gateway, through which replication writes to buckets of the same cluster.
    pub(crate) loopback: Arc<dyn Loopback>,
    /// The exchange with other sites.
    pub(crate) exchange: Arc<Exchange>,
    /// The places for tunnels of other sites.
    pub(crate) site_tunnels: Arc<tokio::sync::Semaphore>,
    /// The access logs of buckets.
    pub(crate) access_logs: AccessLogs,
    /// The connection to Vault, if there is one.
    pub(crate) vault: Option<Arc<Vault>>,
    /// The audit log, if there is one.
    pub(crate) audit: OnceLock<Audit>,
    /// The recorder of traces, if the process sends any.
    pub(crate) recorder: Option<Arc<Recorder>>,
    /// The members of the cluster, if the process watches them.
    pub(crate) members: Option<Arc<dyn MemberWatch>>,
    /// The id of the process, if it reports its health.
    pub(crate) node: Option<NodeId>,
    /// The web console, if there is one.
    pub(crate) console: Option<Arc<Console>>,
    /// Whether the gateway was told to stop. It still handles requests, but readiness fails, so that load balancers use
    /// other gateways.
    pub(crate) is_stopping: Arc<AtomicBool>,
}

impl AppState {
    /// Connects the health checks with the health of the process `node`.
    pub(crate) fn report_health(&self, node: NodeId, board: Arc<HealthBoard>) {
        self.exchange.belong_to(node.0);
        board.watch(&self.service.identities.ldap_health);
        board.watch(&self.service.path);
        board.watch(&self.provider_faults);
        board.watch(&self.admin.import.faults);
        self.service.health.get_or_init(|| board);
    }
}
