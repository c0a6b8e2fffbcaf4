//! The metadata is copied while clients write. Then all of it is lost, and restored from the copy.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::{Call, Client};
use cairn_tests::binary;
use cairn_tests::objects::{LENGTHS, Objects};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{SECRET_KEY, Site};
use cairn_tests::steady_load::{SDK_ATTEMPTS, SteadyLoad};
use cairn_tests::tools::{must_fail, must_run};
use cairn_wire::backup::{Decoder, Head, MAGIC, Piece};
use serde_json::{Value, json};

pub(crate) fn restore(backup: &str, directory: &Path) -> Command {
    let mut command = Command::new(binary::cairn());
    command.args(["restore", "--backup", backup]).arg(directory);
    command
}

/// Returns the last line of the change log after a position.
fn last_change(client: &Client, after: &str) -> Value {
    let changes = Call::new("GET", "v1/changes").query("after", after);
    let response = client.send(&changes).expect("the server answers");
    let text = response.text();
    let line = text.lines().last().unwrap_or_default();
    serde_json::from_str(line).expect("the line is JSON")
}

/// The snapshot in a backup.
fn snapshot_in(backup: &str) -> Vec<u8> {
    let file = std::fs::read(backup).expect("the backup was written");
    let mut rest = file.strip_prefix(&MAGIC).expect("it is a backup");
    let (mut decoder, mut snapshot) = (Decoder::default(), Vec::new());
    while let Some((head, after)) = rest.split_first_chunk() {
        let head = Head::decode(*head).expect("the head is valid");
        let (body, after) = after.split_at(head.body_len);
        if let Piece::Part(part) = decoder.piece(head, body).expect("the piece is intact") {
            snapshot.extend(part);
        }
        rest = after;
    }
    snapshot
}

#[test]
fn a_store_without_any_metadata_is_restored_from_a_backup() {
    let site = Site::new(3);
    let backup = site.home().join("backup");
    let backup = backup.to_str().expect("the path is UTF-8");
    let server = site.start();
    let client = &server.client;
    let mut objects = Objects::new(client, "kept");
    objects.write(client, &LENGTHS);
    let mut deleted = Objects::new(client, "deleted");
    deleted.write(client, &LENGTHS);
    let mut load = SteadyLoad::new(client, "busy", 4, SDK_ATTEMPTS);
    load.run_during(std::slice::from_ref(client), || {
        must_run(&mut server.admin(&["backup", backup]))
    });
    let snapshot = snapshot_in(backup);
    let secret = SECRET_KEY.as_bytes();
    assert!(!snapshot.windows(secret.len()).any(|one| one == secret));

    let mut later = Objects::new(client, "later");
    later.write(client, &LENGTHS);
    deleted.clone().delete(client);
    let abandoned = last_change(client, "now");
    server.kill_nine();
    for directory in &site.directories {
        let metadata = directory.join("metadata");
        std::fs::remove_dir_all(metadata).expect("each of three directories has the metadata");
    }
    site.refuses("its metadata is lost");

    let first = site.directories.first().expect("there are directories");
    let cut = site.home().join("cut");
    std::fs::write(&cut, &snapshot[..100]).expect("the file can be written");
    let cut = cut.to_str().expect("the path is UTF-8");
    assert!(must_fail(&mut restore(cut, first)).contains("not a backup"));
    must_run(&mut restore(backup, first));
    let server = site.start();
    let client = &server.client;
    objects.must_be_there(client, HANG_LIMIT, "after the restore");
    let position = abandoned.get("position").and_then(Value::as_str);
    let answer = last_change(client, position.expect("a position"));
    assert_eq!(answer.get("event"), Some(&json!("Gap")), "{answer}");
    let readable = deleted.still_readable(client);
    assert!(
        readable > 0,
        "the bytes of the shortest object are in the backup"
    );
    eventually("the audit finds no difference", HANG_LIMIT, || {
        let shown = must_run(&mut server.admin(&["cluster"]));
        if shown.contains("frozen") {
            Err(shown)
        } else {
            Ok(())
        }
    });
    objects.must_be_there(client, HANG_LIMIT, "after all disks were checked");
    server.stop();
}
