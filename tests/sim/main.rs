//! Tests one node on a simulated disk. `crash` cuts the power at every disk operation of a short workload and
//! checks the result.
//!
//! ```text
//!  workload ─> gateway ─> metadata (journal, store) ─┐
//!                    └──> storage node (segments) ───┴─> one SimDisk, operation n cuts the power
//!  next start: data on the disk ─> the same node ─> exactly the acknowledged writes
//! ```
//!
//! Other tests simulate leases of a week, an idle store, uploads of several hours, the loss of a disk, and the workload of
//! the simulated cluster on one node.
//!
//! All code is that of the product. Only the clock, the random numbers, the disk and the store engine are
//! simulated.

mod clock;
mod completed_again;
mod crash;
mod dates;
mod idle;
mod leases;
mod machine;
mod repair;
mod s3;
mod slow_upload;
mod workload;
