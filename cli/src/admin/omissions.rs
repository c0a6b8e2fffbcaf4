//! `cairn admin omission`, and the end of every command that can leave something behind.

use cairn_api::imports::{AcceptedOmissions, FoundOmissions, Omission, OmissionKind, OmissionList};
use cairn_api::routes;
use cairn_api::states::JobState;
use serde_json::json;

use super::Client;
use crate::Fatal;
use crate::args::OmissionCommand;
use crate::console::{self, printable};

/// The entries that the end of an import shows.
const SHOWN_MAX: usize = 30;

pub(super) fn run(client: &Client, command: OmissionCommand) -> Result<(), Fatal> {
    let list: OmissionList = match command {
        OmissionCommand::List => client.request(routes::Omissions)?,
        OmissionCommand::Accept { mut ids, all } => {
            if all {
                let open = fetch(client)?.into_iter().filter(Omission::is_open);
                ids.extend(open.map(|entry| entry.id));
            }
            client.submit(routes::AcceptOmissions, &AcceptedOmissions { ids })?
        }
    };
    console::report(&list, |list| {
        console::table(
            &["id", "state", "kind", "name", "reason and remedy"],
            "There are no omissions.",
        );
        list.omissions.iter().map(line).for_each(console::line);
    });
    Ok(())
}

fn line(entry: &Omission) -> String {
    let [state, kind] = [json!(entry.state), json!(entry.kind)]
        .map(|name| name.as_str().unwrap_or_default().to_owned());
    let text = format!("{}. {}", entry.reason.trim_end_matches('.'), entry.remedy);
    let id = if entry.id.is_empty() { "-" } else { &entry.id };
    [id, &state, &kind, &entry.name, &text]
        .map(printable)
        .join("\t")
}

/// Describes the first entries, beginning with those that are open.
pub(super) fn lines(entries: &[Omission]) -> Vec<String> {
    let mut sorted: Vec<&Omission> = entries.iter().collect();
    sorted.sort_by_key(|entry| entry.state);
    let mut lines: Vec<String> = sorted.into_iter().take(SHOWN_MAX).map(line).collect();
    if entries.len() > SHOWN_MAX {
        lines.push(format!("and {} more", entries.len() - SHOWN_MAX));
    }
    lines
}

/// Returns the whole list.
pub(super) fn fetch(client: &Client) -> Result<Vec<Omission>, Fatal> {
    Ok(client.request(routes::Omissions)?.omissions)
}

/// Stores what a command has found. Returns the entries with their states.
pub(super) fn record(client: &Client, found: FoundOmissions) -> Result<Vec<Omission>, Fatal> {
    match client.submit(routes::RecordOmissions, &found) {
        // The caller may only administer accounts.
        Err(error) if error.has_code("AccessDenied") => {
            console::notice(format_args!(
                "The list of omissions was not updated: {error}"
            ));
            Ok(found.omissions)
        }
        list => Ok(list?.omissions),
    }
}

/// Returns an entry for the failures of a job that the list lacks, for example because an earlier release has run the job.
pub(super) fn unlisted(job: &str, failures: u64, entries: &[Omission]) -> Option<Omission> {
    let own = entries
        .iter()
        .filter(|entry| entry.job.as_deref() == Some(job));
    let count = own.fold(failures, |rest, entry| rest.saturating_sub(entry.count));
    let remedy = format!("`cairn admin job show {job} --failures` lists them.");
    (count > 0).then(|| {
        Omission::new(
            OmissionKind::More,
            job,
            &format!("Other failures: {count}"),
            &remedy,
        )
    })
}

/// Follows an import. The job may have failures if the operator has accepted all of them.
pub(super) fn follow(client: &Client, name: &str) -> Result<(), Fatal> {
    let ended = super::jobs::follow(client, name);
    let job = client.request(routes::ShowJob::new(name))?;
    if job.status != JobState::Done {
        return ended;
    }
    let mut entries = fetch(client)?;
    entries.retain(|entry| entry.job.as_deref() == Some(name));
    lines(&entries).into_iter().for_each(console::notice);
    if unlisted(name, job.failures, &entries).is_some() {
        return ended;
    }
    conclude(name, &entries)
}

/// Fails if an entry is open.
pub(super) fn conclude(subject: impl std::fmt::Display, entries: &[Omission]) -> Result<(), Fatal> {
    match entries.iter().filter(|entry| entry.is_open()).count() {
        0 => Ok(()),
        open => Err(Fatal::new(
            subject,
            format_args!(
                "open omissions: {open}. `cairn admin omission list` shows them again. Repair them, or run `cairn admin omission accept ID`"
            ),
        )),
    }
}
