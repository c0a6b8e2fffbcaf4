//! What a takeover leaves behind shows in the health check until it is repaired or accepted.

use cairn_compat_suite::Signing;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::make_bucket;
use cairn_tests::server::Server;
use cairn_tests::tools::{must_fail, must_run};
use serde_json::{Value, json};

use super::{READ_A, admin, get, must, site, start, wait_for_job};
use crate::minio::{KEYS, Minio};

fn wait_for_health(server: &Server<'_>, status: &str) {
    eventually(status, HANG_LIMIT, || {
        let health = server.client.send(&get("health").signing(Signing::None));
        let health = health.expect("the server answers").text();
        health
            .contains(&format!(r#""status":"{status}""#))
            .then_some(())
            .ok_or(health)
    });
}

#[test]
fn a_long_policy_an_odd_key_and_an_unknown_event_are_listed() {
    let mut site = site();
    site.arguments.extend(
        [
            "--notify",
            "hook=http://127.0.0.1:1/",
            "--notify-private-addresses",
        ]
        .map(str::to_owned),
    );
    let Some(minio) = Minio::start_with(site.home(), &[]) else {
        return;
    };
    make_bucket(&minio.client, "plain");
    let statement = |number| json!({ "Effect": "Allow", "Action": ["s3:GetObject"], "Resource": [format!("arn:aws:s3:::customer-{number}/*")] });
    let long =
        json!({ "Version": "2012-10-17", "Statement": Vec::from_iter((0..80).map(statement)) });
    std::fs::write(site.home().join("long.json"), long.to_string()).unwrap();
    for line in [
        "admin policy create old customers long.json",
        "admin user add old jürgen some-secret",
        "admin user add old app app-secret",
        "admin policy attach old customers --user app",
        "event add old/plain arn:minio:sqs::hook:webhook",
    ] {
        minio.mc(&Vec::from_iter(line.split(' ')));
    }
    drop(minio);
    let server = start(&site);
    wait_for_job(&site, "plain", "done");
    let rules = must(&server.client, &get("plain").query("notification", "")).text();
    assert!(rules.contains("s3:ObjectCreated:*"), "{rules}");
    server.stop();

    let server = start(&site);
    wait_for_health(&server, "degraded");
    let compare = || admin(&site, "import --from minio-volume --all --compare");
    must_fail(&mut compare());
    let names = || {
        let list: Value =
            serde_json::from_str(&must_run(&mut admin(&site, "omission list --json"))).unwrap();
        let entries = list["omissions"].as_array().unwrap().iter();
        Vec::from_iter(entries.map(|entry| entry["name"].as_str().unwrap().to_owned()))
    };
    let rule = "plain?notification rule 1";
    assert_eq!(names(), [rule, "app: customers", "customers", "jürgen"]);
    let short = site.home().join("short.json");
    std::fs::write(&short, READ_A).unwrap();
    must_run(admin(&site, "policy add customers").arg(short));
    must_run(&mut admin(&site, "policy attach customers --user app"));
    assert_eq!(names(), [rule, "jürgen"]);
    must_run(&mut admin(&site, "omission accept --all"));
    must_run(&mut compare());
    server.stop();
    wait_for_health(&start(&site), "ok");
}

#[test]
fn a_stored_restriction_stops_only_the_first_start() {
    let mut site = site();
    let Some(minio) = Minio::start_with(site.home(), &[]) else {
        return;
    };
    minio.mc(&["admin", "config", "set", "old", "api", "root_access=off"]);
    drop(minio);
    site.refuses("with the variable MINIO_API_ROOT_ACCESS=on");
    assert!(!site.home().join("data/.cairn").exists());
    let keys = [
        format!("MINIO_ROOT_USER={}", KEYS.0),
        format!("MINIO_ROOT_PASSWORD={}", KEYS.1),
    ];
    site.set_variables(&[&keys[0], &keys[1], "MINIO_API_ROOT_ACCESS=on"]);
    let server = start(&site);
    wait_for_health(&server, "ok");
    server.stop();
    site.set_variables(&[&keys[0], &keys[1]]);
    let server = start(&site);
    wait_for_health(&server, "degraded");
    let listed = must_run(&mut admin(&site, "omission list"));
    assert!(listed.contains("MINIO_API_ROOT_ACCESS"), "{listed}");
}
