//! MinIO's forced deletion, which erases all versions of a key and of the keys below it. It is not implemented, so it is
//! accepted only where an ordinary deletion leaves nothing either.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error, VersionId};
use cairn_wire::metadata::Versioning;

use super::DeleteObject;
use crate::access::Intent;
use crate::version_scan::{ScanStart, VersionScan};
use crate::{BucketAccess, Service};

/// The number of versions in one query. The first version that remains ends the search.
const PAGE_LEN: u32 = 16;

/// The versions that a request erases, by key.
type ErasedVersions<'a> = BTreeMap<&'a [u8], Vec<VersionId>>;

impl Service {
    /// Checks that the ordinary deletion of `objects` leaves no version or delete marker of their keys, or below their keys.
    ///
    /// # Errors
    /// `NotImplemented` if something would remain, `InvalidArgument` for an invalid version ID, `NoSuchBucket` and
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn check_forced_deletion(
        &self,
        access: &BucketAccess,
        objects: &[DeleteObject<'_>],
    ) -> Result<(), S3Error> {
        // Versioning may have been enabled since the row of the bucket was cached.
        let access = &self.open_again(access).await?;
        let bucket = access.bucket();
        let mut erased = ErasedVersions::new();
        for object in objects {
            let intent = Intent::Delete {
                key: object.key,
                version_id: object.version_id,
                if_match: object.conditions.etags.if_match.as_ref(),
            };
            // The deletion itself reports the denial, and the caller learns nothing about the key.
            if !self.allows(access, intent).await? {
                continue;
            }
            let version = match (object.version_id, bucket.versioning()) {
                (Some(id), _) => VersionId::parse(id)?,
                (None, Versioning::None) => VersionId::Null,
                (None, Versioning::Enabled | Versioning::Suspended) => {
                    return Err(refusal("this bucket keeps versions and delete markers"));
                }
            };
            let key = object.key.as_str().as_bytes();
            erased.entry(key).or_default().push(version);
        }
        if !erased.is_empty() && self.unfinished_import(bucket).await?.is_some() {
            return Err(refusal("this bucket has objects that are not imported yet"));
        }
        for key in erased.keys() {
            let folder = [key.strip_suffix(b"/").unwrap_or(key), b"/"].concat();
            if self
                .keeps_version(bucket.id, Scope::Key(key), &erased)
                .await?
                || self
                    .keeps_version(bucket.id, Scope::Folder(&folder), &erased)
                    .await?
            {
                return Err(refusal(
                    "other versions of the key, or objects below it, would remain",
                ));
            }
        }
        Ok(())
    }

    /// Returns whether the scope has a version that is not erased. This reads at most one page more than `erased` fills.
    async fn keeps_version(
        &self,
        bucket: u64,
        scope: Scope<'_>,
        erased: &ErasedVersions<'_>,
    ) -> Result<bool, S3Error> {
        let (Scope::Key(prefix) | Scope::Folder(prefix)) = scope;
        let scan = VersionScan::new(bucket, ScanStart::First);
        let mut scan = scan.with_prefix(Bytes::copy_from_slice(prefix));
        loop {
            let page = scan.next_page(self, PAGE_LEN).await?;
            for row in &page.versions {
                if matches!(scope, Scope::Key(key) if *key != *row.key) {
                    return Ok(false);
                }
                let version = VersionId::of_row(row.versioned, &row.version);
                if !erased
                    .get(&*row.key)
                    .is_some_and(|ids| ids.contains(&version))
                {
                    return Ok(true);
                }
            }
            if !page.truncated {
                return Ok(false);
            }
        }
    }
}

/// The keys whose versions are searched.
#[derive(Clone, Copy)]
enum Scope<'a> {
    /// This key alone.
    Key(&'a [u8]),
    /// All keys with this prefix.
    Folder(&'a [u8]),
}

fn refusal(reason: &str) -> S3Error {
    let message = format!(
        "Forced deletion (x-minio-force-delete) is not implemented, and {reason}. Nothing was deleted. Delete each version, \
         for example with `mc rm --versions --force`."
    );
    S3Error::because(Code::NotImplemented, message)
}
