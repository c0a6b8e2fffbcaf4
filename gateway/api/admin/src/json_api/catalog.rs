//! `/v1/catalog`: finds and counts objects.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::catalog::CatalogPage;
use cairn_catalog::SearchRequest;
use cairn_identity::Scope;
use cairn_requests::Caller;
use cairn_s3::{Op, as_of};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::reply;
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(search))]
pub(super) struct Description;

/// Finds and counts objects
///
/// The caller must be allowed to list the prefix without a delimiter. An object matches by its tags, type, metadata or
/// SHA-256 only if the caller may read them. Repeat the request with `token` until that is null.
#[utoipa::path(
    get, path = "/v1/catalog", operation_id = "search", tag = "usage",
    security(("signature" = []), ("token" = [])),
    params(
        ("bucket" = Option<String>, Query, description = "The bucket. Without one, all buckets of the account that the caller may list.", example = "photos"),
        ("prefix" = Option<String>, Query, description = "What the keys begin with."),
        ("versions" = Option<bool>, Query, description = "All versions and delete markers."),
        ("as_of" = Option<String>, Query, description = "The objects as they were at this time."),
        ("name" = Option<String>, Query, description = "A pattern for the whole key, with `*` and `?`."),
        ("ignore_case" = Option<bool>, Query, description = "`name` matches in any letter case."),
        ("min_size" = Option<String>, Query, description = "The least size, such as `1024` or `10MiB`."),
        ("max_size" = Option<String>, Query, description = "The greatest size."),
        ("after" = Option<String>, Query, description = "Written at this time or later."),
        ("before" = Option<String>, Query, description = "Written before this time."),
        ("class" = Option<String>, Query, description = "The storage class."),
        ("content_type" = Option<String>, Query, description = "A pattern for the content type."),
        ("tag" = Option<Vec<String>>, Query, description = "`KEY` or `KEY=VALUE`.", max_items = 10),
        ("meta" = Option<Vec<String>>, Query, description = "`NAME` or `NAME=VALUE` of the user metadata.", max_items = 10),
        ("etag" = Option<String>, Query, description = "The ETag."),
        ("sha256" = Option<String>, Query, description = "The SHA-256 of the bytes, in hexadecimal or base64."),
        ("order" = Option<String>, Query, description = "`key`, `time` or `size`."),
        ("descending" = Option<bool>, Query, description = "Reverses the order."),
        ("limit" = Option<u32>, Query, description = "The most entries in the response, by default 1,000. With 0 it only counts.", maximum = 1000),
        ("offset" = Option<u32>, Query, description = "The matches to skip.", maximum = 10000),
        ("details" = Option<bool>, Query, description = "Adds the content type, the metadata, the tags and the SHA-256."),
        ("count" = Option<bool>, Query, description = "Adds the totals."),
        ("group" = Option<String>, Query, description = "A delimiter such as `/`. The response has the sums of folders instead of entries."),
        ("token" = Option<String>, Query, description = "The token of the previous response."),
    ),
    responses((status = 200, body = CatalogPage))
)]
pub(crate) async fn search(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (parts, _) = request.into_parts();
    let caller = Caller::admit(&gateway.authenticator, parts, Some(Scope::Catalog)).await?;
    let head = &caller.head;
    let past = as_of::requested(head, Op::ListObjectsV2, head.now)?;
    let search = SearchRequest::parse(head.query(), past, head.now)?;
    let page = gateway.catalog.search(&caller.origin, &search).await?;
    reply(StatusCode::OK, &page)
}
