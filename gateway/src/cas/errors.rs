//! The errors of the chunk API.

use cairn_s3::{Code, S3Error};
use cairn_service::chunks::ChunkError;
use http::StatusCode;
use http::header::{ALLOW, CONTENT_RANGE, HeaderValue};

use crate::json::JsonError;

/// Creates a 405.
pub(super) fn method_not_allowed(allowed: &'static str) -> JsonError {
    let message = "the method is not allowed here";
    JsonError::new(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", message)
        .header(ALLOW, HeaderValue::from_static(allowed))
}

/// Creates a 413 that says how long a body may be.
pub(super) fn too_long(longest: u64) -> JsonError {
    JsonError::from(S3Error::new(Code::EntityTooLarge)).with("longest", longest)
}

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
