//! Asks a peer again for the versions that are owed, and then merges the deletions that have waited for them.

use std::sync::Arc;

use cairn_model::limits;
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::{
    GetSiteProgress, ListOwed, OwedKind, OwedVersion, SettleOwed, SharedVersion, SiteHead,
};
use cairn_world::lock;
use futures_util::future::join_all;

use crate::contents::ChunkTurns;
use crate::error::{ExchangeFault, UNEXPECTED, printable};
use crate::line::PeerLine;
use crate::round_transfer::path_of;
use crate::transfer::{self, CurrentVersion};
use crate::{entries, tuning};

/// Tries for as long as the future is polled. The pauses grow with the work, because a lost disk can leave millions.
pub(crate) async fn run(line: Arc<PeerLine>) {
    let clock = &line.service().clock;
    let status = line.service().tasks.task("site-owed-versions");
    let mut known = 0;
    loop {
        let begun = clock.monotonic();
        let swept = Box::pin(sweep(&line, &mut known)).await;
        status.end_with(&swept);
        let took = clock.monotonic().saturating_sub(begun);
        let pause = (10 * took).clamp(tuning::OWED_PAUSE, tuning::OWED_PAUSE_MAX);
        // The changes that have waited for a settled version can follow at once.
        let has_settled = swept == Ok(true);
        clock
            .sleep(if has_settled {
                tuning::PULL_WAIT
            } else {
                pause
            })
            .await;
    }
}

/// Visits all owed versions once, and returns whether any was settled. `known` is the number of unreadable ones in the last sweep.
async fn sweep(line: &PeerLine, known: &mut u64) -> Result<bool, ExchangeFault> {
    let service = line.service();
    if lock(&line.state).problem.is_some() {
        return Ok(false);
    }
    let mut query = ListOwed {
        limit: limits::SITE_ROWS_PER_ENTRY as u32,
        ..ListOwed::default()
    };
    let mut has_settled = false;
    loop {
        let page = service.path.metadata.owed(query.clone()).await?;
        if page.unreadable > std::mem::replace(known, page.unreadable)
            && let Some(version) = page.versions.first().and_then(|row| row.version.as_ref())
        {
            let (count, first) = (page.unreadable, printable(&path_of(version)));
            tracing::warn!(
                count,
                first,
                "another site cannot read versions that it owes"
            );
        }
        has_settled |= settle(line, &page.versions).await?;
        if page.next.is_empty() {
            return Ok(has_settled);
        }
        query.after = page.next;
    }
}

/// Merges versions, and forgets those that are no longer owed. Returns whether there were any.
async fn settle(line: &PeerLine, rows: &[OwedVersion]) -> Result<bool, ExchangeFault> {
    let turns = ChunkTurns::default();
    let mut attempts = Vec::new();
    for row in rows {
        attempts.push(attempt(line, &turns, row));
    }
    let mut versions = Vec::new();
    for (row, outcome) in rows.iter().zip(join_all(attempts).await) {
        match outcome {
            Ok(true) => versions.push(name_of(row)),
            Ok(false) => {}
            Err(fault @ ExchangeFault::Unreachable(_)) => return Err(fault),
            Err(error) => tracing::debug!(%error, "an owed version does not arrive"),
        }
    }
    if versions.is_empty() {
        return Ok(false);
    }
    let session = line.service().enter().await?;
    entries::change_rounds(&session, Step::Settle(SettleOwed { versions })).await?;
    Ok(true)
}

fn name_of(row: &OwedVersion) -> OwedVersion {
    let version = row.version.clone().map(|version| SharedVersion {
        content: None,
        attributes: None,
        ..version
    });
    OwedVersion {
        kind: row.kind,
        version,
        ..OwedVersion::default()
    }
}

/// Returns whether a version is no longer owed.
async fn attempt(
    line: &PeerLine,
    turns: &ChunkTurns,
    row: &OwedVersion,
) -> Result<bool, ExchangeFault> {
    let version = row.version.as_ref().ok_or(UNEXPECTED)?;
    if row.is_settled || row.is_blocked {
        return Ok(row.is_settled);
    }
    let current = if row.kind() == OwedKind::Deletion {
        CurrentVersion {
            head: head_for_stored_row(line).await?,
            version: version.clone(),
            annotations: Vec::new(),
        }
    } else {
        match CurrentVersion::ask(line, version).await? {
            Some(current) if current.is(version) => current,
            // The peer is owed the version too, or a round brings its deletion.
            Some(_) => return Ok(false),
            // The sender has gone back to a state without the version.
            None => return Ok(row.member == line.peer.member),
        }
    };
    let needs = transfer::examine(line, std::slice::from_ref(&current.version)).await?;
    let need = needs.into_iter().next().ok_or(UNEXPECTED)?;
    Box::pin(transfer::merge_version(line, turns, current, need)).await?;
    Ok(true)
}

/// The head of a row that was admitted when it arrived. The clock of this site has passed all its stamps.
async fn head_for_stored_row(line: &PeerLine) -> Result<SiteHead, ExchangeFault> {
    let metadata = &line.service().path.metadata;
    Ok(SiteHead {
        member: line.peer.member,
        vector: metadata.site_progress(GetSiteProgress {}).await?.vector,
        ..SiteHead::default()
    })
}
