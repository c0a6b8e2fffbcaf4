//! Visits of the console, without a browser and a socket.

mod archive;
mod audit;
mod gzip;
mod ports;
mod provider;
mod service_accounts;

use std::time::Duration;

use axum::body::Body;
use bytes::BytesMut;
use cairn_admin::{BaseUrl, Console, ConsoleSettings};
use http::header::{CONTENT_SECURITY_POLICY, SET_COOKIE};
use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use crate::fakes::{Got, Site};

const ALICE: &str = r#"{"access_key":"alicekey","secret_key":" alicesecret "}"#;

/// A browser with the page of the console.
struct Browser {
    site: Site,
    console: Console,
    cookie: String,
}

impl Browser {
    fn new(site: Site, settings: ConsoleSettings) -> Self {
        Self {
            site,
            console: Console::new(settings, None),
            cookie: String::new(),
        }
    }

    async fn open() -> Self {
        let site = Site::new(1, 0).with_bucket().await;
        let settings = ConsoleSettings {
            s3_port: 9_000,
            ..ConsoleSettings::default()
        };
        Self::new(site, settings)
    }

    async fn signed_in() -> Self {
        let mut browser = Self::open().await;
        let got = browser.send(Method::POST, "/session", ALICE).await;
        assert_eq!(got.status, 200, "{}", got.text());
        browser
    }

    /// Returns the same browser behind a load balancer that has chosen another gateway.
    fn at_another_gateway(&self) -> Self {
        Self {
            cookie: self.cookie.clone(),
            ..Self::new(self.site.another_gateway(), ConsoleSettings::default())
        }
    }

    /// Sends a request as the scripts of the console do.
    async fn send(&mut self, method: Method, target: &str, body: &str) -> Got {
        let request = Request::builder().method(method).uri(target);
        let request = request.header("x-cairn-console", "1");
        self.request(request, body).await
    }

    /// Sends a request as a link does.
    async fn visit(&mut self, target: &str) -> Got {
        self.request(Request::get(target), "").await
    }

    async fn request(&mut self, request: http::request::Builder, body: &str) -> Got {
        let mut request = request.header("host", "127.0.0.1:9001");
        if !self.cookie.is_empty() {
            request = request.header("cookie", &self.cookie);
        }
        let request = request.header("content-length", body.len());
        let request = request.body(Body::from(body.to_owned())).unwrap();
        let gateway = &self.site.gateway;
        let response = gateway.answer_console(&self.console, request).await;
        self.keep_cookies(&response);
        let (parts, mut body) = response.into_parts();
        let mut received = BytesMut::new();
        let mut whole = true;
        while let Some(frame) = body.frame().await {
            match frame {
                Ok(frame) => received.extend_from_slice(&frame.into_data().unwrap_or_default()),
                Err(_) => whole = false,
            }
        }
        Got {
            status: parts.status,
            headers: parts.headers,
            body: received.freeze(),
            whole,
        }
    }

    fn keep_cookies(&mut self, response: &Response<Body>) {
        for line in response.headers().get_all(SET_COOKIE) {
            let line = line.to_str().unwrap();
            assert!(line.contains("HttpOnly"), "{line}");
            let pair = line.split(';').next().unwrap();
            let name = pair.split('=').next().unwrap();
            let mut kept: Vec<&str> = self.cookie.split("; ").collect();
            kept.retain(|kept| !kept.is_empty() && !kept.starts_with(name));
            if !line.contains("Max-Age=0") {
                kept.push(pair);
            }
            self.cookie = kept.join("; ");
        }
    }
}

/// Returns the address of a console that a proxy serves below `/cairn`.
fn below_a_path() -> Option<BaseUrl> {
    BaseUrl::parse_console("http://127.0.0.1:9001/cairn/").ok()
}

fn value(got: &Got) -> Value {
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

#[tokio::test]
async fn a_user_signs_in_works_and_signs_out() {
    let mut browser = Browser::open().await;
    let before = value(&browser.send(Method::GET, "/session", "").await);
    assert_eq!(
        (&before["caller"], &before["provider"]),
        (&Value::Null, &json!(false))
    );
    let refused = browser.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(refused.status, 401);
    let signed_in = value(&browser.send(Method::POST, "/session", ALICE).await);
    assert_eq!(signed_in["caller"]["account"], "alice");
    assert_eq!(signed_in["s3_url"], "http://127.0.0.1:9000");
    let again = value(&browser.send(Method::GET, "/session", "").await);
    assert_eq!(again, signed_in);
    let tags = browser
        .send(Method::GET, "/s3/bucket/a%20b?tagging", "")
        .await;
    assert_eq!(tags.refusal(), (404, "NoSuchKey".to_owned()));
    let put = browser
        .send(Method::PUT, "/s3/bucket/a%20b", "content")
        .await;
    assert_eq!(put.status, 200, "{}", put.text());
    let listed = browser
        .send(Method::GET, "/s3/bucket?list-type=2", "")
        .await;
    assert!(
        listed.text().contains("<Key>a b</Key>"),
        "{}",
        listed.text()
    );
    assert_eq!(listed.header("cache-control"), "no-store");
    let caller = value(&browser.send(Method::GET, "/v1/caller", "").await);
    assert_eq!(caller, signed_in["caller"]);
    let question = r#"{"actions":["s3:PutObject"],"bucket":"bucket"}"#;
    let allowed = browser
        .send(Method::POST, "/v1/permissions", question)
        .await;
    assert_eq!(value(&allowed)["allowed"], json!(["s3:PutObject"]));
    let kept = browser.cookie.clone();
    let signed_out = browser.send(Method::DELETE, "/session", "").await;
    assert_eq!(
        (signed_out.status.as_u16(), browser.cookie.as_str()),
        (204, "")
    );
    browser.cookie = kept;
    let refused = browser.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(
        refused.status, 401,
        "the session has ended, not only the cookie"
    );
}

#[tokio::test]
async fn an_upload_does_not_store_the_cache_control_of_the_browser() {
    let mut browser = Browser::signed_in().await;
    let request = Request::put("/s3/bucket/key")
        .header("x-cairn-console", "1")
        .header("cache-control", "max-age=0");
    assert_eq!(browser.request(request, "content").await.status, 200);
    let stored = browser.site.call(Method::HEAD, "/bucket/key", "").await;
    assert_eq!(stored.status, 200);
    assert_eq!(stored.header("cache-control"), "");
}

#[tokio::test]
async fn a_proxy_may_keep_or_remove_the_path_of_the_console() {
    let settings = ConsoleSettings {
        url: below_a_path(),
        ..ConsoleSettings::default()
    };
    let mut browser = Browser::new(Site::new(1, 0).with_bucket().await, settings);
    assert_eq!(browser.visit("/cairn").await.header("location"), "/cairn/");
    assert_eq!(
        browser
            .send(Method::GET, "/cairns/session", "")
            .await
            .status,
        404
    );
    for kept in ["/cairn", ""] {
        assert!(
            browser
                .visit(&format!("{kept}/"))
                .await
                .text()
                .contains("<title>Cairn")
        );
        let path = format!("{kept}/session");
        let attempt = Request::post(&path).body(Body::empty()).unwrap();
        assert!(browser.console.is_sign_in(&attempt));
        let got = browser.send(Method::POST, &path, ALICE).await;
        assert!(got.header("set-cookie").contains("; Path=/cairn/;"));
        let put = browser
            .send(
                Method::PUT,
                &format!("{kept}/s3/bucket/cairn//a%20b"),
                &path,
            )
            .await;
        assert_eq!(put.status, 200, "{}", put.text());
        let wanted = r#"{"bucket":"bucket","key":"cairn//a b","purpose":"show"}"#;
        let link = value(
            &browser
                .send(Method::POST, &format!("{kept}/links"), wanted)
                .await,
        );
        let shown = browser
            .visit(&format!("{kept}{}", link["url"].as_str().unwrap()))
            .await;
        assert_eq!(shown.text(), path);
    }
}

#[tokio::test]
async fn every_gateway_continues_a_session() {
    let mut browser = Browser::signed_in().await;
    let mut other = browser.at_another_gateway();
    let listed = other.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(listed.status, 200, "{}", listed.text());
    let session = value(&other.send(Method::GET, "/session", "").await);
    assert_eq!(session["caller"]["account"], "alice");
    let (_, kept) = browser.cookie.split_once('=').unwrap();
    for cookie in ["", "a", "a.b", &kept.replace('.', ".A")] {
        other.cookie = format!("cairn-session9001={cookie}");
        let refused = other.send(Method::GET, "/s3/bucket", "").await;
        assert_eq!(refused.status, 401, "{cookie}");
    }
    let metadata = &browser.site.metadata;
    metadata.add_user("alice", "alicekey", "another-secret", false);
    browser.site.clock.advance(Duration::from_secs(2));
    let refused = browser.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(refused.status, 401, "the secret key was replaced");
}

#[tokio::test]
async fn a_sign_out_holds_on_every_gateway() {
    let mut browser = Browser::signed_in().await;
    let mut other = browser.at_another_gateway();
    let listed = other.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(listed.status, 200, "{}", listed.text());
    let signed_out = browser.send(Method::DELETE, "/session", "").await;
    assert_eq!(signed_out.status, 204);
    browser.site.clock.advance(Duration::from_secs(1));
    let refused = other.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(
        refused.status, 401,
        "the cookie of a session that has ended"
    );
    let again = other.send(Method::POST, "/session", ALICE).await;
    assert_eq!(again.status, 200, "{}", again.text());
    let listed = other.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(listed.status, 200, "{}", listed.text());
}

#[tokio::test]
async fn a_session_ends_if_it_is_not_renewed_and_after_its_lifetime() {
    let mut browser = Browser::signed_in().await;
    let minutes = |count: u64| Duration::from_secs(60 * count);
    for _ in 0..14 {
        browser.site.clock.advance(minutes(50));
        let session = value(&browser.send(Method::GET, "/session", "").await);
        assert_eq!(session["caller"]["account"], "alice");
    }
    browser.site.clock.advance(minutes(21));
    let refused = browser.send(Method::GET, "/s3/bucket", "").await;
    assert_eq!(refused.status, 401, "12 hours have passed");
    let mut browser = Browser::signed_in().await;
    browser.site.clock.advance(minutes(61));
    let session = value(&browser.send(Method::GET, "/session", "").await);
    assert_eq!(session["caller"], Value::Null);
}

#[tokio::test]
async fn wrong_keys_do_not_sign_in() {
    let mut browser = Browser::open().await;
    for (document, status) in [
        (ALICE.replace("alicesecret", "other"), 403),
        (ALICE.replace("alicekey", "nobody"), 403),
        ("{}".to_owned(), 400),
        (String::new(), 400),
    ] {
        let got = browser.send(Method::POST, "/session", &document).await;
        assert_eq!(got.status, status, "{document}: {}", got.text());
        assert_eq!(browser.cookie, "");
    }
}

#[tokio::test]
async fn the_permissions_are_those_of_the_user() {
    let mut browser = Browser::signed_in().await;
    let refused = browser.send(Method::GET, "/v1/cluster", "").await;
    assert_eq!(refused.status, 403);
    let got = browser
        .site
        .call_as("bob", Method::PUT, "/bobs", &[], "")
        .await;
    assert_eq!(got.status, 200);
    let refused = browser.send(Method::GET, "/s3/bobs", "").await;
    assert_eq!(refused.refusal(), (403, "AccessDenied".to_owned()));
}

#[tokio::test]
async fn other_pages_cannot_use_the_session() {
    let mut browser = Browser::signed_in().await;
    for target in ["/s3/bucket", "/v1/caller", "/session", "/links"] {
        assert_eq!(browser.visit(target).await.status, 403, "{target}");
    }
    let request = Request::get("/s3/bucket").header("x-cairn-console", "1");
    let foreign = request.header("origin", "http://127.0.0.1:9000");
    assert_eq!(browser.request(foreign, "").await.status, 403);
}

#[tokio::test]
async fn a_shared_link_works_at_the_s3_port() {
    let mut browser = Browser::signed_in().await;
    browser
        .send(Method::PUT, "/s3/bucket/a%20b", "content")
        .await;
    let wanted = r#"{"bucket":"bucket","key":"a b","purpose":"share","seconds":60}"#;
    let link = value(&browser.send(Method::POST, "/links", wanted).await);
    let url = link["url"].as_str().unwrap();
    let target = url.strip_prefix("http://127.0.0.1:9000").unwrap();
    let request = Request::get(target).header("host", "127.0.0.1:9000");
    let got = browser
        .site
        .send(request.body("".into()).unwrap(), "".into())
        .await;
    assert_eq!((got.status.as_u16(), got.text().as_str()), (200, "content"));
}

#[tokio::test]
async fn an_object_is_shown_without_an_origin() {
    let mut browser = Browser::signed_in().await;
    browser
        .send(Method::PUT, "/s3/bucket/a/%C3%A9.html", "<script>")
        .await;
    let wanted = r#"{"bucket":"bucket","key":"a/é.html","purpose":"download"}"#;
    let link = value(&browser.send(Method::POST, "/links", wanted).await);
    browser.cookie.clear();
    let url = link["url"].as_str().unwrap();
    let got = browser.visit(url).await;
    assert_eq!(
        (got.status.as_u16(), got.text().as_str()),
        (200, "<script>")
    );
    let policy = got.header(CONTENT_SECURITY_POLICY.as_str());
    assert!(
        policy.starts_with("sandbox; default-src 'none'"),
        "{policy}"
    );
    assert_eq!(got.header("x-content-type-options"), "nosniff");
    let saved = "attachment; filename*=UTF-8''%C3%A9.html";
    assert_eq!(got.header("content-disposition"), saved);
    assert_eq!(
        browser.visit("/open/bucket/a/%C3%A9.html").await.status,
        404,
        "unsigned"
    );
    let changed = url.replace("%C3%A9", "other");
    assert_eq!(browser.visit(&changed).await.status, 403);
}

#[tokio::test]
async fn every_response_has_a_policy() {
    let mut browser = Browser::open().await;
    for target in ["/", "/style.css", "/preview.html", "/nowhere", "/s3/bucket"] {
        let got = browser.visit(target).await;
        let policy = got.header(CONTENT_SECURITY_POLICY.as_str());
        assert!(policy.contains("default-src 'none'"), "{target}: {policy}");
        assert!(policy.contains("frame-ancestors"), "{target}: {policy}");
        assert!(!policy.contains("unsafe"), "{target}: {policy}");
    }
}

#[tokio::test]
async fn an_unknown_host_gets_a_page_that_names_the_option() {
    let browser = Browser::open().await;
    let visit = async |host: &str, accept: &str| {
        let request = Request::get("/").header("host", host);
        let request = request.header("accept", accept).body(Body::empty());
        let gateway = &browser.site.gateway.for_console();
        let response = browser.console.respond(gateway, request.unwrap()).await;
        assert_eq!(response.status(), 421);
        let body = axum::body::to_bytes(response.into_body(), 1 << 20).await;
        String::from_utf8(body.unwrap().to_vec()).unwrap()
    };
    let page = visit("n1.test:9001", "text/html,*/*").await;
    assert!(
        page.contains("--console-url http://n1.test:9001<"),
        "{page}"
    );
    let page = visit("<script>", "text/html").await;
    assert!(!page.contains("<script>"), "{page}");
    let error = visit("n1.test:9001", "*/*").await;
    assert!(error.contains("\"UnknownHost\""), "{error}");
}
