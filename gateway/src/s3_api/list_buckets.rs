//! `GET /`

use cairn_s3::S3Error;
use cairn_s3::api::list_buckets::{BucketEntry, ListBuckets, ListBucketsOutput};
use cairn_s3::api::{ContinuationToken, Owner, Response};
use cairn_service::buckets::{self, ListedBucket};

use crate::call::Call;

pub(super) async fn list(call: &Call) -> Result<Response, S3Error> {
    let input = ListBuckets::from_head(&call.head)?;
    let after = input.continuation.as_ref();
    let list = buckets::ListBuckets {
        region: input.bucket_region.as_deref(),
        prefix: input.prefix.clone().unwrap_or_default(),
        after: after.map_or("", ContinuationToken::last).to_owned(),
        limit: input.max_buckets,
    };
    let user = &call.origin.user;
    let mut page = call.service().list_buckets(user, list.clone()).await?;
    cairn_bucket_snapshots::list_aliases(call.service(), &call.origin, &list, &mut page).await?;
    let entry = |bucket: ListedBucket| BucketEntry {
        name: bucket.name,
        created: bucket.created,
        region: bucket.region,
    };
    let output = ListBucketsOutput {
        owner: Owner {
            id: user.id.clone(),
            display_name: user.display_name.clone(),
        },
        buckets: page.buckets.into_iter().map(entry).collect(),
        prefix: input.prefix,
        next: page.next.map(ContinuationToken::after),
    };
    Ok(output.into_response())
}
