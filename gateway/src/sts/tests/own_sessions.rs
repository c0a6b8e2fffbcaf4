//! `AssumeRole` without a role.

use std::time::Duration;

use cairn_s3::Timestamp;

use super::*;

const READ_A: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::bucket/a/*"]}]}"#;

async fn own(site: &Site, signer: &Signer, more: Parameters<'_>) -> Signer {
    signer_of(site, &sts(site, signer, "AssumeRole", more).await)
}

async fn with_objects(account: &str) -> Site {
    let site = Site::new(1, 0);
    for target in ["/bucket", "/bucket/a/1", "/bucket/b/1"] {
        let got = site.call_as(account, Method::PUT, target, &[], "").await;
        assert_eq!(got.status, 200, "{}", got.text());
    }
    site
}

async fn reads(site: &Site, signer: &Signer) -> [u16; 2] {
    let a = s3(site, signer, Method::GET, "/bucket/a/1").await;
    let b = s3(site, signer, Method::GET, "/bucket/b/1").await;
    [a.status.as_u16(), b.status.as_u16()]
}

#[tokio::test]
async fn a_session_has_what_both_its_caller_and_its_policy_allow() {
    let site = with_objects("root").await;
    let anna = user(&site, "root", "anna").await;
    // A resource that allows the caller does not free its session from the policy.
    let open = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*",
        "Condition":{"StringEquals":{"aws:PrincipalAccount":"000000000001"}}}}"#;
    let put = site.call_as("root", Method::PUT, "/bucket?policy", &[], open);
    assert_eq!(put.await.status, 204);
    for caller in [anna, site.signer("root")] {
        let placeholder = [
            ("RoleArn", "arn:xxx:xxx:xxx:xxxx"),
            ("RoleSessionName", "any"),
        ];
        let plain = own(&site, &caller, &placeholder).await;
        assert_eq!(reads(&site, &plain).await, [200, 200]);
        let limited = own(&site, &caller, &[("Policy", READ_A)]).await;
        assert_eq!(reads(&site, &limited).await, [200, 403]);
        // As in MinIO, the action covers the versions.
        let version = s3(&site, &limited, Method::GET, "/bucket/a/1?versionId=null");
        assert_eq!(version.await.status, 200);
        let written = s3(&site, &limited, Method::PUT, "/bucket/a/2");
        assert_eq!(written.await.status, 403);
    }
}

#[tokio::test]
async fn a_session_cannot_administer_or_get_further_credentials() {
    let site = with_objects("root").await;
    let anna = user(&site, "root", "anna").await;
    let admin = ("PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess");
    iam(
        &site,
        "root",
        "AttachUserPolicy",
        &[("UserName", "anna"), admin],
    )
    .await;
    let trust =
        r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}"#;
    let role = [("RoleName", "all"), ("AssumeRolePolicyDocument", trust)];
    let role = iam(&site, "root", "CreateRole", &role).await.element("Arn");
    let role = [("RoleArn", role.as_str()), ("RoleSessionName", "test")];
    for caller in [anna, site.signer("root")] {
        let session = own(&site, &caller, &[]).await;
        for (api, action, more) in [
            ("iam", "ListUsers", &[][..]),
            ("iam", "CreateAccessKey", &[("UserName", "anna")][..]),
            ("sts", "AssumeRole", &[][..]),
            ("sts", "AssumeRole", &role[..]),
            ("sts", "GetSessionToken", &[][..]),
            ("sts", "GetFederationToken", &[("Name", "other")][..]),
        ] {
            let got = ask(&site, api, &session, action, more).await;
            assert_eq!(got.status, 403, "{action}: {}", got.text());
        }
        for target in [
            "/v1/cluster",
            "/v1/users",
            "/minio/admin/v3/info",
            "/minio/admin/v3/groups",
        ] {
            let got = s3(&site, &session, Method::GET, target).await;
            assert_eq!(got.status, 403, "{target}: {}", got.text());
        }
        let other = signer_of(&site, &sts(&site, &caller, "GetSessionToken", &[]).await);
        assert_eq!(sts(&site, &other, "AssumeRole", &[]).await.status, 403);
    }
}

#[tokio::test]
async fn wrong_requests_and_denied_callers_get_no_session() {
    let site = with_objects("alice").await;
    let anna = user(&site, "alice", "anna").await;
    let missing = ("RoleArn", "arn:aws:iam::000000000001:role/missing");
    let tag = [("Tags.member.1.Key", "team"), ("Tags.member.1.Value", "hr")];
    let foreign = allow(r#"["admin:*"]"#);
    for (more, status, code) in [
        (
            &[missing, ("RoleSessionName", "test")][..],
            403,
            "AccessDenied",
        ),
        (&tag[..], 400, "ValidationError"),
        (&[("DurationSeconds", "1")][..], 400, "ValidationError"),
        (&[("Policy", "{")][..], 400, "MalformedPolicyDocument"),
        (&[("Policy", "{}")][..], 400, "MalformedPolicyDocument"),
        (
            &[("Policy", foreign.as_str())][..],
            400,
            "MalformedPolicyDocument",
        ),
    ] {
        let got = sts(&site, &anna, "AssumeRole", more).await;
        assert_eq!(got.refusal(), (status, code.to_owned()), "{more:?}");
    }
    let denial = allow(r#""sts:AssumeRole""#).replace("Allow", "Deny");
    let policy = [
        ("UserName", "anna"),
        ("PolicyName", "no"),
        ("PolicyDocument", denial.as_str()),
    ];
    iam(&site, "alice", "PutUserPolicy", &policy).await;
    assert_eq!(sts(&site, &anna, "AssumeRole", &[]).await.status, 403);
}

#[tokio::test]
async fn a_session_is_shortened_to_the_limit_and_ends_with_its_key() {
    let site = with_objects("alice").await;
    let anna = user(&site, "alice", "anna").await;
    let got = sts(
        &site,
        &anna,
        "AssumeRole",
        &[("DurationSeconds", "31536000")],
    )
    .await;
    let end = Timestamp::from_millis(anna.now_ms + 36 * 3_600_000).whole_second();
    assert_eq!(got.element("Expiration"), end.to_iso8601());
    let session = signer_of(&site, &got);
    let key = [
        ("UserName", "anna"),
        ("AccessKeyId", anna.access_key.as_str()),
    ];
    iam(&site, "alice", "DeleteAccessKey", &key).await;
    site.clock.advance(Duration::from_secs(2));
    assert_eq!(reads(&site, &session).await, [400, 400]);
}

#[tokio::test]
async fn a_misspelt_restriction_is_refused_and_real_placeholders_work() {
    let site = with_objects("root").await;
    let trust =
        r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}"#;
    let role = [("RoleName", "readers"), ("AssumeRolePolicyDocument", trust)];
    let arn = iam(&site, "root", "CreateRole", &role).await.element("Arn");
    let status = async |name: &str, value: &str| {
        let parameters = [(name, value), ("RoleSessionName", "any")];
        sts(&site, &site.signer("root"), "AssumeRole", &parameters)
            .await
            .status
    };
    let shortened = (0..arn.len()).map(|at| format!("{}{}", &arn[..at], &arn[at + 1..]));
    let others = [
        "Readers".to_owned(),
        format!(" {arn}"),
        format!("'{arn}'"),
        arn.replace(":aws:", ":cairn:"),
    ];
    for misspelt in shortened.chain(others) {
        assert!(
            status("RoleArn", &misspelt).await.is_client_error(),
            "{misspelt}"
        );
    }
    let twice = READ_A.replace(r#""Effect""#, r#""Effect":"Deny","Effect""#);
    for (name, value) in [
        ("RoleARN", arn.as_str()),
        ("policy", READ_A),
        ("Policy", &twice),
        ("PolicyArns.member.0.arn", "any"),
    ] {
        assert_eq!(status(name, value).await, 400, "{name}");
    }
    for placeholder in [
        "dummy",
        "arn:minio:iam:::role/dummy-internal",
        "arn:aws:s3:::bucket/*",
    ] {
        assert_eq!(status("RoleArn", placeholder).await, 200, "{placeholder}");
    }
}
