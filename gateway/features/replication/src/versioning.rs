//! Makes sure that a destination keeps versions before anything is written there.
//!
//! While versioning is suspended, an upload or a deletion replaces the version `null`, which can belong to somebody else.

use std::time::Duration;

use cairn_model::planted::{Bug, planted};
use cairn_s3::client::writes::element;
use cairn_service::replication::route::FINGERPRINT_HEADER;
use tokio::sync::Mutex;

use crate::fault::CopyFault;
use crate::remote::RemoteBucket;
use crate::tuning;

/// One request for the versioning. The times are monotonic.
#[derive(Debug)]
struct Check {
    sent_at: Duration,
    answered_at: Duration,
    outcome: Result<Option<String>, CopyFault>,
}

/// The last check of a destination, which the tasks of all keys share.
#[derive(Debug, Default)]
pub(crate) struct VersioningGuard {
    last: Mutex<Option<Check>>,
}

impl VersioningGuard {
    /// Checks that versioning is enabled, by a recent request that was not sent before `since`. Returns the fingerprint
    /// by which the destination is recognised in routes.
    pub(crate) async fn require(
        &self,
        remote: &RemoteBucket<'_>,
        since: Duration,
    ) -> Result<Option<String>, CopyFault> {
        let clock = &remote.permit.clock;
        let mut last = self.last.lock().await;
        let now = clock.monotonic();
        if let Some(check) = last.as_ref()
            && check.sent_at >= since
            && now.saturating_sub(check.answered_at) < tuning::HEALTH_KNOWN
        {
            return check.outcome.clone();
        }
        let outcome = match read(remote).await {
            Ok(state) if state.is_enabled || planted(Bug::ReplicaWithoutVersion) => {
                Ok(state.fingerprint)
            }
            Ok(_) => Err(CopyFault::not_versioned(
                "Versioning is not enabled in the destination.",
            )),
            Err(mut fault) => {
                fault.message.push_str(" (GetBucketVersioning)");
                Err(fault)
            }
        };
        *last = Some(Check {
            sent_at: now,
            answered_at: clock.monotonic(),
            outcome: outcome.clone(),
        });
        outcome
    }
}

/// A destination's response to `GetBucketVersioning`.
#[derive(Debug)]
pub(crate) struct VersioningState {
    pub(crate) is_enabled: bool,
    /// Only a bucket of Cairn that has rules of its own shows a fingerprint.
    pub(crate) fingerprint: Option<String>,
}

/// Asks a destination whether its versioning is enabled.
pub(crate) async fn read(remote: &RemoteBucket<'_>) -> Result<VersioningState, CopyFault> {
    let answer = remote.setting("versioning").await?;
    Ok(VersioningState {
        is_enabled: element(&answer.body, "Status").as_deref() == Some("Enabled"),
        fingerprint: answer.header(FINGERPRINT_HEADER).map(str::to_owned),
    })
}
