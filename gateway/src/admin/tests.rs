//! The JSON API, `mc admin` and the console in a complete gateway.

mod administrators;
mod backup;
mod caller;
mod catalog;
mod console;
mod description;
mod imports;
mod jobs;
mod keys;
mod limits;
mod minio_admin;
mod objects;
mod release;
mod repair;
mod replication;
mod restore;
mod space;
mod status_tokens;
mod storage_classes;
mod trace;
mod usage;

use cairn_wire::metadata::{Node, Role};
use http::Method;

use crate::fakes::Site;
use crate::fakes::keyspace::cluster::{ClusterKey, CountersKey};
use crate::fakes::keyspace::node::NodeKey;

const CAROL: &str = r#"{"id":"carol","display_name":"Carol","email":"c@example.com",
    "access_key":"carolkey","secret_key":"carolsecret"}"#;

#[tokio::test]
async fn root_adds_lists_and_removes_users() {
    let site = Site::new(1, 0);
    let added = site
        .call_as("root", Method::POST, "/v1/users", &[], CAROL)
        .await;
    assert_eq!(added.status, 200, "{}", added.text());
    assert!(!added.text().contains("carolsecret"));
    assert!(added.text().contains(r#""access_key":"carolkey""#));
    assert_eq!(
        site.call_as("carol", Method::PUT, "/carols", &[], "")
            .await
            .status,
        200
    );
    let listed = site
        .call_as("root", Method::GET, "/v1/users", &[], "")
        .await;
    assert_eq!(listed.header("content-type"), "application/json");
    assert!(listed.text().contains("carol") && !listed.text().contains("secret"));
    let removed = site
        .call_as("root", Method::DELETE, "/v1/users/carolkey", &[], "")
        .await;
    assert_eq!(removed.status, 204);
    let out = site.call_as("carol", Method::GET, "/carols", &[], "").await;
    assert_eq!(
        out.refusal(),
        (403, "InvalidAccessKeyId".to_owned()),
        "at once on this gateway"
    );
    let again = site
        .call_as("root", Method::DELETE, "/v1/users/carolkey", &[], "")
        .await;
    assert_eq!(again.status, 404);
    assert!(
        again.text().contains(r#""code":"NoSuchUser""#),
        "{}",
        again.text()
    );
}

#[tokio::test]
async fn keys_of_a_user_that_exists_are_replaced_only_where_that_is_asked_for() {
    let site = Site::new(1, 0);
    let add = async |secret: &str, replace: &str| {
        let document = CAROL.replace("carolsecret", secret);
        let document = document.replace("\"}", &format!("\"{replace}}}"));
        let added = site.call_as("root", Method::POST, "/v1/users", &[], document);
        added.await
    };
    let (keep, replace) = (r#","replace_keys":false"#, r#","replace_keys":true"#);
    assert_eq!(add("carolsecret", keep).await.status, 200);
    assert_eq!(add("carolsecret", keep).await.status, 200, "the same again");
    let refused = add("othersecret", keep).await;
    assert_eq!(refused.status, 409, "{}", refused.text());
    assert!(refused.text().contains("--replace-keys"));
    let signs = async || {
        let call = site.call_as("carol", Method::GET, "/", &[], "");
        call.await.status
    };
    assert_eq!(signs().await, 200);
    assert_eq!(add("othersecret", replace).await.status, 200);
    assert_eq!(signs().await, 403);
    assert_eq!(add("carolsecret", "").await.status, 200, "older clients");
    assert_eq!(signs().await, 200);
}

#[tokio::test]
async fn the_name_of_a_removed_account_is_refused_unless_it_is_reopened() {
    let site = Site::new(1, 0);
    let add = async |fields: &str| {
        let document = CAROL.replace("\"}", &format!("\"{fields}}}"));
        let added = site.call_as("root", Method::POST, "/v1/users", &[], document);
        added.await
    };
    let signs = async || {
        site.call_as("carol", Method::GET, "/", &[], "")
            .await
            .status
    };
    assert_eq!(add("").await.status, 200);
    let removed = site.call_as("root", Method::DELETE, "/v1/users/carolkey", &[], "");
    assert_eq!(removed.await.status, 204);
    for fields in ["", r#","replace_keys":false"#, r#","replace_keys":true"#] {
        let refused = add(fields).await;
        assert_eq!(refused.status, 409, "{}", refused.text());
        assert!(refused.text().contains("user add carol --reopen"));
    }
    assert_eq!(signs().await, 403);
    assert_eq!(add(r#","reopen":true"#).await.status, 200);
    assert_eq!(signs().await, 200);
}

#[tokio::test]
async fn a_claim_mapping_needs_an_explicit_prefix() {
    let site = Site::new(1, 0);
    let mapping = r#"{"issuer":"https://id.example","claim":"groups","client_ids":["cairn"]}"#;
    let refused = site.call_as("root", Method::PUT, "/v1/claim-mappings", &[], mapping);
    let refused = refused.await;
    assert_eq!(refused.status, 400);
    assert!(refused.text().contains("--prefix ''"), "{}", refused.text());
}

/// Older releases stored root's secret with its line end, and some clients use it with the line end
/// too.
#[tokio::test]
async fn root_signs_with_and_without_white_space_around_a_stored_secret() {
    let site = Site::new(1, 0);
    let add = |id: &str, root| site.metadata.add_user(id, id, "a-secret-key\n", root);
    add("rootline", true);
    add("other", false);
    let signs = async |access_key: &str, secret_key: &str| {
        let mut signer = site.signer("root");
        signer.access_key = access_key.to_owned();
        signer.secret_key = secret_key.to_owned();
        let request = signer.sign(&Method::GET, "/", &[], b"");
        site.send(request, "".into()).await.status.as_u16()
    };
    assert_eq!(signs("rootline", "a-secret-key").await, 200);
    assert_eq!(signs("rootline", "a-secret-key\n").await, 200);
    assert_eq!(signs("rootline", "a-secret-key ").await, 403);
    assert_eq!(signs("other", "a-secret-key\n").await, 200);
    assert_eq!(signs("other", "a-secret-key").await, 403, "root's alone");
}

#[tokio::test]
async fn nobody_else_may() {
    let site = Site::new(1, 0);
    for (method, target) in [
        (Method::GET, "/v1/users"),
        (Method::POST, "/v1/users"),
        (Method::DELETE, "/v1/users/rootkey"),
    ] {
        let got = site
            .call_as("alice", method.clone(), target, &[], CAROL)
            .await;
        assert_eq!(got.status, 403, "{method}");
        assert!(got.text().contains(r#""code":"AccessDenied""#));
        let unsigned = http::Request::builder().method(method).uri(target);
        let unsigned = unsigned
            .header("host", "s3.test")
            .body(CAROL.into())
            .unwrap();
        assert_eq!(site.send(unsigned, CAROL.into()).await.status, 403);
    }
}

#[tokio::test]
async fn invalid_users_are_refused() {
    let site = Site::new(1, 0);
    let long = format!(
        r#"{{"id":"{}","access_key":"abc","secret_key":"12345678"}}"#,
        "i".repeat(129)
    );
    for document in [
        "",
        "{}",
        r#"["x","","","abc","12345678"]"#,
        r#"{"id":"x","access_key":"ab","secret_key":"12345678"}"#,
        r#"{"id":"x","access_key":"abc","secret_key":"1234567"}"#,
        r#"{"id":"","access_key":"abc","secret_key":"12345678"}"#,
        r#"{"id":"x","access_key":"abc","secret_key":"12345678","root":true}"#,
        r#"{"id":"root","access_key":"abc","secret_key":"12345678"}"#,
        &long,
    ] {
        let got = site
            .call_as("root", Method::POST, "/v1/users", &[], document.to_owned())
            .await;
        assert_eq!(got.status, 400, "{document}");
        assert!(got.text().contains(r#""code":"InvalidArgument""#));
    }
    let removed = site
        .call_as("root", Method::DELETE, "/v1/users/rootkey", &[], "")
        .await;
    assert_eq!(removed.status, 400, "root stays");
    let unknown = site
        .call_as("root", Method::GET, "/v1/volumes", &[], "")
        .await;
    assert_eq!(unknown.status, 404);
}

#[tokio::test]
async fn the_body_must_be_the_signed_one() {
    let site = Site::new(1, 0);
    let request = site
        .signer("root")
        .sign(&Method::POST, "/v1/users", &[], b"{}");
    assert_eq!(site.send(request, CAROL.into()).await.status, 400);
    let unsigned = [("x-amz-content-sha256", "UNSIGNED-PAYLOAD")];
    let got = site
        .call_as("root", Method::POST, "/v1/users", &unsigned, CAROL)
        .await;
    assert_eq!(got.status, 400);
    assert!(
        site.call_as("root", Method::GET, "/v1/users", &[], "")
            .await
            .text()
            .matches("carol")
            .count()
            == 0
    );
}

#[tokio::test]
async fn root_alone_accepts_a_jump_of_the_clock() {
    let site = Site::new(1, 0);
    site.metadata
        .change_row(&CountersKey, |row| row.clock_suspended = true);
    let call = async |name: &str, method: Method, target: &str, body: &'static str| {
        site.call_as(name, method, target, &[], body).await
    };
    let got = call("root", Method::GET, "/v1/clock", "").await;
    assert!(got.text().contains(r#""suspended":true"#), "{}", got.text());
    for (method, target) in [
        (Method::GET, "/v1/clock"),
        (Method::POST, "/v1/clock/accept"),
    ] {
        assert_eq!(call("alice", method, target, "").await.status, 403);
    }
    let got = call("root", Method::POST, "/v1/clock/accept", "{}").await;
    assert_eq!(got.status, 400, "a document has no meaning here");
    let got = call("root", Method::GET, "/v1/clock", "").await;
    assert!(got.text().contains(r#""suspended":true"#), "still");
    let got = call("root", Method::POST, "/v1/clock/accept", "").await;
    assert_eq!(got.status, 200, "{}", got.text());
    assert!(got.text().contains(r#""suspended":false"#));
}

#[tokio::test]
async fn a_disk_that_works_is_not_given_up_by_mistake() {
    let site = Site::new(1, 0);
    let refused = async |disk: &str, how: &'static str| {
        let target = format!("/v1/disks/{}/leave", disk.repeat(16));
        let got = site.call_as("root", Method::POST, &target, &[], how).await;
        got.text().contains("its node reports it as ready")
    };
    assert!(refused("07", r#"{"lost":true}"#).await);
    assert!(!refused("07", r#"{"lost":true,"force":true}"#).await);
    assert!(!refused("07", r#"{"lost":false}"#).await, "it is emptied");
    assert!(
        !refused("08", r#"{"lost":true}"#).await,
        "no node reports this disk"
    );
}

/// Sends a request that must fail with 409, and returns the response. The response must not contain
/// the names of enum values.
async fn refusal(site: &Site, method: Method, target: &str, body: &'static str) -> String {
    let got = site.call_as("root", method, target, &[], body).await;
    assert_eq!(got.status, 409, "{target}: {}", got.text());
    assert!(!got.text().contains("REFUSAL"), "{}", got.text());
    got.text()
}

#[tokio::test]
async fn a_disk_that_is_not_removed_says_why_and_what_to_do() {
    let site = Site::new(2, 1);
    let disk = format!("/v1/disks/{}", "01".repeat(16));
    let (leave, stay) = (format!("{disk}/leave"), format!("{disk}/stay"));
    let in_use = refusal(&site, Method::DELETE, &disk, "").await;
    assert!(in_use.contains("Run `cairn admin disk leave`"), "{in_use}");
    let mark = site.call_as("root", Method::POST, &leave, &[], r#"{"lost":false}"#);
    assert_eq!(mark.await.status, 200);
    let moving = refusal(&site, Method::DELETE, &disk, "").await;
    assert!(moving.contains("partitions, which are moving"), "{moving}");
    let unknown = format!("/v1/disks/{}", "99".repeat(16));
    let unknown = refusal(&site, Method::DELETE, &unknown, "").await;
    assert!(unknown.contains("no such disk"), "{unknown}");
    let mark = site.call_as("root", Method::POST, &leave, &[], r#"{"lost":true}"#);
    assert_eq!(mark.await.status, 200);
    let lost = refusal(&site, Method::POST, &stay, "").await;
    assert!(lost.contains("marked as lost"), "{lost}");
    site.metadata
        .change_row(&ClusterKey, |row| row.frozen_since = 2);
    let frozen = refusal(&site, Method::DELETE, &disk, "").await;
    assert!(frozen.contains("restored from a backup"), "{frozen}");
}

#[tokio::test]
async fn a_node_that_is_not_removed_says_why_and_what_to_do() {
    let site = Site::new(2, 1);
    let unknown = refusal(&site, Method::DELETE, "/v1/nodes/0000000000000001", "").await;
    assert!(unknown.contains("no such node"), "{unknown}");
    let node = Node {
        roles: Role::Storage as u32,
        ..Default::default()
    };
    site.metadata.put_row(&NodeKey(1), &node);
    let disks = refusal(&site, Method::DELETE, "/v1/nodes/0000000000000001", "").await;
    assert!(
        disks.contains("still has 3 of the cluster's disks"),
        "{disks}"
    );
}

#[tokio::test]
async fn a_disk_is_emptied_when_it_has_no_partitions() {
    let site = Site::new(2, 1);
    let target = format!("/v1/disks/{}/leave", "01".repeat(16));
    let leave = site.call_as("root", Method::POST, &target, &[], r#"{"lost":false}"#);
    let got = leave.await;
    assert!(
        got.text().contains(r#""leaving":"leaving""#),
        "{}",
        got.text()
    );
    assert!(!got.text().contains("emptied"), "{}", got.text());
}

#[tokio::test]
async fn an_access_key_belongs_to_one_user() {
    let site = Site::new(1, 0);
    let taken = r#"{"id":"carol","access_key":"alicekey","secret_key":"carolsecret"}"#;
    let taken = refusal(&site, Method::POST, "/v1/users", taken).await;
    assert!(
        taken.contains("Another user has this access key"),
        "{taken}"
    );
}
