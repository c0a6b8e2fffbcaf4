//! A complete backup as the source of an export.

use std::sync::Arc;

use cairn_archive::{Archive, BackupInfo, Connection, ErrorKind, RowView};
use cairn_backup::BackupReader;
use cairn_host::Fatal;
use tokio::runtime::Handle;

use super::report::Report;

/// A backup in a directory or a bucket.
#[derive(Debug)]
pub struct CompleteBackup {
    /// The target and its keys.
    pub connection: Connection,
    /// The ID, the number or the time of the backup, unless it is the newest backup.
    pub id: Option<String>,
}

pub(crate) struct OpenBackup {
    pub(crate) info: BackupInfo,
    pub(crate) reader: Arc<BackupReader>,
    pub(crate) rows: Arc<RowView>,
}

impl CompleteBackup {
    pub(crate) fn open(&self) -> Result<OpenBackup, Fatal> {
        Handle::current().block_on(async {
            let fatal = |error| Fatal::new("export", error);
            let archive = Archive::open(&self.connection).await.map_err(fatal)?;
            let backup = archive.backup(self.id.as_deref()).await.map_err(fatal)?;
            let reader = BackupReader::open(&backup).await;
            let reader = reader.map_err(|error| Fatal::new("export", error.message()))?;
            Ok(OpenBackup {
                info: backup.info().clone(),
                rows: Arc::new(reader.rows()),
                reader: Arc::new(reader),
            })
        })
    }
}

impl OpenBackup {
    /// Reports the rows that the export has needed and could not read.
    pub(crate) fn report_unread(&self, report: &Report<'_>) -> Result<(), Fatal> {
        for error in self.rows.errors() {
            if error.kind() != ErrorKind::Damaged {
                return Err(Fatal::new("export", error));
            }
            report.gap(&format!(
                "{error}. Objects may be missing without being listed"
            ));
        }
        Ok(())
    }
}
