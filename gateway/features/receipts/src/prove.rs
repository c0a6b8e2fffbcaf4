//! Answers requests for receipts. Any gateway can, because it needs only the row and the files.

use cairn_boxed::boxed;
use cairn_model::RowVersion;
use cairn_objects::{Code, ObjectKey, S3Error, VersionId};
use cairn_service::changes::ChangeReader;
use cairn_service::objects::Version;
use cairn_tlog::{Checkpoint, Files as _, LogCopy, Receipt, Wanted};

use crate::asked::{Asked, WantedProof};
use crate::folder::LogFolder;
use crate::row::{LogPhase, LogRecord, LogRow, StoredRow};
use crate::{ReceiptError, Receipts, Subject, tuning};

/// What is looked for in the logs.
enum Search {
    Entry {
        wanted: Wanted,
        /// The position that a log must have reached to have it.
        position: String,
    },
    Extension {
        size: u64,
        origin: Option<String>,
    },
}

impl Search {
    fn of_version(key: &ObjectKey, id: VersionId, position: String) -> Self {
        let wanted = Wanted::Version {
            key: key.as_str().to_owned(),
            from: position.clone(),
            version: id.to_string(),
        };
        Self::Entry { wanted, position }
    }
}

/// The files of a log, with a checkpoint that it has signed.
struct PublishedLog<'s> {
    folder: LogFolder<'s>,
    checkpoint: Checkpoint,
}

impl<'s> PublishedLog<'s> {
    fn size(&self) -> u64 {
        self.checkpoint.head().size
    }

    fn copy(&self) -> LogCopy<'_, LogFolder<'s>> {
        LogCopy::new(&self.folder, self.size())
    }
}

fn pending(row: &LogRow, why: &str) -> ReceiptError {
    if matches!(row.phase, LogPhase::Restored { .. }) {
        let why = "the log waits after a restore: see `cairn admin receipts resume`";
        return ReceiptError::Pending(why.to_owned());
    }
    match &row.problem {
        Some(problem) => ReceiptError::Pending(format!("{why}: {problem}")),
        None => ReceiptError::Pending(why.to_owned()),
    }
}

/// Returns whether a version that is looked for was written under another site number than the changes of the log.
fn is_of_other_site(wanted: &Wanted, row: &LogRow) -> bool {
    let Wanted::Version { from, .. } = wanted else {
        return false;
    };
    let site_of = |position: &str| {
        let version = RowVersion::from_bytes(&hex::decode(position).ok()?)?;
        Some(version.timed()?.site)
    };
    let writer = site_of(from);
    writer.is_some() && writer != site_of(&row.position)
}

impl Receipts {
    /// Returns a receipt. It waits for one that is not there yet, as long as the caller has asked and `may_wait`.
    ///
    /// # Errors
    /// There is no log or no such entry, the receipt is not there yet, or the files of the log are damaged.
    pub async fn prove(
        &self,
        subject: &Subject,
        asked: &Asked,
        may_wait: impl Fn() -> bool,
    ) -> Result<Receipt, ReceiptError> {
        let clock = &self.service.clock;
        let deadline = clock.monotonic() + asked.wait;
        let mut stored = StoredRow::of(&self.service, subject.log_subject()).await?;
        let search = match asked.proof.clone() {
            WantedProof::Change(position) => Search::Entry {
                wanted: Wanted::Position(position.clone()),
                position,
            },
            WantedProof::Version { key, id } => self.search_of(subject, &key, id).await?,
            WantedProof::Extension { size, origin } => Search::Extension { size, origin },
        };
        loop {
            let row = stored.row();
            let found = match &search {
                Search::Entry { wanted, position } => self.find_entry(row, wanted, position).await,
                Search::Extension { size, origin } => {
                    self.find_extension(row, *size, origin.as_deref()).await
                }
            };
            let is_pending = matches!(found, Err(ReceiptError::Pending(_)));
            if !is_pending || clock.monotonic() >= deadline || !may_wait() {
                return found;
            }
            clock.sleep(tuning::WAIT_EVERY).await;
            stored = StoredRow::of(&self.service, subject.log_subject()).await?;
        }
    }

    /// Finds the position at which a version was written. It is its ID, unless it has none.
    #[boxed]
    async fn search_of(
        &self,
        subject: &Subject,
        key: &ObjectKey,
        id: Option<VersionId>,
    ) -> Result<Search, ReceiptError> {
        if let Some(id @ VersionId::Id(_)) = id {
            return Ok(Search::of_version(key, id, id.to_string()));
        }
        let Subject::Bucket(access) = subject else {
            return Err(S3Error::new(Code::NoSuchKey).into());
        };
        let version = id.map_or(Version::Newest, Version::Id);
        let found = self
            .service
            .find_unchecked(&access.for_store(), key, version)
            .await?;
        let object = found.as_ref().and_then(|found| found.row());
        let object = object.ok_or_else(|| S3Error::new(Code::NoSuchKey))?;
        let id = VersionId::of_row(object.versioned, &object.version);
        Ok(Search::of_version(key, id, hex::encode(&object.version)))
    }

    /// Reads the checkpoint of a log, if it has one yet.
    async fn open(
        &self,
        row: &LogRow,
        log: &LogRecord,
    ) -> Result<Option<PublishedLog<'_>>, ReceiptError> {
        let folder = LogFolder::open(&self.service, row, log).await?;
        let Some(checkpoint) = folder.checkpoint().await? else {
            return Ok(None);
        };
        let signer = row.signer(&self.service, log).await?;
        if !checkpoint.is_signed_by(signer.verifier()) {
            let why = "the checkpoint lacks the signature of its log";
            return Err(ReceiptError::Damaged(why.to_owned()));
        }
        Ok(Some(PublishedLog { folder, checkpoint }))
    }

    #[boxed]
    async fn find_entry(
        &self,
        row: &LogRow,
        wanted: &Wanted,
        position: &str,
    ) -> Result<Receipt, ReceiptError> {
        let is_open = row.phase != LogPhase::Closed;
        let not_yet = || pending(row, "the log has not reached this change yet");
        if is_open && position > row.position.as_str() {
            return Err(not_yet());
        }
        let mut is_published = !is_open;
        for log in row.logs() {
            let opened = match self.open(row, log).await {
                // The owner may have deleted an earlier log.
                Err(ReceiptError::Damaged(_)) if *log != row.log => None,
                opened => opened?,
            };
            let Some(published) = opened else {
                continue;
            };
            is_published |= *log == row.log && published.size() >= log.size;
            if let Some(receipt) = published.copy().find(wanted, &published.checkpoint).await? {
                return self.witnessed(row, log, receipt).await;
            }
        }
        // A version of another site enters the log later than its ID says.
        let may_follow = is_open && is_of_other_site(wanted, row) && self.is_behind(row).await?;
        if !is_published || may_follow {
            return Err(not_yet());
        }
        let why = "the log has no such entry: the change belongs to another bucket or to a time without receipts, or its entry was removed";
        Err(ReceiptError::NoReceipt(why.to_owned()))
    }

    /// Returns whether the bucket has changes that its log lacks.
    async fn is_behind(&self, row: &LogRow) -> Result<bool, ReceiptError> {
        let mut reader = ChangeReader::of_bucket(row.subject.into(), row.position());
        let page = reader.next_page(&self.service, 1).await?;
        Ok(page.more || !page.changes.is_empty())
    }

    #[boxed]
    async fn find_extension(
        &self,
        row: &LogRow,
        size: u64,
        origin: Option<&str>,
    ) -> Result<Receipt, ReceiptError> {
        let log = row
            .logs()
            .find(|log| origin.is_none_or(|origin| origin == row.origin(log)));
        let log = log.ok_or_else(|| {
            ReceiptError::NoLog("the store knows no log with this origin".to_owned())
        })?;
        if let Some(published) = self.open(row, log).await?
            && published.size() >= size
        {
            let mut copy = published.copy();
            let receipt = copy.extension(size, &published.checkpoint).await?;
            return self.witnessed(row, log, receipt).await;
        }
        if size <= log.size && row.grows() && *log == row.log {
            return Err(pending(row, "the log has not published these entries yet"));
        }
        let why = format!("the log has fewer than {size} entries");
        Err(ReceiptError::NoReceipt(why))
    }

    /// Holds a receipt back while its checkpoint lacks the quorum and can still get it.
    async fn witnessed(
        &self,
        row: &LogRow,
        log: &LogRecord,
        receipt: Receipt,
    ) -> Result<Receipt, ReceiptError> {
        if *log != row.log || !row.grows() {
            return Ok(receipt);
        }
        let key = row.signer(&self.service, log).await?.verifier().clone();
        let policy = self.policy().await?.policy.with_logs([key]);
        match policy.verify(receipt.checkpoint()) {
            Ok(_) => Ok(receipt),
            Err(why) => Err(pending(row, &why.0)),
        }
    }
}
