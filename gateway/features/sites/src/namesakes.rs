//! Looks for users, groups, roles and policies that have one name, in the accounts that have changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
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
    let mut accounts: BTreeMap<String, Looked> = BTreeMap::new();
    loop {
        service.clock.sleep(tuning::RENEW).await;
        let Ok(answer) = service
            .path
            .metadata
            .users(ListUsers { sealed: true })
            .await
        else {
            continue;
        };
        for root in answer
            .users
            .into_iter()
            .filter(|root| !root.revision.is_empty())
        {
            let looked = accounts.entry(root.id.clone()).or_default();
            if looked.revision != root.revision {
                // The change that has freed a name may be in the next delta, so the account must rest first.
                looked.revision = root.revision;
                looked.is_checked = false;
            } else if !looked.is_checked {
                looked.is_checked = service.identities.rename_namesakes(&root.id).await.is_ok();
            }
        }
    }
}
