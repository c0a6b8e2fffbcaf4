//! Decides what a caller may learn, as for the requests of S3 that would tell the same.

use cairn_identity::{OperatorAction, Origin};
use cairn_objects::{BucketName, Code, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_service::access::{BucketRequest, Existing, Facet, Intent, Listed, Listing};
use cairn_service::objects::Version;
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;

use crate::SearchRequest;

/// A bucket that a search has reached. Only a search of all buckets goes on without access.
pub(crate) enum SearchedBucket {
    Open(BucketAccess),
    Denied,
    Deleted,
}

/// Authorizes a listing of everything that the search reads in a bucket.
pub(crate) async fn authorize(
    service: &Service,
    origin: &Origin,
    bucket: &str,
    search: &SearchRequest,
) -> Result<SearchedBucket, S3Error> {
    let of = match search.query.as_of_ms {
        Some(_) => Listed::Past,
        None if search.query.versions => Listed::Versions,
        None => Listed::Objects,
    };
    // There is no delimiter, because even the sum of a folder tells something about the keys in it.
    let listing = Intent::List(Listing {
        max_keys: Some(search.limit.max(1).into()),
        ..Listing::of(of, &search.query.prefix)
    });
    let is_named = search.bucket.is_some();
    let bucket = BucketName::parse_readable(bucket)?;
    let access = match service
        .open_bucket(&BucketRequest::new(origin, &bucket))
        .await
    {
        Err(error) if !is_named && error.code() == Code::NoSuchBucket => {
            return Ok(SearchedBucket::Deleted);
        }
        opened => opened?,
    };
    if search.all_accounts {
        // A customer's bucket policy must not hide objects from an auditor.
        service
            .identities
            .check_operator(origin, OperatorAction::ReadObjectNames)?;
        service.logs.note_read("bucket", &access.bucket().name);
        return Ok(SearchedBucket::Open(access));
    }
    if !is_named && !service.allows(&access, listing).await? {
        return Ok(SearchedBucket::Denied);
    }
    // A search of several buckets skips an unfinished fork instead of failing.
    if is_named || access.require_filled().is_ok() {
        service.record(&access, listing).await?;
    }
    Ok(SearchedBucket::Open(access))
}

/// A version, and the ways in which the caller can name it.
pub(crate) struct NamedVersion<'a> {
    pub(crate) key: ObjectKey,
    pub(crate) object: &'a wire::Object,
    pub(crate) is_current: bool,
    /// Its ID or its date, if the listing has shown one.
    pub(crate) listed_as: Option<Version>,
}

/// Decides on the objects of a listing.
pub(crate) struct ObjectPermissions<'a> {
    service: &'a Service,
    access: &'a BucketAccess,
}

impl<'a> ObjectPermissions<'a> {
    pub(crate) fn new(service: &'a Service, access: &'a BucketAccess) -> Self {
        Self { service, access }
    }

    /// Returns the account whose objects need no decision.
    pub(crate) fn readable_owner(&self) -> Option<String> {
        // The answer depends neither on the key nor on the version, but on the way in which the version is selected.
        let key = ObjectKey::parse("key".to_owned()).ok()?;
        let versions = [
            Version::Newest,
            Version::Id(VersionId::Null),
            Version::AsOf(Timestamp::from_millis(0)),
        ];
        let is_unlimited = |facet| {
            versions.into_iter().all(|version| {
                let read = Intent::read(&key, version, facet, Existing::Unknown);
                self.service.is_unlimited(self.access, read)
            })
        };
        (is_unlimited(Facet::Content) && is_unlimited(Facet::Tags))
            .then(|| self.access.bucket().owner.clone())
    }

    pub(crate) async fn allows(
        &self,
        facet: Facet<'_>,
        version: &NamedVersion<'_>,
    ) -> Result<bool, S3Error> {
        let ways = [
            version.is_current.then_some(Version::Newest),
            version.listed_as,
        ];
        for way in ways.into_iter().flatten() {
            let read = Intent::read(&version.key, way, facet, Existing::Found(version.object));
            if self.service.allows(self.access, read).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the caller may read all that a filter asks for.
    pub(crate) async fn allows_filter(
        &self,
        filter: &wire::CatalogFilter,
        version: &NamedVersion<'_>,
    ) -> Result<bool, S3Error> {
        Ok(
            (filter.tags.is_empty() || self.allows(Facet::Tags, version).await?)
                && (!filter.needs_headers() || self.allows(Facet::Content, version).await?),
        )
    }
}
