//! The requests that begin, change and end a log.

use cairn_model::limits::{
    RECEIPT_BUCKETS_MAX, RECEIPT_BUCKETS_OF_ACCOUNT_MAX, RECEIPT_ERASURES_MAX,
    RECEIPT_EVERY_SECS_MAX, RECEIPT_KEEP_DAYS_MAX,
};
use cairn_objects::ObjectKey;
use cairn_tlog::audit::CLUSTER;
use cairn_wire::metadata as wire;
use serde::Deserialize;

use crate::documents::{self, Stored};
use crate::report::{self, Report};
use crate::row::{Log, Phase, Row, Source};
use crate::{ReceiptError, Receipts, Subject, removal, tuning};

/// The settings of a log. Absent ones stay as they are.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Enable {
    /// The bucket that gets the files.
    pub to: String,
    /// The time between two checkpoints.
    pub every_seconds: Option<u64>,
    /// The age at which entries expire. With 0 they never do.
    pub keep_days: Option<u64>,
}

/// The request to erase entries.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Erase {
    /// The key of the object that they are about.
    pub key: String,
}

fn invalid<T>(why: impl Into<String>) -> Result<T, ReceiptError> {
    Err(ReceiptError::Invalid(why.into()))
}

impl Enable {
    fn apply_to(&self, row: &mut Row) -> Result<(), ReceiptError> {
        row.every_seconds = self.every_seconds.unwrap_or(row.every_seconds);
        row.keep_days = self.keep_days.unwrap_or(row.keep_days);
        if !(1..=RECEIPT_EVERY_SECS_MAX).contains(&row.every_seconds) {
            return invalid(format!(
                "the time between checkpoints is 1 to {RECEIPT_EVERY_SECS_MAX} seconds"
            ));
        }
        if row.keep_days <= RECEIPT_KEEP_DAYS_MAX {
            Ok(())
        } else {
            invalid(format!(
                "entries expire after at most {RECEIPT_KEEP_DAYS_MAX} days, or never"
            ))
        }
    }
}

/// Checks that a new log may be written to a bucket. The files of a log must not become entries, which would never end.
fn check_target<'r>(
    new: &Row,
    target: &wire::Bucket,
    others: impl Iterator<Item = &'r Row> + Clone,
) -> Result<(), ReceiptError> {
    if target.owner != new.owner {
        return invalid("the target bucket must belong to the same account");
    }
    let mut open = others.clone().filter(|other| other.phase != Phase::Closed);
    if target.id == new.bucket || open.clone().any(|other| other.bucket == target.id) {
        return invalid("the target bucket cannot have receipts itself");
    }
    if open.any(|other| other.log.to == new.name) {
        return invalid("the bucket stores a log, so it cannot have receipts itself");
    }
    let of_account = others
        .clone()
        .filter(|other| other.owner == new.owner)
        .count();
    if of_account < RECEIPT_BUCKETS_OF_ACCOUNT_MAX && others.count() < RECEIPT_BUCKETS_MAX {
        Ok(())
    } else {
        invalid(format!(
            "at most {RECEIPT_BUCKETS_OF_ACCOUNT_MAX} buckets of an account and {RECEIPT_BUCKETS_MAX} of a cluster have receipts"
        ))
    }
}

impl Receipts {
    /// Begins a log with the next change, or changes the settings of the current one.
    ///
    /// # Errors
    /// Invalid settings, a target that cannot store the log, and a log that is just ending.
    pub async fn enable(
        &self,
        subject: &Subject,
        target: &wire::Bucket,
        enable: &Enable,
    ) -> Result<Report, ReceiptError> {
        let service = self.service.as_ref();
        documents::require_level(service, "enabling receipts").await?;
        for _ in 0..tuning::ATTEMPTS {
            let all = Row::all(service).await?;
            let known = all.iter().find(|one| one.document.bucket == subject.id());
            let mut row = match known.map(|known| &known.document) {
                Some(row) if row.phase != Phase::Closed => with_same_target(row, target)?,
                closed => {
                    let row = self.begin(subject, target, closed).await?;
                    let others = all.iter().map(|one| &one.document);
                    check_target(
                        &row,
                        target,
                        others.filter(|other| other.bucket != row.bucket),
                    )?;
                    row
                }
            };
            enable.apply_to(&mut row)?;
            let new = || Stored::new(Row::name_of(row.bucket), Row::default());
            let mut stored = known.cloned().unwrap_or_else(new);
            if stored.store(service, row).await? {
                return report::of(service, &stored.document).await;
            }
        }
        Err(ReceiptError::contended())
    }

    /// Returns the row with a log that begins now.
    async fn begin(
        &self,
        subject: &Subject,
        target: &wire::Bucket,
        closed: Option<&Row>,
    ) -> Result<Row, ReceiptError> {
        let service = self.service.as_ref();
        let cluster = service.read_cluster().await?;
        let generation = u16::try_from(cluster.generation).unwrap_or(u16::MAX);
        let log = Log::new(service, generation, &target.name);
        let position = hex::encode(service.end_of_changes().await?);
        if let Some(closed) = closed {
            let mut row = Row {
                position,
                ..closed.clone()
            };
            let is_restored = closed.generation != generation;
            row.begin(
                log,
                generation,
                closed.head(if is_restored {
                    Source::Backup
                } else {
                    Source::Store
                }),
            );
            return Ok(row);
        }
        let (name, owner) = match subject {
            Subject::Bucket(access) => (access.bucket().name.as_str(), &access.bucket().owner),
            Subject::Cluster(operator) => (CLUSTER, operator),
        };
        Ok(Row {
            bucket: subject.id(),
            name: name.to_owned(),
            owner: owner.clone(),
            cluster: hex::encode(cluster.cluster.get(..8).unwrap_or_default()),
            every_seconds: tuning::EVERY_SECS,
            generation,
            position,
            log,
            ..Row::default()
        })
    }

    /// Ends a log after the changes so far. Its files and receipts stay.
    ///
    /// # Errors
    /// There is no log.
    pub async fn disable(&self, subject: &Subject) -> Result<Report, ReceiptError> {
        let end = |row: &mut Row| {
            row.phase = match row.phase {
                Phase::Writing => Phase::Closing,
                Phase::Restored { .. } => Phase::Closed,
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
    pub async fn erase(&self, subject: &Subject, erase: &Erase) -> Result<Report, ReceiptError> {
        let key = removal::fingerprint(ObjectKey::parse(erase.key.clone())?.as_str());
        let add = |row: &mut Row| {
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
        change: impl Fn(&mut Row) -> Result<(), ReceiptError>,
    ) -> Result<Report, ReceiptError> {
        for _ in 0..tuning::ATTEMPTS {
            let mut stored = Row::of(&self.service, subject.id()).await?;
            let mut row = stored.document.clone();
            change(&mut row)?;
            if stored.store(&self.service, row).await? {
                return report::of(&self.service, &stored.document).await;
            }
        }
        Err(ReceiptError::contended())
    }
}

/// Returns the row of an open log whose settings are to be changed.
fn with_same_target(row: &Row, target: &wire::Bucket) -> Result<Row, ReceiptError> {
    let why = match row.phase {
        Phase::Closing | Phase::Sealed => {
            "the log is being closed: try again in a few seconds".to_owned()
        }
        _ if row.log.to == target.name => return Ok(row.clone()),
        _ => format!(
            "the log is written to {}: disable it before you choose another bucket",
            row.log.to
        ),
    };
    Err(ReceiptError::State(why))
}
