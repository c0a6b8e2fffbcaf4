//! `/v1/sites`, `/v1/site` and the routes of buckets that are about several sites.

use cairn_api::routes;
use cairn_api::sites::{
    Bandwidth, BucketOptions, Comparison, ConflictPage, Digest, JoinCheck, Report, SiteDeparture,
    SiteToken, TokenList,
};
use cairn_exchange::SiteError;
use cairn_identity::Credentials;
use cairn_service::access::BucketAction;
use http::StatusCode;

use super::call::Call;
use super::replication::{CHANGE, READ, permitted_bucket};
use crate::api_error::{ApiError, ApiResult};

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

pub(super) async fn list(call: Call<routes::Sites>) -> ApiResult<Report> {
    Ok(call.exchange.report().await?)
}

pub(super) async fn relocate(call: Call<routes::RelocateSite>) -> ApiResult<Report> {
    let site = call.document("the addresses of a site")?;
    call.exchange.relocate(&call.route.name, site).await?;
    Ok(call.exchange.report().await?)
}

pub(super) async fn remove(call: Call<routes::RemoveSite>) -> ApiResult<Report> {
    if call.query().get("force") != Some("true") {
        call.exchange.check_removal(&call.route.name).await?;
    }
    call.exchange.remove(&call.route.name).await?;
    Ok(call.exchange.report().await?)
}

pub(super) async fn repair(call: Call<routes::RepairSite>) -> ApiResult<Report> {
    let asked = call.document("the buckets of a repair")?;
    call.exchange.repair(&call.route.name, asked).await?;
    Ok(call.exchange.report().await?)
}

pub(super) async fn token(call: Call<routes::SiteToken>) -> ApiResult<SiteToken> {
    let site = call.document("a site")?;
    let signature = call.caller.signature.as_ref();
    let credentials = Credentials {
        access_key: signature.map_or("", |signature| signature.access_key()),
        session_token: call.caller.head.session_token()?,
    };
    let identities = &call.service.identities;
    let creator = identities.store_caller(&call.origin, credentials).await?;
    let token = call.exchange.token(site, creator).await?;
    Ok(SiteToken { token })
}

pub(super) async fn list_tokens(call: Call<routes::SiteTokens>) -> ApiResult<TokenList> {
    Ok(call.exchange.list_tokens().await?)
}

pub(super) async fn revoke_tokens(call: Call<routes::RevokeSiteToken>) -> ApiResult<TokenList> {
    Ok(call.exchange.revoke_tokens(call.query().get("id")).await?)
}

pub(super) async fn join(call: Call<routes::JoinSites>) -> ApiResult<Report> {
    let joining = call.document("a token and a site")?;
    let join_warnings = call.exchange.join(joining).await?;
    let mut report = call.exchange.report().await?;
    report.join_warnings = join_warnings;
    Ok(report)
}

pub(super) async fn check_join(call: Call<routes::CheckJoin>) -> ApiResult<JoinCheck> {
    let joining = call.document("a token and a site")?;
    Ok(call.exchange.check_join(&joining).await?)
}

pub(super) async fn leave(call: Call<routes::LeaveSites>) -> ApiResult<SiteDeparture> {
    let asked = call.document("a request to leave")?;
    Ok(call.exchange.leave(asked).await?)
}

pub(super) async fn limit(call: Call<routes::LimitSite>) -> ApiResult<Bandwidth> {
    let bandwidth = call.document("a bandwidth")?;
    call.exchange.limit(&bandwidth).await?;
    Ok(bandwidth)
}

pub(super) async fn change_defaults(call: Call<routes::ChangeSiteDefaults>) -> ApiResult<Report> {
    let change = call.document("the defaults for new buckets")?;
    call.exchange.change_defaults(change).await?;
    Ok(call.exchange.report().await?)
}

pub(super) async fn share(call: Call<routes::ShareBucket>) -> ApiResult<Report> {
    let asked = call.document("a local bucket")?;
    call.exchange.share(&asked).await?;
    Ok(call.exchange.report().await?)
}

pub(super) async fn digest(call: Call<routes::BucketDigest>) -> ApiResult<Digest> {
    let bucket = permitted_bucket(&call, &call.route.bucket, LIST).await?;
    Ok(call.exchange.digest(&bucket).await?)
}

pub(super) async fn differences(call: Call<routes::BucketDifferences>) -> ApiResult<Comparison> {
    let bucket = permitted_bucket(&call, &call.route.bucket, LIST).await?;
    let after = call.query().non_empty("after");
    let site = &call.route.site;
    Ok(call.exchange.compare(&bucket, site, after).await?)
}

pub(super) async fn conflicts(call: Call<routes::BucketConflicts>) -> ApiResult<ConflictPage> {
    let bucket = permitted_bucket(&call, &call.route.bucket, LIST).await?;
    let after = call.query().non_empty("after");
    Ok(call.exchange.conflicts(&bucket, after).await?)
}

pub(super) async fn options(call: Call<routes::SiteOptions>) -> ApiResult<BucketOptions> {
    let bucket = permitted_bucket(&call, &call.route.bucket, READ).await?;
    Ok(call.exchange.options(&bucket, None).await?)
}

pub(super) async fn change_options(
    call: Call<routes::ChangeSiteOptions>,
) -> ApiResult<BucketOptions> {
    let bucket = permitted_bucket(&call, &call.route.bucket, CHANGE).await?;
    let change = call.document("the options of a bucket")?;
    Ok(call.exchange.options(&bucket, Some(change)).await?)
}
