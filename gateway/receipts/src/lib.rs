//! Receipts: a transparency log of the changes of each bucket that asks for one, stored as objects in another bucket.
//!
//! ```text
//!   manage ──> row of the bucket <── writer ─┬─ pass      reads the change log once for all logs
//!                      │                     ├─ append    tiles, then the row
//!   prove <────────────┤                     ├─ publish   signs what the row has, and asks the witnesses
//!     ▲                                      ├─ restore   begins the next log
//!     └──────────── folder <─────────────────┴─ removal   of expired and erased entries
//!
//!   witness   signs the checkpoints of other logs
//! ```
//!
//! The formats and their rules are in `cairn_tlog`. `docs/design/receipts.md` explains the design.

mod append;
mod asked;
mod documents;
mod error;
mod folder;
mod manage;
mod pass;
mod prove;
mod publish;
mod removal;
mod report;
mod restore;
mod row;
mod tuning;
mod witness;
mod witnesses;
mod writer;

use std::sync::{Arc, OnceLock};

use cairn_remote::witnesses::OverHttp;
use cairn_service::{BucketAccess, Service};
use cairn_telemetry::Registry;

pub use asked::Asked;
pub use cairn_remote::witnesses::WitnessNetwork;
pub use error::ReceiptError;
pub use manage::{Enable, Erase};
pub use report::{LogReport, Report, State};
pub use restore::Resume;
pub use witness::{NewWitness, Trust, Witness, WitnessReport, WitnessedLog};
pub use witnesses::Witnesses;

/// The name of the job that writes the logs.
pub const JOB_NAME: &str = "receipts";
/// The action with which a caller gets the receipts of a bucket.
pub const GET_RECEIPT: &str = "cairn:GetReceipt";
/// The action with which a caller manages the log of a bucket, or lets a bucket store one.
pub const MANAGE_RECEIPTS: &str = "cairn:ManageReceipts";

/// What a log is about.
#[derive(Debug)]
pub enum Subject {
    /// The changes of a bucket and its objects.
    Bucket(BucketAccess),
    /// The changes of accounts and of the cluster. The operator has this account.
    Cluster(String),
}

impl Subject {
    /// Returns the ID of the bucket, or 0 for the cluster.
    fn id(&self) -> u64 {
        match self {
            Self::Bucket(access) => access.bucket().id,
            Self::Cluster(_) => 0,
        }
    }
}

/// The receipts of a gateway.
#[derive(Debug)]
pub struct Receipts {
    service: Arc<Service>,
    network: OnceLock<Arc<dyn WitnessNetwork>>,
    over_http: OverHttp,
    writer: writer::Writer,
}

impl Receipts {
    /// Prepares the receipts of a gateway. `allows_private` is whether witnesses may have private addresses.
    #[must_use]
    pub fn new(service: Arc<Service>, allows_private: bool, registry: &Registry) -> Self {
        Self {
            service,
            network: OnceLock::new(),
            over_http: OverHttp { allows_private },
            writer: writer::Writer::new(registry),
        }
    }

    /// Replaces HTTP as the way to witnesses. A second call has no effect.
    pub fn connect(&self, network: Arc<dyn WitnessNetwork>) {
        self.network.get_or_init(|| network);
    }

    /// Returns the cluster as a witness of other logs.
    #[must_use]
    pub fn witness(&self) -> Witness<'_> {
        Witness(&self.service)
    }
}

/// Returns random bytes in hexadecimal.
fn random_id<const BYTES: usize>(service: &Service) -> String {
    let mut random = [0; BYTES];
    service.entropy.fill(&mut random);
    hex::encode(random)
}
