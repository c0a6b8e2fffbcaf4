//! The policies that every MinIO has.

use serde_json::{Value, json};

use super::convert::convert;

/// The names, each with the actions that the policy allows.
const CANNED: [(&str, &[&str]); 5] = [
    ("consoleAdmin", &["*"]),
    ("diagnostics", &["cairn:ReadServerInfo"]),
    ("readonly", &["s3:GetBucketLocation", "s3:GetObject"]),
    ("readwrite", &["s3:*"]),
    ("writeonly", &["s3:PutObject"]),
];

/// Returns the names of the policies that every MinIO has.
pub fn canned_names() -> impl Iterator<Item = &'static str> {
    CANNED.iter().map(|(name, _)| *name)
}

/// Returns the document of a policy that every MinIO has.
#[must_use]
pub fn canned(name: &str) -> Option<Value> {
    let (_, actions) = CANNED.iter().find(|(known, _)| *known == name)?;
    let allowing = |resource: &str| {
        let statement = json!({ "Effect": "Allow", "Action": actions, "Resource": [resource] });
        json!({ "Version": "2012-10-17", "Statement": [statement] })
    };
    if actions.iter().all(|action| action.starts_with("s3:")) {
        convert(&allowing("arn:aws:s3:::*")).policy
    } else {
        // The administrative actions are those of Cairn already.
        Some(allowing("*"))
    }
}
