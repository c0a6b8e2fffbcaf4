//! The response of a call that has been admitted.

use futures_util::{Stream, stream};
use http::Response;
use http::header::{CONTENT_TYPE, HeaderMap};
use prost::Message;
use serde::de::DeserializeOwned;
use tonic::Status;
use tonic::codec::{BufferSettings, EncodeBody, SingleMessageCompressionOverride};
use tonic_prost::ProstEncoder;

use crate::{Body, documents};

/// A response, or the status of a call that has no messages.
pub(crate) type CallReply = Result<Response<Body>, Status>;

/// Copies the headers of a counterpart's response that mean something for the call.
pub(crate) fn pass_on(from: &HeaderMap, to: &mut HeaderMap) {
    for (name, value) in from {
        let is_passed = matches!(
            name.as_str(),
            "x-amz-request-id" | "x-amz-id-2" | "retry-after"
        );
        if is_passed || name.as_str().starts_with("x-ratelimit-") {
            to.insert(name.clone(), value.clone());
        }
    }
}

/// Creates a response whose body has the framing and the trailers of gRPC. `headers` are those of the counterpart.
pub(crate) fn framed(headers: &HeaderMap, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(CONTENT_TYPE, tonic::metadata::GRPC_CONTENT_TYPE);
    pass_on(headers, response.headers_mut());
    response
}

/// Creates a response with a stream of messages. An error ends it.
pub(crate) fn many<M: Message + 'static>(
    headers: &HeaderMap,
    messages: impl Stream<Item = Result<M, Status>> + Send + 'static,
) -> Response<Body> {
    let encoder = ProstEncoder::new(BufferSettings::default());
    let plain = SingleMessageCompressionOverride::default();
    let body = EncodeBody::new_server(encoder, messages, None, plain, None);
    framed(headers, Body::new(body))
}

/// Creates a response with one message.
pub(crate) fn one<M: Message + 'static>(headers: &HeaderMap, message: M) -> Response<Body> {
    many(headers, stream::iter([Ok(message)]))
}

/// Converts the JSON response of a counterpart to a response with one message.
pub(crate) async fn document<M: Message + DeserializeOwned + 'static>(
    response: Response<Body>,
) -> CallReply {
    let (parts, body) = response.into_parts();
    let message: M = documents::read(body).await?;
    Ok(one(&parts.headers, message))
}

/// Returns the status of a stream that the gateway ends because it stops.
pub(crate) fn stopping() -> Status {
    Status::unavailable("The gateway stops. Call again.")
}
