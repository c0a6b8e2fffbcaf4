//! Makes every decision, tells the logs about it, and returns the proofs. Only this module can create a proof.

use std::ops::Deref;

use cairn_boxed::boxed;
use cairn_objects::{Code, ObjectKey, S3Error, VersionId};
use cairn_wire::metadata as wire;

use super::decide::{Facts, Standing, is_unlimited};
use super::{
    About, BucketAccess, BucketAction, BucketIntent, BucketRequest, Change, Entry, Existing, Facet,
    Intent, NamedAction, Writing,
};
use crate::Service;
use crate::accesses::{Decision, Usage};
use crate::acls::Own;
use crate::objects::{DeleteObject, Version};

/// Proof that a caller may carry out an action on a bucket itself. It allows nothing on objects.
#[derive(Clone, Debug)]
pub struct BucketPermit(BucketAccess);

impl BucketPermit {
    /// Returns the bucket without the proof.
    #[must_use]
    pub fn into_access(self) -> BucketAccess {
        self.0
    }
}

impl Deref for BucketPermit {
    type Target = BucketAccess;

    fn deref(&self) -> &BucketAccess {
        &self.0
    }
}

/// A bucket for work of the store itself, to which no policy applies.
#[derive(Clone, Debug)]
pub struct StoreAccess(BucketAccess);

impl Deref for StoreAccess {
    type Target = BucketAccess;

    fn deref(&self) -> &BucketAccess {
        &self.0
    }
}

impl BucketAccess {
    /// Returns the same bucket for work of the store itself. What is read with it must not reach the caller without a
    /// decision.
    #[must_use]
    pub fn for_store(&self) -> StoreAccess {
        StoreAccess(Self {
            entry: Entry::Store,
            ..self.clone()
        })
    }
}

/// Proof that a caller may write one key.
#[derive(Debug)]
pub(crate) struct WritePermit<'k> {
    access: BucketAccess,
    key: &'k ObjectKey,
}

impl<'k> WritePermit<'k> {
    /// Returns the bucket with the settings that have allowed the write.
    pub(crate) fn access(&self) -> &BucketAccess {
        &self.access
    }

    pub(crate) fn key(&self) -> &'k ObjectKey {
        self.key
    }
}

/// Proof that a caller may delete one object or version.
#[derive(Debug)]
pub(crate) struct DeletePermit<'a> {
    access: BucketAccess,
    object: DeleteObject<'a>,
}

impl<'a> DeletePermit<'a> {
    /// Returns the bucket with the settings that have allowed the deletion.
    pub(crate) fn access(&self) -> &BucketAccess {
        &self.access
    }

    /// Returns what may be deleted. It bypasses a retention only if the caller may do that.
    pub(crate) fn object(&self) -> DeleteObject<'a> {
        self.object
    }
}

/// Why a decision is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The operation follows.
    Access,
    /// A refusal ends the request early. Otherwise the decision for the access follows.
    Precheck,
    /// A refusal is no failure: something is left out of a response, or the caller only asks.
    Probe,
}

impl Service {
    /// Decides on an intent. Returns another access if the cached row of the bucket has refused what the current row
    /// allows.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchBucket` and `ServiceUnavailable`; `MethodNotAllowed` if another account wants to change the
    /// policy.
    pub(crate) async fn decide(
        &self,
        access: &BucketAccess,
        intent: &Intent<'_>,
        purpose: Purpose,
    ) -> Result<Option<BucketAccess>, S3Error> {
        let (current, decided) = if is_unlimited(access, intent) {
            (None, Ok(()))
        } else {
            self.evaluate(access, intent).await?
        };
        if decided.is_ok() && purpose != Purpose::Probe && !matches!(intent, Intent::Bucket(_)) {
            current.as_ref().unwrap_or(access).require_filled()?;
        }
        let is_logged = match purpose {
            Purpose::Access => true,
            Purpose::Precheck => decided.is_err(),
            Purpose::Probe => false,
        };
        if is_logged {
            let access = current.as_ref().unwrap_or(access);
            self.tell_logs(access, intent, decided.as_ref().err());
        }
        decided.map(|()| current)
    }

    fn tell_logs(&self, access: &BucketAccess, intent: &Intent<'_>, refusal: Option<&S3Error>) {
        // The delivery of a log must not cause another line.
        if access.entry == Entry::Store || access.opened.service.is_some() {
            return;
        }
        let usage = match intent {
            Intent::Read { .. } => Usage::Read,
            Intent::List(_) => Usage::List,
            Intent::Write(_) => Usage::Write,
            Intent::Delete { .. } => Usage::Delete,
            Intent::Change { .. } | Intent::Upload { .. } => Usage::Change,
            Intent::Bucket(_) | Intent::Named(_) => Usage::Bucket,
        };
        self.note_decision(&Decision {
            bucket: access.bucket(),
            settings: access.settings(),
            user: access.user(),
            key: intent.key(),
            object: match intent.object() {
                Existing::Found(object) | Existing::InPlace(object) => Some(object),
                Existing::Unknown | Existing::Missing => None,
            },
            usage,
            refusal,
        });
    }

    /// Asks the policies. The outer error says that no decision could be made.
    #[boxed]
    async fn evaluate(
        &self,
        access: &BucketAccess,
        intent: &Intent<'_>,
    ) -> Result<(Option<BucketAccess>, Result<(), S3Error>), S3Error> {
        let decided = self.evaluate_once(access, intent).await?;
        if decided.is_ok() || access.is_current {
            return Ok((None, decided));
        }
        // A permission that was just given must apply at once.
        let current = self.open_again(access).await?;
        let decided = self.evaluate_once(&current, intent).await?;
        Ok((Some(current), decided))
    }

    async fn evaluate_once(
        &self,
        access: &BucketAccess,
        intent: &Intent<'_>,
    ) -> Result<Result<(), S3Error>, S3Error> {
        let has_acls = self.has_acls(access.settings()).await?;
        let judge = |standing| Facts::new(self, access, has_acls, standing).judge(intent);
        let Err(denied) = judge(Standing::Any) else {
            return Ok(Ok(()));
        };
        let (key, own, standing) = match *intent {
            Intent::Delete {
                key, version_id, ..
            } => match Version::named(version_id) {
                Ok(version) => (key, Own::Object(version), Standing::Owner),
                // No version has an invalid ID, so it has no owner.
                Err(_) => return Ok(Err(denied)),
            },
            // The row of an upload names the account only, so its users need permissions.
            Intent::Upload { key, id, .. } if access.user().is_account_root() => {
                (key, Own::Upload(id), Standing::Initiator)
            }
            Intent::Upload { key, id, .. } => (key, Own::Upload(id), Standing::Owner),
            _ => return Ok(Err(denied)),
        };
        // The row with the owner is read only if it can make a difference.
        let is_allowed = judge(standing).is_ok() && self.is_owned(access, key, own).await?;
        Ok(if is_allowed { Ok(()) } else { Err(denied) })
    }

    /// Finds a bucket by its current row, and decides on an action on it.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied` and `ServiceUnavailable`.
    #[boxed]
    pub async fn authorize(
        &self,
        request: &BucketRequest<'_>,
        action: BucketAction,
    ) -> Result<BucketPermit, S3Error> {
        let access = self.open_bucket(request).await?;
        self.permit_bucket(&access, action.into()).await
    }

    /// Decides on an action on the bucket itself.
    ///
    /// # Errors
    /// `AccessDenied` and `ServiceUnavailable`.
    #[boxed]
    pub async fn permit_bucket(
        &self,
        access: &BucketAccess,
        intent: BucketIntent<'_>,
    ) -> Result<BucketPermit, S3Error> {
        let intent = Intent::Bucket(intent);
        let current = self.decide(access, &intent, Purpose::Access).await?;
        Ok(BucketPermit(current.unwrap_or_else(|| access.clone())))
    }

    /// Decides on a write of `key`.
    ///
    /// # Errors
    /// As [`Service::decide`].
    pub(crate) async fn permit_write<'k>(
        &self,
        access: &BucketAccess,
        key: &'k ObjectKey,
        writing: Writing<'_>,
    ) -> Result<WritePermit<'k>, S3Error> {
        let intent = Intent::Write(Writing { key, ..writing });
        let current = self.decide(access, &intent, Purpose::Access).await?;
        let access = current.unwrap_or_else(|| access.clone());
        Ok(WritePermit { access, key })
    }

    /// Decides on a deletion. Without the permission to bypass a retention, the caller counts as not having asked for it.
    ///
    /// # Errors
    /// As [`Service::decide`].
    pub(crate) async fn permit_deletion<'a>(
        &self,
        access: &BucketAccess,
        mut object: DeleteObject<'a>,
    ) -> Result<DeletePermit<'a>, S3Error> {
        let intent = Intent::Delete {
            key: object.key,
            version_id: object.version_id,
            if_match: object.conditions.etags.if_match.as_ref(),
        };
        let current = self.decide(access, &intent, Purpose::Access).await?;
        let access = current.unwrap_or_else(|| access.clone());
        if object.bypass_governance {
            object.bypass_governance = match Version::named(object.version_id) {
                Ok(version @ Version::Id(_)) => {
                    let about = About::Change(Change::BypassGovernance(None));
                    let intent = about.intent(object.key, version, Existing::Unknown);
                    self.allows(&access, intent).await?
                }
                _ => false,
            };
        }
        Ok(DeletePermit { access, object })
    }

    /// Decides on an access that the caller of this method carries out, and tells the logs about it.
    ///
    /// # Errors
    /// `AccessDenied` and `ServiceUnavailable`.
    #[boxed]
    pub async fn record(&self, access: &BucketAccess, intent: Intent<'_>) -> Result<(), S3Error> {
        self.decide(access, &intent, Purpose::Access).await?;
        Ok(())
    }

    /// Refuses an intent early, for example before a body is read. The logs learn only of a refusal.
    ///
    /// # Errors
    /// `AccessDenied` and `ServiceUnavailable`.
    #[boxed]
    pub async fn check(&self, access: &BucketAccess, intent: Intent<'_>) -> Result<(), S3Error> {
        self.decide(access, &intent, Purpose::Precheck).await?;
        Ok(())
    }

    /// Returns whether an intent would be allowed. The logs learn nothing.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn allows(&self, access: &BucketAccess, intent: Intent<'_>) -> Result<bool, S3Error> {
        match self.decide(access, &intent, Purpose::Probe).await {
            Ok(_) => Ok(true),
            Err(denied) if denied.code() == Code::AccessDenied => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns whether an intent is allowed without asking a policy. With [`Existing::Unknown`], this holds for all
    /// objects that the owner of the bucket owns.
    #[must_use]
    pub fn is_unlimited(&self, access: &BucketAccess, intent: Intent<'_>) -> bool {
        is_unlimited(access, &intent)
    }

    /// Answers a client that asks whether an action would be allowed. The logs learn nothing.
    ///
    /// # Errors
    /// As [`Service::check`], and `MethodNotAllowed` if another account asks about the policy.
    #[boxed]
    pub async fn check_named(
        &self,
        access: &BucketAccess,
        action: &str,
        key: Option<&ObjectKey>,
    ) -> Result<(), S3Error> {
        let intent = match (action, key) {
            ("s3:PutObject", Some(key)) => Intent::Write(Writing::new(key)),
            _ => Intent::Named(NamedAction { action, key }),
        };
        self.decide(access, &intent, Purpose::Probe).await?;
        Ok(())
    }

    /// Returns whether a reader of the change log may read a facet of the version that a change is about. Its row is read
    /// only if a policy asks for its tags. If that row is gone, the answer is no.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn allows_changed(
        &self,
        access: &BucketAccess,
        change: &wire::ChangeRecord,
        facet: Facet<'_>,
    ) -> Result<bool, S3Error> {
        let key = String::from_utf8(change.key.to_vec()).ok();
        let Some(key) = key.and_then(|key| ObjectKey::parse(key).ok()) else {
            return Ok(false);
        };
        let unread = Intent::read(&key, Version::Newest, facet, Existing::Unknown);
        if is_unlimited(access, &unread) {
            return Ok(true);
        }
        let has_acls = self.has_acls(access.settings()).await?;
        let facts = Facts::new(self, access, has_acls, Standing::Any);
        let is_allowed = facts.judge(&unread).is_ok();
        if !facts.has_asked_for_tags() {
            return Ok(is_allowed);
        }
        let version = Version::Id(VersionId::of_row(change.versioned, &change.version));
        let row = self.named_row(access, change.key.clone(), version).await?;
        Ok(row.is_some_and(|row| {
            let read = Intent::read(&key, Version::Newest, facet, Existing::InPlace(&row));
            row.version == change.version && facts.judge(&read).is_ok()
        }))
    }
}
