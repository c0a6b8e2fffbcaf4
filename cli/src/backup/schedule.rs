//! `cairn backup schedule` and `forget`.

use cairn_api::backups::{BackupSchedule, BackupStatus, NewBackupSchedule};
use cairn_api::routes;
use cairn_api::shell_word;

use super::create::{describe, is_described, name_of};
use crate::args::{ForgetTargetArgs, ScheduleBackupsArgs};
use crate::client::Client;
use crate::key_copy;
use crate::status::backups::{schedule_text, status_lines};
use crate::{Fatal, console};

pub(super) fn schedule(args: &ScheduleBackupsArgs) -> Result<(), Fatal> {
    if args.bucket.are_given() && (args.target.is_none() || args.off) {
        let why = "--region and --thumbprint need a target, and do not apply to --off";
        return Err(Fatal::new("schedule", why));
    }
    let client = Client::new(&args.client.store)?;
    let name = args.target.as_deref().map(name_of).transpose()?;
    let is_bucket = name.as_ref().is_some_and(|name| name.contains("://"));
    let has_access = args.bucket.are_given() || is_bucket && is_described(&args.bucket)?;
    let has_changes = args.every.is_some() || args.writing.key_copy.is_some() || has_access;
    let mut status = match &args.target {
        Some(target) if args.off => {
            client.request(routes::DeleteBackupSchedule::new().target(&name_of(target)?))?
        }
        Some(target) if has_changes => put(&client, args, target)?,
        _ => client.request(routes::Backups)?,
    };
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

fn put(client: &Client, args: &ScheduleBackupsArgs, target: &str) -> Result<BackupStatus, Fatal> {
    let request = NewBackupSchedule {
        target: describe(client, target, &args.bucket)?,
        every: args.every.map(|seconds| format!("{seconds}s")),
        at: args.at.clone(),
        keep: args.retention.keep,
        keep_daily: args.retention.keep_daily,
        keep_weekly: args.retention.keep_weekly,
        keep_monthly: args.retention.keep_monthly,
        verify_percent: args.verify,
        rate: args.writing.rate,
        lock_seconds: args.writing.lock,
        take_over: args.writing.take_over,
        key_proof: key_copy::proof(client, &args.client, &args.writing, target)?,
    };
    let status = client.submit(routes::PutBackupSchedule, &request);
    let status: BackupStatus = status.map_err(key_copy::with_command)?;
    let name = name_of(target)?;
    let own = status.targets.iter().find(|one| one.target == name);
    let stored = own.and_then(|own| own.schedule.as_ref());
    if args.every.is_some() && stored.is_some_and(|stored| has_inherited(stored, &request)) {
        console::notice(format_args!(
            "The schedule keeps the --lock and --keep options that were not repeated. To drop one, first run `cairn backup schedule {} --off`.",
            shell_word(&name)
        ));
    }
    let is_first = own.is_some_and(|own| own.last_backup.is_none() && own.failure.is_none());
    if args.every.is_some() && is_first {
        console::notice("A new schedule starts its first backup at once, in the background.");
    }
    Ok(status)
}

/// Returns whether the schedule has a lock or a retention rule that the request has left out.
fn has_inherited(stored: &BackupSchedule, request: &NewBackupSchedule) -> bool {
    let settings = [
        (stored.lock_seconds.unwrap_or(0), request.lock_seconds),
        (stored.keep, request.keep),
        (stored.keep_daily, request.keep_daily),
        (stored.keep_weekly, request.keep_weekly),
        (stored.keep_monthly, request.keep_monthly),
    ];
    settings
        .iter()
        .any(|(stored, requested)| *stored > 0 && requested.is_none())
}

pub(super) fn forget(args: &ForgetTargetArgs) -> Result<(), Fatal> {
    let client = Client::new(&args.client.store)?;
    let name = name_of(&args.target)?;
    let mut known = client.request(routes::Backups)?.targets.into_iter();
    let schedule = known.find_map(|one| one.schedule.filter(|_| one.target == name));
    let status = client.request(routes::ForgetBackupTarget::new().target(&name))?;
    console::report(&status, |_| {
        console::line(format_args!(
            "{name} is forgotten. Its backups were not deleted."
        ));
    });
    if let Some(schedule) = schedule {
        let ended = BackupSchedule {
            next: None,
            ..schedule
        };
        console::notice(format_args!(
            "The target's schedule has ended ({}). To continue at another path, set the schedule again with `cairn backup schedule`.",
            schedule_text(&ended)
        ));
    }
    Ok(())
}
