//! `/v1/claim-mappings`: the identity providers whose claims name policies.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_iam::QueryError;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::person::ClaimMapping;
use cairn_requests::json;
use cairn_s3::Query;
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{admit, admit_caller};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The document that maps a claim.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NewMapping {
    issuer: String,
    claim: String,
    #[serde(default)]
    prefix: String,
    #[serde(default)]
    client_ids: Vec<String>,
}

fn render(provider: &ProviderDocument, is_stored: bool) -> Value {
    let rule = provider.claim_rule();
    json!({
        "issuer": provider.issuer(),
        "client_ids": provider.client_ids,
        "claim": rule.map(|rule| &rule.claim),
        "prefix": rule.map_or("", |rule| rule.prefix.as_str()),
        "policies": rule.map_or([].as_slice(), |rule| rule.policies.as_slice()),
        "stored": is_stored,
    })
}

/// Responds with all mappings that apply at this gateway.
async fn answer(gateway: &AdminState) -> Result<Response<Body>, ApiError> {
    let identities = &gateway.service.identities;
    let all = identities.root_directory().await?;
    let configured = identities.configured_provider();
    let mut mappings = Vec::new();
    for provider in identities.mapped_providers(&all) {
        let is_stored = configured.is_none_or(|one| !Arc::ptr_eq(one, &provider));
        mappings.push(render(&provider, is_stored));
    }
    Ok(json::answer(
        StatusCode::OK,
        &json!({ "mappings": mappings }),
    ))
}

/// `GET /v1/claim-mappings`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    answer(&gateway).await
}

/// `PUT /v1/claim-mappings`
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let asked: NewMapping = json::read(&document, "a claim mapping").map_err(ApiError::invalid)?;
    let mapping = ClaimMapping {
        issuer: asked.issuer,
        clients: asked.client_ids,
        claim: asked.claim,
        prefix: asked.prefix,
        policies: Vec::new(),
    };
    let mapped = gateway.service.identities.map_claims(&origin, &mapping);
    mapped.await.map_err(QueryError::from)?;
    answer(&gateway).await
}

/// `DELETE /v1/claim-mappings?issuer=URL`
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = Query::try_from(request.uri().query());
    let (_, origin) = admit_caller(&gateway, request).await?;
    let query = query?;
    let issuer = query.non_empty("issuer");
    let issuer = issuer.ok_or_else(|| ApiError::invalid("the parameter issuer is missing"))?;
    let unmapped = gateway.service.identities.unmap_claims(&origin, issuer);
    unmapped.await.map_err(QueryError::from)?;
    answer(&gateway).await
}
