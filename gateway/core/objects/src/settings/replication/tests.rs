use serde_json::{Value, json};

use super::super::tests::Json;
use super::super::{Kind, Setting};
use super::*;
use crate::error::{Code, S3Error};

const COPY: &str = "arn:aws:s3:::far/copy";

/// A configuration with every element.
pub(in crate::settings) fn complete() -> Value {
    let on = json!({"Status": "Enabled"});
    json!({"Role": "arn:aws:iam::000000000001:role/copy", "Rule": [{
        "ID": "a", "Status": "Enabled", "Priority": "2",
        "Filter": {"And": {"Prefix": "b", "Tag": [{"Key": "c", "Value": "d"}]}},
        "DeleteMarkerReplication": {"Status": "Disabled"},
        "DeleteReplication": {"Status": "Disabled"},
        "ExistingObjectReplication": on,
        "SourceSelectionCriteria": {"ReplicaModifications": on, "SseKmsEncryptedObjects": on},
        "Destination": {
            "Bucket": COPY, "Account": "000000000002", "StorageClass": "GLACIER",
            "AccessControlTranslation": {"Owner": "Destination"},
            "EncryptionConfiguration": {"ReplicaKmsKeyID": "key"},
            "Metrics": {"Status": "Enabled", "EventThreshold": {"Minutes": "15"}},
            "ReplicationTime": {"Status": "Enabled", "Time": {"Minutes": "15"}},
        },
    }]})
}

fn read(rules: &[Value]) -> Result<Replication, S3Error> {
    match Kind::Replication.read(&Json(json!({"Role": "", "Rule": rules})))? {
        Setting::Replication(replication) => Ok(replication),
        other => panic!("{other:?}"),
    }
}

/// A rule of the old form with other elements.
fn rule(elements: Value) -> Value {
    let mut rule = json!({"Status": "Enabled", "Destination": {"Bucket": COPY}});
    for (name, value) in elements.as_object().unwrap() {
        rule[name] = value.clone();
    }
    rule
}

fn filtered(id: &str, priority: u32, filter: Value, markers: &str) -> Value {
    rule(json!({
        "ID": id, "Priority": priority.to_string(), "Filter": filter, "DeleteMarkerReplication": {"Status": markers},
    }))
}

fn version(key: &str) -> Candidate<'_> {
    Candidate {
        key,
        ..Candidate::default()
    }
}

fn marker(key: &str) -> Candidate<'_> {
    Candidate {
        is_delete_marker: true,
        ..version(key)
    }
}

#[test]
fn the_fitting_rule_with_the_highest_priority_decides() {
    let rules = read(&[
        filtered("all", 1, json!({}), "Enabled"),
        filtered("logs", 2, json!({"Prefix": "logs/"}), "Disabled"),
        filtered(
            "red",
            3,
            json!({"Tag": {"Key": "a", "Value": "red"}}),
            "Disabled",
        ),
        rule(json!({"ID": "off", "Priority": "9", "Status": "Disabled"})),
    ])
    .unwrap();
    let chosen = |version: Candidate<'_>| rules.rule_for(COPY, &version).map(ReplicationRule::id);
    let tag = |value: &str| Tag {
        key: "a".to_owned(),
        value: value.to_owned(),
    };
    let (red, blue) = ([tag("red")], [tag("blue")]);
    let tagged = |tags| Candidate {
        tags,
        ..version("logs/a")
    };
    assert_eq!(chosen(version("a")), Some("all"));
    assert_eq!(chosen(tagged(&blue)), Some("logs"));
    assert_eq!(chosen(tagged(&red)), Some("red"));
    assert_eq!(chosen(marker("a")), Some("all"));
    assert_eq!(chosen(marker("logs/a")), None);
    assert!(
        rules
            .rule_for("arn:aws:s3:::other", &version("a"))
            .is_none()
    );
}

#[test]
fn replicas_and_versions_with_kms_keys_need_a_rule_that_asks_for_them() {
    let plain = read(&[rule(json!({"Prefix": ""}))]).unwrap();
    let mut asking = complete()["Rule"][0].clone();
    asking["Filter"] = json!({});
    let asking = read(&[asking]).unwrap();
    let replica = Candidate {
        is_replica: true,
        ..version("a")
    };
    let encrypted = Candidate {
        has_kms_key: true,
        ..version("a")
    };
    for version in [replica, encrypted] {
        assert!(plain.rule_for(COPY, &version).is_none());
        assert!(asking.rule_for(COPY, &version).is_some());
    }
    assert_eq!(plain.rule_for(COPY, &marker("a")).unwrap().id(), "rule-1");
}

#[test]
fn an_element_without_an_effect_is_refused_by_its_name() {
    let on = json!({"Status": "Enabled"});
    let destination =
        |name: &str, value: Value| rule(json!({"Destination": {"Bucket": COPY, name: value}}));
    let time = json!({"Status": "Enabled", "Time": {"Minutes": "15"}});
    let threshold = json!({"Status": "Enabled", "EventThreshold": {"Minutes": "5"}});
    for (rule, name) in [
        (rule(json!({"DeleteReplication": on})), "DeleteReplication"),
        (rule(json!({"Filter": {}})), "DeleteMarkerReplication"),
        (
            filtered("a", 1, json!({"Tag": {"Key": "a", "Value": ""}}), "Enabled"),
            "DeleteMarkerReplication",
        ),
        (
            filtered("a", 1, json!({"Prefix": "a", "And": {}}), "Enabled"),
            "<Filter>",
        ),
        (rule(json!({"Prefix": "", "Filter": {}})), "<Prefix>"),
        (rule(json!({"Priority": "-1"})), "Priority"),
        (rule(json!({"Status": "enabled"})), "<Status>"),
        (
            rule(json!({"SourceSelectionCriteria": {"SseKmsEncryptedObjects": on}})),
            "ReplicaKmsKeyID",
        ),
        (
            destination("EncryptionConfiguration", json!({"ReplicaKmsKeyID": "a"})),
            "ReplicaKmsKeyID",
        ),
        (
            destination("AccessControlTranslation", json!({"Owner": "Destination"})),
            "AccessControlTranslation",
        ),
        (destination("Account", json!("a\r\nb")), "Account"),
        (destination("ReplicationTime", time), "ReplicationTime"),
        (destination("Metrics", threshold), "EventThreshold"),
        (destination("Speed", json!("1")), "Speed"),
    ] {
        let refused = read(&[rule]).unwrap_err();
        assert!(refused.message().contains(name), "{name}: {refused}");
    }
}

#[test]
fn rules_that_can_fit_one_version_need_different_priorities() {
    let of = |prefix: &str| rule(json!({"Prefix": prefix}));
    assert!(read(&[of("a/"), of("b/")]).is_ok());
    let refused = read(&[of("a"), of("b/"), of("a/b")]).unwrap_err();
    assert_eq!(refused.code(), Code::InvalidRequest);
    let elsewhere = rule(json!({"Destination": {"Bucket": "arn:aws:s3:::near"}}));
    assert_eq!(read(&[of(""), elsewhere]).unwrap().destinations().len(), 2);
    let named = |priority| filtered("same", priority, json!({}), "Enabled");
    assert_eq!(
        read(&[named(1), named(2)]).unwrap_err().code(),
        Code::InvalidArgument
    );
}

#[test]
fn an_arn_names_a_bucket_here_or_at_a_target() {
    let parsed = |arn| DestinationBucket::parse(arn).map(|one| (one.target, one.bucket));
    assert_eq!(parsed(COPY), Some((Some("far"), "copy")));
    assert_eq!(parsed("arn:aws:s3:::copy"), Some((None, "copy")));
    for wrong in [
        "copy",
        "arn:aws:s3:::",
        "arn:aws:s3:::/a",
        "arn:aws:s3:::a/b/c",
        "arn:aws:s3:::a/..",
        "arn:aws:s3:::a?b",
    ] {
        assert_eq!(parsed(wrong), None, "{wrong}");
    }
}
