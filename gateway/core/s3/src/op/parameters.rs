//! The rules for query parameters that an operation does not use.
//!
//! S3 ignores unknown parameters, such as cache busters or those that an application signs into its
//! URLs. A parameter must not be ignored if that could change what the request does:
//!
//! ```text
//!                                      GET, HEAD     PUT, POST, DELETE
//!   ?acl        another sub-resource   501           501
//!   ?v=3        unknown, with a value  ignored       ignored
//!   ?invented   unknown, no value      ignored       501: it may be a new sub-resource of S3
//!   ?versionId  not used here          400           400
//! ```

use std::collections::BTreeSet;
use std::sync::LazyLock;

use http::HeaderMap;

use super::{Op, Row, table};
use crate::error::{Code, S3Error};
use crate::minio;
use crate::query::{self, Query};
use crate::signature_parameters::VERSION_2;

/// Parameters in [`Row::select`] that are not sub-resources. They accompany one, choose the format of the response, or are
/// unknown to S3.
const NO_SUB_RESOURCES: [&str; 3] = ["id", "list-type", minio::EVENTS];
/// Headers that aws-sdk-js 2 copies into presigned URLs. Their values may be empty.
const COPIED_HEADERS: [&str; 3] = ["Cache-Control", "Content-MD5", "Content-Type"];
/// Parameters that S3 treats as headers. [`Head`](crate::Head) determines which of them became
/// headers.
const CONDITIONS: [&str; 2] = ["if-match", "if-none-match"];

/// Refuses parameters that `row` does not use and that cannot be ignored.
///
/// # Errors
/// `NotImplemented` with the name of the parameter. `InvalidArgument` for a parameter that S3
/// refuses here, and for a `list-type` other than 2.
pub(super) fn check(row: &Row, query: &Query, headers: &HeaderMap) -> Result<(), S3Error> {
    for (name, value) in query.pairs() {
        if row.select.contains(&name) || row.reads.contains(&name) {
            continue;
        }
        check_misplaced(row.op, name, value)?;
        if is_sub_resource(name) || !row.is_read() && changes_a_write(name, value, headers) {
            let what = format!("The query parameter {name} of {}", row.name);
            return Err(S3Error::not_implemented(what).with("QueryParameter", name));
        }
    }
    match query.get("list-type").filter(|version| *version != "2") {
        Some(version) if row.select.contains(&"list-type") => {
            let message = "Invalid List Type specified";
            Err(S3Error::argument("list-type", version, message))
        }
        _ => Ok(()),
    }
}

/// Refuses parameters that S3 refuses too. If they were ignored, a listing would start from the
/// beginning, or a deletion would affect another version.
fn check_misplaced(op: Op, name: &str, value: &str) -> Result<(), S3Error> {
    let message = match (op, name) {
        (_, "versionId") => {
            let message = "This operation does not accept a version-id.";
            return Err(S3Error::argument(name, value, message));
        }
        (Op::ListObjects, "continuation-token") => {
            "continuation-token only supported in REST.GET.BUCKET with list-type=2"
        }
        (Op::ListObjects, "start-after") => {
            "startAfter only supported in REST.GET.BUCKET with list-type=2"
        }
        (Op::ListObjectsV2, "marker") => "Marker unsupported with REST.GET.BUCKET in list-type=2",
        _ => return Ok(()),
    };
    Err(S3Error::because(Code::InvalidArgument, message).with("ArgumentName", name))
}

/// Returns whether an operation or a signature can read a parameter, or it can stand for a header.
pub(crate) fn has_meaning(name: &str) -> bool {
    const PREFIXES: [&str; 5] = ["x-amz-", "x-cairn-", "x-minio-", "content-", "response-"];
    static KNOWN: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
        let rows = table::TABLE.iter();
        let read = rows.flat_map(|row| row.select.iter().chain(row.reads));
        let all = read
            .chain(&VERSION_2)
            .chain(&CONDITIONS)
            .chain(&COPIED_HEADERS);
        all.map(|name| name.to_ascii_lowercase()).collect()
    });
    let name = name.to_ascii_lowercase();
    KNOWN.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn is_sub_resource(name: &str) -> bool {
    !NO_SUB_RESOURCES.contains(&name) && table::TABLE.iter().any(|row| row.select.contains(&name))
}

/// Returns whether ignoring this unknown parameter could change what a write does.
fn changes_a_write(name: &str, value: &str, headers: &HeaderMap) -> bool {
    if CONDITIONS
        .iter()
        .any(|known| known.eq_ignore_ascii_case(name))
    {
        return !headers.contains_key(name);
    }
    // S3 ignores all names that begin with `x-`. Applications add them to find requests in their
    // access logs.
    let is_ignored =
        name.starts_with("x-") || query::is_amz(name) || COPIED_HEADERS.contains(&name);
    value.is_empty() && !is_ignored
}
