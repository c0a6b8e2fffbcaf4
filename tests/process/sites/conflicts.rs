use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::{Call, Client};
use cairn_tests::tools::{must_fail, must_run};
use serde_json::json;

use super::pair::{Pair, Place, noise, report, wait_until};
use crate::replication::bucket::{self, current, must, object, put, send};

/// Writes a key at both sites while the line is cut, at `west` last. Returns the version of `east`.
fn write_at_both(pair: &Pair<'_>, key: &str) -> String {
    pair.set_cut(true);
    let older = put(pair.here(), key, "east");
    put(pair.there(), key, "west");
    pair.set_cut(false);
    pair.settle();
    older
}

#[test]
fn the_policy_of_a_bucket_decides_conflicts_and_the_losing_version_stays_listed() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let both = |key| [pair.here(), pair.there()].map(|client| current(client, key).unwrap());
    let listed = || {
        [&pair.east, &pair.west].map(|server| must_run(&mut server.site(&["conflicts", "photos"])))
    };
    put(pair.here(), "known", "east");
    pair.settle();
    put(pair.there(), "known", "west");
    // minio#12483, seaweedfs#3328: each site calls another write the newest, or their contents are mixed.
    let older = write_at_both(&pair, "last");
    assert_eq!(both("last"), ["west", "west"]);
    for list in listed() {
        assert!(
            list.starts_with(&format!("last\t{older}\teast\t"))
                && list.trim().ends_with("\twest\topen"),
            "{list}"
        );
        assert_eq!(list.lines().count(), 1, "{list}");
    }
    bucket::delete_version(pair.there(), "last", &older);

    must_run(
        &mut pair
            .west
            .site(&["options", "photos", "--conflicts", "manual"]),
    );
    let older = write_at_both(&pair, "manual");
    wait_until("the conflict counts as undecided", || {
        report(pair.here()).undecided_conflicts == 1
    });
    must(
        pair.there(),
        &object("PUT", "manual").header(
            "x-amz-copy-source",
            &format!("photos/manual?versionId={older}"),
        ),
    );
    pair.settle();
    assert_eq!(both("manual"), ["east", "east"]);

    assert!(
        must_run(&mut pair.west.site(&["options", "photos", "--prefer", "east"]))
            .contains("prefer east")
    );
    let on = "<LegalHold><Status>ON</Status></LegalHold>";
    let hold = |method| object(method, "preferred").query("legal-hold", "");
    pair.set_cut(true);
    put(pair.here(), "preferred", "east");
    must(
        pair.here(),
        &hold("PUT")
            .header("content-md5", &content_md5(on.as_bytes()))
            .body(on),
    );
    put(pair.there(), "preferred", "west");
    pair.set_cut(false);
    wait_until("the preferred site wins", || {
        both("preferred") == ["east", "east"]
    });
    pair.assert_equal();
    assert!(must(pair.there(), &hold("GET")).text().contains(">ON<"));
    for list in listed() {
        assert!(
            list.lines().count() == 2 && list.lines().all(|line| line.ends_with("written since")),
            "{list}"
        );
    }
}

#[test]
fn the_comparison_lists_what_differs() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let digest = |client| must(client, &Call::new("GET", "v1/buckets/photos/digest")).text();
    put(pair.here(), "tagged", "text");
    pair.settle();
    assert_eq!(digest(pair.here()), digest(pair.there()));
    // The changes of the bucket wait behind an object that takes minutes.
    must_run(&mut pair.west.site(&["bandwidth", "16KiB"]));
    let version = put(pair.here(), "slow", noise(1, 3 << 20));
    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    must(
        pair.here(),
        &object("PUT", "tagged").query("tagging", "").body(tags),
    );
    assert_ne!(digest(pair.here()), digest(pair.there()));
    let output = pair.west.site(&["compare", "photos"]).output().unwrap();
    let listed = String::from_utf8_lossy(&output.stdout);
    assert!(
        listed.contains(&format!("east\tonly there\tslow\t{version}"))
            && listed.contains("other attributes\ttagged"),
        "{listed}"
    );
    assert!(must_fail(&mut pair.east.site(&["compare"])).contains("still on their way"));
    must_run(&mut pair.west.site(&["bandwidth", "none"]));
    pair.assert_equal();
}

#[test]
fn buckets_of_two_owners_with_one_name_stay_apart_until_one_is_deleted() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let alice = json!({"id": "alice", "access_key": "alice-key", "secret_key": "alice-secret-key"});
    must(
        pair.here(),
        &Call::new("POST", "v1/users").body(alice.to_string()),
    );
    pair.settle();
    let as_alice = |client: &Client| client.with_credentials("alice-key", "alice-secret-key");
    pair.set_cut(true);
    must(pair.here(), &Call::new("PUT", "disputed"));
    must(&as_alice(pair.there()), &Call::new("PUT", "disputed"));
    must(
        &as_alice(pair.there()),
        &Call::new("PUT", "disputed/own").body(noise(1, 9_000)),
    );
    pair.set_cut(false);
    pair.settle();
    let own = Call::new("GET", "disputed/own");
    assert_eq!(
        [pair.here(), pair.there()].map(|client| send(&as_alice(client), &own).status),
        [403, 200]
    );
    assert_eq!(report(pair.here()).shadowed_buckets[0].owner, "alice");

    must(pair.here(), &Call::new("DELETE", "disputed"));
    pair.settle();
    assert!(must(&as_alice(pair.here()), &own).body == noise(1, 9_000));
    assert!(
        [pair.here(), pair.there()]
            .into_iter()
            .all(|client| report(client).shadowed_buckets.is_empty())
    );
}
