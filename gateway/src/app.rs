//! The router. It separates health checks, metrics, the admin API, the chunk API, IAM and STS from S3.
//!
//! ```text
//!   request ── id ─┬─ query_api                      IAM and STS, by the scope of the signature
//!                  ├─ router ─┬─ /v1/...           the admin API
//!                  │          ├─ /cas/...          the chunk API
//!                  │          └─ /health  /health/live  /health/ready  /health/writes  /metrics  /minio/health/...
//!                  ├─ control                        S3 Control, by a header that only its requests have
//!                  ├─ /minio/admin/...               MinIO's admin API
//!                  ├─ S3 pipeline
//!                  └─ website, if the host is below a domain of websites
//!           <── x-amz-request-id, x-amz-id-2, Server, Date ──┘
//! ```
//!
//! Buckets can be named `health`, `metrics` and `minio`. A request is a health check or a query of the
//! metrics only if it is an unsigned GET or HEAD of one of these paths, and `/health` has no
//! query. If the host names a bucket, all paths are object keys.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::IntoResponse as _;
use axum::routing::{any, get};
use cairn_admin::{json_api, minio_admin};
use cairn_api::route::Route as _;
use cairn_api::routes;
use cairn_data::origin::{self, Cause};
use cairn_model::RowVersion;
use cairn_requests::{admit_response, json::JsonError};
use cairn_rpc::trace;
use cairn_s3::target::RESERVED_SEGMENTS;
use cairn_s3::{Kind, S3Error, Target, Timestamp, error};
use cairn_telemetry::RequestId;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either};
use http::header::{AUTHORIZATION, DATE, HeaderName, HeaderValue, SERVER, VARY};
use http::{Method, Request, Response};
use tower::ServiceExt;

use crate::audit::Audit;
use crate::cors::CrossOrigin;
use crate::health::HealthChecks;
use crate::observers::ObservedRequest;
use crate::request_log::{self, Asked};
use crate::state::AppState;
use crate::{
    access_lines, admin, backoff, cas, changes, control, health, pipeline, query_api, site_tunnel,
    traces, website,
};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-amz-request-id");
const HOST_ID: HeaderName = HeaderName::from_static("x-amz-id-2");
/// The position of the last change that a request has made.
const POSITION: HeaderName = HeaderName::from_static("x-cairn-position");

/// With a query, the path belongs to a bucket, because only clients of S3 send one.
const HEALTH: &str = "/health";
/// The paths for health checks and metrics. They need no signature. Clients of MinIO, and what waits for their server,
/// ask for the last five.
pub(crate) const ABOUT_THE_SERVER: [&str; 10] = [
    HEALTH,
    "/health/live",
    "/health/ready",
    "/health/writes",
    "/metrics",
    "/minio/health/live",
    "/minio/health/ready",
    "/minio/health/cluster",
    "/minio/health/cluster/read",
    "/minio/v2/metrics/cluster",
];

/// Creates the router with all routes except S3's own.
pub(crate) fn router(inner: Arc<AppState>, checks: Arc<HealthChecks>) -> Router {
    let checks = Router::new()
        .route(HEALTH, get(health::summary))
        .route("/health/live", get(health::live))
        .route("/health/ready", get(health::ready))
        .route("/health/writes", get(health::writes))
        .route("/minio/health/live", get(health::live))
        .route("/minio/health/ready", get(health::ready))
        .route("/minio/health/cluster", get(health::of_minio_cluster))
        .route("/minio/health/cluster/read", get(health::ready))
        .with_state(checks);
    Router::new()
        .merge(checks)
        .route("/metrics", get(health::metrics))
        .route("/minio/v2/metrics/cluster", get(health::metrics))
        .merge(json_api::router(Arc::clone(&inner.admin)))
        .route(routes::Changes::DECLARATION.path, get(changes::read))
        .route(routes::Stream::DECLARATION.path, get(changes::stream))
        .route(routes::SiteTunnel::DECLARATION.path, get(site_tunnel::open))
        .route("/cas/{*rest}", any(cas::answer))
        .fallback(pipeline::respond)
        .with_state(inner)
}

/// Routes a request and returns the response. Every response gets the ID of the request and the
/// other common headers. An `async fn` would store the request twice.
pub(crate) fn respond<'a>(
    inner: &'a Arc<AppState>,
    router: &'a Router,
    mut request: Request<Body>,
) -> impl Future<Output = Response<Body>> + use<'a> {
    let cause = Cause::new(inner.ids.draw());
    let protocol = identify(inner, cause.request(), &mut request);
    let (context, name) = traces::context(inner, cause.request(), &request);
    let is_visit = matches!(protocol, Protocol::Website);
    // A read can make changes too, if it fetches an object that is being imported.
    let is_write = !request.method().is_safe();
    // Visitors of websites are anonymous, and each missing page can be a refusal. Only a log of all reads needs them.
    let audit = inner
        .audit
        .get()
        .filter(|_| !is_visit || inner.service.logs.audits_reads());
    let handled = if audit.is_some() || inner.admin.trace_listeners.is_active() {
        let cause = Arc::clone(&cause);
        Either::Right(Box::pin(observed(
            inner, audit, cause, router, protocol, request,
        )))
    } else {
        Either::Left(origin::follow(
            &cause,
            route(inner, router, protocol, request),
        ))
    };
    let handled = trace::respond(context, name, handled.map(traces::answered));
    handled.map(move |mut response| {
        stamp(inner, cause.request(), &mut response);
        if !is_visit {
            isolate_from_console(inner, &mut response);
        }
        if let Some(allowance) = cause.allowance() {
            backoff::add_allowance(response.headers_mut(), allowance);
        }
        if let Some(position) = cause.position().filter(|_| is_write).and_then(header_of) {
            response.headers_mut().insert(POSITION, position);
        }
        response
    })
}

/// Keeps a stored web page from acting as a signed-in user, if a proxy serves the console and S3 under one origin. A
/// sandbox gives the page an origin of its own.
fn isolate_from_console(inner: &AppState, response: &mut Response<Body>) {
    let console = inner.console.as_ref();
    if console.is_some_and(|console| console.settings().shares_origin_with_s3()) {
        let sandbox = const { HeaderValue::from_static("sandbox") };
        let headers = response.headers_mut();
        headers.append(http::header::CONTENT_SECURITY_POLICY, sandbox);
    }
}

fn header_of(position: RowVersion) -> Option<HeaderValue> {
    let mut digits = [0; 2 * RowVersion::LEN];
    hex::encode_to_slice(position.to_bytes(), &mut digits).ok()?;
    HeaderValue::from_bytes(&digits).ok()
}

/// What a request belongs to, apart from IAM and STS.
enum Protocol {
    Website,
    S3Control,
    /// MinIO's admin API, unless the request is for an object in a bucket named `minio`.
    MinioAdmin,
    S3,
    /// One of the routes of [`router`].
    Other,
}

/// Adds its ID to a request and returns what the request belongs to.
fn identify(inner: &AppState, id: RequestId, request: &mut Request<Body>) -> Protocol {
    request.extensions_mut().insert(id);
    if website::is_asked(inner, request) {
        Protocol::Website
    } else if control::is_asked(request) {
        Protocol::S3Control
    } else if minio_admin::has_path(request) && !is_below_virtual_host(inner, request) {
        Protocol::MinioAdmin
    } else if is_s3(inner, request) {
        Protocol::S3
    } else {
        Protocol::Other
    }
}

/// Returns the future that handles a request. It is boxed, because the callers and hyper move it in memory several times.
fn route<'a>(
    inner: &'a Arc<AppState>,
    router: &Router,
    protocol: Protocol,
    mut request: Request<Body>,
) -> BoxFuture<'a, Response<Body>> {
    let is_visit = matches!(protocol, Protocol::Website);
    if !is_visit && let Some(answer) = query_api::answer(inner, &mut request) {
        return answer;
    }
    match protocol {
        Protocol::S3 => match landing_page(inner, &request) {
            Some(page) => Box::pin(std::future::ready(page)),
            None => Box::pin(pipeline::respond(State(Arc::clone(inner)), request)),
        },
        Protocol::S3Control => control::answer(inner, request),
        Protocol::MinioAdmin => Box::pin(admin::answer_minio(inner, request)),
        Protocol::Website => website::answer(inner, request),
        Protocol::Other => {
            let router = router.clone();
            Box::pin(access_lines::follow(inner, request, |request| {
                router.oneshot(request).map(|response| match response {
                    Ok(response) => admit_response::<_, JsonError>(response).into_response(),
                    Err(never) => match never {},
                })
            }))
        }
    }
}

/// Routes a request, and records it for the audit log and the live trace.
async fn observed(
    inner: &Arc<AppState>,
    audit: Option<&Audit>,
    cause: Arc<Cause>,
    router: &Router,
    protocol: Protocol,
    request: Request<Body>,
) -> Response<Body> {
    let api = match (&protocol, query_api::Api::of(&request)) {
        (Protocol::Website, _) => "web",
        (_, Some(api)) => api.name(),
        (Protocol::S3 | Protocol::S3Control, None) => "s3",
        (Protocol::MinioAdmin, None) => "admin",
        (Protocol::Other, None) => "cairn",
    };
    let observed = ObservedRequest::new(inner, audit, Some(&cause), api, &request);
    let routed = origin::follow(&cause, route(inner, router, protocol, request));
    observed.follow(routed).await
}

/// Creates the response to a request that is refused before it is routed.
pub(crate) fn refuse<B>(
    inner: &AppState,
    request: &Request<B>,
    refused: &S3Error,
) -> Response<Body> {
    let id = inner.ids.draw();
    let context = error::Context {
        request_id: &id.short(),
        host_id: Some(&inner.settings.name),
    };
    let mut response = error::respond(refused, request.method(), &context).map(Body::from);
    let asked = Asked::of(request);
    if !website::is_asked(inner, request)
        && let Some(cross_origin) = CrossOrigin::of(request, &asked, &inner.hosts)
    {
        cross_origin.add_known_headers(inner, response.headers_mut());
    }
    let vary = cairn_s3::cors::vary(request.headers());
    response.headers_mut().insert(VARY, vary);
    stamp(inner, id, &mut response);
    if inner.admin.trace_listeners.is_active() {
        ObservedRequest::new(inner, None, None, "http", request).refuse(refused, &response);
    }
    response
}

fn stamp(inner: &AppState, id: RequestId, response: &mut Response<Body>) {
    backoff::add_retry_after(response, id);
    let headers = response.headers_mut();
    let date = Timestamp::from_millis(inner.clock.wall()).http_date_bytes();
    let host_id = request_log::host_id(&inner.settings.name, id);
    headers.insert(SERVER, const { HeaderValue::from_static("Cairn") });
    if let Ok(id) = HeaderValue::from_bytes(&id.short_digits()) {
        headers.insert(REQUEST_ID, id);
    }
    if let Ok(host_id) = HeaderValue::try_from(host_id) {
        headers.insert(HOST_ID, host_id);
    }
    if let Ok(date) = HeaderValue::from_bytes(&date) {
        headers.insert(DATE, date);
    }
}

/// Returns the page that names the console, if a browser has opened the bare address of this port.
fn landing_page(inner: &AppState, request: &Request<Body>) -> Option<Response<Body>> {
    let is_root = request.uri().path_and_query()?.as_str() == "/";
    if !is_root || request.method() != Method::GET || is_below_virtual_host(inner, request) {
        return None;
    }
    inner.console.as_ref()?.landing_page(request)
}

/// Returns whether a request belongs to S3.
fn is_s3(inner: &AppState, request: &Request<Body>) -> bool {
    let path = request.uri().path();
    let mut segments = path.trim_start_matches('/').split('/');
    let is_reserved = segments
        .next()
        .is_some_and(|first| RESERVED_SEGMENTS.contains(&first));
    let is_about_the_server = ABOUT_THE_SERVER.contains(&path)
        && matches!(*request.method(), Method::GET | Method::HEAD)
        && (path != HEALTH || request.uri().query().is_none())
        && !is_signed(request);
    if !is_reserved && !is_about_the_server {
        return true;
    }
    is_below_virtual_host(inner, request)
}

/// Returns whether the host names a bucket. The whole path is then an object key.
fn is_below_virtual_host(inner: &AppState, request: &Request<Body>) -> bool {
    let asked = Asked::of(request);
    Target::parse(asked.host(), "/", &inner.hosts).is_ok_and(|target| target.kind() == Kind::Bucket)
}

/// Returns whether an S3 client signed the request, with any version of the signature, in a header
/// or in the URL.
fn is_signed(request: &Request<Body>) -> bool {
    let authorization = request.headers().get(AUTHORIZATION);
    let query = request.uri().query().unwrap_or_default();
    let is_of_signature = |pair: &str| {
        let name = pair.split('=').next().unwrap_or_default();
        name.eq_ignore_ascii_case("X-Amz-Signature") || name == "AWSAccessKeyId"
    };
    authorization.is_some_and(|value| value.as_bytes().starts_with(b"AWS"))
        || query.split('&').any(is_of_signature)
}
