//! `cairn backup schedule` and `forget`.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use super::create::{describe, name_of, warn_of_private_directory};
use super::status::BackupStatus;
use crate::args::{ForgetTargetArgs, ScheduleBackupsArgs};
use crate::client::{self, Client};
use crate::{Fatal, console};

pub(super) fn schedule(args: &ScheduleBackupsArgs) -> Result<(), Fatal> {
    if args.bucket.are_given() && args.every.is_none() {
        return Err(Fatal::new(
            "schedule",
            "--region and --thumbprint need --every",
        ));
    }
    let client = Client::new(&args.client.store)?;
    let name = args.target.as_deref().map(name_of).transpose()?;
    let answer = match (&args.target, args.every) {
        (Some(target), Some(seconds)) => {
            let document = json!({
                "target": describe(&client, target, &args.bucket)?,
                "every": format!("{seconds}s"),
                "keep": args.keep,
                "rate": args.rate,
            });
            let answer = client.call("PUT", "/v1/backups/schedule", document.to_string().into())?;
            warn_of_private_directory(&client, target);
            answer
        }
        (Some(target), None) if args.off => delete(&client, "schedule", target)?,
        _ => client.call("GET", "/v1/backups", Vec::new())?,
    };
    if args.client.json {
        console::line(answer);
        return Ok(());
    }
    let mut status: BackupStatus = client::read(&answer)?;
    if let Some(name) = name {
        status.targets.retain(|one| one.target == name);
        if status.targets.is_empty() {
            return Err(Fatal::new(name, "the store has no such backup target"));
        }
    }
    status.lines().into_iter().for_each(console::line);
    Ok(())
}

pub(super) fn forget(args: &ForgetTargetArgs) -> Result<(), Fatal> {
    let answer = delete(&Client::new(&args.client.store)?, "target", &args.target)?;
    if args.client.json {
        console::line(answer);
    } else {
        let name = name_of(&args.target)?;
        console::line(format_args!(
            "{name} is forgotten. Its backups were not deleted."
        ));
    }
    Ok(())
}

fn delete(client: &Client, what: &str, target: &str) -> Result<String, Fatal> {
    let name = name_of(target)?;
    let name = utf8_percent_encode(&name, NON_ALPHANUMERIC);
    client.call(
        "DELETE",
        &format!("/v1/backups/{what}?target={name}"),
        Vec::new(),
    )
}
