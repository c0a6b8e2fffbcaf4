//! Arguments of `cairn admin import` that are about all buckets, and about comparisons.

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct ScopeArgs {
    /// Copy all buckets with their settings, then compare every version and show the remaining steps
    #[arg(long, conflicts_with_all = ["buckets", "to", "prefix", "live"])]
    pub(crate) all: bool,
    /// Compare the objects in both stores and show the differences, without copying anything
    #[arg(long, conflicts_with = "live")]
    pub(crate) compare: bool,
    /// Before copying, delete the imported objects that the source no longer has. Lists them and asks first. Objects
    /// that clients wrote to Cairn, locked versions and buckets are never deleted
    #[arg(long, conflicts_with_all = ["compare", "no_wait"])]
    pub(crate) delete: bool,
}
