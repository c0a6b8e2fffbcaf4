//! A destination loses replicas.

use cairn_tests::tools::{must_fail, must_run};

use super::bucket::{
    BUCKET, assert_equal, current, delete_version, must, object, put, status, with_body,
};
use super::pair::{Pair, caught_up, site};

#[test]
fn lost_replicas_are_found_and_sent_again_unless_they_would_hide_something() {
    let sites = [site(), site()];
    let pair = Pair::with_rule(&sites);
    let verify = || pair.source.admin(&["replication", "verify", BUCKET]);
    let lose = |key| {
        let replica = must(pair.there(), &object("HEAD", key));
        delete_version(
            pair.there(),
            key,
            replica.header("x-amz-version-id").expect("an ID"),
        );
    };
    put(pair.here(), "once", vec![1; 1 << 20]);
    put(pair.here(), "twice", "older");
    put(pair.here(), "twice", "newer");
    caught_up(pair.here());
    must_run(&mut verify());

    lose("once");
    lose("twice");
    let refusal = must_fail(&mut verify());
    assert!(refusal.contains("1 equal, 2 different"), "{refusal}");
    must_run(verify().args(["--repair", "--no-wait"]));
    let summary = must_run(verify().args(["--repair", "--json"]));
    let summary: serde_json::Value = serde_json::from_str(&summary).unwrap();
    assert_eq!(
        (&summary["type"], &summary["equal"]),
        (&"summary".into(), &3.into())
    );
    assert_eq!(assert_equal(pair.here(), pair.there()), 3);

    // A change of the tags notices a loss too.
    lose("once");
    put(pair.there(), "once", "foreign");
    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    must(
        pair.here(),
        &with_body(object("PUT", "once").query("tagging", ""), tags),
    );
    caught_up(pair.here());
    assert_eq!(status(pair.here(), "once"), "FAILED");
    must_fail(verify().arg("--repair"));
    assert_eq!(current(pair.there(), "once").as_deref(), Some("foreign"));
}
