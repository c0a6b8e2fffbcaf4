//! The steps of an S3 request.
//!
//! ```text
//!   head ──> signature ──> target ──> operation ──> headers ──> access ──┐   only the head is read
//!                                                                        ▼
//!                            input ──> body (100 Continue) ──> service ──> response
//! ```
//!
//! The signed head alone decides whether a request is accepted. The step `access` decides on operations
//! on a bucket itself and on reads of objects. On the others, the object service decides from their
//! input, before it polls their body. hyper sends `100 Continue` when the body is polled for the first
//! time, so a client that waits for it does not send the body of a request that is refused.
//!
//! The form of a browser has its signature in the body. [`post_object`](s3_api::post_object) takes
//! the same steps with the fields that precede the file.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_identity::{Identity, Origin, User};
use cairn_policy::Resource;
use cairn_requests::body::Incoming;
use cairn_requests::{Client, HttpConditions, admit_response, trail};
use cairn_rpc::read_index::{self, RequestEffect};
use cairn_s3::api::acl;
use cairn_s3::{BucketName, Code, Head, Kind, Op, S3Error, Target, error, form, headers, minio};
use cairn_service::access::{BucketAction, BucketIntent, BucketRequest, Entry};
use cairn_service::objects::{Found, FoundFor};
use cairn_service::replication::route::ROUTE_HEADER;
use cairn_service::{BucketAccess, BucketPermit, Service};
use cairn_telemetry::RequestId;
use http::header::VARY;
use http::{Extensions, HeaderName, HeaderValue, Method, Request, Response};
use tokio::sync::Notify;

use crate::access_lines::{Lines, Pending};
use crate::call::Call;
use crate::cors::{self, CrossOrigin};
use crate::request_log::Asked;
use crate::state::AppState;
use crate::{s3_api, version};

const BUCKET_REGION: HeaderName = HeaderName::from_static("x-amz-bucket-region");

/// The user of a request that the gateway sends to itself. A request from a socket cannot have this extension.
#[derive(Clone, Debug)]
pub(crate) struct OwnUser(pub(crate) Arc<User>);

/// Handles an S3 request.
pub(crate) async fn respond(
    State(inner): State<Arc<AppState>>,
    request: Request<Body>,
) -> Response<Body> {
    let begun = inner.clock.monotonic();
    let (asked, cross_origin, request) = note(&inner, request);
    let vary = cairn_s3::cors::vary(request.headers());
    let mut lines = Lines::default();
    let pending = Pending::of_s3(&inner, &asked, begun);
    let effect = if request.method().is_safe() {
        RequestEffect::Reads
    } else {
        RequestEffect::Writes
    };
    let (operation, outcome) =
        read_index::of_request(effect, begun, answer(&inner, request, &mut lines)).await;
    let outcome = outcome.and_then(admit_response);
    let failure = outcome.as_ref().err().map(S3Error::code);
    let mut response = match outcome {
        Ok(response) => response,
        Err(refused) => {
            asked.refused(&inner.hosts, operation, &refused);
            trail::s3_failure(&refused);
            let context = error::Context {
                request_id: &asked.id(),
                host_id: Some(&inner.settings.name),
            };
            let mut response = error::respond(&refused, asked.method(), &context).map(Body::from);
            // SDKs read the region from this header, even if their request was not signed.
            if *asked.method() == Method::HEAD
                && let Ok(region) = HeaderValue::from_bytes(region(&inner, &asked).as_bytes())
            {
                let headers = response.headers_mut();
                headers.entry(BUCKET_REGION).or_insert(region);
            }
            response
        }
    };
    if let Some(cross_origin) = cross_origin {
        let headers = response.headers_mut();
        Box::pin(cross_origin.add_headers(&inner, headers)).await;
    }
    response.headers_mut().insert(VARY, vary);
    let status = response.status();
    let took = inner.clock.monotonic().saturating_sub(begun);
    inner.metrics.answered(operation, status.as_u16(), took);
    asked.answered(&inner.hosts, operation, status, took);
    pending.answer_s3(lines, failure, response)
}

/// Notes what the response and the log need of a request. If [`respond`] borrowed the request, its
/// future would keep the memory of the request until the end.
fn note(
    inner: &AppState,
    mut request: Request<Body>,
) -> (Asked, Option<Arc<CrossOrigin>>, Request<Body>) {
    let asked = Asked::of(&request);
    let cross_origin = CrossOrigin::of(&request, &asked, &inner.hosts).map(Arc::new);
    if let Some(cross_origin) = &cross_origin {
        request.extensions_mut().insert(Arc::clone(cross_origin));
    }
    (asked, cross_origin, request)
}

/// Returns the region of the bucket of a refused request.
fn region(inner: &AppState, asked: &Asked) -> String {
    match cors::bucket(asked.host(), asked.path(), &inner.hosts) {
        Some(bucket) => inner.service.region_if_known(&bucket),
        None => inner.settings.region.clone(),
    }
}

/// Answers an S3 request. Also returns the name of the operation, for metrics and logs, and adds the lines of the
/// request in access logs.
pub(crate) async fn answer(
    gateway: &Arc<AppState>,
    request: Request<Body>,
    lines: &mut Lines,
) -> (&'static str, Result<Response<Body>, S3Error>) {
    let (is_form, is_write, request) = inspect(gateway, request);
    // This precedes the signature, because a joining site may lack the access key.
    if let Err(refused) = gateway.exchange.require_open(is_write).await {
        return ("refused", Err(refused));
    }
    if is_form {
        trail::operation(Op::PostObject.name());
        let posted = Box::pin(s3_api::post_object::post(gateway, request, lines)).await;
        return (Op::PostObject.name(), posted);
    }
    let (head, extensions, body) = match open(request) {
        Ok(opened) => opened,
        Err(refused) => return ("refused", Err(refused)),
    };
    if *head.method() == Method::OPTIONS {
        let answered = Box::pin(cors::preflight(gateway, &head)).await;
        return ("Preflight", answered);
    }
    let (sent, client, mut user) = (Arc::clone(&head), Client::of(&extensions), None);
    let (call, found) = match admit(gateway, head, extensions, &mut user).await {
        Ok((call, found)) => (Arc::new(call), found),
        Err(refused) => {
            Box::pin(lines.add_refused(gateway, &sent, client, user)).await;
            return ("refused", Err(refused));
        }
    };
    lines.add(&call);
    let name = call.op.name();
    let body = Incoming::new(body, Arc::clone(&gateway.clock)).noting(lines.receipt());
    let body = body.limited(&call.origin.user.limits);
    let outcome = s3_api::dispatch(&call, found, body).await;
    if matches!(call.op, Op::CopyObject | Op::UploadPartCopy) {
        Box::pin(lines.add_source(&call)).await;
    }
    (
        name,
        outcome.map_err(|refused| name_acl(refused, &call.head)),
    )
}

/// Adds the header that asks for an access control list to the error of a bucket without such lists.
fn name_acl(refused: S3Error, head: &Head) -> S3Error {
    if refused.code() != Code::AccessControlListNotSupported {
        return refused;
    }
    let mut names = head.headers().keys().map(HeaderName::as_str);
    match names.find(|name| acl::is_acl_header(name)) {
        Some(name) => refused.with("Header", name),
        None => refused,
    }
}

/// Returns whether a request is a form upload, whether it writes, and the request. If [`answer`] borrowed the
/// request to find out, its future would keep the memory of the request until the end.
fn inspect(gateway: &AppState, request: Request<Body>) -> (bool, bool, Request<Body>) {
    let is_form = form::is_form(&request, &gateway.hosts);
    (is_form, !request.method().is_safe(), request)
}

/// Parses the head of a request. This is not part of [`answer`], for the same reason.
fn open(request: Request<Body>) -> Result<(Arc<Head>, Extensions, Body), S3Error> {
    let (parts, body) = request.into_parts();
    let head = Head::of_s3(parts.method, &parts.uri, parts.headers)?;
    Ok((Arc::new(head), parts.extensions, body))
}

/// Decides from the head whether the request is accepted. For a GET or HEAD of an object, also
/// returns the object, because one query finds both the bucket and the object. `signer` becomes who has signed the
/// request, also if it is refused.
async fn admit(
    gateway: &Arc<AppState>,
    head: Arc<Head>,
    extensions: Extensions,
    signer: &mut Option<Arc<User>>,
) -> Result<(Call, Option<Found>), S3Error> {
    let client = Client::of(&extensions);
    let id = extensions.get::<RequestId>().copied();
    let identified = gateway.authenticator.identify_caller(&head).await;
    let (authenticated, user) = identified.inspect_err(|_| note_refused(gateway, &head))?;
    let (user, entry) = own_user(&extensions, user);
    *signer = Some(Arc::clone(&user));
    let target = Target::parse(head.host(), head.path(), &gateway.hosts)?;
    if let Some(refused) = minio::refusal(&target)
        && !Box::pin(is_bucket(gateway, minio::BUCKET)).await
    {
        return Err(refused);
    }
    let op = Op::resolve(head.method(), &target, head.query(), head.headers())
        .map_err(|refused| advised(refused, gateway, &head, &target))?;
    note_operation(op);
    s3_api::bucket_snapshot::check_operation(op, &target)?;
    let demands = headers::check(&head)?;
    minio::check_headers(&head, op, &target)?;
    if let Some(route) = head.header(ROUTE_HEADER)? {
        gateway.service.note_route(route).await?;
    }
    let head = HttpConditions::new(&gateway.service, head, client, Some(op));
    let origin = Origin {
        user,
        conditions: Arc::<HttpConditions>::clone(&head),
    };
    let (access, permit, found) = match target.bucket().filter(|_| op != Op::CreateBucket) {
        _ if s3_api::bucket_snapshot::is_managed(op, &target) => (None, None, None),
        Some(bucket) => {
            let request = BucketRequest {
                origin: &origin,
                bucket,
                expected_owner: demands.expected_bucket_owner.as_deref(),
                entry,
                if_incomplete: version::if_incomplete(&head)?,
            };
            match authorize(&gateway.service, op, &head, &target, &request).await {
                Ok((access, permit, found)) => {
                    cors::note_bucket(&extensions, access.bucket());
                    (Some(access), permit, found)
                }
                Err(refused) => {
                    return Err(Box::pin(missing(gateway, &head, bucket, refused)).await);
                }
            }
        }
        None => {
            check_in_own_account(&gateway.service, &origin, op, &head, &target)?;
            (None, None, None)
        }
    };
    let call = Call {
        gateway: Arc::clone(gateway),
        head,
        authenticated,
        origin,
        op,
        id,
        data_moves: Notify::new(),
        scheme: client.scheme(),
        target,
        access,
        permit,
    };
    Ok((call, found))
}

/// Authorizes a request that needs no existing bucket.
fn check_in_own_account(
    service: &Service,
    origin: &Origin,
    op: Op,
    head: &HttpConditions,
    target: &Target,
) -> Result<(), S3Error> {
    version::time(head)?;
    if op == Op::ListBuckets {
        return service.identities.check_bucket_list(origin).map(drop);
    }
    if let Some(bucket) = target.bucket() {
        // The handler reports invalid headers.
        let acl = acl::from_headers(head).ok().flatten();
        let ownership = head.header("x-amz-object-ownership").ok().flatten();
        let named = (acl.as_ref(), ownership);
        return service.check_new_bucket(origin, bucket, BucketAction::CreateBucket, named);
    }
    let check = |action: &&str| {
        service
            .identities
            .check_own(origin, action, Resource::Buckets)
    };
    op.actions(head.query()).iter().try_for_each(check)
}

/// Returns the user for which replication has sent a request to its own gateway, or else the caller. Such a request has no
/// signature.
fn own_user(extensions: &Extensions, caller: Arc<User>) -> (Arc<User>, Entry) {
    let is_unsigned = matches!(caller.identity, Identity::Anonymous);
    match is_unsigned.then(|| extensions.get::<OwnUser>()).flatten() {
        Some(own) => (Arc::clone(&own.0), Entry::Replication),
        None => (caller, Entry::S3),
    }
}

/// Notes an operation for the audit log. Changes of buckets and of their settings are administrative.
fn note_operation(op: Op) {
    trail::operation(op.name());
    if op.kind() == Kind::Bucket && matches!(op.method(), "PUT" | "DELETE") {
        trail::change();
    }
}

/// Notes the operation of a refused caller.
fn note_refused(gateway: &AppState, head: &Head) {
    let target = Target::parse(head.host(), head.path(), &gateway.hosts);
    let op =
        target.and_then(|target| Op::resolve(head.method(), &target, head.query(), head.headers()));
    if let Ok(op) = op {
        note_operation(op);
    }
}

/// Finds the bucket with the query that the operation needs anyway. Also returns the proof that the handler requires, unless
/// the object service decides from the input of the operation.
async fn authorize(
    service: &Service,
    op: Op,
    head: &HttpConditions,
    target: &Target,
    request: &BucketRequest<'_>,
) -> Result<(BucketAccess, Option<BucketPermit>, Option<Found>), S3Error> {
    let time = version::time(head)?;
    let (key, purpose) = match (op, target.key()) {
        (Op::GetObject, Some(key)) => (key, FoundFor::Bytes),
        (Op::HeadObject, Some(key)) => (key, FoundFor::Head),
        (Op::PutObject | Op::RenameObject | Op::DeleteObject, _) => {
            return Ok((service.open_for_write(request).await?, None, None));
        }
        (_, Some(_))
        | (
            Op::DeleteObjects
            | Op::ListMultipartUploads
            | Op::ListObjectVersions
            | Op::ListObjects
            | Op::ListObjectsV2
            | Op::PostObject,
            None,
        ) => return Ok((service.open_bucket(request).await?, None, None)),
        (_, None) => {
            let permit = Box::pin(permit_bucket(service, op, head, request)).await?;
            return Ok((BucketAccess::clone(&permit), Some(permit), None));
        }
    };
    let version = version::at_time(head, time)?;
    let (access, found) = service.find_object(request, key, version, purpose).await?;
    Ok((access, None, Some(found)))
}

/// Decides on an operation on a bucket itself.
async fn permit_bucket(
    service: &Service,
    op: Op,
    head: &HttpConditions,
    request: &BucketRequest<'_>,
) -> Result<BucketPermit, S3Error> {
    let name = op.actions(head.query()).first();
    let action = name.and_then(|name| BucketAction::parse(name));
    let action = action.ok_or_else(|| S3Error::new(Code::InternalError))?;
    // The handler reports invalid headers.
    let acl = acl::from_headers(head).ok().flatten();
    let intent = match op {
        Op::PutBucketAcl => BucketIntent::Configure {
            action,
            acl: acl.as_ref(),
            ownership: None,
        },
        Op::ListenBucketNotification => BucketIntent::Listen {
            prefix: head.query().get("prefix"),
        },
        _ => action.into(),
    };
    let access = service.open_bucket(request).await?;
    service.permit_bucket(&access, intent).await
}

/// Adds advice to the error of an operation that needs a bucket, if the request has none in its path
/// and the host name may contain it.
fn advised(refused: S3Error, gateway: &AppState, head: &Head, target: &Target) -> S3Error {
    match gateway.hosts.meant(head.host()) {
        Some(meant) if *target == Target::Service && refused.code() == Code::MethodNotAllowed => {
            S3Error::because(refused.code(), meant.explain(refused.message()))
        }
        _ => refused,
    }
}

/// Adds advice to `NoSuchBucket` if the host name contains the name of an existing bucket, which the
/// client probably meant.
async fn missing(gateway: &AppState, head: &Head, name: &BucketName, refused: S3Error) -> S3Error {
    if refused.code() != Code::NoSuchBucket {
        return refused;
    }
    match gateway.hosts.meant(head.host()) {
        Some(meant) if is_bucket(gateway, meant.bucket).await => {
            let message = meant.explain(refused.message());
            S3Error::because(refused.code(), message).with("BucketName", name.as_str())
        }
        _ => refused,
    }
}

async fn is_bucket(gateway: &AppState, label: &str) -> bool {
    match BucketName::parse(&label.to_ascii_lowercase()) {
        Ok(name) => matches!(gateway.service.bucket(&name).await, Ok(Some(_))),
        Err(_) => false,
    }
}
