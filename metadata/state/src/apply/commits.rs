//! Changes several objects of a bucket in one entry.
//!
//! Each operation does what the command of the same name does. If one is refused, the transaction drops the others too.

mod operations;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_wire::commits::RefusedOperation;
use cairn_wire::metadata::{
    ChangeEvent, ChangeRecord, Commit, CommitOutcome, CommitRecord, ExpireTokens, Refusal, Reply,
};

use self::operations::{LoggedChange, OpenCommit};
use super::usage::UsageBefore;
use super::{Context, Stop, Transaction, buckets, expired_records, malformed, objects, refuse};
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::ChangeKey;
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::commit_token::CommitTokenKey;

/// Carries out a commit, unless its token was used before. The gateway compares the parameters in that case.
pub(super) fn commit(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: Commit,
) -> Result<Reply, Stop> {
    let token = <[u8; 16]>::try_from(command.token.as_ref()).ok();
    let hash_len = token.map_or(0, |token| token.len());
    if command.token.len() != hash_len || command.parameters.len() != hash_len {
        return malformed("the token of a commit and its parameters are 16 bytes each");
    }
    let valid = token.map(|token| CommitTokenKey::valid_at(context.now_ms, token));
    for key in valid.iter().flatten() {
        if let Some(record) = txn.get(key)? {
            return Ok(reply(record));
        }
    }
    let record = carry_out(txn, context, command)?;
    if let Some(token) = token {
        txn.put(&CommitTokenKey::at(context.now_ms, token), &record);
    }
    Ok(reply(record))
}

fn reply(record: CommitRecord) -> Reply {
    Reply {
        commit: Some(Box::new(record)),
        ..Reply::default()
    }
}

fn carry_out(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: Commit,
) -> Result<CommitRecord, Stop> {
    if !(1..=limits::COMMIT_OPERATIONS_MAX).contains(&command.operations.len()) {
        return malformed("the number of operations");
    }
    let bucket = buckets::require(txn, command.bucket)?;
    objects::check_settings(context, &bucket, Some(&command.settings))?;
    let usage = UsageBefore::read(txn, &bucket)?;
    let open = OpenCommit {
        context: Context {
            defers_quotas: true,
            ..context.clone()
        },
        bucket: &bucket,
        origin: command.origin.as_ref(),
    };
    let mut outcomes = Vec::with_capacity(command.operations.len());
    let mut changes = Vec::new();
    for (index, operation) in command.operations.into_iter().enumerate() {
        let replaced = open.replaces(txn, &operation)?;
        let applied = open.apply(txn, operation);
        if applied.is_err() && planted(Bug::CommitKeptInPart) {
            txn.keep();
        }
        let logged = applied.map_err(|stop| naming(index, stop))?;
        outcomes.push(CommitOutcome {
            replaced,
            ..logged.first().map(outcome).unwrap_or_default()
        });
        changes.extend(logged);
        if txn.changed_rows::<ChunkKey>() > limits::ENTRY_CHUNK_COUNTERS_MAX {
            return refuse(Refusal::TooMany);
        }
    }
    usage.check_quotas(txn, context, &bucket)?;
    number(txn, changes);
    Ok(CommitRecord {
        parameters: command.parameters,
        time_ms: context.now_ms,
        position: txn.logged.map(to_bytes).unwrap_or_default(),
        outcomes,
    })
}

/// Adds the index of an operation to its refusal.
fn naming(index: usize, stop: Stop) -> Stop {
    match stop {
        Stop::Refused(refusal, detail) => {
            let detail = &detail;
            Stop::Refused(refusal, RefusedOperation { index, detail }.to_detail())
        }
        halt @ Stop::Halt(_) => halt,
    }
}

/// Describes an operation by its first change.
fn outcome(change: &LoggedChange) -> CommitOutcome {
    let position = to_bytes(change.position);
    let record = &change.record;
    if record.event() == ChangeEvent::ObjectDeleted {
        return CommitOutcome {
            position,
            ..CommitOutcome::default()
        };
    }
    CommitOutcome {
        position,
        version: record.version.clone(),
        versioned: record.versioned,
        delete_marker: record.event() == ChangeEvent::MarkerCreated,
        etag: record.etag.clone(),
        length: record.length,
        replaced: None,
    }
}

/// Numbers the changes, so that a reader of the log knows when it has the whole commit.
fn number(txn: &mut Transaction<'_>, changes: Vec<LoggedChange>) {
    let commit_count = u32::try_from(changes.len()).unwrap_or(u32::MAX);
    for (commit_index, change) in (1..).zip(changes) {
        let record = ChangeRecord {
            commit_index,
            commit_count,
            ..change.record
        };
        txn.put(&ChangeKey(change.position), &record);
    }
}

fn to_bytes(position: RowVersion) -> Bytes {
    Bytes::copy_from_slice(&position.to_bytes())
}

/// Deletes the records of expired tokens, and other expired rows.
pub(super) fn expire_tokens(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &ExpireTokens,
) -> Result<Reply, Stop> {
    if command.rows.len() > limits::COMMIT_TOKENS_PER_ENTRY {
        return malformed("too many tokens for one entry");
    }
    for row in &command.rows {
        match CommitTokenKey::decode(row) {
            Ok(key) if key.has_expired(context.now_ms) => txn.delete(&key),
            Err(_) if context.has_level(LEVEL_OF_SAFE_DEFAULTS) => {
                expired_records::delete(txn, context, row)?;
            }
            _ => return malformed("the row is not that of an expired token"),
        }
    }
    Ok(Reply::default())
}
