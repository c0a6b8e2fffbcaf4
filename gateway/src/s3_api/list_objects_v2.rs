//! `GET /bucket?list-type=2`

use cairn_s3::S3Error;
use cairn_s3::api::head_bucket::with_region;
use cairn_s3::api::list_objects_v2::{ListObjectsV2, ListObjectsV2Output};
use cairn_s3::api::{ContinuationToken, Response};
use cairn_wire::metadata::Versioning;

use super::{data_check, listing};
use crate::call::Call;
use crate::version;

/// The preference with which `cairn ls` asks for the times that select the objects in a read of the past. `LastModified`
/// does not: it has whole seconds, and stays the same when an object is renamed or imported.
const AS_OF_TIMES: &str = "cairn-as-of-times";

pub(super) async fn list(call: &Call) -> Result<Response, S3Error> {
    let mut input = ListObjectsV2::from_head(&call.head)?;
    let (service, access) = (call.service(), call.access()?);
    // During a live import, the listing includes objects that have no commit yet.
    input.request.has_as_of_times = call.prefers(AS_OF_TIMES)
        && access.bucket().versioning() == Versioning::Enabled
        && access.settings().import_source.is_none();
    let after = match (&input.continuation, &input.start_after) {
        (Some(token), _) => token.last(),
        (None, Some(start)) => start,
        (None, None) => "",
    };
    let mut list = listing::input(call, &input.request, after);
    list.as_of = version::time(&call.head)?;
    let page = if input.request.has_as_of_times {
        service.list_commits(access, list).await?
    } else {
        service.list_objects(access, list).await?
    };
    let owners = if input.fetch_owner {
        page.objects.owners()
    } else {
        Vec::new()
    };
    let accounts = service
        .identities
        .display_names(&call.origin.user, &owners)
        .await?;
    let details = listing::details_of_objects(call, &page.objects, list.as_of).await?;
    let mut details = details.iter();
    let objects = page.objects.decode()?;
    let output = ListObjectsV2Output {
        bucket: call.bucket_name()?.as_str().to_owned(),
        contents: objects
            .map(|object| listing::entry(object, &accounts, details.next()))
            .collect(),
        common_prefixes: page.common_prefixes,
        next: page.next.map(ContinuationToken::after),
        input,
    };
    let region = service.region_of(access.bucket());
    let mut response = with_region(output.into_response(), region);
    if data_check::is_wanted(call) {
        data_check::of_listing(call, &mut response).await?;
    }
    Ok(response)
}
