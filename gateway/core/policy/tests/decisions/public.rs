//! Which bucket policies are public.

use cairn_policy::{CannedAcl, Place, Policy, PublicAccessBlock, Resource};
use serde_json::{Value, json};

fn parse(principal: &Value, condition: &Value) -> Policy {
    let policy = json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": principal, "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::photos/*", "Condition": condition,
    }]});
    Policy::parse(&policy.to_string(), Place::Bucket("photos")).unwrap()
}

#[test]
fn a_policy_is_public_unless_it_names_fixed_callers() {
    for (principal, expected) in [
        (json!("*"), true),
        (json!({"AWS": "*"}), true),
        (json!({"AWS": ["111122223333", "*"]}), true),
        (json!({"Federated": "accounts.example.com"}), true),
        (json!({"AWS": "111122223333"}), false),
        (json!({"CanonicalUser": "testid"}), false),
        (json!({"Service": "logging.s3.amazonaws.com"}), false),
    ] {
        assert_eq!(
            parse(&principal, &json!({})).is_public(),
            expected,
            "{principal}"
        );
    }
}

#[test]
fn conditions_with_fixed_values_make_a_policy_private() {
    for (operator, key, value, expected) in [
        ("IpAddress", "aws:SourceIp", "10.0.0.0/32", false),
        ("IpAddress", "aws:SourceIp", "203.0.0.0/8", false),
        ("IpAddress", "aws:SourceIp", "0.0.0.0/1", true),
        ("IpAddress", "aws:SourceIp", "2001:db8::/32", false),
        ("IpAddress", "aws:SourceIp", "2000::/3", true),
        ("NotIpAddress", "aws:SourceIp", "10.0.0.0/32", true),
        ("IpAddressIfExists", "aws:SourceIp", "10.0.0.0/32", true),
        (
            "StringEquals",
            "aws:PrincipalAccount",
            "111122223333",
            false,
        ),
        (
            "StringNotEquals",
            "aws:PrincipalAccount",
            "111122223333",
            true,
        ),
        (
            "StringLike",
            "aws:PrincipalArn",
            "arn:aws:iam::111122223333:user/ann",
            false,
        ),
        (
            "StringLike",
            "aws:PrincipalArn",
            "arn:aws:iam::111122223333:user/*",
            true,
        ),
        ("ArnEquals", "aws:SourceArn", "arn:aws:s3:::logs", false),
        ("ArnLike", "aws:SourceArn", "arn:aws:s3:::*", true),
        ("StringEquals", "aws:userid", "${aws:userid}", true),
        ("ForAllValues:StringEquals", "aws:userid", "ann", true),
        ("StringEquals", "aws:Referer", "http://example.com/", true),
    ] {
        let policy = parse(&json!("*"), &json!({operator: {key: value}}));
        assert_eq!(policy.is_public(), expected, "{operator} {key} {value}");
    }
}

#[test]
fn the_settings_refuse_public_lists_and_policies() {
    let acls = PublicAccessBlock {
        block_public_acls: true,
        ..PublicAccessBlock::default()
    };
    let policies = PublicAccessBlock {
        block_public_policy: true,
        ..PublicAccessBlock::default()
    };
    let public = parse(&json!("*"), &json!({}));
    let private = parse(&json!({"AWS": "111122223333"}), &json!({}));
    let acl = |name| CannedAcl::parse(name).unwrap().for_bucket("ann");
    assert!(acls.refuses_acl(&acl("public-read")) && acls.refuses_acl(&acl("authenticated-read")));
    assert!(!acls.refuses_acl(&acl("private")) && !acls.refuses_acl(&acl("log-delivery-write")));
    assert!(!acls.refuses_policy(&public) && !policies.refuses_acl(&acl("public-read")));
    assert!(policies.refuses_policy(&public) && !policies.refuses_policy(&private));
    let both = acls.combined(policies);
    assert!(both.refuses_policy(&public) && both.refuses_acl(&acl("public-read")));
    assert!(!both.ignore_public_acls && !both.restrict_public_buckets);
}

#[test]
fn a_policy_is_open_to_everybody_only_without_conditions() {
    let (everybody, always) = (json!("*"), json!({}));
    let from_home = json!({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}});
    let from_elsewhere = json!({"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}});
    let photo = Resource::Object("photos", "a");
    for (principal, condition, action, resource, expected) in [
        (&everybody, &always, "s3:GetObject", photo, true),
        (&everybody, &always, "s3:PutObject", photo, false),
        (
            &everybody,
            &always,
            "s3:GetObject",
            Resource::Object("other", "a"),
            false,
        ),
        (&everybody, &from_home, "s3:GetObject", photo, false),
        (&everybody, &from_elsewhere, "s3:GetObject", photo, false),
        (
            &json!({"AWS": "111122223333"}),
            &always,
            "s3:GetObject",
            photo,
            false,
        ),
    ] {
        let policy = parse(principal, condition);
        assert_eq!(
            policy.opens(action, resource),
            expected,
            "{principal} {condition} {action}"
        );
    }
}
