//! Conditional writes. The conditions are checked here, against the current version, so that no
//! other commit can come in between.
//!
//! See <https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-requests.html>

use cairn_wire::metadata::{Conditions, Refusal};

use super::{Stop, refuse};
use crate::keyspace::object::ObjectRow;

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
