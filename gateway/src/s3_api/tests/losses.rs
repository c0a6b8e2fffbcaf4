//! Tests that every entry point tells lost data from an outage, and that an upload of the original heals it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::Incarnation;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::{Value, json};

use crate::fakes::keyspace::chunk::ChunkKey;
use crate::fakes::keyspace::cluster::ClusterKey;
use crate::fakes::{DiskFault, FakeDisks, Got, Site, pattern};

const LENGTH: usize = 200_000;
const CHECK: (&str, &str) = ("prefer", "cairn-check-data");
const VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

/// How an object is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Plain,
    Encrypted,
    Multipart,
}

/// What happens to the three disks of a store with 2+1.
#[derive(Clone, Copy, Debug)]
enum Accident {
    TwoDamaged,
    TwoDamagedAndOneOffline,
    TwoDeclaredLost,
    OneDamagedAndOneDeclaredLost,
    OneDamaged,
    OneDamagedAndOneOffline,
    TwoMissingAfterRestore,
}

impl Accident {
    fn strike(self, site: &Site) {
        use DiskFault::{Away, Corrupt, Missing};
        let (faults, declared): (&[DiskFault], &[u8]) = match self {
            Self::TwoDamaged => (&[Corrupt, Missing], &[]),
            Self::TwoDamagedAndOneOffline => (&[Corrupt, Missing, Away], &[]),
            Self::TwoDeclaredLost => (&[Away, Away], &[0, 1]),
            Self::OneDamagedAndOneDeclaredLost => (&[Corrupt, Away], &[1]),
            Self::OneDamaged => (&[Corrupt], &[]),
            Self::OneDamagedAndOneOffline => (&[Corrupt, Away], &[]),
            Self::TwoMissingAfterRestore => (&[Missing, Missing], &[]),
        };
        for (disk, fault) in (0..).zip(faults) {
            site.disks.fault(disk, *fault);
        }
        for disk in declared {
            let disk = Bytes::copy_from_slice(&FakeDisks::id(*disk).0);
            site.metadata.run(Command::MarkDisk(wire::MarkDisk {
                disk: Some(wire::LeavingDisk { disk, lost: true }),
                stay: false,
            }));
        }
        if matches!(self, Self::TwoMissingAfterRestore) {
            site.metadata
                .change_row(&ClusterKey, |row| row.frozen_since = 1);
        }
    }
}

async fn must(site: &Site, method: Method, target: &str, body: impl Into<Bytes>) -> Got {
    let got = site.call(method, target, body).await;
    assert_eq!(got.status, 200, "{target}: {}", got.text());
    got
}

/// Uploads a single part, and returns the target of the upload and the document that completes it.
async fn begin_upload(site: &Site, path: &str, body: Vec<u8>) -> (String, String) {
    let begun = must(site, Method::POST, &format!("{path}?uploads"), "").await;
    let upload = format!("{path}?uploadId={}", begun.element("UploadId"));
    let part = must(site, Method::PUT, &format!("{upload}&partNumber=1"), body).await;
    let etag = part.header("etag");
    let part = format!("<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>");
    (
        upload,
        format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"),
    )
}

async fn write(site: &Site, kind: Kind, path: &str, body: Vec<u8>) {
    match kind {
        Kind::Plain => drop(must(site, Method::PUT, path, body).await),
        Kind::Encrypted => {
            let headers = [("x-amz-server-side-encryption", "AES256")];
            let got = site.call_with(Method::PUT, path, &headers, body).await;
            assert_eq!(got.status, 200);
        }
        Kind::Multipart => {
            let (upload, document) = begin_upload(site, path, body).await;
            must(site, Method::POST, &upload, document).await;
        }
    }
}

async fn verdict(site: &Site, method: Method, target: &str) -> String {
    let got = site.call_with(method, target, &[CHECK], "").await;
    assert_eq!(got.status, 200, "{target}");
    got.header("x-cairn-data").to_owned()
}

async fn lost_page(site: &Site, after: &str) -> Value {
    let target = format!("/v1/lost?after={after}");
    let got = site.call_as("root", Method::GET, &target, &[], "").await;
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_slice(&got.body).unwrap()
}

/// Returns the bucket, the key and the kind of all lost objects.
async fn lost(site: &Site) -> Vec<String> {
    let (mut all, mut after) = (Vec::new(), String::new());
    loop {
        let page = lost_page(site, &after).await;
        for one in page["objects"].as_array().unwrap() {
            let columns = ["bucket", "key", "kind"].map(|name| one[name].as_str().unwrap());
            all.push(columns.join(" "));
        }
        match page["next"].as_str() {
            Some(next) => after = next.to_owned(),
            None => return all,
        }
    }
}

fn incarnations(site: &Site) -> BTreeSet<Incarnation> {
    site.disks.sealed().keys().map(|place| place.1).collect()
}

/// Removes all shards that are stored now, and marks their chunks as a scrub does.
fn destroy_all(site: &Site) {
    site.disks.edit(BTreeMap::clear);
    suspect_all(site);
}

fn suspect_all(site: &Site) {
    for chunk in site.metadata.chunks() {
        site.metadata.run(Command::MarkSuspect(wire::MarkSuspect {
            domain: chunk.domain,
            sha256: chunk.sha256,
            incarnation: chunk.incarnation,
            reason: "a scrub".to_owned(),
        }));
    }
}

async fn check_entry_points(site: &Site, kind: Kind, expected: &str, case: &str) {
    let status = match expected {
        "lost" => 422,
        "unavailable" => 503,
        _ => 200,
    };
    let got = site.call(Method::GET, "/bucket/key", "").await;
    assert_eq!(got.status, status, "{case}");
    assert_eq!(
        verdict(site, Method::HEAD, "/bucket/key").await,
        expected,
        "{case}"
    );
    let head = must(site, Method::HEAD, "/bucket/key", "").await;
    assert_eq!(head.header("x-cairn-data"), "", "{case}");
    if kind != Kind::Encrypted {
        let hash = hex::encode(&site.metadata.chunks()[0].sha256);
        let target = format!("/cas/chunks/{hash}");
        assert_eq!(
            site.call(Method::GET, &target, "").await.status,
            status,
            "{case}"
        );
        let listed = must(site, Method::GET, "/cas/objects/bucket/key", "").await;
        assert_eq!(listed.text().contains(&hash), status == 200, "{case}");
    }
    let page = lost_page(site, "").await;
    let counts = json!([
        page["objects"].as_array().unwrap().len(),
        page["unavailable"]
    ]);
    assert_eq!(
        counts,
        json!([u8::from(status == 422), u8::from(status == 503)]),
        "{case}"
    );
    let source = [("x-amz-copy-source", "/bucket/key")];
    let copied = site
        .call_with(Method::PUT, "/bucket/copy", &source, "")
        .await;
    assert_eq!(copied.status == 422, status == 422, "{case}");
}

#[tokio::test]
async fn all_entry_points_agree_on_what_is_lost() {
    let accidents = [
        (Accident::TwoDamaged, "lost"),
        (Accident::TwoDamagedAndOneOffline, "lost"),
        (Accident::TwoDeclaredLost, "lost"),
        (Accident::OneDamagedAndOneDeclaredLost, "lost"),
        (Accident::OneDamaged, "readable"),
        (Accident::OneDamagedAndOneOffline, "unavailable"),
        (Accident::TwoMissingAfterRestore, "unavailable"),
    ];
    for (accident, expected) in accidents {
        for kind in [Kind::Plain, Kind::Encrypted, Kind::Multipart] {
            let site = Site::new(2, 1).with_bucket().await;
            write(&site, kind, "/bucket/key", pattern(LENGTH)).await;
            accident.strike(&site);
            if !matches!(accident, Accident::TwoDeclaredLost) {
                suspect_all(&site);
            }
            let case = format!("{accident:?}, {kind:?}");
            check_entry_points(&site.another_gateway(), kind, expected, &case).await;
        }
    }
}

#[tokio::test]
async fn offline_disks_are_an_outage_even_if_the_view_is_outdated() {
    let site = Site::new(2, 1).with_bucket().await;
    write(&site, Kind::Plain, "/bucket/key", pattern(LENGTH)).await;
    (0..3).for_each(|disk| site.disks.fault(disk, DiskFault::Away));
    assert_eq!(site.call(Method::GET, "/bucket/key", "").await.status, 503);
    assert_eq!(lost(&site).await, [""; 0]);
    // This gateway has not heard of the restore yet.
    site.disks.heal();
    Accident::TwoMissingAfterRestore.strike(&site);
    assert_eq!(site.call(Method::GET, "/bucket/key", "").await.status, 503);
}

#[tokio::test]
async fn copies_that_are_damaged_in_different_stripes_are_combined() {
    let site = Site::new(1, 1).with_bucket().await;
    write(&site, Kind::Plain, "/bucket/key", pattern(LENGTH)).await;
    site.disks.edit(|sealed| {
        for ((.., shard), record) in sealed {
            let cell = &mut record.cells[usize::from(*shard)];
            *cell = vec![0; cell.len()].into();
        }
    });
    assert!(must(&site, Method::GET, "/bucket/key", "").await.body == pattern(LENGTH));
}

#[tokio::test]
async fn all_versions_and_uploads_with_a_lost_chunk_are_listed_until_it_is_uploaded_again() {
    let site = Site::new(1, 0).with_bucket().await;
    must(&site, Method::PUT, "/bucket?versioning", VERSIONING).await;
    must(&site, Method::PUT, "/other", "").await;
    write(&site, Kind::Plain, "/bucket/a", pattern(LENGTH)).await;
    write(&site, Kind::Multipart, "/bucket/a", pattern(LENGTH)).await;
    write(&site, Kind::Plain, "/other/c", pattern(LENGTH)).await;
    begin_upload(&site, "/bucket/b", pattern(LENGTH)).await;
    assert_eq!(
        lost_page(&site, "").await["checked"],
        0,
        "nothing is searched"
    );
    assert_eq!(
        verdict(&site, Method::GET, "/bucket?list-type=2").await,
        "readable"
    );

    destroy_all(&site);
    write(&site, Kind::Plain, "/bucket/good", pattern(LENGTH + 1)).await;
    write(&site, Kind::Plain, "/bucket/inline", pattern(10)).await;
    let all = [
        "bucket a current",
        "bucket a noncurrent",
        "bucket b upload",
        "other c current",
    ];
    assert_eq!(lost(&site).await, all);
    assert_eq!(
        verdict(&site, Method::GET, "/bucket?list-type=2").await,
        "unknown"
    );
    assert_eq!(
        verdict(&site, Method::GET, "/bucket?versions").await,
        "unknown"
    );
    assert_eq!(site.call(Method::GET, "/v1/lost", "").await.status, 403);
    let invalid = site.call_as("root", Method::GET, "/v1/lost?after=x", &[], "");
    assert_eq!(invalid.await.status, 400);

    write(&site, Kind::Plain, "/other/original", pattern(LENGTH)).await;
    assert_eq!(lost(&site).await, [""; 0]);
    assert!(must(&site, Method::GET, "/bucket/a", "").await.body == pattern(LENGTH));
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn the_search_is_paged_and_needs_no_query_for_a_healthy_object() {
    let site = Site::new(1, 0).with_bucket().await;
    write(&site, Kind::Plain, "/bucket/lost", pattern(5_000)).await;
    let source = [("x-amz-copy-source", "/bucket/lost")];
    for number in 0..1_001 {
        let copy = format!("/bucket/copy-{number:04}");
        site.call_with(Method::PUT, &copy, &source, "").await;
    }
    destroy_all(&site);
    let all = lost(&site).await;
    assert_eq!(
        (all.len(), all.iter().collect::<BTreeSet<_>>().len()),
        (1_002, 1_002)
    );

    write(&site, Kind::Plain, "/bucket/other", pattern(6_000)).await;
    destroy_all(&site);
    write(&site, Kind::Plain, "/bucket/lost", pattern(5_000)).await;
    let before = site.metadata.answered();
    assert_eq!(lost(&site).await, ["bucket other current"]);
    assert!(site.metadata.answered() - before < 30);
}

#[tokio::test]
async fn after_an_aborted_response_the_next_request_is_told_the_cause() {
    // A reader has the rows of 64 chunks at a time.
    for count in [3, 70] {
        let site = Site::new(1, 0).with_bucket().await;
        let (mut chunks, mut intact) = (Vec::new(), BTreeSet::new());
        for length in 5_000..5_000 + count {
            intact = incarnations(&site);
            let hash = hex::encode(<sha2::Sha256 as sha2::Digest>::digest(pattern(length)));
            let target = format!("/cas/chunks/{hash}");
            site.call(Method::PUT, &target, pattern(length)).await;
            chunks.push(json!({ "sha256": hash, "length": length }));
        }
        let document = json!({ "chunks": chunks }).to_string();
        let made = site.call(Method::POST, "/cas/objects/bucket/key", document);
        assert!(made.await.status.is_success());
        site.disks
            .edit(|sealed| sealed.retain(|place, _| intact.contains(&place.1)));
        let got = site.call(Method::GET, "/bucket/key", "").await;
        assert_eq!((got.status.as_u16(), got.whole), (200, false));
        let got = site.call(Method::GET, "/bucket/key", "").await;
        assert_eq!(got.refusal(), (422, "DataLost".to_owned()), "{count}");
        let range = [("range", "bytes=0-9999")];
        let start = site.call_with(Method::GET, "/bucket/key", &range, "").await;
        assert_eq!((start.status.as_u16(), start.whole), (206, true));
        let suspect = site.metadata.rows::<ChunkKey>().into_iter();
        assert_eq!(suspect.filter(|(_, row)| row.suspect).count(), 1);
    }
}

#[tokio::test]
async fn a_lost_annotation_is_listed_with_its_name() {
    let site = Site::new(1, 0).with_bucket().await;
    let annotation = |name| format!("/bucket/empty?annotation=&annotationName={name}");
    must(&site, Method::PUT, "/bucket/empty", "").await;
    must(&site, Method::PUT, &annotation("long"), "x".repeat(9_000)).await;
    must(&site, Method::PUT, &annotation("short"), "x").await;
    destroy_all(&site);
    assert_eq!(lost(&site).await, ["bucket empty annotation"]);
    assert_eq!(
        lost_page(&site, "").await["objects"][0]["annotation"],
        "long"
    );
    must(&site, Method::PUT, &annotation("long"), "x".repeat(9_000)).await;
    assert_eq!(lost(&site).await, [""; 0]);
}
