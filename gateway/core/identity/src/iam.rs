//! The users, groups, roles and policies of accounts.
//!
//! ```text
//!   administer ── read ──> Directory ── authorize ── the operation changes a copy ── commit
//!        ^                 all records of an account                                   │
//!        └────────────────────────── another change came first ────────────────────────┘
//!
//!   identity_of ── read the user, its groups and their policies ──> what an access key may do
//! ```
//!
//! The metadata stores each record as a document. The account has a revision, which changes with each
//! record. A command names the revision that it is based on, so changes never overwrite each other. A
//! gateway keeps what it has read until the revision changes.
//!
//! Operations are methods of [`Directory`] without I/O: `users`, `keys`, `expiries`, `service_accounts`, `policies`, `managed`,
//! `roles` and `simulation`.

mod administrators;
mod audit;
pub mod builtin;
mod conditions;
mod creator;
mod directory;
mod dn_mappings;
pub mod documents;
mod error;
mod expiries;
mod identity;
mod key_holders;
mod key_list;
mod keys;
mod length;
mod managed;
mod names;
mod namesakes;
mod personal_keys;
mod policies;
mod promotions;
mod request;
mod revocations;
mod roles;
mod service_accounts;
mod simulation;
mod store;
#[cfg(test)]
mod stored_records;
mod users;

pub use directory::{Directory, Kept, Page, PageRequest};
pub use dn_mappings::DnMapping;
pub use error::{IamCode, IamError};
pub use expiries::Expiries;
pub(crate) use identity::DENY_ALL;
pub use identity::Role;
pub use key_holders::KeyHolder;
pub use keys::KEYS_MAX;
pub use managed::no_version;
pub use names::Stamp;
pub(crate) use names::{TAG_RULE, is_tag, letters};
pub use personal_keys::{CreatedKey, KeysOf, NewPersonalKey, PERSONAL_KEY_DAYS_MAX, PersonalKey};
pub use policies::Managed;
pub use request::{Account, Request, Target};
pub(crate) use roles::check_provider;
pub use service_accounts::NewServiceAccount;
pub use simulation::{NamedPolicy, Simulated, Simulation, Statement};
pub(crate) use store::KnownAccounts;
pub use users::{Renamable, Who};
