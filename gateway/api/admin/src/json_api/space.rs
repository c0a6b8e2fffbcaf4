//! `/v1/space`: what holds the space of the disks.

use cairn_api::routes;
use cairn_api::space::SpaceReport;

use super::call::Call;
use crate::api_error::ApiResult;
use crate::space::report;

pub(super) async fn show(call: Call<routes::Space>) -> ApiResult<SpaceReport> {
    let contents = call.content_survey.contents(&call.service).await?;
    let cluster = call.service.cluster().cluster_info().await?;
    Ok(report(&cluster, &contents, |_| true))
}
