//! Credentials that act for a user: service accounts, and sessions without a role.
//!
//! A service account is decided as its owner: condition keys and variables have the owner's values, and a principal that names
//! the owner applies. A principal or a condition that spells out the service account applies too.

use std::borrow::Cow;
use std::sync::Arc;

use crate::caller::{Caller, Identity, Member};
use crate::conditions::Condition;
use crate::document::Policy;
use crate::evaluate::{Policies, check, check_limit};
use crate::keys::{Context, Key, Plain, Tagged};
use crate::minio::KEYS_PATH;
use crate::pattern::Match;
use crate::reason::Reason;
use crate::request::Request;

/// What distinguishes such credentials from their user.
#[derive(Clone, Debug, Default)]
pub struct Delegation {
    /// Sets of policies, each of which must allow a request. Unlike session policies, they also limit what a resource allows to
    /// the caller itself or to everyone.
    pub limits: Vec<Vec<Arc<Policy>>>,
    /// The service account that signs the request or has started the session.
    pub service_account: Option<Arc<ServiceAccount>>,
}

/// A service account, which policies know by two names.
#[derive(Debug)]
pub struct ServiceAccount {
    /// Its own names, which the request has.
    pub own: PrincipalNames,
    /// Those of its owner.
    pub owner: PrincipalNames,
    /// The ordinary user that older releases take it for. That user must be allowed a request too.
    pub copy: Option<CopiedUser>,
}

/// The values of `aws:PrincipalArn`, `aws:userid` and `aws:username`.
#[derive(Clone, Debug)]
pub struct PrincipalNames {
    /// The ARN.
    pub arn: String,
    /// The unique ID.
    pub id: String,
    /// The name, if it is a user.
    pub name: Option<String>,
}

/// The record of a service account with copied policies.
#[derive(Debug)]
pub struct CopiedUser {
    /// Its policies, and those of its groups.
    pub policies: Vec<Arc<Policy>>,
    /// Its tags.
    pub tags: Vec<(String, String)>,
}

/// A service account in a request, as statements see it.
#[derive(Clone, Copy)]
pub(crate) struct Alias<'a> {
    /// The owner as a caller.
    pub(crate) owner: Caller<'a>,
    /// Whether the service account itself is the caller, and not a federated user that it has named.
    pub(crate) is_caller: bool,
    own: &'a PrincipalNames,
    /// The condition keys with the names of the service account.
    context: &'a dyn Context,
}

impl<'a> Alias<'a> {
    /// Returns the condition keys of the service account, if a condition is about it. A mere wildcard does not count,
    /// because a user could create service accounts until one of them matches.
    pub(crate) fn context_for(&self, condition: &Condition) -> Option<&'a dyn Context> {
        let value = self.own.value(&condition.key)??;
        let name = self.own.name.as_deref()?;
        let is_spelled = condition.values.patterns().any(|pattern| {
            pattern.spells(name) || pattern.spells(&self.own.id) || pattern.spells(KEYS_PATH)
        });
        let matches = || condition.values.match_text(value, self.context) == Match::Yes;
        (is_spelled && matches()).then_some(self.context)
    }
}

impl PrincipalNames {
    /// Returns `None` for other keys, and `Some(None)` if the key has no value.
    fn value(&self, key: &Key) -> Option<Option<&str>> {
        match key {
            Key::Plain(Plain::PrincipalArn) => Some(Some(&self.arn)),
            Key::Plain(Plain::UserId) => Some(Some(&self.id)),
            Key::Plain(Plain::UserName) => Some(self.name.as_deref()),
            _ => None,
        }
    }
}

/// The condition keys of a request, with other names or tags of the caller.
struct Replaced<'a> {
    request: &'a dyn Context,
    names: Option<&'a PrincipalNames>,
    tags: Option<&'a [(String, String)]>,
}

impl Context for Replaced<'_> {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let replaced = match (key, self.tags) {
            (Key::Tag(Tagged::Principal, name), Some(tags)) => {
                let found = tags.iter().find(|(tag, _)| tag.eq_ignore_ascii_case(name));
                Some(found.map(|(_, value)| value.as_str()))
            }
            _ => self.names.and_then(|names| names.value(key)),
        };
        match replaced {
            Some(value) => value.filter(|_| index == 0).map(Cow::Borrowed),
            None => self.request.value(key, index),
        }
    }
}

impl Delegation {
    /// Decides on a request of such credentials.
    pub(crate) fn check<'p>(
        &'p self,
        policies: &Policies<'p>,
        request: &Request<'_>,
    ) -> Result<(), Reason<'p>> {
        let (Some(account), Caller::Member(member)) = (&self.service_account, request.caller)
        else {
            return self.check_within_limits(policies, request, None);
        };
        let is_caller = member.identity == Identity::User(&account.own.arn);
        let alias = Alias {
            owner: Caller::Member(Member {
                identity: Identity::User(&account.owner.arn),
                ..member
            }),
            is_caller,
            own: &account.own,
            context: request.context,
        };
        let as_owner = Request {
            context: &Replaced {
                request: request.context,
                names: is_caller.then_some(&account.owner),
                tags: None,
            },
            ..*request
        };
        let decided = self.check_within_limits(policies, &as_owner, Some(alias));
        let Some(copy) = &account.copy else {
            return decided;
        };
        let copied = Policies {
            identity: &copy.policies,
            ..*policies
        };
        let as_copy = Request {
            context: &Replaced {
                request: request.context,
                names: None,
                tags: is_caller.then_some(copy.tags.as_slice()),
            },
            ..*request
        };
        both(decided, check(&copied, &as_copy, None))
    }

    fn check_within_limits<'p>(
        &'p self,
        policies: &Policies<'p>,
        request: &Request<'_>,
        alias: Option<Alias<'_>>,
    ) -> Result<(), Reason<'p>> {
        let limits = self.limits.iter();
        limits
            .map(|limit| check_limit(limit, request, alias))
            .fold(check(policies, request, alias), both)
    }
}

/// Combines two decisions. An explicit denial comes first, because some requests need no more than its absence.
fn both<'p>(one: Result<(), Reason<'p>>, other: Result<(), Reason<'p>>) -> Result<(), Reason<'p>> {
    match (one, other) {
        (Ok(()), _) | (Err(Reason::NotAllowed { .. }), Err(Reason::ExplicitDeny { .. })) => other,
        (Err(_), _) => one,
    }
}
