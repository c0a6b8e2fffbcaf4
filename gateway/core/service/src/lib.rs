//! The object service. It implements the rules of buckets and objects for all protocols.
//!
//! ```text
//!   protocol (s3_api, cas, admin)     parses a request, calls the service, renders the result
//!        │
//!        ├── access                   opens a bucket as a `BucketAccess`, and decides on intents
//!        ├── buckets, listings,       decide on what they do, or require a `BucketPermit`
//!        │   settings, objects,
//!        │   tags, locks, annotations,
//!        │   uploads, copies, commits
//!        ├── crypto                   the encryption of objects, and KMS keys
//!        ├── changes                  the change log
//!        ├── version_scan             all versions of a bucket, for background work
//!        ├── lost_objects             the objects whose data is lost, for the operator
//!        ├── notifications            the events that targets are notified of
//!        ├── accesses                 what a request or a job has read, changed or been refused
//!        ├── access_logs              the logs of requests that buckets get
//!        ├── inventories              regular reports that list the objects of a bucket
//!        ├── replication              replication rules, and the status of versions
//!        ├── old_store                objects that are not imported yet
//!        └── chunks, usage, cluster   the operations of the chunk API and the admin API
//!                │
//!                ├── cairn_identity   finds and changes users, and decides on their own accounts
//!                ├── cairn_data       stores bodies as chunks, reads and verifies chunks
//!                └── metadata client  sends one command for each change
//! ```
//!
//! Each operation is a method of [`Service`]. Its input and output are types of this crate and of
//! `cairn_objects`. This crate does not depend on HTTP. Two protocols that offer the same operation
//! call the same method.
//!
//! `cairn_jobs` uses the same methods for long-running work.
//!
//! All protocols share the error type [`S3Error`].

pub mod access;
pub mod access_logs;
pub mod accesses;
pub mod account_shares;
pub mod acls;
pub mod annotations;
pub mod attributes;
pub mod backup;
pub mod bucket_snapshots;
pub mod buckets;
mod change_version;
pub mod changes;
pub mod chunks;
pub mod commits;
pub mod copies;
pub mod crypto;
pub mod document_lease;
pub mod dry_runs;
#[cfg(test)]
mod fixture;
pub mod heard_sites;
pub mod inventories;
mod lifecycle;
pub mod listings;
mod locks;
pub mod lost_objects;
pub mod notifications;
pub mod objects;
pub mod old_store;
pub mod past;
pub mod replication;
pub mod settings;
mod settings_in_part;
#[cfg(debug_assertions)]
mod simulated;
pub mod spare_copies;
pub mod storage_classes;
mod store_time;
mod tags;
mod tags_and_lock;
// The unit tests include the source of their helpers. As a dependency, the helpers would use a second copy of this crate.
#[cfg(test)]
extern crate self as cairn_service;
#[cfg(test)]
#[path = "../../service-testing/src/lib.rs"]
pub mod testing;
mod traffic;
pub mod tuning;
pub mod uploads;
pub mod usage;
pub mod version_scan;

use std::sync::{Arc, OnceLock};

use cairn_cluster::ClusterControl;
use cairn_data::DataPath;
use cairn_data::documents::DocumentStore;
use cairn_data::hashing::Hashing;
use cairn_data::key_service::KeyService;
use cairn_data::memory::RequestMemory;
use cairn_data::metadata::Metadata;
use cairn_data::session::{Entered, Sessions};
use cairn_identity::Identities;
use cairn_identity::cache::Cache;
use cairn_objects::S3Error;
use cairn_objects::digest::EtagKind;
use cairn_rpc::{MetadataService, ShardRoutes};
use cairn_telemetry::Registry;
use cairn_wire::metadata as wire;
use cairn_world::{Clock, Entropy, HealthBoard, TaskBoard};

pub use access::{BucketAccess, BucketPermit};
pub use cairn_cluster as cluster;

use crate::account_shares::Shares;
use crate::changes::Tail;
use crate::crypto::{KnownKeys, StoreEncryption};
use crate::old_store::OldStore;
use crate::settings::KnownSettings;
use crate::traffic::Traffic;

/// The object service, which all requests of all protocols share.
#[derive(Debug)]
pub struct Service {
    /// The region of all buckets.
    pub region: String,
    /// What the ETags of new objects and parts are made of.
    pub etags: EtagKind,
    /// The source of random numbers.
    pub entropy: Arc<dyn Entropy>,
    /// Reads and writes chunks, and queries the metadata.
    pub path: Arc<DataPath>,
    /// The sessions of this gateway.
    pub sessions: Arc<Sessions>,
    /// The small documents that all gateways share.
    pub documents: DocumentStore,
    /// The accounts and users of the cluster.
    pub identities: Identities,
    /// The shares of the accounts in limited resources of the gateway.
    pub shares: Shares,
    /// The clock for dates and timeouts.
    pub clock: Arc<dyn Clock>,
    /// The status of the background tasks of this gateway.
    pub tasks: TaskBoard,
    /// The health of the process, if it reports any.
    pub health: OnceLock<Arc<HealthBoard>>,
    /// The logs of the gateway.
    pub logs: accesses::Logs,
    /// The counters of object bytes.
    traffic: Traffic,
    /// The keys that encrypt objects.
    keys: KnownKeys,
    /// The service with the KMS keys whose IDs begin with `vault/`.
    vault: Option<Arc<dyn KeyService>>,
    /// What is known about the encryption of the whole store.
    encryption: StoreEncryption,
    /// The cached buckets by name, for [`Service::open_for_write`].
    buckets: Cache<wire::Bucket>,
    /// What the IDs of uploads tell about this site.
    upload_mark: Cache<u64>,
    /// The settings of buckets, by their revision.
    settings: KnownSettings,
    /// The buckets and accounts without a quota.
    unlimited: Cache<()>,
    /// The newest changes of the change log.
    tail: Tail,
    /// The stores from which buckets are being imported.
    old_store: Arc<dyn OldStore>,
}

/// The dependencies of a [`Service`].
#[derive(Debug)]
pub struct Parts {
    /// The region of all buckets.
    pub region: String,
    /// The name of this gateway in its sessions.
    pub name: String,
    /// What the ETags of new objects and parts are made of.
    pub etags: EtagKind,
    /// The clock for dates and timeouts.
    pub clock: Arc<dyn Clock>,
    /// The source of random numbers.
    pub entropy: Arc<dyn Entropy>,
    /// The connection to the metadata.
    pub metadata: Arc<dyn MetadataService>,
    /// The connections to the disks.
    pub disks: Arc<dyn ShardRoutes>,
    /// The stores from which buckets are being imported.
    pub old_store: Arc<dyn OldStore>,
    /// The threads that hash the bodies of uploads.
    pub hashing: Hashing,
    /// The memory for the bodies of requests and responses.
    pub memory: RequestMemory,
    /// Switches the store's default encryption (SSE-S3) on or off. `None` keeps the stored setting.
    pub encrypts: Option<bool>,
    /// The service with the KMS keys whose IDs begin with `vault/`.
    pub vault: Option<Arc<dyn KeyService>>,
}

impl Service {
    /// Creates the service and registers its metrics. It sends nothing to the metadata or the disks
    /// before the first request.
    #[must_use]
    pub fn new(parts: Parts, registry: &Registry) -> Self {
        let clock = parts.clock;
        let metadata = Metadata::new(parts.metadata, Arc::clone(&clock));
        let path = DataPath::new(
            metadata.clone(),
            parts.disks,
            Arc::clone(&clock),
            parts.hashing,
        );
        let entropy = parts.entropy;
        let sessions = Sessions::new(
            metadata.clone(),
            Arc::clone(&clock),
            entropy.as_ref(),
            parts.name,
        );
        let sessions = Arc::new(sessions);
        let identities = Identities::new(
            metadata,
            Arc::clone(&path.views),
            Arc::clone(&sessions),
            Arc::clone(&clock),
            Arc::clone(&entropy),
        );
        Self {
            region: parts.region,
            etags: parts.etags,
            entropy,
            documents: DocumentStore::new(&path.metadata, &sessions),
            path: Arc::new(path.with_memory(parts.memory)),
            sessions,
            identities,
            shares: Shares::new(parts.memory),
            tasks: TaskBoard::new(Arc::clone(&clock)),
            health: OnceLock::new(),
            logs: accesses::Logs::default(),
            traffic: Traffic::new(registry),
            keys: KnownKeys::default(),
            encryption: StoreEncryption::new(parts.encrypts, parts.vault.is_some()),
            vault: parts.vault,
            buckets: Cache::default(),
            upload_mark: Cache::default(),
            settings: KnownSettings::default(),
            unlimited: Cache::default(),
            tail: Tail::default(),
            old_store: parts.old_store,
            clock,
        }
    }

    /// Returns the object bytes that were received in uploads, and those that were announced in responses.
    #[must_use]
    pub fn transferred(&self) -> (u64, u64) {
        (self.traffic.received.total(), self.traffic.sent.total())
    }

    /// Updates the metrics of the traffic by operation, by bucket and by account.
    pub fn export_traffic(&self, registry: &Registry) {
        self.traffic.export(registry);
    }

    /// Returns the operations on the cluster itself: its nodes, disks, codings and repair.
    #[must_use]
    pub fn cluster(&self) -> ClusterControl<'_> {
        ClusterControl {
            path: &self.path,
            sessions: &self.sessions,
        }
    }

    /// Enters the current session. A read does this before it reads the row of the object. The data
    /// that the row refers to is then kept until the session ends.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub async fn enter(&self) -> Result<Entered, S3Error> {
        Ok(self.sessions.enter().await?)
    }
}
