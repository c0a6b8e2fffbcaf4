//! Decides on what belongs to the account of the caller, and on roles. No bucket takes part.

mod circumstances;
mod operator;
mod trust;

use cairn_objects::{Code, S3Error, Timestamp};
use cairn_policy::{Decision, Policies, Reason, Request, Resource, UnknownClaims, evaluate};

use crate::{Identities, LimitedKind, Origin, User, trail};

pub use circumstances::Circumstances;
pub(crate) use trust::{TrustedRole, check_trust};

/// Returns the policies that a caller has itself: those of its identity and of its session.
#[must_use]
pub fn own_policies(user: &User) -> Policies<'_> {
    let limited = user.limited();
    let session = limited.and_then(|limited| limited.session.as_ref());
    Policies {
        identity: limited.map_or(user.policies.as_slice(), |limited| &limited.policies),
        session: session.and_then(|session| session.policies.as_deref()),
        lacks_claims: match limited.map(|limited| &limited.kind) {
            Some(LimitedKind::RoleSession { claims: None, .. }) => UnknownClaims::All,
            _ if user.person().is_some_and(crate::ldap::lacks_groups) => UnknownClaims::Groups,
            _ => UnknownClaims::None,
        },
        delegation: limited.and_then(|limited| limited.delegation.as_deref()),
        ..Policies::default()
    }
}

/// Requires that policies allow a request.
///
/// # Errors
/// `AccessDenied` with the reason.
pub fn require(policies: &Policies<'_>, request: &Request<'_>) -> Result<(), S3Error> {
    match evaluate(policies, request) {
        Decision::Allowed => Ok(()),
        Decision::Denied(reason) => Err(Denied::new(reason, request).error),
    }
}

/// A denied request.
#[derive(Debug)]
pub struct Denied {
    /// Whether a statement denies it. Otherwise no statement allows it.
    pub is_explicit: bool,
    /// The error with the reason.
    pub error: S3Error,
}

impl Denied {
    /// Explains why a request was denied.
    #[must_use]
    pub fn new(reason: Reason<'_>, request: &Request<'_>) -> Self {
        let message = reason.explain(request);
        trail::denial(&message, || reason.describe(request));
        Self {
            is_explicit: matches!(reason, Reason::ExplicitDeny { .. }),
            error: S3Error::because(Code::AccessDenied, message),
        }
    }
}

impl Identities {
    /// Authorizes an action on a resource that belongs to the account of the caller, such as its list of buckets. No
    /// policy of a resource takes part.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub fn check_own(
        &self,
        origin: &Origin,
        action: &str,
        resource: Resource<'_>,
    ) -> Result<(), S3Error> {
        let decided = self.decide_own(origin, action, resource);
        decided.map_err(|denied| denied.error)
    }

    /// Authorizes such an action that needs no permission, unless a policy denies it.
    pub(crate) fn check_not_denied(
        &self,
        origin: &Origin,
        action: &str,
        resource: Resource<'_>,
    ) -> Result<(), S3Error> {
        match self.decide_own(origin, action, resource) {
            Err(denied) if denied.is_explicit => Err(denied.error),
            _ => Ok(()),
        }
    }

    /// As [`check_own`](Self::check_own), and tells whether a statement denies the action.
    pub(crate) fn decide_own(
        &self,
        origin: &Origin,
        action: &str,
        resource: Resource<'_>,
    ) -> Result<(), Denied> {
        let user = &origin.user;
        let owner = user.account();
        let request = Request {
            caller: user.caller(),
            action,
            resource,
            owner,
            context: &Circumstances {
                origin,
                now: Timestamp::from_millis(self.clock.wall()),
                owner,
                settings: None,
            },
        };
        match evaluate(&own_policies(user), &request) {
            Decision::Allowed => Ok(()),
            Decision::Denied(reason) => Err(Denied::new(reason, &request)),
        }
    }
}
