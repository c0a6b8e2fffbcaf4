//! Everything that calls other servers: S3 stores, the targets of notifications, Vault, identity providers, collectors
//! of traces, witnesses and the S3 ports of other sites.
//!
//! ```text
//!   s3, notifications, vault, identity_providers, ldap, trace_collector, witnesses, site_tunnels
//!        │
//!        ├── outbound   which addresses may be reached, the proxy, and the HTTP client
//!        └── trust      which certificates are accepted
//! ```
//!
//! An operator or the administrator of an account names each server. A host name can lead anywhere, so a connection goes
//! only to an address that was checked. Redirects are never followed.

pub mod body;
pub mod identity_providers;
pub mod ldap;
pub mod notifications;
mod outbound;
pub mod s3;
mod secret;
pub mod site_tunnels;
mod trace_collector;
mod trust;
pub mod tuning;
mod vault;
pub mod witnesses;

pub use outbound::{OutboundProxy, ProxyExceptions, ProxyMode};
pub use secret::Secret;
pub use trace_collector::{Collector, TraceExporter};
pub use trust::{config_with_authorities, names_instead_of};
pub use vault::{Vault, VaultNamespace, VaultSettings};
