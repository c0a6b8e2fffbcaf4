//! `/v1/clock`

use cairn_api::cluster::Clock;
use cairn_api::routes;
use cairn_service::cluster::ClockInfo;

use super::call::Call;
use crate::api_error::ApiResult;

pub(super) async fn show(call: Call<routes::Clock>) -> ApiResult<Clock> {
    Ok(render(call.service.cluster().cluster_clock().await?))
}

pub(super) async fn accept(call: Call<routes::AcceptClock>) -> ApiResult<Clock> {
    call.require_no_body()?;
    Ok(render(call.service.cluster().accept_clock().await?))
}

fn render(clock: ClockInfo) -> Clock {
    Clock {
        time: clock.time.to_iso8601(),
        suspended: clock.is_suspended,
        refuses_writes: clock.refuses_writes,
        notice: clock.notice,
    }
}
