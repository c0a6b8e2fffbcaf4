//! `/v1/buckets/{bucket}/restore`: restores the objects of a bucket to a point in time, some per call.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_requests::json;
use cairn_s3::{BucketName, ObjectKey, S3Error, Timestamp, as_of};
use cairn_service::access::BucketRequest;
use cairn_service::buckets::{RestoreBucket, Restored};
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::admit_caller;
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The document that asks for the next part of a restoration.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RestoreDocument {
    /// The point in time, in any of the formats of `x-cairn-as-of`.
    to: String,
    /// When the restoration began, as the first response says. It is absent in the first request.
    began: Option<String>,
    #[serde(default)]
    prefix: String,
    /// `next` of the previous response.
    #[serde(default)]
    after: String,
    #[serde(default)]
    dry_run: bool,
}

/// `POST /v1/buckets/{bucket}/restore`
pub(crate) async fn restore(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let document = json::read(&document, "a restoration").map_err(ApiError::invalid)?;
    let RestoreDocument {
        to,
        began,
        prefix,
        after,
        dry_run,
    } = document;
    let service = &gateway.service;
    let now = Timestamp::from_millis(gateway.clock.wall());
    let to = as_of::parse_past(&to, now)?;
    let began = match began {
        Some(began) => as_of::parse(&began)?,
        None => service.cluster().cluster_clock().await?.time,
    };
    let bucket = BucketName::parse(&bucket)?;
    let request = BucketRequest::new(&origin, &bucket);
    let access = service.open_bucket(&request).await?;
    let restore = RestoreBucket {
        to,
        began,
        prefix: &prefix,
        after: &after,
        dry_run,
    };
    let page = service.restore_bucket(&access, restore).await?;
    let answer = json!({
        "to": to.to_iso8601(),
        "began": began.to_iso8601(),
        "keys": page.keys.iter().map(render).collect::<Vec<Value>>(),
        "next": page.next,
    });
    Ok(json::answer(StatusCode::OK, &answer))
}

fn render((key, outcome): &(ObjectKey, Result<Restored, S3Error>)) -> Value {
    let (change, error) = match outcome {
        Ok(Restored::Copied) => ("restored", None),
        Ok(Restored::Deleted) => ("deleted", None),
        Ok(Restored::Kept) => ("kept", None),
        Err(error) => ("failed", Some(error.to_string())),
    };
    json!({ "key": key.as_str(), "change": change, "error": error })
}
