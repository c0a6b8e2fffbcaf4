//! Bytes that arrive piece by piece.

use bytes::Bytes;
use cairn_objects::S3Error;

/// The bytes of a request as they arrive.
pub trait Frames: Send {
    /// Returns the next bytes, or `None` at the end.
    fn frame(&mut self) -> impl Future<Output = Result<Option<Bytes>, S3Error>> + Send;
}
