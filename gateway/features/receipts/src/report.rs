//! The state of logs, as the JSON API shows it.

use cairn_boxed::boxed;
use cairn_service::Service;
use serde::{Deserialize, Serialize};

use crate::row::{LogPhase, LogRecord, LogRow, StoredRow};
use crate::{ReceiptError, Receipts, Subject};

/// What happens to the current log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It gets the changes.
    Enabled,
    /// It gets its last entries.
    Closing,
    /// It has ended.
    Closed,
    /// It has ended with a restore, and the next one has not begun yet.
    Restored,
}

/// The logs of a bucket, or of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The name of the bucket, or `_cluster`.
    pub bucket: String,
    /// What happens to the current log.
    pub state: State,
    /// The time between two checkpoints.
    pub every_seconds: u64,
    /// The age at which entries expire, or 0.
    pub keep_days: u64,
    /// The current log has all changes up to this position.
    pub position: String,
    /// The number of keys whose entries are being erased.
    pub erasing: usize,
    /// What does not work.
    pub problems: Vec<String>,
    /// The current log.
    pub log: LogReport,
    /// The logs before it, the newest first.
    pub earlier: Vec<LogReport>,
}

/// One log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReport {
    /// The public key, whose first part is the origin.
    pub key: String,
    /// The bucket with the files.
    pub to: String,
    /// What their keys begin with.
    pub prefix: String,
    /// The number of entries.
    pub entries: u64,
}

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

pub(crate) async fn of(service: &Service, row: &LogRow) -> Result<Report, ReceiptError> {
    let mut earlier = Vec::new();
    for log in &row.earlier {
        earlier.push(of_log(service, row, log).await?);
    }
    Ok(Report {
        bucket: row.name.clone(),
        state: match row.phase {
            LogPhase::Writing => State::Enabled,
            LogPhase::Closing | LogPhase::Sealed => State::Closing,
            LogPhase::Closed => State::Closed,
            LogPhase::Restored { .. } => State::Restored,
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
    pub async fn report(&self, subject: &Subject) -> Result<Report, ReceiptError> {
        let stored = StoredRow::of(&self.service, subject.log_subject()).await?;
        of(&self.service, stored.row()).await
    }

    /// Describes all logs.
    ///
    /// # Errors
    /// The metadata cannot be read.
    #[boxed]
    pub async fn report_all(&self) -> Result<Vec<Report>, ReceiptError> {
        let mut reports = Vec::new();
        for stored in StoredRow::all(&self.service).await? {
            reports.push(of(&self.service, stored.row()).await?);
        }
        Ok(reports)
    }
}
