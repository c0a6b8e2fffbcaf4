//! Reads from a command and its reply which objects were changed.

use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_objects::VersionId;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::commit_operation::Operation;
use cairn_wire::metadata::entry::Command;

use super::{Outcome, Usage};

/// What a command does to one object.
#[derive(Debug)]
pub(super) struct Effect<'a> {
    pub(super) key: &'a [u8],
    pub(super) usage: Usage,
    pub(super) version: Option<VersionId>,
    pub(super) outcome: Outcome,
}

/// Returns the bucket and the effects of a command that changes objects, or that a quota has kept from it. Returns `None`
/// for other commands, and for those that have certainly failed for another reason.
pub(super) fn of<'a>(
    command: &'a Command,
    outcome: &Result<wire::Reply, CommitError>,
) -> Option<(u64, Vec<Effect<'a>>)> {
    match outcome {
        Ok(reply) => replied(command, Some(reply)),
        Err(CommitError::Unknown) => replied(command, None),
        Err(CommitError::Refused {
            refusal: Refusal::QuotaExceeded,
            detail,
        }) => {
            let (bucket, mut effects) = replied(command, None)?;
            for effect in &mut effects {
                effect.outcome =
                    Outcome::Refused(error::of_refusal(Refusal::QuotaExceeded, detail));
            }
            Some((bucket, effects))
        }
        Err(_) => None,
    }
}

/// Without a reply, the outcomes are unknown.
fn replied<'a>(
    command: &'a Command,
    reply: Option<&wire::Reply>,
) -> Option<(u64, Vec<Effect<'a>>)> {
    let written = |key: &'a [u8]| {
        let version = reply.and_then(|reply| version(reply.versioned, &reply.version));
        vec![effect(key, Usage::Write, version, reply)]
    };
    let changed = |key: &'a [u8]| vec![effect(key, Usage::Change, None, reply)];
    Some(match command {
        Command::PutObject(put) => (put.bucket, written(&put.key)),
        Command::CopyObject(copy) => (copy.bucket, written(&copy.key)),
        Command::CompleteUpload(upload) => (upload.bucket, written(&upload.key)),
        Command::PutObjectAcl(put) => (put.bucket, changed(&put.key)),
        Command::PutObjectTags(put) => (put.bucket, changed(&put.key)),
        Command::PutObjectLock(put) => (put.bucket, changed(&put.key)),
        Command::PutObjectEncryption(put) => (put.bucket, changed(&put.key)),
        Command::PutAnnotation(put) => (put.bucket, changed(&put.key)),
        Command::DeleteAnnotation(delete) => (delete.bucket, changed(&delete.key)),
        Command::DeleteObjects(delete) => {
            let items = delete.items.iter().map(|item| (&item.key[..], None));
            (delete.bucket, deleted(items, reply))
        }
        Command::DeleteVersions(delete) => {
            let named = |item: &wire::DeleteVersion| Some(VersionId::of_row(true, &item.version));
            let items = delete.items.iter().map(|item| (&item.key[..], named(item)));
            (delete.bucket, deleted(items, reply))
        }
        Command::Commit(commit) => (commit.bucket, committed(commit, reply)),
        _ => return None,
    })
}

fn version(is_versioned: bool, row_version: &[u8]) -> Option<VersionId> {
    is_versioned.then(|| VersionId::of_row(true, row_version))
}

fn effect<'a>(
    key: &'a [u8],
    usage: Usage,
    version: Option<VersionId>,
    reply: Option<&wire::Reply>,
) -> Effect<'a> {
    Effect {
        key,
        usage,
        version,
        outcome: reply.map_or(Outcome::Unknown, |_| Outcome::Done),
    }
}

/// Describes deletions, each of which succeeds or fails by itself.
fn deleted<'a>(
    items: impl Iterator<Item = (&'a [u8], Option<VersionId>)>,
    reply: Option<&wire::Reply>,
) -> Vec<Effect<'a>> {
    let effects = items.enumerate().filter_map(|(at, (key, named))| {
        let row = reply.and_then(|reply| reply.deleted.get(at));
        let marker = row.and_then(|row| version(row.versioned, &row.version));
        let mut effect = effect(key, Usage::Delete, named.or(marker), reply);
        if let Some(row) = row {
            match row.refusal() {
                Refusal::None => {}
                Refusal::ObjectLocked | Refusal::HeldBySnapshot | Refusal::ClockSuspended => {
                    let error = error::of_refusal(row.refusal(), &row.held_by);
                    effect.outcome = Outcome::Refused(error);
                }
                _ => return None,
            }
        }
        Some(effect)
    });
    effects.collect()
}

fn committed<'a>(commit: &'a wire::Commit, reply: Option<&wire::Reply>) -> Vec<Effect<'a>> {
    let record = reply.and_then(|reply| reply.commit.as_deref());
    let mut effects = Vec::new();
    for (at, operation) in commit.operations.iter().enumerate() {
        let (key, usage) = match &operation.operation {
            Some(Operation::Put(put)) => (&put.key, Usage::Write),
            Some(Operation::Complete(upload)) => (&upload.key, Usage::Write),
            Some(Operation::Copy(copy)) => (&copy.key, Usage::Write),
            Some(Operation::Rename(rename)) => {
                if rename.source_key != rename.key {
                    effects.push(effect(&rename.source_key, Usage::Delete, None, reply));
                }
                (&rename.key, Usage::Write)
            }
            Some(Operation::Delete(item)) => (&item.key, Usage::Delete),
            Some(Operation::Check(_)) | None => continue,
        };
        let outcome = record.and_then(|record| record.outcomes.get(at));
        let version = outcome.and_then(|outcome| version(outcome.versioned, &outcome.version));
        effects.push(effect(key, usage, version, reply));
    }
    effects
}
