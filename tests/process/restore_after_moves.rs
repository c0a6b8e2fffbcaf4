//! A backup of the metadata is made, the store grows, and the old disks delete the shards that have moved. The backup still
//! restores every object.

mod cluster;
mod recoded;
mod server;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_compat_suite::Client;
use cairn_tests::binary;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::give_credentials;
use cairn_tests::tools::must_run;
use serde_json::Value;

const LOOK_EVERY: Duration = Duration::from_millis(300);

/// Writes enough objects that some have all their shards in slots that move: copies, and coded ones.
fn fill(client: &Client) -> Objects {
    let mut objects = Objects::new(client, "kept");
    objects.write(client, &[5_000; 20]);
    objects.write(client, &[200_000; 40]);
    objects
}

fn restore(words: &[&str], directory: &Path) {
    let mut command = Command::new(binary::cairn());
    must_run(command.arg("restore").args(words).arg(directory));
}

/// Runs `cairn admin` until it succeeds and its output meets a condition.
fn admin_until(client: &Client, words: &[&str], is_met: impl Fn(&str) -> bool) -> String {
    eventually(&words.join(" "), HANG_LIMIT, || {
        let mut command = Command::new(binary::cairn());
        let endpoint = format!("http://{}", client.authority());
        command.args(["admin", "--endpoint", &endpoint]).args(words);
        give_credentials(&mut command);
        let output = command.output().expect("cairn starts");
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() && is_met(&printed) {
            return Ok(printed);
        }
        std::thread::sleep(LOOK_EVERY);
        Err(format!("{output:?}"))
    })
}

fn admin(client: &Client, words: &[&str]) -> String {
    admin_until(client, words, |_| true)
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect("the answer is JSON")
}

/// A field of each disk in the output of `cairn admin cluster --json`.
fn of_disks(shown: &str, field: &str) -> Vec<Value> {
    let cluster = json(shown);
    let disks = cluster.get("disks").and_then(Value::as_array);
    let disks = disks.expect("the answer lists the disks").iter();
    disks.filter_map(|disk| disk.get(field).cloned()).collect()
}

fn disk_ids(client: &Client) -> Vec<String> {
    let ids = of_disks(&admin(client, &["cluster", "--json"]), "id");
    let ids = ids.iter().filter_map(Value::as_str);
    ids.map(str::to_owned).collect()
}

/// Waits until this many disks have slots, no shard is missing, and all moves and releases have ended. Moves wait up to a
/// minute for an open session, so the tests first restart the process that has one.
fn await_rest(client: &Client, disks: usize) {
    admin_until(client, &["cluster", "--json"], |shown| {
        let held = of_disks(shown, "partitions");
        held.iter().filter(|held| **held != 0).count() == disks
    });
    admin_until(client, &["repair", "--json"], |shown| {
        let state = json(shown);
        let work = [
            "degraded_chunks",
            "moving_slots",
            "planned_slots",
            "releasing_slots",
        ];
        let is_done = |name: &&str| state.get(name).and_then(Value::as_u64) == Some(0);
        work.iter().all(is_done)
    });
}

fn await_thaw(client: &Client) {
    admin_until(client, &["cluster"], |shown| !shown.contains("frozen"));
}
