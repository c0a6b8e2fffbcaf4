//! The IAM API over HTTP. `cairn_iam` has its operations.

use cairn_iam::{QueryError, check_session};
use cairn_identity::iam::Account;

use crate::query_call::{Call, Output};

/// Answers a request with the query protocol. Also returns the name of the operation.
pub(crate) async fn answer(call: &Call) -> (&'static str, Result<Output, QueryError>) {
    if let Err(refused) = check_session(&call.origin.user) {
        return ("refused", Err(refused.into()));
    }
    let service = &call.gateway.service;
    let name = call.parameters.get("Action").unwrap_or_default();
    let (identities, region) = (&service.identities, &service.region);
    cairn_iam::run(
        identities,
        region,
        &call.origin,
        Account::Own,
        name,
        &call.parameters,
    )
    .await
}

#[cfg(test)]
pub(crate) mod tests;
