//! The cases that AWS documents.

use serde_json::{Value, json};

use crate::world::{AWAY, HOME, Who, World};

const ANN: Who = Who::User(HOME, "ann");
const AWAY_ANN: Who = Who::User(AWAY, "ann");
const NIGHT: Who = Who::Role(HOME, "backup", "night");

fn policy(statements: Value) -> Value {
    json!({"Version": "2012-10-17", "Statement": statements})
}

fn own(effect: &str, action: &str) -> Value {
    policy(json!({"Effect": effect, "Action": action, "Resource": "*"}))
}

fn of_bucket(effect: &str, principal: &Value) -> Value {
    policy(json!({
        "Effect": effect,
        "Principal": principal,
        "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::photos/*",
    }))
}

fn get(who: &Who) -> World {
    World::new(who.clone(), "s3:GetObject")
}

#[test]
fn nothing_is_allowed_by_default_except_to_the_root_user() {
    assert!(get(&Who::Root(HOME)).is_allowed());
    for who in [ANN, NIGHT, Who::Anonymous, Who::Root(AWAY), AWAY_ANN] {
        assert!(!get(&who).is_allowed(), "{who:?}");
    }
}

#[test]
fn an_explicit_deny_wins_over_every_allow() {
    let everyone = json!("*");
    let allowed = get(&ANN)
        .identity(own("Allow", "s3:*"))
        .bucket(of_bucket("Allow", &everyone));
    assert!(allowed.is_allowed());
    assert!(
        !allowed
            .clone()
            .identity(own("Deny", "s3:Get*"))
            .is_allowed()
    );
    assert!(!allowed.clone().session(own("Deny", "s3:Get*")).is_allowed());
    assert!(!allowed.bucket(of_bucket("Deny", &everyone)).is_allowed());
    assert!(
        !get(&Who::Root(HOME))
            .bucket(of_bucket("Deny", &everyone))
            .is_allowed()
    );
}

#[test]
fn statements_about_other_services_have_no_effect() {
    let functions = "arn:aws:lambda:us-east-1:111122223333:function:*";
    let others = json!({
        "Effect": "Deny",
        "Action": ["lambda:*", "execute-api:Invoke"],
        "Resource": ["*", functions],
        "Condition": {"StringEquals": {"lambda:Principal": "a", "aws:SourceVpc": "vpc-1"}},
    });
    let mixed = |effect: &str, element: &str| json!({"Effect": effect, "Action": ["sqs:*", "s3:Get*"], element: functions});
    let own = |statements: Value| get(&ANN).identity(policy(statements)).is_allowed();
    let all = json!({"Effect": "Allow", "Action": "s3:*", "Resource": "*"});
    assert!(own(json!([others, all])));
    assert!(own(json!([all, mixed("Deny", "Resource")])));
    assert!(!own(json!([all, mixed("Deny", "NotResource")])));
    assert!(!own(json!([others, mixed("Allow", "Resource")])));
    assert!(own(json!([others, mixed("Allow", "NotResource")])));
    let except = json!({"Effect": "Allow", "NotAction": "sqs:*", "Resource": "*"});
    assert!(own(json!(except)));
}

#[test]
fn in_one_account_identity_or_bucket_must_allow() {
    let ann = json!({"AWS": format!("arn:aws:iam::{HOME}:user/ann")});
    assert!(
        get(&ANN)
            .identity(own("Allow", "s3:GetObject"))
            .is_allowed()
    );
    assert!(get(&ANN).bucket(of_bucket("Allow", &ann)).is_allowed());
    assert!(
        !get(&Who::User(HOME, "bob"))
            .bucket(of_bucket("Allow", &ann))
            .is_allowed()
    );
    // Naming the account leaves the decision to the policies of its users.
    let account = of_bucket("Allow", &json!({"AWS": HOME}));
    assert!(!get(&ANN).bucket(account).is_allowed());
}

#[test]
fn across_accounts_both_must_allow() {
    for principal in [
        json!("*"),
        json!({"AWS": AWAY}),
        json!({"AWS": format!("arn:aws:iam::{AWAY}:root")}),
        json!({"AWS": format!("arn:aws:iam::{AWAY}:user/ann")}),
        json!({"CanonicalUser": format!("id{AWAY}")}),
    ] {
        let bucket = of_bucket("Allow", &principal);
        assert!(!get(&AWAY_ANN).bucket(bucket.clone()).is_allowed());
        assert!(
            get(&AWAY_ANN)
                .identity(own("Allow", "s3:*"))
                .bucket(bucket)
                .is_allowed()
        );
    }
    assert!(!get(&AWAY_ANN).identity(own("Allow", "*")).is_allowed());
    let account = of_bucket("Allow", &json!({"AWS": AWAY}));
    assert!(get(&Who::Root(AWAY)).bucket(account).is_allowed());
}

/// What the policies of a session limit depends on whom the bucket policy names.
#[test]
fn session_policies_limit_the_role_but_not_the_named_session() {
    let limited = get(&NIGHT)
        .identity(own("Allow", "s3:*"))
        .session(own("Allow", "s3:PutObject"));
    assert!(!limited.is_allowed());
    assert!(
        limited
            .clone()
            .session(own("Allow", "s3:Get*"))
            .is_allowed()
    );

    let role = of_bucket(
        "Allow",
        &json!({"AWS": format!("arn:aws:iam::{HOME}:role/backup")}),
    );
    assert!(get(&NIGHT).bucket(role.clone()).is_allowed());
    assert!(!limited.clone().bucket(role).is_allowed());

    let session = format!("arn:aws:sts::{HOME}:assumed-role/backup/night");
    let session = of_bucket("Allow", &json!({"AWS": session}));
    assert!(limited.clone().bucket(session).is_allowed());
    assert!(limited.bucket(of_bucket("Allow", &json!("*"))).is_allowed());
}

#[test]
fn a_federated_user_has_only_what_both_policies_allow() {
    for user in [Some("ann"), None] {
        let guest = get(&Who::Federated(HOME, user, "guest")).identity(own("Allow", "s3:*"));
        let mut unlimited = guest.clone();
        unlimited.session = Some(Vec::new());
        assert!(
            !unlimited.is_allowed(),
            "a session without a policy may do nothing"
        );
        assert!(guest.session(own("Allow", "s3:GetObject")).is_allowed());
    }
}

#[test]
fn anonymous_callers_need_a_public_policy() {
    for everyone in [json!("*"), json!({"AWS": "*"})] {
        let policy = of_bucket("Allow", &everyone);
        assert!(get(&Who::Anonymous).bucket(policy.clone()).is_allowed());
        let mut restricted = get(&Who::Anonymous).bucket(policy.clone());
        restricted.restrict_public_buckets = true;
        assert!(!restricted.is_allowed());
        restricted.who = ANN;
        assert!(restricted.is_allowed());
    }
}

/// A public statement also takes away what the policy gives to other accounts.
#[test]
fn a_restricted_public_policy_gives_nothing_to_named_accounts() {
    let statement = |principal: Value| json!({"Effect": "Allow", "Principal": principal, "Action": "s3:*", "Resource": "arn:aws:s3:::photos/*"});
    let named = statement(json!({"AWS": AWAY}));
    let logs = statement(json!({"Service": "logging.s3.amazonaws.com"}));
    let public = policy(json!([named, logs, statement(json!("*"))]));
    let mut world = get(&AWAY_ANN)
        .identity(own("Allow", "*"))
        .bucket(policy(json!([named, logs])));
    world.restrict_public_buckets = true;
    assert!(world.is_allowed());
    world.bucket = Some(public);
    assert!(!world.is_allowed());
    world.who = Who::Service("logging.s3.amazonaws.com");
    assert!(world.is_allowed());
}

#[test]
fn the_root_user_can_always_repair_the_bucket_policy() {
    let lockout = policy(json!({
        "Effect": "Deny", "Principal": "*", "Action": "s3:*",
        "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"],
    }));
    for (action, expected) in [
        ("s3:PutBucketPolicy", true),
        ("s3:DeleteBucketPolicy", true),
        ("s3:GetBucketPolicy", true),
        ("s3:ListBucket", false),
    ] {
        let world = World::new(Who::Root(HOME), action)
            .key(None)
            .bucket(lockout.clone());
        assert_eq!(world.is_allowed(), expected, "{action}");
    }
}

#[test]
fn a_policy_that_denies_its_repair_does_not_widen_a_session_of_the_root_user() {
    let statement = |effect: &str| {
        json!({
            "Effect": effect, "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::photos",
        })
    };
    let world = World::new(Who::Root(HOME), "s3:PutBucketPolicy")
        .key(None)
        .bucket(policy(json!([statement("Allow"), statement("Deny")])));
    assert!(world.is_allowed());
    assert!(!world.session(own("Allow", "s3:GetObject")).is_allowed());
}

#[test]
fn not_principal_must_name_the_whole_chain() {
    let deny = |exempt: &[&str]| {
        policy(json!({
            "Effect": "Deny", "NotPrincipal": {"AWS": exempt}, "Action": "s3:*",
            "Resource": "arn:aws:s3:::photos/*",
        }))
    };
    let role = format!("arn:aws:iam::{HOME}:role/backup");
    let session = format!("arn:aws:sts::{HOME}:assumed-role/backup/night");
    let world = get(&NIGHT).identity(own("Allow", "s3:*"));
    assert!(
        world
            .clone()
            .bucket(deny(&[&session, &role, HOME]))
            .is_allowed()
    );
    assert!(!world.clone().bucket(deny(&[&session, HOME])).is_allowed());
    assert!(!world.bucket(deny(&[&role, HOME])).is_allowed());
}

#[test]
fn home_folders_follow_the_name_of_the_user() {
    let homes = policy(json!([
        {
            "Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::photos",
            "Condition": {"StringLike": {"s3:prefix": ["", "home/", "home/${aws:username}/*"]}},
        },
        {
            "Effect": "Allow", "Action": "s3:*",
            "Resource": "arn:aws:s3:::photos/home/${aws:username}/*",
        },
    ]));
    let ann = get(&ANN)
        .identity(homes.clone())
        .with("aws:username", &["ann"]);
    assert!(ann.clone().key(Some("home/ann/a")).is_allowed());
    assert!(!ann.clone().key(Some("home/bob/a")).is_allowed());
    // A role has no user name.
    let role = get(&NIGHT)
        .identity(homes.clone())
        .key(Some("home/${aws:username}/a"));
    assert!(!role.is_allowed());
    let list = World::new(ANN, "s3:ListBucket")
        .key(None)
        .identity(homes)
        .with("aws:username", &["ann"]);
    for (prefix, expected) in [
        ("", true),
        ("home/", true),
        ("home/ann/x", true),
        ("home/bob/", false),
    ] {
        assert_eq!(
            list.clone().with("s3:prefix", &[prefix]).is_allowed(),
            expected,
            "{prefix}"
        );
    }
    assert!(!list.is_allowed(), "the request has no prefix");
}

#[test]
fn in_the_older_version_variables_are_text() {
    let mut old = own("Allow", "s3:*");
    old["Statement"]["Resource"] = json!("arn:aws:s3:::photos/${aws:username}/*");
    old["Version"] = json!("2008-10-17");
    let world = get(&ANN).identity(old).with("aws:username", &["ann"]);
    assert!(!world.clone().key(Some("ann/a")).is_allowed());
    assert!(world.key(Some("${aws:username}/a")).is_allowed());
}

/// Tags of the caller and of the object must agree.
#[test]
fn tags_can_decide() {
    let mut same_team = own("Allow", "s3:GetObject");
    let team = "${aws:PrincipalTag/team}";
    same_team["Statement"]["Condition"] =
        json!({"StringEquals": {"s3:ExistingObjectTag/team": team}});
    let world = get(&ANN)
        .identity(same_team)
        .with("s3:ExistingObjectTag/team", &["red"]);
    assert!(!world.is_allowed());
    assert!(
        world
            .clone()
            .with("aws:PrincipalTag/team", &["red"])
            .is_allowed()
    );
    assert!(!world.with("aws:PrincipalTag/team", &["blue"]).is_allowed());
}

#[test]
fn only_a_deny_of_all_of_s3_covers_the_actions_of_cairn_on_a_bucket() {
    let changes = World::new(ANN, "cairn:ReadChanges").key(None);
    assert!(!changes.clone().identity(own("Allow", "s3:*")).is_allowed());
    let allowed = changes.identity(own("Allow", "cairn:*"));
    for (denied, is_allowed) in [("s3:Get*", true), ("s3:*", false)] {
        let deny = json!({"Effect": "Deny", "Principal": "*", "Action": denied, "Resource": "arn:aws:s3:::photos"});
        let world = allowed.clone().bucket(policy(deny));
        assert_eq!(world.is_allowed(), is_allowed, "{denied}");
    }
}
