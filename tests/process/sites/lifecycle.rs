use std::time::Duration;

use cairn_compat_suite::{Call, Signing};
use cairn_tests::tools::must_run;

use super::pair::{Pair, Place, wait_until};
use crate::replication::bucket::{current, must, object, put, send, setting, write};

/// Returns two sites whose day lasts a second.
fn with_short_days() -> [Place; 2] {
    Place::two().map(|mut place| {
        let file = place.site.home().join("days.toml");
        std::fs::write(&file, "[defaults]\nlifecycle_day = \"1s\"\n").expect("the file is written");
        place
            .site
            .arguments
            .push(format!("--bootstrap={}", file.display()));
        place
    })
}

/// Lets the versions with the tag `life=short` expire, and deletes them a day after that.
fn set_rule(pair: &Pair<'_>) {
    let rule = "<LifecycleConfiguration><Rule><Status>Enabled</Status>\
                <Filter><Tag><Key>life</Key><Value>short</Value></Tag></Filter><Expiration><Days>3</Days></Expiration>\
                <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>\
                </Rule></LifecycleConfiguration>";
    must(pair.here(), &setting("lifecycle", rule));
    pair.settle();
}

fn short_lived(key: &str, body: &str) -> Call {
    object("PUT", key)
        .header("x-amz-tagging", "life=short")
        .body(body)
}

fn exists(pair: &Pair<'_>, key: &str, version: &str) -> bool {
    let call = object("HEAD", key).query("versionId", version);
    send(pair.here(), &call).status == 200
}

#[test]
fn an_expiry_does_not_hide_what_a_site_writes_while_it_is_away() {
    let places = with_short_days();
    let pair = Pair::joined(&places);
    set_rule(&pair);
    pair.set_cut(true);
    write(pair.here(), &short_lived("renewed", "old"));
    write(pair.here(), &short_lived("unchanged", "old"));
    put(pair.there(), "renewed", "fresh");
    std::thread::sleep(Duration::from_secs(6));
    wait_until("the metric shows the delay", || {
        let metrics = must(
            pair.here(),
            &Call::new("GET", "metrics").signing(Signing::None),
        )
        .text();
        let mut delays = metrics
            .lines()
            .filter_map(|line| line.strip_prefix("cairn_site_lifecycle_delay_seconds "));
        assert!(current(pair.here(), "unchanged").is_some());
        delays.any(|delay| delay.parse::<u64>().unwrap() >= 6)
    });
    pair.set_cut(false);
    pair.settle();
    wait_until("the rule goes on", || {
        current(pair.there(), "unchanged").is_none()
    });
    for client in [pair.here(), pair.there()] {
        assert_eq!(current(client, "renewed").unwrap(), "fresh");
    }
}

#[test]
fn no_rule_deletes_a_version_of_an_undecided_conflict() {
    let places = with_short_days();
    let pair = Pair::joined(&places);
    must_run(
        &mut pair
            .east
            .site(&["options", "photos", "--conflicts", "manual"]),
    );
    pair.set_cut(true);
    let older = write(pair.here(), &short_lived("disputed", "east"));
    let newer = write(pair.there(), &short_lived("disputed", "west"));
    let of_east = write(pair.here(), &short_lived("of-east", ""));
    let of_west = write(pair.there(), &short_lived("of-west", ""));
    pair.set_cut(false);
    pair.settle();
    set_rule(&pair);
    wait_until("idle sites delete the other versions", || {
        !exists(&pair, "of-east", &of_east) && !exists(&pair, "of-west", &of_west)
    });
    assert!(exists(&pair, "disputed", &older));
    assert_eq!(current(pair.here(), "disputed").unwrap(), "west");

    put(pair.here(), "disputed", "decided");
    wait_until("the rule applies to the winner after a later write", || {
        !exists(&pair, "disputed", &newer)
    });
    assert!(exists(&pair, "disputed", &older));

    let default = ["options", "photos", "--conflicts", "last-writer"];
    must_run(&mut pair.east.site(&default));
    wait_until("the rule applies to the loser by default", || {
        !exists(&pair, "disputed", &older)
    });
}
