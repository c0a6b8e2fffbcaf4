//! Extracts the Deny statements of a bucket policy for a bucket that is created from the policy's bucket.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::fault::Fault;
use crate::place::Place;

/// Returns a policy for the bucket `to` that denies what the policy `text` of the bucket `from` denies, and allows
/// nothing. Returns `None` if `text` has no Deny statement.
///
/// # Errors
/// A [`Fault`] if `text` is not JSON, or if a resource has a variable in the name of its bucket.
pub fn denials_for(text: &str, from: &str, to: &str) -> Result<Option<String>, Fault> {
    let malformed = |message| Fault::malformed(Place::Bucket(from), message);
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut policy: Map<String, Value> = serde_json::from_str(text)
        .map_err(|error| malformed(format!("The policy is not valid JSON: {error}.")))?;
    let mut statements = policy.remove("Statement").map(as_list).unwrap_or_default();
    statements.retain(|statement| statement.get("Effect").is_some_and(|one| one == "Deny"));
    if statements.is_empty() {
        return Ok(None);
    }
    for statement in &mut statements {
        for element in ["Resource", "NotResource"] {
            let Some(resources) = statement.get_mut(element).filter(|_| from != to) else {
                continue;
            };
            let mut renamed = Vec::new();
            for resource in as_list(resources.take()).iter().filter_map(Value::as_str) {
                renamed.extend(rename(resource, from, to).map_err(malformed)?);
            }
            *resources = renamed.into();
        }
    }
    policy.remove("Id");
    policy.insert("Statement".to_owned(), statements.into());
    Ok(Some(Value::Object(policy).to_string()))
}

/// A policy may have a single value in place of a list.
fn as_list(value: Value) -> Vec<Value> {
    match value {
        Value::Array(list) => list,
        single => vec![single],
    }
}

/// Returns the patterns that match in the bucket `to` exactly what `resource` matches in the bucket `from`.
///
/// A wildcard can match a part of the bucket's name and continue into the key, as in `pay*.csv`. The name is therefore
/// matched against the pattern, and every rest of the pattern that remains possible is appended to the new name.
fn rename(resource: &str, from: &str, to: &str) -> Result<Vec<String>, String> {
    let Some(pattern) = resource.splitn(6, ':').nth(5) else {
        // The resource is `*`.
        return Ok(vec![resource.to_owned()]);
    };
    let mut rests = BTreeSet::from([pattern]);
    for letter in from.chars() {
        let mut next = BTreeSet::new();
        for rest in rests {
            let after_stars = rest.trim_start_matches('*');
            if after_stars.starts_with("${") {
                return Err(format!(
                    "The resource {resource} has a variable in the name of its bucket."
                ));
            }
            if rest.starts_with('*') {
                next.insert(rest);
            }
            next.extend(after_stars.strip_prefix([letter, '?']));
        }
        rests = next;
    }
    // Any other rest continues the name, and so belongs to another bucket.
    rests.retain(|rest| rest.is_empty() || rest.starts_with(['/', '*', '?', '$']));
    let renamed = |rest| format!("arn:aws:s3:::{to}{rest}");
    Ok(rests.into_iter().map(renamed).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::keys::Context;
    use crate::pattern::Match;
    use crate::resource::{Resource, Target};
    use crate::resources::ResourcePattern;

    fn matches(pattern: &str, bucket: &str, key: Option<&str>) -> bool {
        let context: &dyn Context = &crate::Unknown;
        let resource = key.map_or(Resource::Bucket(bucket), |key| {
            Resource::Object(bucket, key)
        });
        let pattern = ResourcePattern::parse(pattern, Place::Bucket(bucket), true).unwrap();
        pattern.matches(&Target::new(resource), context) == Match::Yes
    }

    #[test]
    fn a_renamed_resource_matches_the_same_keys() {
        let keys = [
            "a",
            "a.csv",
            "roll",
            "x/roll",
            "payroll/a",
            "hr/a",
            "x/hr/a",
        ];
        for name in [
            "payroll",
            "payroll/*",
            "payroll*",
            "payroll/payroll/*",
            "payroll?hr/*",
            "pay*",
            "pay*.csv",
            "p?yroll/hr/*",
            "*",
            "*roll",
            "*/hr/*",
            "**l*/a",
        ] {
            let old = format!("arn:aws:s3:::{name}");
            let new = rename(&old, "payroll", "trial").unwrap();
            for key in keys.map(Some).into_iter().chain([None]) {
                assert_eq!(
                    new.iter().any(|new| matches(new, "trial", key)),
                    matches(&old, "payroll", key),
                    "{name} became {new:?}: {key:?}"
                );
            }
        }
    }

    #[test]
    fn only_deny_statements_are_kept() {
        let statement = |effect: &str, element: &str, resource: Value| json!({"Effect": effect, "Principal": "*", "Action": "s3:*", element: resource});
        let denials = |statements: Value| {
            let policy = json!({"Version": "2012-10-17", "Id": "old", "Statement": statements});
            denials_for(&policy.to_string(), "payroll", "trial")
        };
        let allow = statement("Allow", "Resource", "*".into());
        assert_eq!(denials(allow.clone()).unwrap(), None);
        let home = |bucket: &str| format!("arn:aws:s3:::{bucket}/${{aws:username}}/*");
        let deny = statement("Deny", "NotResource", home("payroll").into());
        let copied = denials(json!([allow, deny])).unwrap().unwrap();
        let renamed = statement("Deny", "NotResource", json!([home("trial")]));
        assert_eq!(
            serde_json::from_str::<Value>(&copied).unwrap(),
            json!({"Version": "2012-10-17", "Statement": [renamed]})
        );
        let by_user = "arn:aws:s3:::pay${aws:username}/*";
        assert!(denials(statement("Deny", "Resource", by_user.into())).is_err());
    }
}
