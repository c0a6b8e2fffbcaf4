//! Work on objects: counts are final, uploads resume only onto equal parts, and everyday tasks are complete.

use super::*;

const PART_LEN: usize = 16 << 20;

/// Starts a server with the bucket `photos`, and signs in. Returns the address of the console.
fn start<'a>(site: &'a mut Site, browser: &Browser) -> (Server<'a>, String) {
    let address = format!("127.0.0.1:{}", free_port());
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    fill(&server.client);
    let console = format!("http://{address}/");
    browser.resize(1_120, 900);
    sign_in(browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.find("//main//a[normalize-space()='photos']");
    (server, console)
}

/// Loads a list anew, so that no message covers a button.
fn open_list(browser: &Browser, console: &str, parameters: &str) {
    browser.open("about:blank");
    browser.open(&format!("{console}#/objects?{parameters}"));
    browser.find("//*[@class='bar'][contains(., ' item')]");
}

fn choose(browser: &Browser, names: &[&str]) {
    for name in names {
        browser.click(&format!(
            "//*[@role='option'][.//span[@title='{name}']]//*[contains(@class, 'tick')]"
        ));
    }
}

fn see(browser: &Browser, text: &str) {
    browser.find(&format!("//body[contains(., '{text}')]"));
}

fn send(client: &Client, call: &Call) -> String {
    let got = client.send(call).expect("the server answers");
    assert!(got.status < 300, "{}", got.text());
    got.text()
}

/// Drops a file that is filled with `a`, and begins with `first`. All such files have the same time.
fn drop_file(browser: &Browser, name: &str, length: usize, first: char) {
    let script = "const [name, length, first] = arguments
        const content = new Uint8Array(length).fill(97)
        content[0] = first.charCodeAt(0)
        const dataTransfer = new DataTransfer()
        dataTransfer.items.add(new File([content], name, {type: 'text/plain', lastModified: 1000}))
        document.querySelector('.list').dispatchEvent(new DragEvent('drop', {dataTransfer, bubbles: true}))";
    browser.run(script, &json!([name, length, first]));
}

#[test]
fn a_cancelled_deletion_reports_its_final_count() {
    const OBJECTS: usize = 43 * 256;
    let Some(browser) = Browser::start() else {
        return;
    };
    let mut site = Site::new(1);
    let (server, console) = start(&mut site, &browser);
    let client = &server.client;
    for batch in 0..OBJECTS / 256 {
        let put = |number| json!({ "put": { "key": format!("many/{batch:02}-{number:03}"), "base64": "" } });
        let commit = json!({ "operations": (0..256).map(put).collect::<Vec<_>>() });
        let commit = Call::new("POST", "v1/buckets/backups/commit").body(commit.to_string());
        send(client, &commit);
    }
    let left = || {
        let usage = send(client, &Call::new("GET", "v1/buckets/backups/usage"));
        let usage: Value = serde_json::from_str(&usage).expect("the usage is JSON");
        usage["objects"].as_u64().expect("a count") as usize
    };
    open_list(&browser, &console, "bucket=backups");
    // The job gets a known name, and works so slowly that it can be cancelled on any machine.
    let slow = "const send = fetch
        window.fetch = (url, request) => send(url, !url.endsWith('/v1/jobs') ? request
            : {...request, body: JSON.stringify({...JSON.parse(request.body), name: 'slow', share: 1})})";
    browser.run(slow, &json!([]));
    choose(&browser, &["many/"]);
    browser.press("Delete");
    submit_dialog(&browser);
    eventually("the job deletes", HANG_LIMIT, || {
        let has_begun = left() < OBJECTS;
        has_begun.then_some(()).ok_or("nothing is gone".to_owned())
    });
    must_run(&mut server.admin(&["job", "cancel", "slow"]));
    browser.find("//dialog[contains(., 'Job slow is cancelled')]");
    let shown = "return Number(document.querySelector('dialog p').textContent.replace(/\\D/g, ''))";
    assert_eq!(browser.run(shown, &json!([])), OBJECTS - left());

    // The last names of a long folder are searched too, and not only their beginnings.
    open_list(&browser, &console, "bucket=backups&prefix=many/2-255");
    browser.find("//*[@role='option'][contains(., '42-255')]");
    server.stop();
}

#[test]
fn an_upload_resumes_only_onto_parts_with_the_bytes_of_its_file() {
    const LENGTH: usize = 2 * PART_LEN + 1;
    // Notes the parts that are sent, and holds back the part in the argument.
    const SPY: &str = "const {open, send} = XMLHttpRequest.prototype
        const held = arguments[0]
        window.parts = []
        XMLHttpRequest.prototype.open = function (method, url) {
            this.part = Number(url.match(/partNumber=(\\d+)/)?.[1])
            open.call(this, method, url)
        }
        XMLHttpRequest.prototype.send = function (body) {
            this.addEventListener('load', () => { document.body.dataset.parts = parts.push(this.part) })
            if (this.part !== held) send.call(this, body)
        }";
    let Some(browser) = Browser::start() else {
        return;
    };
    let mut site = Site::new(1);
    let (server, console) = start(&mut site, &browser);
    let client = &server.client;
    open_list(&browser, &console, "bucket=backups");
    browser.run(SPY, &json!([3]));
    drop_file(&browser, "large.txt", LENGTH, '1');
    browser.find("//body[@data-parts='2']");

    open_list(&browser, &console, "bucket=backups");
    browser.run(SPY, &json!([0]));
    drop_file(&browser, "large.txt", LENGTH, '2');
    browser.find("//h2[.='1 file uploaded']");
    let first = Call::new("GET", "backups/large.txt").header("range", "bytes=0-1");
    let got = client.send(&first).expect("the server answers");
    assert_eq!(got.text(), "2a");
    assert_eq!(
        browser.run("return parts.sort()", &json!([])),
        json!([1, 3])
    );
    assert_eq!(
        got.header("content-type"),
        Some("text/plain; charset=utf-8")
    );
    check_unfinished(&browser, client, &console);
    server.stop();
}

/// Checks that a file above the quota leaves no parts, and that the parts of other uploads are found.
fn check_unfinished(browser: &Browser, client: &Client, console: &str) {
    let uploads = || send(client, &Call::new("GET", "backups").query("uploads", ""));
    let quota = |quota: &'static str| {
        send(
            client,
            &Call::new("PUT", "v1/buckets/backups/quota").body(quota),
        )
    };
    quota(r#"{"bytes": 40000000}"#);
    open_list(browser, console, "bucket=backups");
    drop_file(browser, "more.txt", PART_LEN + 1, '3');
    see(browser, "the quota of the bucket has room for only");
    assert!(!uploads().contains("more.txt"));
    quota("{}");
    browser.press("Retry all");
    browser.find("//h2[.='1 file uploaded']");

    send(
        client,
        &Call::new("POST", "backups/left é").query("uploads", ""),
    );
    open_list(browser, console, "bucket=backups");
    browser.press("1 unfinished upload");
    browser.click("//dialog//tr[contains(., 'left é')]//button[.='Discard']");
    submit_dialog(browser);
    see(browser, "Upload discarded");
    assert!(!uploads().contains("<Upload>"));
}

#[test]
fn objects_are_restored_copied_moved_and_edited() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let mut site = Site::new(1);
    let (server, console) = start(&mut site, &browser);
    let client = &server.client;
    must_put(client, "photos/2024/unwanted.jpg", b"unwanted");
    send(client, &Call::new("DELETE", "photos/2024/unwanted.jpg"));
    // This pause ends a run of deletions.
    std::thread::sleep(std::time::Duration::from_millis(1_300));
    for key in ["readme.md", "readme.md", "2024/a.jpg"] {
        send(client, &Call::new("DELETE", &format!("photos/{key}")));
    }
    open_list(&browser, &console, "bucket=photos");
    browser.press("Show deleted");
    browser.find("//*[@role='option'][contains(., 'readme.md')]");
    choose(&browser, &["readme.md", "2024/"]);
    browser.press("Restore");
    find_count(
        &browser,
        "1 will stay deleted, because the deletion was earlier",
    );
    submit_dialog(&browser);
    browser.find("//*[@role='status'][contains(., '2 objects restored')]");
    assert_eq!(text(client, "photos/readme.md"), "readme.md");

    open_list(&browser, &console, "bucket=photos");
    choose(&browser, &["readme.md", "2024/"]);
    browser.press("Copy");
    browser.write("Destination folder", "2025");
    check_accessible(&browser);
    submit_dialog(&browser);
    see(&browser, "2 objects copied to 2025/");
    must_put(client, "photos/2025/readme.md", b"kept");
    open_list(&browser, &console, "bucket=photos");
    choose(&browser, &["readme.md", "public/"]);
    browser.press("Move");
    browser.write("Destination folder", "2025");
    find_count(&browser, "1 will stay, because the new name already exists");
    submit_dialog(&browser);
    see(
        &browser,
        "1 object moved to 2025/, but 1 object stayed in photos",
    );
    assert_eq!(text(client, "photos/2025/readme.md"), "kept");
    assert_eq!(text(client, "photos/2025/2024/a.jpg"), "2024/a.jpg");
    assert_eq!(
        text(client, "photos/2025/public/logo.svg"),
        "public/logo.svg"
    );

    open_list(&browser, &console, "bucket=photos");
    check_panel(&browser, client);
    open_list(&browser, &console, "bucket=photos");
    check_changed_versioning(&browser, client);
    open_list(&browser, &console, "bucket=photos");
    browser.press("Sign out");
    see(&browser, "You have signed out.");
    check_typed_folder(&browser, &server, &console);
    server.stop();
}

/// Checks that nothing is deleted if the promise of the dialog no longer holds.
fn check_changed_versioning(browser: &Browser, client: &Client) {
    let set = |status: &str| {
        let document = ENABLED.replace("Enabled", status);
        send(
            client,
            &Call::new("PUT", "photos")
                .query("versioning", "")
                .body(document),
        );
    };
    choose(browser, &["readme.md"]);
    browser.press("Delete");
    see(browser, "deleted objects can be restored");
    find_count(browser, "1 object will be deleted");
    set("Suspended");
    submit_dialog(browser);
    see(browser, "so nothing was deleted");
    see(browser, "may be lost permanently");
    assert_eq!(text(client, "photos/readme.md"), "readme.md");
    set("Enabled");
}

/// Checks that the panel follows the current object, and that its forms keep what they were not asked to change.
fn check_panel(browser: &Browser, client: &Client) {
    let tagging = || Call::new("GET", "photos/notes.txt").query("tagging", "");
    open_object(browser, "notes.txt", "Overview");
    browser.find("//pre[contains(., 'The second version.')]");
    must_put(client, "photos/notes.txt", b"Gr\xfc\xdfe");
    browser.find("//pre[.='Grüße']");
    browser.write("Tags", "mine = 1");
    browser.write("Metadata", "city = Zürich");
    browser.press("Save metadata");
    see(browser, "Metadata saved");
    let theirs = "<Tagging><TagSet><Tag><Key>theirs</Key><Value>2</Value></Tag></TagSet></Tagging>";
    let put = Call::new("PUT", "photos/notes.txt").query("tagging", "");
    send(client, &put.body(theirs));
    let values = "return [...document.querySelectorAll('aside textarea')].map(({value}) => value)";
    assert_eq!(
        browser.run(values, &json!([])),
        json!(["mine = 1", "city = Zürich"])
    );
    browser.press("Save tags");
    see(browser, "Nothing was saved");
    assert!(send(client, &tagging()).contains("theirs"));

    browser.click("//*[@role='tab'][.='Versions']");
    browser.click("//ul[@class='versions']/li[last()]//button[.='Show']");
    browser.find("//pre[contains(., 'The first version.')]");
    browser.click("//*[@role='tab'][.='Versions']");
    browser.click("//ul[@class='versions']/li[last()]//button[.='Restore']");
    browser.find("//ul[@class='versions'][count(li)=5]");
    browser.click("//*[@role='tab'][.='Overview']");
    browser.find("//aside[.//pre[contains(., 'The first version.')]][not(.//dt[.='Version ID'])]");
    assert_eq!(browser.run(values, &json!([])), json!(["", ""]));

    browser.click("//*[@role='tab'][.='Share']");
    browser.press("Create a link");
    browser.find("//div[not(@hidden)]/textarea[@aria-label='Link']");
    browser.click("//option[.='One hour']");
    browser.find("//div[@hidden]/textarea[@aria-label='Link']");
}

/// Checks that a user who types the name of its only folder can upload there.
fn check_typed_folder(browser: &Browser, server: &Server<'_>, console: &str) {
    sign_in_as_new_user(browser, server, console);
    let policy = json!({ "Statement": [
        { "Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::photos/2025/*" },
        { "Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::photos",
          "Condition": { "StringLike": { "s3:prefix": "2025/*" } } },
    ] });
    let put =
        json!({ "UserName": "anna", "PolicyName": "folder", "PolicyDocument": policy.to_string() });
    crate::bucket_users::iam(server, "PutUserPolicy", &put);
    browser.open(&format!("{console}#/objects?bucket=photos"));
    browser.find("//input[@type='search']");
    let typed = "const find = document.querySelector('[type=search]')
        find.value = '2025/'
        find.dispatchEvent(new Event('input'))";
    browser.run(typed, &json!([]));
    browser.find("//main[.//h1[.='2025']]//button[@title='Upload files']");
}
