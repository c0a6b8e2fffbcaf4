//! The standard service for reflection, with which tools such as `grpcurl` learn the messages.

use std::future::ready;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _};
use http::{Request, Uri};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use tokio::sync::Semaphore;
use tonic::Status;
use tonic_reflection::server::{Builder, Error};
use tower::ServiceExt as _;

use crate::call::IncomingCall;
use crate::reply::CallReply;
use crate::{Body, catalog, changes, chunks, health, jobs, refusal};

pub(crate) const SERVICE: &str = "grpc.reflection.v1.ServerReflection";
/// The name under which many clients still know it.
pub(crate) const OLD_SERVICE: &str = "grpc.reflection.v1alpha.ServerReflection";

/// All services.
pub(crate) const SERVICES: [&str; 7] = [
    catalog::SERVICE,
    changes::SERVICE,
    chunks::SERVICE,
    jobs::SERVICE,
    health::SERVICE,
    SERVICE,
    OLD_SERVICE,
];

const DESCRIPTORS: [&[u8]; 3] = [
    include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin")),
    tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
    tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
];

/// The maximum length of all questions of one call.
const QUESTIONS_LEN_MAX: usize = 64 << 10;

/// Answers questions until the client ends the call, falls silent, or has asked too much.
pub(crate) async fn answer(
    call: IncomingCall,
    service: &str,
    uri: Uri,
    places: &Arc<Semaphore>,
) -> CallReply {
    let place = refusal::anonymous_place(places)?;
    let mut received = 0;
    let pieces = call.pieces().take_while(move |piece| {
        received += piece.as_ref().map_or(0, |piece| piece.len());
        ready(received <= QUESTIONS_LEN_MAX)
    });
    let mut request = Request::new(StreamBody::new(pieces.map_ok(Frame::data)));
    *request.uri_mut() = uri;

    let builder = Builder::configure().include_reflection_service(false);
    let builder = DESCRIPTORS
        .into_iter()
        .fold(builder, Builder::register_encoded_file_descriptor_set);
    let failed = |error: Error| Status::internal(error.to_string());
    let Ok(response) = if service == SERVICE {
        let server = builder.build_v1().map_err(failed)?;
        server
            .max_decoding_message_size(QUESTIONS_LEN_MAX)
            .oneshot(request)
            .await
    } else {
        let server = builder.build_v1alpha().map_err(failed)?;
        server
            .max_decoding_message_size(QUESTIONS_LEN_MAX)
            .oneshot(request)
            .await
    };
    // The body holds the place.
    Ok(response.map(|body| {
        Body::new(body.map_err(move |error| {
            let _held = &place;
            error
        }))
    }))
}
