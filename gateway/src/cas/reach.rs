//! Which chunks a request may use.
//!
//! A user with `cairn:UseChunks` reaches all chunks of the account. Any other user is *confined* to those of a version that
//! it may read, the *base*, and to those that it has sent for an object that it may write, the *target*. Headers name both,
//! so that clients can send the same uploads to older releases.

use std::collections::BTreeSet;

use cairn_model::Sha256;
use cairn_requests::Caller;
use cairn_requests::json::JsonError;
use cairn_s3::{BucketName, Hosts, ObjectKey, Query, Target};
use cairn_service::BucketAccess;
use cairn_service::access::BucketRequest;
use cairn_service::chunks::{ChunkTarget, EMPTY, LeaseHolder};
use cairn_service::objects::Version;
use http::HeaderName;

use super::{admission, chunk};

pub(super) const BASE: &str = "x-cairn-base";
pub(super) const TARGET: &str = "x-cairn-target";
const TARGET_SIZE: HeaderName = HeaderName::from_static("x-cairn-target-size");

/// An object in a header, which is encoded as in a path.
struct NamedObject {
    bucket: BucketName,
    key: ObjectKey,
    query: Query,
}

impl NamedObject {
    fn parse(
        caller: &Caller,
        header: &str,
        parameters: &[&str],
    ) -> Result<Option<Self>, JsonError> {
        let Some(text) = caller.head.header(header)? else {
            return Ok(None);
        };
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        let path = format!("/{}", path.strip_prefix('/').unwrap_or(path));
        let Target::Object(bucket, key) = Target::parse("", &path, &Hosts::default())? else {
            return Err(JsonError::invalid(format!(
                "{header} names a bucket and a key"
            )));
        };
        let query = Query::parse(query)?;
        if let Some((name, _)) = query.pairs().find(|(name, _)| !parameters.contains(name)) {
            let refused = JsonError::invalid(format!("a parameter has no meaning in {header}"));
            return Err(refused.with("parameter", name));
        }
        Ok(Some(Self { bucket, key, query }))
    }
}

/// What the user and the headers of a request give access to.
pub(super) struct ChunkReach<'a> {
    pub(super) caller: &'a Caller,
    pub(super) is_confined: bool,
    base: Option<NamedObject>,
    target: Option<NamedObject>,
}

impl<'a> ChunkReach<'a> {
    /// Reads the headers.
    ///
    /// # Errors
    /// 400, and 403 for a confined user who names neither a base nor a target.
    pub(super) fn of(caller: &'a Caller) -> Result<Self, JsonError> {
        let base = NamedObject::parse(caller, BASE, &["versionId", "offset"])?;
        let target = NamedObject::parse(caller, TARGET, &[])?;
        let permission = admission::check_permission(caller);
        let is_confined = permission.is_err();
        if base.is_none() && target.is_none() {
            permission?;
        }
        Ok(Self {
            caller,
            is_confined,
            base,
            target,
        })
    }

    /// Counts the request for the bucket of its target, or else of its base, and returns that bucket.
    pub(super) async fn count_request(&self) -> Option<BucketAccess> {
        let named = self.target.as_ref().or(self.base.as_ref());
        let (service, bucket) = (self.caller.service(), named.map(|object| &object.bucket));
        service
            .count_chunk_request(&self.caller.origin, bucket)
            .await
    }

    /// Returns the holder of the leases for the target.
    pub(super) fn holder(&self) -> Option<LeaseHolder> {
        let target = self.target.as_ref()?;
        Some(LeaseHolder::new(
            &self.caller.origin.user,
            &target.bucket,
            &target.key,
        ))
    }

    /// Authorizes new leases, and returns their target if there is one.
    ///
    /// # Errors
    /// 403 for a confined user without a target, and as [`cairn_service::Service::authorize_target`].
    pub(super) async fn authorize_leases(&self) -> Result<Option<ChunkTarget>, JsonError> {
        let Some(target) = &self.target else {
            return admission::check_permission(self.caller).map(|()| None);
        };
        let size = chunk::number(&self.caller.head, &TARGET_SIZE)?;
        let request = BucketRequest::new(&self.caller.origin, &target.bucket);
        let authorized =
            self.caller
                .service()
                .authorize_target(&request, &target.key, size, self.is_confined);
        Ok(Some(authorized.await?))
    }

    /// Returns those of some chunks that count as missing for this request, whether the account has them or not.
    ///
    /// # Errors
    /// 403 if the base must not be read, 400 and 503.
    pub(super) async fn hidden(&self, chunks: &[Sha256]) -> Result<BTreeSet<Sha256>, JsonError> {
        if !self.is_confined {
            return Ok(BTreeSet::new());
        }
        let service = self.caller.service();
        let mut hidden: BTreeSet<_> = chunks
            .iter()
            .copied()
            .filter(|hash| *hash != EMPTY)
            .collect();
        if let Some(holder) = self.holder() {
            service.remove_leased(&holder, &mut hidden).await?;
        }
        if let Some(base) = self.base.as_ref().filter(|_| !hidden.is_empty()) {
            let offset = base.query.get("offset").map_or(Ok(0), str::parse);
            let offset = offset.map_err(|_| JsonError::invalid("offset is a number of bytes"))?;
            let version = Version::named(base.query.get("versionId"))?;
            let request = BucketRequest::new(&self.caller.origin, &base.bucket);
            service
                .remove_contained(&request, &base.key, version, offset, &mut hidden)
                .await?;
        }
        Ok(hidden)
    }
}

/// Returns the chunks of a list that are in a set, each once.
pub(super) fn in_order(chunks: &[Sha256], mut wanted: BTreeSet<Sha256>) -> Vec<Sha256> {
    chunks
        .iter()
        .copied()
        .filter(|hash| wanted.remove(hash))
        .collect()
}
