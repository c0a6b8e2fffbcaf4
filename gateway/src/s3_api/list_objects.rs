//! `GET /bucket`

use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_s3::api::head_bucket::with_region;
use cairn_s3::api::list_objects::{ListObjects, ListObjectsOutput};

use super::listing;
use crate::call::Call;
use crate::version;

pub(super) async fn list(call: &Call) -> Result<Response, S3Error> {
    let input = ListObjects::from_head(&call.head)?;
    let (service, access) = (call.service(), call.access()?);
    let mut list = listing::input(call, &input.request, &input.marker);
    list.as_of = version::time(&call.head)?;
    let page = service.list_objects(access, list).await?;
    let owners = page.objects.owners();
    let accounts = service
        .identities
        .display_names(&call.origin.user, &owners)
        .await?;
    let objects = page.objects.decode()?;
    let output = ListObjectsOutput {
        bucket: call.bucket_name()?.as_str().to_owned(),
        contents: objects
            .map(|object| listing::entry(object, &accounts, None))
            .collect(),
        common_prefixes: page.common_prefixes,
        next_marker: page.next,
        input,
    };
    let region = service.region_of(access.bucket());
    Ok(with_region(output.into_response(), region))
}
