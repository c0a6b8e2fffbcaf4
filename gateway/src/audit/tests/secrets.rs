//! Sends every kind of secret, rightly and wrongly, and searches all logs and traces for it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_rpc::trace::Recorder;
use cairn_s3::sigv4::{Credentials, SecretKey, Shared};
use cairn_world::real::OsEntropy;

use super::stage::Stage;
use super::*;
use crate::fakes::{Log, Signer};
use crate::settings::Settings;

/// The secrets that the test chooses itself.
const TYPED: [&str; 6] = [
    "alicesecret",
    "rootsecret",
    "carols-secret",
    "typed-secret",
    "ldap-secret",
    "web-secret",
];
const SIGN_INS: [&str; 2] = [
    "Action=AssumeRoleWithLDAPIdentity&Version=2011-06-15&LDAPUsername=typed-secret&LDAPPassword=ldap-secret",
    "Action=AssumeRoleWithWebIdentity&RoleArn=x&RoleSessionName=web&WebIdentityToken=web-secret",
];

async fn unsigned(stage: &Stage, request: http::request::Builder, body: &'static str) {
    let request = request.header("host", "s3.test").body(Bytes::new());
    stage.site.send(request.unwrap(), body.into()).await;
}

/// Uses a presigned URL of a session, also as a referer and with a wrong method. Returns its signature.
async fn presigned(stage: &Stage, session: &Signer) -> String {
    let credentials = Credentials {
        access_key: session.access_key.clone(),
        secret: SecretKey::new(session.secret_key.clone()),
        session_token: Some(session.session_token.clone()),
        region: "us-east-1".to_owned(),
    };
    let now = Timestamp::from_millis(session.now_ms);
    let shared = Shared {
        host: "s3.test",
        path: "/bucket/a",
        query: &[],
        seconds: 60,
    };
    let url = credentials.presign(&shared, now).unwrap();
    unsigned(stage, Request::get(&url), "").await;
    unsigned(stage, Request::put(&url), "").await;
    let referer = format!("http://s3.test{url}");
    unsigned(
        stage,
        Request::get("/bucket/a").header("referer", referer),
        "",
    )
    .await;
    let (_, signature) = url.split_once("X-Amz-Signature=").unwrap();
    signature.chars().take(64).collect()
}

/// Uses a key for SSE-C in headers and in the URL. Returns the key.
async fn customer_key(stage: &Stage) -> String {
    let key = STANDARD.encode([7; 32]);
    let md5 = STANDARD.encode(cairn_digest::Md5::of([7; 32]));
    let prefix = "x-amz-server-side-encryption-customer";
    let names = ["algorithm", "key", "key-md5"].map(|name| format!("{prefix}-{name}"));
    for md5 in [md5.as_str(), "wrong"] {
        let headers = [
            (&*names[0], "AES256"),
            (&*names[1], &*key),
            (&*names[2], md5),
        ];
        stage
            .site
            .call_with(Method::PUT, "/bucket/sealed", &headers, "x")
            .await;
    }
    let key = key.trim_end_matches('=');
    let target = format!("/bucket/sealed?{prefix}-key={key}%3D");
    stage.site.call(Method::GET, &target, "").await;
    key.to_owned()
}

/// Uses a bearer token within and beyond its scope, and a damaged one. Returns the token.
async fn bearer_token(stage: &Stage) -> String {
    let issued = stage.must(Method::POST, "/cas/token", "").await;
    let issued: Value = serde_json::from_slice(&issued.body).unwrap();
    let token = issued["token"].as_str().unwrap();
    for (target, end) in [
        ("/cas/objects/bucket/a", ""),
        ("/v1/jobs", ""),
        ("/v1/jobs", "x"),
    ] {
        let request = Request::get(target).header("authorization", format!("Bearer {token}{end}"));
        unsigned(stage, request, "").await;
    }
    token.to_owned()
}

/// Sends a secret key in a document, and a password and a token to STS.
async fn send_typed(stage: &Stage) {
    let carol = r#"{"id":"carol","access_key":"carolkey","secret_key":"carols-secret"}"#;
    stage
        .site
        .call_as("root", Method::POST, "/v1/users", &[], carol)
        .await;
    for form in SIGN_INS {
        // An endpoint with a bucket leads to S3.
        for path in ["/", "/bucket", "/bucket/a"] {
            unsigned(stage, Request::post(format!("{path}?{form}")), "").await;
        }
        let kind = "application/x-www-form-urlencoded";
        unsigned(stage, Request::post("/").header("content-type", kind), form).await;
    }
}

#[tokio::test]
async fn no_log_and_no_trace_contains_a_secret() {
    let log = Log::down_to(tracing::Level::TRACE);
    let _guard = tracing::subscriber::set_default(log.clone());
    let settings = Settings {
        customer_keys_over_http: true,
        ..crate::fakes::settings()
    };
    let site = Site::with_settings(1, 0, settings);
    let recorder = Arc::new(Recorder::new(site.clock.clone(), &OsEntropy, 1.0));
    let site = site.with_parts(|parts| parts.recorder = Some(Arc::clone(&recorder)));
    let stage = Stage::on(site, &["a"]).await;
    let anna = stage.anna().await;
    let created = stage
        .iam("CreateAccessKey", serde_json::json!({ "UserName": "anna" }))
        .await;
    let created = created["AccessKey"]["SecretAccessKey"].as_str().unwrap();
    let session = stage.session(&anna, "Action=GetSessionToken").await;
    let swapped = Signer {
        access_key: anna.secret_key.clone(),
        secret_key: anna.access_key.clone(),
        ..anna.clone()
    };
    for signer in [&anna, &session, &swapped] {
        for target in [
            "/bucket/a",
            "/bucket/hr/b",
            "/cas/objects/bucket/a",
            "/v1/cluster",
        ] {
            stage.send(signer, (Method::GET, target), &[], "").await;
        }
    }
    send_typed(&stage).await;
    let secrets = [
        presigned(&stage, &session).await,
        customer_key(&stage).await,
        bearer_token(&stage).await,
        created.to_owned(),
        anna.secret_key,
        session.secret_key,
        session.session_token,
    ];
    for (name, text, proof) in [
        ("audit log", stage.audit_text().await, "CreateAccessKey"),
        (
            "access log",
            stage.access_text().await,
            "LDAPPassword=REDACTED",
        ),
        ("server log", log.lines().join("\n"), "refused"),
        (
            "traces",
            format!("{:?}", recorder.take().spans),
            "GetObject",
        ),
    ] {
        assert!(text.contains(proof), "the {name} lacks {proof}: {text}");
        for secret in secrets.iter().map(String::as_str).chain(TYPED) {
            let line = text.lines().find(|line| line.contains(secret));
            assert_eq!(line, None, "the {name} contains {secret}");
        }
    }
}
