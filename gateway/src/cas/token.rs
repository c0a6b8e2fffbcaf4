//! `POST /cas/token`: issues a bearer token to the user that signed the request.
//!
//! Temporary credentials get no token, because it could outlive them.
//!
//! The signature must be in the `Authorization` header. If a token could request tokens, its holder could extend the
//! access forever. If a presigned URL could, the logs of every proxy would contain the right to request tokens.

use axum::body::Body;
use cairn_identity::Scope;
use cairn_requests::Caller;
use cairn_requests::json::{self, JsonError};
use cairn_s3::{Code, S3Error};
use http::header::{CACHE_CONTROL, HeaderValue};
use http::{Response, StatusCode};
use serde_json::json;

use super::admission;
use super::documents::{self, TokenQuery};

/// The maximum length of the document in such a request.
const DOCUMENT_LEN_MAX: u64 = 1 << 10;

pub(super) async fn issue(caller: &Caller, body: Body) -> Result<Response<Body>, JsonError> {
    let signature = caller.signature.as_ref();
    let Some(signature) = signature.filter(|signature| !signature.is_presigned()) else {
        let message =
            "a token is only issued for a request with a signature in the Authorization header";
        return Err(S3Error::because(Code::AccessDenied, message).into());
    };
    if caller.origin.user.is_temporary() {
        let message = "a token is not issued for temporary credentials";
        return Err(S3Error::because(Code::AccessDenied, message).into());
    }
    let (document, _memory) = documents::read(caller, body, DOCUMENT_LEN_MAX).await?;
    let TokenQuery { expires_in, scopes } = TokenQuery::parse(&document)?;
    if scopes.require(Scope::Chunks).is_ok() {
        admission::check_permission(caller)?;
    }
    let service = caller.service();
    let (token, end) = service.identities.issue_token(
        signature.access_key(),
        &caller.origin.user,
        expires_in,
        scopes,
    );
    let answer = json!({ "token": token, "expires": end.to_iso8601() });
    let mut response = json::answer(StatusCode::OK, &answer);
    let secret = HeaderValue::from_static("no-store");
    response.headers_mut().insert(CACHE_CONTROL, secret);
    Ok(response)
}
