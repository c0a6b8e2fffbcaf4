//! Admits a request of the chunk API.
//!
//! The user is known from a signature, as for S3, or from a bearer token in the `Authorization` header. curl 7.88 signs
//! the hash of an upload, or the hash of an empty body, without sending it. Both are accepted for a PUT of a chunk,
//! because the signed path contains the hash of the body, or of the chunk that a patch must give.
//!
//! Query parameters and `x-amz-*` headers without a meaning for the request are refused.

use std::sync::Arc;

use cairn_identity::Scope;
use cairn_model::Sha256;
use cairn_policy::Resource;
use cairn_requests::json::JsonError;
use cairn_requests::{CONTENT_SHA256, Caller, Client, bearer};
use cairn_s3::sigv4::PayloadSigning;
use cairn_s3::{Code, Head, S3Error};
use cairn_service::chunks::EMPTY;
use http::header::{AUTHORIZATION, HeaderName, HeaderValue};
use http::{StatusCode, request};

use crate::state::AppState;

/// The permission for all chunks of an account. A chunk may belong to any object of the account, so only its root user
/// has the permission without a policy.
const USE_CHUNKS: &str = "cairn:UseChunks";

/// The `x-amz-*` headers that requests may have.
const AMZ_HEADERS: [&str; 6] = [
    cairn_s3::headers::CLOUDFRONT_ID,
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-expected-bucket-owner",
    "x-amz-security-token",
    "x-amz-user-agent",
];

/// Admits a request by its head alone. `named` is the SHA-256 of the chunk that a PUT stores. `parameters`
/// are those that the query may have.
///
/// # Errors
/// 401 and 403 if the user is not known; 400 and 501 for a head that is not valid.
pub(super) async fn admit(
    gateway: &Arc<AppState>,
    parts: request::Parts,
    named: Option<Sha256>,
    parameters: &[&str],
) -> Result<Caller, JsonError> {
    let caller = match bearer(&parts.headers)? {
        Some(token) => {
            Caller::with_token(&gateway.authenticator, parts, token, Scope::Chunks).await?
        }
        None => by_signature(gateway, parts, named).await?,
    };
    check_head(&caller, parameters)?;
    Ok(caller)
}

/// Checks that a user may use all chunks of its account.
///
/// # Errors
/// 403.
pub(super) fn check_permission(caller: &Caller) -> Result<(), JsonError> {
    let account = caller.origin.user.account();
    let chunks = format!("arn:aws:cairn::{account}:chunks");
    let identities = &caller.service().identities;
    Ok(identities.check_own(&caller.origin, USE_CHUNKS, Resource::Other(&chunks))?)
}

async fn by_signature(
    gateway: &Arc<AppState>,
    mut parts: request::Parts,
    named: Option<Sha256>,
) -> Result<Caller, JsonError> {
    let is_announced = parts.headers.contains_key(&CONTENT_SHA256);
    let is_signed = parts.headers.contains_key(AUTHORIZATION);
    if let Some(named) = named.filter(|_| is_signed && !is_announced) {
        return by_unsent_hash(gateway, &mut parts, named).await;
    }
    let client = Client::of(&parts.extensions);
    let head = Head::new(parts.method, &parts.uri, parts.headers)?;
    let caller = Caller::signed(&gateway.authenticator, head, client).await;
    let caller = caller.map_err(|refused| {
        if !is_signed && refused.code() == Code::AccessDenied {
            let message = "sign the request (SigV4, service s3) or send a bearer token";
            return JsonError::unauthorized("Unauthorized", message);
        }
        JsonError::unauthenticated(refused)
    })?;
    let payload = caller.signature.as_ref().map(|signed| signed.payload());
    match payload {
        None | Some(PayloadSigning::Exact(_) | PayloadSigning::Unsigned) => Ok(caller),
        Some(_) => {
            let message = "requests under /cas cannot have an aws-chunked body";
            Err(S3Error::because(Code::InvalidRequest, message).into())
        }
    }
}

/// Admits a PUT of a chunk that was signed with a hash that the client did not send.
async fn by_unsent_hash(
    gateway: &Arc<AppState>,
    parts: &mut request::Parts,
    named: Sha256,
) -> Result<Caller, JsonError> {
    let client = Client::of(&parts.extensions);
    let mut mismatch = S3Error::new(Code::SignatureDoesNotMatch);
    for hash in [named, EMPTY] {
        let value = HeaderValue::try_from(hash.to_string());
        let value = value.map_err(|_| S3Error::new(Code::InternalError))?;
        parts.headers.insert(CONTENT_SHA256, value);
        let head = Head::new(parts.method.clone(), &parts.uri, parts.headers.clone())?;
        match Caller::signed(&gateway.authenticator, head, client).await {
            Ok(mut caller) => {
                caller.sha256 = None;
                return Ok(caller);
            }
            Err(refused) if refused.code() == Code::SignatureDoesNotMatch => mismatch = refused,
            Err(refused) => return Err(JsonError::unauthenticated(refused)),
        }
    }
    let hint = "curl: -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'";
    Err(JsonError::from(mismatch).with("hint", hint))
}

fn check_head(caller: &Caller, parameters: &[&str]) -> Result<(), JsonError> {
    let head = &caller.head;
    for name in head.headers().keys().map(HeaderName::as_str) {
        let is_unknown = name.starts_with("x-amz-") && !AMZ_HEADERS.contains(&name);
        if is_unknown || name == "content-md5" {
            let message = "a header has no meaning under /cas";
            let status = StatusCode::NOT_IMPLEMENTED;
            return Err(JsonError::new(status, "NotImplemented", message).with("header", name));
        }
    }
    // The parameters of a presigned URL have been verified with its signature.
    let is_signed =
        |name: &str| caller.signature.is_some() && name.to_ascii_lowercase().starts_with("x-amz-");
    let mut names = head.query().pairs().map(|(name, _)| name);
    match names.find(|name| !is_signed(name) && !parameters.contains(name)) {
        Some(name) => {
            let message = "a query parameter has no meaning here";
            Err(
                JsonError::new(StatusCode::NOT_IMPLEMENTED, "NotImplemented", message)
                    .with("parameter", name),
            )
        }
        None => Ok(()),
    }
}
