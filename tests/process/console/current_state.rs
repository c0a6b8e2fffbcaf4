//! Pages agree with the commands and with anonymous requests, follow changes, and say when they are out of date.

use std::process::Command;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_tests::backups::{backup, with_key_copy};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site, free_port};
use cairn_tests::tools::must_run;
use cairn_tests::webdriver::Browser;
use serde_json::{Value, json};

use super::{check_accessible, fill, keep_picture, sign_in};
use crate::bucket_users::iam;
use crate::machines::{three_machines, three_sites};

const OUT_OF_DATE: &str = "//*[@role='alert'][contains(., 'This page is out of date')]";
const CURRENT: &str = "//main[not(contains(., 'This page is out of date'))]";
const PUBLIC_READ: &str = r#"{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
    "Resource": "arn:aws:s3:::shared/*"}}"#;
const RESTRICTED: &str = "<PublicAccessBlockConfiguration><RestrictPublicBuckets>true</RestrictPublicBuckets>\
    </PublicAccessBlockConfiguration>";

/// Gives a server a console, and returns its URL.
fn add_console(site: &mut Site) -> String {
    let address = format!("127.0.0.1:{}", free_port());
    site.add_arguments(&["--console", &address]);
    format!("http://{address}/")
}

fn enter(browser: &Browser, console: &str) {
    browser.resize(1_120, 700);
    sign_in(browser, console, ACCESS_KEY, SECRET_KEY);
    browser.find("//h1[.='Buckets']");
}

fn must_send(client: &Client, call: &Call) {
    let response = client.send(call).expect("the server answers");
    assert!(response.status < 300, "{}", response.text());
}

/// `cairn status` fails if it finds problems, so the exit status is ignored.
fn printed(command: &mut Command) -> String {
    let output = command.output().expect("the command starts");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn texts(browser: &Browser, selector: &str) -> Vec<String> {
    let script =
        "return [...document.querySelectorAll(arguments[0])].map((one) => one.textContent)";
    serde_json::from_value(browser.run(script, &json!([selector]))).expect("these are texts")
}

/// Waits until the page has the problems of `cairn status`, and no others.
fn check_problems(browser: &Browser, server: &Server<'_>) {
    eventually(
        "the page has the problems of the command",
        HANG_LIMIT,
        || {
            let report = printed(&mut server.status_command(&["--json"]));
            let report: Value = serde_json::from_str(&report).expect("the report is JSON");
            let problems = report.get("problems").and_then(Value::as_array);
            let line = |problem: &Value| {
                let parts = ["title", "text", "command"].map(|part| problem.get(part)?.as_str());
                parts.map(Option::unwrap_or_default).concat()
            };
            let expected: Vec<String> = problems.into_iter().flatten().map(line).collect();
            let shown = texts(browser, "[aria-label=Warnings] li");
            (shown == expected)
                .then_some(())
                .ok_or(format!("{shown:#?}\n{expected:#?}"))
        },
    );
}

#[test]
fn pages_agree_with_the_commands_and_say_when_their_server_is_gone() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let mut site = Site::new(1);
    let console = add_console(&mut site);
    let server = site.start();
    fill(&server.client);
    enter(&browser, &console);
    check_public_access(&browser, &console, &server.client);
    check_user(&browser, &console, &server);
    check_messages(&browser);
    let mut create = backup(&server, "create");
    let data_dir = site.directories.first().expect("the site has a directory");
    must_run(with_key_copy(
        create.arg(site.home().join("backup")),
        data_dir,
    ));
    check_cluster(&browser, &console, &server);
    check_place_is_kept(&browser);

    server.kill_nine();
    browser.find(&format!("{OUT_OF_DATE}[contains(., 'cannot be reached')]"));
    keep_picture(&browser, "out-of-date.png");
    let server = site.start();
    browser.find(CURRENT);
    server.stop();
}

/// Compares each page that shows the public access with an anonymous request.
fn check_public_access(browser: &Browser, console: &str, client: &Client) {
    let check = |is_public: bool| {
        let read = client.send(&Call::new("GET", "shared/a.txt").signing(Signing::None));
        assert_eq!(read.expect("the server answers").status == 200, is_public);
        let badge = format!("span[contains(@class, 'badge')][(. != 'Private') = {is_public}()]");
        for (page, place) in [
            (
                "settings?bucket=shared&part=policy",
                "*[@aria-label='Anonymous access']",
            ),
            (
                "settings?bucket=shared&part=summary",
                "table[@aria-label='Summary']",
            ),
            ("objects?bucket=shared", "*[@class='place']"),
            ("buckets", "tr[td='shared']"),
        ] {
            browser.open(&format!("{console}#/{page}"));
            browser.find(&format!("//{place}//{badge}"));
        }
    };
    let bucket = || Call::new("PUT", "shared");
    must_send(
        client,
        &bucket().header("x-amz-object-ownership", "ObjectWriter"),
    );
    let object = || Call::new("PUT", "shared/a.txt").body("a");
    must_send(client, &object().header("x-amz-acl", "public-read"));
    check(true);
    let ownership = "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>";
    must_send(
        client,
        &bucket().query("ownershipControls", "").body(ownership),
    );
    must_send(client, &bucket().query("policy", "").body(PUBLIC_READ));
    check(true);
    must_send(
        client,
        &bucket().query("publicAccessBlock", "").body(RESTRICTED),
    );
    check(false);
}

/// Checks that a user's panel has the grants of bucket policies, and that its service accounts stop with it.
fn check_user(browser: &Browser, console: &str, server: &Server<'_>) {
    let created = must_run(&mut server.admin(&["user", "add", "anna", "--account", "root"]));
    let key = created
        .lines()
        .find_map(|line| line.strip_prefix("access key"));
    let key = key.expect("the key is printed").trim();
    iam(
        server,
        "CreateServiceAccount",
        &json!({ "UserName": "anna", "ServiceAccountName": "app" }),
    );
    iam(
        server,
        "UpdateAccessKey",
        &json!({ "UserName": "anna", "AccessKeyId": key, "Status": "Inactive" }),
    );
    let script = "return import('/api.js').then(({json}) => json('POST', '/v1/iam/GetUser', {UserName: 'anna'})).then(({User}) => User.Arn)";
    let policy = json!({ "Statement": { "Effect": "Allow", "Principal": { "AWS": browser.run(script, &json!([])) },
        "Action": "s3:GetObject", "Resource": "arn:aws:s3:::backups/anna/*" } });
    let store = Call::new("PUT", "backups").query("policy", "");
    must_send(&server.client, &store.body(policy.to_string()));

    let show = [
        "user",
        "show",
        "anna",
        "--account",
        "root",
        "--bucket-policies",
    ];
    assert!(must_run(&mut server.admin(&show)).contains("s3://backups"));
    let grant = "li[.//a='backups'][contains(., 'begin with anna/')]";
    browser.open(&format!("{console}#/users"));
    browser.press("anna");
    browser.find(&format!("//aside//{grant}"));
    keep_picture(browser, "bucket-grants.png");
    browser.press("Delete the user");
    browser.find(&format!(
        "//dialog[contains(., 'a new user with the same name')]//{grant}"
    ));
    check_accessible(browser);
    browser.press("Cancel");

    assert!(must_run(&mut server.admin(&["key", "list", "--all-accounts"])).contains("suspended"));
    browser.press("app");
    browser.find("//aside[@aria-label='app']//li[contains(., 'Suspended')]");
}

/// Checks that errors quote neither options of the command line nor positions in the JSON of a request.
fn check_messages(browser: &Browser) {
    let script = "return import('/api.js').then(({json}) => json(...arguments)).catch(({message}) => message)";
    let account = |key: &str| json!({ "id": "alice", "access_key": key, "secret_key": "a-secret-key", "replace_keys": false });
    browser.run(script, &json!(["POST", "/v1/users", account("first")]));
    for request in [
        json!(["POST", "/v1/users", account("second")]),
        json!(["PUT", "/v1/buckets/photos/quota", { "bytes": "much" }]),
    ] {
        let message = browser.run(script, &request);
        let message = message.as_str().expect("the request is refused");
        let is_plain = ["--", "\": ", "column"]
            .iter()
            .all(|text| !message.contains(text));
        assert!(is_plain && message.len() > 20, "{message}");
    }
}

fn check_cluster(browser: &Browser, console: &str, server: &Server<'_>) {
    must_put(&server.client, "backups/large", &[7; 300_000]);
    browser.open(&format!("{console}#/cluster"));
    browser.find("//table[@aria-label='Backups']//td[span='not checked'][not(span='ok')]");
    check_problems(browser, server);
    // The shards use far less than the other files of the file system.
    browser.find("//table[@aria-label='Disks']//tr[td[2]='online'][contains(td[4], ' KiB') or contains(td[4], ' B')]");
    let report = must_run(&mut server.admin(&["space", "--json"]));
    let report: Value = serde_json::from_str(&report).expect("the report is JSON");
    let holders = report.get("holders").and_then(Value::as_array);
    browser.find("//table[@aria-label='Space']");
    let shown = texts(browser, "[aria-label=Space] td:first-child")
        .concat()
        .to_lowercase();
    for holder in holders.expect("the report has holders") {
        let title = holder.get("title").and_then(Value::as_str);
        assert!(
            shown.contains(&title.expect("it has a title").to_lowercase()),
            "{shown}"
        );
    }
    check_accessible(browser);
}

/// Checks that a refresh keeps the selected text, the focus and the scrolling, and that a phone shows all columns.
fn check_place_is_kept(browser: &Browser) {
    browser.resize(390, 700);
    let cut_off = "return [...document.querySelectorAll('main, .scroll')].filter((one) => one.scrollWidth > one.clientWidth).length";
    assert_eq!(browser.run(cut_off, &json!([])), 0);
    browser.resize(1_120, 700);
    let choose = "const style = new CSSStyleSheet()
        style.replaceSync('table { min-width: 2000px }')
        document.adoptedStyleSheets = [style]
        const disks = document.querySelector('[aria-label=Disks]')
        disks.dataset.old = ''
        disks.parentElement.scrollLeft = 100
        document.querySelector('main').scrollTop = 200
        getSelection().selectAllChildren(disks.querySelector('code'))
        return String(getSelection())";
    let selected = browser.run(choose, &json!([]));
    // The charts get a new sample every few seconds.
    browser.find("//table[@aria-label='Disks'][not(@data-old)]");
    let place = "return [String(getSelection()), document.querySelector('[aria-label=Disks]').parentElement.scrollLeft]";
    assert_eq!(browser.run(place, &json!([])), json!([selected, 100]));
    let focus = "return Promise.all([import('/dom.js')]).then(([{h, refresh}]) => {
        const rows = (...names) => names.map((name) => h('li', {}, name, h('button', {}, 'Delete')))
        const list = document.body.appendChild(h('ul', {}, rows('b', 'c')))
        list.querySelector('button').focus()
        refresh(list, rows('a', 'b', 'c'))
        const row = document.activeElement.parentElement.textContent
        list.remove()
        document.adoptedStyleSheets = []
        return row
    })";
    assert_eq!(browser.run(focus, &json!([])), "bDelete");
}

#[test]
#[ignore = "long: a browser and three servers; pages_agree_with_the_commands_and_say_when_their_server_is_gone covers the rule"]
fn an_administrator_sees_a_dead_machine_and_the_diagnosis_without_a_quorum() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let mut sites = three_sites();
    let console = add_console(&mut sites[0]);
    let mut servers = three_machines(&sites);
    servers[0].wait_for_writes();
    enter(&browser, &console);
    browser.open(&format!("{console}#/cluster"));
    browser.find("//table[@aria-label='Nodes'][count(.//td[.='online']) = 3]");
    servers[2].kill_nine_now();
    browser
        .find("//table[@aria-label='Nodes'][count(.//td[.='offline' or .='not responding']) = 1]");
    keep_picture(&browser, "dead-machine.png");

    servers[1].kill_nine_now();
    let diagnosis = "//*[@aria-label='Diagnosis'][not(@hidden)][contains(., 'No quorum')][count(.//td[.='offline']) = 2]";
    browser.find(diagnosis);
    browser.find(OUT_OF_DATE);
    keep_picture(&browser, "no-quorum.png");
    browser.open("about:blank");
    browser.open(&console);
    browser.find(diagnosis);
    check_problems(&browser, &servers[0]);
    keep_picture(&browser, "no-quorum-after-reload.png");
}

/// The address of each page, and what it shows after [`change_everything`].
const PAGES: [(&str, &str); 20] = [
    ("buckets", "added-bucket"),
    ("objects?bucket=photos", "added.txt"),
    ("snapshots?bucket=photos", "added-snapshot"),
    ("users", "added-user"),
    ("keys", "Inactive"),
    ("jobs", "Jobs"),
    ("changes", "added.txt"),
    ("cluster", "Backups"),
    ("sites", "Sites"),
    ("settings?bucket=backups&part=summary", "Public"),
    ("settings?bucket=backups&part=policy", "Public"),
    ("settings?bucket=backups&part=versioning", "Versioning"),
    ("settings?bucket=backups&part=lock", "Object Lock"),
    ("settings?bucket=backups&part=lifecycle", "Lifecycle"),
    ("settings?bucket=backups&part=cors", "CORS"),
    ("settings?bucket=backups&part=encryption", "Encryption"),
    (
        "settings?bucket=backups&part=notifications",
        "Notifications",
    ),
    ("settings?bucket=backups&part=replication", "Replication"),
    ("settings?bucket=backups&part=tags", "Tags"),
    ("settings?bucket=backups&part=quota", "Quota"),
];

fn change_everything(browser: &Browser, server: &Server<'_>) {
    make_bucket(&server.client, "added-bucket");
    must_put(&server.client, "photos/added.txt", b"added");
    must_run(&mut server.snapshot(&["create", "photos", "added-snapshot"]));
    iam(server, "CreateUser", &json!({ "UserName": "added-user" }));
    let inactive_key = "return import('/api.js').then(({json}) => json('POST', '/v1/iam/CreateAccessKey', {})
        .then(({AccessKey: {AccessKeyId}}) => json('POST', '/v1/iam/UpdateAccessKey', {AccessKeyId, Status: 'Inactive'})))";
    browser.run(inactive_key, &json!([]));
    let store = Call::new("PUT", "backups").query("policy", "");
    must_send(
        &server.client,
        &store.body(PUBLIC_READ.replace("shared", "backups")),
    );
}

#[test]
#[ignore = "long: opens a window for each page; pages_agree_with_the_commands_and_say_when_their_server_is_gone covers the rule"]
fn every_page_follows_changes_and_is_marked_while_its_server_hangs_or_is_stopped() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let mut site = Site::new(1);
    let console = add_console(&mut site);
    let server = site.start();
    fill(&server.client);
    enter(&browser, &console);
    let open = "window.pages ??= {}; pages[arguments[0]] = open(`#/${arguments[0]}`, '_blank', 'popup,width=1000,height=700')";
    let wait_for = |page: &str, is_met: &dyn Fn(&str) -> bool| {
        let script = "return pages[arguments[0]].document.querySelector('main:has(.page:not([aria-busy]))')?.innerText ?? ''";
        eventually(page, HANG_LIMIT, || {
            let text = browser.run(script, &json!([page]));
            let text = text.as_str().unwrap_or_default();
            (!text.is_empty() && is_met(text))
                .then_some(())
                .ok_or(text.to_owned())
        });
    };
    let wait_for_marks = |is_marked: bool| {
        for (page, _) in PAGES {
            wait_for(page, &|text| {
                text.contains("This page is out of date") == is_marked
            });
        }
    };
    for (page, _) in PAGES {
        browser.run(open, &json!([page]));
        wait_for(page, &|_| true);
    }
    change_everything(&browser, &server);
    for (page, change) in PAGES {
        wait_for(page, &|text| text.contains(change));
    }
    server.while_frozen(|| wait_for_marks(true));
    wait_for_marks(false);
    server.kill_nine();
    wait_for_marks(true);
    let server = site.start();
    wait_for_marks(false);
    server.stop();
}
