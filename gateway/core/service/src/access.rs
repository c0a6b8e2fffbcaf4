//! Authorizes requests for buckets and objects.
//!
//! A protocol passes a [`Request`] to the service as soon as the head of a request names the
//! resource, and before any object data is stored. The service reads the bucket and returns a
//! [`BucketAccess`], which only this module can create. All methods that read or change a bucket
//! require a `BucketAccess`, so each action on each resource is authorized once.
//!
//! ```text
//!   identity ─┐
//!   bucket ───┼──> decide ──> cairn_policy::evaluate ──> allowed, or AccessDenied with the reason
//!   object ───┘       │
//!                  context   the values of condition keys
//! ```

mod decide;
mod delivery;
mod recheck;

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_identity::{Conditions, Origin, User, owner_of};
use cairn_model::DomainId;
use cairn_objects::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_policy::Account;
use cairn_wire::metadata as wire;

use self::decide::Facts;
use crate::settings::BucketSettings;
use crate::{Service, bucket_snapshots};

pub use self::decide::ObjectState;
pub(crate) use self::delivery::Writer;
pub(crate) use self::recheck::Decided;

/// A request for access to a bucket or to an object in it.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The caller and its circumstances.
    pub origin: &'a Origin,
    /// The IAM actions of the request. All of them must be allowed.
    pub actions: &'a [&'static str],
    /// The bucket.
    pub bucket: &'a BucketName,
    /// The key of the object, for a request on an object.
    pub key: Option<&'a ObjectKey>,
    /// The account that must own the bucket, if the client names one.
    pub expected_owner: Option<&'a str>,
}

/// Proof that a request may access a bucket. Only this module creates it.
#[derive(Clone, Debug)]
pub struct BucketAccess {
    granted: Arc<Granted>,
    /// Whether the row of the bucket was read for this request. Otherwise it may be outdated by a
    /// second, and a command must name the revision of the settings.
    is_current: bool,
}

/// What a [`BucketAccess`] is based on. The futures of all requests contain one, so it is small.
#[derive(Debug)]
struct Granted {
    origin: Origin,
    bucket: wire::Bucket,
    settings: Arc<BucketSettings>,
    /// The snapshot that all reads see instead of the present.
    snapshot: Option<Box<wire::BucketSnapshotId>>,
}

impl BucketAccess {
    /// Returns the bucket.
    #[must_use]
    pub fn bucket(&self) -> &wire::Bucket {
        &self.granted.bucket
    }

    /// Returns the snapshot that the request has named with an alias, in the form of queries.
    #[must_use]
    pub fn snapshot(&self) -> Option<Box<wire::BucketSnapshotId>> {
        self.granted.snapshot.clone()
    }

    /// Returns the action on the bucket that an action of the request needs.
    fn needed<'a>(&self, action: &'a str) -> Result<&'a str, S3Error> {
        if self.granted.snapshot.is_some() {
            bucket_snapshots::action_on_bucket(action)
        } else {
            Ok(action)
        }
    }

    /// Returns whether an action of the request needs no decision.
    fn is_unlimited(&self, facts: &Facts<'_>, action: &str) -> bool {
        let is_unlimited = |needed| needed == action || facts.is_unlimited(needed);
        facts.is_unlimited(action) && self.needed(action).is_ok_and(is_unlimited)
    }

    /// Returns the settings of the bucket on which the decision was based.
    #[must_use]
    pub fn settings(&self) -> &Arc<BucketSettings> {
        &self.granted.settings
    }

    /// Returns the caller and its circumstances.
    #[must_use]
    pub fn origin(&self) -> &Origin {
        &self.granted.origin
    }

    /// Returns the account and the identity of the request.
    #[must_use]
    pub fn user(&self) -> &Arc<User> {
        &self.granted.origin.user
    }

    /// Returns the access of the same caller under other circumstances, on which the next decisions depend.
    #[must_use]
    pub fn under(&self, conditions: Arc<dyn Conditions>) -> Self {
        let Granted {
            origin,
            bucket,
            settings,
            snapshot,
        } = self.granted.as_ref();
        let granted = Granted {
            origin: Origin {
                user: Arc::clone(&origin.user),
                conditions,
            },
            bucket: bucket.clone(),
            settings: Arc::clone(settings),
            snapshot: snapshot.clone(),
        };
        Self {
            granted: Arc::new(granted),
            is_current: self.is_current,
        }
    }

    /// Returns the deduplication domain of the chunks of the bucket.
    #[must_use]
    pub fn domain(&self) -> DomainId {
        DomainId(self.bucket().domain)
    }

    /// Returns the revision that a command must name, so that the metadata refuses it if the access
    /// was decided with outdated settings.
    pub(crate) fn assumed_settings(&self) -> Option<bytes::Bytes> {
        (!self.is_current).then(|| self.bucket().settings.clone())
    }
}

impl Service {
    /// Authorizes a request by the current row of its bucket. Reads of objects use
    /// [`Service::find_object`] instead, which finds the object with the same query.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied` and `ServiceUnavailable`.
    #[boxed]
    pub async fn authorize(&self, request: &Request<'_>) -> Result<BucketAccess, S3Error> {
        if let Some(alias) = request.bucket.snapshot() {
            // Boxed, because requests rarely take this path and would all reserve the memory for it.
            return Box::pin(self.authorize_snapshot(request, alias)).await;
        }
        let bucket = self.bucket(request.bucket).await?;
        self.grant(request, bucket, ObjectState::NotRead).await
    }

    /// Authorizes a write. Its command must contain the ID of the bucket and the revision of its
    /// settings, because the row of the bucket may have been cached for up to a second. If either
    /// has changed in this time, the metadata refuses the command.
    ///
    /// # Errors
    /// As [`Service::authorize`].
    #[boxed]
    pub async fn authorize_write(&self, request: &Request<'_>) -> Result<BucketAccess, S3Error> {
        let cached = self.cached_bucket(request.bucket).await?;
        if cached.is_some() {
            let granted = self.grant(request, cached, ObjectState::NotRead).await;
            if let Ok(access) = granted {
                return Ok(BucketAccess {
                    is_current: false,
                    ..access
                });
            }
        }
        // The cached bucket may have been deleted, and its settings may have changed.
        self.authorize(request).await
    }

    /// Decides again on a write whose command was refused because the settings of the bucket have
    /// changed.
    ///
    /// # Errors
    /// As [`Service::authorize`].
    pub(crate) async fn authorize_again(
        &self,
        access: &BucketAccess,
        actions: &[&'static str],
        key: &ObjectKey,
    ) -> Result<BucketAccess, S3Error> {
        let name = BucketName::parse(&access.bucket().name)?;
        self.buckets.remove(name.as_str());
        let request = Request {
            origin: access.origin(),
            actions,
            bucket: &name,
            key: Some(key),
            expected_owner: None,
        };
        let again = self.authorize(&request).await?;
        if again.bucket().id == access.bucket().id {
            Ok(again)
        } else {
            Err(S3Error::new(Code::NoSuchBucket).with("BucketName", name.as_str()))
        }
    }

    /// Returns the access to a bucket that was read for this request.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied` and `ServiceUnavailable`.
    pub(crate) fn grant(
        &self,
        request: &Request<'_>,
        bucket: Option<wire::Bucket>,
        object: ObjectState<'_>,
    ) -> impl Future<Output = Result<BucketAccess, S3Error>> {
        self.grant_in(request, bucket, None, object)
    }

    /// As [`Service::grant`], also for a snapshot of the bucket.
    pub(crate) async fn grant_in(
        &self,
        request: &Request<'_>,
        bucket: Option<wire::Bucket>,
        snapshot: Option<Box<wire::BucketSnapshotId>>,
        object: ObjectState<'_>,
    ) -> Result<BucketAccess, S3Error> {
        let name = request.bucket.as_str();
        let missing = || S3Error::new(Code::NoSuchBucket).with("BucketName", name);
        let bucket = bucket.ok_or_else(missing)?;
        if bucket.is_arriving {
            Box::pin(self.require_joined()).await?;
        }
        // Clients of AWS name the number of the account. Its ID is accepted too.
        let is_owner = |named: &str| {
            let number = owner_of(&bucket);
            named == bucket.owner || Account::parse(named) == Some(number)
        };
        if let Some(named) = request.expected_owner.filter(|named| !is_owner(named)) {
            return Err(not_the_owner(named));
        }
        let granted = Granted {
            settings: self.settings(&bucket).await?,
            origin: request.origin.clone(),
            snapshot,
            bucket,
        };
        let access = BucketAccess {
            granted: Arc::new(granted),
            is_current: true,
        };
        self.check(&access, request.actions, request.key, object)
            .await?;
        Ok(access)
    }

    /// Authorizes further actions of a request, on the bucket or on an object in it.
    ///
    /// # Errors
    /// `AccessDenied` and `ServiceUnavailable`.
    #[boxed]
    pub async fn check(
        &self,
        access: &BucketAccess,
        actions: &[&str],
        key: Option<&ObjectKey>,
        object: ObjectState<'_>,
    ) -> Result<(), S3Error> {
        let facts = self.facts(access, key, object);
        if actions
            .iter()
            .all(|action| access.is_unlimited(&facts, action))
        {
            return Ok(());
        }
        let has_acls = self.has_acls(access.settings()).await?;
        let mut actions = actions.iter();
        actions.try_for_each(|action| {
            let needed = access.needed(action)?;
            // An alias needs no version ID, so it would be an easy way around a policy that denies the plain action.
            if needed != *action {
                facts.check_not_denied(action, has_acls)?;
            }
            facts.check(needed, has_acls)
        })
    }

    /// Authorizes a request for a bucket that each of these actions allows. An explicit denial of one is enough to
    /// refuse it.
    ///
    /// # Errors
    /// `AccessDenied` and `ServiceUnavailable`.
    #[boxed]
    pub async fn check_any(&self, access: &BucketAccess, actions: &[&str]) -> Result<(), S3Error> {
        let has_acls = self.has_acls(access.settings()).await?;
        let facts = self.facts(access, None, ObjectState::NotRead);
        let needed: Result<Vec<&str>, S3Error> =
            actions.iter().map(|action| access.needed(action)).collect();
        facts.check_any(&needed?, has_acls)
    }

    /// Returns whether an action needs no decision for any object that the owner of the bucket owns.
    #[must_use]
    pub fn is_unlimited(&self, access: &BucketAccess, action: &str) -> bool {
        let facts = self.facts(access, None, ObjectState::NotRead);
        access.is_unlimited(&facts, action)
    }

    fn facts<'a>(
        &self,
        access: &'a BucketAccess,
        key: Option<&'a ObjectKey>,
        object: ObjectState<'a>,
    ) -> Facts<'a> {
        Facts {
            origin: access.origin(),
            bucket: access.bucket(),
            settings: access.settings(),
            key,
            object,
            now: Timestamp::from_millis(self.clock.wall()),
        }
    }

    /// Returns whether the caller may also carry out another action on the object of its request.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn allows(
        &self,
        access: &BucketAccess,
        action: &str,
        key: &ObjectKey,
        object: ObjectState<'_>,
    ) -> Result<bool, S3Error> {
        match self.check(access, &[action], Some(key), object).await {
            Ok(()) => Ok(true),
            Err(denied) if denied.code() == Code::AccessDenied => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Returns the error for an expected owner that does not own the bucket. A number of another length than that of
/// accounts is a mistake. Any other text may be the ID of another account.
fn not_the_owner(named: &str) -> S3Error {
    let is_number = named.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number || Account::parse(named).is_some() {
        return S3Error::new(Code::AccessDenied);
    }
    let code = Code::InvalidBucketOwnerAWSAccountID;
    S3Error::because(code, format!("{} [{named}]", code.message()))
}

#[cfg(test)]
pub(crate) mod tests;
