use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};

use crate::fakes::{Got, Site};

const MC: (&str, &str) = ("user-agent", "MinIO (linux; amd64) madmin-go/3.0.70 mc/1");

async fn call(
    site: &Site,
    name: &str,
    method: Method,
    operation: &str,
    body: impl Into<Bytes>,
) -> Got {
    let target = format!("/minio/admin/v3/{operation}");
    site.call_as(name, method, &target, &[MC], body).await
}

/// Sends a document that is encrypted with the secret key of the caller.
async fn send(site: &Site, name: &str, method: Method, operation: &str, document: &str) -> Got {
    let secret = cairn_s3::sigv4::SecretKey::new(site.signer(name).secret_key);
    let random = [7; cairn_keys::DOCUMENT_RANDOM_LEN];
    let sealed = cairn_keys::seal_document(secret.as_bytes(), &random, document.as_bytes());
    call(site, name, method, operation, sealed.unwrap()).await
}

fn message(got: &Got) -> String {
    let document: Value = serde_json::from_str(&got.text()).unwrap();
    document["Message"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_bucket_named_minio_keeps_its_objects() {
    let site = Site::new(1, 0);
    for (target, body) in [("/minio", ""), ("/minio/admin/v3/info", "content")] {
        let got = site.call(Method::PUT, target, body).await;
        assert_eq!(got.status, 200, "{}", got.text());
    }
    let got = site.call(Method::GET, "/minio/admin/v3/info", "").await;
    assert_eq!(got.text(), "content");
    let got = call(&site, "root", Method::GET, "groups", "").await;
    assert_eq!(
        got.text(),
        "[]",
        "clients of the admin API reach it nevertheless"
    );
}

#[tokio::test]
async fn other_operations_name_what_does_the_same() {
    let site = Site::new(1, 0);
    let got = call(&site, "root", Method::POST, "heal/", "{}").await;
    assert_eq!(got.status, 501);
    assert!(message(&got).contains("cairn admin"), "{}", got.text());
}

#[tokio::test]
async fn every_caller_needs_the_permissions_of_iam() {
    let site = Site::new(1, 0).with_bucket().await;
    let user = r#"{"secretKey":"annas-secret","status":"enabled"}"#;
    let added = send(&site, "alice", Method::PUT, "add-user?accessKey=anna", user).await;
    assert_eq!(added.status, 403);
    assert!(message(&added).contains("operator"), "{}", added.text());
    let added = send(&site, "root", Method::PUT, "add-user?accessKey=anna", user).await;
    assert_eq!(added.status, 200, "{}", added.text());
    let policy = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}"#;
    let added = call(
        &site,
        "alice",
        Method::PUT,
        "add-canned-policy?name=all",
        policy,
    )
    .await;
    assert_eq!(
        added.status,
        200,
        "the root user of an account manages it: {}",
        added.text()
    );
    for (operation, status) in [("info", 403), ("groups", 200)] {
        let got = call(&site, "alice", Method::GET, operation, "").await;
        assert_eq!(got.status, status, "{operation}");
    }
    let quota = call(
        &site,
        "alice",
        Method::PUT,
        "set-bucket-quota?bucket=bucket",
        r#"{"quota":5}"#,
    )
    .await;
    assert_eq!(quota.status, 403);
}

#[tokio::test]
async fn a_document_must_be_encrypted_for_the_caller() {
    let site = Site::new(1, 0);
    let plain = r#"{"secretKey":"annas-secret","status":"enabled"}"#;
    let got = call(&site, "root", Method::PUT, "add-user?accessKey=anna", plain).await;
    assert_eq!(got.status, 400, "{}", got.text());
}

#[tokio::test]
async fn a_policy_that_is_too_long_is_refused_for_its_length() {
    let site = Site::new(1, 0);
    let folder = |number: u32| format!("arn:aws:s3:::bucket/folder-{number}/*");
    let resources: Vec<String> = (0..1_000).map(folder).collect();
    let statement =
        serde_json::json!({"Effect": "Allow", "Action": "s3:GetObject", "Resource": resources});
    let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [statement]});
    let policy = policy.to_string();
    let got = call(
        &site,
        "alice",
        Method::PUT,
        "add-canned-policy?name=long",
        policy,
    )
    .await;
    let text = got.text();
    assert_eq!(got.status, 400, "{text}");
    assert!(
        text.contains("are allowed") && !text.contains("not exist"),
        "{text}"
    );
}

#[tokio::test]
async fn adding_a_user_again_activates_a_leaked_key_only_with_another_secret() {
    let site = Site::new(1, 0);
    let add = async |secret: &str| {
        let user = json!({ "secretKey": secret, "status": "enabled" }).to_string();
        let added = send(&site, "root", Method::PUT, "add-user?accessKey=anna", &user);
        added.await.status
    };
    assert_eq!(add("anna-secret").await, 200);
    assert_eq!(add("anna-secret").await, 200);
    let deactivate = json!({ "UserName": "anna", "AccessKeyId": "anna", "Status": "Inactive" });
    let path = "/v1/iam/UpdateAccessKey";
    let got = site.call_as("root", Method::POST, path, &[], deactivate.to_string());
    assert!(got.await.status.is_success());
    assert_eq!(add("anna-secret").await, 400);
    assert_eq!(add("another-secret").await, 200);
}

#[tokio::test]
async fn a_group_and_a_policy_are_removed_only_when_nobody_depends_on_them() {
    let site = Site::new(1, 0);
    let status = async |method, operation: &str, body: String| {
        call(&site, "root", method, operation, body)
            .await
            .status
            .as_u16()
    };
    let user = r#"{"secretKey":"annas-secret","status":"enabled"}"#;
    send(&site, "root", Method::PUT, "add-user?accessKey=anna", user).await;
    let members = async |members: &[&str], is_remove: bool| {
        let change = json!({"group": "staff", "members": members, "isRemove": is_remove});
        status(Method::PUT, "update-group-members", change.to_string()).await
    };
    assert_eq!(members(&["anna"], false).await, 200);
    // A policy has at most five versions, so the later ones replace the oldest.
    for folder in 0..7 {
        let statement = json!({"Effect": "Allow", "Action": "s3:GetObject", "Resource": format!("arn:aws:s3:::bucket/{folder}/*")});
        let policy = json!({"Version": "2012-10-17", "Statement": [statement]});
        assert_eq!(
            status(
                Method::PUT,
                "add-canned-policy?name=read",
                policy.to_string()
            )
            .await,
            200
        );
    }
    let shown = async || {
        call(
            &site,
            "root",
            Method::GET,
            "info-canned-policy?name=read",
            "",
        )
        .await
    };
    let attach = "set-user-or-group-policy?policyName=read&userOrGroup=staff&isGroup=true";
    assert_eq!(status(Method::PUT, attach, String::new()).await, 200);

    let remove_policy = async || {
        status(
            Method::DELETE,
            "remove-canned-policy?name=read",
            String::new(),
        )
        .await
    };
    assert!(matches!(remove_policy().await, 400..500));
    assert!(shown().await.text().contains("bucket/6/*"));
    assert_eq!(members(&[], true).await, 400);
    assert_eq!(members(&["anna"], true).await, 200);
    assert_eq!(members(&[], true).await, 200);
    assert_eq!(
        call(&site, "root", Method::GET, "groups", "").await.text(),
        "[]"
    );
    assert_eq!(remove_policy().await, 200);
    assert_eq!(shown().await.status, 404);
}
