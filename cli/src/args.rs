//! The commands and options of `cairn`, and their conversion to the settings of a process.

mod accounts;
mod admin;
pub(crate) mod backup;
mod backup_contents;
mod backup_jobs;
mod backup_restore;
mod bench;
pub(crate) mod bucket_settings;
mod bucket_snapshots;
mod codings;
mod connection;
mod console;
mod cp;
mod dev_server;
mod export;
mod find;
mod format;
mod import;
mod import_all;
mod jobs;
pub(crate) mod ldap;
mod machine;
mod mv;
mod new_store;
pub(crate) mod objects;
mod parse;
mod providers;
mod proxy;
mod receipts;
mod repair;
mod replication;
mod setting;
mod sites;
mod status;
mod tools;
mod usage;
mod waiting;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use cairn_gateway::tls::TlsVersion;
use cairn_gateway::{AddressRange, Collector, Settings, VaultNamespace, VaultSettings};
use cairn_membership::settings::{JoinSettings, TokenRequest, TokenSource};
use cairn_model::{Coding, DomainLevel, typed};
use cairn_node::certificate::CertificateSource;
use cairn_node::settings::{
    ConsoleAddress, FoundingSettings, GatewaySettings, ServeSettings, ServerSettings,
    StorageNodeSettings, TraceSettings,
};
use cairn_objects::digest::EtagKind;
use cairn_rpc::quic::TcpPort;
use clap::{ArgAction, Parser, Subcommand};
use clap_complete::Shell;

use crate::{Fatal, notices, version};
pub(crate) use accounts::{
    AccountArgs, GroupCommand, Holder, HolderArgs, KeyArgs, KeyCommand, KmsKeyCommand,
    KmsKeysCommand, PolicyCommand, RoleCommand,
};
pub(crate) use admin::{
    AFTER_ROTATION, AFTER_ROTATION_AT_SITE, AdminArgs, AdminCommand, BucketCommand,
    ChangeLogCommand, ClockCommand, CorsCommand, DiskCommand, LimitCommand, LiveTraceArgs,
    NewUserArgs, NodeCommand, RestoreBucketArgs, StorageClassCommand, UserCommand,
};
pub(crate) use backup::{
    BackupCommand, BucketArgs, ListBackupsArgs, OpenTargetArgs, ReadBackupsArgs, VerifyBackupArgs,
};
pub(crate) use backup_contents::{ListContentsArgs, RecoverArgs};
pub(crate) use backup_jobs::{
    BackupClientArgs, CreateBackupArgs, ForgetTargetArgs, PruneBackupsArgs, ScheduleBackupsArgs,
    WriteBackupArgs,
};
pub(crate) use backup_restore::{ReleaseArgs, RestoreBackupArgs};
pub(crate) use bench::{BenchArgs, Work};
pub(crate) use bucket_snapshots::{BucketSnapshotArgs, BucketSnapshotCommand, ScheduleArgs};
pub(crate) use codings::{CodingCommand, SetCodingArgs};
pub(crate) use connection::{AccessArgs, ConnectArgs, InheritedOptions};
pub(crate) use console::ConsoleArgs;
pub(crate) use cp::{CpArgs, LsArgs, OutputArgs, Place, SyncArgs, TransferArgs};
pub(crate) use dev_server::DevServerArgs;
pub(crate) use export::ExportArgs;
pub(crate) use find::{DuArgs, FindArgs, SearchArgs};
pub(crate) use format::{FormatArgs, SizeArgs};
pub(crate) use import::{ImportArgs, ImportIamArgs, MissingKeys, OmissionCommand};
pub(crate) use jobs::{JobArgs, JobCommand, Keys, Location, Operation, Versions};
use machine::{FastDirArgs, MachineArgs};
pub(crate) use mv::MvArgs;
use new_store::NewStoreArgs;
pub(crate) use providers::ProviderCommand;
pub(crate) use receipts::{
    GetReceiptArgs, ReceiptCommand, ReceiptsCommand, SaltArgs, VerifyArgs, WitnessArgs,
    WitnessCommand,
};
pub(crate) use repair::{LostArgs, MaintenanceArgs, RepairArgs};
pub(crate) use replication::{
    NewTargetArgs, ReplicatingKeyCommand, ReplicationCommand, TargetCommand, VerifyReplicationArgs,
};
use setting::Setting;
pub(crate) use sites::{ConflictPolicy, SiteCommand, SiteJoinArgs, SiteOptionsArgs};
pub(crate) use status::StatusArgs;
pub(crate) use tools::{DoctorArgs, HealthArgs, ProfileArgs, RestoreArgs, RootKeysArgs, TokenArgs};
pub(crate) use usage::{
    AbortUploadsArgs, AccountQuotaArgs, BucketQuotaArgs, LeaseCommand, QuotaArgs,
};
pub(crate) use waiting::{WaitArgs, Waiting};

/// An S3-compatible object store
#[derive(Debug, Parser)]
#[command(name = "cairn", version = version::TEXT)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a standalone server on one or more directories, or one server of a cluster
    Server(Box<ServerArgs>),
    /// Run a storage node, optionally with a metadata replica
    StorageNode(StorageNodeArgs),
    /// Run a gateway, which serves the S3 API for a cluster
    Gateway(Box<GatewayArgs>),
    /// Create a one-time token for a node to join a cluster
    Token(TokenArgs),
    /// Reset the root credentials of a cluster, for example after losing them
    RootKeys(RootKeysArgs),
    /// Manage complete backups, with all objects and users, in a directory or in a bucket of any S3 store
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Recover the metadata of a stopped server or cluster: from its newest intact state, from one surviving voter
    /// after losing quorum, or from a backup. To restore a complete backup on empty disks, use `cairn backup restore`.
    /// To restore objects, use `cairn backup recover`, `cairn snapshot restore` or `cairn admin bucket restore`
    Restore(RestoreArgs),
    /// Write the objects of a stopped or damaged store, or of a backup, to plain files without a server. Exits with 1
    /// if any object is missing or renamed
    Export(ExportArgs),
    /// Show whether the data is safe, and what to do. Exits with 1 if the store needs attention
    Status(StatusArgs),
    /// Check the health of a running process. Exits with 1 and prints the reason if the process is unhealthy
    Health(HealthArgs),
    /// Check that this machine can run Cairn: clock, ports, disks and limits. Exits with 1 if a check fails
    Doctor(DoctorArgs),
    /// Print a profile for ~/.aws/config with the endpoint, region and credentials
    Profile(ProfileArgs),
    /// Benchmark an S3 endpoint: throughput, latency and the server's CPU time
    Bench(BenchArgs),
    /// Print a shell completion script
    Completions(CompletionsArgs),
    /// Write the man pages to a directory
    Manual(ManualArgs),
    /// Tools for local development
    #[command(subcommand)]
    Dev(DevCommand),
    /// Inspect and administer a running store
    Admin(AdminArgs),
    /// Manage multi-site (active-active) replication between clusters
    Site(AdminArgs<SiteCommand>),
    /// Upload, download or copy objects. Only data that the destination does not have yet is transferred
    Cp(CpArgs),
    /// Synchronize a local folder to a prefix, or a prefix to a local folder
    Sync(SyncArgs),
    /// Rename an object or folder within its bucket, without copying data. Exits with 1 if any object was not moved
    Mv(MvArgs),
    /// List buckets or objects
    Ls(LsArgs),
    /// Find objects by name, size, time, tags or metadata
    Find(FindArgs),
    /// Show the sizes of folders or buckets
    Du(DuArgs),
    #[command(flatten)]
    Object(objects::ObjectCommand),
    /// Create, compare, restore and fork bucket snapshots
    Snapshot(AdminArgs<BucketSnapshotCommand>),
    /// Get a receipt, which proves that an object was stored, changed or deleted
    Receipt(AdminArgs<ReceiptCommand>),
    /// Verify a receipt or a copy of a transparency log offline. Exits with 1 if verification fails
    Verify(VerifyArgs),
    /// Run a witness, which cosigns a log's checkpoint only if it is consistent with the previous checkpoint
    Witness(WitnessArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct CompletionsArgs {
    /// Shell to generate the script for
    pub(crate) shell: Shell,
}

#[derive(Debug, Parser)]
pub(crate) struct ManualArgs {
    /// Output directory, created if it does not exist
    pub(crate) dir: PathBuf,
}

/// Options of the S3 port.
#[derive(Debug, Parser)]
pub(crate) struct ServeArgs {
    /// Listen address for the S3 API
    #[arg(long, visible_alias = "address", default_value = "127.0.0.1:9000", env = "CAIRN_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) listen: SocketAddr,
    /// Serve HTTPS with this certificate (PEM, followed by its chain). Renewed certificates are reloaded within seconds
    #[arg(
        long,
        value_name = "FILE",
        requires = "tls_key",
        env = "CAIRN_TLS_CERT",
        value_parser = setting::path()
    )]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key for the certificate (PEM: PKCS#8, SEC1 or PKCS#1)
    #[arg(
        long,
        value_name = "FILE",
        requires = "tls_cert",
        env = "CAIRN_TLS_KEY",
        value_parser = setting::path()
    )]
    pub(crate) tls_key: Option<PathBuf>,
    /// Serve HTTPS with a self-signed certificate, which is generated once and stored in the first directory
    #[arg(long, conflicts_with_all = ["tls_cert", "tls_key"])]
    pub(crate) tls_self_signed: bool,
    /// Oldest TLS version that the S3 port and the console accept: 1.2 or 1.3
    #[arg(long, value_name = "VERSION", default_value = "1.2", env = "CAIRN_TLS_MIN_VERSION", value_parser = Setting(TlsVersion::parse))]
    pub(crate) tls_min_version: TlsVersion,
    /// Domain for virtual-hosted-style requests, which address a bucket as BUCKET.NAME. Can be repeated
    #[arg(long = "domain", value_name = "NAME", value_parser = Setting(parse::domain))]
    pub(crate) domains: Vec<String>,
    /// Domain for static websites: BUCKET.NAME serves the website of BUCKET, and NAME serves that of the bucket called
    /// NAME. Can be repeated, or given as a comma-separated list
    #[arg(
        long = "website-domain",
        value_name = "NAME",
        value_delimiter = ',',
        env = "CAIRN_WEBSITE_DOMAIN",
        value_parser = Setting(parse::domain)
    )]
    pub(crate) website_domains: Vec<String>,
    /// Seconds to keep accepting requests after SIGTERM while `/health/ready` returns 503. Set this to the time your
    /// load balancer needs to take the server out of rotation
    #[arg(
        long,
        value_name = "SECONDS",
        default_value = "0",
        value_parser = parse::leave
    )]
    pub(crate) leave: u64,
    /// Reject presigned URLs and POST forms that use Signature Version 2, the default in boto3, aws-cli 1 and s3cmd
    #[arg(long)]
    pub(crate) no_signature_v2: bool,
    /// ETag algorithm for new objects: md5, as on AWS, or crc64nvme, which uses less CPU time for large uploads.
    /// Clients do not treat crc64nvme ETags as MD5 checksums
    #[arg(long, value_name = "KIND", default_value = "md5", env = "CAIRN_ETAG", value_parser = Setting(parse::etag))]
    pub(crate) etag: EtagKind,
    /// Encrypt new objects with SSE-S3 unless the request or the bucket specifies an encryption method. The store keeps
    /// this setting for all its servers, gateways and sites, until a start with --encrypt=false
    #[arg(
        long,
        env = "CAIRN_ENCRYPT",
        value_name = "BOOLEAN",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        value_parser = Setting(typed::switch)
    )]
    pub(crate) encrypt: Option<bool>,
    /// Accept customer-provided keys (SSE-C) over plain HTTP. Use this only on a trusted network
    #[arg(
        long,
        env = "CAIRN_SSE_C_OVER_HTTP",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) sse_c_over_http: bool,
    /// URL of HashiCorp Vault or OpenBao, for example `https://vault.example:8200`. Its transit engine holds the KMS
    /// keys with the ID prefix vault/. Append the engine's mount path to the URL if it is not transit
    #[arg(long, value_name = "URL", env = "CAIRN_VAULT_URL", value_parser = Setting(VaultSettings::parse))]
    pub(crate) vault_url: Option<VaultSettings>,
    /// Vault namespace
    #[arg(long, value_name = "NAME", env = "CAIRN_VAULT_NAMESPACE", requires = "vault_url", value_parser = Setting(VaultNamespace::parse))]
    pub(crate) vault_namespace: Option<VaultNamespace>,
    /// CA certificates for Vault (PEM). Defaults to the system's trusted certificates
    #[arg(long, value_name = "FILE", env = "CAIRN_VAULT_CACERT", requires = "vault_url", value_parser = setting::path())]
    pub(crate) vault_cacert: Option<PathBuf>,
    /// File containing a Vault token, or the lines `role_id=ID` and `secret_id=ID` for AppRole authentication.
    /// Alternatively, set `CAIRN_VAULT_CREDENTIALS`
    #[arg(long, value_name = "FILE", env = "CAIRN_VAULT_CREDENTIALS_FILE", requires = "vault_url", value_parser = setting::path())]
    pub(crate) vault_credentials_file: Option<PathBuf>,
    /// Addresses or ranges of trusted reverse proxies, such as 10.0.0.0/24. The headers `X-Forwarded-For`,
    /// `X-Forwarded-Proto` and `Forwarded` are honored only from these proxies
    #[arg(
        long,
        value_name = "RANGE,...",
        value_delimiter = ',',
        value_parser = parse::range
    )]
    pub(crate) trusted_proxies: Vec<AddressRange>,
    /// Audit log file, or - for standard output. The log has one JSON line per administrative change, sign-in and
    /// denial
    #[arg(long, value_name = "FILE", env = "CAIRN_AUDIT_LOG", value_parser = setting::path())]
    pub(crate) audit_log: Option<PathBuf>,
    /// Also write a line to the audit log for each object that is read, and for each listing
    #[arg(long, env = "CAIRN_AUDIT_READS", action = ArgAction::SetTrue, value_parser = Setting(typed::switch))]
    pub(crate) audit_reads: bool,
    /// Target for bucket event notifications, for example orders=https://hooks.example/s3. Can be repeated, or given as
    /// a space-separated list
    #[arg(long, value_name = "NAME=URL", env = "CAIRN_NOTIFY", hide_env_values = true, value_parser = Setting(parse::targets))]
    pub(crate) notify: Vec<parse::Targets>,
    /// File containing one NAME=CREDENTIALS line per notification target. Alternatively, set `CAIRN_NOTIFY_CREDENTIALS`
    #[arg(long, value_name = "FILE", env = "CAIRN_NOTIFY_CREDENTIALS_FILE", value_parser = setting::path())]
    pub(crate) notify_credentials_file: Option<PathBuf>,
    /// File containing the bearer token that a scraper needs to see bucket and account names, paths and addresses in /metrics.
    /// Alternatively, set `CAIRN_METRICS_TOKEN`. Without a token, only local clients see them
    #[arg(long, value_name = "FILE", env = "CAIRN_METRICS_TOKEN_FILE", value_parser = setting::path())]
    pub(crate) metrics_token_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) traces: TraceArgs,
    /// Percentage of requests to trace. Requests with a traceparent header follow the sender's sampling decision
    #[arg(
        long,
        value_name = "PERCENT",
        default_value = "1",
        env = "CAIRN_TRACE_PERCENT",
        value_parser = Setting(typed::percent)
    )]
    pub(crate) trace_percent: f64,
    /// Allow notification targets at loopback and private addresses
    #[arg(
        long,
        env = "CAIRN_NOTIFY_PRIVATE_ADDRESSES",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) notify_private_addresses: bool,
    #[command(flatten)]
    pub(crate) console: ConsoleArgs,
    #[command(flatten)]
    pub(crate) ldap: ldap::LdapArgs,
    /// Allow imports from stores at loopback and private addresses
    #[arg(
        long,
        env = "CAIRN_IMPORT_PRIVATE_ADDRESSES",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) import_private_addresses: bool,
    /// Allow replication targets at loopback and private addresses
    #[arg(
        long,
        env = "CAIRN_REPLICATION_PRIVATE_ADDRESSES",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) replication_private_addresses: bool,
    /// Allow receipt witnesses at loopback and private addresses
    #[arg(
        long,
        env = "CAIRN_WITNESS_PRIVATE_ADDRESSES",
        action = ArgAction::SetTrue,
        value_parser = Setting(typed::switch)
    )]
    pub(crate) witness_private_addresses: bool,
    #[command(flatten)]
    pub(crate) proxy: proxy::ProxyArgs,
    /// Enable multi-site replication without opening a UDP port: connect to other sites, and accept their connections
    /// on the S3 port
    #[arg(long, env = "CAIRN_SITES", action = ArgAction::SetTrue, value_parser = Setting(typed::switch))]
    pub(crate) sites: bool,
    /// UDP listen address for connections from other sites, for example :9200. Each site needs this option or --sites
    /// on at least one gateway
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
            takeover: None,
            minio_omissions: None,
            development: None,
            listen: self.listen,
            certificate,
            tls_min_version: self.tls_min_version,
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
            audit_reads: self.audit_reads,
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
    /// Export request traces to this OpenTelemetry collector (OTLP over HTTP), for example http://127.0.0.1:4318
    #[arg(long = "traces", value_name = "URL", env = "CAIRN_TRACES", hide_env_values = true, value_parser = Setting(Collector::parse))]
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
    /// Percentage of each file system to keep free. Below this reserve, writes fail with status 507, while deletes,
    /// compaction and repair continue. Two segments (at most 512 MiB) are always kept free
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
    /// Scrub interval in days, from 1 to 365. All stored data is read and checked for bit rot within this period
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
    /// Memory budget of the process, for example 512MiB (minimum 128MiB). Cache sizes, buffers and the limits on
    /// connections and uploads are derived from it. Defaults to the limit of the container or service, or half of the
    /// machine's memory
    #[arg(long, value_name = "SIZE", env = "CAIRN_MEMORY", value_parser = Setting(parse::memory))]
    pub(crate) memory: Option<u64>,
}

/// The option for the master key. The key itself can only be in the environment, because other users see command lines.
#[derive(Debug, Default, Parser)]
pub(crate) struct MasterKeyArgs {
    /// File containing the master key, which encrypts secret keys and object keys: 32 random bytes in hexadecimal or
    /// base64. Alternatively, set `CAIRN_MASTER_KEY`. By default, Cairn generates a key and stores it in the data
    /// directories
    #[arg(long = "master-key-file", value_name = "FILE", env = "CAIRN_MASTER_KEY_FILE", value_parser = setting::path())]
    pub(crate) file: Option<PathBuf>,
}

#[derive(Debug, Parser)]
pub(crate) struct ServerArgs {
    /// Data directories, one per disk. Up to three of them also hold a copy of the metadata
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
    /// Take over the data directory of a stopped single-drive MinIO: serve its buckets with its users immediately, and copy
    /// the objects into DIR/.cairn in the background. MinIO's files are not changed
    #[arg(long, env = "CAIRN_FROM_MINIO", action = ArgAction::SetTrue, value_parser = Setting(typed::switch))]
    pub(crate) from_minio: bool,
    /// Serve HTTPS with public.crt and private.key from this directory, as MinIO does
    #[arg(long, short = 'S', value_name = "DIR", conflicts_with_all = ["tls_cert", "tls_key", "tls_self_signed"])]
    pub(crate) certs_dir: Option<PathBuf>,
    /// Do not print the server's addresses at startup
    #[arg(long)]
    pub(crate) quiet: bool,
    /// Write logs as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Bootstrap file (TOML) with users, buckets and settings. Applied at every start until the server becomes a
    /// cluster member
    #[arg(long)]
    pub(crate) bootstrap: Option<PathBuf>,
    /// Erasure-coding scheme as data+parity shards, for example 4+2. Applies to a new store. Adding disks or machines
    /// requires it if the store does not survive the loss of one. Otherwise use `cairn admin coding set`
    #[arg(long, value_parser = parse::coding)]
    pub(crate) coding: Option<Coding>,
    /// Failure domain of that scheme: disk, node or zone. Defaults to node with several machines, and otherwise to disk.
    /// Both node and zone require --advertise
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

/// Options with which a process joins a cluster, and finds its members. The token is used once; later the data directory
/// has the identity of the member.
#[derive(Debug, Parser)]
pub(crate) struct JoinArgs {
    /// File containing a join token. The process waits until the file exists
    #[arg(long, value_name = "FILE", env = "CAIRN_JOIN_TOKEN_FILE", value_parser = setting::path())]
    token_file: Option<PathBuf>,
    /// Join token from `cairn token`
    #[arg(
        long,
        value_name = "TOKEN",
        env = "CAIRN_JOIN_TOKEN",
        value_parser = setting::word(),
        hide_env_values = true,
        conflicts_with = "token_file"
    )]
    token: Option<String>,
    /// Address of another member, for a start after the addresses of all members have changed. Can be repeated, or
    /// given as a comma-separated list
    #[arg(
        long = "peer",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        env = "CAIRN_PEER",
        value_parser = Setting(machine::advertised)
    )]
    peers: Vec<String>,
}

impl JoinArgs {
    /// How the process finds its cluster.
    pub(crate) fn settings(&self) -> JoinSettings {
        JoinSettings {
            token: self.token(),
            peers: self.peers.clone(),
        }
    }

    /// The source of the join token.
    pub(crate) fn token(&self) -> Option<TokenSource> {
        let text = self.token.clone().map(TokenSource::Text);
        text.or_else(|| self.token_file.clone().map(TokenSource::File))
    }
}

#[derive(Debug, Parser)]
pub(crate) struct StorageNodeArgs {
    /// Data directories, one per disk. The first directory also holds the node's identity and metadata
    #[arg(required = true)]
    pub(crate) dirs: Vec<PathBuf>,
    /// UDP listen address for cluster traffic
    #[arg(long, default_value = "127.0.0.1:9100", env = "CAIRN_NODE_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) listen: SocketAddr,
    /// TCP port for object data: a port number, `any` for any free port, or `off`. Peers that cannot reach it fall back
    /// to the UDP port, which uses more CPU time
    #[arg(long, value_name = "PORT", default_value = "any", env = "CAIRN_TCP_PORT", value_parser = Setting(parse::tcp_port))]
    pub(crate) tcp_port: TcpPort,
    /// Address at which other members reach this node, if different from the listen address
    #[arg(long, value_name = "HOST:PORT", env = "CAIRN_ADVERTISE", value_parser = setting::word())]
    pub(crate) advertise: Option<String>,
    /// Zone of this node, such as a rack, a room or a data centre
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
    /// Host a metadata replica and act as a voter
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
    /// Create a new cluster unless the directory already belongs to one. Implies --metadata
    #[arg(long)]
    pub(crate) init: bool,
    /// Erasure-coding scheme for the new cluster as data+parity shards. Defaults to 4+2. Used with --init. When joining
    /// a cluster that does not survive the loss of a node, name its current scheme to accept the added risk
    #[arg(long, value_parser = parse::coding)]
    pub(crate) coding: Option<Coding>,
    /// Failure domain for the new cluster: disk, node (the default) or zone. Each shard of a chunk is placed in a
    /// different domain. Used with --init
    #[arg(long = "failure-domain", visible_alias = "domain", value_parser = parse::level)]
    pub(crate) domain: Option<DomainLevel>,
    /// Bootstrap file (TOML) with users and settings for the new cluster. Requires --init
    #[arg(long, requires = "init")]
    pub(crate) bootstrap: Option<PathBuf>,
    /// Write a one-time join token for a node with these roles to a file, for example storage+metadata=FILE. Can be
    /// repeated. Requires --init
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
            join: self.join.settings(),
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
    /// Directory for the gateway's identity. No object data is stored here
    pub(crate) dir: PathBuf,
    #[command(flatten)]
    pub(crate) serve: ServeArgs,
    #[command(flatten)]
    pub(crate) memory: MemoryArgs,
    /// Zone of this gateway. Reads prefer shards in the same zone
    #[arg(long, default_value = "", env = "CAIRN_ZONE", value_parser = setting::word())]
    pub(crate) zone: String,
    #[command(flatten)]
    pub(crate) join: JoinArgs,
}

impl GatewayArgs {
    /// The settings of the gateway.
    pub(crate) fn settings(self) -> GatewaySettings {
        GatewaySettings {
            join: self.join.settings(),
            dir: self.dir,
            memory: self.memory.memory,
            serve: self.serve.settings(ConsoleAddress::Off),
            zone: self.zone,
            build: version::build_name(),
            notify: notices::show,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum DevCommand {
    /// Run a disposable S3 server for development and CI, with the keys test/test and minioadmin/minioadmin
    Server(Box<DevServerArgs>),
    /// Delete all buckets, users and settings of a running development server, and create the declared ones again
    Reset(ConnectArgs),
    /// Run a multi-process cluster on this machine until you press Ctrl-C
    Cluster(DevClusterArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct DevClusterArgs {
    /// Directory for all nodes. If it already contains a cluster, that cluster is restarted
    pub(crate) dir: PathBuf,
    /// Number of storage nodes
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) nodes: u16,
    /// Number of gateways
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=16))]
    pub(crate) gateways: u16,
    /// Number of nodes with a metadata replica
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=7))]
    pub(crate) voters: u16,
    /// Erasure-coding scheme as data+parity shards, for example 4+2
    #[arg(long, value_parser = parse::coding, default_value = "4+2")]
    pub(crate) coding: Coding,
    /// Bootstrap file (TOML) with users and settings for the new cluster
    #[arg(long)]
    pub(crate) bootstrap: Option<PathBuf>,
}

#[cfg(test)]
mod container_tests;
#[cfg(test)]
mod conventions;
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
