//! What denied callers are told.

use serde_json::json;

use crate::world::{AWAY, HOME, Who, World};

#[test]
fn callers_of_the_account_learn_what_is_missing_or_denies() {
    let ann = World::new(Who::User(HOME, "ann"), "s3:GetObject");
    let who =
        format!("User: arn:aws:iam::{HOME}:user/ann is not authorized to perform: s3:GetObject");
    let start = format!("{who} on resource: \"arn:aws:s3:::photos/a.jpg\" ");
    let own =
        |effect: &str| json!({"Statement": {"Effect": effect, "Action": "s3:*", "Resource": "*"}});
    let deny = |sid: &str| {
        let allow = json!({"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "*"});
        let deny = json!({"Sid": sid, "Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "*"});
        json!({"Statement": [allow, deny]})
    };
    for (world, because) in [
        (
            ann.clone(),
            "because no identity-based policy allows the s3:GetObject action",
        ),
        (
            ann.clone().identity(own("Allow")).session(own("Deny")),
            "with an explicit deny in a session policy: statement 1",
        ),
        (
            ann.clone().identity(own("Deny")),
            "with an explicit deny in an identity-based policy: statement 1",
        ),
        (
            ann.clone().bucket(deny("Locked")),
            "with an explicit deny in a resource-based policy: statement \"Locked\"",
        ),
        (
            ann.clone().bucket(deny("")),
            "with an explicit deny in a resource-based policy: statement 2",
        ),
    ] {
        let message = format!("{start}{because}");
        assert_eq!(world.messages(), (message.clone(), message));
    }
    let mut limited = ann.identity(own("Allow"));
    limited.session = Some(Vec::new());
    let because = "because no session policy allows the s3:GetObject action";
    assert_eq!(limited.messages().0, format!("{start}{because}"));
}

#[test]
fn the_first_statement_that_denies_is_named() {
    let message = |actions: &[&str]| {
        let deny =
            |action| json!({"Effect": "Deny", "Principal": "*", "Action": action, "Resource": "*"});
        let statements: Vec<_> = actions.iter().map(deny).collect();
        let ann = World::new(Who::User(HOME, "ann"), "s3:GetObject");
        ann.bucket(json!({"Statement": statements})).messages().0
    };
    for (actions, number) in [
        (["s3:Put*", "s3:*", "s3:GetObject", "s3:*"], 2),
        (["s3:Put*", "s3:GetObject", "s3:*", "s3:GetObject"], 2),
        (["s3:Put*", "s3:Put*", "s3:Put*", "s3:Get*"], 4),
    ] {
        let message = message(&actions);
        assert!(
            message.ends_with(&format!("policy: statement {number}")),
            "{message}"
        );
    }
}

#[test]
fn other_callers_learn_nothing() {
    for (who, name) in [
        (Who::Anonymous, "anonymous".to_owned()),
        (Who::Root(AWAY), format!("arn:aws:iam::{AWAY}:root")),
        (
            Who::Role(AWAY, "a", "b"),
            format!("arn:aws:sts::{AWAY}:assumed-role/a/b"),
        ),
    ] {
        let (message, description) = World::new(who, "s3:ListBucket").key(None).messages();
        assert_eq!(message, "Access Denied");
        let expected = format!(
            "User: {name} is not authorized to perform: s3:ListBucket on resource: \
             \"arn:aws:s3:::photos\" because no resource-based policy allows the s3:ListBucket action"
        );
        assert_eq!(description, expected);
    }
}
