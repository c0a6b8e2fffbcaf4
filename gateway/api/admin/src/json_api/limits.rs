//! `/v1/limits/{account}`

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::accounts::{NewRateLimit, RateLimit, RateLimits};
use cairn_identity::rates::{self, LimitError};
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show, set))]
pub(super) struct Description;

impl From<LimitError> for ApiError {
    fn from(error: LimitError) -> Self {
        match error {
            LimitError::Invalid(reason) => Self::invalid(reason),
            LimitError::NoSuchAccount => {
                let message = "there is no account with this id";
                Self::new(StatusCode::NOT_FOUND, "NoSuchAccount", message)
            }
            LimitError::NoSuchAccessKey => {
                let message = "the account has no such access key";
                Self::new(StatusCode::NOT_FOUND, "NoSuchAccessKey", message)
            }
            LimitError::Other(error) => error.into(),
        }
    }
}

fn message((access_key, limit): (String, rates::RateLimit)) -> RateLimit {
    RateLimit {
        access_key: (!access_key.is_empty()).then_some(access_key),
        requests_per_second: limit.requests_per_second,
        bytes_per_second: limit.bytes_per_second,
    }
}

/// Shows the rate limits of an account and its access keys
#[utoipa::path(
    get, path = "/v1/limits/{account}", operation_id = "rateLimits", tag = "accounts",
    responses((status = 200, body = RateLimits))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let limits = gateway.service.identities.rate_limits(&account).await?;
    let limits = limits.into_iter().map(message).collect();
    reply(StatusCode::OK, &RateLimits { limits })
}

/// Sets a rate limit, or removes it if there is no number
#[utoipa::path(
    put, path = "/v1/limits/{account}", operation_id = "setRateLimit", tag = "accounts",
    request_body(content = NewRateLimit, example = json!({"requests_per_second": 1000})),
    responses((status = 200, body = RateLimit))
)]
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let limit: NewRateLimit = json::read(&document, "a limit").map_err(ApiError::invalid)?;
    let access_key = limit.access_key.as_deref().filter(|key| !key.is_empty());
    let rate = rates::RateLimit {
        requests_per_second: limit.requests_per_second,
        bytes_per_second: limit.bytes_per_second,
    };
    let service = &gateway.service;
    service
        .identities
        .set_rate_limit(&account, access_key, rate)
        .await?;
    let set = (access_key.unwrap_or_default().to_owned(), rate);
    reply(StatusCode::OK, &message(set))
}
