//! Keeps the denials of MinIO's actions on credentials. Users need no permission for these actions, so leaving out a denial would
//! allow them.

use serde_json::{Value, json};

use super::elements::texts;
use super::services::is_like;

/// The actions of MinIO, each with the one whose denial has the same effect here.
const ACTIONS: [(&str, &str); 5] = [
    ("admin:CreateServiceAccount", "iam:CreateAccessKey"),
    ("admin:ListServiceAccounts", "iam:ListAccessKeys"),
    ("admin:RemoveServiceAccount", "iam:DeleteAccessKey"),
    ("admin:UpdateServiceAccount", "iam:UpdateAccessKey"),
    ("sts:AssumeRole", "sts:AssumeRole"),
];

/// Returns the statement that denies those of these actions that a statement of MinIO denies, if there are any. The actions that
/// it replaces are removed from `left`.
pub(super) fn denial(statement: &Value, left: &mut Vec<String>) -> Option<Value> {
    if statement.get("Effect")? != "Deny" {
        return None;
    }
    let patterns = texts(statement.get("Action")?)?;
    // A pattern for all services is about the buckets that its statement names.
    let is_denied = |action: &str| {
        let mut patterns = patterns.iter();
        patterns.any(|pattern| pattern.contains(':') && is_like(pattern, action))
    };
    let denied = ACTIONS.iter().filter(|(action, _)| is_denied(action));
    let (replaced, actions): (Vec<&str>, Vec<&str>) = denied.copied().unzip();
    if actions.is_empty() {
        return None;
    }
    left.retain(|one| !replaced.contains(&one.as_str()));
    let mut denial = json!({ "Effect": "Deny", "Action": actions, "Resource": "*" });
    if let Some(condition) = statement.get("Condition").filter(|one| !one.is_null()) {
        denial
            .as_object_mut()?
            .insert("Condition".to_owned(), condition.clone());
    }
    Some(denial)
}

#[cfg(test)]
mod tests {
    use super::super::{convert, convert_all};
    use super::*;

    #[test]
    fn a_denial_of_service_accounts_or_sessions_is_kept() {
        let policy = |effect: &str, actions: Value| json!({ "Statement": [{ "Effect": effect, "Action": actions }] });
        let denied = json!(["admin:CreateServiceAccount", "sts:AssumeRole"]);
        let converted = convert_all(&policy("Deny", denied.clone())).unwrap();
        let actions = ["iam:CreateAccessKey", "sts:AssumeRole"];
        let denial = json!([{ "Effect": "Deny", "Action": actions, "Resource": "*" }]);
        assert_eq!(converted["Statement"], denial);
        assert_eq!(convert(&policy("Allow", denied)).policy, None);
        let all = convert(&policy("Deny", json!("admin:*"))).policy.unwrap();
        assert_eq!(all["Statement"][0]["Action"].as_array().unwrap().len(), 4);
    }
}
