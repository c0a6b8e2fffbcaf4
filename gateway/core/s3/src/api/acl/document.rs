//! The document `AccessControlPolicy` of a client.

use cairn_policy::{Grantee, Permission, RequestedAcl, RequestedGrant, RequestedGrantee};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::grants::group;
use crate::error::{Code, S3Error};
use crate::xml::read;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AccessControlPolicy {
    #[serde(rename = "Owner")]
    owner: Named,
    #[serde(rename = "AccessControlList")]
    list: AccessControlList,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Named {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "DisplayName")]
    _display_name: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AccessControlList {
    #[serde(rename = "Grant", default)]
    grants: Vec<Permitted>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Permitted {
    #[serde(rename = "Grantee")]
    grantee: Permittee,
    #[serde(rename = "Permission")]
    permission: String,
}

/// A grantee. `xsi:type` tells which of the other elements names it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Permittee {
    #[serde(rename = "@type")]
    kind: Option<String>,
    #[serde(rename = "ID")]
    id: Option<String>,
    #[serde(rename = "DisplayName")]
    _display_name: Option<IgnoredAny>,
    #[serde(rename = "EmailAddress")]
    email: Option<String>,
    #[serde(rename = "URI")]
    uri: Option<String>,
}

/// Parses the document.
pub(super) fn parse(document: &[u8]) -> Result<RequestedAcl, S3Error> {
    let read: Result<AccessControlPolicy, S3Error> =
        read::document(document, "AccessControlPolicy");
    let read = read.map_err(|refused| {
        S3Error::because(Code::MalformedACLError, refused.message().to_owned())
    })?;
    let grants = read.list.grants.into_iter().map(Permitted::read);
    Ok(RequestedAcl::Explicit {
        owner: Some(read.owner.id.trim().to_owned()),
        grants: grants.collect::<Result<_, _>>()?,
    })
}

fn malformed(why: &str) -> S3Error {
    let message = format!("{}: {why}", Code::MalformedACLError.message());
    S3Error::because(Code::MalformedACLError, message)
}

impl Permitted {
    fn read(self) -> Result<RequestedGrant, S3Error> {
        let permission = Permission::parse(self.permission.trim());
        let permission = permission.ok_or_else(|| {
            malformed("<Permission> is not one of FULL_CONTROL, READ, WRITE, READ_ACP, WRITE_ACP")
        })?;
        Ok(RequestedGrant {
            grantee: self.grantee.read()?,
            permission,
        })
    }
}

impl Permittee {
    fn read(self) -> Result<RequestedGrantee, S3Error> {
        let kind = match self.kind.as_deref().map(str::trim) {
            Some(kind) => kind,
            None if self.id.is_some() => "CanonicalUser",
            None if self.uri.is_some() => "Group",
            None => "AmazonCustomerByEmail",
        };
        match (kind, self.id, self.uri, self.email) {
            ("CanonicalUser", Some(id), ..) => {
                let account = Grantee::Account(id.trim().to_owned());
                Ok(RequestedGrantee::Named(account))
            }
            ("Group", _, Some(uri), _) => group("Group/URI", uri.trim()),
            ("AmazonCustomerByEmail", .., Some(email)) => {
                Ok(RequestedGrantee::Email(email.trim().to_owned()))
            }
            _ => Err(malformed(
                "<Grantee> needs xsi:type CanonicalUser with <ID>, Group with <URI>, or \
                 AmazonCustomerByEmail with <EmailAddress>",
            )),
        }
    }
}
