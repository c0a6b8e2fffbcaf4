//! Refuses sites whose stores are below [`LEVEL_FLOOR`].
//!
//! The requests of 0.5.0 do not differ from those of older releases, so only its batches tell the level of such a site. The
//! line to a refused site therefore keeps asking [one question](question), and the site may still offer connections. Later
//! releases state their level in each request, so two upgraded sites do not refuse each other for what they remember.

use cairn_model::RowVersion;
use cairn_model::format_version::{FLOOR_RELEASE, LEVEL_FLOOR};
use cairn_wire::metadata::{GetDelta, SharedAnnotation, SharedMember};
use cairn_wire::sites::Batch;

use crate::error::ExchangeFault;
use crate::line_state::LineState;
use crate::{Exchange, SiteError};

/// Refuses a site that has reported a level below the floor. A level of 0 is unknown: a site that is still joining sends no
/// batches. It gets deltas, but their heads keep an older store from merging them.
pub(crate) fn require(site: &str, level: u32) -> Result<(), ExchangeFault> {
    if (1..LEVEL_FLOOR).contains(&level) {
        return Err(ExchangeFault::BelowFloor(site.to_owned()));
    }
    Ok(())
}

/// Returns the level of the sender of a batch. Senders below level 16 name none, and count as level 1.
pub(crate) fn level_of(batch: &Batch) -> u32 {
    let head = batch.deltas.last().and_then(|delta| delta.head.as_ref());
    head.map_or(0, |head| head.sender_level.max(1))
}

/// Returns a request of `member` that every release answers at once, with a batch without rows.
pub(crate) fn question(member: u32) -> GetDelta {
    let unknown_version = SharedAnnotation {
        bucket: "none".to_owned(),
        bucket_owner: "none".to_owned(),
        key: "none".into(),
        version: vec![1; RowVersion::LEN].into(),
        ..SharedAnnotation::default()
    };
    GetDelta {
        member,
        is_joining: true,
        annotations: Some(Box::new(unknown_version)),
        ..GetDelta::default()
    }
}

/// Returns the refusal of a join in which the store of `site` is below the floor.
pub(crate) fn of_join(site: &str) -> SiteError {
    SiteError::Conflict(format!(
        "the site {site} is below feature level {LEVEL_FLOOR} (release {FLOOR_RELEASE}). Stop all its processes, upgrade it, and repeat the join"
    ))
}

impl Exchange {
    /// Like [`require`], with the level that the line to a peer has stored.
    pub(crate) async fn require_floor(&self, peer: &SharedMember) -> Result<(), ExchangeFault> {
        let line = LineState::read(&self.service, peer.member).await?;
        require(&peer.name, line.level)
    }
}
