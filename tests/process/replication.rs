//! One-way replication between real servers. The comments name the public reports about other stores that a step
//! rules out.
//!
//! ```text
//!   source ──> relay ──> target
//!                └─ keeps its address over restarts, counts bytes, and can hold back a request or its answer
//! ```
//!
//! No test waits to see that nothing happens. It waits until no change is pending, and looks at the target then.

mod bucket;
mod contents;
mod failures;
mod kills;
#[path = "import_minio/minio.rs"]
#[allow(
    clippy::duplicate_mod,
    dead_code,
    reason = "the tests of imports start the same server, and use more of it"
)]
mod minio;
mod outages;
mod pair;
mod relay;
mod rules;
