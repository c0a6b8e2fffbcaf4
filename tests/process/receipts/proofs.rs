//! What receipts prove.

use cairn_compat_suite::Call;
use cairn_receipts::LogState;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};
use serde_json::{Value, json};

use super::store::*;

#[test]
fn receipts_prove_writes_locks_and_deletions_also_after_a_kill() {
    let site = Site::new(1);
    let (mut server, home) = (site.start(), site.home());
    create(&server.client);
    let before = put(&server.client, "before");
    let key = enable(&server);
    let version = put(&server.client, "a \"b\".jpg");
    let lock = |setting, document: &str| {
        let call = object("PUT", "a \"b\".jpg").query("versionId", &version);
        change(
            &server.client,
            &with_body(call.query(setting, ""), document),
        )
    };
    let until = "2100-01-01T00:00:00.000Z";
    let retention = format!("<Mode>GOVERNANCE</Mode><RetainUntilDate>{until}</RetainUntilDate>");
    let retained = lock("retention", &format!("<Retention>{retention}</Retention>"));
    receipt(&server.client, &retained);
    let held = lock("legal-hold", "<LegalHold><Status>ON</Status></LegalHold>");
    let other = put(&server.client, "x");
    let named = format!("<Object><Key>before</Key><VersionId>{before}</VersionId></Object>");
    let document = format!(
        "<Delete><Object><Key>x</Key><VersionId>{other}</VersionId></Object>{named}</Delete>"
    );
    let deletion = with_body(Call::new("POST", BUCKET).query("delete", ""), &document);
    let deleted = change(&server.client, &deletion);
    server.kill_nine_now();
    let server = site.start();
    let proven = |position: &str| {
        save(home, "receipt", receipt(&server.client, position));
        let said = must_run(&mut offline(home, &["verify", "receipt", "--key", &key]));
        let entry = said
            .lines()
            .find_map(|line| line.strip_prefix("entry\t"))
            .unwrap();
        serde_json::from_str::<Value>(entry).unwrap()
    };
    let last = proven(&deleted);
    assert_eq!(
        [&last["event"], &last["version"]],
        ["ObjectRemoved:Delete", &before]
    );
    assert_eq!(
        proven(&retained)["lock"],
        json!({"mode": "GOVERNANCE", "until": until, "legal_hold": false})
    );
    assert_eq!(proven(&held)["lock"]["legal_hold"], true);
    assert_eq!(proven(&version)["salt"].as_str().unwrap().len(), 32);
    let by_key = must_run(&mut server.receipt(&["get", BUCKET, "a \"b\".jpg"]));
    assert_eq!(entry(&by_key)["position"], version);
    says(&ask(&server.client, &before, "5").text(), "NoSuchReceipt");
    says(
        &ask(&server.client, &"f".repeat(24), "0").text(),
        "ReceiptPending",
    );
}

#[test]
fn a_receipt_fits_only_its_content_and_its_key_also_after_an_editor_has_saved_it() {
    let site = Site::new(1);
    let (server, home) = (site.start(), site.home());
    create(&server.client);
    let (key, other) = (enable(&server), enable_cluster(&server));
    let text = receipt(&server.client, &put(&server.client, "right"));
    save(
        home,
        "typed",
        format!("\u{feff}{}\r\n", text.replace('\n', " \r\n")),
    );
    for name in ["right", "wrong", "longer"] {
        save(home, name, name);
    }
    let line = |key: &str, file: &str| format!("verify typed --key {key} {file}");
    says(&cairn(home, &line(&key, "right")), "right has this content");
    refuses(home, &line(&key, "wrong"), "is not that of the entry");
    refuses(home, &line(&key, "longer"), "not a file of 5 bytes");
    refuses(home, &line(&other, "right"), "no given key");
}

#[test]
fn the_log_of_the_cluster_has_the_actions_of_the_operator() {
    let site = Site::new(1);
    let (server, home) = (site.start(), site.home());
    create(&server.client);
    let key = enable_cluster(&server);
    let of_bucket = put(&server.client, "a");
    save(home, "receipt", add_account(&server, "alice"));
    let said = cairn(home, &format!("verify receipt --key {key}"));
    says(&said, r#""account":"alice""#);
    says(&said, r#":root","request""#);
    let mut getting = server.receipt(&["get", "--cluster", "--position", &of_bucket]);
    says(&must_fail(&mut getting), "NoSuchReceipt");
    says(&admin(&server, &["list"]), "_cluster\tenabled\t");
}

#[test]
fn a_log_that_is_enabled_again_names_the_end_of_the_last_one() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    create(client);
    let first_key = enable(&server);
    assert_eq!(enable(&server), first_key);
    let first = put(client, "a");
    admin(&server, &["disable", BUCKET]);
    let closed = wait_for(client, "the log is closed", |report| {
        report.state == LogState::Closed
    })
    .log;
    let events = first_entries(client, &closed.prefix, closed.entries)
        .into_iter()
        .map(|entry| entry["event"].clone());
    assert_eq!(
        events.collect::<Vec<_>>(),
        ["LogBegun", "ObjectCreated:Put", "LogClosed"]
    );
    let between = put(client, "b");
    assert_ne!(enable(&server), first_key);
    receipt(client, &put(client, "c"));
    let next = report(client).log;
    let previous = &first_entries(client, &next.prefix, next.entries)[0]["previous"];
    assert_eq!(
        [&previous["size"], &previous["source"]],
        [&json!(3), &json!("store")]
    );
    assert_eq!(entry(&receipt(client, &first))["key"], "a");
    assert_eq!(ask(client, &between, "0").status, 404);
}

#[test]
fn a_log_whose_files_were_changed_signs_nothing_until_they_are_back() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    create(client);
    enable(&server);
    receipt(client, &put(client, "a"));
    let tile = format!("{LOGS}/{}tile/0/000.p/2", report(client).log.prefix);
    let forged = change(client, &Call::new("PUT", &tile).body(vec![7; 64]));
    let waiting = put(client, "b");
    let stopped = wait_for(client, "the log has a problem", |report| {
        !report.problems.is_empty()
    });
    assert_eq!(stopped.log.entries, 2);
    assert!(
        ask(client, &waiting, "0")
            .text()
            .contains("missing or damaged")
    );
    eventually_shows(client, "cairn_receipt_logs_failing 1");
    must(
        client,
        &Call::new("DELETE", &tile).query("versionId", &forged),
    );
    receipt(client, &waiting);
    wait_for(client, "the problem is gone", |report| {
        report.problems.is_empty()
    });
}

fn eventually_shows(client: &cairn_compat_suite::Client, series: &str) {
    let metrics = Call::new("GET", "metrics").signing(cairn_compat_suite::Signing::None);
    cairn_tests::patience::eventually(series, HANG_LIMIT, || {
        let text = must(client, &metrics).text();
        text.contains(series).then_some(()).ok_or(text)
    });
}
