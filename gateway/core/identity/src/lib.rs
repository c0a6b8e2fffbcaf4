//! Who sends a request, and what this identity may do by itself.
//!
//! ```text
//!   credentials of any protocol ── authentication ──> User ── access ──> what its policies allow
//!                                        │
//!        ├── users            accounts by their access keys, and the secret keys
//!        ├── iam              users, groups, roles and policies of an account
//!        ├── person           people of an identity provider or a directory
//!        ├── sts              temporary credentials, and sessions of the web console
//!        ├── ldap             sign-in with the password of a directory, and the check of its users
//!        ├── bearer_token     tokens for chunks, changes, jobs and the catalog
//!        ├── trail            what the audit log records of a request
//!        └── rates            rate limits of accounts and access keys
//! ```
//!
//! All of this exists once per cluster and depends on no bucket. The object service decides on buckets and objects.
//! This crate does not depend on HTTP: a protocol reads the credentials from its requests, and
//! [`Identities::authenticate`] finds the user.

mod access;
mod authentication;
mod bearer_token;
pub mod cache;
mod caller;
mod display_names;
pub mod iam;
pub mod ldap;
pub mod person;
pub mod rates;
mod stored_caller;
mod stored_conditions;
pub mod sts;
pub mod trail;
pub mod tuning;
pub mod users;

use std::sync::{Arc, OnceLock};

use cairn_data::documents::DocumentStore;
use cairn_data::metadata::Metadata;
use cairn_data::session::{Entered, Sessions};
use cairn_data::view::Views;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_world::{Clock, Entropy};

pub use access::{Circumstances, Denied, own_policies, require};
pub use authentication::Credentials;
pub use bearer_token::{Scope, Scopes};
pub use cairn_policy::OperatorAction;
pub use caller::{
    Conditions, Identity, Limited, LimitedKind, Origin, Session, account_of_user, owner_of,
};
pub use display_names::DisplayNames;
pub use rates::RateLimits;
pub use stored_caller::StoredCaller;
pub use stored_conditions::StoredConditions;
pub use users::ForeignKeys;
pub use users::TransientKeys;
pub use users::User;

use crate::cache::Cache;
use crate::iam::KnownAccounts;
use crate::person::ConfiguredProvider;
use crate::rates::KnownLimits;
use crate::sts::{KnownOwners, KnownSession, KnownSiteKeys, SignOuts};
use crate::users::{KeyUses, KnownKey};

/// The identities of the cluster, with what this gateway remembers of them.
#[derive(Debug)]
pub struct Identities {
    metadata: Metadata,
    /// The view of the cluster.
    views: Arc<Views>,
    sessions: Arc<Sessions>,
    documents: DocumentStore,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    /// The cached users by access key.
    users: Cache<Arc<User>>,
    /// Keys of root that only this process accepts.
    transient_keys: OnceLock<TransientKeys>,
    /// The cached display names of accounts by ID.
    names: Cache<String>,
    /// The users of temporary credentials by access key.
    session_users: Cache<KnownSession>,
    /// The sign-outs from the web console.
    sign_outs: Cache<SignOuts>,
    /// The access keys whose use is to be recorded.
    key_uses: KeyUses,
    /// The users, groups, roles and policies of accounts.
    records: KnownAccounts,
    /// The identity provider in the settings of this gateway.
    configured_provider: ConfiguredProvider,
    /// The accounts by number, which the ARNs of roles contain.
    owners: KnownOwners,
    /// The master key, which decrypts secret keys and session tokens.
    master_key: KnownKey,
    /// The keys of the session tokens that all sites accept.
    site_keys: KnownSiteKeys,
    /// The rate limits of accounts and access keys.
    limits: KnownLimits,
    /// The LDAP directory, if this gateway has one.
    ldap: OnceLock<ldap::Ldap>,
    /// The source of its faults.
    pub ldap_health: Arc<ldap::LdapHealth>,
}

impl Identities {
    /// Prepares the lookups. Nothing is read before the first request.
    #[must_use]
    pub fn new(
        metadata: Metadata,
        views: Arc<Views>,
        sessions: Arc<Sessions>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> Self {
        Self {
            documents: DocumentStore::new(&metadata, &sessions),
            metadata,
            views,
            sessions,
            clock,
            entropy,
            users: Cache::default(),
            transient_keys: OnceLock::new(),
            names: Cache::default(),
            session_users: Cache::default(),
            sign_outs: Cache::default(),
            key_uses: KeyUses::default(),
            records: KnownAccounts::default(),
            configured_provider: ConfiguredProvider::default(),
            owners: KnownOwners::default(),
            master_key: KnownKey::default(),
            site_keys: KnownSiteKeys::default(),
            limits: KnownLimits::default(),
            ldap: OnceLock::new(),
            ldap_health: Arc::default(),
        }
    }

    async fn enter(&self) -> Result<Entered, S3Error> {
        Ok(self.sessions.enter().await?)
    }

    async fn cluster(&self) -> Result<wire::ClusterAnswer, S3Error> {
        Ok(self.metadata.cluster(wire::GetCluster {}).await?)
    }
}
