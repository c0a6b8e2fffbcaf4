//! `/v1/replication/targets` and `/v1/replication/keys`: the stores to which this one replicates, and the access keys with
//! which other stores replicate to it.

use cairn_api::replication::{KeyMark, MarkedKeys, ReplicationTarget, ReplicationTargets};
use cairn_api::route::EmptyObject;
use cairn_api::routes;
use cairn_replication::TargetError;
use http::StatusCode;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};
use crate::state::AdminState;

/// The buckets that a refusal names.
const NAMED_MAX: usize = 10;

impl From<TargetError> for ApiError {
    fn from(error: TargetError) -> Self {
        match error {
            TargetError::Invalid(message) => Self::invalid(message),
            TargetError::NoSuchTarget => Self::new(
                StatusCode::NOT_FOUND,
                "NoSuchTarget",
                "there is no target with this name",
            ),
            TargetError::NoSuchKey => Self::new(
                StatusCode::NOT_FOUND,
                "NoSuchUser",
                "there is no such access key",
            ),
            TargetError::InUse(mut buckets) => {
                buckets.truncate(NAMED_MAX);
                let message = format!(
                    "replication rules name this target, in these buckets: {}",
                    buckets.join(", ")
                );
                Self::new(StatusCode::CONFLICT, "TargetInUse", message)
            }
            TargetError::Other(error) => error.into(),
        }
    }
}

pub(super) async fn list(
    call: Call<routes::ListReplicationTargets>,
) -> ApiResult<ReplicationTargets> {
    let targets = call.replicator.targets().await?;
    Ok(ReplicationTargets { targets })
}

pub(super) async fn put(call: Call<routes::PutReplicationTarget>) -> ApiResult<ReplicationTarget> {
    let mut new = call.document("a target")?;
    if new.accounts.is_empty() {
        new.accounts.push(call.origin.user.id.clone());
    }
    let name = call.route.name.clone();
    Ok(call.replicator.put_target(name, new).await?)
}

pub(super) async fn remove(call: Call<routes::RemoveReplicationTarget>) -> ApiResult<EmptyObject> {
    call.replicator.remove_target(&call.route.name).await?;
    Ok(EmptyObject {})
}

async fn marked_keys(gateway: &AdminState) -> ApiResult<MarkedKeys> {
    let keys = gateway.replicator.marked_keys().await?;
    Ok(MarkedKeys { keys })
}

pub(super) async fn keys(call: Call<routes::ListReplicatingKeys>) -> ApiResult<MarkedKeys> {
    marked_keys(&call).await
}

pub(super) async fn mark(call: Call<routes::MarkReplicatingKey>) -> ApiResult<MarkedKeys> {
    let document = if call.has_body() {
        call.document("a mark")?
    } else {
        KeyMark::default()
    };
    let from = document.from.unwrap_or_default();
    let access_key = &call.route.access_key;
    call.replicator.mark_key(access_key, Some(from)).await?;
    marked_keys(&call).await
}

pub(super) async fn unmark(call: Call<routes::UnmarkReplicatingKey>) -> ApiResult<MarkedKeys> {
    let access_key = &call.route.access_key;
    call.replicator.mark_key(access_key, None).await?;
    marked_keys(&call).await
}
