//! What the metadata has about the logs of a bucket. A checkpoint is signed only for a size and a root that are here.

use bytes::Bytes;
use cairn_model::limits::RECEIPT_LOGS_KEPT;
use cairn_service::Service;
use cairn_tlog::tree::{self, Hash};
use cairn_tlog::{Purpose, Signer, decode_hash, encode_hash};
use serde::{Deserialize, Serialize};

use crate::documents::Stored;
use crate::{ReceiptError, random_id};

const PREFIX: &str = "receipts/logs/";

/// The logs of a bucket, or of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Row {
    /// The ID of the bucket, or 0 for the cluster.
    pub(crate) bucket: u64,
    pub(crate) name: String,
    /// The account that owns the bucket and all targets.
    pub(crate) owner: String,
    /// What origins call the cluster.
    pub(crate) cluster: String,
    pub(crate) every_seconds: u64,
    /// The age at which entries expire, or 0.
    pub(crate) keep_days: u64,
    pub(crate) phase: Phase,
    /// The generation of the cluster in which the current log has begun.
    pub(crate) generation: u16,
    /// The position in hexadecimal up to which the current log has all changes.
    pub(crate) position: String,
    pub(crate) log: Log,
    /// The logs before the current one, the newest first.
    pub(crate) earlier: Vec<Log>,
    /// The newest known head of the log before the current one. During [`Phase::Restored`], that of the current one.
    pub(crate) previous: Option<Previous>,
    /// The fingerprints of the keys whose entries are to be erased.
    pub(crate) erasures: Vec<String>,
    /// How far the erasure of the first keys is.
    pub(crate) sweep: Option<Sweep>,
    /// The erased entries that the log has not mentioned yet.
    pub(crate) erased: u64,
    /// Why the log does not grow, or lacks signatures.
    pub(crate) problem: Option<String>,
    /// Why the last erasure or expiry has left entries.
    pub(crate) removal_problem: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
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
pub(crate) struct Log {
    /// The generation and a random number.
    pub(crate) id: String,
    /// The bucket that has the files.
    pub(crate) to: String,
    pub(crate) size: u64,
    pub(crate) root: String,
    /// The bundles before this one have expired.
    pub(crate) expired: u64,
}

/// The head of a log, as the first entry of the next one names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Previous {
    pub(crate) origin: String,
    pub(crate) size: u64,
    pub(crate) root: String,
    pub(crate) source: Source,
}

/// Who has provided a head.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Source {
    /// The log was closed.
    Store,
    Backup,
    Witness,
    Operator,
}

/// An erasure that is under way. It begins with the oldest log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sweep {
    /// The number of the keys that it is for.
    pub(crate) keys: usize,
    /// The ID of the log and the bundle that come next.
    pub(crate) log: String,
    pub(crate) bundle: u64,
    /// The entries that it has erased so far.
    pub(crate) erased: u64,
}

impl Log {
    pub(crate) fn new(service: &Service, generation: u16, to: &str) -> Self {
        Self {
            id: format!("{generation}-{}", random_id::<6>(service)),
            to: to.to_owned(),
            root: encode_hash(&tree::root(&[])),
            ..Self::default()
        }
    }

    pub(crate) fn root(&self) -> Result<Hash, ReceiptError> {
        Ok(decode_hash(&self.root)?)
    }
}

impl Row {
    pub(crate) fn name_of(bucket: u64) -> String {
        format!("{PREFIX}{bucket:016x}")
    }

    pub(crate) async fn all(service: &Service) -> Result<Vec<Stored<Self>>, ReceiptError> {
        Stored::list(service, PREFIX).await
    }

    pub(crate) async fn of(service: &Service, bucket: u64) -> Result<Stored<Self>, ReceiptError> {
        let row = Stored::read(service, Self::name_of(bucket)).await?;
        row.ok_or_else(|| {
            ReceiptError::NoLog(
                "receipts are not enabled: see `cairn admin receipts enable`".to_owned(),
            )
        })
    }

    /// Returns all logs, the newest first.
    pub(crate) fn logs(&self) -> impl DoubleEndedIterator<Item = &Log> {
        [&self.log].into_iter().chain(&self.earlier)
    }

    /// Returns what the keys of the files of a log begin with.
    pub(crate) fn prefix(&self, log: &Log) -> String {
        format!("{}/{}/", self.name, log.id)
    }

    pub(crate) fn origin(&self, log: &Log) -> String {
        format!("cairn/{}/{}/{}", self.cluster, self.name, log.id)
    }

    pub(crate) async fn signer(
        &self,
        service: &Service,
        log: &Log,
    ) -> Result<Signer, ReceiptError> {
        let (master, origin) = (service.identities.master_key().await?, self.origin(log));
        Ok(Signer::new(&origin, Purpose::Log, &master.of_log(&origin))?)
    }

    /// Returns whether the current log gets entries.
    pub(crate) fn grows(&self) -> bool {
        matches!(self.phase, Phase::Writing | Phase::Closing)
    }

    /// Returns the head of the current log.
    pub(crate) fn head(&self, source: Source) -> Previous {
        Previous {
            origin: self.origin(&self.log),
            size: self.log.size,
            root: self.log.root.clone(),
            source,
        }
    }

    /// Makes a new log the current one.
    pub(crate) fn begin(&mut self, log: Log, generation: u16, previous: Previous) {
        let ended = std::mem::replace(&mut self.log, log);
        self.earlier.insert(0, ended);
        self.earlier.truncate(RECEIPT_LOGS_KEPT - 1);
        (self.phase, self.generation) = (Phase::Writing, generation);
        (self.previous, self.problem) = (Some(previous), None);
    }
}

impl Stored<Row> {
    /// Replaces the row. The change log keeps the changes that a log still needs.
    pub(crate) async fn store(
        &mut self,
        service: &Service,
        row: Row,
    ) -> Result<bool, ReceiptError> {
        let position = match row.phase {
            Phase::Sealed | Phase::Closed => Bytes::new(),
            _ => hex::decode(&row.position).unwrap_or_default().into(),
        };
        self.replace_at(service, row, &position).await
    }

    /// Changes the row. It fails if a request has changed it in the meantime.
    pub(crate) async fn change(
        &mut self,
        service: &Service,
        change: impl FnOnce(&mut Row),
    ) -> Result<(), ReceiptError> {
        let mut row = self.document.clone();
        change(&mut row);
        if row == self.document || self.store(service, row).await? {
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
    fn the_longest_row_fits_its_limit() {
        let text = |length| "x".repeat(length);
        let log = Log {
            id: text(18),
            to: text(63),
            size: 1 << 40,
            root: text(44),
            expired: 1 << 32,
        };
        let mut row = Row {
            bucket: u64::MAX,
            name: text(63),
            owner: text(128),
            cluster: text(16),
            phase: Phase::Restored { until_ms: 1 << 42 },
            position: text(24),
            earlier: vec![log.clone(); RECEIPT_LOGS_KEPT - 1],
            sweep: Some(Sweep {
                keys: 16,
                log: text(18),
                bundle: 1 << 32,
                erased: 1 << 40,
            }),
            log,
            erasures: vec![text(32); RECEIPT_ERASURES_MAX],
            problem: Some(text(PROBLEM_LEN)),
            removal_problem: Some(text(PROBLEM_LEN)),
            ..Row::default()
        };
        row.previous = Some(row.head(Source::Operator));
        let length = serde_json::to_vec(&row).unwrap().len();
        assert!(length + 32 <= READER_LEN_MAX, "{length}");
    }
}
