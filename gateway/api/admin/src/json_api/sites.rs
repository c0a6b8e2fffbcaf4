//! `/v1/sites`, `/v1/site` and the routes of buckets that are about several sites.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::sites::{
    Bandwidth, BucketOptions, Comparison, ConflictPage, DefaultsChange, Digest, JoinCheck, Joining,
    LeaveRequest, NewSite, OptionsChange, RepairRequest, Report, ShareRequest, SiteDeparture,
    SiteToken,
};
use cairn_exchange::SiteError;
use cairn_requests::json;
use cairn_s3::Query;
use cairn_service::access::BucketAction;
use cairn_wire::metadata::Bucket;
use http::{Request, Response, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use utoipa::OpenApi;

use super::replication::{CHANGE, READ, admit_to_bucket};
use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(
    list,
    relocate,
    remove,
    repair,
    token,
    join,
    check_join,
    leave,
    limit,
    change_defaults,
    share,
    digest,
    differences,
    conflicts,
    options,
    change_options,
    tunnel
))]
pub(super) struct Description;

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
    reply(StatusCode::OK, &outcome?)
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

/// Shows the sites, and what each lacks of this one
#[utoipa::path(
    get, path = "/v1/sites", operation_id = "sites", tag = "sites",
    responses((status = 200, body = Report))
)]
pub(crate) async fn list(State(gateway): Gateway, request: Request<Body>) -> Answer {
    admit(&gateway, request).await?;
    done(gateway.exchange.report().await)
}

/// Replaces the addresses of a site
///
/// The request needs only `addresses`.
#[utoipa::path(
    put, path = "/v1/sites/{name}", operation_id = "relocateSite", tag = "sites",
    params(("name" = String, Path, example = "east")),
    request_body(content = NewSite, example = json!({"addresses": ["s3.east.example:9200"]})),
    responses((status = 200, body = Report))
)]
pub(crate) async fn relocate(
    State(gateway): Gateway,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Answer {
    let site = read(&gateway, request, "the addresses of a site").await?;
    gateway.exchange.relocate(&name, site).await?;
    done(gateway.exchange.report().await)
}

/// Removes another site permanently
///
/// The site need not be reachable. The removal is refused while one of the two sites is known to need the other's data.
#[utoipa::path(
    delete, path = "/v1/sites/{name}", operation_id = "removeSite", tag = "sites",
    params(
        ("name" = String, Path, example = "west"),
        ("force" = Option<bool>, Query, description = "Removes the site although data can be lost.")
    ),
    responses((status = 200, body = Report))
)]
pub(crate) async fn remove(
    State(gateway): Gateway,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Answer {
    let query = Query::try_from(request.uri().query());
    admit(&gateway, request).await?;
    if query?.get("force") != Some("true") {
        gateway.exchange.check_removal(&name).await?;
    }
    gateway.exchange.remove(&name).await?;
    done(gateway.exchange.report().await)
}

/// Makes this site and another one fetch what they lack of each other
///
/// The repair continues in the background.
#[utoipa::path(
    post, path = "/v1/sites/{name}/repair", operation_id = "repairSite", tag = "sites",
    params(("name" = String, Path, example = "west")),
    request_body(content = RepairRequest, example = json!({"buckets": ["photos"]})),
    responses((status = 200, body = Report))
)]
pub(crate) async fn repair(
    State(gateway): Gateway,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Answer {
    let asked = read(&gateway, request, "the buckets of a repair").await?;
    gateway.exchange.repair(&name, asked).await?;
    done(gateway.exchange.report().await)
}

/// Returns a token with which one cluster can join within an hour
///
/// The first token needs a name, and `addresses` or `call`. It makes the cluster a site.
#[utoipa::path(
    post, path = "/v1/site/token", operation_id = "siteToken", tag = "sites",
    request_body(content = NewSite, example = json!({"name": "east", "addresses": ["s3.east.example:9200"], "versioning": true})),
    responses((status = 200, body = SiteToken))
)]
pub(crate) async fn token(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let site = read(&gateway, request, "a site").await?;
    let token = gateway.exchange.token(site).await?;
    reply(StatusCode::OK, &SiteToken { token })
}

/// Joins other sites: empty, with data, or after a removal
#[utoipa::path(
    post, path = "/v1/site/join", operation_id = "joinSites", tag = "sites",
    request_body(content = Joining, example = json!({"token": "cairn-site-1.…", "name": "west", "addresses": ["s3.west.example:9200"]})),
    responses((status = 200, body = Report))
)]
pub(crate) async fn join(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let joining = read(&gateway, request, "a token and a site").await?;
    let join_warnings = gateway.exchange.join(joining).await?;
    done(gateway.exchange.report().await.map(|mut report| {
        report.join_warnings = join_warnings;
        report
    }))
}

/// Shows what keeps this cluster from joining, and changes nothing
#[utoipa::path(
    post, path = "/v1/site/join-check", operation_id = "checkJoin", tag = "sites",
    request_body(content = Joining, example = json!({"token": "cairn-site-1.…", "name": "west", "addresses": ["s3.west.example:9200"]})),
    responses((status = 200, body = JoinCheck))
)]
pub(crate) async fn check_join(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let joining = read(&gateway, request, "a token and a site").await?;
    done(gateway.exchange.check_join(&joining).await)
}

/// Makes this site an ordinary store
#[utoipa::path(
    post, path = "/v1/site/leave", operation_id = "leaveSites", tag = "sites",
    request_body(content = LeaveRequest, example = json!({"force": false})),
    responses((status = 200, body = SiteDeparture))
)]
pub(crate) async fn leave(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let asked = read(&gateway, request, "a request to leave").await?;
    done(gateway.exchange.leave(asked).await)
}

/// Replaces the limits for what this site receives
#[utoipa::path(
    put, path = "/v1/site/bandwidth", operation_id = "limitSite", tag = "sites",
    request_body(content = Bandwidth, example = json!({"limit": "10MB", "schedule": ["mon-fri 08:00-18:00 1MB"]})),
    responses((status = 200, body = Bandwidth))
)]
pub(crate) async fn limit(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let bandwidth = read(&gateway, request, "a bandwidth").await?;
    done(gateway.exchange.limit(&bandwidth).await.map(|()| bandwidth))
}

/// Changes the defaults for the new buckets of this site
#[utoipa::path(
    put, path = "/v1/site/defaults", operation_id = "changeSiteDefaults", tag = "sites",
    request_body(content = DefaultsChange, example = json!({"versioning": false})),
    responses((status = 200, body = Report))
)]
pub(crate) async fn change_defaults(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let change = read(&gateway, request, "the defaults for new buckets").await?;
    gateway.exchange.change_defaults(change).await?;
    done(gateway.exchange.report().await)
}

/// Shares a local bucket with all other sites, permanently
#[utoipa::path(
    post, path = "/v1/site/share", operation_id = "shareBucket", tag = "sites",
    request_body(content = ShareRequest, example = json!({"bucket": "photos"})),
    responses((status = 200, body = Report))
)]
pub(crate) async fn share(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let asked = read(&gateway, request, "a local bucket").await?;
    gateway.exchange.share(&asked).await?;
    done(gateway.exchange.report().await)
}

/// Carries the connection of another site in a WebSocket
///
/// Other sites prove their keys inside the WebSocket. The gateway needs `--sites`.
#[utoipa::path(get, path = "/v1/site/tunnel", operation_id = "siteTunnel", tag = "sites", responses((status = 101)))]
#[expect(dead_code, reason = "the gateway has the handler")]
fn tunnel() {}

/// Returns what is equal at all sites that have the same bucket
///
/// The policies must allow s3:ListBucketVersions on the bucket.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/digest", operation_id = "bucketDigest", tag = "sites",
    responses((status = 200, body = Digest))
)]
pub(crate) async fn digest(
    State(gateway): Gateway,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Answer {
    let (bucket, _) = admit_to_bucket(&gateway, &bucket, LIST, request).await?;
    done(gateway.exchange.digest(&bucket).await)
}

/// Compares a bucket with that of another site for a few seconds
///
/// The policies must allow s3:ListBucketVersions on the bucket.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/differences/{site}", operation_id = "bucketDifferences", tag = "sites",
    params(("site" = String, Path, example = "west"), ("after" = Option<String>, Query, description = "The `next` of the previous page.")),
    responses((status = 200, body = Comparison))
)]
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

/// Lists the keys that two sites have written concurrently
///
/// The policies must allow s3:ListBucketVersions on the bucket.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/conflicts", operation_id = "bucketConflicts", tag = "sites",
    params(("after" = Option<String>, Query, description = "The `next` of the previous page.")),
    responses((status = 200, body = ConflictPage))
)]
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

/// Shows how sites treat the changes of a bucket
///
/// The policies must allow s3:GetReplicationConfiguration on the bucket.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/site-options", operation_id = "siteOptions", tag = "sites",
    responses((status = 200, body = BucketOptions))
)]
pub(crate) async fn options(
    State(gateway): Gateway,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Answer {
    let (bucket, _) = admit_to_bucket(&gateway, &bucket, READ, request).await?;
    done(gateway.exchange.options(&bucket, None).await)
}

/// Changes the multi-site options that the request names
///
/// The policies must allow s3:PutReplicationConfiguration on the bucket.
#[utoipa::path(
    put, path = "/v1/buckets/{bucket}/site-options", operation_id = "changeSiteOptions", tag = "sites",
    request_body(content = OptionsChange, example = json!({"preferred_site": "east"})),
    responses((status = 200, body = BucketOptions))
)]
pub(crate) async fn change_options(
    State(gateway): Gateway,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Answer {
    let (bucket, document) = admit_to_bucket(&gateway, &bucket, CHANGE, request).await?;
    let change = json::read(&document, "the options of a bucket").map_err(ApiError::invalid)?;
    done(gateway.exchange.options(&bucket, Some(change)).await)
}
