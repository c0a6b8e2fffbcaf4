//! The stricter of two conflicting settings of a bucket.
//!
//! The kinds and documents are those of `cairn_objects::settings`. The state machine applies these rules, so a change of
//! them needs a new feature level.

use cairn_model::planted::{Bug, planted};
use serde_json::{Value, json};

use crate::parts::{bytes, json};
use crate::policy::{self, items};

/// The kind of the setting that has what a bucket was created with.
pub const CREATION: u32 = 0;
/// The kind of the ownership controls.
pub const OWNERSHIP: u32 = 3;
/// The kind of the public access block.
pub const PUBLIC_ACCESS_BLOCK: u32 = 4;
/// The kind of the bucket policy.
pub const POLICY: u32 = 5;
/// The kind of the access control list.
pub const ACL: u32 = 6;
/// The kind of the website configuration.
pub const WEBSITE: u32 = 7;
const ENCRYPTION: u32 = 9;
/// The kind of the lifecycle rules.
pub const LIFECYCLE: u32 = 10;
/// The kind of the replication rules that stay at their site.
pub const LOCAL_REPLICATION: u32 = 15;
/// The kind of the replication rules that all sites carry out.
pub const SHARED_REPLICATION: u32 = 18;
/// The kinds that give access to objects, copy them, protect them or delete them. For the others, the later change wins.
pub const GUARDED: [u32; 7] = [
    OWNERSHIP,
    PUBLIC_ACCESS_BLOCK,
    POLICY,
    ACL,
    ENCRYPTION,
    LIFECYCLE,
    SHARED_REPLICATION,
];

/// Returns the document that replaces two conflicting ones. An empty document means that the bucket lacks the setting.
#[must_use]
pub fn stricter(kind: u32, earlier: &[u8], later: &[u8]) -> Vec<u8> {
    let one = json(earlier);
    let other = json(later);
    let combined = match kind {
        OWNERSHIP if ownership_rank(&one) > ownership_rank(&other) => return earlier.to_vec(),
        ENCRYPTION if encryption_rank(&one) > encryption_rank(&other) => return earlier.to_vec(),
        PUBLIC_ACCESS_BLOCK => all_blocks(&one, &other),
        POLICY => common_policy(&one, &other),
        ACL => common_grants(&one, &other),
        SHARED_REPLICATION if planted(Bug::SiteReplicationSpreads) => return later.to_vec(),
        LIFECYCLE | SHARED_REPLICATION if other.is_null() => common_rules(&other, &one),
        LIFECYCLE | SHARED_REPLICATION => common_rules(&one, &other),
        _ => return later.to_vec(),
    };
    if combined == other {
        later.to_vec()
    } else if combined.is_null() {
        Vec::new()
    } else {
        bytes(&combined)
    }
}

/// The kinds that a deleted bucket replaces by [`private`] documents.
pub const ACCESS: [u32; 3] = [PUBLIC_ACCESS_BLOCK, POLICY, ACL];

/// Returns a document without its grants. The public access block makes the public lists of objects void, and does not keep
/// the owner from setting a policy again.
#[must_use]
pub fn private(kind: u32, document: &[u8]) -> Vec<u8> {
    if kind != PUBLIC_ACCESS_BLOCK {
        return stricter(kind, &[], document);
    }
    let block = json!({
        "BlockPublicAcls": "false",
        "BlockPublicPolicy": "false",
        "IgnorePublicAcls": "true",
        "RestrictPublicBuckets": "false",
    });
    stricter(kind, &bytes(&block), document)
}

/// Returns whether a bucket policy can decide by the tags of an object.
#[must_use]
pub fn tests_object_tags(policy: &[u8]) -> bool {
    let document = json(policy);
    let text = text(&document, "/Policy").unwrap_or_default();
    text.to_ascii_lowercase().contains("s3:existingobjecttag")
}

/// What the state machine has to know about a replication rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleOutline {
    /// The ID.
    pub id: String,
    /// The ARN of the destination.
    pub arn: String,
    /// The target in the ARN. It is empty for a bucket of the same cluster.
    pub target: String,
}

/// Reads stored replication rules.
#[must_use]
pub fn replication_rules(document: &[u8]) -> Vec<RuleOutline> {
    let outline = |rule: &Value| {
        let arn = text(rule, "/Destination/Bucket")?;
        let name = arn.strip_prefix("arn:aws:s3:::")?;
        let (target, _) = name.split_once('/').unwrap_or_default();
        Some(RuleOutline {
            id: text(rule, "/ID").unwrap_or_default().to_owned(),
            arn: arn.to_owned(),
            target: target.to_owned(),
        })
    };
    let document = json(document);
    items(document.get("Rule"))
        .iter()
        .filter_map(outline)
        .collect()
}

fn text<'a>(document: &'a Value, path: &str) -> Option<&'a str> {
    document.pointer(path)?.as_str()
}

/// A bucket without the setting has the default of its cluster, which may switch access control lists off.
fn ownership_rank(document: &Value) -> u8 {
    match text(document, "/Rule/ObjectOwnership") {
        Some("BucketOwnerEnforced") => 2,
        None => 1,
        Some(_) => 0,
    }
}

fn encryption_rank(document: &Value) -> u8 {
    match text(
        document,
        "/Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm",
    ) {
        None => u8::from(!document.is_null()),
        Some("AES256") => 2,
        Some(_) => 3,
    }
}

fn all_blocks(earlier: &Value, later: &Value) -> Value {
    let Value::Object(mut flags) = later.clone() else {
        return earlier.clone();
    };
    for (flag, value) in earlier.as_object().into_iter().flatten() {
        if value == "true" {
            flags.insert(flag.clone(), value.clone());
        }
    }
    flags.into()
}

fn common_policy(earlier: &Value, later: &Value) -> Value {
    let common = policy::stricter(
        text(earlier, "/Policy").unwrap_or_default(),
        text(later, "/Policy").unwrap_or_default(),
    );
    common.map_or(Value::Null, |text| json!({ "Policy": text }))
}

/// A bucket without a list gives access only to its owner.
fn common_grants(earlier: &Value, later: &Value) -> Value {
    if earlier.is_null() || later.is_null() {
        return Value::Null;
    }
    let mut grants = items(later.get("Grant")).to_vec();
    grants.retain(|grant| items(earlier.get("Grant")).contains(grant));
    json!({ "Grant": grants })
}

/// Returns the rules of `kept`, of which those are disabled that `other` lacks.
fn common_rules(other: &Value, kept: &Value) -> Value {
    let without_id = |rule: &Value| {
        let mut fields = rule.as_object().cloned().unwrap_or_default();
        fields.remove("ID");
        fields
    };
    let others: Vec<_> = items(other.get("Rule")).iter().map(without_id).collect();
    let mut document = kept.clone();
    let rules = document.get_mut("Rule").and_then(Value::as_array_mut);
    for rule in rules.into_iter().flatten() {
        if !others.contains(&without_id(rule))
            && let Some(status) = rule.get_mut("Status")
        {
            *status = "Disabled".into();
        }
    }
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Combines two documents, and checks that their order does not matter.
    fn combined(kind: u32, one: &Value, other: &Value) -> Value {
        let result = json(&stricter(kind, &bytes(one), &bytes(other)));
        assert_eq!(result, json(&stricter(kind, &bytes(other), &bytes(one))));
        result
    }

    #[test]
    fn a_block_of_public_access_stays_if_either_bucket_has_it() {
        let one = json!({"BlockPublicAcls": "true", "IgnorePublicAcls": "false"});
        let other = json!({"BlockPublicAcls": "false", "IgnorePublicAcls": "true"});
        let both = json!({"BlockPublicAcls": "true", "IgnorePublicAcls": "true"});
        assert_eq!(combined(PUBLIC_ACCESS_BLOCK, &one, &other), both);
        assert_eq!(combined(PUBLIC_ACCESS_BLOCK, &one, &Value::Null), one);
    }

    #[test]
    fn a_grant_stays_only_if_both_lists_have_it() {
        let private = json!({"Grant": [{"ID": "owner"}]});
        let public = json!({"Grant": [{"ID": "owner"}, {"URI": "AllUsers"}]});
        assert_eq!(combined(ACL, &private, &public), private);
        assert_eq!(combined(ACL, &public, &Value::Null), Value::Null);
    }

    #[test]
    fn a_merge_switches_neither_access_control_lists_on_nor_encryption_off() {
        let writer = json!({"Rule": {"ObjectOwnership": "ObjectWriter"}});
        assert_eq!(combined(OWNERSHIP, &writer, &Value::Null), Value::Null);
        let encrypted =
            json!({"Rule": {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}});
        assert_eq!(combined(ENCRYPTION, &encrypted, &Value::Null), encrypted);
    }

    #[test]
    fn a_lifecycle_rule_of_only_one_bucket_is_kept_but_disabled() {
        let rules = |id, status| json!({"Rule": [{"ID": id, "Status": status, "Expiration": {"Days": "1"}}]});
        let enabled = rules("a", "Enabled");
        assert_eq!(
            combined(LIFECYCLE, &enabled, &Value::Null),
            rules("a", "Disabled")
        );
        let renamed = bytes(&rules("b", "Enabled"));
        assert_eq!(stricter(LIFECYCLE, &bytes(&enabled), &renamed), renamed);
    }
}
