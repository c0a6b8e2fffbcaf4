//! `cairn admin import`.

use std::ops::ControlFlow;

use cairn_api::imports::{Omission, OmissionKind, OtherBuckets, OtherStore};
use cairn_api::jobs::{Job, NewJob, PlannedTotals};
use cairn_api::routes;
use cairn_api::states::JobState;
use cairn_gateway::MINIO_VOLUME;
use cairn_host::text;
use serde_json::{Value, json};

use super::{Client, import_all, jobs, omissions};
use crate::Fatal;
use crate::args::{ImportArgs, MissingKeys, Waiting};
use crate::console::{self, printable};

/// The code with which an import is refused if KMS keys are missing.
const MISSING_KEY: &str = "KMS.NotFoundException";

/// What the refusals begin with for a bucket that Cairn does not have.
const NOT_HERE: [&str; 2] = ["NoSuchBucket", "InvalidBucketName"];

/// The codes with which the source's refusal of new keys is reported.
const WRONG_KEYS: [&str; 4] = [
    "AccessDenied",
    "ExpiredToken",
    "InvalidArgument",
    "InvalidSecurity",
];

/// The kind of job that `--delete` submits.
const DELETION: &str = "import-delete";

/// The jobs of one command, which read from the same store.
pub(super) struct Importer<'a> {
    pub(super) client: &'a Client,
    pub(super) args: &'a ImportArgs,
    source: OtherStore,
    /// The wanted buckets of the other store.
    pub(super) listed: OtherBuckets,
    /// The jobs that had not ended when the command began.
    earlier: Vec<Job>,
}

/// Submits a job for each bucket, and follows them one after the other. They work at the same time.
pub(super) fn run(client: &Client, args: &ImportArgs) -> Result<(), Fatal> {
    if args.to.is_some() && args.buckets.len() > 1 {
        return Err(Fatal::new("--to", "it can name only one bucket"));
    }
    let key = |variable| match args.from.as_str() {
        MINIO_VOLUME => Ok(String::new()),
        _ => key(variable),
    };
    let source = OtherStore {
        from: args.from.clone(),
        region: args.region.clone(),
        thumbprints: args.thumbprints.clone(),
        access_key: key("CAIRN_SOURCE_ACCESS_KEY")?,
        secret_key: key("CAIRN_SOURCE_SECRET_KEY")?,
        session_token: text::setting("CAIRN_SOURCE_SESSION_TOKEN")?,
    };
    // A caller may be allowed to submit jobs, but not to list them.
    let listed = client.request(routes::ListJobs::new());
    let mut earlier = listed.map(|list| list.jobs).unwrap_or_default();
    let caller = client.request(routes::Caller).ok().map(|caller| caller.arn);
    earlier.retain(|job| job.ended.is_none() && !is_stranded(job, caller.as_deref()));
    let listed = client.submit(routes::OtherBuckets::new().all(args.scope.all), &source);
    let listed = if args.scope.all {
        listed?
    } else {
        // The key for single buckets need not be allowed to list all buckets.
        OtherBuckets {
            buckets: args.buckets.clone(),
            advice: listed.unwrap_or_default().advice,
            ..OtherBuckets::default()
        }
    };
    if listed.buckets.is_empty() && !listed.omissions.iter().any(Omission::is_open) {
        return Err(Fatal::new(&args.from, "it shows no buckets to this key"));
    }
    let importer = Importer {
        client,
        args,
        source,
        listed,
        earlier,
    };
    if !args.dry_run && args.from != MINIO_VOLUME {
        importer.renew_keys()?;
    }
    if args.dry_run {
        omissions::lines(&importer.listed.omissions)
            .into_iter()
            .for_each(console::notice);
        return importer.dry_run();
    }
    if args.scope.delete {
        importer.delete_withdrawn()?;
    }
    let outcome = copy(&importer);
    importer.listed.advice.iter().for_each(console::notice);
    outcome
}

fn copy(importer: &Importer<'_>) -> Result<(), Fatal> {
    let Importer { client, args, .. } = importer;
    if args.scope.all || args.scope.compare || args.scope.delete {
        return import_all::run(importer);
    }
    let mut names = Vec::new();
    for bucket in &args.buckets {
        let job = importer.import(bucket)?;
        importer.announce(&job, bucket);
        names.push(job.name);
    }
    if !importer.waits() {
        return Ok(());
    }
    // All buckets are followed to their end, even if one of them is incomplete.
    let ends: Vec<_> = names
        .iter()
        .map(|name| omissions::follow(client, name))
        .collect();
    ends.into_iter().collect()
}

/// Returns whether an idle live import may be unable to continue, for example because its submitter has lost a permission. A new
/// import has to replace that job before it is cancelled, or clients would miss the uncopied objects in between.
fn is_stranded(job: &Job, caller: Option<&str>) -> bool {
    let is_foreign = caller.is_some() && job.submitter.as_deref() != caller;
    is_live(job)
        && matches!(job.status, JobState::Paused | JobState::Resting)
        && (job.problem.is_some() || is_foreign)
}

/// Returns whether a job works on the objects of a specification.
fn has_same_objects(job: &Job, wanted: &Value) -> bool {
    let agrees = |name: &&str| job.specification.get(*name) == wanted.get(*name);
    ["from", "bucket", "to", "prefix"].iter().all(agrees)
}

fn is_live(job: &Job) -> bool {
    job.specification.get("live").and_then(Value::as_bool) == Some(true)
}

impl Importer<'_> {
    pub(super) fn waits(&self) -> bool {
        self.args.waiting.waits(Waiting::Wait)
    }

    /// Prints the name of a job. With `--json`, the job is the result only if the command does not wait.
    pub(super) fn announce(&self, job: &Job, bucket: &str) {
        console::line(format_args!("{}\t{bucket}", job.name));
        if console::is_json() && !self.waits() {
            console::json(job);
        }
    }

    /// Lists the imported objects of a bucket that the source no longer has, and returns their numbers.
    fn list_withdrawn(&self, bucket: &str) -> Result<PlannedTotals, Fatal> {
        let job = self.job(DELETION, bucket, MissingKeys::Skip.name());
        match jobs::list_changes(self.client, job) {
            Err(error) if NOT_HERE.iter().any(|code| error.has_code(code)) => {
                Ok(PlannedTotals::default())
            }
            totals => totals,
        }
    }

    /// Lists the imported objects that the source no longer has, and deletes them after a confirmation.
    fn delete_withdrawn(&self) -> Result<(), Fatal> {
        let (mut affected, mut count) = (Vec::new(), 0);
        for bucket in &self.listed.buckets {
            self.print_heading(bucket);
            let totals = self.list_withdrawn(bucket)?;
            count += totals.deleted;
            if totals.deleted + totals.failed > 0 {
                affected.push(bucket);
            }
        }
        console::notice(format_args!(
            "{count} imported objects or versions to delete, because the source no longer has them"
        ));
        if affected.is_empty() {
            return Ok(());
        }
        let question = "Cairn may have their only copy. Delete them in Cairn?";
        if !self.args.yes && console::agrees(question) != Some(true) {
            return Err(Fatal::new(
                "--delete",
                "nothing was changed. Confirm the deletion on a terminal, or add --yes",
            ));
        }
        for bucket in affected {
            let job = self.submit(DELETION, bucket, MissingKeys::Skip.name())?;
            jobs::follow(self.client, &job.name)?;
        }
        Ok(())
    }

    fn print_heading(&self, bucket: &str) {
        let to = self.destination(bucket);
        console::report(&json!({ "bucket": to }), |_| {
            console::line(format_args!("bucket\t{}", printable(to)))
        });
    }

    /// Returns the name that a bucket of the other store has here.
    pub(super) fn destination<'b>(&'b self, bucket: &'b str) -> &'b str {
        self.args.to.as_deref().unwrap_or(bucket)
    }

    fn specification(&self, bucket: &str, missing_keys: &str) -> Value {
        let mut specification = json!({
            "from": self.source.from,
            "bucket": bucket,
            "to": self.destination(bucket),
            "prefix": self.args.prefix,
            "live": self.args.live,
            "region": self.source.region,
            "thumbprints": self.source.thumbprints,
            "access_key": self.source.access_key,
            "secret_key": self.source.secret_key,
            "missing_keys": missing_keys,
        });
        if let Some(token) = &self.source.session_token
            && let Some(fields) = specification.as_object_mut()
        {
            fields.insert("session_token".to_owned(), token.as_str().into());
        }
        // `submit` compares with stored specifications, which have the field only if it is true.
        if self.args.restore_deleted
            && let Some(fields) = specification.as_object_mut()
        {
            fields.insert("restore_deleted".to_owned(), true.into());
        }
        specification
    }

    fn job(&self, kind: &str, bucket: &str, missing_keys: &str) -> NewJob {
        let mut specification = self.specification(bucket, missing_keys);
        let confirmations = [
            ("allow_empty", self.args.allow_empty),
            ("plain_prefix", self.args.plain_prefix),
        ];
        for (field, is_given) in confirmations {
            if kind == DELETION
                && is_given
                && let Some(fields) = specification.as_object_mut()
            {
                fields.insert(field.to_owned(), true.into());
            }
        }
        NewJob {
            kind: kind.to_owned(),
            specification,
            share: self.args.share,
            ..NewJob::default()
        }
    }

    /// Gives the keys of this command to the unfinished jobs for its buckets. A job never shows its secrets, so the command
    /// cannot tell whether they have changed.
    fn renew_keys(&self) -> Result<(), Fatal> {
        for bucket in &self.listed.buckets {
            let wanted = self.specification(bucket, MissingKeys::Skip.name());
            for job in self
                .earlier
                .iter()
                .filter(|job| has_same_objects(job, &wanted))
            {
                let renewal = NewJob {
                    kind: job.kind.clone(),
                    name: Some(job.name.clone()),
                    specification: wanted.clone(),
                    ..NewJob::default()
                };
                match self.client.submit(routes::SubmitJob, &renewal) {
                    Ok(_) => {}
                    Err(error) if WRONG_KEYS.iter().any(|code| error.has_code(code)) => {
                        return Err(error);
                    }
                    // The command can still follow the job, for example during an outage of the source.
                    Err(error) => jobs::warn(Some(&format!(
                        "The existing job {} keeps its earlier keys for the source: {error}",
                        job.name
                    ))),
                }
            }
        }
        Ok(())
    }

    /// Submits a job, unless an earlier run of this command has.
    fn submit(&self, kind: &str, bucket: &str, missing_keys: &str) -> Result<Job, Fatal> {
        let wanted = self.specification(bucket, missing_keys);
        let is_same = |job: &&Job| {
            let agrees = |name| job.specification.get(name) == wanted.get(name);
            let is_of_use = match kind {
                "import" => is_live(job) || !self.args.live && agrees("restore_deleted"),
                // The import may have removed the differences that an earlier comparison has found.
                _ => job.failures == 0,
            };
            job.kind == kind && is_of_use && has_same_objects(job, &wanted)
        };
        if let Some(job) = self.earlier.iter().find(is_same) {
            return Ok(job.clone());
        }
        self.client
            .submit(routes::SubmitJob, &self.job(kind, bucket, missing_keys))
    }

    /// Prints the name of each bucket, and then what its import would do.
    fn dry_run(&self) -> Result<(), Fatal> {
        let mut outcome = Ok(());
        for bucket in &self.listed.buckets {
            let to = self.destination(bucket);
            self.print_heading(bucket);
            let deletion = if self.args.scope.delete {
                self.list_withdrawn(bucket)?
            } else {
                PlannedTotals::default()
            };
            let job = self.job("import", bucket, MissingKeys::Skip.name());
            let summarized = jobs::list_changes(self.client, job).and_then(|mut totals| {
                totals.deleted += deletion.deleted;
                totals.kept += deletion.kept;
                totals.failed += deletion.failed;
                jobs::summarize_changes(totals)?;
                self.foresee_differences(to, deletion.kept)
            });
            if let Err(error) = summarized {
                // Only the last error ends the command.
                if let Err(earlier) = std::mem::replace(&mut outcome, Err(Fatal::new(to, error))) {
                    console::error(&earlier);
                }
            }
        }
        outcome
    }

    /// Fails like the comparison that follows `--delete`, which reports the `kept` objects unless they were accepted.
    fn foresee_differences(&self, to: &str, kept: u64) -> Result<(), Fatal> {
        let is_accepted = |entry: &Omission| {
            entry.kind == OmissionKind::Difference
                && entry.bucket.as_deref() == Some(to)
                && entry.count == kept
                && !entry.is_open()
        };
        if kept == 0 || omissions::fetch(self.client)?.iter().any(is_accepted) {
            return Ok(());
        }
        let why = format!("{kept} kept objects or versions would still differ from the source");
        Err(Fatal::new("dry run", why))
    }

    /// Submits a comparison.
    pub(super) fn compare(&self, bucket: &str) -> Result<Job, Fatal> {
        self.submit("compare", bucket, MissingKeys::Skip.name())
    }

    /// Submits an import, and returns when applications can switch to the bucket of a live import.
    pub(super) fn import(&self, bucket: &str) -> Result<Job, Fatal> {
        let job = self.submit_import(bucket)?;
        if self.args.live {
            self.await_live_bucket(&job.name, self.destination(bucket))?;
        }
        Ok(job)
    }

    /// Waits for the first step of a live import. Before that step, reads miss the source's objects and deletions have no effect.
    fn await_live_bucket(&self, job: &str, bucket: &str) -> Result<(), Fatal> {
        let stalled = jobs::poll(|| {
            // The job is read first, because a problem after its first step is no obstacle.
            let job = match self.client.request(routes::ShowJob::new(job)) {
                // A caller may be allowed to submit jobs, but not to see them.
                Err(error) if error.has_code("AccessDenied") => {
                    return Ok(ControlFlow::Break(None));
                }
                job => job?,
            };
            let usage = self.client.request(routes::BucketUsage::new(bucket));
            // A caller that may not read the usage sees the first step end only by the counts of the job.
            let has_begun =
                job.status == JobState::Done || job.objects + job.skipped + job.failures > 0;
            Ok(if has_begun || usage.is_ok_and(|usage| usage.importing) {
                ControlFlow::Break(None)
            } else if job.problem.is_some() || job.ended.is_some() || job.status == JobState::Paused
            {
                ControlFlow::Break(Some(job.problem.unwrap_or_else(|| job.status.to_string())))
            } else {
                ControlFlow::Continue(format!("{}: preparing {bucket}", job.name))
            })
        })?;
        match stalled {
            // A command that waits for the end of the job reports the problem there.
            Some(problem) if !self.waits() => Err(Fatal::new(
                job,
                format_args!(
                    "the bucket {bucket} does not serve the source's objects yet: {problem}"
                ),
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Submits an import. If KMS keys are missing here, and the user has not said what to do, they are offered.
    fn submit_import(&self, bucket: &str) -> Result<Job, Fatal> {
        if let Some(chosen) = self.args.missing_keys {
            return self.submit("import", bucket, chosen.name());
        }
        let refused = match self.submit("import", bucket, "refuse") {
            Err(refused) => refused,
            submitted => return submitted,
        };
        let Some(missing) = refused.refusal_message(MISSING_KEY) else {
            return Err(refused);
        };
        console::notice(missing);
        match console::confirm("Create them under the same names?") {
            Some(true) => {}
            None => console::notice("They are created under the same names."),
            Some(false) => {
                let why = "create the keys with `cairn admin kms-key create`, or import without them: --missing-keys skip";
                return Err(Fatal::new("import", why));
            }
        }
        self.submit("import", bucket, MissingKeys::Create.name())
    }
}

pub(super) fn key(variable: &str) -> Result<String, Fatal> {
    let value = text::setting(variable)?;
    value.ok_or_else(|| Fatal::new(variable, "it is not set: it is a key for the other store"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_idle_live_import_with_a_problem_or_another_submitter_is_replaced() {
        for (live, status, problem, caller, expected) in [
            (true, "resting", None, Some("app"), false),
            (true, "resting", None, None, false),
            (true, "resting", None, Some("root"), true),
            (true, "paused", Some("denied"), Some("app"), true),
            (true, "running", Some("slow"), Some("root"), false),
            (false, "paused", Some("denied"), Some("root"), false),
        ] {
            let job = Job {
                status: JobState::named(status),
                submitter: Some("app".to_owned()),
                specification: json!({ "live": live }),
                problem: problem.map(str::to_owned),
                ..Job::default()
            };
            assert_eq!(is_stranded(&job, caller), expected, "{caller:?} {job:?}");
        }
    }
}
