use cairn_compat_suite::Call;
use cairn_tests::patience::Stopwatch;
use cairn_tests::s3::{completion, upload_id};
use cairn_tests::tools::must_run;

use super::pair::{Pair, Place, noise, wait_until};
use crate::replication::bucket::{must, object, put, send};

const MIB: u64 = 1 << 20;

#[test]
fn the_limit_holds_on_the_line_and_a_large_object_holds_up_only_its_own_bucket() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let (here, there) = (pair.here(), pair.there());
    let has = |key| send(there, &object("HEAD", key)).status == 200;
    let limit = |rate: &str| {
        let always = format!("mon-sun 00:00-24:00 {rate}");
        must_run(&mut pair.west.site(&["bandwidth", "none", "--during", &always]));
    };
    // At this rate the large object cannot arrive first only because the machine is busy.
    limit("128KiB");
    put(here, "large", noise(1, 6 << 20));
    put(here, "index", "large");
    must(here, &Call::new("PUT", "other"));
    must(
        here,
        &Call::new("PUT", "other/small").body(noise(2, 20_000)),
    );
    wait_until("the other bucket's object arrives", || {
        send(there, &Call::new("HEAD", "other/small")).status == 200
    });
    // elastic/docs-content#3507: snapshots refer to files that have not arrived.
    assert!(!has("index") && !has("large"));
    limit("1MiB");
    let (watch, before) = (Stopwatch::start(), pair.sent());
    wait_until("the large object arrives", || has("large"));
    // minio#16858, rustfs#1723: the limit has no effect. The first piece does not wait.
    let (sent, millis) = (pair.sent() - before, watch.elapsed().as_millis() as u64);
    assert!(
        sent <= MIB * millis / 1_000 + MIB / 2,
        "{sent} bytes in {millis} ms"
    );
    wait_until("the index arrives", || has("index"));
}

#[test]
fn a_transfer_resumes_by_chunk_after_the_receiver_is_killed() {
    let places = Place::two();
    let mut pair = Pair::joined(&places);
    must_run(&mut pair.west.site(&["bandwidth", "10MiB"]));
    let id = upload_id(&must(
        pair.here(),
        &object("POST", "large").query("uploads", ""),
    ))
    .unwrap();
    let part = |number: u64| {
        let call = object("PUT", "large")
            .query("uploadId", &id)
            .query("partNumber", &number.to_string());
        must(pair.here(), &call.body(noise(number, 5 << 20)))
            .header("etag")
            .unwrap()
            .to_owned()
    };
    let etags: Vec<String> = (1..=8).map(part).collect();
    must(
        pair.here(),
        &object("POST", "large")
            .query("uploadId", &id)
            .body(completion(&etags)),
    );
    wait_until("most of the object has arrived", || pair.sent() > 30 * MIB);
    // minio#16714, minio#12613: large objects never arrive over a line that breaks.
    pair.kill_and_start_west();
    let before = pair.sent();
    pair.assert_equal();
    // Two chunks were on their way.
    assert!(
        pair.sent() - before < 23 * MIB,
        "{} bytes",
        pair.sent() - before
    );
    assert!(
        must(
            pair.there(),
            &object("GET", "large").query("partNumber", "8")
        )
        .body
            == noise(8, 5 << 20)
    );
}
