use bytes::Bytes;
use cairn_s3::digest::{Algorithm, Checksum, Digests, Expect};
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use http::Method;

use crate::fakes::{Fault, Got, Site, pattern};

const PART: usize = 5 << 20;

pub(super) async fn create(site: &Site, headers: &[(&str, &str)]) -> String {
    let made = site
        .call_with(Method::POST, "/bucket/key?uploads", headers, "")
        .await;
    assert_eq!(made.status, 200, "{}", made.text());
    made.element("UploadId")
}

pub(super) async fn upload(site: &Site, id: &str, number: u32, body: impl Into<Bytes>) -> String {
    let target = format!("/bucket/key?partNumber={number}&uploadId={id}");
    let put = site.call(Method::PUT, &target, body).await;
    assert_eq!(put.status, 200, "{}", put.text());
    put.header("etag").to_owned()
}

pub(super) async fn complete(site: &Site, id: &str, parts: &[(u32, &str)]) -> Got {
    complete_with(site, id, parts, &[]).await
}

async fn complete_with(
    site: &Site,
    id: &str,
    parts: &[(u32, &str)],
    headers: &[(&str, &str)],
) -> Got {
    let part = |(number, etag): &(u32, &str)| {
        format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
    };
    let parts: String = parts.iter().map(part).collect();
    let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
    site.call_with(
        Method::POST,
        &format!("/bucket/key?uploadId={id}"),
        headers,
        body,
    )
    .await
}

#[tokio::test]
async fn parts_become_one_object() {
    let site = Site::new(2, 1).with_bucket().await;
    let id = create(
        &site,
        &[("content-type", "text/plain"), ("x-amz-meta-a", "b")],
    )
    .await;
    let bodies = [pattern(PART), pattern(PART + 100), b"tail".to_vec()];
    // The parts are uploaded out of order, with gaps between the numbers, and one is replaced.
    let three = upload(&site, &id, 9, bodies[2].clone()).await;
    upload(&site, &id, 1, "replaced").await;
    let one = upload(&site, &id, 1, bodies[0].clone()).await;
    let two = upload(&site, &id, 4, bodies[1].clone()).await;
    let listed = site
        .call(
            Method::GET,
            &format!("/bucket/key?max-parts=2&uploadId={id}"),
            "",
        )
        .await;
    assert_eq!(listed.element("NextPartNumberMarker"), "4");
    assert_eq!(listed.element("IsTruncated"), "true");
    let parts = [(1, one.as_str()), (4, &two), (9, &three)];
    let done = complete(&site, &id, &parts).await;
    assert_eq!(done.status, 200, "{}", done.text());
    assert!(
        done.element("ETag").ends_with("-3&quot;"),
        "{}",
        done.text()
    );
    assert!(!done.element("ChecksumCRC64NVME").is_empty());
    let whole = bodies.concat();
    let got = site
        .call_with(
            Method::GET,
            "/bucket/key",
            &[("x-amz-checksum-mode", "ENABLED")],
            "",
        )
        .await;
    assert!(got.body == whole);
    assert_eq!(got.header("content-type"), "text/plain");
    assert_eq!(got.header("x-amz-meta-a"), "b");
    let crc = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc64Nvme, &whole);
    let crc = Checksum::new(Algorithm::Crc64Nvme, &crc.to_be_bytes());
    assert_eq!(
        got.header("x-amz-checksum-crc64nvme"),
        crc.unwrap().to_base64()
    );
    let range = format!("bytes={}-{}", PART - 2, PART + 1);
    let got = site
        .call_with(Method::GET, "/bucket/key", &[("range", &range)], "")
        .await;
    assert!(got.body == whole[PART - 2..PART + 2]);
    for (number, body) in (1..).zip(&bodies) {
        let target = format!("/bucket/key?partNumber={number}");
        let part = site.call(Method::GET, &target, "").await;
        assert_eq!(
            (part.status.as_u16(), part.header("x-amz-mp-parts-count")),
            (206, "3")
        );
        assert!(part.body == body, "{number}");
    }
    let none = site.call(Method::GET, "/bucket/key?partNumber=4", "").await;
    assert_eq!(none.refusal(), (416, "InvalidPartNumber".to_owned()));
    assert_eq!(none.element("ActualPartCount"), "3");
    // A client that did not receive the response completes the upload again.
    assert_eq!(complete(&site, &id, &parts).await.status, 200);
    let other = complete(&site, &id, &parts[..2]).await;
    assert_eq!(other.refusal(), (404, "NoSuchUpload".to_owned()));
}

#[tokio::test]
async fn an_aborted_upload_is_not_completed_by_another_of_the_same_parts() {
    let site = Site::new(1, 0).with_bucket().await;
    let (aborted, completed) = (create(&site, &[]).await, create(&site, &[]).await);
    let part = upload(&site, &aborted, 1, "part").await;
    assert_eq!(upload(&site, &completed, 1, "part").await, part);
    let target = format!("/bucket/key?uploadId={aborted}");
    let abort = site.call(Method::DELETE, &target, "").await;
    assert_eq!(abort.status, 204);
    let parts = [(1, part.as_str())];
    assert_eq!(complete(&site, &completed, &parts).await.status, 200);
    assert_eq!(complete(&site, &completed, &parts).await.status, 200);
    let other = complete(&site, &aborted, &parts).await;
    assert_eq!(other.refusal(), (404, "NoSuchUpload".to_owned()));
}

#[tokio::test]
async fn a_list_that_is_not_the_parts_is_refused() {
    let site = Site::new(1, 0).with_bucket().await;
    let id = create(&site, &[]).await;
    let one = upload(&site, &id, 1, "small").await;
    let two = upload(&site, &id, 2, "also small").await;
    let refusal = async |parts: &[(u32, &str)]| complete(&site, &id, parts).await.refusal();
    assert_eq!(
        refusal(&[(1, &one), (2, &two)]).await,
        (400, "EntityTooSmall".to_owned())
    );
    assert_eq!(
        refusal(&[(2, &two), (1, &one)]).await,
        (400, "InvalidPartOrder".to_owned())
    );
    assert_eq!(refusal(&[(1, &two)]).await, (400, "InvalidPart".to_owned()));
    assert_eq!(refusal(&[(3, &one)]).await, (400, "InvalidPart".to_owned()));
    assert_eq!(
        refusal(&[(1, &one), (1, &two)]).await,
        (400, "InvalidPart".to_owned()),
        "the last mention counts"
    );
    assert_eq!(refusal(&[]).await, (400, "MalformedXML".to_owned()));
    let size = [("x-amz-mp-object-size", "6")];
    let wrong = complete_with(&site, &id, &[(1, &one)], &size).await;
    assert_eq!(wrong.refusal(), (400, "InvalidRequest".to_owned()));
    let crc = [("x-amz-checksum-crc64nvme", "AAAAAAAAAAA=")];
    let wrong = complete_with(&site, &id, &[(1, &one)], &crc).await;
    assert_eq!(wrong.refusal(), (400, "BadDigest".to_owned()));
    assert_eq!(
        complete(&site, &id, &[(1, &one)]).await.status,
        200,
        "the last may be small"
    );
}

#[tokio::test]
async fn an_upload_without_an_algorithm_tells_the_checksums_that_were_sent() {
    let site = Site::new(1, 0).with_bucket().await;
    let id = create(&site, &[]).await;
    let target = format!("/bucket/key?partNumber=1&uploadId={id}");
    let given = [("x-amz-checksum-sha1", "qvTGHdzF6KLavt4PO0gs2a6pQ00=")];
    let put = site.call_with(Method::PUT, &target, &given, "hello").await;
    assert_eq!(put.header("x-amz-checksum-sha1"), given[0].1);
    let part = |sum: &str| {
        format!(
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{}</ETag>\
             <ChecksumSHA1>{sum}</ChecksumSHA1></Part></CompleteMultipartUpload>",
            put.header("etag")
        )
    };
    let target = format!("/bucket/key?uploadId={id}");
    let wrong = part("AAAAAAAAAAAAAAAAAAAAAAAAAAA=");
    let wrong = site.call(Method::POST, &target, wrong).await;
    assert_eq!(wrong.refusal(), (400, "InvalidPart".to_owned()));
    let right = part(given[0].1);
    let done = site.call(Method::POST, &target, right).await;
    assert_eq!(done.status, 200, "{}", done.text());
    assert_eq!(done.element("ChecksumCRC64NVME"), "M3eFcAZSQlc=");
}

/// The upload stores the CRC-64/NVME only. The others are known from the parts, or have to be computed.
#[tokio::test]
async fn an_upload_without_an_algorithm_refuses_a_wrong_checksum_of_the_object() {
    const CRC32: &str = "x-amz-checksum-crc32";
    const SHA256: &str = "x-amz-checksum-sha256";
    let site = Site::new(2, 1).with_bucket().await;
    let bodies = [pattern(PART), b"hello".to_vec()];
    let sum = |algorithm, bytes: &[u8]| {
        let mut digests = Digests::new(Expect::nothing(algorithm));
        digests.update(bytes);
        digests.finish(&[]).unwrap().checksum().clone()
    };
    let sums = bodies.each_ref().map(|body| sum(Algorithm::Crc32, body));
    let all = bodies.concat();
    let right = [
        (CRC32, sum(Algorithm::Crc32, &all).to_base64()),
        (SHA256, sum(Algorithm::Sha256, &all).to_base64()),
        (CRC32, {
            let sums = [sums[0].bytes(), sums[1].bytes()].concat();
            sum(Algorithm::Crc32, &sums).to_base64() + "-2"
        }),
    ];
    for sends_sums in [true, false] {
        for (header, text) in &right {
            let id = create(&site, &[]).await;
            let mut parts = Vec::new();
            for (number, (body, sum)) in (1..).zip(bodies.iter().zip(&sums)) {
                let target = format!("/bucket/key?partNumber={number}&uploadId={id}");
                let sum = [(CRC32, sum.to_base64())];
                let sum = sum.each_ref().map(|(name, text)| (*name, text.as_str()));
                let headers = if sends_sums { &sum[..] } else { &[] };
                let put = site.call_with(Method::PUT, &target, headers, body.clone());
                parts.push((number, put.await.header("etag").to_owned()));
            }
            let parts: Vec<_> = parts.iter().map(|(n, etag)| (*n, etag.as_str())).collect();
            let wrong = text.replace(|one: char| one.is_ascii_lowercase(), "x");
            let wrong = [(*header, wrong.as_str())];
            let refused = complete_with(&site, &id, &parts, &wrong).await;
            assert_eq!(refused.refusal(), (400, "BadDigest".to_owned()), "{header}");
            let done = complete_with(&site, &id, &parts, &[(*header, text.as_str())]).await;
            assert_eq!(done.status, 200, "{header}: {}", done.text());
        }
    }
}

/// minio-go omits the number of parts.
#[tokio::test]
async fn a_composite_checksum_is_taken_with_and_without_its_number_of_parts() {
    let site = Site::new(1, 0).with_bucket().await;
    let mut expected = String::new();
    for (with, status) in [("", 200), ("-1", 200), ("", 200), ("-2", 400)] {
        let id = create(&site, &[("x-amz-checksum-algorithm", "CRC32C")]).await;
        let one = upload(&site, &id, 1, "one").await;
        let text = format!("{expected}{with}");
        let given = [("x-amz-checksum-crc32c", text.as_str())];
        let headers = if expected.is_empty() { &[][..] } else { &given };
        let done = complete_with(&site, &id, &[(1, &one)], headers).await;
        assert_eq!(done.status, status, "{text}: {}", done.text());
        if expected.is_empty() {
            let shown = done.element("ChecksumCRC32C");
            shown.strip_suffix("-1").unwrap().clone_into(&mut expected);
        }
    }
}

#[tokio::test]
async fn a_part_that_comes_in_between_is_noticed() {
    let site = Site::new(1, 0).with_bucket().await;
    let id = create(&site, &[]).await;
    let one = upload(&site, &id, 1, "one").await;
    site.metadata.fault(Fault::Refuse(Refusal::PartSetChanged));
    assert_eq!(
        complete(&site, &id, &[(1, &one)]).await.status,
        200,
        "read again, and done"
    );
    let id = create(&site, &[]).await;
    let one = upload(&site, &id, 1, "one").await;
    for _ in 0..cairn_service::tuning::COMPLETE_TRIES {
        site.metadata.fault(Fault::Refuse(Refusal::PartSetChanged));
    }
    let refused = complete(&site, &id, &[(1, &one)]).await;
    assert_eq!(refused.refusal(), (409, "OperationAborted".to_owned()));
}

/// The client repeats a request that got no response. The first one is committed while the second
/// one reads the parts.
#[tokio::test]
async fn a_concurrent_completion_counts_as_success() {
    let site = Site::new(1, 0).with_bucket().await;
    let id = create(&site, &[]).await;
    let one = upload(&site, &id, 1, "one").await;
    site.metadata.fault(Fault::Meanwhile);
    let done = complete(&site, &id, &[(1, &one)]).await;
    assert_eq!(done.status, 200, "{}", done.text());
    assert_eq!(site.call(Method::GET, "/bucket/key", "").await.body, "one");
}

#[tokio::test]
async fn composite_checksums_are_made_of_the_parts() {
    let site = Site::new(1, 0).with_bucket().await;
    let id = create(&site, &[("x-amz-checksum-algorithm", "SHA256")]).await;
    let sha256 = |body: &[u8]| {
        let sum = <sha2::Sha256 as sha2::Digest>::digest(body);
        Checksum::new(Algorithm::Sha256, &sum).unwrap()
    };
    let target = format!("/bucket/key?partNumber=1&uploadId={id}");
    let sum = sha256(b"one");
    let text = sum.to_base64();
    let put = site
        .call_with(
            Method::PUT,
            &target,
            &[("x-amz-checksum-sha256", &text)],
            "one",
        )
        .await;
    assert_eq!(put.header("x-amz-checksum-sha256"), text);
    let done = complete(&site, &id, &[(1, put.header("etag"))]).await;
    let expected = format!("{}-1", sha256(sum.bytes()).to_base64());
    assert_eq!(done.element("ChecksumSHA256"), expected);
    assert_eq!(done.element("ChecksumType"), "COMPOSITE");
}

#[tokio::test]
async fn an_aborted_upload_is_gone() {
    let site = Site::new(1, 0).with_bucket().await;
    let id = create(&site, &[]).await;
    upload(&site, &id, 1, "one").await;
    let target = format!("/bucket/key?uploadId={id}");
    assert_eq!(site.call(Method::DELETE, &target, "").await.status, 204);
    let part = format!("/bucket/key?partNumber=2&uploadId={id}");
    for (method, target) in [
        (Method::DELETE, target.as_str()),
        (Method::GET, &target),
        (Method::PUT, &part),
        (Method::GET, "/bucket/key?uploadId=nonsense"),
    ] {
        let got = site.call(method.clone(), target, "").await;
        assert_eq!(
            got.refusal(),
            (404, "NoSuchUpload".to_owned()),
            "{method} {target}"
        );
    }
    let gone = complete(&site, &id, &[(1, "0123456789abcdef0123456789abcdef")]).await;
    assert_eq!(gone.refusal(), (404, "NoSuchUpload".to_owned()));
}

#[tokio::test]
async fn uploads_are_listed_with_groups_and_pages() {
    let site = Site::new(1, 0).with_bucket().await;
    for key in ["a", "g/1", "g/2", "h", "h"] {
        let made = site
            .call(Method::POST, &format!("/bucket/{key}?uploads"), "")
            .await;
        assert_eq!(made.status, 200);
    }
    let (mut seen, mut marker) = (Vec::new(), String::new());
    for _ in 0..6 {
        let target = format!("/bucket?delimiter=%2F{marker}&max-uploads=1&uploads=");
        let page = site.call(Method::GET, &target, "").await;
        let key = page.element("Key");
        let group = page.text().contains("<CommonPrefixes>");
        seen.push(if group { "group".to_owned() } else { key });
        if page.element("IsTruncated") == "false" {
            break;
        }
        let (key, id) = (
            page.element("NextKeyMarker"),
            page.element("NextUploadIdMarker"),
        );
        let key = key.replace('/', "%2F");
        marker = format!("&key-marker={key}");
        if !id.is_empty() {
            marker = format!("&key-marker={key}&upload-id-marker={id}");
        }
    }
    assert_eq!(seen, ["a", "group", "h", "h"]);
}

#[tokio::test]
async fn a_group_is_listed_once_whatever_its_keys_are() {
    let site = Site::new(1, 0).with_bucket().await;
    for key in ["a/%F4%8F%BF%BFb", "z"] {
        let target = format!("/bucket/{key}?uploads");
        let made = site.call(Method::POST, &target, "").await;
        assert_eq!(made.status, 200, "{}", made.text());
    }
    let list = async |marker: &str| {
        let target = format!("/bucket?delimiter=%2F{marker}&max-uploads=1&uploads=");
        site.call(Method::GET, &target, "").await
    };
    let first = list("").await;
    assert_eq!(first.element("NextKeyMarker"), "a/");
    let second = list("&key-marker=a%2F").await;
    assert_eq!(second.element("Key"), "z", "{}", second.text());
    assert_eq!(second.element("IsTruncated"), "false");
    // A marker that belongs to a common prefix skips the whole prefix.
    let within = list("&key-marker=a%2FA").await;
    assert_eq!(within.element("Key"), "z", "{}", within.text());
}

#[tokio::test]
async fn every_write_of_a_part_is_in_the_session_that_wrote_its_chunks() {
    let site = Site::new(1, 0).with_bucket().await;
    let id = create(&site, &[]).await;
    upload(&site, &id, 1, pattern(10_000)).await;
    let parts = site
        .metadata
        .log()
        .into_iter()
        .filter(|one| matches!(one, Command::PutPart(_)));
    assert_eq!(
        parts.count(),
        1,
        "a stamp of another session would be refused"
    );
}

#[tokio::test]
async fn extended_checksums_are_accepted_by_every_kind_of_write() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/old", "hello").await;
    let part = format!(
        "/bucket/key?partNumber=1&uploadId={}",
        create(&site, &[]).await
    );
    let value = ("x-amz-checksum-xxhash3", "lVXoVVxi3P0=");
    let algorithm = ("x-amz-checksum-algorithm", "XXHASH3");
    let source = ("x-amz-copy-source", "/bucket/old");
    for (method, target, headers, body) in [
        (Method::PUT, "/bucket/key", vec![value], "hello"),
        (Method::PUT, part.as_str(), vec![value], "hello"),
        (Method::PUT, "/bucket/copy", vec![algorithm, source], ""),
        (Method::POST, "/bucket/key?uploads", vec![algorithm], ""),
    ] {
        let got = site.call_with(method, target, &headers, body).await;
        assert_eq!(got.status, 200, "{target}: {}", got.text());
    }
    let id = create(&site, &[algorithm]).await;
    let etag = upload(&site, &id, 1, "hello").await;
    let list = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag>\
         <ChecksumXXHASH3>{}</ChecksumXXHASH3></Part></CompleteMultipartUpload>",
        value.1
    );
    let done = site
        .call(Method::POST, &format!("/bucket/key?uploadId={id}"), list)
        .await;
    // Computed with awscrt.
    assert_eq!(done.element("ChecksumXXHASH3"), "TgHCJrIzOAk=-1");
}

#[tokio::test]
async fn the_md5_for_rclone_does_not_outlive_its_content() {
    let site = Site::new(1, 0).with_bucket().await;
    let (old, new) = ("FJYD5sA1FjYqjaI/Yk25RQ==", "Iq9kXRhZy1ym2gxITx836g==");
    for is_multipart in [false, true] {
        for (body, md5, shown) in [
            ("old", old, old),
            ("old", old, old),
            ("new", old, ""),
            ("newer", old, ""),
            ("old", old, old),
            ("new", new, new),
        ] {
            let headers = [("x-amz-meta-md5chksum", md5)];
            if is_multipart {
                let id = create(&site, &headers).await;
                let etag = upload(&site, &id, 1, body).await;
                complete(&site, &id, &[(1, &etag)]).await;
            } else {
                site.call_with(Method::PUT, "/bucket/key", &headers, body)
                    .await;
            }
            let got = site.call(Method::GET, "/bucket/key", "").await;
            assert_eq!(
                (got.text().as_str(), got.header("x-amz-meta-md5chksum")),
                (body, shown)
            );
        }
    }
    for (md5, shown) in [(new, new), (old, ""), (old, ""), (new, new)] {
        let headers = [
            ("x-amz-copy-source", "/bucket/key"),
            ("x-amz-metadata-directive", "REPLACE"),
            ("x-amz-meta-md5chksum", md5),
        ];
        site.call_with(Method::PUT, "/bucket/key", &headers, "")
            .await;
        let got = site.call(Method::HEAD, "/bucket/key", "").await;
        assert_eq!(got.header("x-amz-meta-md5chksum"), shown);
    }
}

#[tokio::test]
async fn the_md5_from_the_cache_of_s3fs_is_verified_on_any_key() {
    let site = Site::new(1, 0).with_bucket().await;
    let (old, new) = ("FJYD5sA1FjYqjaI/Yk25RQ==", "Iq9kXRhZy1ym2gxITx836g==");
    // The first upload creates the key, and the last upload replaces another value.
    for (md5, shown) in [(old, ""), (new, new), (old, "")] {
        let id = create(&site, &[("x-amz-meta-md5chksum", md5)]).await;
        let etag = upload(&site, &id, 1, "new").await;
        complete_with(&site, &id, &[(1, &etag)], &[("user-agent", "s3fs/1.90")]).await;
        let got = site.call(Method::GET, "/bucket/key", "").await;
        assert_eq!(
            (got.text().as_str(), got.header("x-amz-meta-md5chksum")),
            ("new", shown)
        );
    }
}
