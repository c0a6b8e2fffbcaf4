//! The implementation of `ShardService`, `ShardInventory`, `ShardRebuild` and `ShardRelease` over the network.
//!
//! ```text
//!   upload    Prepare ─> Accepted, raw frames ─> taken (cumulative) ..., Trailer ─> Receipt
//!   rebuild   Rebuild ─> AtWork, AtWork ..., Rebuilt; the same for a batch
//!   read      Read ─> Cells, then the raw bytes of the cells
//!   others    one frame in each direction; long lists are split into several calls
//! ```
//!
//! All errors of the connection are reported as `Unavailable`. An upload that may or may not have
//! become durable counts as failed. If the shard is on the disk after all, it is an orphan and will
//! be deleted as such.

mod bursts;
mod cells;
mod client;
mod convert;
mod failure;
mod inspect;
mod rebuild;
mod release;
mod server;
mod upload;

pub use client::ShardClient;
pub use server::ShardHandler;
