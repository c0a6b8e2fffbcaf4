//! A site with one disk loses its shards, and gets them back from the other site.

use cairn_tests::damage;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::Server;
use cairn_tests::tools::{must_fail, must_run};

use super::contents::{put_of_chunks, upload, with_key};
use super::pair::{Pair, Place, noise, report, wait_for, wait_until};
use crate::replication::bucket::{BUCKET, must, object, put};

/// Deletes all shards of a server, and starts it again. It misses the files, and checks its disk.
fn ruin<'p>(server: &mut Server<'p>, place: &'p Place) {
    server.kill_nine_now();
    for directory in &place.site.directories {
        for file in damage::segments(directory) {
            std::fs::remove_file(file).expect("the file can be deleted");
        }
    }
    *server = place.site.start();
}

#[test]
#[ignore = "long: two servers, and a check of the disk"]
fn every_kind_of_content_is_healed_without_a_read() {
    let places = Place::two();
    let mut pair = Pair::joined(&places);
    let here = pair.here();
    let old = put(here, "text", noise(1, 70_000));
    put(here, "text", "a line of a log\n".repeat(50_000));
    must(
        here,
        &with_key(object("PUT", "customer")).body(noise(2, 70_000)),
    );
    let encrypted = object("POST", "parts").header("x-amz-server-side-encryption", "AES256");
    upload(
        here,
        encrypted,
        &[&|part| part.body(noise(3, 5 << 20)), &|part| {
            part.body("end")
        }],
    );
    put_of_chunks(here, "chunks");
    let note = |method| {
        let call = object(method, "chunks").query("annotation", "");
        call.query("annotationName", "note")
    };
    must(here, &note("PUT").body(format!("{:?}", noise(4, 5_000))));
    must_run(&mut pair.east.admin(&["bucket", "compression", BUCKET, "on"]));
    wait_until("the text is compressed", || {
        let said = must_run(&mut pair.east.admin(&["bucket", "compression", BUCKET]));
        !said.contains("\t0 B compressed") && !said.contains("still looking")
    });
    pair.settle();

    ruin(&mut pair.east, &places[0]);
    wait_for(pair.here(), "all chunks are healed", |peer| {
        peer.healed_chunks >= 25
    });
    for call in [
        object("GET", "text"),
        object("GET", "text").query("versionId", &old),
        with_key(object("GET", "customer")),
        object("GET", "parts"),
        object("GET", "chunks"),
        note("GET"),
    ] {
        assert!(
            must(pair.here(), &call).body == must(pair.there(), &call).body,
            "{}",
            call.path
        );
    }
    wait_until("nothing is unreadable", || {
        report(pair.here()).unreadable_chunks == Some(0)
    });
    pair.assert_equal();
}

#[test]
#[ignore = "long: two servers, and checks of their disks"]
fn data_that_both_sites_have_lost_is_never_called_equal() {
    let places = Place::two();
    let mut pair = Pair::joined(&places);
    let version = put(pair.here(), "photo", noise(1, 70_000));
    pair.settle();
    pair.set_cut(true);
    ruin(&mut pair.east, &places[0]);
    ruin(&mut pair.west, &places[1]);
    pair.set_cut(false);
    for client in [pair.here(), pair.there()] {
        wait_for(client, "the loss is told", |peer| {
            peer.unreadable_chunks == Some(1)
        });
    }
    eventually("the comparison names the version", HANG_LIMIT, || {
        let listed = must_fail(&mut pair.east.site(&["compare"]));
        let names = |side| listed.contains(&format!("unreadable {side}\tphoto\t{version}"));
        (names("here") && names("there"))
            .then_some(())
            .ok_or(listed.clone())
    });
    for words in [&["remove", "west"][..], &["leave"]] {
        let said = must_fail(&mut pair.east.site(words));
        assert!(said.contains("no longer heal them from west"), "{said}");
    }
    let removed = pair.east.site(&["remove", "west", "--force"]).output();
    assert!(removed.unwrap().status.success());
}
