//! `cairn backup create` and `prune`, which submit a job to the running store and follow it.

use std::io::{ErrorKind, IsTerminal as _};
use std::time::Duration;

use cairn_archive::Target;
use cairn_backup_jobs::{Details, Phase, Pruned};
use cairn_node::text;
use cairn_placement::amounts::{duration, rate, size};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{fatal, status};
use crate::admin::printable;
use crate::args::{BackupClientArgs, BucketArgs, CreateBackupArgs, PruneBackupsArgs};
use crate::client::{self, Client};
use crate::{Fatal, console};

/// The time between two looks at a job.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How often the progress is printed if it does not go to a terminal.
const LOGGED_EVERY: Duration = Duration::from_secs(10);
/// How long the server may be away before a job is no longer followed.
const AWAY_MAX: Duration = Duration::from_secs(120);

/// A job, as the server describes it.
#[derive(Debug, Deserialize)]
struct Job {
    name: String,
    status: String,
    ended: Option<String>,
    bytes: u64,
    bytes_per_second: f64,
    problem: Option<String>,
    details: Option<Details>,
}

pub(super) fn create(args: &CreateBackupArgs) -> Result<(), Fatal> {
    let client = Client::new(&args.client.store)?;
    let target = describe(&client, &args.target, &args.bucket)?;
    let document = json!({ "target": target, "rate": args.rate });
    let answer = client.call("POST", "/v1/backups", document.to_string().into_bytes())?;
    warn_of_private_directory(&client, &args.target);
    let Job { name, .. } = client::read(&answer)?;
    if args.detach {
        console::line(if args.client.json { &answer } else { &name });
        return Ok(());
    }
    let job = follow(&client, &name, &args.client)?;
    let made = job.details.as_ref().and_then(|all| all.backup.as_ref());
    if let Some(made) = made.filter(|_| !args.client.json) {
        console::line(format_args!(
            "backup {}: {}, {}, {} transferred ({} bytes)",
            made.name.id,
            super::counted(made.objects, "object"),
            super::counted(made.gaps, "gap"),
            size(job.bytes),
            job.bytes
        ));
    }
    job.outcome()
}

pub(super) fn prune(args: &PruneBackupsArgs) -> Result<(), Fatal> {
    let client = Client::new(&args.client.store)?;
    let document = json!({
        "target": name_of(&args.target)?, "keep": args.keep, "dry_run": args.dry_run,
    });
    let Job { name, .. } = client.submit("POST", "/v1/backups/prune", &document)?;
    let job = follow(&client, &name, &args.client)?;
    let pruned = job.details.as_ref().and_then(|all| all.pruned.as_ref());
    if let Some(pruned) = pruned.filter(|_| !args.client.json) {
        let verb = if args.dry_run {
            "would delete"
        } else {
            "deleted"
        };
        print_pruned(pruned, verb);
    }
    job.outcome()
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

/// Describes a target for a request. Without credentials, a bucket that the store knows is named instead.
pub(super) fn describe(client: &Client, target: &str, bucket: &BucketArgs) -> Result<Value, Fatal> {
    let name = name_of(target)?;
    let is_described = bucket.are_given() || text::setting("CAIRN_TARGET_ACCESS_KEY")?.is_some();
    if !is_described && name.contains("://") && status::is_known(client, &name)? {
        return Ok(name.into());
    }
    let (target, secret) = bucket.read(target)?;
    let mut description = json!(target);
    let fields = description.get_mut("bucket").and_then(Value::as_object_mut);
    if let (Some(fields), Some(secret)) = (fields, secret) {
        fields.insert("secret_key".to_owned(), secret.as_str().into());
    }
    Ok(description)
}

/// Warns if a server on this machine has accepted a directory that does not exist for the user. The backup may then be
/// in a container or in the private `/tmp` of a service, and disappear with them.
pub(super) fn warn_of_private_directory(client: &Client, target: &str) {
    let url = client
        .endpoint
        .url
        .parse::<ureq::http::Uri>()
        .unwrap_or_default();
    let is_local = url
        .host()
        .is_some_and(|host| client.endpoint.is_local(host));
    if let Ok(Target::Directory(path)) = Target::parse(target)
        && is_local
        && path
            .metadata()
            .is_err_and(|error| error.kind() == ErrorKind::NotFound)
    {
        console::notice(format_args!(
            "warning: {} exists only for the server. Check that it is on a volume of the container, and not in the \
             private /tmp of a service",
            path.display()
        ));
    }
}

/// Shows the progress of a job until it ends. The job does not depend on this, so the server may be away for a while.
fn follow(client: &Client, name: &str, output: &BackupClientArgs) -> Result<Job, Fatal> {
    console::notice(format_args!(
        "The job {name} continues if this command is interrupted. `cairn admin job cancel {name}` ends it."
    ));
    let clock = RealClock::new();
    let (mut answered, mut logged) = (clock.monotonic(), clock.monotonic());
    loop {
        let answer = client.call("GET", &format!("/v1/jobs/{name}"), Vec::new());
        let now = clock.monotonic();
        let progress = match answer {
            Ok(answer) => {
                let job: Job = client::read(&answer)?;
                if job.ended.is_some() {
                    console::status("");
                    if output.json {
                        console::line(answer);
                    }
                    return Ok(job);
                }
                answered = now;
                job.progress()
            }
            Err(error) if now.saturating_sub(answered) >= AWAY_MAX => {
                console::status("");
                return Err(error);
            }
            Err(_) => "the server does not respond".to_owned(),
        };
        console::status(progress.chars().take(79).collect::<String>());
        if !std::io::stderr().is_terminal() && now.saturating_sub(logged) >= LOGGED_EVERY {
            console::notice(progress);
            logged = now;
        }
        std::thread::sleep(LOOK_EVERY);
    }
}

impl Job {
    fn progress(&self) -> String {
        let details = self.details.as_ref().filter(|_| self.status == "running");
        let Some(details) = details else {
            return self.status.clone();
        };
        if let Some(problem) = &self.problem {
            return printable(problem);
        }
        let doing = status::doing(details);
        if !matches!(details.phase, Phase::Rows | Phase::Chunks) {
            return doing;
        }
        let per_second = self.bytes_per_second as u64;
        let mut line = format!("{doing}, {} sent, {}", size(self.bytes), rate(per_second));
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

    fn outcome(&self) -> Result<(), Fatal> {
        let why = match (self.status.as_str(), &self.problem) {
            ("done", _) => return Ok(()),
            ("failed", Some(problem)) => {
                printable(problem.strip_prefix("InvalidRequest: ").unwrap_or(problem))
            }
            (status, _) => status.to_owned(),
        };
        Err(Fatal::new(&self.name, why))
    }
}
