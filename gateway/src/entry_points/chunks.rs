//! The entry points of the chunk API and of gRPC.

use axum::body::Body;
use bytes::Bytes;
use cairn_grpc::messages::{
    CatalogRequest, Chunk, ConfirmUploadRequest, DescribeChunkRequest, DownloadChunkRequest,
    ListChangesRequest, PlanDownloadRequest, PlanUploadRequest, UploadChunkRequest,
    WatchChangesRequest,
};
use http::{HeaderMap, Method, Request, Response, Version};
use prost::Message;
use serde_json::json;

use super::cell::{self, Cell, Header, Outcome, Stop, sha256, shows};
use super::s3;
use super::store::{CONTENT, long_content, value};
use crate::fakes::Got;

pub(super) const GRPC_AGENT: &str = "grpc";

fn base(cell: &Cell<'_>) -> Header {
    ("x-cairn-base", cell.source_path())
}

async fn list_with(cell: &Cell<'_>, headers: &[Header]) -> Outcome {
    let target = format!("/cas/objects{}", cell.source_path());
    shows(
        &cell.send(Method::GET, &target, headers, "").await?,
        &sha256(&long_content()),
    )
}

pub(super) async fn list(cell: &Cell<'_>) -> Outcome {
    list_with(cell, &[base(cell)]).await
}

/// The source is the sibling of the target, and the response names only an object that the caller may read.
pub(super) async fn find_sibling(cell: &Cell<'_>) -> Outcome {
    let target = format!("/cas/objects{}?sibling=1", cell.target_path());
    let headers = [("x-cairn-base", cell.target_path())];
    shows(
        &cell.send(Method::GET, &target, &headers, "").await?,
        "from/file",
    )
}

pub(super) async fn list_past(cell: &Cell<'_>) -> Outcome {
    list_with(
        cell,
        &[
            base(cell),
            ("x-cairn-as-of", cell.store.past.get().unwrap().clone()),
        ],
    )
    .await
}

/// Reads a chunk whose hash the client knows without a listing.
pub(super) async fn get(cell: &Cell<'_>) -> Outcome {
    let target = format!("/cas/chunks/{}", sha256(&long_content()));
    let described = cell.send(Method::HEAD, &target, &[base(cell)], "").await;
    let got = cell.send(Method::GET, &target, &[base(cell)], "").await;
    if described.is_ok() != got.is_ok() {
        return Err(Stop::Failed("HEAD and GET disagree".to_owned()));
    }
    shows(&got?, CONTENT)
}

pub(super) async fn get_sums(cell: &Cell<'_>) -> Outcome {
    let target = format!("/cas/chunks/{}?blocks=4096", sha256(&long_content()));
    let got = cell.send(Method::GET, &target, &[base(cell)], "").await?;
    (got.body.len() == 24).then_some(()).ok_or(Stop::Hidden)
}

/// Stores the content for the target, as a copy of the beginning of another chunk.
async fn patch(cell: &Cell<'_>, source: &str, mut headers: Vec<Header>) -> Outcome {
    headers.push(("x-cairn-target", cell.target_path()));
    headers.push(("x-chunk-size", CONTENT.len().to_string()));
    let target = format!("/cas/chunks/{}?patch={}", sha256(CONTENT), sha256(source));
    let copy = [1, 0, 0, 0, CONTENT.len() as u8, 0, 0, 0, 0];
    let body = str::from_utf8(&copy).unwrap();
    cell.send(Method::PUT, &target, &headers, body)
        .await
        .map(drop)
}

pub(super) async fn patch_base(cell: &Cell<'_>) -> Outcome {
    patch(cell, &long_content(), vec![base(cell)]).await
}

pub(super) async fn put_patched(cell: &Cell<'_>) -> Outcome {
    let source = CONTENT.repeat(2);
    let mut headers = cell.condition();
    headers.push(("x-cairn-target", cell.target_path()));
    let target = format!("/cas/chunks/{}", sha256(&source));
    let sent = cell.send(Method::PUT, &target, &headers, &source).await;
    let patched = patch(cell, &source, cell.condition()).await;
    if sent.is_err() && !matches!(patched, Err(Stop::Refused(_))) {
        return Err(Stop::Failed("only the plain PUT is refused".to_owned()));
    }
    patched?;
    join(cell, "", &headers).await.map(drop)
}

/// Sends the content as a chunk for the target, and then the request that uses it.
async fn put_with(cell: &Cell<'_>, query: &str, mut headers: Vec<Header>) -> Result<Got, Stop> {
    let hash = sha256(CONTENT);
    headers.push(("x-cairn-target", cell.target_path()));
    cell.send(
        Method::POST,
        "/cas/missing",
        &headers,
        &json!({ "chunks": [hash] }).to_string(),
    )
    .await?;
    cell.send(
        Method::PUT,
        &format!("/cas/chunks/{hash}"),
        &headers,
        CONTENT,
    )
    .await?;
    join(cell, query, &headers).await
}

/// Makes the target, or a part of it, of the chunk with the content.
async fn join(cell: &Cell<'_>, query: &str, headers: &[Header]) -> Result<Got, Stop> {
    let document = json!({ "chunks": [{ "sha256": sha256(CONTENT), "length": CONTENT.len() }] });
    cell.send(
        Method::POST,
        &format!("/cas/objects{}{query}", cell.target_path()),
        headers,
        &document.to_string(),
    )
    .await
}

pub(super) async fn put(cell: &Cell<'_>) -> Outcome {
    put_with(cell, "", cell.condition()).await.map(drop)
}

pub(super) async fn put_part(cell: &Cell<'_>) -> Outcome {
    let id = s3::begin_upload(cell).await?;
    let part = put_with(cell, &format!("?partNumber=1&uploadId={id}"), Vec::new()).await?;
    s3::complete_upload(cell, &id, value(&part)["etag"].as_str().unwrap()).await
}

async fn begin_call(cell: &Cell<'_>, method: &str, message: Vec<u8>) -> Response<Body> {
    let length = u32::try_from(message.len()).unwrap();
    let request = Request::post(format!("/cairn.v1.{method}"))
        .version(Version::HTTP_2)
        .header(
            "authorization",
            format!("Bearer {}", cell.store.credentials.token),
        )
        .header("content-type", "application/grpc")
        .header("user-agent", GRPC_AGENT);
    let body = Body::from([&[0][..], &length.to_be_bytes(), &message].concat());
    cell.respond(request.body(body).unwrap()).await
}

fn check_status(headers: &HeaderMap) -> Outcome {
    let text = || format!("{:?}", headers.get("grpc-message"));
    let is_over_quota = headers
        .get(cairn_grpc::ERROR_CODE)
        .is_some_and(|code| code == "QuotaExceeded");
    match headers
        .get("grpc-status")
        .map(|status| status.to_str().unwrap())
    {
        None | Some("0") => Ok(()),
        // `PERMISSION_DENIED` and `UNAUTHENTICATED`.
        Some("7" | "16") => Err(Stop::Refused(text())),
        Some(_) if is_over_quota => Err(Stop::Refused(text())),
        Some(_) => Err(Stop::Failed(text())),
    }
}

pub(super) async fn call(
    cell: &Cell<'_>,
    method: &str,
    message: impl Message,
) -> Result<Got, Stop> {
    let got = cell::read(begin_call(cell, method, message.encode_to_vec()).await).await?;
    check_status(&got.headers).map(|()| got)
}

pub(super) async fn download(cell: &Cell<'_>) -> Outcome {
    let sha256 = sha256(&long_content());
    let object = PlanDownloadRequest {
        bucket: "bucket".to_owned(),
        key: cell.source(),
        ..Default::default()
    };
    shows(&call(cell, "Chunks/PlanDownload", object).await?, &sha256)?;
    call(
        cell,
        "Chunks/DescribeChunk",
        DescribeChunkRequest {
            sha256: sha256.clone(),
        },
    )
    .await?;
    let chunk = DownloadChunkRequest {
        sha256,
        ..Default::default()
    };
    shows(&call(cell, "Chunks/DownloadChunk", chunk).await?, CONTENT)
}

pub(super) async fn upload(cell: &Cell<'_>) -> Outcome {
    let chunk = Chunk {
        sha256: sha256(CONTENT),
        length: CONTENT.len() as u64,
    };
    call(
        cell,
        "Chunks/PlanUpload",
        PlanUploadRequest {
            chunks: vec![chunk.sha256.clone()],
        },
    )
    .await?;
    let data = Bytes::from_static(CONTENT.as_bytes());
    call(
        cell,
        "Chunks/UploadChunk",
        UploadChunkRequest {
            chunk: Some(chunk.clone()),
            data,
        },
    )
    .await?;
    let object = ConfirmUploadRequest {
        bucket: "bucket".to_owned(),
        key: cell.target(),
        chunks: vec![chunk],
        if_none_match: cell.condition().pop().unwrap_or_default().1,
        ..Default::default()
    };
    call(cell, "Chunks/ConfirmUpload", object).await.map(drop)
}

pub(super) async fn search(cell: &Cell<'_>) -> Outcome {
    let search = CatalogRequest {
        bucket: "bucket".to_owned(),
        prefix: cell.prefix(),
        ..Default::default()
    };
    shows(
        &call(cell, "Catalog/QueryCatalog", search).await?,
        &cell.source(),
    )
}

pub(super) async fn read_changes(cell: &Cell<'_>) -> Outcome {
    let bucket = "bucket".to_owned();
    let stream = WatchChangesRequest {
        bucket: bucket.clone(),
        after: "now".to_owned(),
    };
    let watched = check_status(
        begin_call(cell, "Changes/WatchChanges", stream.encode_to_vec())
            .await
            .headers(),
    );
    let page = ListChangesRequest {
        bucket,
        limit: super::json_api::FIRST_CHANGES,
        ..Default::default()
    };
    let listed = call(cell, "Changes/ListChanges", page).await;
    if watched.is_ok() != listed.is_ok() {
        return Err(Stop::Failed("the stream and the page disagree".to_owned()));
    }
    shows(&listed?, &cell.source())
}
