//! The statements of a policy, found by the action of a request.
//!
//! Statements with the same effect and the same actions form a group. A request compares its action once with each
//! group, and does not touch the statements of the others.

use crate::actions::{ActionPattern, operator};
use crate::anonymous::AnonymousCaller;
use crate::claims::UnknownClaims;
use crate::conditions::Condition;
use crate::effect::Effect;
use crate::principals::Reach;
use crate::statement::{Case, Choice, Statement};

/// The statements of a policy that apply to a request, by their numbers, which begin at 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matched {
    /// Those that deny it.
    pub denying: Vec<usize>,
    /// Those that allow it.
    pub allowing: Vec<usize>,
}

/// The statements of a policy.
#[derive(Debug, Default)]
pub(crate) struct Statements {
    denying: Vec<Group>,
    allowing: Vec<Group>,
    /// The second reading of a policy whose [issuers](crate::issuer) are not normalised. Both readings must allow a request.
    pub(crate) normalised: Option<Box<Self>>,
}

/// The statements with these actions, in the order of the policy.
#[derive(Debug)]
struct Group {
    effect: Effect,
    actions: Choice<ActionPattern>,
    statements: Vec<Statement>,
}

impl Group {
    fn has(&self, action: &[u8]) -> bool {
        let mut patterns = self.actions.patterns.iter();
        if self.effect == Effect::Allow && action.starts_with(operator::NAMESPACE.as_bytes()) {
            return !self.actions.is_negated
                && patterns.any(|pattern| pattern.names_operator && pattern.matches(action));
        }
        patterns.any(|pattern| pattern.matches(action)) != self.actions.is_negated
    }

    /// Whether a Deny of `s3:*` would cover an action of Cairn on a bucket. Policies close a bucket with it, for example
    /// to other networks, and their authors know only the actions of S3.
    fn closes_bucket_to(&self, action: &[u8]) -> bool {
        action.starts_with(b"cairn:")
            && self.effect == Effect::Deny
            && !self.actions.is_negated
            && self.actions.patterns.iter().any(|one| one.is_all_of_s3)
    }

    /// Whether the statements are about the action of a request.
    fn is_about(&self, case: &Case<'_>) -> bool {
        self.has(case.action) || self.closes_bucket_to(case.action) && case.target.is_in_bucket()
    }
}

impl Statements {
    /// Adds a statement with its actions.
    pub(crate) fn add(&mut self, actions: Choice<ActionPattern>, statement: Statement) {
        let groups = match statement.effect {
            Effect::Allow => &mut self.allowing,
            Effect::Deny => &mut self.denying,
        };
        match groups.iter_mut().find(|group| group.actions == actions) {
            Some(group) => group.statements.push(statement),
            None => groups.push(Group {
                effect: statement.effect,
                actions,
                statements: vec![statement],
            }),
        }
    }

    /// All statements, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Statement> {
        let groups = self.denying.iter().chain(&self.allowing);
        groups.flat_map(|group| &group.statements)
    }

    /// The statements that allow one of some actions in lower case.
    pub(crate) fn allowing_any(&self, actions: &[String]) -> impl Iterator<Item = &Statement> {
        let groups = self.allowing.iter();
        groups
            .filter(move |group| actions.iter().any(|action| group.has(action.as_bytes())))
            .flat_map(|group| &group.statements)
    }

    /// The statements that allow or deny an action of S3 in lower case.
    pub(crate) fn naming(&self, action: &[u8]) -> impl Iterator<Item = &Statement> {
        let groups = self.denying.iter().chain(&self.allowing);
        groups
            .filter(move |group| group.has(action))
            .flat_map(|group| &group.statements)
    }

    /// Whether a statement denies an action in lower case to anyone.
    pub(crate) fn can_deny(&self, action: &[u8]) -> bool {
        let mut groups = self.denying.iter();
        groups.any(|group| group.has(action) || group.closes_bucket_to(action))
    }

    /// The first statement that denies a request.
    pub(crate) fn denial(&self, case: &Case<'_>) -> Option<&Statement> {
        let groups = self.denying.iter().filter(|group| group.is_about(case));
        let denies = |statement: &&Statement| statement.reach(case) > Reach::Nobody;
        groups
            .filter_map(|group| group.statements.iter().find(denies))
            .min_by_key(|statement| statement.number)
            .or_else(|| self.normalised.as_ref()?.denial(case))
    }

    /// A statement that could deny a request, depending on claims of the caller.
    pub(crate) fn denial_by_claims(
        &self,
        case: &Case<'_>,
        unknown: UnknownClaims,
    ) -> Option<&Statement> {
        let groups = self.denying.iter().filter(|group| group.is_about(case));
        let mut statements = groups.flat_map(|group| &group.statements);
        statements.find(|statement| statement.depends_on_claims(case, unknown))
    }

    /// All statements that apply to a request.
    pub(crate) fn matched(&self, case: &Case<'_>) -> Matched {
        let numbers = |groups: &[Group]| {
            let groups = groups.iter().filter(|group| group.is_about(case));
            let statements = groups.flat_map(|group| &group.statements);
            let applying = statements.filter(|statement| statement.reach(case) > Reach::Nobody);
            let mut numbers: Vec<usize> = applying
                .map(|statement| statement.number.saturating_sub(1))
                .collect();
            numbers.sort_unstable();
            numbers
        };
        let mut matched = Matched {
            denying: numbers(&self.denying),
            allowing: numbers(&self.allowing),
        };
        if let Some(normalised) = &self.normalised {
            if matched.denying.is_empty() {
                matched.denying = numbers(&normalised.denying);
            }
            if normalised.reach(case) == Reach::Nobody {
                matched.allowing.clear();
            }
        }
        matched
    }

    /// Whether a statement allows a request of an anonymous caller, under no condition that depends on the request.
    pub(crate) fn opens(&self, case: &Case<'_>) -> bool {
        let groups = self.allowing.iter().filter(|group| group.has(case.action));
        let mut statements = groups.flat_map(|group| &group.statements);
        statements.any(|statement| {
            let mut keys = statement.conditions.iter().flat_map(Condition::keys);
            keys.all(AnonymousCaller::decides) && statement.reach(case) == Reach::Caller
        })
    }

    /// How directly the policy allows a request that it does not deny.
    pub(crate) fn reach(&self, case: &Case<'_>) -> Reach {
        let groups = self.allowing.iter().filter(|group| group.has(case.action));
        let mut highest = Reach::Nobody;
        for statement in groups.flat_map(|group| &group.statements) {
            highest = highest.max(statement.reach(case));
            if highest == Reach::Caller {
                break;
            }
        }
        match &self.normalised {
            Some(normalised) => highest.min(normalised.reach(case)),
            None => highest,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::document::Policy;
    use crate::place::Place;

    #[test]
    fn only_the_actions_of_denying_statements_can_be_denied() {
        let policy = |effect: &str, actions: &str| {
            let text = format!(
                r#"{{"Statement":[
                    {{"Effect":"Allow","Action":"*","Resource":"*"}},
                    {{"Effect":"Deny","Action":"iam:*","Resource":"*"}},
                    {{"Effect":"{effect}",{actions},"Resource":"*"}}
                ]}}"#
            );
            Policy::parse(&text, Place::Identity).unwrap()
        };
        let listed = r#""Action":["s3:PutObject","s3:Get*"]"#;
        let others = r#""NotAction":["s3:PutObject","s3:Get*"]"#;
        for (effect, actions, expected) in [
            ("Deny", listed, [true, true, false]),
            ("Deny", others, [false, false, true]),
            ("Allow", listed, [false; 3]),
        ] {
            let policy = policy(effect, actions);
            let found = ["s3:PutObject", "s3:GetObject", "s3:ListBucket"]
                .map(|action| policy.can_deny(action));
            assert_eq!(found, expected, "{effect} {actions}");
            assert!(policy.can_deny("iam:GetUser"));
        }
    }
}
