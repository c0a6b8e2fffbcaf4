//! Keeps the denials of a policy or a group that one site deletes while another site gives it to somebody.
//!
//! The deletion wins, but a user that had the record would gain everything that the record denied. So the record comes back as
//! a *remnant*, which has its Deny statements and allows nothing. The state machine applies these rules, so a change of them
//! needs a new feature level.

use cairn_model::limits::RECORD_LEN_MAX;
use serde_json::{Value, json};

use crate::parts::{self, DEFAULT_VERSION, GROUP, POLICY, PartValues};
use crate::policy;

/// The part of a group's remnant with the denials of all its policies.
const GROUP_DENIALS: &str = "inline/denials";
/// The parts that a remnant keeps as they are.
const KEPT_PARTS: [&str; 6] = [
    "id",
    "name",
    "path",
    "updated_ms",
    "last_version",
    DEFAULT_VERSION,
];
/// Replaces denials that are too long for one record.
const DENY_ALL: &str = r#"{"Version":"2012-10-17","Statement":[{"Sid":"ChangedAtTwoSites","Effect":"Deny","Action":"*","Resource":"*"}]}"#;

/// A group or a managed policy of the account that a record names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// [`GROUP`] or [`POLICY`].
    pub kind: u32,
    /// The unique ID.
    pub id: String,
}

impl Reference {
    /// Reads the name of a part. Built-in policies are no records, and deny nothing.
    pub(crate) fn in_part(name: &str) -> Option<Self> {
        let (kind, id) = match name.split_once('/')? {
            ("groups", id) => (GROUP, id),
            ("attached", id) if !id.starts_with("arn:") => (POLICY, id),
            _ => return None,
        };
        let id = id.to_owned();
        Some(Self { kind, id })
    }

    /// Returns the name of the part with which a record names this one.
    #[must_use]
    pub fn part(&self) -> String {
        let list = if self.kind == GROUP {
            "groups"
        } else {
            "attached"
        };
        format!("{list}/{}", self.id)
    }
}

/// Returns the groups and the managed policies that a record names.
#[must_use]
pub fn references(record: &PartValues) -> Vec<Reference> {
    let names = record.keys();
    names.filter_map(|name| Reference::in_part(name)).collect()
}

/// Returns a policy with only the Deny statements of `policy`, or `None` if there are none.
#[must_use]
pub fn only_denials(policy: &str) -> Option<String> {
    policy::stricter("", policy)
}

/// Returns a policy that allows what both policies allow and denies what either denies, or `None` if no statement is left.
#[must_use]
pub fn common_policy(one: &str, other: &str) -> Option<String> {
    policy::stricter(one, other)
}

/// Returns the policy in a part, if it is an inline policy or the version of a managed policy that applies.
pub(crate) fn policy_in(name: &str, value: &[u8]) -> Option<String> {
    let value = parts::json(value);
    let text = match name {
        DEFAULT_VERSION => value.get("document")?,
        _ if name.starts_with("inline/") => &value,
        _ => return None,
    };
    text.as_str().map(str::to_owned)
}

/// Returns the Deny statements of the policies in some records.
pub(crate) fn denials_in<'a>(records: impl IntoIterator<Item = &'a PartValues>) -> Option<String> {
    let all = records.into_iter().flatten();
    all.filter_map(|(name, value)| only_denials(&policy_in(name, value)?))
        .reduce(|one, other| policy::stricter(&other, &one).unwrap_or(one))
}

/// Returns the remnant of a group or a managed policy, or `None` if it denies nothing. `attached` has the managed policies of
/// a group.
#[must_use]
pub fn remnant(record: &PartValues, attached: &[PartValues]) -> Option<PartValues> {
    let denials = denials_in(std::iter::once(record).chain(attached))?;
    let mut remnant = record.clone();
    remnant.retain(|name, _| KEPT_PARTS.contains(&name.as_str()));
    Some(with_policy(remnant, &denials))
}

/// Returns a group or a managed policy that also has the denials of its remnant.
#[must_use]
pub fn with_denials(record: PartValues, remnant: &PartValues) -> PartValues {
    let part = policy_part(&record);
    let own = record.get(part).and_then(|value| policy_in(part, value));
    let denials = denials_in([remnant]).unwrap_or_default();
    match policy::stricter(&denials, &own.unwrap_or_default()) {
        Some(both) => with_policy(record, &both),
        None => record,
    }
}

/// Dates a remnant, so that a record that has taken its name in the meantime keeps the name.
#[must_use]
pub fn created_at(mut remnant: PartValues, time_ms: u64) -> PartValues {
    remnant.insert("created_ms".to_owned(), parts::bytes(&json!(time_ms)));
    remnant
}

fn policy_part(record: &PartValues) -> &'static str {
    if record.contains_key(DEFAULT_VERSION) {
        DEFAULT_VERSION
    } else {
        GROUP_DENIALS
    }
}

fn with_policy(record: PartValues, policy: &str) -> PartValues {
    let part = policy_part(&record);
    let with = |text: &str| {
        let value = match record.get(part).map(|value| parts::json(value)) {
            Some(Value::Object(mut version)) => {
                version.insert("document".to_owned(), text.into());
                Value::Object(version)
            }
            _ => text.into(),
        };
        let mut changed = record.clone();
        changed.insert(part.to_owned(), parts::bytes(&value));
        changed
    };
    // Room is left for the date.
    let fits = |changed: &PartValues| parts::join(changed).len() + 64 <= RECORD_LEN_MAX;
    let found = [policy, DENY_ALL].into_iter().map(with).find(fits);
    found.unwrap_or(record)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(statements: &[(&str, &str)]) -> String {
        let statement =
            |(effect, action): &(&str, &str)| json!({"Effect": effect, "Action": action});
        json!({"Statement": statements.iter().map(statement).collect::<Vec<_>>()}).to_string()
    }

    fn managed(document: &str) -> PartValues {
        let versions =
            json!([{"number": 1, "document": "old"}, {"number": 2, "document": document}]);
        let record = json!({"name": "p", "default_version": 2, "versions": versions});
        parts::split(POLICY, &parts::bytes(&record))
    }

    #[test]
    fn a_remnant_has_the_denials_and_allows_nothing() {
        let policy = managed(&text(&[("Allow", "a"), ("Deny", "b")]));
        let left = parts::json(&parts::join(&remnant(&policy, &[]).unwrap()));
        let versions = json!([{"number": 2, "document": text(&[("Deny", "b")])}]);
        assert_eq!(
            left,
            json!({"name": "p", "default_version": 2, "versions": versions})
        );
        assert_eq!(remnant(&managed(&text(&[("Allow", "a")])), &[]), None);
    }

    #[test]
    fn a_group_keeps_the_denials_of_its_managed_policies_too() {
        let inline = json!({"own": text(&[("Deny", "a")])});
        let group = json!({"policies": {"attached": ["P"], "inline": inline}});
        let group = parts::split(GROUP, &parts::bytes(&group));
        let left = remnant(&group, &[managed(&text(&[("Allow", "b"), ("Deny", "c")]))]).unwrap();
        assert_eq!(references(&group)[0].part(), "attached/P");
        assert_eq!(references(&left), []);
        let both = text(&[("Deny", "a"), ("Deny", "c")]);
        assert_eq!(policy_in(GROUP_DENIALS, &left[GROUP_DENIALS]), Some(both));
        assert_eq!(with_denials(left.clone(), &left), left);
    }

    #[test]
    fn denials_that_are_too_long_together_deny_everything() {
        let long = |letter: &str| managed(&text(&[("Deny", &letter.repeat(RECORD_LEN_MAX / 2))]));
        let both = with_denials(long("a"), &long("b"));
        assert_eq!(denials_in([&both]).as_deref(), Some(DENY_ALL));
    }
}
