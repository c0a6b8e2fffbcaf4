//! Signs a user of the LDAP directory in, through STS, which limits failed attempts and writes the audit log.

use axum::body::Body;
use cairn_identity::sts::PERSON_DURATION_MAX;
use cairn_requests::Client;
use cairn_requests::json::JsonError;
use cairn_s3::sigv4::Credentials;
use cairn_s3::{Code, S3Error, uri, xml};
use http::header::{CONTENT_TYPE, HOST};
use http::{Request, StatusCode};
use serde::Deserialize;

use super::forward;
use super::sign_in::AssumedResult;
use super::visit::Visit;
use crate::OwnGateway;
use crate::own_gateway::SELF;

/// The document that signs a user of the directory in.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Login {
    user_name: String,
    password: String,
}

#[derive(Deserialize)]
struct Assumed {
    #[serde(rename = "AssumeRoleWithLDAPIdentityResult")]
    result: AssumedResult,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Refused {
    error: Reason,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Reason {
    message: String,
}

/// Exchanges a password for temporary credentials, which last as long as a session of the console can.
pub(super) async fn credentials(
    gateway: &OwnGateway,
    visit: &Visit,
    login: &Login,
) -> Result<Credentials, JsonError> {
    let internal = || JsonError::from(S3Error::new(Code::InternalError));
    let form = format!(
        "Action=AssumeRoleWithLDAPIdentity&Version=2011-06-15&DurationSeconds={PERSON_DURATION_MAX}&LDAPUsername={}&LDAPPassword={}",
        uri::encode(login.user_name.trim()),
        uri::encode(&login.password)
    );
    // The operator's `--console-url` tells that a proxy has ended TLS.
    let client = Client {
        is_secure: visit.client.is_secure || visit.url.is_secure(),
        ..visit.client
    };
    let request = Request::post("/")
        .header(HOST, SELF)
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .extension(client)
        .body(Body::from(form));
    let response = gateway.respond(request.map_err(|_| internal())?).await;
    let status = response.status();
    let text = forward::text(response).await?;
    if status != StatusCode::OK {
        let refused = xml::read::document::<Refused>(&text, "ErrorResponse");
        let message = refused.map_err(|_| internal())?.error.message;
        return Err(JsonError::new(status, "SignInRefused", message));
    }
    let assumed = xml::read::document::<Assumed>(&text, "AssumeRoleWithLDAPIdentityResponse");
    Ok(assumed.map_err(|_| internal())?.result.credentials(gateway))
}
