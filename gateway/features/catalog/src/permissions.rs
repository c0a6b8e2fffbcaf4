//! Decides what a caller may learn, by authorizing the requests of S3 that would tell the same.

use std::borrow::Cow;
use std::sync::Arc;

use cairn_identity::{Conditions, Origin};
use cairn_objects::{BucketName, ObjectKey, S3Error, VersionId};
use cairn_policy::{Context, Key, Plain};
use cairn_service::access::{ObjectState, Request};
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;

use crate::SearchRequest;

/// The actions that show something of the current object, and of a version that is named.
#[derive(Clone, Copy)]
pub(crate) struct ReadActions {
    current: &'static str,
    version: &'static str,
}

pub(crate) const HEADERS: ReadActions = ReadActions {
    current: "s3:GetObject",
    version: "s3:GetObjectVersion",
};
pub(crate) const TAGS: ReadActions = ReadActions {
    current: "s3:GetObjectTagging",
    version: "s3:GetObjectVersionTagging",
};

/// The request of S3 that policies see: that of the client with other parameters.
#[derive(Debug)]
struct EquivalentRequest {
    sent: Arc<dyn Conditions>,
    prefix: Option<String>,
    max_keys: Option<u32>,
    version: Option<VersionId>,
}

impl Context for EquivalentRequest {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let value = match key {
            Key::Plain(Plain::S3Prefix) => self.prefix.clone(),
            Key::Plain(Plain::S3MaxKeys) => self.max_keys.map(|most| most.to_string()),
            Key::Plain(Plain::S3VersionId) => self.version.map(|id| id.to_string()),
            // Even the sum of a folder tells something about the keys in it.
            Key::Plain(Plain::S3Delimiter) => None,
            Key::Plain(Plain::S3ObjectCreationOperation) => Some("false".to_owned()),
            _ => return self.sent.value(key, index),
        };
        value.filter(|_| index == 0).map(Cow::Owned)
    }
}

/// Authorizes a listing of everything that the search reads in a bucket.
pub(crate) async fn authorize(
    service: &Service,
    origin: &Origin,
    bucket: &str,
    search: &SearchRequest,
) -> Result<BucketAccess, S3Error> {
    let listing = EquivalentRequest {
        sent: Arc::clone(&origin.conditions),
        prefix: Some(search.query.prefix.clone()),
        max_keys: Some(search.limit.max(1)),
        version: None,
    };
    let request = Request {
        origin: &Origin {
            user: Arc::clone(&origin.user),
            conditions: Arc::new(listing),
        },
        actions: if search.shows_versions() {
            &["s3:ListBucketVersions"]
        } else {
            &["s3:ListBucket"]
        },
        bucket: &BucketName::parse_readable(bucket)?,
        key: None,
        expected_owner: None,
    };
    service.authorize(&request).await
}

/// A version, and the ways in which the caller can name it.
pub(crate) struct NamedVersion<'a> {
    pub(crate) key: ObjectKey,
    pub(crate) object: &'a wire::Object,
    pub(crate) is_current: bool,
    /// Its ID, if the caller may list versions.
    pub(crate) id: Option<VersionId>,
}

/// Decides on the objects of a listing.
pub(crate) struct ObjectPermissions<'a> {
    service: &'a Service,
    access: BucketAccess,
}

fn for_object(access: &BucketAccess, version: Option<VersionId>) -> BucketAccess {
    access.under(Arc::new(EquivalentRequest {
        sent: Arc::clone(&access.origin().conditions),
        prefix: None,
        max_keys: None,
        version,
    }))
}

impl<'a> ObjectPermissions<'a> {
    pub(crate) fn new(service: &'a Service, listing: &BucketAccess) -> Self {
        Self {
            service,
            access: for_object(listing, None),
        }
    }

    /// Returns the account whose objects need no decision.
    pub(crate) fn readable_owner(&self) -> Option<String> {
        let all = [HEADERS.current, HEADERS.version, TAGS.current, TAGS.version];
        let is_unlimited = all
            .iter()
            .all(|action| self.service.is_unlimited(&self.access, action));
        is_unlimited.then(|| self.access.bucket().owner.clone())
    }

    pub(crate) async fn allows(
        &self,
        actions: ReadActions,
        version: &NamedVersion<'_>,
    ) -> Result<bool, S3Error> {
        let state = ObjectState::Found(version.object);
        if version.is_current
            && self
                .service
                .allows(&self.access, actions.current, &version.key, state)
                .await?
        {
            return Ok(true);
        }
        if version.id.is_none() {
            return Ok(false);
        }
        let access = for_object(&self.access, version.id);
        self.service
            .allows(&access, actions.version, &version.key, state)
            .await
    }

    /// Returns whether the caller may read all that a filter asks for.
    pub(crate) async fn allows_filter(
        &self,
        filter: &wire::CatalogFilter,
        version: &NamedVersion<'_>,
    ) -> Result<bool, S3Error> {
        Ok(
            (filter.tags.is_empty() || self.allows(TAGS, version).await?)
                && (!filter.needs_headers() || self.allows(HEADERS, version).await?),
        )
    }
}
