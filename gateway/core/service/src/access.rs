//! Decides on access to buckets and objects.
//!
//! An entry point only says who calls, over which connection, and what the caller wants. It names no action and supplies
//! no condition value about the operation, so it cannot forget one.
//!
//! ```text
//!   entry point ──> open_bucket ──> BucketAccess, which allows nothing
//!                                        │
//!   put_object, list_objects, ... ──> Intent ──> Service::decide ──> proof, and a note for the logs
//!                                                  ├─ actions    what the intent needs
//!                                                  ├─ values     what conditions see of it
//!                                                  └─ decide     cairn_policy::evaluate
//! ```
//!
//! Each method that reads, lists, writes or deletes objects builds its [`Intent`] from its own input, before it reads a
//! body. A method that changes the bucket itself requires a [`BucketPermit`]:
//!
//! ```compile_fail,E0308
//! fn delete(service: &cairn_service::Service, opened: &cairn_service::BucketAccess) {
//!     drop(service.delete_bucket(opened));
//! }
//! ```

mod actions;
mod bucket_action;
mod decide;
mod delivery;
mod demands;
mod intent;
mod permit;
mod recheck;
mod values;
mod writing;

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_identity::{Origin, User, owner_of};
use cairn_model::DomainId;
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_policy::{Account, Policy};
use cairn_wire::metadata as wire;

use crate::Service;
use crate::buckets::inheritance;
use crate::past::IfIncomplete;
use crate::settings::BucketSettings;

pub use self::bucket_action::BucketAction;
pub(crate) use self::delivery::Writer;
pub use self::demands::WriteDemands;
pub(crate) use self::intent::About;
pub use self::intent::{
    BucketIntent, Change, Existing, Facet, Intent, ListParameters, Listed, Listing, NamedAction,
    UploadAction,
};
pub use self::permit::{BucketPermit, StoreAccess};
pub(crate) use self::permit::{DeletePermit, Purpose, WritePermit};
pub(crate) use self::recheck::Requested;
pub use self::writing::{Directives, Encrypted, Form, NewAcl, NewTags, Stage, Writing};

/// The kind of entry point through which a caller arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    /// The S3 API. As on AWS, conditions see only what the request names, and not the defaults of the bucket.
    S3,
    /// The S3 API, called by replication within the cluster. Policies see it as a service.
    Replication,
    /// Any other API, or a job. Conditions see the object that will exist.
    Other,
    /// An import. Conditions see the object that will exist.
    Import(BucketPolicyUse),
    /// A job that fills a fork, or otherwise adds the objects of a snapshot that a bucket lacks. Conditions see the object
    /// that will exist.
    Fork(BucketPolicyUse),
    /// Work of the store itself, to which no policy applies.
    Store,
}

/// Whether the bucket policy takes part in the decisions on an import or a fork. The policies of the submitter always do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketPolicyUse {
    /// The policy applies.
    Applied,
    /// The policy was copied from the source, where the objects already exist in spite of that policy.
    Ignored,
}

/// A caller that asks for a bucket.
#[derive(Clone, Copy, Debug)]
pub struct BucketRequest<'a> {
    /// The caller and its connection.
    pub origin: &'a Origin,
    /// The bucket, or the alias of a snapshot.
    pub bucket: &'a BucketName,
    /// The account that must own the bucket, if the client names one.
    pub expected_owner: Option<&'a str>,
    /// How the caller arrives.
    pub entry: Entry,
    /// What reads of the past do if versions may be gone.
    pub if_incomplete: IfIncomplete,
}

impl<'a> BucketRequest<'a> {
    /// Describes a request outside of the S3 API that names no owner.
    #[must_use]
    pub fn new(origin: &'a Origin, bucket: &'a BucketName) -> Self {
        Self {
            origin,
            bucket,
            expected_owner: None,
            entry: Entry::Other,
            if_incomplete: IfIncomplete::Fail,
        }
    }
}

/// A bucket that a caller has found. It allows nothing by itself: the methods that take it make their own decision.
#[derive(Clone, Debug)]
pub struct BucketAccess {
    opened: Arc<Opened>,
    entry: Entry,
    /// Whether the row of the bucket was read for this request. Otherwise it may be outdated by a
    /// second, and a command must name the revision of the settings.
    is_current: bool,
    /// What reads of the past do if versions may be gone.
    pub if_incomplete: IfIncomplete,
}

/// What decisions are based on. The futures of all requests contain a [`BucketAccess`], so this is behind a pointer.
#[derive(Debug)]
struct Opened {
    origin: Origin,
    bucket: wire::Bucket,
    settings: Arc<BucketSettings>,
    /// The snapshot that all reads see instead of the present.
    snapshot: Option<Box<wire::BucketSnapshotId>>,
    /// Whether the client has named the owner of the bucket.
    names_owner: bool,
    /// The service that policies see instead of the user.
    service: Option<Writer>,
}

impl BucketAccess {
    /// Returns the bucket.
    #[must_use]
    pub fn bucket(&self) -> &wire::Bucket {
        &self.opened.bucket
    }

    /// Returns the snapshot that the request has named with an alias. The alias of a time also has one, so queries take
    /// [`Self::past_state`] instead.
    #[must_use]
    pub fn snapshot(&self) -> Option<Box<wire::BucketSnapshotId>> {
        self.opened.snapshot.clone()
    }

    /// Returns the settings of the bucket on which decisions are based.
    #[must_use]
    pub fn settings(&self) -> &Arc<BucketSettings> {
        &self.opened.settings
    }

    /// Returns the caller and its connection.
    #[must_use]
    pub fn origin(&self) -> &Origin {
        &self.opened.origin
    }

    /// Returns the account and the identity of the request.
    #[must_use]
    pub fn user(&self) -> &Arc<User> {
        &self.opened.origin.user
    }

    /// Returns the deduplication domain of the chunks of the bucket.
    #[must_use]
    pub fn domain(&self) -> DomainId {
        DomainId(self.bucket().domain)
    }

    /// Returns the request of the same caller, through the same entry point, for a bucket.
    pub(crate) fn request_for<'a>(&'a self, bucket: &'a BucketName) -> BucketRequest<'a> {
        BucketRequest {
            entry: match self.entry {
                // The policy of the source applies to a fork's reads.
                Entry::Fork(_) => Entry::Fork(BucketPolicyUse::Applied),
                entry => entry,
            },
            ..BucketRequest::new(self.origin(), bucket)
        }
    }

    /// Returns the access for copies of a snapshot's objects to the same keys of this bucket, which replace nothing. They
    /// keep the time of their source.
    ///
    /// If this bucket is a fork of that snapshot, its inherited Deny statements do not apply to these copies, because the
    /// objects exist in the source in spite of the statements. A change of the policy ends the exemption.
    #[must_use]
    pub fn for_copies_of(mut self, snapshot: &str) -> Self {
        if inheritance::has_policy_of_fork(self.settings(), snapshot) {
            self.entry = Entry::Fork(BucketPolicyUse::Ignored);
        } else if BucketSnapshotAlias::split(snapshot).is_some() {
            self.entry = Entry::Fork(BucketPolicyUse::Applied);
        }
        self
    }

    /// Returns whether copies keep the `Last-Modified` of their source.
    pub(crate) fn keeps_source_times(&self) -> bool {
        // The listings of a live import show the object of the store in which it has the later time.
        matches!(self.entry, Entry::Fork(_)) && self.settings().import_source.is_none()
    }

    /// Refuses a fork whose job is open, except to that job and to the store. Readers would get a part of the snapshot, a
    /// conditional write would miss the object that has yet to arrive, and the job would undo a deletion.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub fn require_filled(&self) -> Result<(), S3Error> {
        let job = &self.bucket().fork_job;
        if job.is_empty() || matches!(self.entry, Entry::Fork(_) | Entry::Store) {
            return Ok(());
        }
        let message = format!(
            "The bucket is a fork that is still being filled. Wait for the job {job}, or cancel it to use what has arrived. The job runs at the site that created the fork. If no site has that job any more, complete the fork with: cairn admin job submit copy s3://SNAPSHOT-ALIAS s3://{} --keep-existing --name {job}",
            self.bucket().name
        );
        Err(S3Error::because(Code::ServiceUnavailable, message))
    }

    pub(crate) fn is_import(&self) -> bool {
        matches!(self.entry, Entry::Import(_))
    }

    /// Returns the bucket policy, if it applies to the caller.
    fn bucket_policy(&self) -> Option<&Policy> {
        if let Entry::Import(BucketPolicyUse::Ignored) | Entry::Fork(BucketPolicyUse::Ignored) =
            self.entry
        {
            return None;
        }
        self.settings().policy.as_ref()
    }

    /// Returns whether conditions see only what a request names.
    pub(crate) fn is_plain_s3(&self) -> bool {
        match self.entry {
            Entry::S3 | Entry::Replication => true,
            Entry::Other | Entry::Import(_) | Entry::Fork(_) | Entry::Store => false,
        }
    }

    /// Makes a commit fail with `InvalidBucketState` if versioning was suspended after the bucket was read. The write would
    /// otherwise replace the null version, which imports and restores expect to stay.
    pub(crate) fn guard_versions(&self, conditions: &mut wire::Conditions) {
        conditions.if_versioning_enabled = self.bucket().versioning() == wire::Versioning::Enabled;
    }

    /// Returns the revision that a command must name, so that the metadata refuses it if the access
    /// was decided with outdated settings.
    pub(crate) fn assumed_settings(&self) -> Option<bytes::Bytes> {
        (!self.is_current).then(|| self.bucket().settings.clone())
    }
}

impl Service {
    /// Finds a bucket by its current row. Reads of objects use [`Service::find_object`] instead, which finds the object
    /// with the same query.
    ///
    /// # Errors
    /// `NoSuchBucket`, `ServiceUnavailable`, and `AccessDenied` if the client expects another owner.
    #[boxed]
    pub async fn open_bucket(&self, request: &BucketRequest<'_>) -> Result<BucketAccess, S3Error> {
        if let Some(alias) = request.bucket.snapshot() {
            // Boxed, because requests rarely take this path and would all reserve the memory for it.
            return Box::pin(self.open_snapshot(request, alias)).await;
        }
        let bucket = self.bucket(request.bucket).await?;
        self.open_row(request, bucket, None).await
    }

    /// Finds a bucket for a write. Its command must contain the ID of the bucket and the revision of its
    /// settings, because the row of the bucket may have been cached for up to a second. If either
    /// has changed in this time, the metadata refuses the command.
    ///
    /// # Errors
    /// As [`Service::open_bucket`].
    #[boxed]
    pub async fn open_for_write(
        &self,
        request: &BucketRequest<'_>,
    ) -> Result<BucketAccess, S3Error> {
        let cached = self.cached_bucket(request.bucket).await?;
        // A fork must accept writes as soon as its job has ended.
        if cached.as_ref().is_some_and(|row| row.fork_job.is_empty())
            && let Ok(access) = self.open_row(request, cached, None).await
        {
            return Ok(BucketAccess {
                is_current: false,
                ..access
            });
        }
        // The cached bucket may have been deleted, and its settings may have changed.
        self.open_bucket(request).await
    }

    /// Finds the bucket that has the name now, after its cached row has turned out to be outdated.
    ///
    /// # Errors
    /// As [`Service::open_bucket`].
    #[boxed]
    pub(crate) async fn open_again(&self, access: &BucketAccess) -> Result<BucketAccess, S3Error> {
        let bucket = access.bucket();
        let name = BucketName::parse(&bucket.name)?;
        self.buckets.remove(name.as_str());
        let request = BucketRequest {
            expected_owner: access.opened.names_owner.then_some(bucket.owner.as_str()),
            ..access.request_for(&name)
        };
        self.open_bucket(&request).await
    }

    /// Returns the access to a bucket, or to its snapshot, whose row was read for this request.
    ///
    /// # Errors
    /// As [`Service::open_bucket`].
    pub(crate) async fn open_row(
        &self,
        request: &BucketRequest<'_>,
        bucket: Option<wire::Bucket>,
        snapshot: Option<Box<wire::BucketSnapshotId>>,
    ) -> Result<BucketAccess, S3Error> {
        let name = request.bucket.as_str();
        let missing = || S3Error::new(Code::NoSuchBucket).with("BucketName", name);
        let bucket = bucket.ok_or_else(missing)?;
        self.traffic.add_request(&bucket.name, &bucket.owner);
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
        let settings = match self.settings.of(&bucket) {
            Some(settings) => settings,
            None => self.settings(&bucket).await?,
        };
        let opened = Opened {
            settings,
            origin: request.origin.clone(),
            snapshot,
            bucket,
            names_owner: request.expected_owner.is_some(),
            service: None,
        };
        Ok(BucketAccess {
            opened: Arc::new(opened),
            entry: request.entry,
            if_incomplete: request.if_incomplete,
            is_current: true,
        })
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
