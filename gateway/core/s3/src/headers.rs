//! The rules for `x-amz-*` request headers, which are listed in one [table]. A header
//! is
//!
//! - parsed by the signature, the framing or an operation,
//! - accepted if it asks for what is already the case (`x-amz-request-payer: requester`), or
//! - refused with 501 if its effect is not implemented, or if the table does not list the header.
//!
//! AWS ignores unknown `x-amz-*` headers. This server refuses them, because a header that is newer
//! than the table may change the meaning of a request: `x-amz-write-offset-bytes` turns a PUT into
//! an append. All these headers are signed, so the client must have sent them, and not a proxy.
//!
//! Many clients show only the message of an error. The message therefore contains the name of the
//! header and, unless it is secret, its value.

mod table;

use http::Method;

use self::table::{Rule, TABLE};
use crate::error::{Code, S3Error};
use crate::head::Head;

/// The header that CloudFront adds to a request after the client has signed it. It has no effect, so it may be unsigned.
pub const CLOUDFRONT_ID: &str = "x-amz-cf-id";

/// The maximum number of characters of a header value in a message.
const SHOWN_VALUE_LEN_MAX: usize = 100;

/// The conditions in the headers that only the gateway can check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demands {
    /// The account that must own the bucket. Otherwise the request fails with `AccessDenied`.
    pub expected_bucket_owner: Option<String>,
}

/// Checks every `x-amz-*` header of a request, including those from the query.
///
/// # Errors
/// `NotImplemented` with the name of the header. `InvalidArgument` or `InvalidRequest` for values that AWS does
/// not know either.
pub fn check(head: &Head) -> Result<Demands, S3Error> {
    let mut demands = Demands::default();
    for header in head.headers().keys() {
        let name = header.as_str();
        let Some(short) = name.strip_prefix("x-amz-") else {
            continue;
        };
        if short.starts_with("meta-") {
            continue;
        }
        let Some((_, rule)) = TABLE.iter().find(|(known, _)| *known == short) else {
            return Err(unknown(name, short));
        };
        match rule {
            Rule::Read | Rule::Harmless => {}
            Rule::OnlyDelete if head.method() == Method::DELETE => {}
            Rule::Missing | Rule::OnlyDelete => return Err(missing(name, value(head, name)?)),
            Rule::OnlyRename if head.query().has("renameObject") => {}
            Rule::Secret | Rule::OnlyRename => return Err(missing(name, "")),
            Rule::ExpectedOwner => {
                demands.expected_bucket_owner = head.header(name)?.map(str::to_owned);
            }
            Rule::Already(values, others, code) => {
                if let Some(value) = head.header(name)? {
                    check_value(name, value, values, others, *code)?;
                }
            }
        }
    }
    Ok(demands)
}

/// Returns the names of all `x-amz-*` request headers in the table, which does not list user
/// metadata.
pub fn names() -> impl Iterator<Item = String> {
    TABLE.iter().map(|(name, _)| format!("x-amz-{name}"))
}

fn value<'h>(head: &'h Head, name: &str) -> Result<&'h str, S3Error> {
    Ok(head.header(name)?.unwrap_or_default())
}

fn is_among(value: &str, list: &[&str]) -> bool {
    list.iter().any(|one| one.eq_ignore_ascii_case(value))
}

fn check_value(
    name: &str,
    value: &str,
    accepted: &[&str],
    missing_here: &[&str],
    code: Code,
) -> Result<(), S3Error> {
    if is_among(value, accepted) {
        return Ok(());
    }
    Err(match code {
        _ if is_among(value, missing_here) => missing(name, value),
        Code::NotImplemented => missing(name, value),
        _ => invalid(name, value),
    })
}

/// Creates the error for an unknown header. It omits the value, which may be secret.
fn unknown(name: &str, short: &str) -> S3Error {
    if short.starts_with("checksum-") {
        let message = "The algorithm type you specified in x-amz-checksum- header is invalid.";
        return S3Error::because(Code::InvalidRequest, message).with("Header", name);
    }
    missing(name, "")
}

/// Creates the error for a header that is not implemented.
pub(crate) fn missing(name: &str, value: &str) -> S3Error {
    let header = match shown(value).as_str() {
        "" => format!("The header {name}"),
        value => format!("The header {name}: {value}"),
    };
    let error = S3Error::not_implemented(header).with("Header", name);
    if value.is_empty() {
        error
    } else {
        error.with("Value", value)
    }
}

/// Creates the error for a header with an unknown value.
pub(crate) fn invalid(name: &str, value: &str) -> S3Error {
    let message = format!("Invalid {name} header: {}", shown(value));
    S3Error::argument(name, value, message)
}

fn shown(value: &str) -> String {
    match value.char_indices().nth(SHOWN_VALUE_LEN_MAX) {
        Some((end, _)) => format!("{}...", value.get(..end).unwrap_or_default()),
        None => value.to_owned(),
    }
}

#[cfg(test)]
mod tests;
