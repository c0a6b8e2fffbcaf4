//! Shows, sets and removes limits.

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::limits;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use super::RateLimit;
use super::known::RECORD_KIND;
use crate::{Identities, tuning};

/// The highest number of requests per second that can be set.
const REQUESTS_MAX: u64 = 1_000_000;
/// The lowest number of bytes per second that can be set. Clients would time out with less.
const BYTES_MIN: u64 = 64 << 10;
/// The highest number of bytes per second that can be set.
const BYTES_MAX: u64 = 1 << 40;

/// Why limits were not shown or changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LimitError {
    /// The limit is not valid, for this reason.
    Invalid(&'static str),
    /// There is no account with this ID.
    NoSuchAccount,
    /// The account has no such access key.
    NoSuchAccessKey,
    /// An error that is not specific to limits.
    Other(S3Error),
}

impl From<S3Error> for LimitError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

impl RateLimit {
    fn check(&self) -> Result<(), LimitError> {
        let is_in = |value: Option<u64>, least, most| {
            value.is_none_or(|value| (least..=most).contains(&value))
        };
        if !is_in(self.requests_per_second, 1, REQUESTS_MAX) {
            let reason = "a limit is 1 to 1,000,000 requests per second";
            return Err(LimitError::Invalid(reason));
        }
        if !is_in(self.bytes_per_second, BYTES_MIN, BYTES_MAX) {
            let reason = "a limit is 65,536 (64 KiB) to 1,099,511,627,776 (1 TiB) bytes per second";
            return Err(LimitError::Invalid(reason));
        }
        Ok(())
    }

    /// Returns the stored form, which is empty for a limit that limits nothing.
    fn to_document(self) -> Result<Vec<u8>, S3Error> {
        if self == Self::default() {
            return Ok(Vec::new());
        }
        serde_json::to_vec(&self).map_err(|error| {
            tracing::error!(%error, "a rate limit cannot be stored");
            S3Error::new(Code::InternalError)
        })
    }
}

impl Identities {
    /// Returns the limits of an account by access key. The limit with an empty name applies to the
    /// whole account.
    ///
    /// # Errors
    /// `NoSuchAccount`, `ServiceUnavailable`.
    #[boxed]
    pub async fn rate_limits(
        &self,
        account: &str,
    ) -> Result<BTreeMap<String, RateLimit>, LimitError> {
        let found = self.read_limits(account).await?;
        Ok(found.ok_or(LimitError::NoSuchAccount)?.limits)
    }

    /// Replaces the limit of an account, or of one of its access keys. A limit without numbers
    /// removes it.
    ///
    /// # Errors
    /// See [`LimitError`].
    #[boxed]
    pub async fn set_rate_limit(
        &self,
        account: &str,
        access_key: Option<&str>,
        limit: RateLimit,
    ) -> Result<(), LimitError> {
        if let Some(access_key) = access_key {
            crate::trail::target("access-key", access_key);
        }
        limit.check()?;
        if let Some(access_key) = access_key.filter(|_| limit != RateLimit::default()) {
            self.check_key(account, access_key).await?;
        }
        let document = limit.to_document()?;
        let name = access_key.unwrap_or_default();
        for _ in 0..tuning::ACCOUNT_TRIES {
            let found = self.read_limits(account).await?;
            let stored = found.ok_or(LimitError::NoSuchAccount)?;
            let is_full = stored.limits.len() >= limits::RECORDS_PER_ANSWER as usize;
            if is_full && !stored.limits.contains_key(name) && !document.is_empty() {
                return Err(LimitError::Invalid("an account has at most 100 limits"));
            }
            let record = wire::AccountRecord {
                kind: RECORD_KIND,
                name: name.to_owned(),
                document: document.clone().into(),
            };
            let command = Command::ChangeAccount(wire::ChangeAccount {
                account: account.to_owned(),
                revision: stored.revision,
                records: vec![record],
                ..wire::ChangeAccount::default()
            });
            match self.enter().await?.propose(command).await {
                Ok(_) => return Ok(()),
                Err(CommitError::Refused {
                    refusal: Refusal::RowChanged,
                    ..
                }) => {}
                Err(CommitError::Refused {
                    refusal: Refusal::NoSuchUser,
                    ..
                }) => return Err(LimitError::NoSuchAccount),
                Err(refused) => return Err(S3Error::from(refused).into()),
            }
        }
        Err(S3Error::new(Code::OperationAborted).into())
    }

    async fn check_key(&self, account: &str, access_key: &str) -> Result<(), LimitError> {
        let row = self.key_row(access_key).await?;
        if row.is_some_and(|row| row.id == account) {
            Ok(())
        } else {
            Err(LimitError::NoSuchAccessKey)
        }
    }
}
