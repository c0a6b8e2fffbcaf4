//! Bucket policies whose meaning differs between MinIO and AWS.
//!
//! MinIO applies a bucket policy only to anonymous requests. A policy keeps that meaning in Cairn if every statement has the
//! *anonymous condition* `aws:PrincipalType = Anonymous`. The `Allow` statements need the condition too: without it, they
//! would give every user what a `Deny` withholds from anonymous clients.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::elements::statements;
use crate::conditions::canonical_value;
use crate::place::Place;

const PRINCIPAL_TYPE: &str = "aws:PrincipalType";
const ANONYMOUS: &str = "Anonymous";
/// The global condition keys that do not depend on the caller, in lower case.
const REQUEST_KEYS: [&str; 6] = [
    "aws:currenttime",
    "aws:epochtime",
    "aws:referer",
    "aws:securetransport",
    "aws:sourceip",
    "aws:useragent",
];
/// The condition keys whose values name accounts or their identities, in lower case.
const IDENTITY_KEYS: [&str; 7] = [
    "aws:principalaccount",
    "aws:principalarn",
    "aws:resourceaccount",
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:userid",
    "s3:resourceaccount",
];

/// The JSON of a bucket policy, which need not be valid in Cairn.
#[derive(Clone, Debug)]
pub struct PolicyDocument(Value);

impl PolicyDocument {
    /// Returns `None` for a text that is too long or is not a JSON object.
    pub fn parse(text: &str) -> Option<Self> {
        Place::Bucket("").check_size(text).ok()?;
        let document = serde_json::from_str(text.trim_start_matches('\u{feff}')).ok()?;
        Some(Self(Value::Object(document)))
    }

    /// Returns whether the policy has another effect in AWS than in MinIO.
    pub fn differs_from_minio(&self) -> bool {
        let mut all = statements(&self.0).iter();
        all.any(|one| !has_anonymous_condition(one) && !is_public_grant(one))
    }

    /// Returns whether every statement has the anonymous condition.
    pub fn is_anonymous_only(&self) -> bool {
        let all = statements(&self.0);
        !all.is_empty() && all.iter().all(has_anonymous_condition)
    }

    /// Returns the policy with the anonymous condition in every statement.
    pub fn for_anonymous_only(&self) -> String {
        self.rewritten(with_anonymous_condition)
    }

    /// Translates a policy as MinIO has stored it, unless it needs no change. MinIO writes `Id` as `ID`, and adds an empty
    /// `Resource` or `Action` to a statement with `NotResource` or `NotAction`.
    pub fn translate_stored(&self) -> Option<String> {
        let mut document = self.0.clone();
        let members = document.as_object_mut()?;
        if let Some(id) = members.remove("ID") {
            members.insert("Id".to_owned(), id);
        }
        let all = members.get_mut("Statement")?.as_array_mut()?;
        for statement in all.iter_mut().filter_map(Value::as_object_mut) {
            statement.retain(|_, element| *element != json!([]));
        }
        if self.differs_from_minio() {
            return Some(Self(document).for_anonymous_only());
        }
        (document != self.0).then(|| document.to_string())
    }

    /// Returns the policy as it is written for MinIO.
    pub fn for_minio(&self) -> String {
        self.rewritten(without_anonymous_condition)
    }

    /// Returns the policy without the anonymous condition in its public grants. Its restrictions keep the condition.
    pub fn with_plain_grants(&self) -> String {
        self.rewritten(|statement| {
            let plain = without_anonymous_condition(statement);
            if is_public_grant(&plain) {
                plain
            } else {
                statement.clone()
            }
        })
    }

    fn rewritten(&self, change: fn(&Value) -> Value) -> String {
        let mut document = self.0.clone();
        if let Some(old) = document.get_mut("Statement") {
            *old = statements(&self.0).iter().map(change).collect();
        }
        document.to_string()
    }

    /// Returns a canonical text of the statements that need the anonymous condition, whether or not they have it. Returns
    /// `None` if the policy only has public grants, which `mc anonymous set` adds and removes.
    ///
    /// Digests of the text are stored, so it must not change between releases.
    pub fn restrictions(&self) -> Option<String> {
        let all = statements(&self.0).iter().map(without_anonymous_condition);
        let restrictions: Vec<Value> = all.filter(|one| !is_public_grant(one)).collect();
        (!restrictions.is_empty()).then(|| canonical(&restrictions))
    }

    /// Returns whether two policies differ only in the order, the grouping and the notation of their statements.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        self.0.get("Version") == other.0.get("Version")
            && canonical(statements(&self.0)) == canonical(statements(&other.0))
    }

    /// Returns the accounts and identities on which the `Deny` statements depend for signed requests.
    pub fn identities_in_denials(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for statement in statements(&self.0) {
            if statement.get("Effect") != Some(&json!("Deny")) || has_anonymous_condition(statement)
            {
                continue;
            }
            names.extend(values(statement.get("Principal")));
            names.extend(values(statement.get("NotPrincipal")));
            for (_, key, listed) in conditions(statement) {
                if IDENTITY_KEYS.contains(&key.to_ascii_lowercase().as_str()) {
                    names.extend(values(Some(listed)));
                }
            }
        }
        names.retain(|name| name != "*" && !name.contains("${"));
        names
    }
}

fn has_anonymous_condition(statement: &Value) -> bool {
    conditions(statement).any(|(operator, key, listed)| {
        (operator, key) == ("StringEquals", PRINCIPAL_TYPE)
            && values(Some(listed)).iter().eq([ANONYMOUS])
    })
}

/// Returns a statement that applies only to anonymous requests.
pub fn with_anonymous_condition(statement: &Value) -> Value {
    let mut statement = statement.clone();
    let mut map = statement.as_object_mut();
    for name in ["Condition", "StringEquals"] {
        map = map.and_then(|map| map.entry(name).or_insert(json!({})).as_object_mut());
    }
    if let Some(keys) = map {
        keys.insert(PRINCIPAL_TYPE.to_owned(), json!(ANONYMOUS));
    }
    statement
}

/// Reverses [`with_anonymous_condition`].
pub fn without_anonymous_condition(statement: &Value) -> Value {
    let mut plain = statement.clone();
    if !has_anonymous_condition(statement) {
        return plain;
    }
    // Each element is removed if the previous removal has left it empty.
    for (parent, name) in [
        ("/Condition/StringEquals", PRINCIPAL_TYPE),
        ("/Condition", "StringEquals"),
        ("", "Condition"),
    ] {
        let Some(members) = plain.pointer_mut(parent).and_then(Value::as_object_mut) else {
            break;
        };
        members.remove(name);
        if !members.is_empty() {
            break;
        }
    }
    plain
}

/// Returns whether a statement allows users only what they could also do without signing their requests.
fn is_public_grant(statement: &Value) -> bool {
    let describes_request = |key: &str| match key.strip_prefix("s3:") {
        Some(name) => name != "authtype" && !name.starts_with("signature"),
        None => REQUEST_KEYS.contains(&key),
    };
    statement.get("Effect") == Some(&json!("Allow"))
        && values(statement.get("Principal")).contains("*")
        && conditions(statement).all(|(_, key, _)| describes_request(&key.to_ascii_lowercase()))
        && !statement.to_string().contains("${")
}

/// Returns the operator, the key and the values of each condition.
fn conditions(statement: &Value) -> impl Iterator<Item = (&str, &str, &Value)> {
    let operators = statement.get("Condition").and_then(Value::as_object);
    operators
        .into_iter()
        .flatten()
        .flat_map(|(operator, keys)| {
            let keys = keys.as_object().into_iter().flatten();
            keys.map(move |(key, listed)| (operator.as_str(), key.as_str(), listed))
        })
}

/// Returns all texts, numbers and flags in an element.
fn values(element: Option<&Value>) -> BTreeSet<String> {
    match element {
        None => BTreeSet::new(),
        Some(Value::Array(items)) => items.iter().flat_map(|one| values(Some(one))).collect(),
        Some(Value::Object(kinds)) => kinds.values().flat_map(|one| values(Some(one))).collect(),
        Some(Value::String(text)) => BTreeSet::from([text.clone()]),
        Some(other) => BTreeSet::from([other.to_string()]),
    }
}

/// Returns the same text for statements that differ in their order, their Sids, their notation, or in how they group actions
/// and resources.
fn canonical(all: &[Value]) -> String {
    let mut rules: BTreeMap<String, BTreeMap<String, BTreeSet<String>>> = BTreeMap::new();
    for statement in all {
        let element = |name: &str| values(statement.get(name));
        let tests: BTreeSet<_> = conditions(statement)
            .map(|(operator, key, listed)| {
                let listed = values(Some(listed)).into_iter();
                let listed: BTreeSet<_> = listed
                    .map(|value| canonical_value(operator, value))
                    .collect();
                (operator, key.to_ascii_lowercase(), listed)
            })
            .collect();
        let [effect, principals, exempt, other_actions, other_resources] = [
            "Effect",
            "Principal",
            "NotPrincipal",
            "NotAction",
            "NotResource",
        ]
        .map(element);
        let scope = json!([
            effect,
            principals,
            exempt,
            other_actions,
            other_resources,
            tests
        ]);
        let resources_by_action = rules.entry(scope.to_string()).or_default();
        // The empty action stands for `NotAction`.
        let mut actions = element("Action");
        if actions.is_empty() {
            actions.insert(String::new());
        }
        let resources = element("Resource");
        for action in actions {
            let known = resources_by_action.entry(action).or_default();
            known.extend(resources.iter().cloned());
        }
    }
    json!(rules).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(statements: Value) -> PolicyDocument {
        let text = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
        PolicyDocument::parse(&text).unwrap()
    }

    fn statement(effect: &str, principal: Value, condition: Value) -> Value {
        json!({
            "Effect": effect, "Principal": principal, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::media/*",
            "Condition": condition,
        })
    }

    #[test]
    fn only_public_grants_mean_the_same_in_minio() {
        let (all, user) = (json!("*"), json!({ "AWS": "111122223333" }));
        let test = |key: &str| json!({ "StringEquals": { key: "a" } });
        for (effect, principal, condition, differs) in [
            ("Allow", &all, json!({}), false),
            ("Allow", &all, test("aws:Referer"), false),
            ("Allow", &all, test("s3:prefix"), false),
            ("Allow", &all, test("aws:username"), true),
            ("Allow", &all, test("jwt:groups"), true),
            ("Allow", &all, test("s3:authType"), true),
            ("Allow", &user, json!({}), true),
            ("Deny", &all, json!({}), true),
        ] {
            let policy = document(statement(effect, principal.clone(), condition));
            assert_eq!(policy.differs_from_minio(), differs, "{policy:?}");
            let translated = PolicyDocument::parse(&policy.for_anonymous_only()).unwrap();
            assert!(translated.is_anonymous_only() && !translated.differs_from_minio());
            assert_eq!(translated.restrictions(), policy.restrictions());
            let restored = PolicyDocument::parse(&translated.for_minio()).unwrap();
            assert!(restored.is_equivalent(&policy) && !translated.is_equivalent(&policy));
        }
    }

    #[test]
    fn the_notation_in_which_minio_stores_a_policy_is_translated() {
        let stored = json!({ "ID": "Policy1", "Version": "2012-10-17", "Statement": [{
            "Effect": "Allow", "Principal": { "AWS": ["*"] }, "Action": ["s3:GetObject"],
            "Resource": [], "NotResource": ["arn:aws:s3:::media/private/*"],
        }]});
        let translated = PolicyDocument(stored).translate_stored().unwrap();
        crate::Policy::parse(&translated, Place::Bucket("media")).unwrap();
        let again = PolicyDocument::parse(&translated).unwrap();
        assert_eq!(again.translate_stored(), None);
    }

    #[test]
    fn a_file_has_the_restrictions_of_the_form_that_minio_stores() {
        let written = |action: &str, network: &str| {
            json!({
                "Sid": "Office", "Effect": "Deny", "Principal": "*", "Action": action, "Resource": "arn:aws:s3:::media/*",
                "Condition": {
                    "Bool": { "aws:SecureTransport": false },
                    "DateLessThan": { "aws:CurrentTime": "2030-01-01T01:00:00.000+01:00" },
                    "NotIpAddress": { "aws:SourceIp": ["10.0.0.1", network] },
                },
            })
        };
        let stored = document(json!([{
            "Effect": "Deny", "Principal": { "AWS": ["*"] }, "Action": ["s3:PutObject", "s3:GetObject"],
            "Resource": ["arn:aws:s3:::media/*"],
            "Condition": {
                "Bool": { "aws:SecureTransport": ["false"] },
                "DateLessThan": { "aws:CurrentTime": ["2030-01-01T01:00:00+01:00"] },
                "NotIpAddress": { "aws:SourceIp": ["10.1.0.0/16", "10.0.0.1/32"] },
            },
        }]));
        let [get, put, delete] = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
            .map(|action| written(action, "10.1.2.3/16"));
        let grant = statement("Allow", json!("*"), json!({}));
        for (statements, is_repeated) in [
            (json!([get, put]), true),
            (json!([put, grant, get, put]), true),
            (json!([get]), false),
            (json!([get, put, delete]), false),
            (json!([get, written("s3:PutObject", "10.2.0.0/16")]), false),
        ] {
            let is_same = document(statements.clone()).restrictions() == stored.restrictions();
            assert_eq!(is_same, is_repeated, "{statements}");
        }
    }
}
