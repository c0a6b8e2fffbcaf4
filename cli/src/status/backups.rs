//! The lines about backups in `cairn admin cluster` and `cairn backup schedule`.

use cairn_api::backups::{
    BackupFailure, BackupSchedule, BackupStatus, BackupTargetStatus, Details, Phase, RunningBackup,
};
use cairn_api::routes;
use cairn_api::states::JobState;
use cairn_placement::amounts::{duration, rate, size};

use crate::Fatal;
use crate::client::Client;
use crate::console::{counted, printable};

pub(crate) fn is_known(client: &Client, name: &str) -> Result<bool, Fatal> {
    let status = client.request(routes::Backups)?;
    Ok(status.targets.iter().any(|one| one.target == name))
}

/// Says what a running job is doing.
pub(crate) fn doing(details: &Details) -> String {
    match (details.phase, &details.waits_for) {
        (Phase::Waiting, Some(job)) => format!("waiting for the job {job}"),
        (Phase::Waiting, None) => "waiting".to_owned(),
        (Phase::Rows, _) => format!("metadata: {} rows", details.rows),
        (Phase::Chunks, _) => {
            let chunks = details.chunks;
            format!(
                "data: {} of {}",
                size(chunks.done_bytes),
                size(chunks.total_bytes)
            )
        }
        (Phase::Locking, _) => "locking".to_owned(),
        (Phase::Verifying, _) => "verifying".to_owned(),
        (Phase::Pruning, _) => "pruning".to_owned(),
    }
}

pub(crate) fn status_lines(status: &BackupStatus) -> Vec<String> {
    if status.unreleased {
        return vec!["backup\tsuspended until `cairn backup release`".to_owned()];
    }
    if status.targets.is_empty() {
        let advice = first_backup_advice(status, "take one", "cairn backup create TARGET");
        return vec![format!(
            "backup\tnone: this store has no complete backup; {advice}"
        )];
    }
    let mut lines: Vec<_> = status.targets.iter().flat_map(target_lines).collect();
    if let Some(key) = &status.uncopied_key
        && let Some(command) = key.proof_command()
    {
        lines.push(printable(&format!(
            "WARNING: {} Then run `{command}`.",
            key.advice()
        )));
    }
    lines
}

/// Advises a command for the first backup, together with the copy of the master key if the command needs one.
pub(crate) fn first_backup_advice(status: &BackupStatus, action: &str, command: &str) -> String {
    match &status.uncopied_key {
        Some(key) => printable(&format!(
            "copy the master key to another disk with `{}`, and {action} with `{command} --key-copy COPY`",
            key.copy_command()
        )),
        None => format!("{action} with `{command}`"),
    }
}

fn target_lines(target: &BackupTargetStatus) -> Vec<String> {
    let name = printable(&target.target);
    let age = duration(target.age_seconds);
    let last = match &target.last_backup {
        Some(last) => format!("last good backup {}, {age} ago", last.id),
        None => "no good backup of this store is known".to_owned(),
    };
    let overdue = if target.overdue { " (OVERDUE)" } else { "" };
    let schedule = target.schedule.as_ref();
    let schedule = schedule.map_or_else(|| "no schedule".to_owned(), schedule_text);
    let mut lines = vec![format!("backup {name}\t{last}{overdue}\t{schedule}")];
    let last = target.last_backup.as_ref();
    lines.extend(last.and_then(|last| cairn_archive::import_warning(last.importing_buckets)));
    let running = target.running.iter().map(running_text);
    lines.extend(running.map(|running| format!("backup {name}\t{running}")));
    lines.extend(
        target
            .failure
            .iter()
            .map(|BackupFailure { time, message }| {
                let message = printable(message);
                match time {
                    Some(time) => {
                        format!("WARNING: the backup to {name} failed at {time}: {message}")
                    }
                    None => format!("WARNING: {message}"),
                }
            }),
    );
    if let Some(failure) = &target.maintenance_failure {
        let message = printable(&failure.message);
        lines.push(format!(
            "WARNING: pruning or verifying {name} failed: {message}"
        ));
    }
    if target.damaged_backups > 0 {
        let damaged = counted(target.damaged_backups, "damaged backup");
        lines.push(format!(
            "WARNING: {name} has {damaged}: see `cairn backup list`"
        ));
    }
    let warnings = target.warning.iter();
    lines.extend(warnings.map(|text| format!("WARNING: {}", printable(text))));
    if target.retained_backups > 0 {
        let retained = retained_text(target.retained_backups);
        lines.push(format!("backup {name}\t{retained}"));
    }
    if !target.abandoned.is_empty() {
        let numbers = printable(&target.abandoned.join(", "));
        lines.push(format!("backup {name}\tabandoned backups: {numbers}\tkept until `cairn backup prune --abandoned`"));
    }
    lines
}

pub(crate) fn retained_text(count: u64) -> String {
    let backups = counted(count, "expired backup");
    format!("{backups} kept by the target's locks or permissions")
}

pub(crate) fn schedule_text(schedule: &BackupSchedule) -> String {
    let every = duration(schedule.every_seconds);
    let mut parts = vec![format!("every {every}")];
    parts.extend(schedule.at.iter().map(|at| format!("at {at} UTC")));
    let rules = [
        (schedule.keep, ""),
        (schedule.keep_daily, " daily"),
        (schedule.keep_weekly, " weekly"),
        (schedule.keep_monthly, " monthly"),
    ];
    let rules = rules.iter().filter(|(count, _)| *count > 0);
    let kept: Vec<_> = rules
        .map(|(count, period)| format!("{count}{period}"))
        .collect();
    parts.push(if kept.is_empty() {
        "keep all".to_owned()
    } else {
        format!("keep {}", kept.join(" + "))
    });
    let (share, lock) = (schedule.verify_percent, schedule.lock_seconds.map(duration));
    parts.extend(share.map(|percent| format!("verify {percent}%")));
    parts.extend(lock.map(|period| format!("lock for {period}")));
    parts.extend(
        schedule
            .rate
            .map(|limit| format!("at most {}", rate(limit))),
    );
    parts.extend(schedule.next.iter().map(|next| format!("next at {next}")));
    parts.join(", ")
}

fn running_text(running: &RunningBackup) -> String {
    let mut parts = vec![format!("job {} {}", running.job, running.status)];
    if running.status == JobState::Running {
        parts.push(doing(&running.details));
    }
    let held = running.hold_seconds.map(duration);
    parts.extend(held.map(|held| format!("has delayed deletions for {held}")));
    parts.extend(running.problem.as_deref().map(printable));
    parts.join("\t")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn lines(targets: &serde_json::Value) -> Vec<String> {
        status_lines(&serde_json::from_value(json!({ "targets": targets })).unwrap())
    }

    #[test]
    fn the_status_has_the_age_the_hold_and_the_failure() {
        assert!(lines(&json!([]))[0].starts_with("backup\tnone: "));
        let target = json!({
            "target": "/backup", "last_backup": { "id": "3-ab", "time": "T" }, "age_seconds": 259_200, "overdue": true,
            "failure": { "time": "2030-01-31T12:00:00.000Z", "message": "it is full" },
            "schedule": { "every_seconds": 86_400, "keep": 7, "rate": 5_000_000, "next": null },
            "running": {
                "job": "backup-1", "status": "running", "bytes": 0, "hold_seconds": 90, "problem": null,
                "details": { "phase": "chunks", "chunks": { "done_bytes": 1_024, "total_bytes": 4_096 } },
            },
        });
        let expected = [
            "backup /backup\tlast good backup 3-ab, 3d ago (OVERDUE)\tevery 1d, keep 7, at most 5 MB/s",
            "backup /backup\tjob backup-1 running\tdata: 1 KiB of 4 KiB\thas delayed deletions for 1m30s",
            "WARNING: the backup to /backup failed at 2030-01-31T12:00:00.000Z: it is full",
        ];
        assert_eq!(lines(&json!([target])), expected);
    }
}
