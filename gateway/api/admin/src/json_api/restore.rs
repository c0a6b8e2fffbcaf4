//! `/v1/buckets/{bucket}/restore`: restores the objects of a bucket to a point in time, some per call.

use cairn_api::restore::{Restoration, RestoreChange, Restored, RestoredKey};
use cairn_api::routes;
use cairn_s3::{BucketName, ObjectKey, S3Error, Timestamp, as_of};
use cairn_service::access::{BucketRequest, Intent, Listed, Listing};
use cairn_service::buckets::{RestoreBucket, RestoreCursor, RestorePoint, Restored as Outcome};
use cairn_service::past::IfIncomplete;

use super::call::Call;
use super::continuation;
use crate::api_error::ApiResult;

pub(super) async fn restore(call: Call<routes::RestoreBucket>) -> ApiResult<Restored> {
    let Restoration {
        to,
        began,
        prefix,
        plain_prefix,
        allow_incomplete,
        after,
        dry_run,
    } = call.document("a restoration")?;
    let service = &call.service;
    let now = Timestamp::from_millis(call.clock.wall());
    let to = as_of::parse_past(&to, now)?;
    let began = match began {
        Some(began) => as_of::parse(&began)?,
        None => Timestamp::from_millis(service.metadata_time().await?),
    };
    let bucket = BucketName::parse(&call.route.bucket)?;
    let request = BucketRequest::new(&call.origin, &bucket);
    let mut access = service.open_bucket(&request).await?;
    access.if_incomplete = IfIncomplete::allowed(allow_incomplete);
    let restore = RestoreBucket {
        to: RestorePoint::Time(to),
        began,
        prefix: &prefix,
        dry_run,
    };
    let is_first = after.is_empty();
    if is_first
        && !plain_prefix
        && let Err(refusal) = service
            .check_prefix(&access, &prefix, Listed::Versions)
            .await
    {
        // The refusal names a key, so it is only for a caller who may list the keys.
        let listing = Listing::of(Listed::Versions, &prefix);
        service.check(&access, Intent::List(listing)).await?;
        return Err(refusal.into());
    }
    let cursor = if is_first {
        RestoreCursor::default()
    } else {
        continuation::read(&after)?
    };
    let page = service.restore_bucket(&access, &restore, cursor).await?;
    let warning = if is_first {
        service
            .prefix_warning(&access, &prefix, Listed::Versions)
            .await
    } else {
        None
    };
    Ok(Restored {
        to: to.to_iso8601(),
        began: began.to_iso8601(),
        keys: page.keys.iter().filter_map(render).collect(),
        next: page.next.as_ref().map(continuation::write).transpose()?,
        warning,
    })
}

fn render((key, outcome): &(ObjectKey, Result<Outcome, S3Error>)) -> Option<RestoredKey> {
    let (change, error) = match outcome {
        Ok(Outcome::Created | Outcome::Replaced) => (RestoreChange::Restored, None),
        Ok(Outcome::Deleted) => (RestoreChange::Deleted, None),
        Ok(Outcome::ChangedMeanwhile) => (RestoreChange::Kept, None),
        Ok(Outcome::Spared(reason)) => (RestoreChange::Kept, Some((*reason).to_owned())),
        Ok(Outcome::Unchanged | Outcome::OtherPhase) => return None,
        Err(error) => (RestoreChange::Failed, Some(error.to_string())),
    };
    Some(RestoredKey {
        key: key.as_str().to_owned(),
        change,
        error,
        replaced: Some(matches!(outcome, Ok(Outcome::Replaced))),
    })
}
