//! Two people of different groups sign in with an identity provider that MinIO's variables name.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_tests::s3::make_bucket;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site, free_port};
use cairn_tests::tools::must_run;
use cairn_tests::webdriver::Browser;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey as _};
use serde_json::{Value, json};

use super::users::shown_keys;
use super::{check_accessible, keep_picture, sign_in};

/// An identity provider whose page has a link for each group. The code is the group and the nonce.
struct Issuer {
    url: String,
    console: String,
    key: KeyPair,
}

fn parameter<'q>(query: &'q str, name: &str) -> &'q str {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs
        .find(|(known, _)| *known == name)
        .map_or("", |(_, value)| value)
}

impl Issuer {
    /// Serves until the test ends, and returns the URL.
    fn start(console: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let issuer = std::sync::Arc::new(Self {
            url: url.clone(),
            console: console.to_owned(),
            key: KeyPair::generate_for(&PKCS_ED25519).expect("a key is generated"),
        });
        std::thread::spawn(move || {
            // A browser opens connections that it never uses.
            for socket in listener.incoming().flatten() {
                let issuer = std::sync::Arc::clone(&issuer);
                std::thread::spawn(move || issuer.serve(&socket));
            }
        });
        url
    }

    fn serve(&self, mut socket: &TcpStream) -> Option<()> {
        let mut reader = BufReader::new(socket);
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let length = head.iter().find_map(|line| {
            line.to_lowercase()
                .strip_prefix("content-length: ")?
                .parse()
                .ok()
        });
        let mut form = String::new();
        reader
            .take(length.unwrap_or(0))
            .read_to_string(&mut form)
            .ok()?;
        let target = head.first()?.split(' ').nth(1)?;
        let (path, query) = target.split_once('?').unwrap_or((target, &form));
        let body = self.answer(path, query);
        let length = body.len();
        let head = format!(
            "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: text/html\r\ncontent-length: {length}"
        );
        write!(socket, "{head}\r\n\r\n{body}").ok()
    }

    fn answer(&self, path: &str, query: &str) -> String {
        let Self { url, console, key } = self;
        let link = |group: &str| {
            let (state, nonce) = (parameter(query, "state"), parameter(query, "nonce"));
            format!(
                "<p><a href='{console}oauth_callback?state={state}&code={group}.{nonce}'>{group}</a>"
            )
        };
        let document = match path {
            "/authorize" => return ["sales", "research", "guests"].map(link).concat(),
            "/token" => json!({ "id_token": self.token(parameter(query, "code")) }),
            "/keys" => {
                let x = URL_SAFE_NO_PAD.encode(key.public_key_raw());
                json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": x }] })
            }
            _ => json!({
                "issuer": url, "jwks_uri": format!("{url}/keys"),
                "authorization_endpoint": format!("{url}/authorize"), "token_endpoint": format!("{url}/token"),
            }),
        };
        document.to_string()
    }

    fn token(&self, code: &str) -> String {
        let (group, nonce) = code.split_once('.').unwrap_or_default();
        let claims = json!({
            "iss": self.url, "aud": "minio", "exp": u32::MAX, "nonce": nonce, "groups": ["everybody", group],
            "sub": format!("id-{group}"), "preferred_username": format!("{group}-user"),
        });
        let encode = |part: &Value| URL_SAFE_NO_PAD.encode(part.to_string());
        let signed = format!("{}.{}", encode(&json!({ "alg": "EdDSA" })), encode(&claims));
        let signature = self.key.sign(signed.as_bytes()).expect("the key signs");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

fn add_policy(site: &Site, server: &Server<'_>, group: &str, policy: &str) {
    let file = site.home().join("policy.json");
    std::fs::write(&file, policy).expect("the folder is writable");
    must_run(
        server
            .admin(&["policy", "add", "--account=root", group])
            .arg(file),
    );
}

/// Gives a group the bucket of its name, and each of its people a home folder.
fn add_group(site: &Site, server: &Server<'_>, group: &str) {
    make_bucket(&server.client, group);
    let resources = [
        group,
        &format!("{group}/*"),
        "home/${jwt:preferred_username}/*",
    ];
    let policy = json!({ "Version": "2012-10-17", "Statement": [
        { "Effect": "Allow", "Action": "s3:*", "Resource": resources.map(|one| format!("arn:aws:s3:::{one}")) },
    ] });
    add_policy(site, server, group, &policy.to_string());
}

/// Gives the guests only the manual's policy for home folders.
fn check_home_folder(browser: &Browser, site: &Site, server: &Server<'_>, console: &str) {
    let page = include_str!("../../../docs/features/single-sign-on.md");
    let mut examples = page
        .split("```")
        .filter_map(|part| part.strip_prefix("json"));
    let policy = examples.find(|example| example.contains(":::home/"));
    add_policy(site, server, "guests", policy.expect("the page has it"));
    enter_as(browser, console, "guests");
    browser.find("//main[contains(., 'No bucket is listed for you.')]");
    make_bucket(&server.client, "home");
    browser.open(console);
    browser.click("//main//a[normalize-space()='home']");
    let link = "//main//a[normalize-space()='Open guests-user/']";
    browser.find(link);
    keep_picture(browser, "home-folder.png");
    browser.click(link);
    browser.find("//main[contains(., 'This folder is empty.')]");
    browser.press("Sign out");
    browser.find("//*[@role='status'][contains(., 'You have signed out.')]");
}

fn enter_as(browser: &Browser, console: &str, group: &str) {
    browser.open(console);
    browser.click("//a[normalize-space()='Sign in with your organisation']");
    browser.click(&format!("//a[normalize-space()='{group}']"));
}

/// Returns the status of a request that a page of the console sends to S3.
fn status(browser: &Browser, method: &str, path: &str) -> Value {
    let script = "const request = new XMLHttpRequest()
        request.open(arguments[0], `/s3/${arguments[1]}`, false)
        request.setRequestHeader('x-cairn-console', '1')
        request.send()
        return request.status";
    browser.run(script, &json!([method, path]))
}

#[test]
#[ignore = "long: starts a browser; sts::tests::persons and a_person_comes_back_to_the_callback_of_minio cover the rules"]
fn people_of_different_groups_see_different_buckets_and_own_keys() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let console = format!("http://{address}/");
    let issuer = Issuer::start(&console);
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address];
    site.set_variables(&[
        "CAIRN_MINIO_IDENTITY=on",
        &format!("MINIO_IDENTITY_OPENID_CONFIG_URL={issuer}/.well-known/openid-configuration"),
        "MINIO_IDENTITY_OPENID_CLIENT_ID=minio",
        "MINIO_IDENTITY_OPENID_CLAIM_NAME=groups",
    ]);
    let server = site.start();
    add_group(&site, &server, "sales");
    add_group(&site, &server, "research");
    browser.resize(1_120, 700);
    enter_as(&browser, &console, "guests");
    browser.find("//*[@role='alert'][contains(., 'none of your groups has a policy')]");
    check_home_folder(&browser, &site, &server, &console);
    for (own, other) in [("sales", "research"), ("research", "sales")] {
        enter_as(&browser, &console, own);
        browser.find(&format!("//p[@class='who'][contains(., '{own}-user')]"));
        browser.find(&format!("//main//a[normalize-space()='{own}']"));
        browser.find(&format!("//main[not(.//a[normalize-space()='{other}'])]"));
        keep_picture(&browser, &format!("buckets-{own}.png"));
        assert_eq!(status(&browser, "GET", other), 403);
        assert_eq!(status(&browser, "PUT", &format!("home/{own}-user/k")), 200);
        assert_eq!(
            status(&browser, "PUT", &format!("home/{other}-user/k")),
            403
        );
        browser.click("//nav//a[normalize-space()='Access keys']");
        browser.find("//p[normalize-space()='You have no access keys.']");
        browser.press("Create an access key");
        browser.write("Name", "laptop");
        check_accessible(&browser);
        keep_picture(&browser, "new-personal-key.png");
        browser.click("//dialog//button[normalize-space()='Create']");
        let [key, _] = shown_keys(&browser);
        browser.press("Close");
        browser.find(&format!(
            "//tr[contains(., '{key}')][contains(., 'Active')]"
        ));
        check_accessible(&browser);
        keep_picture(&browser, "personal-keys.png");
        browser.press("Sign out");
        browser.find("//*[@role='status'][contains(., 'You have signed out.')]");
    }
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.click("//nav//a[normalize-space()='Users']");
    browser.click("//li[contains(., 'Personal key of sales-user')]//button");
    browser.find("//aside[contains(., 'Delete the personal key')][not(.//select)]");
    keep_picture(&browser, "personal-key-record.png");
    browser.click("//nav//a[normalize-space()='Access keys']");
    browser.find("//tr[contains(., 'research-user')]");
    keep_picture(&browser, "all-personal-keys.png");
    browser.click("//tr[contains(., 'sales-user')]//button");
    browser.click("//dialog//button[normalize-space()='Delete']");
    browser.find("//main[not(contains(., 'sales-user'))]");
    must_run(&mut server.admin(&["provider", "revoke", "--subject", "id-research"]));
    assert_eq!(must_run(&mut server.admin(&["provider", "keys"])), "");
    server.stop();
}
