//! The websites of buckets.
//!
//! ```text
//!   host below a domain of websites ── settings of the bucket ─┬─ redirection
//!                                                              ├─ object, with the access of everyone
//!                                                              ├─ redirection to the folder, or by a rule
//!                                                              └─ error document, or an error page
//! ```
//!
//! A visitor is always anonymous: signatures, session tokens and the query have no effect. Requests to these hosts
//! never reach S3, `/cas` or the admin API.

mod visit;

use std::pin::Pin;
use std::sync::Arc;

use axum::body::Body;
use cairn_requests::trail;
use cairn_s3::settings::Settings;
use cairn_s3::{BucketName, Code, Kind, S3Error, cors, error, website};
use http::header::{HOST, VARY};
use http::request::Parts;
use http::{Method, Request, Response};

use self::visit::Visit;
use crate::access_lines::Lines;
use crate::request_log::Asked;
use crate::state::AppState;
use crate::traces;

/// The name of these requests in metrics.
const OPERATION: &str = "Website";

/// An error, and the reason why the error document was not sent.
#[derive(Debug)]
struct Failure {
    error: S3Error,
    document: Option<S3Error>,
}

impl From<S3Error> for Failure {
    fn from(error: S3Error) -> Self {
        let document = None;
        Self { error, document }
    }
}

/// Returns whether a request is for a website, and not for S3 or another API.
pub(crate) fn is_asked<B>(gateway: &AppState, request: &Request<B>) -> bool {
    !gateway.sites.is_empty() && bucket_of(gateway, request).is_some()
}

/// Returns the bucket of the website that a request is for.
fn bucket_of<B>(gateway: &AppState, request: &Request<B>) -> Option<Result<BucketName, S3Error>> {
    let header = request.headers().get(HOST);
    let header = header.and_then(|host| host.to_str().ok());
    let authority = request.uri().authority().map(|host| host.as_str());
    gateway
        .sites
        .bucket_of(header.or(authority).unwrap_or_default())
}

/// Answers a request for a website. The future is boxed here, because that of every other request would
/// otherwise have room for it.
pub(crate) fn answer(
    gateway: &Arc<AppState>,
    request: Request<Body>,
) -> Pin<Box<dyn Future<Output = Response<Body>> + Send + '_>> {
    Box::pin(visit(gateway, request))
}

async fn visit(gateway: &Arc<AppState>, request: Request<Body>) -> Response<Body> {
    let begun = gateway.clock.monotonic();
    trail::operation(OPERATION);
    let asked = Asked::of(&request);
    let bucket = bucket_of(gateway, &request);
    let bucket = bucket.unwrap_or_else(|| Err(S3Error::new(Code::NoSuchBucket)));
    trail::bucket(bucket.as_ref().ok().map(BucketName::as_str));
    let (parts, _body) = request.into_parts();
    let answered = match &bucket {
        Ok(bucket) => enter(gateway, &parts, bucket, &asked).await,
        Err(refused) => Err(refused.clone()),
    };
    let mut response = answered.unwrap_or_else(|refused| page(gateway, &asked, &refused.into()));
    let vary = cors::vary(&parts.headers);
    response.headers_mut().insert(VARY, vary);
    let status = response.status();
    let took = gateway.clock.monotonic().saturating_sub(begun);
    gateway.metrics.answered(OPERATION, status.as_u16(), took);
    traces::name(OPERATION);
    asked.visited(bucket.as_ref().map_or("", BucketName::as_str), status, took);
    let lines = match &bucket {
        Ok(bucket) => Lines::of_visit(gateway, bucket, &parts).await,
        Err(_) => Lines::default(),
    };
    lines.follow(gateway, &asked, None, begun, response)
}

/// Reads the settings of the bucket, answers the request, and adds the CORS headers.
async fn enter(
    gateway: &Arc<AppState>,
    parts: &Parts,
    bucket: &BucketName,
    asked: &Asked,
) -> Result<Response<Body>, S3Error> {
    gateway.exchange.require_open(false).await?;
    let settings = gateway.service.settings_of(bucket).await?;
    let settings = settings
        .ok_or_else(|| S3Error::new(Code::NoSuchBucket).with("BucketName", bucket.as_str()))?;
    if parts.method == Method::OPTIONS {
        let request = cors::preflight(&parts.headers)?;
        let answered = cors::answer(&request, settings.cors.as_ref(), Kind::Object)?;
        return Ok(answered.map(Body::from));
    }
    let answered = serve(gateway, parts, bucket, &settings).await;
    let mut response = answered.unwrap_or_else(|failure| page(gateway, asked, &failure));
    if let Some(rules) = &settings.cors
        && let Some(request) = cors::request(&parts.method, &parts.headers)
    {
        cors::add_headers(response.headers_mut(), &request, rules);
    }
    Ok(response)
}

async fn serve(
    gateway: &Arc<AppState>,
    parts: &Parts,
    bucket: &BucketName,
    settings: &Settings,
) -> Result<Response<Body>, Failure> {
    if !matches!(parts.method, Method::GET | Method::HEAD) {
        let refused = S3Error::new(Code::MethodNotAllowed)
            .with("Method", parts.method.as_str())
            .with("ResourceType", "OBJECT");
        return Err(refused.header("allow", "GET, HEAD").into());
    }
    let Some(site) = &settings.website else {
        let missing = S3Error::new(Code::NoSuchWebsiteConfiguration);
        return Err(missing.with("BucketName", bucket.as_str()).into());
    };
    Visit::new(gateway, parts, bucket)?.answer(site).await
}

/// Renders the page of an error, and logs an error that is not the fault of the visitor.
fn page(gateway: &AppState, asked: &Asked, failure: &Failure) -> Response<Body> {
    let Failure { error, document } = failure;
    trail::s3_failure(error);
    if error.status() >= 500 || error.code() == Code::DataLost {
        let id = asked.id();
        let (id, method, path) = (id.as_str(), asked.method().as_str(), asked.path());
        let (code, reason) = (error.code().as_str(), error.message());
        tracing::warn!(id, method, path, code, reason, "a website cannot be served");
    }
    let context = error::Context {
        request_id: &asked.id(),
        host_id: Some(&gateway.settings.name),
    };
    website::page(error, document.as_ref(), asked.method(), &context).map(Body::from)
}

#[cfg(test)]
mod tests;
