//! `/v1/sites`, `/v1/site` and the routes of buckets that are about several sites.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_exchange::SiteError;
use cairn_requests::json;
use cairn_s3::Query;
use cairn_service::access::BucketAction;
use cairn_wire::metadata::Bucket;
use http::{Request, Response, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::admit;
use super::replication::{CHANGE, READ, admit_to_bucket};
use crate::api_error::ApiError;
use crate::state::AdminState;

type Gateway = State<Arc<AdminState>>;
type Answer = Result<Response<Body>, ApiError>;

/// The actions for what depends on all versions of a bucket.
const LIST: &[BucketAction] = &[BucketAction::ListBucketVersions];

impl From<SiteError> for ApiError {
    fn from(error: SiteError) -> Self {
        match error {
            SiteError::Invalid(why) => Self::invalid(why),
            SiteError::NoSuchSite(name) => Self::new(
                StatusCode::NOT_FOUND,
                "NoSuchSite",
                format!("no site is named {name:.80}"),
            ),
            SiteError::Conflict(why) => Self::new(StatusCode::CONFLICT, "InvalidSiteState", why),
            SiteError::OtherSite(why) => Self::new(StatusCode::BAD_GATEWAY, "OtherSiteFailed", why),
            SiteError::Other(error) => error.into(),
        }
    }
}

fn done(outcome: Result<impl Serialize, SiteError>) -> Answer {
    Ok(json::answer(StatusCode::OK, &json!(outcome?)))
}

async fn read<T: DeserializeOwned>(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
    what: &str,
) -> Result<T, ApiError> {
    json::read(&admit(gateway, request).await?, what).map_err(ApiError::invalid)
}

/// Admits a request for a page that names versions of a bucket.
async fn admit_to_page(
    gateway: &Arc<AdminState>,
    bucket: &str,
    request: Request<Body>,
) -> Result<(Bucket, Query), ApiError> {
    let query = Query::parse(request.uri().query().unwrap_or_default())?;
    let (bucket, _) = admit_to_bucket(gateway, bucket, LIST, request).await?;
    Ok((bucket, query))
}

/// `GET /v1/sites`
pub(crate) async fn list(State(gateway): Gateway, request: Request<Body>) -> Answer {
    admit(&gateway, request).await?;
    done(gateway.exchange.report().await)
}

/// `PUT /v1/sites/{name}`
pub(crate) async fn relocate(
    State(gateway): Gateway,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Answer {
    let site = read(&gateway, request, "the addresses of a site").await?;
    gateway.exchange.relocate(&name, site).await?;
    done(gateway.exchange.report().await)
}

/// `DELETE /v1/sites/{name}`
pub(crate) async fn remove(
    State(gateway): Gateway,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Answer {
    admit(&gateway, request).await?;
    gateway.exchange.remove(&name).await?;
    done(gateway.exchange.report().await)
}

/// `POST /v1/sites/{name}/repair`
pub(crate) async fn repair(
    State(gateway): Gateway,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Answer {
    let asked = read(&gateway, request, "the buckets of a repair").await?;
    gateway.exchange.repair(&name, asked).await?;
    done(gateway.exchange.report().await)
}

/// `POST /v1/site/token`
pub(crate) async fn token(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let site = read(&gateway, request, "a site").await?;
    done(
        gateway
            .exchange
            .token(site)
            .await
            .map(|token| json!({ "token": token })),
    )
}

/// `POST /v1/site/join`
pub(crate) async fn join(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let joining = read(&gateway, request, "a token and a site").await?;
    let join_warnings = gateway.exchange.join(joining).await?;
    done(gateway.exchange.report().await.map(|mut report| {
        report.join_warnings = join_warnings;
        report
    }))
}

/// `POST /v1/site/join-check`
pub(crate) async fn check_join(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let joining = read(&gateway, request, "a token and a site").await?;
    done(gateway.exchange.check_join(&joining).await)
}

/// `POST /v1/site/leave`
pub(crate) async fn leave(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let asked = read(&gateway, request, "a request to leave").await?;
    done(gateway.exchange.leave(asked).await)
}

/// `PUT /v1/site/bandwidth`
pub(crate) async fn limit(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let bandwidth = read(&gateway, request, "a bandwidth").await?;
    done(gateway.exchange.limit(&bandwidth).await.map(|()| bandwidth))
}

/// `PUT /v1/site/defaults`
pub(crate) async fn change_defaults(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let change = read(&gateway, request, "the defaults for new buckets").await?;
    gateway.exchange.change_defaults(change).await?;
    done(gateway.exchange.report().await)
}

/// `POST /v1/site/share`
pub(crate) async fn share(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let asked = read(&gateway, request, "a local bucket").await?;
    gateway.exchange.share(&asked).await?;
    done(gateway.exchange.report().await)
}

/// `GET /v1/buckets/{bucket}/digest`
pub(crate) async fn digest(
    State(gateway): Gateway,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Answer {
    let (bucket, _) = admit_to_bucket(&gateway, &bucket, LIST, request).await?;
    done(gateway.exchange.digest(&bucket).await)
}

/// `GET /v1/buckets/{bucket}/differences/{site}`
pub(crate) async fn differences(
    State(gateway): Gateway,
    Path((bucket, site)): Path<(String, String)>,
    request: Request<Body>,
) -> Answer {
    let (bucket, query) = admit_to_page(&gateway, &bucket, request).await?;
    done(
        gateway
            .exchange
            .compare(&bucket, &site, query.non_empty("after"))
            .await,
    )
}

/// `GET /v1/buckets/{bucket}/conflicts`
pub(crate) async fn conflicts(
    State(gateway): Gateway,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Answer {
    let (bucket, query) = admit_to_page(&gateway, &bucket, request).await?;
    done(
        gateway
            .exchange
            .conflicts(&bucket, query.non_empty("after"))
            .await,
    )
}

/// `GET /v1/buckets/{bucket}/site-options`
pub(crate) async fn options(
    State(gateway): Gateway,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Answer {
    let (bucket, _) = admit_to_bucket(&gateway, &bucket, READ, request).await?;
    done(gateway.exchange.options(&bucket, None).await)
}

/// `PUT /v1/buckets/{bucket}/site-options`
pub(crate) async fn change_options(
    State(gateway): Gateway,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Answer {
    let (bucket, document) = admit_to_bucket(&gateway, &bucket, CHANGE, request).await?;
    let change = json::read(&document, "the options of a bucket").map_err(ApiError::invalid)?;
    done(gateway.exchange.options(&bucket, Some(change)).await)
}
