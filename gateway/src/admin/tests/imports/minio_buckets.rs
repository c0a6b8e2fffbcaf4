//! Policies and lists of buckets after an import from MinIO.

use super::*;
use crate::fakes::Signer;

const POLICY: &str = "/photos?policy";
const MC: [(&str, &str); 1] = [("user-agent", "MinIO (linux; amd64) minio-go/v7 mc/1")];

fn statement(effect: &str, action: &str, keys: &str) -> Value {
    json!({ "Effect": effect, "Principal": "*", "Action": action, "Resource": format!("arn:aws:s3:::photos/{keys}") })
}

fn policy(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

async fn iam(site: &Site, operation: &str, parameters: Value) -> Value {
    let target = format!("/v1/iam/{operation}");
    serde_json::from_str(&call(site, Method::POST, &target, &parameters.to_string()).await).unwrap()
}

/// Creates a user who may only list one bucket.
async fn lister(site: &Site, bucket: &str) -> Signer {
    let own = policy(&[
        json!({ "Effect": "Allow", "Action": "s3:ListBucket", "Resource": format!("arn:aws:s3:::{bucket}") }),
    ]);
    iam(site, "CreateUser", json!({ "UserName": bucket })).await;
    let attached = json!({ "UserName": bucket, "PolicyName": "own", "PolicyDocument": own });
    iam(site, "PutUserPolicy", attached).await;
    let key = iam(site, "CreateAccessKey", json!({ "UserName": bucket })).await;
    let text = |name: &str| key["AccessKey"][name].as_str().unwrap().to_owned();
    Signer {
        access_key: text("AccessKeyId"),
        secret_key: text("SecretAccessKey"),
        ..site.signer("root")
    }
}

async fn get(site: &Site, signer: &Signer, target: &str) -> Got {
    let body = bytes::Bytes::new();
    site.send(signer.sign(&Method::GET, target, &[], &body), body)
        .await
}

#[tokio::test]
async fn the_imported_policy_can_be_repeated_and_another_denial_needs_the_switch() {
    let (site, old) = (site(), OldBucket::start(&["a", "secret"], false).await);
    let grant = statement("Allow", "s3:GetObject", "*");
    let denial = statement("Deny", "s3:GetObject", "secret");
    let original = policy(&[grant.clone(), denial.clone()]);
    old.name_minio();
    old.set("policy", &original);
    let working = work(&site);
    import(&site, &old, "job").await;
    let user = lister(&site, "photos").await;

    let seen = site.call_as("root", Method::GET, POLICY, &MC, "").await;
    assert_eq!(seen.text(), original);
    call(&site, Method::DELETE, POLICY, "").await;
    call(&site, Method::PUT, POLICY, &policy(&[denial, grant])).await;
    assert_eq!(status(&site, Method::GET, "/photos/secret").await, 200);
    assert_eq!(get(&site, &user, "/photos/secret").await.status, 403);
    assert_eq!(report_of(&site, &old, "compare", "compared").await.0, 0);
    let public = [("x-amz-acl", "public-read")];
    let upload = site.call_as("root", Method::PUT, "/photos/b", &public, "b");
    assert_eq!(upload.await.status, 200);

    let other = policy(&[statement("Deny", "s3:GetObject", "a")]);
    let refused = ask(&site, Method::PUT, POLICY, &other).await;
    assert_eq!(refused.status, 400);
    assert!(refused.text().contains("s3://photos --aws-policies"));
    let switch = [("x-cairn-policy-meaning", "aws")];
    let switched = site.call_as("root", Method::DELETE, POLICY, &switch, "");
    assert_eq!(switched.await.status, 204);
    call(&site, Method::PUT, POLICY, &original).await;
    assert_eq!(status(&site, Method::GET, "/photos/secret").await, 403);
    working.abort();
}

#[tokio::test]
async fn only_the_user_of_a_bucket_from_minio_lists_buckets_without_the_permission() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    old.name_minio();
    let working = work(&site);
    import(&site, &old, "job").await;
    call(&site, Method::PUT, "/private", "").await;
    let listed = get(&site, &lister(&site, "photos").await, "/").await.text();
    assert!(listed.contains("<Name>photos<") && !listed.contains("private"));
    let other = lister(&site, "private").await;
    assert_eq!(get(&site, &other, "/").await.status, 403);
    working.abort();
}

#[tokio::test]
async fn a_policy_that_a_client_sets_does_not_stop_a_running_import() {
    let (site, old) = (site(), OldBucket::start(&["a", "b"], false).await);
    old.refuse("GET /photos/a", 403, usize::MAX);
    old.refuse("GET /photos/b", 403, usize::MAX);
    submit(&site, &old, true).await;
    let working = work(&site);
    let has_status = async |wanted: &str| {
        let job = call(&site, Method::GET, "/v1/jobs/job", "").await;
        job.contains(&format!(r#""status":"{wanted}""#))
    };
    until(&site, async || has_status("resting").await).await;
    let read_only = policy(&[statement("Deny", "s3:PutObject", "*")]);
    call(&site, Method::PUT, POLICY, &read_only).await;
    old.recover();
    assert_eq!(call(&site, Method::GET, "/photos/a", "").await, "a");
    call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
    until(&site, async || has_status("done").await).await;
    assert_eq!(call(&site, Method::GET, "/photos/b", "").await, "b");
    assert_eq!(status(&site, Method::PUT, "/photos/c").await, 403);
    working.abort();
}

#[tokio::test]
async fn a_denial_that_names_an_account_of_the_source_is_an_omission() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    let mut denial = statement("Deny", "s3:GetObject", "*");
    denial["Condition"] = json!({ "StringNotEquals": { "aws:PrincipalAccount": "111122223333" } });
    old.set("policy", &policy(&[denial]));
    let working = work(&site);
    let [_, _, failures, _] = import(&site, &old, "job").await;
    assert_eq!(failures, 1);
    let report = call(&site, Method::GET, "/v1/jobs/job/failures", "").await;
    assert!(report.contains("111122223333"), "{report}");
    working.abort();
}
