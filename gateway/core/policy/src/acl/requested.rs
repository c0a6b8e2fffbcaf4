//! Access control lists as clients ask for them. The accounts that they name may not exist.

use super::{CannedAcl, Grantee, Permission};

/// An access control list that a client asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestedAcl {
    /// A list that has a name.
    Canned(CannedAcl),
    /// A list of permissions.
    Explicit {
        /// The canonical ID of the owner, if the client names one. It must be the actual owner.
        owner: Option<String>,
        /// The permissions.
        grants: Vec<RequestedGrant>,
    },
}

/// A permission that a client asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestedGrant {
    /// The grantee.
    pub grantee: RequestedGrantee,
    /// The permission.
    pub permission: Permission,
}

/// The grantee of a permission, as a client names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestedGrantee {
    /// An account by its canonical ID, or a group.
    Named(Grantee),
    /// The account with this email address.
    Email(String),
}
