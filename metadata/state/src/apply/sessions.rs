//! Sessions of gateways.
//!
//! Every command that a client causes names a session and an operation number. Both together make
//! it idempotent: the reply is stored, and a command that arrives again is answered with it.
//! Garbage collection is safe without a clock, because nothing is deleted while a session is open
//! that may still read it.

use std::ops::Bound;

use cairn_model::format_version::outdated_gateway;
use cairn_model::incarnation::U48_MAX;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_store::prefix_end;
use cairn_wire::metadata::{BeginSession, EndSession, Refusal, Reply};

use super::{
    ApplyError, Context, Stop, Transaction, generation, malformed, manifests, pins, refuse,
    reply_with,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::ClusterRow;
use crate::keyspace::pin::SessionPinKey;
use crate::keyspace::session::{OutcomeKey, SessionKey, SessionRow, StagedKey};

/// Whether a session is open. An entry of any other session is refused, since what it refers to may
/// have been deleted.
pub(super) fn takes_commands(txn: &Transaction<'_>, session: u64) -> Result<bool, ApplyError> {
    let is_open = txn.get(&SessionKey(session))?.is_some_and(|row| !row.ended);
    Ok(is_open || planted(Bug::EndedSessionAccepted))
}

/// The reply to an operation that was applied before.
pub(super) fn known_outcome(
    txn: &Transaction<'_>,
    outcome: &OutcomeKey,
) -> Result<Option<Reply>, ApplyError> {
    if planted(Bug::OutcomesForgotten) {
        return Ok(None);
    }
    txn.get(outcome)
}

/// Refuses a gateway that knows less than the cluster.
fn check_level(cluster: &ClusterRow, reported: u32) -> Result<(), Stop> {
    match outdated_gateway(cluster.level, reported) {
        // Gateways of every release know this reason and write the text to their log.
        Some(why) => Err(Stop::Refused(Refusal::PreconditionFailed, why)),
        None => Ok(()),
    }
}

/// Begins a session and returns its id.
pub(super) fn begin(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: BeginSession,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    check_level(cluster, command.level)?;
    let id = txn.counters().session + 1;
    if id > U48_MAX || !generation::is_session_of(cluster.generation, id) {
        return malformed("sessions are used up");
    }
    txn.counters_mut().session = id;
    super::history_gaps::close_lost_period(txn, context.now_ms)?;
    let row = SessionRow {
        begun_ms: context.now_ms,
        gateway: command.gateway,
        ..SessionRow::default()
    };
    txn.put(&SessionKey(id), &row);
    Ok(Reply {
        number: id,
        generation: cluster.generation,
        ..Reply::default()
    })
}

/// Notes that the session of the entry writes chunks which would not survive the loss of a node.
pub(super) fn mark_degraded(txn: &mut Transaction<'_>, context: &Context) -> Result<Reply, Stop> {
    let key = SessionKey(require(context)?);
    if let Some(mut row) = txn.get(&key)? {
        row.is_degraded = true;
        txn.put(&key, &row);
    }
    Ok(Reply::default())
}

/// Ends a session. From here on its commands are refused.
///
/// The manifests that it has staged and that no object or part uses are released, and its pins and
/// stored replies are deleted, a bounded number per entry. While any are left, `number` in the
/// reply is 1 and the command must be sent again.
pub(super) fn end(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &EndSession,
) -> Result<Reply, Stop> {
    if context.session == command.target && context.session != 0 {
        return malformed("a session cannot end itself under its own idempotency key");
    }
    let key = SessionKey(command.target);
    let Some(row) = txn.get(&key)? else {
        return Ok(Reply::default());
    };
    let mut budget = limits::END_ROWS_PER_ENTRY;
    if row.forgotten == 0 {
        budget -= release_staged(txn, key.0, budget)?;
        budget -= pins::unpin(txn, &session_prefix::<SessionPinKey>(key.0), budget)?;
    }
    let outcomes = txn.scan_range::<OutcomeKey>(outcomes_left(key.0, &row), budget)?;
    let more = outcomes.len() == budget;
    let last = outcomes.last().map(|(outcome, _)| outcome.operation);
    for (outcome, _) in outcomes {
        txn.delete(&outcome);
    }
    if more {
        let row = SessionRow {
            ended: true,
            forgotten: last.unwrap_or(row.forgotten),
            ..row
        };
        txn.put(&key, &row);
    } else {
        txn.delete(&key);
    }
    Ok(reply_with(u64::from(more)))
}

/// Releases the manifests that the session has staged and that no object or part uses. Returns
/// their number. No read has seen them, so their release need not wait for other sessions.
fn release_staged(txn: &mut Transaction<'_>, session: u64, most: usize) -> Result<usize, Stop> {
    let staged = txn.scan::<StagedKey>(&session_prefix::<StagedKey>(session), most)?;
    let count = staged.len();
    for (key, staging) in staged {
        txn.delete(&key);
        manifests::queue_release(txn, 0, key.manifest, staging.pages, staging.domain);
    }
    Ok(count)
}

/// The range of keys of the stored replies that are left.
///
/// The range begins after the last reply that was deleted. The store keeps deleted rows for a
/// while, and otherwise each step would read past all of them.
fn outcomes_left(session: u64, row: &SessionRow) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
    let prefix = session_prefix::<OutcomeKey>(session);
    let end = prefix_end(&prefix);
    let last = OutcomeKey {
        session,
        operation: row.forgotten,
    };
    let from = match row.forgotten {
        0 => Bound::Included(prefix),
        _ => Bound::Excluded(last.encode()),
    };
    (from, end)
}

fn session_prefix<K: crate::keyspace::KeyKind>(session: u64) -> Vec<u8> {
    let mut prefix = vec![K::PREFIX];
    prefix.extend_from_slice(&session.to_be_bytes());
    prefix
}

/// The session of a command that needs one. `apply` has made sure that it is open.
pub(super) fn require(context: &Context) -> Result<u64, Stop> {
    if context.session == 0 {
        refuse(Refusal::SessionEnded)
    } else {
        Ok(context.session)
    }
}

/// The oldest open session, if there is one.
pub(super) fn oldest_open(txn: &Transaction<'_>) -> Result<Option<u64>, Stop> {
    let mut limit = 16;
    loop {
        let rows = txn.scan::<SessionKey>(&[SessionKey::PREFIX], limit)?;
        if let Some((key, _)) = rows.iter().find(|(_, row)| !row.ended) {
            return Ok(Some(key.0));
        }
        if rows.len() < limit {
            return Ok(None);
        }
        limit *= 4;
    }
}
