//! `cairn admin change-log`.

use cairn_api::changes::{ChangeLog, ChangeRetention};
use cairn_api::routes;

use super::Client;
use crate::args::ChangeLogCommand;
use crate::{Fatal, console};

/// Shows the change log, or changes what it keeps.
pub(super) fn run(client: &Client, command: &ChangeLogCommand) -> Result<(), Fatal> {
    let log = match command {
        ChangeLogCommand::Show => client.request(routes::ChangeLog)?,
        ChangeLogCommand::Keep(keep) => {
            let retention = ChangeRetention {
                keep_changes: keep.changes,
                keep_seconds: keep.time,
            };
            client.submit(routes::KeepChanges, &retention)?
        }
    };
    console::report(&log, print);
    Ok(())
}

fn print(log: &ChangeLog) {
    let oldest = log.oldest.as_deref().unwrap_or("-");
    let hours = log.keep_seconds / 3_600;
    let time = if !log.keep_seconds.is_multiple_of(3_600) {
        format!("{} seconds", log.keep_seconds)
    } else if hours.is_multiple_of(24) && hours > 24 {
        format!("{} days", hours / 24)
    } else {
        format!("{hours} hours")
    };
    console::line(format_args!("changes\t{}", log.changes));
    console::line(format_args!("oldest\t{oldest}"));
    console::line(format_args!("keeps\t{} changes, {time}", log.keep_changes));
}
