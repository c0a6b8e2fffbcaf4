//! `/v1/buckets/{bucket}/archive`: sends many objects as one ZIP archive.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use cairn_api::archives::ArchiveSelection;
use cairn_api::routes;
use cairn_model::DomainId;
use cairn_model::limits::{ARCHIVE_KEYS_LEN_MAX, ARCHIVE_OBJECTS_MAX};
use cairn_requests::Caller;
use cairn_requests::json::{self, JsonError};
use cairn_s3::sigv4::Credentials;
use cairn_s3::{BucketName, Code, S3Error};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::StatusCode;
use http::header::{HeaderMap, HeaderName};
use tokio::sync::mpsc;

use super::call::{Call, signed_body};
use super::handler::{RawResponse, raw_response};
use crate::api_error::{ApiError, ApiResult};
use crate::archive::{self, Archive, MissingObject, Objects, Part, Reader};

/// The headers that also apply to the request for each object. Policies can have conditions on the first two.
const PASSED_ON: [&str; 5] = [
    "referer",
    "user-agent",
    "x-amz-expected-bucket-owner",
    "x-cairn-as-of",
    "x-cairn-allow-incomplete",
];
/// An estimate of what the ZIP directory keeps in memory for an entry: a fixed part, and copies of the name.
const ENTRY_BYTES: usize = 400;
const NAME_COPIES: usize = 3;

pub(super) async fn download(call: Call<routes::Archive>, body: Body) -> RawResponse {
    // A presigned URL leaves the body unsigned, but is refused for a reason of its own.
    let credentials = credentials(&call.caller)?;
    let (selected, missing) =
        select(&signed_body(&call.caller, body, ARCHIVE_KEYS_LEN_MAX as u64).await?)?;
    let reader = Reader {
        gateway: call
            .own_gateway
            .ok_or_else(|| S3Error::new(Code::InternalError))?,
        credentials,
        client: call.caller.head.client,
        bucket: BucketName::parse_readable(&call.route.bucket)?
            .as_str()
            .to_owned(),
        headers: passed_on(call.caller.head.headers()),
        missing,
    };
    let (objects, account) = (Objects::new(reader, selected), call.origin.user.domain);
    let (sender, mut receiver) = mpsc::channel(1);
    // The task holds the account's memory reservation for as long as the client reads.
    tokio::spawn(async move {
        let written = tokio::select! {
            written = write(objects, account, &sender) => written,
            () = sender.closed() => return,
        };
        if let Err(error) = written {
            sender.send(Err(error)).await.ok();
        }
    });
    let pieces = stream::poll_fn(move |context| receiver.poll_recv(context));
    let body = archive::body(pieces).await?;
    Ok(raw_response("application/zip", body))
}

/// Returns the credentials for the requests to S3. A presigned URL is refused, because a new signature would evade the
/// policies about such URLs.
fn credentials(caller: &Caller) -> Result<Credentials, S3Error> {
    let Some(signature) = caller
        .signature
        .as_ref()
        .filter(|signature| !signature.is_presigned())
    else {
        let message = "an archive needs a signature in the Authorization header";
        return Err(S3Error::because(Code::AccessDenied, message));
    };
    Ok(Credentials {
        access_key: signature.access_key().to_owned(),
        secret: caller.origin.user.secret.clone(),
        session_token: caller.head.session_token()?.map(str::to_owned),
        region: caller.service().region.clone(),
    })
}

fn passed_on(headers: &HeaderMap) -> HeaderMap {
    let copy =
        |name: &'static str| Some((HeaderName::from_static(name), headers.get(name)?.clone()));
    PASSED_ON.into_iter().filter_map(copy).collect()
}

fn select(document: &[u8]) -> ApiResult<(VecDeque<Part>, MissingObject)> {
    let selection: ArchiveSelection =
        json::read(document, "a selection").map_err(ApiError::invalid)?;
    match (selection.keys, selection.prefix) {
        (Some(mut keys), None) => {
            if keys.is_empty() || keys.iter().any(String::is_empty) {
                return Err(ApiError::invalid(
                    "keys must have at least one key, and no empty key",
                ));
            }
            keys.sort_unstable();
            keys.dedup();
            Ok((
                keys.into_iter().map(Part::Object).collect(),
                MissingObject::Fail,
            ))
        }
        (None, Some(prefix)) => Ok(([Part::Folder(prefix)].into(), MissingObject::Skip)),
        (Some(_), Some(_)) | (None, None) => {
            Err(ApiError::invalid("a selection has either keys or a prefix"))
        }
    }
}

/// Writes the archive. All keys are found first, so that a selection beyond the limits gets a proper error.
async fn write(
    mut objects: Objects,
    account: DomainId,
    sender: &mpsc::Sender<Result<Bytes, JsonError>>,
) -> Result<(), JsonError> {
    let service = Arc::clone(&objects.reader.gateway.state.service);
    let mut memory = service.shares.documents.reserve(account);
    let prefix = objects.first_part().to_owned();
    let (mut keys, mut keys_len) = (VecDeque::new(), 0);
    while let Some(key) = objects.next().await? {
        keys_len += key.len();
        if keys.len() == ARCHIVE_OBJECTS_MAX || keys_len > ARCHIVE_KEYS_LEN_MAX {
            let message = format!(
                "an archive has at most {ARCHIVE_OBJECTS_MAX} objects and {ARCHIVE_KEYS_LEN_MAX} bytes of keys: split the selection"
            );
            return Err(JsonError::new(
                StatusCode::BAD_REQUEST,
                "TooManyObjects",
                message,
            ));
        }
        memory.take(ENTRY_BYTES + NAME_COPIES * key.len())?;
        keys.push_back(Part::Object(key));
    }
    if keys.is_empty() && !prefix.is_empty() {
        let message = format!("no object has the prefix {prefix:?}");
        return Err(JsonError::new(StatusCode::NOT_FOUND, "NoSuchKey", message));
    }
    let mut pieces = Archive::new(Objects::new(objects.reader, keys), 0)
        .into_pieces()
        .boxed();
    while let Some(piece) = pieces.try_next().await? {
        if sender.send(Ok(piece)).await.is_err() {
            break;
        }
    }
    Ok(())
}
