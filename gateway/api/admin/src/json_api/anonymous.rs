//! `GET /v1/buckets/{bucket}/anonymous-access`: what clients without credentials can do in a bucket.

use cairn_api::anonymous::{AnonymousExtent, AnonymousReport, AnonymousSummary, ReportedGrant};
use cairn_api::routes;
use cairn_policy::{AnonymousGrant, AnonymousLevel, Extent, GrantSource, MAIN_ACTIONS};
use cairn_s3::BucketName;
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_service::{BucketAccess, Service};

use super::call::Call;
use crate::api_error::ApiResult;

pub(super) async fn show(call: Call<routes::AnonymousAccess>) -> ApiResult<AnonymousReport> {
    let name = BucketName::parse(&call.route.bucket)?;
    let request = BucketRequest::new(&call.origin, &name);
    let service = &call.service;
    let permit = service
        .authorize(&request, BucketAction::GetBucketPolicy)
        .await?;
    report(service, &permit).await
}

pub(super) async fn report(service: &Service, bucket: &BucketAccess) -> ApiResult<AnonymousReport> {
    let access = service.anonymous_access(bucket).await?;
    let [get, list, put, delete] = MAIN_ACTIONS.map(|action| match access.extent(action) {
        Extent::Nothing => AnonymousExtent::No,
        Extent::Partial => AnonymousExtent::Sometimes,
        Extent::Complete => AnonymousExtent::Yes,
    });
    let summary = match access.level() {
        Some(AnonymousLevel::None) => AnonymousSummary::Private,
        Some(AnonymousLevel::Read) => AnonymousSummary::Read,
        Some(AnonymousLevel::Download) => AnonymousSummary::Download,
        Some(AnonymousLevel::Upload) => AnonymousSummary::Upload,
        Some(AnonymousLevel::Public) => AnonymousSummary::Public,
        None => AnonymousSummary::Custom,
    };
    Ok(AnonymousReport {
        bucket: bucket.bucket().name.clone(),
        access: summary,
        get,
        list,
        put,
        delete,
        grants: access.grants.iter().map(message).collect(),
        restricted: bucket.settings().blocked().restrict_public_buckets,
    })
}

fn message(grant: &AnonymousGrant) -> ReportedGrant {
    ReportedGrant {
        statement: match grant.source {
            GrantSource::Statement(number, _) => Some(number),
            GrantSource::BucketAcl | GrantSource::ObjectAcls => None,
        },
        actions: grant.actions.keys().cloned().collect(),
        description: grant.to_string(),
    }
}
