//! Reads a snapshot under its alias. `cairn_bucket_snapshots` creates and deletes snapshots.
//!
//! Clients see a bucket without versioning that cannot be changed. Policies see the real bucket and the actions for versions.

use cairn_boxed::boxed;
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_objects::{Code, ObjectKey, S3Error, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::{BucketSnapshotId, BucketSnapshotState, Versioning};

use crate::access::{BucketRequest, Existing, Facet, Intent, Listed, Listing};
use crate::objects::Version;
use crate::{BucketAccess, Service};

/// Returns the error for a change of a snapshot.
#[must_use]
pub fn read_only() -> S3Error {
    let message = "A snapshot is read-only. Write to its bucket, or to a fork of the snapshot.";
    S3Error::because(Code::AccessDenied, message)
}

/// Returns the error for a snapshot that does not exist.
#[must_use]
pub fn missing(alias: BucketSnapshotAlias<'_>) -> S3Error {
    let message = format!(
        "There is no snapshot {} of a bucket {}.",
        alias.name, alias.bucket
    );
    S3Error::because(Code::NoSuchBucket, message).with("BucketName", alias.to_string())
}

/// Returns the error for a snapshot that was deleted during the request.
#[must_use]
pub fn gone() -> S3Error {
    S3Error::because(Code::NoSuchBucket, "The snapshot has been deleted.")
}

/// Returns the error for a request that names both a snapshot and a time.
#[must_use]
pub fn has_no_past() -> S3Error {
    S3Error::because(
        Code::InvalidArgument,
        "A snapshot has only one state, so it cannot be read as of a time.",
    )
}

/// A snapshot that can be read.
struct ReadableSnapshot {
    /// Its bucket, which appears to have no versioning.
    bucket: wire::Bucket,
    id: Box<BucketSnapshotId>,
    is_incomplete: bool,
}

impl Service {
    /// Returns a bucket with the snapshot of this name, or with all snapshots if the name is empty. The caller authorizes that.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn bucket_snapshots(
        &self,
        bucket: &str,
        name: &str,
    ) -> Result<wire::BucketSnapshotsAnswer, S3Error> {
        let query = wire::GetBucketSnapshots {
            bucket: bucket.to_owned(),
            name: name.to_owned(),
        };
        Ok(self.path.metadata.bucket_snapshots(query).await?)
    }

    async fn readable_snapshot(
        &self,
        alias: BucketSnapshotAlias<'_>,
    ) -> Result<ReadableSnapshot, S3Error> {
        let answer = self.bucket_snapshots(alias.bucket, alias.name).await?;
        let found = answer
            .snapshots
            .into_iter()
            .find(|one| one.name == alias.name);
        let (Some(mut bucket), Some(found)) = (answer.bucket, found) else {
            return Err(missing(alias));
        };
        if found.state() == BucketSnapshotState::Arriving {
            let message = "The versions of this snapshot are still arriving from another site.";
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        bucket.set_versioning(Versioning::None);
        Ok(ReadableSnapshot {
            is_incomplete: found.state() == BucketSnapshotState::Incomplete,
            bucket,
            id: Box::new(BucketSnapshotId {
                name: found.name,
                stamp: found.stamp,
            }),
        })
    }

    /// Finds a snapshot of a bucket, if the caller may list its keys with a prefix.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchBucket`, and `ServiceUnavailable`, also while it arrives from another site.
    #[boxed]
    pub async fn snapshot_id(
        &self,
        access: &BucketAccess,
        name: &str,
        prefix: &str,
    ) -> Result<Box<BucketSnapshotId>, S3Error> {
        let listing = Listing::of(Listed::Past, prefix);
        self.check(access, Intent::List(listing)).await?;
        let bucket = &access.bucket().name;
        Ok(self
            .readable_snapshot(BucketSnapshotAlias { bucket, name })
            .await?
            .id)
    }

    /// Returns whether another site has deleted versions of a snapshot.
    pub(crate) async fn is_incomplete(
        &self,
        alias: BucketSnapshotAlias<'_>,
    ) -> Result<bool, S3Error> {
        Ok(self.readable_snapshot(alias).await?.is_incomplete)
    }

    /// Returns the next keys that differ from a snapshot which [`Service::snapshot_id`] has found.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchBucket` if it was deleted since, and `ServiceUnavailable`.
    #[boxed]
    pub async fn diff_snapshot(
        &self,
        access: &BucketAccess,
        mut query: wire::DiffBucketSnapshot,
    ) -> Result<wire::BucketSnapshotDiff, S3Error> {
        let prefix = String::from_utf8_lossy(&query.prefix).into_owned();
        let listing = Listing::of(Listed::Past, &prefix);
        self.record(access, Intent::List(listing)).await?;
        query.bucket = access.bucket().id;
        let answer = self.path.metadata.bucket_snapshot_diff(query).await?;
        if answer.missing {
            Err(gone())
        } else {
            Ok(answer)
        }
    }

    /// As [`Service::open_bucket`], for an alias.
    pub(crate) async fn open_snapshot(
        &self,
        request: &BucketRequest<'_>,
        alias: BucketSnapshotAlias<'_>,
    ) -> Result<BucketAccess, S3Error> {
        let ReadableSnapshot { bucket, id, .. } = self.readable_snapshot(alias).await?;
        self.open_row(request, Some(bucket), Some(id)).await
    }

    /// As [`Service::query_object`], for an alias.
    pub(crate) async fn look_up_in_snapshot(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        alias: BucketSnapshotAlias<'_>,
        mut query: wire::FindObject,
        version: Version,
    ) -> Result<(BucketAccess, wire::FoundAnswer), S3Error> {
        let ReadableSnapshot { bucket, id, .. } = self.readable_snapshot(alias).await?;
        query.bucket.clone_from(&bucket.name);
        let answer = self.query_snapshot(query, id.clone(), version).await?;
        let access = self.open_row(request, Some(bucket), Some(id)).await?;
        let object = Existing::of(answer.object.as_deref());
        self.record(&access, Intent::read(key, version, Facet::Content, object))
            .await?;
        Ok((access, answer))
    }

    /// Queries the object that a snapshot shows. A client can name it as the null version, or by its id in the bucket.
    pub(crate) async fn query_snapshot(
        &self,
        query: wire::FindObject,
        id: Box<BucketSnapshotId>,
        version: Version,
    ) -> Result<wire::FoundAnswer, S3Error> {
        let named = match version {
            Version::AsOf(_) => return Err(has_no_past()),
            Version::Id(VersionId::Id(named)) => Some(named.to_bytes()),
            Version::Newest | Version::Id(VersionId::Null) => None,
        };
        let query = wire::FindVersion {
            bucket: query.bucket,
            key: query.key,
            chunks: query.chunks,
            bare: query.bare,
            which: Some(Which::Snapshot(id)),
        };
        let mut answer = self.path.metadata.find_version(query).await?;
        if answer.bucket.is_none() || answer.earliest_ms != 0 {
            return Err(gone());
        }
        answer.object = answer
            .object
            .filter(|object| named.is_none_or(|named| object.version == named.as_slice()));
        Ok(answer)
    }
}
