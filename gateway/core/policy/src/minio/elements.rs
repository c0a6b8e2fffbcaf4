//! Reads and changes the elements of a policy document.

use std::collections::BTreeSet;

use serde_json::Value;

/// Returns the statements of a policy.
#[must_use]
pub fn statements(policy: &Value) -> &[Value] {
    match policy.get("Statement") {
        Some(Value::Array(statements)) => statements,
        Some(Value::Null) | None => &[],
        Some(statement) => std::slice::from_ref(statement),
    }
}

/// Returns a text, or the texts in a list.
pub(super) fn texts(value: &Value) -> Option<BTreeSet<String>> {
    let values = match value {
        Value::Array(values) => values.as_slice(),
        value => std::slice::from_ref(value),
    };
    let texts = values.iter().map(|value| value.as_str().map(str::to_owned));
    texts.collect()
}

/// Replaces a part of all texts in a document.
pub(super) fn replace(document: &Value, from: &str, to: &str) -> Value {
    match document {
        Value::String(text) => Value::String(text.replace(from, to)),
        Value::Array(values) => values.iter().map(|one| replace(one, from, to)).collect(),
        Value::Object(members) => {
            let members = members.iter();
            let members = members.map(|(name, value)| (name.clone(), replace(value, from, to)));
            Value::Object(members.collect())
        }
        other => other.clone(),
    }
}

/// Sorts all lists in a document, because their order means nothing in a policy.
#[must_use]
pub fn sorted(document: Value) -> Value {
    match document {
        Value::Array(values) => {
            let mut values: Vec<Value> = values.into_iter().map(sorted).collect();
            values.sort_by_cached_key(Value::to_string);
            values.into()
        }
        Value::Object(members) => members
            .into_iter()
            .map(|(name, value)| (name, sorted(value)))
            .collect(),
        other => other,
    }
}
