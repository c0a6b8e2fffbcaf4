//! The tags and the lock that a write gives to an object, and that a read shows.

use cairn_boxed::boxed;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::{BucketName, ObjectKey, ObjectLock, ObjectTags, S3Error};
use cairn_wire::metadata as wire;

use crate::access::{Existing, Facet, Intent};
use crate::locks::require_lock;
use crate::objects::Version;
use crate::{BucketAccess, Service};

/// The end of a retention in a request, as clients know it.
const RETAIN_UNTIL: &str = "x-amz-object-lock-retain-until-date";

impl Service {
    /// Checks that the bucket can have the lock of a new object.
    ///
    /// # Errors
    /// `InvalidArgument` for a retention that has ended; `InvalidRequest` for a lock in a
    /// bucket without object lock; `ServiceUnavailable`.
    #[boxed]
    pub(crate) async fn check_new_lock(
        &self,
        access: &BucketAccess,
        lock: ObjectLock,
    ) -> Result<(), S3Error> {
        if lock == ObjectLock::default() {
            return Ok(());
        }
        // Boxed, because requests rarely take this path and would all reserve the memory for it.
        Box::pin(async {
            if let Some(retention) = lock.retention {
                self.check_end(retention, RETAIN_UNTIL)?;
            }
            self.check_lockable(access).await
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
        object: &wire::Object,
        headers: &mut ObjectHeaders,
    ) -> Result<(), S3Error> {
        if headers.tags.is_empty() && headers.lock == ObjectLock::default() {
            return Ok(());
        }
        // Boxed, because requests rarely take this path and would all reserve the memory for it.
        Box::pin(async {
            let found = Existing::Found(object);
            let allows =
                |facet| self.allows(access, Intent::read(key, Version::Newest, facet, found));
            if !headers.tags.is_empty() && !allows(Facet::Tags).await? {
                headers.tags = ObjectTags::default();
            }
            if headers.lock.retention.is_some() && !allows(Facet::Retention).await? {
                headers.lock.retention = None;
            }
            if headers.lock.legal_hold && !allows(Facet::LegalHold).await? {
                headers.lock.legal_hold = false;
            }
            Ok(())
        })
        .await
    }
}
