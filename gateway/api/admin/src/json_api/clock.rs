//! `/v1/clock`

use cairn_api::cluster::Clock;
use cairn_api::routes;

use super::call::Call;
use crate::api_error::ApiResult;

pub(super) async fn show(call: Call<routes::Clock>) -> ApiResult<Clock> {
    Ok(call.service.cluster().cluster_clock().await?)
}

pub(super) async fn accept(call: Call<routes::AcceptClock>) -> ApiResult<Clock> {
    call.require_no_body()?;
    Ok(call.service.cluster().accept_clock().await?)
}
