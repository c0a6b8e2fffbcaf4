use serde_json::{Value, json};

use super::super::tests::Json;
use super::super::{Kind, Setting};
use super::*;
use crate::lifecycle::{Deed, When};

fn read(rules: &Value) -> Result<Lifecycle, S3Error> {
    let document = Json(json!({"Rule": rules}));
    match Kind::Lifecycle.read(&document)? {
        Setting::Lifecycle(lifecycle) => Ok(lifecycle),
        other => panic!("{other:?}"),
    }
}

/// A rule with a filter for everything.
fn rule(actions: &Value) -> Value {
    let mut rule = json!({"Filter": {}, "Status": "Enabled"});
    let fields = actions.as_object().unwrap().clone();
    rule.as_object_mut().unwrap().extend(fields);
    rule
}

fn refusal(rules: &Value) -> (Code, String) {
    let refused = read(rules).unwrap_err();
    (refused.code(), refused.message().to_owned())
}

#[test]
fn a_rule_becomes_a_list_of_actions() {
    let lifecycle = read(&json!([
        rule(&json!({
            "ID": "all",
            "Filter": {"And": {"Prefix": "a/", "Tag": [{"Key": "b", "Value": ""}], "ObjectSizeLessThan": "9"}},
            "Expiration": {"Days": " 400 "},
            "Transition": [{"Days": "30", "StorageClass": "STANDARD_IA"}],
            "NoncurrentVersionExpiration": {"NoncurrentDays": "2", "NewerNoncurrentVersions": "3"},
            "NoncurrentVersionTransition": [{"NoncurrentDays": "0", "StorageClass": "GLACIER"}],
        })),
        rule(&json!({"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": "7"}})),
        rule(&json!({"Expiration": {"ExpiredObjectDeleteMarker": "true"}})),
        rule(&json!({"Status": "Disabled", "Expiration": {"Date": "2030-01-01"}})),
    ]))
    .unwrap();
    let rules = lifecycle.rules().unwrap();
    let seen: Vec<_> = rules
        .actions
        .iter()
        .map(|one| (one.rule.as_str(), one.on, one.when, &one.deed))
        .collect();
    let (ia, glacier) = (
        Deed::Move("STANDARD_IA".to_owned()),
        Deed::Move("GLACIER".to_owned()),
    );
    assert_eq!(
        seen,
        [
            ("all", Subject::Current, When::Days(400), &Deed::Delete),
            ("all", Subject::LoneMarker, When::Days(400), &Deed::Delete),
            ("all", Subject::Current, When::Days(30), &ia),
            ("all", Subject::Noncurrent(3), When::Days(2), &Deed::Delete),
            ("all", Subject::Noncurrent(0), When::Days(0), &glacier),
            ("rule-1", Subject::Upload, When::Days(7), &Deed::Delete),
            ("rule-2", Subject::LoneMarker, When::Days(0), &Deed::Delete),
        ]
    );
    let filter = &rules.actions[0].filter;
    assert_eq!((filter.prefix.as_str(), filter.tags.len()), ("a/", 1));
    assert_eq!((filter.longer_than, filter.shorter_than), (None, Some(9)));
}

#[test]
fn conditions_side_by_side_must_all_hold() {
    let lifecycle = read(&json!([rule(&json!({
        "Filter": {
            "Prefix": "days1/", "Tag": {"Key": "a", "Value": "1"}, "ObjectSizeGreaterThan": "0",
            "And": {"Prefix": "days1", "Tag": [{"Key": "b", "Value": "2"}]},
        },
        "Expiration": {"Days": "1"},
    }))]))
    .unwrap();
    let rules = lifecycle.rules().unwrap();
    let filter = &rules.actions[0].filter;
    assert_eq!((filter.prefix.as_str(), filter.tags.len()), ("days1/", 2));
    assert_eq!(filter.longer_than, Some(0));
}

#[test]
fn the_minimum_length_is_a_header_and_no_element() {
    let mut lifecycle = read(&json!([rule(&json!({"Expiration": {"Days": "1"}}))])).unwrap();
    assert_eq!(lifecycle.minimum(), "all_storage_classes_128K");
    lifecycle
        .set_minimum(Some("varies_by_storage_class"))
        .unwrap();
    assert_eq!(lifecycle.minimum(), "varies_by_storage_class");
    assert!(lifecycle.rules().unwrap().archives_small);
    assert_eq!(lifecycle.document().minimum, None);
    let refused = lifecycle.set_minimum(Some("none")).unwrap_err();
    assert_eq!(refused.code(), Code::InvalidRequest);
    let element = Json(json!({
        "Rule": [rule(&json!({"Expiration": {"Days": "1"}}))], "TransitionDefaultMinimumObjectSize": "a",
    }));
    let refused = Kind::Lifecycle.read(&element).unwrap_err();
    assert_eq!(refused.code(), Code::MalformedXML);
}

/// Returns a rule with further fields.
fn with(mut rule: Value, more: Value) -> Value {
    let fields = more.as_object().unwrap().clone();
    rule.as_object_mut().unwrap().extend(fields);
    rule
}

#[track_caller]
fn is_refused(rules: &Value, code: Code, text: &str) {
    let (refused, message) = refusal(rules);
    assert_eq!(refused, code, "{rules}: {message}");
    assert!(message.contains(text), "{rules}: {message}");
}

/// The codes and texts are those that AWS is known to answer with.
#[test]
fn invalid_rules_are_refused_as_s3_does() {
    let expire = json!({"Expiration": {"Days": "1"}});
    for (rules, code, text) in [
        (json!([]), Code::MalformedXML, "Rule"),
        (
            json!([{"Status": "Enabled", "Expiration": {"Days": "1"}}]),
            Code::MalformedXML,
            "Filter",
        ),
        (
            json!([with(rule(&expire), json!({"Status": "enabled"}))]),
            Code::MalformedXML,
            "Status",
        ),
        (
            json!([rule(&json!({}))]),
            Code::InvalidRequest,
            "At least one action needs to be specified in a rule",
        ),
        (
            json!([with(rule(&expire), json!({"ID": "a".repeat(256)}))]),
            Code::InvalidArgument,
            "ID length should not exceed allowed limit of 255",
        ),
        (
            json!([
                with(rule(&expire), json!({"ID": "a"})),
                with(rule(&expire), json!({"ID": "a"}))
            ]),
            Code::InvalidArgument,
            "Rule ID must be unique. Found same ID for more than one rule",
        ),
        (
            json!([rule(&json!({"Expiration": {"Days": "0"}}))]),
            Code::InvalidArgument,
            "'Days' for Expiration action must be a positive integer",
        ),
        (
            json!([rule(
                &json!({"Expiration": {"Date": "1970-08-22T19:08:21Z"}})
            )]),
            Code::InvalidArgument,
            "'Date' must be at midnight GMT",
        ),
        (
            json!([rule(&json!({"Expiration": {}}))]),
            Code::MalformedXML,
            "exactly one",
        ),
        (
            json!([rule(
                &json!({"Expiration": {"Days": "1", "ExpiredObjectDeleteMarker": "true"}})
            )]),
            Code::MalformedXML,
            "exactly one",
        ),
        (
            json!([rule(
                &json!({"NoncurrentVersionExpiration": {"NoncurrentDays": "0"}})
            )]),
            Code::InvalidArgument,
            "'NoncurrentDays' for NoncurrentVersionExpiration action must be a positive integer",
        ),
    ] {
        is_refused(&rules, code, text);
    }
    let many = vec![rule(&expire); LIFECYCLE_RULES_MAX + 1];
    assert_eq!(refusal(&json!(many)).0, Code::InvalidRequest);
}

#[test]
fn invalid_filters_are_refused_as_s3_does() {
    let expire = json!({"Expiration": {"Days": "1"}});
    let filtered = |filter: Value| with(rule(&expire), json!({"Filter": filter}));
    let tag = json!({"Key": "a", "Value": "b"});
    for (rules, code, text) in [
        (
            json!([with(
                filtered(json!({"Tag": tag})),
                json!({
                    "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": "1"},
                })
            )]),
            Code::InvalidRequest,
            "AbortIncompleteMultipartUpload cannot be specified with Tags.",
        ),
        (
            json!([with(
                filtered(json!({"ObjectSizeLessThan": "1"})),
                json!({
                    "Expiration": {"ExpiredObjectDeleteMarker": "false"},
                })
            )]),
            Code::InvalidRequest,
            "ExpiredObjectDeleteMarker cannot be specified with Object Size.",
        ),
        (
            json!([filtered(json!({"And": {"Tag": [tag, tag]}}))]),
            Code::InvalidRequest,
            "Duplicate Tag Keys are not allowed.",
        ),
        (
            json!([filtered(json!({"And": {"Prefix": "a"}}))]),
            Code::MalformedXML,
            "at least two",
        ),
        (
            json!([filtered(json!({"ObjectSizeLessThan": "0"}))]),
            Code::InvalidRequest,
            "'ObjectSizeLessThan' should be between 1 and 1099511627776000.",
        ),
        (
            json!([filtered(
                json!({"And": {"ObjectSizeLessThan": "5", "ObjectSizeGreaterThan": "5"}})
            )]),
            Code::InvalidRequest,
            "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.",
        ),
    ] {
        is_refused(&rules, code, text);
    }
}

#[test]
fn rules_of_the_old_and_the_new_form_do_not_mix() {
    let old =
        |prefix: &str| json!({"Prefix": prefix, "Status": "Enabled", "Expiration": {"Days": "1"}});
    let new = rule(&json!({"Expiration": {"Days": "1"}}));
    assert!(read(&json!([old("a/"), old("b/")])).is_ok());
    for (rules, text) in [
        (
            json!([old("a"), new]),
            "Filter element can only be used in Lifecycle V2.",
        ),
        (
            json!([new, old("a")]),
            "Base level prefix cannot be used in Lifecycle V2",
        ),
        (
            json!([old(""), old("a")]),
            "Found overlapping prefixes '' and 'a' for same action type 'Expiration'",
        ),
    ] {
        let (code, message) = refusal(&rules);
        assert_eq!(code, Code::InvalidRequest);
        assert!(message.starts_with(text), "{message}");
    }
    let mut keeping = old("a");
    keeping["NoncurrentVersionExpiration"] =
        json!({"NoncurrentDays": "1", "NewerNoncurrentVersions": "1"});
    assert!(refusal(&json!([keeping])).1.contains("Lifecycle V2"));
}

#[test]
fn transitions_follow_the_rules_of_aws_for_its_own_classes() {
    let one = |days: &str, class: &str| json!({"Days": days, "StorageClass": class});
    let moves = |transitions: Value| read(&json!([rule(&json!({"Transition": transitions}))]));
    let early = moves(json!([one("1", "STANDARD_IA")])).unwrap();
    let refused = early.check_classes(&[]).unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert!(
        refused
            .message()
            .contains("greater than or equal to 30 for storageClass 'STANDARD_IA'")
    );
    assert!(early.check_classes(&["STANDARD_IA".to_owned()]).is_ok());
    assert!(
        moves(json!([one("0", "GLACIER_IR")]))
            .unwrap()
            .check_classes(&[])
            .is_ok()
    );
    for class in ["STANDARD", "COLD", ""] {
        let refused = moves(json!([one("40", class)])).unwrap().check_classes(&[]);
        assert_eq!(refused.unwrap_err().code(), Code::MalformedXML, "{class}");
    }
    let twice = moves(json!([one("1", "GLACIER"), one("2", "GLACIER")])).unwrap_err();
    assert!(twice.message().contains("must be different"), "{twice}");
    let date = json!({"Date": "2030-01-01", "StorageClass": "GLACIER"});
    let mixed = moves(json!([one("1", "DEEP_ARCHIVE"), date])).unwrap_err();
    assert!(
        mixed.message().contains("mixed 'Date' and 'Days'"),
        "{mixed}"
    );
    let late = rule(&json!({"Transition": [one("5", "GLACIER")], "Expiration": {"Days": "5"}}));
    assert_eq!(refusal(&json!([late])).0, Code::InvalidArgument);
}

#[test]
fn a_rule_can_keep_the_last_versions_whatever_their_age() {
    const NAME: &str = "NoncurrentVersionExpiration";
    let with = |action: &Value| read(&json!([rule(&json!({ NAME: action }))]));
    let sent = json!({"NewerNoncurrentVersions": "3"});
    let stored = json!(with(&sent).unwrap());
    assert_eq!(
        stored["Rule"][0][NAME]["NoncurrentDays"], "0",
        "older gateways need the field"
    );
    let lifecycle: Lifecycle = serde_json::from_value(stored).unwrap();
    let action = &lifecycle.rules().unwrap().actions[0];
    assert_eq!(
        (action.on, action.when),
        (Subject::Noncurrent(3), When::Days(0))
    );
    assert_eq!(json!(lifecycle.document())["Rule"][0][NAME], sent);
    for wrong in [
        json!({}),
        json!({"NewerNoncurrentVersions": "0"}),
        json!({"NewerNoncurrentVersions": "3", "NoncurrentDays": "0"}),
    ] {
        assert!(with(&wrong).is_err(), "{wrong}");
    }
}
