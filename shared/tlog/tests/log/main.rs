//! The rules of logs, receipts, policies and witnesses, on logs in memory.

#![expect(
    clippy::unwrap_used,
    reason = "this is a test, and an unexpected error must end it"
)]

mod chains;
mod contents;
mod memory;
mod policies;
mod receipts;
mod tiles;
mod trees;
mod witnesses;
