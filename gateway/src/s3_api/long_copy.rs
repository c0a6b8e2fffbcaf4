//! Responses to copies and to completed uploads that take longer than clients wait.
//!
//! ```text
//!   copy ─┬─ ends early ──────────────> the status, headers and document of the result
//!         └─ still transfers bytes ──> 200, <?xml ...?>, a space at intervals, <CopyObjectResult> or <Error>
//! ```
//!
//! Clients and proxies close a connection that is silent for 30 to 60 seconds, and clients then
//! repeat the request. Like AWS, the gateway therefore sends the head early, and white space until
//! the work ends. The XML declaration is sent first, because a document must begin with it. If the
//! work fails after the head was sent, the document of the 200 response is an `<Error>`. SDKs check
//! for this.
//!
//! Completing an upload takes long only if its parts have to be read to check the object.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use cairn_data::origin;
use cairn_s3::error::{self, Context};
use cairn_s3::xml::write::DECLARATION;
use cairn_s3::{S3Error, api};
use cairn_telemetry::RequestId;
use futures_util::{Stream, StreamExt as _, stream};
use http::Response;
use http::header::{CONTENT_TYPE, HeaderValue};

use crate::call::Call;
use crate::tuning;

/// A running copy.
pub(super) type Copying = Pin<Box<dyn Future<Output = Result<api::Response, S3Error>> + Send>>;

/// Waits for the copy. If it transfers bytes for longer than [`tuning::COPY_SILENCE`], the response
/// begins before the copy ends.
///
/// # Errors
/// The errors of a copy that ended before the response began.
pub(super) async fn answer(call: &Arc<Call>, copying: Copying) -> Result<Response<Body>, S3Error> {
    let mut copying: Copying = Box::pin(origin::keep(copying));
    let is_long = async {
        call.gateway.clock.sleep(tuning::COPY_SILENCE).await;
        call.data_moves.notified().await;
    };
    tokio::select! {
        biased;
        done = &mut copying => return done.map(|response| response.map(Body::from)),
        () = is_long => {}
    }
    let document = document(Arc::clone(call), copying).map(Ok::<_, Infallible>);
    let mut response = Response::new(Body::from_stream(document));
    let xml = HeaderValue::from_static("application/xml");
    response.headers_mut().insert(CONTENT_TYPE, xml);
    Ok(response)
}

/// Returns the document as a stream: the declaration, spaces while the copy runs, and then the root
/// element.
fn document(call: Arc<Call>, copying: Copying) -> impl Stream<Item = Bytes> + Send {
    let declaration = stream::iter([Bytes::from_static(DECLARATION.as_bytes())]);
    let rest = stream::unfold(Some(copying), move |copying| {
        let call = Arc::clone(&call);
        async move {
            let mut copying = copying?;
            tokio::select! {
                biased;
                done = &mut copying => Some((root(&call, done), None)),
                () = call.gateway.clock.sleep(tuning::COPY_BLANK_EVERY) => {
                    Some((Bytes::from_static(b" "), Some(copying)))
                }
            }
        }
    });
    declaration.chain(rest)
}

/// Renders the root element of the result or of the error.
fn root(call: &Call, done: Result<api::Response, S3Error>) -> Bytes {
    let document = match done {
        Ok(response) => response.into_body(),
        Err(failed) => {
            let request_id = call.id.as_ref().map_or_else(String::new, RequestId::short);
            let (operation, code) = (call.op.name(), failed.code().as_str());
            tracing::warn!(
                id = request_id,
                operation,
                code,
                "a request failed after its answer had begun"
            );
            let context = Context {
                request_id: &request_id,
                host_id: Some(&call.gateway.settings.name),
            };
            error::to_xml(&failed, &context)
        }
    };
    if document.starts_with(DECLARATION.as_bytes()) {
        document.slice(DECLARATION.len()..)
    } else {
        document
    }
}
