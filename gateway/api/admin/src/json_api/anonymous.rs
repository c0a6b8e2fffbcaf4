//! `GET /v1/buckets/{bucket}/anonymous-access`: what clients without credentials can do in a bucket.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::anonymous::{AnonymousExtent, AnonymousReport, AnonymousSummary, ReportedGrant};
use cairn_policy::{AnonymousGrant, AnonymousLevel, Extent, GrantSource, MAIN_ACTIONS};
use cairn_requests::Caller;
use cairn_s3::BucketName;
use cairn_service::access::{BucketAction, BucketRequest};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::reply;
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show))]
pub(super) struct Description;

/// Shows what anonymous clients can do in a bucket
///
/// Policies must allow `s3:GetBucketPolicy`.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/anonymous-access", operation_id = "anonymousAccess", tag = "callers",
    responses((status = 200, body = AnonymousReport))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (parts, _) = request.into_parts();
    let caller = Caller::admit(&gateway.authenticator, parts, None).await?;
    let name = BucketName::parse(&bucket)?;
    let request = BucketRequest::new(&caller.origin, &name);
    let service = &gateway.service;
    let permit = service
        .authorize(&request, BucketAction::GetBucketPolicy)
        .await?;
    let access = service.anonymous_access(&permit).await?;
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
    let report = AnonymousReport {
        bucket,
        access: summary,
        get,
        list,
        put,
        delete,
        grants: access.grants.iter().map(message).collect(),
        restricted: permit.settings().blocked().restrict_public_buckets,
    };
    reply(StatusCode::OK, &report)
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
