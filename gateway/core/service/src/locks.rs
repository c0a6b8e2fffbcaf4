//! Reads and changes what protects versions of objects from their deletion.
//!
//! The state machine checks every deletion and every change of a lock. This module checks what a client
//! asks for, and which callers may ask for it.

use cairn_boxed::boxed;
use cairn_objects::lock::{DefaultRetention, ObjectLock, Retention};
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::access::{About, Change, Existing, Facet};
use crate::acls::ObjectRequest;
use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, BucketPermit, Service, attributes};

impl Service {
    /// Returns the default retention of a bucket with object lock, if it has one.
    ///
    /// # Errors
    /// `ObjectLockConfigurationNotFoundError` for a bucket without object lock.
    pub fn lock_configuration(access: &BucketAccess) -> Result<Option<DefaultRetention>, S3Error> {
        let bucket = access.bucket();
        if bucket.object_lock {
            Ok(attributes::default_retention(bucket))
        } else {
            let error = S3Error::new(Code::ObjectLockConfigurationNotFoundError);
            Err(error.with("BucketName", bucket.name.as_str()))
        }
    }

    /// Enables object lock for a bucket, which cannot be undone, and replaces its default retention.
    ///
    /// # Errors
    /// `InvalidBucketState` unless versioning is enabled, `NoSuchBucket`, `ServiceUnavailable`.
    #[boxed]
    pub async fn put_lock_configuration(
        &self,
        access: &BucketPermit,
        default: Option<DefaultRetention>,
    ) -> Result<(), S3Error> {
        let command = Command::PutLockConfiguration(wire::PutLockConfiguration {
            bucket: access.bucket().id,
            default_retention: default.map(attributes::default_retention_row),
            ..Default::default()
        });
        let changed = self.change_settings(access, command).await;
        changed.map_err(|refused| match refused.code() {
            Code::InvalidBucketState => {
                let message = "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration";
                S3Error::because(Code::InvalidBucketState, message)
            }
            _ => refused,
        })
    }

    /// Returns the retention of a version.
    ///
    /// # Errors
    /// Those of [`Service::read_row`], and `InvalidRequest` for a bucket without object lock.
    #[boxed]
    pub async fn object_retention(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
    ) -> Result<Option<Retention>, S3Error> {
        let lock = self.object_lock(access, object, Facet::Retention).await?;
        Ok(lock.retention)
    }

    /// Returns whether a version has a legal hold.
    ///
    /// # Errors
    /// As [`Service::object_retention`].
    #[boxed]
    pub async fn has_legal_hold(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
    ) -> Result<bool, S3Error> {
        let lock = self.object_lock(access, object, Facet::LegalHold).await?;
        Ok(lock.legal_hold)
    }

    async fn object_lock(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        facet: Facet<'_>,
    ) -> Result<ObjectLock, S3Error> {
        let row = self.owned_row(access, object, About::Read(facet)).await?;
        require_lock(access.bucket())?;
        let attributes = row.attributes.as_ref();
        Ok(attributes.map(attributes::lock).unwrap_or_default())
    }

    /// Replaces or removes the retention of a version. With `bypass`, a caller with the permission can
    /// shorten or remove a retention in governance mode.
    ///
    /// # Errors
    /// Those of [`Service::amend`]; `InvalidArgument` for an end in the past; `InvalidRequest` for a
    /// bucket without object lock.
    #[boxed]
    pub async fn put_retention(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        retention: Option<Retention>,
        bypass: bool,
    ) -> Result<(), S3Error> {
        if let Some(retention) = retention {
            self.check_end(retention, "RetainUntilDate")?;
        }
        let version = Version::named(object.version_id)?;
        let bypassing = About::Change(Change::BypassGovernance(retention));
        let bypassing = bypassing.intent(object.key, version, Existing::Unknown);
        // Without the permission, a request has the same result as if it did not ask.
        let bypass_governance = bypass && self.allows(access, bypassing).await?;
        let change = |row: &wire::Object| {
            require_lock(access.bucket())?;
            Ok(Some(Command::PutObjectLock(wire::PutObjectLock {
                retention: Some(attributes::retention_row(retention)),
                bypass_governance,
                ..lock_of(access, object.key, row)
            })))
        };
        self.amend(access, object, Change::Retention(retention), change)
            .await
            .map(drop)
    }

    /// Gives a version a legal hold, or removes it.
    ///
    /// # Errors
    /// Those of [`Service::amend`], and `InvalidRequest` for a bucket without object lock.
    #[boxed]
    pub async fn put_legal_hold(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        is_on: bool,
    ) -> Result<(), S3Error> {
        let change = |row: &wire::Object| {
            require_lock(access.bucket())?;
            Ok(Some(Command::PutObjectLock(wire::PutObjectLock {
                legal_hold: Some(is_on),
                ..lock_of(access, object.key, row)
            })))
        };
        self.amend(access, object, Change::LegalHold { is_on }, change)
            .await
            .map(drop)
    }

    /// Checks that a retention ends in the future. `argument` is the name that the client knows.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub(crate) fn check_end(
        &self,
        retention: Retention,
        argument: &'static str,
    ) -> Result<(), S3Error> {
        if retention.until.millis() > self.clock.wall() {
            return Ok(());
        }
        let message = "The retain until date must be in the future!";
        let until = retention.until.to_iso8601();
        Err(S3Error::argument(argument, until, message))
    }
}

/// Returns a command that changes nothing about the lock of a version yet.
fn lock_of(access: &BucketAccess, key: &ObjectKey, row: &wire::Object) -> wire::PutObjectLock {
    wire::PutObjectLock {
        bucket: access.bucket().id,
        key: to_bytes(key),
        version: row.version.clone(),
        ..Default::default()
    }
}

/// Checks that a bucket has object lock.
///
/// # Errors
/// `InvalidRequest`.
pub(crate) fn require_lock(bucket: &wire::Bucket) -> Result<(), S3Error> {
    if bucket.object_lock {
        Ok(())
    } else {
        let message = "Bucket is missing Object Lock Configuration";
        Err(S3Error::because(Code::InvalidRequest, message))
    }
}

#[cfg(test)]
mod tests;
