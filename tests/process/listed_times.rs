//! Each time that a command shows for a version selects that version, and `cairn undo` reverts the deletion of a folder.

use std::process::Command;
use std::time::Duration;

use cairn_compat_suite::{Call, Response};
use cairn_tests::binary;
use cairn_tests::s3::{completion, make_bucket, must_put, upload_id};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site, give_credentials};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};
use serde_json::Value;

fn cairn(server: &Server<'_>, words: &str) -> Command {
    let mut command = Command::new(binary::cairn());
    give_credentials(&mut command);
    command.env("CAIRN_ENDPOINT", &server.endpoint);
    command.args(words.split(' '));
    command
}

fn run(server: &Server<'_>, words: &str) -> String {
    must_run(&mut cairn(server, words))
}

fn send(server: &Server<'_>, call: &Call) -> Response {
    // No time tells the versions of one millisecond apart.
    std::thread::sleep(Duration::from_millis(2));
    server.client.send(call).expect("the server answers")
}

fn put(server: &Server<'_>, path: &str, body: &str) {
    assert_eq!(send(server, &Call::new("PUT", path).body(body)).status, 200);
}

fn delete(server: &Server<'_>, path: &str) {
    assert_eq!(send(server, &Call::new("DELETE", path)).status, 204);
}

/// Returns the content of an object, or `None` if there is no object.
fn content(server: &Server<'_>, call: &Call) -> Option<String> {
    let response = send(server, call);
    assert!(
        matches!(response.status, 200 | 404 | 405),
        "{}",
        response.text()
    );
    (response.status == 200).then(|| response.text())
}

/// Writes a version from before versioning, quick overwrites, a multipart upload around another write, a deletion and a
/// rename.
fn write_history(server: &Server<'_>) {
    make_bucket(&server.client, "docs");
    put(server, "docs/a", "before versioning");
    run(server, "versioning enable s3://docs");
    let begun = send(server, &Call::new("POST", "docs/a").query("uploads", ""));
    let id = upload_id(&begun).expect("an upload");
    let part = Call::new("PUT", "docs/a").query("partNumber", "1");
    let part = send(server, &part.query("uploadId", &id).body("in parts"));
    put(server, "docs/a", "one");
    put(server, "docs/a", "two");
    let etags = [part.header("etag").expect("an ETag").to_owned()];
    let complete = Call::new("POST", "docs/a").query("uploadId", &id);
    assert_eq!(send(server, &complete.body(completion(&etags))).status, 200);
    run(server, "mv s3://docs/a s3://docs/renamed");
}

/// Returns the time that each command prints for the current version of an object.
fn current_times(server: &Server<'_>, url: &str) -> Vec<String> {
    let mut times = Vec::new();
    for command in ["ls", "find", "stat"] {
        for form in ["plain", "table"] {
            let text =
                must_run(cairn(server, &format!("{command} {url}")).env("CAIRN_OUTPUT", form));
            let time = text.split_whitespace().find(|word| word.ends_with('Z'));
            times.push(time.expect("a time").to_owned());
        }
        let text = run(server, &format!("{command} {url} --json"));
        let document: Value = serde_json::from_str(&text).expect("JSON");
        let time = document.get("modified").and_then(Value::as_str);
        times.push(time.expect("a time").to_owned());
    }
    times
}

fn check_times_select(server: &Server<'_>, url: &str, times: &[String], content: &str) {
    let first = times.first().expect("a time");
    assert!(times.iter().all(|time| time == first), "{times:?}");
    assert_eq!(run(server, &format!("cat {url} --as-of {first}")), content);
}

/// Reads and restores each listed version by its listed time. Returns the number of versions.
fn check_listed_times(server: &Server<'_>, bucket: &str) -> usize {
    let listed = run(server, &format!("ls --versions s3://{bucket}"));
    let documents = run(server, &format!("find --versions --json s3://{bucket}"));
    let mut previous = None;
    for (line, document) in listed.lines().zip(documents.lines()) {
        let [time, size, url, id] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{line}");
        };
        // An import can commit two versions in one millisecond.
        if previous.replace((url, time)) == Some((url, time)) {
            continue;
        }
        let document: Value = serde_json::from_str(document).expect("JSON");
        assert_eq!(document.get("modified"), Some(&time.into()));
        let get = || Call::new("GET", url.trim_start_matches("s3://"));
        let expected = content(server, &get().query("versionId", id));
        let then = content(server, &get().header("x-cairn-as-of", time));
        assert_eq!(then, expected, "{line}");
        if size != "DEL" {
            let status = run(server, &format!("stat {url} --version-id {id}"));
            assert!(
                status.contains(&format!("modified:       {time}")),
                "{line}: {status}"
            );
        }
        run(
            server,
            &format!("admin bucket restore {bucket} --to {time}"),
        );
        assert_eq!(content(server, &get()), expected, "{line}");
    }
    listed.lines().count()
}

#[test]
fn the_listed_time_selects_each_written_renamed_and_imported_version() {
    let (source_site, mut site) = (Site::new(1), Site::new(1));
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let (source, server) = (source_site.start(), site.start());
    write_history(&source);
    let words = format!("admin import --bucket docs --from {}", source.endpoint);
    let mut import = cairn(&server, &words);
    import.env("CAIRN_SOURCE_ACCESS_KEY", ACCESS_KEY);
    must_run(import.env("CAIRN_SOURCE_SECRET_KEY", SECRET_KEY));
    for server in [&source, &server] {
        let times = current_times(server, "s3://docs/renamed");
        put(server, "docs/renamed", "later");
        check_times_select(server, "s3://docs/renamed", &times, "in parts");
    }
    assert_eq!(check_listed_times(&source, "docs"), 7);
    assert_eq!(check_listed_times(&server, "docs"), 7);

    // No read of the past accepts the time at which this version was written.
    make_bucket(&source.client, "late");
    put(&source, "late/a", "null version");
    run(&source, "versioning enable s3://late");
    let times = current_times(&source, "s3://late/a");
    put(&source, "late/a", "later");
    check_times_select(&source, "s3://late/a", &times, "null version");
    let past = run(&source, &format!("ls s3://late --as-of {}", times[0]));
    assert!(past.starts_with(&times[0]), "{past}");
    source.stop();
    server.stop();
}

#[test]
fn undo_restores_the_last_deletion_of_a_folder_and_nothing_else() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "docs");
    let refusal = |words: &str| must_fail(&mut cairn(&server, words));
    assert!(refusal("undo -r s3://docs/f").contains("versioning is off"));
    must_put(&server.client, "docs/f/a", b"before versioning");
    run(&server, "versioning enable s3://docs");
    for key in [
        "f/old",
        "f/sub/b +é",
        "f/rewritten",
        "f/kept",
        "f/kept",
        "f2",
    ] {
        put(&server, &format!("docs/{key}"), key);
    }
    delete(&server, "docs/f/old");
    // Only a pause separates two deletions.
    std::thread::sleep(Duration::from_millis(1_250));
    run(&server, "rm -r s3://docs --exclude f/kept");
    delete(&server, "docs/f/old");
    put(&server, "docs/f/rewritten", "new");
    let get = |key: &str| content(&server, &Call::new("GET", &format!("docs/{key}")));

    for name in ["s3://docs", "s3://docs/f", "s3://docs/f/"] {
        assert!(refusal(&format!("undo {name}")).contains("--recursive"));
    }
    let planned = run(&server, "undo -r s3://docs/f --dry-run");
    assert!(planned.ends_with("(dry run) 2 restored\n"), "{planned}");
    assert_eq!(get("f/a"), None);
    let said = must_run_and_say(&mut cairn(&server, "undo -r s3://docs/f"));
    assert_eq!(get("f/a").as_deref(), Some("before versioning"));
    assert_eq!(get("f/sub/b +é").as_deref(), Some("f/sub/b +é"));
    assert_eq!(get("f/rewritten").as_deref(), Some("new"));
    assert!(refusal("undo -r s3://docs/f").contains("nothing to undo"));
    assert_eq!((get("f/old"), get("f2")), (None, None));
    assert_eq!(
        run(&server, "ls --versions s3://docs/f/kept")
            .lines()
            .count(),
        2
    );

    let (_, advice) = said
        .split_once("use --since ")
        .expect("the earlier deletion is named");
    let since = advice.lines().next().expect("a time");
    delete(&server, "docs/f/no-version");
    let partial = refusal(&format!("undo -r s3://docs/f --since {since}"));
    assert!(
        partial.contains("1 restored") && partial.contains("f/no-version"),
        "{partial}"
    );
    assert_eq!(get("f/old").as_deref(), Some("f/old"));
    server.stop();
}

#[test]
fn a_restore_job_for_a_time_that_the_bucket_does_not_know_is_refused() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "docs");
    let list = site.home().join("keys.csv");
    std::fs::write(&list, "key\na\n").expect("the folder is writable");
    let check = |time: &str, why: &str| {
        let words = format!("admin job submit restore s3://docs --to {time}");
        let mut listed = cairn(&server, &words);
        listed.arg("--list").arg(&list);
        for command in [&mut cairn(&server, &words), &mut listed] {
            let refusal = must_fail(command);
            assert!(refusal.contains(why), "{refusal}");
        }
    };
    check("now", "no versioning");
    run(&server, "versioning enable s3://docs");
    check("2020-01-01", "cairn undo -r");
    run(&server, "versioning suspend s3://docs");
    check("now", "no versioning");
    assert!(!run(&server, "admin job list").contains("restore"));
    server.stop();
}
