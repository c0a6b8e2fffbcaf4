//! `cairn admin purge`.

use std::time::Duration;

use cairn_api::purge::{PurgeProgress, PurgeStep};
use cairn_api::routes;

use super::Client;
use super::stopping::show_progress;
use crate::Fatal;
use crate::console::{self, printable};

/// The pause between two steps.
const PAUSE: Duration = Duration::from_millis(500);
/// How many steps in a row may fail, which is enough for an election.
const FAILURES_MAX: u32 = 20;

/// Succeeds if every member has erased its deleted data.
pub(super) fn run(client: &Client) -> Result<(), Fatal> {
    let (mut step, mut shown, mut failures) = (PurgeStep::default(), String::new(), 0);
    let outcome = loop {
        match client.submit(routes::Purge, &step) {
            Ok(progress) if progress.next.is_some() => {
                let reason = printable(&progress.waiting_for.join(", "));
                show_progress(&reason, &shown);
                (step.from, shown, failures) = (progress.next, reason, 0);
            }
            Err(error) if error.has_code("ServiceUnavailable") && failures < FAILURES_MAX => {
                failures += 1;
            }
            outcome => break outcome,
        }
        std::thread::sleep(PAUSE);
    };
    console::status("");
    let progress = outcome?;
    console::report(&progress, print);
    if progress.unfinished.is_empty() {
        return Ok(());
    }
    let reasons = printable(&progress.unfinished.join(" "));
    Err(Fatal::new("the purge is incomplete", reasons))
}

fn print(progress: &PurgeProgress) {
    if progress.unfinished.is_empty() {
        console::line("Deleted data is erased from the segments and the metadata of all members.");
    }
    console::line("These can still hold deleted data:");
    for holder in &progress.holders {
        let (kind, text) = (printable(&holder.kind), printable(&holder.text));
        console::line(format_args!("  {kind}: {text}"));
    }
}
