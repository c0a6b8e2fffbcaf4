//! Turns the list that a client asks for into one that can be stored.

use cairn_model::limits;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_policy::{
    Acl, CannedAcl, Grant, Grantee, Permission, RequestedAcl, RequestedGrant, RequestedGrantee,
    Resource,
};
use cairn_wire::metadata as wire;

use super::writer_of;
use crate::settings::BucketSettings;
use crate::{BucketAccess, Service};

/// What an access control list belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Holder<'a> {
    /// A bucket of this account.
    Bucket(&'a str),
    /// An object of `owner` in a bucket of `bucket_owner`.
    Object {
        key: &'a ObjectKey,
        owner: &'a str,
        bucket_owner: &'a str,
    },
}

impl<'a> Holder<'a> {
    fn owner(self) -> &'a str {
        match self {
            Self::Bucket(owner) | Self::Object { owner, .. } => owner,
        }
    }
}

/// Returns whether the policy of a bucket lets anonymous callers read an object, and a request asks for no more than
/// that. Stores whose applications send `x-amz-acl: public-read` and have no access control lists, such as MinIO, say
/// with the policy what is public.
fn is_public_anyway(access: &BucketAccess, holder: Holder<'_>, requested: &RequestedAcl) -> bool {
    let (Holder::Object { key, .. }, Some(policy)) = (holder, &access.settings().policy) else {
        return false;
    };
    let bucket = access.bucket();
    let asks_to_read = match requested {
        RequestedAcl::Canned(CannedAcl::PublicRead | CannedAcl::AuthenticatedRead) => {
            writer_of(access) == bucket.owner
        }
        RequestedAcl::Canned(_) => false,
        RequestedAcl::Explicit { grants, .. } => grants.iter().all(|grant| {
            grant.permission == Permission::Read || *grant == full_control(&bucket.owner)
        }),
    };
    let is_restricted = access.settings().blocked().restrict_public_buckets;
    let object = Resource::Object(&bucket.name, key.as_str());
    asks_to_read && !is_restricted && policy.opens("s3:GetObject", object)
}

/// Refuses a public list in a bucket with `BlockPublicAcls`.
///
/// # Errors
/// `AccessDenied`.
pub(crate) fn check_not_blocked(settings: &BucketSettings, acl: &Acl) -> Result<(), S3Error> {
    if settings.blocked().refuses_acl(acl) {
        let message = "The access control list gives access to the public, and the setting BlockPublicAcls of \
                       the bucket forbids this.";
        return Err(S3Error::because(Code::AccessDenied, message));
    }
    Ok(())
}

impl Service {
    /// Returns the list that a request asks for, or `None` if the bucket has no access control lists and the request
    /// asks for what is already the case: full control of its owner, or an object that anonymous callers can read by
    /// the policy of the bucket.
    ///
    /// # Errors
    /// `AccessControlListNotSupported`, `AccessDenied` for a public list that the bucket blocks, and the
    /// errors of [`Service::resolve`].
    pub(crate) async fn allowed_acl(
        &self,
        access: &BucketAccess,
        holder: Holder<'_>,
        requested: &RequestedAcl,
    ) -> Result<Option<Acl>, S3Error> {
        let bucket = access.bucket();
        if !self.has_acls(access.settings()).await? {
            let is_so = is_of_bucket_owner(requested, writer_of(access), &bucket.owner)
                || is_public_anyway(access, holder, requested);
            return if is_so {
                Ok(None)
            } else {
                let message = "The bucket does not allow ACLs. Send none, or allow them with \
                                   PutBucketOwnershipControls.";
                let error = S3Error::because(Code::AccessControlListNotSupported, message);
                Err(error.with("BucketName", bucket.name.as_str()))
            };
        }
        let acl = self.resolve(holder, requested).await?;
        check_not_blocked(access.settings(), &acl)?;
        Ok(Some(acl))
    }

    /// Expands a list that has a name, and finds the accounts that an explicit list names.
    ///
    /// # Errors
    /// - `AccessDenied` if the client names another owner.
    /// - `InvalidArgument` for an account that does not exist, and for a list that objects cannot have.
    /// - `UnresolvableGrantByEmailAddress` and `AmbiguousGrantByEmailAddress`.
    /// - `MalformedACLError` for too many permissions.
    /// - `ServiceUnavailable`.
    pub(crate) async fn resolve(
        &self,
        holder: Holder<'_>,
        requested: &RequestedAcl,
    ) -> Result<Acl, S3Error> {
        let owner = holder.owner();
        let (named_owner, grants) = match requested {
            RequestedAcl::Canned(canned) => return expand(*canned, holder),
            RequestedAcl::Explicit { owner, grants } => (owner.as_deref(), grants),
        };
        if named_owner.is_some_and(|named| named != owner) {
            return Err(S3Error::new(Code::AccessDenied));
        }
        if grants.len() > limits::GRANTS_MAX {
            let message = format!(
                "An access control list has at most {} permissions.",
                limits::GRANTS_MAX
            );
            return Err(S3Error::because(Code::MalformedACLError, message));
        }
        let needs_accounts = |grant: &RequestedGrant| match &grant.grantee {
            RequestedGrantee::Named(Grantee::Account(id)) => id != owner,
            RequestedGrantee::Named(_) => false,
            RequestedGrantee::Email(_) => true,
        };
        let users = if grants.iter().any(needs_accounts) {
            self.identities.read_users().await?
        } else {
            Vec::new()
        };
        let resolved = grants.iter().map(|grant| {
            Ok(Grant {
                grantee: match &grant.grantee {
                    RequestedGrantee::Named(Grantee::Account(id)) => by_id(&users, id, owner)?,
                    RequestedGrantee::Named(group) => group.clone(),
                    RequestedGrantee::Email(address) => by_address(&users, address)?,
                },
                permission: grant.permission,
            })
        });
        Ok(Acl {
            owner: owner.to_owned(),
            grants: resolved.collect::<Result<_, S3Error>>()?,
        })
    }
}

fn expand(canned: CannedAcl, holder: Holder<'_>) -> Result<Acl, S3Error> {
    match holder {
        Holder::Bucket(owner) => Ok(canned.for_bucket(owner)),
        Holder::Object {
            owner,
            bucket_owner,
            ..
        } => canned.for_object(owner, bucket_owner).ok_or_else(|| {
            let message = "Only buckets can have this access control list.";
            S3Error::argument("x-amz-acl", "log-delivery-write", message)
        }),
    }
}

/// Whether a request asks only for full control of the owner of the bucket. Buckets
/// without access control lists accept only this. `private` means the account of the caller.
fn is_of_bucket_owner(requested: &RequestedAcl, caller: &str, bucket_owner: &str) -> bool {
    match requested {
        RequestedAcl::Canned(CannedAcl::BucketOwnerFullControl) => true,
        RequestedAcl::Canned(CannedAcl::Private) => caller == bucket_owner,
        RequestedAcl::Canned(_) => false,
        RequestedAcl::Explicit { grants, .. } => *grants == [full_control(bucket_owner)],
    }
}

fn full_control(owner: &str) -> RequestedGrant {
    RequestedGrant {
        grantee: RequestedGrantee::Named(Grantee::Account(owner.to_owned())),
        permission: Permission::FullControl,
    }
}

fn by_id(users: &[wire::User], id: &str, owner: &str) -> Result<Grantee, S3Error> {
    if id == owner || users.iter().any(|user| user.id == id) {
        Ok(Grantee::Account(id.to_owned()))
    } else {
        Err(S3Error::argument("CanonicalUser/ID", id, "Invalid id"))
    }
}

fn by_address(users: &[wire::User], address: &str) -> Result<Grantee, S3Error> {
    let has_address =
        |user: &&wire::User| !address.is_empty() && user.email.trim().eq_ignore_ascii_case(address);
    let mut found = users.iter().filter(has_address);
    match (found.next(), found.next()) {
        (Some(user), None) => Ok(Grantee::Account(user.id.clone())),
        (None, _) => Err(S3Error::new(Code::UnresolvableGrantByEmailAddress)),
        (Some(_), Some(_)) => Err(S3Error::new(Code::AmbiguousGrantByEmailAddress)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_belongs_to_one_account() {
        let user = |id: &str, email: &str| wire::User {
            id: id.to_owned(),
            email: email.to_owned(),
            ..Default::default()
        };
        let users = [
            user("a", "A@b.org "),
            user("b", ""),
            user("c", "c"),
            user("d", "c"),
        ];
        let found = |address| by_address(&users, address).map_err(|error| error.code());
        assert_eq!(found("a@B.org"), Ok(Grantee::Account("a".to_owned())));
        assert_eq!(found("c"), Err(Code::AmbiguousGrantByEmailAddress));
        for unknown in ["", "e"] {
            assert_eq!(found(unknown), Err(Code::UnresolvableGrantByEmailAddress));
        }
    }
}
