//! The headers and query parameters that mc and MinIO's libraries for Go, Python and JavaScript add to S3 requests.
//!
//! Each is implemented, harmless, or refused with 501. An `x-minio-*` header that is not listed is treated like an unknown
//! sub-resource: reads ignore it, and writes are refused, because it may change what they do. Elements that MinIO adds to
//! XML documents need no table, because [the reader](crate::xml::read) refuses unknown elements.

use crate::error::S3Error;
use crate::head::Head;
use crate::headers::{invalid, missing};
use crate::op::Op;
use crate::query::Query;
use crate::target::{Kind, Target};

/// The beginning of the names of MinIO's headers.
const PREFIX: &str = "x-minio-";
/// The header that makes MinIO erase all versions of a key and everything below the key, or a bucket with its objects.
const FORCE_DELETE: &str = "x-minio-force-delete";
/// The header that makes MinIO extract an uploaded tar archive.
const SNOWBALL: &str = "x-amz-meta-snowball-auto-extract";

/// The rule for a header.
#[derive(Clone, Copy)]
enum Rule {
    /// The operations that use the header parse it.
    Read,
    /// The request has its effect without the header.
    Harmless,
    /// The header is refused if the request names a file inside a ZIP archive. Otherwise, MinIO only builds an index.
    RefusedInsideZip,
    /// The header is refused in `PutObject`. In other operations, MinIO treats it as user metadata too.
    RefusedInPutObject,
    /// The header is refused in all writes.
    RefusedInWrites,
}

const HEADERS: [(&str, Rule); 16] = [
    (FORCE_DELETE, Rule::Read),
    ("x-minio-extract", Rule::RefusedInsideZip),
    (SNOWBALL, Rule::RefusedInPutObject),
    // MinIO creates a delete marker with the version ID of the request, instead of deleting that version.
    ("x-minio-source-deletemarker", Rule::RefusedInWrites),
    // MinIO checks the permissions, and neither writes nor deletes.
    ("x-minio-source-replication-check", Rule::RefusedInWrites),
    // A missing bucket is created, and the response says if an existing bucket is not as requested.
    ("x-minio-force-create", Rule::Harmless),
    // Hints about the source of a transfer. An object gets its own time and ETag.
    ("x-minio-check-replication-ready", Rule::Harmless),
    ("x-minio-replication-actual-object-size", Rule::Harmless),
    ("x-minio-source-etag", Rule::Harmless),
    ("x-minio-source-mtime", Rule::Harmless),
    ("x-minio-source-proxy-request", Rule::Harmless),
    ("x-minio-source-replication-request", Rule::Harmless),
    (
        "x-minio-source-replication-legalhold-timestamp",
        Rule::Harmless,
    ),
    (
        "x-minio-source-replication-retention-timestamp",
        Rule::Harmless,
    ),
    (
        "x-minio-source-replication-tagging-timestamp",
        Rule::Harmless,
    ),
    ("x-minio-tagging-proxied", Rule::Harmless),
];

/// The query parameters that select an operation of MinIO. If they were ignored, the client would get a listing or the
/// unchanged object. `events` and `metadata` are implemented, and `unsorted` and `withUpdatedAt` are harmless.
const REFUSED_PARAMETERS: [(Kind, &str); 9] = [
    (Kind::Bucket, "minio-inventory"),
    (Kind::Bucket, "qos"),
    (Kind::Bucket, "qos-metrics"),
    (Kind::Bucket, "replication-check"),
    (Kind::Bucket, "replication-metrics"),
    (Kind::Bucket, "replication-reset"),
    (Kind::Bucket, "replication-reset-cancel"),
    (Kind::Bucket, "replication-reset-status"),
    (Kind::Object, "lambdaArn"),
];

/// Returns whether a header, query parameter or form field has a name of MinIO, in any letter case.
pub(crate) fn has_prefix(name: &str) -> bool {
    name.get(..PREFIX.len())
        .is_some_and(|prefix| prefix.eq_ignore_ascii_case(PREFIX))
}

fn rule_of(name: &str) -> Option<Rule> {
    let listed = HEADERS
        .iter()
        .find(|(known, _)| known.eq_ignore_ascii_case(name));
    let unlisted = || has_prefix(name).then_some(Rule::RefusedInWrites);
    listed.map(|(_, rule)| *rule).or_else(unlisted)
}

/// Refuses the headers whose effect is not implemented.
///
/// # Errors
/// `NotImplemented` with the name of the header.
pub fn check_headers(head: &Head, op: Op, target: &Target) -> Result<(), S3Error> {
    if !head.has_any([PREFIX, SNOWBALL]) {
        return Ok(());
    }
    let is_true =
        |name| matches!(head.header(name), Ok(Some(value)) if value.eq_ignore_ascii_case("true"));
    for name in head.headers().keys().map(http::HeaderName::as_str) {
        let is_refused = match rule_of(name) {
            None | Some(Rule::Read | Rule::Harmless) => false,
            Some(Rule::RefusedInsideZip) => reads_inside_zip(head, target) && is_true(name),
            Some(Rule::RefusedInPutObject) => op == Op::PutObject && is_true(name),
            Some(Rule::RefusedInWrites) => !head.method().is_safe(),
        };
        if is_refused {
            return Err(missing(name, ""));
        }
    }
    Ok(())
}

/// Refuses a field of a form upload whose effect is not implemented, such as `x-minio-fanout-list`.
pub(crate) fn check_form_field(name: &str) -> Result<(), S3Error> {
    match rule_of(name) {
        Some(Rule::RefusedInWrites) => {
            Err(S3Error::not_implemented(format!("The form field {name}")))
        }
        Some(Rule::Read | Rule::Harmless | Rule::RefusedInsideZip | Rule::RefusedInPutObject)
        | None => Ok(()),
    }
}

/// Refuses the query parameters that select an operation of MinIO.
pub(crate) fn check_query(kind: Kind, query: &Query) -> Result<(), S3Error> {
    let mut names = query.pairs().map(|(name, _)| name);
    match names.find(|name| REFUSED_PARAMETERS.contains(&(kind, name))) {
        Some(name) => {
            let refused = S3Error::not_implemented(format!("MinIO's query parameter {name}"));
            Err(refused.with("QueryParameter", name))
        }
        None => Ok(()),
    }
}

/// Returns whether a deletion is forced. It may then succeed only if an ordinary deletion has the same effect.
///
/// # Errors
/// `InvalidArgument` if the header is neither true nor false.
pub fn is_forced(head: &Head) -> Result<bool, S3Error> {
    let value = head.header(FORCE_DELETE)?.unwrap_or_default();
    // MinIO accepts the spellings of Go's `ParseBool`.
    match value.to_ascii_lowercase().as_str() {
        "true" | "t" | "1" => Ok(true),
        "false" | "f" | "0" | "" => Ok(false),
        _ => Err(invalid(FORCE_DELETE, value)),
    }
}

fn reads_inside_zip(head: &Head, target: &Target) -> bool {
    let path = match target.key() {
        Some(key) => key.as_str(),
        None => head.query().get("prefix").unwrap_or_default(),
    };
    head.method().is_safe() && path.contains(".zip/")
}
