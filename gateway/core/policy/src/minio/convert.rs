//! Converts policies of MinIO.
//!
//! | MinIO | here |
//! |---|---|
//! | `bucket/*` stands for the bucket too, for example in a statement about `s3:ListBucket` | the bucket is added |
//! | `s3:GetObject` and other actions are about all versions of an object | the action for versions is added |
//!
//! [`services`](super::services) and [`accepted`](super::accepted) leave out what does not exist here.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::accepted::{STATEMENT, accepted};
use super::credentials::denial;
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
    let mut own: Vec<Value> = own.collect();
    let denials = statements(policy).iter();
    own.extend(denials.filter_map(|statement| Some(by_name(&denial(statement, &mut left)?))));
    let kept = check_elements(policy).and_then(|()| accepted(own, &mut left));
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

/// Refuses a document with parts that the conversion would not read.
fn check_elements(policy: &Value) -> Result<(), String> {
    const KNOWN: [&str; 4] = ["ID", "Id", "Statement", "Version"];
    let elements = policy
        .as_object()
        .ok_or("The policy is not a JSON object.")?;
    match elements.keys().find(|name| !KNOWN.contains(&name.as_str())) {
        Some(name) => Err(format!(
            "The policy has the unknown element {}.",
            crate::fault::quoted(name)
        )),
        None => Ok(()),
    }
}

/// Converts a policy of which nothing may be left out.
///
/// # Errors
/// A sentence about what Cairn does not have. It can quote any length of the policy.
pub fn convert_all(policy: &Value) -> Result<Value, String> {
    let converted = convert(policy);
    if let Some(why) = converted.fault.as_deref().or(converted.refused_statement()) {
        return Err(why.to_owned());
    }
    if !converted.left.is_empty() {
        let left = converted.left.join(", ");
        return Err(format!(
            "The policy is about something that does not exist here: {left}."
        ));
    }
    let message = "The policy has no statement about buckets or objects.";
    converted.policy.ok_or_else(|| message.to_owned())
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
        let listed = is_allowed.then_some(OF_LISTED_VERSIONS);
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
    fn the_name_of_a_renamed_user_is_fixed() {
        let statement = only(json!({ "Resource": "arn:aws:s3:::home/${aws:userid}/*" }));
        let policy = json!({ "Statement": [statement] });
        let fixed = of_user(&policy, "anna").unwrap();
        let resource = &fixed["Statement"][0]["Resource"];
        assert_eq!(resource, &json!(["arn:aws:s3:::home/anna/*"]));
        assert_eq!(of_user(&fixed, "anna"), None);
    }

    #[test]
    fn no_misspelt_restriction_is_dropped() {
        let allow = json!({ "Effect": "Allow", "Action": "s3:*", "Resource": "*" });
        let with = |name: &str, value: Value| {
            let mut statement = allow.clone();
            statement[name] = value;
            statement
        };
        let network = json!({ "IpAddress": { "aws:SourceIp": "192.0.2.0/24" } });
        for policy in [
            json!({ "Statement": [with("condition", network.clone())] }),
            json!({ "Statement": [with("Principal", json!({ "AWS": "app" }))] }),
            json!({ "Statement": [allow], "Condition": network }),
            json!({ "Statement": [allow, with("Effect", json!("deny"))] }),
        ] {
            assert_eq!(convert(&policy).policy, None, "{policy}");
        }
        convert_all(&json!({ "Statement": [with("Principal", json!("*"))] })).unwrap();
    }
}
