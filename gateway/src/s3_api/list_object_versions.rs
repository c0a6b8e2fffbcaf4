//! `GET /bucket?versions`

use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_s3::api::list_object_versions::{
    ListObjectVersions, ListObjectVersionsOutput, VersionEntry,
};

use super::{data_check, listing};
use crate::call::Call;

pub(super) async fn list(call: &Call) -> Result<Response, S3Error> {
    let input = ListObjectVersions::from_head(&call.head)?;
    let (service, access) = (call.service(), call.access()?);
    let list = listing::input(call, &input.request, &input.key_marker);
    let after = input.version_id_marker.as_deref();
    let page = service.list_object_versions(access, list, after).await?;
    let owners = page.versions.owners();
    let accounts = service
        .identities
        .display_names(&call.origin.user, &owners)
        .await?;
    let versions = page.versions.decode()?;
    let details = listing::details_of_versions(call, &versions).await?;
    let mut details = details.iter();
    let output = ListObjectVersionsOutput {
        bucket: call.bucket_name()?.as_str().to_owned(),
        versions: versions
            .into_iter()
            .map(|version| VersionEntry {
                version,
                owner: accounts.get(version.object.owner),
                details: details.next(),
            })
            .collect(),
        common_prefixes: page.common_prefixes,
        next: page.next.map(|marker| {
            let version_id = marker.version_id.map(|id| id.to_string());
            (marker.key, version_id)
        }),
        input,
    };
    let mut response = output.into_response();
    if data_check::is_wanted(call) {
        data_check::of_listing(call, &mut response).await?;
    }
    Ok(response)
}
