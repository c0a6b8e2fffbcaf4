//! The entry points that are variants of S3 requests, and the website.

use std::fmt::Write as _;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_s3::{Timestamp, uri};
use http::Method;
use serde_json::json;

use super::cell::{self, Cell, Header, Outcome, Stop, shows};
use super::plain::Plain;
use super::store::{CONTENT, EARLY, LATE, METADATA};

fn header(name: &'static str, value: &str) -> [Header; 1] {
    [(name, value.to_owned())]
}

/// Returns the parameter that asks for the past. Anonymous callers cannot use the header.
fn as_of(cell: &Cell<'_>) -> String {
    format!(
        "x-cairn-as-of={}",
        uri::encode(cell.store.past.get().unwrap())
    )
}

pub(super) async fn head(cell: &Cell<'_>) -> Outcome {
    cell.send(Method::HEAD, &cell.source_path(), &[], "")
        .await
        .map(drop)
}

pub(super) async fn get_ranges(cell: &Cell<'_>) -> Outcome {
    let ranges = header("range", "bytes=0-99,1000-1099");
    shows(
        &cell
            .send(Method::GET, &cell.source_path(), &ranges, "")
            .await?,
        CONTENT,
    )
}

pub(super) async fn get_attributes(cell: &Cell<'_>) -> Outcome {
    let target = cell.source_path() + "?attributes";
    shows(
        &cell
            .send(
                Method::GET,
                &target,
                &header("x-amz-object-attributes", "ETag"),
                "",
            )
            .await?,
        "<ETag>",
    )
}

pub(super) async fn get_part(cell: &Cell<'_>) -> Outcome {
    let target = format!(
        "/bucket/{}parts?part&partNumber=1&uploadId={}",
        cell.prefix(),
        cell.staged.upload_id
    );
    shows(&cell.get(&target).await?, CONTENT)
}

pub(super) async fn get_past(cell: &Cell<'_>) -> Outcome {
    shows(
        &cell
            .get(&format!("{}?{}", cell.source_path(), as_of(cell)))
            .await?,
        CONTENT,
    )
}

pub(super) async fn get_in_snapshot(cell: &Cell<'_>) -> Outcome {
    shows(
        &cell
            .get(&format!("/bucket--{EARLY}-s3alias/{}", cell.source()))
            .await?,
        CONTENT,
    )
}

pub(super) async fn visit_website(cell: &Cell<'_>) -> Outcome {
    let path = format!("/{}", cell.source());
    shows(
        &cell
            .send(Method::GET, &path, &header("host", "bucket.web.test"), "")
            .await?,
        CONTENT,
    )
}

async fn list(cell: &Cell<'_>, start: &str, wanted: &str) -> Outcome {
    shows(
        &cell
            .get(&format!("{start}prefix={}", cell.encoded_prefix()))
            .await?,
        wanted,
    )
}

pub(super) async fn list_v1(cell: &Cell<'_>) -> Outcome {
    list(cell, "/bucket?", &cell.source()).await
}

pub(super) async fn list_metadata(cell: &Cell<'_>) -> Outcome {
    list(cell, "/bucket?list-type=2&metadata=true&", METADATA).await
}

pub(super) async fn list_past(cell: &Cell<'_>) -> Outcome {
    list(
        cell,
        &format!("/bucket?list-type=2&{}&", as_of(cell)),
        &cell.source(),
    )
    .await
}

pub(super) async fn list_snapshot(cell: &Cell<'_>) -> Outcome {
    list(
        cell,
        &format!("/bucket--{EARLY}-s3alias?list-type=2&"),
        &cell.source(),
    )
    .await
}

pub(super) async fn listen(cell: &Cell<'_>) -> Outcome {
    let target = format!(
        "/bucket?events={}&prefix={}",
        uri::encode("s3:ObjectCreated:*"),
        cell.encoded_prefix()
    );
    cell.open_stream(cell.request(Method::GET, &target, &[], ""))
        .await
}

pub(super) async fn post(cell: &Cell<'_>) -> Outcome {
    let mut fields = vec![("key", cell.target())];
    fields.extend(
        cell.attributes()
            .into_iter()
            .map(|(name, value)| match name {
                "x-amz-acl" => ("acl", value),
                "x-amz-tagging" => {
                    let tag = format!(
                        "<Tag><Key>class</Key><Value>{}</Value></Tag>",
                        cell.new_tag()
                    );
                    (
                        "tagging",
                        format!("<Tagging><TagSet>{tag}</TagSet></Tagging>"),
                    )
                }
                _ => (name, value),
            }),
    );
    if let Some(signer) = cell.signer() {
        let (time, scope) = cell::scope(&signer);
        fields.extend([
            ("x-amz-algorithm", "AWS4-HMAC-SHA256".to_owned()),
            ("x-amz-credential", format!("{}/{scope}", signer.access_key)),
            ("x-amz-date", time),
            ("x-amz-security-token", signer.session_token.clone()),
        ]);
        fields.retain(|(_, value)| !value.is_empty());
        let mut conditions = vec![json!({ "bucket": "bucket" })];
        conditions.extend(
            fields
                .iter()
                .map(|(name, _)| json!(["starts-with", format!("${name}"), ""])),
        );
        let end = Timestamp::from_millis(signer.now_ms + 600_000).to_iso8601();
        let policy =
            STANDARD.encode(json!({ "expiration": end, "conditions": conditions }).to_string());
        fields.extend([
            ("x-amz-signature", cell::signature(&signer, &policy)),
            ("policy", policy),
        ]);
    }
    fields.push(("file", CONTENT.to_owned()));
    let mut form = String::new();
    for (name, value) in fields {
        write!(
            form,
            "--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n"
        )
        .unwrap();
    }
    form.push_str("--b--\r\n");
    let headers = [
        ("content-type", "multipart/form-data; boundary=b".to_owned()),
        ("content-length", form.len().to_string()),
    ];
    let request = cell::unsigned(Method::POST, "/bucket", &headers).map(|()| Body::from(form));
    cell::read(cell.respond(request).await).await.map(drop)
}

/// Begins an upload. Returns its ID.
pub(super) async fn begin_upload(cell: &Cell<'_>) -> Result<String, Stop> {
    let begun = cell
        .send(
            Method::POST,
            &(cell.target_path() + "?uploads"),
            &cell.attributes(),
            "",
        )
        .await?;
    Ok(begun.element("UploadId"))
}

pub(super) fn completion(etag: &str) -> String {
    format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
}

pub(super) async fn complete_upload(cell: &Cell<'_>, id: &str, etag: &str) -> Outcome {
    let target = format!("{}?uploadId={id}", cell.target_path());
    cell.send(Method::POST, &target, &cell.condition(), &completion(etag))
        .await
        .map(drop)
}

pub(super) async fn complete(cell: &Cell<'_>) -> Outcome {
    complete_upload(cell, &cell.staged.upload_id, &cell.staged.part_etag).await
}

pub(super) async fn upload(cell: &Cell<'_>) -> Outcome {
    let id = begin_upload(cell).await?;
    let target = format!("{}?partNumber=1&uploadId={id}", cell.target_path());
    let part = cell.send(Method::PUT, &target, &[], CONTENT).await?;
    complete_upload(cell, &id, part.header("etag")).await
}

pub(super) async fn copy_part(cell: &Cell<'_>) -> Outcome {
    let id = begin_upload(cell).await?;
    let target = format!("{}?partNumber=1&uploadId={id}", cell.target_path());
    let part = cell
        .send(
            Method::PUT,
            &target,
            &header("x-amz-copy-source", &cell.source_path()),
            "",
        )
        .await?;
    complete_upload(cell, &id, &part.element("ETag")).await
}

pub(super) async fn copy_from_snapshot(cell: &Cell<'_>) -> Outcome {
    super::plain::copy(cell, format!("/bucket--{LATE}-s3alias/{}", cell.target())).await
}

pub(super) async fn rename(cell: &Cell<'_>) -> Outcome {
    let mut headers = cell.condition();
    headers.push(("x-amz-rename-source", cell.source_path()));
    cell.send(
        Method::PUT,
        &(cell.target_path() + "?renameObject"),
        &headers,
        "",
    )
    .await
    .map(drop)
}

pub(super) async fn delete_objects(cell: &Cell<'_>, plain: Plain) -> Outcome {
    let mut object = format!("<Key>{}</Key>", cell.source());
    if plain == Plain::DeleteVersion {
        write!(object, "<VersionId>{}</VersionId>", cell.staged.version).unwrap();
    }
    let got = cell
        .send(
            Method::POST,
            "/bucket?delete",
            &[],
            &format!("<Delete><Object>{object}</Object></Delete>"),
        )
        .await?;
    match got.element("Code").as_str() {
        "" => Ok(()),
        "AccessDenied" => Err(Stop::Refused(got.text())),
        _ => Err(Stop::Failed(got.text())),
    }
}
