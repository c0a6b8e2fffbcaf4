//! `/v1/restore/release`: what a store that was restored from a complete backup holds back, and its release.

use cairn_api::backups::RestoreRelease;
use cairn_api::routes;
use cairn_api::states::JobState;

use super::call::Call;
use crate::api_error::ApiResult;
use crate::state::AdminState;

pub(super) async fn show(call: Call<routes::GetRestoreRelease>) -> ApiResult<RestoreRelease> {
    answer(&call).await
}

pub(super) async fn release(call: Call<routes::ReleaseRestore>) -> ApiResult<RestoreRelease> {
    call.require_no_body()?;
    if call.service.path.views.is_unreleased().await? {
        // The restore has read the backup with a key that the operator has supplied.
        call.backups.record_key_copy().await?;
        call.service.cluster().release_restore().await?;
    }
    answer(&call).await
}

async fn answer(gateway: &AdminState) -> ApiResult<RestoreRelease> {
    let clock = gateway.service.cluster().cluster_clock().await?;
    let mut held = RestoreRelease {
        unreleased: gateway.service.path.views.is_unreleased().await?,
        time: clock.time,
        ..RestoreRelease::default()
    };
    if held.unreleased {
        let jobs = gateway.jobs.list_all().await?.into_iter();
        let waiting = jobs.filter(|job| job.status == JobState::Waiting && job.kind != "system");
        held.jobs = waiting.map(|job| job.name).collect();
        let peers = gateway.exchange.report().await?.peers.into_iter();
        held.sites = peers.map(|peer| peer.site.name).collect();
        let targets = gateway.replicator.targets().await?.into_iter();
        let named = targets.map(|target| format!("{} ({})", target.name, target.url));
        held.replication_targets = named.collect();
        held.notification_targets = gateway.notifications.arns();
        held.backup_targets = gateway.backups.scheduled_targets().await?;
    }
    Ok(held)
}
