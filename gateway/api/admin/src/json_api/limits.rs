//! `/v1/limits/{account}`

use cairn_api::accounts::{RateLimit, RateLimits};
use cairn_api::routes;
use cairn_identity::rates::{self, LimitError};
use http::StatusCode;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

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

pub(super) async fn show(call: Call<routes::RateLimits>) -> ApiResult<RateLimits> {
    let account = &call.route.account;
    let limits = call.service.identities.rate_limits(account).await?;
    let limits = limits.into_iter().map(message).collect();
    Ok(RateLimits { limits })
}

pub(super) async fn set(call: Call<routes::SetRateLimit>) -> ApiResult<RateLimit> {
    let limit = call.document("a limit")?;
    let access_key = limit.access_key.as_deref().filter(|key| !key.is_empty());
    let rate = rates::RateLimit {
        requests_per_second: limit.requests_per_second,
        bytes_per_second: limit.bytes_per_second,
    };
    let service = &call.service;
    service
        .identities
        .set_rate_limit(&call.route.account, access_key, rate)
        .await?;
    let set = (access_key.unwrap_or_default().to_owned(), rate);
    Ok(message(set))
}
