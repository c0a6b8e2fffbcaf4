//! The caller of a request.

use std::fmt;

use crate::account::Account;

/// The caller of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller<'a> {
    /// The request is not signed.
    Anonymous,
    /// An identity of an account.
    Member(Member<'a>),
    /// A service that acts for itself, for example `logging.s3.amazonaws.com`.
    Service(&'a str),
    /// The holder of a token of this identity provider, in order to assume a role. The
    /// provider is written as in the trust policies: the ARN of the provider.
    WebIdentity(&'a str),
}

/// An identity of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member<'a> {
    /// The account.
    pub account: Account,
    /// The canonical ID of the account, which access control lists contain.
    pub canonical_id: &'a str,
    /// The identity.
    pub identity: Identity<'a>,
}

/// The identity in an account. All names are ARNs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity<'a> {
    /// The root user.
    Root,
    /// A user.
    User(&'a str),
    /// A session of a role.
    RoleSession {
        /// `arn:aws:iam::<account>:role/<name>`
        role: &'a str,
        /// `arn:aws:sts::<account>:assumed-role/<name>/<session>`
        session: &'a str,
    },
    /// A session that a user or the root user started with `GetFederationToken`.
    FederatedUser {
        /// The user, or `None` for the root user.
        user: Option<&'a str>,
        /// `arn:aws:sts::<account>:federated-user/<name>`
        session: &'a str,
    },
}

impl Identity<'_> {
    /// Whether everything is allowed to this identity in its own account, unless a policy of the
    /// session says otherwise.
    pub(crate) fn is_root(&self) -> bool {
        matches!(self, Self::Root | Self::FederatedUser { user: None, .. })
    }
}

/// Displays the ARN of the caller, as messages name it.
impl fmt::Display for Caller<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anonymous => f.write_str("anonymous"),
            Self::Service(name) | Self::WebIdentity(name) => f.write_str(name),
            Self::Member(member) => match member.identity {
                Identity::Root => write!(f, "arn:aws:iam::{}:root", member.account),
                Identity::User(arn)
                | Identity::RoleSession { session: arn, .. }
                | Identity::FederatedUser { session: arn, .. } => f.write_str(arn),
            },
        }
    }
}
