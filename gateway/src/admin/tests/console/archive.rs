//! Archives of folders and selections, in the console and in the JSON API.

use std::io::{Cursor, Read as _};

use http::Method;
use serde_json::{Value, json};
use zip::ZipArchive;

use super::{Browser, value};
use crate::fakes::Got;

impl Browser {
    async fn put(&mut self, key: &str, content: &str) {
        let target = format!("/s3/bucket/{key}");
        let put = self.send(Method::PUT, &target, content).await;
        assert_eq!(put.status, 200, "{}", put.text());
    }

    /// Sends the form of the page.
    async fn download(&mut self, selection: &Value) -> Got {
        let document = selection.to_string();
        let counted = self.send(Method::POST, "/archive/count", &document).await;
        let mut selection = selection.clone();
        selection["proof"] = value(&counted)["proof"].clone();
        let form = format!("selection={selection}\r\n");
        let request = http::Request::post("/archive");
        self.request(request, &form).await
    }
}

/// Returns the names and the contents in an archive.
fn unpack(got: &Got) -> Vec<(String, String)> {
    assert!(got.whole, "the archive ended with an error");
    let mut archive = ZipArchive::new(Cursor::new(got.body.to_vec())).unwrap();
    let count = archive.len();
    let read = |at| {
        let mut file = archive.by_index(at).unwrap();
        let mut content = String::new();
        file.read_to_string(&mut content).unwrap();
        (file.name().unwrap().into_owned(), content)
    };
    (0..count).map(read).collect()
}

fn files(found: &[(&str, &str)]) -> Vec<(String, String)> {
    let owned = |(name, content): &(&str, &str)| ((*name).to_owned(), (*content).to_owned());
    found.iter().map(owned).collect()
}

#[tokio::test]
async fn an_archive_has_the_selected_objects_under_their_names() {
    let mut browser = Browser::signed_in().await;
    let long = "0123456789".repeat(20_000);
    for (key, content) in [
        ("a/%C3%A9%20%26.txt", "text"),
        ("a/long", long.as_str()),
        ("a/sub/", ""),
        ("a/sub/x", "x"),
        ("a/sub2/y", "y"),
        ("a/z", "z"),
    ] {
        browser.put(key, content).await;
    }
    let selection = json!({"bucket": "bucket", "folder": "a/", "objects": ["é &.txt", "long"], "folders": ["sub/"]});
    let got = browser.download(&selection).await;
    assert_eq!(got.status, 200);
    assert_eq!(got.header("content-type"), "application/zip");
    let name = "attachment; filename*=UTF-8''a.zip";
    assert_eq!(got.header("content-disposition"), name);
    let expected = [
        ("long", long.as_str()),
        ("sub/", ""),
        ("sub/x", "x"),
        ("é &.txt", "text"),
    ];
    assert_eq!(unpack(&got), files(&expected));
    let whole = json!({"bucket": "bucket", "folder": "a/sub/", "folders": [""]});
    let got = browser.download(&whole).await;
    assert_eq!(
        unpack(&got),
        files(&[("x", "x")]),
        "without the folder itself"
    );
}

#[tokio::test]
async fn a_failure_does_not_leave_a_complete_archive() {
    let mut browser = Browser::signed_in().await;
    browser.put("a", &"a".repeat(100_000)).await;
    browser.put("b", "b").await;
    let policy = json!({"Version": "2012-10-17", "Statement": {
        "Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/b"}});
    let policy = policy.to_string();
    let put = browser.send(Method::PUT, "/s3/bucket?policy", &policy);
    assert_eq!(put.await.status, 204);
    let selection = json!({"bucket": "bucket", "folders": [""]});
    let got = browser.download(&selection).await;
    assert!(!got.whole, "the connection breaks");
    assert!(ZipArchive::new(Cursor::new(got.body.to_vec())).is_err());
    let refused = json!({"bucket": "bucket", "objects": ["b"]});
    let got = browser.download(&refused).await;
    assert_eq!(got.status, 403, "nothing was sent before");
}

#[tokio::test]
async fn only_a_page_of_the_user_gets_an_archive() {
    let mut browser = Browser::signed_in().await;
    browser.put("a", "a").await;
    let form = r#"selection={"bucket":"bucket","objects":["a"],"proof":"guess"}"#;
    let request = http::Request::post("/archive");
    let got = browser.request(request, form).await;
    assert_eq!(got.status, 403, "{}", got.text());
    browser.cookie.clear();
    let request = http::Request::post("/archive");
    assert_eq!(browser.request(request, form).await.status, 401);
}

#[tokio::test]
async fn no_entry_leads_out_of_the_archive() {
    let mut browser = Browser::signed_in().await;
    let keys = ["in/../../up.txt", "in//top", "in/fine"];
    let operations = keys.map(|key| json!({"put": {"key": key, "base64": "MTc="}}));
    let commit = json!({ "operations": operations }).to_string();
    let made = browser
        .send(Method::POST, "/v1/buckets/bucket/commit", &commit)
        .await;
    assert_eq!(made.status, 200, "{}", made.text());
    let got = browser
        .download(&json!({"bucket": "bucket", "folder": "in/", "folders": [""]}))
        .await;
    let expected = [
        ("_cairn-renamed/%2E%2E/%2E%2E/up.txt", "17"),
        ("_cairn-renamed/%/top", "17"),
        ("fine", "17"),
    ];
    assert_eq!(unpack(&got), files(&expected));
}

async fn from_api(browser: &Browser, selection: Value) -> Got {
    let (target, agent) = ("/v1/buckets/bucket/archive", [("user-agent", "script")]);
    browser
        .site
        .call_with(Method::POST, target, &agent, selection.to_string())
        .await
}

#[tokio::test]
async fn the_api_selects_by_keys_or_by_a_prefix() {
    let mut browser = Browser::signed_in().await;
    for key in ["a/1", "a/2", "b"] {
        browser.put(key, key).await;
    }
    let got = from_api(&browser, json!({"keys": ["b", "a/1", "b"]})).await;
    assert_eq!(unpack(&got), files(&[("a/1", "a/1"), ("b", "b")]));
    let got = from_api(&browser, json!({"prefix": "a"})).await;
    assert_eq!(unpack(&got), files(&[("a/1", "a/1"), ("a/2", "a/2")]));
    assert_eq!(from_api(&browser, json!({"prefix": "c"})).await.status, 404);
    let too_many: Vec<String> = (0..10_001).map(|key| key.to_string()).collect();
    for selection in [
        json!({}),
        json!({"keys": []}),
        json!({"keys": [""]}),
        json!({"keys": ["b"], "prefix": ""}),
        json!({"keys": too_many}),
    ] {
        assert_eq!(from_api(&browser, selection).await.status, 400);
    }
}

#[tokio::test]
async fn the_api_never_leaves_out_a_missing_or_denied_object() {
    let mut browser = Browser::signed_in().await;
    browser.put("a", &"a".repeat(100_000)).await;
    browser.put("denied", "b").await;
    let policy = json!({"Version": "2012-10-17", "Statement": {
        "Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/denied",
        "Condition": {"StringEquals": {"aws:UserAgent": "script"}}}});
    browser
        .send(Method::PUT, "/s3/bucket?policy", &policy.to_string())
        .await;
    for (key, status) in [("denied", 403), ("missing", 404)] {
        assert_eq!(
            from_api(&browser, json!({"keys": [key]})).await.status,
            status
        );
        let late = from_api(&browser, json!({"keys": ["a", key]})).await;
        assert!(!late.whole && ZipArchive::new(Cursor::new(late.body)).is_err());
    }
}

#[tokio::test]
async fn an_entry_can_be_unpacked_without_knowing_its_length() {
    let mut browser = Browser::signed_in().await;
    for length in [0, 1, 65_535, 65_536, 200_000] {
        let content = "a".repeat(length);
        browser.put("a", &content).await;
        let got = from_api(&browser, json!({"keys": ["a"]})).await;
        assert_eq!(unpack(&got), files(&[("a", &content)]));
        let header_len = 30 + usize::from(got.body[26] + got.body[28]);
        let mut data = flate2::bufread::DeflateDecoder::new(&got.body[header_len..]);
        assert_eq!(std::io::read_to_string(&mut data).unwrap(), content);
        assert!(data.into_inner().starts_with(b"PK\x07\x08"));
    }
}
