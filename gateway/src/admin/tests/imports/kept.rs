//! What an object and its bucket keep: encryption, part numbers and settings.

use cairn_world::Clock as _;

use super::*;

const ENCRYPTED_BY: &str = "x-amz-server-side-encryption";
const KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";

/// Returns the setting of a bucket that encrypts.
fn setting(default: &str) -> String {
    format!(
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>{default}\
         </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
    )
}

fn with_key(key: &str) -> String {
    setting(&format!(
        "<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>{key}</KMSMasterKeyID>"
    ))
}

#[tokio::test]
async fn encrypted_objects_stay_encrypted() {
    let (site, old) = (site(), OldBucket::start(&["a", "b", "c"], false).await);
    old.put("d", &["one", "two"], 1_000);
    old.describe("b", ENCRYPTED_BY, "AES256");
    for key in ["c", "d"] {
        old.describe(key, ENCRYPTED_BY, "aws:kms");
        old.describe(key, KEY, "arn:aws:kms:key1");
    }
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [4, 0, 0, 9]);
    for (key, encryption) in [
        ("a", ""),
        ("b", "AES256"),
        ("c", "aws:kms"),
        ("d", "aws:kms"),
    ] {
        let got = ask(&site, Method::GET, &format!("/photos/{key}"), "").await;
        let found = got.headers.get(ENCRYPTED_BY);
        let found = found.map_or("", |value| value.to_str().unwrap());
        assert_eq!(found, encryption, "{key}");
    }
    working.abort();
}

#[tokio::test]
async fn the_encryption_of_the_bucket_applies_to_its_objects() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    old.set(
        "encryption",
        &setting("<SSEAlgorithm>AES256</SSEAlgorithm>"),
    );
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [1, 0, 0, 1]);
    let got = ask(&site, Method::GET, "/photos/a", "").await;
    assert_eq!(got.header(ENCRYPTED_BY), "AES256");
    working.abort();
}

#[tokio::test]
async fn a_missing_kms_key_is_named_before_the_import_begins() {
    for name in [
        "key1",
        "alias/key1",
        "arn:aws:kms:key1",
        "arn:aws:kms:eu:1:key/key1",
    ] {
        let (site, old) = (site(), OldBucket::start(&["a"], false).await);
        old.set("encryption", &with_key(name));
        let refused = document(&old, "one", false, "refuse");
        let refused = ask(&site, Method::POST, "/v1/jobs", &refused).await;
        assert_eq!(refused.status, 400);
        let text = refused.text();
        assert!(
            text.contains("KMS.NotFoundException") && text.contains("key1"),
            "{text}"
        );
        let working = work(&site);
        assert_eq!(import(&site, &old, "two").await, [1, 0, 0, 1]);
        call(&site, Method::PUT, "/photos/b", "new").await;
        working.abort();
    }
}

#[tokio::test]
async fn a_bucket_without_its_kms_key_takes_uploads_and_lists_the_setting() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    old.set("encryption", &with_key("key1"));
    submit(&site, &old, false).await;
    let working = work(&site);
    assert_eq!(counts(&site).await, [1, 0, 1, 1]);
    let failures = call(&site, Method::GET, "/v1/jobs/job/failures", "").await;
    assert!(
        failures.contains("encryption") && failures.contains("key1"),
        "{failures}"
    );
    call(&site, Method::PUT, "/photos/b", "new").await;
    working.abort();
}

#[tokio::test]
async fn an_object_that_needs_a_missing_key_keeps_its_place_for_a_later_import() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    old.add("a", &[("a", 1_000)]);
    old.describe("a", ENCRYPTED_BY, "aws:kms");
    old.describe("a", KEY, "key1");
    old.add("a", &[("bb", 2_000)]);
    submit(&site, &old, false).await;
    let working = work(&site);
    // The second version waits for the first one.
    assert_eq!(counts(&site).await, [0, 0, 2, 0]);
    assert_eq!(ask(&site, Method::GET, "/photos/a", "").await.status, 404);
    assert_eq!(import(&site, &old, "two").await, [2, 0, 0, 3]);
    assert_eq!(ask(&site, Method::GET, "/photos/a", "").await.text(), "bb");
    let listed = call(&site, Method::GET, "/photos?versions", "").await;
    assert!(!listed.contains("<DeleteMarker>"), "{listed}");
    working.abort();
}

#[tokio::test]
async fn an_object_arrives_in_its_parts_although_their_numbers_have_gaps() {
    let first = "a".repeat(5 << 20);
    let digests = [first.as_bytes(), b"end"].map(cairn_digest::Md5::of);
    let etag = format!("\"{}\"", cairn_s3::digest::multipart_etag(&digests));
    for numbers in [[1, 3], [10, 30]] {
        let (site, old) = (site(), OldBucket::start(&[], false).await);
        old.put("a", &[&first, "end"], 1_000);
        old.renumber("a", &numbers);
        let working = work(&site);
        let copied = import(&site, &old, "one").await;
        assert_eq!(copied, [1, 0, 0, (5 << 20) + 3], "{numbers:?}");
        let got = ask(&site, Method::GET, "/photos/a", "").await;
        assert_eq!(got.header("etag"), etag);
        // Cairn numbers the parts of a complete object from 1 on.
        let last = ask(&site, Method::GET, "/photos/a?partNumber=2", "").await;
        assert_eq!(last.text(), "end");
        working.abort();
    }
}

#[tokio::test]
async fn a_checksum_of_unknown_type_stops_an_object_only_if_no_type_fits() {
    use cairn_s3::digest::{Algorithm, Checksum};

    let crc = |bytes: &[u8]| {
        let sum = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, bytes);
        u32::try_from(sum).unwrap().to_be_bytes()
    };
    let digest = cairn_digest::Md5::of("part");
    let composite = crc(&crc(b"part"));
    for (sum, named_type, failures) in [
        (composite, None, 0),
        (crc(b"part"), None, 0),
        (crc(b"other"), None, 1),
        (composite, Some("FULL_OBJECT"), 1),
    ] {
        let (site, old) = (site(), OldBucket::start(&[], false).await);
        old.put("a", &["part"], 1_000);
        old.set_etag("a", &cairn_s3::digest::multipart_etag(&[digest]));
        let text = Checksum::new(Algorithm::Crc32, &sum).unwrap().to_base64();
        old.describe("a", "x-amz-checksum-crc32", &text);
        if let Some(name) = named_type {
            old.describe("a", "x-amz-checksum-type", name);
        }
        let working = work(&site);
        let [objects, _, failed, _] = import(&site, &old, "one").await;
        assert_eq!(
            [objects, failed],
            [1 - failures, failures],
            "{text} {named_type:?}"
        );
        working.abort();
    }
}

#[tokio::test]
async fn the_checksum_vouches_for_parts_that_another_cairn_has_copied() {
    use cairn_s3::digest::{Algorithm, Checksum};

    let first = "a".repeat(5 << 20);
    let mut sum = cairn_digest::Crc64::new();
    sum.update(format!("{first}end").as_bytes());
    let sum = Checksum::new(Algorithm::Crc64Nvme, &sum.finish().to_be_bytes()).unwrap();
    let (site, old) = (site(), OldBucket::start(&[], false).await);
    old.put("a", &[&first, "end"], 1_000);
    old.set_etag("a", &format!("{:032}-2", 0));
    old.describe("a", "Server", "Cairn");
    old.describe("a", "x-amz-checksum-crc64nvme", &sum.to_base64());
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [1, 0, 0, (5 << 20) + 3]);
    working.abort();
}

#[tokio::test]
async fn a_quota_of_minio_is_taken_over() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    old.set("quota", r#"{"quota":4096,"size":0,"quotatype":"hard"}"#);
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [1, 0, 0, 1]);
    let refused = ask(&site, Method::PUT, "/photos/b", &"b".repeat(5_000)).await;
    assert!(
        refused.text().contains("QuotaExceeded"),
        "{}",
        refused.text()
    );
    working.abort();
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn an_import_waits_as_long_as_a_busy_store_asks_for() {
    const WAIT: Duration = Duration::from_secs(60);
    const TIMES: u32 = 2;
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    old.be_busy(
        "GET /photos/a",
        WAIT.as_secs(),
        usize::try_from(TIMES).unwrap(),
    );
    let begun = site.clock.monotonic();
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [1, 0, 0, 1]);
    let took = site.clock.monotonic() - begun;
    assert!(took >= WAIT * TIMES, "{took:?}");
    working.abort();
}

#[tokio::test]
async fn the_short_waits_of_a_busy_cairn_cost_an_import_no_tries() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    old.be_busy("GET /photos/a", 3, 5);
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [1, 0, 0, 1]);
    working.abort();
}

/// Returns the tags of `a`.
async fn tags(site: &Site) -> String {
    let tags = ask(site, Method::GET, "/photos/a?tagging", "").await;
    tags.element("Value")
}

#[tokio::test]
async fn later_changes_of_tags_arrive_unless_they_were_changed_here() {
    for has_versions in [false, true] {
        let (site, old) = (site(), OldBucket::start(&["a"], has_versions).await);
        old.tag("a", "red");
        let working = work(&site);
        for (name, tag) in [("one", "red"), ("two", "blue"), ("three", "green")] {
            old.tag("a", tag);
            import(&site, &old, name).await;
            assert_eq!(tags(&site).await, tag);
        }
        let own =
            "<Tagging><TagSet><Tag><Key>team</Key><Value>mine</Value></Tag></TagSet></Tagging>";
        call(&site, Method::PUT, "/photos/a?tagging", own).await;
        old.tag("a", "yellow");
        assert_eq!(import(&site, &old, "four").await, [0, 1, 0, 0]);
        assert_eq!(tags(&site).await, "mine");
        working.abort();
    }
}
