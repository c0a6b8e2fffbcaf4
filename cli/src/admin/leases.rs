//! `cairn admin lease`: the chunks that were uploaded and belong to no object yet.

use cairn_api::routes;
use cairn_api::usage::EndedLeases;
use cairn_model::quota::QuotaHolder;
use serde_json::json;

use super::Client;
use super::usage::for_all;
use crate::args::{LeaseCommand, SizeArgs};
use crate::{Fatal, console};

/// Runs one command.
pub(super) fn run(client: &Client, command: LeaseCommand) -> Result<(), Fatal> {
    match command {
        LeaseCommand::List { sizes } => list(client, sizes),
        LeaseCommand::End { account, yes } => {
            if !yes {
                confirm(client, &account)?;
            }
            end(client, &account)
        }
    }
}

fn list(client: &Client, sizes: SizeArgs) -> Result<(), Fatal> {
    console::table(&["account", "leased"], "There are no accounts.");
    for_all(client, QuotaHolder::Account, |usage| {
        let row = json!({ "account": usage.account, "leased_bytes": usage.leased_bytes });
        console::report(&row, |_| {
            let leased = sizes.with_unit(usage.leased_bytes);
            console::line(format_args!("{}\t{leased}", usage.account));
        });
    })
}

fn confirm(client: &Client, account: &str) -> Result<(), Fatal> {
    let usage = client.request(routes::AccountUsage::new(account))?;
    console::notice(format_args!(
        "The account {account} has {} in leased chunks. If its target leases end, interrupted uploads \
         start from the beginning, and running uploads send their chunks again or fail. No object is deleted.",
        SizeArgs::default().with_unit(usage.leased_bytes)
    ));
    if console::agrees("End the target leases?") == Some(true) {
        return Ok(());
    }
    Err(Fatal::new(
        "lease end",
        "nothing was changed. Confirm on a terminal, or add --yes",
    ))
}

fn end(client: &Client, account: &str) -> Result<(), Fatal> {
    let mut from = String::new();
    let mut ended = 0;
    let last = loop {
        let route = routes::EndTargetLeases::new(account).from(&from);
        let step = client.request(route).inspect_err(|_| {
            if !from.is_empty() {
                console::notice("Only some of the target leases have ended. Repeat the command.");
            }
        })?;

        ended += step.ended;
        match &step.next {
            Some(next) => from.clone_from(next),
            None => break step,
        }
    };
    console::report(&EndedLeases { ended, ..last }, print);
    Ok(())
}

fn print(result: &EndedLeases) {
    console::line(format_args!(
        "Ended {} of the account {}.",
        console::counted(result.ended, "target lease"),
        result.account
    ));
    if result.ended > 0 {
        console::line(
            "Garbage collection frees the chunks that nothing else uses, usually within two minutes.",
        );
    }
    match result.leased_bytes {
        0 => console::line("No leased bytes are left."),
        bytes => console::line(format_args!(
            "Still leased: {}, by account leases or by uploads that are running. An account lease \
             cannot be ended, and expires seven days after its last renewal.",
            SizeArgs::default().with_unit(bytes)
        )),
    }
}
