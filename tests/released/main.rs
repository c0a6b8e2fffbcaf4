//! Checks that this build can use the data, the interfaces and the protocol of a released build.
//!
//! The upgrade tests need the program of a release in `CAIRN_RELEASED`, which `cargo xtask test` sets. One of them
//! always runs. This runs the others, from the last release and beside a release that is too old:
//!
//! ```text
//! cargo xtask test --long upgrade below-floor
//! ```

mod additions;
mod bucket_snapshots;
mod checkpoints;
mod clock;
mod cluster_leaders;
mod cluster_snapshot;
mod cluster_upgrade;
mod cluster_versions;
mod complete_backup;
mod compression;
mod counters;
mod digests_and_leases;
mod due_chunks;
mod export;
mod floor;
mod growth;
mod level_26;
mod level_27;
mod life;
mod members;
mod offered;
mod organisations;
mod pools;
mod receipts;
mod release;
mod replication;
mod row_versions;
mod safe_merges;
mod safe_restores;
mod salvage;
mod sites;
mod stored;
mod takeover;
mod versions;

/// The build that a process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Build {
    /// The released build in `CAIRN_RELEASED`.
    Released,
    /// This build.
    New,
}
