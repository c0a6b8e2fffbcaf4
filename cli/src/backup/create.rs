//! `cairn backup create` and `prune`, which submit a job to the running store and follow it.

use cairn_api::backups::{Details, NewBackup, Phase, PruneRequest, Pruned, TargetChoice};
use cairn_api::jobs::Job;
use cairn_api::routes;
use cairn_api::states::JobState;
use cairn_archive::Target;
use cairn_host::text;
use cairn_objects::{Code, Timestamp};
use cairn_placement::amounts::{duration, rate, size};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::Fatal;
use crate::admin::jobs;
use crate::args::backup::fatal;
use crate::args::{BucketArgs, CreateBackupArgs, PruneBackupsArgs, WaitArgs, Waiting};
use crate::client::Client;
use crate::console::{self, printable};
use crate::key_copy;
use crate::status::backups;

pub(super) fn create(args: &CreateBackupArgs) -> Result<(), Fatal> {
    let client = Client::new(&args.client.store)?;
    let request = NewBackup {
        target: describe(&client, &args.target, &args.bucket)?,
        rate: args.writing.rate,
        lock_seconds: args.writing.lock,
        take_over: args.writing.take_over,
        key_proof: key_copy::proof(&client, &args.client, &args.writing, &args.target)?,
    };
    let job = client.submit(routes::CreateBackup, &request);
    let job = job.map_err(key_copy::with_command)?;
    follow(&client, &job, args.waiting, |job| {
        let details = details(job);
        if let Some(made) = details.backup {
            console::line(format_args!(
                "backup {}: {}, {}, {} transferred ({} bytes)",
                made.id,
                super::counted(made.objects, "object"),
                super::counted(made.gaps, "gap"),
                size(job.bytes),
                job.bytes
            ));
        }
        if let Some(until) = details.locked_until_ms.map(Timestamp::from_millis) {
            console::line(format_args!("locked until {}", until.to_iso8601()));
        }
        if let Some(warning) = details.warning {
            console::notice(format_args!("warning: {}", printable(&warning)));
        }
    })
}

pub(super) fn prune(args: &PruneBackupsArgs) -> Result<(), Fatal> {
    let client = Client::new(&args.client.store)?;
    let request = PruneRequest {
        target: name_of(&args.target)?,
        keep: args.retention.keep,
        keep_daily: args.retention.keep_daily,
        keep_weekly: args.retention.keep_weekly,
        keep_monthly: args.retention.keep_monthly,
        abandoned: args.abandoned,
        dry_run: args.dry_run,
    };
    let job = client.submit(routes::PruneBackups, &request)?;
    let verb = if args.dry_run {
        "would delete"
    } else {
        "deleted"
    };
    follow(&client, &job, args.waiting, |job| {
        if let Some(pruned) = details(job).pruned {
            print_pruned(&pruned, verb);
        }
        if details(job).resumed && !args.dry_run {
            console::notice(
                "warning: the prune was interrupted, and only the deletions of its last attempt are counted. `cairn backup list` shows the remaining backups",
            );
        }
    })
}

fn print_pruned(pruned: &Pruned, verb: &str) {
    for id in &pruned.deleted_ids {
        console::line(format_args!("{verb} {id}"));
    }
    console::line(format_args!(
        "{verb} {} and {}; {} kept",
        super::counted(pruned.deleted, "backup"),
        size(pruned.freed_bytes),
        super::counted(pruned.kept, "backup")
    ));
    if pruned.kept_as_versions && (pruned.deleted > 0 || pruned.freed_bytes > 0) {
        console::notice(format_args!("warning: {}", Pruned::VERSIONING_WARNING));
    }
    if pruned.retained > 0 {
        console::line(backups::retained_text(pruned.retained));
    }
    if let Some(refusal) = &pruned.refusal {
        console::notice(format_args!(
            "warning: some files were not deleted: {}",
            printable(refusal)
        ));
    }
    if pruned.unreclaimed_bytes > 0 {
        console::notice(format_args!(
            "warning: the target is too full to reclaim another {}. Free some space there, or lower --keep, and prune again",
            size(pruned.unreclaimed_bytes)
        ));
    }
    for file in &pruned.damaged_files {
        let file = printable(file);
        console::notice(format_args!("warning: {file} is damaged, and was kept"));
    }
}

/// Returns the name by which the store knows a target.
pub(super) fn name_of(target: &str) -> Result<String, Fatal> {
    Ok(Target::parse(target).map_err(fatal)?.to_string())
}

/// Returns whether the options or the variables say how a bucket is reached.
pub(super) fn is_described(bucket: &BucketArgs) -> Result<bool, Fatal> {
    Ok(bucket.are_given()
        || text::setting("CAIRN_TARGET_ACCESS_KEY")?.is_some()
        || text::setting("CAIRN_TARGET_SECRET_KEY")?.is_some()
        || BucketArgs::session_token()?.is_some())
}

/// Describes a target for a request. Without credentials, a bucket that the store knows is named instead.
pub(super) fn describe(
    client: &Client,
    target: &str,
    bucket: &BucketArgs,
) -> Result<TargetChoice, Fatal> {
    let name = name_of(target)?;
    if !is_described(bucket)? && name.contains("://") && backups::is_known(client, &name)? {
        return Ok(TargetChoice::Known(name));
    }
    let (target, secret) = bucket.read(target)?;
    let mut description = json!(target);
    let fields = description.get_mut("bucket").and_then(Value::as_object_mut);
    if let (Some(fields), Some(secret)) = (fields, secret) {
        fields.insert("secret_key".to_owned(), secret.as_str().into());
        if let Some(token) = BucketArgs::session_token()? {
            fields.insert("session_token".to_owned(), token.as_str().into());
        }
    }
    Ok(TargetChoice::Described(description))
}

/// Waits for a job and prints its result, or prints only its name.
fn follow(
    client: &Client,
    job: &Job,
    waiting: WaitArgs,
    print_result: impl FnOnce(&Job),
) -> Result<(), Fatal> {
    let name = &job.name;
    if !waiting.waits(Waiting::Wait) {
        console::report(job, |_| console::line(name));
        return Ok(());
    }
    console::notice(format_args!(
        "The job {name} continues if this command is interrupted. `cairn admin job cancel {name}` ends it."
    ));
    let job = jobs::wait(client, name, progress)?;
    console::report(&job, print_result);
    let why = match (&job.status, &job.problem) {
        (JobState::Done, _) => return Ok(()),
        (JobState::Failed, Some(problem)) => {
            printable(Code::InvalidRequest.message_in(problem).unwrap_or(problem))
        }
        (status, _) => status.to_string(),
    };
    Err(Fatal::new(name, why))
}

fn details(job: &Job) -> Details {
    Details::deserialize(&job.details).unwrap_or_default()
}

fn progress(job: &Job) -> String {
    if job.status != JobState::Running {
        return job.status.to_string();
    }
    if let Some(problem) = &job.problem {
        return printable(problem);
    }
    let details = details(job);
    let doing = backups::doing(&details);
    if !matches!(details.phase, Phase::Rows | Phase::Chunks) {
        return doing;
    }
    let per_second = job.bytes_per_second as u64;
    let mut line = format!("{doing}, {} sent, {}", size(job.bytes), rate(per_second));
    let left = details
        .chunks
        .total_bytes
        .saturating_sub(details.chunks.done_bytes);
    if let Some(seconds) = left.checked_div(per_second).filter(|seconds| *seconds > 0) {
        // The target may have much of the rest already.
        line.push_str(&format!(", up to {} left", duration(seconds)));
    }
    line
}
