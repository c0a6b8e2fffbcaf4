//! How people and programs administer Cairn: the JSON API, `mc admin` and the web console.
//!
//! ```text
//!   /v1/...            json_api ─────┬──> AdminState: the object service, jobs, replication, sites, receipts
//!   /minio/admin/...   minio_admin ──┘
//!   a port of its own  console ─────────> OwnGateway: signed requests to S3 and /v1
//! ```
//!
//! This crate accepts no connections. `cairn_gateway` passes it requests, and has the tests that need a complete
//! gateway.

mod api_error;
mod archive;
mod console;
mod gzip;
pub mod history;
pub mod json_api;
pub mod minio_admin;
mod own_gateway;
mod problems;
mod space;
mod space_problem;
mod state;
mod store_reset;
mod trace_listeners;

pub use cairn_api::typed;
pub use console::{BaseUrl, Console, ConsoleSettings, ProviderSettings};
pub use own_gateway::{OwnGateway, RequestHandler};
pub use space::ContentSurvey;
pub use state::AdminState;
pub use store_reset::{ResetStep, StoreReset};
pub use trace_listeners::TraceListeners;
