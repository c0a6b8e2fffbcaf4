//! `cairn backup schedule` and `forget`.

use cairn_api::backups::{BackupStatus, NewBackupSchedule};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::create::{describe, name_of, warn_of_private_directory};
use crate::args::{ForgetTargetArgs, ScheduleBackupsArgs};
use crate::client::{self, Client};
use crate::status::backups::status_lines;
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
    let has_lock = |status: &BackupStatus| {
        let mut targets = status.targets.iter();
        let own = targets.find(|one| Some(&one.target) == name.as_ref());
        own.and_then(|own| own.schedule.as_ref()?.lock_seconds)
            .is_some()
    };
    // Changing a schedule needs no permission to read the status.
    let before = client.fetch::<BackupStatus>("/v1/backups");
    let had_lock = before.as_ref().is_ok_and(has_lock);
    let mut status: BackupStatus = match (&args.target, args.every) {
        (Some(target), Some(seconds)) => {
            let schedule = NewBackupSchedule {
                target: describe(&client, target, &args.bucket)?,
                every: Some(format!("{seconds}s")),
                at: args.at.clone(),
                keep: args.retention.keep,
                keep_daily: args.retention.keep_daily,
                keep_weekly: args.retention.keep_weekly,
                keep_monthly: args.retention.keep_monthly,
                verify_percent: args.verify,
                rate: args.writing.rate,
                lock_seconds: args.writing.lock,
                take_over: args.writing.take_over,
            };
            let status = client.submit("PUT", "/v1/backups/schedule", &schedule)?;
            warn_of_private_directory(&client, target);
            status
        }
        (Some(target), None) if args.off => delete(&client, "schedule", target)?,
        _ => before?,
    };
    if had_lock && !has_lock(&status) {
        console::notice(format_args!(
            "warning: the previous schedule had --lock. New backups are no longer locked"
        ));
    }
    if console::is_json() {
        console::json(&status);
        return Ok(());
    }
    if let Some(name) = name {
        status.targets.retain(|one| one.target == name);
        if status.targets.is_empty() {
            return Err(Fatal::new(name, "the store has no such backup target"));
        }
    }
    status_lines(&status).into_iter().for_each(console::line);
    Ok(())
}

pub(super) fn forget(args: &ForgetTargetArgs) -> Result<(), Fatal> {
    let status = delete(&Client::new(&args.client.store)?, "target", &args.target)?;
    let name = name_of(&args.target)?;
    console::report(&status, |_| {
        console::line(format_args!(
            "{name} is forgotten. Its backups were not deleted."
        ));
    });
    Ok(())
}

fn delete(client: &Client, what: &str, target: &str) -> Result<BackupStatus, Fatal> {
    let name = name_of(target)?;
    let name = utf8_percent_encode(&name, NON_ALPHANUMERIC);
    let path = format!("/v1/backups/{what}?target={name}");
    client::read(&client.call("DELETE", &path, Vec::new())?)
}
