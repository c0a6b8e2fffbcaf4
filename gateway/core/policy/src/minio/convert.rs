//! Converts policies of MinIO.
//!
//! | MinIO | here |
//! |---|---|
//! | `bucket/*` stands for the bucket too, for example in a statement about `s3:ListBucket` | the bucket is added |
//! | `s3:GetObject` and other actions are about all versions of an object | the action for versions is added |
//! | an access key can have a policy that limits the ones of its user | a policy that denies all other actions |
//!
//! [`services`](super::services) and [`accepted`](super::accepted) leave out what does not exist here.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::accepted::{STATEMENT, accepted};
use super::elements::{statements, texts};
use super::services::{ARN, is_like, of_s3};
use super::user_name::by_name;

/// Actions that MinIO also requires for single versions, each with the one that S3 requires. For MinIO, the right to
/// read a version is the right to read the object.
const OF_VERSIONS: [(&str, &str); 6] = [
    ("s3:DeleteObject", "s3:DeleteObjectVersion"),
    ("s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"),
    ("s3:GetObject", "s3:GetObjectVersion"),
    ("s3:GetObjectTagging", "s3:GetObjectVersionTagging"),
    ("s3:GetObjectVersion", "s3:GetObject"),
    ("s3:PutObjectTagging", "s3:PutObjectVersionTagging"),
];
/// Callers that may list objects may list their versions too. The reverse does not hold.
const OF_LISTED_VERSIONS: (&str, &str) = ("s3:ListBucket", "s3:ListBucketVersions");
/// Operators of conditions, each with the one that is true in all other cases.
const REVERSED: [(&str, &str); 4] = [
    ("IpAddress", "NotIpAddress"),
    ("StringEquals", "StringNotEquals"),
    ("StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase"),
    ("StringLike", "StringNotLike"),
];
/// The maximum number of statements in a policy that limits an access key. More would not fit into a policy.
const STATEMENTS_MAX: usize = 64;

/// A policy as it is here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Converted {
    /// The policy, if it is about buckets and objects at all.
    pub policy: Option<Value>,
    /// What was left out.
    pub left: Vec<String>,
    /// Why the policy cannot be used. Without it, a user could do more than before.
    pub fault: Option<String>,
}

impl Converted {
    /// Returns why a statement was left out that is too long or not valid, if there is one.
    #[must_use]
    pub fn refused_statement(&self) -> Option<&str> {
        self.left.iter().find_map(|one| one.strip_prefix(STATEMENT))
    }
}

/// Converts a policy. Its statements about the administration of MinIO and about other services are left out.
#[must_use]
pub fn convert(policy: &Value) -> Converted {
    let mut left = Vec::new();
    let own = statements(policy).iter();
    let own = own.filter_map(|statement| {
        let mut statement = of_s3(statement, &mut left)?;
        add_buckets(&mut statement);
        add_versions(&mut statement);
        Some(by_name(&statement))
    });
    let own: Vec<Value> = own.collect();
    let kept = accepted(own, &mut left);
    let mut known = BTreeSet::new();
    left.retain(|one| known.insert(one.clone()));
    let (kept, fault) = match kept {
        Ok(kept) => (kept, None),
        Err(why) => (Vec::new(), Some(why)),
    };
    let policy = (!kept.is_empty()).then(|| json!({ "Version": "2012-10-17", "Statement": kept }));
    Converted {
        policy,
        left,
        fault,
    }
}

/// Returns the policy of an access key that may do everything.
#[must_use]
pub fn all() -> Value {
    json!({ "Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Action": "s3:*", "Resource": format!("{ARN}*"),
    } })
}

/// Returns whether a policy denies something.
#[must_use]
pub fn denies(policy: &Value) -> bool {
    let denying = Some("Deny");
    let effect = |statement: &Value| statement.get("Effect").and_then(Value::as_str) == denying;
    statements(policy).iter().any(effect)
}

/// Returns a policy that denies whatever `policy` does not allow. A user with both this one and the policies of another
/// user may do what all of them allow.
///
/// # Errors
/// The reason if no policy can say this.
pub fn limits(policy: &Value) -> Result<Value, &'static str> {
    let (allowing, mut denying): (Vec<&Value>, Vec<&Value>) = statements(policy)
        .iter()
        .partition(|statement| statement.get("Effect") != Some(&json!("Deny")));
    // A request is denied if each statement that could allow it has a part that does not fit.
    let mut denied = BTreeSet::from([Misfit::default()]);
    for statement in allowing {
        let misfits = Misfit::of(statement)?;
        let both = |one: &Misfit| misfits.iter().map(|other| one.and(other)).collect();
        let all: BTreeSet<Misfit> = denied.iter().flat_map::<Vec<Misfit>, _>(both).collect();
        let is_needed = |one: &&Misfit| !all.iter().any(|other| other != *one && one.has(other));
        denied = all.iter().filter(is_needed).cloned().collect();
        if denied.len() > STATEMENTS_MAX {
            return Err("it has a policy of its own with too many statements");
        }
    }
    let denied: Vec<Value> = denied.iter().map(Misfit::to_statement).collect();
    denying.extend(&denied);
    Ok(json!({ "Version": "2012-10-17", "Statement": denying }))
}

/// Adds the bucket to a statement about all of its objects.
fn add_buckets(statement: &mut Value) {
    for name in ["Resource", "NotResource"] {
        let Some(resources) = statement.get_mut(name) else {
            continue;
        };
        let Some(mut all) = texts(resources) else {
            continue;
        };
        let count = all.len();
        let buckets = all.iter().filter_map(|arn| {
            let bucket = arn.strip_prefix(ARN)?.strip_suffix("/*")?;
            (!bucket.is_empty() && !bucket.contains('/')).then(|| format!("{ARN}{bucket}"))
        });
        let buckets: Vec<String> = buckets.collect();
        all.extend(buckets);
        if all.len() > count {
            *resources = json!(all);
        }
    }
}

/// Adds the actions for versions to a statement about objects.
fn add_versions(statement: &mut Value) {
    let is_denying = statement.get("Effect") == Some(&json!("Deny"));
    for (name, is_allowed) in [("Action", !is_denying), ("NotAction", is_denying)] {
        let Some(actions) = statement.get_mut(name) else {
            continue;
        };
        let Some(mut all) = texts(actions) else {
            continue;
        };
        let listed = Some(OF_LISTED_VERSIONS).filter(|_| is_allowed);
        let is_in = |action: &str| all.iter().any(|pattern| is_like(pattern, action));
        let added = OF_VERSIONS.into_iter().chain(listed);
        let added = added.filter(|(action, other)| is_in(action) && !is_in(other));
        let added: Vec<String> = added.map(|(_, other)| other.to_owned()).collect();
        if !added.is_empty() {
            all.extend(added);
            *actions = json!(all);
        }
    }
}

/// Why statements do not allow a request: it has none of these actions, resources and values of condition keys. What is
/// empty does not matter.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Misfit {
    actions: BTreeSet<String>,
    resources: BTreeSet<String>,
    /// The values by operator and key.
    conditions: BTreeMap<(&'static str, String), BTreeSet<String>>,
}

impl Misfit {
    /// Returns all reasons why a statement may not allow a request.
    fn of(statement: &Value) -> Result<Vec<Self>, &'static str> {
        let list = |name| statement.get(name).and_then(texts);
        let negated =
            "it has a policy of its own that allows everything but some actions or resources";
        let mut all = vec![
            Self {
                actions: list("Action").ok_or(negated)?,
                ..Self::default()
            },
            Self {
                resources: list("Resource").ok_or(negated)?,
                ..Self::default()
            },
        ];
        let conditions = statement.get("Condition").and_then(Value::as_object);
        for (operator, keys) in conditions.into_iter().flatten() {
            let found = REVERSED.iter().find(|(known, _)| known == operator);
            let reversed = "it has a policy of its own with a condition that cannot be reversed";
            let (_, operator) = found.ok_or(reversed)?;
            for (key, values) in keys.as_object().into_iter().flatten() {
                let values = texts(values).ok_or(reversed)?;
                all.push(Self {
                    conditions: BTreeMap::from([((*operator, key.clone()), values)]),
                    ..Self::default()
                });
            }
        }
        Ok(all)
    }

    /// Returns the requests for which both are true.
    fn and(&self, other: &Self) -> Self {
        let mut both = self.clone();
        both.actions.extend(other.actions.iter().cloned());
        both.resources.extend(other.resources.iter().cloned());
        for (condition, values) in &other.conditions {
            let known = both.conditions.entry(condition.clone()).or_default();
            known.extend(values.iter().cloned());
        }
        both
    }

    /// Returns whether the other one is true whenever this one is.
    fn has(&self, other: &Self) -> bool {
        let has_values = |(condition, values): (&_, &BTreeSet<String>)| {
            let own = self.conditions.get(condition);
            own.is_some_and(|own| values.is_subset(own))
        };
        other.actions.is_subset(&self.actions)
            && other.resources.is_subset(&self.resources)
            && other.conditions.iter().all(has_values)
    }

    /// Returns the statement that denies these requests.
    fn to_statement(&self) -> Value {
        let element = |name: &str, values: &BTreeSet<String>| {
            if values.is_empty() {
                (name.to_owned(), json!("*"))
            } else {
                (format!("Not{name}"), json!(values))
            }
        };
        let mut statement = BTreeMap::from([
            ("Effect".to_owned(), json!("Deny")),
            element("Action", &self.actions),
            element("Resource", &self.resources),
        ]);
        let mut conditions: BTreeMap<&str, BTreeMap<&str, &BTreeSet<String>>> = BTreeMap::new();
        for ((operator, key), values) in &self.conditions {
            let keys = conditions.entry(operator).or_default();
            keys.insert(key, values);
        }
        if !conditions.is_empty() {
            statement.insert("Condition".to_owned(), json!(conditions));
        }
        json!(statement)
    }
}

#[cfg(test)]
mod tests {
    use super::super::user_name::of_user;
    use super::*;

    /// Returns the only statement of a converted policy. Elements that it lacks are added before.
    fn only(mut statement: Value) -> Value {
        for (name, usual) in [("Effect", "Allow"), ("Action", "s3:*"), ("Resource", "*")] {
            if statement
                .get(name)
                .or_else(|| statement.get(format!("Not{name}")))
                .is_none()
            {
                statement[name] = json!(usual);
            }
        }
        let converted = convert(&json!({ "Statement": statement }));
        converted.policy.unwrap()["Statement"][0].clone()
    }

    #[test]
    fn policies_keep_what_is_about_objects() {
        let objects =
            json!({ "Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::*"] });
        let mixed = json!({
            "Effect": "Allow", "Resource": "arn:aws:s3:::*",
            "Action": ["admin:*", "s3:*", "s3:ForceDeleteBucket", "lambda:InvokeFunction"],
        });
        let own = json!({ "Effect": "Allow", "Action": ["admin:*"] });
        let kept = convert(&json!({ "Version": "2012-10-17", "Statement": [own, objects, mixed] }));
        let statements = kept.policy.unwrap()["Statement"].clone();
        assert_eq!(statements, json!([objects, objects]));
        let left = ["admin:*", "lambda:InvokeFunction", "s3:ForceDeleteBucket"];
        assert_eq!(kept.left, left);
        assert_eq!(convert(&json!({ "Statement": [own] })).policy, None);
        let single = json!({ "Statement": { "Action": "kms:*" } });
        assert_eq!(convert(&single).policy, None);
    }

    #[test]
    fn all_objects_of_a_bucket_stand_for_the_bucket_too() {
        for (resource, expected) in [
            (
                json!("arn:aws:s3:::a/*"),
                json!(["arn:aws:s3:::a", "arn:aws:s3:::a/*"]),
            ),
            (json!(["arn:aws:s3:::a/b/*"]), json!(["arn:aws:s3:::a/b/*"])),
            (json!("*"), json!(["arn:aws:s3:::*"])),
        ] {
            assert_eq!(only(json!({ "Resource": resource }))["Resource"], expected);
        }
    }

    #[test]
    fn actions_on_objects_are_about_their_versions_too() {
        let converted = |effect: &str, name: &str, actions: Value| {
            let mut converted = only(json!({ "Effect": effect, name: actions }))[name].clone();
            if let Value::Array(actions) = &mut converted {
                actions.retain(|action| action != "cairn:*");
            }
            converted
        };
        let both = json!(["s3:GetObject", "s3:GetObjectVersion"]);
        for (effect, name) in [
            ("Allow", "Action"),
            ("Deny", "Action"),
            ("Allow", "NotAction"),
        ] {
            for action in ["s3:GetObject", "s3:GetObjectVersion"] {
                assert_eq!(converted(effect, name, json!(action)), both, "{effect}");
            }
        }
        let lists = json!(["s3:ListBucket", "s3:ListBucketVersions"]);
        let list = json!(["s3:ListBucket"]);
        assert_eq!(converted("Allow", "Action", list.clone()), lists);
        assert_eq!(converted("Deny", "Action", list.clone()), list);
        assert_eq!(converted("Deny", "NotAction", list), lists);
        let patterns = json!(["s3:*Object", "s3:GetObjectV*"]);
        let expected = json!(["s3:*Object", "s3:DeleteObjectVersion", "s3:GetObjectV*"]);
        assert_eq!(converted("Deny", "Action", patterns), expected);
    }

    #[test]
    fn the_name_of_a_user_is_fixed_for_its_access_keys() {
        let statement = only(json!({ "Resource": "arn:aws:s3:::home/${aws:userid}/*" }));
        let policy = json!({ "Statement": [statement] });
        let fixed = of_user(&policy, "anna").unwrap();
        let resource = &fixed["Statement"][0]["Resource"];
        assert_eq!(resource, &json!(["arn:aws:s3:::home/anna/*"]));
        assert_eq!(of_user(&fixed, "anna"), None);
    }

    /// Returns whether a text has one of the patterns, which can end with an asterisk.
    fn fits(patterns: &Value, text: &str) -> bool {
        let patterns = texts(patterns).unwrap();
        patterns
            .iter()
            .any(|pattern| match pattern.strip_suffix('*') {
                Some(start) => text.starts_with(start),
                None => text == pattern,
            })
    }

    /// Returns whether a statement is about a request: an action, a resource and a prefix.
    fn is_about(statement: &Value, [action, resource, prefix]: [&str; 3]) -> bool {
        let has = |name: &str, text: &str| {
            let listed = statement.get(name).map(|patterns| fits(patterns, text));
            let others = statement.get(format!("Not{name}"));
            listed.unwrap_or_else(|| !fits(others.unwrap(), text))
        };
        let condition =
            |operator: &str| statement.pointer(&format!("/Condition/{operator}/s3:prefix"));
        has("Action", action)
            && has("Resource", resource)
            && condition("StringLike").is_none_or(|patterns| fits(patterns, prefix))
            && condition("StringNotLike").is_none_or(|patterns| !fits(patterns, prefix))
    }

    #[test]
    fn the_limits_deny_exactly_what_a_policy_does_not_allow() {
        let allow = |action: &str, resource: &str| json!({ "Effect": "Allow", "Action": action, "Resource": [resource] });
        let mut listing = allow("s3:ListBucket", "a");
        listing["Condition"] = json!({ "StringLike": { "s3:prefix": "x/*" } });
        let mut denying = allow("s3:*", "a/x/secret");
        denying["Effect"] = json!("Deny");
        let all = [
            allow("s3:Get*", "a/*"),
            listing,
            allow("s3:PutObject", "a/x/*"),
            allow("s3:*", "b*"),
            denying,
        ];
        for chosen in 0..1 << all.len() {
            let own = all.iter().enumerate();
            let own = own.filter(|(number, _)| chosen & (1 << number) != 0);
            let own: Vec<&Value> = own.map(|(_, statement)| statement).collect();
            let limits = limits(&json!({ "Statement": own })).unwrap();
            for action in [
                "s3:GetObject",
                "s3:PutObject",
                "s3:ListBucket",
                "iam:GetUser",
            ] {
                for resource in ["a", "a/x/1", "a/x/secret", "a/y", "b", "b/1", "c"] {
                    for prefix in ["", "x/1"] {
                        let request = [action, resource, prefix];
                        let has = |statements: &[&Value], effect: &str| {
                            let mut own = statements.iter().filter(|one| one["Effect"] == effect);
                            own.any(|statement| is_about(statement, request))
                        };
                        let allowed = has(&own, "Allow") && !has(&own, "Deny");
                        let denying: Vec<&Value> = statements(&limits).iter().collect();
                        assert_eq!(has(&denying, "Deny"), !allowed, "{own:?} {request:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn policies_without_a_counterpart_are_refused() {
        let statement = |more: &str, value: Value| {
            let mut statement = json!({ "Effect": "Allow", "Action": "s3:*", "Resource": "*" });
            statement[more] = value;
            limits(&json!({ "Statement": [statement] }))
        };
        assert!(
            statement(
                "Condition",
                json!({ "Bool": { "aws:SecureTransport": "true" } })
            )
            .is_err()
        );
        let others =
            json!({ "Statement": { "Effect": "Allow", "NotAction": "s3:*", "Resource": "*" } });
        assert!(limits(&others).is_err());
    }
}
