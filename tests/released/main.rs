//! Checks that this build can use the data, the interfaces and the protocol of a released build.
//!
//! The upgrade tests need the binary of a released build in `CAIRN_RELEASED`. Without it they are skipped:
//!
//! ```text
//! CAIRN_RELEASED=/path/to/the/released/cairn cargo nextest run --workspace -E 'binary(released)'
//! ```

mod additions;
mod cluster_leaders;
mod cluster_snapshot;
mod cluster_upgrade;
mod contents;
mod offered;
mod receipts;
mod release;
mod replication;
mod row_versions;
mod sites;
mod stored;
mod versions;

/// The build that a process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Build {
    /// The released build in `CAIRN_RELEASED`.
    Released,
    /// This build.
    New,
}
