//! A read of the past is right or fails, and each time has one answer. The rules have a model in `cairn-state`.

use std::process::Command;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::binary;
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site, give_credentials};
use cairn_tests::tools::{must_fail, must_run};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;

fn cairn(server: &Server<'_>, words: &str) -> Command {
    let mut command = Command::new(binary::cairn());
    give_credentials(&mut command);
    command.env("CAIRN_ENDPOINT", &server.endpoint);
    command.args(words.split(' '));
    command
}

fn make_versioned_bucket(server: &Server<'_>) {
    make_bucket(&server.client, "data");
    must_run(&mut cairn(server, "versioning enable s3://data"));
}

fn get(server: &Server<'_>, path: &str, time_ms: u64) -> (u16, String) {
    let call = Call::new("GET", path).header("x-cairn-as-of", &time_ms.to_string());
    let response = server.client.send(&call).expect("the server answers");
    (response.status, response.text())
}

#[test]
fn the_present_and_a_time_slightly_ahead_have_one_answer() {
    let site = Site::new(1);
    let server = site.start();
    make_versioned_bucket(&server);
    for (round, ahead_ms) in [0, 0, 0, 20, 300].into_iter().enumerate() {
        must_put(&server.client, "data/a", round.to_string().as_bytes());
        let time_ms = RealClock::new().wall() + ahead_ms;
        let first = get(&server, "data/a", time_ms);
        assert_eq!(first, (200, round.to_string()));
        must_put(&server.client, "data/a", b"later");
        assert_eq!(get(&server, "data/a", time_ms), first);
    }
    let tomorrow = RealClock::new().wall() + 86_400_000;
    assert_eq!(get(&server, "data/a", tomorrow).0, 400);
    server.stop();
}

#[test]
fn commands_refuse_an_incomplete_past_unless_it_is_allowed() {
    let site = Site::new(1);
    let server = site.start();
    make_versioned_bucket(&server);
    for path in ["data/tables/a", "data/tmp/a", "data/tmp/b"] {
        must_put(&server.client, path, b"old");
    }
    let then = RealClock::new().wall();
    std::thread::sleep(Duration::from_millis(2));
    let head = server
        .client
        .send(&Call::new("HEAD", "data/tmp/a"))
        .unwrap();
    let version = head.header("x-amz-version-id").unwrap();
    let removal = Call::new("DELETE", "data/tmp/a").query("versionId", version);
    assert_eq!(server.client.send(&removal).unwrap().status, 204);
    for path in ["data/tables/a", "data/tmp/b", "data/tmp/c"] {
        must_put(&server.client, path, b"new");
    }
    let run = |words: &str| must_run(&mut cairn(&server, words));
    let fail = |words: &str| must_fail(&mut cairn(&server, words));

    let alias = run(&format!("stat s3://data --as-of {then}"));
    assert_eq!(alias, format!("s3://data---{then}-s3alias\n"));
    assert_eq!(run(&format!("cat {}/tables/a", alias.trim())), "old");
    let long = fail(&format!("stat s3://{} --as-of {then}", "b".repeat(40)));
    assert!(long.contains("too long"), "{long}");

    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("a"), "the last copy").unwrap();
    let local = folder.path().display();
    let sync = format!("sync s3://data/tmp {local} --delete --as-of {then}");
    for words in [
        &sync,
        &format!("cat s3://data/tmp/a --as-of {then}"),
        &format!("find s3://data/tmp/ --as-of {then}"),
    ] {
        let refused = fail(words);
        assert!(refused.contains("--allow-incomplete"), "{refused}");
    }
    run(&format!("{sync} --allow-incomplete"));
    assert!(folder.path().join("a").exists() && folder.path().join("b").exists());
    run(&format!(
        "find s3://data/tmp/ --as-of {then} --allow-incomplete"
    ));

    let then = then.to_string();
    let restore = |more: &[&str]| {
        server.admin(&[&["bucket", "restore", "data", "--to", &then], more].concat())
    };
    let refused = must_fail(&mut restore(&[]));
    assert!(refused.contains("--allow-incomplete"), "{refused}");
    assert_eq!(run("cat s3://data/tables/a"), "new");
    must_run(&mut restore(&["--prefix", "tables/"]));
    let unfinished = must_fail(&mut restore(&["--allow-incomplete"]));
    assert!(unfinished.contains("restore is incomplete"), "{unfinished}");
    for (key, content) in [("tables/a", "old"), ("tmp/b", "old"), ("tmp/c", "new")] {
        assert_eq!(run(&format!("cat s3://data/{key}")), content);
    }
    server.stop();
}
