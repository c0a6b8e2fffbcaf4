//! Lists the objects of a bucket as they were at a point in time, or as a snapshot shows them.

use cairn_objects::{Code, S3Error, Timestamp};
use cairn_wire::metadata as wire;

use crate::objects::check_time;
use crate::{BucketAccess, Service, bucket_snapshots};

impl Service {
    /// Queries a page of a listing of the past. The metadata ends a page early after many keys that did
    /// not exist at that time, so several queries may be necessary before there is anything to show.
    ///
    /// # Errors
    /// `InvalidArgument` for a time that the bucket does not know; `IncompleteHistory`; `ServiceUnavailable`.
    pub(super) async fn past_objects(
        &self,
        access: &BucketAccess,
        mut query: wire::ListObjects,
        time: Option<Timestamp>,
    ) -> Result<wire::ListAnswer, S3Error> {
        if time.is_some() && query.snapshot.is_some() {
            return Err(bucket_snapshots::has_no_past());
        }
        let bucket = access.bucket();
        (query.as_of_ms, query.snapshot) = access.past_state(time);
        if let Some(time_ms) = query.as_of_ms {
            self.prepare_past_read(time_ms, access.if_incomplete)
                .await?;
            self.require_imported(bucket, "a listing of the past")
                .await?;
        }
        loop {
            let answer = self.path.metadata.objects(query.clone()).await?;
            check_time(bucket, answer.earliest_ms)?;
            access.if_incomplete.check(answer.incomplete.as_deref())?;
            let is_empty = answer.objects.is_empty() && answer.common_prefixes.is_empty();
            if !is_empty || !answer.truncated {
                return Ok(answer);
            }
            if answer.next_from <= query.from {
                return Err(S3Error::new(Code::InternalError));
            }
            query.from = answer.next_from;
        }
    }
}
