//! The query protocol of AWS, which IAM and STS use: parameters as a form, responses as XML.
//!
//! ```text
//!   POST /  Action=CreateUser&Version=2010-05-08&UserName=anna
//!     ── Api::of ── body ── Parameters ── signature ── iam or sts ──> Output ── XML
//! ```
//!
//! The signature names the API in its scope. It covers the SHA-256 of the body, which the client does
//! not send, so the body is read first.

use std::sync::Arc;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use cairn_digest::Sha256;
use cairn_iam::{Parameters, QueryError};
use cairn_identity::Origin;
use cairn_requests::body::Incoming;
use cairn_requests::log_refusal;
use cairn_requests::{Client, HttpConditions, trail};
use cairn_s3::sigv4::{is_unsigned, signed_service};
use cairn_s3::{Code, Head, S3Error};
use cairn_service::account_shares::Reservation;
use cairn_telemetry::RequestId;
use futures_util::future::BoxFuture;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};

use crate::query_call::{Call, Output};
use crate::state::AppState;
use crate::{iam, sts, traces};

/// The maximum length of a request body. The longest parameters are policies.
const BODY_LEN_MAX: usize = 256 << 10;

/// An API with the query protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    /// Users, groups, roles and policies.
    Iam,
    /// Temporary credentials.
    Sts,
}

impl Api {
    /// Returns the API of a request, or `None` if the request belongs to S3.
    pub(crate) fn of<B>(request: &Request<B>) -> Option<Self> {
        let is_possible =
            request.uri().path() == "/" && matches!(*request.method(), Method::POST | Method::GET);
        if !is_possible {
            return None;
        }
        let headers = request.headers();
        let query = request.uri().query().unwrap_or_default();
        match signed_service(headers.get(AUTHORIZATION), query) {
            Some(service) => match service.as_str() {
                "iam" => Some(Self::Iam),
                "sts" => Some(Self::Sts),
                _ => None,
            },
            // Operations that exchange a token of an identity provider are not signed.
            None => {
                let form = headers
                    .get(CONTENT_TYPE)
                    .and_then(|kind| kind.to_str().ok());
                let kind = form.unwrap_or_default().to_ascii_lowercase();
                let is_form = kind.starts_with("application/x-www-form-urlencoded");
                let is_upload = kind.starts_with("multipart/form-data");
                let names_action = query.split('&').any(|pair| pair.starts_with("Action="));
                // Clients such as curl also send this content type with `POST /?delete`.
                let is_call = match *request.method() {
                    Method::POST if is_upload => false,
                    Method::POST => names_action || (is_form && query.is_empty()),
                    _ => names_action,
                };
                (is_call && !headers.contains_key(AUTHORIZATION)).then_some(Self::Sts)
            }
        }
    }

    /// Returns the name of the API in the scope of a signature.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Iam => "iam",
            Self::Sts => "sts",
        }
    }

    fn namespace(self) -> &'static str {
        match self {
            Self::Iam => "https://iam.amazonaws.com/doc/2010-05-08/",
            Self::Sts => "https://sts.amazonaws.com/doc/2011-06-15/",
        }
    }
}

/// Answers a request of IAM or STS. Returns `None` for other requests, which stay as they are. The future is
/// boxed and takes the request, so that other requests reserve no memory for it.
pub(crate) fn answer<'a>(
    gateway: &'a Arc<AppState>,
    request: &mut Request<Body>,
) -> Option<BoxFuture<'a, Response<Body>>> {
    let api = Api::of(request)?;
    let request = std::mem::take(request);
    Some(Box::pin(respond(gateway, api, request)))
}

async fn respond(gateway: &Arc<AppState>, api: Api, request: Request<Body>) -> Response<Body> {
    trail::operation(api.name());
    let begun = gateway.clock.monotonic();
    let id = request.extensions().get::<RequestId>();
    let id = id.map_or_else(String::new, RequestId::short);
    // The account is not known before the body is read, so all requests share the room of one.
    let documents = &gateway.service.shares.documents;
    let mut room = documents.reserve(gateway.authenticator.anonymous.domain);
    let (operation, outcome) = match read(gateway, api, request, &mut room).await {
        Ok(call) => dispatch(api, &call).await,
        Err(refused) => ("refused", Err(refused)),
    };
    if let Err(refused) = &outcome {
        trail::failure(refused.code(), refused.message());
    }
    let (status, document) = match outcome {
        Ok(output) => (
            StatusCode::OK,
            cairn_iam::document(api.namespace(), operation, &id, &output),
        ),
        Err(refused) => {
            let status = status_of(&refused);
            log_refusal(&id, operation, status, refused.code(), refused.message());
            (status, refused.to_xml(api.namespace(), &id))
        }
    };
    let took = gateway.clock.monotonic().saturating_sub(begun);
    gateway.metrics.answered(operation, status.as_u16(), took);
    traces::name(operation);
    let mut response = Response::new(Body::from(document));
    *response.status_mut() = status;
    let kind = HeaderValue::from_static("text/xml");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

/// Returns the HTTP status of an error.
fn status_of(refused: &QueryError) -> StatusCode {
    StatusCode::from_u16(refused.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Notes an operation for the audit log. Whatever changes an account or issues credentials is administrative.
fn note_operation(api: Api, name: &str) {
    let (known, is_read) = match api {
        Api::Iam => (cairn_iam::known(name), cairn_iam::is_read(name)),
        Api::Sts => (sts::known(name), name == "GetCallerIdentity"),
    };
    let Some(known) = known else {
        return;
    };
    trail::operation(known);
    if !is_read {
        trail::change();
    }
}

/// Carries out the operation. Also returns its name, for metrics and logs.
async fn dispatch(api: Api, call: &Call) -> (&'static str, Result<Output, QueryError>) {
    match api {
        Api::Iam => iam::answer(call).await,
        Api::Sts => sts::answer(call).await,
    }
}

/// Reads a request and checks its signature.
async fn read(
    gateway: &Arc<AppState>,
    api: Api,
    request: Request<Body>,
    room: &mut Reservation<'_>,
) -> Result<Call, QueryError> {
    let (parts, body) = request.into_parts();
    let client = Client::of(&parts.extensions);
    let query = parts.uri.query().unwrap_or_default().to_owned();
    let head = Arc::new(Head::new(parts.method, &parts.uri, parts.headers)?);
    let body = read_body(gateway, &head, body, room).await?;
    let parameters = Parameters::parse(&query, &body)?;
    // The audit log also names the operations of requests whose signature is wrong.
    let action = parameters.get("Action").unwrap_or_default();
    note_operation(api, action);
    let is_read = action.starts_with("Get") || action.starts_with("List");
    let is_write = matches!(api, Api::Iam) && !is_read;
    gateway.exchange.require_open(is_write).await?;
    let user = if is_unsigned(&head) {
        Arc::clone(&gateway.authenticator.anonymous)
    } else {
        let sha256 = Sha256::of(&body);
        gateway
            .authenticator
            .authenticate_call(&head, api.name(), &sha256)
            .await?
    };
    Ok(Call {
        gateway: Arc::clone(gateway),
        origin: Origin {
            user,
            conditions: HttpConditions::new(&gateway.service, head, client, None),
        },
        client,
        parameters,
        confirmed: parts.extensions.get().copied(),
    })
}

async fn read_body(
    gateway: &AppState,
    head: &Head,
    body: Body,
    room: &mut Reservation<'_>,
) -> Result<Bytes, S3Error> {
    let too_long = || S3Error::new(Code::MaxMessageLengthExceeded);
    if head
        .content_length()?
        .is_some_and(|length| length > BODY_LEN_MAX as u64)
    {
        return Err(too_long());
    }
    let mut incoming = Incoming::new(body, Arc::clone(&gateway.clock));
    let mut read = BytesMut::new();
    while let Some(frame) = incoming.frame().await? {
        if read.len() + frame.len() > BODY_LEN_MAX {
            return Err(too_long());
        }
        room.take(frame.len())?;
        read.extend_from_slice(&frame);
    }
    Ok(read.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsigned_forms_belong_to_sts_unless_the_query_names_a_part_of_s3() {
        let api = |query: &str| {
            let request = Request::post(format!("/{query}"));
            let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
            Api::of(&request.body(()).unwrap()).map(Api::name)
        };
        assert_eq!(api(""), Some("sts"));
        assert_eq!(
            api("?Version=2011-06-15&Action=AssumeRoleWithWebIdentity"),
            Some("sts")
        );
        assert_eq!(api("?delete"), None);
    }

    #[test]
    fn a_post_with_an_action_needs_no_content_type() {
        let post = || Request::post("/?Action=AssumeRoleWithWebIdentity");
        assert_eq!(
            Api::of(&post().body(()).unwrap()).map(Api::name),
            Some("sts")
        );
        let upload = post().header(CONTENT_TYPE, "multipart/form-data; boundary=a");
        assert!(Api::of(&upload.body(()).unwrap()).is_none());
    }
}
