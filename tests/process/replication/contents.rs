//! What arrives in a second Cairn and in MinIO, and what is never sent.

use cairn_compat_suite::checksums::Algorithm;
use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::s3::upload_id;
use cairn_tests::tools::must_run;

use super::bucket::{
    BUCKET, assert_equal, current, delete, delete_version, must, object, put, rule, versions,
    with_body, write,
};
use super::pair::{Pair, add_target, caught_up, site};
use crate::minio::Minio;

/// The shortest length of a part that is not the last one.
pub(super) const PART_LEN: usize = 5 << 20;
const DESCRIBED: &str = "a b+c%é";
/// The headers that a replica shares with its source.
const KEPT: [&str; 12] = [
    "cache-control",
    "content-length",
    "content-type",
    "etag",
    "x-amz-checksum-crc32",
    "x-amz-checksum-sha256",
    "x-amz-meta-team",
    "x-amz-meta-word",
    "x-amz-object-lock-legal-hold",
    "x-amz-object-lock-mode",
    "x-amz-object-lock-retain-until-date",
    "x-amz-tagging-count",
];

#[test]
fn cairn_gets_versions_with_all_details_and_loses_nothing_of_its_own() {
    let sites = [site(), site()];
    let pair = Pair::start(&sites);
    check_target(pair.here(), pair.there());
}

#[test]
fn minio_gets_versions_with_all_details_and_loses_nothing_of_its_own() {
    let site = site();
    let Some(minio) = Minio::start(site.home()) else {
        return;
    };
    let source = site.start();
    must_run(&mut add_target(&source, &minio.endpoint, &minio.client));
    check_target(&source.client, &minio.client);
}

fn check_target(here: &Client, there: &Client) {
    for client in [here, there] {
        let create = Call::new("PUT", BUCKET).header("x-amz-bucket-object-lock-enabled", "true");
        must(client, &create);
    }
    must(here, &rule(""));
    details_arrive(here, there);
    later_changes_reach_their_version(here, there);
    deletions_by_version_id_are_not_sent(here, there);
    no_marker_hides_a_foreign_object(here, there);
    assert_eq!(caught_up(here).failures, 0);
}

/// Writes an object with a long part and a short one, which have checksums.
pub(super) fn put_parts(client: &Client, key: &str) {
    let begin = object("POST", key).query("uploads", "");
    let begun = must(client, &begin.header("x-amz-checksum-algorithm", "CRC32"));
    let id = upload_id(&begun).expect("an upload");
    let mut parts = String::new();
    for (number, bytes) in [("1", vec![1; PART_LEN + 1]), ("2", vec![2; 7])] {
        let checksum = Algorithm::Crc32.of(&bytes);
        let call = object("PUT", key).query("partNumber", number);
        let call = call.header(Algorithm::Crc32.header(), &checksum);
        let stored = must(client, &call.query("uploadId", &id).body(bytes));
        let etag = stored.header("etag").expect("an ETag");
        parts += &format!(
            "<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag><ChecksumCRC32>{checksum}</ChecksumCRC32></Part>"
        );
    }
    let parts = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
    write(
        client,
        &object("POST", key).query("uploadId", &id).body(parts),
    );
}

/// Checks that both stores answer with the same headers and bytes for a key.
fn assert_same_object(here: &Client, there: &Client, key: &str) {
    let call = object("GET", key).header("x-amz-checksum-mode", "ENABLED");
    let (source, replica) = (must(here, &call), must(there, &call));
    for name in KEPT {
        // Stores write times with and without milliseconds, and not all of them name a hold that is off.
        let [source, replica] = [&source, &replica].map(|one| {
            let text = one.header(name).filter(|text| *text != "OFF");
            text.map(|text| text.replace(".000Z", "Z"))
        });
        assert_eq!(source, replica, "{name} of {key}");
    }
    assert!(source.body == replica.body, "the bytes of {key}");
}

fn details_arrive(here: &Client, there: &Client) {
    // clyso/chorus#245: the ETags of replicas with parts differ.
    put_parts(here, "parts");
    let described = object("PUT", DESCRIBED)
        .header("cache-control", "no-cache")
        .header("content-type", "text/x-test")
        .header("x-amz-checksum-sha256", &Algorithm::Sha256.of(b"described"))
        .header("x-amz-meta-team", "blue")
        // The text of this value is itself an encoded-word.
        .header("x-amz-meta-word", "=?UTF-8?B?PT9VVEYtOD9CP1lRPT0/PQ==?=")
        .header("x-amz-tagging", "year=2030&x=a%20b");
    write(here, &described.body("described"));
    // rustfs#5105: the other site refuses locked objects.
    let locked = object("PUT", "locked")
        .header("content-type", "text/plain")
        .header("x-amz-object-lock-legal-hold", "ON")
        .header("x-amz-object-lock-mode", "COMPLIANCE")
        .header(
            "x-amz-object-lock-retain-until-date",
            "2098-01-01T00:00:00Z",
        );
    write(here, &with_body(locked, "signed"));
    put(here, "deleted", "");
    delete(here, "deleted");
    assert_eq!(caught_up(here).failures, 0);
    assert_eq!(assert_equal(here, there), 5);
    for key in ["parts", DESCRIBED, "locked"] {
        assert_same_object(here, there, key);
    }
}

/// Returns the values of the tags of each version of a key, the newest version first.
fn tags(client: &Client, key: &str) -> Vec<String> {
    let read = |call: Call| xml::parse(&must(client, &call).text()).expect("a document");
    let listing = Call::new("GET", BUCKET).query("versions", "");
    let listing = read(listing.query("prefix", key));
    let ids = listing
        .all("Version")
        .filter_map(|one| one.child("VersionId"));
    let values = |id| {
        let tagging = read(
            object("GET", key)
                .query("tagging", "")
                .query("versionId", id),
        );
        let tags = tagging.all("TagSet").flat_map(|set| set.all("Tag"));
        tags.filter_map(|tag| tag.child("Value")).collect()
    };
    ids.map(values).collect()
}

fn later_changes_reach_their_version(here: &Client, there: &Client) {
    let older = put(here, "tagged", "older");
    put(here, "tagged", "newer");
    caught_up(here);
    let change = |key, name, document| with_body(object("PUT", key).query(name, ""), document);
    let tagging =
        "<Tagging><TagSet><Tag><Key>stage</Key><Value>late</Value></Tag></TagSet></Tagging>";
    let retention = "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate></Retention>";
    for call in [
        change("tagged", "tagging", tagging).query("versionId", &older),
        object("DELETE", DESCRIBED).query("tagging", ""),
        change("locked", "retention", retention),
        change(
            "locked",
            "legal-hold",
            "<LegalHold><Status>OFF</Status></LegalHold>",
        ),
    ] {
        must(here, &call);
    }
    caught_up(here);
    assert_eq!(assert_equal(here, there), 7);
    assert_eq!(tags(there, "tagged"), ["", "late"]);
    for key in [DESCRIBED, "locked"] {
        assert_same_object(here, there, key);
    }
}

/// rustfs#6822: purging an old version hides the current object in the target.
fn deletions_by_version_id_are_not_sent(here: &Client, there: &Client) {
    let ids = ["oldest", "middle", "newest"].map(|text| put(here, "purged", text));
    caught_up(here);
    let before = versions(there);
    let [oldest, _, newest] = &ids;
    delete_version(here, "purged", oldest);
    delete_version(here, "purged", newest);
    // The deletions never count as pending. The reader has passed them when this has arrived.
    put(here, "witness", "later");
    caught_up(here);
    let mut after = versions(there);
    after.retain(|version| !version.starts_with("witness "));
    assert_eq!(after, before);
    assert_eq!(current(there, "purged").as_deref(), Some("newest"));
}

fn no_marker_hides_a_foreign_object(here: &Client, there: &Client) {
    put(here, "overwritten", "a replica");
    caught_up(here);
    for key in ["overwritten", "only-there"] {
        put(there, key, "foreign");
        delete(here, key);
        caught_up(here);
        assert_eq!(current(there, key).as_deref(), Some("foreign"));
    }
}
