//! Tells which policies would allow a request, so that they can be tested.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeSet;

use cairn_policy::{
    Caller, Context, Key, Place, Policy, Position, Request, Resource, check_action,
    statement_ranges,
};

use super::directory::{Directory, Kept};
use super::documents::{Holder, UserDocument};
use super::error::{IamCode, IamError};

/// The maximum number of pairs of an action and a resource.
const PAIRS_MAX: usize = 1_000;

/// The requests to simulate: each action on each resource.
#[derive(Clone, Debug, Default)]
pub struct Simulation {
    /// The actions.
    pub actions: Vec<String>,
    /// The ARNs of the resources. `*` stands for all resources.
    pub resources: Vec<String>,
    /// The values of condition keys.
    pub context: Vec<(Key, Vec<String>)>,
}

/// A policy of an identity with the name that the results give it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedPolicy {
    /// The name.
    pub name: String,
    /// The document.
    pub document: String,
}

/// A statement that decides on a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The name of its policy.
    pub policy: String,
    /// Where it begins and ends in the document.
    pub range: [Position; 2],
}

/// The result for one action on one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Simulated {
    /// The action.
    pub action: String,
    /// The resource.
    pub resource: String,
    /// `allowed`, `explicitDeny` or `implicitDeny`.
    pub decision: &'static str,
    /// The statements that decide.
    pub statements: Vec<Statement>,
    /// The condition keys that statements need and that have no value.
    pub missing: Vec<String>,
}

/// The values in a simulation. It notes which other values were asked for.
struct Values<'s> {
    given: &'s [(Key, Vec<String>)],
    missing: RefCell<BTreeSet<String>>,
}

impl Context for Values<'_> {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let mut given = self.given.iter();
        let Some((_, values)) = given.find(|(known, _)| is_same(known, key)) else {
            self.missing.borrow_mut().insert(key.to_string());
            return None;
        };
        values.get(index).map(|value| Cow::Borrowed(value.as_str()))
    }
}

/// The letter case of keys does not matter, also in the names of tags.
fn is_same(one: &Key, other: &Key) -> bool {
    one == other || one.to_string().eq_ignore_ascii_case(&other.to_string())
}

impl Directory {
    /// Returns the policies that apply to the user, the group or the role with an ARN.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn policies_of<T: Kept + Holder>(
        &self,
        name: &str,
        arn: &str,
    ) -> Result<Vec<NamedPolicy>, IamError> {
        let holder = self.find::<T>(name)?;
        if self.arn(holder.as_ref()) != arn {
            return Err(IamError::missing(T::NOUN, arn));
        }
        let mut found = self.named_policies(holder.as_ref());
        if let Some(user) = UserDocument::all(self).get(holder.id()) {
            if user.is_service_account() && !user.is_copy() {
                let message = "A service account has the policies of its user. Simulate that user.";
                return Err(IamError::new(IamCode::InvalidInput, message));
            }
            for group in self.groups_of(user) {
                found.extend(self.named_policies(group.as_ref()));
            }
        }
        Ok(found)
    }

    fn named_policies<T: Kept + Holder>(&self, holder: &T) -> Vec<NamedPolicy> {
        let inline = holder.policies().named();
        let inline = inline.map(|(name, document)| NamedPolicy {
            name: format!("{}_{}_{name}", T::NOUN, holder.name()),
            document: document.clone(),
        });
        let attached = self.attached(holder.policies()).into_iter();
        let attached = attached.map(|policy| NamedPolicy {
            name: policy.name().to_owned(),
            document: policy.document().to_owned(),
        });
        inline.chain(attached).collect()
    }
}

impl Simulation {
    /// Decides on the requests by these policies alone.
    ///
    /// # Errors
    /// `ValidationError` for an unknown action, `MalformedPolicyDocument`, `LimitExceeded`.
    pub fn run(
        &self,
        directory: &Directory,
        policies: &[NamedPolicy],
    ) -> Result<Vec<Simulated>, IamError> {
        if self.actions.len() * self.resources.len() > PAIRS_MAX {
            let message =
                format!("At most {PAIRS_MAX} pairs of an action and a resource can be simulated.");
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        for action in &self.actions {
            check_action(action).map_err(|end| IamError::invalid(format!("ActionNames {end}.")))?;
        }
        let mut read = Vec::new();
        for policy in policies {
            let parsed = Policy::parse(&policy.document, Place::Identity)?;
            read.push((
                policy.name.as_str(),
                parsed,
                statement_ranges(&policy.document),
            ));
        }
        let mut results = Vec::new();
        for action in &self.actions {
            for resource in &self.resources {
                results.push(self.decide(directory, &read, action, resource));
            }
        }
        Ok(results)
    }

    fn decide(
        &self,
        directory: &Directory,
        policies: &[(&str, Policy, Vec<[Position; 2]>)],
        action: &str,
        resource: &str,
    ) -> Simulated {
        let values = Values {
            given: &self.context,
            missing: RefCell::default(),
        };
        let request = Request {
            // Policies of identities do not look at the caller.
            caller: Caller::Anonymous,
            action,
            resource: Resource::Other(resource),
            owner: directory.account,
            context: &values,
        };
        let (mut denying, mut allowing) = (Vec::new(), Vec::new());
        for (name, policy, ranges) in policies {
            let found = |numbers: Vec<usize>| {
                let ranges = numbers.into_iter().filter_map(|number| ranges.get(number));
                let statement = |range: &[Position; 2]| Statement {
                    policy: (*name).to_owned(),
                    range: *range,
                };
                ranges.map(statement).collect::<Vec<_>>()
            };
            let matched = policy.matched(&request);
            denying.extend(found(matched.denying));
            allowing.extend(found(matched.allowing));
        }
        let (decision, statements) = match (denying.is_empty(), allowing.is_empty()) {
            (false, _) => ("explicitDeny", denying),
            (true, false) => ("allowed", allowing),
            (true, true) => ("implicitDeny", Vec::new()),
        };
        Simulated {
            action: action.to_owned(),
            resource: resource.to_owned(),
            decision,
            statements,
            missing: values.missing.into_inner().into_iter().collect(),
        }
    }
}
