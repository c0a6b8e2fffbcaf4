use std::process::Command;
use std::time::Duration;

use cairn_api::sites::State;
use cairn_compat_suite::{Call, Client};
use cairn_tests::binary;
use cairn_tests::tools::must_run;

use super::pair::{Pair, Place, assert_closed, noise, report, wait_for, wait_until};
use crate::replication::bucket::{self, current, must, object, put, send};

/// The end of the change log.
fn last_change(client: &Client) -> String {
    must(client, &Call::new("GET", "v1/changes"))
        .text()
        .lines()
        .last()
        .unwrap_or_default()
        .to_owned()
}

#[test]
#[ignore = "long: cairn-exchange's changes_of_an_outage_are_counted_and_arrive_in_both_directions and sites::transfers check the rules"]
fn all_changes_of_an_outage_arrive_once_in_both_directions_although_the_sites_are_killed() {
    let places = Place::two();
    let mut pair = Pair::joined(&places);
    let purged = put(pair.here(), "purged", noise(1, 300_000));
    put(pair.here(), "hidden", "text");
    put(pair.here(), "old", noise(2, 2 << 20));
    pair.settle();
    pair.set_cut(true);
    let before = pair.sent();
    // minio#13352, minio#18167, rustfs#1200: deletions of an outage never arrive, or markers vanish.
    bucket::delete_version(pair.here(), "purged", &purged);
    bucket::delete(pair.there(), "hidden");
    put(pair.here(), "new", noise(3, 1 << 20));
    // minio#15943: a bucket cannot be created while the other site is down.
    must(pair.here(), &Call::new("PUT", "meanwhile"));
    // minio#20979, seaweedfs#7717, seaweedfs#3126: a restart loses deletions, or the position.
    pair.kill_and_start_west();
    pair.east.kill_nine_now();
    pair.east = places[0].site.start();
    // minio#14738, minio#17028: the pending changes are 0, or not exact.
    let waiting = wait_for(pair.here(), "the lag grows", |peer| {
        peer.lag_seconds >= Some(1)
    });
    assert_eq!(
        (waiting.pending_changes, waiting.pending_bytes),
        (Some(3), Some(1 << 20))
    );

    // rook#13969: the way back fails.
    pair.set_cut(false);
    pair.assert_equal();
    // minio#12025: catching up costs more than the difference.
    assert!(
        pair.sent() - before < (1 << 20) * 11 / 10,
        "{} bytes",
        pair.sent() - before
    );
    must(pair.there(), &Call::new("HEAD", "meanwhile"));
    // minio/mc#4627, ceph#22660, minio#18916: changes go round without end, and reads write versions.
    let ends = [pair.here(), pair.there()].map(last_change);
    for client in [pair.here(), pair.there()] {
        // minio#18506: a deleted object is served from the other site.
        assert_eq!(
            [current(client, "purged"), current(client, "hidden")],
            [None, None]
        );
        assert!(must(client, &object("GET", "new")).body == noise(3, 1 << 20));
    }
    std::thread::sleep(Duration::from_millis(1_500));
    assert_eq!([pair.here(), pair.there()].map(last_change), ends);
    // seaweedfs#9582: the lag grows while nobody writes.
    wait_for(pair.here(), "there is no lag", |peer| {
        peer.lag_seconds == Some(0)
    });
}

/// seaweedfs#11010, pgsty/silo#152: the exchange stops for good or drops changes when old ones were cleaned up.
#[test]
fn a_gap_in_the_change_log_leads_to_a_comparison_that_keeps_deletions() {
    let places = Place::two();
    let mut pair = Pair::joined(&places);
    let purged = put(pair.here(), "purged", "text");
    put(pair.here(), "old", noise(1, 1 << 20));
    pair.settle();
    pair.set_cut(true);
    let before = pair.sent();
    bucket::delete_version(pair.here(), "purged", &purged);
    for number in 0..20 {
        put(pair.here(), &format!("{}", number % 7), number.to_string());
    }
    must_run(&mut pair.east.admin(&["change-log", "keep", "--changes", "2"]));
    // A server trims its log when it starts, and after that only once a minute.
    pair.east.kill_nine_now();
    pair.east = places[0].site.start();
    wait_for(pair.here(), "the pending changes are unknown", |peer| {
        peer.pending_changes.is_none()
    });
    pair.set_cut(false);
    pair.assert_equal();
    assert_eq!(current(pair.there(), "purged"), None);
    assert_eq!(must(pair.there(), &object("GET", "5")).text(), "19");
    assert!(pair.sent() - before < 1 << 20);
}

#[test]
fn a_restored_site_gets_its_own_later_changes_back_before_it_accepts_writes() {
    let places = Place::two();
    let mut pair = Pair::joined(&places);
    let deleted = put(pair.there(), "deleted", noise(1, 9_000));
    let (backup, directory) = (
        places[1].site.home().join("backup"),
        &places[1].site.directories[0],
    );
    must_run(pair.west.admin(&["backup"]).arg(&backup));
    put(pair.there(), "later", noise(2, 9_000));
    // ceph#29235: a full synchronisation brings deleted objects back.
    bucket::delete_version(pair.there(), "deleted", &deleted);
    pair.settle();

    pair.set_cut(true);
    pair.west.kill_nine_now();
    std::fs::remove_dir_all(directory.join("metadata")).unwrap();
    must_run(
        Command::new(binary::cairn())
            .args(["restore", "--backup"])
            .arg(&backup)
            .arg(directory),
    );
    pair.west = places[1].site.start();
    let refusal = send(pair.there(), &object("PUT", "early"));
    assert!(
        refusal.status == 503 && refusal.text().contains("caught up"),
        "{}",
        refusal.text()
    );
    assert_eq!(report(pair.there()).state, State::CatchingUp);
    pair.set_cut(false);
    wait_until("the site accepts writes", || {
        send(pair.there(), &object("PUT", "early")).status == 200
    });
    pair.assert_equal();
    assert_eq!(current(pair.there(), "deleted"), None);
    assert!(must(pair.there(), &object("GET", "later")).body == noise(2, 9_000));
}

#[test]
fn a_site_that_has_never_answered_has_no_lag_of_0_and_is_found_at_its_new_address() {
    let (places, moved) = (Place::two(), cairn_tests::sites::SiteLine::start());
    let pair = Pair::start(&places);
    bucket::create(pair.here());
    let token = super::pair::token(&pair.east, &places[0]);
    // The sponsor gives the joining site an address at which nothing answers.
    must_run(
        &mut pair
            .east
            .site(&["address", "east", &moved.address.to_string()]),
    );
    must_run(&mut super::pair::join(
        &pair.west,
        &token,
        "west",
        &places[1].address(),
    ));
    // rook#17797: a site never begins, and says that it has caught up.
    assert!(must_run(&mut pair.east.site(&["list"])).contains("unknown\tunknown\tunknown"));
    assert!(must_run(&mut pair.west.site(&["list"])).contains("joining"));
    assert_closed(&pair.west, &object("GET", "key"), "joining");
    for server in [&pair.east, &pair.west] {
        must_run(&mut server.site(&["address", "east", &places[0].address()]));
    }
    pair.assert_equal();
}
