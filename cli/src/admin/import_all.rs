//! `cairn admin import --all` and `--compare`: copies buckets, compares them, and prints one page about the result.
//!
//! ```text
//!   buckets of the other store ──> for some at a time: job `import` ──> job `compare` ──> page
//! ```
//!
//! The servers do the work in [jobs](super::jobs). If this command is interrupted and repeated, it follows those that have
//! not ended, and a finished import transfers nothing again.

mod failures;
mod page;

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_api::imports::{FoundOmissions, Omission, OmissionKind};
use cairn_api::jobs::Job;
use cairn_api::routes;
use cairn_api::states::JobState;

use self::failures::Differences;
use self::page::{Outcome, Page};
use super::import::Importer;
use super::omissions;
use super::usage;
use crate::{Fatal, console};

/// The buckets that are copied or compared at the same time. A gateway works on as many jobs.
const AT_ONCE: usize = 4;
/// The time between two looks at the jobs.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The progress is shown after this many looks.
const SHOWN_EVERY: u32 = 20;
/// How often in a row the server may fail to answer.
const MISSES_MAX: u32 = 240;

/// What happens to a bucket now.
#[derive(Debug)]
enum Stage {
    Waiting,
    /// A job with this name works on it.
    Working(String),
    Over,
}

#[derive(Debug)]
struct Bucket {
    stage: Stage,
    /// The kind of the job that works on it, or will.
    kind: &'static str,
    outcome: Outcome,
}

/// The other store, and what was asked for.
struct Move<'a> {
    importer: &'a Importer<'a>,
}

impl Move<'_> {
    /// Returns the buckets that only this store has.
    fn only_here(&self, buckets: &[Bucket]) -> Result<Vec<String>, Fatal> {
        let known = buckets.iter().map(|bucket| bucket.outcome.to.as_str());
        let known: BTreeSet<&str> = known.collect();
        let mut names = usage::bucket_names(self.importer.client)?;
        names.retain(|name| {
            !known.contains(name.as_str()) && !self.importer.listed.withdrawn.contains(name)
        });
        Ok(names)
    }

    /// Returns the omissions that concern whole buckets, and that no job records.
    fn of_store(&self, outcomes: &[Outcome]) -> Vec<Omission> {
        let Importer { listed, args, .. } = self.importer;
        let mut found = listed.omissions.clone();
        found.extend(listed.withdrawn.iter().map(|bucket| {
            let remedy = format!("Unless you need its objects, remove it: `cairn rb --force --all-versions s3://{bucket}`");
            Omission {
                bucket: Some(bucket.clone()),
                ..Omission::new(OmissionKind::Difference, bucket, "The source has deleted this bucket.", &remedy)
            }
        }));
        let kind = if args.scope.compare {
            OmissionKind::Difference
        } else {
            OmissionKind::Bucket
        };
        for Outcome { from, problems, .. } in outcomes {
            let remedy = &format!(
                "Correct the cause, and repeat the command. If the bucket is in another region, run the command with \
                 --bucket {} and the --region and --from of that region.",
                cairn_api::shell_word(from)
            );
            found.extend(
                problems
                    .iter()
                    .map(|problem| Omission::new(kind, from, problem, remedy)),
            );
        }
        found
    }

    /// Returns all omissions within the scope of the command.
    fn omissions(&self, outcomes: &[Outcome]) -> Result<Vec<Omission>, Fatal> {
        let Importer { client, args, .. } = self.importer;
        let source = args.from.trim_end_matches('/');
        let (scope, mut entries) = (format!("store {source} "), self.of_store(outcomes));
        if args.scope.all {
            let found = FoundOmissions {
                source: source.to_owned(),
                scope: scope.clone(),
                omissions: entries,
            };
            entries = omissions::record(client, found)?;
        }
        let is_wanted = |entry: &Omission| {
            args.scope.all
                || outcomes.iter().any(|one| match &entry.job {
                    // Other prefixes of the bucket are not compared.
                    Some(job) if !args.prefix.is_empty() => *job == one.comparison,
                    _ => entry.bucket.as_ref() == Some(&one.to),
                })
        };
        let stored = omissions::fetch(client)?.into_iter();
        entries
            .extend(stored.filter(|entry| {
                entry.source == source && entry.scope != scope && is_wanted(entry)
            }));
        for Outcome {
            comparison,
            different,
            ..
        } in outcomes
        {
            entries.extend(omissions::unlisted(comparison, *different, &entries));
        }
        Ok(entries)
    }

    /// Submits the next job of a bucket, unless an earlier run of this command has.
    fn submit(&self, bucket: &Bucket) -> Result<Job, Fatal> {
        let from = &bucket.outcome.from;
        if bucket.kind == "import" {
            self.importer.import(from)
        } else {
            self.importer.compare(from)
        }
    }

    /// Submits the first job of each bucket, and leaves them to the servers.
    fn leave(&self, buckets: &[Bucket]) -> Result<(), Fatal> {
        let mut refused = 0;
        for bucket in buckets {
            let from = &bucket.outcome.from;
            match self.submit(bucket) {
                Ok(job) => self.importer.announce(&job, from),
                Err(error) => {
                    console::notice(format_args!("{from}: {error}"));
                    refused += 1;
                }
            }
        }
        console::notice(
            "Repeat the command without --no-wait to follow the jobs and to get the comparison.",
        );
        if refused == 0 {
            return Ok(());
        }
        Err(Fatal::new(
            &self.importer.args.from,
            format_args!("buckets without a job: {refused}"),
        ))
    }

    fn begin(&self, bucket: &mut Bucket) {
        bucket.stage = match self.submit(bucket) {
            Ok(job) => {
                self.importer.announce(&job, &bucket.outcome.from);
                Stage::Working(job.name)
            }
            Err(error) => {
                bucket.outcome.problems.push(error.to_string());
                Stage::Over
            }
        };
    }

    /// Notes what a job has done that has ended. The comparison follows after the import.
    fn end(&self, bucket: &mut Bucket, job: &Job) -> Result<(), Fatal> {
        let mut differences = Differences::default();
        if job.failures + job.kept > 0 {
            let route = routes::JobFailures::new(&job.name);
            differences = Differences::read(self.importer.client.download(route)?)?;
        }
        let outcome = &mut bucket.outcome;
        if job.status != JobState::Done {
            let problem = job.problem.clone();
            let problem = problem.unwrap_or_else(|| job.status.to_string());
            outcome.problems.push(format!("{}: {problem}", job.name));
        }
        if job.kind == "import" {
            outcome.copied = job.objects;
            outcome.copied_bytes = job.bytes;
            outcome.replaced = job.replaced;
            outcome.deleted = job.deleted;
            outcome.refused = differences;
            bucket.kind = "compare";
            bucket.stage = Stage::Waiting;
            return Ok(());
        }
        outcome.is_compared = job.status == JobState::Done;
        outcome.comparison.clone_from(&job.name);
        outcome.same = job.objects;
        outcome.same_bytes = job.bytes;
        outcome.only_here = job.skipped;
        outcome.different = job.failures;
        outcome.differences = differences.explained(&outcome.refused);
        bucket.stage = Stage::Over;
        Ok(())
    }

    /// Works on all buckets. The jobs do not depend on this command, so the server may be away for a while.
    fn follow(&self, buckets: &mut [Bucket]) -> Result<(), Fatal> {
        let (mut looks, mut misses) = (0_u32, 0);
        loop {
            let (mut working, mut is_over) = (0, true);
            for bucket in buckets.iter_mut() {
                if matches!(bucket.stage, Stage::Waiting) && working < AT_ONCE {
                    self.begin(bucket);
                }
                if let Stage::Working(name) = &bucket.stage {
                    working += 1;

                    let looked = self.importer.client.request(routes::ShowJob::new(name));
                    let looked = looked.and_then(|job| match job.ended {
                        Some(_) => self.end(bucket, &job),
                        None => {
                            if looks.is_multiple_of(SHOWN_EVERY) {
                                show(&job, &bucket.outcome.from);
                            }
                            Ok(())
                        }
                    });
                    match looked {
                        Ok(()) => misses = 0,
                        Err(error) if misses == MISSES_MAX => return Err(error),
                        Err(_) => misses += 1,
                    }
                }
                is_over &= matches!(bucket.stage, Stage::Over);
            }
            if is_over {
                return Ok(());
            }
            looks = looks.wrapping_add(1);
            std::thread::sleep(LOOK_EVERY);
        }
    }
}

/// Shows the progress of a job.
fn show(job: &Job, bucket: &str) {
    let looked_at = job.objects + job.skipped + job.failures;
    let problem = job.problem.as_deref().unwrap_or_default();
    let Job { name, status, .. } = job;
    let line = format!("{name}\t{bucket}\t{status}\t{looked_at} objects\t{problem}");
    console::line(line.trim_end());
}

/// Copies the buckets unless they are only to be compared, compares them and prints the page.
///
/// # Errors
/// Something could not be copied or compared, or differs.
pub(super) fn run(importer: &Importer<'_>) -> Result<(), Fatal> {
    let args = importer.args;
    let moving = Move { importer };
    let kind = if args.scope.compare {
        "compare"
    } else {
        "import"
    };
    let buckets = importer.listed.buckets.iter().cloned().map(|from| Bucket {
        stage: Stage::Waiting,
        kind,
        outcome: Outcome {
            to: importer.destination(&from).to_owned(),
            from,
            ..Outcome::default()
        },
    });
    let mut buckets: Vec<Bucket> = buckets.collect();
    if !importer.waits() {
        return moving.leave(&buckets);
    }
    moving.follow(&mut buckets)?;
    let only_here = if args.scope.all {
        moving.only_here(&buckets)?
    } else {
        Vec::new()
    };
    let outcomes: Vec<Outcome> = buckets.into_iter().map(|bucket| bucket.outcome).collect();
    let page = Page {
        from: &args.from,
        has_copied: !args.scope.compare,
        omissions: moving.omissions(&outcomes)?,
        outcomes,
        only_here,
        withdrawn: &importer.listed.withdrawn,
    };
    console::report(&page, |page| page.lines().iter().for_each(console::line));
    if let Some(counts) = page.displaced() {
        let scope = if args.scope.delete {
            ", not counting --delete"
        } else {
            ""
        };
        console::notice(format_args!("{counts}{scope}"));
    }
    omissions::conclude(&args.from, &page.omissions)
}
