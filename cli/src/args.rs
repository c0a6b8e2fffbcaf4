//! The commands and options of `cairn`, and their conversion to the settings of a process.

mod accounts;
mod admin;
mod bench;
mod bucket_snapshots;
mod codings;
mod console;
mod cp;
mod find;
mod import;
mod import_all;
mod jobs;
mod machine;
mod new_store;
mod parse;
mod proxy;
mod receipts;
mod repair;
mod replication;
mod setting;
mod sites;
mod usage;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use cairn_gateway::{AddressRange, Collector, Settings, VaultNamespace, VaultSettings};
use cairn_model::{Coding, typed};
use cairn_node::settings::{
    CertificateSource, ConsoleAddress, FoundingSettings, GatewaySettings, ServeSettings,
    ServerSettings, StorageNodeSettings, TokenRequest, TokenSource, TraceSettings,
};
use cairn_objects::digest::EtagKind;
use cairn_placement::DomainLevel;
use cairn_rpc::quic::{Roles, TcpPort};
use clap::{ArgAction, Parser, Subcommand};
use clap_complete::Shell;

use crate::{Fatal, notices, version};
pub(crate) use accounts::{
    AccountArgs, GroupCommand, Holder, HolderArgs, KeyArgs, KeyCommand, KmsKeyCommand,
    KmsKeysCommand, PolicyCommand, RoleCommand,
};
pub(crate) use admin::{
    AdminArgs, AdminCommand, BucketCommand, ChangeLogCommand, ClockCommand, ConnectArgs,
    DiskCommand, LimitCommand, NewLimitArgs, NewUserArgs, NodeCommand, RestoreBucketArgs,
    StorageClassCommand, UserCommand,
};
pub(crate) use bench::{BenchArgs, Work};
pub(crate) use bucket_snapshots::{BucketSnapshotArgs, BucketSnapshotCommand, ScheduleArgs};
pub(crate) use codings::{CodingCommand, SetCodingArgs};
pub(crate) use console::ConsoleArgs;
pub(crate) use cp::{
    AccessArgs, CpArgs, LsArgs, MvArgs, OutputArgs, Place, SyncArgs, TransferArgs,
};
pub(crate) use find::{DuArgs, FindArgs, SearchArgs};
pub(crate) use import::{ImportArgs, ImportIamArgs, MissingKeys};
pub(crate) use jobs::{JobArgs, JobCommand, Keys, Location, Operation, Versions};
use machine::{FastDirArgs, MachineArgs};
use new_store::NewStoreArgs;
pub(crate) use receipts::{
    GetReceiptArgs, LogArgs, ReceiptCommand, ReceiptsCommand, SaltArgs, VerifyArgs, WitnessArgs,
    WitnessCommand,
};
pub(crate) use repair::{MaintenanceArgs, RepairArgs};
pub(crate) use replication::{
    NewTargetArgs, ReplicatingKeyCommand, ReplicationCommand, TargetCommand,
};
use setting::Setting;
pub(crate) use sites::{ConflictPolicy, FirstBuckets, SiteCommand, SiteJoinArgs, SiteOptionsArgs};
pub(crate) use usage::{AccountQuotaArgs, BucketQuotaArgs, QuotaArgs};

/// An S3-compatible object store
#[derive(Debug, Parser)]
#[command(name = "cairn", version = version::TEXT)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a whole store in one process, on one or more directories, or one machine of a cluster
    Server(Box<ServerArgs>),
    /// Run a storage node of a cluster, with or without a replica of the metadata
    StorageNode(StorageNodeArgs),
    /// Run a gateway, which serves S3 in front of a cluster
    Gateway(Box<GatewayArgs>),
    /// Create a one-time token with which a node joins a cluster
    Token(TokenArgs),
    /// Replace the credentials of a cluster's root user, for example if they are lost
    RootKeys(RootKeysArgs),
    /// Restore a cluster from a backup or from its last voter: makes a new cluster of one stopped voter's directory
    Restore(RestoreArgs),
    /// Check whether a process works. Exit code 0: it does; 1: it does not, and the output says why
    Health(HealthArgs),
    /// Check whether this machine can run Cairn: clock, ports, disks, limits. Exit code 1 if it cannot
    Doctor(DoctorArgs),
    /// Print a profile for ~/.aws/config with endpoint, region and keys
    Profile(ProfileArgs),
    /// Put load on an S3 endpoint and measure rate, latency and the processor time of the server
    Bench(BenchArgs),
    /// Print the completions for a shell
    Completions(CompletionsArgs),
    /// Write the manual pages to a directory
    Manual(ManualArgs),
    /// Run a cluster on this machine for development
    #[command(subcommand)]
    Dev(DevCommand),
    /// Inspect and change a running store
    Admin(AdminArgs),
    /// Keep clusters in several places equal, while all of them accept writes
    Site(AdminArgs<SiteCommand>),
    /// Upload or download a file or a folder, and transfer only what the other side lacks
    Cp(CpArgs),
    /// Make a prefix equal to a folder, or a folder equal to a prefix
    Sync(SyncArgs),
    /// Rename an object or a folder inside of its bucket, without copying. Exit code 1 if an object stays behind
    Mv(MvArgs),
    /// List buckets or objects
    Ls(LsArgs),
    /// Find objects by name, size, time, tags or metadata
    Find(FindArgs),
    /// Show the sizes of folders or buckets
    Du(DuArgs),
    /// Freeze the state of a bucket, and compare, restore or fork it later
    Snapshot(AdminArgs<BucketSnapshotCommand>),
    /// Get the proof that an object was stored, changed or deleted
    Receipt(AdminArgs<ReceiptCommand>),
    /// Check a receipt or the copy of a log, without the store. Exit code 1 if it proves nothing
    Verify(VerifyArgs),
    /// Run a witness, which signs a checkpoint of a log only if it extends the last one
    Witness(WitnessArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct CompletionsArgs {
    /// Shell that gets them
    pub(crate) shell: Shell,
}

#[derive(Debug, Parser)]
pub(crate) struct ManualArgs {
    /// Directory for the pages, which is created if it does not exist
    pub(crate) dir: PathBuf,
}

/// Options of the S3 port.
#[derive(Debug, Parser)]
pub(crate) struct ServeArgs {
    /// Address of the S3 port.
    #[arg(long, visible_alias = "address", default_value = "127.0.0.1:9000", env = "CAIRN_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) listen: SocketAddr,
    /// Serve HTTPS with this certificate (PEM, followed by its chain). Renewed files are taken within seconds
    #[arg(
        long,
        value_name = "FILE",
        requires = "tls_key",
        env = "CAIRN_TLS_CERT",
        value_parser = setting::path()
    )]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key of the certificate (PEM: PKCS#8, SEC1 or PKCS#1)
    #[arg(
        long,
        value_name = "FILE",
        requires = "tls_cert",
        env = "CAIRN_TLS_KEY",
        value_parser = setting::path()
    )]
    pub(crate) tls_key: Option<PathBuf>,
    /// Serve HTTPS with a self-signed certificate, which is created once and kept in the first directory
    #[arg(long, conflicts_with_all = ["tls_cert", "tls_key"])]
    pub(crate) tls_self_signed: bool,
    /// Domain for virtual-hosted buckets: requests to BUCKET.NAME address the bucket. Can be given more than once
    #[arg(long = "domain", value_name = "NAME", value_parser = Setting(parse::domain))]
    pub(crate) domains: Vec<String>,
    /// Domain for websites: requests to BUCKET.NAME get the website of the bucket, and requests to NAME that of the
    /// bucket NAME. Can be given more than once; the variable separates names with commas
    #[arg(
        long = "website-domain",
        value_name = "NAME",
        value_delimiter = ',',
        env = "CAIRN_WEBSITE_DOMAIN",
        value_parser = Setting(parse::domain)
    )]
    pub(crate) website_domains: Vec<String>,
    /// Seconds for which the server still accepts requests after SIGTERM, while `/health/ready` returns 503. Choose the
    /// time that the load balancer needs to notice
    #[arg(
        long,
        value_name = "SECONDS",
        default_value = "0",
        value_parser = parse::leave
    )]
    pub(crate) leave: u64,
    /// Refuse presigned URLs and forms with Signature Version 2, which boto3, aws-cli 1 and s3cmd create by default
    #[arg(long)]
    pub(crate) no_signature_v2: bool,
    /// What the ETags of new objects are made of: md5, as on AWS, or crc64nvme, with which large uploads take less
    /// processor time. Clients do not compare such ETags with an MD5
    #[arg(long, value_name = "KIND", default_value = "md5", env = "CAIRN_ETAG", value_parser = Setting(parse::etag))]
    pub(crate) etag: EtagKind,
    /// Encrypt every new object (SSE-S3), unless the request or the bucket says how. Give this to all gateways of a
    /// cluster
    #[arg(
        long,
        env = "CAIRN_ENCRYPT",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) encrypt: bool,
    /// Accept keys for objects (SSE-C) over plain HTTP. Use it only where nobody else sees the traffic
    #[arg(
        long,
        env = "CAIRN_SSE_C_OVER_HTTP",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) sse_c_over_http: bool,
    /// HashiCorp Vault or OpenBao, for example `https://vault.example:8200`. Its transit engine has the KMS keys whose ids
    /// begin with vault/. Another path of the engine than transit follows the port
    #[arg(long, value_name = "URL", env = "CAIRN_VAULT_URL", value_parser = Setting(VaultSettings::parse))]
    pub(crate) vault_url: Option<VaultSettings>,
    /// Namespace in Vault
    #[arg(long, value_name = "NAME", env = "CAIRN_VAULT_NAMESPACE", requires = "vault_url", value_parser = Setting(VaultNamespace::parse))]
    pub(crate) vault_namespace: Option<VaultNamespace>,
    /// Trusted certificates for Vault (PEM). By default those that the system trusts
    #[arg(long, value_name = "FILE", env = "CAIRN_VAULT_CACERT", requires = "vault_url", value_parser = setting::path())]
    pub(crate) vault_cacert: Option<PathBuf>,
    /// File with a token for Vault, or with the lines `role_id=ID` and `secret_id=ID` of an AppRole. The same text can also
    /// be in `CAIRN_VAULT_CREDENTIALS`
    #[arg(long, value_name = "FILE", env = "CAIRN_VAULT_CREDENTIALS_FILE", requires = "vault_url", value_parser = setting::path())]
    pub(crate) vault_credentials_file: Option<PathBuf>,
    /// Proxies in front of the server, as addresses or ranges such as 10.0.0.0/24. Only their headers
    /// `X-Forwarded-For`, `X-Forwarded-Proto` and `Forwarded` name the client of a request
    #[arg(
        long,
        value_name = "RANGE,...",
        value_delimiter = ',',
        value_parser = parse::range
    )]
    pub(crate) trusted_proxies: Vec<AddressRange>,
    /// File for the audit log, or - for standard output: a line of JSON for each administrative change and each refused
    /// request
    #[arg(long, value_name = "FILE", env = "CAIRN_AUDIT_LOG", value_parser = setting::path())]
    pub(crate) audit_log: Option<PathBuf>,
    /// Target for the event notifications of buckets, for example orders=https://hooks.example/s3. Can be given more than
    /// once; the variable separates targets with white space
    #[arg(long, value_name = "NAME=URL", env = "CAIRN_NOTIFY", value_parser = Setting(parse::targets))]
    pub(crate) notify: Vec<parse::Targets>,
    /// File with the credentials of notification targets, a line NAME=CREDENTIALS for each. The same lines can also be in
    /// `CAIRN_NOTIFY_CREDENTIALS`
    #[arg(long, value_name = "FILE", env = "CAIRN_NOTIFY_CREDENTIALS_FILE", value_parser = setting::path())]
    pub(crate) notify_credentials_file: Option<PathBuf>,
    /// File with the token with which monitoring reads the names of buckets and accounts in /metrics. The token can also be
    /// in `CAIRN_METRICS_TOKEN`. Without one, only programs on this machine see these names
    #[arg(long, value_name = "FILE", env = "CAIRN_METRICS_TOKEN_FILE", value_parser = setting::path())]
    pub(crate) metrics_token_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) traces: TraceArgs,
    /// Percentage of the requests that are traced. Requests with the header traceparent follow their sender
    #[arg(
        long,
        value_name = "PERCENT",
        default_value = "1",
        env = "CAIRN_TRACE_PERCENT",
        value_parser = Setting(typed::percent)
    )]
    pub(crate) trace_percent: f64,
    /// Allow notification targets on this machine and in private networks
    #[arg(
        long,
        env = "CAIRN_NOTIFY_PRIVATE_ADDRESSES",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) notify_private_addresses: bool,
    #[command(flatten)]
    pub(crate) console: ConsoleArgs,
    /// Allow imports from stores on this machine and in private networks
    #[arg(
        long,
        env = "CAIRN_IMPORT_PRIVATE_ADDRESSES",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) import_private_addresses: bool,
    /// Allow targets of replication on this machine and in private networks
    #[arg(
        long,
        env = "CAIRN_REPLICATION_PRIVATE_ADDRESSES",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) replication_private_addresses: bool,
    /// Allow witnesses of receipts on this machine and in private networks
    #[arg(
        long,
        env = "CAIRN_WITNESS_PRIVATE_ADDRESSES",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) witness_private_addresses: bool,
    #[command(flatten)]
    pub(crate) proxy: proxy::ProxyArgs,
    /// Exchange changes with other sites without an open UDP port: call them, and answer them on the S3 port
    #[arg(long, env = "CAIRN_SITES", action = ArgAction::SetTrue, value_parser = Setting(typed::switch))]
    pub(crate) sites: bool,
    /// UDP address at which other sites reach this gateway, for example :9200. A site needs this or --sites at one gateway or more
    #[arg(long, value_name = "ADDRESS", env = "CAIRN_SITE_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) site_listen: Option<SocketAddr>,
}

impl ServeArgs {
    /// The settings of the ports. `console` is the address of the web console, unless the operator has chosen another.
    fn settings(self, console: ConsoleAddress) -> ServeSettings {
        let certificate = match (self.tls_cert, self.tls_key) {
            (Some(certificate), Some(key)) => CertificateSource::Files { certificate, key },
            _ if self.tls_self_signed => CertificateSource::SelfSigned,
            _ => CertificateSource::None,
        };
        let vault = self.vault_url;
        ServeSettings {
            listen: self.listen,
            certificate,
            gateway: Settings {
                domains: self.domains,
                website_domains: self.website_domains,
                leave: Duration::from_secs(self.leave),
                signature_v2: !self.no_signature_v2,
                etags: self.etag,
                encrypts: self.encrypt,
                customer_keys_over_http: self.sse_c_over_http,
                vault: vault.map(|vault| vault.in_namespace(self.vault_namespace)),
                trusted_proxies: self.trusted_proxies,
                notification_targets: self.notify.into_iter().flat_map(|one| one.0).collect(),
                notify_private_addresses: self.notify_private_addresses,
                import_private_addresses: self.import_private_addresses,
                replication_private_addresses: self.replication_private_addresses,
                witness_private_addresses: self.witness_private_addresses,
                answers_sites: self.sites,
                hash_threads: hash_threads(),
                ..Settings::default()
            },
            site_listen: self.site_listen,
            audit_log: self.audit_log,
            notify_credentials_file: self.notify_credentials_file,
            traces: self.traces.settings(self.trace_percent),
            metrics_token_file: self.metrics_token_file,
            console_address: self.console.address.unwrap_or(console),
            console: self.console.settings(),
            console_secret_file: self.console.secret_file,
            vault_cacert: self.vault_cacert,
            vault_credentials_file: self.vault_credentials_file,
        }
    }
}

/// The option for traces, which all processes of a cluster have.
#[derive(Debug, Parser)]
pub(crate) struct TraceArgs {
    /// Send traces of requests to this OpenTelemetry collector (OTLP over HTTP), for example http://127.0.0.1:4318
    #[arg(long = "traces", value_name = "URL", env = "CAIRN_TRACES", value_parser = Setting(Collector::parse))]
    pub(crate) collector: Option<Collector>,
}

impl TraceArgs {
    fn settings(self, percent: f64) -> Option<TraceSettings> {
        let share = percent / 100.0;
        self.collector
            .map(|collector| TraceSettings { collector, share })
    }
}

/// Returns the number of threads that hash long bodies. One thread hashes the bodies of many uploads in the time of one,
/// so half of the processors is enough.
fn hash_threads() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    // Where both digests of an upload are not computed at the same time, each of them needs a thread.
    let fewest = if cairn_digest::has_both() { 1 } else { 2 };
    (processors / 2).max(fewest)
}

/// Options of the data directories.
#[derive(Debug, Parser)]
pub(crate) struct StoreArgs {
    /// Percentage of each file system that stays free. When less is free, writes are refused with status 507, while
    /// deletes, compaction and repair continue. Two segments (at most 512 MiB) always stay free
    #[arg(
        long,
        value_name = "PERCENT",
        default_value = "5",
        value_parser = Setting(parse::keep_free),
        env = "CAIRN_KEEP_FREE"
    )]
    pub(crate) keep_free: u8,
}

/// The option for scrubbing. It is not among [`StoreArgs`], because `doctor` has no use for it.
#[derive(Debug, Parser)]
pub(crate) struct ScrubArgs {
    /// Days within which all data on the disks is read and checked, from 1 to 365
    #[arg(
        long,
        value_name = "DAYS",
        default_value = "14",
        value_parser = Setting(parse::scrub_period),
        env = "CAIRN_SCRUB_PERIOD"
    )]
    pub(crate) scrub_period: Duration,
}

/// The option for memory, which all processes of a cluster have.
#[derive(Debug, Parser)]
pub(crate) struct MemoryArgs {
    /// Memory that the process may use, for example 512MiB; at least 256MiB. Caches, buffers and the numbers of connections
    /// and uploads follow from it. By default the limit of the container or service, or half of the machine's memory
    #[arg(long, value_name = "SIZE", env = "CAIRN_MEMORY", value_parser = Setting(parse::memory))]
    pub(crate) memory: Option<u64>,
}

/// The option for the master key. The key itself can only be in the environment, because other users see command lines.
#[derive(Debug, Default, Parser)]
pub(crate) struct MasterKeyArgs {
    /// File with the master key, which encrypts the secret keys of users and the keys of objects: 32 random bytes in
    /// hexadecimal or base64. The key can also be in `CAIRN_MASTER_KEY`. By default Cairn generates a key and keeps it in
    /// its data directories
    #[arg(long = "master-key-file", value_name = "FILE", env = "CAIRN_MASTER_KEY_FILE", value_parser = setting::path())]
    pub(crate) file: Option<PathBuf>,
}

#[derive(Debug, Parser)]
pub(crate) struct ServerArgs {
    /// Data directories, one for each disk. Up to three of them also hold a copy of the metadata
    #[arg(required = true)]
    pub(crate) dirs: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) store: StoreArgs,
    #[command(flatten)]
    pub(crate) scrub: ScrubArgs,
    #[command(flatten)]
    pub(crate) serve: ServeArgs,
    #[command(flatten)]
    pub(crate) master_key: MasterKeyArgs,
    #[command(flatten)]
    pub(crate) memory: MemoryArgs,
    #[command(flatten)]
    pub(crate) new_store: NewStoreArgs,
    /// Serve HTTPS with the files public.crt and private.key of this directory, as MinIO does
    #[arg(long, short = 'S', value_name = "DIR", conflicts_with_all = ["tls_cert", "tls_key", "tls_self_signed"])]
    pub(crate) certs_dir: Option<PathBuf>,
    /// Do not print the addresses of the server when it is ready
    #[arg(long)]
    pub(crate) quiet: bool,
    /// Write the log as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// File with users, buckets and settings (TOML), applied at every start until the server is a member of a cluster
    #[arg(long)]
    pub(crate) bootstrap: Option<PathBuf>,
    /// Number of data and parity shards of a new store, for example 4+2. `cairn admin coding set` changes it later
    #[arg(long, value_parser = parse::coding)]
    pub(crate) coding: Option<Coding>,
    /// Failure domain of a new store: disk (the default), node or zone. The last two need --advertise, and their coding
    /// is 1+2 by default
    #[arg(long, value_name = "DOMAIN", value_parser = parse::level)]
    pub(crate) failure_domain: Option<DomainLevel>,
    #[command(flatten)]
    pub(crate) fast_dirs: FastDirArgs,
    #[command(flatten)]
    pub(crate) machine: MachineArgs,
}

impl ServerArgs {
    /// The settings of the server.
    pub(crate) fn settings(mut self) -> ServerSettings {
        if let Some(dir) = &self.certs_dir {
            self.serve.tls_cert = Some(dir.join("public.crt"));
            self.serve.tls_key = Some(dir.join("private.key"));
        }
        ServerSettings {
            dirs: self.dirs,
            keep_free: self.store.keep_free,
            scrub_period: self.scrub.scrub_period,
            memory: self.memory.memory,
            serve: self.serve.settings(ConsoleAddress::Default),
            bootstrap: self.bootstrap,
            buckets: self.new_store.buckets(),
            forbids_new_store: self.new_store.is_forbidden,
            coding: self.coding,
            domain: self.failure_domain,
            fast_dirs: self.fast_dirs.settings(),
            machine: self.machine.settings(),
            master_key_file: self.master_key.file,
            build: version::build_name(),
            notify: if self.quiet {
                notices::show_quietly
            } else {
                notices::show
            },
        }
    }
}

/// Options with which a process joins a cluster. They are used once; later the data directory has the identity of the
/// member.
#[derive(Debug, Parser)]
pub(crate) struct JoinArgs {
    /// File with a join token. If it does not exist yet, the process waits for it
    #[arg(long, value_name = "FILE", env = "CAIRN_JOIN_TOKEN_FILE", value_parser = setting::path())]
    token_file: Option<PathBuf>,
    /// Join token, as `cairn token` prints it
    #[arg(
        long,
        value_name = "TOKEN",
        env = "CAIRN_JOIN_TOKEN",
        value_parser = setting::word(),
        hide_env_values = true,
        conflicts_with = "token_file"
    )]
    token: Option<String>,
}

impl JoinArgs {
    /// The source of the join token.
    pub(crate) fn token(&self) -> Option<TokenSource> {
        let text = self.token.clone().map(TokenSource::Text);
        text.or_else(|| self.token_file.clone().map(TokenSource::File))
    }
}

#[derive(Debug, Parser)]
pub(crate) struct StorageNodeArgs {
    /// Data directories, one for each disk. The first one also holds the identity of the node and its metadata
    #[arg(required = true)]
    pub(crate) dirs: Vec<PathBuf>,
    /// UDP address on which the node listens for other members
    #[arg(long, default_value = "127.0.0.1:9100", env = "CAIRN_NODE_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) listen: SocketAddr,
    /// TCP port for the bytes of objects: a number that a firewall permits, `any` free port, or `off`. What cannot use it
    /// takes the UDP port, which needs more processor time
    #[arg(long, value_name = "PORT", default_value = "any", env = "CAIRN_TCP_PORT", value_parser = Setting(parse::tcp_port))]
    pub(crate) tcp_port: TcpPort,
    /// Address under which other members reach the node, if it differs from the one it listens on
    #[arg(long, value_name = "HOST:PORT", env = "CAIRN_ADVERTISE", value_parser = setting::word())]
    pub(crate) advertise: Option<String>,
    /// Zone of the node: a room, a rack or a data centre
    #[arg(long, default_value = "", env = "CAIRN_ZONE", value_parser = setting::word())]
    pub(crate) zone: String,
    #[command(flatten)]
    pub(crate) store: StoreArgs,
    #[command(flatten)]
    pub(crate) scrub: ScrubArgs,
    #[command(flatten)]
    pub(crate) memory: MemoryArgs,
    #[command(flatten)]
    pub(crate) fast_dirs: FastDirArgs,
    /// Keep a replica of the metadata and vote
    #[arg(long)]
    pub(crate) metadata: bool,
    #[command(flatten)]
    pub(crate) master_key: MasterKeyArgs,
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    #[command(flatten)]
    pub(crate) traces: TraceArgs,
    #[command(flatten)]
    pub(crate) new_store: NewStoreArgs,
    #[command(flatten)]
    pub(crate) proxy: proxy::ProxyArgs,
    /// Found a new cluster if the directory belongs to none yet. Implies --metadata
    #[arg(long)]
    pub(crate) init: bool,
    /// Number of data and parity shards of the new cluster, 4+2 by default. With --init
    #[arg(long, value_parser = parse::coding)]
    pub(crate) coding: Option<Coding>,
    /// Failure domain of the new cluster: disk, node (the default) or zone. No two shards of a chunk share one. With --init
    #[arg(long = "failure-domain", visible_alias = "domain", value_parser = parse::level)]
    pub(crate) domain: Option<DomainLevel>,
    /// File with users and settings of the new cluster (TOML). With --init
    #[arg(long, requires = "init")]
    pub(crate) bootstrap: Option<PathBuf>,
    /// Write a one-time join token for a node with these roles to a file, for example storage+metadata=FILE. Can be
    /// given more than once. With --init
    #[arg(long, value_name = "ROLES=FILE", requires = "init", value_parser = parse::issue)]
    pub(crate) issue: Vec<TokenRequest>,
}

impl StorageNodeArgs {
    /// The settings of the node.
    pub(crate) fn settings(self) -> Result<StorageNodeSettings, Fatal> {
        Ok(StorageNodeSettings {
            advertised: self.advertised()?,
            dirs: self.dirs,
            keep_free: self.store.keep_free,
            scrub_period: self.scrub.scrub_period,
            listen: self.listen,
            memory: self.memory.memory,
            fast_dirs: self.fast_dirs.settings(),
            tcp_port: self.tcp_port,
            zone: self.zone,
            is_voter: self.metadata,
            is_founder: self.init,
            forbids_new_store: self.new_store.is_forbidden,
            founding: FoundingSettings {
                coding: self.coding,
                domain: self.domain,
                bootstrap: self.bootstrap,
                buckets: self.new_store.buckets(),
                issue: self.issue,
            },
            master_key_file: self.master_key.file,
            token: self.join.token(),
            // Gateways decide which requests are traced.
            traces: self.traces.settings(0.0),
            build: version::build_name(),
            notify: notices::show,
        })
    }

    /// The address under which other members reach the node.
    pub(crate) fn advertised(&self) -> Result<String, Fatal> {
        match &self.advertise {
            Some(address) => Ok(address.clone()),
            None if self.listen.ip().is_unspecified() => Err(Fatal::new(
                format!("--listen {}", self.listen),
                "others cannot call this address: say with --advertise HOST:PORT where they reach the node",
            )),
            None if self.listen.port() == 0 => Err(Fatal::new(
                "--listen",
                "choose a fixed port, because other members call the node there after a restart",
            )),
            None => Ok(self.listen.to_string()),
        }
    }
}

#[derive(Debug, Parser)]
pub(crate) struct GatewayArgs {
    /// Directory for the identity of the gateway. It holds no data
    pub(crate) dir: PathBuf,
    #[command(flatten)]
    pub(crate) serve: ServeArgs,
    #[command(flatten)]
    pub(crate) memory: MemoryArgs,
    /// Zone of the gateway
    #[arg(long, default_value = "", env = "CAIRN_ZONE", value_parser = setting::word())]
    pub(crate) zone: String,
    #[command(flatten)]
    pub(crate) join: JoinArgs,
}

impl GatewayArgs {
    /// The settings of the gateway.
    pub(crate) fn settings(self) -> GatewaySettings {
        GatewaySettings {
            token: self.join.token(),
            dir: self.dir,
            memory: self.memory.memory,
            serve: self.serve.settings(ConsoleAddress::Off),
            zone: self.zone,
            build: version::build_name(),
            notify: notices::show,
        }
    }
}

#[derive(Debug, Parser)]
pub(crate) struct TokenArgs {
    /// Data directory of a server in a cluster, or the first one of a metadata node, that runs on this machine
    pub(crate) dir: PathBuf,
    /// Roles of the new node: server (all three), storage, storage+metadata or gateway. By default server if the
    /// directory is that of a server, and storage otherwise
    #[arg(long, value_parser = parse::roles)]
    pub(crate) roles: Option<Roles>,
    /// Hours for which the token is valid
    #[arg(long, default_value = "1", value_parser = parse::token_hours)]
    pub(crate) hours: u64,
    /// Write the token to this file, which only its owner can read, and not to the terminal
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
}

#[derive(Debug, Parser)]
pub(crate) struct RootKeysArgs {
    /// First data directory of a metadata node that runs on this machine. If `CAIRN_ROOT_ACCESS_KEY` and
    /// `CAIRN_ROOT_SECRET_KEY` (or `_FILE`) are set, root gets these keys
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Parser)]
pub(crate) struct RestoreArgs {
    /// First data directory of a stopped voter, or a copy of it. All other voters must have stopped for good: two
    /// clusters with the same data would each lose what the other stores
    pub(crate) dir: PathBuf,
    /// Lowest generation of the restored cluster; by default the next one after the directory's. If this backup was
    /// restored before, choose a number above every generation that existed since
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) generation: u16,
    /// Use the metadata in this file or directory, which `cairn admin backup` has written, instead of the voter's own
    #[arg(long, value_name = "PATH", conflicts_with_all = ["look", "disks_only"])]
    pub(crate) backup: Option<PathBuf>,
    /// Restore although the clock of this machine is behind the metadata. The time of the store then stands still until
    /// the clock has caught up
    #[arg(long, conflicts_with_all = ["look", "disks_only"])]
    pub(crate) clock_is_behind: bool,
    /// Change nothing, and show where the voter's log ends
    #[arg(long, conflicts_with_all = ["generation", "disks_only"])]
    pub(crate) look: bool,
    #[command(flatten)]
    pub(crate) master_key: MasterKeyArgs,
    /// Turn another voter of the old cluster into a storage node. Its shards are kept, and its metadata is put aside
    #[arg(long, conflicts_with = "generation")]
    pub(crate) disks_only: bool,
    /// Prepare a storage node or gateway that joined after the backup. At its next start it joins with a new token, and
    /// keeps its identity and its shards
    #[arg(long, conflicts_with_all = ["generation", "backup", "clock_is_behind", "look", "disks_only"])]
    pub(crate) join_again: bool,
}

#[derive(Debug, Parser)]
pub(crate) struct HealthArgs {
    /// Address of a server or a gateway. By default the address in --dir, or http://127.0.0.1:9000
    #[arg(long, value_name = "URL", env = "CAIRN_ENDPOINT", value_parser = setting::word())]
    pub(crate) endpoint: Option<String>,
    /// Check only whether the process answers, not its metadata and disks
    #[arg(long)]
    pub(crate) live: bool,
    /// Check also whether the process accepts writes. Without this option, it is enough that it serves reads.
    /// It also succeeds while a node is missing; `cairn admin cluster` tells whether another one may stop
    #[arg(long, conflicts_with = "live")]
    pub(crate) writes: bool,
    /// Trusted certificates for https (PEM). By default those that the system trusts
    #[arg(long, value_name = "FILE", env = "CAIRN_CACERT", value_parser = setting::path())]
    pub(crate) cacert: Option<PathBuf>,
    /// Accept any certificate. The check sends no secrets
    #[arg(long)]
    pub(crate) insecure: bool,
    /// Data directory of a server or gateway on this machine, which has its address and its self-signed certificate. By
    /// default the one in `CAIRN_DIR`, or the current directory
    #[arg(long)]
    pub(crate) dir: Option<PathBuf>,
    /// Check the storage node with this first data directory, over QUIC
    #[arg(long, value_name = "DIR", conflicts_with_all = ["live", "writes", "insecure", "dir"])]
    pub(crate) node: Option<PathBuf>,
}

#[derive(Debug, Parser)]
pub(crate) struct DoctorArgs {
    /// Data directories that `server` or `storage-node` will get
    pub(crate) dirs: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) store: StoreArgs,
    #[command(flatten)]
    pub(crate) master_key: MasterKeyArgs,
    /// Address of the S3 port.
    #[arg(long, default_value = "127.0.0.1:9000", env = "CAIRN_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) listen: SocketAddr,
    /// UDP address of a storage node, if one is to run here
    #[arg(long, env = "CAIRN_NODE_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) node_listen: Option<SocketAddr>,
    /// Address of a running store whose clock is compared with the clock of this machine
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,
}

#[derive(Debug, Parser)]
pub(crate) struct ProfileArgs {
    /// Name of the profile, as in aws --profile NAME
    #[arg(long, default_value = "cairn", value_parser = parse::profile)]
    pub(crate) name: String,
    /// Address under which clients reach the store. By default the address in --dir, or http://127.0.0.1:9000
    #[arg(long, value_name = "URL", env = "CAIRN_ENDPOINT", value_parser = setting::word())]
    pub(crate) endpoint: Option<String>,
    /// Certificates that clients have to trust for https (PEM). By default the self-signed one in --dir
    #[arg(long, value_name = "FILE", env = "CAIRN_CACERT", value_parser = setting::path())]
    pub(crate) cacert: Option<PathBuf>,
    /// Data directory of the server, which has its keys and its address. By default the keys come from
    /// `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY` (or `_FILE`)
    #[arg(long, env = "CAIRN_DIR", value_parser = setting::path())]
    pub(crate) dir: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DevCommand {
    /// Run a whole cluster of processes on this machine until Ctrl-C
    Cluster(DevClusterArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct DevClusterArgs {
    /// Directory for all nodes. An existing cluster in it is started again
    pub(crate) dir: PathBuf,
    /// Number of storage nodes
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) nodes: u16,
    /// Number of gateways
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=16))]
    pub(crate) gateways: u16,
    /// Number of nodes that keep the metadata
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=7))]
    pub(crate) voters: u16,
    /// Number of data and parity shards, for example 4+2
    #[arg(long, value_parser = parse::coding, default_value = "4+2")]
    pub(crate) coding: Coding,
    /// File with users and settings of the new cluster (TOML)
    #[arg(long)]
    pub(crate) bootstrap: Option<PathBuf>,
}

#[cfg(test)]
mod containers;
#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_is_consistent() {
        Args::command().debug_assert();
    }

    #[test]
    fn a_certificate_has_a_key_or_is_self_signed() {
        let server = |options: &[&str]| {
            let line = ["cairn", "server", "a"].iter().chain(options);
            Args::try_parse_from(line)
        };
        assert!(server(&["--tls-cert", "c", "--tls-key", "k"]).is_ok());
        assert!(server(&["--tls-self-signed", "--domain", "a", "--domain", "b"]).is_ok());
        assert!(server(&["--tls-cert", "c"]).is_err());
        assert!(server(&["--tls-key", "k"]).is_err());
        let both = ["--tls-self-signed", "--tls-cert", "c", "--tls-key", "k"];
        assert!(server(&both).is_err());
    }

    #[test]
    fn etags_are_md5s_unless_told_otherwise() {
        let etags = |options: &[&str]| {
            let line = ["cairn", "gateway", "a"].iter().chain(options);
            let Command::Gateway(args) = Args::try_parse_from(line).ok()?.command else {
                panic!("another command");
            };
            Some(args.settings().serve.gateway.etags)
        };
        assert_eq!(etags(&[]), Some(EtagKind::Md5));
        assert_eq!(etags(&["--etag", "crc64nvme"]), Some(EtagKind::Crc64Nvme));
        assert_eq!(etags(&["--etag", "sha256"]), None);
    }

    #[test]
    fn websites_have_several_domains() {
        let line = [
            "cairn",
            "server",
            "a",
            "--website-domain",
            "Web.Test,b",
            "--website-domain",
            "c",
        ];
        let Command::Server(args) = Args::try_parse_from(line).unwrap().command else {
            panic!("another command");
        };
        let settings = args.settings().serve;
        assert_eq!(settings.gateway.website_domains, ["web.test", "b", "c"]);
        let wrong = ["cairn", "server", "a", "--website-domain", "http://a"];
        assert!(Args::try_parse_from(wrong).is_err());
    }

    #[test]
    fn notification_targets_are_given_one_by_one_or_in_a_list() {
        let targets = |options: &[&str]| {
            let line = ["cairn", "server", "a"].iter().chain(options);
            let command = Args::try_parse_from(line).ok()?.command;
            let Command::Server(server) = command else {
                panic!("another command");
            };
            Some(server.settings().serve.gateway.notification_targets.len())
        };
        assert_eq!(targets(&["--notify", "a=http://a b=http://b"]), Some(2));
        let two = ["--notify", "a=http://a", "--notify=b=http://b"];
        assert_eq!(targets(&two), Some(2));
        assert_eq!(targets(&["--notify", "http://a"]), None);
        assert_eq!(targets(&["--notify-private-addresses"]), Some(0));
    }

    #[test]
    fn proxies_are_given_in_one_or_more_lists() {
        let line = [
            "cairn",
            "server",
            "a",
            "--trusted-proxies",
            "10.0.0.0/24, ::1",
            "--trusted-proxies=192.0.2.1",
        ];
        let Command::Server(server) = Args::try_parse_from(line).unwrap().command else {
            panic!("another command");
        };
        assert_eq!(server.settings().serve.gateway.trusted_proxies.len(), 3);
        let wrong = ["cairn", "server", "a", "--trusted-proxies", "10.0.0.0/33"];
        assert!(Args::try_parse_from(wrong).is_err());
    }

    #[test]
    fn a_node_says_where_others_reach_it() {
        let node = |options: &[&str]| {
            let line = ["cairn", "storage-node", "a"].iter().chain(options);
            match Args::try_parse_from(line).unwrap().command {
                Command::StorageNode(args) => args.advertised().map_err(|error| error.to_string()),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(
            node(&["--listen", "10.0.0.1:7"]),
            Ok("10.0.0.1:7".to_owned())
        );
        let named = ["--listen", "0.0.0.0:7", "--advertise", "n1:7"];
        assert_eq!(node(&named), Ok("n1:7".to_owned()));
        assert!(
            node(&["--listen", "0.0.0.0:7"])
                .unwrap_err()
                .contains("--advertise")
        );
        assert!(node(&["--listen", "127.0.0.1:0"]).is_err());
    }

    #[test]
    fn a_server_needs_a_directory() {
        assert!(Args::try_parse_from(["cairn", "server"]).is_err());
        assert!(Args::try_parse_from(["cairn", "server", "a", "--listen", "nowhere"]).is_err());
        assert!(Args::try_parse_from(["cairn", "server", "a", "b", "--coding", "1+1"]).is_ok());
    }
}
