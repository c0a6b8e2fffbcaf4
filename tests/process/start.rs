//! First starts, restarts and bootstrap files.

use std::path::Path;

use cairn_compat_suite::{Call, xml};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, make_bucket, must_put};
use cairn_tests::server::Site;
use cairn_tests::skip;

const TWO_USERS: &str = "\
[[user]]
id = \"alice\"
display_name = \"Alice\"
email = \"alice@example.com\"
access_key = \"ALICEACCESSKEY\"
secret_key = \"alice-secret-key-1\"

[[user]]
id = \"bob\"
display_name = \"Bob\"
email = \"bob@example.com\"
access_key = \"BOBACCESSKEY\"
secret_key = \"bob-secret-key-22\"
";

#[test]
fn live_and_ready_answer_and_a_restart_keeps_objects() {
    let site = Site::new(1);
    let server = site.start();
    assert_eq!(server.health("live"), Some(200));
    make_bucket(&server.client, "kept");
    must_put(&server.client, "kept/a", b"one");
    server.stop();
    let server = site.start();
    let response = server
        .client
        .send(&Call::new("GET", "kept/a"))
        .expect("the server answers");
    assert_eq!(response.body, b"one");
}

#[test]
fn a_healthy_start_names_its_layout_and_logs_nothing() {
    let mut site = Site::new(1);
    site.add_arguments(&["--buckets", "photos"]);
    for _ in 0..2 {
        let server = site.start();
        must_put(&server.client, "photos/a", &vec![7; 100_000]);
        let printed = site.wait_for_output("to check the store");
        assert!(
            printed.contains("layout: 1 directory, without redundancy"),
            "{printed}"
        );
        assert!(
            !printed.contains("INFO") && !printed.contains("1+0: "),
            "{printed}"
        );
        server.stop();
        site.clear_output();
    }
}

#[test]
fn a_reload_during_the_start_does_not_end_it() {
    let site = Site::new(1);
    let disk = site.directories.first().expect("the directory exists");
    let mut server = site.launch();
    let has_begun = || std::fs::read_dir(disk).is_ok_and(|entries| entries.count() > 0);
    eventually("the server starts", HANG_LIMIT, || {
        let printed = site.printed();
        assert!(server.exited().is_none(), "the server has ended: {printed}");
        if has_begun() {
            server.hang_up();
        }
        let is_open = printed.contains("cairn is ready on");
        is_open.then_some(()).ok_or(printed)
    });
    server.stop();
}

#[test]
fn a_strangers_signature_is_refused() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "mine");
    for (access, secret) in [
        ("nobody-known", "cairn-test-secret-0123456789"),
        (cairn_tests::server::ACCESS_KEY, "not-the-secret-key-at-all"),
    ] {
        let stranger = server.client.with_credentials(access, secret);
        let response = stranger
            .send(&Call::new("GET", "mine"))
            .expect("the server answers");
        assert_eq!(response.status, 403, "{}", response.text());
    }
}

#[test]
fn bootstrap_users_own_what_they_make_and_nothing_else() {
    let mut site = Site::new(1);
    let file = site.home().join("bootstrap.toml");
    std::fs::write(&file, TWO_USERS).expect("the bootstrap file can be written");
    site.arguments = vec![
        "--bootstrap".to_owned(),
        file.to_string_lossy().into_owned(),
    ];
    for start in 0..2 {
        let server = site.start();
        let alice = server
            .client
            .with_credentials("ALICEACCESSKEY", "alice-secret-key-1");
        let bob = server
            .client
            .with_credentials("BOBACCESSKEY", "bob-secret-key-22");
        if start == 0 {
            make_bucket(&alice, "alices");
            must_put(&alice, "alices/k", b"hers");
        }
        for call in [
            Call::new("GET", "alices/k"),
            s3::put("alices/k", b"his".to_vec()),
        ] {
            let response = bob.send(&call).expect("the server answers");
            assert_eq!(response.status, 403, "{}: {}", call.method, response.text());
        }
        let mine = alice
            .send(&Call::new("GET", "alices/k"))
            .expect("the server answers");
        assert_eq!(mine.body, b"hers");
        let buckets = bob
            .send(&Call::new("GET", "/"))
            .expect("the server answers");
        let listed = xml::parse(&buckets.text()).expect("the listing is valid");
        assert!(
            listed.texts("Buckets/Bucket/Name").is_empty(),
            "{}",
            buckets.text()
        );
        server.stop();
    }
}

#[test]
fn named_buckets_exist_when_the_server_is_ready() {
    let mut site = Site::new(1);
    let file = site.home().join("bootstrap.toml");
    let buckets =
        "[[bucket]] # hers\n name = \"alices\" \nowner = \"alice\"\n[[bucket]]\nname = \"logs\"\n";
    let text = format!("\u{feff}[defaults]\nblock_public_access = true\n{buckets}{TWO_USERS}");
    std::fs::write(&file, text.replace('\n', "\r\n")).unwrap();
    site.arguments = vec![format!("--bootstrap={}", file.display())];
    site.set_variables(&["CAIRN_BUCKETS=\"photos, logs,\"\r"]);
    let server = site.start();
    let alice = server
        .client
        .with_credentials("ALICEACCESSKEY", "alice-secret-key-1");
    must_put(&alice, "alices/a", b"hers");
    must_put(&server.client, "logs/a", b"kept");
    let block = Call::new("GET", "photos").query("publicAccessBlock", "");
    assert_eq!(server.client.send(&block).unwrap().status, 200);
    server.stop();
    let server = site.start();
    assert_eq!(
        server
            .client
            .send(&Call::new("GET", "logs/a"))
            .unwrap()
            .body,
        b"kept"
    );
}

#[test]
fn a_renamed_bootstrap_user_is_refused_with_both_ids() {
    let mut site = Site::new(1);
    let file = site.home().join("bootstrap.toml");
    site.arguments = vec![format!("--bootstrap={}", file.display())];
    std::fs::write(&file, TWO_USERS).unwrap();
    site.start().stop();
    std::fs::write(&file, TWO_USERS.replace("\"bob\"", "\"robert\"")).unwrap();
    site.refuses(
        "user robert of the bootstrap file: the access key BOBACCESSKEY belongs to the user bob",
    );
}

#[test]
fn an_unknown_bootstrap_key_is_refused_with_its_line() {
    let mut site = Site::new(1);
    let file = site.home().join("bootstrap.toml");
    std::fs::write(&file, format!("{TWO_USERS}nickname = \"bobby\"\n"))
        .expect("the file is accessible");
    site.arguments = vec![
        "--bootstrap".to_owned(),
        file.to_string_lossy().into_owned(),
    ];
    let status = site.launch().wait_exit();
    assert!(!status.success(), "an unknown key must be refused");
    let printed = site.printed();
    let line = TWO_USERS.lines().count() + 1;
    assert!(
        printed.contains("nickname") && printed.contains(&line.to_string()),
        "{printed}"
    );
}

#[test]
fn the_conformance_bootstrap_loads() {
    let folder = std::env::var_os("CAIRN_CONFORMANCE");
    let file = folder.map(|folder| Path::new(&folder).join("bootstrap.toml"));
    let Some(file) = file.filter(|file| file.exists()) else {
        return skip::machine(
            "CAIRN_CONFORMANCE names no folder with the settings of the public suite",
        );
    };
    let mut site = Site::new(1);
    site.arguments = vec![
        "--bootstrap".to_owned(),
        file.to_string_lossy().into_owned(),
    ];
    let server = site.start();
    let user = server.client.with_credentials(
        "NOPQRSTUVWXYZABCDEFG",
        "nopqrstuvwxyzabcdefghijklmnabcdefghijklm",
    );
    make_bucket(&user, "conformance");
    server.stop();
}
