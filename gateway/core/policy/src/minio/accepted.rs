//! Leaves out of a policy what Cairn does not accept, so that the rest can be used. This gives no user more permissions.
//!
//! | not accepted | |
//! |---|---|
//! | an action that S3 does not have | it has no effect, so it is left out |
//! | a statement that allows something | is left out |
//! | a condition of a statement that denies something | is left out, so the statement denies more |
//! | another statement that denies something | the policy cannot be used |

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::elements::texts;
use crate::{Place, Policy};

/// What precedes the reason for which a whole statement is left out.
pub(super) const STATEMENT: &str = "a statement: ";

/// Returns why Cairn does not accept a statement, if it does not.
fn fault(statement: &Value) -> Option<String> {
    let policy = json!({ "Version": "2012-10-17", "Statement": [statement] });
    let parsed = Policy::parse_new(&policy.to_string(), Place::Identity);
    parsed.err().map(|fault| fault.to_string())
}

/// Returns the statements that Cairn accepts. What is left out is added to `left`.
///
/// # Errors
/// Why a statement that denies something cannot be taken over.
pub(super) fn accepted(
    statements: Vec<Value>,
    left: &mut Vec<String>,
) -> Result<Vec<Value>, String> {
    let (mut accepted, mut names) = (Vec::new(), BTreeSet::new());
    for mut statement in statements {
        if let Some(members) = statement.as_object_mut() {
            name(members, &mut names);
            if !keep_known_actions(members, left) {
                continue;
            }
        }
        let Some(why) = fault(&statement) else {
            accepted.push(statement);
            continue;
        };
        if statement.get("Effect") == Some(&json!("Allow")) {
            left.push(format!("{STATEMENT}{why}"));
            continue;
        }
        widen(&mut statement, left);
        match fault(&statement) {
            None => accepted.push(statement),
            Some(why) => return Err(why),
        }
    }
    Ok(accepted)
}

/// Removes from the name of a statement what it may not have, and the name if another statement has it.
fn name(statement: &mut Map<String, Value>, known: &mut BTreeSet<String>) {
    let Some(sid) = statement.remove("Sid") else {
        return;
    };
    let letters = sid.as_str().unwrap_or_default().chars();
    let plain: String = letters.filter(char::is_ascii_alphanumeric).collect();
    if !plain.is_empty() && known.insert(plain.clone()) {
        statement.insert("Sid".to_owned(), json!(plain));
    }
}

/// Leaves out actions that S3 does not have. Returns whether the statement is still about something.
fn keep_known_actions(statement: &mut Map<String, Value>, left: &mut Vec<String>) -> bool {
    for element in ["Action", "NotAction"] {
        let Some(actions) = statement.get(element).and_then(texts) else {
            continue;
        };
        let is_known = |action: &String| {
            fault(&json!({ "Effect": "Allow", "Action": action, "Resource": "*" })).is_none()
        };
        let (known, unknown): (BTreeSet<String>, BTreeSet<String>) =
            actions.into_iter().partition(is_known);
        if unknown.is_empty() {
            continue;
        }
        left.extend(unknown);
        if !known.is_empty() {
            statement.insert(element.to_owned(), json!(known));
        } else if element == "Action" {
            return false;
        } else {
            statement.remove(element);
            statement.insert("Action".to_owned(), json!("s3:*"));
        }
    }
    true
}

/// Removes the conditions that Cairn does not accept. The statement is about more requests then.
fn widen(statement: &mut Value, left: &mut Vec<String>) {
    let Some(Value::Object(conditions)) = statement.get_mut("Condition") else {
        return;
    };
    conditions.retain(|operator, keys| {
        let Value::Object(keys) = keys else {
            return false;
        };
        keys.retain(|key, values| {
            let condition = json!({ operator: { key: values } });
            let alone = json!({
                "Effect": "Deny", "Action": "s3:*", "Resource": "*", "Condition": condition,
            });
            let is_accepted = fault(&alone).is_none();
            if !is_accepted {
                left.push(format!("the condition {operator} {key}, so more is denied"));
            }
            is_accepted
        });
        !keys.is_empty()
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statement(effect: &str, more: &[(&str, Value)]) -> Value {
        let mut statement = json!({ "Effect": effect, "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::a/*"] });
        for (name, value) in more {
            statement[*name] = value.clone();
        }
        statement
    }

    #[test]
    fn names_of_statements_lose_what_they_may_not_have() {
        let named = |name: &str| statement("Allow", &[("Sid", json!(name))]);
        let kept = accepted(
            vec![named("read it"), named("read-it"), named("…")],
            &mut Vec::new(),
        );
        let names: Vec<Value> = kept.unwrap().iter().map(|one| one["Sid"].clone()).collect();
        assert_eq!(names, [json!("readit"), Value::Null, Value::Null]);
    }

    #[test]
    fn dropped_elements_never_allow_more() {
        let unknown = json!({ "StringEquals": { "minio:tier": "a" }, "Bool": { "aws:SecureTransport": "false" } });
        let condition = [("Condition", unknown)];
        let mut left = Vec::new();
        let kept = accepted(vec![statement("Allow", &condition)], &mut left).unwrap();
        assert!(
            kept.is_empty() && left[0].contains("minio:tier"),
            "{left:?}"
        );
        let kept = accepted(vec![statement("Deny", &condition)], &mut left).unwrap();
        let rest = json!({ "Bool": { "aws:SecureTransport": "false" } });
        assert_eq!(kept[0]["Condition"], rest);
        assert!(left[1].contains("minio:tier"), "{left:?}");
        let broken = statement("Deny", &[("Resource", json!([]))]);
        assert!(accepted(vec![broken], &mut left).is_err());
    }

    #[test]
    fn actions_that_s3_does_not_have_are_left_out() {
        let mut left = Vec::new();
        let actions = json!(["s3:GetObject", "s3:ForceDeleteBucket"]);
        let kept = accepted(vec![statement("Allow", &[("Action", actions)])], &mut left).unwrap();
        assert_eq!(kept[0]["Action"], json!(["s3:GetObject"]));
        assert_eq!(left, ["s3:ForceDeleteBucket"]);
        let other = statement("Deny", &[("Action", json!("s3:ForceDeleteBucket"))]);
        assert_eq!(accepted(vec![other], &mut left), Ok(Vec::new()));
    }
}
