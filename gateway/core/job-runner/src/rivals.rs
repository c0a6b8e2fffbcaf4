//! Keeps jobs apart that must not write the same keys at the same time.
//!
//! A gateway first takes its job, and then looks for *rivals*: jobs with overlapping keys that a gateway holds. Reads are
//! linearizable, so at least one of two gateways sees the job of the other. A job that sees no rival works until its
//! gateway leaves it. Otherwise the job waits. Only the oldest job stays held while it waits, so two jobs never wait for
//! each other forever.

use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_wire::metadata as wire;

use super::kind::Kind;
use super::progress::{self, Destination, Order, Progress};
use super::rows;

/// Returns the oldest rival of the job `name`, which writes `keys`.
pub(super) async fn oldest(
    service: &Service,
    kind: &dyn Kind,
    name: &str,
    keys: &Destination,
) -> Result<Option<wire::Job>, S3Error> {
    let is_rival =
        |job: &wire::Job| job.session != 0 && job.name != name && writes(job, kind, keys);
    let jobs = rows::all(service, false).await?.into_iter();
    // The rows are sorted by name, which decides between jobs of the same age.
    Ok(jobs.filter(is_rival).min_by_key(|job| job.submitted_ms))
}

/// Returns the rival for which a job waits, if a gateway still holds that rival.
pub(super) async fn blocker(service: &Service, job: &wire::Job) -> Option<String> {
    let name = progress::read::<Progress>(&job.progress).ok()?.waits_for?;
    let rival = rows::one(service, &name).await.ok()??;
    (rival.session != 0).then_some(name)
}

/// Returns whether no job is writing the `keys` of a cancelled job, or has finished them since that job was submitted.
pub(super) async fn is_last_writer(
    service: &Service,
    kind: &dyn Kind,
    cancelled: &wire::Job,
    keys: &Destination,
) -> Result<bool, S3Error> {
    let follows = |job: &wire::Job| {
        job.session != 0
            || job.state() == wire::JobState::Active
            || (job.state() == wire::JobState::Done && job.ended_ms > cancelled.submitted_ms)
    };
    let jobs = rows::all(service, false).await?;
    Ok(!jobs
        .iter()
        .any(|job| follows(job) && writes(job, kind, keys)))
}

fn writes(job: &wire::Job, kind: &dyn Kind, keys: &Destination) -> bool {
    job.kind == kind.name()
        && progress::read::<Order>(&job.specification)
            .ok()
            .and_then(|order| kind.exclusive_keys(&order.specification))
            .is_some_and(|other| overlap(keys, &other))
}

fn overlap(one: &Destination, other: &Destination) -> bool {
    one.bucket == other.bucket
        && (one.prefix.starts_with(&other.prefix) || other.prefix.starts_with(&one.prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_overlap_only_in_one_bucket_and_under_nested_prefixes() {
        let keys = |bucket: &str, prefix: &str| Destination {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
        };
        for (other, expected) in [
            (keys("photos", ""), true),
            (keys("photos", "a/b/"), true),
            (keys("photos", "b/"), false),
            (keys("videos", "a/"), false),
        ] {
            assert_eq!(
                overlap(&keys("photos", "a/"), &other),
                expected,
                "{other:?}"
            );
        }
    }
}
