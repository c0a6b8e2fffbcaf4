//! The service `cairn.v1.Catalog`.

use cairn_api::route::Route;
use cairn_api::routes;
use http::Method;

use crate::call::{IncomingCall, SHORT_MESSAGE_LEN};
use crate::counterpart::CounterpartRequest;
use crate::messages::{CatalogPage, CatalogRequest};
use crate::refusal;
use crate::reply::{self, CallReply};

pub(crate) const SERVICE: &str = "cairn.v1.Catalog";

const CATALOG: &str = routes::Search::DECLARATION.path;

pub(crate) async fn answer(mut call: IncomingCall, method: &str) -> CallReply {
    call.authenticate(CATALOG).await?;
    if method != "QueryCatalog" {
        return Err(refusal::unknown(method));
    }
    let asked: CatalogRequest = call.message(SHORT_MESSAGE_LEN).await?;
    if asked.tag.iter().chain(&asked.meta).any(String::is_empty) {
        return Err(refusal::invalid("tag and meta are NAME or NAME=VALUE."));
    }
    reply::document::<CatalogPage>(call.sender.send(counterpart(&asked)).await?).await
}

/// Writes a number for which 0 is not the same as none.
fn optional(number: Option<impl ToString>) -> String {
    number.map(|number| number.to_string()).unwrap_or_default()
}

fn counterpart(asked: &CatalogRequest) -> CounterpartRequest {
    let request = CounterpartRequest::new(Method::GET, CATALOG)
        .parameter("bucket", &asked.bucket)
        .parameter("prefix", &asked.prefix)
        .parameter("versions", &asked.versions)
        .parameter("as_of", &asked.as_of)
        .parameter("name", &asked.name)
        .parameter("ignore_case", &asked.ignore_case)
        .parameter("min_size", &optional(asked.min_size))
        .parameter("max_size", &optional(asked.max_size))
        .parameter("after", &asked.after)
        .parameter("before", &asked.before)
        .parameter("class", &asked.storage_class)
        .parameter("content_type", &asked.content_type)
        .parameter("etag", &asked.etag)
        .parameter("sha256", &asked.sha256)
        .parameter("order", &asked.order)
        .parameter("descending", &asked.descending)
        .parameter("limit", &optional(asked.limit))
        .parameter("offset", &asked.offset)
        .parameter("details", &asked.details)
        .parameter("count", &asked.count)
        .parameter("group", &asked.group)
        .parameter("token", &asked.token);
    let request = asked
        .tag
        .iter()
        .fold(request, |request, tag| request.parameter("tag", tag));
    asked
        .meta
        .iter()
        .fold(request, |request, pair| request.parameter("meta", pair))
}
