//! The headers `x-amz-grant-*`, which list grantees as `id="…", uri="…", emailAddress="…"`.

use cairn_policy::{Grantee, Permission, RequestedGrant, RequestedGrantee};

use crate::error::S3Error;
use crate::head::Head;

/// The beginning of the names of these headers.
pub(super) const PREFIX: &str = "x-amz-grant-";

const HEADERS: [(&str, Permission); 5] = [
    ("x-amz-grant-read", Permission::Read),
    ("x-amz-grant-write", Permission::Write),
    ("x-amz-grant-read-acp", Permission::ReadAcp),
    ("x-amz-grant-write-acp", Permission::WriteAcp),
    ("x-amz-grant-full-control", Permission::FullControl),
];

/// Parses the permissions in the headers. An empty header gives nothing.
pub(super) fn from_headers(head: &Head) -> Result<Vec<RequestedGrant>, S3Error> {
    let mut grants = Vec::new();
    for (header, permission) in HEADERS {
        for item in items(head.header(header)?.unwrap_or_default()) {
            grants.push(RequestedGrant {
                grantee: grantee(header, item)?,
                permission,
            });
        }
    }
    Ok(grants)
}

/// Splits a list at the commas outside of quotes.
fn items(list: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let items = list.split(move |c: char| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    });
    items.map(str::trim).filter(|item| !item.is_empty())
}

fn grantee(header: &str, item: &str) -> Result<RequestedGrantee, S3Error> {
    let (kind, name) = item.split_once('=').unwrap_or((item, ""));
    let name = name.trim();
    let quoted = name
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    let name = quoted.unwrap_or(name).trim();
    match kind.trim().to_ascii_lowercase().as_str() {
        "id" => Ok(RequestedGrantee::Named(Grantee::Account(name.to_owned()))),
        "emailaddress" => Ok(RequestedGrantee::Email(name.to_owned())),
        "uri" => group("uri", name),
        _ => {
            let message = "Argument format not recognized";
            Err(S3Error::argument(header, item, message))
        }
    }
}

/// Finds the group with a URI. `argument` is where the client named it.
pub(super) fn group(argument: &str, uri: &str) -> Result<RequestedGrantee, S3Error> {
    let group = Grantee::group(uri);
    let group = group.ok_or_else(|| S3Error::argument(argument, uri, "Invalid group uri"))?;
    Ok(RequestedGrantee::Named(group))
}
