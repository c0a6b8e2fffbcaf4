//! Looks for users, groups, roles and policies that have one name, in the accounts that have changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cairn_identity::iam::IamError;
use cairn_service::Service;
use cairn_wire::metadata::ListUsers;

use crate::{Exchange, tuning};

/// An account at the last look.
#[derive(Default)]
struct Looked {
    revision: Bytes,
    is_checked: bool,
}

/// Renames records for as long as the future is polled.
pub(crate) async fn run(exchange: Arc<Exchange>) {
    let service = &exchange.service;
    let status = service.tasks.task("site-name-collisions");
    let mut accounts = BTreeMap::new();
    loop {
        service.clock.sleep(tuning::RENEW).await;
        status.end_with(&check_accounts(service, &mut accounts).await);
    }
}

/// Checks the accounts that have changed. An account that fails does not hold up the others.
async fn check_accounts(
    service: &Service,
    accounts: &mut BTreeMap<String, Looked>,
) -> Result<(), String> {
    let answer = service
        .path
        .metadata
        .users(ListUsers { sealed: true })
        .await;
    let roots = answer.map_err(|error| error.to_string())?.users;
    let mut outcome = Ok(());
    for root in roots.into_iter().filter(|root| !root.revision.is_empty()) {
        let looked = accounts.entry(root.id.clone()).or_default();
        if looked.revision != root.revision {
            // The change that has freed a name may be in the next delta, so the account must rest first.
            looked.revision = root.revision;
            looked.is_checked = false;
        } else if !looked.is_checked {
            match service.identities.rename_namesakes(&root.id).await {
                Ok(()) => looked.is_checked = true,
                Err(IamError::Refused(_, why)) => outcome = Err(why),
                Err(IamError::Other(error)) => outcome = Err(error.to_string()),
            }
        }
    }
    outcome
}
