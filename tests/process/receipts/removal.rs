//! Entries that are erased or expire, and changes that are trimmed before the log has them.

use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::make_bucket;
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;

use super::store::*;

/// Returns whether a version of a file of the log contains a text.
fn is_stored(client: &Client, text: &str) -> bool {
    let listed = must(client, &Call::new("GET", LOGS).query("versions", "")).text();
    let listed = xml::parse(&listed).expect("the listing is XML");
    let (keys, versions) = (
        listed.texts("Version/Key"),
        listed.texts("Version/VersionId"),
    );
    keys.iter().zip(versions).any(|(key, version)| {
        let file = send(
            client,
            &Call::new("GET", &format!("{LOGS}/{key}")).query("versionId", &version),
        );
        file.text().contains(text)
    })
}

#[test]
fn erased_entries_leave_every_version_of_the_files_and_their_receipts_stay_valid() {
    let site = Site::new(1);
    let (server, home) = (site.start(), site.home());
    let client = &server.client;
    create(client);
    let key = enable(&server);
    let first = put(client, "patient-7");
    save(home, "old", receipt(client, &first));
    let kept = put_many(client, 260);
    receipt(client, &put(client, "patient-7"));
    receipt(client, &put(client, "other"));
    assert!(is_stored(client, "patient-7"));
    change(client, &object("DELETE", "patient-7"));
    admin(&server, &["erase", BUCKET, "patient-7"]);
    wait_for(client, "the entries are erased", |report| {
        report.erasing == 0
    });
    receipt(client, &put(client, "later"));
    assert!(!is_stored(client, "patient-7"));
    assert!(is_stored(client, r#""event":"EntriesErased""#) && is_stored(client, r#""entries":3"#));
    assert_eq!(ask(client, &first, "0").status, 404);
    assert_eq!(entry(&receipt(client, &kept))["key"], "many/last");
    let log = copy(client, &home.join("copy"));
    let said = must_run(offline(home, &["verify", "--key", &key, "--extends", "old"]).arg(log));
    assert!(said.contains("removed\t3\n"), "{said}");
    assert!(must_run(&mut offline(home, &["verify", "old", "--key", &key])).contains("patient-7"));
}

#[test]
fn an_erasure_says_when_object_lock_keeps_a_copy() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    create(client);
    let rule =
        "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>";
    let lock = format!(
        "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    );
    must(
        client,
        &with_body(Call::new("PUT", LOGS).query("object-lock", ""), &lock),
    );
    enable(&server);
    receipt(client, &put(client, "patient-7"));
    admin(&server, &["erase", BUCKET, "patient-7"]);
    let report = wait_for(client, "the erasure ends", |report| report.erasing == 0);
    assert!(report.problems.concat().contains("Object Lock") && is_stored(client, "patient-7"));
    receipt(client, &put(client, "later"));
}

#[test]
fn expired_entries_are_removed_and_the_log_goes_on() {
    let mut site = Site::new(1);
    save(
        site.home(),
        "bootstrap.toml",
        "[defaults]\nlifecycle_day = \"2s\"\n",
    );
    site.arguments = vec![format!(
        "--bootstrap={}",
        site.home().join("bootstrap.toml").display()
    )];
    let (server, home) = (site.start(), site.home());
    let client = &server.client;
    [BUCKET, LOGS]
        .into_iter()
        .for_each(|bucket| make_bucket(client, bucket));
    let key = enable(&server);
    save(home, "old", receipt(client, &put_many(client, 260)));
    admin(&server, &["enable", BUCKET, "--to", LOGS, "--keep", "1"]);
    eventually("all entries have expired", HANG_LIMIT, || {
        if is_stored(client, "many/") {
            Err("not yet".to_owned())
        } else {
            Ok(())
        }
    });
    admin(&server, &["enable", BUCKET, "--to", LOGS, "--keep", "0"]);
    receipt(client, &put(client, "new"));
    let log = copy(client, &home.join("copy"));
    let said = must_run(offline(home, &["verify", "--key", &key, "--extends", "old"]).arg(log));
    says(&said, "removed\t260\ngaps\t0\nstate\topen\nkeep\t1d\n");
}

#[test]
fn trimming_waits_for_the_log_and_a_gap_beyond_its_limit_is_an_entry() {
    let site = Site::new(1);
    let mut server = site.start();
    create(&server.client);
    enable(&server);
    must_run(&mut server.admin(&["change-log", "keep", "--changes", "10"]));
    // Four times ten changes are kept for a reader.
    for (count, has_gap) in [(25, false), (70, true)] {
        receipt(&server.client, &put(&server.client, "before"));
        must_run(&mut server.admin(&["job", "pause", "receipts"]));
        server.stop();
        server = site.start();
        let first = put(&server.client, "first");
        let last = put_many(&server.client, count);
        // The leader trims when it starts, and then once a minute.
        server.stop();
        server = site.start();
        eventually("the change log is trimmed", HANG_LIMIT, || {
            let shown = must(&server.client, &Call::new("GET", "v1/change-log"));
            let kept = serde_json::from_slice::<serde_json::Value>(&shown.body).unwrap()["changes"]
                .as_u64();
            (kept <= Some(if has_gap { 41 } else { 32 }))
                .then_some(())
                .ok_or(shown.text())
        });
        must_run(&mut server.admin(&["job", "resume", "receipts"]));
        receipt(&server.client, &last);
        assert_eq!(ask(&server.client, &first, "0").status == 404, has_gap);
        assert_eq!(is_stored(&server.client, r#""event":"Gap""#), has_gap);
    }
}
