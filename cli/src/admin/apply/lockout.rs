//! Lets `apply` change the settings of a bucket whose declared policy denies that to everybody, for example without TLS.
//!
//! Removing the policy for that time would lift its denials for all clients. So the policy stays, and only the caller, who
//! may replace the policy anyway, is exempt.

use cairn_declarations::buckets::anonymous::list;
use serde_json::{Map, Value, json};

use crate::Fatal;

/// Returns a valid policy whose denials do not apply to the identity with this ARN.
pub(super) fn exempting(policy: &str, arn: &str) -> Result<String, Fatal> {
    let document = serde_json::from_str(policy.trim_start_matches('\u{feff}'));
    let mut document: Map<String, Value> = document.map_err(|why| Fatal::new("policy", why))?;
    let mut statements = list(document.get("Statement"));
    for statement in &mut statements {
        if statement
            .get("Effect")
            .is_some_and(|effect| effect == "Deny")
        {
            let path = ["Condition", "StringNotEquals", "aws:PrincipalArn"];
            let exempt = path.into_iter().try_fold(statement, |parent, name| {
                Some(
                    parent
                        .as_object_mut()?
                        .entry(name)
                        .or_insert_with(|| json!({})),
                )
            });
            if let Some(exempt) = exempt {
                let mut arns = list(Some(exempt));
                arns.retain(Value::is_string);
                arns.push(arn.into());
                *exempt = arns.into();
            }
        }
    }
    document.insert("Statement".to_owned(), statements.into());
    Ok(Value::Object(document).to_string())
}
