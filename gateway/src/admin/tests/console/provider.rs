//! Signing in with an identity provider.

use std::sync::atomic::Ordering;

use cairn_admin::ProviderSettings;
use cairn_s3::Query;
use zeroize::Zeroizing;

use super::*;
use crate::fakes::Provider;
use crate::tls::Tls;

/// Lets anna of the provider assume a role in the account of alice, and returns the ARN of the role.
async fn role(site: &Site, provider: &Provider, thumbprints: &[String]) -> String {
    let call = async |operation: &str, document: Value| {
        let path = format!("/v1/accounts/alice/{operation}");
        let document = document.to_string();
        let got = site.call_as("root", Method::POST, &path, &[], document);
        value(&got.await)
    };
    let created =
        json!({"Url": provider.url, "ClientIDList": ["console"], "ThumbprintList": thumbprints});
    let created = call("CreateOpenIDConnectProvider", created).await;
    let (_, address) = provider.url.split_once("://").unwrap();
    let trust = json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow",
        "Principal": {"Federated": created["OpenIDConnectProviderArn"]},
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": {"StringEquals": {format!("{address}:sub"): "anna"}},
    }]});
    let role = json!({
        "RoleName": "web", "AssumeRolePolicyDocument": trust.to_string(), "MaxSessionDuration": 7_200,
    });
    let role = call("CreateRole", role).await;
    let all = r#"{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*"}}"#;
    let policy = json!({"RoleName": "web", "PolicyName": "p", "PolicyDocument": all});
    call("PutRolePolicy", policy).await;
    role["Role"]["Arn"].as_str().unwrap().to_owned()
}

async fn open() -> (Browser, Provider) {
    open_with(Provider::start().await, &[]).await
}

async fn open_with(provider: Provider, thumbprints: &[String]) -> (Browser, Provider) {
    let site = Site::new(1, 0).with_bucket().await;
    let settings = settings(&site, &provider, thumbprints).await;
    (Browser::new(site, settings), provider)
}

async fn settings(site: &Site, provider: &Provider, thumbprints: &[String]) -> ConsoleSettings {
    ConsoleSettings {
        provider: Some(ProviderSettings {
            issuer: provider.url.clone(),
            client: "console".to_owned(),
            secret: Some(Zeroizing::new("s/cret".to_owned())),
            role: Some(role(site, provider, thumbprints).await),
            scopes: "openid offline_access".to_owned(),
            prompt: Some("consent".to_owned()),
        }),
        ..ConsoleSettings::default()
    }
}

/// Goes to the provider, and returns the parameters that it gets.
async fn begin(browser: &mut Browser, provider: &Provider) -> Query {
    let got = browser.visit("/provider/begin").await;
    assert_eq!(got.status, 303);
    let location = got.header("location");
    let query = location.strip_prefix(&format!("{}/authorize?", provider.url));
    let query = Query::parse(query.expect(location)).unwrap();
    let back = "http://127.0.0.1:9001/provider/end";
    assert_eq!(query.get("redirect_uri"), Some(back));
    query
}

/// Gives the provider the token that it exchanges for the next code.
fn prepare(browser: &Browser, provider: &Provider, subject: &str, nonce: &str) {
    let end = browser.site.signer("alice").now_ms / 1_000 + 300;
    let claims = json!({
        "iss": provider.url, "sub": subject, "aud": "console", "exp": end, "nonce": nonce,
        "email": "anna@example.test",
    });
    *provider.token.lock().unwrap() = provider.token(&claims);
}

/// Signs anna in.
async fn sign_in(browser: &mut Browser, provider: &Provider) {
    let asked = begin(browser, provider).await;
    assert_eq!(asked.get("scope"), Some("openid offline_access"));
    assert_eq!(asked.get("prompt"), Some("consent"));
    prepare(browser, provider, "anna", asked.get("nonce").unwrap());
    let state = asked.get("state").unwrap();
    let got = browser
        .visit(&format!("/provider/end?code=42&state={state}"))
        .await;
    assert_eq!(got.status, 200, "{:?}", got.headers);
}

#[tokio::test]
async fn a_provider_is_trusted_by_its_registered_thumbprint_only() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = made.signing_key.serialize_pem();
    let start = || Provider::with_tls(Tls::new(made.cert.pem().as_bytes(), key.as_bytes()).ok());
    let thumbprint = hex::encode(<sha1::Sha1 as sha1::Digest>::digest(made.cert.der()));
    let (mut browser, provider) = open_with(start().await, &[thumbprint]).await;
    sign_in(&mut browser, &provider).await;
    let (mut browser, _) = open_with(start().await, &["0".repeat(40)]).await;
    let got = browser.visit("/provider/begin").await;
    assert!(got.header("location").contains("UnknownIssuer"));
    assert!(got.header("location").contains("thumbprint"));
}

#[tokio::test]
async fn a_user_signs_in_with_a_provider() {
    let (mut browser, provider) = open().await;
    sign_in(&mut browser, &provider).await;
    let session = value(&browser.send(Method::GET, "/session", "").await);
    let arn = "arn:aws:sts::000000000002:assumed-role/web/anna@example.test";
    assert_eq!(session["caller"]["arn"], arn);
    let listed = browser.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(listed.status, 200, "{}", listed.text());
    let form = provider.asked.lock().unwrap().clone();
    // Basic, with the base64 of console:s%2Fcret
    assert!(form.contains("Basic Y29uc29sZTpzJTJGY3JldA=="), "{form}");
    assert!(!form.contains("client_id"), "{form}");
    assert!(
        form.contains("code=42&") && form.contains("code_verifier="),
        "{form}"
    );
}

#[tokio::test]
async fn a_user_comes_back_to_the_path_of_the_console() {
    let (site, provider) = (Site::new(1, 0), Provider::start().await);
    let settings = ConsoleSettings {
        url: below_a_path(),
        ..settings(&site, &provider, &[]).await
    };
    let mut browser = Browser::new(site, settings);
    let failed = browser.visit("/cairn/provider/end").await;
    assert!(failed.header("location").starts_with("/cairn/#problem="));
    let begun = browser.visit("/cairn/provider/begin").await;
    let asked = Query::parse(begun.header("location").split_once('?').unwrap().1).unwrap();
    let back = "http://127.0.0.1:9001/cairn/provider/end";
    assert_eq!(asked.get("redirect_uri"), Some(back));
    prepare(&browser, &provider, "anna", asked.get("nonce").unwrap());
    let state = asked.get("state").unwrap();
    let got = browser
        .visit(&format!("/cairn/provider/end?code=42&state={state}"))
        .await;
    assert!(got.text().contains("url=/cairn/\""), "{:?}", got.headers);
}

#[tokio::test]
async fn a_session_lasts_for_as_long_as_the_provider_confirms_the_user() {
    let (mut browser, provider) = open().await;
    sign_in(&mut browser, &provider).await;
    let half_an_hour = Duration::from_secs(1_800);
    for number in 1..=4 {
        browser.site.clock.advance(half_an_hour);
        prepare(&browser, &provider, "anna", "");
        let session = value(&browser.send(Method::GET, "/session", "").await);
        assert_ne!(session["caller"], Value::Null, "renewal {number}");
        let form = provider.asked.lock().unwrap().clone();
        let sent = format!("grant_type=refresh_token&refresh_token=refresh-{number}");
        assert!(form.ends_with(&sent), "{form}");
        let listed = browser.send(Method::GET, "/s3/bucket", "").await;
        assert_eq!(listed.status, 200, "{}", listed.text());
    }
    let kept = browser.cookie.clone();
    browser.site.clock.advance(half_an_hour);
    prepare(&browser, &provider, "eve", "");
    let session = value(&browser.send(Method::GET, "/session", "").await);
    assert_ne!(session["caller"], Value::Null, "the hour is not over");
    assert_eq!(browser.cookie, kept, "another tab may have a newer cookie");
    browser.site.clock.advance(half_an_hour);
    let session = value(&browser.send(Method::GET, "/session", "").await);
    assert_eq!(session["caller"], Value::Null);
}

#[tokio::test]
async fn a_refresh_needs_no_id_token_while_the_role_trusts_the_user() {
    let (mut browser, provider) = open().await;
    sign_in(&mut browser, &provider).await;
    provider.token.lock().unwrap().clear();
    let is_open_later = async |browser: &mut Browser| {
        browser.site.clock.advance(Duration::from_secs(40 * 60));
        value(&browser.send(Method::GET, "/session", "").await)["caller"] != Value::Null
    };
    for number in 1..=4 {
        assert!(is_open_later(&mut browser).await, "renewal {number}");
    }
    let trust = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"000000000002"},"Action":"sts:AssumeRole"}}"#;
    let change = json!({"RoleName": "web", "PolicyDocument": trust}).to_string();
    let path = "/v1/accounts/alice/UpdateAssumeRolePolicy";
    let got = browser
        .site
        .call_as("root", Method::POST, path, &[], change)
        .await;
    assert!(got.status.is_success(), "{}", got.text());
    assert!(is_open_later(&mut browser).await, "the hour is not over");
    assert!(!is_open_later(&mut browser).await);
}

#[tokio::test]
async fn a_session_without_a_refresh_token_lasts_for_as_long_as_the_role_allows() {
    let (mut browser, provider) = open().await;
    provider.refreshes.store(false, Ordering::Relaxed);
    sign_in(&mut browser, &provider).await;
    for is_open in [true, true, false] {
        browser.site.clock.advance(Duration::from_secs(50 * 60));
        let session = value(&browser.send(Method::GET, "/session", "").await);
        assert_eq!(session["caller"] != Value::Null, is_open);
    }
}

#[tokio::test]
async fn a_person_comes_back_to_the_callback_of_minio() {
    let (site, provider) = (Site::new(1, 0), Provider::start().await);
    let mapping =
        json!({"issuer": provider.url, "claim": "groups", "prefix": "", "client_ids": ["console"]});
    let mapped = site.call_as(
        "root",
        Method::PUT,
        "/v1/claim-mappings",
        &[],
        mapping.to_string(),
    );
    value(&mapped.await);
    let settings = ConsoleSettings {
        provider: Some(ProviderSettings {
            issuer: provider.url.clone(),
            client: "console".to_owned(),
            secret: None,
            role: None,
            scopes: "openid".to_owned(),
            prompt: None,
        }),
        ..ConsoleSettings::default()
    };
    let mut browser = Browser::new(site, settings);
    let prepare = |browser: &Browser, nonce: &str, group: &str| {
        let end = browser.site.signer("root").now_ms / 1_000 + 300;
        let claims = json!({
            "iss": provider.url, "sub": "1", "aud": "console", "exp": end, "nonce": nonce, "email": "a@example.test", "groups": group,
        });
        *provider.token.lock().unwrap() = provider.token(&claims);
    };
    for (group, status) in [("staff", 303), ("readonly", 200)] {
        let got = browser.visit("/provider/begin").await;
        let asked = Query::parse(got.header("location").split_once('?').unwrap().1).unwrap();
        assert_eq!(
            asked.get("redirect_uri"),
            Some("http://127.0.0.1:9001/oauth_callback")
        );
        prepare(&browser, asked.get("nonce").unwrap(), group);
        let back = format!(
            "/oauth_callback?code=42&state={}",
            asked.get("state").unwrap()
        );
        assert_eq!(browser.visit(&back).await.status, status, "{group}");
    }
    value(&browser.send(Method::POST, "/v1/personal-keys", "{}").await);
    browser.site.clock.advance(Duration::from_secs(1_800));
    prepare(&browser, "", "writeonly");
    let session = value(&browser.send(Method::GET, "/session", "").await);
    assert_eq!(session["caller"]["person"]["name"], "a@example.test");
    let listed = value(&browser.send(Method::GET, "/v1/personal-keys", "").await);
    assert_eq!(
        listed["keys"][0]["policies"],
        json!(["writeonly"]),
        "a renewal counts as a sign-in"
    );
}

#[tokio::test]
async fn the_way_out_leads_to_the_provider() {
    let (mut browser, provider) = open().await;
    let got = browser.visit("/provider/leave").await;
    let expected = format!("{}/leave?client_id=console", provider.url);
    assert_eq!(
        (got.status.as_u16(), got.header("location")),
        (303, expected.as_str())
    );
}

#[tokio::test]
async fn a_foreign_answer_of_a_provider_is_refused() {
    let (mut browser, provider) = open().await;
    for (subject, changed, reason) in [
        ("anna", "state", "another%20browser"),
        ("anna", "nonce", "another%20sign-in"),
        ("eve", "", "you%20have%20no%20access"),
    ] {
        let asked = begin(&mut browser, &provider).await;
        let known = |name: &str| {
            if name == changed {
                "other".to_owned()
            } else {
                asked.get(name).unwrap().to_owned()
            }
        };
        prepare(&browser, &provider, subject, &known("nonce"));
        let target = format!("/provider/end?code=42&state={}", known("state"));
        let got = browser.visit(&target).await;
        let location = got.header("location");
        assert!(location.starts_with("/#problem="), "{location}");
        assert!(location.contains(reason), "{location}");
        assert_eq!(browser.cookie, "", "nobody is signed in");
    }
}

#[tokio::test]
async fn the_audit_log_names_the_subject_of_each_sign_in() {
    let (mut browser, provider) = open().await;
    let file = crate::audit::tests::Lines::default();
    browser.site.gateway.audit_to(file.clone());
    let asked = begin(&mut browser, &provider).await;
    prepare(&browser, &provider, "eve", asked.get("nonce").unwrap());
    let end = format!(
        "/provider/end?code=secret-code&state={}",
        asked.get("state").unwrap()
    );
    assert_eq!(browser.visit(&end).await.status, 303);
    assert_eq!(browser.visit(&end).await.status, 303);
    sign_in(&mut browser, &provider).await;
    let token = provider.token.lock().unwrap().clone();
    let secrets = [token.as_str(), "secret-code", "refresh-", "s/cret"];
    let fields = ["event", "provider", "subject", "person", "error"];
    let (url, address) = (&provider.url, &provider.url["http://".len()..]);
    let anna = format!("arn:aws:sts::000000000002:federated-user/oidc/{address}/anna");
    let expected = json!([
        ["refusal", url, "eve", null, "AccessDenied"],
        ["refusal", null, null, null, "SignInFailed"],
        ["change", url, "anna", anna, null],
    ]);
    assert_eq!(
        audit::sign_ins(&browser, &file, &fields, &secrets).await,
        expected
    );
}
