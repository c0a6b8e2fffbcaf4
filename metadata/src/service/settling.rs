//! Gives each point in time one answer.
//!
//! State-machine time never goes back. So once an applied entry is later than a time, no write can still get that time.
//! Before that, a read as of the time could miss a write that a second read sees.

use std::time::Duration;

use cairn_model::limits::AS_OF_WAIT_MS_MAX;
use cairn_rpc::MetadataError;
use cairn_state::query::{self, QueryError};
use cairn_store::View;
use cairn_wire::Codec as _;
use cairn_wire::commands::TimeNeed;
use cairn_wire::metadata::ExpireLeases;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::query::Query as Asked;

use super::{Metadata, propose_error, query_error};
use crate::dating::StampDecision;

/// Returns the time at which a query reads the past.
pub(super) fn time_of(asked: &Asked) -> Option<u64> {
    match asked {
        Asked::FindVersion(find) => match find.which {
            Some(Which::AsOfMs(time_ms)) => Some(time_ms),
            _ => None,
        },
        Asked::ListObjects(list) => list.as_of_ms,
        Asked::FindObjects(find) => find.as_of_ms,
        _ => None,
    }
}

fn is_settled(view: &dyn View, time_ms: u64) -> Result<bool, MetadataError> {
    let store_ms = query::time_ms(view).map_err(|error| query_error(QueryError::Store(error)))?;
    Ok(store_ms > time_ms)
}

impl Metadata {
    /// Returns `view` if an entry in it is later than `time_ms`. Otherwise the leader commits such an entry.
    pub(super) async fn settled_view(
        &self,
        view: Box<dyn View>,
        time_ms: u64,
    ) -> Result<Box<dyn View>, MetadataError> {
        if is_settled(view.as_ref(), time_ms)? {
            return Ok(view);
        }
        drop(view);
        if !self.host.is_leader() {
            return Err(self.not_leader());
        }
        let wait_ms = time_ms
            .saturating_add(1)
            .saturating_sub(self.own_stamp().await?);
        if (1..=AS_OF_WAIT_MS_MAX).contains(&wait_ms) {
            self.clock.sleep(Duration::from_millis(wait_ms)).await;
        }
        if wait_ms <= AS_OF_WAIT_MS_MAX {
            self.pass_time(time_ms).await?;
        }
        let view = self.view_for(None).await?;
        if is_settled(view.as_ref(), time_ms)? {
            return Ok(view);
        }
        let why = "the time of the store has not reached the requested time; `cairn status` shows faults of its clock";
        Err(MetadataError::Unavailable(why.into()))
    }

    /// The stamp of background work. Neither a client's time nor a doubtful clock may move the time of the store.
    async fn own_stamp(&self) -> Result<u64, MetadataError> {
        Ok(match self.stamp(TimeNeed::Background).await? {
            StampDecision::Propose(stamp_ms) => stamp_ms,
            StampDecision::Refuse(_) | StampDecision::Done => 0,
        })
    }

    /// Commits an entry that carries the present time, and only ends the leases that are due.
    async fn pass_time(&self, time_ms: u64) -> Result<(), MetadataError> {
        // One entry serves all readers that wait.
        let _alone = self.settling.lock().await;
        if !is_settled(self.host.stale_view().as_ref(), time_ms)? {
            let command = Command::ExpireLeases(ExpireLeases {});
            let entry = self.entry(self.own_stamp().await?, 0, 0, command);
            let proposed = self.host.propose(entry.to_bytes()).await;
            // A query can be repeated, whatever has become of the entry.
            proposed.map_err(|error| match propose_error(error) {
                MetadataError::Unknown => MetadataError::Unavailable("no quorum".into()),
                error => error,
            })?;
        }
        Ok(())
    }
}
