//! Reads of long objects that are not imported yet: the answer of the other store is passed on.

use std::error::Error;

use axum::body::Body;
use bytes::Bytes;
use cairn_remote::body::Incoming;
use cairn_s3::results::ObjectInfo;
use cairn_s3::{Code, S3Error};
use futures_util::stream;

use crate::call::Call;

/// Reads the object of a GET or HEAD in the store from which its bucket is being imported.
///
/// # Errors
/// `NoSuchKey`, `PreconditionFailed`, `InvalidRange`, and those of the other store.
pub(super) async fn read(call: &Call) -> Result<(ObjectInfo, Body), S3Error> {
    let source = call.access()?.settings().import_source.as_ref();
    let source = source.ok_or_else(|| S3Error::new(Code::NoSuchKey))?;
    let import = &call.gateway.admin.import;
    let read = import.read(call.service(), source, call.key()?, &call.head);
    let (info, body) = read.await?;
    let limits = &call.origin.user.limits;
    let body = body.map_or_else(Body::empty, |body| as_response(body.limited(limits)));
    Ok((info, body))
}

/// Returns the frames of the other store as the body of a response. It ends with an error if the other store breaks off
/// or is too slow.
fn as_response<B>(incoming: Incoming<B>) -> Body
where
    B: http_body::Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Error + Send + 'static,
{
    let frames = stream::unfold(Some(incoming), |incoming| async move {
        let mut incoming = incoming?;
        match incoming.frame().await {
            Ok(frame) => frame.map(|frame| (Ok(frame), Some(incoming))),
            Err(error) => Some((Err(error), None)),
        }
    });
    Body::from_stream(frames)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_that_breaks_off_does_not_end_as_if_it_were_whole() {
        let frames = stream::iter([Ok("a"), Err(std::io::Error::other("gone"))]);
        let clock = std::sync::Arc::new(crate::fakes::HandClock::new());
        let body = as_response(Incoming::new(Body::from_stream(frames), clock));
        assert!(axum::body::to_bytes(body, 9).await.is_err());
    }
}
