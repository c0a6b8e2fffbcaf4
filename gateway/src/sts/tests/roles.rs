//! Sessions of roles.

use std::time::Duration;

use cairn_wire::metadata::Header;
use http::Method;

use super::*;
use crate::fakes::keyspace::cluster::SettingsKey;
use crate::fakes::keyspace::user::AccountKey;

/// Creates a role of an account and returns its ARN.
async fn role(site: &Site, account: &str, name: &str, trust: &str, actions: &str) -> String {
    let trust = format!(r#"{{"Version":"2012-10-17","Statement":[{trust}]}}"#);
    let role = [
        ("RoleName", name),
        ("AssumeRolePolicyDocument", trust.as_str()),
    ];
    let arn = iam(site, account, "CreateRole", &role).await.element("Arn");
    let policy = allow(actions);
    let policy = [
        role[0],
        ("PolicyName", "p"),
        ("PolicyDocument", policy.as_str()),
    ];
    iam(site, account, "PutRolePolicy", &policy).await;
    arn
}

fn trust(principal: &str, actions: &str, condition: &str) -> String {
    format!(
        r#"{{"Effect":"Allow","Principal":{{"AWS":"{principal}"}},"Action":{actions},"Condition":{{{condition}}}}}"#
    )
}

const ASSUME: &str = r#"["sts:AssumeRole"]"#;
const EVERYTHING: &str = r#"["sts:AssumeRole","sts:TagSession","sts:SetSourceIdentity"]"#;

async fn assume(site: &Site, signer: &Signer, role: &str, more: Parameters<'_>) -> Got {
    let mut all = vec![("RoleArn", role), ("RoleSessionName", "nightly")];
    all.extend(more);
    sts(site, signer, "AssumeRole", &all).await
}

#[tokio::test]
async fn another_account_assumes_a_role_with_its_external_id() {
    let site = Site::new(1, 0).with_bucket().await;
    let ben = user(&site, "bob", "ben").await;
    let condition = r#""StringEquals":{"sts:ExternalId":"x-1"}"#;
    let trust = trust("000000000003", ASSUME, condition);
    let arn = role(&site, "alice", "backup", &trust, r#""s3:ListBucket""#).await;
    let got = assume(&site, &ben, &arn, &[]).await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
    let got = assume(&site, &ben, &arn, &[("ExternalId", "x-1")]).await;
    let session = signer_of(&site, &got);
    let expected = "arn:aws:sts::000000000002:assumed-role/backup/nightly";
    assert_eq!(got.element("Arn"), expected);
    let who = sts(&site, &session, "GetCallerIdentity", &[]).await;
    assert_eq!(who.element("Arn"), expected);
    assert_eq!(who.element("UserId"), got.element("AssumedRoleId"));
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    assert_eq!(
        s3(&site, &session, Method::PUT, "/bucket/key").await.status,
        403
    );
    assert_eq!(s3(&site, &ben, Method::GET, "/bucket").await.status, 403);
}

#[tokio::test]
async fn a_role_can_name_a_user_who_has_no_permissions() {
    let site = Site::new(1, 0).with_bucket().await;
    let name = ("UserName", "ben");
    let ben = iam(&site, "bob", "CreateUser", &[name])
        .await
        .element("Arn");
    let key = iam(&site, "bob", "CreateAccessKey", &[name]).await;
    let key = signer_of(&site, &key);
    let named = role(
        &site,
        "alice",
        "named",
        &trust(&ben, ASSUME, ""),
        r#""s3:*""#,
    )
    .await;
    let session = signer_of(&site, &assume(&site, &key, &named, &[]).await);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    let account = trust("000000000003", ASSUME, "");
    let account = role(&site, "alice", "account", &account, r#""s3:*""#).await;
    assert_eq!(assume(&site, &key, &account, &[]).await.status, 403);
    // The cluster can ask for the consent of the account of the user.
    let setting = Header {
        name: "defaults.roles_need_consent".to_owned(),
        value: "true".to_owned(),
    };
    site.metadata
        .change_row(&SettingsKey, |row| row.extra.push(setting));
    let site = site.another_gateway();
    assert_eq!(assume(&site, &key, &named, &[]).await.status, 403);
    let consent = allow(r#""sts:AssumeRole""#);
    let policy = [
        name,
        ("PolicyName", "p"),
        ("PolicyDocument", consent.as_str()),
    ];
    iam(&site, "bob", "PutUserPolicy", &policy).await;
    site.clock.advance(Duration::from_secs(2));
    assert_eq!(assume(&site, &key, &named, &[]).await.status, 200);
}

#[tokio::test]
async fn a_session_ends_with_its_role() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let trust = trust("000000000002", ASSUME, "");
    let arn = role(&site, "alice", "backup", &trust, r#""s3:*""#).await;
    let session = signer_of(&site, &assume(&site, &anna, &arn, &[]).await);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    let name = ("RoleName", "backup");
    iam(
        &site,
        "alice",
        "DeleteRolePolicy",
        &[name, ("PolicyName", "p")],
    )
    .await;
    site.clock.advance(Duration::from_secs(2));
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        403
    );
    iam(&site, "alice", "DeleteRole", &[name]).await;
    // A new role with the same name is another one.
    role(&site, "alice", "backup", &trust, r#""s3:*""#).await;
    site.clock.advance(Duration::from_secs(2));
    let refused = code(&site, &session, Method::GET, "/bucket").await;
    assert_eq!(refused, (400, "InvalidToken".to_owned()));
}

#[tokio::test]
async fn a_session_of_a_role_ends_with_its_account() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let trust = trust("000000000002", ASSUME, "");
    let arn = role(&site, "alice", "backup", &trust, r#""s3:*""#).await;
    let session = signer_of(&site, &assume(&site, &anna, &arn, &[]).await);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    let removed = site.call_as("root", Method::DELETE, "/v1/users/alicekey", &[], "");
    assert_eq!(removed.await.status, 204);
    site.clock.advance(Duration::from_secs(2));
    let refused = code(&site, &session, Method::GET, "/bucket").await;
    assert_eq!(refused, (400, "InvalidToken".to_owned()));
}

/// An account gets a new number when its store joins a site that uses the old one.
#[tokio::test]
async fn a_session_follows_the_new_number_of_its_account_unless_its_policy_names_the_old_one() {
    const OLD: &str = "000000000002";
    const NEW: u64 = 123_456_789_012;
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let trust = trust(OLD, ASSUME, "");
    let arn = role(&site, "alice", "backup", &trust, r#""s3:*""#).await;
    let plain = signer_of(&site, &assume(&site, &anna, &arn, &[]).await);
    let condition = format!(r#""Condition":{{"StringEquals":{{"aws:PrincipalAccount":"{OLD}"}}}}"#);
    let policy = allow(&format!(r#""s3:*",{condition}"#));
    let limited = assume(&site, &anna, &arn, &[("Policy", &policy)]).await;
    let limited = signer_of(&site, &limited);
    assert_eq!(
        s3(&site, &limited, Method::GET, "/bucket").await.status,
        200
    );

    let identities = &site.gateway.inner.service.identities;
    identities
        .retire_numbers(vec![OLD.to_owned()])
        .await
        .unwrap();
    let alice = AccountKey("alice".to_owned());
    site.metadata.change_row(&alice, |row| row.number = NEW);
    let site = site.another_gateway();
    let who = sts(&site, &plain, "GetCallerIdentity", &[]).await;
    let expected = format!("arn:aws:sts::{NEW}:assumed-role/backup/nightly");
    assert_eq!(who.element("Arn"), expected);
    let refused = code(&site, &limited, Method::GET, "/bucket").await;
    assert_eq!(refused, (400, "InvalidToken".to_owned()));
}

#[tokio::test]
async fn a_session_loses_its_access_with_a_managed_policy_that_limits_it() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let trust = trust("000000000002", ASSUME, "");
    let arn = role(&site, "alice", "backup", &trust, r#""s3:*""#).await;
    let deny = allow(r#""s3:DeleteObject""#).replace("Allow", "Deny");
    let policy = [("PolicyName", "keep"), ("PolicyDocument", deny.as_str())];
    let policy = iam(&site, "alice", "CreatePolicy", &policy)
        .await
        .element("Arn");
    let everything = allow(r#""s3:*""#);
    let limits = [
        ("Policy", everything.as_str()),
        ("PolicyArns.member.1.arn", policy.as_str()),
    ];
    let session = signer_of(&site, &assume(&site, &anna, &arn, &limits).await);
    let put = s3(&site, &session, Method::PUT, "/bucket/key").await;
    assert_eq!(put.status, 200);
    let deleted = s3(&site, &session, Method::DELETE, "/bucket/key").await;
    assert_eq!(deleted.status, 403);
    iam(&site, "alice", "DeletePolicy", &[("PolicyArn", &policy)]).await;
    site.clock.advance(Duration::from_secs(2));
    let deleted = s3(&site, &session, Method::DELETE, "/bucket/key").await;
    assert_eq!(deleted.status, 403);
}

#[tokio::test]
async fn a_session_policy_can_only_limit() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let trust = trust("000000000002", ASSUME, "");
    let arn = role(
        &site,
        "alice",
        "reader",
        &trust,
        r#"["s3:GetObject","s3:ListBucket"]"#,
    )
    .await;
    s3(&site, &anna, Method::PUT, "/bucket/key").await;
    let everything = allow(r#""*""#);
    let got = assume(&site, &anna, &arn, &[("Policy", &everything)]).await;
    let session = signer_of(&site, &got);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket/key").await.status,
        200
    );
    assert_eq!(
        s3(&site, &session, Method::DELETE, "/bucket/key")
            .await
            .status,
        403
    );
    let got = ask(&site, "iam", &session, "CreateUser", &[("UserName", "eve")]).await;
    assert_eq!(got.status, 403);
    let list = allow(r#""s3:ListBucket""#);
    let got = assume(&site, &anna, &arn, &[("Policy", &list)]).await;
    let session = signer_of(&site, &got);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket/key").await.status,
        403
    );
    let managed = (
        "PolicyArns.member.1.arn",
        "arn:aws:iam::aws:policy/IAMFullAccess",
    );
    let session = signer_of(&site, &assume(&site, &anna, &arn, &[managed]).await);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        403
    );
    let unknown = (managed.0, "arn:aws:iam::aws:policy/Nothing");
    let got = assume(&site, &anna, &arn, &[unknown]).await;
    assert_eq!(got.refusal(), (400, "ValidationError".to_owned()));
}

#[tokio::test]
async fn tags_and_source_identity_need_permission_and_pass_on() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let tag = [
        ("Tags.member.1.Key", "team"),
        ("Tags.member.1.Value", "blue"),
        ("TransitiveTagKeys.member.1", "team"),
        ("SourceIdentity", "anna@example.com"),
    ];
    let plain = trust("000000000002", ASSUME, "");
    let plain = role(&site, "alice", "plain", &plain, r#""s3:*""#).await;
    assert_eq!(assume(&site, &anna, &plain, &tag).await.status, 403);
    let first = trust("000000000002", EVERYTHING, "");
    let first = role(&site, "alice", "first", &first, r#"["sts:*"]"#).await;
    let condition = r#""StringEquals":{"aws:PrincipalTag/team":"blue","aws:SourceIdentity":"anna@example.com"}"#;
    let second = trust("000000000002", EVERYTHING, condition);
    let second = role(&site, "alice", "second", &second, r#""s3:*""#).await;
    assert_eq!(assume(&site, &anna, &second, &[]).await.status, 403);
    let session = signer_of(&site, &assume(&site, &anna, &first, &tag).await);
    let got = assume(&site, &session, &second, &[]).await;
    assert_eq!(got.element("SourceIdentity"), "anna@example.com");
    for changed in [("SourceIdentity", "eve"), ("Tags.member.1.Key", "Team")] {
        let got = assume(&site, &session, &second, &[changed]).await;
        assert!(got.status.is_client_error(), "{changed:?}");
    }
    // A session that another role has started ends after an hour at the latest.
    let long = ("DurationSeconds", "3601");
    let got = assume(&site, &session, &second, &[long]).await;
    assert_eq!(got.refusal(), (400, "ValidationError".to_owned()));
}

#[tokio::test]
async fn a_refused_caller_learns_nothing_about_the_role() {
    let site = Site::new(1, 0);
    let ben = user(&site, "bob", "ben").await;
    let trust = trust("000000000002", ASSUME, "");
    let arn = role(&site, "alice", "backup", &trust, r#""s3:*""#).await;
    let missing = arn.replace("backup", "other");
    let nobody = arn.replace("000000000002", "000000009999");
    for arn in [&arn, &missing, &nobody] {
        let got = assume(&site, &ben, arn, &[]).await;
        assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()), "{arn}");
        assert!(!got.element("Message").contains("trust"), "{}", got.text());
    }
    let got = assume(&site, &site.signer("alice"), &arn, &[]).await;
    assert!(
        got.element("Message").contains("root accounts"),
        "{}",
        got.text()
    );
}

#[tokio::test]
async fn unbuilt_operations_of_sts_answer_with_their_name() {
    let site = Site::new(1, 0);
    let alice = site.signer("alice");
    let mfa = [("SerialNumber", "x"), ("TokenCode", "123456")];
    for (action, more, status, expected) in [
        (
            "DecodeAuthorizationMessage",
            &[][..],
            501,
            "DecodeAuthorizationMessage",
        ),
        ("GetSessionToken", &mfa[..], 501, "Multi-factor"),
        ("", &[][..], 400, "Action"),
        (
            "AssumeRole",
            &[("RoleArn", "arn:aws:iam::1:role/x")][..],
            400,
            "RoleSessionName",
        ),
        (
            "GetSessionToken",
            &[("DurationSeconds", "1")][..],
            400,
            "DurationSeconds",
        ),
    ] {
        let got = sts(&site, &alice, action, more).await;
        assert_eq!(got.status, status, "{}", got.text());
        assert!(got.element("Message").contains(expected), "{}", got.text());
    }
    let body = Bytes::from(form("GetCallerIdentity", &[]));
    let request = http::Request::post("/")
        .header("host", "s3.test")
        .header("content-type", "application/x-www-form-urlencoded")
        .body(Bytes::new());
    let got = site.send(request.unwrap(), body).await;
    assert_eq!(
        got.refusal(),
        (403, "MissingAuthenticationToken".to_owned())
    );
}
