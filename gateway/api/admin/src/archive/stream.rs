//! Writes an archive while it is sent.
//!
//! The length of an archive is not known before, so the response has none. If an object cannot be read to its end, the
//! connection breaks. The client then reports a failed download, and the file has no directory, without which no program
//! takes it for a complete archive.

use std::io;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use cairn_requests::json::JsonError;
use cairn_s3::Timestamp;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http::header::{CONTENT_LENGTH, LAST_MODIFIED};
use http_body_util::BodyExt as _;

use super::names;
use super::objects::Objects;
use super::zip::{ZipEntry, ZipWriter};

/// The length of the pieces that are sent.
const PIECE_LEN: usize = 64 << 10;

/// An archive that is being written.
pub(crate) struct Archive {
    objects: Objects,
    /// The part of each key that is not in the archive.
    folder_len: usize,
    /// The rest of the current object.
    current: Option<(ZipEntry, Body)>,
    /// `None` after the end.
    writer: Option<ZipWriter>,
    /// What is written and not sent yet.
    output: BytesMut,
}

impl Archive {
    pub(crate) fn new(objects: Objects, folder_len: usize) -> Self {
        Self {
            objects,
            folder_len,
            current: None,
            writer: Some(ZipWriter::default()),
            output: BytesMut::new(),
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
        Ok(Some(self.output.split().freeze()).filter(|piece| !piece.is_empty()))
    }

    /// Writes a little more. Returns whether there can be more after it.
    async fn write(&mut self) -> Result<bool, JsonError> {
        let Some(writer) = &mut self.writer else {
            return Ok(false);
        };
        if let Some((entry, object)) = &mut self.current {
            match object.frame().await {
                Some(frame) => {
                    let bytes = frame.map_err(broken)?.into_data().unwrap_or_default();
                    entry.write(&mut self.output, &bytes);
                }
                None => {
                    writer.end(&mut self.output, entry).map_err(broken)?;
                    self.current = None;
                }
            }
            return Ok(true);
        }
        match self.objects.next().await? {
            Some(key) => self.begin(&key).await?,
            None => {
                if let Some(writer) = self.writer.take() {
                    writer.finish(&mut self.output);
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
        let (head, object) = answer.into_parts();
        let text = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        let length = text(CONTENT_LENGTH).and_then(|text| text.parse::<u64>().ok());
        let length = length.ok_or_else(|| broken("an object has no length"))?;
        let modified = text(LAST_MODIFIED).and_then(Timestamp::from_http_date);
        let seconds = modified.map_or(0, Timestamp::seconds);
        let name = names::of_entry(name, length).into_owned();
        if let Some(writer) = &mut self.writer {
            let entry = writer.begin(&mut self.output, name, length, seconds);
            self.current = Some((entry, object));
        }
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
        tracing::warn!(%error, "the download of an archive was aborted");
        io::Error::other(error.to_string())
    });
    Ok(Body::from_stream(stream::iter(first.map(Ok)).chain(rest)))
}

fn broken(error: impl std::fmt::Display) -> JsonError {
    let message = format!("the archive cannot be continued: {error}");
    JsonError::new(
        http::StatusCode::INTERNAL_SERVER_ERROR,
        "InternalError",
        message,
    )
}
