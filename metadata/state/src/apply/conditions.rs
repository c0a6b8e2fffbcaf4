//! Conditional writes. The conditions are checked here, against the current version, so that no
//! other commit can come in between.
//!
//! See <https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-requests.html>

use cairn_model::format_version::{
    LEVEL_OF_GUARDED_COPIES, LEVEL_OF_SAFE_DEFAULTS, LEVEL_OF_VERSIONING_CONDITIONS,
};
use cairn_wire::metadata::{Bucket, Conditions, Refusal, Versioning};

use super::{Context, Stop, Transaction, refuse, versions};
use crate::keyspace::object::ObjectRow;
use crate::query::objects::show_compliance;

/// Refuses unless `current` meets every condition.
pub(super) fn check(asked: Option<&Conditions>, current: Option<&ObjectRow>) -> Result<(), Stop> {
    let Some(asked) = asked else { return Ok(()) };
    // The stored refusals of these commands have no detail, and all builds must store the same.
    if let Err(Stop::Refused(refusal, _)) = check_etags(asked, current) {
        return refuse(refusal);
    }
    if let Some(size) = asked.if_match_size_plus_one.checked_sub(1)
        && current.is_some_and(|row| row.length != size)
    {
        return refuse(Refusal::PreconditionFailed);
    }
    // HTTP dates have a resolution of one second.
    if asked.if_match_modified_ms != 0
        && current.is_some_and(|row| row.shown_ms() / 1_000 != asked.if_match_modified_ms / 1_000)
    {
        return refuse(Refusal::PreconditionFailed);
    }
    Ok(())
}

/// Refuses a write that was planned as an additional version, but would now replace the null version.
pub(super) fn check_versioning(
    context: &Context,
    bucket: &Bucket,
    asked: Option<&Conditions>,
) -> Result<(), Stop> {
    if asked.is_some_and(|asked| asked.if_versioning_enabled)
        && bucket.versioning() != Versioning::Enabled
        && context.cluster()?.has_level(LEVEL_OF_VERSIONING_CONDITIONS)
    {
        return refuse(Refusal::BucketState);
    }
    Ok(())
}

/// Refuses a write in clear text whose gateway did not know that the current object is encrypted.
pub(super) fn check_unencrypted(
    context: &Context,
    current: Option<&ObjectRow>,
) -> Result<(), Stop> {
    let attributes = current.and_then(|row| row.attributes.as_ref());
    if attributes.is_some_and(|attributes| attributes.encryption.is_some())
        && context.cluster()?.has_level(LEVEL_OF_SAFE_DEFAULTS)
    {
        return refuse(Refusal::RowChanged);
    }
    Ok(())
}

/// Refuses the copy of a version onto its own key if that version or the current object has changed since they were read.
pub(super) fn check_copy_basis(
    txn: &Transaction<'_>,
    context: &Context,
    (bucket, key): (u64, &[u8]),
    asked: Option<&Conditions>,
    current: Option<&ObjectRow>,
) -> Result<(), Stop> {
    let Some(basis) = asked.and_then(|asked| asked.if_unchanged.as_ref()) else {
        return Ok(());
    };
    if !context.cluster()?.has_level(LEVEL_OF_GUARDED_COPIES) {
        return Ok(());
    }
    let Some(mut source) = versions::find(txn, bucket, key, &basis.source_version)? else {
        return refuse(Refusal::PreconditionFailed);
    };
    show_compliance(&mut source.row);
    let current_version = current.map(|row| &row.version[..]).unwrap_or_default();
    if basis.current_version != current_version || basis.source_attributes != source.row.attributes
    {
        return refuse(Refusal::PreconditionFailed);
    }
    Ok(())
}

/// Refuses unless `current` meets the conditions on its ETag. The detail names the one that has failed.
pub(super) fn check_etags(asked: &Conditions, current: Option<&ObjectRow>) -> Result<(), Stop> {
    let etag = current
        .and_then(|row| row.attributes.as_ref())
        .map(|a| a.etag.as_str());
    if !asked.if_match.is_empty() {
        match etag {
            // AWS answers If-Match on a missing key with 404 NoSuchKey.
            None => return refuse(Refusal::NoSuchKey),
            Some(etag) if !matches(&asked.if_match, etag) => {
                return failed("If-Match");
            }
            Some(_) => {}
        }
    }
    if etag.is_some_and(|etag| matches(&asked.if_none_match, etag)) {
        return failed("If-None-Match");
    }
    Ok(())
}

/// Refuses because of the condition in this header.
pub(super) fn failed(header: &str) -> Result<(), Stop> {
    Err(Stop::Refused(
        Refusal::PreconditionFailed,
        header.to_owned(),
    ))
}

fn matches(tags: &[String], etag: &str) -> bool {
    tags.iter().any(|tag| tag == "*" || tag == etag)
}
