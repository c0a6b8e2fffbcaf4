//! Reports an OpenID provider that cannot be read as a faulty part of this process.
//!
//! The providers in the settings of the gateway are read regularly. A provider from `cairn admin provider map` is watched
//! from a failed sign-in until it works again. The providers of other accounts must not degrade the whole store.

use std::sync::Arc;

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
        gateway.clock.sleep(tuning::STATUS_EVERY).await;
    }
}

async fn check(gateway: &AppState) -> Result<Vec<Fault>, S3Error> {
    let (identities, issuers) = (&gateway.service.identities, &gateway.issuers);
    let configured = identities
        .configured_provider()
        .map(|provider| provider.issuer());
    let mut providers = identities.mapped_providers(&identities.root_directory().await?);
    providers.retain(|provider| {
        Some(provider.issuer()) == configured || issuers.has_failed(ROOT, provider)
    });
    if let Some(console) = gateway.console.get() {
        providers.extend(console.provider(identities).await.map(Arc::new));
    }
    let mut faults = Vec::new();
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
