//! Checks that the signed part of a URL asks for the same operation as the whole URL.
//!
//! Version 2 signs few query parameters. Anyone with a URL can add others or remove them:
//!
//! ```text
//!   GET /bucket?prefix=b            another page of the same listing: allowed, as on AWS
//!   GET /bucket/key?retention       another operation than the signed GetObject: refused
//! ```

use http::Method;

use super::CLIENT_SETTINGS;
use super::canonical::is_signed;
use crate::as_of::{self, AS_OF};
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::op::Op;
use crate::query::Query;
use crate::target::Target;
use crate::uri;

/// Selects the operation from the signed parameters alone, and compares it with the requested one.
///
/// # Errors
/// `AccessDenied` if unsigned parameters lead to other IAM actions, or to another operation that
/// writes, and for a point in time, which Version 2 never signs.
pub(super) fn check(head: &Head, target: &Target) -> Result<(), S3Error> {
    if as_of::has_own(head) {
        return Err(not_covered(AS_OF));
    }
    let resolve = |query: &Query| Op::resolve(head.method(), target, query, head.headers());
    // The gateway selects the operation again later and returns the error.
    let Ok(asked) = resolve(head.query()) else {
        return Ok(());
    };
    let query = signed_part(head.query())?;
    let only_reads = matches!(*head.method(), Method::GET | Method::HEAD);
    let is_covered = resolve(&query).is_ok_and(|signed| {
        (signed == asked || only_reads) && signed.actions(&query) == asked.actions(head.query())
    });
    if is_covered {
        return Ok(());
    }
    let what = format!("the query parameters that ask for {}", asked.name());
    Err(not_covered(&what))
}

fn not_covered(what: &str) -> S3Error {
    let message = format!(
        "Signature Version 2 does not cover {what}. Create the URL with Version 4: {CLIENT_SETTINGS}."
    );
    S3Error::because(Code::AccessDenied, message)
}

fn signed_part(query: &Query) -> Result<Query, S3Error> {
    let signed = query.pairs().filter(|(name, _)| is_signed(name));
    let pairs: Vec<String> = signed
        .map(|(name, value)| format!("{name}={}", uri::encode(value)))
        .collect();
    Query::parse(&pairs.join("&"))
}
