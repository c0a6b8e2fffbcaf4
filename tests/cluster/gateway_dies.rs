//! A gateway is killed during uploads. The other gateway continues, the incomplete uploads have no effect,
//! and everything that the killed gateway acknowledged still exists.

use cairn_compat_suite::{Call, Client};
use cairn_tests::cluster::Cluster;
use cairn_tests::content::{Content, Piece};
use cairn_tests::oracle::Observation;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, make_bucket, must_put};

const BUCKET: &str = "dies";

#[test]
#[ignore = "long: restarts a gateway twice; sim::crash and the gateway's writer::tests check the rule"]
fn an_incomplete_upload_through_a_killed_gateway_has_no_effect() {
    let mut cluster = Cluster::start();
    whole_uploads(&mut cluster);
    multipart_upload(&mut cluster);
}

fn whole_uploads(cluster: &mut Cluster) {
    let (dying, other) = (cluster.client(0), cluster.client(1));
    make_bucket(&dying, BUCKET);
    let old = whole(1, 300_001);
    must_put(&dying, &path("over"), &old.bytes());

    let mut uploads = Vec::new();
    for (key, seed) in [("fresh", 2), ("over", 3)] {
        let encoded = dying.encode(&s3::put(&path(key), whole(seed, 40 << 20).bytes()));
        let mut connection = dying.connect().expect("the server accepts a connection");
        connection
            .send(&encoded.head)
            .expect("the server reads the head");
        let most = encoded
            .body
            .get(..36 << 20)
            .expect("the body is large enough");
        connection
            .send(most)
            .expect("the server reads most of the body");
        uploads.push(connection);
    }
    cluster.gateway(0).process.kill_nine();
    drop(uploads);

    nothing_was_left(&other, &old);
    must_put(&other, &path("after"), b"served on");
    let after = s3::observe(&other, &path("after"));
    assert!(matches!(after, Ok(Observation::Present { bytes, .. }) if bytes == b"served on"));
    let gone = Call::new("DELETE", &path("after"));
    assert_eq!(other.send(&gone).expect("the server answers").status, 204);

    cluster.restart_gateway(0);
    nothing_was_left(&dying, &old);
    nothing_was_left(&other, &old);
}

fn nothing_was_left(client: &Client, old: &Content) {
    assert_eq!(s3::observe(client, &path("fresh")), Ok(Observation::Absent));
    let over = Observation::Present {
        bytes: old.bytes(),
        etag: old.etag(),
    };
    assert!(
        s3::observe(client, &path("over")) == Ok(over),
        "an incomplete upload has replaced an object"
    );
    let listed = s3::list_all(client, BUCKET, 10).expect("the listing is valid");
    let keys: Vec<&str> = listed.iter().map(|row| row.key.as_str()).collect();
    assert_eq!(keys, ["over"]);
}

/// One gateway completes an upload whose parts the other one has acknowledged.
fn multipart_upload(cluster: &mut Cluster) {
    let (dying, other) = (cluster.client(0), cluster.client(1));
    let created = dying.send(&Call::new("POST", &path("parts")).query("uploads", ""));
    let id = s3::upload_id(&created.expect("the server answers"))
        .expect("the response has an upload id");
    let pieces = [(1, 5 << 20), (2, 5 << 20), (3, 70_000)].map(|(number, length)| Piece {
        seed: 40 + number,
        length,
    });
    let part = |client: &Client, number: usize| {
        let piece = pieces.get(number - 1).expect("the piece exists");
        let body = piece.bytes();
        let call = s3::put(&path("parts"), body).query("uploadId", &id);
        let sent = s3::send_when_available(client, &call.query("partNumber", &number.to_string()));
        assert_eq!(sent.status, 200, "{}", sent.text());
        sent.header("etag")
            .expect("the response has an ETag")
            .to_owned()
    };
    let mut etags = vec![part(&dying, 1), part(&dying, 2)];

    let last = dying.encode(&upload_of_a_part(&id));
    let mut connection = dying.connect().expect("the server accepts a connection");
    connection
        .send(&last.head)
        .expect("the server reads the head");
    connection
        .send(last.body.get(..1 << 20).expect("the body is large enough"))
        .expect("the server reads a part of the body");
    cluster.gateway(0).process.kill_nine();

    etags.push(part(&other, 3));
    let call = Call::new("POST", &path("parts")).query("uploadId", &id);
    let completed = other.send(&call.body(s3::completion(&etags)));
    assert_eq!(
        s3::completion_answer(&completed),
        cairn_tests::oracle::Answer::Acknowledged,
        "{completed:?}"
    );
    cluster.restart_gateway(0);
    let content = Content::Parts(pieces.to_vec());
    let expected = Observation::Present {
        bytes: content.bytes(),
        etag: content.etag(),
    };
    for client in [&other, &dying] {
        let seen = eventually("read the completed object", HANG_LIMIT, || {
            s3::observe(client, &path("parts"))
        });
        assert!(
            seen == expected,
            "the completed object has the wrong content"
        );
    }
}

/// A request for part 3, which will not be sent completely.
fn upload_of_a_part(id: &str) -> Call {
    let body = Piece {
        seed: 99,
        length: 6 << 20,
    };
    s3::put(&path("parts"), body.bytes())
        .query("uploadId", id)
        .query("partNumber", "3")
}

fn whole(seed: u64, length: usize) -> Content {
    Content::Whole(Piece { seed, length })
}

fn path(key: &str) -> String {
    format!("{BUCKET}/{key}")
}
