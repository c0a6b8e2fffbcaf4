//! The limits that this gateway has read, and the number of gateways that share them.
//!
//! The answer about a user contains the revision of the records of its account. The limits are read
//! again only if this revision has changed. An account that never had records costs nothing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_world::{TaskBoard, lock};

use super::limiter::Limiter;
use super::{RateLimit, RateLimits};
use crate::{Identities, Identity, tuning};

/// The number of this kind of account record. It never changes. The name of a record is the access
/// key that it limits, or empty for the whole account.
pub(super) const RECORD_KIND: u32 = 32;

/// The number of gateways that share the limits.
#[derive(Debug, Default)]
pub(super) struct Gateways {
    /// 0 until it has been read.
    number: AtomicU32,
    /// Whether something was limited since the number was read.
    is_needed: AtomicBool,
}

impl Gateways {
    /// Notes that the number is in use, so that it is kept current. Returns the number.
    pub(super) fn note_use(&self) -> u32 {
        self.is_needed.store(true, Ordering::Relaxed);
        self.number.load(Ordering::Relaxed).max(1)
    }
}

/// The limits of an account as they are stored.
#[derive(Debug, Default)]
pub(super) struct Stored {
    /// The revision of the records of the account.
    pub(super) revision: Bytes,
    pub(super) limits: BTreeMap<String, RateLimit>,
}

/// The limits of an account at one revision, by the names of their records.
#[derive(Debug)]
struct Known {
    revision: Bytes,
    limiters: BTreeMap<String, Arc<Limiter>>,
}

/// The limits of the accounts whose users this gateway has read.
#[derive(Debug, Default)]
pub(crate) struct KnownLimits {
    accounts: Mutex<BTreeMap<String, Known>>,
    gateways: Arc<Gateways>,
}

impl KnownLimits {
    fn accounts(&self) -> MutexGuard<'_, BTreeMap<String, Known>> {
        lock(&self.accounts)
    }

    /// Returns the limits for an access key, or `None` if those of its account have not been read at
    /// this revision.
    fn get(&self, row: &wire::User, owner_keys: &[String]) -> Option<RateLimits> {
        let accounts = self.accounts();
        let known = accounts.get(&row.id)?;
        (known.revision == row.revision).then(|| self.of_key(known, &row.access_key, owner_keys))
    }

    /// A service account without a limit of its own shares those of its owner's keys. Otherwise every user could escape a limit.
    fn of_key(&self, known: &Known, access_key: &str, owner_keys: &[String]) -> RateLimits {
        let has_own = known.limiters.contains_key(access_key);
        let shared = owner_keys.iter().map(String::as_str).filter(|_| !has_own);
        let names = ["", access_key].into_iter().chain(shared);
        let limiters = names.filter_map(|name| known.limiters.get(name).cloned());
        RateLimits::new(limiters.collect(), &self.gateways)
    }

    /// Stores the limits of an account, and returns those for an access key. A limit that has not
    /// changed keeps what has been used of it.
    fn put(&self, row: &wire::User, owner_keys: &[String], stored: Stored) -> RateLimits {
        let mut accounts = self.accounts();
        let mut before = accounts.remove(&row.id).map(|known| known.limiters);
        let limiters = stored.limits.into_iter().map(|(name, limit)| {
            let same = before.as_mut().and_then(|before| before.remove(&name));
            let same = same.filter(|limiter| limiter.limit == limit);
            (name, same.unwrap_or_else(|| Arc::new(Limiter::new(limit))))
        });
        let known = Known {
            revision: stored.revision,
            limiters: limiters.collect(),
        };
        let of_key = self.of_key(&known, &row.access_key, owner_keys);
        if accounts.len() >= tuning::CACHED_ROWS {
            accounts.clear();
        }
        accounts.insert(row.id.clone(), known);
        of_key
    }
}

impl Identities {
    /// Returns the limits for the access key in `row`, which was just read.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn limits_of(
        &self,
        row: &wire::User,
        identity: &Identity,
    ) -> Result<RateLimits, S3Error> {
        if row.revision.is_empty() {
            return Ok(RateLimits::default());
        }
        let owner_keys = match identity {
            Identity::Limited(limited) => limited.owner_keys.as_slice(),
            Identity::Root | Identity::Anonymous => &[],
        };
        match self.limits.get(row, owner_keys) {
            Some(limits) => Ok(limits),
            None => Box::pin(self.read_limits_of(row, owner_keys)).await,
        }
    }

    /// Returns the limits for the sessions of a role. They have no permanent access key, so only the limit
    /// of the whole account applies.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn limits_of_role(
        &self,
        account: &str,
        role_id: &str,
    ) -> Result<RateLimits, S3Error> {
        let row = wire::User {
            id: account.to_owned(),
            // No limit has this name.
            access_key: role_id.to_owned(),
            ..wire::User::default()
        };
        self.read_limits_of(&row, &[]).await
    }

    async fn read_limits_of(
        &self,
        row: &wire::User,
        owner_keys: &[String],
    ) -> Result<RateLimits, S3Error> {
        let stored = self.read_limits(&row.id).await?.unwrap_or_default();
        let is_counted = self.limits.gateways.number.load(Ordering::Relaxed) > 0;
        if !stored.limits.is_empty() && !is_counted {
            // `keep_limits` tries again, and reports a failure.
            self.count_gateways().await.ok();
        }
        Ok(self.limits.put(row, owner_keys, stored))
    }

    /// Reads the limits of an account. Returns `None` if there is no such account.
    pub(super) async fn read_limits(&self, account: &str) -> Result<Option<Stored>, S3Error> {
        let query = wire::GetAccount {
            account: account.to_owned(),
            kind: RECORD_KIND,
            limit: limits::RECORDS_PER_ANSWER,
            ..wire::GetAccount::default()
        };
        let answer = self.metadata.account(query).await?;
        let records = answer.records.into_iter();
        let limits = records.filter_map(|record| {
            let limit = serde_json::from_slice(&record.document);
            let limit = limit.inspect_err(|error| {
                tracing::error!(account, access_key = record.name, %error, "a rate limit cannot be read and has no effect");
            });
            Some((record.name, limit.ok()?))
        });
        let stored = Stored {
            limits: limits.collect(),
            revision: answer.revision,
        };
        Ok(answer.exists.then_some(stored))
    }

    /// Keeps the number of gateways current while limits are in use, for as long as the future is
    /// polled.
    #[boxed]
    pub async fn keep_limits(&self, tasks: &TaskBoard) {
        let status = tasks.task("rate-limit-shares");
        loop {
            self.clock.next_round(tuning::GATEWAYS_EVERY).await;
            if self
                .limits
                .gateways
                .is_needed
                .swap(false, Ordering::Relaxed)
            {
                status.end_with(&self.count_gateways().await);
            }
        }
    }

    /// Reads the number of gateways. If that fails, the last number stays.
    async fn count_gateways(&self) -> Result<(), S3Error> {
        // A gateway counts while it has an open session, so this one needs a session too.
        let _session = self.enter().await?;
        let answer = self.metadata.sessions(wire::GetSessions {}).await;
        let number = answer?.gateways.max(1);
        self.limits.gateways.number.store(number, Ordering::Relaxed);
        Ok(())
    }
}
