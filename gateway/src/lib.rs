//! The HTTP server of the gateway: S3, `/cas`, the change feed, health and metrics.
//!
//! ```text
//!   serve ── app ─┬─ pipeline ── s3_api ─┐
//!                 ├─ website ────────────┤
//!                 ├─ cas ────────────────┼── cairn_service ── cairn_data ──> metadata, disks
//!                 ├─ query_api ─ iam ────┤
//!                 ├─ cairn_admin ────────┤
//!                 ├─ changes ────────────┘
//!                 └─ health, metrics
//!   grpc ── calls become requests to the app
//!   the console of cairn_admin ── the requests of its pages become signed requests to the app
//! ```
//!
//! Modules depend only downwards: `builder`, `serve` and `background` use `gateway`, which uses `app`, the handlers and `state`.
//! A handler that must send a request to its own gateway gets a trait object for that, from `loopback` or `gateway`.
//!
//! This crate speaks HTTP: a handler parses a request, calls the object service and renders the result. The rules of
//! buckets and objects are in `cairn_service`, long-running work is in `cairn_jobs`, and the S3 protocol without I/O is
//! in `cairn_s3`. `cairn_admin` has the JSON API, `mc admin` and the console, and `cairn_requests` has what all APIs
//! share. A gateway has no state that must survive a restart.

mod access_lines;
mod access_log;
mod admin;
mod app;
mod audit;
mod background;
mod backoff;
mod builder;
mod call;
mod cas;
mod changes;
mod control;
mod cors;
mod gateway;
mod grpc;
mod health;
mod host_aliases;
mod iam;
mod job_logs;
mod loopback;
mod members;
mod metrics;
mod metrics_watch;
mod observers;
mod pipeline;
mod query_api;
mod query_call;
mod request_log;
mod request_trace;
mod s3_api;
mod serve;
mod settings;
mod site_tunnel;
mod state;
mod sts;
mod takeover;
pub mod tls;
mod traces;
mod tuning;
mod version;
mod website;
mod websocket;
pub mod witness_port;

#[cfg(test)]
mod entry_points;
#[cfg(test)]
mod fakes;

pub use builder::GatewayBuilder;
pub use cairn_admin::{BaseUrl, ConsoleSettings, ProviderSettings, ResetStep, StoreReset, typed};
pub use cairn_data::memory::RequestMemory;
pub use cairn_identity::iam::IamError;
pub use cairn_identity::person::ClaimMapping;
pub use cairn_import::MINIO_VOLUME;
pub use cairn_policy::AddressRange;
pub use cairn_remote::notifications::NotificationTarget;
pub use cairn_remote::site_tunnels::WebSocketOpener;
pub use cairn_remote::{
    Collector, OutboundProxy, ProxyMode, TraceExporter, VaultNamespace, VaultSettings,
};
pub use gateway::Gateway;
pub use metrics::names::MetricsToken;
pub use settings::Settings;
pub use takeover::OwnRequest;
