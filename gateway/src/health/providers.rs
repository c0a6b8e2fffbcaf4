//! Reports an OpenID provider that cannot be read or used as a faulty part of this process.
//!
//! The providers in the settings of the gateway are read regularly. A provider from `cairn admin provider map` is watched
//! from a failed sign-in until it works again. The providers of other accounts must not degrade the whole store.

use std::sync::Arc;

use cairn_identity::iam::Directory;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::users::ROOT;
use cairn_s3::S3Error;
use cairn_world::{Fault, FaultKind};

use crate::state::AppState;
use crate::tuning;

/// Checks the providers for as long as the future is polled.
pub(crate) async fn watch_providers(gateway: &AppState) {
    loop {
        // Without the metadata the last result stays, and the readiness check reports the outage.
        if let Ok(faults) = check(gateway).await {
            gateway.provider_faults.set(faults);
        }
        gateway.clock.next_round(tuning::STATUS_EVERY).await;
    }
}

async fn check(gateway: &AppState) -> Result<Vec<Fault>, S3Error> {
    let (identities, issuers) = (&gateway.service.identities, &gateway.admin.issuers);
    let configured = identities
        .configured_provider()
        .map(|provider| provider.issuer());
    let directory = identities.root_directory().await?;
    let mut providers = identities.mapped_providers(&directory);
    let mut faults: Vec<_> = providers
        .iter()
        .filter_map(|provider| missing_policy(&directory, provider))
        .collect();
    providers.retain(|provider| {
        Some(provider.issuer()) == configured || issuers.has_failed(ROOT, provider)
    });
    if let Some(console) = gateway.console.as_ref() {
        providers.extend(console.provider(identities).await.map(Arc::new));
    }
    for provider in providers {
        if let Err(why) = issuers.check(ROOT, &provider).await {
            faults.push(Fault {
                kind: FaultKind::OpenId,
                part: provider.issuer(),
                problem: format!("sign-ins can fail, because the identity provider cannot be read: {why}"),
                remedy: "Check the provider and its URL. A provider on another machine needs HTTPS and a trusted certificate".to_owned(),
            });
        }
    }
    Ok(faults)
}

/// Reports a missing policy that every user of the provider should get.
fn missing_policy(directory: &Directory, provider: &ProviderDocument) -> Option<Fault> {
    let policies = &provider.claim_rule()?.policies;
    let name = policies
        .iter()
        .find(|name| directory.policy_named(name).is_none())?;
    Some(Fault {
        kind: FaultKind::OpenId,
        part: provider.issuer(),
        problem: format!("sign-ins are refused, because the policy {name} does not exist"),
        remedy: "Create the policy, or correct MINIO_IDENTITY_OPENID_ROLE_POLICY".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use cairn_identity::person::ClaimMapping;

    use super::*;
    use crate::fakes::Site;

    #[tokio::test]
    async fn a_misspelt_role_policy_is_a_fault() {
        let site = Site::new(1, 0);
        let directory = site
            .gateway
            .inner
            .service
            .identities
            .root_directory()
            .await
            .unwrap();
        for (policy, is_faulty) in [("readonly", false), ("raedonly", true)] {
            let mapping = ClaimMapping {
                issuer: "https://id.test".to_owned(),
                clients: vec!["app".to_owned()],
                claim: "policy".to_owned(),
                prefix: String::new(),
                policies: vec![policy.to_owned()],
            };
            let provider = mapping.provider(None).unwrap();
            assert_eq!(missing_policy(&directory, &provider).is_some(), is_faulty);
        }
    }
}
