//! `cairn admin apply` brings a store to the declared state, and changes nothing when it is repeated.

use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};
use serde_json::{Value, json};

const SECRET: &str = "first-secret";

/// Declares two buckets, the policy `own` for the bucket `readable`, and the user `app` with one policy.
fn declaration(readable: &str, attached: &str) -> Value {
    let resource = format!("arn:aws:s3:::{readable}");
    let statement = json!({ "Effect": "Allow", "Action": "s3:ListBucket", "Resource": resource });
    json!({
        "buckets": [{ "name": "photos", "versioning": true }, { "name": "logs" }],
        "policies": [{ "name": "own", "document": { "Version": "2012-10-17", "Statement": [statement] } }],
        "users": [{ "name": "app", "secret_key_file": "key", "policies": [attached] }],
    })
}

fn apply(site: &Site, server: &Server<'_>, declared: &Value, secret: &str) -> Command {
    let file = site.home().join("declared.json");
    std::fs::write(&file, format!("\u{feff}{declared}\r\n")).expect("a file");
    std::fs::write(site.home().join("key"), format!("{secret}\r\n")).expect("a file");
    server.admin(&["apply", file.to_str().expect("a path in UTF-8")])
}

/// Waits until `app` gets these statuses for listings of `photos` and `logs`.
fn await_access(server: &Server<'_>, secret: &str, expected: [u16; 2]) {
    let client = server.client.with_credentials("app", secret);
    let status = |bucket| {
        client
            .send(&Call::new("GET", bucket))
            .expect("a response")
            .status
    };
    eventually("the declared access holds", HANG_LIMIT, || {
        let seen = ["photos", "logs"].map(status);
        if seen == expected {
            Ok(())
        } else {
            Err(format!("{seen:?}"))
        }
    });
}

#[test]
fn the_store_follows_the_declaration() {
    let site = Site::new(1);
    let server = site.start();
    let run = |declared: &Value, secret| must_run(&mut apply(&site, &server, declared, secret));
    let first = declaration("photos", "own");
    assert_eq!(run(&first, SECRET).matches("created ").count(), 4);
    await_access(&server, SECRET, [200, 403]);
    assert_eq!(run(&first, SECRET).matches("unchanged ").count(), 4);

    // These are more changes than a policy has versions.
    for bucket in ["aaa", "bbb", "ccc", "ddd", "eee", "logs"] {
        run(&declaration(bucket, "own"), SECRET);
    }
    await_access(&server, SECRET, [403, 200]);
    run(&declaration("logs", "readwrite"), SECRET);
    await_access(&server, SECRET, [200, 200]);
    run(&first, "second-secret");
    await_access(&server, SECRET, [403, 403]);
    let suspended = json!({ "buckets": [{ "name": "photos", "versioning": false }] });
    assert_eq!(run(&suspended, SECRET), "updated bucket photos\n");
    await_access(&server, "second-secret", [200, 403]);
}

#[test]
fn a_revoked_key_stays_revoked() {
    let site = Site::new(1);
    let server = site.start();
    let mut command = apply(&site, &server, &declaration("photos", "own"), SECRET);
    must_run(&mut command);
    must_run(&mut server.admin(&["key", "deactivate", "app", "--user=app", "--account=root"]));
    assert!(must_run_and_say(&mut command).contains("is inactive"));
    await_access(&server, SECRET, [403, 403]);
    must_run(&mut server.admin(&["key", "remove", "app", "--user=app", "--account=root"]));
    assert!(must_run_and_say(&mut command).contains("stays revoked"));
    await_access(&server, SECRET, [403, 403]);
    must_run(&mut apply(
        &site,
        &server,
        &declaration("photos", "own"),
        "second-secret",
    ));
    await_access(&server, "second-secret", [200, 403]);
    // A rollback of the deployment declares the first secret key again.
    let mut rollback = apply(&site, &server, &declaration("photos", "own"), SECRET);
    assert!(must_run_and_say(&mut rollback).contains("stays revoked"));
    await_access(&server, SECRET, [403, 403]);
    await_access(&server, "second-secret", [200, 403]);
    must_run(&mut server.admin(&["user", "remove", "app", "--account=root"]));
    assert!(must_run_and_say(&mut rollback).contains("stays revoked"));
    await_access(&server, SECRET, [403, 403]);
    let declared = declaration("photos", "own");
    must_run(&mut apply(&site, &server, &declared, "third-secret"));
    await_access(&server, "third-secret", [200, 403]);
    for former in [SECRET, "second-secret"] {
        let mut rollback = apply(&site, &server, &declared, former);
        assert!(must_run_and_say(&mut rollback).contains("stays revoked"));
    }
    await_access(&server, "third-secret", [200, 403]);
}

#[test]
fn a_mistake_is_named_and_costs_no_access() {
    let site = Site::new(1);
    let server = site.start();
    let good = declaration("photos", "own");
    must_run(&mut apply(&site, &server, &good, SECRET));
    let twice = json!({ "buckets": [{ "name": "new" }, { "name": "new" }] });
    let empty = json!({ "policies": [{ "name": "own", "document": {} }] });
    let user = |name| json!({ "users": [{ "name": name, "secret_key_file": "key", "policies": ["readwrite"] }] });
    for (declared, secret, named) in [
        (user("App"), SECRET, "more than their case"),
        (user("a,b"), SECRET, "no comma"),
        (user("app"), "second-secret\n# comment", "a single line"),
        (good, "short", "a secret key has 8"),
        (declaration("photos", "typo"), "second-secret", "typo"),
        (json!({ "user": [] }), SECRET, "unknown field `user`"),
        (twice, SECRET, "declared twice"),
        (empty, SECRET, "policy own"),
    ] {
        let said = must_fail(&mut apply(&site, &server, &declared, secret));
        assert!(said.contains(named), "{said}");
    }
    await_access(&server, SECRET, [200, 403]);
}
