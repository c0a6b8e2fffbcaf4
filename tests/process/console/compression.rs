//! The switch for compression, and the savings.

use cairn_tests::log_files;

use super::*;

#[test]
fn the_operator_turns_compression_on_and_sees_what_it_saves() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    log_files::write(&server.client);
    let console = format!("http://{address}/");
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.find("//main//p[contains(., 'compression saves 0')]");

    browser.open(&format!("{console}#/settings?bucket=logs&part=compression"));
    browser.click("//label[contains(., 'Compress the objects')]");
    check_accessible(&browser);
    browser.press("Save");
    browser.find("//main//p[contains(., 'have been compressed to')]");
    log_files::compress(&server.client);
    browser.open(&format!("{console}#/buckets"));
    browser.find("//main//p[contains(., 'compression saves 2.')]");
}
