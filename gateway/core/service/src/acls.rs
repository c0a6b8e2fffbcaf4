//! The access control lists of buckets and objects.
//!
//! The list of a bucket is a setting. The list of an object is in its row. Without a stored list, only
//! the owner has access. This module converts between the stored form and the one that the policy
//! evaluation needs.
//!
//! ```text
//!   requested      the list that a client asks for, with the accounts that it names
//!   new_object     the owner and the list of a new object
//!   object         reads and replaces the list of an object; buckets/acl does so for a bucket
//!   own            access of writers to their own objects and uploads
//! ```

mod new_object;
mod object;
mod own;
mod requested;

use cairn_identity::Identity;
use cairn_objects::settings::{AclGrant, BucketAcl};
use cairn_policy::{Acl, Grant, Grantee, Permission};
use cairn_wire::metadata as wire;

use crate::BucketAccess;
use crate::settings::BucketSettings;

pub(crate) use new_object::{NewObject, accounts_of_upload, of_upload};
pub use object::ObjectRequest;
pub(crate) use own::Own;
pub(crate) use requested::{Holder, check_not_blocked};

/// The numbers of groups in rows. They never change.
const GROUPS: [(u32, Grantee); 3] = [
    (1, Grantee::AllUsers),
    (2, Grantee::AuthenticatedUsers),
    (3, Grantee::LogDelivery),
];

/// The numbers of permissions in rows. They never change.
const PERMISSIONS: [(u32, Permission); 5] = [
    (1, Permission::FullControl),
    (2, Permission::Read),
    (3, Permission::Write),
    (4, Permission::ReadAcp),
    (5, Permission::WriteAcp),
];

/// Returns the access control list of a bucket.
#[must_use]
pub fn of_bucket(bucket: &wire::Bucket, settings: &BucketSettings) -> Acl {
    let grants = match &settings.acl {
        Some(list) => list.grants.iter().filter_map(of_setting).collect(),
        None => vec![of_owner(&bucket.owner)],
    };
    Acl {
        owner: bucket.owner.clone(),
        grants,
    }
}

/// Returns the access control list of an object.
#[must_use]
pub fn of_object(object: &wire::Object) -> Acl {
    let attributes = object.attributes.as_ref();
    let stored = attributes.and_then(|attributes| attributes.acl.as_ref());
    of_stored(&object.owner, stored)
}

/// Returns the list that is stored in a row of this owner.
pub(crate) fn of_stored(owner: &str, stored: Option<&wire::Acl>) -> Acl {
    let grants = match stored {
        Some(list) => list.grants.iter().filter_map(of_row).collect(),
        None => vec![of_owner(owner)],
    };
    Acl {
        owner: owner.to_owned(),
        grants,
    }
}

/// Returns the list that decides whether a caller may set the list of a new object. It allows this to callers that may
/// write objects by the list of the bucket.
pub(crate) fn of_future_object(bucket: &Acl) -> Acl {
    let grant = |grant: &Grant| {
        let permission = match grant.permission {
            Permission::Write => Permission::WriteAcp,
            Permission::FullControl => Permission::FullControl,
            _ => return None,
        };
        let grantee = grant.grantee.clone();
        Some(Grant {
            grantee,
            permission,
        })
    };
    Acl {
        owner: bucket.owner.clone(),
        grants: bucket.grants.iter().filter_map(grant).collect(),
    }
}

/// Returns the account that owns what the caller writes, if the bucket does not say otherwise. The
/// operator of the cluster acts for the owner of the bucket. So does a caller without an account.
pub(crate) fn writer_of(access: &BucketAccess) -> &str {
    let user = access.user();
    let has_account = !matches!(user.identity, Identity::Anonymous);
    if has_account && !user.is_operator() {
        &user.id
    } else {
        &access.bucket().owner
    }
}

/// Returns whether a list gives a permission to anyone but the owner.
pub(crate) fn is_shared(acl: &Acl) -> bool {
    let is_owner = |grantee: &Grantee| matches!(grantee, Grantee::Account(id) if *id == acl.owner);
    acl.grants.iter().any(|grant| !is_owner(&grant.grantee))
}

/// Returns the form in which a bucket stores a list, or `None` if only the owner has access.
#[must_use]
pub fn to_setting(acl: &Acl) -> Option<BucketAcl> {
    let grant = |grant: &Grant| AclGrant {
        id: match &grant.grantee {
            Grantee::Account(id) => Some(id.clone()),
            _ => None,
        },
        uri: grant.grantee.uri().map(str::to_owned),
        permission: grant.permission.name().to_owned(),
    };
    (!is_private(acl)).then(|| BucketAcl {
        grants: acl.grants.iter().map(grant).collect(),
    })
}

/// Returns the form in which an object stores a list, or `None` if only the owner has access.
#[must_use]
pub fn to_row(acl: &Acl) -> Option<wire::Acl> {
    let grant = |grant: &Grant| wire::Grant {
        account: match &grant.grantee {
            Grantee::Account(id) => id.clone(),
            _ => String::new(),
        },
        group: number(&GROUPS, &grant.grantee),
        permission: number(&PERMISSIONS, &grant.permission),
    };
    (!is_private(acl)).then(|| wire::Acl {
        grants: acl.grants.iter().map(grant).collect(),
    })
}

fn is_private(acl: &Acl) -> bool {
    acl.grants == [of_owner(&acl.owner)]
}

fn of_owner(owner: &str) -> Grant {
    Grant {
        grantee: Grantee::Account(owner.to_owned()),
        permission: Permission::FullControl,
    }
}

fn of_setting(grant: &AclGrant) -> Option<Grant> {
    let grantee = match (&grant.id, &grant.uri) {
        (Some(id), _) => Grantee::Account(id.clone()),
        (None, uri) => Grantee::group(uri.as_deref()?)?,
    };
    let permission = Permission::parse(&grant.permission)?;
    Some(Grant {
        grantee,
        permission,
    })
}

/// Returns a permission of a row, or `None` for one that this build does not know. It then gives
/// nothing.
fn of_row(grant: &wire::Grant) -> Option<Grant> {
    let grantee = match grant.group {
        0 => Grantee::Account(grant.account.clone()),
        group => named(&GROUPS, group)?,
    };
    let permission = named(&PERMISSIONS, grant.permission)?;
    Some(Grant {
        grantee,
        permission,
    })
}

fn number<T: PartialEq>(table: &[(u32, T)], value: &T) -> u32 {
    let found = table.iter().find(|(_, known)| known == value);
    found.map_or(0, |(number, _)| *number)
}

fn named<T: Clone>(table: &[(u32, T)], number: u32) -> Option<T> {
    let found = table.iter().find(|(known, _)| *known == number);
    found.map(|(_, value)| value.clone())
}

#[cfg(test)]
mod tests;
