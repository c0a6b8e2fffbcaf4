//! `cairn admin coding`.

use std::num::NonZeroU8;

use cairn_api::codings::{Coding, CodingPlan, Codings, NewCoding};
use cairn_api::routes;
use cairn_placement::amounts::size;

use super::{Client, repair};
use crate::args::{CodingCommand, SetCodingArgs};
use crate::{Fatal, console};

pub(super) fn run(client: &Client, command: &CodingCommand) -> Result<(), Fatal> {
    console::columns(&["storage class", "scheme", "placement", "disk type"]);
    match command {
        CodingCommand::Set(args) => return set(client, args),
        CodingCommand::List => console::report(&client.request(routes::Codings)?, print_codings),
    }
    Ok(())
}

fn print_codings(found: &Codings) {
    found.codings.iter().map(line).for_each(console::line);
    for old in &found.given_up {
        console::line(format_args!(
            "{}\t{}",
            line(old),
            console::either("being phased out", "being given up")
        ));
    }
}

fn set(client: &Client, args: &SetCodingArgs) -> Result<(), Fatal> {
    let request = NewCoding {
        coding: args.coding.to_string(),
        failure_domain: args.failure_domain.map(|level| level.name().to_owned()),
        shards_per_domain: args.shards_per_domain.and_then(NonZeroU8::new),
        disk_kind: args.disk_kind.clone(),
        allow_no_parity: args.allow_no_parity,
        dry_run: args.dry_run,
    };
    let plan = client.submit(routes::SetCoding::new(&args.class), &request)?;
    console::report(&plan, |plan| {
        plan_lines(plan).into_iter().for_each(console::line)
    });
    if plan.dry_run {
        return Ok(());
    }
    repair::await_recoding(client, args.waiting)
}

fn line(coding: &Coding) -> String {
    format!(
        "{}\t{}\tshards in one {}: {}\tdisks: {}",
        coding.storage_class,
        coding.coding,
        coding.failure_domain,
        coding.shards_per_domain,
        coding.disk_kind
    )
}

fn plan_lines(plan: &CodingPlan) -> Vec<String> {
    let writes = if plan.writes_during_loss {
        console::either("continue", "go on")
    } else if plan.coding.shards_per_domain > 1 {
        "can STOP for a single missing disk, and STOP"
    } else {
        "STOP"
    };
    let end = if plan.dry_run {
        "Nothing was changed."
    } else {
        console::either(
            "New data gets this scheme. `cairn status` shows the re-encoding of existing data.",
            "New data gets this coding. `cairn admin repair` shows the recoding of the rest.",
        )
    };
    vec![
        line(&plan.coding),
        plan.survives.clone(),
        format!(
            "writes\t{writes} while one {} is {}",
            plan.coding.failure_domain,
            console::either("offline", "away")
        ),
        format!(
            "capacity\t{} for objects, {} free",
            size(plan.object_bytes),
            size(plan.free_bytes)
        ),
        format!(
            "{}\t{} to read, {} to write",
            console::either("re-encoding", "recoding"),
            size(plan.recoded_bytes),
            size(plan.written_bytes)
        ),
        end.to_owned(),
    ]
}
