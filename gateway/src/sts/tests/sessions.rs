//! Sessions of users.

use std::time::Duration;

use cairn_keys::{MasterKey, seal_session};
use cairn_world::real::OsEntropy;
use http::Method;

use super::*;
use crate::fakes::Log;

#[tokio::test]
async fn a_session_may_do_what_its_user_may() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let got = sts(
        &site,
        &anna,
        "GetSessionToken",
        &[("DurationSeconds", "900")],
    )
    .await;
    let session = signer_of(&site, &got);
    assert!(session.access_key.starts_with("ASIA") && session.access_key.len() == 20);
    assert_eq!(
        s3(&site, &session, Method::PUT, "/bucket/key").await.status,
        200
    );
    let got = sts(&site, &session, "GetCallerIdentity", &[]).await;
    assert!(got.element("Arn").ends_with(":user/anna"), "{}", got.text());
    // Another gateway needs no stored state.
    let other = site.another_gateway();
    assert_eq!(
        s3(&other, &session, Method::GET, "/bucket/key")
            .await
            .status,
        200
    );
    site.clock.advance(Duration::from_secs(900));
    let expired = code(&site, &session, Method::GET, "/bucket/key").await;
    assert_eq!(expired, (400, "ExpiredToken".to_owned()));
}

#[tokio::test]
async fn a_session_token_belongs_to_its_access_key() {
    let site = Site::new(1, 0).with_bucket().await;
    let alice = site.signer("alice");
    let one = signer_of(&site, &sts(&site, &alice, "GetSessionToken", &[]).await);
    let other = signer_of(&site, &sts(&site, &alice, "GetSessionToken", &[]).await);
    assert_eq!(s3(&site, &one, Method::GET, "/bucket").await.status, 200);
    for (signer, expected) in [
        (
            Signer {
                session_token: other.session_token.clone(),
                ..one.clone()
            },
            (400, "InvalidToken"),
        ),
        (
            Signer {
                session_token: one.session_token.clone(),
                ..alice.clone()
            },
            (400, "InvalidToken"),
        ),
        (
            Signer {
                session_token: String::new(),
                ..one.clone()
            },
            (403, "InvalidAccessKeyId"),
        ),
        (
            Signer {
                secret_key: other.secret_key.clone(),
                ..one.clone()
            },
            (403, "SignatureDoesNotMatch"),
        ),
    ] {
        let (status, refused) = code(&site, &signer, Method::GET, "/bucket").await;
        assert_eq!((status, refused.as_str()), expected);
    }
}

#[tokio::test]
async fn a_self_made_session_token_is_refused() {
    let site = Site::new(1, 0).with_bucket().await;
    let alice = site.signer("alice");
    let own = MasterKey::generate(&OsEntropy);
    let token = seal_session(&own, "ASIAFAKE", b"\x0a\x06secret", &OsEntropy).unwrap();
    for token in [token, "e30.e30.".to_owned(), "x".repeat(4_096)] {
        let forged = Signer {
            access_key: "ASIAFAKE".to_owned(),
            secret_key: "secret".to_owned(),
            session_token: token,
            ..alice.clone()
        };
        let refused = code(&site, &forged, Method::GET, "/bucket").await;
        assert_eq!(refused, (400, "InvalidToken".to_owned()));
    }
}

#[tokio::test]
async fn a_session_ends_with_the_access_key_of_its_user() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let session = signer_of(&site, &sts(&site, &anna, "GetSessionToken", &[]).await);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    let key = [
        ("UserName", "anna"),
        ("AccessKeyId", anna.access_key.as_str()),
    ];
    let inactive = [key[0], key[1], ("Status", "Inactive")];
    iam(&site, "alice", "UpdateAccessKey", &inactive).await;
    site.clock.advance(Duration::from_secs(2));
    let refused = code(&site, &session, Method::GET, "/bucket").await;
    assert_eq!(refused, (400, "InvalidToken".to_owned()));
    iam(
        &site,
        "alice",
        "UpdateAccessKey",
        &[key[0], key[1], ("Status", "Active")],
    )
    .await;
    site.clock.advance(Duration::from_secs(2));
    let refused = code(&site, &session, Method::GET, "/bucket").await;
    assert_eq!(refused, (400, "InvalidToken".to_owned()));
    let session = signer_of(&site, &sts(&site, &anna, "GetSessionToken", &[]).await);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    iam(&site, "alice", "DeleteAccessKey", &key).await;
    site.clock.advance(Duration::from_secs(2));
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        400
    );
}

#[tokio::test]
async fn a_session_ends_when_the_secret_key_is_replaced() {
    let site = Site::new(1, 0).with_bucket().await;
    let alice = site.signer("alice");
    let session = signer_of(&site, &sts(&site, &alice, "GetSessionToken", &[]).await);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    let new = r#"{"id":"alice","access_key":"alicekey","secret_key":"another-secret"}"#;
    let replaced = site.call_as("root", Method::POST, "/v1/users", &[], new);
    assert_eq!(replaced.await.status, 200);
    site.clock.advance(Duration::from_secs(2));
    let refused = code(&site, &session, Method::GET, "/bucket").await;
    assert_eq!(refused, (400, "InvalidToken".to_owned()));
}

#[tokio::test]
async fn a_session_of_a_user_cannot_administer() {
    let site = Site::new(1, 0);
    let alice = site.signer("alice");
    let session = signer_of(&site, &sts(&site, &alice, "GetSessionToken", &[]).await);
    for (api, action) in [
        ("iam", "ListUsers"),
        ("sts", "GetSessionToken"),
        ("sts", "GetFederationToken"),
    ] {
        let got = ask(&site, api, &session, action, &[("Name", "ben")]).await;
        assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()), "{action}");
    }
}

/// A bearer token could outlive the credentials.
#[tokio::test]
async fn temporary_credentials_get_no_bearer_token() {
    let site = Site::new(1, 0);
    let alice = site.signer("alice");
    assert_eq!(
        s3(&site, &alice, Method::POST, "/cas/token").await.status,
        200
    );
    let session = signer_of(&site, &sts(&site, &alice, "GetSessionToken", &[]).await);
    let got = s3(&site, &session, Method::GET, "/cas/nothing").await;
    assert_eq!(
        got.status,
        404,
        "other requests are possible: {}",
        got.text()
    );
    let got = s3(&site, &session, Method::POST, "/cas/token").await;
    assert_eq!(got.status, 403, "{}", got.text());
    assert!(
        got.text().contains("temporary credentials"),
        "{}",
        got.text()
    );
}

#[tokio::test]
async fn a_federated_user_may_do_what_both_policies_allow() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let read = allow(r#"["s3:GetObject","s3:ListBucket"]"#);
    s3(&site, &anna, Method::PUT, "/bucket/key").await;
    for signer in [&anna, &site.signer("alice")] {
        let limited = [("Name", "ben"), ("Policy", read.as_str())];
        let got = sts(&site, signer, "GetFederationToken", &limited).await;
        assert_eq!(got.element("FederatedUserId"), "000000000002:ben");
        let ben = signer_of(&site, &got);
        assert_eq!(
            s3(&site, &ben, Method::GET, "/bucket/key").await.status,
            200
        );
        assert_eq!(
            s3(&site, &ben, Method::DELETE, "/bucket/key").await.status,
            403
        );
        let got = sts(&site, &ben, "GetCallerIdentity", &[]).await;
        assert_eq!(
            got.element("Arn"),
            "arn:aws:sts::000000000002:federated-user/ben"
        );
        // Without a session policy, nothing is allowed.
        let got = sts(&site, signer, "GetFederationToken", &[("Name", "ben")]).await;
        let ben = signer_of(&site, &got);
        assert_eq!(
            s3(&site, &ben, Method::GET, "/bucket/key").await.status,
            403
        );
    }
}

#[tokio::test]
async fn conditions_test_the_tags_of_a_federated_user() {
    let site = Site::new(1, 0);
    let anna = user(&site, "alice", "anna").await;
    let deny = r#"{"Statement":{"Effect":"Deny","Action":"sts:TagSession","Resource":"*",
        "Condition":{"StringEquals":{"aws:RequestTag/team":"finance"}}}}"#;
    let policy = [
        ("UserName", "anna"),
        ("PolicyName", "deny"),
        ("PolicyDocument", deny),
    ];
    iam(&site, "alice", "PutUserPolicy", &policy).await;
    for (team, status) in [("finance", 403), ("blue", 200)] {
        let asked = [
            ("Name", "ben"),
            ("Tags.member.1.Key", "team"),
            ("Tags.member.1.Value", team),
        ];
        let got = sts(&site, &anna, "GetFederationToken", &asked).await;
        assert_eq!(got.status, status, "{team}: {}", got.text());
    }
}

#[tokio::test]
async fn no_part_of_the_credentials_is_in_the_log() {
    let log = Log::down_to(tracing::Level::TRACE);
    let _guard = tracing::subscriber::set_default(log.clone());
    let site = Site::new(1, 0).with_bucket().await;
    let alice = site.signer("alice");
    let session = signer_of(&site, &sts(&site, &alice, "GetSessionToken", &[]).await);
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        200
    );
    let wrong = Signer {
        secret_key: "another secret".to_owned(),
        ..session.clone()
    };
    assert_eq!(s3(&site, &wrong, Method::GET, "/bucket").await.status, 403);
    let service = &site.gateway.inner.service;
    let user = service
        .identities
        .session_user(&session.access_key, &session.session_token);
    let debug = format!("{:?} {service:?}", user.await.unwrap());
    let shown = log.lines().join("\n") + &debug;
    assert!(!shown.contains(&session.secret_key) && !shown.contains(&session.session_token));
}

#[tokio::test]
async fn temporary_credentials_are_without_multi_factor_authentication() {
    let site = Site::new(1, 0).with_bucket().await;
    let anna = user(&site, "alice", "anna").await;
    let deny = r#"{"Statement":{"Effect":"Deny","Action":"s3:ListBucket","Resource":"*",
        "Condition":{"Bool":{"aws:MultiFactorAuthPresent":"false"}}}}"#;
    let policy = [
        ("UserName", "anna"),
        ("PolicyName", "mfa"),
        ("PolicyDocument", deny),
    ];
    iam(&site, "alice", "PutUserPolicy", &policy).await;
    let session = signer_of(&site, &sts(&site, &anna, "GetSessionToken", &[]).await);
    site.clock.advance(Duration::from_secs(2));
    assert_eq!(
        s3(&site, &session, Method::GET, "/bucket").await.status,
        403
    );
    // The access keys of a user have no such key, so the statement does not apply to them.
    assert_eq!(s3(&site, &anna, Method::GET, "/bucket").await.status, 200);
}
