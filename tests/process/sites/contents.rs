use cairn_compat_suite::checksums::{base64, content_md5, sha256_hex};
use cairn_compat_suite::{Call, Client};
use cairn_tests::s3::{completion, upload_id};
use serde_json::json;

use super::pair::{Pair, Place, noise, wait_until};
use crate::replication::bucket::{self, BUCKET, current, must, object, put, send, with_body};

const PART: usize = 5 << 20;

/// Checks that both sites answer a request alike.
#[track_caller]
fn assert_same(pair: &Pair<'_>, call: &Call) {
    let [here, there] = [pair.here(), pair.there()].map(|client| {
        let mut response = must(client, call);
        response.headers.retain(|(name, _)| {
            !["date", "x-amz-request-id", "x-amz-id-2"]
                .contains(&name.to_ascii_lowercase().as_str())
        });
        response
    });
    assert_eq!(here.headers, there.headers, "{}", call.path);
    assert!(here.body == there.body, "{}", call.path);
}

pub(super) fn with_key(call: Call) -> Call {
    call.header("x-amz-server-side-encryption-customer-algorithm", "AES256")
        .header(
            "x-amz-server-side-encryption-customer-key",
            &base64(&[7; 32]),
        )
        .header(
            "x-amz-server-side-encryption-customer-key-md5",
            &content_md5(&[7; 32]),
        )
}

/// Uploads an object in parts. `part` completes the request for each.
pub(super) fn upload(client: &Client, begin: Call, parts: &[&dyn Fn(Call) -> Call]) {
    let path = begin.path.trim_start_matches('/').to_owned();
    let id = upload_id(&must(client, &begin.query("uploads", ""))).expect("an upload has begun");
    let etags = (1..).zip(parts).map(|(number, part): (u32, _)| {
        let response = must(
            client,
            &part(
                Call::new("PUT", &path)
                    .query("uploadId", &id)
                    .query("partNumber", &number.to_string()),
            ),
        );
        let copied = || {
            cairn_compat_suite::xml::parse(&response.text())
                .ok()?
                .child("ETag")
                .map(str::to_owned)
        };
        response
            .header("etag")
            .map(str::to_owned)
            .or_else(copied)
            .expect("the part has an ETag")
    });
    must(
        client,
        &Call::new("POST", &path)
            .query("uploadId", &id)
            .body(completion(&etags.collect::<Vec<_>>())),
    );
}

/// Creates an object of so many chunks that its manifest has pages.
pub(super) fn put_of_chunks(client: &Client, key: &str) {
    let chunks = (0..20).map(|seed| {
        let bytes = noise(100 + seed, 300_000);
        let sha256 = sha256_hex(&bytes);
        must(
            client,
            &Call::new("PUT", &format!("cas/chunks/{sha256}")).body(bytes),
        );
        json!({"sha256": sha256, "length": 300_000})
    });
    let list = json!({ "chunks": chunks.collect::<Vec<_>>() });
    must(
        client,
        &Call::new("POST", &format!("cas/objects/{BUCKET}/{key}")).body(list.to_string()),
    );
}

#[test]
fn every_kind_of_content_arrives_as_it_was_written() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let here = pair.here();
    put(here, "empty", "");
    must(
        here,
        &object("PUT", "described")
            .header("x-amz-meta-colour", "blue")
            .header("x-amz-tagging", "a=b")
            .body(noise(1, 9_000)),
    );
    // minio#16463: objects with SSE-C are skipped in silence.
    must(
        here,
        &with_key(object("PUT", "customer")).body(noise(2, 70_000)),
    );
    // clyso/chorus#245: the ETags of objects with parts differ.
    let encrypted = object("POST", "parts").header("x-amz-server-side-encryption", "AES256");
    upload(
        here,
        encrypted,
        &[&|part| part.body(noise(3, PART)), &|part| part.body("end")],
    );
    put_of_chunks(here, "chunks");
    pair.settle();

    // A copy by reference sends no data.
    let before = pair.sent();
    let copied = |part: Call| {
        part.header("x-amz-copy-source", "photos/chunks")
            .header("x-amz-copy-source-range", "bytes=7-5900000")
    };
    upload(here, object("POST", "copied"), &[&copied, &copied]);
    must(
        here,
        &object("PUT", "copy")
            .header("x-amz-copy-source", "photos/parts")
            .header("x-amz-server-side-encryption", "AES256"),
    );
    pair.assert_equal();
    assert!(
        pair.sent() - before < 200_000,
        "{} bytes",
        pair.sent() - before
    );

    for key in ["empty", "described", "parts", "chunks", "copied", "copy"] {
        assert_same(
            &pair,
            &object("GET", key).header("x-amz-checksum-mode", "ENABLED"),
        );
    }
    assert_same(&pair, &with_key(object("GET", "customer")));
    assert_same(&pair, &object("GET", "parts").query("partNumber", "2"));
    assert_same(
        &pair,
        &object("GET", "parts")
            .query("attributes", "")
            .header("x-amz-object-attributes", "ETag,ObjectParts"),
    );
}

#[test]
fn annotations_and_locks_arrive_with_their_versions_and_their_copies() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let (here, there) = (pair.here(), pair.there());
    let note = |method, key, number: usize| {
        object(method, key)
            .query("annotation", "")
            .query("annotationName", &format!("note-{number}"))
    };
    put(here, "noted", "text");
    // More than one entry copies, and more than one page sends.
    for number in 0..70 {
        must(
            here,
            &note("PUT", "noted", number).body("n".repeat(if number == 1 { 9_000 } else { 9 })),
        );
    }
    pair.settle();
    must(
        here,
        &object("PUT", "copy").header("x-amz-copy-source", "photos/noted"),
    );
    pair.settle();
    must(there, &note("DELETE", "copy", 0));
    must(there, &note("PUT", "copy", 2).body("from the west"));
    // rustfs#5105: locked objects are refused by the other site.
    let locked = object("PUT", "locked")
        .header("x-amz-object-lock-mode", "COMPLIANCE")
        .header(
            "x-amz-object-lock-retain-until-date",
            "2099-01-01T00:00:00Z",
        );
    let version = bucket::write(here, &with_body(locked, "for long"));
    pair.assert_equal();
    for key in ["noted", "copy"] {
        assert_same(&pair, &object("GET", key).query("annotation", ""));
        assert_same(&pair, &note("GET", key, 1));
    }
    assert_eq!(
        [0, 2].map(|number| send(here, &note("GET", "copy", number)).status),
        [404, 200]
    );
    assert_eq!(must(here, &note("GET", "noted", 2)).text(), "n".repeat(9));
    assert_eq!(
        send(
            there,
            &object("DELETE", "locked").query("versionId", &version)
        )
        .status,
        403
    );
}

#[test]
fn a_replication_rule_also_copies_the_versions_of_other_sites_in_their_order() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let (here, there) = (pair.here(), pair.there());
    must(
        here,
        &Call::new("PUT", "copies").header("x-amz-bucket-object-lock-enabled", "true"),
    );
    let rule = "<Rule><Status>Enabled</Status><Prefix></Prefix><Destination><Bucket>arn:aws:s3:::copies</Bucket></Destination></Rule>";
    must(
        here,
        &bucket::setting(
            "replication",
            &format!("<ReplicationConfiguration><Role></Role>{rule}</ReplicationConfiguration>"),
        ),
    );
    let copy_of = |key: &str| send(there, &Call::new("GET", &format!("copies/{key}"))).text();
    pair.set_cut(true);
    put(there, "both", "older");
    put(there, "west", "only there");
    put(here, "both", "newer");
    wait_until("the own version is copied", || {
        bucket::status(here, "both") == "COMPLETED"
    });
    pair.set_cut(false);
    wait_until("the version of the other site is copied", || {
        copy_of("west") == "only there"
    });
    wait_until("the rule has nothing left", || {
        must(here, &Call::new("GET", "v1/buckets/photos/replication"))
            .text()
            .contains("\"pending_changes\":0")
    });
    pair.assert_equal();
    assert_eq!(
        (
            current(here, "both").unwrap().as_str(),
            copy_of("both").as_str()
        ),
        ("newer", "newer")
    );
}
