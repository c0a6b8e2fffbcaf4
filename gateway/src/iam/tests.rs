//! IAM over HTTP, from creating users to the requests that they may send.

mod absent;
mod permissions;
mod simulation;

use bytes::Bytes;
use http::Method;

use crate::fakes::{Got, Signer, Site};

const READ: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*"}}"#;
const TRUST: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}}"#;

/// Encodes parameters as a form.
fn form(parameters: &[(&str, &str)]) -> String {
    let encode = |text: &str| -> String {
        let byte = |byte: u8| {
            if byte.is_ascii_alphanumeric() {
                char::from(byte).to_string()
            } else {
                format!("%{byte:02X}")
            }
        };
        text.bytes().map(byte).collect()
    };
    let pairs = parameters
        .iter()
        .map(|(name, value)| format!("{name}={}", encode(value)));
    pairs.collect::<Vec<_>>().join("&")
}

async fn call_as(site: &Site, signer: &Signer, action: &str, parameters: &[(&str, &str)]) -> Got {
    let mut all = vec![("Action", action), ("Version", "2010-05-08")];
    all.extend(parameters);
    let body = Bytes::from(form(&all));
    let request = signer.sign_for("iam", &Method::POST, "/", &body);
    site.send(request, body).await
}

/// Sends a request of alice, the root user of an account.
async fn call(site: &Site, action: &str, parameters: &[(&str, &str)]) -> Got {
    call_as(site, &site.signer("alice"), action, parameters).await
}

pub(crate) async fn done(site: &Site, action: &str, parameters: &[(&str, &str)]) -> Got {
    let got = call(site, action, parameters).await;
    assert_eq!(got.status, 200, "{action}: {}", got.text());
    got
}

async fn refused(site: &Site, action: &str, parameters: &[(&str, &str)], code: &str) -> Got {
    let got = call(site, action, parameters).await;
    assert_eq!(got.element("Code"), code, "{action}: {}", got.text());
    got
}

/// Creates an access key of a user.
pub(crate) async fn key_of(site: &Site, user: &str) -> Signer {
    let got = done(site, "CreateAccessKey", &[("UserName", user)]).await;
    Signer {
        access_key: got.element("AccessKeyId"),
        secret_key: got.element("SecretAccessKey"),
        ..site.signer("alice")
    }
}

/// Adds an account that manages the policies of others, and returns the signer of its root user.
fn administrator(site: &Site, name: &str) -> Signer {
    site.metadata.put_user(cairn_wire::metadata::User {
        id: name.to_owned(),
        access_key: format!("{name}key"),
        secret_key: format!("{name}secret"),
        extra: vec![cairn_wire::metadata::Header {
            name: "admin".to_owned(),
            value: "true".to_owned(),
        }],
        ..cairn_wire::metadata::User::default()
    });
    site.signer(name)
}

async fn get(site: &Site, signer: &Signer, target: &str) -> Got {
    site.send(signer.sign(&Method::GET, target, &[], b""), Bytes::new())
        .await
}

#[tokio::test]
async fn a_replication_rule_does_not_get_around_what_a_user_is_denied() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/copy", "").await;
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    for target in ["/bucket?versioning=", "/copy?versioning="] {
        site.call(Method::PUT, target, enabled).await;
    }
    let user = ("UserName", "anna");
    done(&site, "CreateUser", &[user]).await;
    let rules = "<ReplicationConfiguration><Rule><Prefix></Prefix><Status>Enabled</Status>\
                 <Destination><Bucket>arn:aws:s3:::copy</Bucket></Destination></Rule></ReplicationConfiguration>";
    for (actions, expected) in [(r#""s3:*""#, 403), (r#"["s3:*", "iam:PassRole"]"#, 200)] {
        let policy = format!(
            r#"{{"Version": "2012-10-17", "Statement": [{{"Effect": "Allow", "Action": {actions}, "Resource": "*"}},
            {{"Effect": "Deny", "Action": "s3:Get*", "Resource": "arn:aws:s3:::bucket/secret/*"}}]}}"#
        );
        let policy = [user, ("PolicyName", "own"), ("PolicyDocument", &policy)];
        done(&site, "PutUserPolicy", &policy).await;
        let anna = key_of(&site, "anna").await;
        let request = anna.sign(&Method::PUT, "/bucket?replication=", &[], rules.as_bytes());
        let got = site.send(request, Bytes::from(rules)).await;
        assert_eq!(got.status, expected, "{}", got.text());
    }
}

#[tokio::test]
async fn a_user_may_do_what_its_policies_allow() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", "content").await;
    let user = [("UserName", "anna")];
    let got = done(
        &site,
        "CreateUser",
        &[("UserName", "anna"), ("Path", "/x/")],
    )
    .await;
    assert_eq!(got.element("Arn"), "arn:aws:iam::000000000002:user/x/anna");
    let anna = key_of(&site, "anna").await;
    let got = get(&site, &anna, "/bucket/key").await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
    assert!(
        got.element("Message").contains("user/x/anna"),
        "{}",
        got.text()
    );

    let policy = [
        ("UserName", "anna"),
        ("PolicyName", "read"),
        ("PolicyDocument", READ),
    ];
    done(&site, "PutUserPolicy", &policy).await;
    assert_eq!(get(&site, &anna, "/bucket/key").await.text(), "content");
    assert_eq!(get(&site, &anna, "/bucket").await.status, 403);
    let got = done(&site, "GetUserPolicy", &policy).await;
    assert!(
        got.element("PolicyDocument")
            .starts_with("%7B%22Version%22%3A")
    );

    refused(&site, "DeleteUser", &user, "DeleteConflict").await;
    done(&site, "DeleteUserPolicy", &policy).await;
    assert_eq!(get(&site, &anna, "/bucket/key").await.status, 403);
    let key = [
        ("UserName", "anna"),
        ("AccessKeyId", anna.access_key.as_str()),
    ];
    done(&site, "DeleteAccessKey", &key).await;
    let got = get(&site, &anna, "/bucket/key").await;
    assert_eq!(got.refusal(), (403, "InvalidAccessKeyId".to_owned()));
    done(&site, "DeleteUser", &user).await;
    refused(&site, "GetUser", &user, "NoSuchEntity").await;
}

#[tokio::test]
async fn a_group_gives_its_users_access_on_every_gateway() {
    let site = Site::new(1, 0).with_bucket().await;
    let other = site.another_gateway();
    done(&site, "CreateUser", &[("UserName", "anna")]).await;
    done(&site, "CreateGroup", &[("GroupName", "Readers")]).await;
    refused(
        &site,
        "CreateGroup",
        &[("GroupName", "readers")],
        "EntityAlreadyExists",
    )
    .await;
    let anna = key_of(&site, "anna").await;
    assert_eq!(get(&other, &anna, "/bucket").await.status, 403);
    let arn = (
        "PolicyArn",
        "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess",
    );
    done(&site, "AttachGroupPolicy", &[("GroupName", "Readers"), arn]).await;
    let member = [("GroupName", "readers"), ("UserName", "anna")];
    done(&site, "AddUserToGroup", &member).await;
    site.clock.advance(cairn_identity::tuning::CACHED_FOR);
    assert_eq!(get(&other, &anna, "/bucket").await.status, 200);
    let renamed = [("GroupName", "Readers"), ("NewGroupName", "all")];
    done(&site, "UpdateGroup", &renamed).await;
    let got = done(&site, "GetGroup", &[("GroupName", "all")]).await;
    assert_eq!(got.element("UserName"), "anna");
    refused(
        &site,
        "DeleteGroup",
        &[("GroupName", "all")],
        "DeleteConflict",
    )
    .await;
    done(
        &site,
        "RemoveUserFromGroup",
        &[("GroupName", "all"), ("UserName", "anna")],
    )
    .await;
    site.clock.advance(cairn_identity::tuning::CACHED_FOR);
    assert_eq!(get(&other, &anna, "/bucket").await.status, 403);
}

#[tokio::test]
async fn an_inactive_key_cannot_sign_and_the_root_user_can_have_further_keys() {
    let site = Site::new(1, 0).with_bucket().await;
    let got = done(&site, "CreateAccessKey", &[]).await;
    let second = Signer {
        access_key: got.element("AccessKeyId"),
        secret_key: got.element("SecretAccessKey"),
        ..site.signer("alice")
    };
    assert_eq!(get(&site, &second, "/bucket").await.status, 200);
    let key = ("AccessKeyId", second.access_key.as_str());
    done(&site, "UpdateAccessKey", &[key, ("Status", "Inactive")]).await;
    assert_eq!(
        get(&site, &second, "/bucket").await.refusal().1,
        "InvalidAccessKeyId"
    );
    let got = done(&site, "ListAccessKeys", &[]).await;
    assert_eq!(got.element("Status"), "Inactive");
    done(&site, "UpdateAccessKey", &[key, ("Status", "Active")]).await;
    assert_eq!(get(&site, &second, "/bucket").await.status, 200);
    done(&site, "DeleteAccessKey", &[key]).await;
    refused(
        &site,
        "UpdateAccessKey",
        &[key, ("Status", "Active")],
        "NoSuchEntity",
    )
    .await;
    assert!(
        done(&site, "ListUsers", &[])
            .await
            .text()
            .contains("<Users></Users>")
    );
}

#[tokio::test]
async fn every_operation_needs_its_permission() {
    let site = Site::new(1, 0);
    for user in ["anna", "ben"] {
        done(&site, "CreateUser", &[("UserName", user)]).await;
    }
    let anna = key_of(&site, "anna").await;
    let attach = [
        ("UserName", "anna"),
        ("PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess"),
    ];
    let got = call_as(&site, &anna, "AttachUserPolicy", &attach).await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
    assert!(
        got.element("Message").contains("iam:AttachUserPolicy"),
        "{}",
        got.text()
    );
    // Only a harmless policy may be attached, and only to ben.
    let allow = r#"{"Statement":{"Effect":"Allow","Action":"iam:AttachUserPolicy","Resource":"arn:aws:iam::*:user/ben",
        "Condition":{"ArnEquals":{"iam:PolicyARN":"arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"}}}}"#;
    let policy = [
        ("UserName", "anna"),
        ("PolicyName", "p"),
        ("PolicyDocument", allow),
    ];
    done(&site, "PutUserPolicy", &policy).await;
    for (user, policy, status) in [
        ("ben", "AmazonS3ReadOnlyAccess", 200),
        ("ben", "AdministratorAccess", 403),
        ("anna", "AmazonS3ReadOnlyAccess", 403),
    ] {
        let arn = format!("arn:aws:iam::aws:policy/{policy}");
        let attach = [("UserName", user), ("PolicyArn", arn.as_str())];
        let got = call_as(&site, &anna, "AttachUserPolicy", &attach).await;
        assert_eq!(got.status, status, "{user} {policy}");
    }
    // The users of another account are separate.
    let got = call_as(
        &site,
        &site.signer("bob"),
        "GetUser",
        &[("UserName", "anna")],
    )
    .await;
    assert_eq!(got.refusal(), (404, "NoSuchEntity".to_owned()));
}

#[tokio::test]
async fn managed_policies_have_versions() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", "content").await;
    done(&site, "CreateUser", &[("UserName", "anna")]).await;
    let anna = key_of(&site, "anna").await;
    let new = [("PolicyName", "own"), ("PolicyDocument", READ)];
    let arn = done(&site, "CreatePolicy", &new).await.element("Arn");
    let arn = ("PolicyArn", arn.as_str());
    done(&site, "AttachUserPolicy", &[("UserName", "anna"), arn]).await;
    assert_eq!(get(&site, &anna, "/bucket/key").await.status, 200);
    let deny = READ.replace("Allow", "Deny");
    let version = [
        arn,
        ("PolicyDocument", deny.as_str()),
        ("SetAsDefault", "true"),
    ];
    let got = done(&site, "CreatePolicyVersion", &version).await;
    assert_eq!(got.element("VersionId"), "v2");
    assert_eq!(get(&site, &anna, "/bucket/key").await.status, 403);
    refused(
        &site,
        "DeletePolicyVersion",
        &[arn, ("VersionId", "v2")],
        "DeleteConflict",
    )
    .await;
    done(
        &site,
        "SetDefaultPolicyVersion",
        &[arn, ("VersionId", "v1")],
    )
    .await;
    assert_eq!(get(&site, &anna, "/bucket/key").await.status, 200);
    done(&site, "DeletePolicyVersion", &[arn, ("VersionId", "v2")]).await;
    refused(&site, "DeletePolicy", &[arn], "DeleteConflict").await;
    let got = done(&site, "ListEntitiesForPolicy", &[arn]).await;
    assert_eq!(got.element("UserName"), "anna");
    done(&site, "DetachUserPolicy", &[("UserName", "anna"), arn]).await;
    done(&site, "DeletePolicy", &[arn]).await;
    refused(&site, "GetPolicy", &[arn], "NoSuchEntity").await;
}

#[tokio::test]
async fn lists_are_paged_by_name() {
    let site = Site::new(1, 0);
    for name in ["Ad", "ac", "Ab", "aa"] {
        let role = [("RoleName", name), ("AssumeRolePolicyDocument", TRUST)];
        done(&site, "CreateRole", &role).await;
    }
    let (mut names, mut marker) = (Vec::new(), String::new());
    loop {
        let page = [("MaxItems", "1"), ("Marker", marker.as_str())];
        let got = done(&site, "ListRoles", &page).await;
        names.push(got.element("RoleName"));
        marker = got.element("Marker");
        assert_eq!(got.element("IsTruncated"), (!marker.is_empty()).to_string());
        if marker.is_empty() {
            break;
        }
    }
    assert_eq!(names, ["aa", "Ab", "ac", "Ad"]);
    refused(&site, "ListRoles", &[("MaxItems", "0")], "ValidationError").await;
}

#[tokio::test]
async fn refusals_name_their_cause() {
    let site = Site::new(1, 0);
    done(&site, "CreateUser", &[("UserName", "anna")]).await;
    let anna = ("UserName", "anna");
    let long = "x".repeat(65);
    for (action, parameters, code, status) in [
        (
            "CreateUser",
            &[("UserName", "a b")][..],
            "ValidationError",
            400,
        ),
        (
            "CreateUser",
            &[("UserName", long.as_str())],
            "ValidationError",
            400,
        ),
        (
            "CreateUser",
            &[("UserName", "b"), ("Path", "x")],
            "ValidationError",
            400,
        ),
        (
            "CreateUser",
            &[("UserName", "ANNA")],
            "EntityAlreadyExists",
            409,
        ),
        ("CreateUser", &[], "ValidationError", 400),
        (
            "PutUserPolicy",
            &[anna, ("PolicyName", "p"), ("PolicyDocument", "{")],
            "MalformedPolicyDocument",
            400,
        ),
        (
            "CreateUser",
            &[("UserName", "b"), ("PermissionsBoundary", "x")],
            "NotImplemented",
            501,
        ),
        ("CreateLoginProfile", &[anna], "NotImplemented", 501),
    ] {
        let got = refused(&site, action, parameters, code).await;
        assert_eq!(got.status, status, "{}", got.text());
    }
    let got = refused(&site, "CreateLoginProfile", &[anna], "NotImplemented").await;
    assert!(got.element("Message").contains("CreateLoginProfile"));
    for _ in 0..2 {
        key_of(&site, "anna").await;
    }
    let got = refused(&site, "CreateAccessKey", &[anna], "LimitExceeded").await;
    assert!(got.element("Message").contains("at most 2"));
}

#[tokio::test]
async fn a_change_that_another_one_overtakes_is_repeated() {
    use cairn_fakes::Call;
    use cairn_fakes::keyspace::user::AccountKey;
    use cairn_wire::metadata::entry::Command;

    let site = Site::new(1, 0);
    done(&site, "CreateUser", &[("UserName", "anna")]).await;
    let mine = site.metadata.log().into_iter();
    let mut last = mine.filter_map(|command| match command {
        Command::ChangeAccount(change) => Some(change),
        _ => None,
    });
    let overtaking = last.next_back().unwrap();
    site.metadata.before(
        |call| matches!(call, Call::Propose(Command::ChangeAccount(_))),
        move |metadata| {
            let account = metadata.row(&AccountKey("alice".to_owned())).unwrap();
            let mut record = overtaking.records[0].clone();
            let document = std::str::from_utf8(&record.document).unwrap();
            record.document = document
                .replace("anna", "zoe")
                .replace("AIDA", "AIDB")
                .into();
            record.name = record.name.replace("AIDA", "AIDB");
            metadata.run(Command::ChangeAccount(
                cairn_wire::metadata::ChangeAccount {
                    revision: account.revision,
                    records: vec![record],
                    ..overtaking
                },
            ));
        },
    );
    done(&site, "CreateUser", &[("UserName", "ben")]).await;
    let got = done(&site, "ListUsers", &[]).await.text();
    for name in ["anna", "ben", "zoe"] {
        assert!(got.contains(name), "{got}");
    }
}

#[tokio::test]
async fn a_wrong_signature_or_scope_is_refused() {
    let site = Site::new(1, 0);
    let stranger = Signer {
        secret_key: "another secret".to_owned(),
        ..site.signer("alice")
    };
    let got = call_as(&site, &stranger, "ListUsers", &[]).await;
    assert_eq!(got.refusal(), (403, "SignatureDoesNotMatch".to_owned()));
    let unknown = Signer {
        access_key: "unknown".to_owned(),
        ..site.signer("alice")
    };
    let got = call_as(&site, &unknown, "ListUsers", &[]).await;
    assert_eq!(got.refusal(), (403, "InvalidClientTokenId".to_owned()));
    // The signature covers the body.
    let body = Bytes::from(form(&[("Action", "ListUsers")]));
    let request = site
        .signer("alice")
        .sign_for("iam", &Method::POST, "/", &body);
    let got = site
        .send(request, Bytes::from(form(&[("Action", "ListRoles")])))
        .await;
    assert_eq!(got.refusal(), (403, "SignatureDoesNotMatch".to_owned()));
}

#[tokio::test]
async fn the_last_use_of_a_key_is_recorded() {
    let site = Site::new(1, 0).with_bucket().await;
    done(&site, "CreateUser", &[("UserName", "anna")]).await;
    let anna = key_of(&site, "anna").await;
    let key = [("AccessKeyId", anna.access_key.as_str())];
    let got = done(&site, "GetAccessKeyLastUsed", &key).await;
    assert_eq!(
        (got.element("UserName"), got.element("Region")),
        ("anna".into(), "N/A".into())
    );
    let service = &site.gateway.inner.service;
    // A request with a wrong signature is no use.
    let stranger = Signer {
        secret_key: "wrong secret".to_owned(),
        ..anna.clone()
    };
    assert_eq!(get(&site, &stranger, "/bucket").await.status, 403);
    service.identities.record_uses().await.unwrap();
    assert_eq!(
        done(&site, "GetAccessKeyLastUsed", &key)
            .await
            .element("Region"),
        "N/A"
    );
    get(&site, &anna, "/bucket").await;
    service.identities.record_uses().await.unwrap();
    let got = done(&site, "GetAccessKeyLastUsed", &key).await;
    assert!(
        got.element("LastUsedDate").starts_with("20"),
        "{}",
        got.text()
    );
    refused(
        &site,
        "GetAccessKeyLastUsed",
        &[("AccessKeyId", "AKIAUNKNOWN")],
        "NoSuchEntity",
    )
    .await;
}

#[tokio::test]
async fn the_operator_manages_every_account() {
    let site = Site::new(1, 0);
    let path = "/v1/accounts/alice/CreateUser";
    let anna = r#"{"UserName":"anna"}"#;
    let got = site.call_as("root", Method::POST, path, &[], anna).await;
    assert_eq!(got.status, 200, "{}", got.text());
    assert!(got.text().contains("arn:aws:iam::000000000002:user/anna"));
    let got = site.call_as("root", Method::POST, path, &[], anna).await;
    assert_eq!(got.status, 409, "{}", got.text());
    let got = site.call_as("bob", Method::POST, path, &[], anna).await;
    assert_eq!(got.status, 403, "{}", got.text());
    let path = "/v1/accounts/nobody/ListUsers";
    let got = site.call_as("root", Method::POST, path, &[], "").await;
    assert_eq!(got.status, 404, "{}", got.text());
    assert_eq!(
        done(&site, "ListUsers", &[]).await.element("UserName"),
        "anna"
    );
}

#[tokio::test]
async fn an_administrator_manages_the_policies_of_other_accounts() {
    let site = Site::new(1, 0).with_bucket().await;
    let (carol, bob) = (administrator(&site, "carol"), site.signer("bob"));
    let allow = READ
        .replace("GetObject", "ListBucket")
        .replace("bucket/*", "bucket");
    let deny = r#"{"Statement":{"Effect":"Deny","Action":"s3:CreateBucket","Resource":"*"}}"#;
    let policy = |name, text| {
        [
            ("UserName", "bob"),
            ("PolicyName", name),
            ("PolicyDocument", text),
        ]
    };
    site.call(Method::PUT, "/bucket/key", "content").await;
    assert_eq!(get(&site, &bob, "/bucket").await.status, 403);
    for (name, text) in [("allow", allow.as_str()), ("deny", deny)] {
        // Other accounts cannot do this, not even alice, the owner of the bucket.
        refused(&site, "PutUserPolicy", &policy(name, text), "NoSuchEntity").await;
        let got = call_as(&site, &carol, "PutUserPolicy", &policy(name, text)).await;
        assert_eq!(got.status, 200, "{}", got.text());
    }
    assert_eq!(get(&site, &bob, "/bucket").await.status, 200);
    assert_eq!(get(&site, &bob, "/bucket/key").await.status, 403);
    let got = site.call_as("bob", Method::PUT, "/other", &[], "").await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
    let got = call_as(&site, &carol, "CreateAccessKey", &[("UserName", "bob")]).await;
    assert_eq!(
        got.refusal(),
        (404, "NoSuchEntity".to_owned()),
        "only policies"
    );
    for name in ["allow", "deny"] {
        let got = call_as(&site, &carol, "DeleteUserPolicy", &policy(name, "")).await;
        assert_eq!(got.status, 200, "{}", got.text());
    }
    assert_eq!(get(&site, &bob, "/bucket").await.status, 403);
    let got = site.call_as("bob", Method::PUT, "/other", &[], "").await;
    assert_eq!(got.status, 200);
}

#[tokio::test]
async fn a_new_record_gets_tags_only_from_those_who_may_set_them() {
    let site = Site::new(1, 0);
    done(&site, "CreateUser", &[("UserName", "anna")]).await;
    let anna = key_of(&site, "anna").await;
    let allow = |action: &str| {
        format!(r#"{{"Statement":{{"Effect":"Allow","Action":{action},"Resource":"*"}}}}"#)
    };
    let tagged = [
        ("UserName", "ben"),
        ("Tags.member.1.Key", "team"),
        ("Tags.member.1.Value", "a"),
    ];
    for (actions, status) in [
        (r#""iam:CreateUser""#, 403),
        (r#"["iam:CreateUser","iam:TagUser"]"#, 200),
    ] {
        let document = allow(actions);
        let policy = [
            ("UserName", "anna"),
            ("PolicyName", "p"),
            ("PolicyDocument", document.as_str()),
        ];
        done(&site, "PutUserPolicy", &policy).await;
        let got = call_as(&site, &anna, "CreateUser", &tagged).await;
        assert_eq!(got.status, status, "{}", got.text());
    }
    let got = done(&site, "ListUserTags", &tagged[..1]).await;
    assert_eq!(
        (got.element("Key"), got.element("Value")),
        ("team".into(), "a".into())
    );
}

#[tokio::test]
async fn a_closed_account_closes_its_users() {
    let site = Site::new(1, 0).with_bucket().await;
    done(&site, "CreateUser", &[("UserName", "anna")]).await;
    let arn = "arn:aws:iam::aws:policy/AmazonS3FullAccess";
    done(
        &site,
        "AttachUserPolicy",
        &[("UserName", "anna"), ("PolicyArn", arn)],
    )
    .await;
    let anna = key_of(&site, "anna").await;
    assert_eq!(get(&site, &anna, "/bucket").await.status, 200);
    // The access key of a user is not that of an account.
    let path = format!("/v1/users/{}", anna.access_key);
    let got = site.call_as("root", Method::DELETE, &path, &[], "").await;
    assert_eq!(got.status, 400, "{}", got.text());
    let got = site
        .call_as("root", Method::DELETE, "/v1/users/alicekey", &[], "")
        .await;
    assert_eq!(got.status, 204, "{}", got.text());
    site.clock.advance(cairn_identity::tuning::CACHED_FOR);
    let got = get(&site, &anna, "/bucket").await;
    assert_eq!(got.refusal(), (403, "InvalidAccessKeyId".to_owned()));
}
