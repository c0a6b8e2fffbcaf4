//! `--dry-run` of the commands that submit a job.

use cairn_api::jobs::{DryRun, NewJob, PlannedChange, PlannedTotals};
use cairn_api::routes;

use crate::Fatal;
use crate::client::Client;
use crate::console::{self, printable};

/// Prints what a job would do, with one line for each object.
///
/// # Errors
/// The server would refuse the job, or the job would fail for some objects.
pub(crate) fn dry_run(client: &Client, job: NewJob) -> Result<(), Fatal> {
    summarize_changes(list_changes(client, job)?)
}

/// Prints the last line of a dry run.
pub(in crate::admin) fn summarize_changes(totals: PlannedTotals) -> Result<(), Fatal> {
    console::notice(format_args!("nothing was changed; {}", summary(totals)));
    match totals.failed {
        0 => Ok(()),
        failed => Err(Fatal::new(
            "dry run",
            format_args!("the job would fail for {failed} objects"),
        )),
    }
}

/// Prints one line for each object that a job would change, and returns their numbers.
pub(in crate::admin) fn list_changes(client: &Client, job: NewJob) -> Result<PlannedTotals, Fatal> {
    let mut asked = DryRun {
        kind: job.kind,
        specification: job.specification,
        after: None,
    };
    loop {
        let page = client.submit(routes::DryRunJob, &asked)?;
        console::status("");
        super::warn(page.warning.as_deref());
        for change in &page.changes {
            console::report(change, |change| console::line(line(change)));
        }
        asked.after = page.next;
        if asked.after.is_none() {
            return Ok(page.totals);
        }
        console::status(summary(page.totals));
    }
}

fn line(change: &PlannedChange) -> String {
    let fields = [
        Some(&change.key),
        change.version_id.as_ref(),
        change.to.as_ref(),
        change.reason.as_ref(),
    ];
    let fields: Vec<_> = fields
        .into_iter()
        .flatten()
        .map(|field| printable(field))
        .collect();
    format!("{}\t{}", change.action.name(), fields.join("\t"))
}

fn summary(totals: PlannedTotals) -> String {
    let PlannedTotals {
        created,
        replaced,
        deleted,
        kept,
        failed,
    } = totals;
    format!(
        "{created} to create, {replaced} to replace, {deleted} to delete, {kept} to keep, {failed} would fail"
    )
}
