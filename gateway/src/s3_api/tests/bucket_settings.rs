//! Settings of buckets, and what CORS rules do to other requests.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_s3::{Code, S3Error};
use http::{Method, Request};

use crate::app;
use crate::fakes::keyspace::bucket::{BucketKey, BucketSettingKey, BucketSettingRow};
use crate::fakes::{Fault, Got, Site};

const ORIGIN: (&str, &str) = ("origin", "https://app.example");
const RULES: &str = "<CORSConfiguration><CORSRule><AllowedOrigin>https://*.example</AllowedOrigin>\
                     <AllowedMethod>GET</AllowedMethod><AllowedMethod>PUT</AllowedMethod>\
                     <AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader></CORSRule></CORSConfiguration>";
const TAGS: &str =
    "<Tagging><TagSet><Tag><Key>team</Key><Value>blue</Value></Tag></TagSet></Tagging>";
const BLOCK: &str = "<PublicAccessBlockConfiguration><BlockPublicAcls>TRUE</BlockPublicAcls>\
                     </PublicAccessBlockConfiguration>";

fn refusal(status: u16, code: &str) -> (u16, String) {
    (status, code.to_owned())
}

/// Sends a request without a signature.
async fn unsigned(site: &Site, method: &str, target: &str, headers: &[(&str, &str)]) -> Got {
    let mut request = Request::builder().method(method).uri(target);
    if !headers.iter().any(|(name, _)| *name == "host") {
        request = request.header("host", "s3.test");
    }
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(Bytes::new()).unwrap();
    site.send(request, Bytes::new()).await
}

async fn preflight(site: &Site, target: &str, method: &str) -> Got {
    let headers = [
        ORIGIN,
        ("access-control-request-method", method),
        ("access-control-request-headers", "Content-Type,x-amz-date"),
    ];
    unsigned(site, "OPTIONS", target, &headers).await
}

#[tokio::test]
async fn a_setting_is_stored_read_replaced_and_deleted() {
    let site = Site::new(1, 0).with_bucket().await;
    for (parameter, document, stored, shown, missing) in [
        (
            "cors",
            RULES,
            200,
            "<ExposeHeader>ETag</ExposeHeader>",
            "NoSuchCORSConfiguration",
        ),
        (
            "tagging",
            TAGS,
            204,
            "<Key>team</Key><Value>blue</Value>",
            "NoSuchTagSet",
        ),
        (
            "publicAccessBlock",
            BLOCK,
            200,
            "<BlockPublicAcls>true</BlockPublicAcls><BlockPublicPolicy>false</BlockPublicPolicy>",
            "NoSuchPublicAccessBlockConfiguration",
        ),
    ] {
        let target = format!("/bucket?{parameter}");
        let none = site.call(Method::GET, &target, "").await;
        assert_eq!(none.refusal(), refusal(404, missing));
        for _ in 0..2 {
            let put = site.call(Method::PUT, &target, document).await;
            assert_eq!(
                (put.status.as_u16(), put.body.len()),
                (stored, 0),
                "{}",
                put.text()
            );
        }
        let got = site.call(Method::GET, &target, "").await;
        assert_eq!(got.status, 200);
        assert!(got.text().contains(shown), "{}", got.text());
        for method in [Method::GET, Method::PUT, Method::DELETE] {
            let foreign = site.call_as("bob", method, &target, &[], document).await;
            assert_eq!(foreign.refusal(), refusal(403, "AccessDenied"));
        }
        let wrong = site.call(Method::PUT, &target, "<Wrong/>").await;
        assert_eq!(wrong.refusal(), refusal(400, "MalformedXML"));
        assert!(wrong.element("Message").contains("line 1, column 1"));
        for _ in 0..2 {
            let gone = site.call(Method::DELETE, &target, "").await;
            assert_eq!(gone.status, 204);
        }
        let none = site.call(Method::GET, &target, "").await;
        assert_eq!(none.refusal(), refusal(404, missing));
    }
    site.call(Method::PUT, "/bucket?tagging", TAGS).await;
    assert_eq!(site.call(Method::DELETE, "/bucket", "").await.status, 204);
    assert!(site.metadata.rows::<BucketSettingKey>().is_empty());
}

#[tokio::test]
async fn an_empty_list_of_tags_removes_those_of_the_bucket() {
    let site = Site::new(1, 0).with_bucket().await;
    for empty in ["<Tagging/>", "<Tagging><TagSet/></Tagging>"] {
        site.call(Method::PUT, "/bucket?tagging", TAGS).await;
        let put = site.call(Method::PUT, "/bucket?tagging", empty).await;
        assert_eq!(put.status, 204, "{}", put.text());
        let none = site.call(Method::GET, "/bucket?tagging", "").await;
        assert_eq!(none.refusal(), refusal(404, "NoSuchTagSet"));
    }
}

#[tokio::test]
async fn a_bucket_is_created_with_tags() {
    let site = Site::new(1, 0);
    let tags = "<Tags><Tag><Key>team</Key><Value></Value></Tag></Tags>";
    let document = format!("<CreateBucketConfiguration>{tags}</CreateBucketConfiguration>");
    let made = site.call(Method::PUT, "/bucket", document).await;
    assert_eq!(made.status, 200, "{}", made.text());
    let got = site.call(Method::GET, "/bucket?tagging", "").await;
    assert_eq!(
        (got.element("Key"), got.element("Value")),
        ("team".into(), String::new())
    );
}

#[tokio::test]
async fn a_preflight_needs_no_signature_and_no_object() {
    let site = Site::new(1, 0).with_bucket().await;
    let not_enabled = "CORSResponse: CORS is not enabled for this bucket.";
    // The response does not reveal whether the bucket exists.
    for target in ["/bucket/missing", "/nowhere/key", "/"] {
        let got = preflight(&site, target, "PUT").await;
        assert_eq!(got.refusal(), refusal(403, "AccessForbidden"), "{target}");
        assert_eq!(got.element("Message"), not_enabled);
    }
    site.call(Method::PUT, "/bucket?cors", RULES).await;
    for target in [
        "/bucket/missing",
        "/bucket",
        "/bucket/a/b?X-Amz-Signature=s",
    ] {
        let got = preflight(&site, target, "PUT").await;
        assert_eq!(
            (got.status.as_u16(), got.body.len()),
            (200, 0),
            "{}",
            got.text()
        );
        for (name, value) in [
            ("access-control-allow-origin", ORIGIN.1),
            ("access-control-allow-credentials", "true"),
            ("access-control-allow-methods", "GET, PUT"),
            ("access-control-allow-headers", "content-type, x-amz-date"),
            ("access-control-expose-headers", "ETag"),
            (
                "vary",
                "Origin, Access-Control-Request-Headers, Access-Control-Request-Method",
            ),
        ] {
            assert_eq!(got.header(name), value, "{target}");
        }
        let other = preflight(&site, target, "DELETE").await;
        assert_eq!(other.refusal(), refusal(403, "AccessForbidden"));
        assert!(
            other
                .element("Message")
                .contains("This CORS request is not allowed")
        );
        assert!(!other.headers.contains_key("access-control-allow-origin"));
    }
}

#[tokio::test]
async fn every_response_of_the_bucket_has_the_headers_of_its_rule() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket?cors", RULES).await;
    let allowed = |got: &Got| got.headers.get("access-control-allow-origin").cloned();
    let call =
        async |method: Method, target: &str| site.call_with(method, target, &[ORIGIN], "x").await;
    let long = format!("/bucket/{}", "k".repeat(1_025));
    for (method, target, status) in [
        (Method::PUT, "/bucket/key", 200),
        (Method::GET, "/bucket/key", 200),
        (Method::GET, "/bucket/missing", 404),
        (Method::GET, "/bucket?list-type=2", 200),
        (Method::GET, &long, 400),
    ] {
        let got = call(method.clone(), target).await;
        assert_eq!(got.status, status, "{method} {target}");
        assert_eq!(allowed(&got).unwrap(), ORIGIN.1, "{method} {target}");
        assert_eq!(got.header("access-control-allow-methods"), "GET, PUT");
    }
    let refused = unsigned(&site, "GET", "/bucket/key", &[ORIGIN]).await;
    assert_eq!(refused.status, 403);
    assert_eq!(allowed(&refused).unwrap(), ORIGIN.1);
    // No rule allows these, and they work without its headers.
    let deleted = call(Method::DELETE, "/bucket/key").await;
    assert_eq!((deleted.status.as_u16(), allowed(&deleted)), (204, None));
    let same_origin = site.call(Method::GET, "/bucket", "").await;
    assert_eq!(
        (same_origin.status.as_u16(), allowed(&same_origin)),
        (200, None)
    );
    let buckets = call(Method::GET, "/").await;
    assert_eq!((buckets.status.as_u16(), allowed(&buckets)), (200, None));
}

#[tokio::test]
async fn caches_keep_the_responses_for_different_origins_apart() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket?cors", RULES).await;
    site.call(Method::PUT, "/bucket/key", "x").await;
    let all = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method";
    for (origin, vary) in [
        (None, "Origin"),
        (Some(ORIGIN), all),
        (Some(("origin", "https://other.test")), all),
    ] {
        for (method, target, condition) in [
            (Method::GET, "/bucket/key", None),
            (Method::GET, "/bucket/key", Some(("if-none-match", "*"))),
            (Method::HEAD, "/bucket/missing", None),
            (Method::GET, "/bucket", None),
            (Method::GET, "/nowhere/key", None),
            (Method::OPTIONS, "/bucket/key", None),
        ] {
            let headers: Vec<_> = origin.into_iter().chain(condition).collect();
            let got = site.call_with(method.clone(), target, &headers, "").await;
            assert_eq!(got.header("vary"), vary, "{method} {target} {headers:?}");
        }
    }
}

#[tokio::test]
async fn the_headers_cost_no_query_if_the_request_has_read_its_bucket() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket?cors", RULES).await;
    site.call(Method::PUT, "/bucket/key", "x").await;
    let queries = async |headers: &[(&str, &str)]| {
        let before = site.metadata.answered();
        let got = site
            .call_with(Method::GET, "/bucket/key", headers, "")
            .await;
        assert_eq!(got.status, 200);
        site.metadata.answered() - before
    };
    // The first request reads the rules.
    queries(&[ORIGIN]).await;
    assert_eq!(queries(&[ORIGIN]).await, queries(&[]).await);
}

/// Otherwise a page could not read the error and repeat its request.
#[tokio::test]
async fn errors_of_the_server_have_the_headers_too() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket?cors", RULES).await;
    assert_eq!(preflight(&site, "/bucket/key", "PUT").await.status, 200);
    site.metadata.fault(Fault::Full);
    let full = site
        .call_with(Method::PUT, "/bucket/key", &[ORIGIN], "x")
        .await;
    assert_eq!(full.status, 507);
    assert_eq!(full.header("access-control-allow-origin"), ORIGIN.1);
    let request = Request::get("/bucket/key")
        .header("host", "s3.test")
        .header(ORIGIN.0, ORIGIN.1);
    let request = request.body(()).unwrap();
    let busy = S3Error::new(Code::SlowDown);
    let refused = app::refuse(&site.gateway.inner, &request, &busy);
    assert_eq!(refused.headers()["access-control-allow-origin"], ORIGIN.1);
    site.metadata.set_down(true);
    let clock = Arc::clone(&site.clock);
    let passing = tokio::spawn(async move {
        loop {
            clock.advance(Duration::from_millis(100));
            tokio::task::yield_now().await;
        }
    });
    let down = site
        .call_with(Method::PUT, "/bucket/key", &[ORIGIN], "x")
        .await;
    assert!(down.status.is_server_error(), "{}", down.text());
    assert_eq!(down.header("access-control-allow-origin"), ORIGIN.1);
    // This gateway remembers the rules of one bucket only.
    assert_eq!(preflight(&site, "/bucket/key", "PUT").await.status, 200);
    let unknown = preflight(&site, "/other/key", "PUT").await;
    assert_eq!(unknown.refusal(), refusal(503, "ServiceUnavailable"));
    passing.abort();
}

#[tokio::test]
async fn settings_are_sent_again_only_after_a_change() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket?cors", RULES).await;
    assert_eq!(preflight(&site, "/bucket", "PUT").await.status, 200);
    // The row is damaged, so reading it again would fail.
    let (key, row) = site.metadata.rows::<BucketSettingKey>().remove(0);
    let mut broken = row.clone();
    broken.document = Bytes::from_static(b"{");
    site.metadata.put_row(&key, &broken);
    assert_eq!(preflight(&site, "/bucket", "PUT").await.status, 200);
    // Another gateway changes the settings.
    let json = String::from_utf8(row.document.to_vec()).unwrap();
    let document = json.replace("PUT", "HEAD").into();
    site.metadata.put_row(
        &key,
        &BucketSettingRow {
            document,
            ..Default::default()
        },
    );
    let (bucket, _) = site.metadata.rows::<BucketKey>().remove(0);
    site.metadata
        .change_row(&bucket, |row| row.settings = Bytes::from_static(&[9; 12]));
    assert_eq!(preflight(&site, "/bucket", "PUT").await.status, 403);
    assert_eq!(preflight(&site, "/bucket", "HEAD").await.status, 200);
}

#[tokio::test]
async fn default_origins_apply_only_to_buckets_without_rules() {
    let site = Site::new(1, 0).with_bucket().await;
    let set = async |origin: &str| {
        let body = serde_json::json!({ "origins": [origin] }).to_string();
        site.call_as("root", Method::PUT, "/v1/cors", &[], body)
            .await
            .status
    };
    for wrong in [
        "",
        "app.example",
        "https://app.example/",
        "https://a,*",
        "https://*.*",
    ] {
        assert_eq!(set(wrong).await, 400, "{wrong}");
    }
    for (origin, status) in [("https://other.test", 403), (ORIGIN.1, 200), ("*", 200)] {
        assert_eq!(set(origin).await, 200);
        assert_eq!(
            preflight(&site, "/bucket/key", "DELETE").await.status,
            status,
            "{origin}"
        );
    }
    let put = site
        .call_as("root", Method::PUT, "/bucket/key", &[ORIGIN], "")
        .await;
    assert_eq!(put.header("access-control-allow-origin"), "*");
    assert!(put.header("access-control-expose-headers").contains("etag"));
    assert!(!put.headers.contains_key("access-control-allow-credentials"));
    site.call(Method::PUT, "/bucket?cors", RULES).await;
    assert_eq!(preflight(&site, "/bucket/key", "DELETE").await.status, 403);
}
