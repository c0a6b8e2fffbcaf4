//! Condition operators.

use serde_json::{Value, json};

use crate::world::{HOME, Who, World};

/// Whether a condition with one operator and key is met.
fn is_met(operator: &str, key: &str, wanted: &Value, found: &[&'static str]) -> bool {
    let policy = json!({"Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {operator: {key: wanted}},
    }});
    let world = World::new(Who::User(HOME, "ann"), "s3:GetObject").identity(policy);
    if found.is_empty() {
        world.is_allowed()
    } else {
        world.with(key, found).is_allowed()
    }
}

#[test]
fn operators_compare_the_value_of_the_request_with_the_policy() {
    let check =
        |key: &str, wanted: &str, found: [&'static str; 3], operators: &[(&str, [bool; 3])]| {
            for (operator, expected) in operators {
                let results = found.map(|found| is_met(operator, key, &json!(wanted), &[found]));
                assert_eq!(results, *expected, "{operator} {wanted}");
            }
        };
    let orders = |kind: &str| {
        [
            ("Equals", [false, true, false]),
            ("NotEquals", [true, false, true]),
            ("LessThan", [true, false, false]),
            ("LessThanEquals", [true, true, false]),
            ("GreaterThan", [false, false, true]),
            ("GreaterThanEquals", [false, true, true]),
        ]
        .map(|(name, expected)| (format!("{kind}{name}"), expected))
    };
    for (name, expected) in orders("Numeric") {
        check("s3:max-keys", "7", ["6", "7", "8"], &[(&name, expected)]);
    }
    let times = ["1893455999", "2030-01-01T00:00:00Z", "1893456001"];
    for (name, expected) in orders("Date") {
        check(
            "aws:CurrentTime",
            "2030-01-01T00:00:00Z",
            times,
            &[(&name, expected)],
        );
    }
    check(
        "s3:prefix",
        "Ab*",
        ["Ab*", "ab*", "Abc"],
        &[
            ("StringEquals", [true, false, false]),
            ("StringNotEquals", [false, true, true]),
            ("StringEqualsIgnoreCase", [true, true, false]),
            ("StringNotEqualsIgnoreCase", [false, false, true]),
            ("StringLike", [true, false, true]),
            ("StringNotLike", [false, true, false]),
        ],
    );
    check(
        "aws:SourceIp",
        "203.0.113.0/24",
        ["203.0.113.9", "203.0.112.9", "unix"],
        &[
            ("IpAddress", [true, false, false]),
            ("NotIpAddress", [false, true, true]),
        ],
    );
    check(
        "aws:SecureTransport",
        "true",
        ["true", "false", ""],
        &[("Bool", [true, false, false])],
    );
}

#[test]
fn operators_treat_absent_and_several_values_as_documented() {
    let tags = |operator, found: &[&'static str]| {
        is_met(operator, "aws:TagKeys", &json!(["cost", "team"]), found)
    };
    for (operator, none, one_of_two, all, other) in [
        ("ForAllValues:StringEquals", true, false, true, false),
        ("ForAnyValue:StringEquals", false, true, true, false),
        ("ForAllValues:StringNotEquals", true, false, false, true),
        ("ForAnyValue:StringNotEquals", false, true, false, true),
        ("ForAnyValue:StringEqualsIfExists", true, true, true, false),
        ("StringEquals", false, true, true, false),
        ("StringNotEquals", true, false, false, true),
        ("StringEqualsIfExists", true, true, true, false),
    ] {
        let results = [
            tags(operator, &[]),
            tags(operator, &["cost", "x"]),
            tags(operator, &["cost", "team"]),
            tags(operator, &["x"]),
        ];
        assert_eq!(results, [none, one_of_two, all, other], "{operator}");
    }
    assert!(is_met("Null", "aws:TokenIssueTime", &json!(true), &[]));
    assert!(!is_met("Null", "aws:TokenIssueTime", &json!("false"), &[]));
    assert!(is_met(
        "Null",
        "aws:TokenIssueTime",
        &json!(false),
        &["2030-01-01T00:00:00Z"]
    ));
}

#[test]
fn arns_are_compared_part_by_part() {
    let wanted = json!("arn:aws:iam:*:111122223333:finance/*");
    let found = "arn:aws:iam:x:999999999999:store/abc:111122223333:finance/document.txt";
    assert!(is_met("StringLike", "aws:SourceArn", &wanted, &[found]));
    assert!(!is_met("ArnLike", "aws:SourceArn", &wanted, &[found]));
    let near = "arn:aws:iam::111122223333:finance/a:b";
    assert!(is_met("ArnEquals", "aws:SourceArn", &wanted, &[near]));
}
