//! A server whose bucket `photos` has a log in the bucket `logs`.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::{Call, Client, Response};
use cairn_receipts::ReceiptLogs;
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::list_all;
use cairn_tests::server::Server;
use cairn_tests::tools::{must_fail, must_run};
use cairn_tlog::Receipt;
use serde_json::Value;

pub(super) use crate::replication::bucket::{BUCKET, must, object, send, with_body};

pub(super) const LOGS: &str = "logs";

/// Creates both buckets with Object Lock, and therefore with versions.
pub(super) fn create(client: &Client) {
    for bucket in [BUCKET, LOGS] {
        must(
            client,
            &Call::new("PUT", bucket).header("x-amz-bucket-object-lock-enabled", "true"),
        );
    }
}

/// Runs `cairn admin receipts`, and returns its output without the last line break.
pub(super) fn admin(server: &Server<'_>, words: &[&str]) -> String {
    must_run(server.admin(&["receipts"]).args(words))
        .trim_end()
        .to_owned()
}

/// Begins the log, and returns its key.
pub(super) fn enable(server: &Server<'_>) -> String {
    admin(server, &["enable", BUCKET, "--to", LOGS, "--every", "1s"])
}

pub(super) fn report(client: &Client) -> ReceiptLogs {
    let answer = must(client, &Call::new("GET", "v1/buckets/photos/receipts"));
    serde_json::from_slice(&answer.body).expect("a report")
}

pub(super) fn wait_for(
    client: &Client,
    what: &str,
    holds: impl Fn(&ReceiptLogs) -> bool,
) -> ReceiptLogs {
    eventually(what, HANG_LIMIT, || {
        let report = report(client);
        holds(&report)
            .then(|| report.clone())
            .ok_or(format!("{report:?}"))
    })
}

/// Makes a change, and returns its position.
pub(super) fn change(client: &Client, call: &Call) -> String {
    must(client, call)
        .header("x-cairn-position")
        .expect("a write has a position")
        .to_owned()
}

pub(super) fn put(client: &Client, key: &str) -> String {
    change(client, &object("PUT", key).body(key))
}

/// Writes `count` objects, and returns the last position.
pub(super) fn put_many(client: &Client, count: usize) -> String {
    std::thread::scope(|scope| {
        for thread in 0..8 {
            scope.spawn(move || {
                (thread..count - 1)
                    .step_by(8)
                    .for_each(|number| drop(put(client, &format!("many/{number}"))))
            });
        }
    });
    put(client, "many/last")
}

pub(super) fn ask(client: &Client, position: &str, wait: &str) -> Response {
    let call = Call::new("GET", "v1/receipts").query("bucket", BUCKET);
    send(
        client,
        &call.query("position", position).query("wait", wait),
    )
}

/// Waits for the receipt of a change.
pub(super) fn receipt(client: &Client, position: &str) -> String {
    eventually("there is a receipt", HANG_LIMIT, || {
        match ask(client, position, "10") {
            answer if answer.status == 200 => Ok(answer.text()),
            answer => Err(answer.text()),
        }
    })
}

pub(super) fn entry(receipt: &str) -> Value {
    let receipt = Receipt::parse(receipt).expect("a receipt");
    serde_json::from_slice(receipt.entry().expect("it has its entry")).expect("the entry is JSON")
}

/// Creates a command of `cairn` that runs in a folder and has no credentials.
pub(super) fn offline(home: &Path, words: &[&str]) -> Command {
    let mut command = Command::new(binary::cairn());
    command.current_dir(home).args(words);
    command
}

pub(super) fn save(home: &Path, name: &str, bytes: impl AsRef<[u8]>) {
    let path = home.join(name);
    std::fs::create_dir_all(path.parent().expect("it is in a folder"))
        .expect("the folder is created");
    std::fs::write(path, bytes).expect("the file is written");
}

/// Copies the bucket with the logs to a new folder, and returns the folder of the current log.
pub(super) fn copy(client: &Client, folder: &Path) -> PathBuf {
    eventually("no file is deleted during the copy", HANG_LIMIT, || {
        std::fs::remove_dir_all(folder).ok();
        for listed in list_all(client, LOGS, 1_000)? {
            let answer = send(client, &Call::new("GET", &format!("{LOGS}/{}", listed.key)));
            if answer.status != 200 {
                return Err(answer.text());
            }
            save(folder, &listed.key, answer.body);
        }
        Ok(folder.join(report(client).log.prefix))
    })
}

/// Returns the entries in the first bundle of a log.
pub(super) fn first_entries(client: &Client, prefix: &str, size: u64) -> Vec<Value> {
    let path = cairn_tlog::tile::Tile::of_entries(0).path(size);
    let bundle = must(client, &Call::new("GET", &format!("{LOGS}/{prefix}{path}"))).body;
    let entries = cairn_tlog::tile::entries(&bundle)
        .expect("a bundle")
        .into_iter();
    entries
        .map(|entry| serde_json::from_slice(entry).unwrap_or_default())
        .collect()
}

/// Runs `cairn` without credentials. No argument contains a space.
pub(super) fn cairn(home: &Path, line: &str) -> String {
    must_run(offline(home, &[]).args(line.split(' ')))
}

/// Checks that `cairn` fails for a reason.
#[track_caller]
pub(super) fn refuses(home: &Path, line: &str, why: &str) {
    says(&must_fail(offline(home, &[]).args(line.split(' '))), why);
}

#[track_caller]
pub(super) fn says(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text}");
}

/// Adds an account, and returns the receipt for it from the log of the cluster.
pub(super) fn add_account(server: &Server<'_>, id: &str) -> String {
    let user = serde_json::json!({"id": id, "access_key": id, "secret_key": "a-long-secret"});
    let added = change(
        &server.client,
        &Call::new("POST", "v1/users").body(user.to_string()),
    );
    must_run(&mut server.receipt(&["get", "--cluster", "--position", &added]))
}

/// Begins the log of the cluster, and returns its key.
pub(super) fn enable_cluster(server: &Server<'_>) -> String {
    admin(
        server,
        &["enable", "--cluster", "--to", LOGS, "--every", "1"],
    )
}
