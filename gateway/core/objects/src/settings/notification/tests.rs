use serde_json::{Value, json};

use super::*;

/// A rule for a queue.
fn queue(events: &[&str], prefix: &str, suffix: &str) -> Value {
    json!({
        "Event": events, "Queue": "arn:cairn:sqs:us-east-1:a:webhook",
        "Filter": {"S3Key": {"FilterRule": [{"Name": "prefix", "Value": prefix}, {"Name": "SUFFIX", "Value": suffix}]}},
    })
}

fn read(document: Value) -> Result<Notification, S3Error> {
    let read: Notification = serde_json::from_value(document).map_err(malformed)?;
    read.checked()
}

fn queues(rules: &[Value]) -> Result<Notification, S3Error> {
    read(json!({ "QueueConfiguration": rules }))
}

#[test]
fn a_rule_selects_by_event_prefix_and_suffix() {
    let all = queue(&["s3:ObjectCreated:*"], "images/", ".jpg");
    let some = queue(&["s3:ObjectRemoved:Delete", "s3:ObjectAcl:Put"], "", "");
    let notification = queues(&[all, some]).unwrap();
    let id = |event, key| {
        let rule = notification.rule_for(event, key);
        rule.map(|rule| rule.id().to_owned())
    };
    for event in [
        ObjectEvent::Put,
        ObjectEvent::Post,
        ObjectEvent::Copied,
        ObjectEvent::UploadCompleted,
    ] {
        assert_eq!(id(event, "images/a.jpg").as_deref(), Some("rule-1"));
        assert_eq!(id(event, "images/a.png"), None);
        assert_eq!(id(event, "a/images/a.jpg"), None);
    }
    for event in [ObjectEvent::Deleted, ObjectEvent::AclPut] {
        assert_eq!(id(event, "images/a.jpg").as_deref(), Some("rule-2"));
    }
    for event in [
        ObjectEvent::MarkerCreated,
        ObjectEvent::Tagged,
        ObjectEvent::Untagged,
    ] {
        assert_eq!(id(event, "images/a.jpg"), None);
    }
}

#[test]
fn filters_can_contain_a_key_as_it_is_or_encoded() {
    assert_eq!(encoded_key("a b/ü+~*.txt"), "a+b/%C3%BC%2B%7E*.txt");
    for prefix in ["my dir/", "my+dir/"] {
        let rule = queue(&["s3:ObjectCreated:Put"], prefix, "");
        let notification = queues(&[rule]).unwrap();
        let is_selected = |key| notification.rule_for(ObjectEvent::Put, key).is_some();
        assert!(is_selected("my dir/a") && !is_selected("my-dir/a"));
    }
}

#[test]
fn rules_that_select_the_same_event_of_the_same_object_are_refused() {
    let put = ["s3:ObjectCreated:Put"];
    let created = ["s3:ObjectCreated:*"];
    let removed = ["s3:ObjectRemoved:*"];
    for (one, other, is_accepted) in [
        ((&put, "", ""), (&created, "", ""), false),
        ((&put, "", ""), (&removed, "", ""), true),
        ((&put, "a/", ""), (&created, "b/", ""), true),
        ((&put, "a/", ""), (&created, "a/b/", ""), false),
        ((&put, "a/", ".jpg"), (&created, "a/b/", ".png"), true),
        ((&put, "a/", ".jpg"), (&created, "", "g"), false),
        ((&put, "a/", ".jpg"), (&put, "b/", ".jpg"), true),
    ] {
        let rule = |(events, prefix, suffix): (&[&str; 1], &str, &str)| {
            queue(events.as_slice(), prefix, suffix)
        };
        let read = queues(&[rule(one), rule(other)]);
        assert_eq!(read.is_ok(), is_accepted, "{one:?} {other:?}");
        if let Err(refused) = read {
            assert_eq!(refused.code(), Code::InvalidArgument);
            assert!(refused.message().contains("overlapping"), "{refused}");
        }
    }
}

#[test]
fn only_a_repeated_rule_gets_the_message_that_mc_ignores() {
    let (put, created) = (["s3:ObjectCreated:Put"], ["s3:ObjectCreated:*"]);
    for (events, prefix, arn, is_repeated) in [
        (&put, "a/", "arn:cairn:sqs:us-east-1:a:webhook", true),
        (&put, "a/", "arn:minio:sqs::a:webhook", true),
        (&put, "a/", "arn:minio:sqs::b:webhook", false),
        (&put, "", "arn:minio:sqs::a:webhook", false),
        (&created, "a/", "arn:minio:sqs::a:webhook", false),
    ] {
        let mut added = queue(events, prefix, "");
        added["Queue"] = arn.into();
        let refused = queues(&[queue(&put, "a/", ""), added]).unwrap_err();
        assert!(refused.message().starts_with(OVERLAP), "{refused}");
        let is_ignored = refused.message().contains(REPETITION);
        assert_eq!(is_ignored, is_repeated, "{events:?} {prefix} {arn}");
    }
}

#[test]
fn rules_without_an_id_get_a_free_one() {
    let mut named = queue(&["s3:ObjectCreated:Put"], "", "");
    named["Id"] = "rule-1".into();
    let unnamed = queue(&["s3:ObjectRemoved:Delete"], "", "");
    let read = queues(&[unnamed, named.clone()]).unwrap();
    let ids: Vec<&str> = read.rules().map(NotificationRule::id).collect();
    assert_eq!(ids, ["rule-2", "rule-1"]);
    let mut same = queue(&["s3:ObjectRemoved:Delete"], "", "");
    same["Id"] = " rule-1\n".into();
    let refused = queues(&[named, same]).unwrap_err();
    assert!(refused.message().contains("not unique"), "{refused}");
}

#[test]
fn rules_without_effect_are_refused() {
    let with = |name: &str, value: Value| {
        let mut rule = queue(&["s3:ObjectCreated:Put"], "", "");
        rule[name] = value;
        queues(&[rule])
    };
    let filter = |rules: Value| with("Filter", json!({"S3Key": {"FilterRule": rules}}));
    let prefix = json!({"Name": "prefix", "Value": "a"});
    let long = "a".repeat(FILTER_VALUE_LEN_MAX + 1);
    for (read, code) in [
        (with("Event", json!(["s3:*"])), Code::InvalidArgument),
        (
            with("Event", json!(["s3:ObjectRead"])),
            Code::InvalidArgument,
        ),
        (
            with("Event", json!(["ObjectCreated:Put"])),
            Code::InvalidArgument,
        ),
        (
            with("Event", json!(["s3:Replication:OperationNotTracked"])),
            Code::NotImplemented,
        ),
        (with("Topic", json!("arn")), Code::MalformedXML),
        (with("Queue", Value::Null), Code::MalformedXML),
        (with("Id", json!("a".repeat(256))), Code::InvalidArgument),
        (
            filter(json!([{"Name": "infix", "Value": "a"}])),
            Code::InvalidArgument,
        ),
        (filter(json!([prefix, prefix])), Code::InvalidArgument),
        (
            filter(json!([{"Name": "prefix", "Value": long}])),
            Code::InvalidArgument,
        ),
        (
            read(json!({"EventBridgeConfiguration": {}})),
            Code::NotImplemented,
        ),
    ] {
        assert_eq!(read.unwrap_err().code(), code);
    }
    let many = vec![queue(&["s3:ObjectCreated:Put"], "", ""); NOTIFICATION_RULES_MAX + 1];
    assert_eq!(queues(&many).unwrap_err().code(), Code::InvalidArgument);
    assert_eq!(read(json!({})).unwrap(), Notification::default());
}

#[test]
fn filters_keep_their_names_and_earlier_releases_understand_them() {
    for (sent, stored) in [
        (
            "suffix",
            json!([{"Name": "Suffix", "Value": ".jpg"}, {"Name": "suffix", "Value": ""}]),
        ),
        ("Suffix", json!([{"Name": "Suffix", "Value": ".jpg"}])),
    ] {
        let mut rule = queue(&["s3:ObjectCreated:Put"], "", "");
        rule["Filter"] = json!({"S3Key": {"FilterRule": [{"Name": sent, "Value": ".jpg"}]}});
        let notification = queues(&[rule]).unwrap();
        let filter = |notification: &Notification| {
            let json = serde_json::to_value(notification).unwrap();
            json["QueueConfiguration"][0]["Filter"]["S3Key"]["FilterRule"].clone()
        };
        assert_eq!(filter(&notification), stored);
        let shown = json!([{"Name": sent, "Value": ".jpg"}]);
        assert_eq!(filter(&notification.document()), shown);
        assert!(notification.rule_for(ObjectEvent::Put, "a.jpg").is_some());
        assert!(notification.rule_for(ObjectEvent::Put, "a.png").is_none());
    }
}

#[test]
fn only_the_default_rule_of_mc_can_ask_for_reads() {
    let (reads, created) = ("s3:ObjectAccessed:*", "s3:ObjectCreated:*");
    let of_mc = |events: &[&str]| {
        let mut rule = queue(events, "", "");
        rule["Queue"] = "arn:minio:sqs::a:webhook".into();
        queues(&[rule])
    };
    let accepted = of_mc(&[created, reads]).unwrap();
    assert!(accepted.rule_for(ObjectEvent::Put, "a").is_some());
    assert!(of_mc(&[reads]).is_err());
    // An import names the reads as an omission.
    let imported = accepted.with_targets(|_| Some("arn:cairn:sqs::a:webhook".to_owned()));
    assert!(imported.unwrap_err().message().contains(reads));
}

#[test]
fn an_event_that_is_not_supported_is_named() {
    let refused = queues(&[queue(&["s3:ObjectAccessed:*"], "", "")]).unwrap_err();
    assert!(
        refused.message().contains("s3:ObjectAccessed:*"),
        "{refused}"
    );
}
