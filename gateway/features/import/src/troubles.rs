//! What imports and comparisons do about temporary errors.
//!
//! A temporary error ends the step, and the job runner repeats the step with a backoff and shows the reason. A store also
//! answers with such errors for an object that it has lost. A key that keeps failing while the source serves other keys is
//! therefore listed as a failure. Nothing is written in its place, so a later import can complete the key.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_job_runner::Step;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_remote::s3::{Ask, Listing, Store};
use cairn_s3::{Code, S3Error};
use cairn_world::{Clock, lock};

use crate::Specification;

/// How long a key must fail without progress, while the source serves other keys, until the job continues without it.
const KEY_PATIENCE: Duration = Duration::from_secs(60);
/// The pauses between the attempts of [`repeat`].
const PAUSES_MS: [u64; 3] = [50, 200, 500];
/// How many other objects are tried to find out whether the source works.
const SAMPLED: usize = 3;
/// The kinds of request that a transfer sends besides GET and HEAD. An outage can affect just one kind.
static OBJECT_QUERIES: [(&str, &str); 6] = [
    ("partNumber", "1"),
    ("tagging", ""),
    ("annotation", ""),
    ("attributes", ""),
    ("retention", ""),
    ("legal-hold", ""),
];

/// Returns whether an error says nothing about the request: the cause is temporary, or the source rejects the credentials.
pub(crate) fn may_pass(error: &S3Error) -> bool {
    matches!(error.code(), Code::ExpiredToken | Code::InvalidSecurity)
        || (error.status() >= 500 && error.status() != 501)
}

fn is_source_busy(error: &S3Error) -> bool {
    error.code() == Code::ServiceUnavailable && error.is_of_other_store()
}

/// Repeats one of many downloads that would all begin again with the next step, unless the source has asked for a pause.
pub(crate) async fn repeat<T, F: Future<Output = Result<T, S3Error>>>(
    store: &Store,
    clock: &dyn Clock,
    attempt: impl Fn() -> F,
) -> Result<T, S3Error> {
    for pause_ms in PAUSES_MS {
        match attempt().await {
            Err(error) if is_source_busy(&error) && store.patience().is_zero() => {}
            result => return result,
        }
        clock.sleep(Duration::from_millis(pause_ms)).await;
    }
    attempt().await
}

/// What keeps a job from making progress. The times are those of the monotonic clock.
#[derive(Debug, Default)]
struct Trouble {
    /// Until when the source has asked for a pause.
    waits_until: Duration,
    /// Since when each key has failed while the source has served other keys.
    failing_since: BTreeMap<String, Duration>,
}

/// The troubles of the jobs of a gateway since their last progress, by the names of the jobs.
#[derive(Debug)]
pub(crate) struct Troubles {
    clock: Arc<dyn Clock>,
    jobs: Mutex<BTreeMap<String, Trouble>>,
}

impl Troubles {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Self {
        Self {
            clock: Arc::clone(clock),
            jobs: Mutex::default(),
        }
    }

    /// Waits if the source has asked for a pause in the last step.
    pub(crate) async fn wait(&self, job: &str) {
        let until = lock(&self.jobs).get(job).map(|trouble| trouble.waits_until);
        let wait = until
            .unwrap_or_default()
            .saturating_sub(self.clock.monotonic());
        if !wait.is_zero() {
            self.clock.sleep(wait).await;
        }
    }

    /// Notes how a step has ended, and passes its result on. Only a step without progress has an error.
    pub(crate) fn end_step(
        &self,
        job: &str,
        store: &Store,
        step: Result<Step, S3Error>,
    ) -> Result<Step, S3Error> {
        let mut jobs = lock(&self.jobs);
        if step.is_ok() {
            jobs.remove(job);
        }
        if !step.as_ref().is_ok_and(|step| !step.is_partial) {
            let waits_until = self.clock.monotonic() + store.patience();
            jobs.entry(job.to_owned()).or_default().waits_until = waits_until;
        }
        step
    }

    /// Adds each key to the message of its temporary error, and makes the errors of keys that seem to be lost final.
    pub(crate) async fn judge_keys(
        &self,
        job: &str,
        store: &Store,
        specification: &Specification,
        mut errors: Vec<(&str, &mut S3Error)>,
    ) {
        errors.retain(|(_, error)| is_source_busy(error));
        if errors.is_empty() {
            return;
        }
        let keys: Vec<&str> = errors.iter().map(|(key, _)| *key).collect();
        let serves_others = serves_other_key(store, specification, &keys).await;
        let (now, mut jobs) = (self.clock.monotonic(), lock(&self.jobs));
        let failing_since = &mut jobs.entry(job.to_owned()).or_default().failing_since;
        failing_since.retain(|key, _| serves_others && keys.contains(&key.as_str()));
        for (key, error) in errors {
            let (cause, mut since) = (error.message(), now);
            if serves_others {
                since = *failing_since.entry(key.to_owned()).or_insert(now);
            }
            *error = if now.saturating_sub(since) < KEY_PATIENCE {
                let message = format!("The key {key:?} cannot be read now. {cause}");
                S3Error::because(error.code(), message)
            } else {
                let message = format!(
                    "The source serves other keys, but keeps failing for this key, which can be missing or outdated in Cairn. \
                     Correct the cause, and repeat the command. {cause}"
                );
                S3Error::because(Code::InvalidObjectState, message)
            };
        }
    }
}

/// Returns whether the source answers every kind of request for some object besides the `failing` keys.
async fn serves_other_key(store: &Store, specification: &Specification, failing: &[&str]) -> bool {
    // A volume does not throttle, and the step has just listed it.
    if store.local().is_some() {
        return true;
    }
    let first_page = Listing {
        prefix: &specification.prefix,
        delimiter: None,
        after: "",
        limit: LIST_KEYS_MAX,
    };
    let Ok(mut page) = store.list(&specification.bucket, first_page, false).await else {
        return false;
    };
    page.versions
        .retain(|other| !failing.contains(&other.key.as_str()));
    let distance = page.versions.len().div_ceil(SAMPLED).max(1);
    for other in page.versions.iter().rev().step_by(distance) {
        if serves(store, &specification.bucket, &other.key).await {
            return true;
        }
    }
    false
}

async fn serves(store: &Store, bucket: &str, key: &str) -> bool {
    let object = Ask::get_object(bucket, key, &[]);
    if store
        .read_first_byte(object)
        .await
        .is_err_and(|error| may_pass(&error))
    {
        return false;
    }
    let mut requests = vec![Ask::head_object(bucket, key)];
    for query in OBJECT_QUERIES.chunks(1) {
        requests.push(Ask { query, ..object });
    }
    for request in requests {
        if store
            .ask(request)
            .await
            .is_err_and(|error| may_pass(&error))
        {
            return false;
        }
    }
    true
}
