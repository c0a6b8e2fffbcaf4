//! The requests that begin, change and end a log.

use cairn_api::receipts::{EraseEntries, LogSettings, ReceiptLogs};
use cairn_boxed::boxed;
use cairn_model::limits::{
    RECEIPT_BUCKETS_MAX, RECEIPT_BUCKETS_OF_ACCOUNT_MAX, RECEIPT_ERASURES_MAX,
    RECEIPT_EVERY_SECS_MAX, RECEIPT_KEEP_DAYS_MAX,
};
use cairn_objects::ObjectKey;
use cairn_tlog::audit::CLUSTER;
use cairn_wire::metadata as wire;

use crate::error::invalid;
use crate::row::{HeadSource, LogPhase, LogRecord, LogRow, LogSubject, StoredRow};
use crate::{ReceiptError, Receipts, Subject, erasure, report, tuning};

fn apply(settings: &LogSettings, row: &mut LogRow) -> Result<(), ReceiptError> {
    row.every_seconds = settings.every_seconds.unwrap_or(row.every_seconds);
    row.keep_days = settings.keep_days.unwrap_or(row.keep_days);
    if !(1..=RECEIPT_EVERY_SECS_MAX).contains(&row.every_seconds) {
        return invalid(format!(
            "the time between checkpoints is 1 to {RECEIPT_EVERY_SECS_MAX} seconds"
        ));
    }
    if row.keep_days > RECEIPT_KEEP_DAYS_MAX {
        return invalid(format!(
            "entries expire after at most {RECEIPT_KEEP_DAYS_MAX} days, or never"
        ));
    }
    Ok(())
}

/// Checks that a new log may be written to a bucket. The files of a log must not become entries, which would never end.
fn check_target(
    new: &LogRow,
    target: &wire::Bucket,
    all: &[StoredRow],
) -> Result<(), ReceiptError> {
    if target.owner != new.owner {
        return invalid("the target bucket must belong to the same account");
    }
    let mut open: Vec<&LogRow> = all.iter().map(StoredRow::row).collect();
    open.retain(|other| other.phase != LogPhase::Closed);
    let target = LogSubject::Bucket(target.id);
    if target == new.subject || open.iter().any(|other| other.subject == target) {
        return invalid("the target bucket cannot have receipts itself");
    }
    if open.iter().any(|other| other.log.to == new.name) {
        return invalid("the bucket stores a log, so it cannot have receipts itself");
    }
    Ok(())
}

/// Checks that the account and the cluster have room for a row.
fn check_room(new: &LogRow, all: &[StoredRow]) -> Result<(), ReceiptError> {
    let mut others: Vec<&LogRow> = all.iter().map(StoredRow::row).collect();
    others.retain(|other| other.subject != new.subject);
    let of_account = others.iter().filter(|other| other.owner == new.owner);
    if of_account.count() >= RECEIPT_BUCKETS_OF_ACCOUNT_MAX || others.len() >= RECEIPT_BUCKETS_MAX {
        return invalid(format!(
            "at most {RECEIPT_BUCKETS_OF_ACCOUNT_MAX} buckets of an account and {RECEIPT_BUCKETS_MAX} of a cluster have receipts"
        ));
    }
    Ok(())
}

impl Receipts {
    /// Begins a log with the next change, or changes the settings of the current one.
    ///
    /// # Errors
    /// Invalid settings, a target that cannot store the log, and a log that is just ending.
    #[boxed]
    pub async fn enable(
        &self,
        subject: &Subject,
        target: &wire::Bucket,
        enable: &LogSettings,
    ) -> Result<ReceiptLogs, ReceiptError> {
        let service = self.service.as_ref();
        for _ in 0..tuning::ATTEMPTS {
            let all = StoredRow::all(service).await?;
            let known = all
                .iter()
                .find(|one| one.row().subject == subject.log_subject());
            let mut row = match known.map(StoredRow::row) {
                Some(row) if row.phase != LogPhase::Closed => with_same_target(row, target)?,
                closed => {
                    let row = self.begin(subject, target, closed).await?;
                    check_target(&row, target, &all)?;
                    check_room(&row, &all)?;
                    row
                }
            };
            apply(enable, &mut row)?;
            let new = || StoredRow::absent(row.subject);
            let mut stored = known.cloned().unwrap_or_else(new);
            if stored.store(service, row).await? {
                return report::of(service, stored.row()).await;
            }
        }
        Err(ReceiptError::contended())
    }

    /// Returns the row with a log that begins now.
    async fn begin(
        &self,
        subject: &Subject,
        target: &wire::Bucket,
        closed: Option<&LogRow>,
    ) -> Result<LogRow, ReceiptError> {
        let service = self.service.as_ref();
        let cluster = service.cluster().read_cluster().await?;
        let generation = u16::try_from(cluster.generation).unwrap_or(u16::MAX);
        let log = LogRecord::new(service, generation, &target.name).await?;
        let position = hex::encode(service.end_of_changes().await?);
        if let Some(closed) = closed {
            let mut row = LogRow {
                position,
                ..closed.clone()
            };
            let source = if closed.generation == generation {
                HeadSource::Store
            } else {
                HeadSource::Backup
            };
            row.begin(log, generation, closed.head(source));
            return Ok(row);
        }
        let (name, owner) = match subject {
            Subject::Bucket(access) => (access.bucket().name.as_str(), &access.bucket().owner),
            Subject::Cluster(operator) => (CLUSTER, operator),
        };
        Ok(LogRow {
            subject: subject.log_subject(),
            name: name.to_owned(),
            owner: owner.clone(),
            cluster: hex::encode(cluster.cluster.get(..8).unwrap_or_default()),
            every_seconds: tuning::EVERY_SECS,
            generation,
            position,
            log,
            ..LogRow::default()
        })
    }

    /// Ends a log after the changes so far. Its files and receipts stay.
    ///
    /// # Errors
    /// There is no log.
    #[boxed]
    pub async fn disable(&self, subject: &Subject) -> Result<ReceiptLogs, ReceiptError> {
        let end = |row: &mut LogRow| {
            row.phase = match row.phase {
                LogPhase::Writing => LogPhase::Closing,
                LogPhase::Restored { .. } => LogPhase::Closed,
                ending => ending,
            };
            Ok(())
        };
        self.change(subject, end).await
    }

    /// Asks for the erasure of all entries so far that are about a key.
    ///
    /// # Errors
    /// There is no log, the key is invalid, or too many keys wait.
    #[boxed]
    pub async fn erase(
        &self,
        subject: &Subject,
        erase: &EraseEntries,
    ) -> Result<ReceiptLogs, ReceiptError> {
        let key = erasure::fingerprint(ObjectKey::parse(erase.key.clone())?.as_str());
        let add = |row: &mut LogRow| {
            if row.erasures.len() >= RECEIPT_ERASURES_MAX {
                let why = format!(
                    "{RECEIPT_ERASURES_MAX} keys are being erased already: try again later"
                );
                return Err(ReceiptError::State(why));
            }
            row.erasures.push(key.clone());
            Ok(())
        };
        self.change(subject, add).await
    }

    /// Changes a row, which the writer changes too.
    pub(crate) async fn change(
        &self,
        subject: &Subject,
        change: impl Fn(&mut LogRow) -> Result<(), ReceiptError>,
    ) -> Result<ReceiptLogs, ReceiptError> {
        for _ in 0..tuning::ATTEMPTS {
            let mut stored = StoredRow::of(&self.service, subject.log_subject()).await?;
            let mut row = stored.row().clone();
            change(&mut row)?;
            if stored.store(&self.service, row).await? {
                return report::of(&self.service, stored.row()).await;
            }
        }
        Err(ReceiptError::contended())
    }
}

/// Returns the row of an open log whose settings are to be changed.
fn with_same_target(row: &LogRow, target: &wire::Bucket) -> Result<LogRow, ReceiptError> {
    if matches!(row.phase, LogPhase::Closing | LogPhase::Sealed) {
        let why = "the log is being closed: try again in a few seconds";
        return Err(ReceiptError::State(why.to_owned()));
    }
    if row.log.to != target.name {
        return Err(ReceiptError::State(format!(
            "the log is written to {}: disable it before you choose another bucket",
            row.log.to
        )));
    }
    Ok(row.clone())
}
