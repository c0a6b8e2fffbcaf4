//! Receipts: a transparency log of the changes of each bucket that asks for one, stored as objects in another bucket.
//!
//! ```text
//!   manage ──> row of the bucket <── writer ─┬─ batch     reads the change log once for all logs
//!                      │                     ├─ append    tiles, then the row
//!   prove <────────────┤                     ├─ publish   signs what the row has, and asks the witnesses
//!     ▲                                      ├─ restore   begins the next log
//!     └──────────── folder <─────────────────┴─ removal   of entries, for erasure and expiry
//!
//!   witness   signs the checkpoints of other logs
//! ```
//!
//! The formats and their rules are in `cairn_tlog`. `docs/internals/transparency-log.md` explains the design.

mod append;
mod asked;
mod batch;
mod erasure;
mod error;
mod expiry;
mod folder;
mod job;
mod manage;
mod prove;
mod publish;
mod removal;
mod report;
mod rest;
mod restore;
mod row;
#[cfg(test)]
mod tests;
mod tuning;
mod witness;
mod witnesses;
mod writer;

use std::sync::{Arc, OnceLock};

use cairn_remote::witnesses::OverHttp;
use cairn_service::{BucketAccess, Service};
use cairn_telemetry::Registry;

pub use asked::Asked;
pub use cairn_api::receipts::{
    EraseEntries, LogSettings, LogState, NewWitness, ReceiptLogs, ResumeLog, TrustLog,
    WitnessReport, Witnesses,
};
pub use cairn_remote::witnesses::WitnessNetwork;
pub use error::ReceiptError;
pub use job::ReceiptsJob;
pub use witness::Witness;

use crate::row::LogSubject;

/// The name of the job that writes the logs.
pub const JOB_NAME: &str = "receipts";

/// What a log is about.
#[derive(Debug)]
pub enum Subject {
    /// The changes of a bucket and its objects.
    Bucket(BucketAccess),
    /// The changes of accounts and of the cluster. The operator has this account.
    Cluster(String),
}

impl Subject {
    fn log_subject(&self) -> LogSubject {
        match self {
            Self::Bucket(access) => LogSubject::Bucket(access.bucket().id),
            Self::Cluster(_) => LogSubject::Cluster,
        }
    }
}

/// The receipts of a gateway.
#[derive(Debug)]
pub struct Receipts {
    service: Arc<Service>,
    network: OnceLock<Arc<dyn WitnessNetwork>>,
    over_http: OverHttp,
    writer: writer::WriterState,
    quiet: tokio::sync::Mutex<Option<rest::QuietState>>,
}

impl Receipts {
    /// Prepares the receipts of a gateway. `allows_private` is whether witnesses may have private addresses.
    #[must_use]
    pub fn new(service: Arc<Service>, allows_private: bool, registry: &Registry) -> Self {
        Self {
            service,
            network: OnceLock::new(),
            over_http: OverHttp { allows_private },
            writer: writer::WriterState::new(registry),
            quiet: tokio::sync::Mutex::default(),
        }
    }

    /// Replaces HTTP as the way to witnesses. A second call has no effect.
    pub fn connect(&self, network: Arc<dyn WitnessNetwork>) {
        self.network.get_or_init(|| network);
    }

    /// Returns the cluster as a witness of other logs.
    #[must_use]
    pub fn witness(&self) -> Witness<'_> {
        Witness {
            service: &self.service,
        }
    }
}

/// Returns the generation of the cluster, which rises with each restore.
async fn read_generation(service: &Service) -> Result<u16, ReceiptError> {
    let cluster = service.cluster().read_cluster().await?;
    Ok(u16::try_from(cluster.generation).unwrap_or(u16::MAX))
}

/// Returns random bytes in hexadecimal.
fn random_id<const BYTES: usize>(service: &Service) -> String {
    let mut random = [0; BYTES];
    service.entropy.fill(&mut random);
    hex::encode(random)
}
