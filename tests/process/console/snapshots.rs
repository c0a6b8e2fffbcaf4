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
        submit_dialog(&browser);
        browser.find("//body[not(dialog)]");
    };
    let choose =
        |action: &str| browser.click(&format!("//tr[td/a='monday']//button[.='{action}']"));
    browser.click("//main//a[normalize-space()='photos']");
    browser.click("//main//a[.='Snapshots']");
    browser.press("Create a snapshot");
    browser.write("Name", "monday");
    confirm();
    browser.press("Add a schedule");
    confirm();
    browser.press("Add a schedule");
    browser.write("Name", "second");
    confirm();
    browser.find("//table[@aria-label='Schedules'][.//td='default'][.//td='second']");
    browser.find("//td/a[starts-with(., 'auto-')]");
    check_accessible(&browser);
    keep_picture(&browser, "snapshots.png");

    must_put(&server.client, "photos/readme.md", b"spoilt");
    must_put(&server.client, "photos/later.txt", b"later");
    choose("Compare");
    browser.find("//dialog//tr[td='readme.md'][td='changed']");
    keep_picture(&browser, "snapshot-diff.png");
    browser.click("//dialog//button[.='Close']");
    for (action, bucket) in [("Restore", "photos"), ("Fork", "photos-monday")] {
        choose(action);
        if action == "Restore" {
            find_count(&browser, "1 changed, will be replaced");
            find_count(&browser, "1 added since then, will be deleted");
        }
        confirm();
        eventually(action, HANG_LIMIT, || {
            let found = text(&server.client, &format!("{bucket}/readme.md"));
            (found == "readme.md").then_some(()).ok_or(found)
        });
    }
    browser.click("//td/a[.='monday']");
    open_object(&browser, "notes.txt", "Overview");
    keep_picture(&browser, "snapshot-objects.png");
    browser.click("//nav//a[normalize-space()='Jobs']");
    browser.find("//tr[contains(., 'photos to snapshot monday')][contains(., '1 deleted')][contains(., 'took')]");
    browser.find(
        "//tr[contains(., 'snapshot monday of photos → photos-monday')][contains(., 'took')]",
    );
    browser.open(&format!("http://{address}/#/snapshots?bucket=photos"));
    choose("Delete");
    confirm();
    browser.find("//table[@aria-label='Snapshots'][not(.//a[.='monday'])]");
}
