//! `GET /`

use cairn_identity::person::BucketList;
use cairn_model::limits::LIST_BUCKETS_MAX;
use cairn_s3::S3Error;
use cairn_s3::api::list_buckets::{ListBuckets, ListBucketsOutput};
use cairn_s3::api::{ContinuationToken, Owner, Response};
use cairn_service::buckets::{self, BucketPage};

use crate::call::Call;

/// Returns a page of the buckets that the caller can use. It ends with one of them, because the continuation token names it.
async fn accessible(call: &Call, list: &buckets::ListBuckets<'_>) -> Result<BucketPage, S3Error> {
    let (service, origin) = (call.service(), &call.origin);
    let limit = usize::try_from(list.limit).unwrap_or(usize::MAX);
    let mut page = BucketPage::default();
    let mut next = Some(list.after.clone());
    while let Some(after) = next {
        let part = buckets::ListBuckets {
            after,
            limit: LIST_BUCKETS_MAX,
            ..list.clone()
        };
        let mut part = service.list_buckets(&origin.user, part).await?;
        part.buckets
            .retain(|bucket| service.identities.sees_bucket(origin, &bucket.name));
        page.buckets.append(&mut part.buckets);
        if page.buckets.len() > limit {
            page.buckets.truncate(limit);
            page.next = page.buckets.last().map(|last| last.name.clone());
            break;
        }
        next = part.next;
    }
    Ok(page)
}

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
    let mut page = match call.service().identities.check_bucket_list(&call.origin)? {
        BucketList::All => call.service().list_buckets(user, list.clone()).await?,
        BucketList::Accessible => accessible(call, &list).await?,
        BucketList::AccessibleIfFromMinio(denial) => {
            if !cairn_import::sees_bucket_from_minio(call.service(), &call.origin).await? {
                return Err(denial);
            }
            accessible(call, &list).await?
        }
    };
    cairn_bucket_snapshots::list_aliases(call.service(), &call.origin, &list, &mut page).await?;
    let output = ListBucketsOutput {
        owner: Owner {
            id: user.id.clone(),
            display_name: user.display_name.clone(),
        },
        buckets: page.buckets,
        prefix: input.prefix,
        next: page.next.map(ContinuationToken::after),
    };
    Ok(output.into_response())
}
