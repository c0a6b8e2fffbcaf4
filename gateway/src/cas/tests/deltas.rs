//! Sums and patches.

use cairn_cutting::delta::{BlockGrid, BlockSummer};
use cairn_model::limits::{DOCUMENT_LEN_FREE, PATCH_LEN_MAX, PATCH_SOURCES_MAX};

use super::*;

pub(super) fn copy(source: u8, length: u32, offset: u32) -> Vec<u8> {
    [&[source][..], &length.to_be_bytes(), &offset.to_be_bytes()].concat()
}

async fn patch(site: &Site, result: Sha256, size: u64, sources: &[Sha256], body: Vec<u8>) -> Got {
    let sources: Vec<_> = sources.iter().map(ToString::to_string).collect();
    let target = format!("{}?patch={}", path(result), sources.join("%2C"));
    let size = size.to_string();
    site.call_with(
        Method::PUT,
        &target,
        &[("x-chunk-size", size.as_str())],
        body,
    )
    .await
}

#[tokio::test]
async fn sums_describe_the_blocks_of_a_chunk() {
    let site = Site::new(2, 1);
    for length in [0, 1, 400_001] {
        let bytes = pattern(length);
        let (hash, _) = put(&site, &bytes).await;
        for (query, first_len) in [("blocks=4096", 4_096), ("blocks=4096&first=7", 7)] {
            let mut summer = BlockSummer::new(BlockGrid::new(4_096, first_len).unwrap());
            summer.update(&bytes);
            let got = site
                .call(Method::GET, &format!("{}?{query}", path(hash)), "")
                .await;
            assert_eq!(got.status, 200);
            assert_eq!(got.header("x-chunk-size"), length.to_string());
            assert!(got.body == summer.finish(), "{length} {query}");
        }
    }
    for query in [
        "blocks=511",
        "blocks=65537",
        "blocks=512&first=0",
        "blocks=512&first=513",
        "first=1",
    ] {
        let target = format!("{}?{query}", path(hash(&pattern(1))));
        assert_eq!(
            site.call(Method::GET, &target, "").await.status,
            400,
            "{query}"
        );
    }
}

#[tokio::test]
async fn a_patch_stores_and_leases_an_ordinary_chunk() {
    let site = Site::new(2, 1);
    let long = pattern(400_001);
    let sources = [put(&site, &long).await.0, put(&site, b"short").await.0];
    let new = [&long[100_000..], &b"abhor"[..], &long[9..70_000]].concat();
    let literal = b"\0\0\0\0\x02ab".to_vec();
    let body = [
        copy(1, 300_001, 100_000),
        literal,
        copy(2, 3, 1),
        copy(1, 69_991, 9),
    ]
    .concat();
    for status in [201, 200] {
        let got = patch(&site, hash(&new), new.len() as u64, &sources, body.clone()).await;
        assert_eq!(got.status, status, "{}", got.text());
    }
    assert!(leased(&site, hash(&new)).is_some());
    assert!(site.call(Method::GET, &path(hash(&new)), "").await.body == new);
}

#[tokio::test]
async fn a_wrong_patch_stores_nothing() {
    let site = Site::new(2, 1);
    let (old, _) = put(&site, b"the old chunk").await;
    let new = hash(b"old");
    for (size, sources, body, status, code) in [
        (3, vec![old], copy(1, 3, 5), 400, "BadDigest"),
        (3, vec![old], copy(1, 3, 11), 400, "InvalidArgument"),
        (3, vec![old], copy(1, 3, 13), 400, "InvalidArgument"),
        (3, vec![hash(b"")], copy(1, 3, 0), 400, "InvalidArgument"),
        (4, vec![old], copy(1, 3, 4), 400, "InvalidArgument"),
        (3, vec![], copy(1, 3, 4), 400, "InvalidArgument"),
        (
            3,
            vec![old; PATCH_SOURCES_MAX + 1],
            copy(1, 3, 4),
            400,
            "InvalidArgument",
        ),
        (
            PATCH_LEN_MAX + 1,
            vec![old],
            copy(1, 3, 4),
            413,
            "EntityTooLarge",
        ),
        (
            3,
            vec![hash(b"absent")],
            copy(1, 3, 0),
            409,
            "MissingChunks",
        ),
    ] {
        let got = patch(&site, new, size, &sources, body).await;
        assert_eq!(refusal(&got), (status, code.to_owned()), "{}", got.text());
    }
    assert_eq!(rows(&site), [(old, 1)]);
}

#[tokio::test]
async fn a_chunk_is_built_only_within_the_memory_for_documents() {
    let site = Site::new(1, 0);
    let (old, _) = put(&site, &pattern(100_000)).await;
    let new = hash(&pattern(100_000)[1..]);
    let documents = &site.gateway.inner.service.shares.documents;
    let mut others = documents.reserve(domain(&site, "alicekey"));
    while others.take(DOCUMENT_LEN_FREE).is_ok() {}
    let refused = patch(&site, new, 99_999, &[old], copy(1, 99_999, 1)).await;
    assert_eq!(refusal(&refused), (503, "SlowDown".to_owned()));
    drop(others);
    let stored = patch(&site, new, 99_999, &[old], copy(1, 99_999, 1)).await;
    assert_eq!(stored.status, 201);
}
