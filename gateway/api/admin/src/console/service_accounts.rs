//! `/service-accounts`: the service accounts of the signed-in user.
//!
//! The operations of `mc admin accesskey` have the rules for service accounts, so the pages use these operations. `mc` encrypts
//! their documents with its secret key. A page does not have that key, and exchanges plain documents.

use axum::body::Body;
use cairn_requests::json::JsonError;
use http::{Method, Request, Response, Uri};

use super::forward;
use super::visit::Visit;
use crate::OwnGateway;
use crate::minio_admin::FromConsole;

/// The path of the service accounts. The parameter `accessKey` names one of them.
pub(super) const PATH: &str = "/service-accounts";

/// Sends the operation that the method stands for.
pub(super) async fn send(
    gateway: &OwnGateway,
    visit: &Visit,
    mut request: Request<Body>,
) -> Result<Response<Body>, JsonError> {
    let operation = match *request.method() {
        Method::GET => "list-service-accounts",
        Method::PUT => "add-service-account",
        Method::POST => "update-service-account",
        Method::DELETE => "delete-service-account",
        _ => return Err(JsonError::not_found()),
    };
    let query = request.uri().query().unwrap_or_default();
    let target = format!("/minio/admin/v3/{operation}?{query}").parse::<Uri>();
    let target = target.map_err(|_| JsonError::not_found())?;
    let credentials = super::credentials(gateway, visit).await?;
    request.extensions_mut().insert(FromConsole);
    forward::send(gateway, &credentials, request, &target).await
}
