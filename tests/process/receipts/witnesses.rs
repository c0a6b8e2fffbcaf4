//! Witnesses against a store that forgets entries, with and without a restore.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use cairn_compat_suite::{Call, Client};
use cairn_receipts::{LogState, ReceiptLogs};
use cairn_tests::server::{Server, Site, free_port};
use cairn_tests::tools::{must_fail, must_run};
use serde_json::json;

use super::store::*;

/// The process of `cairn witness`.
struct Auditor {
    process: Child,
    /// Its line in a policy.
    line: String,
}

impl Auditor {
    fn start(home: &Path, port: u16, log: &str) -> Self {
        save(home, "known", format!("log {log}\n"));
        let address = &format!("127.0.0.1:{port}");
        let mut command = offline(
            home,
            &[
                "witness", "auditor", "--name", "auditor", "--logs", "known", "--listen", address,
            ],
        );
        let mut process = command
            .stdout(Stdio::piped())
            .spawn()
            .expect("the witness starts");
        let mut lines = BufReader::new(process.stdout.take().expect("it has an output")).lines();
        let key = lines.next().and_then(Result::ok).unwrap_or_default();
        let line = format!("witness auditor {key} http://{address}");
        Self { process, line }
    }
}

impl Drop for Auditor {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

fn witnessed_site() -> Site {
    let mut site = Site::new(1);
    site.arguments = vec!["--witness-private-addresses".to_owned()];
    site
}

fn witness(server: &Server<'_>, words: &[&str]) -> String {
    must_run(server.admin(&["witness"]).args(words))
        .trim_end()
        .to_owned()
}

fn choose(server: &Server<'_>, home: &Path, policy: &str) {
    save(home, "policy", policy);
    must_run(
        server
            .admin(&["receipts", "witnesses", "policy"])
            .current_dir(home),
    );
}

fn wait_for_problem(client: &Client, entries: u64, why: &str) {
    wait_for(client, why, |report| {
        report.log.entries == entries && report.problems.concat().contains(why)
    });
}

#[test]
fn witnesses_refuse_a_second_history_and_two_copies_become_evidence() {
    let (site, other) = (witnessed_site(), Site::new(1));
    let (server, west, home) = (site.start(), other.start(), site.home());
    create(&server.client);
    let (key, port) = (enable(&server), free_port());
    let auditor = Auditor::start(home, port, &key);
    let (wests, url) = (witness(&west, &["enable", "west"]), &west.endpoint);
    let lines = format!("{}\nwitness west {wests} {url}/v1/witness", auditor.line);
    let policy = format!("log {key}\n{lines}\ngroup both all auditor west\nquorum both");
    choose(&server, home, &policy);
    let shared = put(&server.client, "shared");
    wait_for_problem(&server.client, 2, "witness west: it does not know");
    says(
        &ask(&server.client, &shared, "0").text(),
        "too few witnesses",
    );
    witness(&west, &["add", &key]);
    receipt(&server.client, &shared);

    // The operator copies the directory, and goes back to the copy later.
    server.stop();
    let (disk, old) = (&site.directories[0], home.join("old"));
    must_run(Command::new("cp").arg("-a").arg(disk).arg(&old));
    let server = site.start();
    let invoice = put(&server.client, "invoice");
    save(home, "first", receipt(&server.client, &invoice));
    let said = cairn(home, "verify first --policy policy");
    says(&said, "witness\tauditor\t");
    says(&said, "witness\twest\t");
    server.stop();
    std::fs::remove_dir_all(disk).unwrap();
    std::fs::rename(old, disk).unwrap();
    drop(auditor);
    let _auditor = Auditor::start(home, port, &key);
    let server = site.start();
    let second = put_many(&server.client, 5);
    wait_for_problem(&server.client, 7, "auditor: it has signed another history");
    wait_for_problem(&server.client, 7, "west: it has signed another history");
    assert_eq!(ask(&server.client, &second, "0").status, 409);
    says(&witness(&west, &["show"]), "log\t3\t");

    copy(&server.client, &home.join("copy"));
    let log = format!("copy/{}", report(&server.client).log.prefix);
    let verify = |what: &str| format!("verify --policy policy {what}");
    refuses(home, &verify(&log), "too few witnesses");
    let said = cairn(
        home,
        &verify(&format!("--conflict first {log} --evidence saved")),
    );
    let origin = key.split('+').next().unwrap();
    let verdict =
        format!("conflict\tthe log {origin} has signed two histories of its entries 2 to 2\n");
    assert_eq!(said, verdict);
    assert_eq!(cairn(home, &verify("--conflict saved")), verdict);
    refuses(home, &verify("--conflict first first"), "no conflict");
}

/// Kills a server, and restores it from the file `backup`.
fn restore<'s>(site: &'s Site, server: Server<'_>) -> Server<'s> {
    server.kill_nine();
    let mut restoring = offline(site.home(), &["restore", "--backup", "backup"]);
    must_run(restoring.args(&site.directories));
    site.start()
}

#[test]
fn a_restore_begins_a_log_that_names_the_checkpoint_of_a_witness_and_silences_the_own_witness() {
    let site = witnessed_site();
    let (server, home) = (site.start(), site.home());
    create(&server.client);
    let (key, own) = (enable(&server), witness(&server, &["enable", "east"]));
    let auditor = Auditor::start(home, free_port(), &key);
    choose(&server, home, &format!("{}\nquorum auditor", auditor.line));
    witness(&server, &["add", &key]);
    receipt(&server.client, &put(&server.client, "kept"));
    must_run(server.admin(&["backup", "backup"]).current_dir(home));
    let lost = receipt(&server.client, &put_many(&server.client, 3));

    let server = restore(&site, server);
    let client = &server.client;
    let after = put(client, "after");
    wait_for(client, "the log waits", |report| {
        report.state == LogState::Restored
    });
    says(&ask(client, &after, "0").text(), "waits after a restore");
    let submission = format!("old 0\n\n{}", lost.split_once("\n\n").unwrap().1);
    let submission = Call::new("POST", "v1/witness/add-checkpoint").body(submission);
    assert_eq!(send(client, &submission).status, 503);
    assert_ne!(witness(&server, &["enable", "east"]), own);
    assert_eq!(send(client, &submission).status, 200);

    let next = admin(&server, &["resume", BUCKET]);
    assert_ne!(next, key);
    save(home, "known", format!("\u{feff}LOG {next} \r\n"));
    receipt(client, &after);
    let log = report(client).log;
    let previous = &first_entries(client, &log.prefix, log.entries)[0]["previous"];
    assert_eq!(
        [&previous["size"], &previous["source"]],
        [&json!(5), &json!("witness")]
    );
    says(&lost, previous["root"].as_str().unwrap());

    copy(client, &home.join("copy"));
    let line = format!("verify copy/photos --key {key} --key {next}");
    refuses(home, &line, "a restore has lost signed entries");
    says(
        &cairn(home, &format!("{line} --allow-lost")),
        "state\treplaced",
    );
}

#[test]
fn the_log_of_a_restored_cluster_names_the_checkpoint_of_the_operator_and_the_restore() {
    let site = Site::new(1);
    let (server, home) = (site.start(), site.home());
    create(&server.client);
    enable(&server);
    enable_cluster(&server);
    must_run(server.admin(&["backup", "backup"]).current_dir(home));
    save(home, "newest", add_account(&server, "alice"));

    let server = restore(&site, server);
    let resume = |log: &str| {
        let mut command = server.admin(&["receipts", "resume", log, "--checkpoint", "newest"]);
        command.current_dir(home);
        command
    };
    says(
        &must_fail(&mut resume(BUCKET)),
        "has not signed this checkpoint",
    );
    must_run(&mut resume("--cluster"));
    says(&must_fail(&mut resume("--cluster")), "does not wait");
    add_account(&server, "bob");
    let report = must(&server.client, &Call::new("GET", "v1/cluster/receipts"));
    let ReceiptLogs { log, .. } = serde_json::from_slice(&report.body).unwrap();
    let entries = first_entries(&server.client, &log.prefix, log.entries);
    assert_eq!(entries[0]["previous"]["source"], "operator");
    assert_eq!(entries[1]["event"], "ClusterRestored");
}
