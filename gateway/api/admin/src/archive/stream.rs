//! Writes an archive while it is sent.
//!
//! The length of an archive is not known before, so the response has none. If an object cannot be read to its end, the
//! connection breaks. The client then reports a failed download, and the file has no directory, without which no program
//! takes it for a complete archive.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use cairn_requests::json::JsonError;
use cairn_s3::Timestamp;
use cairn_world::lock;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http::header::{CONTENT_LENGTH, HeaderMap, LAST_MODIFIED};
use http_body_util::BodyExt as _;
use time::OffsetDateTime;
use zip::result::ZipResult;
use zip::write::{FullFileOptions, StreamWriter};
use zip::{CompressionMethod, DateTime, ZipWriter};

use super::names;
use super::objects::Objects;

/// The name by which filters in `CAIRN_LOG` select the lines of this module.
const LOG_TARGET: &str = "cairn_gateway::console::archive::stream";

/// The length of the pieces that are sent.
const PIECE_LEN: usize = 64 << 10;
/// Longer objects need the 64-bit format.
const SHORT_LEN_MAX: u64 = u32::MAX as u64;

/// The extra field for times in UTC, and its flag for the time of the last change.
const EXTENDED_TIMESTAMP: u16 = 0x5455;
const HAS_MODIFICATION_TIME: u8 = 1;

/// What the ZIP library has written and the client has not got.
#[derive(Clone, Debug, Default)]
struct Output(Arc<Mutex<BytesMut>>);

impl Output {
    fn len(&self) -> usize {
        lock(&self.0).len()
    }

    fn take(&self) -> Bytes {
        let mut written = lock(&self.0);
        written.split().freeze()
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut written = lock(&self.0);
        written.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// An archive that is being written.
pub(crate) struct Archive {
    objects: Objects,
    /// The part of each key that is not in the archive.
    folder_len: usize,
    /// The rest of the current object.
    current: Option<Body>,
    /// `None` after the end.
    writer: Option<ZipWriter<StreamWriter<Output>>>,
    output: Output,
}

impl Archive {
    pub(crate) fn new(objects: Objects, folder_len: usize) -> Self {
        let output = Output::default();
        Self {
            objects,
            folder_len,
            current: None,
            writer: Some(ZipWriter::new_stream(output.clone())),
            output,
        }
    }

    /// Returns the bytes of the archive. Nothing follows an error.
    pub(crate) fn into_pieces(self) -> impl Stream<Item = Result<Bytes, JsonError>> + Send {
        stream::try_unfold(self, |mut archive| async move {
            let piece = archive.piece().await?;
            Ok(piece.map(|piece| (piece, archive)))
        })
    }

    /// Returns the next piece, or `None` at the end.
    async fn piece(&mut self) -> Result<Option<Bytes>, JsonError> {
        while self.output.len() < PIECE_LEN && self.write().await? {}
        Ok(Some(self.output.take()).filter(|piece| !piece.is_empty()))
    }

    /// Writes a little more. Returns whether there can be more after it.
    async fn write(&mut self) -> Result<bool, JsonError> {
        let Some(writer) = &mut self.writer else {
            return Ok(false);
        };
        if let Some(object) = &mut self.current {
            match object.frame().await {
                Some(frame) => {
                    let bytes = frame.map_err(broken)?.into_data().unwrap_or_default();
                    writer.write_all(&bytes).map_err(broken)?;
                }
                None => self.current = None,
            }
            return Ok(true);
        }
        match self.objects.next().await? {
            Some(key) => self.begin(&key).await?,
            None => {
                if let Some(writer) = self.writer.take() {
                    writer.finish().map_err(broken)?;
                }
            }
        }
        Ok(true)
    }

    async fn begin(&mut self, key: &str) -> Result<(), JsonError> {
        // The object that stands for the open folder has no name below it.
        let name = key.get(self.folder_len..).unwrap_or_default();
        if name.is_empty() {
            return Ok(());
        }
        let Some(answer) = self.objects.reader.object(key).await? else {
            return Ok(());
        };
        let name = names::of_entry(name, length(answer.headers())).into_owned();
        let options = options(answer.headers()).map_err(broken)?;
        let options = options.unix_permissions(if name.ends_with('/') { 0o755 } else { 0o644 });
        if let Some(writer) = &mut self.writer {
            writer.start_file(name, options).map_err(broken)?;
        }
        self.current = Some(answer.into_body());
        Ok(())
    }
}

/// Creates the body of a response from the pieces of an archive.
///
/// # Errors
/// The reason why the archive cannot begin, for example because the first object cannot be read.
pub(crate) async fn body(
    pieces: impl Stream<Item = Result<Bytes, JsonError>> + Send + 'static,
) -> Result<Body, JsonError> {
    let mut pieces = pieces.boxed();
    let first = pieces.try_next().await?;
    let rest = pieces.map_err(|error| {
        tracing::warn!(target: LOG_TARGET, %error, "the download of an archive was aborted");
        io::Error::other(error.to_string())
    });
    Ok(Body::from_stream(stream::iter(first.map(Ok)).chain(rest)))
}

/// Describes an object. Most objects that are worth it are compressed already, so the archive only contains them.
fn options(headers: &HeaderMap) -> ZipResult<FullFileOptions<'static>> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let modified = text(LAST_MODIFIED).and_then(Timestamp::from_http_date);
    let seconds = modified.map_or(0, Timestamp::seconds);
    // This time belongs to the time zone of the reader, which the server does not know. The field below has the exact one.
    let mut options = FullFileOptions::default()
        .compression_method(CompressionMethod::Stored)
        .large_file(length(headers) > SHORT_LEN_MAX)
        .last_modified_time(local_time(seconds).unwrap_or(DateTime::DEFAULT));
    if let Ok(seconds) = u32::try_from(seconds) {
        let mut time = vec![HAS_MODIFICATION_TIME];
        time.extend(seconds.to_le_bytes());
        options.add_extra_data(EXTENDED_TIMESTAMP, time, false)?;
    }
    Ok(options)
}

/// Returns the length of an object, or the largest number if the length is unknown.
fn length(headers: &HeaderMap) -> u64 {
    let length = headers
        .get(CONTENT_LENGTH)
        .and_then(|value| value.to_str().ok()?.parse().ok());
    length.unwrap_or(u64::MAX)
}

fn local_time(seconds: u64) -> Option<DateTime> {
    let seconds = i64::try_from(seconds).ok()?;
    let time = OffsetDateTime::from_unix_timestamp(seconds).ok()?;
    let year = u16::try_from(time.year()).ok()?;
    let (month, day) = (time.month().into(), time.day());
    DateTime::from_date_and_time(year, month, day, time.hour(), time.minute(), time.second()).ok()
}

fn broken(error: impl std::fmt::Display) -> JsonError {
    let message = format!("the archive cannot be continued: {error}");
    JsonError::new(
        http::StatusCode::INTERNAL_SERVER_ERROR,
        "InternalError",
        message,
    )
}
