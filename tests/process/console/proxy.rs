//! The console and its share links behind a proxy that terminates TLS.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site, free_port};
use cairn_tests::webdriver::Browser;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use super::{open_object, sign_in};

/// Forwards HTTPS to `upstream` until the test ends, as the manual's nginx does. Returns the public URL.
fn start_proxy(upstream: &str) -> String {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])
        .expect("a certificate is generated");
    let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the provider has these versions")
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key.into());
    let config = Arc::new(config.expect("the key fits the certificate"));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let url = format!("https://{}", listener.local_addr().expect("it is bound"));
    let upstream = upstream.to_owned();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let (config, upstream) = (Arc::clone(&config), upstream.clone());
            std::thread::spawn(move || forward(socket, config, &upstream));
        }
    });
    url
}

/// Forwards one request.
fn forward(socket: TcpStream, config: Arc<ServerConfig>, upstream: &str) -> Option<()> {
    let mut client = BufReader::new(StreamOwned::new(
        ServerConnection::new(config).ok()?,
        socket,
    ));
    let lines = client.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines
        .take_while(|line| !line.is_empty())
        .filter(|line| !line.starts_with("Connection:"))
        .collect();
    head.first()?;
    let length = head
        .iter()
        .find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    let mut server = TcpStream::connect(upstream).ok()?;
    let added = "Connection: close\r\nX-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Proto: https";
    write!(server, "{}\r\n{added}\r\n\r\n", head.join("\r\n")).ok()?;
    std::io::copy(&mut client.by_ref().take(length.unwrap_or(0)), &mut server).ok()?;
    let client = client.get_mut();
    std::io::copy(&mut server, client).ok()?;
    client.conn.send_close_notify();
    client.flush().ok()
}

#[test]
#[ignore = "long: a browser and a proxy; the unit tests of the gateway cover links"]
fn a_share_link_from_behind_a_tls_proxy_works_without_a_session() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let [s3, console] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let (s3_url, console_url) = (start_proxy(&s3), start_proxy(&console));
    let mut site = Site::new(1);
    site.listen = Some(s3);
    site.add_arguments(&["--console", &console, "--trusted-proxies", "127.0.0.1"]);
    site.add_arguments(&["--console-url", &console_url, "--console-s3-url", &s3_url]);
    let server = site.start();
    cairn_tests::s3::make_bucket(&server.client, "photos");
    let put = cairn_tests::s3::put("photos/a plan + é.txt", b"The plan.".to_vec());
    let stored = server
        .client
        .send(&put.header("content-type", "text/plain"));
    assert_eq!(stored.expect("the server answers").status, 200);

    browser.resize(1_120, 700);
    sign_in(&browser, &console_url, ACCESS_KEY, SECRET_KEY);
    browser.click("//main//a[normalize-space()='photos']");
    open_object(&browser, "a plan + é.txt", "Share");
    browser.press("Create a link");
    browser.find("//div[not(@hidden)]/textarea[@aria-label='Link']");
    let link = browser.run(
        "return document.querySelector('[aria-label=Link]').value",
        &json!([]),
    );
    let link = link.as_str().expect("the link is a text");
    assert!(link.starts_with(&format!("{s3_url}/photos/")), "{link}");
    browser.press("Sign out");
    browser.find("//*[@role='status'][contains(., 'You have signed out.')]");
    browser.open(link);
    browser.find("//body[contains(., 'The plan.')]");
    server.stop();
}
