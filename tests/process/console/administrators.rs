//! What a named administrator sees.

use cairn_tests::server::{Site, free_port};
use cairn_tests::tools::must_run;
use cairn_tests::webdriver::Browser;
use serde_json::json;

use super::{check_accessible, fill, keep_picture, sign_in};

#[test]
#[ignore = "long: starts a browser; admin::tests::administrators covers the rules"]
fn a_read_only_administrator_sees_the_cluster_and_no_objects() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    fill(&server.client);
    let admin = |command: &str| {
        let arguments: Vec<&str> = command.split(' ').collect();
        must_run(&mut server.admin(&arguments))
    };
    let keys = admin("user add viewer --account root");
    admin("policy attach CairnReadOnlyAdministrator --user viewer --account root");
    let key = |name: &str| {
        let line = keys.lines().find_map(|line| line.strip_prefix(name));
        line.unwrap().trim()
    };
    let console = format!("http://{address}/");
    // A narrow window hides the menu.
    browser.resize(1_120, 700);
    sign_in(&browser, &console, key("access key"), key("secret key"));
    browser.click("//main//a[normalize-space()='photos']");
    browser.find("//main[contains(., 's3:ListBucket') or contains(., 'permission')]");
    for (page, shown) in [
        ("Cluster", "//td[contains(., 'disk0')]"),
        ("Users", "//button[normalize-space()='viewer']"),
        ("Changes", "//option[normalize-space()='All buckets']"),
    ] {
        browser.click(&format!("//nav//a[normalize-space()='{page}']"));
        browser.find(shown);
        check_accessible(&browser);
    }
    browser.click("//nav//a[normalize-space()='Jobs']");
    browser.click("//label[normalize-space()='Show idle background tasks']");
    browser
        .find("//table[contains(., 'data-movement')][not(.//button[normalize-space()='Pause'])]");
    check_accessible(&browser);
    browser.click("//nav//a[normalize-space()='Users']");
    browser.press("viewer");
    browser.find("//aside[contains(., 'CairnReadOnlyAdministrator')]");
    let script = "return [...document.querySelectorAll('[role=tabpanel] :is(button, select)')].map((one) => one.title || one.textContent)";
    assert_eq!(browser.run(script, &json!([])), json!(["viewer", "Close"]));
    keep_picture(&browser, "read-only-users.png");
    browser.click("//nav//a[normalize-space()='Access keys']");
    // Every user may create service accounts, which have no more rights than the user.
    browser.find(
        "//main[.//li[contains(., 'Active')]][count(.//button) = 1][.//button[normalize-space()='Create a service account']]",
    );
    browser.open(&format!("{console}#/settings?bucket=photos&part=quota"));
    browser.find("//main[contains(., 'The bucket has')][contains(., 'but not change it')]");
    server.stop();
}
