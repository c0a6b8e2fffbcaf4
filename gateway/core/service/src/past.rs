//! The rules that all reads of the past share: a read is complete or fails, and its time must have passed.

use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::bucket_snapshot::time_of_name;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits::AS_OF_WAIT_MS_MAX;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_wire::metadata as wire;

use crate::objects::check_time;
use crate::{BucketAccess, Service};

/// What a read of the past does if a version that it needs may have been removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IfIncomplete {
    /// The read fails with `IncompleteHistory`.
    #[default]
    Fail,
    /// The read uses the versions that are left.
    ReadRest,
}

impl IfIncomplete {
    /// Converts the option `allow-incomplete`.
    #[must_use]
    pub fn allowed(is_allowed: bool) -> Self {
        if is_allowed {
            Self::ReadRest
        } else {
            Self::Fail
        }
    }

    /// Checks the period that the metadata has reported for a read.
    ///
    /// # Errors
    /// `IncompleteHistory` with the period.
    pub fn check(self, period: Option<&wire::IncompletePeriod>) -> Result<(), S3Error> {
        let (Self::Fail, Some(period)) = (self, period) else {
            return Ok(());
        };
        let [from, until] =
            [period.from_ms, period.until_ms].map(|time| Timestamp::from_millis(time).to_iso8601());
        let when = match period.from_ms {
            0 => format!("before {until}"),
            _ => format!("between {from} and {until}"),
        };
        let message = format!(
            "Versions that were current {when} may have expired, been deleted or been lost in a restore, so the result \
             could be wrong. Choose a time from {until} on, or a folder without such deletions. To use the versions that are \
             left, add --allow-incomplete, a library's allow_incomplete, or the header x-cairn-allow-incomplete: true."
        );
        Err(S3Error::because(Code::IncompleteHistory, message)
            .with("IncompleteFrom", from)
            .with("IncompleteUntil", until))
    }
}

impl BucketAccess {
    /// Returns what a query reads if the request has named `time`: a time, which can also come from the alias, or a
    /// snapshot.
    #[must_use]
    pub fn past_state(
        &self,
        time: Option<Timestamp>,
    ) -> (Option<u64>, Option<Box<wire::BucketSnapshotId>>) {
        let snapshot = self.snapshot();
        match snapshot.as_ref().and_then(|id| time_of_name(&id.name)) {
            Some(time_ms) => (Some(time_ms), None),
            None => (time.map(Timestamp::millis), snapshot),
        }
    }
}

impl Service {
    /// Prepares a query of a past time. Every such query of a client begins here.
    ///
    /// # Errors
    /// `InvalidArgument` if the time is too far ahead, and those of [`Service::require_exact_past`].
    #[boxed]
    pub async fn prepare_past_read(
        &self,
        time_ms: u64,
        if_incomplete: IfIncomplete,
    ) -> Result<(), S3Error> {
        // The level comes before the query, because a query at an earlier level reports no incomplete period.
        if if_incomplete == IfIncomplete::Fail {
            self.require_exact_past().await?;
        }
        self.await_time(time_ms).await
    }

    /// Waits until the clock has passed a time. The metadata would wait too, but would then appear to be slow.
    ///
    /// # Errors
    /// `InvalidArgument` if the time is too far ahead.
    #[boxed]
    pub(crate) async fn await_time(&self, time_ms: u64) -> Result<(), S3Error> {
        let now_ms = self.clock.wall();
        match time_ms.saturating_sub(now_ms) {
            0 => {}
            wait_ms @ 1..=AS_OF_WAIT_MS_MAX => {
                self.clock.sleep(Duration::from_millis(wait_ms)).await
            }
            _ => {
                let error = S3Error::because(Code::InvalidArgument, "The time is in the future.");
                return Err(error.with("ServerTime", Timestamp::from_millis(now_ms).to_iso8601()));
            }
        }
        Ok(())
    }

    /// Refuses a request that relies on the record of removed versions, while an upgrade has not begun that record.
    ///
    /// # Errors
    /// Those of a feature level that is too low.
    #[boxed]
    pub(crate) async fn require_exact_past(&self) -> Result<(), S3Error> {
        let (views, what) = (&self.path.views, "Complete reads of the past");
        let refused = "the store cannot tell whether versions are missing. To use the versions that are left, read the bucket \
                       with --allow-incomplete, a library's allow_incomplete, or the header x-cairn-allow-incomplete: true";
        views
            .require_level(LEVEL_OF_SAFE_DEFAULTS, what, refused)
            .await
    }

    /// Returns the period around a time in which objects with a prefix may be missing. The caller authorizes that.
    ///
    /// # Errors
    /// `InvalidArgument` for a time that the bucket does not know, and `ServiceUnavailable`.
    #[boxed]
    pub async fn incomplete_period(
        &self,
        access: &BucketAccess,
        prefix: &str,
        time: Timestamp,
    ) -> Result<Option<Box<wire::IncompletePeriod>>, S3Error> {
        let query = wire::ListObjects {
            bucket: access.bucket().id,
            prefix: prefix.to_owned().into(),
            as_of_ms: Some(time.millis()),
            ..Default::default()
        };
        let answer = self.path.metadata.objects(query).await?;
        check_time(access.bucket(), answer.earliest_ms)?;
        Ok(answer.incomplete)
    }
}
