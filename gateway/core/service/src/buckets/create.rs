//! Creates a bucket.

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_identity::Origin;
use cairn_objects::settings::{OwnershipControls, PublicAccessBlock, Setting, Tagging};
use cairn_objects::{BucketName, Code, S3Error};
use cairn_policy::{Acl, CannedAcl, RequestedAcl};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use super::SourceBucket;
use super::location::{LOCAL, US_EAST_1};
use crate::Service;
use crate::access::BucketAction;
use crate::acls::{self, Holder};
use crate::settings::{parse, to_row};

/// Input of [`Service::create_bucket`].
#[derive(Clone, Debug)]
pub struct CreateBucket<'a> {
    /// The name of the bucket.
    pub name: &'a BucketName,
    /// The location constraint, if there is one.
    pub location: Option<String>,
    /// The region for which the request was signed.
    pub signed_region: Option<&'a str>,
    /// The requested object ownership.
    pub object_ownership: Option<&'a str>,
    /// The access control list. `None` gives access to the owner only.
    pub acl: Option<RequestedAcl>,
    /// The tags, if there are any.
    pub tags: Option<Tagging>,
    /// Whether the bucket gets versioning and object lock, which cannot be undone.
    pub object_lock: bool,
}

impl CreateBucket<'_> {
    /// Returns what conditions see of the request.
    fn named(&self) -> (Option<&RequestedAcl>, Option<&str>) {
        (self.acl.as_ref(), self.object_ownership)
    }
}

/// Returns the command that creates a bucket as a request without options does. It is for a store that is starting, and
/// has no gateway yet.
///
/// # Errors
/// `InternalError` for a setting that cannot be stored.
pub fn plain_bucket(
    name: &BucketName,
    owner: &str,
    blocks_public_access: bool,
) -> Result<Command, S3Error> {
    let mut settings = Vec::new();
    if blocks_public_access {
        let block = PublicAccessBlock::of_everything();
        settings.push(to_row(&Setting::PublicAccessBlock(block))?);
    }
    Ok(Command::CreateBucket(wire::CreateBucket {
        name: name.as_str().to_owned(),
        owner: owner.to_owned(),
        settings,
        ..Default::default()
    }))
}

impl Service {
    /// Creates a bucket that belongs to the account of the caller. The caller must be allowed to create
    /// it.
    ///
    /// # Errors
    /// - `BucketAlreadyExists` if the bucket belongs to another account, or has another access control
    ///   list.
    /// - `BucketAlreadyOwnedByYou` if it belongs to this account, except in us-east-1.
    /// - `InvalidLocationConstraint`.
    /// - `InvalidBucketAclWithObjectOwnership` and `InvalidBucketAclWithBlockPublicAccessError` for a list
    ///   that the settings of the bucket forbid, and the errors of an invalid list.
    /// - `AccessDenied` for a list or an object ownership that the caller may not set.
    /// - `OperationAborted` and `ServiceUnavailable`.
    #[boxed]
    pub async fn create_bucket(
        &self,
        origin: &Origin,
        bucket: CreateBucket<'_>,
    ) -> Result<(), S3Error> {
        let has_tags = bucket.tags.is_some();
        if bucket.object_lock {
            self.check_object_lock(origin, &bucket)?;
        }
        let acl = self.first_acl(origin, &bucket).await?;
        let settings = self.first_settings(origin, &bucket, &acl).await?;
        let mut location = bucket.location.unwrap_or_default();
        let is_local = location.eq_ignore_ascii_case(LOCAL);
        if is_local {
            location.clear();
        }
        self.check_location(&location, bucket.signed_region).await?;
        let session = self.enter().await?;
        let command = Command::CreateBucket(wire::CreateBucket {
            name: bucket.name.as_str().to_owned(),
            owner: origin.user.id.clone(),
            location,
            settings,
            object_lock: bucket.object_lock,
            is_local,
            ..Default::default()
        });
        match session.propose(command).await {
            Ok(_) => Ok(()),
            Err(CommitError::Refused {
                refusal: Refusal::BucketExists,
                ..
            }) => {
                self.existing_bucket(&acl, bucket.name, bucket.object_lock, has_tags, is_local)
                    .await
            }
            Err(CommitError::Refused {
                refusal: Refusal::BucketState,
                ..
            }) => {
                let message = "Multi-site replication is not configured. Create an ordinary bucket, and name it in `cairn site token --local`.";
                Err(S3Error::because(Code::InvalidLocationConstraint, message))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Creates a bucket for the objects of `original`, a bucket in a backup with these `settings`. It gets the owner, the
    /// versioning and the [inherited settings](Service::inherited_settings).
    ///
    /// # Errors
    /// `BucketAlreadyExists`, `InvalidRequest`, `ServiceUnavailable`.
    #[boxed]
    pub async fn recreate_bucket(
        &self,
        name: &BucketName,
        original: &wire::Bucket,
        settings: &[wire::BucketSetting],
    ) -> Result<(), S3Error> {
        let source = SourceBucket {
            name: &original.name,
            settings: &parse(&original.name, settings)?,
            snapshot: None,
        };
        let settings = self.inherited_settings(source, name).await?;
        // A copy under another name must stay deletable.
        let object_lock = original.object_lock && original.name == name.as_str();
        let command = Command::CreateBucket(wire::CreateBucket {
            name: name.as_str().to_owned(),
            owner: original.owner.clone(),
            location: original.location.clone(),
            settings,
            object_lock,
            default_retention: original.default_retention.filter(|_| object_lock),
            versioning: original.versioning() != wire::Versioning::None,
            is_local: original.is_local,
            ..Default::default()
        });
        self.enter().await?.propose(command).await?;
        Ok(())
    }

    /// Returns the result for a bucket that exists already. In us-east-1, AWS reports success to the owner of the
    /// bucket and replaces its access control list. Cairn never replaces it, so it reports success only if the list is
    /// the same. A client that asks for object lock relies on it. Tags are never taken over, also on AWS, so a request
    /// with tags gets an error.
    async fn existing_bucket(
        &self,
        acl: &Acl,
        name: &BucketName,
        object_lock: bool,
        has_tags: bool,
        is_local: bool,
    ) -> Result<(), S3Error> {
        let error = match self.bucket(name).await? {
            Some(bucket) if bucket.owner != acl.owner => S3Error::new(Code::BucketAlreadyExists),
            Some(bucket) if object_lock && !bucket.object_lock => {
                let message = "The bucket already exists and belongs to you, but has no object lock. Use \
                               PutObjectLockConfiguration to enable it.";
                S3Error::because(Code::BucketAlreadyOwnedByYou, message)
            }
            Some(bucket) if is_local && !bucket.is_local => {
                let message = "The bucket already exists and belongs to you, but is not local.";
                S3Error::because(Code::BucketAlreadyExists, message)
            }
            Some(bucket) if self.region == US_EAST_1 && !has_tags => {
                let settings = self.settings(&bucket).await?;
                if acls::of_bucket(&bucket, &settings) == *acl {
                    return Ok(());
                }
                let message = "The bucket already exists and belongs to you, but has another access control list. Use \
                               PutBucketAcl to change it.";
                S3Error::because(Code::BucketAlreadyExists, message)
            }
            Some(_) => S3Error::new(Code::BucketAlreadyOwnedByYou),
            // The bucket was deleted after the command failed, so another attempt can succeed.
            None => S3Error::new(Code::OperationAborted),
        };
        Err(error.with("BucketName", name.as_str()))
    }

    /// Authorizes the creation of a bucket with object lock.
    fn check_object_lock(&self, origin: &Origin, bucket: &CreateBucket<'_>) -> Result<(), S3Error> {
        for action in [
            BucketAction::PutBucketVersioning,
            BucketAction::PutBucketObjectLockConfiguration,
        ] {
            self.check_new_bucket(origin, bucket.name, action, bucket.named())?;
        }
        Ok(())
    }

    /// Returns the access control list that a new bucket begins with.
    async fn first_acl(&self, origin: &Origin, bucket: &CreateBucket<'_>) -> Result<Acl, S3Error> {
        let owner = origin.user.id.as_str();
        let Some(requested) = &bucket.acl else {
            return Ok(CannedAcl::Private.for_bucket(owner));
        };
        let acl = self.resolve(Holder::Bucket(owner), requested).await?;
        if acls::to_setting(&acl).is_none() {
            return Ok(acl);
        }
        self.check_new_bucket(
            origin,
            bucket.name,
            BucketAction::PutBucketAcl,
            bucket.named(),
        )?;
        let controls = match bucket.object_ownership {
            Some(ownership) => OwnershipControls::of(ownership),
            None => self.ownership_of(None).await?,
        };
        if !controls.allow_acls() {
            return Err(S3Error::new(Code::InvalidBucketAclWithObjectOwnership));
        }
        if acl.is_public() && self.blocks_public_access().await? {
            let code = Code::InvalidBucketAclWithBlockPublicAccessError;
            return Err(S3Error::new(code));
        }
        Ok(acl)
    }

    /// Returns whether new buckets block public access.
    pub(super) async fn blocks_public_access(&self) -> Result<bool, S3Error> {
        let view = self.path.views.get().await?;
        Ok(view.blocks_public_access)
    }

    /// Returns the settings that a new bucket begins with.
    async fn first_settings(
        &self,
        origin: &Origin,
        bucket: &CreateBucket<'_>,
        acl: &Acl,
    ) -> Result<Vec<wire::BucketSetting>, S3Error> {
        let controls = bucket.object_ownership.map(OwnershipControls::of);
        let block = self.blocks_public_access().await?;
        let block = block.then(PublicAccessBlock::of_everything);
        let settings = [
            controls.clone().map(Setting::OwnershipControls),
            bucket.tags.clone().map(Setting::Tagging),
            block.map(Setting::PublicAccessBlock),
            acls::to_setting(acl).map(Setting::BucketAcl),
        ];
        let settings: Vec<Setting> = settings.into_iter().flatten().collect();
        if settings.is_empty() {
            return Ok(Vec::new());
        }
        if bucket.tags.is_some() {
            self.check_new_bucket(
                origin,
                bucket.name,
                BucketAction::TagResource,
                bucket.named(),
            )?;
        }
        if controls.is_some() {
            self.check_new_bucket(
                origin,
                bucket.name,
                BucketAction::PutBucketOwnershipControls,
                bucket.named(),
            )?;
        }
        settings.iter().map(to_row).collect()
    }
}
