//! Reads the statements of a policy.
//!
//! An error is a sentence that begins with the position of the element.

use super::element::{Element, Members};
use crate::actions::ActionPattern;
use crate::conditions::{Condition, Operator, Values};
use crate::effect::Effect;
use crate::fault::quoted;
use crate::json::Node;
use crate::keys::Key;
use crate::place::Place;
use crate::principals::Principal;
use crate::resources::ResourcePattern;
use crate::statement::{Choice, Statement};
use crate::statements::Statements;

const STATEMENT: [&str; 9] = [
    "Sid",
    "Effect",
    "Principal",
    "NotPrincipal",
    "Action",
    "NotAction",
    "Resource",
    "NotResource",
    "Condition",
];

/// What the elements of a document depend on.
#[derive(Clone, Copy)]
struct Reader<'p> {
    place: Place<'p>,
    /// Whether `${key}` is a variable, as since the version 2012-10-17.
    variables: bool,
    /// Whether the policy is about to be stored. The actions of S3 must then exist.
    is_new: bool,
}

/// Reads a document.
pub(super) fn statements(
    document: &Node,
    place: Place<'_>,
    is_new: bool,
) -> Result<Statements, String> {
    let root = Element::root(document);
    let mut members = root.known(&["Version", "Id", "Statement"])?;
    let variables = match members.take("Version") {
        None => false,
        Some(version) => match version.text()? {
            "2012-10-17" => true,
            "2008-10-17" => false,
            other => {
                let other = quoted(other);
                let end = format!("must be \"2012-10-17\" or \"2008-10-17\", not {other}");
                return Err(version.fault(end));
            }
        },
    };
    if let Some(id) = members.take("Id") {
        id.text()?;
    }
    let statements = members.take("Statement");
    let statements = statements.ok_or_else(|| root.fault("lacks the element Statement"))?;
    let reader = Reader {
        place,
        variables,
        is_new,
    };
    let mut read = Statements::default();
    for (index, element) in statements.items()?.into_iter().enumerate() {
        let (actions, statement) = reader.statement(&element, index + 1)?;
        let is_same = |other: &Statement| other.sid.is_some() && other.sid == statement.sid;
        if !matches!(place, Place::Bucket(_)) && read.iter().any(is_same) {
            return Err(element.fault("has the same Sid as another statement"));
        }
        read.add(actions, statement);
    }
    Ok(read)
}

impl Reader<'_> {
    /// Reads a statement, and apart from it its actions.
    fn statement(
        self,
        element: &Element<'_>,
        number: usize,
    ) -> Result<(Choice<ActionPattern>, Statement), String> {
        let mut members = element.known(&STATEMENT)?;
        let sid = match members.take("Sid") {
            Some(sid) => self.sid(&sid)?,
            None => None,
        };
        let effect = members.take("Effect");
        let effect = effect.ok_or_else(|| element.fault("lacks the element Effect"))?;
        let effect = match effect.text()? {
            "Allow" => Effect::Allow,
            "Deny" => Effect::Deny,
            other => {
                let other = quoted(other);
                return Err(effect.fault(format!("must be \"Allow\" or \"Deny\", not {other}")));
            }
        };
        let principals = self.principals(element, &mut members, effect)?;
        let parse = |text: &str| {
            let pattern = ActionPattern::parse(text, self.place)?;
            if self.is_new {
                pattern.check_known(text)?;
            }
            Ok(pattern)
        };
        let actions = choice(element, &mut members, ["Action", "NotAction"], parse)?;
        let actions = actions.ok_or_else(|| element.fault("lacks the element Action"))?;
        let parse = |text: &str| ResourcePattern::parse(text, self.place, self.variables);
        let resources = choice(element, &mut members, ["Resource", "NotResource"], parse)?;
        match (&resources, self.place) {
            (Some(_), Place::Trust) => {
                return Err(element.fault("names a resource, which a trust policy cannot do"));
            }
            (None, Place::Trust) | (Some(_), _) => {}
            (None, _) => return Err(element.fault("lacks the element Resource")),
        }
        if self.is_new && misses_the_cluster(&actions, resources.as_ref()) {
            return Err(element.fault("names an operator action, so it must have the Resource *"));
        }
        // A statement about other services decides nothing here, so it may also use their keys.
        let is_foreign = !actions.is_negated && actions.patterns.iter().all(|one| one.is_foreign);
        let conditions = match members.take("Condition") {
            Some(condition) if is_foreign => condition.members().map(|_| Vec::new())?,
            Some(condition) => self.conditions(&condition)?,
            None => Vec::new(),
        };
        let statement = Statement {
            number,
            sid,
            effect,
            principals,
            resources,
            conditions: conditions.into(),
        };
        Ok((actions, statement))
    }

    /// Reads a `Sid`. An empty one is the same as none.
    fn sid(self, element: &Element<'_>) -> Result<Option<Box<str>>, String> {
        let sid = element.text()?;
        let is_plain = sid.chars().all(|c| c.is_ascii_alphanumeric());
        if !is_plain && !matches!(self.place, Place::Bucket(_)) {
            let end = format!("may have only letters and digits, not {}", quoted(sid));
            return Err(element.fault(end));
        }
        Ok((!sid.is_empty()).then(|| sid.into()))
    }

    fn principals(
        self,
        statement: &Element<'_>,
        members: &mut Members<'_>,
        effect: Effect,
    ) -> Result<Option<Choice<Principal>>, String> {
        let is_required = matches!(self.place, Place::Bucket(_) | Place::Trust);
        let found = one_of(statement, members, ["Principal", "NotPrincipal"])?;
        let (element, is_negated) = match (found, is_required) {
            (Some(found), true) => found,
            (None, false) => return Ok(None),
            (None, true) => return Err(statement.fault("lacks the element Principal")),
            (Some(_), false) => {
                let end = "names a principal, which only policies of buckets and roles can do";
                return Err(statement.fault(end));
            }
        };
        if is_negated && effect == Effect::Allow {
            let end = "allows something to everyone except for NotPrincipal; use Principal";
            return Err(statement.fault(end));
        }
        let mut principals = Vec::new();
        if element.is_everyone() {
            principals.push(Principal::Everyone);
        } else {
            for (kind, names) in element.known(&["AWS", "CanonicalUser", "Service", "Federated"])? {
                for name in names.items()? {
                    let principal = Principal::parse(kind, name.text()?);
                    principals.push(principal.map_err(|end| name.fault(end))?);
                }
            }
        }
        if principals.is_empty() {
            return Err(element.fault("names nobody"));
        }
        if is_negated && principals.contains(&Principal::Everyone) {
            return Err(element.fault("names everyone, so the statement would have no effect"));
        }
        Ok(Some(Choice {
            is_negated,
            patterns: principals.into(),
        }))
    }

    fn conditions(self, element: &Element<'_>) -> Result<Vec<Condition>, String> {
        let mut conditions = Vec::new();
        for (name, keys) in element.members()? {
            let operator = Operator::parse(name).ok_or_else(|| {
                element.fault(format!("has the unknown operator {}", quoted(name)))
            })?;
            for (key, listed) in keys.members()? {
                let parsed = Key::parse(key).map_err(|reason| {
                    keys.fault(format!("uses the key {}, which {reason}", quoted(key)))
                })?;
                let mut values = Values::new(operator.test);
                for value in listed.items()? {
                    let text = crate::claims::comparable(&parsed, value.value()?);
                    let added = values.add(operator.test, &text, self.variables);
                    added.map_err(|end| value.fault(end))?;
                    if let Some(respelled) = parsed.respell(value.value()?) {
                        let added = values.add(operator.test, &respelled, self.variables);
                        added.map_err(|end| value.fault(end))?;
                    }
                }
                conditions.push(Condition {
                    operator,
                    key: parsed,
                    values,
                });
            }
        }
        Ok(conditions)
    }
}

/// Returns whether a statement lists operator actions with resources that these actions never have.
fn misses_the_cluster(
    actions: &Choice<ActionPattern>,
    resources: Option<&Choice<ResourcePattern>>,
) -> bool {
    let is_all = |pattern: &ResourcePattern| matches!(pattern, ResourcePattern::All);
    !actions.is_negated
        && actions.patterns.iter().any(|one| one.names_operator)
        && resources.is_some_and(|choice| choice.patterns.iter().any(is_all) == choice.is_negated)
}

/// Takes one of two elements that exclude each other, and whether it is the second.
fn one_of<'n>(
    statement: &Element<'_>,
    members: &mut Members<'n>,
    [name, negated]: [&str; 2],
) -> Result<Option<(Element<'n>, bool)>, String> {
    match (members.take(name), members.take(negated)) {
        (Some(_), Some(_)) => Err(statement.fault(format!("has both {name} and {negated}"))),
        (Some(element), None) => Ok(Some((element, false))),
        (None, Some(element)) => Ok(Some((element, true))),
        (None, None) => Ok(None),
    }
}

/// Reads a list of patterns.
fn choice<T>(
    statement: &Element<'_>,
    members: &mut Members<'_>,
    names: [&str; 2],
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<Choice<T>>, String> {
    let Some((element, is_negated)) = one_of(statement, members, names)? else {
        return Ok(None);
    };
    let mut patterns = Vec::new();
    for item in element.items()? {
        patterns.push(parse(item.text()?).map_err(|end| item.fault(end))?);
    }
    Ok(Some(Choice {
        is_negated,
        patterns: patterns.into(),
    }))
}
