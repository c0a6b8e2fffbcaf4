//! `/v1/cors`: the CORS origins of buckets without rules.

use cairn_api::cluster::DefaultCors;
use cairn_api::routes;

use super::call::Call;
use crate::api_error::ApiResult;

pub(super) async fn show(call: Call<routes::DefaultCors>) -> ApiResult<DefaultCors> {
    let origins = call.service.cluster().cors_origins().await?;
    Ok(DefaultCors { origins })
}

pub(super) async fn set(call: Call<routes::SetDefaultCors>) -> ApiResult<DefaultCors> {
    let cors = call.document("CORS origins")?;
    call.service
        .cluster()
        .set_cors_origins(&cors.origins)
        .await?;
    Ok(cors)
}
