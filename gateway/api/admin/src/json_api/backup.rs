//! Backups: copies of the metadata of the running cluster, in the format of `cairn_wire::backup`.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use axum::extract::State;
use bytes::Bytes;
use cairn_requests::trail;
use cairn_s3::{Code, Query, S3Error};
use cairn_service::backup::{Backup, CheckpointRange};
use cairn_wire::backup::Encoder;
use futures_util::stream;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use http::{Request, Response};
use utoipa::OpenApi;

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(read, read_checkpoint))]
pub(super) struct Description;

/// A backup on its way to a client.
struct Copying {
    gateway: Arc<AdminState>,
    backup: Backup,
    encoder: Encoder,
    is_over: bool,
}

impl Copying {
    /// Returns the next piece. The status was sent long ago, so a failure is a piece, too.
    async fn next(&mut self) -> Option<Vec<u8>> {
        if self.is_over {
            return None;
        }
        let read = if self.gateway.is_stopping.load(Ordering::Relaxed) {
            Err("the gateway stops".to_owned())
        } else {
            let next = self.backup.next().await;
            next.map_err(|error| error.message().to_owned())
        };
        self.is_over = !matches!(read, Ok(Some(_)));
        Some(match read {
            Ok(Some(part)) => self.encoder.part(&part),
            Ok(None) => self.encoder.end(),
            Err(why) => {
                tracing::warn!(why, "a backup of the metadata ends early");
                self.encoder.failure(&why)
            }
        })
    }
}

/// Copies the metadata of the running cluster
///
/// `cairn restore --backup` reads the result.
#[utoipa::path(
    get, path = "/v1/backup", operation_id = "backup", tag = "cluster",
    responses((status = 200, content_type = "application/octet-stream", body = String))
)]
pub(crate) async fn read(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    // It changes nothing, but the audit log has to show every copy of the metadata.
    trail::change();
    let backup = gateway.service.begin_backup().await?;
    Ok(send(gateway, backup))
}

/// Reads a part of a checkpoint of the metadata: its manifest, and then its tables
///
/// `cairn admin backup --incremental` reads the result.
#[utoipa::path(
    get, path = "/v1/backup/checkpoint", operation_id = "backupCheckpoint", tag = "cluster",
    params(
        ("id" = Option<u64>, Query, description = "A random number that names the checkpoint. A new number, or none, makes a new checkpoint."),
        ("voter" = Option<u64>, Query, description = "The voter that should respond if it can be reached."),
        ("offset" = Option<u64>, Query, description = "The first byte. A new checkpoint is read from 0 on."),
        ("length" = Option<u64>, Query, description = "The maximum number of bytes."),
    ),
    responses((status = 200, content_type = "application/octet-stream", body = String))
)]
pub(crate) async fn read_checkpoint(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = Query::parse(request.uri().query().unwrap_or_default())?;
    admit(&gateway, request).await?;
    trail::change();
    let number = |name: &str| {
        let number = query.get(name).map(str::parse::<u64>).transpose();
        let invalid = |_| {
            S3Error::because(
                Code::InvalidArgument,
                format!("{name} must be a whole number from 0 to 2^64 - 1"),
            )
        };
        number.map_err(invalid)
    };
    let range = CheckpointRange {
        id: number("id")?,
        voter: number("voter")?.unwrap_or(0),
        offset: number("offset")?.unwrap_or(0),
        length: number("length")?.unwrap_or(u64::MAX),
    };
    let backup = gateway.service.read_checkpoint(range).await?;
    Ok(send(gateway, backup))
}

fn send(gateway: Arc<AdminState>, backup: Backup) -> Response<Body> {
    let copying = Copying {
        backup,
        gateway,
        encoder: Encoder::default(),
        is_over: false,
    };
    let pieces = stream::unfold(copying, |mut copying| async move {
        let piece = copying.next().await?;
        Some((Ok::<_, Infallible>(Bytes::from(piece)), copying))
    });
    let mut response = Response::new(Body::from_stream(pieces));
    let headers = response.headers_mut();
    let kind = HeaderValue::from_static("application/octet-stream");
    headers.insert(CONTENT_TYPE, kind);
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
