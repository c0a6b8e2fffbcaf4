//! `cairn dev server`, and the buckets that it declares.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_harness::{ServerProcess, read_log};
use cairn_tests::server::without_settings;
use cairn_tests::tools::{must_fail, must_run};
use rustix::process::Signal;

fn cairn(home: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cairn"));
    without_settings(&mut command);
    command
        .args(line.split(' '))
        .current_dir(home)
        .env("TMPDIR", home);
    command
        .env("CAIRN_LISTEN", "127.0.0.1:0")
        .env("CAIRN_CONSOLE", "off");
    command
}

/// Returns the server, and a client for each well-known key.
fn start(command: &mut Command) -> (ServerProcess, [Client; 2]) {
    let log = tempfile::NamedTempFile::new().expect("a log");
    let mut server = ServerProcess::start(command, log.path()).expect("a server");
    let ready = server.wait_for(|| {
        let text = read_log(log.path());
        let url = text
            .lines()
            .find_map(|line| line.strip_prefix("cairn is ready on "));
        url.map(str::to_owned).ok_or_else(|| text.clone())
    });
    let url = ready.expect("the ready line");
    let client = |key| Client::new(&url, key, key).expect("a client");
    (server, ["test", "minioadmin"].map(client))
}

fn status(client: &Client, call: &Call) -> u16 {
    client.send(call).expect("a response").status
}

fn stop(mut server: ServerProcess, signal: Signal) {
    server.signal(signal);
    assert!(server.wait_exit().success());
}

#[test]
fn a_temporary_store_is_small_serves_local_pages_and_disappears() {
    let home = tempfile::tempdir().unwrap();
    let (server, [test, minio]) = start(&mut cairn(home.path(), "dev server --buckets media:read"));
    let (put, get) = (
        Call::new("PUT", "media/a").body(vec![7_u8; 100_000]),
        Call::new("GET", "media/a"),
    );
    assert_eq!(status(&test, &put), 200);
    assert_eq!(status(&minio, &get), 200);
    assert_eq!(status(&test, &get.signing(Signing::None)), 200);
    assert_eq!(status(&test, &put.signing(Signing::None)), 403);
    for (origin, expected) in [
        ("http://localhost:5173", 200),
        ("http://localhost.example", 403),
    ] {
        let preflight = Call::new("OPTIONS", "media/a")
            .header("origin", origin)
            .header("access-control-request-method", "PUT");
        assert_eq!(status(&test, &preflight.signing(Signing::None)), expected);
    }
    let usage = must_run(Command::new("du").arg("-sm").arg(home.path()));
    assert!(
        usage.split('\t').next().unwrap().parse::<u32>().unwrap() <= 32,
        "{usage}"
    );
    stop(server, Signal::INT);
    assert_eq!(home.path().read_dir().unwrap().count(), 0);
}

#[test]
fn an_ordinary_server_inherits_no_keys_and_keeps_its_directory() {
    let home = tempfile::tempdir().unwrap();
    let mut development = cairn(home.path(), "dev server data --buckets media");
    development.envs(["MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"].map(|name| (name, "minioadmin")));
    for (command, expected) in [
        (&mut development, 200),
        (&mut cairn(home.path(), "server data"), 403),
    ] {
        let (server, clients) = start(command);
        for client in &clients {
            assert_eq!(status(client, &Call::new("GET", "media")), expected);
        }
        stop(server, Signal::TERM);
    }
    let refusal = must_fail(&mut cairn(home.path(), "dev server data"));
    assert!(refusal.contains("not a development store"), "{refusal}");
}

#[test]
fn a_start_and_apply_agree_on_a_declaration() {
    const FIELDS: &str = r#"{"name": "media", "anonymous": "read", "object_lock": true, "retention": {"mode": "GOVERNANCE", "days": 1}, "cors": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}], "lifecycle": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 7}}]}"#;
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    std::fs::write(
        home.join("a.toml"),
        format!("bucket = [{}]", FIELDS.replace(':', " =")),
    )
    .unwrap();
    let (server, _) = start(&mut cairn(home, "dev server data --bootstrap a.toml"));
    for (fields, outcome) in [
        (FIELDS, "unchanged"),
        (r#"{"name": "media", "object_lock": true}"#, "unchanged"),
        (
            r#"{"name": "media", "anonymous": "none", "cors": []}"#,
            "updated",
        ),
        (FIELDS, "updated"),
        (FIELDS, "unchanged"),
    ] {
        std::fs::write(home.join("a.json"), format!(r#"{{"buckets": [{fields}]}}"#)).unwrap();
        let printed = must_run(&mut cairn(home, "admin --dir data apply a.json"));
        assert_eq!(printed, format!("{outcome} bucket media\n"), "{fields}");
    }
    stop(server, Signal::TERM);
}
