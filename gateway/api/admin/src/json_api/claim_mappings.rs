//! `/v1/claim-mappings`: the identity providers whose claims name policies.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::providers::{ClaimMapping, ClaimMappings, NewClaimMapping};
use cairn_iam::QueryError;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::person;
use cairn_requests::json;
use cairn_s3::Query;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, admit_caller, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list, set, remove))]
pub(super) struct Description;

fn render(provider: &ProviderDocument, stored: bool) -> ClaimMapping {
    let rule = provider.claim_rule();
    ClaimMapping {
        issuer: provider.issuer(),
        client_ids: provider.client_ids.clone(),
        claim: rule.map(|rule| rule.claim.clone()),
        prefix: rule.map(|rule| rule.prefix.clone()).unwrap_or_default(),
        policies: rule.map(|rule| rule.policies.clone()).unwrap_or_default(),
        stored,
    }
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
    reply(StatusCode::OK, &ClaimMappings { mappings })
}

/// Lists the identity providers whose claims name policies
#[utoipa::path(
    get, path = "/v1/claim-mappings", operation_id = "claimMappings", tag = "accounts",
    responses((status = 200, body = ClaimMappings))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    answer(&gateway).await
}

/// Lets a claim of a provider name policies, and registers the provider if necessary
#[utoipa::path(
    put, path = "/v1/claim-mappings", operation_id = "mapClaim", tag = "accounts",
    request_body(content = NewClaimMapping, example = json!({
        "issuer": "https://id.example.com", "claim": "groups", "prefix": "s3-", "client_ids": ["cairn"]
    })),
    responses((status = 200, body = ClaimMappings))
)]
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let asked: NewClaimMapping =
        json::read(&document, "a claim mapping").map_err(ApiError::invalid)?;
    let prefix = asked.prefix.ok_or_else(|| {
        ApiError::invalid(
            "a mapping needs a prefix. Otherwise anybody who can create a group named consoleAdmin at the provider becomes an administrator. Add --prefix s3- (\"prefix\": \"s3-\") to grant only policies whose names begin with s3-, or --prefix '' to grant every policy",
        )
    })?;
    let mapping = person::ClaimMapping {
        issuer: asked.issuer,
        clients: asked.client_ids,
        claim: asked.claim,
        prefix,
        policies: Vec::new(),
    };
    let mapped = gateway.service.identities.map_claims(&origin, &mapping);
    mapped.await.map_err(QueryError::from)?;
    answer(&gateway).await
}

/// Stops sign-in without a role at a provider
#[utoipa::path(
    delete, path = "/v1/claim-mappings", operation_id = "unmapClaim", tag = "accounts",
    params(("issuer" = String, Query, example = "https://id.example.com")),
    responses((status = 200, body = ClaimMappings))
)]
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
