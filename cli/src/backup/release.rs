//! `cairn backup release`: lets a restored store take the place of the original.

use serde::Deserialize;

use crate::admin::printable;
use crate::args::ReleaseArgs;
use crate::client::Client;
use crate::{Fatal, console};

const PATH: &str = "/v1/restore/release";

#[derive(Debug, Deserialize)]
struct HeldBack {
    unreleased: bool,
    time: String,
    jobs: Vec<String>,
    sites: Vec<String>,
    replication_targets: Vec<String>,
    notification_targets: Vec<String>,
}

/// Says what will start, asks a person at the terminal, and releases the store.
pub(super) fn run(args: &ReleaseArgs) -> Result<(), Fatal> {
    let client = Client::new(&args.store)?;
    let held: HeldBack = client.fetch(PATH)?;
    if !held.unreleased {
        console::line("This store is not waiting for a release, so nothing was changed.");
        return Ok(());
    }
    console::line("The release starts:");
    console::line(format_args!(
        "  lifecycle rules, scheduled snapshots, scheduled deletions of KMS keys, and the expiry of leases, by the store's time {}",
        printable(&held.time)
    ));
    console::line("  receipt logs, with calls to their witnesses");
    for (what, names) in [
        ("the jobs", &held.jobs),
        ("the exchange with the sites", &held.sites),
        ("replication to", &held.replication_targets),
        ("notifications to", &held.notification_targets),
    ] {
        if !names.is_empty() {
            console::line(format_args!("  {what} {}", printable(&names.join(", "))));
        }
    }
    console::line(
        "WARNING: the original store must be gone for good. Otherwise two stores act under one identity, and can undo each other's changes at sites and targets. A release cannot be undone.",
    );
    if args.dry_run {
        return Ok(());
    }
    if console::agrees("Release this store?") == Some(false) {
        return Err(Fatal::new("release", "cancelled, and nothing was changed"));
    }
    client.call("POST", PATH, Vec::new())?;
    console::line(
        "The store is released. The targets of the original take no backups of this store, so back it up to a new directory or prefix with `cairn backup create`.",
    );
    Ok(())
}
