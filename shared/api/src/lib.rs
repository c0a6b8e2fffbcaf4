//! The [`routes`] of the JSON API below `/v1`, and their requests and responses, with one module for each subject.
//!
//! The server writes these types, the command line reads them, and the OpenAPI description is generated from them and from
//! their comments. So the name of a type is the name of its schema, and must be unique in this crate.
//!
//! Programs depend on the names and types of the fields. A new field of a response needs `#[serde(default)]`, because
//! the command line also talks to servers of the previous release. Only requests refuse unknown fields.

pub mod accounts;
pub mod anonymous;
pub mod archives;
pub mod backups;
pub mod bucket_snapshots;
pub mod caller;
pub mod catalog;
pub mod changes;
pub mod cluster;
pub mod codings;
pub mod commits;
pub mod compression;
pub mod deletions;
pub mod description;
pub mod diagnosis;
pub mod error;
pub mod health;
pub mod imports;
pub mod jobs;
pub mod kms_keys;
pub mod names;
pub mod notifications;
pub mod objects;
pub mod providers;
pub mod purge;
pub mod receipts;
pub mod repair;
pub mod replication;
pub mod restore;
pub mod route;
pub mod routes;
pub mod sites;
pub mod space;
pub mod states;
pub mod status;
pub mod trace;
pub mod typed;
pub mod usage;

pub use cairn_model::typed::shell_word;
