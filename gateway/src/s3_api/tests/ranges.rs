//! Several ranges in one response.

use http::Method;

use crate::fakes::{Got, Site, pattern};

const ACCEPT: (&str, &str) = ("accept", "*/*, Multipart/Byteranges;q=0.9");

async fn site() -> (Site, Vec<u8>) {
    let (site, bytes) = (Site::new(2, 1).with_bucket().await, pattern(100_000));
    let headers = [("content-type", "a/b"), ("content-encoding", "gzip")];
    let put = site.call_with(Method::PUT, "/bucket/k", &headers, bytes.clone());
    assert_eq!(put.await.status, 200);
    (site, bytes)
}

async fn get(site: &Site, headers: &[(&str, &str)]) -> Got {
    site.call_with(Method::GET, "/bucket/k", headers, "").await
}

#[tokio::test]
async fn the_ranges_that_exist_are_sent_in_their_order() {
    let (site, bytes) = site().await;
    let got = get(&site, &[ACCEPT, ("range", "bytes=-3, 200000-, 5-70000")]).await;
    let boundary = got
        .header("content-type")
        .strip_prefix("multipart/byteranges; boundary=")
        .unwrap();
    let head = |range| {
        format!(
            "\r\n--{boundary}\r\nContent-Type: a/b\r\nContent-Range: bytes {range}/100000\r\n\r\n"
        )
    };
    let (last, long, end) = (
        head("99997-99999"),
        head("5-70000"),
        format!("\r\n--{boundary}--\r\n"),
    );
    let expected = [
        last.as_bytes(),
        &bytes[99_997..],
        long.as_bytes(),
        &bytes[5..=70_000],
        end.as_bytes(),
    ]
    .concat();
    assert!(got.status == 206 && got.whole && got.body == expected);
    assert_eq!(got.header("content-length"), expected.len().to_string());
    assert_eq!(got.header("content-encoding"), "");
}

#[tokio::test]
async fn the_whole_object_is_sent_without_the_media_type_or_after_a_change() {
    let (site, bytes) = site().await;
    let range = ("range", "bytes=0-1,5-6");
    for headers in [
        &[range][..],
        &[range, ("accept", "multipart/byteranges;q=0")],
        &[range, ACCEPT, ("if-range", "\"other\"")],
        &[("range", "bytes=0-1,x"), ACCEPT],
    ] {
        let got = get(&site, headers).await;
        assert!(got.status == 200 && got.body == bytes, "{headers:?}");
    }
}

#[tokio::test]
async fn conditions_and_limits_apply_to_several_ranges() {
    let (site, _) = site().await;
    let many = format!("bytes={}", ["0-0"; 257].join(","));
    for (range, condition, status) in [
        ("bytes=0-1,5-6", ("if-none-match", "*"), 304),
        ("bytes=0-1,5-6", ("if-match", "\"other\""), 412),
        ("bytes=100000-,200000-", ("if-match", "*"), 416),
        ("bytes=0-,0-", ("if-match", "*"), 400),
        (&many, ("if-match", "*"), 400),
    ] {
        assert_eq!(
            get(&site, &[ACCEPT, ("range", range), condition])
                .await
                .status,
            status,
            "{range}"
        );
    }
}
