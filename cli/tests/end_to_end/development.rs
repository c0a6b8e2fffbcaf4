//! `cairn dev server`, and the buckets that it declares.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_harness::{ServerProcess, read_log};
use cairn_tests::server::without_settings;
use cairn_tests::tools::{must_fail, must_run};
use cairn_world::real::signals::{SignalAction, set_action};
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
        usage.split('\t').next().unwrap().parse::<u32>().unwrap() <= 8,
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

fn names_in(dir: &Path) -> Vec<PathBuf> {
    let entries = dir.read_dir().expect("a directory").flatten();
    entries.map(|entry| entry.path()).collect()
}

fn reset() -> Call {
    Call::new("POST", "v1/dev/reset")
}

#[test]
fn a_reset_leaves_only_what_is_declared() {
    let create_user = || Call {
        service: "iam",
        ..Call::new("POST", "")
            .header("content-type", "application/x-www-form-urlencoded")
            .body("Action=CreateUser&UserName=app&Version=2010-05-08")
    };
    for line in ["dev server", "dev server data"] {
        let home = tempfile::tempdir().unwrap();
        let line = format!("{line} --buckets media");
        let (server, [test, _]) = start(&mut cairn(home.path(), &line));
        let dirs = names_in(home.path());
        for _ in 0..3 {
            assert_eq!(status(&test, &Call::new("GET", "media/a")), 404);
            assert_eq!(status(&test, &Call::new("GET", "locked")), 404);
            for call in [
                Call::new("PUT", "media/a").body(vec![7_u8; 100_000]),
                Call::new("PUT", "locked").header("x-amz-bucket-object-lock-enabled", "true"),
                Call::new("PUT", "locked/a")
                    .header("content-md5", "1B2M2Y8AsgTpgAmY7PhCfg==")
                    .header("x-amz-object-lock-mode", "COMPLIANCE")
                    .header(
                        "x-amz-object-lock-retain-until-date",
                        "2099-01-01T00:00:00Z",
                    ),
                create_user(),
            ] {
                assert_eq!(status(&test, &call), 200, "{call:?}");
            }
            assert_eq!(status(&test, &reset().signing(Signing::None)), 403);
            assert_eq!(status(&test, &Call::new("GET", "media/a")), 200);
            assert_eq!(status(&test, &reset()), 204);
        }
        assert_eq!(status(&test, &Call::new("GET", "media")), 200);
        assert_eq!(names_in(home.path()), dirs);
        stop(server, Signal::TERM);
        assert_eq!(names_in(home.path()) == dirs, line.contains("data"));
    }
}

#[test]
fn a_later_start_removes_what_a_killed_server_has_left_and_a_hangup_stops_it() {
    // If the tests run under `nohup`, the servers would inherit that and never stop.
    set_action(Signal::HUP, SignalAction::Default);
    let home = tempfile::tempdir().unwrap();
    let (running, [client, _]) = start(&mut cairn(home.path(), "dev server"));
    assert_eq!(status(&client, &reset()), 204);
    let kept = names_in(home.path());
    let (mut killed, _) = start(&mut cairn(home.path(), "dev server"));
    killed.signal(Signal::KILL);
    killed.wait_exit();
    assert_eq!(names_in(home.path()).len(), 2);
    stop(start(&mut cairn(home.path(), "dev server")).0, Signal::HUP);
    assert_eq!(names_in(home.path()), kept);
    assert_eq!(status(&client, &Call::new("PUT", "bucket")), 200);
    stop(running, Signal::HUP);
}

#[test]
fn no_leniency_outlasts_the_preset() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let public = |path| Call::new("PUT", path).header("x-amz-acl", "public-read");
    let anonymous = Call::new("GET", "site/logo").signing(Signing::None);
    let with_token = Call::new("GET", "site").header("x-amz-security-token", "testing");

    let (server, [test, _]) = start(&mut cairn(home, "dev server data"));
    for call in [
        &public("site"),
        &public("site/logo"),
        &anonymous,
        &with_token,
    ] {
        assert_eq!(status(&test, call), 200, "{call:?}");
    }
    for (key, secret) in [("foo", "bar"), ("test", "wrong")] {
        assert_eq!(status(&test.with_credentials(key, secret), &reset()), 403);
    }
    stop(server, Signal::TERM);

    let (server, [test, _]) = start(&mut cairn(home, "dev server data --accept-any-key"));
    let any = test.with_credentials("foo", "bar");
    assert_eq!(status(&any, &with_token), 200);
    assert_eq!(
        status(&any, &with_token.clone().signing(Signing::Query(60))),
        200
    );
    assert_eq!(
        status(&any, &Call::new("GET", "").signing(Signing::None)),
        403
    );
    stop(server, Signal::TERM);

    let mut ordinary = cairn(home, "server data");
    ordinary
        .envs(["CAIRN_ROOT_ACCESS_KEY", "CAIRN_ROOT_SECRET_KEY"].map(|name| (name, "minioadmin")));
    let (server, [_, root]) = start(&mut ordinary);
    assert_eq!(status(&root, &anonymous), 403);
    assert_eq!(status(&root, &public("other")), 400);
    assert_eq!(status(&root, &with_token), 400);
    assert_eq!(status(&root, &reset()), 403);
    assert_eq!(status(&root, &Call::new("GET", "site/logo")), 200);
    stop(server, Signal::TERM);

    let strict = "[defaults]\nobject_ownership = \"BucketOwnerEnforced\"\n";
    std::fs::write(home.join("aws.toml"), strict).unwrap();
    let (server, [test, _]) = start(&mut cairn(home, "dev server --bootstrap aws.toml"));
    assert_eq!(status(&test, &public("site")), 400);
    stop(server, Signal::TERM);
}

#[test]
fn a_reset_is_refused_while_the_bootstrap_file_would_stop_the_next_start() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("start.toml");
    std::fs::write(&file, "").unwrap();
    let (server, [test, _]) = start(&mut cairn(home.path(), "dev server --bootstrap start.toml"));
    assert_eq!(status(&test, &Call::new("PUT", "kept")), 200);
    for invalid in [
        "[[bucket]]\nname = \"X_\"\n",
        "[defaults]\nblock_public_access = true\n[[bucket]]\nname = \"media\"\nanonymous = \"read\"\n",
        "[[user]]\nid = \"root\"\naccess_key = \"another\"\nsecret_key = \"another-secret\"\n",
    ] {
        std::fs::write(&file, invalid).unwrap();
        assert_eq!(status(&test, &reset()), 409, "{invalid}");
    }
    std::fs::remove_file(&file).unwrap();
    assert_eq!(status(&test, &reset()), 409);
    assert_eq!(status(&test, &Call::new("GET", "kept")), 200);
    stop(server, Signal::TERM);
}

#[test]
fn a_name_below_localhost_is_a_bucket_only_while_that_exists() {
    let home = tempfile::tempdir().unwrap();
    let (server, [test, _]) = start(&mut cairn(home.path(), "dev server"));
    for (host, method, path, expected) in [
        ("minio", "GET", "", 200),
        ("minio", "PUT", "first", 200),
        ("minio", "PUT", "first/key", 200),
        ("first", "GET", "key", 200),
        ("second", "HEAD", "", 404),
        ("second", "GET", "first/key", 200),
        ("second", "PUT", "", 200),
        ("second", "GET", "first/key", 404),
    ] {
        let host = format!("{host}.localhost");
        let sent = Call::new(method, path).encode(&host, test.credentials(), "us-east-1");
        let response = test
            .connect()
            .unwrap()
            .exchange(method, &sent.head, &sent.body);
        assert_eq!(response.unwrap().status, expected, "{method} {host}/{path}");
    }
    stop(server, Signal::TERM);
}
