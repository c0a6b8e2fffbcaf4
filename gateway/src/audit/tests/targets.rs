//! Who has changed which user, key, group or policy, through each API.

use serde_json::json;

use super::stage::Stage;
use super::*;

const MC: [(&str, &str); 1] = [("user-agent", "MinIO (linux; amd64) madmin-go/3.0.70 mc/1")];

#[tokio::test]
async fn a_change_of_iam_names_the_records_and_what_they_have_gained() {
    let stage = Stage::with_objects(&[]).await;
    let anna = stage.anna().await;
    let admin = "arn:aws:iam::aws:policy/AdministratorAccess";
    let attach = json!({ "UserName": "anna", "PolicyArn": admin });
    stage.iam("AttachUserPolicy", attach).await;
    let key = anna.access_key.as_str();
    let deactivate = json!({ "UserName": "anna", "AccessKeyId": key, "Status": "Inactive" });
    stage.iam("UpdateAccessKey", deactivate).await;
    let group = r#"{"group":"admins","members":["anna"],"isRemove":false}"#;
    let members = (Method::PUT, "/minio/admin/v3/update-group-members");
    let got = stage
        .send(&stage.site.signer("alice"), members, &MC, group)
        .await;
    assert_eq!(got.status, 200, "{}", got.text());
    let events = stage.audit().await;
    let [attached, deactivated, joined] = &events[..] else {
        panic!("{events:?}");
    };
    let anna = |field: &str, entry: String| json!({ "kind": "user", "name": "anna", "account": "alice", "change": "changed", field: [entry] });
    assert_eq!(
        attached["targets"],
        json!([anna("added", format!("policy:{admin}"))])
    );
    let inactive = json!({
        "kind": "access-key", "name": key, "account": "alice", "change": "changed", "fields": ["is_inactive=true"],
    });
    assert_eq!(deactivated["targets"][1], inactive);
    let created =
        json!({ "kind": "group", "name": "admins", "account": "alice", "change": "created" });
    let targets = joined["targets"].as_array().unwrap();
    assert!(targets.contains(&created), "{joined}");
    assert!(
        targets.contains(&anna("added", "group:admins".to_owned())),
        "{joined}"
    );
    assert_eq!(joined["bucket"], Value::Null, "there is no bucket minio");
}

#[tokio::test]
async fn enabling_a_user_activates_only_the_keys_that_disabling_has_deactivated() {
    let stage = Stage::with_objects(&[]).await;
    let kept = stage.anna().await.access_key;
    let anna = json!({ "UserName": "anna" });
    let leaked = &stage.iam("CreateAccessKey", anna).await["AccessKey"]["AccessKeyId"];
    let deactivate = json!({ "UserName": "anna", "AccessKeyId": leaked, "Status": "Inactive" });
    let activate = json!({ "UserName": "anna", "AccessKeyId": leaked, "Status": "Active" });
    for steps in [
        ["deactivate", "disabled", "enabled"],
        ["disabled", "deactivate", "enabled"],
    ] {
        stage.iam("UpdateAccessKey", activate.clone()).await;
        for step in steps.into_iter().chain(["enabled"]) {
            if step == "deactivate" {
                stage.iam("UpdateAccessKey", deactivate.clone()).await;
                continue;
            }
            assert_eq!(set_status_of_anna(&stage, step).await, 200);
        }
        let listed = stage
            .iam("ListAccessKeys", json!({ "UserName": "anna" }))
            .await;
        let keys = listed["AccessKeyMetadata"].as_array().unwrap().iter();
        let active = keys.filter(|key| key["Status"] == "Active");
        let active: Vec<_> = active.map(|key| key["AccessKeyId"].clone()).collect();
        assert_eq!(active, [json!(kept)], "{steps:?}");
    }
}

async fn set_status_of_anna(stage: &Stage, status: &str) -> u16 {
    let path = format!("/minio/admin/v3/set-user-status?accessKey=anna&status={status}");
    let alice = stage.site.signer("alice");
    let got = stage.send(&alice, (Method::PUT, &path), &MC, "").await;
    got.status.as_u16()
}

async fn status_of_anna(stage: &Stage) -> Value {
    let request = (Method::GET, "/minio/admin/v3/user-info?accessKey=anna");
    let alice = stage.site.signer("alice");
    let got = stage.send(&alice, request, &MC, "").await;
    serde_json::from_str::<Value>(&got.text()).unwrap()["status"].clone()
}

#[tokio::test]
async fn enabling_a_user_never_activates_its_only_key_after_a_leak() {
    for (disable_user, code, status) in [("false", 400, "disabled"), ("true", 200, "enabled")] {
        let stage = Stage::with_objects(&[]).await;
        let key = stage.anna().await.access_key;
        let deactivate = json!({
            "UserName": "anna", "AccessKeyId": key, "Status": "Inactive", "DisableUser": disable_user,
        });
        stage.iam("UpdateAccessKey", deactivate).await;
        assert_eq!(set_status_of_anna(&stage, "disabled").await, 200);
        assert_eq!(set_status_of_anna(&stage, "enabled").await, code);
        assert_eq!(status_of_anna(&stage).await, status);
    }
}

#[tokio::test]
async fn a_user_whose_only_key_has_expired_is_not_shown_as_enabled() {
    let stage = Stage::with_objects(&[]).await;
    let key = stage.anna().await.access_key;
    let end = Timestamp::from_millis(stage.site.clock.wall() + 60_000);
    let change = json!({ "UserName": "anna", "AccessKeyId": key, "Expiration": end.to_iso8601() });
    stage.iam("UpdateAccessKey", change).await;
    assert_eq!(status_of_anna(&stage).await, "enabled");
    stage.site.clock.advance(Duration::from_secs(61));
    assert_eq!(status_of_anna(&stage).await, "expired");
}

#[tokio::test]
async fn a_change_of_an_expiry_names_the_key_and_the_time() {
    let stage = Stage::with_objects(&[]).await;
    let key = stage.anna().await.access_key;
    for expires in ["2999-01-01T00:00:00.000Z", "never"] {
        let change = json!({ "UserName": "anna", "AccessKeyId": key, "Expiration": expires });
        stage.iam("UpdateAccessKey", change).await;
        let expected = json!({
            "kind": "access-key", "name": key, "account": "alice", "change": "changed", "fields": [format!("expires={expires}")],
        });
        assert_eq!(stage.audit().await[0]["targets"][1], expected);
    }
}

#[tokio::test]
async fn a_refused_change_names_what_it_has_asked_for() {
    let stage = Stage::with_objects(&[]).await;
    let anna = stage.anna().await;
    let attach = r#"{"UserName":"anna","PolicyArn":"arn:aws:iam::aws:policy/AdministratorAccess"}"#;
    let request = (Method::POST, "/v1/iam/AttachUserPolicy");
    assert_eq!(stage.send(&anna, request, &[], attach).await.status, 403);
    let expected = json!([
        { "kind": "user", "name": "anna", "account": "alice" },
        { "kind": "policy", "name": "AdministratorAccess", "account": "alice" },
    ]);
    assert_eq!(stage.audit().await[0]["targets"], expected);
}

#[tokio::test]
async fn other_changes_name_the_targets_in_their_path_and_document() {
    let stage = Stage::with_objects(&[]).await;
    let root = stage.site.signer("root");
    let carol = r#"{"id":"carol","access_key":"carolkey","secret_key":"carolsecret"}"#;
    let carols = ["account carol", "access-key carolkey"];
    let cases: [(_, _, &[&str]); 4] = [
        ((Method::POST, "/v1/users"), carol, &carols),
        (
            (Method::DELETE, "/v1/users/carolkey"),
            "",
            &[carols[1], carols[0]],
        ),
        (
            (Method::POST, "/v1/keys"),
            r#"{"id":"payroll"}"#,
            &["kms-key payroll"],
        ),
        (
            (Method::PUT, "/v1/buckets/bucket/quota"),
            r#"{"bytes":9}"#,
            &["bucket bucket"],
        ),
    ];
    for (request, document, expected) in cases {
        stage.send(&root, request, &[], document).await;
        let line = &stage.audit().await[0];
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let targets = line["targets"].as_array().into_iter().flatten();
        let targets = targets.map(|one| format!("{} {}", text(&one["kind"]), text(&one["name"])));
        let bucket = line["bucket"].as_str().map(|name| format!("bucket {name}"));
        assert_eq!(
            targets.chain(bucket).collect::<Vec<_>>(),
            expected,
            "{line}"
        );
    }
}
