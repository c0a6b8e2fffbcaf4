//! The snapshots of a bucket.

use super::*;

#[test]
fn a_user_creates_compares_restores_forks_and_deletes_a_snapshot() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    fill(&server.client);
    browser.resize(1_120, 700);
    sign_in(
        &browser,
        &format!("http://{address}/"),
        ACCESS_KEY,
        SECRET_KEY,
    );
    let confirm = || {
        browser.click("//dialog//button[@type='submit']");
        browser.find("//body[not(dialog)]");
    };
    let choose = |action: &str| browser.click(&format!("//tbody/tr[last()]//button[.='{action}']"));
    browser.click("//main//a[normalize-space()='photos']");
    browser.find("//a[@title='Snapshots']");
    keep_picture(&browser, "snapshot-link.png");
    browser.click("//a[@title='Snapshots']");
    browser.press("Create a snapshot");
    browser.write("Name", "monday");
    confirm();
    browser.press("Set a schedule");
    confirm();
    browser.find("//td/a[starts-with(., 'auto-')]");
    check_accessible(&browser);
    keep_picture(&browser, "snapshots.png");

    must_put(&server.client, "photos/readme.md", b"spoilt");
    choose("Compare");
    browser.find("//dialog//tr[td='readme.md'][td='changed']");
    keep_picture(&browser, "snapshot-diff.png");
    browser.click("//dialog//button[.='Close']");
    for (action, bucket) in [("Restore", "photos"), ("Fork", "photos-monday")] {
        choose(action);
        confirm();
        eventually(action, HANG_LIMIT, || {
            let found = text(&server.client, &format!("{bucket}/readme.md"));
            (found == "readme.md").then_some(()).ok_or(found)
        });
    }
    browser.click("//td/a[.='monday']");
    open_object(&browser, "notes.txt", "Overview");
    keep_picture(&browser, "snapshot-objects.png");
    browser.click("//nav//a[.='Snapshots']");
    choose("Delete");
    confirm();
    browser.find("//tbody[not(.//a[.='monday'])]");
}
