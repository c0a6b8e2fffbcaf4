//! The parts of accounts, records and access keys, and what a conflict in one of them leads to.
//!
//! Each field of a record is a part, and so is each item of a list: `name`, `groups/ID`, `tags/KEY`, `inline/NAME`,
//! `attached/ID`. The state machine applies these rules, so a change of them needs a new feature level.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::policy;

/// The values of the parts of a row by their names.
pub type PartValues = BTreeMap<String, Vec<u8>>;

/// The part of an account with the access key of its root user. It is empty while the account is closed.
pub const ROOT_KEY: &str = "root_key";
/// The part of an access key with its status. The greater value gives less access.
pub const KEY_STATUS: &str = "key_status";
/// The part with all that is not merged on its own.
pub const REST: &str = "";
/// A record has this text in its name after it had to leave its name to another one.
pub const RENAMED: &str = ".conflict-";

/// The kind of the records of users.
pub const USER: u32 = 1;
/// The kind of the records of groups.
pub const GROUP: u32 = 2;
/// The kind of the records of roles.
pub const ROLE: u32 = 3;
/// The kind of the records of managed policies.
pub const POLICY: u32 = 4;
/// The kind of the records of identity providers, and the last kind that has parts.
pub const PROVIDER: u32 = 5;

/// The part of a managed policy with the whole version that applies. Two sites can give one number to different versions.
pub(crate) const DEFAULT_VERSION: &str = "default_version";
/// The lists whose items give access.
const GRANTS: [&str; 4] = ["attached", "groups", "client_ids", "thumbprints"];
/// The inline or managed policy that is left if two have nothing in common. A policy needs a statement.
const NO_EFFECT: &str = r#"{"Version":"2012-10-17","Statement":[{"Sid":"ChangedAtTwoSites","Effect":"Deny","NotAction":"*","Resource":"*"}]}"#;
/// The same for a trust policy.
const NO_TRUST: &str = r#"{"Version":"2012-10-17","Statement":[{"Sid":"ChangedAtTwoSites","Effect":"Deny","Principal":"*","Action":"*"}]}"#;

/// Divides the document of a record.
#[must_use]
pub fn split(kind: u32, document: &[u8]) -> PartValues {
    let mut fields = match json(document) {
        Value::Object(fields) if kind <= PROVIDER => fields,
        _ => return PartValues::from([(REST.to_owned(), document.to_vec())]),
    };
    if let Some(Value::Object(policies)) = fields.remove("policies") {
        fields.extend(policies);
    }
    let default = fields.remove(DEFAULT_VERSION);
    let mut parts = PartValues::new();
    for (field, value) in &fields {
        match value {
            Value::Array(items) => {
                for item in items {
                    let name = if default.is_some() && item.get("number") == default.as_ref() {
                        DEFAULT_VERSION.to_owned()
                    } else {
                        format!("{field}/{}", item_name(item))
                    };
                    parts.insert(name, bytes(item));
                }
            }
            Value::Object(items) if field == "inline" => {
                for (name, item) in items {
                    parts.insert(format!("{field}/{name}"), bytes(item));
                }
            }
            _ => {
                parts.insert(field.clone(), bytes(value));
            }
        }
    }
    parts
}

fn item_name(item: &Value) -> String {
    if let Some(Value::String(key)) = item.get("key") {
        return key.to_lowercase();
    }
    match item.get("id").or(item.get("number")).unwrap_or(item) {
        Value::String(name) => name.clone(),
        other => other.to_string(),
    }
}

/// Makes the document of a record from its parts. Empty lists are left out.
#[must_use]
pub fn join(parts: &PartValues) -> Vec<u8> {
    if let Some(document) = parts.get(REST) {
        return document.clone();
    }
    let mut fields = Map::new();
    let mut inline = Map::new();
    let mut lists: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for (name, value) in parts {
        match name.split_once('/') {
            Some(("inline", name)) => drop(inline.insert(name.to_owned(), json(value))),
            Some((list, _)) => lists.entry(list).or_default().push(json(value)),
            None => drop(fields.insert(name.clone(), json(value))),
        }
    }
    if let Some(default) = fields.remove(DEFAULT_VERSION) {
        let number = |version: &Value| version.get("number").and_then(Value::as_u64);
        fields.insert(DEFAULT_VERSION.to_owned(), number(&default).into());
        let versions = lists.entry("versions").or_default();
        versions.retain(|version| number(version) != number(&default));
        versions.push(default);
        versions.sort_by_key(number);
    }
    let attached = lists.remove("attached").unwrap_or_default();
    if !inline.is_empty() || !attached.is_empty() {
        let policies = serde_json::json!({ "attached": attached, "inline": inline });
        fields.insert("policies".to_owned(), policies);
    }
    for (list, items) in lists {
        fields.insert(list.to_owned(), items.into());
    }
    bytes(&fields.into())
}

/// Returns the name of a record, if it has one.
#[must_use]
pub fn name_of(parts: &PartValues) -> Option<String> {
    serde_json::from_slice(parts.get("name")?).ok()
}

pub(crate) fn json(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_default()
}

pub(crate) fn bytes(value: &Value) -> Vec<u8> {
    value.to_string().into_bytes()
}

pub(crate) fn field_of(name: &str) -> &str {
    name.split_once('/').map_or(name, |(field, _)| field)
}

/// Two changes of one part, neither of which knew the other one.
pub(crate) struct PartConflict<'a> {
    pub(crate) name: &'a str,
    pub(crate) earlier: &'a [u8],
    pub(crate) later: &'a [u8],
    /// Whether the sites have also added the part without knowing of each other.
    pub(crate) is_added_twice: bool,
}

impl PartConflict<'_> {
    /// Returns whether an operator should look at the result.
    pub(crate) fn restricts(&self) -> bool {
        match field_of(self.name) {
            "inline" | "trust" => self.earlier != self.later,
            DEFAULT_VERSION => {
                json(self.earlier).get("document") != json(self.later).get("document")
            }
            ROOT_KEY => self.is_added_twice && self.earlier != self.later,
            _ => false,
        }
    }

    /// Returns a value that gives no more access than either change.
    pub(crate) fn resolve(&self) -> Vec<u8> {
        let earlier = json(self.earlier);
        let mut later = json(self.later);
        match field_of(self.name) {
            "inline" => bytes(&common_policy(&earlier, &later, NO_EFFECT)),
            "trust" => bytes(&common_policy(&earlier, &later, NO_TRUST)),
            DEFAULT_VERSION => {
                if let Some(other) = earlier.get("document")
                    && let Some(document) = later.get_mut("document")
                {
                    *document = common_policy(other, document, NO_EFFECT);
                }
                bytes(&later)
            }
            "max_session_secs" if earlier.as_u64() < later.as_u64() => self.earlier.to_vec(),
            "last_version" if earlier.as_u64() > later.as_u64() => self.earlier.to_vec(),
            KEY_STATUS => self.earlier.max(self.later).to_vec(),
            // Two accounts with one ID can belong to different people, and each key would open the buckets of both.
            ROOT_KEY if self.earlier.is_empty() || self.restricts() => Vec::new(),
            _ => self.later.to_vec(),
        }
    }
}

fn common_policy(earlier: &Value, later: &Value, otherwise: &str) -> Value {
    let common = policy::stricter(
        earlier.as_str().unwrap_or_default(),
        later.as_str().unwrap_or_default(),
    );
    common.as_deref().unwrap_or(otherwise).into()
}

/// Returns the later parts without the access that the earlier ones do not give.
pub(crate) fn intersect(earlier: &PartValues, later: &PartValues) -> PartValues {
    let value_of = |name: &String| match (earlier.get(name), later.get(name)) {
        (Some(earlier), Some(later)) => {
            let conflict = PartConflict {
                name,
                earlier,
                later,
                is_added_twice: false,
            };
            Some(conflict.resolve())
        }
        (Some(only), None) | (None, Some(only)) if field_of(name) == "inline" => {
            let denials = policy::stricter("", json(only).as_str()?)?;
            Some(bytes(&denials.into()))
        }
        _ if GRANTS.contains(&field_of(name)) => None,
        (_, later) => later.cloned(),
    };
    let names = earlier.keys().chain(later.keys());
    names
        .filter_map(|name| Some((name.clone(), value_of(name)?)))
        .collect()
}
