//! The tags and the lock that a write gives to an object. Each needs a permission of its own.

use cairn_boxed::boxed;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::{BucketName, ObjectKey, ObjectLock, ObjectTags, S3Error};

use crate::access::ObjectState;
use crate::locks::require_lock;
use crate::{BucketAccess, Service};

/// The end of a retention in a request, as clients know it.
const RETAIN_UNTIL: &str = "x-amz-object-lock-retain-until-date";

/// Returns the actions of a write with tags or a lock, besides `s3:PutObject`.
pub(crate) fn actions(has_tags: bool, lock: ObjectLock) -> impl Iterator<Item = &'static str> {
    let needed = [
        (has_tags, "s3:PutObjectTagging"),
        (lock.retention.is_some(), "s3:PutObjectRetention"),
        (lock.legal_hold, "s3:PutObjectLegalHold"),
    ];
    needed
        .into_iter()
        .filter_map(|(is_needed, action)| is_needed.then_some(action))
}

impl Service {
    /// Authorizes the tags and the lock of a new object, and checks that the bucket can have them.
    ///
    /// # Errors
    /// `AccessDenied`; `InvalidArgument` for a retention that has ended; `InvalidRequest` for a lock in a
    /// bucket without object lock; `NotImplemented` below the feature level of versions;
    /// `ServiceUnavailable`.
    #[boxed]
    pub(crate) async fn check_additions(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        has_tags: bool,
        lock: ObjectLock,
    ) -> Result<(), S3Error> {
        if !has_tags && lock == ObjectLock::default() {
            return Ok(());
        }
        // Boxed, because requests rarely take this path and would all reserve the memory for it.
        Box::pin(async {
            if let Some(retention) = lock.retention {
                self.check_end(retention, RETAIN_UNTIL)?;
            }
            let what = "Tags and locks of objects";
            self.require_versions(what, "writing an object with them")
                .await?;
            let actions: Vec<&str> = actions(has_tags, lock).collect();
            self.check(access, &actions, Some(key), ObjectState::New)
                .await?;
            if lock == ObjectLock::default() {
                Ok(())
            } else {
                self.check_lockable(access).await
            }
        })
        .await
    }

    /// Checks that the bucket has object lock. The row on which access was decided may be outdated by a
    /// second, so it is read again before a request is refused.
    async fn check_lockable(&self, access: &BucketAccess) -> Result<(), S3Error> {
        let refused = match require_lock(access.bucket()) {
            Err(refused) if access.assumed_settings().is_some() => refused,
            current => return current,
        };
        let name = BucketName::parse(&access.bucket().name)?;
        match self.bucket(&name).await? {
            Some(bucket) => require_lock(&bucket),
            None => Err(refused),
        }
    }

    /// Removes the tags and the lock from the headers of a response, unless the caller may read them.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn hide_additions(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        object: ObjectState<'_>,
        headers: &mut ObjectHeaders,
    ) -> Result<(), S3Error> {
        if headers.tags.is_empty() && headers.lock == ObjectLock::default() {
            return Ok(());
        }
        // Boxed, because requests rarely take this path and would all reserve the memory for it.
        Box::pin(async {
            let allows = |action| self.allows(access, action, key, object);
            if !headers.tags.is_empty() && !allows("s3:GetObjectTagging").await? {
                headers.tags = ObjectTags::default();
            }
            if headers.lock.retention.is_some() && !allows("s3:GetObjectRetention").await? {
                headers.lock.retention = None;
            }
            if headers.lock.legal_hold && !allows("s3:GetObjectLegalHold").await? {
                headers.lock.legal_hold = false;
            }
            Ok(())
        })
        .await
    }
}
