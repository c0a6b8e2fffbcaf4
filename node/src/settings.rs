//! The settings of servers, storage nodes and gateways.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairn_api::imports::Omission;
use cairn_declarations::buckets::BucketDeclaration;
use cairn_dirs::fast_dirs::FastDirSettings;
use cairn_dirs::growth::SchemeChoice;
use cairn_dirs::service_record::ServiceRecord;
use cairn_gateway::tls::TlsVersion;
use cairn_gateway::{Collector, ConsoleSettings, Settings as S3Settings, StoreReset};
use cairn_host::Fatal;
use cairn_membership::settings::{JoinSettings, PeerSettings, TokenRequest};
use cairn_model::capacity::Preset;
use cairn_model::{Coding, DomainLevel};
use cairn_rpc::quic::TcpPort;

use crate::Notify;
use crate::certificate::CertificateSource;
use crate::takeover::Takeover;

pub use cairn_wire::metadata::BuildName;

/// Where and how S3 is served.
#[derive(Clone, Debug)]
pub struct ServeSettings {
    /// The address of the S3 port.
    pub listen: SocketAddr,
    /// The port of a development server, which is bound already.
    pub development: Option<Arc<ResettablePort>>,
    /// The UDP address for other sites. Without it or `gateway.answers_sites`, the gateway takes no part in their exchange.
    pub site_listen: Option<SocketAddr>,
    /// The certificate of the S3 port.
    pub certificate: CertificateSource,
    /// The oldest version of TLS that the S3 port and the console accept.
    pub tls_min_version: TlsVersion,
    /// The settings of the gateway behind the port.
    pub gateway: S3Settings,
    /// The file of the audit log, or `-` for standard output. `None` writes none.
    pub audit_log: Option<PathBuf>,
    /// Whether the audit log includes reads and listings.
    pub audit_reads: bool,
    /// A file with the credentials of notification targets.
    pub notify_credentials_file: Option<PathBuf>,
    /// Where traces are sent. `None` sends none.
    pub traces: Option<TraceSettings>,
    /// A file with the certificates that are trusted for Vault. `None` trusts the public authorities.
    pub vault_cacert: Option<PathBuf>,
    /// A file with the credentials for Vault.
    pub vault_credentials_file: Option<PathBuf>,
    /// A file with the token for the metrics.
    pub metrics_token_file: Option<PathBuf>,
    /// The address of the web console.
    pub console_address: ConsoleAddress,
    /// The settings of the web console.
    pub console: ConsoleSettings,
    /// A file with the secret of the console at its identity provider.
    pub console_secret_file: Option<PathBuf>,
    /// The volume of MinIO that [`crate::from_minio::open`] has found.
    pub takeover: Option<Arc<Takeover>>,
    /// The settings of MinIO that the server ignores. `None` if [`crate::minio_settings::adopt`] has not examined them.
    pub minio_omissions: Option<Vec<Omission>>,
}

/// Where a process sends its traces, and how many.
#[derive(Clone, Debug, PartialEq)]
pub struct TraceSettings {
    /// The address of the collector.
    pub collector: Collector,
    /// The share of the requests that are traced, from 0 to 1. Clients decide about traces that they have begun, and
    /// storage nodes follow the gateways.
    pub share: f64,
}

/// The address of the web console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsoleAddress {
    /// There is no console.
    Off,
    /// The default address. If it cannot be used, there is no console.
    Default,
    /// An address that the operator has chosen. The process does not start if it cannot be used.
    Chosen(SocketAddr),
}

impl ServeSettings {
    /// Checks that S3 and websites have different domains, and the targets of notifications different names.
    ///
    /// # Errors
    /// A domain or a name that occurs twice.
    pub(crate) fn check(&self) -> Result<(), Fatal> {
        let gateway = &self.gateway;
        let mut names = BTreeSet::new();
        let mut targets = gateway.notification_targets.iter();
        if let Some(same) = targets.find(|target| !names.insert(target.name())) {
            let option = format!("--notify {}", same.name());
            return Err(Fatal::new(option, "another target has the same name"));
        }
        let mut domains = gateway.website_domains.iter();
        match domains.find(|domain| gateway.domains.contains(domain)) {
            Some(domain) => Err(Fatal::new(
                format!("--website-domain {domain}"),
                "--domain has the same name: websites and S3 need different domains",
            )),
            None => Ok(()),
        }
    }
}

/// The settings of a server: a whole store in one process.
#[derive(Clone, Debug)]
pub struct ServerSettings {
    /// The data directories, one for each disk.
    pub dirs: Vec<PathBuf>,
    /// The percentage of each file system that writes leave free.
    pub keep_free: u8,
    /// The time within which every record on the disks is verified.
    pub scrub_period: Duration,
    /// Where and how S3 is served.
    pub serve: ServeSettings,
    /// A file of users and settings that is applied at every start.
    pub bootstrap: Option<PathBuf>,
    /// Buckets of the root user that every start creates unless they exist.
    pub buckets: Vec<BucketDeclaration>,
    /// Whether the start fails if the directories have no store.
    pub forbids_new_store: bool,
    /// The most memory in bytes. `None` follows the limit of the container or the machine.
    pub memory: Option<u64>,
    /// The erasure code of a new store, or of one that gets disks or machines. `None` derives it from the number of disks.
    pub coding: Option<Coding>,
    /// The failure domain of a new store. `None` is the disk.
    pub domain: Option<DomainLevel>,
    /// Where the metadata and the indexes are.
    pub fast_dirs: FastDirSettings,
    /// How the server takes part in a cluster.
    pub machine: MachineSettings,
    /// A file with the master key. Without it the key comes from the environment, or is generated.
    pub master_key_file: Option<PathBuf>,
    /// The program that the process runs.
    pub build: BuildName,
    /// Receives what the operator is told.
    pub notify: Notify,
}

impl ServerSettings {
    /// What the options say about the scheme.
    pub(crate) fn scheme_choice(&self) -> SchemeChoice {
        SchemeChoice {
            coding: self.coding,
            domain: self.domain,
            planned: None,
        }
    }

    /// Where the server remembers its store. The store of a development server is disposable.
    pub(crate) fn service_record(&self) -> Option<ServiceRecord> {
        match self.serve.gateway.preset {
            Preset::Production => ServiceRecord::of_process(),
            Preset::Development => None,
        }
    }
}

/// How a server takes part in a cluster. A member remembers its addresses and its zone.
#[derive(Clone, Debug, Default)]
pub struct MachineSettings {
    /// The address (host:port) under which the other members call the server. With it, a server becomes a member.
    pub advertised: Option<String>,
    /// The UDP address that a member listens on. `None` derives it from the advertised one.
    pub listen: Option<SocketAddr>,
    /// The TCP port on which a member accepts and returns the cells of shards.
    pub tcp_port: TcpPort,
    /// The zone of the machine, or nothing.
    pub zone: String,
    /// How a server with empty directories joins a cluster, and how a member finds the others.
    pub join: JoinSettings,
    /// The machines with which the server forms a cluster without tokens.
    pub peers: Option<PeerSettings>,
    /// Join tokens that the server writes when it becomes the first node.
    pub issue: Vec<TokenRequest>,
}

/// The settings of a storage node.
#[derive(Clone, Debug)]
pub struct StorageNodeSettings {
    /// The data directories, one for each disk. The first one also holds the identity of the node.
    pub dirs: Vec<PathBuf>,
    /// The percentage of each file system that writes leave free.
    pub keep_free: u8,
    /// The time within which every record on the disks is verified.
    pub scrub_period: Duration,
    /// The most memory in bytes. `None` follows the limit of the container or the machine.
    pub memory: Option<u64>,
    /// Where the metadata and the indexes are.
    pub fast_dirs: FastDirSettings,
    /// The UDP address that the node listens on.
    pub listen: SocketAddr,
    /// The TCP port on which the node accepts and returns the cells of shards.
    pub tcp_port: TcpPort,
    /// The address (host:port) under which the other members call the node.
    pub advertised: String,
    /// The zone of the node: a room, a rack or a data centre.
    pub zone: String,
    /// Whether the node keeps a replica of the metadata and votes.
    pub is_voter: bool,
    /// Whether the node founds a cluster if its directory belongs to none. A founder is a voter.
    pub is_founder: bool,
    /// Whether the start fails if the first directory belongs to no cluster.
    pub forbids_new_store: bool,
    /// The properties of the cluster that a founder creates.
    pub founding: FoundingSettings,
    /// A file with the master key. Without it the key comes from the environment or from the other voters, or is
    /// generated.
    pub master_key_file: Option<PathBuf>,
    /// How the node joins a cluster, and finds its members.
    pub join: JoinSettings,
    /// Where traces are sent. `None` sends none.
    pub traces: Option<TraceSettings>,
    /// The program that the process runs.
    pub build: BuildName,
    /// Receives what the operator is told.
    pub notify: Notify,
}

/// The properties of a new cluster.
#[derive(Clone, Debug)]
pub struct FoundingSettings {
    /// The erasure code. `None` is 4+2.
    pub coding: Option<Coding>,
    /// The failure domain over which the shards of a chunk are spread. `None` is the node.
    pub domain: Option<DomainLevel>,
    /// A file of users and settings.
    pub bootstrap: Option<PathBuf>,
    /// Buckets of the root user.
    pub buckets: Vec<BucketDeclaration>,
    /// Join tokens that the founder writes for the other members.
    pub issue: Vec<TokenRequest>,
}

/// The settings of a gateway.
#[derive(Clone, Debug)]
pub struct GatewaySettings {
    /// The directory that holds the identity of the gateway. It holds no data.
    pub dir: PathBuf,
    /// Where and how S3 is served.
    pub serve: ServeSettings,
    /// The most memory in bytes. `None` follows the limit of the container or the machine.
    pub memory: Option<u64>,
    /// The zone of the gateway.
    pub zone: String,
    /// How the gateway joins a cluster, and finds its members.
    pub join: JoinSettings,
    /// The program that the process runs.
    pub build: BuildName,
    /// Receives what the operator is told.
    pub notify: Notify,
}

/// The S3 port, which stays open during a reset.
#[derive(Debug)]
pub struct ResettablePort {
    pub(crate) listener: std::net::TcpListener,
    pub(crate) reset: Arc<StoreReset>,
}
