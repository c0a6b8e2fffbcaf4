//! Tests of websites through a complete gateway.

use bytes::Bytes;
use http::{Method, Request};
use serde_json::json;

use crate::fakes::{Got, Site, pattern};
use crate::settings::Settings;

const HOST: &str = "bucket.web.test";
const INDEX: &str = "<IndexDocument><Suffix>index.html</Suffix></IndexDocument>";
const ERROR: &str = "<ErrorDocument><Key>errors/page.html</Key></ErrorDocument>";

/// Sends a request of a browser.
async fn send(site: &Site, method: &str, host: &str, path: &str, headers: &[(&str, &str)]) -> Got {
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in [&[("host", host)], headers].concat() {
        request = request.header(name, value);
    }
    site.send(request.body(Bytes::new()).unwrap(), Bytes::new())
        .await
}

async fn get(site: &Site, path: &str) -> Got {
    send(site, "GET", HOST, path, &[]).await
}

/// Returns the status and the destination of a redirection.
async fn redirected(site: &Site, path: &str) -> (u16, String) {
    let got = get(site, path).await;
    (got.status.as_u16(), got.header("location").to_owned())
}

async fn put(site: &Site, key: &str, text: &'static str) {
    let target = format!("/bucket/{key}");
    let html = [("content-type", "text/html")];
    let got = site.call_with(Method::PUT, &target, &html, text).await;
    assert_eq!(got.status, 200, "{}", got.text());
}

async fn configure(site: &Site, content: &str) {
    let document = format!("<WebsiteConfiguration>{content}</WebsiteConfiguration>");
    let got = site.call(Method::PUT, "/bucket?website", document).await;
    assert_eq!(got.status, 200, "{}", got.text());
}

async fn open_to(site: &Site, actions: &[&str]) {
    let everyone = json!({
        "Effect": "Allow", "Principal": "*", "Action": actions,
        "Resource": ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"],
    });
    let policy = json!({ "Version": "2012-10-17", "Statement": [everyone] }).to_string();
    let got = site.call(Method::PUT, "/bucket?policy", policy).await;
    assert_eq!(got.status, 204, "{}", got.text());
}

/// A public website with some pages.
async fn website(content: &str) -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    for (key, text) in [
        ("index.html", "home"),
        ("docs/index.html", "docs"),
        ("docs/a.html", "a"),
        ("errors/page.html", "sorry"),
    ] {
        put(&site, key, text).await;
    }
    configure(&site, content).await;
    open_to(&site, &["s3:GetObject", "s3:ListBucket"]).await;
    site
}

#[tokio::test]
async fn folders_have_index_documents() {
    let site = website(INDEX).await;
    for (path, text) in [
        ("/", "home"),
        ("/?utm=1&X-Amz-Signature=a", "home"),
        ("/?Action=GetCallerIdentity", "home"),
        ("/docs/", "docs"),
        ("/docs/a.html", "a"),
        ("/docs%2Fa.html", "a"),
    ] {
        let got = get(&site, path).await;
        assert_eq!((got.status.as_u16(), got.text().as_str()), (200, text));
        assert_eq!(got.header("content-type"), "text/html");
        let head = send(&site, "HEAD", HOST, path, &[]).await;
        assert_eq!((head.status.as_u16(), head.body.len()), (200, 0));
        assert_eq!(head.header("content-length"), text.len().to_string());
    }
    let to = |url: &str| (302, url.to_owned());
    assert_eq!(redirected(&site, "/docs").await, to("/docs/"));
    assert_eq!(redirected(&site, "/docs?a=b").await, to("/docs/?a=b"));
    assert_eq!(get(&site, "/missing").await.status, 404);
    assert_eq!(get(&site, "/missing/").await.status, 404);
}

#[tokio::test]
async fn an_error_has_a_page_with_its_code() {
    let site = website(INDEX).await;
    let got = get(&site, "/%3Cscript%3E").await;
    assert_eq!(got.status, 404);
    assert_eq!(got.header("content-type"), "text/html; charset=utf-8");
    assert_eq!(got.header("x-amz-error-code"), "NoSuchKey");
    let text = got.text();
    assert!(text.contains("<li>Code: NoSuchKey</li>"), "{text}");
    assert!(text.contains("<li>Key: &lt;script&gt;</li>"), "{text}");
    let id = format!("<li>RequestId: {}</li>", got.header("x-amz-request-id"));
    assert!(text.contains(&id), "{text}");
    let head = send(&site, "HEAD", HOST, "/missing", &[]).await;
    assert_eq!((head.status.as_u16(), head.body.len()), (404, 0));
}

#[tokio::test]
async fn the_error_document_has_the_status_of_the_error() {
    let site = website(&format!("{INDEX}{ERROR}")).await;
    // The range and the condition are meant for the missing page.
    let headers = [("range", "bytes=0-1"), ("if-none-match", "*")];
    let got = send(&site, "GET", HOST, "/missing", &headers).await;
    assert_eq!((got.status.as_u16(), got.text().as_str()), (404, "sorry"));
    assert_eq!(got.header("x-amz-error-code"), "NoSuchKey");
    open_to(&site, &["s3:GetObject"]).await;
    let got = get(&site, "/missing").await;
    assert_eq!((got.status.as_u16(), got.text().as_str()), (403, "sorry"));
    site.call(Method::DELETE, "/bucket/errors/page.html", "")
        .await;
    let got = get(&site, "/missing").await;
    assert_eq!(got.status, 403);
    assert!(got.text().contains("Retrieve a Custom Error Document"));
}

#[tokio::test]
async fn an_error_document_can_redirect() {
    let site = website(&format!("{INDEX}{ERROR}")).await;
    let to = [("x-amz-website-redirect-location", "/docs/")];
    let got = site.call_with(Method::PUT, "/bucket/errors/page.html", &to, "x");
    assert_eq!(got.await.status, 200);
    let moved = (301, "/docs/".to_owned());
    assert_eq!(redirected(&site, "/missing").await, moved);
}

#[tokio::test]
async fn a_visitor_is_anonymous_even_with_a_signature() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "index.html", "home").await;
    configure(&site, INDEX).await;
    let mut signer = site.signer("alice");
    signer.host = HOST.to_owned();
    let signed = signer.sign(&Method::GET, "/index.html", &[], b"");
    let got = site.send(signed, Bytes::new()).await;
    assert_eq!(got.status, 403);
    assert!(got.text().contains("<li>Code: AccessDenied</li>"));
    open_to(&site, &["s3:GetObject"]).await;
    assert_eq!(get(&site, "/").await.text(), "home");
}

/// A policy must not see unverified values.
#[tokio::test]
async fn headers_of_signed_requests_are_no_conditions() {
    let site = website(INDEX).await;
    let policy = json!({ "Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*",
        "Condition": {"StringEquals": {"s3:authType": "REST-HEADER"}},
    }] });
    let got = site.call(Method::PUT, "/bucket?policy", policy.to_string());
    assert_eq!(got.await.status, 204);
    let headers = [("authorization", "AWS4-HMAC-SHA256 Credential=a")];
    let got = send(&site, "GET", HOST, "/", &headers).await;
    assert_eq!(got.status, 403);
}

#[tokio::test]
async fn only_get_and_head_are_allowed() {
    let site = website(INDEX).await;
    for method in ["PUT", "POST", "DELETE", "PATCH"] {
        let got = send(&site, method, HOST, "/index.html", &[]).await;
        assert_eq!(got.status, 405, "{method}");
        assert_eq!(got.header("allow"), "GET, HEAD");
        assert!(got.text().contains("<li>Code: MethodNotAllowed</li>"));
    }
    assert_eq!(get(&site, "/").await.text(), "home");
}

#[tokio::test]
async fn other_apis_are_not_at_the_host_of_a_website() {
    let site = website(INDEX).await;
    for path in [
        "/v1/users",
        "/cas/missing",
        "/health/live",
        "/metrics",
        "/bucket/index.html",
    ] {
        let got = get(&site, path).await;
        assert_eq!(got.header("x-amz-error-code"), "NoSuchKey", "{path}");
    }
}

#[tokio::test]
async fn a_host_without_a_website_says_so() {
    let site = Site::new(1, 0).with_bucket().await;
    for (host, status, code) in [
        (HOST, 404, "NoSuchWebsiteConfiguration"),
        ("nowhere.web.test", 404, "NoSuchBucket"),
        ("web.test", 404, "NoSuchBucket"),
        ("no_name.web.test", 400, "InvalidBucketName"),
    ] {
        let got = send(&site, "GET", host, "/", &[]).await;
        assert_eq!(got.status, status, "{host}");
        let line = format!("<li>Code: {code}</li>");
        assert!(got.text().contains(&line), "{}", got.text());
    }
}

#[tokio::test]
async fn a_bucket_can_have_the_whole_host_as_its_name() {
    let site = Site::new(1, 0);
    for (target, body) in [
        ("/web.test", ""),
        (
            "/web.test?website",
            "<WebsiteConfiguration><RedirectAllRequestsTo><HostName>www.example</HostName>\
                               <Protocol>https</Protocol></RedirectAllRequestsTo></WebsiteConfiguration>",
        ),
    ] {
        let got = site.call(Method::PUT, target, body).await;
        assert_eq!(got.status, 200, "{}", got.text());
    }
    let got = send(&site, "GET", "web.test:9000", "/a%20b?c=d", &[]).await;
    assert_eq!(got.status, 301);
    assert_eq!(got.header("location"), "https://www.example/a%20b?c=d");
}

#[tokio::test]
async fn routing_rules_redirect_before_and_after_the_read() {
    let rules = "<RoutingRules>\
        <RoutingRule><Condition><KeyPrefixEquals>old/</KeyPrefixEquals></Condition>\
        <Redirect><ReplaceKeyPrefixWith>docs/</ReplaceKeyPrefixWith></Redirect></RoutingRule>\
        <RoutingRule><Condition><HttpErrorCodeReturnedEquals>404</HttpErrorCodeReturnedEquals></Condition>\
        <Redirect><HostName>other.example</HostName><HttpRedirectCode>307</HttpRedirectCode>\
        <ReplaceKeyPrefixWith>#!/</ReplaceKeyPrefixWith></Redirect></RoutingRule></RoutingRules>";
    let site = website(&format!("{INDEX}{rules}")).await;
    let to = |status: u16, url: &str| (status, url.to_owned());
    let moved = to(301, "//bucket.web.test/docs/a.html");
    assert_eq!(redirected(&site, "/old/a.html").await, moved);
    let missing = to(307, "//other.example/#!/missing");
    assert_eq!(redirected(&site, "/missing").await, missing);
    assert_eq!(get(&site, "/docs/a.html").await.text(), "a");
}

#[tokio::test]
async fn an_object_can_redirect() {
    const NAME: &str = "x-amz-website-redirect-location";
    let site = website(INDEX).await;
    let to = [(NAME, "/docs/a.html?b=c")];
    let got = site.call_with(Method::PUT, "/bucket/old", &to, "x").await;
    assert_eq!(got.status, 200, "{}", got.text());
    let moved = |url: &str| (301, url.to_owned());
    assert_eq!(redirected(&site, "/old").await, moved("/docs/a.html?b=c"));
    for method in [Method::GET, Method::HEAD] {
        let got = site.call(method, "/bucket/old", "").await;
        assert_eq!((got.status.as_u16(), got.header(NAME)), (200, to[0].1));
    }
    // A copy never keeps the redirection of its source.
    let source = ("x-amz-copy-source", "bucket/old");
    let replace = ("x-amz-metadata-directive", "REPLACE");
    let other = (NAME, "https://a.example/");
    for (headers, redirect) in [
        (&[source][..], ""),
        (&[source, other][..], other.1),
        (&[source, other, replace][..], other.1),
        (&[source, replace][..], ""),
    ] {
        let got = site
            .call_with(Method::PUT, "/bucket/copy", headers, "")
            .await;
        assert_eq!(got.status, 200, "{}", got.text());
        let got = site.call(Method::HEAD, "/bucket/copy", "").await;
        assert_eq!(got.header(NAME), redirect, "{headers:?}");
    }
    let wrong = [(NAME, "docs/a.html")];
    let got = site
        .call_with(Method::PUT, "/bucket/old", &wrong, "x")
        .await;
    assert_eq!(got.refusal(), (400, "InvalidRedirectLocation".to_owned()));
}

#[tokio::test]
async fn ranges_and_conditions_apply_to_pages() {
    let site = website(INDEX).await;
    let body = pattern(10_000);
    site.call(Method::PUT, "/bucket/film", body.clone()).await;
    let got = send(&site, "GET", HOST, "/film", &[("range", "bytes=9-5000")]).await;
    assert_eq!(got.status, 206);
    assert_eq!(got.header("content-range"), "bytes 9-5000/10000");
    assert!(got.body == body[9..=5_000]);
    let etag = got.header("etag").to_owned();
    let got = send(&site, "GET", HOST, "/film", &[("if-none-match", &etag)]).await;
    assert_eq!((got.status.as_u16(), got.body.len()), (304, 0));
    let got = send(&site, "GET", HOST, "/film", &[("if-match", "\"other\"")]).await;
    assert_eq!(got.status, 412);
    let got = send(&site, "GET", HOST, "/film", &[("range", "bytes=10000-")]).await;
    assert_eq!(got.status, 416);
}

#[tokio::test]
async fn cors_rules_apply_to_pages_and_errors() {
    let site = website(INDEX).await;
    let origin = ("origin", "https://app.example");
    let rules = "<CORSConfiguration><CORSRule><AllowedOrigin>https://app.example</AllowedOrigin>\
                 <AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>";
    let ask = ("access-control-request-method", "GET");
    let got = send(&site, "OPTIONS", HOST, "/", &[origin, ask]).await;
    assert_eq!(got.status, 403);
    assert_eq!(
        site.call(Method::PUT, "/bucket?cors", rules).await.status,
        200
    );
    let got = send(&site, "OPTIONS", HOST, "/", &[origin, ask]).await;
    assert_eq!(got.status, 200);
    for (path, status) in [("/", 200), ("/missing", 404)] {
        let got = send(&site, "GET", HOST, path, &[origin]).await;
        assert_eq!(got.status, status);
        assert_eq!(got.header("access-control-allow-origin"), origin.1);
        let got = send(&site, "GET", HOST, path, &[("origin", "https://b.example")]).await;
        assert_eq!(got.header("access-control-allow-origin"), "");
        assert!(got.header("vary").starts_with("Origin, "));
        assert_eq!(get(&site, path).await.header("vary"), "Origin");
    }
}

#[tokio::test]
async fn a_website_that_nobody_could_visit_is_refused() {
    let site = Site::new(1, 0).with_bucket().await;
    let without = site.gateway_with(Settings::default());
    let document = format!("<WebsiteConfiguration>{INDEX}</WebsiteConfiguration>");
    let got = without.call(Method::PUT, "/bucket?website", document).await;
    assert_eq!(got.refusal(), (501, "NotImplemented".to_owned()));
    assert!(got.element("Message").contains("--website-domain"));
}
