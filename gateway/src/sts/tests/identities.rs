//! Tokens of an identity provider, which runs on loopback.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Method;
use serde_json::{Value, json};

use super::*;
use crate::fakes::Provider;

/// Sends an unsigned request.
pub(super) async fn exchange(site: &Site, role: &str, token: &str) -> Got {
    let parameters = [
        ("RoleArn", role),
        ("RoleSessionName", "web"),
        ("WebIdentityToken", token),
    ];
    let body = Bytes::from(form("AssumeRoleWithWebIdentity", &parameters));
    let request = http::Request::post("/")
        .header("host", "s3.test")
        .header(
            "content-type",
            "application/x-www-form-urlencoded; charset=utf-8",
        )
        .body(Bytes::new());
    site.send(request.unwrap(), body).await
}

#[tokio::test]
async fn a_token_of_a_provider_is_exchanged_for_credentials() {
    let site = Site::new(1, 0).with_bucket().await;
    let provider = Provider::start().await;
    let address = provider.url.trim_start_matches("http://");
    let action = "CreateOpenIDConnectProvider";
    let url = [("Url", provider.url.as_str())];
    let got = ask(&site, "iam", &site.signer("alice"), action, &url).await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
    let created = json!({"Url": provider.url, "ClientIDList": ["app"]}).to_string();
    let path = "/v1/accounts/alice/CreateOpenIDConnectProvider";
    let got = site.call_as("root", Method::POST, path, &[], created).await;
    assert_eq!(got.status, 200, "{}", got.text());
    let created: Value = serde_json::from_str(&got.text()).unwrap();
    let federated = created["OpenIDConnectProviderArn"].as_str().unwrap();
    let trust = json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow",
        "Principal": {"Federated": federated},
        "Action": ["sts:AssumeRoleWithWebIdentity", "sts:TagSession"],
        "Condition": {"StringEquals": {format!("{address}:sub"): "anna"}},
    }]});
    let trust = trust.to_string();
    let role = [
        ("RoleName", "web"),
        ("AssumeRolePolicyDocument", trust.as_str()),
    ];
    let arn = iam(&site, "alice", "CreateRole", &role)
        .await
        .element("Arn");
    let own = r#"{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*",
        "Condition":{"StringEquals":{"aws:PrincipalTag/team":"blue"}}}}"#;
    let policy = [role[0], ("PolicyName", "p"), ("PolicyDocument", own)];
    iam(&site, "alice", "PutRolePolicy", &policy).await;

    let end = site.signer("alice").now_ms / 1_000 + 300;
    let mut claims = json!({"iss": provider.url, "sub": "anna", "aud": "app", "exp": end});
    claims["https://aws.amazon.com/tags"] = json!({"principal_tags": {"team": ["blue"]}});
    let got = exchange(&site, &arn, &provider.token(&claims)).await;
    let session = signer_of(&site, &got);
    assert_eq!(got.element("SubjectFromWebIdentityToken"), "anna");
    assert_eq!(got.element("Audience"), "app");
    assert_eq!(
        s3(&site, &session, Method::PUT, "/bucket/key").await.status,
        200
    );

    for (claim, value, expected) in [
        ("sub", json!("eve"), "AccessDenied"),
        ("aud", json!("other"), "InvalidIdentityToken"),
        (
            "iss",
            json!("https://id.example.com"),
            "InvalidIdentityToken",
        ),
        ("exp", json!(end - 300), "ExpiredTokenException"),
        ("exp", Value::Null, "InvalidIdentityToken"),
    ] {
        let mut changed = claims.clone();
        changed[claim] = value;
        let got = exchange(&site, &arn, &provider.token(&changed)).await;
        assert_eq!(got.element("Code"), expected, "{claim}: {}", got.text());
    }
    // Another claim whose name differs in letter case only does not count.
    let mut added = claims.clone();
    (added["sub"], added["SUB"]) = (json!("eve"), json!("anna"));
    let got = exchange(&site, &arn, &provider.token(&added)).await;
    assert_eq!(got.element("Code"), "AccessDenied", "{}", got.text());
}

#[tokio::test]
async fn an_issuer_can_end_in_a_slash_in_providers_policies_and_tokens() {
    let site = Site::new(1, 0);
    let provider = Provider::start().await;
    let issuer = format!("{}/", provider.url);
    let address = issuer.trim_start_matches("http://");
    let created = json!({"Url": issuer, "ClientIDList": ["app"]}).to_string();
    let path = "/v1/accounts/alice/CreateOpenIDConnectProvider";
    let got = site.call_as("root", Method::POST, path, &[], created).await;
    let created: Value = serde_json::from_str(&got.text()).unwrap();
    let federated = format!("{}/", created["OpenIDConnectProviderArn"].as_str().unwrap());
    let named = [("OpenIDConnectProviderArn", federated.as_str())];
    let got = iam(&site, "alice", "GetOpenIDConnectProvider", &named).await;
    assert_eq!(got.status, 200, "{}", got.text());
    let statement = |effect: &str, subjects: &[&str]| {
        json!({
            "Effect": effect, "Principal": {"Federated": federated}, "Action": "sts:AssumeRoleWithWebIdentity",
            "Condition": {"StringEquals": {format!("{address}:sub"): subjects}},
        })
    };
    let statements = [
        statement("Allow", &["anna", "bob"]),
        statement("Deny", &["bob"]),
    ];
    let trust = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    let role = [
        ("RoleName", "web"),
        ("AssumeRolePolicyDocument", trust.as_str()),
    ];
    let arn = iam(&site, "alice", "CreateRole", &role)
        .await
        .element("Arn");
    let end = site.signer("alice").now_ms / 1_000 + 300;
    for (subject, status) in [("anna", 200), ("bob", 403), ("eve", 403)] {
        let claims = json!({"iss": issuer, "sub": subject, "aud": "app", "exp": end});
        let got = exchange(&site, &arn, &provider.token(&claims)).await;
        assert_eq!(got.status, status, "{subject}: {}", got.text());
    }
}

#[tokio::test]
async fn unsigned_requests_do_not_read_all_accounts_each_time() {
    let site = Site::new(1, 0);
    let encode = |part: Value| URL_SAFE_NO_PAD.encode(part.to_string());
    let header = encode(json!({"alg": "RS256"}));
    let token = format!(
        "{header}.{}.",
        encode(json!({"iss": "https://id.example.com"}))
    );
    let role = "arn:aws:iam::000000009999:role/any";
    let got = exchange(&site, role, &token).await;
    assert_eq!(got.element("Code"), "AccessDenied", "{}", got.text());
    let answered = site.metadata.answered();
    for _ in 0..5 {
        exchange(&site, role, &token).await;
    }
    assert_eq!(site.metadata.answered(), answered);
}
