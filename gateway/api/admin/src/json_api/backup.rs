//! Backups: copies of the metadata of the running cluster, in the format of `cairn_wire::backup`.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use bytes::Bytes;
use cairn_api::routes;
use cairn_requests::trail;
use cairn_s3::{Code, S3Error};
use cairn_service::backup::{Backup, CheckpointRange};
use cairn_wire::backup::Encoder;
use futures_util::stream;
use http::Response;
use http::header::{CACHE_CONTROL, HeaderValue};

use super::call::Call;
use super::handler::{RawResponse, raw_response};
use crate::state::AdminState;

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

pub(super) async fn read(call: Call<routes::Backup>) -> RawResponse {
    // It changes nothing, but the audit log has to show every copy of the metadata.
    trail::change();
    let backup = call.service.begin_backup().await?;
    Ok(send(call.gateway, backup))
}

pub(super) async fn read_checkpoint(call: Call<routes::BackupCheckpoint>) -> RawResponse {
    trail::change();
    let number = |name: &str| {
        let number = call.query().get(name).map(str::parse::<u64>).transpose();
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
    let backup = call.service.read_checkpoint(range).await?;
    Ok(send(call.gateway, backup))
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
    let mut response = raw_response("application/octet-stream", Body::from_stream(pieces));
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
