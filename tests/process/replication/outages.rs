//! The target is away, or the line to it breaks.

use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::s3::{make_bucket, must_put, upload_id};
use cairn_tests::tools::must_run;

use super::bucket::{BUCKET, current, delete, delete_version, must, object, put, status, versions};
use super::contents::{PART_LEN, put_parts};
use super::pair::{Pair, caught_up, numbers, site, wait_for, wait_until};
use super::relay::Trap;

/// The length of an object that has arrived before an outage. It is more than all requests after the outage.
const OLD_LEN: u64 = 1 << 20;

fn put_old(client: &Client) {
    put(client, "old", vec![7; OLD_LEN as usize]);
}

#[test]
fn changes_during_an_outage_wait_and_arrive_although_both_sides_are_killed() {
    let sites = [site(), site()];
    let mut pair = Pair::with_rule(&sites);
    put_old(pair.here());
    for key in ["deleted", "back"] {
        put(pair.here(), key, "before");
    }
    delete(pair.here(), "back");
    put(pair.here(), "back", "again");
    pair.assert_all_arrives();
    pair.kill_target();
    let sent = pair.relay.sent();

    // minio#13352, minio#18167: deletions during an outage never arrive.
    delete(pair.here(), "deleted");
    for text in ["one", "two", "six"] {
        put(pair.here(), "versions", text);
    }
    put(pair.here(), "brief", "new");
    delete(pair.here(), "brief");
    // minio#15943: creating a bucket fails while the other site is down.
    make_bucket(pair.here(), "other");
    must_put(pair.here(), "other/key", b"no rule selects this");
    // minio#14738: pending is always 0.
    assert_eq!(numbers(pair.here()).pending(), Some((6, 12)));
    // seaweedfs#3126: the position moves on while the target is down.
    let tried = wait_for(pair.here(), "an attempt has failed", |numbers| {
        numbers.problem.is_some() && numbers.lag_seconds > 0
    });
    assert_eq!((tried.pending(), tried.failures), (Some((6, 12)), 0));
    assert_eq!(status(pair.here(), "versions"), "PENDING");

    // minio#20979, pgsty/silo#152: restarts in turn, or a queue, lose what is pending.
    pair.kill_and_start_source();
    assert_eq!(numbers(pair.here()).pending(), Some((6, 12)));
    pair.start_target();
    // seaweedfs#7717: a restart replays old deletions. rustfs#1200: markers vanish at their origin.
    assert_eq!(pair.assert_all_arrives().copied_versions, 11);
    assert_eq!(status(pair.here(), "versions"), "COMPLETED");
    // minio#18506: a deleted object is served from the other site.
    for client in [pair.here(), pair.there()] {
        assert_eq!(current(client, "deleted"), None);
        assert_eq!(current(client, "back").as_deref(), Some("again"));
    }
    // minio#12025: catching up costs more than the difference.
    assert!(pair.relay.sent() - sent < OLD_LEN);
    // seaweedfs#9582: the lag grows while nobody writes.
    must_put(pair.here(), "other/key", b"nor this");
    let idle = numbers(pair.here());
    assert_eq!((idle.pending(), idle.lag_seconds), (Some((0, 0)), 0));
}

/// rustfs#6823, rustfs#6824: retries create further markers and versions.
#[test]
#[ignore = "long: waits two minutes for timeouts; replication::kills and cairn-replication's a_request_is_open_until_its_work_can_be_seen check the rule"]
fn a_request_whose_answer_is_lost_has_its_effect_once() {
    let sites = [site(), site()];
    let mut pair = Pair::with_rule(&sites);
    for is_killed in [false, true] {
        put(pair.here(), "deleted", format!("visible {is_killed}"));
        pair.assert_all_arrives();
        pair.relay.set(Trap::Answer("PUT /photos/written"));
        pair.relay.set(Trap::Answer("DELETE /photos/deleted"));
        // minio/mc#4627, ceph#22660: changes that look the same are mixed up. Both rounds write the same bytes.
        put(pair.here(), "written", "the same");
        delete(pair.here(), "deleted");
        wait_until("the target has carried out both requests", || {
            versions(pair.here()) == versions(pair.there())
        });
        if is_killed {
            pair.source.kill_nine_now();
        }
        pair.relay.release();
        if is_killed {
            pair.start_source();
        }
        pair.assert_all_arrives();
    }
}

#[test]
fn a_replica_whose_answer_was_lost_is_not_sent_again_over_a_foreign_object() {
    let sites = [site(), site()];
    let pair = Pair::with_rule(&sites);
    pair.relay.set(Trap::Answer("PUT /photos/shared"));
    put(pair.here(), "shared", "replica");
    wait_until("the replica has arrived", || {
        current(pair.there(), "shared").is_some()
    });
    // It has the length of the replica, so a listing cannot tell that it is foreign.
    put(pair.there(), "shared", "foreign");
    let before = versions(pair.there());
    delete(pair.here(), "shared");
    pair.relay.release();
    caught_up(pair.here());
    assert_eq!(versions(pair.there()), before);
}

/// Returns the number of parts that the open uploads of the key `film` have.
fn uploaded_parts(client: &Client) -> usize {
    let read = |call: Call| xml::parse(&must(client, &call).text()).expect("a listing");
    let uploads = Call::new("GET", BUCKET).query("uploads", "");
    let uploads = read(uploads.query("prefix", "film"));
    let parts = |id| read(object("GET", "film").query("uploadId", id));
    let ids = uploads
        .all("Upload")
        .filter_map(|one| one.child("UploadId"));
    ids.map(|id| parts(id).all("Part").count()).sum()
}

/// minio#16714, minio#12613: large objects never arrive over bad lines.
#[test]
fn an_interrupted_upload_goes_on_with_the_missing_part() {
    let sites = [site(), site()];
    let pair = Pair::with_rule(&sites);
    pair.relay.set(Trap::Request("partNumber=2"));
    put_parts(pair.here(), "film");
    wait_until("only the short part is missing", || {
        pair.relay.caught() > 0 && uploaded_parts(pair.there()) == 1
    });
    let sent = pair.relay.sent();
    pair.relay.release();
    pair.assert_all_arrives();
    assert!(pair.relay.sent() - sent < PART_LEN as u64);
    assert_eq!(uploaded_parts(pair.there()), 0);
}

/// seaweedfs#3328: a file has content of both clusters.
#[test]
fn an_interrupted_upload_takes_no_parts_from_another_writer_of_its_key() {
    let sites = [site(), site()];
    let pair = Pair::with_rule(&sites);
    let begun = must(pair.there(), &object("POST", "film").query("uploads", ""));
    let id = upload_id(&begun).expect("an upload");
    let foreign = |method| object(method, "film").query("uploadId", &id);
    // It has the number and the length of the part that the replica lacks.
    let part = must(
        pair.there(),
        &foreign("PUT").query("partNumber", "2").body("foreign"),
    );
    pair.relay.set(Trap::Request("partNumber=2"));
    put_parts(pair.here(), "film");
    wait_until("only the short part is missing", || {
        pair.relay.caught() > 0 && uploaded_parts(pair.there()) == 2
    });
    pair.relay.release();
    pair.assert_all_arrives();
    assert!(current(pair.there(), "film") == current(pair.here(), "film"));

    let etag = part.header("etag").expect("an ETag");
    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>2</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    must(pair.there(), &foreign("POST").body(parts));
    assert_eq!(current(pair.there(), "film").as_deref(), Some("foreign"));
    assert_eq!(versions(pair.there()).len(), 2);
}

/// seaweedfs#11010: replication stops for good when old changes were cleaned up.
#[test]
fn a_gap_in_the_change_log_leads_to_a_comparison() {
    let sites = [site(), site()];
    let mut pair = Pair::with_rule(&sites);
    put_old(pair.here());
    put(pair.here(), "deleted", "before");
    caught_up(pair.here());
    pair.kill_target();
    let sent = pair.relay.sent();
    delete(pair.here(), "deleted");
    let purged = put(pair.here(), "purged", "never copied");
    delete_version(pair.here(), "purged", &purged);
    for number in 0..20 {
        put(pair.here(), &format!("{}", number % 7), number.to_string());
    }
    must_run(&mut pair.source.admin(&["change-log", "keep", "--changes", "2"]));
    // A server trims its log when it starts, and after that only once a minute.
    pair.kill_and_start_source();
    // rook#17797: a site that knows nothing says that it has caught up.
    wait_for(pair.here(), "the pending changes are unknown", |numbers| {
        numbers.pending().is_none()
    });
    // The reader may have been faster than the trimming, and then has the changes in its memory.
    pair.kill_and_start_source();
    let shown = must_run(&mut pair.source.admin(&["replication"]));
    assert!(shown.contains("\tunknown\tunknown\t"), "{shown}");

    pair.start_target();
    let pass = pair.assert_all_arrives().pass.expect("a pass");
    assert_eq!((pass.purpose.as_str(), pass.versions), ("comparison", 23));
    // ceph#29235: a full synchronization recreates deleted objects.
    for key in ["deleted", "purged"] {
        assert_eq!(current(pair.there(), key), None);
    }
    assert!(pair.relay.sent() - sent < OLD_LEN);
}
