//! Policies that depend on the name of their user. A user whose name is not valid here gets another one, so the old name is fixed
//! in its policies.
//!
//! | in a policy | for one user |
//! |---|---|
//! | `${aws:username}` | the name |
//! | a condition on `aws:username` that is met | is left out |
//! | one that is not met | leaves out the statement |
//!
//! MinIO also has the name in `aws:userid`.

use serde_json::{Map, Value, json};

use super::elements::{replace, statements, texts};
use super::services::is_like;

const NAME: &str = "aws:username";
const ID: &str = "aws:userid";

/// Names the user in a statement as Cairn does.
pub(super) fn by_name(statement: &Value) -> Value {
    let mut named = replace(statement, "${aws:userid}", "${aws:username}");
    let conditions = named.get_mut("Condition").and_then(Value::as_object_mut);
    for keys in conditions.into_iter().flat_map(Map::values_mut) {
        let Value::Object(keys) = keys else {
            continue;
        };
        let id = keys.keys().find(|key| key.eq_ignore_ascii_case(ID));
        if let Some(values) = id.cloned().and_then(|id| keys.remove(&id)) {
            keys.entry(NAME).or_insert(values);
        }
    }
    named
}

/// Returns a policy as it is for one user. `None` if it does not depend on the name.
#[must_use]
pub fn of_user(policy: &Value, user: &str) -> Option<Value> {
    let named = replace(policy, "${aws:username}", user);
    let own = statements(&named).iter();
    let own: Vec<Value> = own.filter_map(|one| statement_of(one, user)).collect();
    let is_same = own.iter().eq(statements(policy));
    (!is_same).then(|| json!({ "Version": "2012-10-17", "Statement": own }))
}

/// Returns a statement as it is for one user, unless it never applies to this user.
fn statement_of(statement: &Value, user: &str) -> Option<Value> {
    let mut own = statement.clone();
    let denies = own.get("Effect") == Some(&json!("Deny"));
    let Some(Value::Object(conditions)) = own.get_mut("Condition") else {
        return Some(own);
    };
    for (operator, keys) in conditions.iter_mut() {
        let Value::Object(keys) = keys else {
            continue;
        };
        let name = keys.keys().find(|key| key.eq_ignore_ascii_case(NAME));
        let Some(values) = name.cloned().and_then(|name| keys.remove(&name)) else {
            continue;
        };
        // If this is not clear, the user may do less.
        if !is_met(operator, &values, user).unwrap_or(denies) {
            return None;
        }
    }
    conditions.retain(|_, keys| keys.as_object().is_none_or(|keys| !keys.is_empty()));
    if conditions.is_empty()
        && let Value::Object(members) = &mut own
    {
        members.remove("Condition");
    }
    Some(own)
}

/// Returns whether the name of a user meets a condition. `None` if the operator is not about texts.
fn is_met(operator: &str, values: &Value, user: &str) -> Option<bool> {
    let (_, operator) = operator.rsplit_once(':').unwrap_or(("", operator));
    let operator = operator.strip_suffix("IfExists").unwrap_or(operator);
    let values = texts(values)?;
    let mut values = values.iter();
    match operator {
        "StringEquals" => Some(values.any(|value| value == user)),
        "StringNotEquals" => Some(values.all(|value| value != user)),
        "StringEqualsIgnoreCase" => Some(values.any(|value| value.eq_ignore_ascii_case(user))),
        "StringNotEqualsIgnoreCase" => Some(!values.any(|value| value.eq_ignore_ascii_case(user))),
        "StringLike" => Some(values.any(|value| is_like(value, user))),
        "StringNotLike" => Some(!values.any(|value| is_like(value, user))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(effect: &str, condition: Value) -> Value {
        json!({ "Version": "2012-10-17", "Statement": [
            { "Effect": effect, "Action": "s3:*", "Resource": "*", "Condition": condition },
        ] })
    }

    #[test]
    fn a_condition_on_the_name_is_decided_for_each_user() {
        let for_anna = |operator: &str, value: Value| {
            let condition = json!({ operator: { "aws:username": value } });
            let own = of_user(&policy("Deny", condition), "anna").unwrap();
            let statements = own["Statement"].as_array().unwrap().clone();
            assert!(statements.iter().all(|one| one.get("Condition").is_none()));
            !statements.is_empty()
        };
        for (operator, value, expected) in [
            ("StringEquals", json!("anna"), true),
            ("StringEquals", json!(["bert", "carl"]), false),
            ("StringNotEquals", json!(["bert", "anna"]), false),
            ("StringNotEquals", json!("bert"), true),
            ("StringLike", json!("an*"), true),
            ("StringLikeIfExists", json!("?"), false),
            ("StringNotLike", json!("b*"), true),
            ("ForAnyValue:StringEqualsIgnoreCase", json!("Anna"), true),
            // It denies more if the condition is not clear.
            ("NumericEquals", json!("1"), true),
        ] {
            assert_eq!(for_anna(operator, value), expected, "{operator}");
        }
    }

    #[test]
    fn other_conditions_stay() {
        let secure = json!({ "Bool": { "aws:SecureTransport": "true" } });
        let unnamed = policy("Allow", secure.clone());
        assert_eq!(of_user(&unnamed, "anna"), None);
        let mut both = secure.clone();
        both["StringEquals"] = json!({ "AWS:UserName": "anna" });
        assert_eq!(of_user(&policy("Allow", both), "anna"), Some(unnamed));
        let by_id = json!({ "Condition": { "StringEquals": { "aws:userid": "anna" } } });
        let named = json!({ "Condition": { "StringEquals": { "aws:username": "anna" } } });
        assert_eq!(by_name(&by_id), named);
    }
}
