//! The spellings of a rename's source.

use http::Method;

use crate::fakes::{Got, Site};

/// Writes an object whose content is its path.
async fn put(site: &Site, path: &str) {
    let target = format!("/bucket/{path}");
    let got = site.call(Method::PUT, &target, path.to_owned()).await;
    assert_eq!(got.status, 200, "{}", got.text());
}

async fn with_objects(paths: &[&str]) -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    for path in paths {
        put(&site, path).await;
    }
    site
}

async fn rename(site: &Site, source: &str, path: &str) -> Got {
    let target = format!("/bucket/{path}?renameObject=");
    let headers = [("x-amz-rename-source", source)];
    site.call_with(Method::PUT, &target, &headers, "").await
}

async fn content(site: &Site, path: &str) -> String {
    let target = format!("/bucket/{path}");
    site.call(Method::GET, &target, "").await.text()
}

#[tokio::test]
async fn every_spelling_works_again_and_again_onto_an_existing_object() {
    let site = with_objects(&["done"]).await;
    for (path, encoded, plain) in [("a%20b", "a%20b", "a b"), ("c%2541", "c%2541", "c%41")] {
        let mut sources = vec![format!("/bucket/{encoded}")];
        for start in ["", "/", "bucket/"] {
            sources.extend([encoded, plain].map(|key| format!("{start}{key}")));
        }
        for source in sources.iter().flat_map(|source| [source, source]) {
            put(&site, path).await;
            let got = rename(&site, source, "done").await;
            assert_eq!(got.status, 200, "{source}: {}", got.text());
            assert_eq!(got.header("x-cairn-replaced"), "true");
            assert_eq!(content(&site, "done").await, path);
        }
    }
}

#[tokio::test]
async fn a_repeated_rename_does_not_replace_its_result_through_another_reading() {
    for (source, first, second) in [("bucket/a", "bucket/a", "a"), ("a%3Ab", "a%3Ab", "a%253Ab")] {
        let site = with_objects(&[first, second]).await;
        let got = rename(&site, source, "done").await;
        assert_eq!(got.header("x-cairn-replaced"), "false");
        let again = rename(&site, source, "done").await;
        assert_eq!(again.refusal(), (404, "NoSuchKey".to_owned()));
        assert_eq!(content(&site, "done").await, first);
        assert_eq!(content(&site, second).await, second);

        let exact = rename(&site, &format!("/bucket/{second}"), "done").await;
        assert_eq!(exact.status, 200);
        assert_eq!(content(&site, "done").await, second);
    }
}

#[tokio::test]
async fn an_earlier_reading_that_appears_later_does_not_replace_the_result_either() {
    let site = with_objects(&["a"]).await;
    assert_eq!(rename(&site, "bucket/a", "done").await.status, 200);
    put(&site, "bucket/a").await;
    assert_eq!(rename(&site, "bucket/a", "done").await.status, 404);
    assert_eq!(content(&site, "done").await, "a");
}

#[tokio::test]
async fn a_source_that_exists_both_decoded_and_as_it_is_replaces_nothing() {
    let site = with_objects(&["a%3Ab", "a%253Ab", "done"]).await;
    let got = rename(&site, "a%3Ab", "done").await;
    assert_eq!(got.refusal(), (400, "InvalidRequest".to_owned()));
    assert_eq!(content(&site, "done").await, "done");
    // The destination is no reading of the source.
    assert_eq!(rename(&site, "a%3Ab", "a%253Ab").await.status, 200);
    assert_eq!(content(&site, "a%253Ab").await, "a%3Ab");
}
