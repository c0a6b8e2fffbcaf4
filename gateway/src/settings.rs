//! The settings of a gateway. This module does not parse arguments or environment variables.

use std::time::Duration;

use cairn_data::memory::RequestMemory;
use cairn_identity::TransientKeys;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_model::capacity::{ConnectionLimits, Preset};
use cairn_policy::AddressRange;
use cairn_remote::VaultSettings;
use cairn_remote::ldap::LdapSettings;
use cairn_remote::notifications::NotificationTarget;
use cairn_s3::digest::EtagKind;

use crate::metrics::names::MetricsToken;

/// The settings of a gateway process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// What the process is used for.
    pub preset: Preset,
    /// The well-known keys of a development server.
    pub transient_keys: TransientKeys,
    /// The region of all buckets. Requests can be signed for any region.
    pub region: String,
    /// The base domains. A host `bucket.domain` names a bucket. Without base domains, all requests are in path style.
    pub domains: Vec<String>,
    /// The domains of websites. A host `bucket.domain` is the website of a bucket.
    pub website_domains: Vec<String>,
    /// The name of this process in its sessions and in `x-amz-id-2`.
    pub name: String,
    /// How long the gateway accepts connections after it was told to stop. `/health/ready` fails during this time, so
    /// that load balancers switch to other gateways. The maximum is 15 seconds.
    pub leave: Duration,
    /// Whether presigned URLs and forms with a signature of Version 2 are accepted.
    pub signature_v2: bool,
    /// What the ETags of new objects are made of.
    pub etags: EtagKind,
    /// Switches the store's default encryption (SSE-S3) on or off. `None` keeps the stored setting.
    pub encrypts: Option<bool>,
    /// Whether clients may send keys for objects (SSE-C) over unencrypted connections.
    pub customer_keys_over_http: bool,
    /// The connection to HashiCorp Vault or OpenBao, which can have KMS keys.
    pub vault: Option<VaultSettings>,
    /// An identity provider that maps claims to policies without a record in the store.
    pub identity_provider: Option<ProviderDocument>,
    /// The URL of its discovery document.
    pub discovery_url: Option<String>,
    /// The LDAP directory whose users can sign in.
    pub ldap: Option<LdapSettings>,
    /// The addresses of proxies whose headers name the client of a request. Headers of others have no effect.
    pub trusted_proxies: Vec<AddressRange>,
    /// The targets to which buckets can send notifications.
    pub notification_targets: Vec<NotificationTarget>,
    /// Whether targets may have private addresses, or addresses of this machine.
    pub notify_private_addresses: bool,
    /// Whether imports may read from stores with private addresses, or on this machine.
    pub import_private_addresses: bool,
    /// Whether targets of replication may have private addresses, or addresses of this machine.
    pub replication_private_addresses: bool,
    /// Whether witnesses may have private addresses, or addresses of this machine.
    pub witness_private_addresses: bool,
    /// Whether other sites can connect through the S3 port.
    pub answers_sites: bool,
    /// The token with which `/metrics` shows the names of buckets and accounts to clients on other machines.
    pub metrics_token: Option<MetricsToken>,
    /// The threads that compute the MD5 and the SHA-256 of long bodies. With 0, each upload hashes its body itself, as
    /// simulations need it.
    pub hash_threads: usize,
    /// The memory for the bodies of requests and responses.
    pub memory: RequestMemory,
    /// How many clients are served at the same time.
    pub connections: ConnectionLimits,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            preset: Preset::Production,
            transient_keys: TransientKeys::default(),
            region: "us-east-1".to_owned(),
            domains: Vec::new(),
            website_domains: Vec::new(),
            name: "cairn".to_owned(),
            leave: Duration::ZERO,
            signature_v2: true,
            etags: EtagKind::Md5,
            encrypts: None,
            customer_keys_over_http: false,
            vault: None,
            identity_provider: None,
            discovery_url: None,
            ldap: None,
            trusted_proxies: Vec::new(),
            notification_targets: Vec::new(),
            notify_private_addresses: false,
            import_private_addresses: false,
            replication_private_addresses: false,
            witness_private_addresses: false,
            answers_sites: false,
            metrics_token: None,
            hash_threads: 0,
            memory: RequestMemory::default(),
            connections: ConnectionLimits::default(),
        }
    }
}
