//! Converts the input and the output of the three listings of objects.

use cairn_catalog::ListedName;
use cairn_identity::DisplayNames;
use cairn_s3::api::{Entry, ListRequest, ListedDetails};
use cairn_s3::results::{ListedObject, ListedVersion};
use cairn_s3::{S3Error, Timestamp};
use cairn_service::access::ListParameters;
use cairn_service::listings::{ListObjects, ListedObjects};

use crate::call::Call;

/// Returns the input of the object service for a listing of the present. The page begins after the key or
/// common prefix `after`.
pub(super) fn input<'a>(call: &Call, request: &'a ListRequest, after: &'a str) -> ListObjects<'a> {
    ListObjects {
        prefix: &request.prefix,
        delimiter: request.delimiter.as_deref(),
        after,
        limit: request.max_keys,
        as_of: None,
        sent: sent(call),
    }
}

/// Returns which parameters of a listing the request contains. An operation ignores those that it does not use.
pub(super) fn sent(call: &Call) -> ListParameters {
    let query = call.head.query();
    let is_limited = call.op.reads().contains(&"max-keys");
    let max_keys = query.get("max-keys").filter(|_| is_limited);
    ListParameters::Sent {
        has_prefix: query.has("prefix"),
        has_delimiter: query.has("delimiter"),
        max_keys: max_keys.and_then(|limit| limit.parse().ok()),
    }
}

/// Returns the entry of an object in the response, with its owner if `accounts` contains it.
pub(super) fn entry<'a>(
    object: ListedObject<'a>,
    accounts: &'a DisplayNames,
    details: Option<&'a ListedDetails>,
) -> Entry<'a> {
    Entry {
        object,
        owner: accounts.get(object.owner),
        details,
    }
}

/// Returns whether a client of MinIO asks for the headers and the tags of the listed objects.
fn wants_details(call: &Call) -> bool {
    call.head.query().get("metadata") == Some("true")
}

/// Returns the details of each object, or none if they are not asked for.
pub(super) async fn details_of_objects(
    call: &Call,
    objects: &ListedObjects,
    as_of: Option<Timestamp>,
) -> Result<Vec<ListedDetails>, S3Error> {
    if !wants_details(call) {
        return Ok(Vec::new());
    }
    let names = objects
        .decode()?
        .map(|object| ListedName {
            key: object.key,
            etag: object.etag,
            version: None,
            is_current: as_of.is_none(),
        })
        .collect();
    details(call, names, as_of).await
}

/// Returns the details of each version, or none if they are not asked for.
pub(super) async fn details_of_versions(
    call: &Call,
    versions: &[ListedVersion<'_>],
) -> Result<Vec<ListedDetails>, S3Error> {
    if !wants_details(call) {
        return Ok(Vec::new());
    }
    let names = versions
        .iter()
        .map(|version| ListedName {
            key: version.object.key,
            etag: version.object.etag,
            version: Some(version.version_id),
            is_current: version.is_latest,
        })
        .collect();
    details(call, names, None).await
}

async fn details(
    call: &Call,
    names: Vec<ListedName<'_>>,
    as_of: Option<Timestamp>,
) -> Result<Vec<ListedDetails>, S3Error> {
    let catalog = &call.gateway.admin.catalog;
    catalog.details(call.access()?, &names, as_of).await
}
