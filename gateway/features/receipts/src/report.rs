//! The state of logs, as the JSON API shows it.

use cairn_api::receipts::{LogReport, LogState, ReceiptLogs};
use cairn_boxed::boxed;
use cairn_service::Service;

use crate::row::{LogPhase, LogRecord, LogRow, StoredRow};
use crate::{ReceiptError, Receipts, Subject};

async fn of_log(
    service: &Service,
    row: &LogRow,
    log: &LogRecord,
) -> Result<LogReport, ReceiptError> {
    Ok(LogReport {
        key: row.signer(service, log).await?.verifier().to_string(),
        to: log.to.clone(),
        prefix: row.prefix(log),
        entries: log.size,
    })
}

pub(crate) async fn of(service: &Service, row: &LogRow) -> Result<ReceiptLogs, ReceiptError> {
    let mut earlier = Vec::new();
    for log in &row.earlier {
        earlier.push(of_log(service, row, log).await?);
    }
    Ok(ReceiptLogs {
        bucket: row.name.clone(),
        state: match row.phase {
            LogPhase::Writing => LogState::Enabled,
            LogPhase::Closing | LogPhase::Sealed => LogState::Closing,
            LogPhase::Closed => LogState::Closed,
            LogPhase::Restored { .. } => LogState::Restored,
        },
        every_seconds: row.every_seconds,
        keep_days: row.keep_days,
        position: row.position.clone(),
        erasing: row.erasures.len(),
        log: of_log(service, row, &row.log).await?,
        problems: row
            .problem
            .iter()
            .chain(&row.removal_problem)
            .cloned()
            .collect(),
        earlier,
    })
}

impl Receipts {
    /// Describes the logs of a bucket or of the cluster.
    ///
    /// # Errors
    /// There are none, or the metadata cannot be read.
    #[boxed]
    pub async fn report(&self, subject: &Subject) -> Result<ReceiptLogs, ReceiptError> {
        let stored = StoredRow::of(&self.service, subject.log_subject()).await?;
        of(&self.service, stored.row()).await
    }

    /// Describes all logs.
    ///
    /// # Errors
    /// The metadata cannot be read.
    #[boxed]
    pub async fn report_all(&self) -> Result<Vec<ReceiptLogs>, ReceiptError> {
        let mut reports = Vec::new();
        for stored in StoredRow::all(&self.service).await? {
            reports.push(of(&self.service, stored.row()).await?);
        }
        Ok(reports)
    }
}
