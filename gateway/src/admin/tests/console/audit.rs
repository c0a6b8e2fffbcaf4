//! Sign-ins in the audit log.

use super::*;
use crate::audit::tests::{Lines, parse, written};

/// Returns these fields of each sign-in since the last call, and checks that the log contains none of the secrets.
pub(super) async fn sign_ins(
    browser: &Browser,
    file: &Lines,
    fields: &[&str],
    secrets: &[&str],
) -> Value {
    let text = written(&browser.site, file).await;
    for secret in secrets {
        assert!(!text.contains(secret), "{text}");
    }
    let mut events = parse(&text);
    events.retain(|event| event["operation"] == "ConsoleSignIn");
    let told = |event: &Value| Value::from_iter(fields.iter().map(|name| event[name].clone()));
    events.iter().map(told).collect()
}

#[tokio::test]
async fn each_sign_in_has_a_line_and_the_use_of_a_session_has_none() {
    let (mut browser, file) = (Browser::open().await, Lines::default());
    browser.site.gateway.audit_to(file.clone());
    let wrong = r#"{"access_key":"alicekey","secret_key":"a-guess"}"#;
    assert_eq!(
        browser.send(Method::POST, "/session", wrong).await.status,
        403
    );
    assert_eq!(
        browser.send(Method::POST, "/session", ALICE).await.status,
        200
    );
    assert_eq!(browser.send(Method::GET, "/session", "").await.status, 200);
    let fields = ["event", "access_key", "account_name", "error", "bucket"];
    let cookie = browser.cookie.split_once('=').unwrap().1;
    let secrets = ["a-guess", "alicesecret", cookie];
    let expected = json!([
        ["refusal", "alicekey", null, "SignatureDoesNotMatch", null],
        ["change", "alicekey", "alice", null, null],
    ]);
    assert_eq!(sign_ins(&browser, &file, &fields, &secrets).await, expected);
}
