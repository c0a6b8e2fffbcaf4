//! One-way replication between real servers. The comments name the public reports about other stores that a step
//! rules out.
//!
//! ```text
//!   source ──> relay ──> target
//!                └─ keeps its address over restarts, counts bytes, and can hold back a request or its answer
//! ```
//!
//! No test waits to see that nothing happens. It waits until no change is pending, and looks at the target then.

pub(crate) mod bucket;
mod contents;
mod failures;
mod healing;
mod kills;
mod outages;
pub(crate) mod pair;
pub(crate) mod relay;
mod rules;
mod session_tokens;
mod verify;
