//! `/v1/backups`: complete backups, their schedules and their targets.

use cairn_api::backups::{BackupStatus, KEY_NOT_COPIED};
use cairn_api::jobs::Job;
use cairn_api::routes;
use cairn_backup_jobs::BackupError;
use cairn_requests::trail;
use cairn_s3::Query;
use http::StatusCode;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

impl From<BackupError> for ApiError {
    fn from(error: BackupError) -> Self {
        let (status, code) = match error {
            BackupError::Store(error) => return error.into(),
            BackupError::Invalid(why) => return Self::invalid(why),
            BackupError::NoSuchTarget(_) => (StatusCode::NOT_FOUND, "NoSuchTarget"),
            BackupError::KeyNotCopied(_) => (StatusCode::CONFLICT, KEY_NOT_COPIED),
            BackupError::Absent(_)
            | BackupError::Refused(_)
            | BackupError::Full(_)
            | BackupError::Expired(_)
            | BackupError::Damaged(_) => (StatusCode::CONFLICT, "BackupRefused"),
            BackupError::Passing(_) | BackupError::Outdated => {
                (StatusCode::SERVICE_UNAVAILABLE, "TargetUnavailable")
            }
        };
        Self::new(status, code, error.to_string())
    }
}

/// Returns the target that a query names.
fn target(query: &Query) -> ApiResult<&str> {
    let name = query
        .get("target")
        .ok_or_else(|| ApiError::invalid("target: this parameter is required"))?;
    trail::target("backup-target", name);
    Ok(name)
}

pub(super) async fn show(call: Call<routes::Backups>) -> ApiResult<BackupStatus> {
    Ok(call.backups.status().await?)
}

pub(super) async fn create(call: Call<routes::CreateBackup>) -> ApiResult<Job> {
    let new = call.document("a backup")?;
    Ok(call.backups.create(&call.jobs, &call.origin, new).await?)
}

pub(super) async fn prune(call: Call<routes::PruneBackups>) -> ApiResult<Job> {
    let document = call.document("a request to prune")?;
    let backups = &call.backups;
    Ok(backups.prune(&call.jobs, &call.origin, document).await?)
}

pub(super) async fn put_schedule(call: Call<routes::PutBackupSchedule>) -> ApiResult<BackupStatus> {
    let document = call.document("a schedule")?;
    let backups = &call.backups;
    backups.put_schedule(&call.jobs, document).await?;
    Ok(call.backups.status().await?)
}

pub(super) async fn remove_schedule(
    call: Call<routes::DeleteBackupSchedule>,
) -> ApiResult<BackupStatus> {
    call.backups.delete_schedule(target(call.query())?).await?;
    Ok(call.backups.status().await?)
}

pub(super) async fn forget(call: Call<routes::ForgetBackupTarget>) -> ApiResult<BackupStatus> {
    call.backups.forget(target(call.query())?).await?;
    Ok(call.backups.status().await?)
}
