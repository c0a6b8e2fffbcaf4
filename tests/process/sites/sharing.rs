//! Buckets without versioning, and local buckets.

use cairn_compat_suite::{Call, Client};
use cairn_tests::tools::{must_fail, must_run};

use super::pair::{Pair, Place, join, noise, report};
use crate::replication::bucket::{BUCKET, current, enable_versioning, must, object, send};

/// Joins the servers, with further arguments for the first token.
fn join_with(pair: &Pair<'_>, arguments: &[&str]) {
    let [east, west] = pair.places.each_ref().map(Place::address);
    let token = must_run(
        pair.east
            .site(&["token", "--name", "east", "--address", &east])
            .args(arguments),
    );
    must_run(&mut join(&pair.west, &token, "west", &west));
    pair.settle();
}

fn write(client: &Client, key: &str, text: &'static str) {
    let written = must(client, &object("PUT", key).body(text));
    assert_eq!(written.header("x-amz-version-id"), None);
}

fn versions(client: &Client) -> usize {
    must(client, &Call::new("GET", BUCKET).query("versions", ""))
        .text()
        .matches("<Version>")
        .count()
}

#[test]
fn a_bucket_without_versioning_keeps_only_the_losers_of_conflicts() {
    let places = Place::two();
    let pair = Pair::start(&places);
    let keys = ["older", "current", "deleted"];
    must(pair.here(), &Call::new("PUT", BUCKET));
    write(pair.here(), "older", "before");
    join_with(&pair, &[]);
    assert!(
        must_fail(&mut pair.east.site(&["options", BUCKET, "--prefer", "east"]))
            .contains("versioning")
    );
    pair.set_cut(true);
    for key in keys {
        write(pair.here(), key, "east");
    }
    for key in keys {
        write(pair.there(), key, "west");
    }
    pair.set_cut(false);
    pair.assert_equal();
    assert_eq!(versions(pair.here()), 6);
    let listed = must_run(&mut pair.west.site(&["conflicts", BUCKET]));
    assert_eq!(
        listed.matches("\teast\tnull\twest\topen").count(),
        3,
        "{listed}"
    );

    let loser = listed.lines().last().unwrap().split('\t').nth(1).unwrap();
    for (key, version) in [("older", loser), ("current", "null")] {
        let source = format!("{BUCKET}/{key}?versionId={version}");
        must(
            pair.there(),
            &object("PUT", key).header("x-amz-copy-source", &source),
        );
    }
    must(pair.there(), &object("DELETE", "deleted"));
    pair.assert_equal();
    assert_eq!(current(pair.here(), "older").unwrap(), "east");
    assert_eq!(current(pair.here(), "current").unwrap(), "west");
    assert_eq!(versions(pair.here()), 2);
    assert_eq!(
        must_run(&mut pair.east.site(&["conflicts", BUCKET])).trim(),
        ""
    );
}

#[test]
fn a_moved_object_of_a_bucket_without_versioning_is_not_sent_again() {
    let places = Place::two();
    let pair = Pair::start(&places);
    join_with(&pair, &[]);
    must(pair.there(), &Call::new("PUT", BUCKET));
    pair.settle();
    let body = noise(1, 1 << 20);
    must(pair.here(), &object("PUT", "from").body(body.clone()));
    pair.settle();
    let before = pair.sent();
    must(
        pair.here(),
        &object("PUT", "to")
            .query("renameObject", "")
            .header("x-amz-rename-source", "photos/from"),
    );
    pair.assert_equal();
    assert_eq!(versions(pair.there()), 1);
    assert!(must(pair.there(), &object("GET", "to")).body == body);
    assert!(pair.sent() - before < 1 << 19);
}

#[test]
fn a_local_bucket_stays_at_its_site_until_it_is_shared() {
    let places = Place::two();
    let pair = Pair::start(&places);
    let create_local = |name| {
        Call::new("PUT", name).body("<CreateBucketConfiguration><LocationConstraint>cairn-local</LocationConstraint></CreateBucketConfiguration>")
    };
    assert!(
        send(pair.here(), &create_local(BUCKET))
            .text()
            .contains("is not configured")
    );
    must(pair.here(), &Call::new("PUT", BUCKET));
    write(pair.here(), "before", "private");
    join_with(&pair, &["--local", BUCKET]);
    write(pair.here(), "after", "private");
    must(pair.there(), &create_local("scratch"));
    pair.settle();
    assert_eq!(report(pair.here()).local_buckets.len(), 2);
    assert_eq!(send(pair.here(), &Call::new("HEAD", "scratch")).status, 404);
    assert!(
        send(pair.there(), &Call::new("PUT", BUCKET))
            .text()
            .contains("The site east has a local bucket")
    );
    assert!(must_run(&mut pair.east.site(&["compare"])).contains("photos\twest\tlocal"));

    must_run(&mut pair.east.site(&["share", BUCKET]));
    pair.assert_equal();
    assert_eq!(versions(pair.there()), 2);
    // Nobody may believe that a shared bucket has become local.
    assert_eq!(send(pair.here(), &create_local(BUCKET)).status, 409);
    assert!(must_fail(&mut pair.east.site(&["token", "--local", BUCKET])).contains("permanently"));
}

#[test]
fn the_fork_of_a_local_bucket_is_local_and_its_name_stops_no_other_site_from_starting() {
    let places = Place::two();
    let pair = Pair::start(&places);
    must(pair.here(), &Call::new("PUT", BUCKET));
    enable_versioning(pair.here());
    join_with(&pair, &["--local", BUCKET]);
    must(pair.here(), &Call::new("PUT", "photos--monday-s3alias"));
    must(
        pair.here(),
        &Call::new("POST", "v1/buckets/photos/snapshots/monday/fork").body(r#"{"to": "fork"}"#),
    );
    pair.settle();
    assert_eq!(report(pair.there()).local_buckets.len(), 2);
    drop(pair);
    let [_, mut west] = places;
    west.site.arguments.push("--bucket=fork".to_owned());
    assert_eq!(
        send(&west.site.start().client, &Call::new("HEAD", "fork")).status,
        404
    );
}
