//! What the HTTP APIs of a gateway share: who sends a request, its bodies, and errors as JSON.
//!
//! ```text
//!   head ── Authenticator ── user ─┬─ HttpConditions   what policies see of the request
//!                                  ├─ Caller           the same with its body, outside of S3
//!                                  └─ trail            what the audit log records
//! ```
//!
//! `cairn_gateway` builds S3 and the chunk API on this crate, and `cairn_admin` the admin APIs. The tests need a
//! complete gateway, so they are in `cairn_gateway`.

mod authentication;
pub mod body;
mod caller;
mod client;
mod conditions;
pub mod json;
mod refusal;
mod response_body;

pub use authentication::Authenticator;
pub use cairn_data::response_memory::without_share;
pub use cairn_identity::trail;
pub use caller::{CONTENT_SHA256, Caller, bearer};
pub use client::Client;
pub use conditions::HttpConditions;
pub use refusal::log_refusal;
pub use response_body::{ResponseBody, admit_response};
