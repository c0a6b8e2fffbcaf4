//! Work on whole buckets and folders: archives, sorting, the past, protection, and emptying a bucket. The console is
//! below a path, as behind a proxy.

use std::io::Cursor;

use cairn_compat_suite::{Call, Client};
use cairn_tests::s3::must_put;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site, free_port};
use cairn_tests::webdriver::Browser;
use serde_json::json;
use zip::ZipArchive;

use super::{check_accessible, fill, find_count, open_object, sign_in, submit_dialog, text};

/// The tick box of an item in the list.
fn tick(name: &str) -> String {
    format!("//*[@role='option'][.//span[normalize-space()='{name}']]/span[@class='tick']")
}

fn status(client: &Client, call: &Call) -> u16 {
    client.send(call).expect("the server answers").status
}

#[test]
fn folders_and_buckets_are_downloaded_restored_and_emptied() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    let console = format!("http://{address}/tools/cairn/");
    site.arguments = ["--console", &address, "--console-url", &console]
        .map(str::to_owned)
        .into();
    let server = site.start();
    fill(&server.client);
    browser.resize(1_120, 700);
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.click("//main//a[normalize-space()='photos']");
    check_long_upload(&browser, &server.client);
    check_archive(&browser);
    check_requests_stay_below_the_path(&browser);
    check_list(&browser, &console);
    check_past(&browser, &console, &server.client);
    check_new_folder(&browser, &console, &server.client);
    check_protection(&browser, &console, &server.client);
    check_end(&browser, &console, &server.client);
    server.stop();
}

/// Checks that a file that is sent in parts arrives, and is replaced only on request.
fn check_long_upload(browser: &Browser, client: &Client) {
    browser.find("//*[@role='option'][contains(., 'notes.txt')]");
    let dropped = "const dataTransfer = new DataTransfer()
        dataTransfer.items.add(new File([new Uint8Array(17 << 20)], 'long.bin'))
        document.querySelector('.list').dispatchEvent(new DragEvent('drop', {dataTransfer, bubbles: true}))";
    browser.run(dropped, &json!([]));
    browser.find("//*[@role='option'][contains(., 'long.bin')]");
    let head = client.send(&Call::new("HEAD", "photos/long.bin"));
    let head = head.expect("the server answers");
    assert_eq!(head.header("content-length"), Some("17825792"));
    for (choice, length) in [("Skip", "17825792"), ("Replace", "3")] {
        browser.run(&dropped.replace("17 << 20", "3"), &json!([]));
        browser.click(&format!(
            "//*[@role='alert'][contains(., 'Replace 1 existing object?')]//button[.='{choice}']"
        ));
        browser.find("//body[not(.//*[@aria-label='Uploads']//li)]");
        let head = client.send(&Call::new("HEAD", "photos/long.bin"));
        let head = head.expect("the server answers");
        assert_eq!(head.header("content-length"), Some(length));
    }
    assert_eq!(status(client, &Call::new("DELETE", "photos/long.bin")), 204);
    browser.find("//body[not(.//*[@aria-label='Uploads'])]");
}

/// Checks that a selection with a folder becomes one file.
fn check_archive(browser: &Browser) {
    browser.click(&tick("2024/"));
    browser.click(&tick("notes.txt"));
    browser.press("Download");
    let archive = ZipArchive::new(Cursor::new(browser.saved("photos.zip")));
    let archive = archive.expect("the archive is complete");
    let mut names: Vec<_> = archive.file_names().map(Result::unwrap).collect();
    names.sort_unstable();
    assert_eq!(names, ["2024/a.jpg", "notes.txt"]);
    check_accessible(browser);
}

/// Checks that the pages ask for nothing that a proxy would give to another application, even for a preview.
fn check_requests_stay_below_the_path(browser: &Browser) {
    browser.press("Clear");
    browser.click("//*[@role='option'][contains(., '2024/')]");
    open_object(browser, "a.jpg", "Overview");
    browser.find("//iframe[starts-with(@src, './preview.html#kind=image&url=.%2Fopen%2F')]");
    let outside = "return performance.getEntriesByType('resource').map(({name}) => name)
        .filter((url) => !url.startsWith(`${location.origin}/tools/cairn/`))";
    assert_eq!(browser.run(outside, &json!([])), json!([]));
    browser.click("//main//a[normalize-space()='photos']");
    browser.find("//*[@role='option'][contains(., 'notes.txt')]");
}

/// Checks that a folder is created, and that its deletion is counted before and after.
fn check_new_folder(browser: &Browser, console: &str, client: &Client) {
    browser.press("New folder");
    browser.write("Name", "drafts");
    submit_dialog(browser);
    browser.find("//main[.//h1='drafts'][contains(., 'This folder is empty.')]");
    must_put(client, "photos/drafts/plan.txt", b"a plan");
    browser.open("about:blank");
    browser.open(&format!("{console}#/objects?bucket=photos"));
    browser.click(&tick("drafts/"));
    browser.press("Delete");
    find_count(browser, "2 objects will be deleted");
    submit_dialog(browser);
    browser.find("//*[@role='status'][contains(., '2 objects deleted')]");
}

/// Checks that the list can be sorted, selected as a whole, and searched in any letter case.
fn check_list(browser: &Browser, console: &str) {
    browser.press("Size");
    browser.click("//button[starts-with(normalize-space(), 'Size') and contains(., '↑')]");
    let names = "return [...document.querySelectorAll('[role=option] .name')].map((one) => one.textContent)";
    browser.find("//button[contains(., '↓')]");
    browser.find("//*[@role='option'][4][contains(., 'notes.txt')]");
    let sorted = json!(["2024/", "2025/", "public/", "notes.txt", "readme.md"]);
    assert_eq!(browser.run(names, &json!([])), sorted);
    browser.click("//input[@aria-label='Select all']");
    browser.find("//*[@role='status'][contains(., '5 items selected')]");
    browser.press("Clear");
    browser.open(&format!("{console}#/objects?bucket=photos&prefix=ADME"));
    browser.find("//*[@role='option'][contains(., 'readme.md')]");
}

/// Checks that a deleted object is found in the past and comes back.
fn check_past(browser: &Browser, console: &str, client: &Client) {
    // The time of the last write counts for its whole second.
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    let now = browser.run("return new Date().toISOString()", &json!([]));
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    assert_eq!(
        status(client, &Call::new("DELETE", "photos/readme.md")),
        204
    );
    let now = now.as_str().unwrap_or_default().replace(':', "%3A");
    browser.open(&format!("{console}#/objects?bucket=photos&at={now}"));
    browser.find("//input[@type='range']");
    check_accessible(browser);
    browser.click(&tick("readme.md"));
    browser.press("Restore");
    browser.click("//dialog//button[normalize-space()='Restore']");
    browser.find("//*[@role='status'][contains(., '1 object restored')]");
    assert_eq!(text(client, "photos/readme.md"), "readme.md");
    browser.press("Back to the present");
    browser.find("//button[normalize-space()='Time travel'][@aria-pressed='false']");
    check_listed_times(browser);
}

/// Pastes the listed time of each version of `notes.txt` into the time travel, and checks that it selects that version.
fn check_listed_times(browser: &Browser) {
    open_object(browser, "notes.txt", "Versions");
    browser.find("//ul[@class='versions'][count(li)=2]");
    let listed = "return [...document.querySelectorAll('.versions li')]
        .map((row) => ['strong', 'code'].map((name) => row.querySelector(name).textContent))";
    let listed: Vec<(String, String)> =
        serde_json::from_value(browser.run(listed, &json!([]))).expect("times and IDs");
    browser.press("Time travel");
    browser.find("//input[@aria-label='Exact time']");
    for (time, id) in listed {
        let paste = "const field = document.querySelector('[aria-label=\"Exact time\"]')
            field.value = arguments[0]
            field.dispatchEvent(new Event('change'))";
        browser.run(paste, &json!([time]));
        browser.find("//main[not(.//aside)]");
        open_object(browser, "notes.txt", "Overview");
        browser.find(&format!("//dd/code[.='{id}']"));
    }
    browser.press("Back to the present");
}

/// Checks that a legal hold protects the version for which it was set.
fn check_protection(browser: &Browser, console: &str, client: &Client) {
    let lock = ("x-amz-bucket-object-lock-enabled", "true");
    let create = Call::new("PUT", "ledgers").header(lock.0, lock.1);
    assert_eq!(status(client, &create), 200);
    must_put(client, "ledgers/may.csv", b"a,b");
    browser.open(&format!("{console}#/objects?bucket=ledgers"));
    open_object(browser, "may.csv", "Overview");
    browser.click("//label[contains(., 'Legal hold')]");
    browser.press("Save protection");
    browser.find("//*[@role='status'][contains(., 'Protection saved')]");
    let held = client.send(&Call::new("GET", "ledgers/may.csv").query("legal-hold", ""));
    let held = held.expect("the server answers").text();
    assert!(held.contains("<Status>ON</Status>"), "{held}");
    check_accessible(browser);
    browser.find("//span[@class='badge'][.='Private']");
    // The panel has kept its scroll position.
    browser.run("document.querySelector('aside').scrollTo(0, 0)", &json!([]));
    browser.press("Delete");
    browser.click("//dialog//input[@type='checkbox']");
    find_count(browser, "1 version will be deleted permanently");
    submit_dialog(browser);
    browser.find("//dialog[contains(., '1 failed')]//tr[td='may.csv'][contains(., 'object lock')]");
    check_accessible(browser);
}

/// Checks that a bucket with versions can be emptied and deleted.
fn check_end(browser: &Browser, console: &str, client: &Client) {
    browser.open(&format!("{console}#/settings?bucket=photos"));
    browser.find("//table[@aria-label='Summary']//tr[td='Versioning'][td='Enabled']");
    browser.press("Delete the bucket");
    browser.find("//dialog[contains(., 'only an empty bucket can be deleted')]");
    browser.press("Empty the bucket…");
    browser.write("Type the bucket name to confirm", "photos");
    browser.press("Delete everything");
    browser.find("//dialog[contains(., 'The bucket is empty.')]");
    browser.click("//dialog//button[normalize-space()='Delete']");
    browser.find("//h1[normalize-space()='Buckets']");
    assert_eq!(status(client, &Call::new("GET", "photos")), 404);
}
