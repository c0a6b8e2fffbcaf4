//! Converts the refusals of counterparts to statuses.

use std::sync::Arc;

use cairn_api::error::ErrorResponse;
use cairn_s3::S3Error;
use http::{Response, StatusCode};
use serde_json::{Map, Value};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

use crate::counterpart::header;
use crate::{Body, ERROR_CODE, documents, reply};

const HTTP_STATUS: &str = "x-cairn-http-status";
const DETAILS: &str = "x-cairn-error-details-bin";

// Clients refuse more than 8 KiB of metadata. A message can triple when it is encoded.
const MESSAGE_LEN_MAX: usize = 1 << 10;
const DETAILS_LEN_MAX: usize = 2 << 10;
const DETAIL_ITEMS_MAX: usize = 20;

/// Returns the status of a response that is no success.
pub(crate) async fn of_response(response: Response<Body>) -> Status {
    let status = response.status();
    let response = documents::whole(response).await.unwrap_or_default();
    let mut refused = match serde_json::from_slice(response.body()) {
        Ok(ErrorResponse { error }) => {
            let mut refused = named(status, &error.code, &error.message);
            add_details(refused.metadata_mut(), error.details);
            refused
        }
        Err(_) => {
            let reason = status.canonical_reason().unwrap_or_default();
            named(status, header(response.headers(), ERROR_CODE), reason)
        }
    };
    let mut metadata = std::mem::take(refused.metadata_mut()).into_headers();
    reply::pass_on(response.headers(), &mut metadata);
    *refused.metadata_mut() = MetadataMap::from_headers(metadata);
    refused
}

fn add_details(metadata: &mut MetadataMap, mut details: Map<String, Value>) {
    if details.is_empty() {
        return;
    }
    for items in details.values_mut().filter_map(Value::as_array_mut) {
        items.truncate(DETAIL_ITEMS_MAX);
    }
    let text = Value::Object(details).to_string();
    if text.len() <= DETAILS_LEN_MAX {
        metadata.insert_bin(DETAILS, MetadataValue::from_bytes(text.as_bytes()));
    }
}

/// Returns the status of an error that occurs before there is a counterpart.
pub(crate) fn of_error(error: &S3Error) -> Status {
    named(
        cairn_s3::error::status(error),
        error.code().as_str(),
        error.message(),
    )
}

pub(crate) fn invalid(message: &str) -> Status {
    named(StatusCode::BAD_REQUEST, "InvalidArgument", message)
}

/// Returns the status that gRPC prescribes for a message above the limit.
pub(crate) fn too_long(message: &str) -> Status {
    let refused = named(StatusCode::PAYLOAD_TOO_LARGE, "EntityTooLarge", message);
    Status::with_metadata(
        Code::ResourceExhausted,
        refused.message(),
        refused.metadata().clone(),
    )
}

/// Returns the status for a service or a method that does not exist.
pub(crate) fn unknown(name: &str) -> Status {
    let message = format!("There is no service or method {name}.");
    named(StatusCode::NOT_IMPLEMENTED, "NotImplemented", &message)
}

/// Takes a place among the streams that need no token.
pub(crate) fn anonymous_place(places: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Status> {
    let message = "The gateway has too many streams without a token.";
    let place = Arc::clone(places).try_acquire_owned();
    place.map_err(|_| named(StatusCode::SERVICE_UNAVAILABLE, "SlowDown", message))
}

/// Creates the status that stands for an HTTP status and the name of an error.
pub(crate) fn named(status: StatusCode, name: &str, message: &str) -> Status {
    let mut message = format!("{name}: {message}");
    message.truncate(message.floor_char_boundary(MESSAGE_LEN_MAX));
    let mut refused = Status::new(code(status, name), message);
    let metadata = refused.metadata_mut();
    metadata.insert(HTTP_STATUS, status.as_u16().into());
    if let Ok(name) = name.parse() {
        metadata.insert(ERROR_CODE, name);
    }
    refused
}

fn code(status: StatusCode, name: &str) -> Code {
    match name {
        "RequestTimeout" => Code::DeadlineExceeded,
        "DataLost" => Code::DataLoss,
        "JobExists" => Code::AlreadyExists,
        "ConditionalRequestConflict" | "OperationAborted" => Code::Aborted,
        "TooManyJobs" | "QuotaExceeded" => Code::ResourceExhausted,
        _ => code_of_status(status),
    }
}

fn code_of_status(status: StatusCode) -> Code {
    match status.as_u16() {
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::NotFound,
        405 | 409 | 412 => Code::FailedPrecondition,
        416 => Code::OutOfRange,
        429 | 507 => Code::ResourceExhausted,
        400..=499 => Code::InvalidArgument,
        501 => Code::Unimplemented,
        502..=504 => Code::Unavailable,
        _ => Code::Internal,
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::Full;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_long_refusal_fits_into_the_metadata_that_clients_accept() {
        let details = json!({ "missing": vec!["0".repeat(64); 10_000] });
        let error = json!({ "error": { "code": "MissingChunks", "message": "é".repeat(9_000), "details": details } });
        let body = Body::new(Full::new(bytes::Bytes::from(error.to_string())));
        let response = Response::builder()
            .status(409)
            .header("x-amz-request-id", "7");
        let refused = of_response(response.body(body).unwrap()).await;
        assert_eq!(refused.code(), Code::FailedPrecondition);
        let details = refused
            .metadata()
            .get_bin(DETAILS)
            .unwrap()
            .to_bytes()
            .unwrap();
        let details: Value = serde_json::from_slice(&details).unwrap();
        assert_eq!(
            details["missing"].as_array().unwrap().len(),
            DETAIL_ITEMS_MAX
        );
        let sent = refused.into_http::<Body>();
        assert_eq!(sent.headers()["x-amz-request-id"], "7");
        let lengths = sent
            .headers()
            .iter()
            .map(|(name, value)| name.as_str().len() + value.len() + 32);
        assert!(lengths.sum::<usize>() < 8 << 10);
    }

    #[test]
    fn clients_retry_only_what_can_pass() {
        let of = |status, name| code(StatusCode::from_u16(status).unwrap(), name);
        assert_eq!(of(422, "DataLost"), Code::DataLoss);
        assert_eq!(of(503, "SlowDown"), Code::Unavailable);
        assert_eq!(of(429, "SlowDown"), Code::ResourceExhausted);
        assert_eq!(of(409, "ConditionalRequestConflict"), Code::Aborted);
        assert_eq!(of(409, "NotNow"), Code::FailedPrecondition);
        assert_eq!(of(413, "EntityTooLarge"), Code::InvalidArgument);
        assert_eq!(of(500, "InternalError"), Code::Internal);
    }
}
