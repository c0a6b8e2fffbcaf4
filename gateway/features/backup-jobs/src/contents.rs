//! Opens the contents of one backup for reading. This needs no claim, and the target may belong to any history.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::archived::ArchivedStore;
use cairn_objects::Timestamp;

use crate::{BackupError, Backups, TargetAccess, tuning};

/// A backup that is open for reading.
#[derive(Clone, Debug)]
pub struct BackupContents {
    /// The ID of the backup.
    pub id: String,
    /// When its rows were taken.
    pub time: Timestamp,
    /// Whether the target has a record of damage to it.
    pub is_damaged: bool,
    /// Its rows and chunks.
    pub store: Arc<dyn ArchivedStore>,
}

impl Backups {
    /// Opens the backup that an ID, a number or a time selects, or else the newest backup.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[boxed]
    pub async fn contents(
        &self,
        access: &TargetAccess,
        backup: Option<&str>,
    ) -> Result<BackupContents, BackupError> {
        let archiver = self.archiver()?;
        tokio::select! {
            opened = archiver.contents(&self.service, access, backup) => opened,
            () = self.service.clock.sleep(tuning::OPEN_WITHIN) => {
                Err(BackupError::Passing(format!("{} does not respond", access.name)))
            }
        }
    }
}
