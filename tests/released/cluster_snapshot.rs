//! A voter that was down for too long gets a snapshot from a leader of the other build.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::{Call, Client, Signing};
use cairn_tests::binary;
use cairn_tests::cluster::{Cluster, GATEWAYS, VOTERS};
use cairn_tests::objects::{LENGTHS, Objects};
use cairn_tests::patience::{HANG_LIMIT, Stopwatch, eventually};
use cairn_tests::s3::make_bucket;

use crate::Build;
use crate::cluster_upgrade::upgrade_node;

const BUCKET: &str = "filling";
const THREADS: usize = 8;
/// More entries than a leader keeps for followers that are slightly behind.
const SMALL_ENTRIES: usize = 6_000;
/// Time limit until the leader has purged the entries that the follower needs.
const FILL_LIMIT: Duration = HANG_LIMIT.saturating_mul(4);
/// Number of keys in a DeleteObjects request, which needs about 1 MiB of the journal.
const KEYS: usize = 1_000;
const KEY_LEN: usize = 1_000;

#[test]
#[ignore = "takes a cluster of its own for up to minutes"]
fn a_released_leader_sends_its_snapshot_to_a_new_voter() {
    sent_by(Build::Released);
}

#[test]
#[ignore = "takes a cluster of its own for up to minutes"]
fn a_new_leader_sends_its_snapshot_to_a_released_voter() {
    sent_by(Build::New);
}

/// Runs two voters with one build and starts the third one with the other build.
fn sent_by(build: Build) {
    let Some(released) = binary::released() else {
        return;
    };
    let mut cluster = Cluster::of_binary(&released, VOTERS);
    cluster.wait_whole();
    let clients = cluster.clients();
    let mut objects = Objects::new(&clients[0], "kept");
    objects.write(&clients[0], &LENGTHS);
    let [first, second, away] = cluster.voters()[..] else {
        panic!("there are three voters");
    };
    if build == Build::New {
        upgrade_node(&mut cluster, first);
        upgrade_node(&mut cluster, second);
    }

    cluster.node(away).process.stop();
    let generation = cluster.node(away).directory.join("metadata/gen-2");
    assert!(
        !generation.exists(),
        "the voter has already installed a snapshot"
    );
    let missed = eventually("the metrics contain the last index", HANG_LIMIT, || {
        let last = metric(&clients[0], "cairn_raft_last_index");
        last.ok_or_else(|| "the metric is missing".to_owned())
    });
    fill_log_beyond(&clients, missed);
    objects.write(&clients[0], &LENGTHS);

    let process = &mut cluster.node(away).process;
    if build == Build::Released {
        process.change_binary(binary::cairn());
    }
    process.start();
    eventually("the snapshot is installed", HANG_LIMIT, || {
        let is_there = generation.exists();
        let still = || "the voter still uses its old store".to_owned();
        is_there.then_some(()).ok_or_else(still)
    });
    cluster.wait_whole();
    // The voter must now answer from the snapshot.
    cluster.make_leader(away);
    for client in &clients {
        objects.must_be_there(
            client,
            HANG_LIMIT,
            "after the voter with the snapshot became the leader",
        );
    }
}

#[test]
#[ignore = "takes a cluster of its own for up to minutes"]
fn a_voter_gets_a_checkpoint_and_a_backup_stays_incremental_under_another_leader() {
    let mut cluster = Cluster::with_voters(VOTERS);
    cluster.wait_whole();
    let clients = cluster.clients();
    let away = cluster
        .voters()
        .into_iter()
        .find(|voter| *voter != cluster.leader())
        .unwrap();
    cluster.node(away).process.stop();
    let mut objects = Objects::new(&clients[0], "kept");
    objects.write(&clients[0], &[4_000; 300]);
    fill_log_beyond(
        &clients,
        metric(&clients[0], "cairn_raft_last_index").unwrap(),
    );

    let dir = tempfile::tempdir().unwrap();
    let back_up = |cluster: &Cluster| {
        let mut backup = std::process::Command::new(binary::cairn());
        cairn_tests::server::give_credentials(&mut backup);
        backup.env(
            "CAIRN_ENDPOINT",
            format!("http://{}", cluster.client(0).authority()),
        );
        cairn_tests::tools::must_run(
            backup
                .args(["admin", "backup", "--incremental"])
                .arg(dir.path()),
        );
        std::fs::read(dir.path().join("cairn-backup")).unwrap()
    };
    let source = back_up(&cluster);
    cluster.node(away).process.start();
    let metadata = cluster.node(away).directory.join("metadata");
    eventually("the checkpoint has replaced the store", HANG_LIMIT, || {
        let is_replaced = metadata.join("gen-2").exists() && !metadata.join("gen-1").exists();
        is_replaced
            .then_some(())
            .ok_or_else(|| "the old store is there".to_owned())
    });
    cluster.make_leader(away);
    cluster.wait_whole();
    objects.must_be_there(&clients[1], HANG_LIMIT, "from the checkpoint");
    assert_eq!(
        back_up(&cluster),
        source,
        "the tables come from the same voter"
    );
}

/// Commits entries until the leader has purged the entry `missed`.
fn fill_log_beyond(clients: &[Client; GATEWAYS], missed: u64) {
    make_bucket(&clients[0], BUCKET);
    let written = AtomicUsize::new(0);
    on_all_threads(clients, |client| {
        while written.fetch_add(1, Ordering::Relaxed) < SMALL_ENTRIES {
            send(
                client,
                &Call::new("DELETE", &format!("{BUCKET}/never-was")),
                204,
            );
        }
    });
    let watch = Stopwatch::start();
    on_all_threads(clients, |client| {
        while metric(client, "cairn_raft_purged_index").is_none_or(|purged| purged <= missed) {
            assert!(
                watch.elapsed() < FILL_LIMIT,
                "the leader does not purge its log"
            );
            send(client, &delete_of_many(), 200);
        }
    });
}

fn on_all_threads(clients: &[Client], work: impl Fn(&Client) + Sync) {
    let work = &work;
    std::thread::scope(|scope| {
        for client in clients.iter().cycle().take(THREADS) {
            scope.spawn(move || work(client));
        }
    });
}

fn send(client: &Client, call: &Call, expected: u16) {
    let client = client.with_patience(HANG_LIMIT);
    eventually("the request succeeds", HANG_LIMIT, || {
        let response = client.send(call).map_err(|why| why.to_string())?;
        let is_right = response.status == expected;
        is_right.then_some(()).ok_or_else(|| response.text())
    });
}

/// A DeleteObjects request with long keys that do not exist. It mostly fills the journal.
fn delete_of_many() -> Call {
    let long = "k".repeat(KEY_LEN);
    let object = |number| format!("<Object><Key>{number:04}{long}</Key></Object>");
    let objects: String = (0..KEYS).map(object).collect();
    let body = format!("<Delete><Quiet>true</Quiet>{objects}</Delete>");
    let md5 = content_md5(body.as_bytes());
    let call = Call::new("POST", BUCKET).query("delete", "").body(body);
    call.header("content-md5", &md5)
}

/// Returns a metric of the leader from `/metrics`.
pub(crate) fn metric(client: &Client, name: &str) -> Option<u64> {
    let response = client.send(&Call::new("GET", "metrics").signing(Signing::None));
    let text = response.ok()?.text();
    let mut lines = text.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value?.parse().ok()
}
