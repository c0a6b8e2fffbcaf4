//! What the metadata has about the logs of a bucket. A checkpoint is signed only for a size and a root that are here.

use bytes::Bytes;
use cairn_data::documents::{RECEIPT_LOGS, StoredDocument, receipt_logs_of};
use cairn_model::limits::RECEIPT_LOGS_KEPT;
use cairn_service::Service;
use cairn_tlog::tree::{self, Hash};
use cairn_tlog::{Purpose, Signer, decode_hash, encode_hash};
use serde::{Deserialize, Serialize};

use crate::{ReceiptError, random_id, tuning};

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Whose changes a log has. Rows and the change log have the ID of the bucket, and 0 for the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub(crate) enum LogSubject {
    #[default]
    Cluster,
    Bucket(u64),
}

impl From<u64> for LogSubject {
    fn from(id: u64) -> Self {
        match id {
            0 => Self::Cluster,
            bucket => Self::Bucket(bucket),
        }
    }
}

impl From<LogSubject> for u64 {
    fn from(subject: LogSubject) -> Self {
        match subject {
            LogSubject::Cluster => 0,
            LogSubject::Bucket(id) => id,
        }
    }
}

/// The logs of a bucket, or of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogRow {
    #[serde(rename = "bucket")]
    pub(crate) subject: LogSubject,
    pub(crate) name: String,
    /// The account that owns the bucket and all targets.
    pub(crate) owner: String,
    /// What origins call the cluster.
    pub(crate) cluster: String,
    pub(crate) every_seconds: u64,
    /// The age at which entries expire, or 0.
    pub(crate) keep_days: u64,
    pub(crate) phase: LogPhase,
    /// The generation of the cluster in which the current log has begun.
    pub(crate) generation: u16,
    /// The position in hexadecimal up to which the current log has all changes.
    pub(crate) position: String,
    pub(crate) log: LogRecord,
    /// The logs before the current one, the newest first.
    pub(crate) earlier: Vec<LogRecord>,
    /// The newest known head of the log before the current one. During [`LogPhase::Restored`], that of the current one.
    pub(crate) previous: Option<PreviousHead>,
    /// The fingerprints of the keys whose entries are to be erased.
    pub(crate) erasures: Vec<String>,
    /// How far the erasure of the first keys is.
    pub(crate) sweep: Option<ErasureSweep>,
    /// The erased entries that the log has not mentioned yet.
    pub(crate) erased: u64,
    /// Whether changes have expired that the log has not mentioned yet.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) has_expiry: bool,
    /// Why the log does not grow, or lacks signatures.
    pub(crate) problem: Option<String>,
    /// Why the last erasure or expiry has left entries.
    pub(crate) removal_problem: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LogPhase {
    /// The log gets the changes.
    #[default]
    Writing,
    /// The log gets the changes up to now, and its last entry.
    Closing,
    /// The last entry is stored, and its checkpoint is not published yet.
    Sealed,
    /// Nothing more is added.
    Closed,
    /// The cluster was restored, so the key must not sign again. The next log begins at this time.
    Restored { until_ms: u64 },
}

/// One log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogRecord {
    /// The generation and a random number.
    pub(crate) id: String,
    /// The bucket that has the files.
    pub(crate) to: String,
    pub(crate) size: u64,
    pub(crate) root: String,
    /// The bundles before this one have no changes left.
    pub(crate) expired: u64,
    /// The changes before this index have expired, and may be removed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) border: u64,
    /// The position of the master key from which the log's key is derived.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) key: usize,
}

/// The head of a log, as the first entry of the next one names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PreviousHead {
    pub(crate) origin: String,
    pub(crate) size: u64,
    pub(crate) root: String,
    pub(crate) source: HeadSource,
}

/// Who has provided a head.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HeadSource {
    /// The log was closed.
    Store,
    Backup,
    Witness,
    Operator,
}

/// An erasure that is under way. It begins with the oldest log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ErasureSweep {
    /// The number of the keys that it is for.
    pub(crate) keys: usize,
    /// The ID of the log and the bundle that come next.
    pub(crate) log: String,
    pub(crate) bundle: u64,
    /// The bundle of that log up to which `erased` counts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) counted: u64,
    /// The entries that it has found so far.
    pub(crate) erased: u64,
}

impl LogRecord {
    pub(crate) async fn new(
        service: &Service,
        generation: u16,
        to: &str,
    ) -> Result<Self, ReceiptError> {
        Ok(Self {
            key: service.identities.read_master_key().await?.position(),
            id: format!("{generation}-{}", random_id::<6>(service)),
            to: to.to_owned(),
            root: encode_hash(&tree::root(&[])),
            ..Self::default()
        })
    }

    pub(crate) fn root(&self) -> Result<Hash, ReceiptError> {
        Ok(decode_hash(&self.root)?)
    }
}

impl LogRow {
    /// Returns the position up to which the current log has all changes.
    pub(crate) fn position(&self) -> Bytes {
        hex::decode(&self.position).unwrap_or_default().into()
    }

    /// Returns all logs, the newest first.
    pub(crate) fn logs(&self) -> impl DoubleEndedIterator<Item = &LogRecord> {
        [&self.log].into_iter().chain(&self.earlier)
    }

    /// Returns what the keys of the files of a log begin with.
    pub(crate) fn prefix(&self, log: &LogRecord) -> String {
        format!("{}/{}/", self.name, log.id)
    }

    pub(crate) fn origin(&self, log: &LogRecord) -> String {
        format!("cairn/{}/{}/{}", self.cluster, self.name, log.id)
    }

    pub(crate) async fn signer(
        &self,
        service: &Service,
        log: &LogRecord,
    ) -> Result<Signer, ReceiptError> {
        let master = service.identities.master_key_at(log.key).await?;
        let origin = self.origin(log);
        Ok(Signer::new(&origin, Purpose::Log, &master.of_log(&origin))?)
    }

    /// Returns whether the current log gets entries.
    pub(crate) fn grows(&self) -> bool {
        matches!(self.phase, LogPhase::Writing | LogPhase::Closing)
    }

    /// Returns whether the next entries have to mention an erasure or an expiry.
    pub(crate) fn has_unsigned_removal(&self) -> bool {
        self.erased != 0 || self.has_expiry
    }

    /// Returns all logs for a change.
    pub(crate) fn logs_mut(&mut self) -> impl Iterator<Item = &mut LogRecord> {
        [&mut self.log].into_iter().chain(&mut self.earlier)
    }

    /// Returns whether an operator should look at the current log.
    pub(crate) fn is_failing(&self) -> bool {
        let waits = matches!(self.phase, LogPhase::Restored { .. });
        waits || (self.grows() && self.problem.is_some())
    }

    /// Returns the head of the current log.
    pub(crate) fn head(&self, source: HeadSource) -> PreviousHead {
        PreviousHead {
            origin: self.origin(&self.log),
            size: self.log.size,
            root: self.log.root.clone(),
            source,
        }
    }

    /// Makes a new log the current one.
    pub(crate) fn begin(&mut self, log: LogRecord, generation: u16, previous: PreviousHead) {
        let ended = std::mem::replace(&mut self.log, log);
        self.earlier.insert(0, ended);
        self.earlier.truncate(RECEIPT_LOGS_KEPT - 1);
        self.phase = LogPhase::Writing;
        self.generation = generation;
        self.previous = Some(previous);
        self.problem = None;
    }
}

/// Returns a text that fits into a row, even in JSON.
pub(crate) fn problem_text(why: &str) -> String {
    let mut text = why.replace(
        |letter: char| letter.is_control() || matches!(letter, '"' | '\\'),
        "'",
    );
    text.truncate(text.floor_char_boundary(tuning::PROBLEM_LEN));
    text
}

fn name_of(subject: LogSubject) -> String {
    receipt_logs_of(subject.into())
}

/// A row as it was last read or written.
#[derive(Clone, Debug)]
pub(crate) struct StoredRow(StoredDocument<LogRow>);

impl StoredRow {
    /// Stands for a row that does not exist yet.
    pub(crate) fn absent(subject: LogSubject) -> Self {
        Self(StoredDocument::absent(&name_of(subject)))
    }

    pub(crate) async fn all(service: &Service) -> Result<Vec<Self>, ReceiptError> {
        let all = service.documents.list(RECEIPT_LOGS).await?;
        Ok(all.into_iter().map(Self).collect())
    }

    pub(crate) async fn of(service: &Service, subject: LogSubject) -> Result<Self, ReceiptError> {
        let Some(stored) = service.documents.read(&name_of(subject)).await? else {
            let why = "receipts are not enabled: see `cairn admin receipts enable`";
            return Err(ReceiptError::NoLog(why.to_owned()));
        };
        Ok(Self(stored))
    }

    pub(crate) fn row(&self) -> &LogRow {
        &self.0.document
    }

    /// Replaces the row, unless somebody else was faster. The change log keeps the changes that a log still needs.
    pub(crate) async fn store(
        &mut self,
        service: &Service,
        row: LogRow,
    ) -> Result<bool, ReceiptError> {
        let position = match row.phase {
            LogPhase::Sealed | LogPhase::Closed => Bytes::new(),
            LogPhase::Writing | LogPhase::Closing | LogPhase::Restored { .. } => row.position(),
        };
        let replaced = service.documents.replace_at(&mut self.0, row, &position);
        Ok(replaced.await?)
    }

    pub(crate) async fn delete(&self, service: &Service) -> Result<(), ReceiptError> {
        Ok(service.documents.delete(&self.0).await?)
    }

    /// Changes the row. It fails if a request has changed it in the meantime.
    pub(crate) async fn change(
        &mut self,
        service: &Service,
        change: impl FnOnce(&mut LogRow),
    ) -> Result<(), ReceiptError> {
        let mut row = self.row().clone();
        change(&mut row);
        if row == *self.row() || self.store(service, row).await? {
            Ok(())
        } else {
            Err(ReceiptError::contended())
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::limits::{READER_LEN_MAX, RECEIPT_ERASURES_MAX};

    use super::*;
    use crate::tuning::PROBLEM_LEN;

    #[test]
    fn a_row_of_the_last_release_is_read_and_written_unchanged() {
        let stored = serde_json::json!({
            "bucket": 0, "name": "_cluster", "owner": "root", "cluster": "07", "every_seconds": 10, "keep_days": 0,
            "phase": {"restored": {"until_ms": 5}}, "generation": 1, "position": "0a", "earlier": [],
            "log": {"id": "1-0b", "to": "logs", "size": 3, "root": "r", "expired": 0},
            "previous": {"origin": "o", "size": 3, "root": "r", "source": "backup"},
            "erasures": ["0c"], "sweep": {"keys": 1, "log": "1-0b", "bundle": 0, "erased": 0}, "erased": 0,
            "problem": null, "removal_problem": null,
        });
        let row: LogRow = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(row.subject, LogSubject::Cluster);
        assert_eq!(serde_json::to_value(row).unwrap(), stored);
    }

    #[test]
    fn the_longest_row_fits_its_limit() {
        let text = |length| "x".repeat(length);
        let log = LogRecord {
            id: text(18),
            to: text(63),
            size: 1 << 40,
            root: text(44),
            expired: 1 << 32,
            border: 1 << 40,
            key: 255,
        };
        let mut row = LogRow {
            subject: LogSubject::Bucket(u64::MAX),
            name: text(63),
            owner: text(128),
            has_expiry: true,
            cluster: text(16),
            phase: LogPhase::Restored { until_ms: 1 << 42 },
            position: text(24),
            earlier: vec![log.clone(); RECEIPT_LOGS_KEPT - 1],
            sweep: Some(ErasureSweep {
                keys: 16,
                log: text(18),
                bundle: 1 << 32,
                counted: 1 << 32,
                erased: 1 << 40,
            }),
            log,
            erasures: vec![text(32); RECEIPT_ERASURES_MAX],
            problem: Some(text(PROBLEM_LEN)),
            removal_problem: Some(text(PROBLEM_LEN)),
            ..LogRow::default()
        };
        row.previous = Some(row.head(HeadSource::Operator));
        let length = serde_json::to_vec(&row).unwrap().len();
        assert!(length + 32 <= READER_LEN_MAX, "{length}");
    }
}
