//! The web console: a user signs in with a browser and works on a bucket.

mod administrators;
mod buckets;
mod compression;
mod current_state;
mod files;
mod forms;
mod persons;
mod policies;
mod proxy;
mod renames;
mod search;
mod sites;
mod snapshots;
mod users;

use std::net::TcpListener;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_compat_suite::{Call, Client};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site, free_port};
use cairn_tests::tools::must_run;
use cairn_tests::webdriver::Browser;
use serde_json::{Value, json};

const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const POLICY: &str = r#"{"Version": "2012-10-17", "Statement": [
    {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/public/*"},
    {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::photos/*",
     "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}]}"#;

/// Returns what would hinder users of a screen reader: controls without a name or inside of other controls, repeated
/// IDs, and references to elements that do not exist.
const HINDRANCES: &str = r#"
    const found = []
    const all = (selector) => [...document.querySelectorAll(selector)]
    const ids = all('[id]').map(({id}) => id)
    found.push(...ids.filter((id, index) => ids.indexOf(id) !== index).map((id) => `repeated ID: ${id}`))
    for (const attribute of ['aria-labelledby', 'aria-describedby', 'aria-activedescendant', 'for']) {
        for (const one of all(`[${attribute}]`)) {
            if (!ids.includes(one.getAttribute(attribute))) found.push(`unknown ${attribute}: ${one.outerHTML}`)
        }
    }
    const labels = (one) => [...one.labels ?? []].map(({textContent}) => textContent).join('')
    const name = (one) => one.getAttribute('aria-label') || one.title || labels(one) || one.textContent
    const controls = 'a, button, input, select, textarea, iframe, progress, [role=option], [role=tab]'
    for (const one of all(controls)) {
        if (!name(one).trim()) found.push(`no name: ${one.outerHTML}`)
        if (one.parentElement.closest('a, button, [role=option], [role=tab]')) found.push(`inside of a control: ${one.outerHTML}`)
    }
    if (all('h1').length !== 1) found.push('not exactly one title')
    return found"#;

fn check_accessible(browser: &Browser) {
    assert_eq!(browser.run(HINDRANCES, &json!([])), json!([]));
}

/// Stores a picture of the window for the manual, if `CAIRN_PICTURES` names a folder.
fn keep_picture(browser: &Browser, name: &str) {
    let Some(folder) = std::env::var_os("CAIRN_PICTURES") else {
        return;
    };
    // The notice of an earlier step would be in the picture.
    browser.find("//body[not(.//*[@role='status'][contains(., 'Restored')])]");
    let picture = STANDARD.decode(browser.picture());
    let picture = picture.expect("the picture is in base64");
    std::fs::write(Path::new(&folder).join(name), picture).expect("the folder is writable");
}

fn fill(client: &Client) {
    make_bucket(client, "photos");
    make_bucket(client, "backups");
    for (query, document) in [("versioning", ENABLED), ("policy", POLICY)] {
        let store = Call::new("PUT", "photos").query(query, "").body(document);
        let stored = client.send(&store).expect("the server answers");
        assert!(stored.status < 300, "{}", stored.text());
    }
    for key in ["2024/a.jpg", "2025/b.jpg", "public/logo.svg", "readme.md"] {
        must_put(client, &format!("photos/{key}"), key.as_bytes());
    }
    must_put(client, "photos/notes.txt", b"The first version.\n");
    // No time tells the versions of one millisecond apart.
    std::thread::sleep(std::time::Duration::from_millis(2));
    must_put(client, "photos/notes.txt", b"The second version.\n");
}

fn text(client: &Client, path: &str) -> String {
    let got = client.send(&Call::new("GET", path));
    got.expect("the server answers").text()
}

fn sign_in(browser: &Browser, console: &str, access_key: &str, secret: &str) {
    browser.open(console);
    browser.write("Access key", access_key);
    browser.write("Secret key", secret);
    browser.press("Sign in");
}

/// Confirms the open dialog, after it has counted what it will change.
fn submit_dialog(browser: &Browser) {
    browser.click("//dialog//button[@type='submit'][not(@disabled)]");
}

/// Waits until the open dialog shows a count, such as `2 objects will be deleted`.
fn find_count(browser: &Browser, count: &str) {
    browser.find(&format!("//dialog//li[normalize-space()='{count}']"));
}

/// Opens an object in the list, and one of its tabs.
fn open_object(browser: &Browser, name: &str, tab: &str) {
    browser.click(&format!(
        "//*[@role='option']//span[normalize-space()='{name}']"
    ));
    browser.click(&format!("//*[@role='tab'][normalize-space()='{tab}']"));
}

#[test]
fn a_user_signs_in_uploads_a_file_and_restores_a_version() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    fill(&server.client);
    let console = format!("http://{address}/");
    browser.resize(1_120, 700);
    sign_in(&browser, &console, ACCESS_KEY, "wrong-secret");
    browser.find("//*[@role='alert'][contains(., 'is incorrect')]");
    check_accessible(&browser);
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.click("//main//a[normalize-space()='photos']");

    // A page cannot choose a file, so the test drops one.
    browser.find("//*[@role='option']//span[normalize-space()='notes.txt']");
    let dropped = "const dataTransfer = new DataTransfer()
        dataTransfer.items.add(new File(['from a browser'], 'dropped é.txt', {type: 'text/plain'}))
        document.querySelector('.list').dispatchEvent(new DragEvent('drop', {dataTransfer, bubbles: true}))";
    browser.run(dropped, &json!([]));
    browser.find("//*[@role='option']//span[normalize-space()='dropped é.txt']");
    let uploaded = text(&server.client, "photos/dropped é.txt");
    assert_eq!(uploaded, "from a browser");
    // The panel goes when everything is uploaded.
    browser.find("//body[not(.//*[@aria-label='Uploads'])]");

    open_object(&browser, "notes.txt", "Overview");
    browser.find("//pre[contains(., 'The second version.')]");
    keep_picture(&browser, "objects.png");
    check_accessible(&browser);
    open_object(&browser, "notes.txt", "Versions");
    browser.press("Restore");
    browser.find("//*[@role='status'][contains(., 'Restored')]");
    assert_eq!(
        text(&server.client, "photos/notes.txt"),
        "The first version.\n"
    );

    browser.open(&format!("{console}#/settings?bucket=photos&part=policy"));
    browser.find("//li[contains(., 'everybody') and contains(., 'read objects')]");
    keep_picture(&browser, "policy.png");
    check_accessible(&browser);
    browser.open(&format!("{console}#/cluster"));
    browser.find("//td[contains(., 'disk0')]");
    browser.find("//main[contains(., 'No redundancy')][not(contains(., 'loss of all data'))]");
    check_accessible(&browser);
    check_words(&browser);
    check_stored_headers(&browser, &server.client);
    check_way_back(&browser, &console);
    browser.press("Sign out");
    browser.find("//*[@role='status'][contains(., 'You have signed out.')]");
    check_few_rights(&browser, &server, &console);
    server.stop();
}

/// Checks that a user continues after the end of the session on the same page, also after a failed attempt with an
/// identity provider, which leads to the first page.
fn check_way_back(browser: &Browser, console: &str) {
    let settings = "//h1[normalize-space()='Settings']";
    browser.open(&format!("{console}#/settings?bucket=photos&part=cors"));
    browser.find(settings);
    let end = "return import('/api.js').then(({endSession, s3}) => endSession().then(() => s3('GET', 'photos')))
        .catch(({code}) => code)";
    assert_eq!(browser.run(end, &json!([])), "SignedOut");
    browser.find("//*[@role='alert'][contains(., 'to continue on this page')]");
    // What the link to the provider does.
    let remember = "sessionStorage.setItem('place', location.hash)";
    browser.run(remember, &json!([]));
    browser.open("about:blank");
    browser.open(&format!("{console}#problem=Failed"));
    browser.find("//*[@role='alert'][contains(., 'Failed')]");
    browser.write("Access key", ACCESS_KEY);
    browser.write("Secret key", SECRET_KEY);
    browser.press("Sign in");
    browser.find(settings);
}

/// Checks that no header that the browser adds to its requests becomes metadata of an object.
fn check_stored_headers(browser: &Browser, client: &Client) {
    let script = "return import('/api.js').then(({s3}) => s3('PUT', 'photos', 'plain', {body: 'x'})).then(({ok}) => ok)";
    assert_eq!(browser.run(script, &json!([])), true);
    let got = client.send(&Call::new("GET", "photos/plain"));
    let got = got.expect("the server answers");
    assert_eq!(
        (got.text().as_str(), got.header("cache-control")),
        ("x", None)
    );
}

fn sign_in_as_new_user(browser: &Browser, server: &Server<'_>, console: &str) {
    let created = must_run(&mut server.admin(&["user", "add", "anna", "--account", "root"]));
    let value = |name: &str| {
        let found = created.lines().find_map(|line| line.strip_prefix(name));
        found.expect("the keys are printed").trim().to_owned()
    };
    sign_in(browser, console, &value("access key"), &value("secret key"));
    browser.find("//main[contains(., 'No bucket is listed for you.')]");
}

/// Checks that the pages offer nothing to a user without policies that the server would refuse.
fn check_few_rights(browser: &Browser, server: &Server<'_>, console: &str) {
    sign_in_as_new_user(browser, server, console);
    let script =
        "return [...document.querySelectorAll('nav a, main button')].map((one) => one.textContent)";
    assert_eq!(
        browser.run(script, &json!([])),
        json!(["Buckets", "Access keys"])
    );
    check_accessible(browser);
    let limit = json!({ "Statement": { "Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::photos" } });
    let put =
        json!({ "UserName": "anna", "PolicyName": "photos", "PolicyDocument": limit.to_string() });
    crate::bucket_users::iam(server, "PutUserPolicy", &put);
    browser.open(console);
    browser.find("//main//tbody[count(tr) = 1]//a[normalize-space()='photos']");
}

/// Checks what the pages say about policies, which needs no server.
fn check_words(browser: &Browser) {
    let policy: Value = serde_json::from_str(POLICY).expect("the policy is JSON");
    let script = "return import('/policy_text.js').then(({sentence, statements}) => statements(arguments[0]).map(sentence))";
    let said = browser.run(script, &json!([policy]));
    let expected = json!([
        "Everybody may read objects – objects in photos that begin with public/",
        "Everybody may never do anything – all objects in photos – if the client IP address is in 192.0.2.0/24",
    ]);
    assert_eq!(said, expected);
}

#[test]
fn a_server_starts_without_the_console_only_if_nobody_has_chosen_its_address() {
    // The server of another test may have the port, and end before ours tries it.
    eventually("a server finds the port taken", HANG_LIMIT, || {
        let _taken = TcpListener::bind("127.0.0.1:9001");
        let site = Site::new(1);
        site.start().stop();
        let printed = site.printed();
        let is_said = printed.contains("there is no console, because 127.0.0.1:9001");
        is_said.then_some(()).ok_or(printed)
    });
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut site = Site::new(1);
    let address = taken.local_addr().unwrap().to_string();
    site.arguments = vec!["--console".to_owned(), address];
    site.refuses("cannot listen on --console");
    site.arguments = vec!["--console".to_owned(), "off".to_owned()];
    let server = site.start();
    assert!(!site.printed().contains("console is"), "{}", site.printed());
    server.stop();
}
