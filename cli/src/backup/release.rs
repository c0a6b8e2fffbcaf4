//! `cairn backup release`: lets a restored store take the place of the original.

use cairn_api::backups::RestoreRelease;
use cairn_api::routes;

use crate::Fatal;
use crate::args::ReleaseArgs;
use crate::client::Client;
use crate::console::{self, printable};

/// Says what will start, asks a person at the terminal, and releases the store.
pub(super) fn run(args: &ReleaseArgs) -> Result<(), Fatal> {
    let client = Client::new(&args.client.store)?;
    let state = release(&client, args)?;
    console::report(&state, |_| {});
    Ok(())
}

fn release(client: &Client, args: &ReleaseArgs) -> Result<RestoreRelease, Fatal> {
    let held = client.request(routes::GetRestoreRelease)?;
    if !held.unreleased {
        console::line("This store is not waiting for a release, so nothing was changed.");
        return Ok(held);
    }
    console::line("The release starts:");
    console::line(format_args!(
        "  lifecycle rules, scheduled snapshots, scheduled deletions of KMS keys, and the expiry of leases, by the store's time {}",
        printable(&held.time)
    ));
    console::line("  receipt logs, with calls to their witnesses");
    let contacts = [
        ("the exchange with the sites", &held.sites),
        ("replication to", &held.replication_targets),
        ("notifications to", &held.notification_targets),
        ("scheduled backups to", &held.backup_targets),
    ];
    for (what, names) in std::iter::once(("the jobs", &held.jobs)).chain(contacts) {
        if !names.is_empty() {
            console::line(format_args!("  {what} {}", printable(&names.join(", "))));
        }
    }
    console::line(
        "WARNING: the original store must be permanently gone. Otherwise two stores act under one identity, and can undo each other's changes at sites and targets. A release cannot be undone.",
    );
    if args.dry_run {
        return Ok(held);
    }
    if !args.yes {
        let has_contacts = contacts.iter().any(|(_, names)| !names.is_empty());
        match console::agrees("Release this store?") {
            Some(false) => return Err(Fatal::new("release", "cancelled, and nothing was changed")),
            None if has_contacts => {
                let why = "nothing was changed. If the original store is permanently gone, run `cairn backup release --yes`";
                return Err(Fatal::new("release", why));
            }
            Some(true) | None => {}
        }
    }
    let released = client.request(routes::ReleaseRestore)?;
    console::line(
        "The store is released. Backups continue in each target whose newest backup it knows. Other targets need `cairn backup create TARGET --take-over`.",
    );
    Ok(released)
}
