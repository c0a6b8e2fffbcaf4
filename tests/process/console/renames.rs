//! Renames of objects and folders.

use super::*;

const WRITER: &str = r#"{"Version": "2012-10-17", "Statement": [
    {"Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket"],
     "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]},
    {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::photos/*.md"}]}"#;

fn choose(browser: &Browser, name: &str) {
    browser.click(&format!(
        "//*[@role='option'][.//span[@title='{name}']]//*[contains(@class, 'tick')]"
    ));
}

fn type_name(browser: &Browser, name: &str) {
    browser.click("//main//button[normalize-space()='Rename'][not(@aria-disabled)]");
    browser.find("//dialog//input");
    browser.run(
        "document.querySelector('dialog input').value = ''",
        &json!([]),
    );
    browser.write("New name", name);
}

fn confirm(browser: &Browser, expected: &str) {
    submit_dialog(browser);
    browser.find(&format!("//body[contains(., '{expected}')]"));
}

/// Loads the list anew, so that no message covers a button and no late refresh clears a selection.
fn open_bucket(browser: &Browser, console: &str) {
    browser.open("about:blank");
    browser.open(&format!("{console}#/objects?bucket=photos"));
}

#[test]
fn a_rename_replaces_nothing_without_asking_and_names_what_stays() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    let client = &server.client;
    fill(client);
    for key in ["2024/", "2024/b.jpg", "2025/kept.md", "é %41+.txt"] {
        must_put(client, &format!("photos/{key}"), key.as_bytes());
    }
    let console = format!("http://{address}/");
    browser.resize(1_120, 700);
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.click("//main//a[normalize-space()='photos']");

    open_object(&browser, "é %41+.txt", "Overview");
    browser.find("//aside//pre");
    type_name(&browser, "readme.md");
    check_accessible(&browser);
    keep_picture(&browser, "rename-object.png");
    confirm(&browser, "Replace readme.md?");
    keep_picture(&browser, "rename-replace.png");
    assert_eq!(text(client, "photos/readme.md"), "readme.md");
    confirm(&browser, "Renamed to readme.md");
    assert_eq!(text(client, "photos/readme.md"), "é %41+.txt");

    open_bucket(&browser, &console);
    choose(&browser, "2024/");
    type_name(&browser, "2025");
    find_count(&browser, "2 objects will be moved");
    find_count(&browser, "1 will stay, because the new name already exists");
    check_accessible(&browser);
    keep_picture(&browser, "rename-folder.png");
    confirm(
        &browser,
        "2 objects moved to 2025/, but 1 object stayed in 2024/",
    );
    keep_picture(&browser, "rename-stayed.png");
    assert_eq!(text(client, "photos/2025/b.jpg"), "2025/b.jpg");
    browser.open(&format!("{console}#/jobs"));
    browser.find("//tr[contains(., 'photos/2024/ → photos/2025/')][contains(., '1 skipped')]");
    keep_picture(&browser, "rename-job.png");
    browser.press("Sign out");
    browser.find("//*[@role='status'][contains(., 'You have signed out.')]");
    check_without_jobs(&browser, &server, &console);
    server.stop();
}

/// Checks that a user who may not submit jobs moves a folder too, and is not offered a rename that would be refused.
fn check_without_jobs(browser: &Browser, server: &Server<'_>, console: &str) {
    let policy = Call::new("PUT", "photos").query("policy", "").body(WRITER);
    let stored = server.client.send(&policy).expect("the server answers");
    assert!(stored.status < 300, "{}", stored.text());
    sign_in_as_new_user(browser, server, console);
    open_bucket(browser, console);
    choose(browser, "2025/");
    type_name(browser, "2024");
    browser.find("//dialog[contains(., 'Keep the console open')]");
    browser.click("//dialog//input[@type='checkbox']");
    find_count(browser, "1 in 2024/ will be replaced");
    confirm(
        browser,
        "3 objects moved to 2024/ (1 replaced), but 1 object stayed in 2025/",
    );
    browser.find("//dialog//tr[td='2025/kept.md']");
    assert_eq!(text(&server.client, "photos/2024/b.jpg"), "2025/b.jpg");
    keep_picture(browser, "rename-refused.png");
    open_bucket(browser, console);
    open_object(browser, "readme.md", "Overview");
    browser.find("//aside[.//button[.='Download']][not(.//button[.='Rename'])]");
}
