//! `cairn backup create`, `prune` and `schedule` with a running server. `cairn-backup-jobs` tests the rules behind them.

use std::process::Command;

use cairn_compat_suite::{Call, Signing};
use cairn_tests::backups::with_key_copy;
use cairn_tests::binary;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site, give_credentials};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};
use serde_json::Value;

const LENGTH: usize = 300_000;
const OBJECTS: usize = 20;
const TOTAL: u64 = (OBJECTS * LENGTH) as u64;

fn backup(server: &Server<'_>, words: &[&str]) -> Command {
    let mut command = Command::new(binary::cairn());
    give_credentials(&mut command);
    command.arg("backup").args(words);
    command.args(["--endpoint", &server.endpoint]);
    command
}

fn with_target_keys(command: &mut Command) -> &mut Command {
    command.env("CAIRN_TARGET_ACCESS_KEY", ACCESS_KEY);
    command.env("CAIRN_TARGET_SECRET_KEY", SECRET_KEY)
}

fn verify(site: &Site, target: &str, id: &str) {
    let mut command = Command::new(binary::cairn());
    command.args(["backup", "verify", target, "--backup", id, "--dir"]);
    must_run(with_target_keys(command.args(site.directories.first())));
}

fn number(job: &Value, pointer: &str) -> u64 {
    job.pointer(pointer).and_then(Value::as_u64).unwrap_or(0)
}

/// Returns a job as soon as it meets a condition.
fn job_when(server: &Server<'_>, name: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    eventually("the job has come far enough", HANG_LIMIT, || {
        let response = server
            .client
            .send(&Call::new("GET", &format!("v1/jobs/{}", name.trim())));
        let text = response.map_err(|why| why.to_string())?.text();
        let job = serde_json::from_str(&text).map_err(|why| format!("{why}: {text}"))?;
        if is_met(&job) { Ok(job) } else { Err(text) }
    })
}

fn has_ended(job: &Value) -> bool {
    job.get("ended").is_some_and(Value::is_string)
}

#[test]
fn a_backup_in_a_directory_is_of_one_moment_and_the_next_one_sends_what_is_new() {
    let site = Site::new(3);
    let server = site.start();
    let directory = site.home().join("backup");
    let target = directory.to_str().unwrap();
    assert!(must_run(&mut server.admin(&["cluster"])).contains("has no complete backup"));
    let inside = site.directories[1].join("backup");
    let refused = must_fail(with_key_copy(
        &mut backup(&server, &["create", inside.to_str().unwrap()]),
        &site.directories[0],
    ));
    assert!(
        refused.contains("a directory of a store") && !inside.exists(),
        "{refused}"
    );

    let mut kept = Objects::new(&server.client, "kept");
    kept.write(&server.client, &[LENGTH; OBJECTS / 2]);
    let mut changed = Objects::new(&server.client, "changed");
    changed.write(&server.client, &[LENGTH + 1; OBJECTS / 2]);
    let slow = ["create", "backup", "--rate", "100kB", "--detach"];
    let mut slow = backup(&server, &slow);
    let refused = must_fail(slow.current_dir(site.home()));
    assert!(
        refused.contains("--key-copy COPY") && !directory.exists(),
        "{refused}"
    );
    let first = must_run(with_key_copy(&mut slow, &site.directories[0]));
    job_when(&server, &first, |job| job["details"]["phase"] == "chunks");
    changed.delete(&server.client);
    must_put(&server.client, &kept.path("0000"), &[7; 10_000]);
    assert!(must_run(&mut server.admin(&["cluster"])).contains("has delayed deletions"));

    // This request lifts the rate limit of the first job, and waits for it.
    let second = must_run(&mut backup(&server, &["create", target, "--json"]));
    let second: Value = serde_json::from_str(&second).unwrap();
    let first = job_when(&server, &first, has_ended);
    assert_eq!(first["status"], "done", "{first}");
    assert_eq!(first["details"]["backup"]["objects"], OBJECTS);
    assert!(number(&first, "/bytes") > TOTAL, "{first}");
    assert_eq!(second["details"]["backup"]["objects"], OBJECTS / 2);
    assert!(
        (10_000..TOTAL / 30).contains(&number(&second, "/bytes")),
        "{second}"
    );
    assert!(must_run(&mut backup(&server, &["schedule"])).contains("same device"));
    verify(&site, target, "1");

    let prune = ["prune", target, "--keep", "1"];
    let planned = must_run(backup(&server, &prune).arg("--dry-run"));
    assert!(planned.contains("would delete 1 backup "), "{planned}");
    assert!(must_run(&mut backup(&server, &prune)).contains("deleted 1 backup "));
    verify(&site, target, "2");

    std::fs::rename(&directory, site.home().join("unmounted")).unwrap();
    let refused = must_fail(&mut backup(&server, &["create", target]));
    assert!(
        refused.contains("disk is mounted") && !directory.exists(),
        "{refused}"
    );
    assert!(must_run(&mut backup(&server, &["schedule"])).contains("WARNING: the backup to"));
    must_run(&mut backup(&server, &["forget", target]));
    assert!(must_run(&mut backup(&server, &["schedule"])).contains("has no complete backup"));
    server.stop();
}

#[test]
fn a_prune_says_that_a_bucket_with_versioning_keeps_the_bytes() {
    let (site, far_site) = (Site::new(1), Site::new(1));
    let (server, far) = (site.start(), far_site.start());
    make_bucket(&far.client, "vault");
    let target = format!("{}/vault/cairn", far.endpoint);
    let create = || must_run(with_target_keys(&mut backup(&server, &["create", &target])));
    let prune = |options: &[&str]| {
        let mut command = backup(&server, &["prune", &target, "--keep", "1"]);
        let output = command.args(options).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    must_run(with_key_copy(
        with_target_keys(&mut backup(&server, &["create", &target])),
        &site.directories[0],
    ));
    create();
    // New keys are tried and stored also without a new schedule.
    let mut wrong_keys = backup(&server, &["schedule", &target]);
    let refused = must_fail(
        with_target_keys(&mut wrong_keys).env("CAIRN_TARGET_SECRET_KEY", "another-secret"),
    );
    assert!(refused.contains("SignatureDoesNotMatch"), "{refused}");
    assert!(!prune(&["--dry-run"]).contains("noncurrent versions"));
    let mut enable = Command::new(binary::cairn());
    give_credentials(&mut enable);
    must_run(enable.args([
        "versioning",
        "enable",
        "s3://vault",
        "--endpoint",
        &far.endpoint,
    ]));
    for options in [&["--dry-run"][..], &[]] {
        assert!(prune(options).contains("noncurrent versions"));
    }
    server.stop();
    far.stop();
}

#[test]
fn a_scheduled_backup_to_another_store_resumes_after_a_kill() {
    let (site, far_site) = (Site::new(1), Site::new(1));
    let (server, far) = (site.start(), far_site.start());
    let mut objects = Objects::new(&server.client, "photos");
    objects.write(&server.client, &[LENGTH; OBJECTS]);
    // Both stores have the same keys and the same bucket name.
    make_bucket(&far.client, "photos");
    let own = format!("{}/photos/cairn", server.endpoint);
    let refused = must_fail(with_key_copy(
        with_target_keys(&mut backup(&server, &["create", &own])),
        &site.directories[0],
    ));
    assert!(refused.contains("is a bucket of this store"), "{refused}");

    let target = format!("{}/photos/cairn", far.endpoint);
    let daily = ["schedule", &target, "--every", "1d", "--keep", "2"];
    let mut slow = backup(&server, &daily);
    with_target_keys(&mut slow).args(["--rate", "400kB"]);
    must_run(with_key_copy(&mut slow, &site.directories[0]));
    let name = eventually("the backup runs", HANG_LIMIT, || {
        let status = must_run(&mut backup(&server, &["schedule", "--json"]));
        assert!(!status.contains(SECRET_KEY));
        let parsed: Value = serde_json::from_str(&status).unwrap();
        let name = parsed["targets"][0]["running"]["job"].as_str();
        name.map(str::to_owned).ok_or(status)
    });
    let interrupted = job_when(&server, &name, |job| number(job, "/bytes") > TOTAL / 4);
    assert!(!has_ended(&interrupted), "{interrupted}");
    server.kill_nine();

    // The store knows the credentials.
    let server = site.start();
    must_run(&mut backup(&server, &daily));
    let resumed = job_when(&server, &name, has_ended);
    assert_eq!(resumed["status"], "done", "{resumed}");
    assert_eq!(resumed["details"]["pruned"]["kept"], 1);
    assert!(number(&resumed, "/bytes") < TOTAL + TOTAL / 8, "{resumed}");
    verify(&site, &target, "1");
    server.stop();

    // A gateway reads the metrics of backups when it starts, and then every 15 seconds.
    let server = site.start();
    eventually("the alerts have their series", HANG_LIMIT, || {
        let call = Call::new("GET", "metrics").signing(Signing::None);
        let metrics = server.client.send(&call).unwrap().text();
        let names = ["age_seconds", "interval_seconds", "failed"];
        let has = |name| metrics.contains(&format!("cairn_backup_{name}{{target=\"{target}\"}} "));
        names.into_iter().all(has).then_some(()).ok_or(metrics)
    });
    let said = must_run_and_say(&mut backup(&server, &["forget", &target]));
    assert!(said.contains("schedule has ended (every 1d"), "{said}");
    server.stop();
    far.stop();
}
