//! Decides on a request.
//!
//! ```text
//!   an explicit deny in any policy                          denied
//!   the caller belongs to the owner's account               the policies of the identity or the resource must allow it
//!   the caller belongs to another account                   both must allow it
//!   the caller assumes a role                               the role must allow it; the identity too, unless the role
//!                                                           names the caller and not only its account, and no consent
//!                                                           of another account is needed
//!   other callers: anonymous ones, services, tokens         the resource must allow it
//! ```
//!
//! The policies of a session limit what the policies of the identity allow, and what a resource
//! allows to the role or the user of the session. They do not limit what a resource allows to the
//! session itself or to everyone.

use std::sync::Arc;

use crate::acl::{Acl, Listed, permission};
use crate::actions::ACTION_MAX;
use crate::bytes::Joined;
use crate::caller::{Caller, Identity, Member};
use crate::claims::UnknownClaims;
use crate::delegation::{Alias, Delegation};
use crate::document::Policy;
use crate::principals::Reach;
use crate::public_access_block::PublicAccessBlock;
use crate::reason::{PolicyType, Reason};
use crate::request::Request;
use crate::statement::Case;

/// Everything that decides on a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Policies<'a> {
    /// The policies of the user and its groups, or of the role.
    pub identity: &'a [Arc<Policy>],
    /// The policies that a session got when it began. `None` does not limit the session, and an
    /// empty list allows nothing.
    pub session: Option<&'a [Arc<Policy>]>,
    /// The policy of the bucket, or the trust policy of the role.
    pub resource: Option<&'a Policy>,
    /// The access control lists, unless they are disabled for the bucket.
    pub acls: Option<Acls<'a>>,
    /// What the account of the bucket and the bucket itself block.
    pub public_access: PublicAccessBlock,
    /// Whether a caller needs the permission of its own account to assume a role of another one, even if the role names
    /// the caller. Accounts from Ceph, which does not ask for it, are exempt.
    pub needs_consent: bool,
    /// The claims about the caller that its session lacks.
    pub lacks_claims: UnknownClaims,
    /// What a service account or a session without a role adds.
    pub delegation: Option<&'a Delegation>,
}

/// The access control lists of a request.
#[derive(Clone, Copy, Debug)]
pub struct Acls<'a> {
    /// The list of the bucket.
    pub bucket: &'a Acl,
    /// The list of the object, if there is one.
    pub object: Option<&'a Acl>,
}

/// The decision on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'p> {
    /// The request is allowed.
    Allowed,
    /// The request is denied.
    Denied(Reason<'p>),
}

impl Decision<'_> {
    /// Returns whether the request is allowed.
    #[must_use]
    pub fn is_allowed(&self) -> bool {
        *self == Self::Allowed
    }
}

/// Decides on a request.
#[must_use]
pub fn evaluate<'p>(policies: &Policies<'p>, request: &Request<'_>) -> Decision<'p> {
    let decided = match policies.delegation {
        None => check(policies, request, None),
        Some(delegation) => delegation.check(policies, request),
    };
    match decided {
        Ok(()) => Decision::Allowed,
        Err(reason) => Decision::Denied(reason),
    }
}

/// Fails unless these policies allow a request, whatever the others say.
pub(crate) fn check_limit<'p>(
    limit: &'p [Arc<Policy>],
    request: &Request<'_>,
    alias: Option<Alias<'_>>,
) -> Result<(), Reason<'p>> {
    let action = Joined::<ACTION_MAX>::lower(request.action);
    let case = Case {
        alias,
        ..request.case(action.as_bytes())
    };
    for policy in limit {
        refuse_by(policy, &case, PolicyType::Session)?;
    }
    require(allows(limit, &case), PolicyType::Session)
}

pub(crate) fn check<'p>(
    policies: &Policies<'p>,
    request: &Request<'_>,
    alias: Option<Alias<'_>>,
) -> Result<(), Reason<'p>> {
    let action = Joined::<ACTION_MAX>::lower(request.action);
    let case = Case {
        alias,
        ..request.case(action.as_bytes())
    };
    let policy = refuse(policies, request, &case)?;
    if policies.lacks_claims != UnknownClaims::None {
        refuse_by_claims(policies, &case)?;
    }
    let is_trust = policies.resource.is_some_and(|policy| policy.is_trust);
    let resource_type = if is_trust {
        PolicyType::Trust
    } else {
        PolicyType::Resource
    };
    let Caller::Member(member) = request.caller else {
        let resource = resource_reach(policies, policy, request, &case);
        return require(resource == Reach::Caller, resource_type);
    };
    let identity = member.identity.is_root() || allows(policies.identity, &case);
    let session = policies
        .session
        .is_none_or(|session| allows(session, &case));
    let is_home = is_home(policies, request, &member);
    if is_home && !is_trust && identity && session {
        // The resource need not allow the request, so its policy is not read any further.
        return Ok(());
    }
    let resource = resource_reach(policies, policy, request, &case);
    if !is_home || is_trust {
        require(resource > Reach::Nobody, resource_type)?;
    }
    let needs_consent = policies.needs_consent && !member.account.is_from_ceph();
    let is_enough = is_home || is_trust && !needs_consent;
    match resource {
        Reach::Caller if is_enough => return Ok(()),
        Reach::Origin if is_enough && session => return Ok(()),
        _ => {}
    }
    require(identity, PolicyType::Identity)?;
    require(session, PolicyType::Session)
}

fn require<'p>(is_allowed: bool, policy: PolicyType) -> Result<(), Reason<'p>> {
    if is_allowed {
        Ok(())
    } else {
        Err(Reason::NotAllowed { policy })
    }
}

/// Fails if a policy denies a request. Returns the policy of the resource, unless it denies the request and the
/// caller keeps control nevertheless.
fn refuse<'p>(
    policies: &Policies<'p>,
    request: &Request<'_>,
    case: &Case<'_>,
) -> Result<Option<&'p Policy>, Reason<'p>> {
    for policy in policies.identity {
        refuse_by(policy, case, PolicyType::Identity)?;
    }
    for policy in policies.session.unwrap_or_default() {
        refuse_by(policy, case, PolicyType::Session)?;
    }
    match policies.resource {
        None => Ok(None),
        Some(policy) if policy.is_trust => {
            refuse_by(policy, case, PolicyType::Trust).map(|()| Some(policy))
        }
        Some(policy) => match refuse_by(policy, case, PolicyType::Resource) {
            Err(_) if keeps_control(request) => Ok(None),
            refused => refused.map(|()| Some(policy)),
        },
    }
}

/// Fails if a policy could deny a request, depending on claims that the session lacks.
fn refuse_by_claims<'p>(policies: &Policies<'p>, case: &Case<'_>) -> Result<(), Reason<'p>> {
    let of = |list: &'p [Arc<Policy>], kind: PolicyType| {
        list.iter().map(move |policy| (&**policy, kind))
    };
    let session = policies.session.unwrap_or_default();
    let resource = policies.resource.filter(|policy| !policy.is_trust);
    let all = of(policies.identity, PolicyType::Identity)
        .chain(of(session, PolicyType::Session))
        .chain(resource.map(|policy| (policy, PolicyType::Resource)));
    for (policy, kind) in all {
        if let Some(statement) = policy
            .statements
            .denial_by_claims(case, policies.lacks_claims)
        {
            return Err(Reason::ExplicitDeny {
                policy: kind,
                name: policy.name.as_deref(),
                sid: statement.sid.as_deref(),
                number: statement.number,
            });
        }
    }
    Ok(())
}

/// Fails if one policy denies a request.
fn refuse_by<'p>(policy: &'p Policy, case: &Case<'_>, kind: PolicyType) -> Result<(), Reason<'p>> {
    match policy.statements.denial(case) {
        None => Ok(()),
        Some(statement) => Err(Reason::ExplicitDeny {
            policy: kind,
            name: policy.name.as_deref(),
            sid: statement.sid.as_deref(),
            number: statement.number,
        }),
    }
}

/// Whether one of the policies of a caller allows a request.
fn allows(policies: &[Arc<Policy>], case: &Case<'_>) -> bool {
    let mut policies = policies.iter();
    policies.any(|policy| policy.statements.reach(case) > Reach::Nobody)
}

/// How directly the policy and the access control list of the resource allow a request.
fn resource_reach(
    policies: &Policies<'_>,
    policy: Option<&Policy>,
    request: &Request<'_>,
    case: &Case<'_>,
) -> Reach {
    let is_valid = |policy: &&Policy| {
        let is_restricted = !policy.is_trust && is_restricted(policies, policy, request);
        !is_restricted && foreign_owner(policies, request).is_none()
    };
    let by_policy = policy.filter(is_valid);
    let by_policy = by_policy.map_or(Reach::Nobody, |policy| policy.statements.reach(case));
    by_policy.max(acl_reach(policies, request))
}

fn acl_reach(policies: &Policies<'_>, request: &Request<'_>) -> Reach {
    let (Some(acls), Some(listed)) = (policies.acls, permission(request.action)) else {
        return Reach::Nobody;
    };
    let owns_object = |object: &Acl| match request.caller {
        Caller::Member(member) => member.canonical_id == object.owner,
        _ => false,
    };
    let (acl, permission) = match listed {
        Listed::Bucket(permission) => (Some(acls.bucket), permission),
        Listed::Object(permission) => (acls.object, permission),
        Listed::OwnObject(permission) => (
            acls.object
                .filter(|object| owns_object(object))
                .map(|_| acls.bucket),
            permission,
        ),
    };
    acl.map_or(Reach::Nobody, |acl| {
        let ignore_public = policies.public_access.ignore_public_acls;
        acl.reach(&request.caller, permission, ignore_public)
    })
}

/// The owner of the object, if it is not the owner of the bucket and decides on this action. The
/// policy of the bucket can deny access to such an object, but cannot give it.
fn foreign_owner<'p>(policies: &Policies<'p>, request: &Request<'_>) -> Option<&'p str> {
    let acls = policies.acls?;
    let object = acls
        .object
        .filter(|object| object.owner != acls.bucket.owner)?;
    let is_decided = matches!(permission(request.action), Some(Listed::Object(_)));
    is_decided.then_some(&object.owner)
}

/// Whether the caller belongs to the account that owns the resource.
fn is_home(policies: &Policies<'_>, request: &Request<'_>, member: &Member<'_>) -> bool {
    match foreign_owner(policies, request) {
        Some(owner) => member.canonical_id == owner,
        None => member.account == request.owner,
    }
}

/// Whether a public policy gives nothing to this caller.
fn is_restricted(policies: &Policies<'_>, policy: &Policy, request: &Request<'_>) -> bool {
    let is_outside = match request.caller {
        Caller::Member(member) => member.account != request.owner,
        Caller::Service(_) => false,
        Caller::Anonymous | Caller::WebIdentity(_) => true,
    };
    policies.public_access.restrict_public_buckets && policy.is_public() && is_outside
}

/// Whether this is the root user of the bucket's account, which can always repair its policy.
fn keeps_control(request: &Request<'_>) -> bool {
    let is_owner = match request.caller {
        Caller::Member(member) => {
            member.identity == Identity::Root && member.account == request.owner
        }
        _ => false,
    };
    let actions = [
        "s3:GetBucketPolicy",
        "s3:PutBucketPolicy",
        "s3:DeleteBucketPolicy",
    ];
    is_owner && actions.contains(&request.action)
}
