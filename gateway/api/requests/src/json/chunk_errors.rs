//! The errors of the object service about chunks, as JSON.

use cairn_service::chunks::ChunkError;
use http::StatusCode;
use http::header::{CONTENT_RANGE, HeaderValue};

use super::JsonError;

impl From<ChunkError> for JsonError {
    fn from(error: ChunkError) -> Self {
        match error {
            ChunkError::NoSuchChunk => {
                let message = "there is no such chunk";
                Self::new(StatusCode::NOT_FOUND, "NoSuchChunk", message)
            }
            ChunkError::Missing(chunks) => {
                let missing: Vec<String> = chunks.iter().map(ToString::to_string).collect();
                let message = "some chunks are not stored: upload them and try again";
                Self::new(StatusCode::CONFLICT, "MissingChunks", message).with("missing", missing)
            }
            ChunkError::WrongLength { chunk, length } => {
                Self::invalid("a chunk has another length")
                    .with("sha256", chunk.to_string())
                    .with("length", length)
            }
            ChunkError::NoSuchRange { length, error } => {
                let error = Self::from(error).with("size", length);
                match HeaderValue::try_from(format!("bytes */{length}")) {
                    Ok(whole) => error.header(CONTENT_RANGE, whole),
                    Err(_) => error,
                }
            }
            ChunkError::Other(error) => error.into(),
        }
    }
}
