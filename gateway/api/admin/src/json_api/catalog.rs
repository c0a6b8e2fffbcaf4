//! `/v1/catalog`: finds and counts objects.

use cairn_api::catalog::CatalogPage;
use cairn_api::routes;
use cairn_catalog::SearchRequest;
use cairn_s3::{Op, as_of};
use cairn_service::past::IfIncomplete;

use super::call::Call;
use crate::api_error::ApiResult;

pub(super) async fn search(call: Call<routes::Search>) -> ApiResult<CatalogPage> {
    let head = &call.caller.head;
    let past = as_of::requested(head, Op::ListObjectsV2, head.now)?;
    let mut search = SearchRequest::parse(head.query(), past, head.now)?;
    search.if_incomplete = IfIncomplete::allowed(as_of::allows_incomplete(head)? == Some(true));
    Ok(call.catalog.search(&call.origin, &search).await?)
}
