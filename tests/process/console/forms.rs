//! Forms change only what the user has changed, and nothing is granted or destroyed without a deliberate step.

use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::{Call, Client, Signing};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site, free_port};
use cairn_tests::tools::must_run;
use cairn_tests::webdriver::{ARROWS, Browser, ESCAPE, TAB};
use serde_json::{Value, json};

use super::users::shown_keys;
use super::{check_accessible, fill, sign_in, submit_dialog};
use crate::backup_restore::OtherServer;

const MINIMUM_HEADER: &str = "x-amz-transition-default-minimum-object-size";
const CONFLICT: &str = "//*[@role='status' or @role='alert'][contains(., 'Nothing was saved')]";

/// A setting of the bucket `full`, with values that are easily lost.
struct Setting {
    /// The name of the section in the console.
    part: &'static str,
    path: &'static str,
    query: Option<&'static str>,
    /// Another client replaces `{}` with the first value, and later with the second.
    document: &'static str,
    values: [&'static str; 2],
    edit: fn(&Browser),
    /// What the edit does to the stored document.
    change: [&'static str; 2],
}

const LIFECYCLE: Setting = Setting {
    part: "lifecycle",
    path: "full",
    query: Some("lifecycle"),
    document: "<LifecycleConfiguration><Rule><ID>first</ID><Filter><Prefix>log</Prefix></Filter><Status>Disabled</Status>\
        <Transition><Days>0</Days><StorageClass>GLACIER</StorageClass></Transition><Expiration><Days>{}</Days></Expiration></Rule>\
        <Rule><ID>other</ID><Filter/><Status>Enabled</Status><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker>\
        </Expiration><NoncurrentVersionExpiration><NewerNoncurrentVersions>3</NewerNoncurrentVersions><NoncurrentDays>9</NoncurrentDays>\
        </NoncurrentVersionExpiration></Rule></LifecycleConfiguration>",
    values: ["400", "500"],
    edit: |browser| browser.write("Rule name", "-edited"),
    change: ["first", "first-edited"],
};

const OTHER_SETTINGS: [Setting; 9] = [
    Setting {
        part: "versioning",
        path: "photos",
        query: Some("versioning"),
        document: "<VersioningConfiguration><Status>{}</Status></VersioningConfiguration>",
        values: ["Enabled", "Suspended"],
        edit: |browser| browser.click("//input[@name='status'][not(@checked)]"),
        change: ["Suspended", "Enabled"],
    },
    Setting {
        part: "lock",
        path: "full",
        query: Some("object-lock"),
        document: "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
            <Mode>GOVERNANCE</Mode><Years>{}</Years></DefaultRetention></Rule></ObjectLockConfiguration>",
        values: ["1", "2"],
        edit: |browser| browser.write("Period", "5"),
        change: ["<Years>2", "<Years>25"],
    },
    Setting {
        part: "policy",
        path: "full",
        query: Some("policy"),
        document: r#"{"Version":"2012-10-17","Id":"{}","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::full/a/*"},{"Sid":"Kept","Effect":"Deny","Principal":"*","NotAction":"s3:*","Resource":"arn:aws:s3:::full/b/*"}]}"#,
        values: ["one", "two"],
        edit: |browser| browser.press("Remove"),
        change: [
            r#"{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::full/a/*"},"#,
            "",
        ],
    },
    Setting {
        part: "cors",
        path: "full",
        query: Some("cors"),
        document: "<CORSConfiguration><CORSRule><ID>{}</ID><AllowedMethod>GET</AllowedMethod><AllowedOrigin>https://a,b.example</AllowedOrigin>\
            <ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>7</MaxAgeSeconds></CORSRule><CORSRule><AllowedMethod>PUT</AllowedMethod>\
            <AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin><MaxAgeSeconds>0</MaxAgeSeconds></CORSRule></CORSConfiguration>",
        values: ["one", "two"],
        edit: |browser| browser.write("Preflight cache time in seconds", "0"),
        change: [">7<", ">70<"],
    },
    Setting {
        part: "encryption",
        path: "full",
        query: Some("encryption"),
        document: "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>\
            </ApplyServerSideEncryptionByDefault><BucketKeyEnabled>{}</BucketKeyEnabled></Rule></ServerSideEncryptionConfiguration>",
        values: ["false", "true"],
        edit: |browser| browser.click("//label[contains(., 'SSE-KMS')]"),
        change: ["AES256", "aws:kms"],
    },
    Setting {
        part: "notifications",
        path: "full",
        query: Some("notification"),
        document: "<NotificationConfiguration><QueueConfiguration><Id>{}</Id><Queue>arn:cairn:sqs:us-east-1:hook:webhook</Queue>\
            <Event>s3:ObjectCreated:Copy</Event><Filter><S3Key><FilterRule><Name>prefix</Name><Value>in</Value></FilterRule>\
            <FilterRule><Name>suffix</Name><Value>.tar</Value></FilterRule></S3Key></Filter></QueueConfiguration></NotificationConfiguration>",
        values: ["one", "two"],
        edit: |browser| browser.write("Suffix", ".gz"),
        change: [".tar", ".tar.gz"],
    },
    Setting {
        part: "tags",
        path: "full",
        query: Some("tagging"),
        document: "<Tagging><TagSet><Tag><Key>a=b</Key><Value> {} </Value></Tag><Tag><Key>z=z</Key><Value>last</Value></Tag></TagSet></Tagging>",
        values: ["one", "two"],
        edit: |browser| browser.write("Tags", "-edited"),
        change: ["last", "last-edited"],
    },
    Setting {
        part: "quota",
        path: "v1/buckets/full/quota",
        query: None,
        document: r#"{"bytes":{},"versions":77}"#,
        values: ["500000000", "1234567891"],
        edit: |browser| browser.write("Object versions", "0"),
        change: [":77", ":770"],
    },
    Setting {
        part: "compression",
        path: "v1/buckets/full/compression",
        query: None,
        document: r#"{"enabled":{}}"#,
        values: ["true", "false"],
        edit: |browser| browser.click("//input[@name='enabled']"),
        change: [r#""enabled":false"#, r#""enabled":true"#],
    },
];

impl Setting {
    fn call(&self, method: &'static str, path: &str) -> Call {
        let call = Call::new(method, path);
        match self.query {
            Some(query) => call.query(query, ""),
            None => call,
        }
    }

    fn store(&self, client: &Client, value: &str) {
        let mut call = self.call("PUT", self.path);
        if self.part == LIFECYCLE.part {
            call = call.header(MINIMUM_HEADER, "varies_by_storage_class");
        }
        let document = self.document.replace("{}", value);
        let call = call.header("content-md5", &content_md5(document.as_bytes()));
        let stored = client.send(&call.body(document));
        let stored = stored.expect("the server answers");
        assert!(stored.status < 300, "{}: {}", self.part, stored.text());
    }

    fn read(&self, client: &Client) -> String {
        let call = self.call("GET", &self.path.replace("/quota", "/usage"));
        let read = client.send(&call).expect("the server answers");
        let mut text = read.text();
        if self.part == "compression" {
            // The rest is the progress of the background task.
            let state: Value = serde_json::from_str(&text).expect("the answer is JSON");
            text = json!({ "enabled": state.get("enabled") }).to_string();
        }
        if text.starts_with('{') {
            text.retain(|letter| !letter.is_whitespace());
        }
        format!("{:?} {text}", read.header(MINIMUM_HEADER))
    }

    fn bucket(&self) -> &str {
        self.query.map_or("full", |_| self.path)
    }
}

/// Notes each request of the page that could change something.
const RECORD_WRITES: &str = r"
    const send = window.fetch
    window.writes = []
    window.fetch = (url, request = {}) => {
        const asks = /\/(permissions|session|links|(List|Get|Simulate)\w+)$/.test(url)
        if (!asks && !['GET', 'HEAD'].includes(request.method ?? 'GET')) writes.push(`${request.method} ${url}`)
        return send(url, request)
    }";

/// A signed-in administrator, and another client of the same server.
struct Session<'a> {
    browser: &'a Browser,
    server: &'a Server<'a>,
    console: String,
}

impl Session<'_> {
    /// Opens a page, and drops the unsaved changes of the previous page.
    fn open(&self, page: &str) {
        let leave = "for (const dialog of document.querySelectorAll('dialog[open]')) dialog.close()
            document.querySelector('main').replaceChildren()
            for (const notice of document.querySelectorAll('.notices > *')) notice.remove()
            history.replaceState(null, '', `#/${arguments[0]}`)
            dispatchEvent(new HashChangeEvent('hashchange'))
            document.querySelector('dialog[open] [type=submit]')?.click()";
        self.browser.run(leave, &json!([page]));
        self.browser.find("//main//h1");
    }

    fn open_setting(&self, bucket: &str, part: &str) {
        self.open(&format!("settings?bucket={bucket}&part={part}"));
        self.browser.find("//button[.='Save']");
    }

    /// Returns the writes since the last call.
    fn writes(&self) -> Value {
        self.browser.run("return writes.splice(0)", &json!([]))
    }

    fn iam(&self, operation: &str, parameters: &Value) -> Value {
        let call = Call::new("POST", &format!("v1/iam/{operation}")).body(parameters.to_string());
        let answer = self.server.client.send(&call).expect("the server answers");
        serde_json::from_slice(&answer.body).unwrap_or_default()
    }

    /// Replaces the text of an input.
    fn replace(&self, label: &str, text: &str) {
        // These are the codes of Control, of releasing it, and of Backspace.
        self.browser
            .write(label, &format!("\u{e009}a\u{e000}\u{e003}{text}"));
    }

    /// Waits for an error at the input with this label.
    fn find_error(&self, label: &str, text: &str) {
        let input = format!("//*[@id=//label[.='{label}']/@for or @aria-label='{label}']");
        self.browser.find(&format!(
            "//*[@id={input}/@aria-errormessage][contains(., '{text}')]"
        ));
    }

    /// Presses Tab and the arrow keys on every control from the focus onwards.
    fn walk(&self) {
        let count = "return document.querySelectorAll('main :is(a, button, input, select, textarea, [tabindex=\"0\"])').length";
        let count = self
            .browser
            .run(count, &json!([]))
            .as_u64()
            .unwrap_or_default();
        for _ in 0..count {
            self.browser.press_keys(&[TAB]);
            self.browser.press_keys(&ARROWS);
        }
    }
}

fn with_session(test: impl FnOnce(&Session<'_>)) {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let hook = format!("--notify=hook={}", OtherServer::start().url);
    let mut site = Site::new(1);
    let arguments = ["--console", &address, &hook, "--notify-private-addresses"];
    site.arguments = arguments.map(str::to_owned).into();
    let server = site.start();
    fill(&server.client);
    let create = Call::new("PUT", "full").header("x-amz-bucket-object-lock-enabled", "true");
    assert_eq!(
        server
            .client
            .send(&create)
            .expect("the server answers")
            .status,
        200
    );
    let console = format!("http://{address}/");
    browser.resize(1_300, 1_000);
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.find("//main//a[normalize-space()='photos']");
    browser.run(RECORD_WRITES, &json!([]));
    test(&Session {
        browser: &browser,
        server: &server,
        console,
    });
    server.stop();
}

/// Saves a form unchanged, after a concurrent change, and with one edit.
fn check_setting(session: &Session<'_>, setting: &Setting) {
    let (browser, client) = (session.browser, &session.server.client);
    let [first, second] = setting.values;
    setting.store(client, first);
    let stored = setting.read(client);
    session.open_setting(setting.bucket(), setting.part);
    browser.press("Save");
    browser.find("//*[@class='notices']/*");
    assert_eq!(setting.read(client), stored);

    (setting.edit)(browser);
    setting.store(client, second);
    let stored = setting.read(client);
    browser.press("Save");
    browser.find(CONFLICT);
    assert_eq!(setting.read(client), stored);

    browser.press("Discard them");
    browser.find("//p[@hidden][contains(., 'Unsaved changes')]");
    (setting.edit)(browser);
    browser.press("Save");
    browser.find("//*[@role='status'][contains(., ': saved')]");
    let [before, after] = setting.change;
    assert!(stored.contains(before), "{stored}");
    assert_eq!(setting.read(client), stored.replace(before, after));
}

fn check_sizes(session: &Session<'_>) {
    session.open_setting("backups", "quota");
    for wrong in ["1,5", "10-"] {
        session.replace("Size", wrong);
        session.browser.press("Save");
        session.find_error("Size", "500MB");
    }
    check_accessible(session.browser);
    session.replace("Size", "500 MB");
    session.browser.press("Save");
    session
        .browser
        .find("//*[@role='status'][contains(., 'Quota: saved')]");
    let usage = super::text(&session.server.client, "v1/buckets/backups/usage");
    assert!(usage.contains("500000000"), "{usage}");
}

fn check_keyboard_grants_nothing(session: &Session<'_>) {
    let browser = session.browser;
    session.iam("CreateUser", &json!({ "UserName": "ben" }));
    session.iam("CreateGroup", &json!({ "GroupName": "staff" }));
    session.writes();
    for (tab, name) in [("Groups", "staff"), ("Users", "ben")] {
        session.open("users");
        browser.click(&format!("//*[@role='tab'][.='{tab}']"));
        browser.press(name);
        browser.find("//aside//button[.='Write a policy']");
        session.walk();
        assert_eq!(session.writes(), json!([]));
    }
}

#[test]
fn forms_change_only_what_was_asked() {
    with_session(|session| {
        check_setting(session, &LIFECYCLE);
        check_sizes(session);
        check_keyboard_grants_nothing(session);
    });
}

#[test]
#[ignore = "long: every setting; `forms_change_only_what_was_asked` covers the editor that they share"]
fn every_setting_survives_an_unchanged_save_and_a_concurrent_change() {
    with_session(|session| {
        for setting in &OTHER_SETTINGS {
            check_setting(session, setting);
        }
    });
}

#[test]
#[ignore = "long: every page; `forms_change_only_what_was_asked` covers users and groups"]
fn tab_and_the_arrow_keys_change_nothing_on_any_page() {
    with_session(|session| {
        let (browser, server) = (session.browser, session.server);
        must_run(&mut server.snapshot(&["create", "photos", "monday"]));
        session.iam("CreateAccessKey", &json!({}));
        let pages = [
            "buckets",
            "objects?bucket=photos",
            "snapshots?bucket=photos",
            "users",
            "keys",
            "jobs",
            "changes",
            "cluster",
            "sites",
        ];
        let mut pages = pages.map(str::to_owned).to_vec();
        pages.extend(
            ["summary", "replication"].map(|part| format!("settings?bucket=full&part={part}")),
        );
        for setting in OTHER_SETTINGS.iter().chain([&LIFECYCLE]) {
            setting.store(&server.client, setting.values[0]);
            pages.push(format!(
                "settings?bucket={}&part={}",
                setting.bucket(),
                setting.part
            ));
        }
        for page in pages.iter().rev() {
            session.open(page);
            browser.find("//main[.//table or .//fieldset or .//li[not(parent::ol)] or .//select or .//*[@class='empty' or @role='option'] or contains(., 'is not set up')]");
            browser.run("document.querySelector('main').focus()", &json!([]));
            session.walk();
            assert_eq!(session.writes(), json!([]), "{page}");
        }
        must_put(&server.client, "full/locked.txt", b"locked");
        session.open("objects?bucket=full");
        super::open_object(browser, "locked.txt", "Overview");
        browser.find("//button[.='Save protection']");
        session.walk();
        assert_eq!(session.writes(), json!([]));
    });
}

fn check_lifecycle_rule(session: &Session<'_>) {
    let browser = session.browser;
    session.open_setting("backups", "lifecycle");
    browser.press("Add a rule");
    for (label, wrong, faulty, message) in [
        (
            "Delete objects after (days)",
            "0",
            "Delete objects after (days)",
            "greater than 0",
        ),
        (
            "Delete objects after (days)",
            "1,5",
            "Delete objects after (days)",
            "whole number",
        ),
        (
            "Transition after (days)",
            "30",
            "To storage class",
            "storage class",
        ),
    ] {
        session.replace(label, wrong);
        browser.press("Save");
        session.find_error(faulty, message);
        session.replace(label, "");
    }
    session.replace("Delete objects after (days)", "30");
    browser.press("Save");
    browser.find("//dialog[contains(., 'delete objects in the whole bucket')]");
    browser.press("Cancel");
    assert_eq!(session.writes(), json!([]));
    browser.write("Folder", "/logs");
    browser.press("Save");
    submit_dialog(browser);
    browser.find("//*[@role='status'][contains(., ': saved')]");
    let stored = session
        .server
        .client
        .send(&Call::new("GET", "backups").query("lifecycle", ""));
    let stored = stored.expect("the server answers").text();
    assert!(stored.contains("<Prefix>logs/</Prefix>"), "{stored}");
}

fn check_public_folder(session: &Session<'_>) {
    let (browser, client) = (session.browser, &session.server.client);
    session.open_setting("backups", "policy");
    browser.press("Add a permission");
    browser.click("//dialog//option[@value='*']");
    browser.write("Folder", "/public");
    submit_dialog(browser);
    browser.find("//p[not(@hidden)][contains(., 'Unsaved changes')]");
    browser.press("Save");
    browser.find("//dialog[contains(., 'Everybody, including anonymous users')]");
    submit_dialog(browser);
    browser.find("//*[@role='status'][contains(., 'Policy: saved')]");
    for (key, status) in [("backups/public/a", 200), ("backups/public-old/a", 403)] {
        must_put(client, key, b"text");
        let read = client.send(&Call::new("GET", key).signing(Signing::None));
        assert_eq!(read.expect("the server answers").status, status, "{key}");
    }
}

#[test]
#[ignore = "long: a browser; `forms_change_only_what_was_asked` covers errors at fields"]
fn bucket_forms_refuse_mistakes_and_confirm_what_is_irreversible() {
    with_session(|session| {
        let (browser, client) = (session.browser, &session.server.client);
        check_lifecycle_rule(session);
        check_public_folder(session);
        session.writes();

        session.open_setting("backups", "encryption");
        browser.click("//label[contains(., 'SSE-KMS')]");
        browser.write("KMS key", "unknown");
        browser.press("Save");
        session.find_error("KMS key", "does not exist");

        session.open_setting("full", "lock");
        browser.click("//option[@value='COMPLIANCE']");
        browser.write("Period", "100");
        browser.click("//option[@value='Years']");
        browser.press("Save");
        browser.find("//dialog[contains(., 'for 100 years')]");
        browser.press_keys(&[ESCAPE]);

        session.open("buckets");
        browser.press("Create a bucket");
        make_bucket(client, "taken");
        browser.write("Name", "taken");
        browser.click("//dialog//input[@name='versions']");
        submit_dialog(browser);
        session.find_error("Name", "already exists");
        assert_eq!(session.writes(), json!([]));
    });
}

fn policy(action: &str) -> String {
    json!({ "Version": "2012-10-17", "Statement": [{ "Effect": "Allow", "Action": action, "Resource": "*" }] }).to_string()
}

/// Creates anna with a folder, after two attempts that must leave nothing behind. Returns her keys.
fn create_user_with_folder(session: &Session<'_>) -> [String; 2] {
    let browser = session.browser;
    let set_places = "const form = document.querySelector('dialog')
        for (const row of form.querySelectorAll('.right')) row.remove()
        const add = [...form.querySelectorAll('button')].find((one) => one.textContent.startsWith('Add a bucket'))
        return (async () => {
            for (const place of arguments[0]) {
                add.click()
                await new Promise((resolve) => setTimeout(resolve))
                document.activeElement.value = place
                document.activeElement.nextSibling.value = 'write'
            }
        })()";
    session.open("users");
    browser.press("Create a user");
    browser.write("Name", "anna");
    browser.run(set_places, &json!([["s3://Photos"]]));
    submit_dialog(browser);
    session.find_error("Bucket or folder", "no bucket named");
    let many: Vec<String> = (0..30)
        .map(|number| format!("photos/folder-{number}"))
        .collect();
    browser.run(set_places, &json!([many]));
    submit_dialog(browser);
    browser.find("//*[@role='alert'][contains(., 'The user was not created')]");
    assert_eq!(
        session.iam("ListUsers", &json!({})).get("Users"),
        Some(&json!([]))
    );
    browser.run(set_places, &json!([["s3://photos/inbox/anna"]]));
    submit_dialog(browser);
    let keys = shown_keys(browser);
    browser.press_keys(&[ESCAPE, ESCAPE, ESCAPE]);
    browser.click("//dialog//button[.='Close']");
    keys
}

fn check_inline_policy(session: &Session<'_>) {
    let browser = session.browser;
    let name = json!({ "UserName": "anna", "PolicyName": "buckets" });
    let stored = session.iam("GetUserPolicy", &name);
    let put = |document: &Value| {
        let parameters =
            json!({ "UserName": "anna", "PolicyName": "buckets", "PolicyDocument": document });
        session.iam("PutUserPolicy", &parameters);
    };
    session.writes();
    browser.press("Bucket permissions");
    submit_dialog(browser);
    browser.find("//body[not(dialog)]");
    browser.press("Bucket permissions");
    browser.click("//dialog//label[contains(., 'List all buckets')]");
    put(&json!(policy("s3:GetObject")));
    submit_dialog(browser);
    browser.find(CONFLICT);
    browser.press("Cancel");
    put(stored.get("PolicyDocument").expect("anna has the policy"));
    for button in ["Deactivate", "Delete"] {
        browser.click(&format!("(//aside//button[.='{button}'])[last()]"));
        browser.press("Cancel");
    }
    assert_eq!(session.writes(), json!([]));
}

fn check_managed_policy(session: &Session<'_>) {
    let browser = session.browser;
    let created = json!({ "PolicyName": "shared", "PolicyDocument": policy("s3:GetBucketCORS") });
    let created = session.iam("CreatePolicy", &created);
    let arn = created
        .pointer("/Policy/Arn")
        .expect("the policy is created");
    let add_version = |action: &str| {
        let version =
            json!({ "PolicyArn": arn, "PolicyDocument": policy(action), "SetAsDefault": "true" });
        session.iam("CreatePolicyVersion", &version);
    };
    session.open("users");
    browser.press("anna");
    browser.click("//aside//option[.='shared']");
    browser.press("Attach");
    browser.find("//aside//li[contains(., 'shared')]");
    browser.click("//*[@role='tab'][.='Policies']");
    browser.press("shared");
    browser.write("Policy", " ");
    for action in [
        "s3:GetBucketTagging",
        "s3:GetBucketWebsite",
        "s3:GetBucketLogging",
        "s3:GetBucketAcl",
    ] {
        add_version(action);
    }
    let versions = || session.iam("ListPolicyVersions", &json!({ "PolicyArn": arn }));
    let stored = versions();
    submit_dialog(browser);
    browser.find(CONFLICT);
    browser.press("Cancel");
    browser.find("//body[not(dialog)]//button[.='shared'][not(@aria-disabled)]");
    browser.press("shared");
    browser.write("Policy", "]");
    submit_dialog(browser);
    session.find_error("Policy", "");
    browser.press("Cancel");
    browser.press("Delete");
    submit_dialog(browser);
    browser.find("//dialog//*[@role='alert'][contains(., 'still attached')]");
    browser.press("Cancel");
    assert_eq!(versions(), stored);
    browser.press("shared");
    browser.write("Policy", " ");
    submit_dialog(browser);
    browser.find("//body[not(dialog)]");
    assert_ne!(versions(), stored);
}

#[test]
#[ignore = "long: a browser; `forms_change_only_what_was_asked` covers conflicts and deliberate grants"]
fn a_user_gets_exactly_a_folder_and_failed_actions_change_nothing() {
    with_session(|session| {
        let (browser, client) = (session.browser, &session.server.client);
        must_put(client, "photos/inbox/anna/mine.txt", b"mine");
        must_put(client, "photos/inbox/annabel/other.txt", b"other");
        let [access_key, secret] = create_user_with_folder(session);
        check_inline_policy(session);
        check_managed_policy(session);
        browser.press("Sign out");
        browser.find("//*[@role='status'][contains(., 'You have signed out.')]");
        sign_in(browser, &session.console, &access_key, &secret);
        browser.find("//nav//a[normalize-space()='Buckets']");
        session.open("objects?bucket=photos");
        browser.click("//a[.='Open inbox/anna/']");
        browser.find("//*[@role='option'][contains(., 'mine.txt')]");
        browser.find("//button[@title='Upload files']");
        let statuses = "return Promise.all(['?list-type=2', '?list-type=2&prefix=inbox/anna', '/inbox/annabel/other.txt', '/inbox/anna/mine.txt']
            .map(async (rest) => (await fetch(`/s3/photos${rest}`, {headers: {'x-cairn-console': '1'}})).status))";
        assert_eq!(
            browser.run(statuses, &json!([])),
            json!([403, 403, 403, 200])
        );
    });
}
