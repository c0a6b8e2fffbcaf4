//! A command acts on the store, with the identity and on the keys that its user meant.

use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::binary;
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site, without_settings};
use cairn_tests::tools::{must_fail, must_run};
use serde_json::Value;

/// Returns a command without credentials. `DIR` in `words` stands for the data directory of the site.
fn cairn(site: &Site, words: &str) -> Command {
    let mut command = Command::new(binary::cairn());
    without_settings(&mut command);
    command
        .env_remove("AWS_ACCESS_KEY_ID")
        .env_remove("AWS_PROFILE");
    for word in words.split(' ') {
        match word {
            "DIR" => command.args(site.directories.first()),
            word => command.arg(word),
        };
    }
    command
}

fn exists(server: &Server<'_>, path: &str) -> bool {
    let response = server.client.send(&Call::new("HEAD", path));
    response.expect("the server answers").status == 200
}

#[test]
fn a_directory_and_an_inherited_endpoint_must_be_one_store() {
    // Both stores have the same root keys.
    let (real_site, site) = (Site::new(1), Site::new(1));
    let (real, rehearsal) = (real_site.start(), site.start());
    make_bucket(&real.client, "docs");
    must_put(&real.client, "docs/a", b"a");
    let remove = |words: &str| {
        let mut command = cairn(&site, &format!("rm s3://docs/a{words}"));
        command.env("CAIRN_ENDPOINT", &real.endpoint);
        command
    };
    let explicit = format!("--endpoint {}", real.endpoint);
    assert!(must_fail(&mut remove(" --dir DIR")).contains(&explicit));
    assert!(must_fail(remove("").env("CAIRN_DIR", &site.directories[0])).contains(&explicit));
    let alias = rehearsal
        .endpoint
        .replace("127.0.0.1", "[::ffff:127.0.0.1]");
    if std::net::TcpStream::connect(alias.trim_start_matches("http://")).is_ok() {
        must_run(cairn(&site, "ls --dir DIR").env("CAIRN_ENDPOINT", alias));
    }

    rehearsal.stop();
    assert!(must_fail(&mut remove(" --dir DIR")).contains("start its server"));
    // The copy of a directory has the address of the original.
    let address = site.directories[0].join("cairn-endpoint");
    std::fs::write(address, &real.endpoint).expect("the file is writable");
    assert!(must_fail(&mut remove(" --dir DIR")).contains("start its server"));
    let without_variable = must_fail(&mut cairn(&site, "rm s3://docs/a --dir DIR"));
    assert!(without_variable.contains("start its server"));
    assert!(exists(&real, "docs/a"));
    must_run(&mut remove(&format!(" --dir DIR {explicit}")));
    assert!(!exists(&real, "docs/a"));
    real.stop();
}

#[test]
fn the_keys_of_a_user_take_precedence_over_the_directory_variable() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "docs");
    must_put(&server.client, "docs/a", b"a");
    let add = "admin --dir DIR user add viewer --bucket docs --read-only --json";
    let keys: Value = serde_json::from_str(&must_run(&mut cairn(&site, add))).expect("JSON");
    let as_viewer = |words: &str| {
        let key = |name: &str| keys.get(name).and_then(Value::as_str).expect("a key");
        let mut command = cairn(&site, words);
        command
            .env("CAIRN_DIR", &site.directories[0])
            .env("AWS_ACCESS_KEY_ID", key("access_key"))
            .env("AWS_SECRET_ACCESS_KEY", key("secret_key"));
        command
    };
    assert_eq!(must_run(&mut as_viewer("cat s3://docs/a")), "a");
    for words in ["rm s3://docs/a", "admin job submit delete s3://docs"] {
        assert!(must_fail(&mut as_viewer(words)).contains("AccessDenied"));
    }
    must_run(&mut as_viewer("rm s3://docs/a --dir DIR"));
    assert!(!exists(&server, "docs/a"));
    server.stop();
}

#[test]
fn restores_and_deletions_take_the_neighbours_of_a_folder_only_on_request() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "docs");
    let command = |words: &str| cairn(&site, &format!("{words} --dir DIR"));
    must_run(&mut command("versioning enable s3://docs"));
    for path in ["docs/log/1", "docs/logins.db"] {
        must_put(&server.client, path, b"text");
    }
    must_run(&mut command("snapshot create docs first"));
    for kind in ["copy", "move"] {
        let words = format!("admin job submit {kind} s3://docs/log/ s3://docs/old --wait");
        assert!(must_fail(&mut command(&words)).contains("\"old/\""));
    }
    for words in [
        "snapshot restore docs first --prefix log",
        "admin bucket restore docs --to now --prefix log",
        "admin bucket restore docs --to now --prefix log --no-wait",
        "admin job submit delete s3://docs/log --wait",
    ] {
        let refusal = must_fail(&mut command(words));
        assert!(refusal.contains("--plain-prefix"), "{words}: {refusal}");
        assert!(exists(&server, "docs/logins.db"));
        must_run(&mut command(&format!("{words} --plain-prefix")));
    }
    assert!(!exists(&server, "docs/logins.db"));
    server.stop();
}
