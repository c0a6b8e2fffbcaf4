//! The parts of a gateway that the admin APIs show and control.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_backup_jobs::Backups;
use cairn_catalog::Catalog;
use cairn_exchange::Exchange;
use cairn_import::Import;
use cairn_jobs::{Jobs, Notifications};
use cairn_receipts::Receipts;
use cairn_remote::identity_providers::Issuers;
use cairn_replication::Replicator;
use cairn_requests::Authenticator;
use cairn_service::Service;
use cairn_world::Clock;

use crate::history::History;
use crate::space::ContentSurvey;
use crate::trace_listeners::TraceListeners;

/// The parts of a gateway that the admin APIs show and control. The gateway creates and runs them.
#[derive(Debug)]
pub struct AdminState {
    /// The name of the gateway.
    pub name: String,
    /// The node of the process, if it is a member of a cluster.
    pub node: Option<u64>,
    /// The clock of the process.
    pub clock: Arc<dyn Clock>,
    /// When the gateway was created, on the monotonic clock.
    pub begun: Duration,
    /// Whether the gateway was told to stop.
    pub is_stopping: Arc<AtomicBool>,
    /// Finds the users of requests.
    pub authenticator: Arc<Authenticator>,
    /// The keys of identity providers.
    pub issuers: Arc<Issuers>,
    /// The object service.
    pub service: Arc<Service>,
    /// Finds and counts objects.
    pub catalog: Catalog,
    /// The long-running work.
    pub jobs: Arc<Jobs>,
    /// The complete backups.
    pub backups: Arc<Backups>,
    /// The stores from which buckets are being imported.
    pub import: Arc<Import>,
    /// The targets of notifications.
    pub notifications: Arc<Notifications>,
    /// The replication of buckets.
    pub replicator: Arc<Replicator>,
    /// The exchange with other sites.
    pub exchange: Arc<Exchange>,
    /// The logs of receipts, and the witness of other logs.
    pub receipts: Arc<Receipts>,
    /// What the buckets and accounts contain, for the view of the space.
    pub content_survey: ContentSurvey,
    /// The load of the last hour.
    pub history: Arc<History>,
    /// Why the TLS certificate of this gateway needs attention, and the remedy.
    pub certificate_warning: Mutex<Option<String>>,
    /// Who watches the requests live.
    pub trace_listeners: TraceListeners,
    /// Only a development server can be reset.
    pub reset: Option<Arc<crate::StoreReset>>,
}
