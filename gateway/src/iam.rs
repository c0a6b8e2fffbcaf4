//! The IAM API over HTTP. `cairn_iam` has its operations.

use cairn_iam::QueryError;
use cairn_identity::User;
use cairn_identity::iam::Account;
use cairn_s3::{Code, S3Error};

use crate::query_api::{Call, Output};

/// Refuses the temporary credentials of users, as AWS does.
///
/// # Errors
/// `AccessDenied`.
pub(crate) fn check_session(user: &User) -> Result<(), S3Error> {
    if user.is_user_session() {
        let message = "IAM cannot be called with the temporary credentials of a user.";
        Err(S3Error::because(Code::AccessDenied, message))
    } else {
        Ok(())
    }
}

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
mod tests;
