//! Receipts, their logs and their witnesses, with real servers and the command line.

mod access;
mod audits;
mod others;
mod proofs;
mod removal;
mod store;
mod witnesses;
