//! Faults that the simulation injects into the service: delays and planted bugs.
//!
//! Release builds do not contain this module. Each planted bug breaks one rule, and the simulation
//! must detect it.

use std::time::Duration;

use cairn_data::metadata::CommitError;
use cairn_data::session::Entered;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_world::buggify;

use crate::objects::Version;
use crate::{BucketAccess, Service};

/// The delay before a commit.
const PAUSE: Duration = Duration::from_secs(3);
/// The maximum additional delay. It is long enough for slots to move.
const LINGER_MILLIS: u64 = 200_000;

impl Service {
    /// Delays a read after its row was read, for longer than a session accepts new work.
    pub(crate) async fn simulate_slow_read(&self) {
        if buggify("read-pauses") {
            let pause = Duration::from_secs(limits::SESSION_SECS + 15);
            self.clock.sleep(pause).await;
        }
    }

    /// Returns the session for a commit. The planted bug returns another one than that in which the
    /// body was written.
    pub(crate) async fn simulate_commit_in_another_session(
        &self,
        session: Entered,
    ) -> Result<Entered, S3Error> {
        if planted(Bug::IncarnationOfClosedSession) {
            self.enter().await
        } else {
            Ok(session)
        }
    }

    /// Delays the commit of an object, or refuses the upload. Returns the conditions for the
    /// commit. The planted bug checks them here instead, so the state machine receives none.
    pub(crate) async fn simulate_late_commit(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        mut conditions: Option<wire::Conditions>,
    ) -> Result<Option<wire::Conditions>, S3Error> {
        if planted(Bug::ConditionOutsideApply)
            && let Some(asked) = conditions.take()
        {
            self.judge_before_commit(access, key, &asked).await?;
        }
        if buggify("put-pauses") {
            self.clock.sleep(PAUSE).await;
        }
        if buggify("put-lingers") {
            let more = Duration::from_millis(self.entropy.next_u64() % LINGER_MILLIS);
            self.clock.sleep(PAUSE + more).await;
        }
        if buggify("upload-sent-back") {
            return Err(S3Error::from(CommitError::RetryUpload));
        }
        Ok(conditions)
    }

    /// Delays the completion of an upload after its parts were read, so that they may have changed.
    pub(crate) async fn simulate_late_complete(&self) {
        if buggify("complete-pauses") {
            self.clock.sleep(Duration::from_millis(300)).await;
        }
    }

    /// Checks the conditions of a write against the object that exists before the commit.
    async fn judge_before_commit(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        asked: &wire::Conditions,
    ) -> Result<(), S3Error> {
        let found = self.object_version(access, key, Version::Newest).await;
        let etag = match found {
            Ok(row) => Some(row.attributes.unwrap_or_default().etag),
            Err(missing) if missing.code() == Code::NoSuchKey => None,
            Err(failed) => return Err(failed),
        };
        let named = |tags: &[String]| {
            let there = |etag: &String| tags.iter().any(|tag| tag == "*" || tag == etag);
            etag.as_ref().is_some_and(there)
        };
        match (&etag, asked.if_match.is_empty()) {
            (None, false) => Err(S3Error::new(Code::NoSuchKey)),
            (Some(_), false) if !named(&asked.if_match) => {
                Err(S3Error::new(Code::PreconditionFailed))
            }
            _ if named(&asked.if_none_match) => Err(S3Error::new(Code::PreconditionFailed)),
            _ => Ok(()),
        }
    }
}
