//! The service accounts of the signed-in user.

use super::*;

#[tokio::test]
async fn a_user_without_policies_manages_only_own_service_accounts() {
    let mut browser = Browser::signed_in().await;
    // The operations have paths that could also name objects in this bucket.
    assert_eq!(browser.send(Method::PUT, "/s3/minio", "").await.status, 200);
    let of_root = value(&browser.send(Method::PUT, "/service-accounts", "{}").await);
    let anna = r#"{"UserName":"anna"}"#;
    value(&browser.send(Method::POST, "/v1/iam/CreateUser", anna).await);
    let key = value(
        &browser
            .send(Method::POST, "/v1/iam/CreateAccessKey", anna)
            .await,
    );
    let key = &key["AccessKey"];
    let keys = json!({"access_key": key["AccessKeyId"], "secret_key": key["SecretAccessKey"]});
    value(
        &browser
            .send(Method::POST, "/session", &keys.to_string())
            .await,
    );

    let own = value(
        &browser
            .send(Method::PUT, "/service-accounts", r#"{"name":"backup"}"#)
            .await,
    );
    let path = |created: &Value| {
        let access_key = created["credentials"]["accessKey"].as_str().unwrap();
        format!("/service-accounts?accessKey={access_key}")
    };
    let listed = async |browser: &mut Browser| {
        let listed = value(&browser.send(Method::GET, "/service-accounts", "").await);
        let all = listed["accounts"].as_array().unwrap().iter();
        all.map(|one| json!([one["name"], one["accountStatus"]]))
            .collect::<Vec<Value>>()
    };
    assert_eq!(listed(&mut browser).await, [json!(["backup", "on"])]);
    let off = r#"{"newStatus":"off"}"#;
    assert_eq!(
        browser.send(Method::POST, &path(&own), off).await.status,
        204
    );
    assert_eq!(listed(&mut browser).await, [json!(["backup", "off"])]);
    assert_eq!(
        browser
            .send(Method::DELETE, &path(&of_root), "")
            .await
            .status,
        404
    );
    assert_eq!(
        browser.visit("/service-accounts").await.status,
        403,
        "a link is no page"
    );
    assert_eq!(
        browser.send(Method::DELETE, &path(&own), "").await.status,
        204
    );
    assert!(listed(&mut browser).await.is_empty());
}
