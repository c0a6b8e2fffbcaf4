//! Decides whether a caller may start a session of a role.

use cairn_objects::{S3Error, Timestamp};
use cairn_policy::{Account, Caller, Policies, Policy, Request, Resource};

use super::{Circumstances, own_policies, require};
use crate::Origin;

/// A role that a caller wants to assume.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TrustedRole<'a> {
    /// The ARN.
    pub(crate) arn: &'a str,
    /// The account that the role belongs to.
    pub(crate) account: Account,
    /// The trust policy.
    pub(crate) trust: &'a Policy,
    /// Whether callers from other accounts need the permission of their own account.
    pub(crate) needs_consent: bool,
}

/// Decides on an action on a role. The caller is that of the request, or an identity provider whose
/// token the request contains.
///
/// # Errors
/// `AccessDenied`.
pub(crate) fn check_trust(
    origin: &Origin,
    caller: Caller<'_>,
    action: &str,
    role: TrustedRole<'_>,
    now: Timestamp,
) -> Result<(), S3Error> {
    let policies = Policies {
        resource: Some(role.trust),
        needs_consent: role.needs_consent,
        ..own_policies(&origin.user)
    };
    let request = Request {
        caller,
        action,
        resource: Resource::Other(role.arn),
        owner: role.account,
        context: &Circumstances {
            origin,
            now,
            owner: role.account,
            settings: None,
        },
    };
    require(&policies, &request)
}
