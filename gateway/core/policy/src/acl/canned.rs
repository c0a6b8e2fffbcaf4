//! The access control lists that have a name.

use super::{Acl, Grant, Grantee, Permission};

/// The name of a ready-made access control list, the value of `x-amz-acl`.
///
/// `aws-exec-read` is missing, because it names an account of EC2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CannedAcl {
    /// Only the owner has access, with full control.
    Private,
    /// Everyone can read.
    PublicRead,
    /// Everyone can read and write.
    PublicReadWrite,
    /// All authenticated callers can read.
    AuthenticatedRead,
    /// The owner of the bucket can read the object.
    BucketOwnerRead,
    /// The owner of the bucket has full control over the object.
    BucketOwnerFullControl,
    /// The service that writes access logs can write to the bucket.
    LogDeliveryWrite,
}

impl CannedAcl {
    const NAMES: [(Self, &'static str); 7] = [
        (Self::Private, "private"),
        (Self::PublicRead, "public-read"),
        (Self::PublicReadWrite, "public-read-write"),
        (Self::AuthenticatedRead, "authenticated-read"),
        (Self::BucketOwnerRead, "bucket-owner-read"),
        (Self::BucketOwnerFullControl, "bucket-owner-full-control"),
        (Self::LogDeliveryWrite, "log-delivery-write"),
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
        let found = names.find(|(known, _)| *known == self);
        found.map_or("", |(_, name)| name)
    }

    /// Returns the name of the list of an object, if it has one.
    #[must_use]
    pub fn name_of(acl: &Acl, bucket_owner: &str) -> Option<&'static str> {
        let has_same_grants = |named: Acl| {
            named.grants.iter().all(|grant| acl.grants.contains(grant))
                && acl.grants.iter().all(|grant| named.grants.contains(grant))
        };
        Self::NAMES.into_iter().find_map(|(canned, name)| {
            has_same_grants(canned.for_object(&acl.owner, bucket_owner)?).then_some(name)
        })
    }

    /// Returns the list for a bucket of this owner. The lists for the owner of the bucket are then
    /// the same as `private`.
    #[must_use]
    pub fn for_bucket(self, owner: &str) -> Acl {
        let mut grants = self.for_everyone();
        if self == Self::LogDeliveryWrite {
            let permissions = [Permission::Write, Permission::ReadAcp];
            grants.extend(permissions.map(|permission| (Grantee::LogDelivery, permission)));
        }
        acl(owner, grants)
    }

    /// Returns the list for an object of this owner in a bucket of another or the same owner.
    /// Returns `None` for a list that objects cannot have.
    #[must_use]
    pub fn for_object(self, owner: &str, bucket_owner: &str) -> Option<Acl> {
        let permission = match self {
            Self::LogDeliveryWrite => return None,
            Self::BucketOwnerRead => Some(Permission::Read),
            Self::BucketOwnerFullControl => Some(Permission::FullControl),
            _ => None,
        };
        let mut grants = self.for_everyone();
        if owner != bucket_owner {
            let grantee = || Grantee::Account(bucket_owner.to_owned());
            grants.extend(permission.map(|permission| (grantee(), permission)));
        }
        Some(acl(owner, grants))
    }

    fn for_everyone(self) -> Vec<(Grantee, Permission)> {
        match self {
            Self::PublicRead => vec![(Grantee::AllUsers, Permission::Read)],
            Self::PublicReadWrite => vec![
                (Grantee::AllUsers, Permission::Read),
                (Grantee::AllUsers, Permission::Write),
            ],
            Self::AuthenticatedRead => vec![(Grantee::AuthenticatedUsers, Permission::Read)],
            _ => Vec::new(),
        }
    }
}

fn acl(owner: &str, others: Vec<(Grantee, Permission)>) -> Acl {
    let own = (Grantee::Account(owner.to_owned()), Permission::FullControl);
    let grants = std::iter::once(own).chain(others);
    Acl {
        owner: owner.to_owned(),
        grants: grants
            .map(|(grantee, permission)| Grant {
                grantee,
                permission,
            })
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The grants besides the full control of the owner.
    fn others(acl: &Acl) -> Vec<(&Grantee, &str)> {
        let (own, others) = acl.grants.split_first().unwrap();
        assert_eq!(own.grantee, Grantee::Account(acl.owner.clone()));
        assert_eq!(own.permission, Permission::FullControl);
        let others = others.iter();
        others
            .map(|grant| (&grant.grantee, grant.permission.name()))
            .collect()
    }

    #[test]
    fn names_expand_to_the_grants_of_s3() {
        let bucket_owner = Grantee::Account("b".to_owned());
        let everyone = &Grantee::AllUsers;
        let read = vec![(everyone, "READ")];
        let write = vec![(everyone, "READ"), (everyone, "WRITE")];
        let signed = vec![(&Grantee::AuthenticatedUsers, "READ")];
        let logs = vec![
            (&Grantee::LogDelivery, "WRITE"),
            (&Grantee::LogDelivery, "READ_ACP"),
        ];
        for (name, of_bucket, of_object) in [
            ("private", vec![], Some(vec![])),
            ("public-read", read.clone(), Some(read)),
            ("public-read-write", write.clone(), Some(write)),
            ("authenticated-read", signed.clone(), Some(signed)),
            (
                "bucket-owner-read",
                vec![],
                Some(vec![(&bucket_owner, "READ")]),
            ),
            (
                "bucket-owner-full-control",
                vec![],
                Some(vec![(&bucket_owner, "FULL_CONTROL")]),
            ),
            ("log-delivery-write", logs, None),
        ] {
            let canned = CannedAcl::parse(name).unwrap();
            assert_eq!(others(&canned.for_bucket("b")), of_bucket, "{name}");
            let object = canned.for_object("o", "b");
            assert_eq!(object.as_ref().map(others), of_object, "{name}");
        }
        let own = CannedAcl::BucketOwnerRead.for_object("b", "b").unwrap();
        assert_eq!(others(&own), []);
        assert_eq!(CannedAcl::parse("aws-exec-read"), None);
    }

    #[test]
    fn a_list_has_a_name_only_with_exactly_the_grants_of_that_name() {
        let mut list = CannedAcl::PublicRead.for_object("a", "b").unwrap();
        assert_eq!(CannedAcl::name_of(&list, "b"), Some("public-read"));
        list.grants.push(Grant {
            grantee: Grantee::Account("c".to_owned()),
            permission: Permission::WriteAcp,
        });
        assert_eq!(CannedAcl::name_of(&list, "b"), None);
        let list = CannedAcl::BucketOwnerRead.for_object("a", "b").unwrap();
        assert_eq!(CannedAcl::name_of(&list, "b"), Some("bucket-owner-read"));
        assert_eq!(CannedAcl::name_of(&list, "c"), None);
    }
}
