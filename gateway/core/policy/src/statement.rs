//! The statements of a policy.

use crate::caller::Caller;
use crate::conditions::{Condition, any};
use crate::effect::Effect;
use crate::keys::Context;
use crate::pattern::Match;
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
}

impl Statement {
    /// How directly the statement applies to a request with an action that it names.
    pub(crate) fn reach(&self, case: &Case<'_>) -> Reach {
        if !self.has_resource(case) {
            return Reach::Nobody;
        }
        let reach = match &self.principals {
            None => Reach::Caller,
            Some(choice) if choice.is_negated => {
                if exempt(&choice.patterns, &case.caller) {
                    Reach::Nobody
                } else {
                    Reach::Caller
                }
            }
            Some(choice) => {
                let reaches = choice
                    .patterns
                    .iter()
                    .map(|principal| principal.reach(&case.caller));
                reaches.max().unwrap_or(Reach::Nobody)
            }
        };
        let mut conditions = self.conditions.iter();
        if reach > Reach::Nobody && conditions.all(|one| one.is_met(case.context, self.effect)) {
            reach
        } else {
            Reach::Nobody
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
