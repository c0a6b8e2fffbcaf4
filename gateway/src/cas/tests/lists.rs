//! The chunks of objects, and parts that are made of chunks.

use serde_json::json;

use super::*;

async fn list(site: &Site, rest: &str) -> Got {
    site.call(Method::GET, &format!("/cas/objects/bucket/{rest}"), "")
        .await
}

fn piece(offset: usize, bytes: &[u8]) -> Value {
    json!({"offset": offset, "length": bytes.len(), "sha256": hash(bytes).to_string()})
}

fn document(chunks: &[&[u8]]) -> String {
    let chunks = chunks
        .iter()
        .map(|bytes| json!({"sha256": hash(bytes).to_string(), "length": bytes.len()}));
    json!({"chunks": chunks.collect::<Vec<_>>()}).to_string()
}

async fn begin(site: &Site, headers: &[(&str, &str)]) -> String {
    let begun = site.call_with(Method::POST, "/bucket/k?uploads", headers, "");
    begun.await.element("UploadId")
}

async fn put_part(site: &Site, id: &str, number: u32, document: String) -> Got {
    let target = format!("/cas/objects/bucket/k?uploadId={id}&partNumber={number}");
    site.call(Method::POST, &target, document).await
}

#[tokio::test]
async fn an_upload_of_chunks_copies_and_inline_bytes_is_listed_in_pages() {
    let site = Site::new(2, 1).with_bucket().await;
    let (one, source) = (pattern(70_000), pattern(6 << 20));
    put(&site, &one).await;
    site.call(Method::PUT, "/bucket/source", source.clone())
        .await;
    let id = begin(&site, &[]).await;
    let first = put_part(&site, &id, 1, document(&[&one[..]; 80])).await;
    let target = |number| format!("/bucket/k?uploadId={id}&partNumber={number}");
    let copy = [
        ("x-amz-copy-source", "bucket/source"),
        ("x-amz-copy-source-range", "bytes=7-5500006"),
    ];
    let second = site
        .call_with(Method::PUT, &target(2), &copy, "")
        .await
        .element("ETag");
    let third = site.call(Method::PUT, &target(3), "end").await;
    let etags = [first.header("etag"), &second, third.header("etag")];
    let parts = (1..).zip(etags).map(|(number, etag)| {
        format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
    });
    let parts = format!(
        "<CompleteMultipartUpload>{}</CompleteMultipartUpload>",
        parts.collect::<String>()
    );
    let completed = site
        .call(Method::POST, &format!("/bucket/k?uploadId={id}"), parts)
        .await;
    assert_eq!(completed.status, 200, "{}", completed.text());

    let whole = [&one.repeat(80)[..], &source[7..5_500_007], b"end"].concat();
    let read = site
        .call_with(
            Method::GET,
            "/bucket/k",
            &[("x-amz-checksum-mode", "ENABLED")],
            "",
        )
        .await;
    assert!(read.body == whole);
    let page = body(&list(&site, "k?limit=2").await);
    assert_eq!(page["chunks"], json!([piece(0, &one), piece(70_000, &one)]));
    assert_eq!([&page["next"], &page["size"]], [140_000, whole.len()]);
    let crc = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc64Nvme, &whole).to_be_bytes();
    assert_eq!(
        page["crc64nvme"],
        base64::Engine::encode(&base64::engine::general_purpose::STANDARD, crc)
    );
    let last = body(&list(&site, "k?offset=5600000").await);
    let copied = json!({"offset": 5_600_000, "length": 5_500_000, "sha256": hash(&source).to_string(), "chunk_offset": 7, "chunk_length": 6 << 20});
    let mut inline = piece(11_100_000, b"end");
    inline["data"] = "ZW5k".into();
    assert_eq!(
        [&last["chunks"], &last["next"]],
        [&json!([copied, inline]), &Value::Null]
    );
}

#[tokio::test]
async fn a_version_has_its_own_list() {
    let site = Site::new(2, 1).with_bucket().await;
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    site.call(Method::PUT, "/bucket?versioning", enabled).await;
    let old = site.call(Method::PUT, "/bucket/k", pattern(5_000)).await;
    site.call(Method::DELETE, "/bucket/k", "").await;
    assert_eq!(
        refusal(&list(&site, "k").await),
        (404, "NoSuchKey".to_owned())
    );
    let id = old.header("x-amz-version-id");
    let page = body(&list(&site, &format!("k?versionId={id}")).await);
    assert_eq!(
        [&page["version_id"], &page["chunks"][0]],
        [&json!(id), &piece(0, &pattern(5_000))]
    );
    for (query, status) in [
        ("offset=5001", 400),
        ("offset=x", 400),
        ("limit=0", 400),
        ("limit=1001", 400),
        ("other=1", 501),
    ] {
        assert_eq!(
            list(&site, &format!("k?versionId={id}&{query}"))
                .await
                .status,
            status,
            "{query}"
        );
    }
}

#[tokio::test]
async fn the_answer_tells_a_client_when_to_use_s3() {
    let site = Site::new(2, 1).with_bucket().await;
    let accepts = |got: Got| body(&got)["error"]["details"]["accepts_chunks"].clone();
    assert_eq!(accepts(list(&site, "k").await), true);
    let rule = "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>";
    let setting =
        format!("<ServerSideEncryptionConfiguration>{rule}</ServerSideEncryptionConfiguration>");
    assert_eq!(
        site.call(Method::PUT, "/bucket?encryption", setting)
            .await
            .status,
        200
    );
    assert_eq!(accepts(list(&site, "k").await), false);
    site.call(Method::PUT, "/bucket/k", pattern(5_000)).await;
    let page = body(&list(&site, "k").await);
    assert_eq!([&page["encrypted"], &page["accepts_chunks"]], [true, false]);
    assert_eq!(
        [&page["chunks"], &page["crc64nvme"]],
        [&json!([]), &Value::Null]
    );
    let foreign = site.call_as("root", Method::GET, "/cas/objects/bucket/k", &[], "");
    assert_eq!(foreign.await.status, 403);
}

#[tokio::test]
async fn a_part_of_chunks_needs_its_chunks_and_an_upload_that_can_have_it() {
    let site = Site::new(2, 1).with_bucket().await;
    let (stored, plain) = (pattern(5_000), begin(&site, &[]).await);
    put(&site, &stored).await;
    let with_crc32 = begin(&site, &[("x-amz-checksum-algorithm", "CRC32")]).await;
    let encrypted = begin(&site, &[("x-amz-server-side-encryption", "AES256")]).await;
    let typed = json!({"chunks": [], "content_type": "a/b"}).to_string();
    for (id, number, document, status, code) in [
        (
            plain.as_str(),
            1,
            document(&[b"missing"]),
            409,
            "MissingChunks",
        ),
        (&plain, 0, document(&[&stored]), 400, "InvalidArgument"),
        (&plain, 1, typed, 400, "InvalidArgument"),
        ("none", 1, document(&[&stored]), 404, "NoSuchUpload"),
        (&with_crc32, 1, document(&[&stored]), 400, "InvalidRequest"),
        (&encrypted, 1, document(&[&stored]), 400, "InvalidRequest"),
    ] {
        assert_eq!(
            refusal(&put_part(&site, id, number, document).await),
            (status, code.to_owned())
        );
    }
}
