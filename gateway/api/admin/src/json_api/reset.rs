//! `/v1/dev/reset`

use std::sync::atomic::Ordering;

use cairn_api::route::NoContent;
use cairn_api::routes;
use http::StatusCode;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};
use crate::store_reset::ResetStep;

pub(super) async fn reset(call: Call<routes::ResetDevelopmentStore>) -> ApiResult<NoContent> {
    call.require_no_body()?;
    let Some(reset) = call.reset.as_ref() else {
        let message = "only `cairn dev server` can be reset, and this is an ordinary server";
        return Err(ApiError::new(
            StatusCode::FORBIDDEN,
            "NotADevelopmentServer",
            message,
        ));
    };
    if call.is_stopping.load(Ordering::Relaxed) && !reset.has_reached(ResetStep::Requested) {
        let message = "the server is stopping";
        return Err(ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "ServiceUnavailable",
            message,
        ));
    }
    reset.request().map_err(|why| {
        let message =
            format!("nothing was deleted, because the server could not start again: {why}");
        ApiError::new(StatusCode::CONFLICT, "CannotRestart", message)
    })?;
    reset.until(ResetStep::Disconnected).await;
    Ok(NoContent)
}
