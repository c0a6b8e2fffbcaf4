//! Reads a snapshot, or a point in time, under its alias. `cairn_bucket_snapshots` creates and deletes snapshots.
//!
//! Clients see a bucket without versioning that cannot be changed. Policies see the real bucket and the actions for versions.

use cairn_boxed::boxed;
use cairn_model::bucket_snapshot::{BucketSnapshotAlias, GONE_MS, time_of_name};
use cairn_objects::{Code, ObjectKey, S3Error, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::{BucketSnapshotId, BucketSnapshotState, Versioning};

use crate::access::{BucketRequest, Existing, Facet, Intent, Listed, Listing};
use crate::objects::{Version, check_time};
use crate::{BucketAccess, Service};

/// Returns the error for a change of a snapshot.
#[must_use]
pub fn read_only() -> S3Error {
    let message = "The alias of a snapshot or a time is read-only. Write to its bucket, or to a fork of a snapshot.";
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
        "An alias has only one state, so it cannot be read as of a time.",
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
        if time_of_name(alias.name).is_some() {
            self.require_exact_past().await?;
            let mut bucket = answer.bucket.ok_or_else(|| {
                S3Error::new(Code::NoSuchBucket).with("BucketName", alias.to_string())
            })?;
            bucket.set_versioning(Versioning::None);
            let id = Box::new(BucketSnapshotId {
                name: alias.name.to_owned(),
                ..BucketSnapshotId::default()
            });
            return Ok(ReadableSnapshot {
                bucket,
                id,
                is_incomplete: false,
            });
        }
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
        let alias = BucketSnapshotAlias { bucket, name };
        if alias.is_of_time() {
            return Err(missing(alias));
        }
        Ok(self.readable_snapshot(alias).await?.id)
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
        let known = check_time(access.bucket(), answer.earliest_ms)
            .and(access.if_incomplete.check(answer.incomplete.as_deref()));
        let object = match known {
            Ok(()) => Existing::of(answer.object.as_deref()),
            Err(_) => Existing::Unknown,
        };
        self.record(&access, Intent::read(key, version, Facet::Content, object))
            .await?;
        known.map(|()| (access, answer))
    }

    /// Queries the object that an alias shows. A client can name it as the null version, or by its id in the bucket.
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
        let which = match time_of_name(&id.name) {
            Some(time_ms) => {
                self.await_time(time_ms).await?;
                Which::AsOfMs(time_ms)
            }
            None => Which::Snapshot(id),
        };
        let query = wire::FindVersion {
            bucket: query.bucket,
            key: query.key,
            chunks: query.chunks,
            bare: query.bare,
            which: Some(which),
        };
        let mut answer = self.path.metadata.find_version(query).await?;
        if answer.bucket.is_none() || answer.earliest_ms == GONE_MS {
            return Err(gone());
        }
        answer.object = answer
            .object
            .filter(|object| !object.delete_marker)
            .filter(|object| named.is_none_or(|named| object.version == named.as_slice()));
        Ok(answer)
    }
}
