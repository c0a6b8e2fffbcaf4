//! The catalog and listings with `metadata=true` tell a caller only what other requests of S3 do.

use cairn_wire::metadata::{Encryption, EncryptionMode};
use http::Method;
use serde_json::{Value, json};

use crate::fakes::keyspace::object::ObjectKey;
use crate::fakes::{Got, Site};

const BUCKET: &str = "arn:aws:s3:::bucket";
const KEYS: [&str; 3] = ["open/a", "open/b", "secret/c"];

/// Returns a site with two versions of each key, whose tags and metadata have `colour=red`.
async fn site() -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    assert_eq!(
        site.call(Method::PUT, "/bucket?versioning", enabled)
            .await
            .status,
        200
    );
    for key in KEYS.repeat(2) {
        let tags = format!("colour=red&name={key}");
        let headers = [
            ("x-amz-tagging", tags.as_str()),
            ("x-amz-meta-colour", "red"),
            ("x-amz-meta-a&b", "c"),
        ];
        assert_eq!(
            site.call_with(Method::PUT, &format!("/bucket/{key}"), &headers, "x")
                .await
                .status,
            200
        );
    }
    site
}

fn statement(effect: &str, action: &str, keys: &str, condition: Value) -> Value {
    json!({ "Effect": effect, "Action": action, "Resource": format!("{BUCKET}{keys}"), "Condition": condition })
}

async fn give_bob(site: &Site, mut statements: Vec<Value>) {
    let bob = document(&get(site, "bob", "/v1/caller").await);
    for statement in &mut statements {
        statement["Principal"] = json!({ "AWS": bob["arn"] });
    }
    let policy = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
    let put = site.call(Method::PUT, "/bucket?policy", policy).await;
    assert!(put.status.is_success(), "{}", put.text());
}

async fn get(site: &Site, who: &str, target: &str) -> Got {
    site.call_as(who, Method::GET, target, &[], "").await
}

fn document(got: &Got) -> Value {
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_slice(&got.body).unwrap()
}

async fn search(site: &Site, who: &str, query: &str) -> Value {
    document(
        &get(
            site,
            who,
            &format!("/v1/catalog?bucket=bucket&count&{query}"),
        )
        .await,
    )
}

/// Compares what a user finds by an attribute, and is shown of it, with what the user can read of each version.
async fn check_attributes(site: &Site, who: &str, versions: bool) -> [usize; 2] {
    let all = search(site, who, &format!("details&versions={versions}")).await;
    let listing = if versions { "versions" } else { "list-type=2" };
    let listing = get(site, who, &format!("/bucket?{listing}&metadata=true"))
        .await
        .text();
    assert!(!listing.contains("A&"), "{listing}");
    let mut counts = [0; 2];
    let kinds = [
        ["tagging", "tags", "tag", "<UserTags>colour=red&amp;"],
        ["x", "metadata", "meta", "<X-Amz-Meta-Colour>red<"],
    ];
    for (count, [operation, member, filter, element]) in counts.iter_mut().zip(kinds) {
        for entry in all["entries"].as_array().unwrap() {
            let target = format!("/bucket/{}?{operation}", entry["key"].as_str().unwrap());
            let mut may = entry["latest"] != false && get(site, who, &target).await.status == 200;
            if let Some(id) = entry["version_id"].as_str() {
                may |= get(site, who, &format!("{target}&versionId={id}"))
                    .await
                    .status
                    == 200;
            }
            assert_eq!(entry[member]["colour"] == "red", may, "{entry}");
            *count += usize::from(may);
        }
        let query = format!("versions={versions}&limit=1&{filter}=colour%3D");
        let found = search(site, who, &format!("{query}red")).await;
        assert_eq!(found["total_count"], *count, "{query}");
        assert_eq!(listing.matches(element).count(), *count, "{listing}");
        if *count == 0 {
            assert_eq!(
                found,
                search(site, who, &format!("{query}blue")).await,
                "a right guess looks like a wrong one"
            );
        }
    }
    counts
}

#[tokio::test]
async fn an_object_counts_only_by_attributes_that_the_caller_may_read() {
    let site = site().await;
    let allow = |action| statement("Allow", action, "/*", json!({}));
    let by_tag = json!({ "StringEquals": { "s3:ExistingObjectTag/name": "open/a" } });
    let by_version = json!({ "Null": { "s3:VersionId": "false" } });
    for (mut statements, of_current, of_versions) in [
        (vec![], [0, 0], [0, 0]),
        (vec![allow("s3:GetObject")], [0, 3], [0, 3]),
        (vec![allow("s3:GetObjectTagging")], [3, 0], [3, 0]),
        (vec![allow("s3:GetObjectVersion")], [0, 0], [0, 6]),
        (
            vec![
                allow("s3:Get*"),
                statement("Deny", "s3:Get*", "/secret/*", json!({})),
            ],
            [2, 2],
            [4, 4],
        ),
        (
            vec![
                allow("s3:Get*"),
                statement("Deny", "s3:Get*", "/*", by_version),
            ],
            [3, 3],
            [3, 3],
        ),
        (
            vec![statement("Allow", "s3:Get*", "/*", by_tag)],
            [1, 1],
            [2, 2],
        ),
    ] {
        statements.push(statement("Allow", "s3:ListBucket*", "", json!({})));
        give_bob(&site, statements).await;
        assert_eq!(check_attributes(&site, "bob", false).await, of_current);
        assert_eq!(check_attributes(&site, "bob", true).await, of_versions);
    }
}

#[tokio::test]
async fn not_even_the_owner_finds_headers_that_need_the_key_of_a_client() {
    let site = site().await;
    assert_eq!(check_attributes(&site, "alice", false).await, [3, 3]);
    site.metadata.change_rows::<ObjectKey>(|row| {
        row.attributes.as_mut().unwrap().encryption = Some(Encryption {
            mode: EncryptionMode::Customer.into(),
            ..Encryption::default()
        });
    });
    assert_eq!(check_attributes(&site, "alice", false).await, [3, 0]);
}

#[tokio::test]
async fn a_search_needs_the_permission_to_list_all_keys_with_its_prefix() {
    let site = site().await;
    let allow = |condition| {
        statement(
            "Allow",
            "s3:ListBucket",
            "",
            json!({ "StringLike": condition }),
        )
    };
    give_bob(
        &site,
        vec![
            allow(json!({ "s3:prefix": "open/*" })),
            allow(json!({ "s3:delimiter": "/" })),
        ],
    )
    .await;
    let found = search(&site, "bob", "prefix=open%2F").await;
    assert!(
        found["total_count"] == 2 && found["scanned"] == 2,
        "{found}"
    );
    assert!(found["entries"][0].get("version_id").is_none());
    let of_alice = search(&site, "alice", "limit=1").await;
    let token = format!("token={}", of_alice["token"].as_str().unwrap());
    for query in [
        "prefix=open",
        "group=%2F",
        "name=open%2Fa",
        "prefix=open%2F&versions",
        "prefix=open%2F&as_of=5",
        &token,
    ] {
        let refused = get(
            &site,
            "bob",
            &format!("/v1/catalog?bucket=bucket&count&{query}"),
        )
        .await;
        assert!(refused.text().contains("AccessDenied"), "{query}");
    }
    assert_eq!(
        document(&get(&site, "bob", "/v1/catalog").await)["scanned"],
        0
    );
}

#[tokio::test]
async fn a_search_of_all_buckets_passes_over_those_that_are_denied() {
    let site = site().await;
    assert_eq!(
        document(&get(&site, "alice", "/v1/catalog").await)["scanned"],
        3
    );
    let mut denial = statement("Deny", "s3:ListBucket", "", json!({}));
    denial["Principal"] = "*".into();
    site.call(
        Method::PUT,
        "/bucket?policy",
        json!({ "Version": "2012-10-17", "Statement": [denial] }).to_string(),
    )
    .await;
    assert_eq!(
        document(&get(&site, "alice", "/v1/catalog").await)["scanned"],
        0
    );
}
