//! Access keys that expire, and the credentials that come from them.

use std::time::Duration;

use cairn_s3::Timestamp;
use serde_json::Value;

use super::*;

const LIFETIME: Duration = Duration::from_secs(120);

fn after(site: &Site, duration: Duration) -> String {
    let millis = site.signer("alice").now_ms + u64::try_from(duration.as_millis()).unwrap();
    Timestamp::from_millis(millis).whole_second().to_iso8601()
}

/// Creates the administrator anna with a key that expires, and returns that key and its expiry.
async fn expiring(site: &Site) -> (Signer, String) {
    let anna = user(site, "alice", "anna").await;
    let admin = ("PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess");
    iam(
        site,
        "alice",
        "AttachUserPolicy",
        &[("UserName", "anna"), admin],
    )
    .await;
    let end = after(site, LIFETIME);
    let key = [
        ("UserName", "anna"),
        ("AccessKeyId", anna.access_key.as_str()),
        ("Expiration", end.as_str()),
    ];
    iam(site, "alice", "UpdateAccessKey", &key).await;
    (anna, end)
}

async fn lists(site: &Site, signer: &Signer) -> bool {
    s3(site, signer, Method::GET, "/bucket").await.status == 200
}

#[tokio::test]
async fn all_credentials_from_a_key_end_when_it_expires() {
    let site = Site::new(1, 0).with_bucket().await;
    let (anna, end) = expiring(&site).await;
    let trust =
        r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}"#;
    let role = [("RoleName", "all"), ("AssumeRolePolicyDocument", trust)];
    let arn = iam(&site, "alice", "CreateRole", &role)
        .await
        .element("Arn");
    let admin = ("PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess");
    iam(&site, "alice", "AttachRolePolicy", &[role[0], admin]).await;
    let role = [("RoleArn", arn.as_str()), ("RoleSessionName", "test")];
    let all = allow(r#""s3:*""#);
    let federated = [("Name", "other"), ("Policy", all.as_str())];
    let mut signers = vec![anna.clone()];
    for (api, action, more) in [
        ("iam", "CreateAccessKey", &[][..]),
        ("sts", "GetSessionToken", &[][..]),
        ("sts", "GetFederationToken", &federated[..]),
        ("sts", "AssumeRole", &[][..]),
        ("sts", "AssumeRole", &role[..]),
    ] {
        let got = ask(&site, api, &anna, action, more).await;
        signers.push(signer_of(&site, &got));
        assert_eq!(got.element("Expiration"), end, "{action}");
    }
    let of_role = signers.last().unwrap().clone();
    let chained = sts(&site, &of_role, "AssumeRole", &role).await;
    assert_eq!(chained.element("Expiration"), end);
    signers.push(signer_of(&site, &chained));
    let token = s3(&site, &anna, Method::POST, "/cas/token").await;
    let token: Value = serde_json::from_str(&token.text()).unwrap();
    assert_eq!(token["expires"], end);

    // Sessions create no keys, whatever their role allows.
    iam(&site, "alice", "CreateUser", &[("UserName", "bert")]).await;
    let refused = ask(
        &site,
        "iam",
        &of_role,
        "CreateAccessKey",
        &[("UserName", "bert")],
    )
    .await;
    assert_eq!(refused.status, 403, "{}", refused.text());

    for signer in &signers {
        assert!(lists(&site, signer).await, "{signer:?}");
    }
    site.clock.advance(LIFETIME);
    for signer in &signers {
        assert!(!lists(&site, signer).await, "{signer:?}");
    }
}

#[tokio::test]
async fn only_a_key_that_lasts_longer_extends_a_key() {
    let site = Site::new(1, 0).with_bucket().await;
    let (anna, end) = expiring(&site).await;
    let key = [
        ("UserName", "anna"),
        ("AccessKeyId", anna.access_key.as_str()),
    ];
    let later = after(&site, 2 * LIFETIME);
    for when in ["never", later.as_str()] {
        for action in ["UpdateAccessKey", "CreateAccessKey"] {
            let named = if action == "UpdateAccessKey" {
                &key[..]
            } else {
                &key[..1]
            };
            let more = [named, &[("Expiration", when)][..]].concat();
            let got = ask(&site, "iam", &anna, action, &more).await;
            assert_eq!(got.status, 403, "{action} {when}: {}", got.text());
        }
    }
    let hidden = format!("expiry:{}", anna.access_key);
    let policy = [key[0], ("PolicyName", hidden.as_str())];
    let deleted = ask(&site, "iam", &anna, "DeleteUserPolicy", &policy).await;
    assert_eq!(deleted.status, 404);
    let listed = iam(&site, "alice", "ListAccessKeys", &key[..1]).await;
    assert_eq!(listed.element("Expiration"), end);

    let other = signer_of(
        &site,
        &iam(&site, "alice", "CreateAccessKey", &key[..1]).await,
    );
    site.clock.advance(LIFETIME);
    assert!(!lists(&site, &anna).await && lists(&site, &other).await);
    iam(
        &site,
        "alice",
        "UpdateAccessKey",
        &[key[0], key[1], ("Expiration", "never")],
    )
    .await;
    assert!(lists(&site, &anna).await);
}

#[tokio::test]
async fn the_key_of_an_account_expires_but_not_that_of_the_cluster() {
    let site = Site::new(1, 0).with_bucket().await;
    let end = after(&site, LIFETIME);
    for (account, key, status) in [
        ("root", "rootkey", 400),
        ("alice", "bobkey", 404),
        ("alice", "alicekey", 200),
    ] {
        let more = [("AccessKeyId", key), ("Expiration", end.as_str())];
        let got = ask(
            &site,
            "iam",
            &site.signer(account),
            "UpdateAccessKey",
            &more,
        )
        .await;
        assert_eq!(got.status, status, "{key}: {}", got.text());
    }
    let alice = site.signer("alice");
    let caller = s3(&site, &alice, Method::GET, "/v1/caller").await;
    assert!(caller.text().contains(&end), "{}", caller.text());
    assert!(lists(&site, &alice).await);
    site.clock.advance(LIFETIME);
    assert!(!lists(&site, &alice).await);
    let never = r#"{"AccessKeyId":"alicekey","Expiration":"never"}"#;
    let target = "/v1/accounts/alice/UpdateAccessKey";
    let got = site.call_as("root", Method::POST, target, &[], never).await;
    assert_eq!(got.status, 200, "{}", got.text());
    assert!(lists(&site, &alice).await);
}
