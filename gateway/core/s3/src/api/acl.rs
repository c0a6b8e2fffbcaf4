//! Access control lists: the documents of `?acl`, and the headers that set the list of a new bucket or
//! object.
//!
//! ```text
//!   x-amz-acl: public-read                                         a list that has a name
//!   x-amz-grant-read: id="79a5…", uri="http://…/AllUsers"          permissions
//!   <AccessControlPolicy>                                          the same as a document, with the owner
//! ```

mod document;
mod grants;

use cairn_policy::{Acl, CannedAcl, Grant, Grantee, RequestedAcl};
use http::StatusCode;

use super::reply;
use super::{Owner, Response};
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::headers;
use crate::xml::write::{self, Writer};

/// The header with the name of a list.
const CANNED: &str = "x-amz-acl";
/// The attributes of a grantee, as in the responses of AWS.
const ACCOUNT: &str =
    "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"CanonicalUser\"";
const GROUP: &str = "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"Group\"";
const EMAIL: &str =
    "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"AmazonCustomerByEmail\"";

/// Returns the attributes of a grantee of this type.
pub(crate) fn attributes_of(kind: &str) -> &'static str {
    match kind {
        "Group" => GROUP,
        "AmazonCustomerByEmail" => EMAIL,
        _ => ACCOUNT,
    }
}

/// Returns whether a header with this name sets an access control list.
#[must_use]
pub fn is_acl_header(name: &str) -> bool {
    name == CANNED || name.starts_with(grants::PREFIX)
}

/// Parses the headers that set an access control list. Returns `None` if there are none.
///
/// # Errors
/// `InvalidArgument` for an invalid value, `InvalidRequest` for headers of both kinds, and
/// `NotImplemented` for `aws-exec-read`, which names an account of AWS.
pub fn from_headers(head: &Head) -> Result<Option<RequestedAcl>, S3Error> {
    let mut names = head.headers().keys().map(http::HeaderName::as_str);
    if !names.any(is_acl_header) {
        return Ok(None);
    }
    let grants = grants::from_headers(head)?;
    match (head.header(CANNED)?, grants.is_empty()) {
        (None, true) => Ok(None),
        (None, false) => Ok(Some(RequestedAcl::Explicit {
            owner: None,
            grants,
        })),
        (Some(name), true) => canned(name).map(Some),
        (Some(_), false) => {
            let message = "Specifying both Canned ACLs and Header Grants is not allowed";
            Err(S3Error::because(Code::InvalidRequest, message))
        }
    }
}

fn canned(name: &str) -> Result<RequestedAcl, S3Error> {
    let lower = name.to_ascii_lowercase();
    match CannedAcl::parse(&lower) {
        Some(canned) => Ok(RequestedAcl::Canned(canned)),
        None if lower == "aws-exec-read" => Err(headers::missing(CANNED, name)),
        None => Err(headers::invalid(CANNED, name)),
    }
}

/// Parses a request that replaces an access control list, by its headers or by its document.
///
/// # Errors
/// `MissingSecurityHeader` for a request without a list, `UnexpectedContent` for one with two,
/// `MalformedACLError` and `InvalidArgument` for an invalid document, and the errors of
/// [`from_headers`].
pub fn from_request(head: &Head, document: &[u8]) -> Result<RequestedAcl, S3Error> {
    match (from_headers(head)?, document.is_empty()) {
        (Some(acl), true) => Ok(acl),
        (None, false) => document::parse(document),
        (Some(_), false) => Err(S3Error::new(Code::UnexpectedContent)),
        (None, true) => {
            let error = S3Error::new(Code::MissingSecurityHeader);
            Err(error.with("MissingHeaderName", CANNED))
        }
    }
}

/// Renders an access control list. `account` returns an account with its display name.
///
/// Permissions for accounts with a display name come last. The order has no meaning, but clients that sort the
/// permissions by display name fail if one without a name follows one with a name.
#[must_use]
pub fn render(acl: &Acl, account: impl Fn(&str) -> Owner) -> Response {
    let has_name = |grant: &&Grant| match &grant.grantee {
        Grantee::Account(id) => !account(id).display_name.is_empty(),
        _ => false,
    };
    let (named, others): (Vec<&Grant>, Vec<&Grant>) = acl.grants.iter().partition(has_name);
    reply::xml(write::document("AccessControlPolicy", |xml| {
        xml.owner("Owner", &account(&acl.owner));
        xml.nest("AccessControlList", |xml| {
            for grant in others.into_iter().chain(named) {
                xml.nest("Grant", |xml| {
                    write_grantee(xml, &grant.grantee, &account);
                    xml.plain("Permission", grant.permission.name());
                });
            }
        });
    }))
}

fn write_grantee(xml: &mut Writer, grantee: &Grantee, account: &impl Fn(&str) -> Owner) {
    match grantee {
        Grantee::Account(id) => xml.nest_with("Grantee", ACCOUNT, |xml| {
            let Owner { id, display_name } = account(id);
            xml.text("ID", &id);
            xml.text("DisplayName", &display_name);
        }),
        group => xml.nest_with("Grantee", GROUP, |xml| {
            xml.text("URI", group.uri().unwrap_or_default());
        }),
    }
}

/// Responds to a request that has replaced an access control list.
#[must_use]
pub fn stored() -> Response {
    reply::empty(StatusCode::OK)
}

#[cfg(test)]
mod tests;
