//! `/v1/claim-mappings`: the identity providers whose claims name policies.

use std::sync::Arc;

use cairn_api::providers::{ClaimMapping, ClaimMappings};
use cairn_api::routes;
use cairn_iam::QueryError;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::person;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};
use crate::state::AdminState;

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

/// Returns all mappings that apply at this gateway.
async fn answer(gateway: &AdminState) -> ApiResult<ClaimMappings> {
    let identities = &gateway.service.identities;
    let all = identities.root_directory().await?;
    let configured = identities.configured_provider();
    let mut mappings = Vec::new();
    for provider in identities.mapped_providers(&all) {
        let is_stored = configured.is_none_or(|one| !Arc::ptr_eq(one, &provider));
        mappings.push(render(&provider, is_stored));
    }
    Ok(ClaimMappings { mappings })
}

pub(super) async fn list(call: Call<routes::ClaimMappings>) -> ApiResult<ClaimMappings> {
    answer(&call).await
}

pub(super) async fn set(call: Call<routes::MapClaim>) -> ApiResult<ClaimMappings> {
    let asked = call.document("a claim mapping")?;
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
    let mapped = call.service.identities.map_claims(&call.origin, &mapping);
    mapped.await.map_err(QueryError::from)?;
    answer(&call).await
}

pub(super) async fn remove(call: Call<routes::UnmapClaim>) -> ApiResult<ClaimMappings> {
    let issuer = call.query().non_empty("issuer");
    let issuer = issuer.ok_or_else(|| ApiError::invalid("the parameter issuer is missing"))?;
    let unmapped = call.service.identities.unmap_claims(&call.origin, issuer);
    unmapped.await.map_err(QueryError::from)?;
    answer(&call).await
}
