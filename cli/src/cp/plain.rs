//! The operations of S3 that transfers need.

use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::Transfer;
use super::store::{Answer, Object, Store, escaped};
use crate::Fatal;

/// The length of the parts and ranges of objects that do not travel as chunks.
pub(super) const PART_LEN: u64 = 8 << 20;

fn parse<T: DeserializeOwned>(answer: Answer) -> Result<T, Fatal> {
    quick_xml::de::from_reader(&answer.success()?.body[..])
        .map_err(|error| Fatal::new("the answer", error))
}

/// Returns the keys with a prefix, and the sizes of their objects.
pub(super) fn list(
    store: &Store,
    bucket: &Object,
    prefix: &str,
) -> Result<Vec<(String, u64)>, Fatal> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Listed {
        key: String,
        size: u64,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Page {
        #[serde(default)]
        contents: Vec<Listed>,
        next_continuation_token: Option<String>,
    }
    let first = format!(
        "{}?list-type=2&encoding-type=url&prefix={}",
        bucket.path(),
        escaped(prefix)
    );
    let (mut all, mut next) = (Vec::new(), Some(first.clone()));
    while let Some(path) = next {
        let page: Page = parse(store.send("GET", &path, &[], &[])?)?;
        for Listed { key, size } in page.contents {
            all.push((
                percent_decode_str(&key.replace('+', " "))
                    .decode_utf8_lossy()
                    .into_owned(),
                size,
            ));
        }
        next = page
            .next_continuation_token
            .map(|token| format!("{first}&continuation-token={}", escaped(&token)));
    }
    Ok(all)
}

/// Reads a range of an object, if the object still has this ETag.
pub(super) fn range(
    store: &Store,
    object: &Object,
    etag: &str,
    offset: u64,
    length: u64,
) -> Result<Vec<u8>, Fatal> {
    let (range, etag) = (
        format!("bytes={offset}-{}", (offset + length).saturating_sub(1)),
        format!("\"{etag}\""),
    );
    let path = format!("{}?{}", object.path(), store.version);
    let answer = store.send("GET", &path, &[("range", &range), ("if-match", &etag)], &[])?;
    if answer.status == 412 {
        return Err(Fatal::new(
            "PreconditionFailed",
            "the object was replaced during the download",
        ));
    }
    let bytes = Some(answer.success()?.body).filter(|bytes| bytes.len() as u64 == length);
    bytes.ok_or_else(|| Fatal::new("the answer", "it is not the range that was asked for"))
}

/// Sends a request that creates an object, or begins its upload.
pub(super) fn create(
    transfer: &Transfer<'_>,
    method: &str,
    path: &str,
    body: &[u8],
) -> Result<Answer, Fatal> {
    let header = transfer
        .args
        .content_type
        .as_deref()
        .map(|value| ("content-type", value));
    transfer
        .store
        .send(method, path, header.as_slice(), body)?
        .success()
}

/// Runs a multipart upload. `send` gets the query that names the upload, and returns the ETags of the parts.
pub(super) fn multipart(
    transfer: &Transfer<'_>,
    object: &Object,
    send: impl FnOnce(&str) -> Result<Vec<String>, Fatal>,
) -> Result<(), Fatal> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Begun {
        upload_id: String,
    }
    let begun: Begun = parse(create(
        transfer,
        "POST",
        &format!("{}?uploads", object.path()),
        &[],
    )?)?;
    let path = format!("{}?uploadId={}", object.path(), escaped(&begun.upload_id));
    let completed = send(&path).and_then(|etags| {
        let part = |(etag, number)| {
            format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
        };
        let parts: String = etags.iter().zip(1..).map(part).collect();
        let document = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        // A completion can fail after its status was sent.
        let answer = transfer
            .store
            .send("POST", &path, &[], document.as_bytes())?
            .success()?;
        answer.refusal().map_or(Ok(()), Err)
    });
    completed.inspect_err(|_| drop(transfer.store.send("DELETE", &path, &[], &[])))
}
