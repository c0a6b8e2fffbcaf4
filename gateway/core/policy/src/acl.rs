//! Access control lists.

mod canned;
mod requested;

use crate::caller::{Caller, Identity};
use crate::principals::Reach;

pub use canned::CannedAcl;
pub use requested::{RequestedAcl, RequestedGrant, RequestedGrantee};

/// The access control list of a bucket or an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acl {
    /// The canonical ID of the owner.
    pub owner: String,
    /// The permissions.
    pub grants: Vec<Grant>,
}

/// A permission for a grantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The grantee.
    pub grantee: Grantee,
    /// The permission.
    pub permission: Permission,
}

/// The grantee of a permission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Grantee {
    /// The account with this canonical ID.
    Account(String),
    /// Everyone, also without a signature.
    AllUsers,
    /// All authenticated callers, of any account.
    AuthenticatedUsers,
    /// The service that writes access logs.
    LogDelivery,
}

/// A permission of an access control list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// All other permissions.
    FullControl,
    /// List a bucket, or read an object.
    Read,
    /// Write objects of a bucket.
    Write,
    /// Read the access control list.
    ReadAcp,
    /// Write the access control list.
    WriteAcp,
}

impl Permission {
    const NAMES: [(Self, &'static str); 5] = [
        (Self::FullControl, "FULL_CONTROL"),
        (Self::Read, "READ"),
        (Self::Write, "WRITE"),
        (Self::ReadAcp, "READ_ACP"),
        (Self::WriteAcp, "WRITE_ACP"),
    ];

    /// Parses the name of S3.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let mut names = Self::NAMES.iter();
        Some(names.find(|(_, known)| *known == name)?.0)
    }

    /// Returns the name of S3.
    #[must_use]
    pub fn name(self) -> &'static str {
        let mut names = Self::NAMES.iter();
        names
            .find(|(known, _)| *known == self)
            .map_or("", |(_, name)| name)
    }
}

impl Grantee {
    const GROUPS: [(Self, &'static str); 3] = [
        (
            Self::AllUsers,
            "http://acs.amazonaws.com/groups/global/AllUsers",
        ),
        (
            Self::AuthenticatedUsers,
            "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
        ),
        (
            Self::LogDelivery,
            "http://acs.amazonaws.com/groups/s3/LogDelivery",
        ),
    ];

    /// Finds the group with this URI.
    #[must_use]
    pub fn group(uri: &str) -> Option<Self> {
        let [all, authenticated, logs] = Self::GROUPS;
        let mut groups = [all, authenticated, logs].into_iter();
        Some(groups.find(|(_, known)| *known == uri)?.0)
    }

    /// Returns the URI of a group.
    #[must_use]
    pub fn uri(&self) -> Option<&'static str> {
        let mut groups = Self::GROUPS.iter();
        Some(groups.find(|(known, _)| known == self)?.1)
    }

    fn is_public(&self) -> bool {
        matches!(self, Self::AllUsers | Self::AuthenticatedUsers)
    }

    fn reach(&self, caller: &Caller<'_>) -> Reach {
        match (self, caller) {
            (Self::AllUsers, _)
            | (Self::AuthenticatedUsers, Caller::Member(_))
            | (Self::LogDelivery, Caller::Service("logging.s3.amazonaws.com")) => Reach::Caller,
            (Self::Account(id), Caller::Member(member)) if *id == member.canonical_id => {
                match member.identity {
                    Identity::Root => Reach::Caller,
                    _ => Reach::Account,
                }
            }
            _ => Reach::Nobody,
        }
    }
}

impl Acl {
    /// Returns whether the list gives a permission to a group that anyone can belong to.
    #[must_use]
    pub fn is_public(&self) -> bool {
        self.grants.iter().any(|grant| grant.grantee.is_public())
    }

    /// How directly the list gives a permission to a caller.
    pub(crate) fn reach(
        &self,
        caller: &Caller<'_>,
        wanted: Permission,
        ignore_public: bool,
    ) -> Reach {
        let gives = |grant: &&Grant| {
            let has_permission = [wanted, Permission::FullControl].contains(&grant.permission);
            has_permission && !(ignore_public && grant.grantee.is_public())
        };
        let grants = self.grants.iter().filter(gives);
        let reaches = grants.map(|grant| grant.grantee.reach(caller));
        reaches.max().unwrap_or(Reach::Nobody)
    }
}

/// The access control list that decides about an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listed {
    Bucket(Permission),
    Object(Permission),
    /// The list of the bucket, if the caller owns the object or has begun the upload.
    OwnObject(Permission),
}

/// Returns the permission that allows an action, for the few actions that have one.
pub(crate) fn permission(action: &str) -> Option<Listed> {
    use Permission::{Read, ReadAcp, Write, WriteAcp};
    Some(match action {
        "s3:ListBucket" | "s3:ListBucketVersions" | "s3:ListBucketMultipartUploads" => {
            Listed::Bucket(Read)
        }
        "s3:PutObject" => Listed::Bucket(Write),
        "s3:DeleteObject"
        | "s3:DeleteObjectVersion"
        | "s3:AbortMultipartUpload"
        | "s3:ListMultipartUploadParts" => Listed::OwnObject(Write),
        "s3:GetBucketAcl" => Listed::Bucket(ReadAcp),
        "s3:PutBucketAcl" => Listed::Bucket(WriteAcp),
        "s3:GetObject" | "s3:GetObjectVersion" => Listed::Object(Read),
        "s3:GetObjectAcl" | "s3:GetObjectVersionAcl" => Listed::Object(ReadAcp),
        "s3:PutObjectAcl" | "s3:PutObjectVersionAcl" => Listed::Object(WriteAcp),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_and_groups_have_the_names_of_s3() {
        for (permission, name) in Permission::NAMES {
            assert_eq!(
                (Permission::parse(name), permission.name()),
                (Some(permission), name)
            );
        }
        for (group, uri) in Grantee::GROUPS {
            assert_eq!(group.uri(), Some(uri));
            assert_eq!(Grantee::group(uri), Some(group));
        }
        assert_eq!(Permission::parse("read"), None);
        assert_eq!(Grantee::group("http://example.com/AllUsers"), None);
        assert_eq!(Grantee::Account("a".to_owned()).uri(), None);
    }
}
