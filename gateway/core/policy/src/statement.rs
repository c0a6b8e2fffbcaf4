//! The statements of a policy.

use crate::caller::Caller;
use crate::claims::UnknownClaims;
use crate::conditions::{Condition, any};
use crate::delegation::Alias;
use crate::effect::Effect;
use crate::keys::{Context, Key};
use crate::pattern::{Match, Pattern};
use crate::principals::{Principal, Reach, exempt};
use crate::resource::Target;
use crate::resources::ResourcePattern;

/// A list of patterns, or everything except for them.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Choice<T> {
    pub(crate) is_negated: bool,
    pub(crate) patterns: Box<[T]>,
}

/// A prepared statement without its actions, by which [`Statements`](crate::statements::Statements) finds it.
#[derive(Debug)]
pub(crate) struct Statement {
    /// The position in the policy, starting at 1.
    pub(crate) number: usize,
    pub(crate) sid: Option<Box<str>>,
    pub(crate) effect: Effect,
    /// `None` in policies of identities and sessions, which apply to their owner.
    pub(crate) principals: Option<Choice<Principal>>,
    /// `None` in trust policies, which belong to one role.
    pub(crate) resources: Option<Choice<ResourcePattern>>,
    pub(crate) conditions: Box<[Condition]>,
}

/// A request as statements see it.
pub(crate) struct Case<'a> {
    pub(crate) caller: Caller<'a>,
    /// The action in lower case.
    pub(crate) action: &'a [u8],
    pub(crate) target: Target<'a>,
    pub(crate) context: &'a dyn Context,
    /// The other names of a service account.
    pub(crate) alias: Option<Alias<'a>>,
}

impl Statement {
    /// How directly the statement applies to a request with an action that it names.
    pub(crate) fn reach(&self, case: &Case<'_>) -> Reach {
        if !self.has_resource(case) {
            return Reach::Nobody;
        }
        let reach = self.reach_of_principals(case);
        let is_met = |one: &Condition| {
            let own = case.alias.and_then(|alias| alias.context_for(one));
            one.is_met(own.unwrap_or(case.context), self.effect)
        };
        if reach > Reach::Nobody && self.conditions.iter().all(is_met) {
            reach
        } else {
            Reach::Nobody
        }
    }

    /// Whether the statement could apply to a request with an action that it names, depending on claims of the caller.
    pub(crate) fn depends_on_claims(&self, case: &Case<'_>, unknown: UnknownClaims) -> bool {
        let is_claim = |key: &Key| unknown.include(key);
        let may_be_met =
            |one: &Condition| one.keys().any(is_claim) || one.is_met(case.context, self.effect);
        self.keys().any(is_claim)
            && (self.keys_of_resources().any(is_claim) || self.has_resource(case))
            && self.reach_of_principals(case) > Reach::Nobody
            && self.conditions.iter().all(may_be_met)
    }

    /// Whether the principals of the statement include anonymous callers.
    pub(crate) fn names_anonymous(&self) -> bool {
        self.principals.as_ref().is_some_and(|choice| {
            if choice.is_negated {
                !exempt(&choice.patterns, &Caller::Anonymous)
            } else {
                choice.patterns.contains(&Principal::Everyone)
            }
        })
    }

    /// All keys of conditions and variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        let of_conditions = self.conditions.iter().flat_map(Condition::keys);
        self.keys_of_resources().chain(of_conditions)
    }

    fn keys_of_resources(&self) -> impl Iterator<Item = &Key> {
        let resources = self.resources.iter().flat_map(|choice| &choice.patterns);
        let names = resources.filter_map(ResourcePattern::name);
        names.flat_map(Pattern::keys)
    }

    fn reach_of_principals(&self, case: &Case<'_>) -> Reach {
        match &self.principals {
            None => Reach::Caller,
            Some(choice) if choice.is_negated => {
                let owner = case.alias.filter(|alias| alias.is_caller);
                let mut callers = owner.iter().map(|alias| &alias.owner).chain([&case.caller]);
                if callers.any(|caller| exempt(&choice.patterns, caller)) {
                    Reach::Nobody
                } else {
                    Reach::Caller
                }
            }
            Some(choice) => {
                let reach = |caller: &Caller<'_>| {
                    let reaches = choice.patterns.iter().map(|one| one.reach(caller));
                    reaches.max().unwrap_or(Reach::Nobody)
                };
                let of_owner = case.alias.map_or(Reach::Nobody, |one| reach(&one.owner));
                reach(&case.caller).max(of_owner.min(Reach::Origin))
            }
        }
    }

    fn has_resource(&self, case: &Case<'_>) -> bool {
        let Some(choice) = &self.resources else {
            return true;
        };
        let patterns = choice.patterns.iter();
        match any(patterns.map(|pattern| pattern.matches(&case.target, case.context))) {
            Match::Yes => !choice.is_negated,
            Match::No => choice.is_negated,
            // A variable without a value never widens an Allow and never narrows a Deny.
            Match::Unresolved => choice.is_negated && self.effect == Effect::Deny,
        }
    }
}
