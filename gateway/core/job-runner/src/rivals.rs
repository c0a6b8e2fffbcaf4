//! Keeps jobs apart that must not write the same keys at the same time.
//!
//! A gateway first takes its job, and then looks for *rivals*: jobs with overlapping keys that a gateway holds. Reads are
//! linearizable, so at least one of two gateways sees the job of the other. A job that sees no rival works until its
//! gateway leaves it. Otherwise the job waits. Only the oldest job stays held while it waits, so two jobs never wait for
//! each other forever.

use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::JobState;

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
    let is_rival = |job: &wire::Job| {
        job.session != 0
            && job.name != name
            && keys_of(job, kind).is_some_and(|other| overlap(keys, &other))
    };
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

/// The writes to its [`Kind::exclusive_keys`] for which a cancelled job is responsible.
#[derive(Clone, Debug)]
pub struct Remains {
    /// The submission of the job, or of an earlier job that has left its keys to this job.
    pub since: Timestamp,
    /// The prefixes that a job is still writing, or has finished since.
    continued: Vec<String>,
}

impl Remains {
    pub(super) fn new(kind: &dyn Kind, cancelled: &wire::Job, jobs: &[wire::Job]) -> Self {
        let (mut since_ms, mut continued) = (cancelled.submitted_ms, Vec::new());
        let own = keys_of(cancelled, kind);
        for job in jobs {
            let is_shared = |keys: &Destination| own.as_ref().is_some_and(|own| overlap(own, keys));
            let Some(keys) = keys_of(job, kind).filter(is_shared) else {
                continue;
            };
            let has_ended_since = job.ended_ms >= cancelled.submitted_ms;
            let is_writing = job.session != 0 || job.state() == JobState::Active;
            if is_writing || (has_ended_since && job.state() == JobState::Done) {
                continued.push(keys.prefix);
            } else if has_ended_since {
                since_ms = since_ms.min(job.submitted_ms);
            }
        }
        Self {
            since: Timestamp::from_millis(since_ms),
            continued,
        }
    }

    /// Returns whether a key, or a whole prefix, is left to a job that is still writing it or has finished it.
    #[must_use]
    pub fn is_continued(&self, key: &str) -> bool {
        self.continued.iter().any(|prefix| key.starts_with(prefix))
    }
}

fn keys_of(job: &wire::Job, kind: &dyn Kind) -> Option<Destination> {
    if job.kind != kind.name() {
        return None;
    }
    kind.exclusive_keys(
        &progress::read::<Order>(&job.specification)
            .ok()?
            .specification,
    )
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
