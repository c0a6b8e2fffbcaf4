//! `/v1/iam/{operation}` and `/v1/accounts/{account}/{operation}`: the operations of IAM on the own account, and on any.

use cairn_api::route::{AnyObject, AnyValue, Route};
use cairn_api::routes;
use cairn_iam::{Parameters, QueryError};
use cairn_identity::iam::Account;
use cairn_requests::trail;
use http::StatusCode;
use serde_json::Value;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        let status =
            StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Self::new(status, error.code(), error.message().to_owned())
    }
}

pub(super) async fn carry_out(call: Call<routes::IamOfAccount>) -> ApiResult<AnyValue> {
    let account = Account::Named(&call.route.account);
    run(&call, account, &call.route.operation).await
}

pub(super) async fn carry_out_own(call: Call<routes::Iam>) -> ApiResult<AnyValue> {
    run(&call, Account::Own, &call.route.operation).await
}

async fn run<R: Route<Request = AnyObject>>(
    call: &Call<R>,
    account: Account<'_>,
    operation: &str,
) -> ApiResult<AnyValue> {
    if cairn_iam::is_read(operation) {
        trail::no_change();
    }
    let document = if call.has_body() {
        call.strict_document("parameters")?.0
    } else {
        Value::Null
    };
    let parameters = Parameters::from_json(&document);
    let (service, origin) = (&call.service, &call.origin);
    let (identities, region) = (&service.identities, &service.region);
    let done = cairn_iam::run(identities, region, origin, account, operation, &parameters);
    let (_, outcome) = done.await;
    Ok(AnyValue(outcome?))
}
