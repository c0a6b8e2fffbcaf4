//! Answers requests for receipts. Any gateway can, because it needs only the row and the files.

use cairn_model::RowVersion;
use cairn_objects::{Code, ObjectKey, S3Error, VersionId};
use cairn_service::objects::Version;
use cairn_tlog::{Checkpoint, Files as _, LogCopy, Receipt, Wanted};

use crate::asked::{Asked, Proof};
use crate::folder::Folder;
use crate::row::{Log, Phase, Row};
use crate::{ReceiptError, Receipts, Subject, tuning};

/// What is looked for in the logs.
enum Search {
    /// An entry, and the position that a log must have reached to have it.
    Entry(Wanted, String),
    Extension(u64, Option<String>),
}

fn pending(row: &Row, why: &str) -> ReceiptError {
    ReceiptError::Pending(match (row.phase, &row.problem) {
        (Phase::Restored { .. }, _) => {
            "the log waits after a restore: see `cairn admin receipts resume`".to_owned()
        }
        (_, Some(problem)) => format!("{why}: {problem}"),
        (_, None) => why.to_owned(),
    })
}

/// Returns whether a version that is looked for was written under another site number than the changes of the log.
fn is_of_other_site(wanted: &Wanted, row: &Row) -> bool {
    let site = |text: &str| {
        Some(
            RowVersion::from_bytes(&hex::decode(text).ok()?)?
                .timed()?
                .site,
        )
    };
    matches!(wanted, Wanted::Version { from, .. } if site(from).is_some_and(|own| Some(own) != site(&row.position)))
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
        let mut row = Row::of(&self.service, subject.id()).await?.document;
        let search = match &asked.proof {
            Proof::Change(position) => {
                Search::Entry(Wanted::Position(position.clone()), position.clone())
            }
            Proof::Version(key, version) => self.search_of(subject, key, *version).await?,
            Proof::Extension(size, log) => Search::Extension(*size, log.clone()),
        };
        loop {
            let found = match &search {
                Search::Entry(wanted, position) => self.find_entry(&row, wanted, position).await,
                Search::Extension(size, origin) => {
                    self.find_extension(&row, *size, origin.as_deref()).await
                }
            };
            if !matches!(found, Err(ReceiptError::Pending(_)))
                || clock.monotonic() >= deadline
                || !may_wait()
            {
                return found;
            }
            clock.sleep(tuning::WAIT_EVERY).await;
            row = Row::of(&self.service, subject.id()).await?.document;
        }
    }

    /// Finds the position at which a version was written. It is its ID, unless it has none.
    async fn search_of(
        &self,
        subject: &Subject,
        key: &ObjectKey,
        id: Option<VersionId>,
    ) -> Result<Search, ReceiptError> {
        let (from, id) = match (id, subject) {
            (Some(id @ VersionId::Id(_)), _) => (id.to_string(), id),
            (_, Subject::Bucket(access)) => {
                let found = self
                    .service
                    .find_unchecked(access, key, id.map_or(Version::Newest, Version::Id))
                    .await?;
                let row = found.as_ref().and_then(|found| found.row());
                let row = row.ok_or_else(|| S3Error::new(Code::NoSuchKey))?;
                (
                    hex::encode(&row.version),
                    VersionId::of_row(row.versioned, &row.version),
                )
            }
            (_, Subject::Cluster(_)) => return Err(S3Error::new(Code::NoSuchKey).into()),
        };
        let (key, version) = (key.as_str().to_owned(), id.to_string());
        Ok(Search::Entry(
            Wanted::Version {
                key,
                from: from.clone(),
                version,
            },
            from,
        ))
    }

    /// Reads the checkpoint of a log, if it has one yet.
    async fn open(
        &self,
        row: &Row,
        log: &Log,
    ) -> Result<Option<(Folder<'_>, Checkpoint)>, ReceiptError> {
        let folder = Folder::open(&self.service, row, log).await?;
        let Some(checkpoint) = folder.checkpoint().await? else {
            return Ok(None);
        };
        if checkpoint.is_signed_by(row.signer(&self.service, log).await?.verifier()) {
            Ok(Some((folder, checkpoint)))
        } else {
            Err(ReceiptError::Damaged(
                "the checkpoint lacks the signature of its log".to_owned(),
            ))
        }
    }

    async fn find_entry(
        &self,
        row: &Row,
        wanted: &Wanted,
        position: &str,
    ) -> Result<Receipt, ReceiptError> {
        let is_open = row.phase != Phase::Closed;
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
            let Some((folder, checkpoint)) = opened else {
                continue;
            };
            is_published |= *log == row.log && checkpoint.head().size >= log.size;
            if let Some(receipt) = LogCopy::new(&folder, checkpoint.head().size)
                .find(wanted, &checkpoint)
                .await?
            {
                return self.witnessed(row, log, receipt).await;
            }
        }
        // A version of another site enters the log later than its ID says.
        let may_follow = is_open && is_of_other_site(wanted, row) && self.is_behind(row).await?;
        Err(if is_published && !may_follow {
            ReceiptError::NoReceipt(
                "the log has no such entry: the change belongs to another bucket or to a time without receipts, or its entry was removed".to_owned(),
            )
        } else {
            not_yet()
        })
    }

    /// Returns whether the bucket has changes that its log lacks.
    async fn is_behind(&self, row: &Row) -> Result<bool, ReceiptError> {
        let after = hex::decode(&row.position).unwrap_or_default().into();
        let query = cairn_wire::metadata::GetChanges {
            after,
            bucket: row.bucket,
            limit: 1,
        };
        let page = self.service.path.metadata.changes(query).await?;
        Ok(page.more || !page.changes.is_empty())
    }

    async fn find_extension(
        &self,
        row: &Row,
        size: u64,
        origin: Option<&str>,
    ) -> Result<Receipt, ReceiptError> {
        let log = row
            .logs()
            .find(|log| origin.is_none_or(|origin| origin == row.origin(log)));
        let log = log.ok_or_else(|| {
            ReceiptError::NoLog("the store knows no log with this origin".to_owned())
        })?;
        let opened = self
            .open(row, log)
            .await?
            .filter(|(_, checkpoint)| checkpoint.head().size >= size);
        let Some((folder, checkpoint)) = opened else {
            return Err(if size <= log.size && row.grows() && *log == row.log {
                pending(row, "the log has not published these entries yet")
            } else {
                ReceiptError::NoReceipt(format!("the log has fewer than {size} entries"))
            });
        };
        let receipt = LogCopy::new(&folder, checkpoint.head().size)
            .extension(size, &checkpoint)
            .await?;
        self.witnessed(row, log, receipt).await
    }

    /// Holds a receipt back while its checkpoint lacks the quorum and can still get it.
    async fn witnessed(
        &self,
        row: &Row,
        log: &Log,
        receipt: Receipt,
    ) -> Result<Receipt, ReceiptError> {
        if *log != row.log || !row.grows() {
            return Ok(receipt);
        }
        let key = row.signer(&self.service, log).await?.verifier().clone();
        let policy = self.policy().await?.0.with_logs([key]);
        match policy.verify(receipt.checkpoint()) {
            Ok(_) => Ok(receipt),
            Err(why) => Err(pending(row, &why.0)),
        }
    }
}
