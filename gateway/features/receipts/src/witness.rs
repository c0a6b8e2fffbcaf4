//! The cluster as a witness of other logs. It has one row for each log, with the last checkpoint that it has signed.
//!
//! A restore turns these rows back, and the witness could then sign a second history. A key therefore signs only in the
//! generation in which it was drawn.

use cairn_api::receipts::{NewWitness, TrustLog, WitnessReport, WitnessedLog};
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_data::session::Lease;
use cairn_model::limits::WITNESSED_LOGS_MAX;
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use cairn_tlog::witness::{Refusal, Submission, is_origin_hash, origin_hash};
use cairn_tlog::{Checkpoint, Purpose, Signer, Verifier};
use serde::{Deserialize, Serialize};

use crate::error::invalid;
use crate::{ReceiptError, random_id, read_generation, tuning};

const KEY: &str = "witness/key";
const LOGS: &str = "witness/logs/";

/// What the key of the witness is derived from, besides the master key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct KeyRow {
    name: String,
    id: String,
    generation: u16,
    /// The position of the master key.
    #[serde(default, skip_serializing_if = "crate::row::is_default")]
    key: usize,
}

/// A log that the witness knows. The row stays if the log is removed, so that the same key cannot begin anew.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct WitnessedRow {
    key: String,
    trusted: bool,
    checkpoint: Option<String>,
}

/// The witness of a cluster.
#[derive(Debug)]
pub struct Witness<'s> {
    pub(crate) service: &'s Service,
}

/// How an attempt to sign a checkpoint has ended.
enum Attempt {
    Signed(String),
    Refused(Refusal),
    /// Another request has changed the row in the meantime.
    RowChanged,
}

impl WitnessedRow {
    fn last(&self) -> Result<Option<Checkpoint>, ReceiptError> {
        Ok(self
            .checkpoint
            .as_deref()
            .map(Checkpoint::parse)
            .transpose()?)
    }

    fn report(&self) -> Result<WitnessedLog, ReceiptError> {
        let entries = self.last()?.map_or(0, |last| last.head().size);
        Ok(WitnessedLog {
            key: self.key.clone(),
            entries,
        })
    }
}

fn log_name(origin_hash: &str) -> String {
    format!("{LOGS}{origin_hash}")
}

impl Witness<'_> {
    async fn log(&self, hash: &str) -> Result<Option<StoredDocument<WitnessedRow>>, S3Error> {
        self.service.documents.read(&log_name(hash)).await
    }

    async fn logs(&self) -> Result<Vec<StoredDocument<WitnessedRow>>, S3Error> {
        self.service.documents.list(LOGS).await
    }

    async fn signer(&self, row: &KeyRow) -> Result<Signer, ReceiptError> {
        let seed = self
            .service
            .identities
            .master_key_at(row.key)
            .await?
            .of_witness(&row.id);
        Signer::new(&row.name, Purpose::Witness, &seed).map_err(ReceiptError::of_request)
    }

    /// Returns the key that may sign in a generation.
    async fn key(&self, generation: u16) -> Result<Option<Signer>, ReceiptError> {
        let row = self.service.documents.read::<KeyRow>(KEY).await?;
        match row.filter(|row| row.document.generation == generation) {
            Some(row) => self.signer(&row.document).await.map(Some),
            None => Ok(None),
        }
    }

    /// Describes the witness.
    ///
    /// # Errors
    /// The metadata cannot be read.
    #[boxed]
    pub async fn report(&self) -> Result<WitnessReport, ReceiptError> {
        let key = self.key(read_generation(self.service).await?).await?;
        let rows = self.logs().await?;
        let logs = rows
            .iter()
            .map(|row| &row.document)
            .filter(|log| log.trusted);
        Ok(WitnessReport {
            key: key.map(|key| key.verifier().to_string()),
            logs: logs.map(WitnessedRow::report).collect::<Result<_, _>>()?,
        })
    }

    /// Draws a key, unless the witness has one with this name that may sign, from the active master key.
    ///
    /// # Errors
    /// A key cannot have this name.
    #[boxed]
    pub async fn enable(&self, new: &NewWitness) -> Result<WitnessReport, ReceiptError> {
        let row = KeyRow {
            name: new.name.trim().to_owned(),
            id: random_id::<16>(self.service),
            generation: read_generation(self.service).await?,
            key: self.service.identities.read_master_key().await?.position(),
        };
        // This refuses an invalid name before it is stored.
        self.signer(&row).await?;
        let stored = self.service.documents.read::<KeyRow>(KEY).await?;
        let mut stored = stored.unwrap_or_else(|| StoredDocument::absent(KEY));
        let known = &stored.document;
        let is_same =
            (&known.name, known.generation, known.key) == (&row.name, row.generation, row.key);
        if is_same || self.service.documents.replace(&mut stored, row).await? {
            self.report().await
        } else {
            Err(ReceiptError::contended())
        }
    }

    /// Adds or removes a log.
    ///
    /// # Errors
    /// The key is invalid, or the witness knows too many logs.
    #[boxed]
    pub async fn trust(&self, trust: &TrustLog) -> Result<WitnessedLog, ReceiptError> {
        let key = Verifier::parse(&trust.key, Purpose::Log).map_err(ReceiptError::of_request)?;
        let hash = origin_hash(key.name());
        for _ in 0..tuning::ATTEMPTS {
            let mut stored = match self.log(&hash).await? {
                Some(stored) => stored,
                None if !trust.trusted => {
                    return Err(ReceiptError::NoLog(Refusal::UnknownLog.to_string()));
                }
                None if self.logs().await?.len() >= WITNESSED_LOGS_MAX => {
                    return invalid(format!("a witness knows at most {WITNESSED_LOGS_MAX} logs"));
                }
                None => StoredDocument::absent(&log_name(&hash)),
            };
            let row = WitnessedRow {
                key: key.to_string(),
                trusted: trust.trusted,
                ..stored.document.clone()
            };
            if self.service.documents.replace(&mut stored, row).await? {
                return stored.document.report();
            }
        }
        Err(ReceiptError::contended())
    }

    /// Returns the last checkpoint that the witness has signed for the origin with this hash.
    ///
    /// # Errors
    /// The metadata cannot be read.
    #[boxed]
    pub async fn checkpoint(&self, hash: &str) -> Result<Option<String>, ReceiptError> {
        if !is_origin_hash(hash) {
            return Ok(None);
        }
        let row = self.log(hash).await?;
        Ok(row.and_then(|row| row.document.checkpoint))
    }

    /// Answers the submission of a checkpoint with a signature or a refusal.
    ///
    /// # Errors
    /// `ServiceUnavailable`, also without a key that may sign.
    #[boxed]
    pub async fn cosign(&self, request: &[u8]) -> Result<Result<String, Refusal>, ReceiptError> {
        let submission = match Submission::parse(request) {
            Ok(submission) => submission,
            Err(why) => return Ok(Err(why.into())),
        };
        let views = &self.service.path.views;
        views.require_released("acts as no witness").await?;
        // The row is stored in this session, which proves that the cluster still has its generation.
        let lease = Lease::new(self.service.enter().await?);
        let generation = lease.session().generation();
        for _ in 0..tuning::ATTEMPTS {
            let attempt = self.try_to_cosign(&submission, generation);
            match lease.follow(attempt).await? {
                Attempt::Signed(answer) => return Ok(Ok(answer)),
                Attempt::Refused(refusal) => return Ok(Err(refusal)),
                Attempt::RowChanged => {}
            }
        }
        Err(S3Error::new(Code::SlowDown).into())
    }

    async fn try_to_cosign(
        &self,
        submission: &Submission,
        generation: u16,
    ) -> Result<Attempt, ReceiptError> {
        let hash = origin_hash(&submission.checkpoint.head().origin);
        let known = self.log(&hash).await?;
        let Some(mut stored) = known.filter(|row| row.document.trusted) else {
            return Ok(Attempt::Refused(Refusal::UnknownLog));
        };
        let Some(signer) = self.key(generation).await? else {
            let why = "The witness needs a new key: see `cairn admin witness enable`.";
            return Err(S3Error::because(Code::ServiceUnavailable, why).into());
        };
        let log = Verifier::parse(&stored.document.key, Purpose::Log)?;
        let last = stored.document.last()?;
        let seconds = self.service.clock.wall() / 1_000;
        let cosigned = match submission.cosign(&signer, &log, last.as_ref(), seconds) {
            Ok(cosigned) => cosigned,
            Err(refusal) => {
                if refusal == Refusal::Inconsistent {
                    tracing::warn!(checkpoint = ?submission.checkpoint.to_string(), "a checkpoint does not extend the last one of its log");
                }
                return Ok(Attempt::Refused(refusal));
            }
        };
        if let Some(checkpoint) = cosigned.store {
            let row = WitnessedRow {
                checkpoint: Some(checkpoint.to_string()),
                ..stored.document.clone()
            };
            if !self.service.documents.replace(&mut stored, row).await? {
                return Ok(Attempt::RowChanged);
            }
        }
        Ok(Attempt::Signed(cosigned.answer))
    }
}
