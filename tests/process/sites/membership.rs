//! Joining with data, returning and leaving.

use std::process::Command;

use cairn_api::sites::State;
use cairn_compat_suite::Call;
use cairn_tests::tools::{must_fail, must_run};

use super::accounts::{AccessKey, add_reader, admin};
use super::pair::{Pair, Place, join, report, token, wait_until};
use crate::replication::bucket::{self, BUCKET, current, must, object, put, send};

fn join_west(pair: &Pair<'_>, options: &[&str]) -> Command {
    let [east, west] = pair.places;
    let mut command = join(
        &pair.west,
        &token(&pair.east, east),
        "west",
        &west.address(),
    );
    command.args(options);
    command
}

#[test]
fn two_stores_are_united_only_when_no_name_collides_and_nobody_gains_access() {
    let places = Place::two();
    let pair = Pair::start(&places);
    for (client, name) in [
        (pair.here(), BUCKET),
        (pair.there(), "videos"),
        (pair.there(), "scratch"),
    ] {
        must(client, &Call::new("PUT", name));
        must(
            client,
            &Call::new("PUT", &format!("{name}/key"))
                .header("x-amz-server-side-encryption", "AES256")
                .body(name),
        );
    }
    admin(&pair.east, "user add backup");
    let key = AccessKey::printed(&admin(&pair.west, "user add backup"));
    admin(&pair.west, "policy attach AmazonS3FullAccess --user backup");
    let listed = join_west(&pair, &["--dry-run"]).output().unwrap();
    let text = String::from_utf8(listed.stdout).unwrap();
    assert!(
        !listed.status.success()
            && text.contains("have the user backup")
            && text.contains("AmazonS3FullAccess")
    );
    assert!(must_fail(&mut join_west(&pair, &["--allow-access"])).contains("names collide"));
    admin(&pair.east, "user remove backup");
    assert!(must_fail(&mut join_west(&pair, &[])).contains("--allow-access"));
    must_run(&mut join_west(&pair, &["--dry-run", "--allow-access"]));
    assert!(report(pair.here()).peers.is_empty() && report(pair.there()).state == State::Alone);

    admin(&pair.west, "policy detach AmazonS3FullAccess --user backup");
    must_run(&mut join_west(&pair, &["--local", "scratch"]));
    must(pair.there(), &Call::new("PUT", "videos/meanwhile"));
    pair.assert_equal();
    assert_eq!(current(pair.there(), "key").unwrap(), BUCKET);
    assert_eq!(
        must(pair.here(), &Call::new("GET", "videos/key")).text(),
        "videos"
    );
    assert_eq!(
        send(pair.here(), &Call::new("GET", "scratch/key")).status,
        404
    );
    key.must_get(&pair, 403);
}

#[test]
fn stores_with_bootstrap_files_are_united_when_their_defaults_agree() {
    let write = |place: &Place, id: &str, day: &str| {
        let file = place.site.home().join("bootstrap.toml");
        let user = format!("id = '{id}'\naccess_key = '{id}'\nsecret_key = 'a-secret-key'");
        std::fs::write(
            &file,
            format!("[defaults]\nlifecycle_day = '{day}'\n[[user]]\n{user}"),
        )
        .unwrap();
        format!("--bootstrap={}", file.display())
    };
    let mut places = Place::two();
    let files = [
        write(&places[0], "shop", "60s"),
        write(&places[1], "lab", "1s"),
    ];
    for (place, file) in places.iter_mut().zip(files) {
        place.site.arguments.push(file);
    }
    let mut pair = Pair::start(&places);
    bucket::create(pair.here());
    assert!(must_fail(&mut join_west(&pair, &[])).contains("lifecycle_day"));
    write(&places[1], "lab", "60s");
    pair.kill_and_start_west();
    must_run(&mut join_west(&pair, &[]));
    pair.assert_equal();
    must(
        &pair.here().with_credentials("lab", "a-secret-key"),
        &Call::new("GET", ""),
    );
}

#[test]
fn a_site_that_has_left_is_an_ordinary_store_with_the_last_changes_and_can_join_again() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    put(pair.here(), "east", "text");
    put(pair.there(), "west", "text");
    must_run(&mut pair.west.site(&["leave"]));
    assert!(report(pair.here()).peers.is_empty() && report(pair.there()).state == State::Alone);
    assert!(current(pair.here(), "west").is_some() && current(pair.there(), "east").is_some());
    put(pair.there(), "alone", "text");
    put(pair.here(), "meanwhile", "text");
    assert!(must_run(&mut join_west(&pair, &["--dry-run"])).contains("merge\tphotos"));
    must_run(&mut join_west(&pair, &[]));
    pair.assert_equal();
    assert!(current(pair.here(), "alone").is_some());
}

#[test]
#[ignore = "long: the change log must lose its changes"]
fn a_site_returns_after_its_peer_has_forgotten_deletions_and_revocations() {
    let places = Place::two();
    let mut pair = Pair::joined(&places);
    let annotation = |method| {
        object(method, "kept")
            .query("annotation", "")
            .query("annotationName", "note")
    };
    let key = add_reader(&pair);
    let deleted = put(pair.there(), "deleted", "text");
    put(pair.there(), "kept", "text");
    must(pair.there(), &annotation("PUT").body("text"));
    pair.settle();
    pair.set_cut(true);
    put(pair.there(), "unsent", "text");
    must_run(&mut pair.east.site(&["remove", "west"]));
    bucket::delete_version(pair.here(), "deleted", &deleted);
    must(pair.here(), &annotation("DELETE"));
    admin(&pair.east, "user remove reader");
    must_run(&mut pair.east.admin(&["change-log", "keep", "--time", "1s"]));
    wait_until("the deletions are forgotten", || {
        report(pair.here()).tombstones == 0
    });
    pair.set_cut(false);
    assert!(must_fail(&mut join_west(&pair, &[])).contains("--drop-forgotten"));
    let listed = must_run(&mut join_west(&pair, &["--drop-forgotten", "--dry-run"]));
    for part in [
        "version of photos/deleted",
        "annotation note",
        "reader",
        "access key",
    ] {
        assert!(listed.contains(part), "{listed}");
    }
    assert_eq!(listed.matches("drop\t").count(), 4, "{listed}");
    assert!(current(pair.there(), "deleted").is_some());
    must_run(&mut join_west(&pair, &["--drop-forgotten"]));
    pair.kill_and_start_west();
    pair.assert_equal();
    assert!(current(pair.here(), "unsent").is_some() && current(pair.there(), "deleted").is_none());
    assert_eq!(send(pair.there(), &annotation("GET")).status, 404);
    key.must_get(&pair, 403);
}
