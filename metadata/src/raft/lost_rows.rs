//! Tells whether a single voter has failed because of a table that nothing can repair.
//!
//! Such a voter cannot skip the entry that needs a lost row. The entry may have been acknowledged before a crash, and may
//! revoke an access right.

use cairn_boxed::boxed;
use cairn_world::ErrorMessage;

use super::errors::OpenError;
use super::healing::Healer;
use super::host::RaftHost;
use super::salvage::{Damage, Remedy};
use super::settings::RaftSettings;
use super::stores::Stores;

/// The error of a start that could not apply the committed entries.
pub(super) async fn explain(
    error: &(dyn std::fmt::Display + Sync),
    stores: &Stores,
    healer: &Healer,
    settings: &RaftSettings,
) -> OpenError {
    match find(stores, healer, settings.node_id).await {
        Some(damage) => OpenError::Damaged(Box::new(damage)),
        // openraft keeps only the text of an error.
        None => OpenError::Io(ErrorMessage::parse(error.to_string())),
    }
}

async fn find(stores: &Stores, healer: &Healer, node_id: u64) -> Option<Damage> {
    // After a failed query, the repair may not have run yet.
    if stores.is_doubted() && !stores.lacks_snapshot() {
        healer.heal().await;
    }
    let is_alone = stores.applied_state().1.voter_ids().eq([node_id]);
    let damage = healer
        .damage()
        .filter(|_| is_alone && stores.lacks_snapshot())?;
    Some(Damage {
        cause: format!(
            "{damage}. A restart helps only if another directory has an intact checkpoint"
        ),
        remedy: Remedy::Backup,
        loss: None,
    })
}

impl RaftHost {
    /// Why rows of the only voter are lost for good, if they are. This may verify all tables, so it suits a process that
    /// is about to end with an error.
    #[boxed]
    pub async fn lost_rows(&self) -> Option<Damage> {
        let inner = self.inner.as_ref();
        find(&inner.stores, &inner.healer, inner.settings.node_id).await
    }
}
