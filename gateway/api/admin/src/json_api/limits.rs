//! `/v1/limits/{account}`

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_identity::rates::{LimitError, RateLimit};
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;
use crate::typed;

/// The document that sets a limit. Without numbers it removes the limit.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct LimitDocument {
    /// The access key that is limited. Without it, the limit applies to the whole account.
    access_key: Option<String>,
    #[serde(default, deserialize_with = "typed::count")]
    requests_per_second: Option<u64>,
    #[serde(default, deserialize_with = "typed::size")]
    bytes_per_second: Option<u64>,
}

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

fn render((access_key, limit): (String, RateLimit)) -> Value {
    json!({
        "access_key": Some(access_key).filter(|key| !key.is_empty()),
        "requests_per_second": limit.requests_per_second,
        "bytes_per_second": limit.bytes_per_second,
    })
}

/// `GET /v1/limits/{account}`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let limits = gateway.service.identities.rate_limits(&account).await?;
    let limits: Vec<Value> = limits.into_iter().map(render).collect();
    Ok(json::answer(StatusCode::OK, &json!({ "limits": limits })))
}

/// `PUT /v1/limits/{account}`
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let limit: LimitDocument = json::read(&document, "a limit").map_err(ApiError::invalid)?;
    let access_key = limit.access_key.as_deref().filter(|key| !key.is_empty());
    let rate = RateLimit {
        requests_per_second: limit.requests_per_second,
        bytes_per_second: limit.bytes_per_second,
    };
    let service = &gateway.service;
    service
        .identities
        .set_rate_limit(&account, access_key, rate)
        .await?;
    let set = (access_key.unwrap_or_default().to_owned(), rate);
    Ok(json::answer(StatusCode::OK, &render(set)))
}
