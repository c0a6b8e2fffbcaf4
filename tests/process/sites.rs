//! Two servers as sites of each other, with a line between them that can be cut.
//!
//! The comments in the tests name public reports of other stores, which the tests are about.

mod accounts;
mod archive;
mod conflicts;
mod contents;
mod failover;
mod healing;
mod joining;
mod lifecycle;
mod membership;
mod outages;
pub(crate) mod pair;
mod routes;
mod sharing;
mod transfers;
