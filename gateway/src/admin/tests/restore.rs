use cairn_s3::Timestamp;
use http::Method;
use serde_json::{Value, json};

use crate::fakes::keyspace::cluster::CountersKey;
use crate::fakes::{Got, Site};

const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

/// The state-machine time.
fn time(site: &Site) -> String {
    let counters = site.metadata.row(&CountersKey).unwrap();
    Timestamp::from_millis(counters.time_ms).to_iso8601()
}

async fn put(site: &Site, key: &str, headers: &[(&str, &str)], body: &'static str) {
    let target = format!("/bucket/{key}");
    let got = site.call_with(Method::PUT, &target, headers, body).await;
    assert_eq!(got.status, 200, "{}", got.text());
}

async fn get(site: &Site, key: &str) -> Got {
    site.call(Method::GET, &format!("/bucket/{key}"), "").await
}

async fn versioned() -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    let got = site.call(Method::PUT, "/bucket?versioning", ENABLED).await;
    assert_eq!(got.status, 200, "{}", got.text());
    site
}

async fn restore(site: &Site, document: &Value) -> Got {
    let target = "/v1/buckets/bucket/restore";
    let document = document.to_string();
    site.call_as("root", Method::POST, target, &[], document)
        .await
}

/// Restores one part, and returns what was done with which key, and the key after which the next
/// part begins.
async fn restored(site: &Site, document: &Value) -> (Vec<String>, Value) {
    let got = restore(site, document).await;
    assert_eq!(got.status, 200, "{}", got.text());
    let answer: Value = serde_json::from_str(&got.text()).unwrap();
    let keys = answer["keys"].as_array().unwrap().iter();
    let keys = keys.map(|one| {
        assert_eq!(one["error"], Value::Null);
        format!(
            "{} {}",
            one["change"].as_str().unwrap(),
            one["key"].as_str().unwrap()
        )
    });
    (keys.collect(), answer["next"].clone())
}

#[tokio::test]
async fn a_bucket_gets_back_to_its_old_state() {
    let site = versioned().await;
    let headers = [
        ("content-type", "text/x-old"),
        ("x-amz-meta-colour", "blue"),
    ];
    put(&site, "replaced", &headers, "old").await;
    let long = "a body that is longer than others".repeat(300).leak();
    put(&site, "deleted", &headers, long).await;
    put(&site, "same", &[], "same").await;
    let then = time(&site);
    let etag = get(&site, "deleted").await.header("etag").to_owned();
    put(&site, "replaced", &[], "new").await;
    put(&site, "created", &[], "new").await;
    site.call(Method::DELETE, "/bucket/deleted", "").await;
    let expected = ["deleted created", "restored deleted", "restored replaced"];
    let dry_run = restored(&site, &json!({ "to": then, "dry_run": true })).await;
    assert_eq!(dry_run, (expected.map(str::to_owned).to_vec(), Value::Null));
    assert_eq!(get(&site, "replaced").await.text(), "new", "a dry run");
    let did = restored(&site, &json!({ "to": then })).await;
    assert_eq!(did, dry_run);
    for (key, body) in [("replaced", "old"), ("deleted", long), ("same", "same")] {
        let got = get(&site, key).await;
        assert_eq!(got.text(), body, "{key}");
        if key != "same" {
            assert_eq!(got.header("content-type"), "text/x-old");
            assert_eq!(got.header("x-amz-meta-colour"), "blue");
        }
    }
    assert_eq!(get(&site, "deleted").await.header("etag"), etag);
    assert_eq!(get(&site, "created").await.status, 404);
    let again = restored(&site, &json!({ "to": then })).await;
    assert_eq!(again, (vec![], Value::Null), "nothing is left to do");
    assert_eq!(get(&site, "created").await.status, 404);
}

#[tokio::test]
async fn restored_objects_get_their_annotations_back() {
    let site = versioned().await;
    let annotation = "/bucket/key?annotation=&annotationName=name";
    put(&site, "key", &[], "same").await;
    let text = site.call(Method::PUT, annotation, "text").await;
    assert_eq!(text.status, 200, "{}", text.text());
    let then = time(&site);
    put(&site, "key", &[], "same").await;
    assert_eq!(site.call(Method::GET, annotation, "").await.status, 404);
    let (keys, _) = restored(&site, &json!({ "to": then })).await;
    assert_eq!(keys, ["restored key"]);
    assert_eq!(site.call(Method::GET, annotation, "").await.text(), "text");
    let (keys, _) = restored(&site, &json!({ "to": then })).await;
    assert!(keys.is_empty(), "{keys:?}");
}

#[tokio::test]
async fn only_keys_with_the_prefix_are_restored() {
    let site = versioned().await;
    let then = time(&site);
    for key in ["a/1", "b/1"] {
        put(&site, key, &[], "x").await;
    }
    let (keys, _) = restored(&site, &json!({ "to": then, "prefix": "b/" })).await;
    assert_eq!(keys, ["deleted b/1"]);
    assert_eq!(get(&site, "a/1").await.status, 200);
}

#[tokio::test]
async fn writes_during_a_restore_are_kept() {
    let site = versioned().await;
    put(&site, "a", &[], "old").await;
    put(&site, "b", &[], "old").await;
    let then = time(&site);
    put(&site, "a", &[], "new").await;
    put(&site, "b", &[], "new").await;
    let began = time(&site);
    put(&site, "a", &[], "newest").await;
    site.call(Method::DELETE, "/bucket/b", "").await;
    let (keys, _) = restored(&site, &json!({ "to": then, "began": began })).await;
    assert_eq!(keys, ["kept a", "kept b"]);
    assert_eq!(get(&site, "a").await.text(), "newest");
    assert_eq!(get(&site, "b").await.status, 404);
}

#[tokio::test]
async fn an_object_that_changes_after_it_was_read_is_kept() {
    use cairn_wire::metadata::entry::Command;

    use crate::fakes::Call;

    let site = versioned().await;
    put(&site, "a", &[], "old").await;
    let then = time(&site);
    put(&site, "a", &[], "new").await;
    let is_copy = |call: Call<'_>| matches!(call, Call::Propose(Command::CopyObject(_)));
    let log = site.metadata.log();
    let Some(Command::PutObject(mut newest)) = log.last().cloned() else {
        panic!("{log:?}");
    };
    newest.attributes.as_mut().unwrap().etag = "newest".to_owned();
    site.metadata.before(is_copy, move |metadata| {
        metadata.run(Command::PutObject(newest));
    });
    let (keys, _) = restored(&site, &json!({ "to": then })).await;
    assert_eq!(keys, ["kept a"]);
    assert_eq!(get(&site, "a").await.header("etag"), "\"newest\"");
}

#[tokio::test]
async fn many_keys_take_several_calls() {
    let site = versioned().await;
    let then = time(&site);
    // More than one call looks at.
    for key in 0..505 {
        put(&site, &format!("{key:03}"), &[], "").await;
    }
    site.clock.advance(std::time::Duration::from_secs(9));
    let (first, next) = restored(&site, &json!({ "to": then })).await;
    assert!(first.is_empty(), "all copies precede the deletions");
    let (second, next) = restored(&site, &json!({ "to": then, "after": next })).await;
    assert_eq!(second.len(), 500);
    let (rest, next) = restored(&site, &json!({ "to": then, "after": next })).await;
    assert_eq!((rest.len(), next), (5, Value::Null));
    let left = site.call(Method::GET, "/bucket", "").await;
    assert!(!left.text().contains("<Key>"));
}

#[tokio::test]
async fn a_restoration_that_is_impossible_is_refused() {
    let site = versioned().await;
    let then = time(&site);
    for document in [
        json!({}),
        json!({ "to": "yesterday" }),
        json!({ "to": "2999-01-01T00:00:00Z" }),
        json!({ "to": "1970-01-02T00:00:00Z" }),
        json!({ "to": then, "since": then }),
    ] {
        let got = restore(&site, &document).await;
        assert_eq!(got.status, 400, "{document} {}", got.text());
    }
    let target = "/v1/buckets/bucket/restore";
    let document = json!({ "to": then }).to_string();
    let got = site.call(Method::POST, target, document.clone()).await;
    assert_eq!(got.status, 403, "only root");
    let target = "/v1/buckets/no-such/restore";
    let got = site.call_as("root", Method::POST, target, &[], document);
    assert_eq!(got.await.status, 404);
}
