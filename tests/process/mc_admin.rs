//! Users of MinIO keep `mc admin`, `mc quota` and `mc watch`.

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use cairn_compat_suite::Call;
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site};
use cairn_tests::skip;
use cairn_tests::tools::{Tool, must_fail, must_run};

const READERS: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],
    "Resource":["arn:aws:s3:::photos/*"]}]}"#;

/// The command-line client with an alias `new` for a server of Cairn.
struct Mc<'s> {
    program: PathBuf,
    site: &'s Site,
}

impl<'s> Mc<'s> {
    /// Returns `None` if the client is not installed.
    fn new(site: &'s Site, server: &Server<'_>) -> Option<Self> {
        let Some(program) = Tool::Mc.find() else {
            skip::missing_tool("mc");
            return None;
        };
        let mc = Self { program, site };
        mc.run(&format!(
            "alias set new {} {ACCESS_KEY} {SECRET_KEY}",
            server.endpoint
        ));
        Some(mc)
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("--config-dir").arg(self.site.home().join("mc"));
        command
            .env("HOME", self.site.home())
            .current_dir(self.site.home());
        command.args(words.split(' '));
        command
    }

    fn run(&self, words: &str) -> String {
        must_run(&mut self.command(words))
    }

    fn fail(&self, words: &str) -> String {
        must_fail(&mut self.command(words))
    }
}

/// Returns the status of a read and of a write with an access key, whose secret key follows from its name.
fn may(server: &Server<'_>, key: &str) -> [u16; 2] {
    let client = server
        .client
        .with_credentials(key, &format!("{key}-secret"));
    let calls = [
        Call::new("GET", "photos/a"),
        Call::new("PUT", "photos/new").body("n"),
    ];
    calls.map(|call| client.send(&call).expect("the server answers").status)
}

#[test]
fn mc_admin_manages_users_groups_policies_and_quotas() {
    let site = Site::new(1);
    let server = site.start();
    let Some(mc) = Mc::new(&site, &server) else {
        return;
    };
    std::fs::write(site.home().join("readers.json"), READERS).expect("a file");
    make_bucket(&server.client, "photos");
    must_put(&server.client, "photos/a", b"a");

    mc.run("admin user add new anna anna-secret");
    mc.run("admin user add new bert bert-secret");
    assert_eq!(may(&server, "anna"), [403, 403]);
    mc.run("admin policy create new readers readers.json");
    mc.run("admin policy attach new readers --user anna");
    assert_eq!(may(&server, "anna"), [200, 403]);
    assert!(mc.run("admin policy info new readers").contains("photos/*"));
    mc.run("admin group add new team bert");
    mc.run("admin policy attach new readwrite --group team");
    assert_eq!(may(&server, "bert"), [200, 200]);
    assert!(
        mc.run("admin user info new bert")
            .contains("MemberOf: [team]")
    );
    assert!(
        mc.run("admin group info new team")
            .contains("Members: bert")
    );
    let entities = mc.run("admin policy entities new");
    assert!(
        entities.contains("readers") && entities.contains("anna"),
        "{entities}"
    );
    assert!(
        mc.fail("admin policy remove new readers")
            .contains("attached")
    );
    mc.run("admin policy detach new readers --user anna");
    mc.run("admin policy remove new readers");
    assert_eq!(may(&server, "anna"), [403, 403]);
    mc.run("admin user disable new bert");
    assert!(mc.run("admin user list new").contains("disabled"));
    assert_eq!(may(&server, "bert"), [403, 403]);
    mc.run("admin user enable new bert");
    mc.run("admin group remove new team bert");
    mc.run("admin group remove new team");
    assert_eq!(mc.run("admin group list new").trim(), "");
    mc.run("admin user remove new bert");
    assert!(
        mc.fail("admin user info new bert")
            .contains("There is no user bert")
    );

    mc.run("quota set new/photos --size 1MiB");
    assert!(mc.run("quota info new/photos").contains("1.0 MiB"));
    let long = Call::new("PUT", "photos/long").body(vec![0; 2 << 20]);
    assert_eq!(
        server
            .client
            .send(&long)
            .expect("the server answers")
            .status,
        403
    );
    mc.run("quota clear new/photos");
    assert!(mc.run("admin info new").contains("1 Bucket"));
    assert!(mc.fail("admin config get new api").contains("cairn server"));
    server.stop();
}

#[test]
#[ignore = "long: many calls of mc; users_manage_their_own_service_accounts covers its commands"]
fn access_keys_of_a_user_follow_it() {
    let site = Site::new(1);
    let server = site.start();
    let Some(mc) = Mc::new(&site, &server) else {
        return;
    };
    std::fs::write(site.home().join("readers.json"), READERS).expect("a file");
    make_bucket(&server.client, "photos");
    must_put(&server.client, "photos/a", b"a");
    mc.run("admin user add new anna anna-secret");
    mc.run("admin policy attach new readwrite --user anna");
    for (key, more) in [("annas1", ""), ("annas2", " --policy readers.json")] {
        let create =
            format!("admin accesskey create new anna --access-key {key} --secret-key {key}-secret");
        mc.run(&(create + more));
    }
    assert_eq!(may(&server, "annas1"), [200, 200]);
    assert_eq!(may(&server, "annas2"), [200, 403]);
    let listed = mc.run("admin accesskey list new anna");
    assert!(
        listed.contains("annas1") && listed.contains("annas2"),
        "{listed}"
    );
    assert!(!mc.run("admin user list new").contains("annas1"));
    assert!(
        mc.run("admin user svcacct info new annas1")
            .contains("ParentUser: anna")
    );
    mc.run("admin policy detach new readwrite --user anna");
    assert_eq!(may(&server, "annas1"), [403, 403]);
    mc.run("admin policy attach new readwrite --user anna");
    mc.run("admin accesskey disable new annas2");
    mc.run("admin user disable new anna");
    assert_eq!(may(&server, "annas1"), [403, 403]);
    mc.run("admin user enable new anna");
    assert_eq!(may(&server, "annas1"), [200, 200]);
    assert_eq!(
        may(&server, "annas2"),
        [403, 403],
        "it was disabled by itself"
    );
    mc.run("admin user svcacct remove new annas2");
    mc.run("admin accesskey create new --access-key rootkey --secret-key rootkey-secret");
    assert_eq!(may(&server, "rootkey"), [200, 200]);
    mc.run("admin user remove new anna");
    assert_eq!(may(&server, "annas1"), [403, 403]);
    server.stop();
}

/// Adds an alias for an access key.
fn alias(mc: &Mc<'_>, server: &Server<'_>, name: &str, key: &str) {
    let endpoint = &server.endpoint;
    mc.run(&format!(
        "alias set {name} {endpoint} {key} {key}-secret --api S3v4"
    ));
}

/// Creates an object, and the users anna, who may read and write, and bert. Each user has an alias.
fn add_users(mc: &Mc<'_>, server: &Server<'_>) {
    let denial = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":["admin:CreateServiceAccount"]}]}"#;
    for (name, text) in [("readers.json", READERS), ("denial.json", denial)] {
        std::fs::write(mc.site.home().join(name), text).expect("a file");
    }
    make_bucket(&server.client, "photos");
    must_put(&server.client, "photos/a", b"a");
    for name in ["anna", "bert"] {
        mc.run(&format!("admin user add new {name} {name}-secret"));
        alias(mc, server, name, name);
    }
    mc.run("admin policy attach new readwrite --user anna");
}

#[test]
fn users_manage_their_own_service_accounts() {
    let site = Site::new(1);
    let server = site.start();
    let Some(mc) = Mc::new(&site, &server) else {
        return;
    };
    add_users(&mc, &server);
    let expire = [
        "key",
        "expire",
        "anna",
        "30d",
        "--user=anna",
        "--account=root",
    ];
    must_run(&mut server.admin(&expire));

    let created = mc.run("admin accesskey create anna --json");
    let created: serde_json::Value = serde_json::from_str(&created).expect("JSON");
    let key = created["accessKey"].as_str().expect("an access key");
    assert!(created["expiration"].as_str() > Some("2000"), "{created}");
    mc.run(&format!(
        "admin accesskey edit anna {key} --secret-key {key}-secret"
    ));
    assert_eq!(may(&server, key), [200, 200]);
    alias(&mc, &server, "app", key);
    assert!(
        mc.fail("admin accesskey create app")
            .contains("not authorized")
    );
    mc.run(&format!(
        "admin user svcacct edit anna {key} --policy readers.json"
    ));
    assert_eq!(may(&server, key), [200, 403]);
    let policy = mc.run(&format!("admin user svcacct info anna {key} --policy"));
    assert!(policy.contains("photos/*"), "{policy}");
    let later = format!("admin accesskey edit anna {key} --expiry-duration 2000h");
    assert!(mc.fail(&later).contains("Your access key expires"));
    assert!(mc.run("admin accesskey list anna").contains(key));

    let chosen = |alias: &str, key: &str| {
        mc.run(&format!(
            "admin accesskey create {alias} anna --access-key {key} --secret-key {key}-secret"
        ));
        assert_eq!(may(&server, key), [200, 200]);
    };
    chosen("anna", "chosen");
    mc.run("admin accesskey remove anna chosen");
    chosen("new", "given");
    mc.fail("admin accesskey edit anna given --secret-key another-secret");

    assert!(!mc.run("admin accesskey list bert").contains(key));
    mc.fail("admin user svcacct add bert anna");
    mc.fail(&format!("admin accesskey remove bert {key}"));
    mc.run("admin policy create new denial denial.json");
    mc.run("admin policy attach new denial --user anna");
    assert!(
        mc.fail("admin accesskey create anna")
            .contains("explicit deny")
    );
    mc.run(&format!("admin accesskey remove anna {key}"));
    assert_eq!(may(&server, key), [403, 403]);
    server.stop();
}

/// A command that prints lines until it is dropped.
struct Watch(Child);

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn mc_watches_a_bucket() {
    let site = Site::new(1);
    let server = site.start();
    let Some(mc) = Mc::new(&site, &server) else {
        return;
    };
    make_bucket(&server.client, "photos");
    let mut command = mc.command("watch --json --prefix in/ new/photos");
    let process = command.stdout(Stdio::piped()).spawn().expect("mc starts");
    let mut watch = Watch(process);
    let lines = BufReader::new(watch.0.stdout.take().expect("a pipe")).lines();
    std::thread::scope(|scope| {
        let reading = scope.spawn(|| {
            let mut lines = lines.map_while(Result::ok);
            lines.find(|line| line.contains("\"path\""))
        });
        // The client does not tell when it listens.
        while !reading.is_finished() {
            must_put(&server.client, "photos/out", b"1");
            must_put(&server.client, "photos/in/a", b"1");
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        let line = reading.join().expect("no panic").expect("an event");
        assert!(line.contains("photos/in/a"), "{line}");
    });
    drop(watch);
    server.stop();
}

#[test]
fn the_status_of_a_user_without_keys_follows_its_service_accounts() {
    let site = Site::new(1);
    let server = site.start();
    let Some(mc) = Mc::new(&site, &server) else {
        return;
    };
    make_bucket(&server.client, "photos");
    must_put(&server.client, "photos/a", b"a");
    mc.run("admin user add new anna anna-secret");
    mc.run("admin policy attach new readwrite --user anna");
    mc.run("admin accesskey create new anna --access-key app --secret-key app-secret");
    must_run(&mut server.admin(&["key", "remove", "anna", "--user=anna", "--account=root"]));
    let expect = |status: &str, code: u16| {
        let info = mc.run("admin user info new anna");
        assert!(info.contains(status), "{info}");
        assert_eq!(may(&server, "app"), [code, code]);
    };
    expect("enabled", 200);
    mc.run("admin user disable new anna");
    expect("disabled", 403);
    mc.run("admin user enable new anna");
    expect("enabled", 200);
    server.stop();
}

#[test]
fn mc_removes_buckets_and_is_told_that_a_purge_is_not_implemented() {
    let site = Site::new(1);
    let server = site.start();
    let Some(mc) = Mc::new(&site, &server) else {
        return;
    };
    for bucket in ["empty", "plain", "versioned"] {
        make_bucket(&server.client, bucket);
    }
    mc.run("version enable new/versioned");
    for key in ["plain/a", "plain/dir/b", "versioned/a", "versioned/a"] {
        must_put(&server.client, key, b"content");
    }
    for target in ["plain/dir", "versioned/a"] {
        let refusal = mc.fail(&format!("rm --force --purge new/{target}"));
        assert!(refusal.contains("not implemented"), "{refusal}");
    }
    mc.run("rm --force --purge new/plain/a");
    mc.run("rm new/versioned/a");
    mc.run("rb --force new/empty new/plain new/versioned");
    assert_eq!(mc.run("ls new").trim(), "");
    server.stop();
}
