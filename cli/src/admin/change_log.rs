//! `cairn admin change-log`.

use serde::Deserialize;
use serde_json::json;

use super::Client;
use crate::args::ChangeLogCommand;
use crate::{Fatal, console};

#[derive(Debug, Deserialize)]
struct ChangeLog {
    changes: u64,
    oldest: Option<String>,
    keep_changes: u64,
    keep_seconds: u64,
}

/// Shows the change log, or changes what it keeps.
pub(super) fn run(client: &Client, command: &ChangeLogCommand) -> Result<(), Fatal> {
    let answer = match command {
        ChangeLogCommand::Show => client.call("GET", "/v1/change-log", Vec::new())?,
        ChangeLogCommand::Keep(keep) => {
            let mut limits = serde_json::Map::new();
            if let Some(changes) = keep.changes {
                limits.insert("keep_changes".to_owned(), json!(changes));
            }
            if let Some(seconds) = keep.time {
                limits.insert("keep_seconds".to_owned(), json!(seconds));
            }
            let document = serde_json::Value::Object(limits).to_string();
            client.call("PUT", "/v1/change-log", document.into_bytes())?
        }
    };
    let log: ChangeLog =
        serde_json::from_str(&answer).map_err(|error| Fatal::new("the answer", error))?;
    let oldest = log.oldest.unwrap_or_else(|| "-".to_owned());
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
    Ok(())
}
