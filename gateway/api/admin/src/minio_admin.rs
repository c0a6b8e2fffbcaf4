//! MinIO's admin API, `/minio/admin/v3/OPERATION`, as far as `mc admin` needs it for users, groups, policies, access keys,
//! quotas, an overview and the trace.
//!
//! ```text
//!   request ── signature ── Ask ── operation ─┬─ Directory, with the permissions that IAM demands ──> Reply
//!                            │                └─ quotas and the cluster, as in the JSON API
//!                            └─ sealed: documents that are encrypted with the secret key of the caller
//! ```
//!
//! | MinIO | here |
//! |---|---|
//! | user | user of the caller's account, with an access key of the same name |
//! | group, policy | group, managed policy |
//! | service account, access key of a user | service account, see `access_keys` |
//!
//! A bucket can be named `minio`. Requests for its objects stay requests for objects, unless the client is one of MinIO's admin
//! API.

mod access_keys;
mod ask;
mod elsewhere;
mod entities;
mod error;
mod groups;
mod info;
mod ldap;
mod policies;
mod quotas;
mod sealed;
mod trace;
mod users;

use std::sync::Arc;

use axum::body::Body;
use cairn_boxed::boxed;
use cairn_iam::check_session;
use cairn_requests::{Caller, Client, json, log_refusal, trail};
use cairn_s3::sigv4::SecretKey;
use cairn_s3::{BucketName, Head, Timestamp, minio};
use cairn_telemetry::RequestId;
use futures_util::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{Extensions, HeaderValue, Method, Request, Response, StatusCode};
use serde_json::json;

use self::ask::{Ask, Reply};
use self::error::AdminError;
use crate::state::AdminState;
use crate::trace_listeners::TraceStream;

/// The beginning of all paths.
const PATH: &str = "/minio/admin/";
/// The library of MinIO's admin clients, in their `User-Agent`.
const LIBRARY: &[u8] = b"madmin-go";
/// The maximum length of a document.
const DOCUMENT_LEN_MAX: u64 = 64 << 10;

/// An operation.
struct Operation {
    method: &'static str,
    name: &'static str,
    run: for<'a> fn(&'a Ask<'a>) -> BoxFuture<'a, Result<Reply, AdminError>>,
}

macro_rules! operations {
    ($($method:ident $name:literal $run:expr;)*) => {
        /// All operations.
        const OPERATIONS: &[Operation] = &[$(Operation {
            method: stringify!($method),
            name: $name,
            run: |ask| Box::pin($run(ask)),
        },)*];
    };
}

operations! {
    GET "info" info::show;
    GET "datausageinfo" info::usage;
    GET "trace" trace::follow;
    PUT "add-user" users::add;
    GET "list-users" users::list;
    GET "user-info" users::info;
    PUT "set-user-status" users::change_status;
    DELETE "remove-user" users::remove;
    GET "groups" groups::list;
    GET "group" groups::info;
    PUT "update-group-members" groups::change_members;
    PUT "set-group-status" groups::change_status;
    PUT "add-canned-policy" policies::add;
    GET "info-canned-policy" policies::info;
    GET "list-canned-policies" policies::list;
    DELETE "remove-canned-policy" policies::remove;
    PUT "set-user-or-group-policy" policies::set;
    POST "idp/builtin/policy/attach" policies::attach;
    POST "idp/builtin/policy/detach" policies::detach;
    GET "idp/builtin/policy-entities" entities::list;
    POST "idp/ldap/policy/attach" ldap::attach;
    POST "idp/ldap/policy/detach" ldap::detach;
    GET "idp/ldap/policy-entities" ldap::entities;
    PUT "idp/ldap/add-service-account" access_keys::ldap::create;
    GET "idp/ldap/list-access-keys" access_keys::ldap::list;
    GET "idp/ldap/list-access-keys-bulk" access_keys::ldap::list_bulk;
    PUT "add-service-account" access_keys::create;
    POST "update-service-account" access_keys::update;
    DELETE "delete-service-account" access_keys::remove;
    GET "info-service-account" access_keys::info;
    GET "info-access-key" access_keys::show;
    GET "list-service-accounts" access_keys::list;
    GET "list-access-keys-bulk" access_keys::list_bulk;
    GET "idp/openid/list-access-keys-bulk" access_keys::list_openid;
    PUT "set-bucket-quota" quotas::set;
    GET "get-bucket-quota" quotas::show;
}

/// Returns the names of all operations.
#[must_use]
pub fn operation_names() -> Vec<&'static str> {
    OPERATIONS.iter().map(|operation| operation.name).collect()
}

/// Returns whether a request has a path of this API. The host may still name a bucket.
pub fn has_path<B>(request: &Request<B>) -> bool {
    request.uri().path().starts_with(PATH)
}

/// Returns whether a request with a path of this API belongs to it, and not to a bucket named `minio`.
#[boxed]
pub async fn is_asked(gateway: &AdminState, agent: Option<HeaderValue>) -> bool {
    let mut words = agent
        .iter()
        .flat_map(|agent| agent.as_bytes().windows(LIBRARY.len()));
    if words.any(|word| word == LIBRARY) {
        return true;
    }
    let Ok(bucket) = BucketName::parse(minio::BUCKET) else {
        return true;
    };
    !matches!(gateway.service.bucket(&bucket).await, Ok(Some(_)))
}

/// Marks a request of the console of this gateway. Its documents are not encrypted, because pages have no secret key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FromConsole;

/// Returns whether the console has sent the request with these extensions.
pub fn is_from_console(extensions: &Extensions) -> bool {
    extensions.get::<FromConsole>().is_some()
}

/// Returns the client that a request names.
pub fn agent<B>(request: &Request<B>) -> Option<HeaderValue> {
    request.headers().get(USER_AGENT).cloned()
}

/// The response to a request, with what the metrics and the trace of the gateway need.
#[derive(Debug)]
pub struct MinioAnswer {
    /// The name of the operation, or `refused` if there is no such operation.
    pub operation: &'static str,
    /// The response.
    pub response: Response<Body>,
}

/// Answers a request.
#[boxed]
pub async fn answer(gateway: &Arc<AdminState>, request: Request<Body>) -> MinioAnswer {
    let id = request.extensions().get::<RequestId>();
    let id = id.map_or_else(String::new, RequestId::short);
    let path = request.uri().path().to_owned();
    let (name, outcome) = respond(gateway, request, &path).await;
    let outcome = outcome.and_then(cairn_requests::admit_response);
    let response = outcome.unwrap_or_else(|refused| {
        trail::failure(refused.code, &refused.message);
        log_refusal(&id, name, refused.status, refused.code, &refused.message);
        let document = json!({
            "Code": refused.code,
            "Message": refused.message,
            "Resource": path,
            "RequestId": id,
            "HostId": gateway.name,
        });
        json::answer(refused.status, &document)
    });
    MinioAnswer {
        operation: name,
        response,
    }
}

/// Finds the operation of a path, such as `/minio/admin/v3/info`.
fn operation<'p>(method: &Method, path: &'p str) -> Result<&'static Operation, &'p str> {
    let path = path.strip_prefix(PATH).unwrap_or_default();
    let (_, name) = path.split_once('/').unwrap_or_default();
    let mut all = OPERATIONS.iter();
    all.find(|one| one.name == name && one.method == method.as_str())
        .ok_or(name)
}

/// Carries out a request. Also returns the name of its operation.
async fn respond(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
    path: &str,
) -> (&'static str, Result<Response<Body>, AdminError>) {
    let found = operation(request.method(), path);
    let name = found.map_or("refused", |operation| operation.name);
    trail::operation(name);
    let query = cairn_s3::Query::try_from(request.uri().query()).ok();
    trail::bucket(query.as_ref().and_then(|query| query.non_empty("bucket")));
    if *request.method() != Method::GET {
        trail::change();
    }
    (name, Box::pin(carry_out(gateway, request, found)).await)
}

async fn carry_out(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
    found: Result<&'static Operation, &str>,
) -> Result<Response<Body>, AdminError> {
    let (parts, body) = request.into_parts();
    let client = Client::of(&parts.extensions);
    let head = Head::with_lists(parts.method, &parts.uri, parts.headers)?;
    let caller = Caller::signed(&gateway.authenticator, head, client).await?;
    check_session(&caller.origin.user)?;
    let operation = found.map_err(elsewhere::refusal)?;
    if caller.sha256.is_none() {
        return Err(AdminError::invalid("The document must be signed."));
    }
    let document = caller.document(body, DOCUMENT_LEN_MAX).await?;
    let (document, _memory) = document.ok_or_else(|| {
        AdminError::invalid(format!(
            "The document is too long: the limit is {DOCUMENT_LEN_MAX} bytes."
        ))
    })?;
    let secret = secret(gateway, &caller)?;
    let ask = Ask {
        service: &gateway.service,
        origin: &caller.origin,
        head: &caller.head,
        secret: &secret,
        is_from_console: is_from_console(&parts.extensions),
        document: &document,
        uptime: gateway
            .clock
            .monotonic()
            .saturating_sub(gateway.begun)
            .as_secs(),
    };
    let reply = match (operation.run)(&ask).await? {
        Reply::Sealed(document) if ask.is_from_console => Reply::Plain(document),
        reply => reply,
    };
    render(gateway, &ask, reply).await
}

/// Returns the secret key with which the client has signed, because it also encrypts documents with it. The root user can have
/// two spellings of its own, see [`User::trimmed_secret`](cairn_identity::User::trimmed_secret).
fn secret(gateway: &AdminState, caller: &Caller) -> Result<SecretKey, AdminError> {
    let user = &caller.origin.user;
    let Some(trimmed) = &user.trimmed_secret else {
        return Ok(user.secret.clone());
    };
    let now = Timestamp::from_millis(gateway.clock.wall());
    let claim = gateway.authenticator.verifier.claim(&caller.head, now)?;
    Ok(match claim.verify(Some(&user.secret)) {
        Ok(_) => user.secret.clone(),
        Err(_) => trimmed.clone(),
    })
}

async fn render(
    gateway: &Arc<AdminState>,
    ask: &Ask<'_>,
    reply: Reply,
) -> Result<Response<Body>, AdminError> {
    match reply {
        Reply::Plain(document) => Ok(json::answer(StatusCode::OK, &document)),
        Reply::Trace(filter) => {
            let stream = TraceStream::open(gateway, ask.origin, ask.head, filter).await?;
            Ok(stream.respond(trace::render))
        }
        Reply::Done(status) => {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = status;
            Ok(response)
        }
        Reply::Sealed(document) => {
            let entropy = gateway.service.entropy.as_ref();
            let document = document.to_string().into_bytes();
            let sealed = sealed::seal(ask.secret, entropy, document).await;
            let message = "The answer cannot be encrypted.";
            let status = StatusCode::INTERNAL_SERVER_ERROR;
            let sealed = sealed.ok_or_else(|| AdminError::new(status, "InternalError", message))?;
            let mut response = Response::new(Body::from(sealed));
            let kind = HeaderValue::from_static("application/octet-stream");
            response.headers_mut().insert(CONTENT_TYPE, kind);
            Ok(response)
        }
    }
}
