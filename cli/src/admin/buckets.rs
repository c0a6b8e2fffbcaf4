//! `cairn admin bucket`.

use cairn_api::jobs::NewJob;
use cairn_api::restore::{Restoration, RestoreChange, RestoredKey};
use cairn_api::routes;
use serde_json::json;

use super::{Client, compression, jobs, space, usage};
use crate::args::{BucketCommand, RestoreBucketArgs, Waiting};
use crate::{Fatal, console};

/// The error of a restore that has kept objects for safety.
pub(super) const UNFINISHED: &str =
    "the restore is incomplete: review the objects that were kept, and delete them yourself";

/// How many keys had each outcome.
#[derive(Debug, Default)]
struct Tally {
    restored: u64,
    /// The restored objects that have replaced another one. Older servers do not tell.
    replaced: Option<u64>,
    deleted: u64,
    /// The objects that clients have changed meanwhile.
    kept: u64,
    /// The objects that were not deleted because that could have done harm.
    spared: u64,
    failed: u64,
}

pub(super) fn run(client: &Client, command: BucketCommand) -> Result<(), Fatal> {
    match command {
        BucketCommand::Usage { bucket, sizes } => usage::buckets(client, bucket.as_deref(), sizes),
        BucketCommand::AbortUploads(args) => space::abort_uploads(client, &args),
        BucketCommand::Quota(args) => usage::limit_bucket(client, args),
        BucketCommand::Compression {
            bucket,
            state,
            waiting,
        } => match bucket {
            Some(bucket) => compression::of_bucket(client, &bucket, state, waiting),
            None => compression::of_store(client),
        },
        BucketCommand::Restore(args) => restore(client, &args),
    }
}

fn restore(client: &Client, args: &RestoreBucketArgs) -> Result<(), Fatal> {
    let route = routes::RestoreBucket::new(&args.bucket);
    let is_job = !args.dry_run && !args.waiting.waits(Waiting::Wait);
    let mut asked = Restoration {
        to: args.to.clone(),
        prefix: args.prefix.clone(),
        plain_prefix: args.selection.plain_prefix,
        allow_incomplete: args.allow_incomplete,
        dry_run: args.dry_run || is_job,
        ..Restoration::default()
    };
    let mut part = client.submit(route.clone(), &asked)?;
    if is_job {
        // The server has checked the time, and has written it as a job needs it.
        let objects = json!({ "bucket": args.bucket, "prefix": args.prefix });
        let mut specification = jobs::restoration(&part.to, args.allow_incomplete);
        if let Some(members) = specification.as_object_mut() {
            members.insert("objects".to_owned(), args.selection.add_to(objects));
        }
        let job = NewJob {
            kind: "restore".to_owned(),
            specification,
            ..NewJob::default()
        };
        return jobs::attend(client, &client.submit(routes::SubmitJob, &job)?, false);
    }
    jobs::warn(part.warning.as_deref());
    console::columns(&["change", "key"]);
    let mut tally = Tally::default();
    loop {
        for key in &part.keys {
            tally.add(key);
            console::report(key, |key| console::line(line(key)));
        }
        // An older server would go on deleting.
        let is_unsafe = tally.failed > 0 && part.keys.iter().any(|key| key.replaced.is_none());
        let Some(next) = part.next.filter(|_| !is_unsafe) else {
            return tally.conclude(args.dry_run);
        };
        (asked.after, asked.began) = (next, Some(part.began));
        console::status(tally.summary(args.dry_run));
        let answer = client.submit(route.clone(), &asked);
        console::status("");
        part = answer?;
    }
}

impl Tally {
    fn add(&mut self, key: &RestoredKey) {
        let count = match key.change {
            RestoreChange::Restored => &mut self.restored,
            RestoreChange::Deleted => &mut self.deleted,
            RestoreChange::Kept if key.error.is_none() => &mut self.kept,
            RestoreChange::Kept => &mut self.spared,
            RestoreChange::Failed => &mut self.failed,
        };
        *count += 1;
        if let Some(is_replaced) = key.replaced {
            *self.replaced.get_or_insert(0) += u64::from(is_replaced);
        }
    }

    fn summary(&self, dry_run: bool) -> String {
        let begin = if dry_run { "nothing was changed; " } else { "" };
        let mut text = format!(
            "{begin}{} restored, {} deleted",
            self.restored, self.deleted
        );
        for (count, what) in [
            (self.kept, "kept because they changed meanwhile"),
            (self.spared, "kept for safety"),
            (self.failed, "failed"),
        ] {
            if count > 0 {
                text.push_str(&format!(", {count} {what}"));
            }
        }
        text
    }

    fn conclude(&self, dry_run: bool) -> Result<(), Fatal> {
        if self.failed == 0 {
            console::line(self.summary(dry_run));
        } else {
            console::notice(self.summary(dry_run));
        }
        if let Some(replaced) = self.replaced.filter(|_| self.restored > 0) {
            let verb = if dry_run { "would replace" } else { "replaced" };
            let objects = console::counted(replaced, "existing object");
            console::notice(format_args!("the restore {verb} {objects}"));
        }
        if self.failed == 0 {
            return match self.spared {
                0 => Ok(()),
                spared => Err(Fatal::new(console::counted(spared, "object"), UNFINISHED)),
            };
        }
        let why = "they could not be restored; the command can be repeated";
        Err(Fatal::new(format!("{} objects", self.failed), why))
    }
}

/// The line about a key. Control characters are escaped.
fn line(
    RestoredKey {
        key, change, error, ..
    }: &RestoredKey,
) -> String {
    let mut line = format!("{}\t{}", change.name(), console::printable(key));
    if let Some(error) = error {
        line.push('\t');
        line.push_str(&console::printable(error));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(change: RestoreChange, key: &str, error: Option<&str>) -> RestoredKey {
        RestoredKey {
            key: key.to_owned(),
            change,
            error: error.map(str::to_owned),
            replaced: None,
        }
    }

    #[test]
    fn a_key_stays_on_its_line() {
        let kept = |key, error| line(&outcome(RestoreChange::Kept, key, error));
        assert_eq!(kept("a é\n\u{1b}[m", None), "kept\ta é\\n\\u{1b}[m");
        assert_eq!(kept("a", Some("why\n")), "kept\ta\twhy\\n");
    }

    #[test]
    fn the_last_line_counts_the_changes() {
        let mut tally = Tally::default();
        for change in [
            RestoreChange::Restored,
            RestoreChange::Deleted,
            RestoreChange::Restored,
        ] {
            tally.add(&outcome(change, "a", None));
        }
        assert_eq!(tally.summary(false), "2 restored, 1 deleted");
        tally.add(&outcome(RestoreChange::Kept, "a", None));
        tally.add(&outcome(RestoreChange::Kept, "a", Some("why")));
        assert_eq!(
            tally.summary(true),
            "nothing was changed; 2 restored, 1 deleted, 1 kept because they changed meanwhile, 1 kept for safety"
        );
    }
}
