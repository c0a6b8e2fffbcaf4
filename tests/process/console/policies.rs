//! The console in a bucket whose policy has conditions.

use cairn_compat_suite::Call;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site, free_port};
use cairn_tests::webdriver::Browser;
use serde_json::{Value, json};

use super::{fill, sign_in, text};

fn denial(action: &str, resource: &str, condition: &Value) -> Value {
    json!({
        "Effect": "Deny", "Principal": "*", "Action": action,
        "Resource": format!("arn:aws:s3:::{resource}"), "Condition": condition,
    })
}

#[test]
#[ignore = "long: a browser; `admin::tests::caller` covers the headers that policies demand"]
fn uploads_follow_a_policy_that_demands_encryption_and_write_once() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    fill(&server.client);
    let unconditional = json!({"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}});
    let policy = json!({"Version": "2012-10-17", "Statement": [
        denial("s3:ListBucket", "photos", &json!({"Null": {"s3:prefix": "true"}})),
        denial("s3:PutObject", "photos/*", &json!({"Null": {"s3:x-amz-server-side-encryption": "true"}})),
        denial("s3:PutObject", "photos/*", &unconditional),
    ]});
    let set = Call::new("PUT", "photos")
        .query("policy", "")
        .body(policy.to_string());
    assert_eq!(server.client.send(&set).unwrap().status, 204);
    sign_in(
        &browser,
        &format!("http://{address}/"),
        ACCESS_KEY,
        SECRET_KEY,
    );
    browser.click("//main//a[normalize-space()='photos']");
    browser.find("//*[@role='option'][contains(., 'notes.txt')]");
    browser.find("//button[@title='Upload files']");
    let dropped = "const dataTransfer = new DataTransfer()
        for (const [name, length] of [['short.bin', 5], ['long.bin', 17 << 20], ['readme.md', 5]]) {
            dataTransfer.items.add(new File([new Uint8Array(length)], name))
        }
        document.querySelector('.list').dispatchEvent(new DragEvent('drop', {dataTransfer, bubbles: true}))";
    browser.run(dropped, &json!([]));
    browser.find("//*[@role='status'][contains(., '2 of 3 files uploaded, 1 failed')]");
    browser.find(
        "//li[contains(., 'readme.md')][contains(., 'a policy does not allow replacing it')]",
    );
    for key in ["photos/short.bin", "photos/long.bin"] {
        let head = server.client.send(&Call::new("HEAD", key)).unwrap();
        assert_eq!(
            head.header("x-amz-server-side-encryption"),
            Some("AES256"),
            "{key}"
        );
    }
    assert_eq!(text(&server.client, "photos/readme.md"), "readme.md");
    server.stop();
}

#[test]
#[ignore = "long: a browser; no other test runs the scripts of the console"]
fn a_removed_permission_is_neither_shown_as_saved_nor_discarded_silently() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    let arguments = ["--console", &address, "--buckets", "media"];
    site.arguments = arguments.map(str::to_owned).into();
    let server = site.start();
    let public = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::media/*"},
    ]});
    let set = Call::new("PUT", "media").query("policy", "");
    let set = set.body(public.to_string());
    assert_eq!(server.client.send(&set).unwrap().status, 204);
    let console = format!("http://{address}/");
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.find("//main//a[normalize-space()='media']");
    browser.open(&format!("{console}#/settings?bucket=media&part=policy"));
    browser.press("Remove");
    browser.find("//p[contains(., 'The stored policy applies until you save.')]");
    browser.find("//p[not(@hidden)][contains(., 'Unsaved changes')]");
    browser.click("//nav[@class='sections']/a[.='Tags']");
    browser.find("//dialog[contains(., 'Discard the unsaved changes?')]");
    browser.press("Cancel");
    browser.press("Save");
    browser.find("//p[.='The bucket has no policy.']");
    browser.find("//p[contains(., 'Anonymous requests are refused')]");
    browser.click("//nav[@class='sections']/a[.='Tags']");
    browser.find("//h2[.='Tags']");

    let slow_tab = "return import('./dom.js').then(async ({ tabs }) => {
        let finish
        const slow = new Promise((resolve) => { finish = resolve })
        const parts = tabs('Test', [['slow', 'Slow', () => slow], ['quick', 'Quick', () => 'quick']])
        await parts.open('quick')
        finish('slow')
        await slow
        return parts.panel.textContent
    })";
    assert_eq!(browser.run(slow_tab, &json!([])), "quick");
    server.stop();
}
