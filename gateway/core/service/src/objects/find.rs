//! Finds a version of an object.
//!
//! ```text
//!   GET /bucket/key                  FindObject: the newest version
//!                                      └─ none, but the bucket has versions ──> FindVersion: a delete marker?
//!   GET /bucket/key?versionId=...    FindVersion
//! ```
//!
//! A delete marker is the newest version of a deleted object. Readers of the object learn about it
//! from the headers of the error.

use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::session::Entered;
use cairn_model::bucket_snapshot::GONE_MS;
use cairn_model::planted::{Bug, planted};
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_rpc::read_index::{self, SharedRows};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Versioning;
use cairn_wire::metadata::find_version::Which;

use crate::access::{About, BucketRequest, Existing, Facet, Intent, Purpose, StoreAccess};
use crate::old_store::{self, Fetched};
use crate::past::IfIncomplete;
use crate::{BucketAccess, Service, attributes, bucket_snapshots, tuning};

/// The version of an object that a request means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// The newest version.
    #[default]
    Newest,
    /// The version with this id.
    Id(VersionId),
    /// The version that was the newest at this point in time.
    AsOf(Timestamp),
}

impl Version {
    /// Returns the version that a client names. Without an id, this is the newest one.
    ///
    /// # Errors
    /// `InvalidArgument` for a text that no version has as its id.
    pub fn named(id: Option<&str>) -> Result<Self, S3Error> {
        id.map_or(Ok(Self::Newest), |id| VersionId::parse(id).map(Self::Id))
    }

    /// Returns the version in the form of a query.
    fn which(self) -> Option<Which> {
        match self {
            Self::Newest => None,
            Self::Id(id) => Some(Which::Version(to_row_version(id))),
            Self::AsOf(time) => Some(Which::AsOfMs(time.millis())),
        }
    }
}

/// Returns a version id in the form in which queries and commands contain it. The null version is empty.
pub fn to_row_version(id: VersionId) -> Bytes {
    match id {
        VersionId::Null => Bytes::new(),
        VersionId::Id(version) => Bytes::copy_from_slice(&version.to_bytes()),
    }
}

/// Returns the version id that responses to reads contain. A bucket that never had versions shows none.
#[must_use]
pub fn shown_id(bucket: &wire::Bucket, object: &wire::Object) -> Option<VersionId> {
    let has_versions = bucket.versioning() != Versioning::None;
    has_versions.then(|| VersionId::of_row(object.versioned, &object.version))
}

/// Returns the version id that responses to writes contain. AWS sends none for a null version.
pub(crate) fn written_id(reply: &wire::Reply) -> Option<VersionId> {
    let is_versioned = reply.versioned;
    is_versioned.then(|| VersionId::of_row(is_versioned, &reply.version))
}

/// The purpose of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoundFor {
    /// To describe the object.
    Head,
    /// To read its bytes.
    Bytes,
}

/// The result of a lookup by [`Service::find_object`], and the proof that the caller may read the content. The methods
/// that take it read only the row in it, so it is no proof for another key.
#[derive(Debug)]
pub struct Found {
    /// The session, if bytes are to be read. It was entered before the query, so the chunks in the
    /// row are kept.
    pub(super) session: Option<Entered>,
    /// The version that the request means.
    pub(super) version: Version,
    /// Its row, which can be that of a delete marker. It is boxed, because the futures of all requests
    /// have room for it.
    pub(super) object: Option<Box<wire::Object>>,
    /// The rows of the first chunks, if bytes are to be read.
    pub(super) chunks: Vec<wire::Chunk>,
    /// Whether the object is still in the store from which its bucket is being imported.
    is_elsewhere: bool,
}

impl Found {
    /// Returns the row of the version, which can be that of a delete marker.
    #[must_use]
    pub fn row(&self) -> Option<&wire::Object> {
        self.object.as_deref()
    }

    /// Returns whether only the store from which the bucket is being imported has the object.
    #[must_use]
    pub fn is_elsewhere(&self) -> bool {
        self.is_elsewhere
    }

    /// Checks that the object can be read here.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(super) fn check_here(&self) -> Result<(), S3Error> {
        if self.is_elsewhere {
            Err(old_store::away("this request cannot be passed on"))
        } else {
            Ok(())
        }
    }
}

/// What a lookup returns.
#[derive(Clone, Copy)]
struct Wanted {
    /// The maximum number of chunk rows. If the object has more chunks, the answer has none of them.
    chunks: u32,
    /// Whether the row lacks bytes that are stored inline.
    bare: bool,
    /// Whether the request can be passed on to the store from which the bucket is being imported.
    passes_on: bool,
    /// The read index of the lookup must be later than this monotonic time.
    not_before: Duration,
}

/// Returns whether a read enters its session before it queries the row of the object. Only a
/// planted bug changes this order: the chunks in the row could then be deleted before they are
/// read.
fn enters_before_it_asks() -> bool {
    !planted(Bug::ManifestBeforeSession)
}

impl Service {
    /// Finds the bucket and the object with a single query, and decides on a read of the content.
    /// If the object does not exist, only the read itself returns an error.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied`, `ServiceUnavailable`; `InvalidArgument` for a time that the
    /// bucket does not know.
    #[boxed]
    pub async fn find_object(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        version: Version,
        purpose: FoundFor,
    ) -> Result<(BucketAccess, Found), S3Error> {
        let reads = purpose == FoundFor::Bytes;
        let session = if reads && enters_before_it_asks() {
            Some(self.enter().await?)
        } else {
            None
        };
        let chunks = match session {
            Some(_) => tuning::CHUNK_ROWS_FOUND,
            None => 0,
        };
        let wanted = Wanted {
            chunks,
            bare: !reads,
            passes_on: true,
            not_before: session.as_ref().map_or(Duration::ZERO, Entered::opened),
        };
        let (access, answer, is_elsewhere) = self.look_up(request, key, version, wanted).await?;
        let found = Found {
            session,
            version,
            object: answer.object,
            chunks: answer.chunks,
            is_elsewhere,
        };
        Ok((access, found))
    }

    /// Authorizes a read of an object and queries its row. The answer also contains the rows of its
    /// chunks if there are at most `chunks`. A `bare` row lacks bytes that are stored inline.
    ///
    /// # Errors
    /// As [`Service::find_object`].
    #[boxed]
    pub async fn query_object(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        version: Version,
        chunks: u32,
        bare: bool,
    ) -> Result<(BucketAccess, wire::FoundAnswer), S3Error> {
        let wanted = Wanted {
            chunks,
            bare,
            passes_on: false,
            // The session of the caller is unknown here.
            not_before: if chunks == 0 {
                Duration::ZERO
            } else {
                Duration::MAX
            },
        };
        let (access, answer, _) = self.look_up(request, key, version, wanted).await?;
        Ok((access, answer))
    }

    /// As [`Service::query_object`]. Also returns whether the object is still in the store from which the bucket is
    /// being imported.
    async fn look_up(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        version: Version,
        wanted: Wanted,
    ) -> Result<(BucketAccess, wire::FoundAnswer, bool), S3Error> {
        let query = || wire::FindObject {
            bucket: request.bucket.as_str().to_owned(),
            key: to_bytes(key),
            chunks: wanted.chunks,
            bare: wanted.bare,
        };
        if let Some(alias) = request.bucket.snapshot() {
            let (access, answer) =
                Box::pin(self.look_up_in_snapshot(request, key, alias, query(), version)).await?;
            return Ok((access, answer, false));
        }
        let mut answer = match version {
            Version::Newest => {
                let found = self.path.metadata.find(query());
                read_index::share(SharedRows::Object, wanted.not_before, found).await?
            }
            // Boxed, because requests rarely take this path and would all reserve the memory for it.
            _ => Box::pin(self.query_version(query(), version, request.if_incomplete)).await?,
        };
        let mut is_elsewhere = false;
        if version == Version::Newest
            && let Some(bucket) = may_be_missing(&answer)
        {
            // Boxed for the same reason.
            let fetched =
                Box::pin(self.find_in_old_store(request, bucket, key, wanted.passes_on)).await?;
            match fetched {
                None => {}
                Some(Fetched::Elsewhere) => {
                    is_elsewhere = true;
                    answer.object = None;
                }
                Some(Fetched::Here) => {
                    let again = Box::pin(self.path.metadata.find(query())).await;
                    answer = again?;
                }
            }
        }
        let bucket = answer.bucket.take();
        let complete = request.if_incomplete.check(answer.incomplete.as_deref());
        let looked = match &answer.object {
            // The bucket does not know the object of that time, or it is in the other store.
            _ if answer.earliest_ms != 0 || complete.is_err() || is_elsewhere => Existing::Unknown,
            Some(marker) if marker.delete_marker && !matches!(version, Version::Id(_)) => {
                Existing::Missing
            }
            object => Existing::of(object.as_deref()),
        };
        let access = self.open_row(request, bucket, None).await?;
        let intent = Intent::read(key, version, Facet::Content, looked);
        self.decide(&access, &intent, Purpose::Access).await?;
        check_time(access.bucket(), answer.earliest_ms)?;
        complete.map(|()| (access, answer, is_elsewhere))
    }

    /// Finds a version for work of the store itself, which needs no permission. Returns `None` if there is no such
    /// version, or if it is a delete marker.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn find_unchecked(
        &self,
        access: &StoreAccess,
        key: &ObjectKey,
        version: Version,
    ) -> Result<Option<Found>, S3Error> {
        let session = Some(self.enter().await?);
        let query = wire::FindObject {
            bucket: access.bucket().name.clone(),
            key: to_bytes(key),
            chunks: tuning::CHUNK_ROWS_FOUND,
            bare: false,
        };
        let answer = match version {
            Version::Newest => self.path.metadata.find(query).await?,
            _ => {
                self.query_version(query, version, IfIncomplete::ReadRest)
                    .await?
            }
        };
        let is_same = answer
            .bucket
            .is_some_and(|found| found.id == access.bucket().id);
        let object = answer
            .object
            .filter(|object| is_same && !object.delete_marker);
        Ok(object.map(|object| Found {
            session,
            version,
            object: Some(object),
            chunks: answer.chunks,
            is_elsewhere: false,
        }))
    }

    /// Queries a version, which can be a delete marker.
    async fn query_version(
        &self,
        query: wire::FindObject,
        version: Version,
        if_incomplete: IfIncomplete,
    ) -> Result<wire::FoundAnswer, S3Error> {
        if let Version::AsOf(time) = version {
            self.prepare_past_read(time.millis(), if_incomplete).await?;
        }
        let query = wire::FindVersion {
            bucket: query.bucket,
            key: query.key,
            chunks: query.chunks,
            bare: query.bare,
            which: version.which(),
        };
        Ok(self.path.metadata.find_version(query).await?)
    }

    /// Reads the row of a version, and decides on a read of one of its facets.
    ///
    /// # Errors
    /// `AccessDenied`; `NoSuchKey`, `NoSuchVersion` and `MethodNotAllowed` if the caller may know that there is no such
    /// object; `ServiceUnavailable`.
    #[boxed]
    pub async fn read_row(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        version: Version,
        facet: Facet<'_>,
    ) -> Result<wire::Object, S3Error> {
        let about = About::Read(facet);
        self.decided_row(access, key, version, about, Purpose::Access)
            .await
    }

    /// Reads the row of a version, and decides by what the row has: the owner, the access control list and the tags.
    ///
    /// # Errors
    /// As [`Service::read_row`].
    #[boxed]
    pub(crate) async fn decided_row(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        version: Version,
        about: About<'_>,
        purpose: Purpose,
    ) -> Result<wire::Object, S3Error> {
        if version == Version::Newest && access.settings().import_source.is_some() {
            let here = self.row_of(access, to_bytes(key), version).await?;
            // Only a request that may use the object causes its transfer.
            if here.as_ref().is_none_or(attributes::is_imported) {
                self.check(access, about.intent(key, version, Existing::Unknown))
                    .await?;
            }
        }
        let row = self.object_version(access, key, version).await;
        let object = match &row {
            Ok(row) => Existing::Found(row),
            // Whether the object exists is unknown, so it must not count as missing.
            Err(failed) if failed.status() >= 500 => return row,
            // The bucket does not know the object of that time.
            Err(refused)
                if matches!(
                    refused.code(),
                    Code::InvalidArgument | Code::IncompleteHistory
                ) =>
            {
                Existing::Unknown
            }
            Err(_) => Existing::Missing,
        };
        self.decide(access, &about.intent(key, version, object), purpose)
            .await?;
        row
    }

    /// Reads the row of a version of an object, without a decision.
    ///
    /// # Errors
    /// Those of [`Service::present`].
    #[boxed]
    pub(crate) async fn object_version(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        version: Version,
    ) -> Result<wire::Object, S3Error> {
        if version == Version::Newest && access.snapshot().is_none() {
            self.fetch_missing(access, key).await?;
        }
        let object = self.row_of(access, to_bytes(key), version).await?;
        let object = object.map(Box::new);
        Ok(*self.present(access, key, version, object).await?)
    }

    /// Returns the object that a lookup has found.
    ///
    /// # Errors
    /// - `NoSuchKey` if the object does not exist. If it was deleted, the error names the delete marker.
    /// - `NoSuchVersion` if there is no version with the id.
    /// - `MethodNotAllowed` if the id is that of a delete marker.
    /// - `ServiceUnavailable`.
    pub(crate) async fn present(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        version: Version,
        found: Option<Box<wire::Object>>,
    ) -> Result<Box<wire::Object>, S3Error> {
        let bucket = access.bucket();
        let marker = match found {
            Some(object) if !object.delete_marker => return Ok(object),
            None if version == Version::Newest && bucket.versioning() != Versioning::None => {
                let newest = Box::pin(self.named_row(access, to_bytes(key), version)).await?;
                newest.filter(|row| row.delete_marker).map(Box::new)
            }
            marker => marker,
        };
        Err(absent(bucket, key, version, marker.as_deref()))
    }

    /// Reads the row of a version. Returns `None` if there is no such version. The row can be that of
    /// a delete marker, unless the newest version is asked for.
    ///
    /// # Errors
    /// `InvalidArgument` for a time that the bucket does not know, and `ServiceUnavailable`.
    #[boxed]
    pub async fn version_row(
        &self,
        access: &StoreAccess,
        key: Bytes,
        version: Version,
    ) -> Result<Option<wire::Object>, S3Error> {
        self.row_of(access, key, version).await
    }

    /// As [`Service::version_row`], for a decision that needs the row.
    #[boxed]
    pub(crate) async fn row_of(
        &self,
        access: &BucketAccess,
        key: Bytes,
        version: Version,
    ) -> Result<Option<wire::Object>, S3Error> {
        match version {
            Version::Newest if access.snapshot().is_none() => self.object_row(access, key).await,
            _ => Box::pin(self.named_row(access, key, version)).await,
        }
    }

    /// Returns when a version was committed here. Clients see an earlier time if it was imported.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn committed(
        &self,
        access: &StoreAccess,
        key: &ObjectKey,
        version: VersionId,
    ) -> Result<Option<Timestamp>, S3Error> {
        let row = self.named_row(access, to_bytes(key), Version::Id(version));
        let row = row.await?;
        Ok(row.map(|row| Timestamp::from_millis(row.modified_ms)))
    }

    pub(crate) async fn named_row(
        &self,
        access: &BucketAccess,
        key: Bytes,
        version: Version,
    ) -> Result<Option<wire::Object>, S3Error> {
        let bucket = access.bucket();
        let query = wire::FindObject {
            bucket: bucket.name.clone(),
            key,
            chunks: 0,
            bare: true,
        };
        let answer = match access.snapshot() {
            Some(id) => self.query_snapshot(query, id, version).await?,
            None => {
                self.query_version(query, version, access.if_incomplete)
                    .await?
            }
        };
        check_time(bucket, answer.earliest_ms)?;
        access.if_incomplete.check(answer.incomplete.as_deref())?;
        // Another bucket may have got the name.
        let is_same = answer.bucket.is_some_and(|found| found.id == bucket.id);
        Ok(answer.object.filter(|_| is_same).map(|object| *object))
    }

    /// Reads the newest version of a key. Returns `None` if there is no object.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn object_row(
        &self,
        access: &BucketAccess,
        key: Bytes,
    ) -> Result<Option<wire::Object>, S3Error> {
        let query = wire::GetObject {
            bucket: access.bucket().id,
            key,
        };
        let object = self.path.metadata.object(query).await?.object;
        Ok(object.map(|object| *object))
    }
}

/// Returns the bucket if the newest version of the object may not be imported yet. Most buckets have no settings, so
/// they are not imported.
fn may_be_missing(answer: &wire::FoundAnswer) -> Option<&wire::Bucket> {
    let is_missing = answer.object.as_deref().is_none_or(attributes::is_imported);
    let bucket = answer.bucket.as_ref();
    bucket.filter(|bucket| is_missing && !bucket.settings.is_empty())
}

/// Converts a key to the form in which rows and queries contain it.
#[must_use]
pub fn to_bytes(key: &ObjectKey) -> Bytes {
    Bytes::copy_from_slice(key.as_str().as_bytes())
}

/// Checks that the bucket knows the point in time that was asked for. `earliest_ms` is the first time that
/// it knows, or 0 if it knows the other one.
pub fn check_time(bucket: &wire::Bucket, earliest_ms: u64) -> Result<(), S3Error> {
    if earliest_ms == 0 {
        return Ok(());
    }
    if earliest_ms == GONE_MS {
        return Err(bucket_snapshots::gone());
    }
    let earliest = Timestamp::from_millis(earliest_ms).to_iso8601();
    // Under an alias, a bucket appears to have no versioning.
    let message = if bucket.versioning() == Versioning::Enabled || bucket.versioned_since_ms != 0 {
        format!("The bucket knows its objects only as they were since {earliest}.")
    } else {
        "The bucket has no versioning, so it does not keep its past.".to_owned()
    };
    Err(S3Error::because(Code::InvalidArgument, message).with("Earliest", earliest))
}

/// Explains why there is no object to read. `marker` is the delete marker that was found instead.
fn absent(
    bucket: &wire::Bucket,
    key: &ObjectKey,
    version: Version,
    marker: Option<&wire::Object>,
) -> S3Error {
    let error = match (version, marker) {
        (Version::Id(_), Some(marker)) => {
            let modified = attributes::modified(marker);
            S3Error::new(Code::MethodNotAllowed)
                .with("ResourceType", "DeleteMarker")
                .header("allow", "DELETE")
                .header("last-modified", modified.to_http_date())
        }
        (Version::Id(id), None)
            if id != VersionId::Null || bucket.versioning() != Versioning::None =>
        {
            S3Error::new(Code::NoSuchVersion)
                .with("Key", key.as_str())
                .with("VersionId", id.to_string())
        }
        _ => S3Error::new(Code::NoSuchKey).with("Key", key.as_str()),
    };
    match marker {
        None => error,
        Some(marker) => {
            let id = VersionId::of_row(marker.versioned, &marker.version);
            error
                .header("x-amz-delete-marker", "true")
                .header("x-amz-version-id", id.to_string())
        }
    }
}
