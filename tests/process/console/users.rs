//! New users, their rights and their own access keys.

use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site, free_port};
use cairn_tests::webdriver::Browser;
use serde_json::{Value, json};

use super::{check_accessible, fill, sign_in};

/// Returns the access key and the secret key that a dialog shows.
pub(super) fn shown_keys(browser: &Browser) -> [String; 2] {
    browser.find("//h2[normalize-space()='New access key']");
    let script =
        "return [...document.querySelectorAll('dialog code')].map((one) => one.textContent)";
    let shown = browser.run(script, &json!([]));
    let key = |at: usize| shown.get(at).and_then(Value::as_str).unwrap_or_default();
    [key(0).to_owned(), key(1).to_owned()]
}

#[test]
fn one_form_creates_a_user_who_reads_a_bucket_and_manages_own_keys() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    fill(&server.client);
    let console = format!("http://{address}/");
    // A narrow window hides the menu.
    browser.resize(1_120, 700);
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.click("//nav//a[normalize-space()='Users']");
    browser.press("Create a user");
    browser.write("Name", "anna");
    let choose = "document.querySelector('dialog [aria-label=Bucket]').value = 'photos'";
    browser.run(choose, &json!([]));
    check_accessible(&browser);
    browser.click("//dialog//button[normalize-space()='Create']");
    let [access_key, secret] = shown_keys(&browser);
    browser.press("Close");
    browser.find("//aside[@aria-label='anna'][contains(., 'Bucket permissions')]");
    browser.press("Sign out");
    browser.find("//*[@role='status'][contains(., 'You have signed out.')]");

    sign_in(&browser, &console, &access_key, &secret);
    browser.click("//main//a[normalize-space()='photos']");
    browser.find("//*[@role='option'][contains(., 'notes.txt')]");
    browser.find("//main[not(.//button[normalize-space()='Upload files'])]");
    browser.click("//nav//a[normalize-space()='Access keys']");
    browser.find(&format!("//li[contains(., '{access_key}')]"));
    browser.press("Create an access key");
    let [another, _] = shown_keys(&browser);
    browser.press("Close");
    browser.find(&format!("//li[contains(., '{another}')]"));
    check_accessible(&browser);
    server.stop();
}
