//! S3 Control: the tags of buckets. [`cairn_s3::api::control`] has its requests and responses.
//!
//! A request takes the steps of S3, with the operation of S3 that does the same, but its errors have another form.

use std::sync::Arc;

use axum::body::Body;
use cairn_identity::Origin;
use cairn_requests::body::Incoming;
use cairn_requests::{Client, HttpConditions, trail};
use cairn_s3::api::control::{self, TagOp};
use cairn_s3::{Head, S3Error, Target, error};
use cairn_service::BucketAccess;
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_telemetry::RequestId;
use futures_util::future::BoxFuture;
use http::{Extensions, Request, Response};
use tokio::sync::Notify;

use crate::call::Call;
use crate::request_log::Asked;
use crate::state::AppState;
use crate::traces;

pub(crate) use control::is_asked;

/// Answers a request to S3 Control. The future is boxed, so that other requests reserve no memory for it.
pub(crate) fn answer(
    gateway: &Arc<AppState>,
    request: Request<Body>,
) -> BoxFuture<'_, Response<Body>> {
    Box::pin(respond(gateway, request))
}

async fn respond(gateway: &Arc<AppState>, request: Request<Body>) -> Response<Body> {
    let begun = gateway.clock.monotonic();
    let asked = Asked::of(&request);
    let (operation, outcome) = carry_out(gateway, request).await;
    let response = outcome.unwrap_or_else(|refused| {
        asked.refused(&gateway.hosts, operation, &refused);
        trail::s3_failure(&refused);
        let context = error::Context {
            request_id: &asked.id(),
            host_id: Some(&gateway.settings.name),
        };
        control::refused(&refused, &context)
    });
    let status = response.status();
    let took = gateway.clock.monotonic().saturating_sub(begun);
    gateway.metrics.answered(operation, status.as_u16(), took);
    asked.answered(&gateway.hosts, operation, status, took);
    traces::name(operation);
    response.map(Body::from)
}

/// Carries out the operation. Also returns its name, for metrics and logs.
async fn carry_out(
    gateway: &Arc<AppState>,
    request: Request<Body>,
) -> (&'static str, Result<control::Response, S3Error>) {
    let (parts, body) = request.into_parts();
    let admitted = match Head::new(parts.method, &parts.uri, parts.headers) {
        Ok(head) => admit(gateway, Arc::new(head), &parts.extensions).await,
        Err(refused) => Err(refused),
    };
    match admitted {
        Ok((op, call)) => {
            let body = Incoming::new(body, Arc::clone(&gateway.clock));
            let body = body.limited(&call.origin.user.limits);
            (op.name(), run(op, &call, body).await)
        }
        Err(refused) => ("refused", Err(refused)),
    }
}

/// Decides from the head whether the request is accepted.
async fn admit(
    gateway: &Arc<AppState>,
    head: Arc<Head>,
    extensions: &Extensions,
) -> Result<(TagOp, Call), S3Error> {
    let resolved = control::resolve(&head);
    if let Ok((op, _)) = &resolved {
        trail::operation(op.name());
        if *op != TagOp::List {
            trail::change();
        }
    }
    let (authenticated, user) = gateway.authenticator.identify_caller(&head).await?;
    let (op, bucket) = resolved?;
    let client = Client::of(extensions);
    let head = HttpConditions::new(&gateway.service, head, client, Some(op.counterpart()));
    let origin = Origin {
        user,
        conditions: Arc::<HttpConditions>::clone(&head),
    };
    let action = match op {
        TagOp::List => BucketAction::ListTagsForResource,
        TagOp::Tag => BucketAction::TagResource,
        TagOp::Untag => BucketAction::UntagResource,
    };
    let request = BucketRequest::new(&origin, &bucket);
    let permit = gateway.service.authorize(&request, action).await?;
    let call = Call {
        gateway: Arc::clone(gateway),
        head,
        authenticated,
        origin,
        op: op.counterpart(),
        id: extensions.get::<RequestId>().copied(),
        data_moves: Notify::new(),
        scheme: client.scheme(),
        target: Target::Bucket(bucket),
        access: Some(BucketAccess::clone(&permit)),
        permit: Some(permit),
    };
    Ok((op, call))
}

async fn run(op: TagOp, call: &Call, body: Incoming) -> Result<control::Response, S3Error> {
    let (document, _room) = call.document(body).await?;
    let document = document.finish()?;
    let (service, access) = (call.service(), call.permit()?);
    match op {
        TagOp::List => return Ok(control::listed(access.settings().tags())),
        TagOp::Tag => {
            let new = control::new_tags(&document)?;
            service.add_bucket_tags(access, &new).await?;
        }
        TagOp::Untag => {
            let keys = control::removed_keys(&call.head)?;
            service.remove_bucket_tags(access, &keys).await?;
        }
    }
    Ok(control::changed())
}

#[cfg(test)]
mod tests;
