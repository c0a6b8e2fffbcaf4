//! Each port names the other.

use axum::body::Body;
use cairn_admin::{BaseUrl, ConsoleSettings};
use http::Request;
use http_body_util::BodyExt as _;
use tokio::net::TcpListener;

use super::Browser;
use crate::fakes::Site;

#[tokio::test]
async fn the_console_names_the_s3_endpoint_to_signed_requests() {
    let mut browser = Browser::open().await;
    for (target, begin) in [("/", "<?xml"), ("/bucket/key", "<?xml"), ("/v1/users", "{")] {
        let signed = Request::get(target).header("authorization", "AWS4-HMAC-SHA256 Credential=a");
        let got = browser.request(signed, "").await;
        let text = got.text();
        assert_eq!(got.status, 400);
        assert!(
            text.starts_with(begin) && text.contains("http://127.0.0.1:9000"),
            "{text}"
        );
    }
    let behind_proxy = Request::get("/").header("authorization", "Basic YTpi");
    assert_eq!(browser.request(behind_proxy, "").await.status, 200);
}

#[tokio::test]
async fn the_s3_port_names_the_console_only_to_browsers() {
    let site = Site::new(1, 0).with_bucket().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let link = format!("href=\"http://{}/\"", listener.local_addr().unwrap());
    let site =
        site.with_parts(|parts| parts.console = Some((listener, ConsoleSettings::default())));
    let (browser, denied) = (
        "text/html,application/xhtml+xml",
        "<Code>AccessDenied</Code>",
    );
    for (target, accepted, expected) in [
        ("/", browser, link.as_str()),
        ("/", "text/html, image/gif, */*", denied),
        ("/bucket", browser, denied),
    ] {
        let request = Request::get(target)
            .header("host", "127.0.0.1:9000")
            .header("accept", accepted);
        let response = site
            .gateway
            .respond(request.body(Body::empty()).unwrap())
            .await;
        assert_eq!(response.status(), 403);
        let body = response.into_body().collect().await.unwrap().to_bytes();
        assert!(
            String::from_utf8_lossy(&body).contains(expected),
            "{body:?}"
        );
    }
}

#[tokio::test]
async fn stored_pages_are_sandboxed_if_s3_has_the_origin_of_the_console() {
    for (s3_url, expected) in [("https://a.example", true), ("https://s3.a.example", false)] {
        let settings = ConsoleSettings {
            url: Some(BaseUrl::parse_console("https://a.example/ui/").unwrap()),
            s3_url: BaseUrl::parse(s3_url).ok(),
            ..ConsoleSettings::default()
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let site = Site::new(1, 0).with_bucket().await;
        let site = site.with_parts(|parts| parts.console = Some((listener, settings)));
        let call = |method| site.call_as("alice", method, "/bucket/page.html", &[], "");
        assert_eq!(call(http::Method::PUT).await.status, 200);
        let page = call(http::Method::GET).await;
        assert_eq!(page.status, 200);
        let policy = page.headers.get("content-security-policy");
        assert_eq!(policy.is_some_and(|policy| policy == "sandbox"), expected);
    }
}
